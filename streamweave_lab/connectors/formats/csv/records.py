"""Divides the text of a CSV file into records and fields."""

from __future__ import annotations

import csv
import re
from collections import Counter
from importlib.util import find_spec, module_from_spec
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connectors.formats.headers import kind_of

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

_LONGEST_RECORD = 16 * 2**20
"""How many characters of an open record are held at most."""
UNCLOSED = "a quote is not closed; if quotes are ordinary characters in this file, give quote=''"
_COMPARED = 1000
"""How many of the lines after an open quote are looked at to tell whether they are rows."""


def _own_csv() -> Any:
    """Return another instance of the module behind `csv`. Its limit on fields is not the one of the user's program."""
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
    # Each line end becomes a cell. They all land in one column only if the rows are equally long.
    # Bytes are replaced twice as fast as text, even with the two conversions.
    data, between, end = text.encode("utf-8", "surrogatepass"), delimiter.encode(), "\r\n" if "\r" in text else "\n"
    if end == "\n":
        data = data.replace(b"\n", between + b"\n" + between)
    else:
        data = data.replace(b"\r", between + b"\r").replace(b"\n", b"\n" + between)
    marked = data.decode("utf-8", "surrogatepass")
    cells, count = marked.split(delimiter), (len(marked) - len(text) + 1) // 2
    step, rest = divmod(len(cells) - 1, count)
    if rest or cells[step - 1 :: step].count(end) != count:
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

    A quote that turns out not to be closed costs only the line that opened it. A record that is too long is refused
    as a whole.
    """

    def __init__(self, dialect: Dialect, width: int = 0, *, padded: bool = False) -> None:
        self.dialect, self._width, self._padded = dialect, width, padded
        self._held: list[str] = []
        self._first = self._size = 0
        self._skipping = False
        """Whether the lines are the rest of a record that was refused for its length."""

    @property
    def open(self) -> bool:
        """Whether the lines so far end inside a record."""
        return bool(self._held) or self._skipping

    def feed(self, lines: Iterable[str], first: int) -> list[Record]:
        r"""Return the records that these lines complete. The lines come without "\n"."""
        records: list[Record] = []
        for number, line in enumerate(lines, first):
            if (self._held or self._skipping) and self._continue(line, records):
                continue
            record = self._record(line, number)
            if record.problem == UNCLOSED:
                self._held, self._first, self._size = [line], number, len(line)
            else:
                records.append(record)
        return records

    def holds_rows(self) -> bool:
        """Return whether most lines after the open quote look like rows of their own."""
        return self._are_rows(self._held[1 : _COMPARED + 1])

    def _are_rows(self, lines: list[str]) -> bool:
        fitting = sum(len(self._record(line, 0).fields) >= self._width for line in lines)
        return self._width > 1 and 2 * fitting > len(lines)

    def so_far(self) -> list[Record]:
        """Return the open record, if there is one, as if its quote were closed now."""
        return [self._record("\n".join(self._held) + self.dialect.quote, self._first)] if self._held else []

    def give_up(self) -> list[Record]:
        """Return each held line as a record. A second open quote among them would fail where the first did."""
        held, self._held, self._skipping = self._held, [], False
        return [self._record(line, number) for number, line in enumerate(held, self._first)]

    def _continue(self, line: str, records: list[Record]) -> bool:
        """Add a line to the open record. Return False if it does not belong there."""
        quote = self.dialect.quote
        problem = self._record(quote + line, 0).problem if quote in line else UNCLOSED
        if self._skipping:
            self._skipping = problem == UNCLOSED
            return self._skipping or not problem
        if problem == UNCLOSED:
            if self._has_room_for(line):
                self._size += len(line) + 1
                self._held.append(line)
                return True
            if not self._holds_rows_like_the_first():
                records.append(Record(self._first, self._held[0], [], _too_long()))
                self._held, self._skipping = [], True
                return True
        elif not problem:
            whole = self._record("\n".join([*self._held, line]), self._first)
            fits = len(whole.fields) == self._width or (self._padded and 0 < len(whole.fields) < self._width)
            if fits or not self.holds_rows():
                self._held = []
                records.append(whole)
                return True
        records += self.give_up()
        return False

    def _has_room_for(self, line: str) -> bool:
        return self._size + len(line) < _LONGEST_RECORD

    def _holds_rows_like_the_first(self) -> bool:
        """Return whether most held lines have the length, and the numbers and dates, of the one with the open quote."""
        first, *others = (line.split(self.dialect.delimiter) for line in self._held[: _COMPARED + 1])
        values = {
            index: kind for index, kind in enumerate(map(kind_of, first[: self._width])) if kind not in ("", "text")
        }
        fitting = [row for row in others if len(row) == self._width]
        alike = Counter(index for row in fitting for index, kind in values.items() if kind_of(row[index]) == kind)
        return 2 * max(alike.values(), default=0) > len(others)

    def _record(self, text: str, number: int) -> Record:
        bare = text.removesuffix("\r")
        if self.dialect.is_plain(bare) and "\r" not in bare:
            return Record(number, text, bare.split(self.dialect.delimiter))
        try:
            return Record(number, text, next(self.dialect.reader([text + "\n"])))
        except _csv.Error as error:
            if "unexpected end" in str(error):
                return Record(number, text, [], UNCLOSED)
            return Record(number, text, [], f"{str(error).partition(' - ')[0]}; check quote= and escape=")


def _too_long() -> str:
    return (
        f"this row has more than {_LONGEST_RECORD:,} characters, so all lines up to its closing quote are left out; "
        f"if quotes are ordinary characters in this file, give quote=''"
    )
