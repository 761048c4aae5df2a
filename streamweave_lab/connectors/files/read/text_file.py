"""TextFile: how far one file has been parsed, and its items that have not been sent yet."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.files.byte_input import NOTHING_READ, Fingerprint
from streamweave_lab.connectors.files.file_kinds import binary_format
from streamweave_lab.connectors.formats.line_format import LineFormat
from streamweave_lab.graph.on_columns import NeedsRows

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connectors.files.byte_input import ByteInput
    from streamweave_lab.connectors.files.input_size import FileSize
    from streamweave_lab.connectors.formats.text_parser import TextParser

PIECE = 64 * 1024
"""How many bytes are read and parsed at a time."""
PIECES_IN_COLUMNS = 3
"""So many pieces become columns in the time in which one becomes rows."""
LONGEST_LINE = 16 * 2**20
"""How many bytes of a line are kept while its end has not come."""
QUIET_AFTER = 0.5
"""After how many seconds without new bytes a parser is asked for the lines that it holds."""

_GRACE = 1024
"""So many bytes more than `most` are parsed with the others, if they are the last."""
_LONGEST_PAUSE = 32
"""How many blocks become rows at most before columns are tried again."""
_SAMPLE = 64 * 1024
"""From how many bytes the encoding and the line ends are detected."""


class TextFile:
    """Turns the bytes of one file into items. Take all of `ready` before you call anything else that parses.

    A checkpoint has the last place at which no record was open, and how many items were taken since. A resumed run
    parses from that place and skips those items.
    """

    def __init__(self, path: str, parser: TextParser[Any], encoding: str | None) -> None:
        self.parser = parser
        self.parser.path = path
        self.ready: Any = []
        """A list, or a `Columns` if the parser `gives_columns`."""
        self.on_rows: Callable[[str], None] = lambda _: None
        """Is told why a block could not become columns."""
        self.has_refused = False
        """Whether there may be a BadText in `ready`."""
        self.most: int | None = None
        """About how many bytes to parse at once; None for all that are there."""
        self.is_behind = False
        """Whether whole lines are left because of `most`. Call `parse_whole_lines` until they are not."""
        self._given_encoding, self.guesses_encoding = encoding, encoding is None
        self._format: LineFormat | None = None
        self._rows_until = self._pause = 0
        """Up to which offset no columns are tried, and for how many more blocks that will be after the next failure."""
        self._unparsed = bytearray()
        self._offset = self._line = 0
        self._parsed_lines = self.parsed_items = 0
        self._after_cr = False
        self._after_cut = False
        self._compression: str | None = None
        self._place: dict[str, Any] = {"offset": 0, "line": 0}
        self._taken = self._skip = 0
        self._flushes: list[tuple[int, bool]] = []
        """The offsets since the place at which the parser was flushed, and whether the file had ended there."""
        self._must_replay = False
        self._sent_before = 0
        """How many bytes are parsed again only to restore the parser."""
        self._fingerprint = NOTHING_READ
        self._edges: tuple[int, bytes, bytes] | None = None

    @property
    def fingerprint(self) -> Fingerprint:
        """The fingerprint of all bytes that were read."""
        if self._edges is not None:
            self._fingerprint, self._edges = Fingerprint.of(*self._edges), None
        return self._fingerprint

    @property
    def has_rest(self) -> bool:
        """Whether some bytes were read and have not become items."""
        return bool(self._unparsed) or self.parser.in_record or self._must_replay

    @property
    def has_begun(self) -> bool:
        """Whether the parser has seen its sample."""
        return self._format is not None

    @property
    def is_compressed(self) -> bool:
        """Whether the bytes came from a compressed file."""
        return self._compression is not None

    @property
    def next_size(self) -> int:
        """How many bytes to read for the next `feed`. The sample does not depend on `most`."""
        if self._format is None:
            return PIECE
        if self.most is None:
            return PIECE * PIECES_IN_COLUMNS if self._tries_columns else PIECE
        return min(PIECE, self.most)

    @property
    def _tries_columns(self) -> bool:
        return self.parser.gives_columns and self._offset >= self._rows_until and not self.ready

    @property
    def bytes_in_a_line(self) -> float:
        """How long its lines have been on average; a guess before the first."""
        return self._offset / self._line if self._line else 16

    @property
    def parsed_bytes(self) -> int:
        """How many bytes were parsed, after unpacking and also before a resume."""
        return self._offset

    @property
    def unparsed_bytes(self) -> int:
        """How many bytes were read and not parsed."""
        return len(self._unparsed)

    @property
    def has_cut_line(self) -> bool:
        """Whether the last line was parsed without its line end, and nothing has come since."""
        return self._after_cut and not self._unparsed

    @property
    def detected_format(self) -> dict[str, str]:
        """The findings about the file, for the Status."""
        if self._format is None:
            return {}
        encoding = self._format.encoding if self._format.is_wide else self.parser.encoding
        own = {"compression": self._compression, "encoding": encoding, "line ends": "CR" if self._format.cr else None}
        return {name: value for name, value in own.items() if value} | dict(self.parser.detected_format)

    @property
    def items_so_far(self) -> float:
        """About how many items the file has up to where it was parsed, also before a resume."""
        return self._line * self._items_in_a_line if self._line else self.parsed_items

    def items_to_come(self, size: FileSize) -> float | None:
        """Return about how many items are in the part of the file that has not been parsed."""
        lines = size.lines_after(self._offset, self._line)
        return None if lines is None else lines * self._items_in_a_line

    @property
    def _items_in_a_line(self) -> float:
        return self.parsed_items / self._parsed_lines if self._parsed_lines else 1.0

    def take(self) -> Any:
        """Remove the items from `ready`, and return them."""
        taken, self.ready = self.ready, []
        self._taken += len(taken)
        return taken

    def feed(self, piece: bytes, file: ByteInput) -> None:
        """Parse the lines that `piece`, the last read of `file`, completes. Raises: ValueError for a huge line."""
        if file.offset == len(piece) and (words := binary_format(piece)):
            raise ValueError(f"{self.parser.path} {words}")
        self._edges, self._compression = (file.offset, file.head, file.tail), file.compression
        searched = max(0, len(self._unparsed) - 3)
        self._unparsed += piece
        if self._format is not None:
            self._parse_some(self._format, self._format.whole_lines(self._unparsed, searched))
        elif len(self._unparsed) >= max(_SAMPLE, self.parser.sample_size) and (b"\n" in piece or b"\r" in piece):
            self.parse_whole_lines()
        if len(self._unparsed) > LONGEST_LINE and not self.is_behind:
            path = self.parser.path
            raise ValueError(f"{path} has a line of more than {LONGEST_LINE >> 20} MiB: is it a text file?")

    def without_hole(self, piece: bytes) -> bytes:
        """Skip zeros at the beginning of the file. A writer that does not append leaves them after a truncation."""
        if self._format is not None or self._unparsed or not (self._offset or piece.startswith(bytes(4))):
            return piece
        rest = piece.lstrip(b"\0")
        self._offset += len(piece) - len(rest)
        self._place = {"offset": self._offset, "line": 0}
        return rest

    def parse_whole_lines(self) -> None:
        """Parse the lines that are there, without waiting for a full sample."""
        self.begin(complete=False)
        if self._format is not None:
            self._parse_some(self._format, self._format.whole_lines(self._unparsed))

    def _parse_some(self, form: LineFormat, whole: int) -> None:
        length = self._cut(form, whole, self.most or PIECE * PIECES_IN_COLUMNS)
        if not self._parse(length, as_columns=True):
            length = self._cut(form, whole, self.most or PIECE)
            self._parse(length)
        self.is_behind = length < whole

    def _cut(self, form: LineFormat, whole: int, size: int) -> int:
        """Return the length of the whole lines in about `size` bytes. There are `whole` bytes of such lines."""
        if self.most is None and not self.parser.gives_columns:
            return whole
        while size + _GRACE < whole:
            if length := form.whole_lines(self._unparsed[:size]):
                return length
            size *= 2
        return whole

    def flush(self, *, ended: bool) -> None:
        """Ask the parser for the lines that it holds. If the file has `ended`, its last line needs no line end."""
        if self._must_replay:  # its file is gone
            return
        if ended:
            self.begin(complete=True)
            self.is_behind = False
            if not self._parse(len(self._unparsed), as_columns=True):
                self._parse(len(self._unparsed))
        if self._format is None or (self._offset, ended) in self._flushes or not (ended or self.parser.in_record):
            return
        self._flushes.append((self._offset, ended))
        self._add(self.parser.end if ended else self.parser.quiet)

    def begin(self, *, complete: bool) -> None:
        """Show the parser its sample, unless it has seen it. `complete` says that the file has no more bytes."""
        if self._format is not None or not self._unparsed:
            return
        data = bytes(self._unparsed)
        found = LineFormat.detect(data, self._given_encoding, complete=complete)
        whole = found.whole_lines(data)
        if sample := found.block(data if complete else data[:whole], is_first=True):
            self.parser.encoding = found.block_encoding
            self.parser.sample_has_line_end = not complete or whole == len(data)
            self.parser.begin(sample.decode(found.block_encoding, "replace"), complete=complete)
            self._format = found
            self._move_place()

    def _parse(self, length: int, *, as_columns: bool = False) -> bool:
        """Parse the next `length` bytes. Return whether that was done."""
        if not length or self._format is None or (as_columns and not self._tries_columns):
            return False
        self._move_place()
        data = bytes(memoryview(self._unparsed)[:length])
        block = self._format.block(data, is_first=not self._offset)
        if self._after_cr and data[:4].lstrip(b"\0").startswith(b"\n"):
            block = block.removeprefix(b"\n")
        elif self._after_cut and block.startswith((b"\n", b"\r\n")):
            block = block.partition(b"\n")[2]
        if as_columns:
            if (columns := self._columns_of(block, length)) is None:
                return False
            self._add(lambda: columns)
        elif block:
            self._add(self.parser.parse_bytes, block, self._line + 1)
        del self._unparsed[:length]
        self._offset += length
        lines = len(block) - len(block.replace(b"\n", b""))  # faster than `count`
        self._line += lines
        self._parsed_lines += lines
        self._after_cr = self._format.ends_in_cr(data)
        self._after_cut = self._format.whole_lines(data) < length
        return True

    def _columns_of(self, block: bytes, length: int) -> Sequence[Any] | None:
        try:
            columns = self.parser.parse_columns(block, self._line + 1)
        except NeedsRows as reason:
            self.on_rows(str(reason))
            self._rows_until = self._offset + length * (1 + self._pause)
            self._pause = min(2 * self._pause + 1, _LONGEST_PAUSE)
            return None
        self._pause = self._pause if columns is None else 0
        return columns

    def _add(self, parse: Callable[..., Sequence[Any]], *arguments: Any) -> None:
        refused = self.parser.refused
        items = parse(*arguments)
        self.parsed_items += len(items)
        self.has_refused = self.parser.refused > refused or (self.has_refused and bool(self.ready))
        if skipped := min(self._skip, len(items)):
            self._skip -= skipped
            items = items[skipped:]
        if items:
            self.ready = [*self.ready, *items] if self.ready else items

    # --- Checkpoints ---

    def _move_place(self) -> None:
        if self._format is None or self.ready or self._must_replay or self.parser.in_record:
            return
        self._taken, self._flushes = self._skip, []
        self._place = {
            "offset": self._offset,
            "line": self._line,
            "format": [self._format.encoding, self._format.cr],
            "after_cr": self._after_cr,
            "after_cut": self._after_cut,
            "encoding": self.parser.encoding,
            "parser": self.parser.snapshot(),
        }

    def snapshot(self) -> dict[str, Any]:
        """Return the state for `restore`."""
        self._move_place()
        return {**self._place, "taken": self._taken, "flushes": list(self._flushes), **self.fingerprint._asdict()}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`, also one of version 1. Call `continue_in` before you feed more."""
        if "columns" in state and (state["offset"] or state["taken"]):
            encoding = self._given_encoding or "utf-8"
            state = {"format": [encoding], "encoding": encoding, "parser": {"columns": state["columns"]}, **state}
        self._place, self._offset, self._line = state, state["offset"], state["line"]
        self._taken = self._skip = state["taken"]
        self._flushes = [(offset, ended) for offset, ended in state.get("flushes", ())]
        self._fingerprint = Fingerprint(state["read"], state["head"], state.get("tail"))
        self._must_replay = self._offset < state["read"]
        if state.get("columns", ()) is None and self._offset and not self._line:
            # Version 1 forgot the header and the lines of a short followed file while it waited for more.
            self._sent_before, self._offset, self._must_replay = self._offset, 0, True
        if "format" in state:
            self._format, self._after_cr = LineFormat(*state["format"]), state.get("after_cr", False)
            self._after_cut = state.get("after_cut", False)
            self.parser.encoding = state["encoding"]
            self.parser.restore(state["parser"])

    def continue_in(self, file: ByteInput) -> Steps[str]:
        """Bring a newly opened file to the first unread byte. Return how it differs from the file that was read."""
        known, again = self.fingerprint, bytearray()
        yield from file.skip_to(self._offset if self._must_replay else known.read)
        yield from file.read_to(known.read, again)
        if difference := known.difference(file.fingerprint):
            return difference
        self._fingerprint = file.fingerprint
        if self._must_replay:
            self._unparsed = again
            skip, self._skip = self._skip, 0
            self._parse(self._sent_before)
            self.ready, self._skip = [], skip
            for offset, ended in self._flushes:
                self._parse(offset - self._offset)
                self._add(self.parser.end if ended else self.parser.quiet)
            if self._format is not None:
                self.parse_whole_lines()
            self._must_replay = False
        return ""
