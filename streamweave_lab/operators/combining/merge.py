"""Merge and Zip: several streams become one, sorted by event time or paired in order of arrival.

Event time is the time written in an item, and a node's frontier is the event time before which it expects no more
items. Merge keeps its rows in a heap. Its base class `SortingNode` tracks the frontier as `_reached`, sorts out late
items in `_rows_on_time`, and calls `_advance_to` when items can leave. Zip keeps a queue for each side, of which at
most one has items. Both report the number of items that they keep in `holds`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any, Generic, Literal, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import HoldFullError
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.facts import Facts, StateFacts
from streamweave_lab.graph.items.stopping import with_times
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.graph.on_columns import AllNeedRows
from streamweave_lab.graph.port import DEFAULT_CAPACITY, In, Out, Outlet, T
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.combining.holding import (
    WAITING,
    check_at_least_one,
    do_in_turns,
    waiting_limit,
)
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows, Row, saved_fields
from streamweave_lab.operators.combining.sorting import SortingNode
from streamweave_lab.operators.combining.timed_queue import TimedQueue

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays, WaitingColumns

L = TypeVar("L", bound=Any, default=Any)
R = TypeVar("R", bound=Any, default=Any)
P = TypeVar("P", default=tuple[L, R])
"""The type that a Zip sends: pairs, or with `flat=True` rows."""

_ITEMS_PER_TURN = 100
"""Items to send at a time, so that the loop can do other work in between."""
_FEW = 2
"""Rows join the columns if a batch of columns is at least so many times as long."""


class Merge(Step[T, T], SortingNode):
    """Sorts by event time: sends the items of all edges that are drawn to it as one ordered stream.

        sw.Merge("sorted", every=5)

    An item is held until the frontier, which is the earliest of all inputs, has passed it. Of items with equal event
    times, the first to arrive leaves first. An input that stays silent holds everything back, unless it is idle or has
    ended.

    The node sends only when the frontier passes a multiple of `every` seconds. An item earlier than the last of these
    is late and leaves by `late`. An item without event time leaves by `error`, and so does one that arrives while
    `hold` items are held.

    Raises: GraphError if `every` or `hold` is out of range.
    """

    late: Out[T]

    def __init__(self, name: str, *, every: Duration = 1.0, hold: int = 1_000_000) -> None:
        super().__init__(name)
        self._advance_every(every, hold)  # checks both, and keeps `hold` as `_hold`

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(),
            sends="items",
            multiplies=False,
            depends_on_order=False,
            sorts=True,
            sorts_columns=True,
            lineage="kept items",
            waits_for="frontier",
            postpones=True,
            sends_held=True,
            state=StateFacts(lambda: self.holds, "item"),
            limits=lambda: [waiting_limit(self)],
        )

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._waiting: list[tuple[float, int, T]] = []
        """A heap of (event time, arrival number, item)."""
        self._number = 0
        """The next arrival number."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Hold the items until the frontier has passed them."""
        waiting, number = self._waiting, self._number
        full_at_number = number + self._hold - self.holds
        for item, time in with_times(self, *self._rows_on_time(batch)):
            if number < full_at_number:
                heappush(waiting, (getattr(time, "plain", time), number, item))
                number += 1
            else:
                self.reject(item, HoldFullError(self.name, self._hold, WAITING), time)
        self.holds += number - self._number
        self._number = number

    def _hold_columns(self, waiting: WaitingColumns, columns: Any, times: Any) -> None:
        if times is None:
            raise AllNeedRows("its items have no event time")
        waiting.add(columns, times, self._number, ())
        self._number += len(columns)
        # A single row that is due together with columns would turn them all into rows.
        if 0 < _FEW * len(self._waiting) <= len(columns) and waiting.adopts(self._waiting):
            self._waiting.clear()

    def _hold_as_rows(self, run: RowsWithArrays) -> None:
        for entry in run.entries():
            heappush(self._waiting, entry)

    def _has_row_before(self, time: float) -> bool:
        return bool(self._waiting) and self._waiting[0][0] < time

    def _advance_to(self, reached: float) -> None:
        """Send the items before the event time `reached`, if there are any."""
        if self._has_row_before(reached) or self._waiting_runs():
            do_in_turns(self, self._sending(reached))

    def _sending(self, reached: float) -> Iterator[None]:
        """Send the items before the event time `reached`. Yield in between, so that other nodes get a turn."""
        yield from self._releasing_columns(reached)
        waiting = self._waiting
        while waiting and waiting[0][0] < reached:
            out: list[T] = []
            times: list[float] = []
            while waiting and waiting[0][0] < reached and len(out) < _ITEMS_PER_TURN:
                time, _, item = heappop(waiting)
                out.append(item)
                times.append(time)
            self.holds -= len(out)
            self.send("out", out, times)
            yield

    def finished(self) -> None:
        """Send the items that are still held."""
        self._advance_to(math.inf)

    def snapshot(self) -> Any:
        """Return the items that are held, and how far the frontier has advanced."""
        waiting = self._waiting[:]
        for run in self._waiting_runs():
            for entry in run.entries():
                heappush(waiting, entry)
        return {"reached": self._reached, "number": self._number, "waiting": waiting}

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        self._reached = state["reached"]
        self._number = state["number"]
        self._waiting = state["waiting"][:]
        self.holds = len(self._waiting)


class Zip(Node, Outlet[P], Generic[L, R, P]):
    """Sends pairs `(left, right)`: the first item of each input, then the second of each, and so on.

        both = sw.Zip("both")
        sw.Replay("letters", "abc") >> both.left
        sw.Replay("numbers", [1, 2, 3]) >> both.right
        both >> sw.Collect("pairs")  # ("a", 1), ("b", 2), ("c", 3)

    Items are paired in the order in which they arrive. So if several edges lead to one side, or event times are out of
    order, the pairs depend on which sender was faster. A pair has the later of the two event times, and none if one of
    the items has none. When both inputs have ended, items without a partner leave by `left_only` or `right_only`, with
    their own event times. An item that waits for a partner holds the frontier back.

    With `flat=True` all three ports send rows with named columns, as those of an `IntervalJoin` do.

    Once `hold` items of one side wait for a partner, further items of that side wait on their edge, and then their
    sender waits. The batch that reaches this limit is still accepted as a whole, and at a checkpoint so are the items
    on the edge. If both sides come from one source and one of them receives nothing, the run may get stuck; it is then
    not ready, and the reason names the edges.

    Raises: GraphError if `hold` is less than 1.
    """

    left: In[L]
    right: In[R]
    out: Out[P]
    choosy = True  # the engine asks `accepts` before each batch, and calls `ended`
    state_version = 2
    left_only: Out[L]
    right_only: Out[R]
    error: Out[Failure[Any]]

    @overload
    def __init__(self, name: str, *, hold: int = DEFAULT_CAPACITY, flat: Literal[False] = False) -> None: ...
    @overload
    def __init__(self: Zip[Any, Any, Row], name: str, *, hold: int = DEFAULT_CAPACITY, flat: Literal[True]) -> None: ...
    def __init__(self, name: str, *, hold: int = DEFAULT_CAPACITY, flat: bool = False) -> None:
        super().__init__(name)
        check_at_least_one(self, "hold", hold)
        self._hold = hold
        self._flat = flat

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(),
            sends="rows" if self._flat else "unknown",
            lineage="kept items",
            times_results=True,
            waits_for="partner",
            by_arrival=True,
            postpones=True,
            state=StateFacts(lambda: self.holds, "item"),
        )

    def opened(self) -> None:
        """Start without items."""
        self._waiting = {"left": TimedQueue(), "right": TimedQueue()}
        self._ended: set[str] = set()
        # With `flat=True`, this turns pairs into rows. It gets the suffix of each side's columns, and no keys.
        self._flat_rows = FlatRows(self, {"left": "", "right": "_right"}, {}) if self._flat else None
        self.holds = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Pair the items with waiting ones of the other side. The rest of them wait."""
        if self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)  # rejects the items that have no fields
        other_port = "right" if port == "left" else "left"
        own_queue = self._waiting[port]
        other_queue = self._waiting[other_port]
        pair_count = min(len(batch), len(other_queue))
        if pair_count:
            partners = other_queue.take(pair_count)
            paired, batch = batch.split(pair_count)
            if port == "left":
                self._send_pairs(paired, partners)
            else:
                self._send_pairs(partners, paired)
        own_queue.add(batch)
        if other_port in self._ended:
            self._send_unpaired(port)
        self.holds = len(own_queue) + len(other_queue)

    def accepts(self, port: str) -> bool:
        """Return whether fewer than `hold` items of this input wait for a partner."""
        return len(self._waiting[port]) < self._hold

    def ended(self, port: str) -> None:
        """Send the items of the other side that wait, because they will not find a partner any more."""
        self._ended.add(port)
        self._send_unpaired("right" if port == "left" else "left")
        self.holds = sum(map(len, self._waiting.values()))

    def _send_pairs(self, left: Batch, right: Batch) -> None:
        pairs = zip(left.items, right.items, strict=True)
        items = self._flat_rows.rows(pairs) if self._flat_rows else list(pairs)
        self.send("out", items, _later_times(left.times, right.times))

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier, or the earliest event time of a waiting item if that is before it."""
        return min(frontier, *(waiting.earliest for waiting in self._waiting.values()))

    def finished(self) -> None:
        """Send the items without a partner."""
        self._send_unpaired("left")
        self._send_unpaired("right")
        if self._flat_rows:
            self._flat_rows.warn_of_silent_input()
        self.holds = 0

    def _send_unpaired(self, port: str) -> None:
        """Send all waiting items of one side by `left_only` or `right_only`."""
        waiting = self._waiting[port]
        batch = waiting.take(len(waiting))
        items = self._flat_rows.alone(port, batch.items) if self._flat_rows else batch.items
        has_all_times = batch.times is not None and None not in batch.times
        self.send(f"{port}_only", items, batch.times if has_all_times else None)

    def snapshot(self) -> Any:
        """Return the items that wait for a partner."""
        return {port: waiting.rows() for port, waiting in self._waiting.items()} | saved_fields(self._flat_rows)

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        self._waiting = {port: TimedQueue(state[port]) for port in ("left", "right")}
        self.holds = sum(map(len, self._waiting.values()))
        if self._flat_rows:
            self._flat_rows.restore(state, ((port, item) for port in self._waiting for item, _ in state[port]))

    def migrate(self, state: Any, version: int) -> Any:
        """Leave out the frontier, which version 1 also saved."""
        return {port: state[port] for port in ("left", "right")}


def _later_times(times: list[float] | None, others: list[float] | None) -> list[float] | None:
    """Return the later event time of each pair; None for the whole batch if any time is missing."""
    if times is None or others is None:
        return None
    try:
        return [other if other > time else time for time, other in zip(times, others, strict=True)]
    except TypeError:  # a time is None
        return None
