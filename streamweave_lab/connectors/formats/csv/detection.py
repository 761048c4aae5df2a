"""Detect the dialect of a CSV file (its delimiter, quote and escape) from its first lines. Start at `detect_dialect`.

Each candidate is tried on the lines, and the one under which most rows have the same number of fields wins. The rest
of this file handles ties and traps, above all the decimal comma: "a;1,5" splits evenly at ";" and also at ",".
`wanted` always has the column names that the header is expected to have, without case and punctuation.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from streamweave_lab.connectors.formats.cell_values import is_number
from streamweave_lab.connectors.formats.csv.records import CSVRecords, Dialect, Record
from streamweave_lab.connectors.formats.headers import has_names, kind_of, simplified

_DELIMITERS = ",;\t|"
_NEXT_FIELD = re.compile(r"[;\t]|,[^\d ]")
"""A sign that a cell has swallowed a delimiter and the next field."""
_MAX_LINES = 100
"""How many lines each dialect is tried on."""
_TITLE_LINES = 10
"""Within how many lines the empty line between a title and its table must come."""
_LONG_SAMPLE_CHARACTERS = 16 * 1024
"""Lines with more characters than this may be only the beginning of a file, even if they are few."""


class _Trial(NamedTuple):
    """The result of splitting the lines with one dialect."""

    dialect: Dialect
    rows: list[list[str]]
    width: int
    """The most frequent number of fields, among the rows that have more than one."""
    score: float
    """The share of rows that have `width` fields."""
    cover: float
    """The share of lines that belong to those rows, or to one that the sample cuts off."""
    lines_read: int
    """How many lines come before a quote that stays open."""


def detect_dialect(
    lines: list[str], given: Mapping[str, Any], *, titles: bool, width: int | None, names: Sequence[str] = ()
) -> Dialect:
    """Return the dialect of some lines. `given` has the fields of Dialect that the user chose.

    `titles` says that title lines may precede the table; `width` is the number of columns, if it is known;
    `names` are those that the header is expected to have. Raises: ValueError if two delimiters fit equally well.
    """
    lines = lines[:_MAX_LINES]
    default = Dialect(**given)
    wanted = set(map(simplified, names)) - {""}
    text = "".join(lines)
    delimiters = [
        delimiter for delimiter in _DELIMITERS if delimiter in text and delimiter not in (default.quote, default.escape)
    ]
    # Whether the whole first line is one expected column name.
    is_one_name = simplified(lines[0]) in wanted and not any(delimiter in lines[0] for delimiter in delimiters)
    if "delimiter" in given or width == 1:
        return _best_quoting(lines, default, given).dialect
    trials = [_best_quoting(lines, default._replace(delimiter=delimiter), given) for delimiter in delimiters]
    # A delimiter must split the first row, or else a table that follows the titles.
    trials = [
        each for each in trials if each.score and (len(each.rows[0]) > 1 or (titles and _has_table_below_titles(each)))
    ]
    if of_known_width := [each for each in trials if each.width == width]:
        trials = of_known_width
    has_ids = len(lines) > 2 and all(re.match(r"\d+::", line) for line in lines[1:3])
    if "::" in lines[0] and (has_ids or all(each.score < 1 for each in trials)):
        # Names and IPv6 addresses have "::" too, so a table must have a number, and a header or three fields.
        colons = _best_quoting(lines, default._replace(delimiter="::"), given)
        if colons.score > 0.9 and _count_values(colons) and (colons.width > 2 or _divides_names(colons)):
            return colons.dialect
    if is_one_name and len(wanted) == 1 and not any(_has_header(each, wanted) for each in trials):
        return default  # a single column, whose values happen to have delimiters
    if not trials:
        # Spaces separate fields only in an even table of numbers, such as "1  20.5  7", and not in prose.
        spaced = _try_dialect(lines, default._replace(delimiter=" ", skip_spaces=True))
        is_table = spaced.score == 1 and spaced.width > 2 and sum(map(is_number, spaced.rows[-1])) > 1
        return spaced.dialect if is_table else default
    best = _best_delimiter(trials, wanted)
    if titles and best.dialect.delimiter == ",":
        return (_table_below_prose(lines, default, given) or best).dialect
    return best.dialect


def _table_below_prose(lines: list[str], default: Dialect, given: Mapping[str, Any]) -> _Trial | None:
    """Return the trial of a table with ";" or tabs that follows prose and an empty line; None if there is none.

    The commas of the prose would otherwise win over the table's delimiter. All rows must have the same width.
    """
    empty_line = next((index for index, line in enumerate(lines[:_TITLE_LINES]) if not line.strip()), 0)
    title = "".join(lines[:empty_line])
    table = lines[empty_line + 1 :]
    if ", " not in title or title.count('"') % 2:  # no prose, or the empty line is inside a quoted field
        return None
    for delimiter in ";\t":
        if delimiter in title or delimiter in (default.quote, default.escape):
            continue
        trial = _best_quoting(table, default._replace(delimiter=delimiter), given)
        is_even = trial.score == 1 and len(trial.rows) > 1
        # If commas split the table evenly too, they win, unless they are decimal commas.
        if is_even and (_has_decimal_commas(trial) or _try_dialect(table, default).score < 1):
            return trial
    return None


def _best_delimiter(trials: list[_Trial], wanted: set[str]) -> _Trial:
    """Return the trial that covers the most lines. Raises: ValueError if a tie cannot be broken."""
    best = max(each.cover for each in trials)
    tied = [each for each in trials if each.cover == best]
    # Decimal commas, helped by a comma in a title, can cover more lines than the real delimiter. So another delimiter
    # wins with a lower cover, if it leaves commas only inside numbers.
    nearly_best = [each for each in trials if each.dialect.delimiter != "," and each.cover >= 0.7 * best]
    if with_decimals := list(filter(_has_decimal_commas, nearly_best)):
        # The comma stays in the race only if it also divides the header into names.
        rivals = [each for each in tied if each.dialect.delimiter == "," and _divides_names(each)]
        needed_cover = max(each.cover for each in with_decimals)
        tied = [each for each in trials if each.cover >= needed_cover and (each in with_decimals or each in rivals)]
    tie_breakers: list[Callable[[_Trial], bool]] = [
        lambda each: _has_header(each, wanted),
        # The wrong delimiter cuts quoted fields in two.
        lambda each: not any(cell.count('"') % 2 for row in each.rows for cell in row),
        # A bar often separates a list inside one field, so it must give as many numbers and dates as any other.
        lambda each: each.dialect.delimiter != "|" or _count_values(each) == max(map(_count_values, trials)),
    ]
    for is_favoured in tie_breakers:
        if len(tied) > 1 and (favoured := list(filter(is_favoured, tied))):
            tied = favoured
    if len(tied) > 1:
        one, other = (each.dialect.delimiter for each in tied[:2])
        raise ValueError(f"the delimiter may be {one!r} or {other!r}; give delimiter=")
    return tied[0]


def suits(lines: list[str], dialect: Dialect) -> bool:
    """Return whether the escape character of `dialect`, which was detected in another file, suits these lines too.

    It does if it stands only before itself or a delimiter, and no quote is escaped by doubling it.
    """
    escape = dialect.escape
    text = "\n".join(lines[:_MAX_LINES])
    without_escapes = text.replace(escape * 2, "x").replace(escape + dialect.delimiter, "x")
    return escape not in without_escapes and not re.search(f'[^{re.escape(dialect.delimiter)}\n]""', without_escapes)


def is_spaced(lines: list[str], delimiter: str) -> bool:
    """Return whether a space follows every delimiter, as in "a, b, c". A delimiter just before a quote is ignored."""
    outside_quotes = "\n".join(lines[:_MAX_LINES]).split('"')[::2]
    text = '"'.join(outside_quotes)
    return 0 < text.count(delimiter + " ") == text.count(delimiter) - text.count(delimiter + '"')


def _has_table_below_titles(trial: _Trial) -> bool:
    """Return whether a table follows the first rows, which have only one field."""
    lengths = [len(row) for row in trial.rows]
    table = lengths[lengths.index(trial.width) :]
    return len(table) > 1 and table.count(trial.width) > 0.6 * len(table)


def _has_header(trial: _Trial, wanted: set[str]) -> bool:
    return any(len(row) == trial.width and has_names(row, wanted) for row in trial.rows)


def _count_values(trial: _Trial) -> int:
    """Return how many numbers and dates the last row has."""
    # `kind_of` accepts any text after the minutes of a date, so exclude cells that have swallowed the next field.
    return sum(kind_of(cell) in ("number", "date") and not _NEXT_FIELD.search(cell) for cell in trial.rows[-1])


def _divides_names(trial: _Trial) -> bool:
    """Return whether the commas of the first row are between words, and not followed by a space as in prose."""
    names = trial.rows[0]
    return len(names) == trial.width and all(name[:1].isalpha() for name in names[1:])


def _has_decimal_commas(trial: _Trial) -> bool:
    """Return whether the rows below the header have commas, and all of them are inside numbers, as in "1,5"."""
    head, *rows = [row for row in trial.rows if len(row) == trial.width]
    cells = [cell for row in rows for cell in row if "," in cell]
    # Below titles, the first row of full width counts as a header only if it has no comma.
    has_header = len(trial.rows[0]) == trial.width or not any("," in cell for cell in head)
    return has_header and bool(cells) and all(map(is_number, cells))


def _best_quoting(lines: list[str], dialect: Dialect, given: Mapping[str, Any]) -> _Trial:
    """Return the trial of `dialect`, or of a variant with unusual quoting if that fits better.

    A variant fits better if it has a higher score, or the same score and leaves no quotes around cells. Single quotes
    are taken at once if they enclose every cell of the first row.
    """
    best = _try_dialect(lines, dialect)
    text = "\n".join(lines)
    # Each entry has an option of Dialect, its unusual value, and a text that the lines must have for it to matter.
    changes: list[tuple[str, Any, str]] = [
        ("skip_spaces", True, f'{dialect.delimiter} "'),  # a, "b"
        ("escape", "\\", '\\"'),  # "a \"b\""
        ("quote", "'", "'"),  # 'a','b'
    ]
    for option, value, sign in changes:
        has_other_role = value in (dialect.delimiter, dialect.quote, dialect.escape)
        if option in given or sign not in text or has_other_role or not best.rows:
            continue
        changed = best.dialect._replace(**{option: value})
        if option == "quote" and all(_is_wrapped(cell, "'") for cell in best.rows[0]):
            spaced = "skip_spaces" not in given and any(cell[0] == " " for cell in best.rows[0])
            return _try_dialect(lines, changed._replace(skip_spaces=True) if spaced else changed)
        frees_quoted_cells = option == "skip_spaces" and any(
            cell[:1] == " " and _is_wrapped(cell, '"') for row in best.rows for cell in row
        )
        if best.score < 1 or frees_quoted_cells:
            other = _try_dialect(lines, changed)
            is_better = other.score > best.score or (frees_quoted_cells and other.score == best.score)
            if is_better and other.lines_read >= best.lines_read:
                best = other
    return best


def _is_wrapped(cell: str, quote: str) -> bool:
    text = cell.lstrip(" ")
    return len(text) > 1 and text[0] == text[-1] == quote


def _try_dialect(lines: list[str], dialect: Dialect) -> _Trial:
    """Split the lines with a dialect, skip empty rows, and measure how evenly the others split."""
    splitter = CSVRecords(dialect)
    records = [record for record in splitter.feed(lines, first=1) if record.problem or any(record.fields)]
    open_records = splitter.so_far()  # none, or the one whose quote is still open after the last line
    rows = [record.fields for record in records]
    widths = Counter(len(row) for row in rows if len(row) > 1)
    width, count = widths.most_common(1)[0] if widths else (1, 0)
    fitting = [record for record in records if len(record.fields) == width]
    if open_records:
        may_be_cut_off = len(lines) == _MAX_LINES or sum(map(len, lines)) > _LONG_SAMPLE_CHARACTERS
        if may_be_cut_off:  # the quote may close later in the file, so assume that the record fits
            rows.append([""] * width)
            fitting += open_records
        else:  # the quote never closes, so count a row that does not fit
            rows.append([])
    score = count / max(1, len(rows))
    cover = _lines_in(fitting) / max(1, _lines_in(records + open_records))
    return _Trial(dialect, rows, width, score, cover, lines_read=_lines_in(records))


def _lines_in(records: list[Record]) -> int:
    return sum(record.text.count("\n") + 1 for record in records)
