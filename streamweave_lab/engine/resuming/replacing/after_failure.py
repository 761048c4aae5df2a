"""Keep the work of a run that fails, so that `start(resume=True)` continues at the failed item.

The node has stopped at that item (`graph/items/stopping.py`), and no node gets another turn. Before the run ends, its
sinks write the rows that they have, and the state of all nodes is taken with the items that wait for them. That is a
checkpoint like any other. It goes into the store, or without one into memory.

The nodes are not told of this checkpoint, just as if the process had died right after writing it. So a resume can still
go back to the one before, which it does if this one cannot be made. The event run.kept says which will happen.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, cast
from weakref import ref

from streamweave_lab.engine import registry
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.failures.first_items import FIRST_ITEMS
from streamweave_lab.engine.core.failures.stopped_state import has_processed_items, settle, snapshots_with_inputs
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.marks.code_marks import code_at_the_start
from streamweave_lab.engine.core.snapshots.unread import FAILED, results_in, waiting_items
from streamweave_lab.engine.execution_parts import Kept
from streamweave_lab.engine.resuming.edits.waiting_items import correction_before_failure
from streamweave_lab.engine.resuming.replacing.earlier_state import earlier_state, going_back, read_since
from streamweave_lab.engine.resuming.replacing.succession import EarlierState, Left
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import has_own_code
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.helpers.showing import how_many, some_of
from streamweave_lab.operators.deep_copies.originals import MAKE_A_NEW_ITEM, is_mutable

if TYPE_CHECKING:
    from streamweave_lab.engine.checkpoints.scheduler import CheckpointScheduler
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.engine.execution import Execution

_PATIENCE_SECONDS = 5.0
"""How long a failed run waits for its sinks and its store."""
_POLL_SECONDS = 0.002


class _NotKeptError(Exception):
    """The state at the failed item cannot be kept. The text says why, as a clause."""


def keep_work(run: Execution, end: Callable[[Kept], None]) -> None:
    """Keep what can be kept of a run that has just failed, and then call `end`. That is at once unless it must wait."""
    if run.checkpointer is not None and run.core.is_whole:
        run.checkpointer.run_soon(_keep_and_end(run, end), "state at the failure")
    else:
        with suppress(StopIteration):
            _keep_and_end(run, end).send(None)  # nothing in it has to wait


async def _keep_and_end(run: Execution, end: Callable[[Kept], None]) -> None:
    cut, kept = None, Kept("nothing", "the run has ended before it could keep its state")
    try:
        cut, place = await _keep(run)
        message = f"kept {place}: {_contents(cut)}; resume=True continues at the item that failed{_hint(run, cut)}"
        kept = Kept("item", message, cut.snapshots)
    except _NotKeptError as refusal:
        kept = going_back(run, str(refusal))
    finally:
        _leave_for_next_run(run, cut)
        end(kept)


async def _keep(run: Execution) -> tuple[Cut, str]:
    """Keep the state at the failed item. Return it, and its place in words. Raises: _NotKeptError."""
    _check_whole(run.core)
    for runner in run.core.sources:
        if run.checkpoints is None and runner.source._why_no_hand_over():
            raise _NotKeptError(f"{runner.node.name} cannot continue in another run")
    can_wait = run.checkpointer is not None and run.loop is not None
    try:
        async with asyncio.timeout(_PATIENCE_SECONDS) if can_wait else nullcontext():
            cut = await _take_cut(run)
            _check_for_half_done_items(run, cut)
            return cut, "in memory" if run.checkpoints is None else f"in checkpoint {await _save(run, cut)}"
    except (_NotKeptError, asyncio.CancelledError):
        raise
    except TimeoutError as error:
        silence = f"its sinks or its store have not answered within {_PATIENCE_SECONDS:g} s"
        raise _NotKeptError(str(error) or silence) from None
    except NodeFailed as failed:
        raise _NotKeptError(f"{failed.failure.node} has failed too") from None
    except user_failure() as error:
        raise _NotKeptError(f"the state could not be taken ({run.error_shown(error)})") from None


def _check_whole(core: Core) -> None:
    if core.is_memory_full:
        raise _NotKeptError("there is no memory for a copy of the state")
    if not core.is_whole:
        raise _NotKeptError("the failure has left a node in the middle of its work")
    if core.restarting or any(runner.discard for runner in core.runners):
        raise _NotKeptError("a supervised node has failed too")


async def _take_cut(run: Execution) -> Cut:
    core = run.core
    settle(core)
    for runner in core.runners:
        driver = runner.driver if isinstance(runner, DestinationRunner) and not runner.finished else None
        while driver is not None and not driver.lets_barrier_pass(ends=False):  # this also lets it write
            if run.loop is None:
                raise _NotKeptError(f"{runner.node.name} cannot write its rows")
            await asyncio.sleep(_POLL_SECONDS)
        if driver is not None:
            driver.fail()
    _check_whole(core)
    snapshots = snapshots_with_inputs(core)
    for name, runner in core.by_name.items():
        if runner.stopper.has_stopped:
            snapshots[name].marks[FAILED] = _mark_of_failure(run, runner)
    # A drain may have sent open windows already, of which the next run warns.
    return Cut(run.name, core.epoch, "drain" if run.draining else "failure", snapshots, run.config)


def _check_for_half_done_items(run: Execution, cut: Cut) -> None:
    """Prefer the last checkpoint if the user's code may have changed a state before it raised. Without one, warn."""
    for name, runner in run.core.by_name.items():
        if cut.snapshots[name].state is not None and (warning := _half_done(run, runner)):
            if run.checkpoints is not None and not earlier_state(run).harm:
                raise _NotKeptError(f"{name} may have changed its state for an item that is not done")
            run.events.add("data.item_half_done", warning, level="warning", node=name)
        elif warning := _perhaps_changed(run, runner):
            run.events.add("data.item_half_done", warning, level="warning", node=name)


def _perhaps_changed(run: Execution, runner: NodeRunner) -> str:
    """Return a warning if a resume repeats an item that the user's code has had, and that has no copy; otherwise ""."""
    if not runner.shows_items_to_user:
        return ""
    is_given_back = runner.stopper.given_back and not runner.stopper.is_inside
    repeated = [runner.stopped_at.item] if runner.stopped_at and is_given_back else []
    repeated += [item for _, entry in runner.in_progress() if isinstance(entry, Batch) for item in entry.items]
    originals = runner.originals()
    doubtful = next((item for item in repeated if id(item) not in originals and is_mutable(item)), None)
    if doubtful is None:
        return ""
    may_quote = run.graph.redact is show_item
    item = run.events.texts.item(runner.reading.target, doubtful, 80) if may_quote else "an item"
    return (
        f"{runner.node.name} gets {item} again at a resume, and whether its code has changed that in place is not "
        f"known, because only the first {FIRST_ITEMS:,} items are copied, if they are small; if the code changes "
        f"items, start without resume=, and {MAKE_A_NEW_ITEM}"
    )


def _half_done(run: Execution, runner: NodeRunner) -> str:
    """Return a warning if the node has failed or was cut off in code that can change its state; otherwise ""."""
    node, failure = runner.node, runner.stopped_at
    has_state_of_users = runner.facts.changes_in_place or (has_own_code(node) and not runner.works_apart)
    if not runner.ins or not has_state_of_users:
        return ""
    if failure is None:
        is_cut_off = any(isinstance(entry, Batch) for _, entry in runner.in_progress())
        return f"{node.name} may have changed its state in calls that a resume repeats" if is_cut_off else ""
    if runner.stopper.is_inside and runner.facts.lineage == "windows":  # only the making of a result has failed
        return ""
    shown, port = run.events.texts.item, runner.reading
    state = "its state"
    if not runner.stopper.is_inside and (key_of := node.key_for(port.port)) is not None:
        try:
            state = f"the state of the key {shown(port.target, key_of(failure.item))}"
        except user_failure():  # without a key, the item has not reached any state
            return ""
    what = f"{state} before it raised on {shown(port.target, failure.item)}"
    if run.graph.redact is not show_item:  # a warning then quotes nothing of an item
        what = "its state before it raised"
    return (
        f"{node.name} may have changed {what}; a resume keeps such a change and repeats the item, so let the code "
        f"raise before it changes anything"
    )


async def _save(run: Execution, cut: Cut) -> int | None:
    """Write the checkpoint, and return its id. Raises: _NotKeptError."""
    resume = run.resume_from
    # A service that fails again and again must not push the checkpoints from before the item out of its store.
    if resume is not None and resume.secured and run.checkpoints and not run.checkpoints.committed:
        waits_as_before = (
            waiting_items({name: each}) == waiting_items({name: resume.kept[name]})
            for name, each in cut.snapshots.items()
        )
        results, results_before = (sum(map(len, results_in(each).values())) for each in (cut.snapshots, resume.kept))
        if not read_since(run) and all(waits_as_before) and results <= results_before:
            return resume.id
    report = await cast("CheckpointScheduler", run.checkpointer).save_only(cut)
    if not report.committed:
        raise _NotKeptError(f"the state at that item could not be saved ({report.problem})")
    return report.id


def _leave_for_next_run(run: Execution, cut: Cut | None) -> None:
    """Leave in memory what the next run of this name in this process needs."""
    if (holder := registry.holder_for(run)) is None:
        return
    discard = None if cut is None else partial(_discard, ref(run), _contents(cut))
    if run.checkpoints is not None:
        holder.left = Left(None, run.succession, discard=discard)
        return
    earlier = earlier_state(run)
    before_that = run.taken_over and run.taken_over.earlier
    if cut and before_that and any(_earlier_mark(run, runner) for runner in run.core.runners):
        # The state that this run took over has the same item, so going back there would not help.
        cut_before = replace(before_that.cut, config=run.config)
        earlier = EarlierState(cut_before, before_that.repeats, before_that.harm or earlier.harm)
    holder.left = Left(cut, run.succession, earlier, discard)


def _discard(weak_run: ref[Execution], contents: str) -> str:
    if (run := weak_run()) is not None:
        run.discard_kept()
    return contents


def _contents(cut: Cut) -> str:
    """Return what a state has, such as "17 waiting items and the state of total, out"."""
    with_state = [name for name, each in cut.snapshots.items() if each.state is not None and each.position is None]
    parts = [how_many(waiting, "waiting item")] if (waiting := waiting_items(cut.snapshots)) else []
    parts += [f"the state of {some_of(with_state)}"] if with_state else []
    return " and ".join(parts) or "the positions of the sources"


def _earlier_mark(run: Execution, runner: NodeRunner) -> dict[str, Any] | None:
    """Return the mark of the earlier failure if a node has stopped at the same item again; otherwise None."""
    resumed = run.resume_from and run.resume_from.kept.get(runner.node.name)
    if not resumed or not runner.stopper.has_stopped or not runner.ins or has_processed_items(runner):
        return None
    return resumed.marks.get(FAILED)


def _mark_of_failure(run: Execution, runner: NodeRunner) -> dict[str, Any]:
    if (earlier := _earlier_mark(run, runner)) is not None:
        return earlier | {"first": True}
    code = code_at_the_start(run.core)
    passed = {node.name: code[node.name] for node in nodes_before(run.graph, runner.node.name)}
    # The failed item may be among those that wait in a later checkpoint, behind the node that is to be corrected.
    before = run.checkpoints and (run.checkpoints.last_whole_id or (run.resume_from and run.resume_from.id))
    return {"passed": passed, "before": before, "first": not has_processed_items(runner)}


def _hint(run: Execution, cut: Cut) -> str:
    """Return a further sentence if a node has failed again on the item that an earlier run has kept; otherwise ""."""
    for name, runner in run.core.by_name.items():
        if (mark := _earlier_mark(run, runner)) is not None:
            if _will_go_back(run, cut):
                return f". That item has not passed the new code before {name}; resume once more to go back for it"
            anew = f"go back with resume={mark['before']}" if mark["before"] else "start without resume="
            return (
                f". An earlier run has read that item and passed it to {name}; if you have corrected the input or "
                f"what comes before {name}, {anew}"
            )
    return ""


def _will_go_back(run: Execution, cut: Cut) -> bool:
    """Return whether the next resume of this very graph goes back to where the earlier run began, without a store."""
    earlier = run.taken_over and run.taken_over.earlier
    if not earlier or earlier.harm or earlier_state(run).harm:
        return False
    return bool(correction_before_failure(run.graph, cut.snapshots)[0])
