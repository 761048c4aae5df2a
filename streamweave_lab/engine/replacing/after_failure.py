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
from functools import partial
from typing import TYPE_CHECKING, cast
from weakref import ref

from streamweave_lab.engine import registry
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.failures.stopped_state import settle, snapshots_with_inputs
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.unread import FAILED, waiting_items
from streamweave_lab.engine.execution_parts import Kept
from streamweave_lab.engine.replacing.live_state import note_output_places
from streamweave_lab.engine.replacing.succession import EarlierState, Left
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.facts import has_own_code
from streamweave_lab.showing import how_many, some_of

if TYPE_CHECKING:
    from streamweave_lab.engine.checkpoints.scheduler import CheckpointScheduler
    from streamweave_lab.engine.execution import Execution

_PATIENCE_SECONDS = 5.0
"""How long a failed run waits for its sinks and its store."""
_POLL_SECONDS = 0.002
_MAX_NAMES = 8


class _NotKeptError(Exception):
    """The state at the failed item cannot be kept. The text says why, as a clause."""


def keep_work(run: Execution, end: Callable[[Kept], None]) -> None:
    """Keep what can be kept of a run that has just failed, and then call `end`. That is at once unless it must wait."""
    keeping = _Keeping(run)
    if keeping.scheduler is not None and run.core.is_whole:
        keeping.scheduler.run_soon(keeping.keep_and(end), "state at the failure")
    else:
        with suppress(StopIteration):
            keeping.keep_and(end).send(None)  # nothing in it has to wait


class _Keeping:
    """The steps for one failed run."""

    def __init__(self, run: Execution) -> None:
        self._run = run
        self._core = run.core
        self.scheduler = cast("CheckpointScheduler | None", run.checkpointer)
        self._has_store = run.checkpoints is not None
        self._cut: Cut | None = None

    async def keep_and(self, end: Callable[[Kept], None]) -> None:
        """Keep the state, and call `end` with what a resume will do, whatever happens."""
        kept = Kept("nothing", "the run has ended before it could keep its state")
        try:
            kept = await self._keep()
        except _NotKeptError as refusal:
            kept = self._fall_back(str(refusal))
        finally:
            self._leave(kept)
            end(kept)

    def _leave(self, kept: Kept) -> None:
        """Leave for the next run of this name in this process what it needs."""
        run, cut = self._run, self._cut
        holder = registry.holder_for(run)
        discard = None if cut is None else partial(_discard, ref(run), _contents(cut))
        if holder is None:
            return
        if self._has_store:
            holder.left = Left(None, run.succession, discard=discard)
        elif cut is not None or run.taken_over is not None:
            holder.left = Left(cut, run.succession, self._earlier_state(), discard)

    async def _keep(self) -> Kept:
        """Keep the state at the failed item. Raises: _NotKeptError."""
        run, core = self._run, self._core
        self._check_whole()
        for runner in () if self._has_store else core.sources:
            if runner.source._why_no_hand_over():
                raise _NotKeptError(f"{runner.node.name} cannot continue in another run")
        try:
            settle(core)
            can_wait = self.scheduler is not None and run.loop is not None
            async with asyncio.timeout(_PATIENCE_SECONDS) if can_wait else nullcontext():
                cut = await self._take_cut()
                place = await self._save(cut)
        except (_NotKeptError, asyncio.CancelledError):
            raise
        except TimeoutError as error:
            silence = f"its sinks or its store have not answered within {_PATIENCE_SECONDS:g} s"
            raise _NotKeptError(str(error) or silence) from None
        except NodeFailed as failed:
            raise _NotKeptError(f"{failed.failure.node} has failed too") from None
        except user_failure() as error:
            raise _NotKeptError(f"the state could not be taken ({run.error_shown(error)})") from None
        self._cut = cut
        message = f"kept {place}: {_contents(cut)}; resume=True continues at the item that failed"
        return Kept("item", message + self._hint_if_repeated(cut), cut.snapshots)

    def _check_whole(self) -> None:
        core = self._core
        if not core.is_whole:
            raise _NotKeptError("the failure has left a node in the middle of its work")
        if core.restarting or any(runner.discard for runner in core.runners):
            raise _NotKeptError("a supervised node has failed too")

    async def _take_cut(self) -> Cut:
        run, core = self._run, self._core
        drivers = [
            runner.driver for runner in core.runners if isinstance(runner, DestinationRunner) and not runner.finished
        ]
        while not all([driver.lets_barrier_pass(ends=False) for driver in drivers if driver]):  # noqa: C419 - all work
            if run.loop is None:
                raise _NotKeptError("a sink cannot write its rows")
            await asyncio.sleep(_POLL_SECONDS)
        self._check_whole()
        snapshots = snapshots_with_inputs(core)
        note_output_places(core, snapshots)
        # A drain may have sent open windows already, of which the next run warns.
        return Cut(run.name, core.epoch, "drain" if run.draining else "failure", snapshots, run.config)

    async def _save(self, cut: Cut) -> str:
        """Put the state where a resume finds it, and return that place in words."""
        run, core = self._run, self._core
        for runner in core.runners:
            if (doubt := self._half_done(runner, cut.snapshots[runner.node.name])) is None:
                continue
            if self._has_store and not self._harm_of_going_back(of_sinks=False):
                raise _NotKeptError(f"{runner.node.name} may have changed its state before it raised")
            run.events.add("data.item_half_done", doubt, level="warning", node=runner.node.name)
        if not self._has_store:
            return "in memory"
        assert self.scheduler is not None  # noqa: S101 - a run with a store has one
        # A service that fails again and again must not push the checkpoints from before the item out of its store.
        if (
            run.resume_from is not None
            and run.resume_from.secured
            and not self._earlier_id_of_this_run()
            and self._is_unchanged(cut)
        ):
            return f"in checkpoint {run.resume_from.id}"
        report = await self.scheduler.save_only(cut)
        if not report.committed:
            raise _NotKeptError(f"the state at that item could not be saved ({report.problem})")
        return f"in checkpoint {report.id}"

    def _half_done(self, runner: NodeRunner, snapshot: NodeSnapshot) -> str | None:
        """Return a warning if the user's code may have changed the state of this node before it raised."""
        node, failure = runner.node, runner.stopped_at
        if failure is None or snapshot.state is None or not (runner.facts.changes_in_place or has_own_code(node)):
            return None
        if not runner.ins or isinstance(runner, DestinationRunner):
            return None
        shown, port = self._run.events.texts.item, runner.reading.target
        of_key = ""
        if not runner.stopper.is_inside and (key_of := node.key_for(runner.reading.port)) is not None:
            try:
                of_key = f" of the key {shown(port, key_of(failure.item))}"
            except user_failure():  # without a key, the item has not reached any state
                return None
        return (
            f"{node.name} may have changed the state{of_key} before it raised on {shown(port, failure.item)}; "
            f"a resume keeps such a change and repeats the item, so let the code raise before it changes anything"
        )

    def _is_unchanged(self, cut: Cut) -> bool:
        """Return whether the run has resumed, and has failed before any item has moved."""
        resume = self._run.resume_from
        if resume is None or resume.kept.keys() != cut.snapshots.keys() or self._read_since():
            return False
        return all(
            waiting_items({name: each}) == waiting_items({name: resume.kept[name]})
            for name, each in cut.snapshots.items()
        )

    def _hint_if_repeated(self, cut: Cut) -> str:
        """Return a further clause if the very first item of a node has failed again, and is from an earlier run."""
        resume = self._run.resume_from
        for runner in self._core.runners if resume is not None else ():
            name = runner.node.name
            had_failed = resume is not None and name in resume.kept and FAILED in resume.kept[name].marks
            if had_failed and runner.stopper.has_stopped and runner.ins and not runner.accepted:
                anew = "resume= the id of an earlier checkpoint" if self._has_store else "start without resume="
                return (
                    f". That item is from an earlier run, so a correction of the input or of nodes before {name} does "
                    f"not reach it; set it aside, or {anew}"
                )
        return ""

    # --- The state from before the failure ---

    def _earlier_id_of_this_run(self) -> int | None:
        return None if self._run.checkpoints is None else self._run.checkpoints.last_id

    def _positions_of_earlier_state(self) -> dict[str, int]:
        run = self._run
        if run.checkpoints is not None and run.checkpoints.last_id:
            return dict(run.checkpoints.positions)
        kept = {} if run.resume_from is None else run.resume_from.kept
        return {name: each.position for name, each in kept.items() if each.position is not None}

    def _read_since(self) -> dict[str, int]:
        """Return how many items each source has brought in since the earlier state, if it has any."""
        earlier = self._positions_of_earlier_state()
        since = {
            runner.node.name: runner.source.position - earlier.get(runner.node.name, 0) for runner in self._core.sources
        }
        return {name: items for name, items in since.items() if items > 0}

    def _harm_of_going_back(self, *, of_sinks: bool) -> str:
        """Return a clause that says which items would be lost or doubled; "" if none would."""
        since = self._read_since()
        harms = [
            f"{runner.node.name} cannot send its last {how_many(since[runner.node.name], 'item')} again"
            for runner in self._core.sources
            if runner.node.name in since and not runner.source._goes_back()
        ]
        for runner in self._core.runners if of_sinks else ():
            takes_back = runner.facts.keeps or runner.facts.replaces_by
            if isinstance(runner, DestinationRunner) and self._run.taken_over is not None:
                takes_back = takes_back or runner.node._removes_rows()
            if runner.index in self._core.sinks and not takes_back and runner.accepted > 0:
                harms.append(f"{runner.node.name} would get its items a second time")
        return " and ".join(harms)

    def _repeats(self) -> str:
        since = [f"{how_many(items, 'item')} of {name}" for name, items in self._read_since().items()]
        return f"repeats {some_of(since, _MAX_NAMES) if since else 'no item of a source'}"

    def _earlier_state(self) -> EarlierState:
        return EarlierState(self._run.taken_over, self._repeats(), self._harm_of_going_back(of_sinks=True))

    def _fall_back(self, why: str) -> Kept:
        """Say what a resume does without the state at the failure: it goes back to the newest one before."""
        run = self._run
        cannot = f"a resume cannot continue where the run failed, because {why}"
        if self._has_store:
            newest = self._earlier_id_of_this_run() or (run.resume_from and run.resume_from.id)
            if not newest:
                return Kept("nothing", f"{cannot}; no checkpoint was saved")
            harm = self._harm_of_going_back(of_sinks=False)
            effect = f"but {harm}" if harm else f"and {self._repeats()}"
            return Kept("earlier", f"{cannot}; resume=True goes back to checkpoint {newest}, {effect}")
        if run.taken_over is None:
            return Kept("nothing", f"{cannot}; the next start begins anew")
        earlier = self._earlier_state()
        if earlier.harm:
            return Kept("nothing", f"{cannot}; {earlier.refusal}")
        return Kept(
            "earlier", f"{cannot}; resume=True goes back to the state that this run took over, and {earlier.repeats}"
        )


def _contents(cut: Cut) -> str:
    """Return what a state has, such as "17 waiting items and the state of total, out"."""
    with_state = [name for name, each in cut.snapshots.items() if each.state is not None and each.position is None]
    parts = [how_many(waiting, "waiting item")] if (waiting := waiting_items(cut.snapshots)) else []
    parts += [f"the state of {some_of(with_state, _MAX_NAMES)}"] if with_state else []
    return " and ".join(parts) or "the positions of the sources"


def _discard(weak_run: ref[Execution], contents: str) -> str:
    if (run := weak_run()) is not None:
        run.discard_kept()
    return contents
