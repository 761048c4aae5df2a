"""Check a `date_format=`. strptime takes many formats from which it gets wrong times without an error.

It ignores %p beside %H, reads the month in "%Y-%M-%d" as minutes, and takes January for a month that is not given.
Every node that has a `date_format=` calls `check_date_format` when it is made.
"""

from __future__ import annotations

import re

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.number_dates import EXCEL
from streamweave_lab.showing import show

_USUAL = "%Y-%m-%d %H:%M:%S"
_PERCENT = "\0"
"""Stands for "%%" during the check, so that each other % begins a directive."""
_SLIPS = (
    (r"(%[HI][:.]?)%m(?!\W?%d)", r"\1%M", "%m is the month, and %M the minute"),
    (r"^(?!.*%[mbBj])((?:.*%[^HI%])?[^%]*)%M(?=[^%:]*(%[dYy]|$))", r"\1%m", "%M is the minute, and %m the month"),
    (r"^(?=.*%p)(?!.*%I)(.*)%H", r"\1%I", "%H ignores AM and PM, and %I heeds them"),
    (r"^(?!.*%p)(.*)%I", r"\1%H", "%I without %p has no afternoon, and %H counts to 23"),
)
"""Each has the pattern of a wrong directive, its correction, and the reason."""
_NEEDS = (
    ("f", "STXc", "a fraction but no seconds (%S)"),
    ("S", "MR", "seconds but no minutes (%M)"),
    ("M", "HI", "minutes but no hour (%H)"),
    ("p", "IXc", "AM or PM but no hour (%I)"),
    ("d", "mbBj", "a day but no month (%m)"),
    ("UW", "aAwudj", "a week but no weekday (%w)"),
)
"""Each has directives that mean nothing without one of some others, and the words for that."""


def check_date_format(
    owner: object, date_format: object, *, reads_event_time: bool, zone: object, takes_excel: bool = True
) -> None:
    """Raise GraphError, with the right format, unless `date_format` is None or strptime gets right times from it.

    A format that `reads_event_time` must also have a year, and no %Z unless `zone` is the "UTC" that it stands for.
    """
    if date_format is None or (takes_excel and date_format == EXCEL):
        return
    if not isinstance(date_format, str) or "%" not in date_format:
        raise GraphError(f'{owner}: date_format= must be like "%d/%m/%Y %H:%M", not {show(date_format, 80)}')
    corrected, reasons = date_format.replace("%%", _PERCENT), []
    for pattern, correction, reason in _SLIPS:
        corrected, count = re.subn(pattern, correction, corrected)
        reasons += [reason] * bool(count)
    directives = re.findall("%(.)", corrected)
    if flaw := _flaw(directives):
        raise GraphError(f"{owner}: date_format={date_format!r} has {flaw}; write a format such as {_USUAL!r}")
    if reasons:
        raise GraphError(
            f"{owner}: date_format={date_format!r} would give wrong times: {'; '.join(reasons)}; "
            f"write {corrected.replace(_PERCENT, '%%')!r}"
        )
    if reads_event_time and set("YyGcxDF").isdisjoint(directives):
        raise GraphError(
            f"{owner}: date_format= has no year, so all times would be in 1900; add %Y, and the year to the value, as "
            'in time=lambda row: "2024 " + row["at"] of a SetTime. For a syslog, sw.connectors.Syslog finds the years'
        )
    if reads_event_time and "Z" in directives and "z" not in directives and str(zone) != "UTC":
        raise GraphError(f"{owner}: strptime ignores %Z; write the zone's letters in date_format=, and give zone=")


def _flaw(directives: list[str]) -> str | None:
    """Return the words for a directive that is there twice, or that lacks another one; None if there is none."""
    given = set(directives)
    flaws = [f"%{each} twice" for each in directives if directives.count(each) > 1]
    flaws += [words for some, needed, words in _NEEDS if given & set(some) and not given & set(needed)]
    return flaws[0] if flaws else None
