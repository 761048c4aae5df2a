"""Compare the cursors of the source HTTP. A cursor is the field that grows from row to row, such as an id or a time.

APIs often give numbers and times as text, and as plain texts "9" would follow "10", and "…:00Z" would follow "…:00.5Z".
So texts are compared as the numbers or times that they stand for.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC
from decimal import Decimal
from functools import lru_cache
from typing import Any

from streamweave_lab.graph.values.time_parser import from_iso

_NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?")
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")


def compare_cursors(cursor: Any, other: Any) -> int:
    """Return -1, 0 or 1 if `cursor` is below, equal to or above `other`. Every cursor is above None.

    Raises: TypeError if the two have no order.
    """
    if other is None:
        return 1
    if cursor == other:
        return 0
    left, right = _parse(cursor), _parse(other)
    are_both_text = isinstance(cursor, str) and isinstance(other, str)
    if are_both_text and type(left) is not type(right):  # such as the hexadecimal ids "129" and "12a"
        left, right = cursor, other
    if left > right:
        return 1
    return -1 if left < right else 0


@lru_cache(maxsize=16, typed=True)
def _parse(cursor: Any) -> Any:
    """Return the number or time that a text stands for, and any other cursor unchanged. A time without zone is UTC."""
    if not isinstance(cursor, str):
        return cursor
    if _NUMBER.fullmatch(cursor):
        return Decimal(cursor)
    if _DATE.match(cursor):
        with suppress(ValueError):
            moment = from_iso(cursor)
            return moment.replace(tzinfo=moment.tzinfo or UTC)
    return cursor
