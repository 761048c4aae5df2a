"""LogYears: finds the year in which each file of a syslog begins, since lines such as "Mar  5 13:00:00" have none.

The user gives only the year of the earliest line of all files. The parser of each file asks `first_year`, which uses
the first of these that applies:

1. A date in the file's path.
2. The order of the names, if the files follow each other in it. Each step back in the months is a new year.
3. The shortest period that covers all files. Files that begin in November and January begin in November.

The notes about the files are kept in the source's `Findings`, which all its parsers share and checkpoints save.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import NamedTuple

from streamweave_lab.connectors.files.follow.rotated_names import log_of
from streamweave_lab.connectors.formats.findings import Findings

_MAX_NOTED_FILES = 32
"""After so many files, only those that begin in a new month are remembered."""
_LONGEST_STEP = 3
"""How many months may lie between the beginnings of two files that follow each other."""
_LONGEST_GAP = 2
"""How many months may lie between the last line of a year and the first of the next, among files in no order."""
_DATE = re.compile(r"(?<!\d)((?:19|20)\d\d)(?:[-_./]|/month=)?(0[1-9]|1[0-2])(?:[0-3]\d(?:\d\d){0,3})?(?!\d)")
"""The year and month in a path, as in 20240305, 2024-03 or 2024/month=03."""


def _months_between(earlier: int, later: int) -> int:
    """Return how many months lead from one to the other, from -1 to 10: a step back by one is not a new year."""
    return (later - earlier + 1) % 12 - 1


class _File(NamedTuple):
    """The notes about one file. Months are numbered from 1."""

    path: str
    month: int
    """The month of its first line."""
    further_months: int
    """For how many further months it is known to go on."""

    @property
    def named_year(self) -> int | None:
        """The year of its first line, if the file's path has a date within a month of that line."""
        dates = _DATE.findall(self.path)
        if not dates:
            return None
        year, month = map(int, dates[-1])
        step = _months_between(month, self.month)
        if step > 1:
            return None
        return year + (month + step - 1) // 12  # the step may cross New Year


class LogYears:
    """The files of one source, whose earliest line is from `year`. They may be noted and read in any order."""

    def __init__(self, year: int, findings: Findings) -> None:
        self._year = year
        self._findings = findings

    @property
    def _files(self) -> list[_File]:
        return [_File(*each) for each in self._findings.known.get("log_files", ())]

    def note(self, path: str, months: Sequence[int]) -> None:
        """Remember the months of the first lines of a file."""
        steps = (_months_between(earlier, later) for earlier, later in pairwise(months))
        file = _File(path, months[0], further_months=max(accumulate(steps, initial=0)))
        noted_files = self._files
        # Skip a file that is known. The path alone does not tell, because a rotated log has several files in turn.
        if any(
            each.month == file.month and (each.path == path or len(noted_files) >= _MAX_NOTED_FILES)
            for each in noted_files
        ):
            return
        self._findings.known["log_files"] = [list(each) for each in (*noted_files, file)]

    def first_year(self, path: str, month: int) -> int:
        """Return the year of the first line of a file, which is from `month`."""
        self.note(path, [month])
        files, file = self._files, _File(path, month, further_months=0)
        # Dates in paths are trusted only if the earliest of them is in the year that the user has given.
        if file.named_year and min((each.named_year or 9999) for each in files) == self._year:
            return file.named_year
        former_first_month = self._findings.known.get("log_begins")  # the result of the last call
        series = _series(files)
        first_month = series[0].month if series else _guess_first_month(files, former_first_month)
        self._findings.known["log_begins"] = first_month
        self._warn_if_unsure(files, first_month, former_first_month)
        year = self._year
        previous_month = first_month
        for each in series:
            if each.month < previous_month:
                year += 1
            if (each.path, each.month) == (path, month):
                return year
            previous_month = each.month
        return self._year + 1 if month < first_month else self._year  # the file is in no series

    def _warn_if_unsure(self, files: list[_File], first_month: int, former_first_month: int | None) -> None:
        """Warn if the years may be wrong, because the guess of the log's first month has changed or is uncertain."""
        earliest = next(each.path for each in files if each.month == first_month)
        spans_new_year = any(each.month < first_month for each in files)
        reaches_december = any(each.month + each.further_months >= 12 for each in files)
        if former_first_month is not None and former_first_month < first_month:
            risk = f"the lines that were read before it may be from {self._year + 1}, and not from {self._year}"
        elif spans_new_year and not reaches_december:
            risk = f"the files that begin in an earlier month are read as {self._year + 1}"
        else:
            return
        remedy = "to be sure, read the files of each year with a source of their own"
        text = f"{earliest} seems to be the oldest file, so {risk}; {remedy}"
        self._findings.warn("source.year_in_doubt", text, about=first_month)


def _series(files: list[_File]) -> list[_File]:
    """Return the files, the oldest first, if they follow each other in the order of their names; otherwise none."""
    if len({each.path for each in files}) == 1:  # a followed log, whose files were noted in their order
        orders = [files]
    else:
        orders = [sorted(files, key=_natural_order)]
        if len({log_of(each.path) for each in files}) == 1:  # rotated files of one log: log.2 is older than log.1
            orders.append(orders[0][::-1])
    for order in orders:
        steps = [(later.month - earlier.month) % 12 for earlier, later in pairwise(order)]
        # Each file must end before the next begins, and the next must begin soon. The last file has no next one.
        if all(
            each.further_months <= step <= _LONGEST_STEP
            for each, step in zip(order, [*steps, _LONGEST_STEP], strict=True)
        ):
            return order
    return []


def _natural_order(file: _File) -> str:
    """Return a sort key in which log.2 comes before log.10."""
    return re.sub(r"\d+", lambda digits: digits[0].zfill(20), file.path)


def _guess_first_month(files: list[_File], former_first_month: int | None) -> int:
    """Return the month in which the shortest period with all files begins. In a tie, the former guess stays."""
    months = sorted({each.month for each in files})
    last_month = max(each.month + each.further_months for each in files)
    gap_over_new_year = months[0] + 12 - last_month
    # A long gap at New Year speaks against a log that crosses it, unless an earlier guess has assumed that.
    if gap_over_new_year > _LONGEST_GAP and former_first_month not in months[1:]:
        return months[0]  # all files are from one calendar year

    def length(first_month: int) -> int:
        """Return how many months the period must go on, if it begins in this month."""
        return max((each.month - first_month) % 12 + each.further_months for each in files)

    return min(months, key=lambda first_month: (length(first_month), first_month != former_first_month))
