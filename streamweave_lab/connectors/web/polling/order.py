"""The order of cursors."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from functools import lru_cache
from typing import Any

_NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?")
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")


def compare(cursor: Any, other: Any) -> int:
    """Return -1, 0 or 1. As plain texts, "9" would follow "10", and "…:00Z" would follow "…:00.5Z".

    Every cursor is above None. Raises: TypeError if the two have no order.
    """
    if other is None:
        return 1
    if cursor == other:
        return 0
    one, two = _meaning(cursor), _meaning(other)
    if isinstance(cursor, str) and isinstance(other, str) and type(one) is not type(two):
        one, two = cursor, other
    return int(one > two) - int(one < two)


@lru_cache(maxsize=16, typed=True)
def _meaning(cursor: Any) -> Any:
    if not isinstance(cursor, str):
        return cursor
    if _NUMBER.fullmatch(cursor):
        return Decimal(cursor)
    if _DATE.match(cursor):
        with suppress(ValueError):
            moment = datetime.fromisoformat(cursor)
            return moment.replace(tzinfo=moment.tzinfo or UTC)
    return cursor
