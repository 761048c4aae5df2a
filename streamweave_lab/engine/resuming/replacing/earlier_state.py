"""Tell what it means for a failed run to go back to the newest state from before its failure.

That state is the run's last checkpoint, the one from which it has resumed, or without either its beginning.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.failures.stopped_state import has_processed_items
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.execution_parts import Kept
from streamweave_lab.engine.resuming.replacing.succession import EarlierState
from streamweave_lab.helpers.showing import how_many, some_of

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution


def earlier_state(run: Execution) -> EarlierState:
    """Return that state, with what a resume from it would repeat, lose and double."""
    since = read_since(run)
    repeated = [f"{how_many(items, 'item')} of {name}" for name, items in since.items()]
    harms = [
        f"{name} cannot send its last {how_many(since[name], 'item')} again"
        for runner in run.core.sources
        if (name := runner.node.name) in since and not runner.source._goes_back()
    ]
    if run.checkpoints is None:  # with a store, each sink's `guarantee` says what going back does
        harms += [f"{name} would get items a second time" for name in _sinks_that_cannot_go_back(run)]
    # It keeps the present configuration, so that the values of sliders last. The beginning has no snapshots.
    cut = replace(run.taken_over.cut, config=run.config) if run.taken_over and run.taken_over.cut else None
    cut = cut or Cut(run.name, 0, "start", {}, run.config)
    return EarlierState(cut, f"repeats {some_of(repeated) or 'no item of a source'}", " and ".join(harms))


def read_since(run: Execution) -> dict[str, int]:
    """Return how many items each source has brought in since that state. Those without any are left out."""
    if run.checkpoints is not None and run.checkpoints.last_id:
        before = run.checkpoints.positions
    else:
        resumed = {} if run.resume_from is None else run.resume_from.kept
        before = {name: snapshot.position or 0 for name, snapshot in resumed.items()}
    since = {each.node.name: each.source.position - before.get(each.node.name, 0) for each in run.core.sources}
    return {name: items for name, items in since.items() if items > 0}


def newest_checkpoint(run: Execution) -> int | None:
    """Return the id of that state if it is in a store."""
    resumed = None if run.resume_from is None else run.resume_from.id
    return None if run.checkpoints is None else run.checkpoints.last_id or resumed


def going_back(run: Execution, why: str) -> Kept:
    """Say what a resume does, now that the state at the failure is not kept for the reason `why`."""
    cannot = f"a resume cannot continue where the run has failed, because {why}"
    earlier = earlier_state(run)
    if run.checkpoints is not None:
        if not (newest := newest_checkpoint(run)):
            return Kept("nothing", f"{cannot}; no checkpoint was saved")
        effect = f"but {earlier.harm}" if earlier.harm else f"and {earlier.repeats}"
        return Kept("earlier", f"{cannot}; resume=True goes back to checkpoint {newest}, {effect}")
    if not earlier.cut.snapshots:
        return Kept("nothing", f"{cannot}; the next start begins anew")
    if earlier.harm:
        return Kept("nothing", f"{cannot}; {earlier.refusal}")
    return Kept("earlier", f"{cannot}; resume=True goes back to where this run began, and {earlier.repeats}")


def _has_resumed(run: Execution) -> bool:
    return run.resume_from is not None and bool(run.resume_from.kept)


def _sinks_that_cannot_go_back(run: Execution) -> list[str]:
    """Return the sinks on which items have had an effect that a run without a store cannot take back."""
    names = []
    for index in sorted(run.core.sinks):
        runner = run.core.runners[index]
        # A sink removes its later rows only if it resumes.
        removes = _has_resumed(run) and isinstance(runner, DestinationRunner) and runner.node._removes_rows()
        if has_processed_items(runner) and not (removes or runner.facts.keeps or runner.facts.replaces_by):
            names.append(runner.node.name)
    return names
