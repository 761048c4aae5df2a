"""Find the title rows and the header among the first rows of a CSV file or a sheet. Start at `find_header`.

    Sales in May          <- a title: it is shorter than the rows of the table
                          <- empty
    day,        amount    <- the header: it "stands out", with texts above dates and numbers
    2026-05-02, 12.5

The rules compare the kinds of cells (see `kind_of`), and look for the names that are `wanted`: those of the user's
class, or of another file's header. Rows that can be read in two ways raise a ValueError that names the option to give.
Throughout, `filled` has the indexes of the rows that are not empty.
"""

from __future__ import annotations

import re
from collections import Counter
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.connectors.formats.cell_values import MISSING, is_date, is_number
from streamweave_lab.helpers.grouping import grouped

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    Row = Sequence[str]

_ROWS_COMPARED = 20
"""With how many of the rows below it a row is compared."""
_MAX_VOTING_COLUMNS = 1000
"""How many columns decide whether a row stands out."""
_LONGEST_VALUE = 2000
"""A longer cell is text."""
_YEAR = re.compile(r"(?:19|20)\d\d")
_NUMBERED_NAME = re.compile(r"\(\d+\)|\d+-")
"""(1) and 18- may be negative numbers, but also the names of columns."""
_ADDRESS = re.compile(r"[\w.+-]+@[\w-]+\.[a-z.]+|\d+\.\d+\.\d+\.\d+|https?://\S+|\d\d?:\d\d(?::\d\d)?")
"""An e-mail address, an IP address, a URL or a time of day: texts that are values, and hardly names of columns."""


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

    With `columns`, the table has a header only if `header` says so. With `skip_rows`, the caller skips those rows, and
    no titles are looked for. `fields` has the names that the user's class asks for. `pad_rows` allows rows that are too
    short. An option that is None is detected.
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
            [(commonest, count)] = Counter(columns).most_common(1)
            if count > 1:
                return f"columns has two columns named {commonest!r}"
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
    """Return the names with a number after each repeated one: at, at_2. A number is skipped if that name exists."""
    taken = set(given)
    if len(taken) == len(given):
        return list(given)
    last_number: dict[str, int] = {}
    names = []
    for name in given:
        number = last_number.get(name, 0) + 1
        unique = name
        if number > 1:
            while f"{name}_{number}" in taken:
                number += 1
            unique = f"{name}_{number}"
        last_number[name] = number
        taken.add(unique)
        names.append(unique)
    return names


def trimmed(names: list[str], named: Collection[str], *, always: bool) -> list[str]:
    """Return the names of a header, perhaps without the spaces around them. `named` has those that the graph asks for.

    They are stripped if `always` is set, or if the graph asks for "at" and the header has "at ". Otherwise the spaces
    stay, because a function of the user's may know the column as "at ". A single name also keeps its spaces if it is
    `named` with them, or if the header has it both ways.
    """
    taken = set(names)
    stripped = {name: name.strip() for name in names if name.strip() not in taken and name not in named}
    if not always and not any(name in named for name in stripped.values()):
        return names
    return unique_names([stripped.get(name) or name for name in names])


def as_named(names: list[str], named: Collection[str], texts: Collection[str]) -> list[str]:
    """Return the names of a header in the case in which the graph asks for them: "at" for "AT", if it has no "at".

    A name stays if the graph knows it as it is, by name or among the `texts` of its functions, or if two would fit.
    """
    lacking = grouped((name.casefold(), name) for name in set(named).difference(names))
    present = Counter(name.strip().casefold() for name in names)
    spelled = {key: each[0] for key, each in lacking.items() if len(each) == present[key] == 1}
    return [name if name in named or name in texts else spelled.get(name.strip().casefold(), name) for name in names]


def find_header(
    rows: Sequence[Row],
    line_numbers: Sequence[int],
    options: HeaderOptions,
    *,
    added: Collection[str] = (),
    known: Sequence[str] = (),
    advice: str = "",
    warn: Callable[[str], None] | None = None,
) -> Header:
    """Find where the data begins, and name the columns. `line_numbers` has the line of each row, counted from 1.

    `added` has the columns that rows get from the file's path, and `known` the header of another file of the source.
    Raises: ValueError if the rows can be read in two ways; `advice` is appended if the cause is an unclear title.
    If the first row is probably the header but a later one might be, `warn` gets the message instead, if it is given.
    """
    header, columns = options.header, options.columns
    filled = [index for index, row in enumerate(rows) if _filled_length(row)]
    if not filled or (columns is not None and not header):
        return Header(start=0, names=list(columns or ()), present=False, titles=0)
    from_path = set(map(simplified, added))
    expected = [name for name in options.fields if simplified(name) not in from_path]
    wanted = set(map(simplified, expected or known)) - {""}
    may_have_titles = options.skip_rows is None and header is not False
    top = _first_table_row(rows, line_numbers, filled, wanted, advice, warn) if may_have_titles else filled[0]
    first = rows[top]
    below = [rows[index] for index in filled if index > top]
    is_present = header
    if header is None:
        is_present = has_names(first, wanted) or _is_header(first[:_MAX_VOTING_COLUMNS], below[:_ROWS_COMPARED])
    if is_present:
        return Header(start=top + 1, names=list(columns or _column_names(first, below)), present=True, titles=top)
    # Without a header, the class's fields name the columns if they are as many and the user gave `header=False`.
    lengths = Counter(map(len, [first, *below]))
    width = max(lengths) if options.pad_rows else lengths.most_common(1)[0][0]
    for names in (options.fields, expected):
        if header is False and len(names) == width:
            return Header(start=top, names=list(names), present=False, titles=top)
    return Header(start=top, names=[f"column_{number + 1}" for number in range(width)], present=False, titles=top)


def _filled_length(row: Row) -> int:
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
    if is_number(text.strip("$€£% ")) and not _NUMBERED_NAME.fullmatch(text):
        return "number"
    if is_date(text):
        return "date"
    return "address" if _ADDRESS.fullmatch(text) else "text"


def _cells_at(rows: Sequence[Row], index: int) -> list[str]:
    return [row[index] for row in rows if index < len(row)]


def has_names(row: Row, wanted: set[str]) -> bool:
    """Return whether a row has most of these simplified names."""
    return 2 * len(wanted.intersection(map(simplified, row))) > len(wanted)


def _stands_out(row: Row, below: Sequence[Row]) -> bool:
    """Return whether a row differs from most of the columns of numbers, dates or addresses below it."""
    return _contrast(row, below) > 0


def _contrast(row: Row, below: Sequence[Row]) -> int:
    """Let each column of values vote: +1 if the row's cell is of another kind than most below it, and else -1."""
    votes = 0
    for index, own in enumerate(map(kind_of, row[:_MAX_VOTING_COLUMNS])):
        kinds = Counter(filter(None, map(kind_of, _cells_at(below, index))))
        if own and kinds and (usual := kinds.most_common(1)[0][0]) != "text":
            votes += -1 if own == usual else 1
    return votes


def _first_table_row(
    rows: Sequence[Row],
    line_numbers: Sequence[int],
    filled: list[int],
    wanted: set[str],
    advice: str,
    warn: Callable[[str], None] | None,
) -> int:
    """Return the index of the first row below the titles. `advice`, `warn` and the errors are as in `find_header`."""
    # The second half of the rows shows the usual size of a row: `width` without the empty cells at its end, and
    # `length` with them.
    body = [rows[index] for index in filled[(len(filled) - 1) // 2 :]]
    width = Counter(map(_filled_length, body)).most_common(1)[0][0]
    length = Counter(map(len, body)).most_common(1)[0][0]

    def count_filled(row: Row) -> int:
        return sum(bool(cell.strip()) for cell in row)

    def is_title(row: Row) -> bool:
        if row[0].startswith("#") and len(row) != length:  # a comment
            return True
        # A spreadsheet pads a title to full length, as in "Sales,,,,". Then few of its cells are filled.
        return _filled_length(row) < width and (len(row) < length or count_filled(row) <= max(2, width // 3))

    first = rows[filled[0]]
    top = next((index for index in filled if not is_title(rows[index])), filled[0])
    if has_names(first, wanted):
        return filled[0]
    if top == filled[0]:
        _check_no_second_header(rows, line_numbers, filled, warn)
        return top
    # The first row looks like a title. Believe that if the row `top` looks like a header.
    below = [rows[index] for index in filled if index > top][:_ROWS_COMPARED]
    is_set_apart = first[0].startswith("#") or not _filled_length(rows[top - 1])
    is_text = all(kind_of(cell) in ("", "text") for cell in rows[top]) or _has_numbered_names(rows[top], below)
    if has_names(rows[top], wanted) or _stands_out(rows[top], below) or (is_set_apart and is_text):
        return top
    if count_filled(first) > 1 or kind_of(first[0]) not in ("", "text"):  # just a short row of the table
        return filled[0]
    raise ValueError(
        f"{''.join(first)[:80]!r} may be a title or the header, because the rows below it have more columns; "
        f"give skip_rows={line_numbers[top] - 1} if it is a title, "
        f"or skip_rows={line_numbers[filled[0]] - 1} if it is the header{advice}"
    )


def _check_no_second_header(
    rows: Sequence[Row], line_numbers: Sequence[int], filled: list[int], warn: Callable[[str], None] | None
) -> None:
    """Raise ValueError, or warn, if a second row near the top could be the header.

    That row has only texts and stands out. It follows an empty row, or a first row such as ",2023,,2024," that has gaps
    because it names groups of columns.
    """
    top = rows[filled[0]]
    has_gaps = sum(not cell.strip() for cell in top[: _filled_length(top)]) > 1
    for place, index in enumerate(filled[1:_ROWS_COMPARED], 1):  # `place` counts in `filled`, and `index` in `rows`
        row = rows[index]
        below = [rows[each] for each in filled[place + 1 :][:_ROWS_COMPARED]]
        is_set_apart = not _filled_length(rows[index - 1]) or (has_gaps and place == 1)
        if not is_set_apart or row == top:
            continue
        if {*map(kind_of, row)} == {"text"} and len(below) > 1 and _stands_out(row, below):
            if any(cell == own for other in below if other != row for cell, own in zip(other, row, strict=False)):
                continue  # it shares a value with the data
            message = (
                f"the header may be the first row or row {line_numbers[index]}; "
                f"give skip_rows={line_numbers[filled[0]] - 1} for the first, "
                f"or skip_rows={line_numbers[index] - 1} for the other"
            )
            # The first row is probably the header if it has no gaps, or if rows of data lie between the two.
            is_full = len(top) > 2 and all(map(str.strip, top))
            has_data_between = any(_contrast(rows[each], below) < 0 for each in filled[1:place])
            if warn is None or not (is_full or has_data_between):
                raise ValueError(message)
            warn(message)
            return


def _has_numbered_names(row: Row, below: Sequence[Row]) -> bool:
    """Return whether the numbers in a row are names of columns: years above other values, or 0, 1, 2 and so on."""
    labels = {index: cell.strip() for index, cell in enumerate(row) if kind_of(cell) not in ("", "text")}
    if all(map(_YEAR.fullmatch, labels.values())):
        return not any(all(map(_YEAR.fullmatch, _cells_at(below, index))) for index in labels)
    # "0,1,2" counts from 0. Behind a first cell of text, as in "name,1,2,3", it may count from 1, but must be longer.
    has_number_in_first_cell = 0 in labels
    start = 0 if has_number_in_first_cell or "0" in labels.values() else 1
    min_count = 2 + start
    return len(labels) >= min_count and list(labels.values()) == [str(start + n) for n in range(len(labels))]


def _is_header(row: Row, below: Sequence[Row]) -> bool:
    """Return whether the first row of a table is a header. Raises: ValueError if that is unclear."""
    kinds = list(map(kind_of, row))
    others = [other for other in below if other[:_MAX_VOTING_COLUMNS] != row]  # without repeated headers
    # A text that comes again and again in its column is a value, not a name.
    repeats = any(kind == "text" and _cells_at(others, index).count(row[index]) > 1 for index, kind in enumerate(kinds))
    if set(kinds) <= {"", "text"}:  # "city,temp"
        if not repeats or _stands_out(row, below):
            return True
    elif _stands_out(row, below) or _has_numbered_names(row, below):  # "country,2023,2024"
        return True
    elif repeats or kinds[0] not in ("", "text"):  # "2026-05-02,12.5"
        return False
    elif _stands_out(row[:1], below):  # "day,10,20" above dates
        return True
    raise ValueError(
        f"the first row may be the header or data: {[cell[:30] for cell in row[:8]]}; "
        f"give header=True, header=False or columns=[...]"
    )


def _column_names(row: Row, below: Sequence[Row]) -> list[str]:
    """Return the names in a header row, without the columns at the end that are empty in every row."""
    width = max(_filled_length(each) for each in (row, *below) if len(each) <= len(row))
    names = list(map(str, row[:width]))
    # A single empty name stays, because programs know such a column, like pandas' index, as "".
    if sum(not name.strip() for name in names) > 1:
        names = [name if name.strip() else f"column_{number}" for number, name in enumerate(names, 1)]
    return unique_names(names)
