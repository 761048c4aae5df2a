"""Enrich: combines each item with the row that a slowly changing table has for its key.

Items arrive on the port `in`, and rows on `table`. The node keeps the current row of each key. Each of its two modes
has a module that says when a row becomes current: `enriching/by_event_time.py` and `enriching/by_arrival.py`.

`HoldingNode` tracks the frontier as `_reached` and calls `_advance_to`, `BufferingJoin` provides the matching of keys
(`_join_keys`) and the rows of `flat=True`, and `ExpiringNode` the table of keys and `expire_after`. To "touch" a key is
to note that it was used, for that option and for the next checkpoint.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from heapq import heappush
from operator import itemgetter
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Generic

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError, UnmatchedError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import TakesChanges
from streamweave_lab.graph.changes.row_change import RowChange, newest_row
from streamweave_lab.graph.checks.user_functions import check_function
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.graph.port import I_contra, In, O_co, Out
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.operators.changes.indexed_rows import IndexedRows, dealt_rows
from streamweave_lab.operators.changes.placing import key_of_changes
from streamweave_lab.operators.combining.enriching import by_arrival, by_event_time
from streamweave_lab.operators.combining.holding import (
    HoldingNode,
    do_in_turns,
    waiting_limit,
    warn_of_no_effect,
)
from streamweave_lab.operators.combining.matching.answered import Answered
from streamweave_lab.operators.combining.matching.buffering import BufferingJoin, HeldItem
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows, fields_of_all, saved_fields
from streamweave_lab.operators.combining.matching.keys import rekeyed
from streamweave_lab.operators.contents.facts import Held, Item
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.function_base import check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpireBy, ExpiringNode, keyed_state
from streamweave_lab.operators.keyed.table import StateTable

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.on_columns.held import HeldColumns

R_contra = TypeVar("R_contra", contravariant=True, bound=Any, default=Any)
K = TypeVar("K", bound=Any, default=Any)


class Enrich(
    Step[I_contra, O_co], BufferingJoin, ExpiringNode, HoldingNode, TakesChanges, Generic[I_contra, R_contra, O_co]
):
    """Sends `how(item, row)` for every item, where `row` is the last row of its key from the port `table`.

        sw.Enrich("priced", lambda sale, rate: sale.amount * rate.value, on="currency")

    If items and rows have their keys in different places, give `key` and `table_key` instead of `on`.

    Draw the items to the node itself, and the rows to its port `table`. Results have the event times of their items.
    Behind a `sw.Table`, that port also forgets deleted rows. Results that were sent stay as they are; see `Join`.

    With `flat=True` in the place of `how` it sends dicts with the fields of the item and of its row, as an
    `IntervalJoin` does. An item without a row then has None in the table's columns, unless you give `otherwise`.

    By default the last row goes by event time: it is the latest one that is not after the item, and with `within` not
    more than that many seconds before it. To find it, an item waits until the frontier of both inputs has passed it. So
    results are in the order of event time, and the same whichever input is faster. A table that has ended or is idle
    holds nothing back. Both inputs need event times; for a table without them, use a `Lookup`.

    With `as_of=False` it is simply the row that arrived last. Then items wait for nothing, and the results depend on
    which input is faster. Keys match as in an `IntervalJoin`, so an item whose key is missing has no row.

    If there is no row for an item, `otherwise(item)` is sent. Without that function the item leaves by `error`, with an
    UnmatchedError. The last row of every key is kept, with `within` only while it can match. `expire_after` forgets a
    row that was neither replaced nor used for that many seconds of the run's clock, or with `expire_by="event_time"`
    of event time.

    By event time, the node advances only when the frontier passes a multiple of `every` seconds, and an item earlier
    than the last of these is late and leaves by `late`. A late row is still used for the items that wait and for later
    ones. It counts as partly late if an item that was sent should have had it. If its key has a newer row, or if it is
    more than `within` late, it leaves by `late` instead. An item or row leaves by `error` if a function raises on it,
    or if it arrives while `hold` of them wait.

    The run warns about partly late rows. They are common if the table is sorted by key. Sort the table by time instead,
    or give its source the `lag` that `run.lateness()` recommends.

    Raises: GraphError if `within`, `every` or `hold` is out of range, or `within` is given with `as_of=False`.
    """

    table: In[R_contra]
    late: Out[I_contra | R_contra]

    _missed = 0
    """How many items have found no row in this run."""
    _filled_in = 0
    """Those of them that have a result all the same."""

    def __init__(
        self,
        name: str,
        how: Callable[[I_contra, R_contra], O_co] | None = None,
        *,
        key: Callable[[I_contra], K] | Names | None = None,
        table_key: Callable[[R_contra], K] | Names | None = None,
        on: Callable[[Any], K] | Names | None = None,
        otherwise: Callable[[I_contra], O_co] | None = None,
        as_of: bool = True,
        within: Duration | None = None,
        every: Duration = 1.0,
        hold: int = 1_000_000,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        flat: bool = False,
    ) -> None:
        super().__init__(name)
        if flat and how is not None:
            raise GraphError(f"{self!r}: flat=True makes the rows itself; leave out either that or the function")
        if how is None and not flat:
            raise GraphError(f"{self!r}: how= needs a function of an item and its row, not None; or give flat=True")
        check_function(self, "how", how)
        check_function(self, "otherwise", otherwise)
        arguments = {"in": self._key_argument("key", key, on), "table": self._key_argument("table_key", table_key, on)}
        self._key = arguments["in"].read
        self._table_key = arguments["table"].read
        if within is not None:
            within = seconds_above_zero(self, "within", within)
            if not as_of:
                raise GraphError(
                    f"{self!r}: within= needs event times, and as_of=False ignores them; leave one of the two out"
                )
        self._advance_every(every, hold)  # sets `_every`, and `_hold`, the most that may wait; `holds` counts them
        if not as_of:
            self.window_granularity = None  # it needs no watermarks at exact times
            # Warn of each of the two options that differs from its default.
            warn_of_no_effect(
                self, "let items wait with as_of=True", every=self._every.seconds != 1, hold=hold != HoldingNode._hold
            )
        self._set_inputs(arguments, suffixes={"in": "", "table": "_right"}, flat=flat)
        self._how = how
        self._otherwise = otherwise
        self._as_of = as_of
        self._set_key_expiry(expire_after, expire_by)
        self._within = math.inf if within is None else within

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(
                Read(self._key, Use.KEY, "in"),
                Read(self._table_key, Use.KEY, "table"),
                Read(self._how),
                Read(self._otherwise, port="in"),
            ),
            sends="rows" if self._flat else "unknown",
            matches_keys=True,
            lineage="kept items",
            by_arrival=not self._as_of,
            order_remedy="set as_of=True",
            sorts=self._as_of,
            equal_times_matter=("table",),
            waits_for="frontier",
            sends_held=True,
            state=keyed_state(self, gathers=False, within=2 * self._within)
            if self._within < math.inf
            else keyed_state(self),
            limits=lambda: [waiting_limit(self)] if self._as_of else [],
            tally=lambda _, sent: (sent - self._filled_in + self._missed, sent - self._filled_in),
            expires_by_event_time=self._expires_by_event_time,
        )

    def _for_changes(self) -> Node:
        if "in" in self._incoming_changes:
            raise GraphError(
                f"{self!r} takes changes only on its port table; to join two changing tables, use sw.Join, or draw "
                f'sw.ChangeLog("log") before {self.name}'
            )
        if self._idle_key_seconds is not None:
            raise GraphError(f"{self!r} gets changes, which say when a row is deleted; leave out expire_after=")
        return self

    def opened(self) -> None:
        """Start without rows."""
        super().opened()
        self._current: dict[Any, tuple[float, Any]] = self._keep_by_key({})
        """For each key: the event time of its current row (minus infinity with `as_of=False`), and the row.

        Changes go through `_key_table`, which wraps this dict and notes them for checkpoints.
        """
        self._changing_rows = IndexedRows("table")
        """Behind a Table: all its rows, each with its event time."""
        self._waiting_until: dict[Any, float] = {}
        """For each of those rows that has changes in `_rows`: the time of the last one."""
        self._answered = Answered()
        """The latest event time for which each key was looked up, to notice rows that come too late.

        `until(key)` reads it: minus infinity if never. With `as_of=False`, only keys without a row are noted.
        """
        self._forgotten_at = -math.inf
        """With `within`: the event time at which the node last looked for rows that cannot match."""
        self._has_warned_of_table = False
        self._combine: Any = self._flat_rows.row if self._flat_rows else self._how
        """Makes the result of an item and its row. `_flat_rows` is None unless `flat=True`."""

    def _forget_rows(self) -> None:
        self._items: list[by_event_time.WaitingEntry] = []
        """A heap of the items that wait for the frontier."""
        self._rows: list[by_event_time.WaitingEntry] = []
        """A heap of the rows that wait for the frontier."""

    def _fields_needed(self) -> frozenset[str] | str:
        if not self._as_of:
            return "it has as_of=False"
        if self._idle_key_seconds is not None:
            return "it has expire_after="
        return "its table changes" if self._incoming_changes else super()._fields_needed()

    def _new_held_columns(self, flat: FlatRows) -> HeldColumns[Any]:
        from streamweave_lab.operators.combining.on_columns.as_of import AsOfColumns  # it imports NumPy

        return AsOfColumns(self, flat)

    def _entries(self) -> Iterator[HeldItem]:
        yield from (HeldItem("in", *each) for each in self._items)
        yield from (HeldItem("table", *each) for each in self._rows)

    def _keep_entries(self, entries: list[HeldItem]) -> None:
        for port, time, number, key, item, _ in entries:
            heappush(self._rows if port == "table" else self._items, (time, number, key, item))

    def _take_rows(self, port: str, batch: Batch) -> None:
        """Keep rows and items until the frontier has passed them, or with `as_of=False` use them at once."""
        if port in self._incoming_changes:
            batch = self._with_one_key_each(batch)
        elif self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)  # rejects the items that have no fields
        if self._as_of:
            if port == "table":
                by_event_time.hold_back(self, port, self._rows, by_event_time.use_late_rows(self, batch))
            else:
                by_event_time.hold_back(self, port, self._items, batch)
        elif port == "table":
            by_arrival.use_rows(self, batch)
        else:
            by_arrival.send_items(self, batch)

    def _with_one_key_each(self, batch: Batch) -> Batch:
        """Return changes as deletions and inserts. A new row that cannot be used is rejected, and its old one goes."""
        halves: list[RowChange[Any]] = []
        times: list[Any] = []
        for change, time in with_times(self, batch.items, batch.times):
            by_key = {}
            with suppress(Exception):  # then it has failed for the same row before, which was not kept
                if change.before is not None:
                    by_key[self._join_keys.of("table", change.before)] = RowChange(change.before, None, change.key)
            try:
                if change.after is not None:
                    if self._flat_rows:
                        self._flat_rows.learn("table", change.after)
                    by_key[self._join_keys.of("table", change.after)] = RowChange(None, change.after, change.key)
            except item_failure() as error:
                self.reject(change, error, time)
                if stopper_of(self).has_stopped:  # the run that continues gets the whole change again
                    break
            halves += by_key.values()
            times += [self._in_order(change.key, time) if by_key else time] * len(by_key)
        return Batch(halves, batch.times and times)

    def _in_order(self, row_key: Any, time: float | None) -> float | None:
        """Return the time at which a change applies. It builds on its row's earlier ones, so it cannot pass them."""
        if time is None or not self._as_of:
            return time
        if row_key in self._waiting_until:
            time = float(max(time, self._waiting_until[row_key]))
        self._waiting_until[row_key] = time
        return time

    def _key_of_row(self, row: Any) -> Any:
        return self._join_keys.of("table", newest_row(row) if self._incoming_changes else row)

    def _advance_to(self, reached: float) -> None:
        """Process the items and rows that wait before the event time `reached`, if there are any."""
        super()._advance_to(reached)
        if reached - self._forgotten_at > self._within:  # so each row is looked at about twice
            self._forgotten_at = reached
            do_in_turns(self, by_event_time.forgetting_old_rows(self))

    def _advance_rows(self, reached: float) -> None:
        if any(waiting and waiting[0][0] < reached for waiting in (self._items, self._rows)):
            do_in_turns(self, by_event_time.sending(self, reached))

    def frontier_out(self, frontier: float) -> float:
        """Return the last multiple of `every` that the frontier has passed; with `as_of=False` the frontier itself."""
        return super().frontier_out(frontier) if self._as_of else frontier

    def advanced(self, frontier: float) -> None:
        """Send the results of the items that the frontier has passed."""
        if self._as_of:
            self._catch_up(frontier)
        self._expire_keys(frontier)

    def _describe_stored(self, stored: Any) -> Held:
        """Describe the row of a key, for users who inspect the state."""
        _, row = stored
        return Held(Item("table", row))

    def _waits_without_key(self) -> int:
        """Return how many items and rows wait in the heaps, for users who inspect the state."""
        return self.holds

    def _keep_row(self, key: Any, timed_row: tuple[float, Any], used_at: float | None) -> None:
        if self._incoming_changes:
            time, change = timed_row
            if self._waiting_until.get(change.key, math.inf) <= time:
                del self._waiting_until[change.key]
            entry = None if change.after is None else (key, (time, change.after))
            self._changing_rows.replace_and_show(change.key, entry, self._key_table)
            return
        if self._idle_key_seconds:
            self._use_key(key, used_at)
        self._key_table.set(key, timed_row)

    def _row_finder(self) -> Callable[[Any], tuple[float, Any] | None]:
        """Return the function that looks up the row of a key. A row that is found counts as used."""
        current, expiry = self._current, self._key_expiry
        if expiry is None and self._key_table.touched is None:  # neither expiry nor checkpoints track the used keys
            return current.get

        def find(key: Any) -> tuple[float, Any] | None:
            if (timed_row := current.get(key)) is not None:
                self._key_table.touch((key,))  # `how` may change the row in place
                if expiry:
                    expiry.touch(key)
            return timed_row

        return find

    def _combined(self, item: Any, timed_row: tuple[float, Any] | None) -> Any:
        """Return the result for an item. `timed_row` is `(event time, row)`, or None if the item has no row.

        Raises: UnmatchedError if it has none, without `otherwise` or `flat=True`.
        """
        if timed_row is None:
            return self._without_row(item)
        result = self._combine(item, timed_row[1])
        if type(result) is CoroutineType:
            check_value(self, "how", result)  # raises NotAwaitedError
        return result

    def _without_row(self, item: Any) -> Any:
        self._missed += 1
        if self._otherwise is not None:
            result: Any = self._otherwise(item)
        elif self._flat_rows:
            result = self._flat_rows.row(item, None)
        else:
            hint = "" if self._as_of else f"its row may still come; {by_arrival.USE_LOOKUP}"
            raise UnmatchedError(self.name, self._key(item), self._join_keys.mismatch or hint)  # why keys cannot match
        if type(result) is CoroutineType:
            check_value(self, "otherwise", result)
        self._filled_in += 1
        return result

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"key": self._key, "table_key": self._table_key}

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item; None if a row of a changing table may get another."""
        if port in self._incoming_changes:
            return key_of_changes(self._incoming_changes[port], self._table_key)
        return self._table_key if port == "table" else self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return the last row of every key, the waiting items and rows, and how far the frontier has advanced."""
        self._copy_to_rows()
        waiting = {"items": self._items, "rows": self._rows, "number": self._number}
        return {
            "reached": self._reached,
            "current": self._table_with_ages(),  # with `expire_after`, also how long each key was unused
            **waiting,
            **saved_fields(self._flat_rows),
            **({"changing": self._changing_rows.snapshot()} if self._incoming_changes else {}),
        }

    def _state_tables(self) -> Sequence[StateTable]:
        return (*super()._state_tables(), *(self._changing_rows.tables if self._incoming_changes else []))

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute snapshots by key among the shards (copies of the graph) on which the node runs next."""
        current = super()._dealt([state["current"] for state in states], deal)
        items = deal.heaps([state["items"] for state in states], key_of=itemgetter(2))
        rows = deal.heaps([state["rows"] for state in states], key_of=itemgetter(2))
        changing = dealt_rows((state["changing"] for state in states if "changing" in state), deal)
        common = {"reached": min(state["reached"] for state in states), **fields_of_all(states)}
        return {
            shard: {
                **common,
                **({"changing": changing[shard]} if self._incoming_changes else {}),
                "current": current[shard],
                "items": items[shard],
                "rows": rows[shard],
                "number": max(len(items[shard]), len(rows[shard])) + 1,  # `heaps` has renumbered them from 1
            }
            for shard in deal.shards
        }

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        self._begin_with_rows()
        self._reached = state["reached"]
        self._number = state["number"]
        # Earlier versions saved keys as they came. If two of them now count as one, the newer row stays.
        restored_key = self._join_keys.restored
        newer_row = partial(max, key=itemgetter(0))
        current = rekeyed(state["current"], convert=partial(restored_key, "table"), merge=newer_row)
        self._current = self._keep_by_key(self._load_key_ages(current))
        self._items = [(time, number, restored_key("in", key), item) for time, number, key, item in state["items"]]
        self._rows = [(time, number, restored_key("table", key), row) for time, number, key, row in state["rows"]]
        self._changing_rows = IndexedRows("table", state.get("changing"))
        if self._incoming_changes:
            self._waiting_until = {change.key: time for time, _, _, change in sorted(self._rows)}
        self._answered = Answered(self._reached)
        self.holds = len(self._items) + len(self._rows)
        if self._flat_rows:
            self._flat_rows.restore(state, self._kept())

    def _kept(self) -> Iterator[tuple[str, Any]]:
        """Yield `(port, item or row)` for everything that the node has."""
        yield from (("in", entry[-1]) for entry in self._items)
        yield from (("table", entry[-1]) for entry in (*self._current.values(), *self._rows))
