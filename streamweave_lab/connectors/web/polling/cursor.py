"""Tell the rows of a poll that are new from those that an earlier poll had."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import date
from hashlib import blake2b
from typing import Any, NamedTuple

from streamweave_lab.connectors.web.polling.order import compare
from streamweave_lab.connectors.web.polling.recent import Recent
from streamweave_lab.errors import user_failure
from streamweave_lab.showing import show, show_error

Pick = Callable[[Any], Any]


class Row(NamedTuple):
    """A row that is new, with its cursor and key, or the error that finding them gave."""

    value: Any
    cursor: Any = None
    key: Any = None
    error: Exception | None = None


class NewRows:
    """The rows of one poll. It begins with the highest cursor so far, and the digests of the rows that had it.

    A row is new if its cursor is higher, or the same with another digest. Without a cursor, all count as the same.
    `recent` finds the other rows that are due, unless they are below `start`.
    """

    def __init__(
        self,
        cursor: Pick | None,
        key: Pick | None,
        highest: Any,
        seen: dict[str, int],
        recent: dict[str, Any] | None = None,
        *,
        start: Any = None,
    ) -> None:
        self.recent, self._start = Recent[Row](recent, highest), start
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

    def result(self) -> tuple[Any, dict[str, int], dict[str, Any] | None]:
        """Return the beginning for the next poll. It holds only once all pages are read: any may have older rows."""
        recent = self.recent.result(self._highest)
        if self._has_risen:
            return self._highest, self._at_highest | self._unusable, recent
        kept = {} if self._cursor is None else self._seen
        counts = self._at_since | self._unusable
        seen = kept | {digest: max(count, kept.get(digest, 0)) for digest, count in counts.items()}
        return self._since, seen, recent

    def _if_new(self, value: Any) -> Row | None:
        try:
            cursor = None if self._cursor is None else checked_cursor(self._cursor(value))
            step = 0 if cursor is None else compare(cursor, self._since)
            if step < 0 and compare(cursor, self._start) < 0:
                return None
            key = None if self._key is None else self._key(value)
            if key is None and self._key is not None:
                raise ValueError("its key is None")
            rise = compare(cursor, self._highest) if step > 0 else -1
            row, digest = Row(value, cursor, key), _digest(value if key is None else key)
            is_due = cursor is not None and self._is_due(row, step, digest)
        except user_failure() as error:
            said = ValueError(
                f"cursor= or key= does not work for this row ({show_error(error)}); check them, and items="
            )
            return Row(value, error=said) if self._is_unseen(_digest(value), self._unusable) else None
        if rise > 0:
            self._highest, self._has_risen, self._at_highest = cursor, True, {}
        if rise >= 0:
            self._at_highest[digest] = self._at_highest.get(digest, 0) + 1
        is_new = step > 0 or (step == 0 and self._is_unseen(digest, self._at_since, key))
        return row if is_new or is_due else None

    def _is_due(self, row: Row, step: int, digest: str) -> bool:
        if row.key is None:
            return self.recent.is_due(row, row.cursor, step, None, digest)
        is_by_id = row.key == row.cursor  # such a cursor does not ask for changes
        return self.recent.is_due(row, row.cursor, step, digest, digest if is_by_id else _digest(row.value))

    def _is_unseen(self, digest: str, counts: dict[str, int], key: Any = None) -> bool:
        """Equal rows without a key are counted, because each may be an event of its own."""
        counts[digest] = counts.get(digest, 0) + 1
        return counts[digest] > self._seen.get(digest, 0) and (key is None or digest not in self._seen)


def checked_cursor(value: Any) -> Any:
    """Return a cursor as a checkpoint keeps it. Raises: TypeError if it has no order."""
    if isinstance(value, date):
        return value.isoformat()
    if type(value) not in (int, float, str) or value == "" or value != value:
        raise TypeError(f"a cursor must be a number, a text or a time, not {show(value, 80)}")
    return value


def _digest(identity: Any) -> str:
    try:
        text = json.dumps(identity, sort_keys=True, default=repr)
    except (TypeError, ValueError):  # a function in format= may return anything
        text = ascii(identity)
    return blake2b(text.encode(), digest_size=12).hexdigest()


__all__ = ["NewRows", "Row", "checked_cursor"]
