"""Finds the dialect of a CSV file: the one under which most of its first rows are equally long."""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connectors.formats.cell_values import is_number
from streamweave_lab.connectors.formats.csv.records import CSVRecords, Dialect, Record
from streamweave_lab.connectors.formats.headers import has_names, kind_of, simplified

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

_DELIMITERS = ",;\t|"
_NEXT_FIELD = re.compile(r"[;\t]|,[^\d ]")
_LINES = 100
"""How many lines each dialect is tried on."""
_TITLE_LINES = 10
_CUT_OFF = 16 * 1024
"""Fewer lines with more characters than this may also be only the beginning of a file."""


class _Trial(NamedTuple):
    dialect: Dialect
    rows: list[list[str]]
    width: int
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

    `titles` says that the table may begin later than the lines; `width` is the number of columns, if it is known;
    `names` are those that the header is expected to have. Raises: ValueError if two delimiters fit equally well.
    """
    lines, usual, wanted = lines[:_LINES], Dialect(**given), set(map(simplified, names)) - {""}
    text = "".join(lines)
    marks = [mark for mark in _DELIMITERS if mark in text and mark not in (usual.quote, usual.escape)]
    is_one_name = simplified(lines[0]) in wanted and not any(mark in lines[0] for mark in marks)
    if "delimiter" in given or width == 1:
        return _best_quoting(lines, usual, given).dialect
    trials = [_best_quoting(lines, usual._replace(delimiter=mark), given) for mark in marks]
    trials = [each for each in trials if each.score and (len(each.rows[0]) > 1 or (titles and _ends_evenly(each)))]
    trials = [each for each in trials if each.width == width] or trials
    if is_one_name and len(wanted) == 1 and not any(_has_header(each, wanted) for each in trials):
        return usual
    if not trials:
        spaced = _try(lines, usual._replace(delimiter=" ", skip_spaces=True))
        is_table = spaced.score == 1 and spaced.width > 2 and sum(map(is_number, spaced.rows[-1])) > 1
        return spaced.dialect if is_table else usual
    best = _best_delimiter(trials, wanted)
    if titles and best.dialect.delimiter == ",":
        return (_below_title(lines, usual, given) or best).dialect
    return best.dialect


def _below_title(lines: list[str], usual: Dialect, given: Mapping[str, Any]) -> _Trial | None:
    """Return an even table that an empty line sets apart from prose, whose commas would outvote its delimiter."""
    gap = next((index for index, line in enumerate(lines[:_TITLE_LINES]) if not line.strip()), 0)
    title, table = "".join(lines[:gap]), lines[gap + 1 :]
    if ", " not in title or title.count('"') % 2:
        return None
    for mark in ";\t":
        if mark not in title and mark not in usual[1:3]:
            trial = _best_quoting(table, usual._replace(delimiter=mark), given)
            if (
                trial.score == 1
                and len(trial.rows) > 1
                and (_has_decimal_commas(trial) or _try(table, usual).score < 1)
            ):
                return trial
    return None


def _best_delimiter(trials: list[_Trial], wanted: set[str]) -> _Trial:
    best = max(each.cover for each in trials)
    tied = [each for each in trials if each.cover == best]
    # A title with a comma must not let the decimal commas below it win over the real delimiter.
    near = [each for each in trials if each.dialect.delimiter != "," and each.cover >= 0.7 * best]
    if with_decimals := list(filter(_has_decimal_commas, near)):
        rivals = [each for each in tied if each.dialect.delimiter == "," and _divides_names(each)]
        most = max(each.cover for each in with_decimals)
        tied = [each for each in trials if each.cover >= most and (each in with_decimals or each in rivals)]
    signs: list[Callable[[_Trial], bool]] = [
        lambda each: _has_header(each, wanted),
        lambda each: not any(cell.count('"') % 2 for row in each.rows for cell in row),
        # A bar often separates the entries of a list inside one field.
        lambda each: each.dialect.delimiter != "|" or _values(each) == max(map(_values, trials)),
    ]
    for sign in signs:
        if len(tied) > 1:
            tied = list(filter(sign, tied)) or tied
    if len(tied) > 1:
        one, other = (each.dialect.delimiter for each in tied[:2])
        raise ValueError(f"the delimiter may be {one!r} or {other!r}; give delimiter=")
    return tied[0]


def suits(lines: list[str], dialect: Dialect) -> bool:
    """Return whether the lines have no doubled quotes, and an escape only where the dialect needs one."""
    escape, text = dialect.escape, "\n".join(lines[:_LINES])
    rest = text.replace(escape * 2, "x").replace(escape + dialect.delimiter, "x")
    return escape not in rest and not re.search(f'[^{re.escape(dialect.delimiter)}\n]""', rest)


def is_spaced(lines: list[str], delimiter: str) -> bool:
    """Return whether a space follows every delimiter that no quote follows."""
    text = '"'.join("\n".join(lines[:_LINES]).split('"')[::2])
    return 0 < text.count(delimiter + " ") == text.count(delimiter) - text.count(delimiter + '"')


def _ends_evenly(trial: _Trial) -> bool:
    """Return whether a table follows the first rows, which have only one field."""
    lengths = [len(row) for row in trial.rows]
    table = lengths[lengths.index(trial.width) :]
    return len(table) > 1 and table.count(trial.width) > 0.6 * len(table)


def _has_header(trial: _Trial, wanted: set[str]) -> bool:
    return any(len(row) == trial.width and has_names(row, wanted) for row in trial.rows)


def _values(trial: _Trial) -> int:
    """Return how many numbers and dates the last row has."""
    # Anything may follow the minutes of a date, also the real delimiter and the next field.
    return sum(kind_of(cell) in ("number", "date") and not _NEXT_FIELD.search(cell) for cell in trial.rows[-1])


def _divides_names(trial: _Trial) -> bool:
    """Return whether the commas of the first row are between words, and not followed by a space as in prose."""
    names = trial.rows[0]
    return len(names) == trial.width and all(name[:1].isalpha() for name in names[1:])


def _has_decimal_commas(trial: _Trial) -> bool:
    """Return whether the rows have a header of words, and commas only in numbers."""
    head, *rows = [row for row in trial.rows if len(row) == trial.width]
    cells = [cell for row in rows for cell in row if "," in cell]
    has_header = len(trial.rows[0]) == trial.width or not any("," in cell for cell in head)
    return has_header and bool(cells) and all(map(is_number, cells))


def _best_quoting(lines: list[str], dialect: Dialect, given: Mapping[str, Any]) -> _Trial:
    """Try the unusual ways of quoting. One is taken if it reads more rows, or as many and frees cells of quotes."""
    best, text = _try(lines, dialect), "\n".join(lines)
    changes: list[tuple[str, Any, str]] = [
        ("skip_spaces", True, f'{dialect.delimiter} "'),
        ("escape", "\\", '\\"'),
        ("quote", "'", "'"),
    ]
    for option, value, sign in changes:
        if option in given or sign not in text or value in dialect[:3] or not best.rows:
            continue
        changed = best.dialect._replace(**{option: value})
        if option == "quote" and all(_is_wrapped(cell, "'") for cell in best.rows[0]):
            spaced = "skip_spaces" not in given and any(cell[0] == " " for cell in best.rows[0])
            return _try(lines, changed._replace(skip_spaces=True) if spaced else changed)
        frees = option == "skip_spaces" and any(
            cell[:1] == " " and _is_wrapped(cell, '"') for row in best.rows for cell in row
        )
        if best.score < 1 or frees:
            other = _try(lines, changed)
            is_better = other.score > best.score or (frees and other.score == best.score)
            if is_better and other.lines_read >= best.lines_read:
                best = other
    return best


def _is_wrapped(cell: str, quote: str) -> bool:
    text = cell.lstrip(" ")
    return len(text) > 1 and text[0] == text[-1] == quote


def _try(lines: list[str], dialect: Dialect) -> _Trial:
    splitter = CSVRecords(dialect)
    records = [record for record in splitter.feed(lines, 1) if record.problem or any(record.fields)]
    cut = splitter.so_far()
    rows = [record.fields for record in records]
    width, count = (Counter(len(row) for row in rows if len(row) > 1).most_common(1) or [(1, 0)])[0]
    fitting = [record for record in records if len(record.fields) == width]
    is_sample = len(lines) == _LINES or sum(map(len, lines)) > _CUT_OFF
    rows += [[""] * width * is_sample] * len(cut)
    fitting += cut * is_sample
    cover = _lines_in(fitting) / max(1, _lines_in(records + cut))
    return _Trial(dialect, rows, width, count / max(1, len(rows)), cover, _lines_in(records))


def _lines_in(records: list[Record]) -> int:
    return sum(record.text.count("\n") + 1 for record in records)
