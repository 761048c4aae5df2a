"""Estimate where a barrier has to wait and for how long, and say so."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple, Protocol

from streamweave_lab.showing import duration, how_many
from streamweave_lab.status.document import BARRIER_NAMES, AwaitedStatus, DrainStatus, WorkAhead

NOTABLE_SECONDS = 2.0
"""Barriers usually pass within this time. A longer wait is shown."""


class Workload(NamedTuple):
    """The work of one node before a barrier."""

    node: str
    items: int
    """In it and on the edges to it."""
    seconds_each: float
    owed: int
    """Items that it will send without taking any."""
    receivers: list[tuple[str, str, float]]
    """For each edge from it: the port, the receiver, and how many items leave there for one that the node takes."""
    delay: float = 0.0
    """Seconds for which it keeps the items that it owes."""


def work_ahead(workloads: Iterable[Workload]) -> WorkAhead | None:
    """Return the node that needs longest; None if no node has items. `workloads` are in topological order."""
    coming: dict[str, float] = {}
    worst: tuple[float, int, str] | None = None
    for each in workloads:
        items = each.items + coming.get(each.node, 0.0)
        for port, receiver, gain in each.receivers:
            coming[receiver] = coming.get(receiver, 0.0) + items * gain + (each.owed if port == "out" else 0)
        found = items * each.seconds_each + each.delay, round(items) + (each.owed if each.delay else 0), each.node
        if found[1] and (worst is None or found > worst):
            worst = found
    return worst and WorkAhead(node=worst[2], items=worst[1], seconds=worst[0])


def gain_of(port: str, sent: int, done: int) -> float:
    """Return how many items a port sends for one that its node takes, from the counts so far."""
    return sent / done if done > 0 else float(port == "out")


class _Barriers(Protocol):
    """The part of a Status that is about barriers."""

    @property
    def state(self) -> str: ...
    @property
    def causes(self) -> tuple[str, ...]: ...
    @property
    def drain(self) -> DrainStatus | None: ...
    @property
    def awaited(self) -> AwaitedStatus | None: ...
    @property
    def to_drain(self) -> WorkAhead | None: ...


class Waiting(NamedTuple):
    """A barrier that takes long."""

    ahead: WorkAhead
    sentence: str
    will_drop: bool = False
    """Whether it is that of a drain whose time will be up first."""


def waiting_in(status: _Barriers) -> Waiting | None:
    """Return where a drain, suspend, checkpoint or new configuration waits, if that takes more than two seconds."""
    drain, awaited = status.drain, status.awaited
    if status.state == "draining" and drain is not None and status.to_drain is not None:
        return waiting_drain(status.to_drain, drain.seconds, drain.timeout)
    if awaited is None or awaited.ahead is None or awaited.seconds + awaited.ahead.seconds < NOTABLE_SECONDS:
        return None
    if "hanging_item" in status.causes:  # the usual speed then says nothing about the wait
        return Waiting(awaited.ahead, f"{BARRIER_NAMES[awaited.purpose]} waits behind a call that hangs")
    return Waiting(awaited.ahead, _waits(BARRIER_NAMES[awaited.purpose], awaited.ahead))


def waiting_drain(ahead: WorkAhead, seconds: float, timeout: float | None) -> Waiting | None:
    """Return where a drain waits that has run for `seconds`, if it takes long or will run out of time."""
    said = _waits("the drain", ahead)
    if timeout is not None and ahead.seconds > (left := max(0.0, timeout - seconds)):
        return Waiting(ahead, f"{said}; its time is up in {duration(left)}, and the rest will be dropped", True)
    return Waiting(ahead, said) if seconds + ahead.seconds >= NOTABLE_SECONDS else None


def _waits(what: str, ahead: WorkAhead) -> str:
    return (
        f"{what} waits at {ahead.node}, which needs about {duration(ahead.seconds)} for {how_many(ahead.items, 'item')}"
    )
