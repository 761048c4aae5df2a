"""Recognise the names that log rotation gives to the older files of a log, such as app.log.1 and app.log.2.gz.

A *log* is the name of the current file, here app.log. The sources that follow files use it to group a file with its
rotated versions. These functions look only at names, never at the disk.
"""

from __future__ import annotations

import re

_COMPRESSED = re.compile(r"\.(?:gz|bz2|xz|zst|zip)$")
_DATE = r"[-_.](?:19|20)\d\d-?[01]\d-?[0-3]\d(?:[-_.T:]?\d){0,16}"
"""A separator and a date such as 2025-01-31 or 20250131, perhaps followed by the digits of a time."""
_AT_END = re.compile(rf"(?<=[^/])(?:{_DATE}|-\d{{10}}|\.\d+|\.old)$")
"""As in app.log-20250131, app.log-1738281600, app.log.1 and app.log.old."""
_BEFORE_EXTENSION = re.compile(rf"(?<=[^/])(?:{_DATE}|\.\d+)(?=\.[A-Za-z]\w*$)")
"""As in app-2025-01-31.log and app.1.log."""


def uncompressed_name(name: str) -> str:
    """Return the name that a file had before it was compressed."""
    return _COMPRESSED.sub("", name)


def log_of(name: str) -> str:
    """Return "app.log" for app.log, app.log.2.gz, app.log-20250131, app.1.log, app-2025-01-31.log and the like."""
    return _BEFORE_EXTENSION.sub("", name_before_rotation(name))


def name_before_rotation(name: str) -> str:
    """Return `name` without its compression suffix, and without a number, date or ".old" at its very end.

    This is stricter than `log_of`: it leaves data.2.csv as it is, because such a file is often not a rotated one.
    """
    return _AT_END.sub("", uncompressed_name(name))


def age_order(name: str) -> list[int]:
    """Return a sort key that puts the older files of a log first. An earlier date is older; so is a higher number."""
    numbers = [int(digits) for digits in re.findall(r"\d+", uncompressed_name(name))]
    is_dated = re.search(rf"{_DATE}|\d{{10}}", name.rpartition("/")[2])  # ten digits are seconds since 1970
    return numbers if is_dated else [-number for number in numbers]
