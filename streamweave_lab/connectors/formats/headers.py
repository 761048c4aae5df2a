"""Finds the title rows and the header among the first rows of a table."""

from __future__ import annotations

import re
from collections import Counter
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.connectors.formats.cell_values import MISSING, is_date, is_number

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    Row = Sequence[str]

_COMPARED = 20
"""With how many of the rows below it a row is compared."""
_VOTING = 1000
"""How many columns decide whether a row stands out."""
_LONGEST_VALUE = 2000
"""A longer cell is text."""
_YEAR = re.compile(r"(?:19|20)\d\d")
_LABEL = re.compile(r"\(\d+\)|\d+-")
"""These may be negative numbers, but also the names of columns."""
_ADDRESS = re.compile(r"[\w.+-]+@[\w-]+\.[a-z.]+|\d+\.\d+\.\d+\.\d+|https?://\S+|\d\d?:\d\d(?::\d\d)?")


class Header(NamedTuple):
    """The beginning of a table."""

    start: int
    """The index of the first row of data."""
    names: list[str]
    present: bool
    """Whether the row before `start` is a header."""
    titles: int
    """How many rows are above the table, empty ones included."""


class HeaderOptions(NamedTuple):
    """What the user has said about the beginning of a table.

    With `columns`, the table has a header only if `header` says so. With `skip_rows`, it begins in the first row that
    is not empty. `fields` has the names that the user's class asks for.
    """

    header: bool | None = None
    columns: Sequence[str] | None = None
    skip_rows: int | None = None
    fields: Sequence[str] = ()
    pad_rows: bool = False
    units_row: bool | None = None
    totals_row: bool | None = None

    def problem(self) -> str | None:
        """Return what is wrong with these options."""
        if (columns := self.columns) is not None:
            if isinstance(columns, str) or not all(isinstance(name, str) for name in columns):
                return f"columns must be a list of texts, not {columns!r}"
            if not len(columns):
                return "columns is empty; name the columns, or leave it out"
            if (most := Counter(columns).most_common(1)[0])[1] > 1:
                return f"columns has two columns named {most[0]!r}"
        if type(self.header) not in (bool, type(None)):
            return f"header must be True or False, not {self.header!r}; skip_rows= skips lines above the header"
        for option, value in (("units_row", self.units_row), ("totals_row", self.totals_row)):
            if type(value) not in (bool, type(None)):
                return f"{option} must be True or False, not {value!r}"
        if self.skip_rows is not None and (type(self.skip_rows) is not int or self.skip_rows < 0):
            return f"skip_rows must be a number of lines, not {self.skip_rows!r}"
        return None


def simplified(name: str) -> str:
    """Return a name without case, spaces and punctuation, so that "Dep. Delay" equals "dep_delay"."""
    return "".join(filter(str.isalnum, name.casefold()))


def unique_names(given: Sequence[str]) -> list[str]:
    """Return the names with a number after each that is repeated: at, at_2. A name that is there is not made again."""
    if len(taken := set(given)) == len(given):
        return list(given)
    last, names = dict[str, int](), []
    for name in given:
        unique, number = name, last.get(name, 0) + 1
        while number > 1 and (unique := f"{name}_{number}") in taken:
            number += 1
        last[name] = number
        taken.add(unique)
        names.append(unique)
    return names


def trimmed(names: list[str], named: Collection[str], *, always: bool) -> list[str]:
    """Return the names without spaces around them, if the graph names one that way or wants them so `always`.

    Otherwise they stay, because a function may know a column as "at ". So does one that is `named` with its spaces.
    """
    taken = set(names)
    short = {name: name.strip() for name in names if name.strip() not in taken and name not in named}
    if not always and not any(name in named for name in short.values()):
        return names
    return unique_names([short.get(name) or name for name in names])


def find_header(
    rows: Sequence[Row],
    numbers: Sequence[int],
    options: HeaderOptions,
    *,
    added: Collection[str] = (),
    known: Sequence[str] = (),
    advice: str = "",
    warn: Callable[[str], None] | None = None,
) -> Header:
    """Find where the data begins, and name the columns. `numbers` has the line of each row, counted from 1.

    `added` has the columns that rows get from elsewhere, and `known` those of another file of the source. `advice`
    ends the message about an unclear title. Raises: ValueError, naming the option, if the rows can be read in two ways.
    If they probably begin with the header, and a later row may be another, `warn` gets that message instead.
    """
    header, columns = options.header, options.columns
    filled = [index for index, row in enumerate(rows) if _extent(row)]
    if not filled or (columns is not None and not header):
        return Header(0, list(columns or ()), False, 0)
    elsewhere = set(map(simplified, added))
    expected = [name for name in options.fields if simplified(name) not in elsewhere]
    wanted = set(map(simplified, expected or known)) - {""}
    has_titles = options.skip_rows is None and header is not False
    top = _after_titles(rows, numbers, filled, wanted, advice, warn) if has_titles else filled[0]
    first, below = rows[top], [rows[index] for index in filled if index > top]
    if header or (header is None and (has_names(first, wanted) or _is_header(first[:_VOTING], below[:_COMPARED]))):
        return Header(top + 1, list(columns or _names(first, below)), True, top)
    lengths = Counter(map(len, [first, *below]))
    width = max(lengths) if options.pad_rows else lengths.most_common(1)[0][0]
    for names in (options.fields, expected):
        if header is False and len(names) == width:
            return Header(top, list(names), False, top)
    return Header(top, [f"column_{number + 1}" for number in range(width)], False, top)


def _extent(row: Row) -> int:
    """Return the length of a row without the empty cells at its end."""
    length = len(row)
    while length and not row[length - 1].strip():
        length -= 1
    return length


def kind_of(cell: str) -> str:
    """Return "number", "date", "address" or "text"; "" for a missing value."""
    return "text" if len(cell) > _LONGEST_VALUE else _kind_of(cell.strip())


@lru_cache(maxsize=1024)
def _kind_of(text: str) -> str:
    if text in MISSING:
        return ""
    if is_number(text.strip("$€£% ")) and not _LABEL.fullmatch(text):
        return "number"
    return "date" if is_date(text) else "address" if _ADDRESS.fullmatch(text) else "text"


def _column(rows: Sequence[Row], index: int) -> list[str]:
    return [row[index] for row in rows if index < len(row)]


def has_names(row: Row, wanted: set[str]) -> bool:
    """Return whether a row has most of these simplified names."""
    return 2 * len(wanted.intersection(map(simplified, row))) > len(wanted)


def _stands_out(row: Row, below: Sequence[Row]) -> bool:
    """Return whether more cells differ in kind from the numbers, dates or addresses below them than are alike."""
    return _contrast(row, below) > 0


def _contrast(row: Row, below: Sequence[Row]) -> int:
    votes = 0
    for index, own in enumerate(map(kind_of, row[:_VOTING])):
        kinds = Counter(filter(None, map(kind_of, _column(below, index))))
        if own and kinds and (usual := kinds.most_common(1)[0][0]) != "text":
            votes += -1 if own == usual else 1
    return votes


def _after_titles(
    rows: Sequence[Row],
    numbers: Sequence[int],
    filled: list[int],
    wanted: set[str],
    advice: str,
    warn: Callable[[str], None] | None,
) -> int:
    """Return the index of the first row of the table."""
    body = [rows[index] for index in filled[(len(filled) - 1) // 2 :]]
    width = Counter(map(_extent, body)).most_common(1)[0][0]
    length = Counter(map(len, body)).most_common(1)[0][0]

    def cells(row: Row) -> int:
        return sum(bool(cell.strip()) for cell in row)

    def is_title(row: Row) -> bool:
        if row[0].startswith("#") and len(row) != length:
            return True
        return _extent(row) < width and (len(row) < length or cells(row) <= max(2, width // 3))

    first, top = rows[filled[0]], next((index for index in filled if not is_title(rows[index])), filled[0])
    if has_names(first, wanted):
        return filled[0]
    if top == filled[0]:
        _check_no_second_header(rows, numbers, filled, warn)
        return top
    below = [rows[index] for index in filled if index > top][:_COMPARED]
    is_apart = first[0].startswith("#") or not _extent(rows[top - 1])
    is_text = all(kind_of(cell) in ("", "text") for cell in rows[top]) or _is_series(rows[top], below)
    if has_names(rows[top], wanted) or _stands_out(rows[top], below) or (is_apart and is_text):
        return top
    if cells(first) > 1 or kind_of(first[0]) not in ("", "text"):
        return filled[0]
    raise ValueError(
        f"{''.join(first)[:80]!r} may be a title or the header, because the rows below it have more columns; "
        f"give skip_rows={numbers[top] - 1} if it is a title, or skip_rows={numbers[filled[0]] - 1} if it is the header"
        f"{advice}"
    )


def _check_no_second_header(
    rows: Sequence[Row], numbers: Sequence[int], filled: list[int], warn: Callable[[str], None] | None
) -> None:
    """Refuse a file in which another header follows an empty row near the top, or a row of names for groups."""
    top = rows[filled[0]]
    has_gaps = sum(not cell.strip() for cell in top[: _extent(top)]) > 1
    for place, index in enumerate(filled[1:_COMPARED], 1):
        row, below = rows[index], [rows[each] for each in filled[place + 1 :][:_COMPARED]]
        is_apart = (not _extent(rows[index - 1]) or (has_gaps and place == 1)) and row != top
        if is_apart and {*map(kind_of, row)} == {"text"} and len(below) > 1 and _stands_out(row, below):
            if any(cell == own for other in below if other != row for cell, own in zip(other, row, strict=False)):
                continue  # it shares a value with the data
            doubt = (
                f"the header may be the first row or {[cell[:30] for cell in row[:8]]}; "
                f"give skip_rows={numbers[filled[0]] - 1} for the first, "
                f"or skip_rows={numbers[index] - 1} for the other"
            )
            is_full = len(top) > 2 and all(map(str.strip, top))
            if warn is None or not (is_full or any(_contrast(rows[each], below) < 0 for each in filled[1:place])):
                raise ValueError(doubt)
            warn(doubt)
            return


def _is_series(row: Row, below: Sequence[Row]) -> bool:
    """Return whether the numbers in a row are labels: years, or 0, 1, 2 and so on."""
    labels = {index: cell.strip() for index, cell in enumerate(row) if kind_of(cell) not in ("", "text")}
    if all(map(_YEAR.fullmatch, labels.values())):
        return not any(all(map(_YEAR.fullmatch, _column(below, index))) for index in labels)
    start = int(0 not in labels and "0" not in labels.values())
    return len(labels) > 1 + start and list(labels.values()) == [str(start + n) for n in range(len(labels))]


def _is_header(row: Row, below: Sequence[Row]) -> bool:
    kinds = list(map(kind_of, row))
    others = [other for other in below if other[:_VOTING] != row]
    repeats = any(kind == "text" and _column(others, index).count(row[index]) > 1 for index, kind in enumerate(kinds))
    if set(kinds) <= {"", "text"}:
        if not repeats or _stands_out(row, below):
            return True
    elif _stands_out(row, below) or _is_series(row, below):
        return True
    elif repeats or kinds[0] not in ("", "text"):
        return False
    elif _stands_out(row[:1], below):
        return True
    raise ValueError(
        f"the first row may be the header or data: {[cell[:30] for cell in row[:8]]}; "
        f"give header=True, header=False or columns=[...]"
    )


def _names(row: Row, below: Sequence[Row]) -> list[str]:
    names = list(map(str, row[: max(_extent(each) for each in (row, *below) if len(each) <= len(row))]))
    if sum(not name.strip() for name in names) > 1:  # programs know a single one, such as pandas' index, as ""
        names = [name if name.strip() else f"column_{number}" for number, name in enumerate(names, 1)]
    return unique_names(names)
