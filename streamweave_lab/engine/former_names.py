"""Keep old programs working that use attributes which a run had in the first release.

`LocalRun.__getattr__` asks here for every name that it lacks. Most of them are now attributes of the run's Execution.
The three tables are closed: a new attribute of Execution does not become one of the run.

A *barrier* is a marker that passes through all nodes, for a checkpoint, a new configuration or the end. Its *epoch* is
its number.
"""

from __future__ import annotations

from collections.abc import Callable
from operator import attrgetter
from types import SimpleNamespace
from typing import Any

from streamweave_lab.engine.core.interfaces import ItemsRefused
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import Purpose, State
from streamweave_lab.graph.batch import Barrier, Failure

_UNCHANGED = frozenset(
    {
        "begin",
        "changing",
        "draining",
        "end",
        "ended_at",
        "ended_now",
        "error_shown",
        "failed",
        "host",
        "last_checkpoint",
        "over",
        "pausing",
        "resume_from",
        "secrets",
        "started_at",
        "started_now",
        "waits_for",
    }
)
"""Names that the Execution has too."""

_MOVED = {
    "all_ended": "finish",
    "awaited": "pending_barrier",
    "becoming": "events.changing_state",
    "config_epoch": "reloads.epoch",
    "config_version": "reloads.version",
    "confirmed": "core.barrier_passed",
    "drain_asked": "core.end_sources",
    "end_kept": "finish",
    "ending_for": "barrier_pending_for",
    "last_reload_at": "reloads.last_at",
    "last_reload_successful": "reloads.last_successful",
    "node_ended": "core.node_ended",
    "pulse": "monitor",
    "replaced_by": "events.replaced_by",
    "tell_end": "add_end_event",
    "told": "events.add",
}
"""By former name: the path from the Execution to the same thing."""


def _ending(run: Execution) -> tuple[Purpose, float] | None:
    """Return the purpose of the barrier that the run waits for, and since when it waits; None if there is none."""
    barrier = run.pending_barrier
    return None if barrier is None else (barrier.purpose, barrier.since)


def _force_end(run: Execution) -> Callable[[], dict[str, int]]:
    """Return the former method that stops the run at once, and returns the counts of dropped items."""

    def force_end() -> dict[str, int]:
        run.end(State.STOPPED, lambda: None)
        return run.dropped

    return force_end


def _let_pass(run: Execution) -> Callable[[Callable[[int], Barrier]], Any]:
    """Return the former method that sends a barrier, and returns its epoch once it has passed all nodes, or None.

    That method's argument is a function that makes the barrier for an epoch.
    """

    async def let_pass(barrier: Callable[[int], Barrier]) -> int | None:
        wanted = barrier(run.core.epoch + 1)
        met = await run.send_barrier(config=wanted.config, snapshot=wanted.snapshot)
        return None if met is None else met.epoch

    return let_pass


def _refused(run: Execution, *, dropped: bool) -> Callable[[Failure[Any]], None]:
    """Return the former method that reports an item on which a node has failed."""
    return lambda failure: run.events.refused(ItemsRefused(failure, dropped))


_ADAPTED: dict[str, Callable[[Execution], Any]] = {
    "ending": _ending,
    "epochs": lambda run: SimpleNamespace(current=run.core.epoch, missing=frozenset(run.core.missing)),
    "force_end": _force_end,
    "let_pass": _let_pass,
    "refused": lambda run: _refused(run, dropped=False),
    "reloads": lambda run: run.reloads.counts(),
    "skipped": lambda run: _refused(run, dropped=True),
    "suspending": lambda run: run.requested_end if run.is_suspend_requested else None,
}
"""By former name: a function that builds the former value or method, because nothing of that shape is left."""


def former_attribute(run: Execution, name: str) -> Any:
    """Return the attribute that was once called `name`. Raises: AttributeError if there was none."""
    if name in _UNCHANGED:
        return getattr(run, name)
    if name in _MOVED:
        return attrgetter(_MOVED[name])(run)
    if name in _ADAPTED:
        return _ADAPTED[name](run)
    raise AttributeError(f"a run has no {name!r}")
