"""The base class of the parsers for text formats, such as CSV, JSON lines and logs.

A file source makes one parser for each file, reads the file, and hands it over in blocks of lines. A run saves
checkpoints, from which a later run resumes in the middle of a file. A "followed" file is read while it grows.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Generic, TypeVar

from streamweave_lab.connector_base.splits.split import UndecodedInput

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from streamweave_lab.connectors.formats.findings import Findings

T = TypeVar("T")


BadText = UndecodedInput
"""Stands in a list of items for text that could not become one. `TextParser.refuse` makes it."""


class TextParser(Generic[T]):
    r"""Turns blocks of lines into items. A subclass defines `parse`; everything else is optional.

    The source sets `path` and `encoding`, and calls `begin` (or `restore` in a resumed run), then `parse_bytes` for
    each block, and `end` at last. Nothing is called for an empty file. An exception fails the run.

    A block has one or more whole lines. Each ends in "\n" or "\r\n", also the last one of a file. The source removes
    the byte order mark, turns lines that end in "\r" alone into such lines, and turns UTF-16 and UTF-32 into UTF-8.

    The items must not depend on where one block ends and the next begins, because a resumed run parses some lines
    again and skips the items that were sent.
    """

    sample_size: int = 0
    """How many bytes of the beginning of the file `begin` wants to see."""
    wants_data: bool = True
    """Whether the format is data, so that the source refuses a download that turns out to be a web page."""
    path: str = ""
    """The name of the file, for messages."""
    findings: Findings
    """What the other files of the source have shown. The source sets it before `begin` or `restore`."""
    added: Mapping[str, Any] = {}
    """Columns that each row gets unless it has them: the file's name, and values from folders such as `year=2024`."""
    encoding: str = "utf-8"
    """The encoding of the blocks. A checkpoint saves it, so a parser may change it."""
    detected_format: Mapping[str, str] = {}
    """The detected options, which the run's status shows. Assign a new dict to change it, also in `restore`."""
    sample_has_line_end: bool = True
    """Whether the last line of the sample has a line end in the file. The source sets it before `begin`."""
    gives_columns: bool = False
    """Whether the source should offer each block to `parse_columns` before `parse_bytes`."""
    refused: int = 0
    """How often `refuse` was called. The source only looks for BadText among the items if this has grown."""

    def begin(self, sample: str, *, complete: bool) -> None:
        """Look at the first whole lines of the file. They come again in the first blocks.

        `complete` says that the file has no more. The sample of a followed file or a pipe has the lines that are there
        now, at least one. Bytes that cannot be decoded are U+FFFD here.
        """

    def _looks_ahead(self) -> bool:
        """Return whether the sample has left something open that later lines may show.

        If so, the source gives further blocks to this parser and drops their items, while this returns True. Then it
        calls `end`, and reads the file with a new parser, which finds the result in `findings`.
        """
        return False

    def parse(self, text: str, line: int) -> list[T | BadText]:
        """Return a new list with the items of a block. `line` is the number of its first line, counted from 1."""
        raise NotImplementedError

    def parse_bytes(self, data: bytes, line: int) -> list[T | BadText]:
        """Decode a block and `parse` it. Override this if bytes are faster to parse."""
        try:
            text = data.decode(self.encoding)
        except UnicodeError:  # go line by line, so that only the bad lines are refused
            lines = enumerate(data.split(b"\n")[:-1], line)
            return [item for number, raw in lines for item in self._parse_line(raw, number)]
        return self.parse(text, line)

    def parse_columns(self, data: bytes, line: int) -> Sequence[T] | None:
        """Return the items of a block as Arrow columns (a `Columns`), or None to get the block in `parse_bytes`.

        The source calls this only if `gives_columns` is set. Raising NeedsRows acts like None, but gives a reason.
        """
        raise NotImplementedError

    def _parse_line(self, raw: bytes, line: int) -> list[T | BadText]:
        try:
            text = raw.decode(self.encoding)
        except UnicodeError:
            return self.undecodable(raw, line)
        return self.parse(text + "\n", line)

    def undecodable(self, raw: bytes, line: int) -> list[T | BadText]:
        r"""Refuse a line that cannot be decoded. It comes without its "\n"."""
        return [self.refuse(raw, line, f"this is not {self.encoding}")]

    @property
    def in_record(self) -> bool:
        """Whether the parser holds lines that it has not turned into items yet, such as those of an open quote."""
        return False

    def quiet(self) -> list[T | BadText]:
        """Return the items of held lines that should wait no longer, because the input has gone quiet.

        The source calls this once if the parser is `in_record` and a followed file or a pipe has had nothing new for
        half a second. A resumed run repeats the call at the same line.
        """
        return []

    def end(self) -> list[T | BadText]:
        """Return the items of all held lines: the file has ended."""
        return []

    def snapshot(self) -> dict[str, Any]:
        """Return a small new dict for `restore`. Called before each block, unless the parser is `in_record`."""
        return {}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`. A checkpoint in the older format gives {"columns": a list or None}."""

    def refuse(self, raw: str | bytes, line: int, reason: object) -> BadText:
        """Return a BadText, which the source sends to its port `error`. Put it among the items of the current call."""
        self.refused += 1
        return BadText(raw, ValueError(f"{self.path}, line {line}: {reason}"))
