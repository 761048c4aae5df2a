"""Split the text of a CSV file into records and fields. A record is one row, which may have several lines.

There are two ways. `Dialect.columns` splits a whole block at once, if each line is a record and all have the same
number of fields. `CSVRecords` goes line by line, and copes with line ends inside quotes and with damaged rows.
"""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from importlib.util import find_spec, module_from_spec
from typing import Any, NamedTuple

from streamweave_lab.connectors.formats.headers import kind_of

_LONGEST_RECORD = 16 * 2**20
"""How many characters are held at most of an "open" record: one whose quote has not been closed yet."""
UNCLOSED = "a quote is not closed; if quotes are ordinary characters in this file, give quote=''"
"""The `problem` of a record that ends inside quotes."""
_STAND_IN = "\ud800"
"""Half of a surrogate pair, which no decoded text has."""
_LINES_COMPARED = 1000
"""How many of the lines after an open quote are looked at to tell whether they are rows."""


def _own_csv() -> Any:
    """Return a private copy of the module behind `csv`, to raise its limit on a field's size for this file alone."""
    spec: Any = find_spec("_csv")
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    module.field_size_limit(2**31 - 1)
    return module


_csv = _own_csv()


class Dialect(NamedTuple):
    """How a file separates and quotes its fields. An empty `quote` or `escape` means that it has none."""

    delimiter: str = ","
    quote: str = '"'
    escape: str = ""
    skip_spaces: bool = False

    def reader(self, lines: Iterable[str]) -> Iterator[list[str]]:
        """Return a reader that raises `_csv.Error` for a misplaced quote."""
        if len(self.delimiter) > 1:  # the module `csv` takes only one character
            rows = self._replace(delimiter=_STAND_IN).reader(line.replace(self.delimiter, _STAND_IN) for line in lines)
            return ([cell.replace(_STAND_IN, self.delimiter) for cell in row] for row in rows)
        if self.escape:
            lines = map(self._with_other_escapes_kept, lines)
        reader: Iterator[list[str]] = _csv.reader(
            lines,
            delimiter=self.delimiter,
            quotechar=self.quote or None,
            quoting=csv.QUOTE_MINIMAL if self.quote else csv.QUOTE_NONE,
            escapechar=self.escape or None,
            skipinitialspace=self.skip_spaces,
            strict=True,
        )
        return reader

    def _with_other_escapes_kept(self, line: str) -> str:
        r"""Double each escape before a character that needs none, so that C:\temp and \N keep their backslashes."""
        if self.escape not in line:
            return line
        escape, special = re.escape(self.escape), re.escape(f"{self.escape}{self.quote}{self.delimiter}\r\n")
        # Group 1 is an escape with its special character, and stays. Group 2 is any other escape.
        return re.sub(f"({escape}[{special}])|({escape})", r"\1\2\2", line)

    def is_plain(self, text: str) -> bool:
        """Return whether splitting at the delimiter gives the fields of this text."""
        special = (self.quote and self.quote in text) or (self.escape and self.escape in text)
        return not (special or self.skip_spaces)

    def columns(self, text: str) -> Sequence[Sequence[str]] | None:
        """Return the columns of a block; None unless each line is a record and all have the same length."""
        if self.is_plain(text) and (columns := _split_columns(text, self.delimiter)):
            return columns
        lines = text.split("\n")[:-1]
        try:
            rows = list(self.reader(lines))
            return list(zip(*rows, strict=True)) if len(rows) == len(lines) else None
        except (_csv.Error, ValueError):
            return None


def _split_columns(text: str, delimiter: str) -> list[list[str]] | None:
    """Split a block without quotes in one step. Return None unless all rows have the same length and line end."""
    # Each line end becomes a cell: "a,b\nc,d\n" gives a, b, \n, c, d, \n and a last empty cell. The line ends are
    # evenly spaced only if the rows are equally long.
    # Bytes are replaced twice as fast as text, even with the two conversions.
    data = text.encode("utf-8", "surrogatepass")
    between = delimiter.encode()
    end = "\r\n" if "\r" in text else "\n"
    if end == "\n":
        data = data.replace(b"\n", between + b"\n" + between)
    else:
        data = data.replace(b"\r", between + b"\r").replace(b"\n", b"\n" + between)
    marked = data.decode("utf-8", "surrogatepass")
    cells = marked.split(delimiter)
    line_count = -((len(text) - len(marked)) // (2 * len(delimiter)))  # each line has gained two delimiters
    step, remainder = divmod(len(cells) - 1, line_count)  # `step` is the number of columns, plus one for the line end
    if remainder or cells[step - 1 :: step].count(end) != line_count:
        return None
    return [cells[index:-1:step] for index in range(step - 1)]


class Record(NamedTuple):
    """A record with the number of its first line. It has `fields`, or a `problem`."""

    line: int
    text: str
    fields: list[str]
    problem: str = ""


class CSVRecords:
    """Divides lines into records, in linear time. A record has several lines if a quoted field contains line ends.

    The lines of a record whose quote is still open are held until it closes. If the quote turns out to be a mistake,
    only the line that opened it is refused, and the others become records of their own. A record that is too long is
    refused as a whole. `width` is the table's number of columns, or 0 if unknown; `padded` allows records with fewer.
    """

    def __init__(self, dialect: Dialect, width: int = 0, *, padded: bool = False) -> None:
        self.dialect = dialect
        self._width = width
        self._padded = padded
        self._held: list[str] = []
        """The lines of the open record."""
        self._first_held_line = 0
        self._held_size = 0
        """In characters."""
        self._skipping = False
        """Whether the lines are the rest of a record that was refused for its length."""

    @property
    def open(self) -> bool:
        """Whether the lines so far end inside a record."""
        return bool(self._held) or self._skipping

    def feed(self, lines: Iterable[str], first: int) -> list[Record]:
        r"""Return the records that these lines complete. The lines have no "\n", and are numbered from `first`."""
        records: list[Record] = []
        for number, line in enumerate(lines, first):
            if (self._held or self._skipping) and self._continue_record(line, records):
                continue
            record = self._parse_record(line, number)
            if record.problem == UNCLOSED:
                self._held = [line]
                self._first_held_line = number
                self._held_size = len(line)
            else:
                records.append(record)
        return records

    def holds_rows(self) -> bool:
        """Return whether most lines after the open quote look like rows of their own."""
        return self._are_rows(self._held[1 : _LINES_COMPARED + 1])

    def _are_rows(self, lines: list[str]) -> bool:
        """Return whether most lines have enough fields for a row. With one column that says nothing, so it is False."""
        fitting = sum(len(self._parse_record(line, number=0).fields) >= self._width for line in lines)
        return self._width > 1 and 2 * fitting > len(lines)

    def so_far(self) -> list[Record]:
        """Return the open record, if there is one, as if its quote were closed now."""
        if not self._held:
            return []
        return [self._parse_record("\n".join(self._held) + self.dialect.quote, self._first_held_line)]

    def give_up(self) -> list[Record]:
        """Stop waiting for the closing quote, and return each held line as a record.

        Another line with an open quote is refused too. Waiting for its closing quote would fail in the same place.
        """
        held = self._held
        self._held = []
        self._skipping = False
        return [self._parse_record(line, number) for number, line in enumerate(held, self._first_held_line)]

    def _continue_record(self, line: str, records: list[Record]) -> bool:
        """Add a line to the open record. Return False if it does not belong there. Finished records go to `records`."""
        quote = self.dialect.quote
        # With a quote in front, the line parses as it would inside the open field. It leaves the record open
        # (UNCLOSED), closes it (no problem), or has a misplaced quote (another problem).
        problem = self._parse_record(quote + line, number=0).problem if quote in line else UNCLOSED
        if self._skipping:
            self._skipping = problem == UNCLOSED
            return self._skipping or not problem  # the line that closes the quote is skipped too
        if problem == UNCLOSED:
            if self._has_room_for(line):
                self._held_size += len(line) + 1
                self._held.append(line)
                return True
            if not self._holds_rows_like_the_first():  # so it really is one record, and too long
                records.append(Record(self._first_held_line, self._held[0], [], _too_long_message()))
                self._held = []
                self._skipping = True
                return True
        elif not problem:  # the quote closes, but it may be a second stray one, with ordinary rows in between
            whole = self._parse_record("\n".join([*self._held, line]), self._first_held_line)
            fits = len(whole.fields) == self._width or (self._padded and 0 < len(whole.fields) < self._width)
            if fits or not self.holds_rows():
                self._held = []
                records.append(whole)
                return True
        # The open quote was a mistake.
        records += self.give_up()
        return False

    def _has_room_for(self, line: str) -> bool:
        return self._held_size + len(line) < _LONGEST_RECORD

    def _holds_rows_like_the_first(self) -> bool:
        """Return whether most held lines are rows like the first, which has the open quote.

        Such a row has the table's number of fields, and a number or a date in a column where the first has one.
        """
        first, *others = (line.split(self.dialect.delimiter) for line in self._held[: _LINES_COMPARED + 1])
        first_kinds = enumerate(map(kind_of, first[: self._width]))
        value_kinds = {index: kind for index, kind in first_kinds if kind not in ("", "text")}
        fitting = [row for row in others if len(row) == self._width]
        # For each column with a number or a date: how many rows have the same kind of value there.
        alike = Counter(index for row in fitting for index, kind in value_kinds.items() if kind_of(row[index]) == kind)
        return 2 * max(alike.values(), default=0) > len(others)

    def _parse_record(self, text: str, number: int) -> Record:
        """Parse the text of one record, whose first line has this number."""
        without_cr = text.removesuffix("\r")
        if self.dialect.is_plain(without_cr) and "\r" not in without_cr:
            return Record(number, text, without_cr.split(self.dialect.delimiter))
        try:
            return Record(number, text, next(self.dialect.reader([text + "\n"])))
        except _csv.Error as error:
            if "unexpected end" in str(error):
                return Record(number, text, [], UNCLOSED)
            return Record(number, text, [], f"{str(error).partition(' - ')[0]}; check quote= and escape=")


def _too_long_message() -> str:
    return (
        f"this row has more than {_LONGEST_RECORD:,} characters, so all lines up to its closing quote are left out; "
        f"if quotes are ordinary characters in this file, give quote=''"
    )
