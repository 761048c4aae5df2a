"""Recent: remembers the newest rows, to find those that an API adds or changes without a higher cursor.

A row is stamped before it is committed, so it may appear below the highest cursor. And a cursor may be too coarse to
tell two changes of one row apart.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from functools import cmp_to_key
from typing import Any, Generic, TypeVar

from streamweave_lab.connectors.web.polling.order import compare

R = TypeVar("R")

Group = dict[str, str]
"""The rows with one cursor. For the name of each: the digest of what was sent, and that of a change in the last poll.

The two have a space between them. A row without a key is named after its content, and needs neither.
"""

MOST_ROWS = 10_000
"""How many rows are remembered, unless more have the highest cursor."""
_SPARE_ROWS = 200
"""How many are remembered although the API no longer gives them."""


class Recent(Generic[R]):
    """The judge of one poll. `saved` is what `result` has returned after the last one, if anything.

    Without that, nothing is known of the rows below `since`, so those of this poll count as sent.
    """

    def __init__(self, saved: dict[str, Any] | None, since: Any) -> None:
        if saved is not None and saved["cursor"] != since:  # an earlier release has polled meanwhile
            saved = None
        self._since, self._learns = since, saved is None and since is not None
        self._known: dict[Any, Group] = dict(saved["rows"]) if saved else {}
        self._floor = saved["floor"] if saved else None
        """Rows below this cursor are forgotten. None if there are none."""
        self._below: int = saved["below"] if saved else 0
        """How many such rows the API has given in one poll."""
        self._is_restless: bool = saved["restless"] if saved else False
        """Whether a row has changed in two polls in a row, as it does if it has a field such as its age."""
        self._groups: dict[Any, Group] = {}
        self._new_floor = self._floor
        self._lowest: Any = None
        self._counts = Counter[Any]()
        """How many rows of this poll have each cursor in `_groups`."""
        self._rows = self._forgotten = self._added = 0
        self._doubtful: dict[Any, list[R]] = {}
        self.changed = 0
        """How many rows have changed, and were not sent again."""

    @property
    def unknown(self) -> int:
        """At least so many rows are new, and cannot be told from those that are forgotten."""
        return max(0, self._forgotten - self._below)

    def is_due(self, row: R, cursor: Any, step: int, key: str | None, content: str) -> bool:
        """Note a row. Return whether it has come late, or has changed at the highest cursor.

        `step` compares its cursor with `since`. `key` and `content` are digests.

        Raises: TypeError if the cursor has no order with the others.
        """
        is_forgotten = step < 0 and compare(cursor, self._floor) < 0
        known, group = self._known.get(cursor, {}), self._group_of(cursor)
        self._rows += 1
        if is_forgotten:
            self._forgotten += 1
            return False
        name = _free_name(content, group) if key is None else key
        if name in group:
            return False
        if name in known:
            is_due, group[name] = self._after_change(known[name], content if key else "", step)
            return is_due
        group[name] = content if key else ""
        if self._learns or step >= 0:
            return False
        if key is None and known:  # a new row, or one that has changed: the number of rows will tell
            self._doubtful.setdefault(cursor, []).append(row)
            return False
        return True

    def rest(self) -> list[R]:
        """Return the rows that are found to be due when all pages are read."""
        due = []
        for cursor, rows in self._doubtful.items():
            group = self._groups.get(cursor, {})
            if len(group) > len(self._known[cursor]):
                due += rows
            else:
                self.changed += len(rows)
            self._known[cursor] = {}  # or what a row was would count as another row
        self._doubtful = {}
        return due

    def result(self, highest: Any) -> dict[str, Any] | None:
        """Return plain data for the next poll."""
        if highest is None or (self._learns and not self._rows):
            return None
        groups = self._known | {cursor: self._known.get(cursor, {}) | each for cursor, each in self._groups.items()}
        if self._learns and self._new_floor is None:
            self._new_floor = min(self._lowest, self._since, key=cmp_to_key(compare))
        groups = self._newest(groups, self._lowest)
        below = self._rows - sum(self._counts[cursor] for cursor in groups)
        return {
            "cursor": highest,
            "rows": [[cursor, group] for cursor, group in groups.items()],
            "floor": self._new_floor,
            "below": max(below, self._below) if self._new_floor == self._floor else below,
            "restless": self._is_restless,
        }

    def _group_of(self, cursor: Any) -> Group:
        """Count a row of this poll, and return the rows so far with its cursor."""
        if compare(cursor, self._floor) < 0:
            self._lowest = cursor
            return {}
        if self._lowest is None or compare(cursor, self._lowest) < 0:
            self._lowest = cursor
        self._added += 1
        if self._added > 2 * MOST_ROWS:  # a poll may have millions
            needed = {each: group for each, group in self._groups.items() if each in self._known}
            self._groups, self._added = self._newest(self._groups, self._lowest) | needed, 0
            self._counts = Counter({each: self._counts[each] for each in self._groups})
        self._counts[cursor] += 1
        return self._groups.setdefault(cursor, {})

    def _after_change(self, before: str, content: str, step: int) -> tuple[bool, str]:
        """Return whether to send a row that is known, and what to remember of it."""
        sent, _, last = before.partition(" ")
        if content == sent:
            return False, sent
        self._is_restless = self._is_restless or last not in ("", content)
        # Below the highest cursor it is rather a count of likes that has changed, and a repeat would count twice.
        if step >= 0 and (content == last or not self._is_restless):
            return True, f"{content} {content}"
        self.changed += 1
        return False, f"{sent} {content}" if step >= 0 else content

    def _newest(self, groups: dict[Any, Group], lowest: Any) -> dict[Any, Group]:
        """Return the groups that are worth remembering, and raise the floor above the others."""
        kept: dict[Any, Group] = {}
        rows, last = 0, None
        for cursor in sorted(groups, key=cmp_to_key(compare), reverse=True):
            if compare(cursor, self._new_floor) < 0:
                break
            rows += len(groups[cursor])
            is_given = compare(cursor, lowest) >= 0
            if kept and rows > (MOST_ROWS if is_given else _SPARE_ROWS):
                self._new_floor = last
                break
            kept[cursor], last = groups[cursor], cursor
        return kept


def _free_name(content: str, group: Group) -> str:
    """Equal rows without a key are numbered, because each may be an event of its own."""
    if content not in group:
        return content
    taken = bisect_left(range(1, len(group) + 1), True, key=lambda number: f"{content}#{number}" not in group)
    return f"{content}#{taken + 1}"
