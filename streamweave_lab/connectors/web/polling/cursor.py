"""NewRows: decides which rows of a poll the source HTTP sends, and which an earlier poll has sent already.

The user's `cursor=` picks a value of a row that grows, such as its time of change, and `key=` picks what identifies the
row. Between polls, the source saves the highest cursor and the digests (hashes) of the rows that had it:

- A row above the saved cursor is new.
- A row at the saved cursor is new if its digest is not among the saved ones.
- A row below it is old, unless `RecentRows` finds that it has appeared late.

Without `cursor=`, all rows count as being at the saved cursor, and the digests are those of the previous poll.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import date
from hashlib import blake2b
from typing import Any, NamedTuple

from streamweave_lab.connectors.web.polling.order import compare_cursors
from streamweave_lab.connectors.web.polling.recent import RecentRows
from streamweave_lab.errors import user_failure
from streamweave_lab.helpers.showing import show, show_error

Pick = Callable[[Any], Any]
"""Returns the cursor or the key of a row."""
DigestCounts = dict[str, int]
"""How many rows have each digest. That is the digest of the key, or without `key=` of the whole row."""


class Row(NamedTuple):
    """A new row with its cursor and key, or with the error that picking them has raised."""

    value: Any
    cursor: Any = None
    key: Any = None
    error: Exception | None = None


class NewRows:
    """The filter for one poll. Call `select_new` for each page, and `result` after the last."""

    def __init__(
        self,
        pick_cursor: Pick | None,
        pick_key: Pick | None,
        saved_cursor: Any,
        saved_counts: DigestCounts,
        saved_recent: dict[str, Any] | None = None,
        *,
        start: Any = None,
    ) -> None:
        """The three saved values are the `result` of the previous poll. Rows below the cursor `start` are skipped."""
        self.recent = RecentRows[Row](saved_recent, saved_cursor)
        """Remembers the rows near the saved cursor, to notice those that appear late or change."""
        self._pick_cursor = pick_cursor
        self._pick_key = pick_key
        self._start = start
        self._saved_cursor = saved_cursor
        self._saved_counts = saved_counts
        self._highest_cursor = saved_cursor
        # The rows of this poll, in three kinds:
        self._counts_at_highest: DigestCounts = {}
        self._counts_at_saved_cursor: DigestCounts = {}
        self._counts_of_failed: DigestCounts = {}
        """The rows for which `cursor=` or `key=` has failed. They are remembered so that each is reported once."""

    def select_new(self, values: list[Any]) -> list[Row]:
        """Return the new rows of a page."""
        if self._pick_cursor is None and self._pick_key is None:
            return list(map(Row, values))  # nothing identifies a row, so all are sent
        rows = map(self._row_if_new, values)
        return [row for row in rows if row is not None]

    def result(self) -> tuple[Any, DigestCounts, dict[str, Any] | None]:
        """Return the three values to save for the next poll. All pages must be read, as any may have older rows."""
        recent = self.recent.result(self._highest_cursor)
        if self._counts_at_highest:  # the cursor has risen
            return self._highest_cursor, self._counts_at_highest | self._counts_of_failed, recent
        # Without a cursor, keeping the digests of earlier polls would let them grow for ever.
        counts = {} if self._pick_cursor is None else dict(self._saved_counts)
        for digest, count in (self._counts_at_saved_cursor | self._counts_of_failed).items():
            counts[digest] = max(count, counts.get(digest, 0))
        return self._saved_cursor, counts, recent

    def _row_if_new(self, value: Any) -> Row | None:
        """Note one row of the API. Return it if it is to be sent, and else None."""
        try:
            # Each `versus_…` is -1, 0 or 1 for a row below, at or above that cursor.
            cursor = None if self._pick_cursor is None else checked_cursor(self._pick_cursor(value))
            versus_saved = 0 if cursor is None else compare_cursors(cursor, self._saved_cursor)
            if versus_saved < 0 and compare_cursors(cursor, self._start) < 0:
                return None
            key = self._key_of(value)
            # Only rows above the saved cursor compete for the highest. The others count as below it.
            versus_highest = compare_cursors(cursor, self._highest_cursor) if versus_saved > 0 else -1
            row = Row(value, cursor, key)
            digest = _digest(value if key is None else key)
            is_late_or_changed = cursor is not None and self._note_in_recent(row, versus_saved, digest)
        except user_failure() as error:
            message = f"cursor= or key= does not work for this row ({show_error(error)}); check them, and items="
            is_first_report = self._count_is_new(_digest(value), self._counts_of_failed)
            return Row(value, error=ValueError(message)) if is_first_report else None

        if versus_highest > 0:
            self._highest_cursor = cursor
            self._counts_at_highest = {}
        if versus_highest >= 0:
            self._counts_at_highest[digest] = self._counts_at_highest.get(digest, 0) + 1

        if versus_saved == 0:
            is_new = self._count_is_new(digest, self._counts_at_saved_cursor, has_key=key is not None)
        else:
            is_new = versus_saved > 0
        return row if is_new or is_late_or_changed else None

    def _key_of(self, value: Any) -> Any:
        if self._pick_key is None:
            return None
        key = self._pick_key(value)
        if key is None:
            raise ValueError("its key is None")
        return key

    def _note_in_recent(self, row: Row, versus_saved: int, digest: str) -> bool:
        """Have `recent` remember a row. Return whether the row must be sent because it is late or has changed."""
        if row.key is None:
            return self.recent.note(row, row.cursor, versus_saved, key=None, content=digest)
        # If the cursor is the key, such as an id, the user wants only new rows. So the content is not compared.
        content = digest if row.key == row.cursor else _digest(row.value)
        return self.recent.note(row, row.cursor, versus_saved, key=digest, content=content)

    def _count_is_new(self, digest: str, counts: DigestCounts, *, has_key: bool = False) -> bool:
        """Add a row to `counts`, and return whether the saved digests lack it.

        Equal rows without a key may each be an event of its own, so those beyond the saved count are new.
        """
        counts[digest] = counts.get(digest, 0) + 1
        if has_key and digest in self._saved_counts:
            return False
        return counts[digest] > self._saved_counts.get(digest, 0)


def checked_cursor(value: Any) -> Any:
    """Return a cursor as a checkpoint keeps it. Raises: TypeError if it has no order."""
    if isinstance(value, date):
        return value.isoformat()
    if type(value) not in (int, float, str) or value == "" or value != value:  # only NaN differs from itself
        raise TypeError(f"a cursor must be a number, a text or a time, not {show(value, 80)}")
    return value


def _digest(identity: Any) -> str:
    try:
        text = json.dumps(identity, sort_keys=True, default=repr)
    except (TypeError, ValueError):  # a function in format= may return anything
        text = ascii(identity)
    return blake2b(text.encode(), digest_size=12).hexdigest()
