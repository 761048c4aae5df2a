"""The parser of the source CSV: it turns the lines of one file into items.

The source calls `begin` with a sample, in which the parser detects the dialect, the header and the types; a resumed run
calls `restore` instead. Then each block of whole lines goes to `parse`, or to `parse_columns` if the graph takes Arrow
columns. `end` comes last. For a row that cannot be read, the inherited `refuse` makes an error object that takes the
item's place. The source also sets `path`, `added` (columns from the file's path) and `findings` (facts that all its
files share). The base class knows the `encoding`. A parameter `line` is the number of a block's first line, from 1.

Three things may be held back between blocks: a header with an open quote, a record with an open quote (a record is a
row, which may have several lines), and a last line such as "Total,…", which is left out only if no row follows.
"""

from __future__ import annotations

import re
import zlib
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connectors.formats.cell_values import is_continental
from streamweave_lab.connectors.formats.column_types import RowTypes, Spelling
from streamweave_lab.connectors.formats.csv.detection import detect_dialect, is_spaced, suits
from streamweave_lab.connectors.formats.csv.earlier_records import EarlierRecords
from streamweave_lab.connectors.formats.csv.records import CSVRecords, Dialect, Record
from streamweave_lab.connectors.formats.encodings import GuessingParser
from streamweave_lab.connectors.formats.extra_rows import Totals, may_be_totals
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.headers import Header, HeaderOptions, as_named, find_header, simplified, trimmed
from streamweave_lab.connectors.formats.table_findings import TableFindings
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.uses import NO_USES, FieldUses
from streamweave_lab.graph.on_columns import NeedsRows, WantedColumns

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from streamweave_lab.connectors.formats.csv.blocks import CSVBlocks

_SEP_LINE = re.compile(r'"?sep=([^\r"])"?[,;\t]*\r?', re.IGNORECASE)
"""A first line such as "sep=;", with which Excel declares the delimiter."""
_SAMPLE_LINES = 1000
_MAX_COLUMNS = 250_000
"""Each column takes some microseconds to set up, during which nothing else runs."""
_HEADER_LINES = 20
"""For how many lines a file that is still growing may leave a quote in its header open."""
_ONE_COLUMN_ADVICE = "; for one column with decimal commas, give delimiter=';'"
_OTHER_FORMATS = {'{"': "JSONLines", "[{": "JSONArray", "PAR1\x15": "Parquet", "ARROW1\0": "Arrow"}
"""The right source for a file that begins like this."""


class CSVOptions(NamedTuple):
    """The choices of the user. `dialect` has the fields of Dialect that were given."""

    dialect: dict[str, Any]
    table: HeaderOptions
    types: Any
    spelling: Spelling
    given_types: Mapping[str, Any] | None = None
    """The types of the columns that "guess" shall not guess."""
    uses: FieldUses = NO_USES
    """How the graph uses each column, on which its guessed type may depend."""
    named: Collection[str] = ()
    """The columns that the source or the graph asks for by name."""
    texts: Collection[str] = ()
    """The texts of the graph that may be names or cells."""


class CSVParser(GuessingParser[Any]):
    """Detects the layout of a file in its first lines, and reads its rows. Raises: GraphError if it is ambiguous."""

    sample_size = 64 * 1024

    def __init__(self, options: CSVOptions, *, guess: bool, wanted: WantedColumns | None = None) -> None:
        """`guess` says that no encoding was given. `wanted` has the fields to read as columns; None asks for rows."""
        super().__init__(guess=guess)
        self._wanted = wanted or WantedColumns(frozenset(), becomes_rows=True)
        self.gives_columns = wanted is not None
        self._blocks: CSVBlocks | None = None
        """Reads blocks as Arrow columns. `parse_columns` makes it once the types are known."""
        if self.gives_columns:  # now, while the run starts, because importing pyarrow takes a tenth of a second
            from streamweave_lab.connectors.formats.csv import blocks

            self._new_blocks = blocks.CSVBlocks
        self._options = options
        self._given_dialect = options.dialect
        """The fields of Dialect that are not detected: from the user, a "sep=" line or a checkpoint."""
        self._records = CSVRecords(Dialect())
        """Splits lines into records. `_set_up_table` replaces it, and makes `_types`, once the layout is known."""
        self._types: RowTypes
        self._learned_types: dict[Any, list[Any]]
        """The snapshot of `_types`. It is empty until some row has shown the types."""
        self._names: list[str] = []
        """The names of the columns. Empty until the layout is known."""
        self._first_data_line = (options.table.skip_rows or 0) + 1
        """Lines before this number are skipped. It moves on as titles, the header and a row of units are found."""
        self._layout: dict[str, str] = {}
        """The detected layout in words, for the run's status."""
        self._open_header: list[str] = []
        """The lines of a header whose quote is still open. They begin at `_first_data_line`."""
        self._totals: Totals | None = None
        """The sums by which a last row is judged. None if a row of totals is not looked for."""
        self._held_totals: tuple[str, int] | None = None
        """The text of a line that may have totals, with the empty lines after it; and the number of that line."""
        self._sample_is_whole_file = False
        self._is_continental = False
        """Whether the file has decimal commas or dates such as 31.12.2026, so that 1.234 may be 1234."""
        self._undecodable: dict[int, bytes] = {}
        """The lines of the open record that could not be decoded, by their numbers."""
        self._begun_by_earlier_release = False
        """Whether an earlier release began this file. Its checkpoint has counted the items in its own way."""
        self._is_looking_ahead = False
        """Whether rows only serve to find the types of columns that begin empty, and do not become items."""
        self.findings = Findings()

    def begin(self, sample: str, *, complete: bool) -> None:
        """Detect the dialect, the header and the spelling of values."""
        super().begin(sample, complete=complete)
        lines = sample.removesuffix("\n").split("\n")[self._first_data_line - 1 :]
        self._sample_is_whole_file = complete and len(lines) <= _SAMPLE_LINES
        self._detect(lines[:_SAMPLE_LINES], self._first_data_line)

    def _detect(self, lines: list[str], first: int) -> None:
        """Detect the layout in lines that begin at the number `first`. `_names` stays empty if they are not enough."""
        if first == 1 and (declared := _SEP_LINE.fullmatch(lines[0])):
            self._given_dialect = {"delimiter": declared[1]} | self._given_dialect
            lines = lines[1:]
            first = 2
            self._first_data_line = 2
        if not any(map(str.strip, lines)):
            return
        try:
            self._find_table(lines, first)
        except ValueError as error:
            raise GraphError(f"{self.path}: {error}") from None

    def _find_table(self, lines: list[str], first: int) -> None:
        """Detect the dialect, the header and the first line of data, and learn the types. Raises: ValueError."""
        options = self._options.table
        other_files = TableFindings(self.findings, self.path)
        dialect = self._find_dialect(lines, options.fields or other_files.header)
        splitter = CSVRecords(dialect)
        records = splitter.feed(lines, first)
        if not (records or self._sample_is_whole_file) and len(lines) < _HEADER_LINES:
            return  # the first row has an open quote, which later lines may close
        # The lines of a long cell that the sample cuts off must not be taken for rows.
        cut_off = splitter.so_far() if records and not self._sample_is_whole_file else []
        records += cut_off or splitter.give_up()  # `give_up` makes a record of each line from an open quote on
        # An unreadable row keeps its place, so that the row below it is not taken for the header.
        rows = [each.text.split(dialect.delimiter) if each.problem else each.fields for each in records]
        if (widest := max(map(len, rows), default=0)) > _MAX_COLUMNS:
            raise ValueError(
                f"a row has {widest:,} fields, and a table may have {_MAX_COLUMNS:,} columns; "
                f"check delimiter= and the line ends, or read the file with Lines"
            )
        numbers = [each.line for each in records]
        header = find_header(
            rows, numbers, options, added=self.added, known=other_files.header, advice=_ONE_COLUMN_ADVICE
        )
        if not header.names:
            return
        names_in_file = rows[header.start - 1] if header.present else []
        if self._drops_spaces(dialect, lines, names_in_file, rows):
            self._given_dialect = self._given_dialect | {"skip_spaces": True}
            self._find_table(lines, first)
            return
        # `header.start` is the index of the first record of data.
        if cut_off and header.start == len(records):  # the open quote is in the header
            records[-1] = splitter.give_up()[0]
        if header.present and options.columns is None:
            self._check_header(records[header.start - 1])
            # Strip spaces around the names, where the graph expects them without.
            names = trimmed(header.names, self._options.named, always=self._options.uses.is_table)
            header = header._replace(
                names=as_named(names, {*self._options.named} - self._options.uses.behind_joins, self._options.texts)
            )
        self._layout = _describe_layout(dialect, header, records)
        self._is_continental = dialect.delimiter != "," and is_continental(rows[header.start :])
        self._set_up_table(dialect, header.names)
        other_files.note_header(header, rows)
        complete_records = records[: len(records) - len(cut_off)]
        start = header.start + self._count_units_rows(header, complete_records[header.start :])
        self._first_data_line = records[start].line if start < len(records) else first + len(lines)
        self._learn([self._padded(each).fields for each in complete_records[start:]])

    def _drops_spaces(self, dialect: Dialect, lines: list[str], header: list[str], rows: list[list[str]]) -> bool:
        """Return whether the rows, as `dialect` splits them, have spaces after their delimiters that must go.

        Earlier releases kept these. So they stay, with a warning, in a run that one of those began, and if the graph
        has a name or a cell only with its space, as in `row[" name"]`.
        """
        is_earlier_run = self.findings.keeps_spaces()
        if dialect.skip_spaces or "skip_spaces" in self._given_dialect:
            return False
        has_spaced_name = any(name[:1] == " " and dialect.delimiter + name in "\n".join(lines) for name in header)
        if not (has_spaced_name or is_spaced(lines, dialect.delimiter)):
            return False
        named = self._options.named
        spaced = {
            text for text in (*named, *self._options.texts) if text[:1] == " " and text.strip() not in ("", *named)
        }
        wanted = sorted(spaced.intersection(cell for row in rows for cell in row))
        if not (is_earlier_run or wanted):
            return True
        self.findings.keep_spaces()
        reason = f"the graph has the text {wanted[0]!r}" if wanted else "this run has begun with them"
        text = (
            f"the spaces after the delimiters of {self.path} stay in its names and cells, because {reason}; give "
            f"skip_spaces=False to confirm that, or skip_spaces=True to drop them in a new run"
        )
        self.findings.warn("source.spaces_kept", text, about="")
        return False

    def _count_units_rows(self, header: Header, below: list[Record]) -> int:
        """Return 1 if the first record below the header has units such as "kg" and is left out, and else 0."""
        # The user's option: True, False, or None to detect such a row.
        given = self._options.table.units_row
        if not (below and header.present and (given or self._types.has_values)):
            return 0
        other_files = TableFindings(self.findings, self.path)
        place = f"line {below[0].line}"
        if not other_files.leaves_out_units(given, [each.fields for each in below], place):
            return 0
        self._layout["units"] = place
        return 1

    def _learn(self, rows: Sequence[Sequence[str]]) -> None:
        """Find the types of the columns in the first rows, and what a row of totals would look like."""
        width = len(self._names)
        # The user's option: True, False, or None to detect such a row if some column is more than text.
        given = self._options.table.totals_row
        rows = list(filter(any, rows))
        if given or (given is None and self._types.has_values):
            self._totals = Totals.of(rows, width, is_whole=self._sample_is_whole_file)
            rows = self._totals.without_totals(rows, is_sure=bool(given))
        self._types.learn([row for row in rows if len(row) >= width and not any(row[width:])])
        self._publish_findings()

    def _find_dialect(self, lines: list[str], names: Sequence[str]) -> Dialect:
        """Detect the dialect. `names` are those that the header is expected to have."""
        table = self._options.table
        given = self._given_dialect
        for start, source in _OTHER_FORMATS.items():
            if lines[0].startswith(start) and not (given or table.columns):
                raise ValueError(f"this does not look like CSV; read it with {source}, or give delimiter=")
        width = len(table.columns) if table.columns else None
        dialect = detect_dialect(lines, given, titles=table.skip_rows is None, width=width, names=names)
        # With types, all releases drop these spaces. `_drops_spaces` decides for the other files.
        if self._options.types and "skip_spaces" not in given and is_spaced(lines, dialect.delimiter):
            dialect = dialect._replace(skip_spaces=True)
        # Only a rare row proves that a backslash is an escape. So files with the same first line share that proof.
        beginning = zlib.crc32(f"{dialect.delimiter}{simplified(lines[0])}".encode())
        if dialect.escape:
            self.findings.known["escape"] = [beginning, dialect.escape]
        elif "escape" not in given and (proven := self.findings.known.get("escape")):
            other_beginning, escape = proven
            escaping = dialect._replace(escape=escape)
            if other_beginning == beginning and suits(lines, escaping):
                return escaping
        return dialect

    def _check_header(self, record: Record) -> None:
        """Raise ValueError if the header is malformed, or has characters that suggest a wrong encoding."""
        problem = record.problem
        if "\ufffd" in record.text or "\0" in record.text:
            problem = f"it is not {self.encoding}; give encoding="
        if problem:
            raise ValueError(
                f"the header in line {record.line} cannot be read: {problem}, "
                f"or replace it with columns=[...] and header=True"
            )

    def _set_up_table(self, dialect: Dialect, names: list[str]) -> None:
        """Make the splitter and the converter for a table with this dialect and these columns."""
        options = self._options
        splitter = EarlierRecords if self._begun_by_earlier_release else CSVRecords
        self._names = names
        self._records = splitter(dialect, len(names), padded=options.table.pad_rows)
        # Spreadsheets write semicolons in the countries where 1.234 is more than a thousand.
        spelling = options.spelling._replace(prefer_point=dialect.delimiter != ";" and not self._is_continental)
        other_files = TableFindings(self.findings, self.path, dialect.delimiter)
        # `follows_uses` is False in a run that an earlier release began. Without `types=`, it goes on giving texts.
        uses = options.uses if self.findings.follows_uses() or options.types else NO_USES
        self._types = RowTypes(
            options.types,
            names,
            spelling,
            added=self.added,
            others=other_files,
            given=options.given_types,
            uses=uses,
        )

    def _publish_findings(self) -> None:
        """Note the learned types for `snapshot`, and show them with the layout in the run's status."""
        self._learned_types = self._types.snapshot()
        self.detected_format = self._layout | self._types.detected_format

    def _looks_ahead(self) -> bool:
        self._is_looking_ahead |= bool(self._names and self._types.lacking)
        return self._is_looking_ahead and bool(self._types.lacking)

    def parse(self, text: str, line: int) -> list[Any]:
        """Return the items of the records that end in this block."""
        if line < self._first_data_line or not self._names:
            text, line = self._skip_to_data(text, line)
            if not text:
                return []
        if self._held_totals is not None:  # more lines have come, so the held ones go first
            held_text, line = self._held_totals
            text = held_text + text
            self._held_totals = None
        if (start := self._start_of_totals(text)) is None:
            return self._parse_rows(text, line)
        items = self._parse_rows(text[:start], line) if start else []
        line += text.count("\n", 0, start)
        if self._records.open:  # the "Total" is inside a quoted field
            return items + self._parse_rows(text[start:], line)
        self._held_totals = text[start:], line
        return items

    def _start_of_totals(self, text: str) -> int | None:
        """Return where the last line that is not empty begins, if it may have totals."""
        if self._totals is None:
            return None
        start = text.rstrip(f"{self._records.dialect.delimiter} \r\n").rfind("\n") + 1
        return start if may_be_totals(text[start:]) else None

    def _parse_held_totals(self, *, are_last: bool) -> list[Any]:
        """Return the items of the lines that were held because they may have totals. `are_last`: no row follows."""
        if self._held_totals is None or self._totals is None:
            return []
        text, line = self._held_totals
        self._held_totals = None
        if are_last and (records := CSVRecords(self._records.dialect).feed(text.split("\n")[:1], line)):
            other_files = TableFindings(self.findings, self.path)
            row = self._padded(records[0]).fields
            if other_files.leaves_out_totals(self._options.table.totals_row, self._totals, row, f"line {line}"):
                self._layout = self._layout | {"totals": f"line {line}"}
                self._publish_findings()
                return []
        return self._parse_rows(text, line)

    def _parse_rows(self, text: str, line: int) -> list[Any]:
        """Return the items of lines of data: all at once if the block is regular, and else record by record."""
        columns = None if self._records.open else self._records.dialect.columns(text)
        if self._is_looking_ahead:
            self._look_ahead(columns, text)
            return []
        if (items := self._convert_columns(columns)) is None:
            items = self._items(self._records.feed(text.split("\n")[:-1], line))
        if not self._learned_types:
            self._publish_findings()
        return items

    def _look_ahead(self, columns: Sequence[Sequence[str]] | None, text: str) -> None:
        """Show the types the cells of a block. `columns` has them if the block is regular."""
        width = len(self._names)
        if not columns or len(columns) < width:
            rows = (self._padded(each).fields for each in self._records.feed(text.split("\n")[:-1], 0))
            columns = list(zip(*(row for row in rows if len(row) >= width), strict=False))
        if columns:
            self._types.look_ahead(columns)

    def parse_columns(self, data: bytes, line: int) -> Sequence[Any] | None:
        """Return the rows of a block as columns, or None if this block must go to `parse`.

        Raises: NeedsRows, which asks the source for rows instead of columns, and says why.
        """
        if not (self._names and self._learned_types) or self.in_record:
            return None
        if self._begun_by_earlier_release:
            raise NeedsRows("an earlier release has begun this file")
        self._blocks = self._blocks or self._new_blocks(self._records.dialect, self._names, self._types, self._wanted)
        if (lines := self._in_utf8(data)) is None:
            raise NeedsRows(f"some lines are not {self.encoding}")
        if self._totals is not None and may_be_totals(_last_line(lines, self._records.dialect.delimiter)):
            return None
        lines_above_data = max(0, self._first_data_line - line)
        data_lines = lines.split(b"\n", lines_above_data)[-1]
        if columns := self._blocks.read(data_lines, line + lines_above_data):
            self._types.note_reading()
        return columns

    def _skip_to_data(self, text: str, line: int) -> tuple[str, int]:
        """Cut off the lines above the data. Return the rest of the block, and the number of its first line.

        If the sample had no row, as in a file that has only begun to grow, the first one decides the layout here.
        """
        lines = text.split("\n")
        for number, each in enumerate(lines[:-1], line):
            if number < self._first_data_line:
                continue
            if self._names:
                return "\n".join(lines[number - line :]), number
            held = [*self._open_header, each]
            self._open_header = []
            self._detect(held, self._first_data_line)  # may set `_names`, and move `_first_data_line`
            unskipped_count = number + 1 - self._first_data_line  # how many of the held lines are not skipped
            if unskipped_count > 0 and self._names:  # they are data
                return "\n".join(held[-unskipped_count:] + lines[number - line + 1 :]), self._first_data_line
            if unskipped_count > 0 and held[0].strip(",;\t|\r "):  # not empty, so a quote is still open
                self._open_header = held
            else:
                self._first_data_line = number + 1
        return "", line

    def _convert_columns(self, columns: Sequence[Sequence[str]] | None) -> list[Any] | None:
        """Return the items for columns of cells. Return None if some row is empty or may have to be refused."""
        width = len(self._names)
        if not columns or len(columns) < width or any(map(any, columns[width:])):
            return None
        # Look for a row whose cells are all empty. The first test is a shortcut: a column without gaps rules it out.
        if not any(map(all, columns)) and not all(map(any, zip(*columns, strict=True))):
            return None
        return self._types.convert_columns(columns)

    def _items(self, records: list[Record]) -> list[Any]:
        """Return an item or a refusal for each record that is not empty. Those of the right width go in bulk."""
        if self._undecodable and records:
            records = list(map(self._with_decoding_problem, records))
        records = [record for record in records if not self._is_empty(record)]
        if self._options.table.pad_rows:
            records = list(map(self._padded, records))
        width = len(self._names)
        fitting = [record.fields for record in records if len(record.fields) == width]
        converted = self._convert_columns(list(zip(*fitting, strict=True))) if fitting and self._learned_types else None
        if converted is None:
            return list(map(self._item, records))
        ready = iter(converted)
        return [next(ready) if len(record.fields) == width else self._item(record) for record in records]

    def _padded(self, record: Record) -> Record:
        """Return a short record with empty cells appended, if the user gave `pad_rows`."""
        lacking = len(self._names) - len(record.fields)
        if lacking <= 0 or record.problem or not self._options.table.pad_rows:
            return record
        return record._replace(fields=record.fields + [""] * lacking)

    def _with_decoding_problem(self, record: Record) -> Record:
        """Return the record. If one of its lines could not be decoded, its problem is the inherited `_not_decoded`."""
        lines = range(record.line, record.line + record.text.count("\n") + 1)
        if not any(line in self._undecodable for line in lines):
            return record
        return record._replace(fields=[], problem=self._not_decoded)

    def _is_empty(self, record: Record) -> bool:
        """Return whether a record has only delimiters and spaces. A quoted empty field is data."""
        if len(record.fields) < len(self._names) and record.text.isspace():
            return True
        if any(record.fields) or record.problem:
            return False
        return not record.text.strip(self._records.dialect.delimiter + " \r")

    def _item(self, record: Record) -> Any:
        """Return the item of one record, or a refusal. Extra fields are allowed if they are empty."""
        line, text, fields, problem = record
        width = len(self._names)
        if problem or len(fields) < width or any(fields[width:]):
            remedy = "; to fill short rows with empty cells, give pad_rows=True" if len(fields) < width else ""
            raw = self._take_raw(record) if self._undecodable else text
            return self.refuse(raw, line, problem or f"{len(fields)} fields for {width} columns{remedy}")
        try:
            return self._types.convert(fields)
        except ValueError as error:
            return self.refuse(text, line, error)

    def _take_raw(self, record: Record) -> str | bytes:
        """Return the text of a record, or its bytes if it could not be decoded. Remove those from `_undecodable`."""
        if record.problem != self._not_decoded:
            return record.text
        lines = enumerate(record.text.split("\n"), record.line)
        return b"\n".join(self._undecodable.pop(line, b"") or text.encode(self.encoding) for line, text in lines)

    def undecodable(self, raw: bytes, line: int) -> list[Any]:
        """Take a line that cannot be decoded, in place of `parse`. Its record is refused once it has ended."""
        if line >= self._first_data_line and not self._names:
            self._detect([raw.decode(self.encoding, "replace")], line)
        if line < self._first_data_line:
            return []
        if not self._names or self._begun_by_earlier_release:
            return self.end() + super().undecodable(raw, line)
        held = self._parse_held_totals(are_last=False)
        if not self._records.open:
            self._undecodable.clear()
        self._undecodable[line] = raw
        return held + self._items(self._records.feed([raw.decode(self.encoding, "replace")], line))

    @property
    def in_record(self) -> bool:
        """Whether a quote is open, or a line waits because it may have totals."""
        return self._records.open or bool(self._open_header or self._held_totals)

    def quiet(self) -> list[Any]:
        """Handle a pause of the input. Give up an open quote if rows have followed it; else its field keeps waiting."""
        return self.end() if self._records.holds_rows() else self._parse_held_totals(are_last=True)

    def end(self) -> list[Any]:
        """Return the items of all held lines. A line with an open quote is refused, and those after it are read."""
        if self._is_looking_ahead:
            self._types.learn_ahead()
            return []
        if self._open_header:
            held = self._open_header
            self._open_header = []
            self._sample_is_whole_file = True  # so that detection does not wait for more lines again
            return self.parse("\n".join([*held, ""]), self._first_data_line) + self.end()
        return self._parse_held_totals(are_last=True) + self._items(self._records.give_up())

    def snapshot(self) -> dict[str, Any]:
        """Return all findings, so that a resumed run detects nothing anew."""
        state = super().snapshot() | {
            "start": self._first_data_line,
            "columns": self._names,
            "dialect": self._given_dialect,
        }
        if self._names:
            state |= {"dialect": self._records.dialect._asdict(), "layout": self._layout, "types": self._learned_types}
        state["follows_uses"] = self.findings.follows_uses()
        state["keeps_spaces"] = self.findings.keeps_spaces()
        state["totals"] = None if self._totals is None else list(self._totals)
        return state | {"dotted_dates": self._is_continental, "as_earlier": self._begun_by_earlier_release}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a snapshot, or from an older one that has only the columns."""
        super().restore(state)
        self._first_data_line = state.get("start", self._first_data_line)
        self._layout = state.get("layout", {})
        self._given_dialect = state.get("dialect", {}) | self._given_dialect
        self._is_continental = state.get("dotted_dates", False)
        self._begun_by_earlier_release = state.get("as_earlier", True)  # those releases did not write this key
        self._totals = Totals(*state["totals"]) if state.get("totals") else None
        if not state.get("follows_uses"):
            self.findings.note_earlier_release()
        if state.get("keeps_spaces", state.get("columns")):  # earlier releases did not write this key
            self.findings.keep_spaces()
        if state.get("columns"):
            self._set_up_table(Dialect(**self._given_dialect), state["columns"])
            self._types.restore(state.get("types"))
            self._publish_findings()


def _last_line(data: bytes, delimiter: str) -> str:
    """Return the last line that is not empty."""
    end = len(data.rstrip(f"{delimiter} \r\n".encode()))
    return data[data.rfind(b"\n", 0, end) + 1 : end].decode(errors="replace")


def _describe_layout(dialect: Dialect, header: Header, records: list[Record]) -> dict[str, str]:
    """Return the layout in words, for the run's status."""
    top = records[header.titles].line
    found = {
        "delimiter": {"\t": "tab", " ": "space"}.get(dialect.delimiter, dialect.delimiter),
        "quote": dialect.quote or "none",
        "escape": dialect.escape,
        "skip_spaces": "yes" if dialect.skip_spaces else "",
        "header": f"line {top}" if header.present else "none",
        "skip_rows": str(top - 1) if top > 1 else "",
    }
    return {key: text for key, text in found.items() if text}
