"""Tell the rows of a poll that are new from those that an earlier poll had."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, date, datetime
from decimal import Decimal
from hashlib import blake2b
from typing import Any, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.showing import show, show_error

Pick = Callable[[Any], Any]

_NUMBER = re.compile(r"-?[0-9]+(\.[0-9]+)?")
_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")


class Row(NamedTuple):
    """A row that is new, with its cursor and key, or the error that finding them gave."""

    value: Any
    cursor: Any = None
    key: Any = None
    error: Exception | None = None


class NewRows:
    """The rows of one poll. It begins with the highest cursor so far, and the digests of the rows that had it.

    A row is new if its cursor is higher, or the same with another digest. Without a cursor, all count as the same.
    """

    def __init__(self, cursor: Pick | None, key: Pick | None, highest: Any, seen: dict[str, int]) -> None:
        self._cursor, self._key, self._since, self._seen = cursor, key, highest, seen
        self._highest, self._has_risen = highest, False
        self._at_highest: dict[str, int] = {}
        self._at_since: dict[str, int] = {}
        self._unusable: dict[str, int] = {}

    def among(self, values: list[Any]) -> list[Row]:
        """Return the new rows of a page."""
        if self._cursor is None and self._key is None:
            return list(map(Row, values))
        return [row for value in values if (row := self._if_new(value)) is not None]

    def result(self) -> tuple[Any, dict[str, int]]:
        """Return the beginning for the next poll. It holds only once all pages are read: any may have older rows."""
        if self._has_risen:
            return self._highest, self._at_highest | self._unusable
        kept = {} if self._cursor is None else self._seen
        counts = self._at_since | self._unusable
        return self._since, kept | {digest: max(count, kept.get(digest, 0)) for digest, count in counts.items()}

    def _if_new(self, value: Any) -> Row | None:
        try:
            cursor = None if self._cursor is None else checked_cursor(self._cursor(value))
            step = 0 if cursor is None else _compare(cursor, self._since)
            if step < 0:
                return None
            key = None if self._key is None else self._key(value)
            if key is None and self._key is not None:
                raise ValueError("its key is None")
            rise = _compare(cursor, self._highest) if step else -1
        except user_failure() as error:
            said = ValueError(
                f"cursor= or key= does not work for this row ({show_error(error)}); check them, and items="
            )
            return Row(value, error=said) if self._is_unseen(value, self._unusable) else None
        identity = value if key is None else key
        if rise > 0:
            self._highest, self._has_risen, self._at_highest = cursor, True, {}
        if rise >= 0:
            _count(identity, self._at_highest)
        return Row(value, cursor, key) if step or self._is_unseen(identity, self._at_since, key) else None

    def _is_unseen(self, identity: Any, counts: dict[str, int], key: Any = None) -> bool:
        """Equal rows without a key are counted, because each may be an event of its own."""
        digest = _count(identity, counts)
        return counts[digest] > self._seen.get(digest, 0) and (key is None or digest not in self._seen)


def checked_cursor(value: Any) -> Any:
    """Return a cursor as a checkpoint keeps it. Raises: TypeError if it has no order."""
    if isinstance(value, date):
        return value.isoformat()
    if type(value) not in (int, float, str) or value == "" or value != value:
        raise TypeError(f"a cursor must be a number, a text or a time, not {show(value, 80)}")
    return value


def _compare(cursor: Any, other: Any) -> int:
    """Return -1, 0 or 1. As plain texts, "9" would follow "10", and "…:00Z" would follow "…:00.5Z"."""
    if other is None:
        return 1
    if cursor == other:
        return 0
    one, two = _meaning(cursor), _meaning(other)
    if isinstance(cursor, str) and isinstance(other, str) and type(one) is not type(two):
        one, two = cursor, other
    return int(one > two) - int(one < two)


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


def _count(identity: Any, counts: dict[str, int]) -> str:
    try:
        text = json.dumps(identity, sort_keys=True, default=repr)
    except (TypeError, ValueError):  # a function in format= may return anything
        text = ascii(identity)
    digest = blake2b(text.encode(), digest_size=12).hexdigest()
    counts[digest] = counts.get(digest, 0) + 1
    return digest


__all__ = ["NewRows", "Row", "checked_cursor"]
