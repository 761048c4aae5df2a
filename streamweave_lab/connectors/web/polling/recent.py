"""RecentRows: remembers the newest rows of a polled API, to find late and changed ones.

A cursor is the field that grows from row to row, such as a time of change. Skipping all rows up to the highest cursor
of the previous poll (the "saved cursor") would lose two kinds of rows:

- A late row: a database stamps a row before it commits it, so the row may appear below the saved cursor.
- A changed row: the cursor may be too coarse to tell two changes of one row apart.

So the digests (hashes) of the newest rows are saved with each checkpoint, grouped by cursor. Their number is limited:
rows below a cursor called the "floor" are forgotten, and can only be counted. In `compare_cursors` every cursor is
above None, so a floor of None forgets nothing.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from functools import cmp_to_key
from typing import Any, Generic, TypeVar

from streamweave_lab.connectors.web.polling.order import compare_cursors

R = TypeVar("R")

Group = dict[str, str]
"""The rows that have one cursor. Each entry has one of three forms:

    {content: ""}           a row without a key; equal rows are named "content#1", "content#2", …
    {key: "sent"}           a row with a key, and the digest of the content that was sent
    {key: "sent latest"}    the same, if it changed in the previous poll to the content `latest`
"""

MAX_ROWS = 10_000
"""How many rows are remembered, unless more have the highest cursor."""
_SPARE_ROWS = 200
"""The limit instead of `MAX_ROWS` for rows that the API no longer gives."""


class RecentRows(Generic[R]):
    """The memory during one poll. `saved` is the `result` of the previous poll, if there is one.

    Call `note` for each row. After the last page, call `resolve_ambiguous` and then `result`.
    """

    def __init__(self, saved: dict[str, Any] | None, saved_cursor: Any) -> None:
        if saved is not None and saved["cursor"] != saved_cursor:  # an older release has moved only the cursor
            saved = None
        self._saved_cursor = saved_cursor
        self._is_learning = saved is None and saved_cursor is not None
        """Whether nothing is known of the rows below the saved cursor. Those of this poll then count as sent."""

        # From the previous poll:
        self._saved_groups: dict[Any, Group] = dict(saved["rows"]) if saved else {}
        self._saved_floor = saved["floor"] if saved else None
        """None if no row is forgotten."""
        self._saved_count_below_floor: int = saved["below"] if saved else 0
        """How many forgotten rows the API has given in one poll. More than that means that some are new."""
        self._has_volatile_rows: bool = saved["restless"] if saved else False
        """Whether a row has ever changed in two successive polls, as it does if it has a field such as its age."""

        # Of this poll:
        self._groups: dict[Any, Group] = {}
        self._row_count_by_cursor = Counter[Any]()
        """Only for the cursors in `_groups`."""
        self._new_floor = self._saved_floor
        self._lowest_cursor: Any = None
        self._row_count = 0
        self._count_below_floor = 0
        self._rows_since_pruning = 0
        self._ambiguous_by_cursor: dict[Any, list[R]] = {}
        """Unknown rows without a key. Each is either late, or a known row that has changed."""
        self.skipped_changes = 0
        """How many rows have changed, and were not sent again."""

    @property
    def unrecognised_count(self) -> int:
        """How many new rows, at least, lie below the floor. They cannot be told from old ones, and are not sent."""
        return max(0, self._count_below_floor - self._saved_count_below_floor)

    def note(self, row: R, cursor: Any, versus_saved: int, *, key: str | None, content: str) -> bool:
        """Remember a row. Return whether it must be sent because it is late or has changed.

        `versus_saved` is -1, 0 or 1 for a row below, at or above the saved cursor. `key` and `content` are digests.

        Raises: TypeError if the cursor has no order with the others.
        """
        is_forgotten = versus_saved < 0 and compare_cursors(cursor, self._saved_floor) < 0
        saved_group = self._saved_groups.get(cursor, {})
        group = self._count_into_group(cursor)
        self._row_count += 1
        if is_forgotten:
            self._count_below_floor += 1
            return False

        name = _unused_name(content, group) if key is None else key
        entry = content if key else ""
        if name in group:  # this poll has had the same key already
            return False
        if name in saved_group:
            must_send, group[name] = self._judge_known_row(saved_group[name], entry, versus_saved)
            return must_send
        group[name] = entry
        if self._is_learning or versus_saved >= 0:  # the caller sends rows from the saved cursor on anyway
            return False
        if key is None and saved_group:
            self._ambiguous_by_cursor.setdefault(cursor, []).append(row)
            return False
        return True

    def resolve_ambiguous(self) -> list[R]:
        """Return the ambiguous rows that prove to be late, because their cursor has more rows than before."""
        late_rows = []
        for cursor, rows in self._ambiguous_by_cursor.items():
            group = self._groups.get(cursor, {})
            if len(group) > len(self._saved_groups[cursor]):
                late_rows += rows
            else:
                self.skipped_changes += len(rows)
            self._saved_groups[cursor] = {}  # or the old content of a changed row would count as one more row
        self._ambiguous_by_cursor = {}
        return late_rows

    def result(self, highest_cursor: Any) -> dict[str, Any] | None:
        """Return plain data for the next poll; None if there is nothing to remember."""
        if highest_cursor is None or (self._is_learning and not self._row_count):
            return None
        groups = dict(self._saved_groups)
        for cursor, group in self._groups.items():
            groups[cursor] = groups.get(cursor, {}) | group
        if self._is_learning and self._new_floor is None:  # nothing is known of rows below those that were seen
            self._new_floor = min(self._lowest_cursor, self._saved_cursor, key=cmp_to_key(compare_cursors))
        groups = self._prune(groups)
        count_below_floor = self._row_count - sum(self._row_count_by_cursor[cursor] for cursor in groups)
        if self._new_floor == self._saved_floor:  # keep the most that any poll has given below this floor
            count_below_floor = max(count_below_floor, self._saved_count_below_floor)
        return {
            "cursor": highest_cursor,
            "rows": [[cursor, group] for cursor, group in groups.items()],
            "floor": self._new_floor,
            "below": count_below_floor,
            "restless": self._has_volatile_rows,
        }

    def _count_into_group(self, cursor: Any) -> Group:
        """Count a row of this poll, and return the group of its cursor; below the floor, one that is not kept."""
        if compare_cursors(cursor, self._saved_floor) < 0:
            self._lowest_cursor = cursor
            return {}
        if self._lowest_cursor is None or compare_cursors(cursor, self._lowest_cursor) < 0:
            self._lowest_cursor = cursor
        self._rows_since_pruning += 1
        if self._rows_since_pruning > 2 * MAX_ROWS:  # a poll may have millions
            still_compared = {each: group for each, group in self._groups.items() if each in self._saved_groups}
            self._groups = self._prune(self._groups) | still_compared
            self._rows_since_pruning = 0
            self._row_count_by_cursor = Counter({each: self._row_count_by_cursor[each] for each in self._groups})
        self._row_count_by_cursor[cursor] += 1
        return self._groups.setdefault(cursor, {})

    def _judge_known_row(self, saved_entry: str, content: str, versus_saved: int) -> tuple[bool, str]:
        """Return whether to send a known row again, and its new entry in the group (see `Group`)."""
        sent, _, latest = saved_entry.partition(" ")
        if content == sent:
            return False, sent
        if latest not in ("", content):  # it has changed in the previous poll, and now again
            self._has_volatile_rows = True
        if versus_saved < 0:  # probably only a count of likes has changed, and a repeat would count the row twice
            self.skipped_changes += 1
            return False, content
        if self._has_volatile_rows and content != latest:  # wait until two polls agree
            self.skipped_changes += 1
            return False, f"{sent} {content}"
        return True, f"{content} {content}"

    def _prune(self, groups: dict[Any, Group]) -> dict[Any, Group]:
        """Return the newest groups, as many as the limits allow, and raise the floor above the others."""
        kept: dict[Any, Group] = {}
        row_count = 0
        for cursor in sorted(groups, key=cmp_to_key(compare_cursors), reverse=True):
            if compare_cursors(cursor, self._new_floor) < 0:
                break
            row_count += len(groups[cursor])
            is_still_served = compare_cursors(cursor, self._lowest_cursor) >= 0
            limit = MAX_ROWS if is_still_served else _SPARE_ROWS
            if kept and row_count > limit:
                self._new_floor = next(reversed(kept))  # the lowest cursor that is kept
                break
            kept[cursor] = groups[cursor]
        return kept


def _unused_name(content: str, group: Group) -> str:
    """Return the name for a row without a key. Equal rows are numbered, because each may be an event of its own."""
    if content not in group:
        return content
    # The numbers are used from 1 on without holes, so a binary search finds the first free one.
    numbers = range(1, len(group) + 1)
    used_count = bisect_left(numbers, True, key=lambda number: f"{content}#{number}" not in group)
    return f"{content}#{used_count + 1}"
