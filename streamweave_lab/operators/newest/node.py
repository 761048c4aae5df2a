"""KeepsNewest: the base of `Latest` and `TopK`, which gives them a rule, the times of their keys, and a watch."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.operators.keyed.expiry import ExpiringNode
from streamweave_lab.operators.keyed.table import StateTable
from streamweave_lab.operators.newest.key_times import KeyTimes, KeyVersions
from streamweave_lab.operators.newest.order_watch import OlderItemWatch
from streamweave_lab.operators.newest.rule import Newest, NewestRule


class KeepsNewest(ExpiringNode):
    """A node in memory in which an item replaces another."""

    _newest_rule = NewestRule()
    _delete_if: Callable[[Any], Any] | None = None
    """The rule's `delete`. A trace wraps the functions that it finds among the attributes."""
    _key_times: KeyTimes | None = None
    """None unless the node is open, and goes by event time or by a version."""
    _older_items: OlderItemWatch | None = None

    def _set_newest(self, newest: Newest, delete: Callable[[Any], Any] | str | None, keep_deletes: int) -> None:
        self._newest_rule = NewestRule.of(self, newest, delete, keep_deletes)
        self._delete_if = self._newest_rule.delete

    def _refuse_rule_for_changes(self) -> None:
        """Raise GraphError if a node that gets changes would also choose or forget rows by itself."""
        if not self._newest_rule.is_plain or self._idle_key_seconds is not None:
            raise GraphError(
                f"{self!r} gets changes, which say when a row is replaced or deleted; leave out newest=, delete= and "
                f"expire_after=. To hide rows, draw a sw.Filter behind the Table"
            )

    def _begin_with_times(self, state: dict[str, Any], stored: Iterable[tuple[Any, Any]] = ()) -> None:
        """Start from a snapshot of KeyTimes, which may be empty, and from the `stored` keys and items."""
        rule = self._newest_rule
        kind = KeyTimes if rule.by_time else KeyVersions
        self._key_times = kind(self, rule, state) if rule.compares else None
        self._older_items = OlderItemWatch(self, rule)
        self._older_items.note_stored(stored)

    def _count_ignored(self) -> int:
        return self._key_times.ignored if self._key_times else 0

    def _state_tables(self) -> Sequence[StateTable]:
        own = (self._key_times.times, self._key_times.deleted) if self._key_times else ()
        return (*super()._state_tables(), *own)
