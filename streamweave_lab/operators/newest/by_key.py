"""NewestByKey: the base of `Latest` and `Table`, which keep one item for each key and save them in the same form."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from math import inf
from typing import Any, Generic, Self

from typing_extensions import TypeVar

from streamweave_lab.errors import NotRunningError
from streamweave_lab.graph.changes.edges import TakesChanges
from streamweave_lab.graph.changes.row_change import RowChange, is_same_row, newest_row
from streamweave_lab.graph.facts import StateFacts
from streamweave_lab.graph.fields.picking import names_of, picker
from streamweave_lab.operators.contents.facts import Held, Item
from streamweave_lab.operators.contents.tabular import Tabular
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_dict
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.newest.key_times import NO_ITEM, dealt_times
from streamweave_lab.operators.newest.node import KeepsNewest
from streamweave_lab.operators.newest.rule import is_deletion

T = TypeVar("T", bound=Any, default=Any)


class NewestByKey(KeepsNewest, Tabular, TakesChanges, Generic[T]):
    """A node with the newest item of each key in the dictionary `items`."""

    _takes_partial_changes = True
    _key: Callable[[Any], Any] | None
    _items: dict[Any, T] | None = None
    """None until a run opens the node."""

    @property
    def items(self) -> dict[Any, T]:
        """The last item of each key, in the order in which the keys first arrived.

        Raises: NotRunningError on a drawing.
        """
        if self._items is None:
            raise NotRunningError(self.name, "items")
        return self._items

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        self._items = self._keep_by_key({})  # the base class also wraps this dict as `_key_table`
        self._begin_with_times({})

    def _rows_held(self) -> StateFacts:
        """Return the facts of rows that stay until a change deletes them."""
        return StateFacts(lambda: len(self._items or ()), "row", keeps_for=inf)

    def _is_new_enough(self, key: Any, item: Any, time: float | None, *, deletes: bool) -> bool:
        """Return whether an item is new enough to change its key. If so, its time is noted."""
        if self._older_items:
            self._older_items.note_one(key, time)
        if key_times := self._key_times:
            if not key_times.counts(key, item, time, self.items.get(key, NO_ITEM), deletes=deletes):
                return False
            key_times.note(key, item, time, deletes=deletes)
        return True

    def _apply_item(self, key: Any, item: Any, time: float | None) -> RowChange[T] | None:
        """Keep, ignore or delete by `newest` and `delete`. Return what has changed; None for an older item."""
        if type(key) in NOT_VALUES:  # a coroutine or generator
            check_value(self, "key", key)
        stored = self.items.get(key)
        deletes = is_deletion(self, self._delete_if, item)
        if not self._is_new_enough(key, item, time, deletes=deletes):
            return None
        if deletes:
            self._key_table.remove(key)
        else:
            self._key_table.set(key, item)
        return RowChange(stored, None if deletes else item, key)

    def _apply_partial(self, change: RowChange[Any], time: float | None) -> list[RowChange[T]]:
        """Apply a change that need not be whole, and return the whole changes that it has caused."""
        before, after, items = change.before, change.after, self.items
        if before is None and after is None:
            self._refuse_on_shards("delete all rows", "a deletion for each")
            deleted = [RowChange(row, None, key) for key, row in items.items()]
            for each in deleted:
                self._key_table.remove(each.key)
            return deleted
        key_of = self._key_of_rows
        key = key_of(newest_row(change))
        old_key = key if before is None or after is None else key_of(before)
        stored, old = items.get(key), items.get(old_key)
        if old_key != key:
            self._refuse_on_shards("change its key", "a deletion and an insert")
        kept = stored if old is None else old
        if before is not None and type(after) is dict and type(kept) is dict:
            after = kept | after
        if after is not None and is_deletion(self, self._delete_if, after):
            before, after = after, None
        if not self._is_new_enough(key, before if after is None else after, time, deletes=after is None):
            return []
        changes: list[RowChange[T]] = []
        if old_key != key and self._key_table.remove(old_key):
            changes.append(RowChange(old, None, old_key))
        if after is None:
            self._key_table.remove(key)
        else:
            self._key_table.set(key, after)
        return changes if is_same_row(stored, after) else [*changes, RowChange(stored, after, key)]

    def _refuse_on_shards(self, what: str, remedy: str) -> None:
        if self._placement and len(self._placement.shards) > 1:
            raise ValueError(f"on shards, a RowChange cannot {what} in {self.name}; send {remedy}")

    @cached_property
    def _key_of_rows(self) -> Callable[[Any], Any]:
        """Reads the key of a row. A source of changes finds its rows only by its own. Raises: ValueError."""
        if (feed := self._incoming_changes.get("in")) is None:
            return self._key or _no_key
        if (fields := feed.key_fields()) is None:
            if self._key is None:
                raise ValueError(f"the key of the rows is unknown; give {self.name} a key=")
        elif self._key is not None and set(names_of(self._key) or ()) != set(fields):
            raise ValueError(
                f"{feed.origin} knows a changed row only by {', '.join(fields)}; leave out the key= of {self.name}. To "
                f'find rows by other fields, draw {feed.origin} >> sw.Table("now") >> sw.Latest(…, key=…)'
            )
        return self._key or self._reader_of(fields or ()) or _no_key

    def _reader_of(self, fields: tuple[str, ...]) -> Callable[[Any], Any] | None:
        return picker(self, "key", fields[0] if len(fields) == 1 else fields or None)

    def gathered(self, parts: Sequence[Self]) -> Self:
        """Return a node with the items of several shards."""
        merged: Self = super().gathered(parts)
        merged._items = merged._keep_by_key({key: item for part in parts for key, item in part.items.items()})
        return merged

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"key": self._key}

    @returns_copy
    def snapshot(self) -> Any:
        """Return the last item of each key; with `expire_after`, also how long each key has been idle.

        If more is needed to decide which item that is, such as the times of the keys, return a list of both.
        """
        further = self._further_state()
        return [self._table_with_ages(), further] if further else self._table_with_ages()

    def _further_state(self) -> dict[str, Any]:
        return self._key_times.snapshot() if self._key_times else {}

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        if not any(isinstance(state, list) for state in states):
            return super()._dealt(states, deal)
        pairs = [state if isinstance(state, list) else [state, {}] for state in states]
        items = super()._dealt([items for items, _ in pairs], deal)
        times = dealt_times([times for _, times in pairs], deal)
        return {shard: [items[shard], times[shard]] for shard in deal.shards}

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        state, times = state if isinstance(state, list) else (state, {})
        self._items = self._keep_by_key(own_dict(self._load_key_ages(state)))
        self._begin_with_times(times, reversed(self._items.items()))

    def _describe_stored(self, stored: Any) -> Held:
        """Say, for tables and look-ups of state, that the value of a key is an item of the port `in`."""
        return Held(Item("in", stored))


def _no_key(_row: object) -> None:
    """Return the key of the only row."""
