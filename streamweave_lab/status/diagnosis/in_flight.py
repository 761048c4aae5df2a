"""Estimate where a barrier has to wait and for how long, and put that into words for the console and the commands.

A barrier is a marker that travels through the graph behind the items in flight. It carries a checkpoint, a new
configuration, a suspend or a drain (a graceful shutdown), and cannot overtake items. `work_ahead` finds the node that
needs longest for the items before the barrier; the Status has its result. `waiting_in` describes that wait if it is
long.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from streamweave_lab.helpers.showing import duration, how_many
from streamweave_lab.status.document import Status, WorkAhead
from streamweave_lab.status.text.summary import BARRIER_NAMES

NOTABLE_SECONDS = 2.0
"""Barriers usually pass within this time. A longer wait is shown."""


class Workload(NamedTuple):
    """The work of one node before a barrier."""

    node: str
    items: int
    """The items in the node and on the edges to it."""
    seconds_each: float
    """How long it needs for one item."""
    owed: int
    """Items that it will send on its port `out` without further input, such as the results of open windows."""
    receivers: list[tuple[str, str, float]]
    """For each edge from it: the port, the receiver, and how many items leave there for one that the node takes."""
    delay: float = 0.0
    """For how many seconds it will hold the `owed` items back; 0 if it sends them at once."""


def work_ahead(workloads: Iterable[Workload]) -> WorkAhead | None:
    """Return the node that needs longest; None if no node has items. `workloads` are in topological order."""
    coming: dict[str, float] = {}  # by node: the items that the nodes before it will still send
    candidates: list[tuple[float, int, str]] = []  # seconds, items, node
    for workload in workloads:
        items = workload.items + coming.get(workload.node, 0.0)
        for port, receiver, gain in workload.receivers:
            owed = workload.owed if port == "out" else 0
            coming[receiver] = coming.get(receiver, 0.0) + items * gain + owed
        count = round(items)
        if workload.delay:  # the barrier waits for the items that the node holds back, too
            count += workload.owed
        if count:
            candidates.append((items * workload.seconds_each + workload.delay, count, workload.node))
    if not candidates:
        return None
    seconds, count, node = max(candidates)
    return WorkAhead(node=node, items=count, seconds=seconds)


def gain_of(port: str, sent: int, done: int) -> float:
    """Return how many items a port sends for one that its node takes, if it has `sent` so many for `done` items."""
    if done > 0:
        return sent / done
    return 1.0 if port == "out" else 0.0  # without counts, assume that each item leaves by the main port


class Waiting(NamedTuple):
    """A barrier that takes long."""

    ahead: WorkAhead
    sentence: str
    will_drop: bool = False
    """Whether it is a drain that will reach its timeout first, and then drop the remaining items."""


def waiting_in(status: Status) -> Waiting | None:
    """Return where a drain, suspend, checkpoint or new configuration waits, if that takes more than two seconds."""
    drain = status.drain
    if status.state == "draining" and drain is not None and status.to_drain is not None:
        return waiting_drain(status.to_drain, drain.seconds, drain.timeout)
    # This is the barrier under way, if any. It has waited for `seconds`, and `ahead` is the work still before it.
    awaited = status.awaited
    if awaited is None or awaited.ahead is None or awaited.seconds + awaited.ahead.seconds < NOTABLE_SECONDS:
        return None
    if "hanging_item" in status.causes:  # the usual speed then says nothing about the wait
        return Waiting(awaited.ahead, f"{BARRIER_NAMES[awaited.purpose]} waits behind a call that hangs")
    return Waiting(awaited.ahead, _wait_text(BARRIER_NAMES[awaited.purpose], awaited.ahead))


def waiting_drain(ahead: WorkAhead, seconds: float, timeout: float | None) -> Waiting | None:
    """Return where a drain waits that has run for `seconds`, if it takes long or will run out of time."""
    text = _wait_text("the drain", ahead)
    if timeout is not None:
        seconds_left = max(0.0, timeout - seconds)
        if ahead.seconds > seconds_left:
            text += f"; its time is up in {duration(seconds_left)}, and the rest will be dropped"
            return Waiting(ahead, text, will_drop=True)
    return Waiting(ahead, text) if seconds + ahead.seconds >= NOTABLE_SECONDS else None


def _wait_text(barrier_name: str, ahead: WorkAhead) -> str:
    items = how_many(ahead.items, "item")
    if ahead.seconds < 0.05:  # its earlier calls were quick, so they say nothing about this wait
        return f"{barrier_name} waits at {ahead.node}, behind {items}"
    return f"{barrier_name} waits at {ahead.node}, which needs about {duration(ahead.seconds)} for {items}"
