"""Collect, Latest, Count and ForEach: the sinks for results in Python.

The sink that you put into a graph (the "drawing") holds nothing. Each run works on its own copy, so read the results
there: `run["board"].items`. A notebook shows `run["board"]` as a live table. Checkpoints save what a sink holds, and a
resumed run continues with it.

A run may have several shards, each a copy of the graph for a part of the keys. Then `gathered` merges their sinks into
one for the user, and `_dealt` redistributes their snapshots when the number of shards changes. A sink with
`spread = "anywhere"` may get any item on any shard.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from copy import copy
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Generic, cast, overload

from streamweave_lab.errors import NotRunningError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import TakesChanges
from streamweave_lab.graph.changes.row_change import RowChange, row_key
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names, expression_of, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import each_item, item_failure, with_times
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.port import I_contra
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.changes.indexed_rows import MANY_ROWS_OF_A_KEY, IndexedRows, dealt_rows
from streamweave_lab.operators.changes.placing import key_of_changes
from streamweave_lab.operators.collected.items import CollectedItems, CollectedTable
from streamweave_lab.operators.contents.tabular import Tabular
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.function_base import NOT_VALUES, C, FunctionNode, check_value, is_async
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.expiry import ExpireBy, keyed_state
from streamweave_lab.operators.keyed.table import GrowingList, HasTables, StateTable
from streamweave_lab.operators.newest.by_key import NewestByKey
from streamweave_lab.operators.newest.rule import Newest
from streamweave_lab.operators.reduce import no_key

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    from streamweave_lab.config.model import Config

    T = TypeVar("T", bound=Any, default=Any)  # so that type checkers accept `Collect("spill")` on its own
else:
    from typing import TypeVar

    T = TypeVar("T", bound=Any)


class Collect(Sink[T], Tabular, HasTables, Divisible, TakesColumns, TakesChanges, Generic[T]):
    """Keeps every item in the list `items`.

        run = sw.Graph("g", sw.Replay("numbers", [1, 2]) >> sw.Collect("all")).run_to_end()
        run["all"].items  # [1, 2]

    The list has no limit, so use it for short streams.

    `run["all"].to_pandas()` returns the items so far, even while the run continues. With the extra `tables`, Polars and
    DuckDB read the node directly: `polars.DataFrame(run["all"])`. `Latest` and `TopK` can be read in the same ways.

    Without a store, the rows of a table stay in columns until you first read `items`. So `to_pandas()` is much faster.
    """

    guarantee = "effectively once"
    _stores_fields = True
    _collected: CollectedItems | None = None
    """None until a run opens the sink."""
    _item_table: GrowingList | None = None
    """Wraps `_collected`, so that a checkpoint can write only the new ones."""

    spread = "anywhere"

    @property
    def items(self) -> list[T]:
        """The items in the order in which they arrived. Raises: NotRunningError on a drawing."""
        return self._opened_items().as_list()

    @property
    def _has_usual_list(self) -> bool:
        return type(self).items is Collect.items

    def _all_items(self) -> CollectedItems | list[T]:
        """Return the items without making their rows. A subclass may have replaced `items`."""
        return self._opened_items() if self._has_usual_list else self.items

    def _opened_items(self) -> CollectedItems:
        if self._collected is None:
            raise NotRunningError(self.name, "items")
        return self._collected

    @property
    def _items(self) -> list[T] | None:
        """The list, as subclasses know it."""
        return None if self._collected is None else self._collected.as_list()

    @_items.setter
    def _items(self, items: list[T] | None) -> None:
        self._collected = None if items is None else CollectedItems(items)

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(),
            is_quick=True,
            keeps="all",
            contents=lambda: self._collected,
            state=StateFacts(
                lambda: len(self._collected or ()), "item", "use sw.Latest, or a sink that writes to a file"
            ),
        )

    def opened(self) -> None:
        """Start without items."""
        self._items = []

    def on_batch(self, port: str, batch: Batch) -> None:
        """Keep the items."""
        self._all_items().extend(batch.items)

    def _fields_needed(self) -> frozenset[str] | str:
        return frozenset() if self._has_usual_list else "a subclass has its own list of items"

    def _take_columns(self, columns: Any, times: Any) -> None:
        self._opened_items().add_columns(columns)

    def gathered(self, parts: Sequence[Collect[T]]) -> Collect[T]:
        """Return a sink with the items of several shards."""
        merged = copy(self)
        merged.restore([item for part in parts for item in part.items])
        return merged

    @returns_copy
    def snapshot(self) -> list[T]:
        """Return the items so far."""
        return cast(list[T], self._state_tables()[0])  # `returns_copy` turns the wrapper into a plain list

    def _state_tables(self) -> Sequence[StateTable]:
        """Return the wrapper of the list, and make a new one if the list was replaced."""
        items = self._all_items()
        table = CollectedTable(items) if isinstance(items, CollectedItems) else GrowingList(items)
        if self._item_table is None or self._item_table.values is not table.values:
            self._item_table = table
        return (self._item_table,)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        all_items = [item for items in states for item in items]
        return deal.to_first(all_items, [])

    def restore(self, state: list[T]) -> None:
        """Continue after these items."""
        self._items = list(state)


class Latest(Sink[T], NewestByKey[T], TakesColumns, Generic[T]):
    """Keeps the last item of every key in the dictionary `items`.

        sw.Latest("board", key=lambda reading: reading.sensor)

    Without `key` it keeps one item, with the key None. An item on which `key` raises leaves by `error`.

    Behind a `Table`, it keeps the current rows by their own key, and loses those that are deleted. A `key` is then
    needed only to find rows by other fields. Of rows that share them, it shows one.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock, or of event time with
    `expire_by="event_time"`. The next item of that key is kept, however old.

    `newest` says which item is the last. With "arrival", the run warns once if an item replaces one with a later event
    time; it compares at least the last 20,000 items. With "event_time", such an item is ignored, whatever the watermark
    is. Of equal times the later arrival wins, and an item without an event time leaves by `error`.

    Any other `newest` names a version: a field, a list of fields, or a `sw.col` expression. An item with a lower
    version than its key's is ignored, and one without a version leaves by `error`. Versions are any values that can be
    ordered. If each key counts its own versions, `keep_deletes` must cover all deletions.

    `delete` is a condition or function, such as `sw.col("op") == "d"`. An item for which it is true removes its key,
    and needs no other fields. By event time or version, an older item does not bring the key back. For that, the node
    remembers the `keep_deletes` latest deletions, on each shard. An item that is older than a forgotten one leaves by
    `error`, unless its key is known.
    """

    guarantee = "effectively once"

    def __init__(
        self,
        name: str,
        key: Callable[[T], Hashable] | Names | None = None,
        *,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        newest: Newest = "arrival",
        delete: Callable[[T], object] | str | None = None,
        keep_deletes: int = 100_000,
    ) -> None:
        super().__init__(name)
        self._key = picker(self, "key", key)
        self._set_key_expiry(expire_after, expire_by)
        self._set_newest(newest, delete, keep_deletes)

    def __streamweave_facts__(self) -> Facts:
        facts = Facts(
            reads=(Read(self._key, Use.KEY),),
            keeps="latest",
            by_arrival=True,
            contents=lambda: self._items,
            state=self._rows_held() if self._incoming_changes else keyed_state(self, gathers=self._key is not None),
            expires_by_event_time=self._expires_by_event_time,
        )
        return self._newest_rule.added_to(facts, self._count_ignored)

    def _for_changes(self) -> Node:
        self._refuse_rule_for_changes()
        return self

    def on_batch(self, port: str, batch: Batch) -> None:
        """Keep the last item of each key."""
        if self._incoming_changes:
            self._take_changes(batch)
        elif not self._newest_rule.is_plain:
            self._apply_items(batch)
        elif self._key is None and self._key_ages is None:
            if batch.items:
                self._key_table.set(None, batch.items[-1])
            if batch.times and self._older_items:
                self._older_items.note([None] * len(batch.times), batch.times)
        elif batch.times and self._older_items:
            keys: list[Any] = []
            try:
                self._older_items.note(keys, self._replace_items(batch, keys))
            finally:
                self._key_table.touch(keys)
        else:
            self._replace_items(batch, None)

    def _replace_items(self, batch: Batch, keys: list[Any] | None) -> list[float]:
        """Keep each item. Collect the `keys` of those that are not rejected, if wanted, and return their times."""
        items, times = self.items, [] if keys is None else [*(batch.times or ())]
        key_of = self._touching_keys(self._key or no_key, batch.times)  # also notes that each key is not idle
        # The toucher notes a changed key for the next checkpoint. It is None if that saves all keys.
        touch = self._key_table.toucher() if keys is None else keys.append
        for item in each_item(self, batch.items, batch.times):
            try:
                key = key_of(item)
                if type(key) in NOT_VALUES:  # a coroutine or generator
                    check_value(self, "key", key)
                items[key] = item
                if touch is not None:
                    touch(key)
            except item_failure() as error:
                if keys is not None:
                    del times[len(keys)]
                self.reject(item, error)
        del times[len(keys or ()) :]  # a failure may have ended the loop early
        return times

    def _apply_items(self, batch: Batch) -> None:
        """Keep, ignore or delete by `newest` and `delete`."""
        key_of = self._touching_keys(self._key or no_key, batch.times)
        for item, time in with_times(self, batch.items, batch.times):
            try:
                self._apply_item(key_of(item), item, time)
            except item_failure() as error:
                self.reject(item, error, time)

    def _take_changes(self, batch: Batch) -> None:
        """Insert, update and delete rows as the changes say."""
        feed = self._incoming_changes["in"]
        for change, time in with_times(self, batch.items, batch.times):
            try:
                if feed.is_whole:
                    self._apply_whole(change)
                else:
                    self._apply_partial(change, None)
            except item_failure() as error:
                self.reject(change, error, time)

    def _apply_whole(self, change: RowChange[T]) -> None:
        """Apply a change. If its new row has no key, the old one goes all the same."""
        after, table = change.after, self._key_table
        if self._key is not None:
            entry = None
            try:
                if after is not None:
                    entry = self._entry_of(self._key(after), after)
            finally:
                self._changing_rows.replace_and_show(change.key, entry, table)
        elif after is None:
            table.remove(change.key)
        else:
            table.set(change.key, after)

    def _entry_of(self, key: Any, row: T) -> tuple[Any, T]:
        check_value(self, "key", key)
        if len(self._changing_rows.rows_with(key)) >= MANY_ROWS_OF_A_KEY:
            problem = "many rows have the same key, and only one of them is shown"
            warn_once("sink.key_shared", f"{problem}; give key= fields that are unique, or leave it out")
        return key, row

    @property
    def _has_own_key(self) -> bool:
        """Whether it finds whole changing rows by a key of its own."""
        return self._key is not None and any(feed.is_whole for feed in self._incoming_changes.values())

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        self._changing_rows = IndexedRows("in")

    def _further_state(self) -> dict[str, Any]:
        return {"changing": self._changing_rows.snapshot()} if self._has_own_key else super()._further_state()

    def _state_tables(self) -> Sequence[StateTable]:
        return (*super()._state_tables(), *(self._changing_rows.tables if self._has_own_key else []))

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        if self._has_own_key and isinstance(state, list):
            self._changing_rows = IndexedRows("in", state[1]["changing"])
        super().restore(state)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        if not self._has_own_key:
            return super()._dealt(states, deal)
        items, rows = deal.dicts(each[0] for each in states), dealt_rows((each[1]["changing"] for each in states), deal)
        return {shard: [items[shard], {"changing": rows[shard]}] for shard in deal.shards}

    def _fields_needed(self) -> frozenset[str] | str:
        return super()._fields_needed() if self._newest_rule.is_plain else "it has newest= or delete="

    def _take_columns(self, columns: Any, times: Any) -> None:
        from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch  # it imports NumPy

        batch = KeyedBatch(columns, times, expression_of(self._key))
        self.on_batch("in", Batch(columns.at(batch.groups.last_rows).tolist()))
        if times and self._older_items:
            self._older_items.note_groups(batch.keys, batch.groups, times.seconds)

    def _drop_idle_key(self, key: Any) -> bool:
        if self._key_times:
            self._key_times.times.remove(key)
        return super()._drop_idle_key(key)

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        if (feed := self._incoming_changes.get(port)) is None:
            return self._key
        return row_key if self._key is None and feed.is_whole else key_of_changes(feed, self._key)


class Count(Sink[object], Tabular, Divisible, TakesColumns):
    """Counts items in `count`, and keeps none of them."""

    guarantee = "effectively once"
    _count: int | None = None
    """None until a run opens the sink."""

    spread = "anywhere"

    @property
    def count(self) -> int:
        """How many items have arrived. Raises: NotRunningError on a drawing."""
        if self._count is None:
            raise NotRunningError(self.name, "count")
        return self._count

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=(), is_quick=True, keeps="count", contents=lambda: self._count)

    def opened(self) -> None:
        """Start at 0."""
        self._count = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Count the items."""
        self._count = self.count + len(batch.items)

    def _take_columns(self, columns: Any, times: Any) -> None:
        self._count = self.count + len(columns)

    def gathered(self, parts: Sequence[Count]) -> Count:
        """Return a sink with the count of several shards."""
        merged = copy(self)
        merged.restore(sum(part.count for part in parts))
        return merged

    def snapshot(self) -> int:
        """Return the count so far."""
        return self.count

    def restore(self, state: int) -> None:
        """Continue counting."""
        self._count = state

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        return deal.to_first(sum(states), 0)


class ForEach(Sink[I_contra], FunctionNode, TakesChanges):
    """Calls `f(item)` for every item, and awaits it if `f` is a coroutine function.

        sw.ForEach("log", print)

    At most `concurrency` items are awaited at a time. An item on which `f` raises leaves by `error`, and so does
    one that is awaited for more than `timeout` seconds; that call is cancelled, as in a `MapAsync`. With
    `config=FlightsConfig` the node calls `f(item, config)` with the current configuration.

    A resumed run calls `f` again for the items that arrived after its checkpoint, so each item is handled at least
    once.

    Raises: GraphError if `concurrency` is less than 1, or more than 1 for a function that is not awaited.
    """

    guarantee = "at least once"
    one_value = True  # generator functions are refused

    spread = "anywhere"

    @overload
    def __init__(
        self, name: str, f: Callable[[I_contra], object], *, concurrency: int = 1, timeout: Duration | None = None
    ) -> None: ...
    @overload
    def __init__(
        self,
        name: str,
        f: Callable[[I_contra, C], object],
        *,
        concurrency: int = 1,
        config: type[C],
        timeout: Duration | None = None,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        f: Callable[..., Any],
        *,
        concurrency: int = 1,
        config: type[Config] | None = None,
        timeout: Duration | None = None,
    ) -> None:
        super().__init__(name, timeout=timeout)
        self.awaits = is_async(f)
        self._set_function(f, config)
        self._set_concurrency(concurrency)

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=self._function_reads(), multiplies=False, depends_on_order=False)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Call the function for each item."""
        # Both call the user's function. The first also raises if that returns a coroutine.
        f, unchecked = self._checked_logic, self._logic
        for index, item in enumerate(each_item(self, batch.items, batch.times)):
            try:
                f(item)
                f = unchecked  # one item has passed the check for coroutines, and the others skip it
            except item_failure() as error:
                self.reject(item, error, batch.times[index] if batch.times else None)

    def work(self, item: Any) -> CoroutineType[Any, Any, Any]:
        """Return the coroutine of one item, for the engine to await. An `async def` would cost a second coroutine."""
        coroutine: CoroutineType[Any, Any, Any] = self._logic(item)
        return coroutine
