"""Keep what the Calls of a run have paid for, when the run fails or is cut off."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from streamweave_lab.engine import registry
from streamweave_lab.engine.checkpoints.writer import StoreWriter
from streamweave_lab.engine.core.runners.calls.keeping import KeepingRunner
from streamweave_lab.engine.resuming.replacing.earlier_state import newest_checkpoint
from streamweave_lab.engine.resuming.replacing.succession import UnsavedResults
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

PATIENCE_SECONDS = 10.0
"""How long a failed run waits for the answers that it is paying for anyway."""
_POLL_SECONDS = 0.01


def after_calls_under_way(run: Execution, go_on: Callable[[], None]) -> None:
    """Call `go_on` when the Calls of a failed run have their answers, or the run cannot wait any longer."""
    core = run.core
    deadline = core.clock.now() + PATIENCE_SECONDS

    def check() -> None:
        if run.lifecycle.over:
            return
        busy = [runner for runner in call_runners(run) if runner.slots_used]
        if busy and core.clock.now() < deadline and run.may_wait_for_calls and not (core.paused or core.is_memory_full):
            core.host.call_at(core.clock.now() + _POLL_SECONDS, check)
            return
        for runner in busy:
            name, calls = runner.node.name, how_many(runner.slots_used, "call")
            run.events.add("call.cut_off", f"{name} gives up {calls} under way, which a resume repeats", node=name)
        go_on()

    check()


def leave_unsaved_results(run: Execution) -> None:
    """Leave the results of a run's Calls in memory for its next start, if it ends without saving its state."""
    if (holder := registry.holder_for(run)) is not None and run.core.sources_open:
        holder.results = _unsaved_results(run)
    for runner in call_runners(run):
        runner.forget_results()


def _unsaved_results(run: Execution) -> UnsavedResults | None:
    store = run.checkpoints.store if isinstance(run.checkpoints, StoreWriter) else None
    if run.kept is not None:  # it has failed
        will_go_back = run.kept.code != "item"
    else:
        will_go_back = store is not None and not (run.last_checkpoint and run.last_checkpoint.committed)
    if not will_go_back or run.core.is_memory_full:
        return None
    by_node = {runner.node.name: runner.all_results() for runner in call_runners(run) if runner.may_go_back}
    return UnsavedResults(repr(store), newest_checkpoint(run), by_node)


def call_runners(run: Execution) -> list[KeepingRunner]:
    """Return the runners of a run's Calls."""
    return [runner for runner in run.core.runners if isinstance(runner, KeepingRunner)]
