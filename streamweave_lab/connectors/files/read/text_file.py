"""TextFile: turns the bytes of one text file into items, and knows where to continue after a checkpoint.

A reader calls `feed` with each chunk of bytes, `take` for the items, and `flush` when the file pauses or ends. The
first bytes are a *sample*, from which the encoding, the line ends and the parser's format are detected. After that,
blocks of whole lines go to the parser. A CSV parser may return a block as columns, which is faster than rows.
The parser may hold back the lines of an unfinished record (`in_record`); its `quiet` and `end` release them.

A record may span lines, so a run cannot resume at just any line. The *resume point* is the last offset at which no
record was open and no item was waiting. A checkpoint has that point, and how many items were taken since. A resumed run
parses again from there (the *replay*), and skips those items. "Version 1" is an older format of that checkpoint.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from streamweave_lab.connector_base.splits.split import Steps
from streamweave_lab.connectors.files.byte_input import NOTHING_READ, ByteInput, Checksum, Fingerprint
from streamweave_lab.connectors.files.file_kinds import binary_format
from streamweave_lab.connectors.files.input_size import FileSize
from streamweave_lab.connectors.formats.line_format import LineFormat
from streamweave_lab.connectors.formats.text_parser import TextParser
from streamweave_lab.graph.on_columns import NeedsRows

CHUNK_BYTES = 64 * 1024
"""How many bytes are read and parsed at a time."""
CHUNKS_AS_COLUMNS = 3
"""How many chunks are parsed at a time as columns. That takes about as long as one chunk as rows."""
LONGEST_LINE = 16 * 2**20
"""How many bytes of a line are kept while its end has not come."""
QUIET_AFTER = 0.5
"""After how many seconds without new bytes a parser is asked for the lines that it holds."""

_GRACE = 1024
"""A block may be so many bytes too long, if that saves a tiny last block."""
_LONGEST_PAUSE = 32
"""How many blocks become rows at most before columns are tried again."""
_SAMPLE = 64 * 1024
"""From how many bytes the encoding and the line ends are detected."""


class TextFile:
    """The parsing of one file. Take all of `ready` before you call anything else that parses."""

    def __init__(self, path: str, parser: TextParser[Any], encoding: str | None) -> None:
        self.parser = parser
        self.parser.path = path
        self.ready: Any = []
        """The items that wait for `take`: a list, or a `Columns` if the parser `gives_columns`."""
        self.on_row_fallback: Callable[[str], None] = lambda _: None
        """Called with the reason when a block could not become columns."""
        self.has_refused = False
        """Whether `ready` may have a stand-in for a line that the parser has refused."""
        self.max_parse_bytes: int | None = None
        """About how many bytes to parse at once; None for all that are there."""
        self.max_scale = 1
        """Blocks of columns may grow to so many times their usual size."""
        self._scale = 1
        """It grows only while blocks become columns, because one odd line spoils its whole block."""
        self.has_lines_left = False
        """Whether whole lines are left because of `max_parse_bytes`. Call `parse_whole_lines` until they are not."""
        self.guesses_encoding = encoding is None
        self.parsed_items = 0
        """How many items were parsed in this run."""
        self._given_encoding = encoding
        self._format: LineFormat | None = None
        """The encoding and the line ends; None until the sample has been seen."""
        self._rows_until = 0
        """Up to which offset no columns are tried."""
        self._backoff_blocks = 0
        """For how many further blocks no columns will be tried after the next failure."""
        self._unparsed = bytearray()
        self.parsed_bytes = 0
        """How many bytes of the file come before `_unparsed`, after unpacking and also before a resume."""
        self._line = 0
        """How many lines those bytes have."""
        self._parsed_lines = 0
        """How many of these lines were parsed in this run."""
        self._after_cr = False
        """Whether the last block ended in CR, so that a following LF belongs to the same line end."""
        self._after_cut = False
        """Whether the last block ended without a line end."""
        self._compression: str | None = None
        self._resume_point: dict[str, Any] = {"offset": 0, "line": 0}
        self._taken = 0
        """How many items were taken since the resume point."""
        self._items_to_skip = 0
        """How many of the next items a replay drops, because they were sent before."""
        self._flushes: list[tuple[int, bool]] = []
        """The offsets after the resume point at which the parser was flushed, and whether the file had ended there."""
        self._must_replay = False
        """Whether a restored state has bytes after its resume point that must be parsed again."""
        self._warm_up_bytes = 0
        """How many bytes are parsed again only to restore the parser. Not 0 only for a state of version 1."""
        self.checksum = Checksum()
        """Of the bytes that were read. Only a Follower keeps it up to date."""
        self._fingerprint = NOTHING_READ
        self._edges: tuple[int, bytes, bytes] | None = None
        """The length and both ends of the bytes that were read, until `fingerprint` is asked for and hashes them."""

    @property
    def fingerprint(self) -> Fingerprint:
        """The fingerprint of all bytes that were read."""
        if self._edges is not None:
            self._fingerprint = Fingerprint.from_edges(*self._edges)
            self._edges = None
        return self._fingerprint

    @property
    def has_unparsed(self) -> bool:
        """Whether some bytes were read and have not become items, such as an unfinished line."""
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
        """How many bytes to read for the next `feed`. The sample does not depend on `max_parse_bytes`."""
        if self._format is None:
            return CHUNK_BYTES
        if self.max_parse_bytes is None:
            return self._bytes_as_columns if self._tries_columns else CHUNK_BYTES
        return min(CHUNK_BYTES, self.max_parse_bytes)

    @property
    def _bytes_as_columns(self) -> int:
        return CHUNK_BYTES * CHUNKS_AS_COLUMNS * self._scale

    @property
    def _tries_columns(self) -> bool:
        return self.parser.gives_columns and self.parsed_bytes >= self._rows_until and not self.ready

    @property
    def bytes_in_a_line(self) -> float:
        """How long its lines have been on average; a guess before the first."""
        return self.parsed_bytes / self._line if self._line else 16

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
        # Wide text (UTF-16 or UTF-32) reaches the parser as UTF-8. For other text, the parser knows the encoding best.
        encoding = self._format.encoding if self._format.is_wide else self.parser.encoding
        own = {"compression": self._compression, "encoding": encoding, "line ends": "CR" if self._format.cr else None}
        return {name: value for name, value in own.items() if value} | dict(self.parser.detected_format)

    @property
    def items_so_far(self) -> float:
        """About how many items the file has up to where it was parsed, also before a resume."""
        return self._line * self._items_in_a_line if self._line else self.parsed_items

    def items_to_come(self, size: FileSize) -> float | None:
        """Return about how many items are in the part of the file that has not been parsed."""
        lines = size.lines_after(self.parsed_bytes, self._line)
        return None if lines is None else lines * self._items_in_a_line

    @property
    def _items_in_a_line(self) -> float:
        return self.parsed_items / self._parsed_lines if self._parsed_lines else 1.0

    def take(self) -> Any:
        """Remove the items from `ready`, and return them."""
        taken, self.ready = self.ready, []
        self._taken += len(taken)
        return taken

    def feed(self, chunk: bytes, file: ByteInput) -> None:
        """Parse the lines that `chunk`, the last read of `file`, completes. Raises: ValueError for a huge line."""
        is_first_chunk = file.offset == len(chunk)
        if is_first_chunk and (complaint := binary_format(chunk)):  # such as "is a Parquet file; read it with …"
            raise ValueError(f"{self.parser.path} {complaint}")
        self._edges = file.offset, file.head, file.tail
        self._compression = file.compression
        searched = max(0, len(self._unparsed) - 3)  # a line end of UTF-32 may begin in the last three bytes
        self._unparsed += chunk
        if self._format is not None:
            whole_line_bytes = self._format.whole_lines(self._unparsed, start=searched)
            self._parse_next_block(self._format, whole_line_bytes)
        elif len(self._unparsed) >= max(_SAMPLE, self.parser.sample_size) and (b"\n" in chunk or b"\r" in chunk):
            self.parse_whole_lines()
        if len(self._unparsed) > LONGEST_LINE and not self.has_lines_left:
            path = self.parser.path
            raise ValueError(f"{path} has a line of more than {LONGEST_LINE >> 20} MiB: is it a text file?")

    def without_hole(self, chunk: bytes) -> bytes:
        """Return a chunk without the zeros at the beginning of the file.

        A writer that keeps its offset after a truncation leaves such zeros.
        """
        if self._format is not None or self._unparsed:  # the text has begun
            return chunk
        if not self.parsed_bytes and not chunk.startswith(bytes(4)):  # fewer zeros may be part of UTF-16 or UTF-32
            return chunk
        rest = chunk.lstrip(b"\0")
        self.parsed_bytes += len(chunk) - len(rest)
        self._resume_point = {"offset": self.parsed_bytes, "line": 0}
        return rest

    def parse_whole_lines(self) -> None:
        """Parse the lines that are there, without waiting for a full sample."""
        self.begin(complete=False)
        if self._format is not None:
            self._parse_next_block(self._format, self._format.whole_lines(self._unparsed))

    def _parse_next_block(self, line_format: LineFormat, whole_line_bytes: int) -> None:
        """Parse one block of the complete lines that wait: as columns if possible, and otherwise as rows."""
        length = self._block_length(line_format, whole_line_bytes, self.max_parse_bytes or self._bytes_as_columns)
        if not self._parse(length, as_columns=True):
            length = self._block_length(line_format, whole_line_bytes, self.max_parse_bytes or CHUNK_BYTES)
            self._parse(length)
        self.has_lines_left = length < whole_line_bytes

    def _block_length(self, line_format: LineFormat, whole_line_bytes: int, size: int) -> int:
        """Return the length of the next block: whole lines of about `size` bytes, and `whole_line_bytes` at most."""
        if self.max_parse_bytes is None and not self.parser.gives_columns:
            return whole_line_bytes
        while size + _GRACE < whole_line_bytes:
            if length := line_format.whole_lines(self._unparsed[:size]):
                return length
            size *= 2  # the first line is longer than that
        return whole_line_bytes

    def flush(self, *, ended: bool) -> None:
        """Ask the parser for the lines that it holds. If the file has `ended`, its last line needs no line end."""
        if self._must_replay:  # the file was not found again after a restore, so there is nothing to parse
            return
        if ended:
            self.begin(complete=True)
            self.has_lines_left = False
            if not self._parse(len(self._unparsed), as_columns=True):
                self._parse(len(self._unparsed))
        if self._format is None or (self.parsed_bytes, ended) in self._flushes:  # not begun, or flushed here already
            return
        if not ended and not self.parser.in_record:  # the parser holds nothing
            return
        self._flushes.append((self.parsed_bytes, ended))
        self._add_items(self.parser.end if ended else self.parser.quiet)

    def begin(self, *, complete: bool) -> None:
        """Show the parser its sample, unless it has seen it. `complete` says that the file has no more bytes."""
        if self._format is not None or not self._unparsed:
            return
        data = bytes(self._unparsed)
        line_format = LineFormat.detect(data, self._given_encoding, complete=complete)
        whole_line_bytes = line_format.whole_lines(data)
        sample = line_format.block(data if complete else data[:whole_line_bytes], is_first=True)
        if sample:
            self.parser.encoding = line_format.block_encoding
            self.parser.sample_has_line_end = not complete or whole_line_bytes == len(data)
            self.parser.begin(sample.decode(line_format.block_encoding, "replace"), complete=complete)
            self._format = line_format
            self._move_resume_point()

    def _parse(self, length: int, *, as_columns: bool = False) -> bool:
        """Parse the next `length` bytes. Return False if there are none, or they cannot be parsed `as_columns`."""
        if not length or self._format is None or (as_columns and not self._tries_columns):
            return False
        self._move_resume_point()
        data = bytes(memoryview(self._unparsed)[:length])
        block = self._format.block(data, is_first=not self.parsed_bytes)  # the same lines, each ending in "\n"
        # Drop a line end that belongs to the last line of the previous block.
        if self._after_cr and data[:4].lstrip(b"\0").startswith(b"\n"):  # in UTF-16/32, zeros may precede the LF
            block = block.removeprefix(b"\n")
        elif self._after_cut and block.startswith((b"\n", b"\r\n")):
            block = block.partition(b"\n")[2]
        if as_columns:
            if (columns := self._columns_of(block, length)) is None:
                return False
            self._add_items(lambda: columns)
        elif block:
            self._add_items(self.parser.parse_bytes, block, self._line + 1)
        del self._unparsed[:length]
        self.parsed_bytes += length
        lines = len(block) - len(block.replace(b"\n", b""))  # faster than `count`
        self._line += lines
        self._parsed_lines += lines
        self._after_cr = self._format.ends_in_cr(data)
        self._after_cut = self._format.whole_lines(data) < length
        return True

    def _columns_of(self, block: bytes, length: int) -> Sequence[Any] | None:
        """Parse a block as columns, or return None. After each failure, columns are left untried for longer."""
        try:
            columns = self.parser.parse_columns(block, self._line + 1)
        except NeedsRows as reason:
            self.on_row_fallback(str(reason))
            self._rows_until = self.parsed_bytes + length // self._scale * (1 + self._backoff_blocks)
            self._scale = 1
            self._backoff_blocks = min(2 * self._backoff_blocks + 1, _LONGEST_PAUSE)
            return None
        if columns is not None:
            self._backoff_blocks = 0
            self._scale = min(self._scale + 1, self.max_scale)
        return columns

    def _add_items(self, parse: Callable[..., Sequence[Any]], *arguments: Any) -> None:
        """Call a method of the parser, and append its items to `ready`, except those that a replay must skip."""
        refused = self.parser.refused
        items = parse(*arguments)
        self.parsed_items += len(items)
        self.has_refused = self.parser.refused > refused or (self.has_refused and bool(self.ready))
        if skipped := min(self._items_to_skip, len(items)):
            self._items_to_skip -= skipped
            items = items[skipped:]
        if items:
            self.ready = [*self.ready, *items] if self.ready else items

    # --- Checkpoints ---

    def _move_resume_point(self) -> None:
        """Move the resume point to the current offset, if a run could resume there."""
        if self._format is None or self.ready or self._must_replay or self.parser.in_record:
            return
        self._taken = self._items_to_skip  # 0, unless items after this point were sent before a resume
        self._flushes = []
        self._resume_point = {
            "offset": self.parsed_bytes,
            "line": self._line,
            "format": [self._format.encoding, self._format.cr],
            "after_cr": self._after_cr,
            "after_cut": self._after_cut,
            "encoding": self.parser.encoding,
            "parser": self.parser.snapshot(),
        }

    def snapshot(self) -> dict[str, Any]:
        """Return the state for `restore`."""
        self._move_resume_point()
        return {
            **self._resume_point,
            "taken": self._taken,
            "flushes": list(self._flushes),
            "checksum": list(self.checksum),
            **self.fingerprint._asdict(),
        }

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`, also one of version 1. Call `continue_in` before you feed more."""
        if "columns" in state and (state["offset"] or state["taken"]):  # a CSV file of version 1
            encoding = self._given_encoding or "utf-8"
            state = {"format": [encoding], "encoding": encoding, "parser": {"columns": state["columns"]}, **state}
        self._resume_point = state
        self.parsed_bytes = state["offset"]
        self._line = state["line"]
        self._taken = self._items_to_skip = state["taken"]
        self._flushes = [(offset, ended) for offset, ended in state.get("flushes", ())]
        self._fingerprint = Fingerprint(state["read"], state["head"], state.get("tail"))
        self.checksum = Checksum(*state.get("checksum", ()))
        self._must_replay = self.parsed_bytes < state["read"]  # "read" is how many bytes had been read
        lacks_header = "columns" in state and state["columns"] is None
        if lacks_header and self.parsed_bytes and not self._line:
            # Version 1 forgot the header and the lines of a short followed file while it waited for more.
            self._warm_up_bytes = self.parsed_bytes
            self.parsed_bytes = 0
            self._must_replay = True
        if "format" in state:
            self._format = LineFormat(*state["format"])
            self._after_cr = state.get("after_cr", False)
            self._after_cut = state.get("after_cut", False)
            self.parser.encoding = state["encoding"]
            self.parser.restore(state["parser"])

    def continue_in(self, file: ByteInput) -> Steps[str]:
        """Bring a newly opened file to the first unread byte, and replay after a `restore`.

        Return "" if it is the file that was read before, and otherwise how it differs, as words for a message.
        """
        known = self.fingerprint
        replay_bytes = bytearray()
        yield from file.skip_to(self.parsed_bytes if self._must_replay else known.read)
        yield from file.read_to(known.read, replay_bytes)
        if difference := known.difference(file.fingerprint):
            return difference
        self._fingerprint = file.fingerprint
        if self._must_replay:
            self._replay(replay_bytes)
        return ""

    def _replay(self, data: bytearray) -> None:
        """Parse the bytes after the resume point again, with the same flushes, so that they give the same items."""
        self._unparsed = data
        # The items of the warm-up (only for version 1) are all dropped, and do not count among those to skip.
        skip, self._items_to_skip = self._items_to_skip, 0
        self._parse(self._warm_up_bytes)
        self.ready = []
        self._items_to_skip = skip
        for offset, ended in self._flushes:
            self._parse(offset - self.parsed_bytes)
            self._add_items(self.parser.end if ended else self.parser.quiet)
        if self._format is not None:
            self.parse_whole_lines()
        self._must_replay = False
