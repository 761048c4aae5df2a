"""HoldingNode, the base class of nodes that hold items back by event time, and helpers that such nodes share.

Event time is the time written in an item. Sources send watermarks, which promise that no earlier item will follow, and
a node's frontier is the earliest watermark of its inputs. A subclass such as Merge or a join calls `_advance_every` in
its constructor, reads each batch through `_on_time`, which sorts out late items, and defines `_advance_to`, which sends
or forgets what the frontier has passed.

`do_in_turns` spreads long work over several turns; a turn is the short time for which the engine runs one node.
"""

from __future__ import annotations

import math
import warnings
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import repeat
from operator import lt
from typing import Any

from streamweave_lab.errors import GraphError, HoldFullError, NoEventTimeError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Bound
from streamweave_lab.graph.items.stopping import with_times
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.operators.windows.late_rule import LateRule
from streamweave_lab.operators.windows.sizes import Tumbling

WAITING = "items that wait for the frontier"
"""Names what there is too much of, in a HoldFullError."""
PAUSE = (None,) * 64
"""Work in turns yields from this after a large piece, because the engine looks at the clock only every few yields."""


def do_in_turns(node: Node, work: Iterator[object]) -> None:
    """Do `work` over as many turns of `node` as it takes, so that sending a million results does not block the loop.

    `work` is usually a generator that yields after each small piece, such as one item that it has sent. Call this in
    `on_batch`, `advanced`, `finished`, `woken` or `ended`. The node receives nothing else until the work is done:
    items, watermarks, barriers and timers wait, and so does whatever it sends after this call. Without an engine, as in
    `sw.testing.Drive`, all of the work is done at once.
    """
    # The outbox is the node's connection to its run. The argument only names this call in an error message.
    hand_to_engine = getattr(node._outbox_for("do_in_turns"), "do_in_turns", None)
    if hand_to_engine is None:
        deque(work, maxlen=0)  # runs it to its end
    else:
        hand_to_engine(work)


class HoldingNode(Node):
    """A node that goes by event time, and advances only when its frontier passes a multiple of `every` seconds.

    Every source sends a watermark at each of these multiples that matters, whatever the size of its batches. So the
    size of batches does not decide which items are late.
    """

    _reached: float = -math.inf
    """The last multiple of `every` that the frontier has passed. Earlier items are late."""
    _hold: int = 1_000_000
    """The most items that the node may hold, as counted in `holds`."""
    _columns_at_once = 512
    """How many rows it sends in one batch of columns. The engine raises this if no receiver turns them into rows."""

    def _advance_every(self, every: Duration, hold: int) -> None:
        """Advance at the multiples of `every` seconds. Raises: GraphError if `every` or `hold` is out of range."""
        self._advance_by_windows(Tumbling(seconds=seconds_above_zero(self, "every", every)), hold)

    def _advance_by_windows(self, size: Tumbling, hold: int) -> None:
        """Advance at the ends of these back-to-back windows. Raises: GraphError if `hold` is out of range."""
        check_at_least_one(self, "hold", hold)
        self._every = size
        self._late_rule = LateRule(size)
        self._hold = hold
        self.window_granularity = size.grain  # tells the sources where they must send watermarks

    def opened(self) -> None:
        """Start without items."""
        self._reached = -math.inf
        self.holds = 0

    def advanced(self, frontier: float) -> None:
        """Advance if the frontier has passed another multiple of `every`."""
        reached = self._floor(frontier)
        if reached > self._reached:
            self._reached = reached
            self._advance_to(reached)

    def _catch_up(self, frontier: float) -> None:
        """Do what `advanced` does, but also at the same frontier, because a failed run may have left due items."""
        self._reached = max(self._reached, self._floor(frontier))
        self._advance_to(self._reached)

    def frontier_out(self, frontier: float) -> float:
        """Return the watermark for the nodes downstream: the last multiple of `every` that the frontier has passed."""
        return self._floor(frontier)

    def _watermark_before(self, time: float) -> float:
        """Return the watermark before a result of this event time, if the frontier passed through every instant."""
        return self._floor(min(time, self._reached))

    def _advance_to(self, reached: float) -> None:
        """Send or forget what is due, now that nothing earlier than `reached` will be accepted."""
        raise NotImplementedError

    def _floor(self, frontier: float) -> float:
        """Round a frontier down to a multiple of `every`. An infinite one stays as it is."""
        if not math.isfinite(frontier):
            return frontier
        start, _ = self._every.bounds(frontier)
        return start

    def _on_time(self, batch: Batch, watermarks: Sequence[float] = ()) -> Iterator[tuple[Any, float]]:
        """Return the items that `_sort_out_late` accepts, each with its event time, for a loop that can stop."""
        return with_times(self, *self._sort_out_late(batch, watermarks))

    def _sort_out_late(self, batch: Batch, watermarks: Sequence[float]) -> tuple[list[Any], list[float]]:
        """Return the items to accept, and their event times.

        Late items leave by `late`, and those without a usable event time by `error`. `watermarks` has the one before
        each item, if sources do not cut their batches for this node.
        """
        items = batch.items
        times = batch.times
        reached = self._reached
        if times is not None and _are_all_on_time(reached, times) and not any(map(lt, times, watermarks)):
            return items, times
        on_time: list[Any] = []
        their_times: list[float] = []
        late: list[tuple[Any, float]] = []
        for (item, time), watermark in zip(with_times(self, items, times), watermarks or repeat(reached), strict=False):
            if time is None:
                self._reject(item, NoEventTimeError(self.name))
            elif not math.isfinite(time):
                self._reject(item, ValueError(f"an event time must be a finite number of seconds, not {time}"), time)
            elif time >= reached and (time >= watermark or time >= self._floor(watermark)):
                on_time.append(item)
                their_times.append(time)
            else:
                late.append((item, time))
        if late:
            # The run counts these items, and sends them to the port `late`.
            self._outbox_for("late").late([item for item, _ in late], [time for _, time in late])
        return on_time, their_times

    def _reject(self, item: Any, error: BaseException, time: float | None = None) -> None:
        """Send an item to the port `error`. This works even if a user's subclass has a port called `reject`."""
        type(self).reject(self, item, error, time)

    def _check_room(self, what: str) -> None:
        """Raise HoldFullError if the node already holds as much as it may.

        `what` names the held things in the message.
        """
        if self.holds >= self._hold:
            raise HoldFullError(self.name, self._hold, what)


def waiting_limit(node: HoldingNode) -> Bound:
    """Return how much of its `hold` the waiting items of a node use."""
    return Bound(node.holds, node._hold, "item", HoldFullError.FOR_WAITING)


def _are_all_on_time(reached: float, times: list[float]) -> bool:
    """Return whether every time is a finite number, and none is before `reached`. This is the quick, usual case."""
    try:
        # A sum is finite only if every time in it is.
        return math.isfinite(sum(times)) and min(times, default=math.inf) >= reached
    except TypeError:  # a time is None
        return False


def check_at_least_one(node: Node, argument: str, number: int) -> None:
    """Raise GraphError unless `number` is a whole number and at least 1."""
    if not isinstance(number, int) or number < 1:
        raise GraphError(f"{node!r}: {argument} must be a whole number and at least 1, not {number!r}")


def warn_of_no_effect(node: Node, remedy: str, **is_given: bool) -> None:
    """Warn, from a constructor, of options that do nothing. Each keyword says whether the user gave that option.

    It is only a warning, because an error would stop programs whose results are right.
    """
    for option, was_given in is_given.items():
        if was_given:
            warnings.warn(f"{node!r}: {option}= has no effect here; leave it out, or {remedy}", stacklevel=3)
