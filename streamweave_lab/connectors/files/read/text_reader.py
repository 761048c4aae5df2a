"""TextReader: the base of the readers of text files (ListReader, Follower and PipeReader).

Each file has a `TextFile`, which parses its bytes, and a `Split`, which queues its items until they are sent. The
helpers here move items from the one to the other. Those that return `Steps` are generators, which yield to let the
event loop run.

They also bound the memory when many files are merged by event time. Each file parses only its share of items at once,
and a file whose items are not needed yet may have to drop them, and read them again later.
"""

from __future__ import annotations

from contextlib import closing, suppress
from copy import deepcopy
from itertools import islice
from typing import TYPE_CHECKING, Any, Protocol

from streamweave_lab.connectors.files.byte_input import THREAD_POLL_SECONDS, ByteInput, LocalInput, ThreadedInput
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.files.read.reader import SAMPLED_FILES, Reader
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.errors import GraphError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from streamweave_lab.connector_base.splits.split import Split, Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import File, FileSet
    from streamweave_lab.connectors.files.read.text_file import TextFile

_UNFINISHED = "is sampling"
"""A key of the findings, by which a run that is interrupted while it samples does so again."""
_FIRST_LINES = 60
_BYTES_AHEAD = 32 * 2**20
"""How far all sampled files together are searched for the values of columns that begin empty."""

_LARGE_BLOCKS = 2
"""If more files take turns, they share the memory for larger blocks."""
_PEEK_BYTES = 512
"""How many bytes are parsed to find the first event time."""
_MAX_KEPT_BYTES = 144 * 2**20
"""How many bytes the files whose items are not needed yet may keep, all together. The others are read again."""
_PARSER_BYTES = 14 * 1024
"""About how much memory a waiting parser takes."""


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
        """The file that was parsed last."""
        self._kept_bytes = 0
        """How many bytes `_may_keep` has granted since the files were listed."""

    @property
    def detected_format(self) -> dict[str, str]:
        """What the parser has detected, such as the delimiter, in the file that was parsed last."""
        return self._current.detected_format if self._current else {}

    def _hand_over(self, text: TextFile, split: Split) -> None:
        """Move the parsed items to the split, with the state from which a resumed run would parse them again."""
        self._current = text
        if text.ready:  # the parsed items
            start = text.snapshot()
            split.put(text.take(), start, has_refused=text.has_refused)

    def _catch_up(self, text: TextFile, split: Split) -> Steps[None]:
        """Parse the whole lines that were read, one block in each step. The items of the last block stay in `text`."""
        while text.has_lines_left:
            self._hand_over(text, split)
            yield 0
            self._set_parse_limit(text, split)
            text.parse_whole_lines()

    def _parse_and_hand_over(self, text: TextFile, split: Split) -> Steps[None]:
        """Parse and hand over all whole lines that were read."""
        yield from self._catch_up(text, split)
        self._hand_over(text, split)
        yield 0
        self._set_parse_limit(text, split)

    def _set_parse_limit(self, text: TextFile, split: Split) -> None:
        """Set how many bytes `text` parses at once, by the split's share of the memory for items.

        That share is `split.portion`: 1 divided by the number of splits that are read in turns, or 0.
        """
        text.max_scale = max(1, min(self._splits.scale, int(split.portion * _LARGE_BLOCKS * self._splits.scale)))
        if split.portion == 1:  # the file is read alone
            text.max_parse_bytes = None
        elif split.portion > 0:  # it takes turns with others; `room` is its share in items
            share = max(_PEEK_BYTES, int(split.room * text.bytes_in_a_line))
            text.max_parse_bytes = None if share >= text_file.CHUNK_BYTES else share
        else:  # only its first event time is needed
            text.max_parse_bytes = _PEEK_BYTES

    def _may_keep(self, split: Split, text: TextFile | None, *, is_unpacking: bool) -> bool:
        """Return whether a file may keep what it has read until its items are needed. If so, count that memory."""
        size = split.item_bytes * len(split.items)
        if text is not None:
            size += text.unparsed_bytes + _PARSER_BYTES
        if is_unpacking:  # the buffers of a decompressor or a download
            size += 4 * text_file.CHUNK_BYTES
        if self._kept_bytes + size > _MAX_KEPT_BYTES:
            return False
        self._kept_bytes += size
        return True

    def _open_input(self, file: File, text: TextFile) -> ByteInput:
        """Open the bytes of a file: in a thread for a URL, and directly for a local file."""
        if isinstance(file.place, Url):
            content = self._content_of(file)
            content.wants_data = text.parser.wants_data  # if so, a download that is a web page is refused
            content.guesses_encoding = text.guesses_encoding
            return ThreadedInput(content)
        # A pooled file may be closed between two reads, so that many files need few descriptors.
        return LocalInput(file.place, is_pooled=self._is_multi_file)

    def _sample_first_files(self, files: Callable[[], Iterable[File]], *, is_single: bool) -> Steps[None]:
        """Show parsers the beginnings of the first files, before any file is read.

        The parsers note what they detect, such as the header, in the shared findings. Every shard samples the same
        files, so all shards read their own files alike. A file that `is_single` is sampled only to look ahead in it.
        """
        # A source sets these flags if a file's format may depend on other files, or on its later lines.
        if not getattr(self._node, "_looks_ahead" if is_single else "_samples_first_files", False):
            return
        if self._findings.known and _UNFINISHED not in self._findings.known:  # the run has resumed
            return
        first_files = [
            file for file in islice(files(), SAMPLED_FILES) if not (is_single and isinstance(file.place, Url))
        ]
        if is_single and not (first_files and (yield from self._may_begin_empty(first_files[0]))):
            return
        names = tuple(file.name for file in first_files)
        findings, shared = self._findings, self._node._shared_by_parts
        if shared and names in shared:  # another shard of this process has sampled them, and gives the warnings
            findings.known, findings.fractions = deepcopy(shared[names])
            return
        findings.known[_UNFINISHED] = True
        may_grow = is_single and self._files.follow
        chunks_ahead = iter(range(_BYTES_AHEAD // text_file.CHUNK_BYTES))
        for file in first_files:
            text = self._new_text(file)
            text.max_parse_bytes = 1  # only the sample matters, so parse as little as possible
            # Errors are reported when the file is read, unless another file has settled the question by then.
            with suppress(OSError, ValueError, GraphError), closing(self._open_input(file, text)) as opened:
                yield from opened.skip_to(0)  # needed before the first read; it detects the compression
                while not text.has_begun and (chunk := opened.read(text_file.CHUNK_BYTES)) != b"":
                    if chunk:
                        text.feed(chunk, opened)
                    yield 0 if chunk else THREAD_POLL_SECONDS
                text.begin(complete=not may_grow)  # a file that is shorter than a sample is shown whole
                if not isinstance(file.place, Url) and text.parser._looks_ahead():
                    yield from _look_ahead(text, opened, chunks_ahead, may_grow=may_grow)
        del findings.known[_UNFINISHED]
        if shared is not None and findings.known:
            shared[names] = deepcopy((findings.known, findings.fractions))

    def _may_begin_empty(self, file: File) -> Steps[bool]:
        """Return whether a column of a local file has no value in its first lines. A whole sample takes longer."""
        text = self._new_text(file)
        text.parser.findings = Findings()  # so few lines must decide nothing
        with suppress(OSError, ValueError, GraphError), closing(self._open_input(file, text)) as opened:
            yield from opened.skip_to(0)
            lines = (opened.read(text_file.CHUNK_BYTES) or b"").splitlines(keepends=True)
            if len(lines) > _FIRST_LINES:
                text.feed(b"".join(lines[:_FIRST_LINES]), opened)
                text.begin(complete=False)
                return text.parser._looks_ahead()
        return True


def _look_ahead(text: TextFile, file: ByteInput, chunks: Iterator[int], *, may_grow: bool) -> Steps[None]:
    """Show a parser more of a local file, as long as it wants that and `chunks` has elements."""
    text.max_parse_bytes, text.parser.gives_columns = None, False
    for _ in chunks:
        text.parse_whole_lines()
        if not text.parser._looks_ahead():
            break
        if not (chunk := file.read(text_file.CHUNK_BYTES)):
            text.flush(ended=not may_grow)  # for a last line without a line end
            break
        text.feed(chunk, file)
        yield 0
    text.parser.end()


def state_at_last_sent(text: TextFile | None, split: Split | None) -> dict[str, Any] | None:
    """Return the state of a TextFile as of the last item that its split has sent; None if there is no state."""
    unsent = None if split is None else split.unsent()
    if unsent is None:
        return None if text is None else text.snapshot()
    start, sent = unsent  # the state that `_hand_over` gave with the oldest unsent items, and how many were sent since
    return {**start, "taken": start["taken"] + sent}  # a resumed run skips the items that were "taken"
