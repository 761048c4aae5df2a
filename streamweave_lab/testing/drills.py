"""Cause faults in a run on purpose, to see whether it handles them and whether your alerts report them.

    drill = drills.begin(run, "delay", node="parse", seconds=0.5, lasting=30)
    drill.end()

The graph must have `drills=True`. A drill ends after `lasting` seconds at the latest, and with the run. The run reports
its beginning and end as the events `drill.began` and `drill.ended`.

This module checks the request and times the drill; the `Fault` of each kind does the harm. A fault changes the engine's
state, so it always begins and ends on the run's event loop, whichever thread has asked. A node's "turn" is one call in
which the engine lets it work.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import TracebackType
from typing import Literal, Self, TypeVar, get_args
from weakref import WeakKeyDictionary

from streamweave_lab.engine.core.interfaces import ScheduledCall
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.resuming.replacing.replace_run import on_loop_of
from streamweave_lab.errors import DrillRefusedError, IllegalMoveError
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.testing.faults import FAULTS, Fault

__all__ = ["FAULTS", "KINDS", "Drill", "Fault", "Kind", "begin", "under_way"]

Kind = Literal["delay", "slow sink", "failing item", "crash", "silent source", "blocked loop"]
KINDS: tuple[Kind, ...] = get_args(Kind)

T = TypeVar("T")

_UNDER_WAY: WeakKeyDictionary[LocalRun, list[Drill]] = WeakKeyDictionary()
"""The drills of each run that have not ended."""


class Drill:
    """A fault in a run, until it ends. As a context manager, it ends with the block."""

    def __init__(self, run: LocalRun, kind: Kind, node: str | None, fault: Fault) -> None:
        self.run = run
        self.kind = kind
        self.node = node
        self.over = False
        """Whether the drill has ended."""
        self._fault = fault
        self._title = f"drill {kind!r}" + (f" on {node}" if node else "")
        self._timer: ScheduledCall | None = None
        """Ends the drill when its time is up. None until the drill has begun."""

    def __repr__(self) -> str:
        return f"<Drill {self._title}: {'over' if self.over else 'under way'}>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.end()

    def end(self) -> None:
        """End the fault. Works from any thread, and does nothing the second time."""
        if not self.over:
            _on_loop(self.run, self._end)

    def _begin(self, lasting: float) -> None:
        """Report the drill, set the timer that ends it, and begin the fault. Call this on the run's event loop."""
        core = self.run.core  # the engine; its `host` schedules calls
        text = f"{self._title}: {self._fault.describe()}; at most {lasting:g} s"
        self.run.execution.events.add("drill.began", text, level="warning", node=self.node)
        self._timer = core.host.call_at(core.clock.now() + lasting, self.end)
        self._fault.begin(end_drill=self.end)

    def _end(self) -> None:
        if self.over:
            return
        self.over = True
        if self._timer is not None:
            self._timer.cancel()
        self._fault.end()
        _UNDER_WAY[self.run].remove(self)
        self.run.execution.events.add("drill.ended", f"{self._title} is over", node=self.node)


def begin(
    run: LocalRun,
    kind: Kind,
    node: str | None = None,
    *,
    seconds: Duration = 1.0,
    items: int = 1,
    lasting: Duration = 60.0,
) -> Drill:
    """Begin a drill in `run`. It ends after `lasting` seconds, or earlier if it happens only once.

    - "delay": `node` pauses for `seconds` after each batch.
    - "slow sink": the sink `node` pauses for `seconds` for each item.
    - "failing item": `node` rejects its next `items` items, as if its logic had raised an error.
    - "crash": the next turn of `node` raises an error that is not about an item.
    - "silent source": the source `node` sends nothing.
    - "blocked loop": the event loop is blocked once for `seconds`, in a turn of `node` if you name one.

    Works from any thread. Raises: DrillRefusedError if the graph does not allow drills, an argument is invalid, or the
    node already has a drill or cannot have this one; IllegalMoveError if the run is neither running nor paused.
    """
    seconds = seconds_if_duration("drills.begin", "seconds", seconds)
    lasting = seconds_if_duration("drills.begin", "lasting", lasting)
    return _on_loop(run, lambda: _begin(run, kind, node, seconds, items, lasting))


def under_way(run: LocalRun) -> tuple[Drill, ...]:
    """Return the drills in `run` that have not ended."""
    return tuple(_UNDER_WAY.get(run, ()))


def _begin(run: LocalRun, kind: Kind, node: str | None, seconds: float, items: int, lasting: float) -> Drill:
    _check_request(run, kind, node, seconds, items, lasting)
    runner = run.core.by_name[node] if node is not None else None  # the engine's object that runs the node
    drill = Drill(run, kind, node, FAULTS[kind](run, runner, seconds, items))
    if run not in _UNDER_WAY:
        _UNDER_WAY[run] = []
        run.on_end(partial(_end_all, run))
    _UNDER_WAY[run].append(drill)
    drill._begin(lasting)
    return drill


def _end_all(run: LocalRun) -> None:
    for drill in under_way(run):
        drill.end()


def _check_request(run: LocalRun, kind: Kind, node: str | None, seconds: float, items: int, lasting: float) -> None:
    """Raise an error if this drill cannot begin now."""
    nodes = ", ".join(run.graph.nodes)
    if not run.graph.drills:
        raise DrillRefusedError(
            f"the graph of run {run.name!r} does not allow drills; to allow them, create it with drills=True, "
            f"as in Graph({run.name!r}, …, drills=True)"
        )
    if kind not in KINDS:
        raise DrillRefusedError(f"{kind!r} is not a drill; the drills are {', '.join(KINDS)}")
    if run.lifecycle.state.value not in ("running", "paused"):
        raise IllegalMoveError(run.name, "be drilled", run.lifecycle.state.value)
    if not (seconds > 0 and items > 0 and lasting > 0):
        raise DrillRefusedError(f"drill {kind!r}: seconds, items and lasting must be more than 0")
    if node is None:
        if kind != "blocked loop":
            raise DrillRefusedError(f"drill {kind!r} needs node=, one of {nodes}")
    elif node not in run.core.by_name:
        raise DrillRefusedError(f"run {run.name!r} has no node {node!r}; it has {nodes}")
    elif same_node := [drill for drill in under_way(run) if drill.node == node]:
        raise DrillRefusedError(f"{node} has the drill {same_node[0].kind!r} already; end it first")
    elif run.core.by_name[node].gate is not None:  # single-stepping of a paused run controls the node now
        raise DrillRefusedError(f"the run is taking a step; begin the drill on {node} after it")


def _on_loop(run: LocalRun, action: Callable[[], T]) -> T:
    """Call `action` on the run's event loop, and return its result."""
    # A run that has not started, or has ended (`settled`), may have no loop to do it.
    if run.loop is None or run.settled:
        return action()
    return on_loop_of(run, action).result()
