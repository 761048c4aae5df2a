"""TextReader: what the readers of text share. They parse a file in pieces, and hand its items to its split."""

from __future__ import annotations

from contextlib import closing, suppress
from itertools import islice
from typing import TYPE_CHECKING, Any, Protocol

from streamweave_lab.connectors.files.byte_input import THREAD_WAIT, ByteInput, LocalInput, SlowInput
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.files.read.reader import JUDGED_TOGETHER, Reader
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.errors import GraphError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from streamweave_lab.connector_base.splits.split import Split, Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import File, FileSet
    from streamweave_lab.connectors.files.read.text_file import TextFile
    from streamweave_lab.connectors.formats.findings import Findings

_GLANCE = 512
"""How many bytes are parsed to find the first event time."""
_MOST_KEPT = 144 * 2**20
"""How many bytes the files whose turn has not come may keep. The others are read again."""
_PARSER_BYTES = 14 * 1024


class NewText(Protocol):
    """Makes the TextFile of a file."""

    def __call__(self, file: File, shown: str | None = None) -> TextFile:
        """Return a new one. Messages call the file `shown`, or by its place."""


class TextReader(Reader):
    """The base of the readers of a FileSource."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, new_text: NewText) -> None:
        super().__init__(files, splits, findings)
        self._new_text = new_text
        self._current: TextFile | None = None
        self._kept = 0
        """How many bytes were kept since the files were listed."""

    @property
    def detected_format(self) -> dict[str, str]:
        """The findings about the file that was parsed last."""
        return self._current.detected_format if self._current else {}

    def _hand_over(self, text: TextFile, split: Split) -> None:
        """Move the items that are ready to the split."""
        self._current = text
        if text.ready:
            start = text.snapshot()
            split.put(text.take(), start, has_refused=text.has_refused)

    def _catch_up(self, text: TextFile, split: Split) -> Steps[None]:
        """Parse the whole lines that were read, each piece in a step of its own. The last items stay in `text`."""
        while text.is_behind:
            self._hand_over(text, split)
            yield 0
            self._size_piece(text, split)
            text.parse_whole_lines()

    def _parse_rest(self, text: TextFile, split: Split) -> Steps[None]:
        """Parse and hand over all whole lines that were read."""
        yield from self._catch_up(text, split)
        self._hand_over(text, split)
        yield 0
        self._size_piece(text, split)

    def _size_piece(self, text: TextFile, split: Split) -> None:
        if split.portion == 1:
            text.most = None
        elif split.portion:
            share = max(_GLANCE, int(split.room * text.bytes_in_a_line))
            text.most = None if share >= text_file.PIECE else share
        else:
            text.most = _GLANCE

    def _may_keep(self, split: Split, text: TextFile | None, *, is_unpacking: bool) -> bool:
        """Return whether a file may keep what it has read until its turn comes."""
        size = split.item_bytes * len(split.items) + (0 if text is None else text.unparsed_bytes + _PARSER_BYTES)
        size += 4 * text_file.PIECE * is_unpacking
        if may_keep := self._kept + size <= _MOST_KEPT:
            self._kept += size
        return may_keep

    def _open_input(self, file: File, text: TextFile) -> ByteInput:
        if isinstance(file.place, Url):
            content = self._content_of(file)
            content.wants_data, content.guesses_encoding = text.parser.wants_data, text.guesses_encoding
            return SlowInput(content)
        return LocalInput(file.place, is_pooled=self._are_several)

    def _judge_together(self, files: Callable[[], Iterable[File]]) -> Steps[None]:
        """Let parsers see the beginnings of the first files, so that each shard knows what those prove."""
        if not getattr(self._node, "_judges_together", False) or self._findings.known:
            return
        for file in islice(files(), JUDGED_TOGETHER):
            text = self._new_text(file)
            text.most = 1
            # Errors are reported when the file is read, unless another file has settled the question by then.
            with suppress(OSError, ValueError, GraphError), closing(self._open_input(file, text)) as opened:
                yield from opened.skip_to(0)
                while not text.has_begun and (piece := opened.read(text_file.PIECE)) != b"":
                    if piece:
                        text.feed(piece, opened)
                    yield 0 if piece else THREAD_WAIT
                text.begin(complete=True)


def place_of(text: TextFile | None, split: Split | None) -> dict[str, Any] | None:
    """Return the state of a text as of the last item that was sent; None if neither of the two has it."""
    if split is None or (unsent := split.unsent()) is None:
        return None if text is None else text.snapshot()
    start, sent = unsent
    return {**start, "taken": start["taken"] + sent}
