"""Merge and Zip: several streams become one, sorted by event time or paired in order of arrival."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable, Iterator
from heapq import heappop, heappush
from itertools import accumulate
from typing import Any, Generic, Literal, overload

from typing_extensions import TypeVar

from streamweave_lab.durations import Duration
from streamweave_lab.errors import HoldFullError
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.graph.port import DEFAULT_CAPACITY, In, Out, Outlet, T
from streamweave_lab.operators.combining.holding import WAITING, HoldingNode, check_at_least_one, do_in_turns
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows, Row, saved_fields

L = TypeVar("L", bound=Any, default=Any)
R = TypeVar("R", bound=Any, default=Any)
P = TypeVar("P", default=tuple[L, R])
"""What a Zip sends: pairs, or with `flat=True` rows."""

_PIECE = 100
"""Items to send at a time, so that the loop can do other work in between."""


class Merge(Step[T, T], HoldingNode):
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
        self._advance_every(every, hold)

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._waiting: list[tuple[float, int, T]] = []
        self._number = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Hold the items until the frontier has passed them."""
        waiting, number = self._waiting, self._number
        room = number + self._hold - len(waiting)
        for item, time in self._on_time(batch):
            if number < room:
                heappush(waiting, (time, number, item))
                number += 1
            else:
                self.reject(item, HoldFullError(self.name, self._hold, WAITING), time)
        self._number, self.holds = number, len(waiting)

    def _advance_to(self, reached: float) -> None:
        if self._waiting and self._waiting[0][0] < reached:
            do_in_turns(self, self._sending(reached))

    def _sending(self, reached: float) -> Iterator[None]:
        waiting = self._waiting
        while waiting and waiting[0][0] < reached:
            out: list[T] = []
            times: list[float] = []
            while waiting and waiting[0][0] < reached and len(out) < _PIECE:
                time, _, item = heappop(waiting)
                out.append(item)
                times.append(time)
            self.holds = len(waiting)
            self.send("out", out, times)
            yield

    def finished(self) -> None:
        """Send the items that are still held."""
        self._advance_to(math.inf)

    def snapshot(self) -> Any:
        """Return the items that are held, and how far the frontier has advanced."""
        return {"reached": self._reached, "number": self._number, "waiting": self._waiting[:]}

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        self._reached, self._number = state["reached"], state["number"]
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
    choosy = True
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
        self._hold, self._flat = hold, flat

    def _tail(self) -> Out[P]:
        return self.out

    def opened(self) -> None:
        """Start without items."""
        self._waiting = {"left": TimedQueue(), "right": TimedQueue()}
        self._ended: set[str] = set()
        self._flat_rows = FlatRows(self, {"left": "", "right": "_right"}, {}) if self._flat else None
        self.holds = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Pair the items with waiting ones of the other side. The rest of them wait."""
        if self._flat_rows:
            batch = self._flat_rows.with_fields(port, batch)
        other = "right" if port == "left" else "left"
        mine, theirs = self._waiting[port], self._waiting[other]
        n = min(len(batch), len(theirs))
        if n:
            partners, (first, batch) = theirs.take(n), batch.split(n)
            self._send_pairs(*((first, partners) if port == "left" else (partners, first)))
        mine.add(batch)
        if other in self._ended:
            self._send_unpaired(port)
        self.holds = len(mine) + len(theirs)

    def accepts(self, port: str) -> bool:
        """Return whether fewer than `hold` items of this input wait for a partner."""
        return len(self._waiting[port]) < self._hold

    def ended(self, port: str) -> None:
        """Send the items of the other side that wait, because they will not find a partner any more."""
        self._ended.add(port)
        self._send_unpaired("right" if port == "left" else "left")
        self.holds = sum(map(len, self._waiting.values()))

    def _send_pairs(self, left: Batch, right: Batch) -> None:
        pairs, flat = zip(left.items, right.items, strict=True), self._flat_rows
        self.send("out", flat.rows(pairs) if flat else list(pairs), _later(left.times, right.times))

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier, or the earliest event time of a waiting item if that is before it."""
        return min(frontier, *(waiting.earliest for waiting in self._waiting.values()))

    def finished(self) -> None:
        """Send the items without a partner."""
        self._send_unpaired("left")
        self._send_unpaired("right")
        self.holds = 0

    def _send_unpaired(self, port: str) -> None:
        waiting = self._waiting[port]
        batch = waiting.take(len(waiting))
        items = self._flat_rows.alone(port, batch.items) if self._flat_rows else batch.items
        self.send(f"{port}_only", items, None if None in (batch.times or ()) else batch.times)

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


def _later(times: list[float] | None, others: list[float] | None) -> list[float] | None:
    """Return the later of each two event times; None if one of them is missing."""
    if times is None or others is None:
        return None
    try:
        return [other if other > time else time for time, other in zip(times, others, strict=True)]
    except TypeError:
        return None


class TimedQueue:
    """A first-in, first-out queue of items with event times (seconds, or None), which knows the earliest of them."""

    def __init__(self, rows: Iterable[tuple[Any, float | None]] = ()) -> None:
        self._parts: deque[_Part] = deque()
        # The parts that no later part undercuts. So the first of them has the earliest time of all whole parts.
        self._lowest: deque[_Part] = deque()
        self._length = 0
        items, times = [item for item, _ in rows], [time for _, time in rows]
        self.add(Batch(items, times))  # type: ignore[arg-type] # None may be among the times

    def __len__(self) -> int:
        return self._length

    def add(self, batch: Batch) -> None:
        """Append a batch."""
        if not batch.items:
            return
        part, lowest = _Part(batch), self._lowest
        self._parts.append(part)
        self._length += len(batch)
        while lowest and lowest[-1].low > part.low:
            lowest.pop()
        lowest.append(part)

    def take(self, n: int) -> Batch:
        """Remove and return the first `n` items. They have no times if one of their batches has none."""
        self._length -= n
        items: list[Any] = []
        times: list[float] | None = []
        while n:
            part = self._parts[0]
            batch, start = part.batch, part.taken
            end = part.taken = min(start + n, len(batch))
            n -= end - start
            items += batch.items[start:end]
            if batch.times is None or times is None:
                times = None
            else:
                times += batch.times[start:end]
            if end == len(batch):
                self._parts.popleft()
                if self._lowest[0] is part:
                    self._lowest.popleft()
        return Batch(items, times)

    def rows(self) -> list[tuple[Any, float | None]]:
        """Return all items with their times."""
        rows: list[tuple[Any, float | None]] = []
        for part in self._parts:
            batch = part.batch
            times = [None] * len(batch) if batch.times is None else batch.times
            rows += list(zip(batch.items, times, strict=True))[part.taken :]
        return rows

    @property
    def earliest(self) -> float:
        """The earliest time in the queue; infinity if there is none."""
        if not self._lowest:
            return math.inf
        first = self._lowest[0].earliest()
        return min(first, self._lowest[1].low) if len(self._lowest) > 1 else first


class _Part:
    """A batch in a TimedQueue, of which the first items may have been taken."""

    __slots__ = ("batch", "low", "lows", "taken")

    def __init__(self, batch: Batch) -> None:
        self.batch, self.taken = batch, 0
        self.low = _low(batch.times)
        """The earliest time of the whole batch."""
        self.lows: list[float] | None = None
        """The earliest time of the last item, the last two items, and so on; made when it is first needed."""

    def earliest(self) -> float:
        """Return the earliest time of the items that are left."""
        if not self.taken or self.batch.times is None:
            return self.low
        if self.lows is None:
            known = [math.inf if time is None else time for time in self.batch.times]
            self.lows = list(accumulate(reversed(known), min))
        return self.lows[len(self.lows) - self.taken - 1]


def _low(times: Any) -> float:
    try:
        low: float | None = min(times or (math.inf,))
    except TypeError:
        low = min(time for time in (*times, math.inf) if time is not None)
    return math.inf if low is None else low
