"""LogYears: finds the year in which each file of a log begins, if its lines have none and only the first is given."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import NamedTuple

from streamweave_lab.connectors.files.follow.rotated_names import log_of
from streamweave_lab.connectors.formats.findings import Findings

_MOST_FILES = 32
"""After so many files, only those that begin in a new month are remembered."""
_LONGEST_STEP = 3
"""How many months may lie between the beginnings of two files of a series."""
_LONGEST_GAP = 2
"""How many months may lie between the last line of a year and the first of the next, among files in no order."""
_DATE = re.compile(r"(?<!\d)((?:19|20)\d\d)(?:[-_./]|/month=)?(0[1-9]|1[0-2])(?:[0-3]\d(?:\d\d){0,3})?(?!\d)")


class _File(NamedTuple):
    path: str
    month: int
    """The month of its first line."""
    more: int
    """For how many further months it is known to go on."""

    @property
    def named_year(self) -> int | None:
        """The year of its first line, if its path has a date within a month of that line."""
        for year, month in _DATE.findall(self.path)[-1:]:
            if (step := (self.month - int(month) + 1) % 12 - 1) <= 1:
                return int(year) + (int(month) + step - 1) // 12
        return None


class LogYears:
    """The files of one source, whose earliest line is from `year`. They may be noted and read in any order."""

    def __init__(self, year: int, findings: Findings) -> None:
        self._year, self._findings = year, findings

    @property
    def _files(self) -> list[_File]:
        return [_File(*each) for each in self._findings.known.get("log_files", ())]

    def note(self, path: str, months: Sequence[int]) -> None:
        """Remember the months of the first lines of a file."""
        steps = ((later - earlier + 1) % 12 - 1 for earlier, later in pairwise(months))
        file, known = _File(path, months[0], max(accumulate(steps, initial=0))), self._files
        # Under one name there may be several files in turn, if a followed log is rotated.
        if any(each.month == file.month and (each.path == path or len(known) >= _MOST_FILES) for each in known):
            return
        self._findings.known["log_files"] = [list(each) for each in (*known, file)]

    def first_year(self, path: str, month: int) -> int:
        """Return the year of the first line of a file, which is from `month`."""
        self.note(path, [month])
        files, file = self._files, _File(path, month, 0)
        if file.named_year and min((each.named_year or 9999) for each in files) == self._year:
            return file.named_year
        used = self._findings.known.get("log_begins")
        series = _series(files)
        first = series[0].month if series else _first_month(files, used)
        self._findings.known["log_begins"] = first
        self._warn_of_doubt(files, first, used)
        if series and [each[:2] for each in series].count(file[:2]):
            so_far = series[: [each[:2] for each in series].index(file[:2]) + 1]
            return self._year + sum(later.month < earlier.month for earlier, later in pairwise(so_far))
        return self._year + (month < first)

    def _warn_of_doubt(self, files: list[_File], first: int, used: int | None) -> None:
        earliest = next(each.path for each in files if each.month == first)
        if used is not None and used < first:
            doubt = f"the lines that were read before it may be from {self._year + 1}, and not from {self._year}"
        elif any(each.month < first for each in files) and all(each.month + each.more < 12 for each in files):
            doubt = f"the files that begin in an earlier month are read as {self._year + 1}"
        else:
            return
        remedy = "to be sure, read the files of each year with a source of their own"
        text = f"{earliest} seems to be the oldest file, so {doubt}; {remedy}"
        self._findings.warn("source.year_in_doubt", text, about=first)


def _series(files: list[_File]) -> list[_File]:
    """Return the files, the oldest first, if they follow each other in the order of their names; otherwise none."""
    if len({each.path for each in files}) == 1:
        orders = [files]
    else:
        orders = [sorted(files, key=lambda each: re.sub(r"\d+", lambda digits: digits[0].zfill(20), each.path))]
        if len({log_of(each.path) for each in files}) == 1:  # rotated files count down
            orders.append(orders[0][::-1])
    for order in orders:
        steps = [(later.month - earlier.month) % 12 for earlier, later in pairwise(order)]
        if all(each.more <= step <= _LONGEST_STEP for each, step in zip(order, [*steps, _LONGEST_STEP], strict=True)):
            return order
    return []


def _first_month(files: list[_File], used: int | None) -> int:
    """Return the month in which the shortest period with all files begins. In a tie, `used` stays."""
    months = sorted({each.month for each in files})
    if months[0] + 12 - max(each.month + each.more for each in files) > _LONGEST_GAP and used not in months[1:]:
        return months[0]

    def length(first: int) -> int:
        return max((each.month - first) % 12 + each.more for each in files)

    return min(months, key=lambda first: (length(first), first != used))


__all__ = ["LogYears"]
