"""Take and commit the checkpoints of a run on one event loop, or of a shard (one copy of a graph on workers).

To take a checkpoint, a barrier is sent through the graph, at which each node takes a snapshot; together they are a
`Cut`. Committing it has three steps: the nodes make their output durable, the writer saves the cut, and the nodes are
told, so that a sink can publish its rows and a source can acknowledge its items. Snapshots are taken on the event loop.
All else happens in threads, except in virtual time (as in `run_to_end`), where it is done at once.

The run calls `prepare` and `begin` at its start, and `end` when all nodes have finished. In between, a timer or a node
asks for checkpoints. The order of the start makes sure that a start which fails changes nothing: all sinks are checked,
then new sinks begin, then the first checkpoint is saved, and only then are rows from after the resumed state removed.

A `NodeError` names the node to blame, or `STORE`. `run.failed(node, item, error)` ends the run; it gets "" and
`NO_ITEM` if no node or item is to blame. The *lease* is a run's sole right to write the graph's checkpoints.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import suppress
from contextvars import Context
from dataclasses import replace
from enum import Enum, auto
from functools import partial
from typing import TypeVar

from streamweave_lab.engine.checkpoints.between_turns import CutsBetweenTurns
from streamweave_lab.engine.checkpoints.commit_calls import STORE, Commits, NodeError
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, Cut, StoreWriter, UnkeptError
from streamweave_lab.engine.core.interfaces import NO_ITEM, NodeSnapshot
from streamweave_lab.engine.core.opening import first_snapshot, take_first_snapshots
from streamweave_lab.engine.core.snapshots.capture import log_changes, with_new_log
from streamweave_lab.engine.core.snapshots.unread import waiting_items
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.reports import Checkpointed
from streamweave_lab.engine.resuming.earlier_runs import show_earlier_runs
from streamweave_lab.engine.resuming.going_back import WayBack
from streamweave_lab.engine.resuming.trials.asking import note_forgotten
from streamweave_lab.engine.starting.begin_sinks import (
    DriverCall,
    StartSteps,
    fresh_start_warning,
    needs_first_checkpoint,
)
from streamweave_lab.errors import StateError, WentBackError, user_failure
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.state.file_errors import is_disk_full, is_outage
from streamweave_lab.state.outages import is_locked_or_away, never_answered, problem_code
from streamweave_lab.state.pieces import LostPiecesError
from streamweave_lab.state.savepoint_returns import note_return
from streamweave_lab.state.store import Info, Reason
from streamweave_lab.status.condition import Condition
from streamweave_lab.status.signals.figures import CHECKPOINTS_SHOWN, CheckpointRecord

T = TypeVar("T")

CHECKPOINT_SECONDS = 30.0
"""The default time between two checkpoints."""
RETRY_SECONDS = 1.0
"""Seconds until the next try if a checkpoint was due and could not be taken."""

_FAILURES_BEFORE_A_WARNING = 3
"""After so many failed checkpoints in a row, the cause will probably not go away by itself."""
_LASTING_PROBLEMS = ("not_writable", "damaged")
"""If the first checkpoint fails for one of these, all others would fail too."""
_FIRST_EPOCH = 0
"""Epochs number the barriers of a run. The first checkpoint is taken before any barrier."""
_STATES_FOR_REQUESTS = (State.RUNNING, State.DRAINING, State.SUSPENDING)
"""In these states a node gets a checkpoint if it asks. Regular checkpoints are taken only while the run is running."""


class _TimerState(Enum):
    """The state of the timer, which starts regular and requested checkpoints, one at a time.

    - A node asks: WAITING becomes REQUESTED, and TAKING becomes TAKING_AND_REQUESTED.
    - The timer starts a checkpoint: WAITING or REQUESTED becomes TAKING.
    - That checkpoint is done: TAKING becomes WAITING, and TAKING_AND_REQUESTED becomes REQUESTED.
    """

    WAITING = auto()
    """The timer is set for the next regular checkpoint, if the run has any."""
    REQUESTED = auto()
    """A node has asked for a checkpoint, which begins as soon as the state of the run allows."""
    TAKING = auto()
    """The timer has started a checkpoint, and is not set until that is done."""
    TAKING_AND_REQUESTED = auto()
    """A node has asked during that checkpoint. The barrier may have passed the node already, so it gets another."""


class _LastCheckpoint(Enum):
    """The state of the checkpoint with which a run ends. It only moves forward, in the order below."""

    NOT_BEGUN = auto()
    """Not all nodes have ended, or the run needs no last checkpoint."""
    UNDER_WAY = auto()
    """All nodes have ended. The checkpoint needs the lease, even if the run is stopped meanwhile."""
    REPORTED = auto()
    """The writer has saved it or has failed, and `run.last_checkpoint` says which."""


class CheckpointScheduler:
    """Takes the checkpoints of a run: before the first item, regularly, on request, and at the end.

    Without a `writer` nothing is saved, but the nodes that act at commits are still told of each checkpoint.
    """

    def __init__(self, run: Execution, writer: CheckpointWriter | None) -> None:
        self._run = run
        self._writer = writer
        self._problem_code: str | None = None
        """The `ProblemCode` of the last checkpoint that has failed."""
        self._failed_in_a_row = 0
        self.commits = Commits(run, self._request_checkpoint, has_store=writer is not None)
        """Calls nodes and the store in threads; `insist` repeats a call during an outage. It also says whether
        checkpoints `are_needed`, because a sink or a shard can send nothing on without them."""
        if isinstance(writer, StoreWriter):
            # While the graph has savepoints, sinks must keep what they need to take their rows back.
            self.commits.keep_journals(lambda: writer.has_savepoints or writer.has_kept())
        self.gate: asyncio.Event | None = None
        """Given to a shard before its start. Nothing outside is changed until it is set, when all shards are ready."""
        self.is_prepared = False
        """Whether every node is open and every sink has agreed to start. Only a start that has to wait sets it."""
        self._steps: StartSteps
        """The calls that start the sinks, in three queues: `checks`, `beginnings`, and `undoings`, which remove
        rows from after the resumed state. Made by `prepare`."""
        self._first_snapshots: dict[str, NodeSnapshot] | None = None
        """The snapshots with which the run begins; None if they need no checkpoint, or have it by now."""
        self._writing = asyncio.Lock()
        """Held while a checkpoint is committed, so that they are in the order of their epochs."""
        self._tasks: set[asyncio.Task[None]] = set()
        """Kept here because the event loop refers to its tasks only weakly."""
        self._timer: asyncio.TimerHandle | None = None
        self._every: float | None = None
        """Seconds between two regular checkpoints; None for none."""
        self._timer_state = _TimerState.WAITING
        self._last = _LastCheckpoint.NOT_BEGUN
        """Independent of the timer, whose checkpoint may still be under way when the last one begins."""
        self._begun: Future[None] = Future()
        """Done when the sources are open or the run has ended."""
        run.on_end(self._cancel_timer)
        run.on_end(self._end_wait_for_start)
        run.core.needs_final_snapshots = writer is not None or self.commits.are_needed
        if writer is not None and writer.takes_pieces:
            # The store can save only the keys that have changed, so the nodes must keep track of them.
            for runner in run.core.runners:
                log_changes(runner, lambda: writer.takes_pieces)

    # --- The start ---

    def prepare(self) -> None:
        """Do what must succeed before `graph.start` returns: first snapshots, and checks that need no waiting."""
        run, resumed = self._run, self._run.resume_from
        self._steps = StartSteps(run.core, resumed)
        if self._writer is not None and (resumed is None or needs_first_checkpoint(run.core, resumed)):
            self._first_snapshots = take_first_snapshots(run.core)
        elif isinstance(self._writer, StoreWriter) and resumed is not None:
            self._writer.predecessors = {resumed.taken_at}
        if self.gate is None and (self._writer is not None or resumed is not None):
            try:
                self._do_quick_steps(self._steps.checks)
            except NodeError as failed:
                run.core.opening = failed.node  # so that the run blames this node
                raise failed.error from failed.error.__cause__

    def begin(self) -> None:
        """Start the sinks, write the first checkpoint, open the sources, and then take checkpoints regularly.

        Raises: StateError if it is found at once that a sink cannot resume.
        """
        run = self._run
        try:
            # The run's history in the store must begin before the sources open, and that needs waiting.
            must_write_history = run.recording is not None and run.recording.is_written
            if self._start_without_waiting() and not must_write_history:
                self._open_sources()
            elif run.loop is None or (self.commits.is_virtual and self.gate is None and self._ask_at_once()):
                self._run_now(self._start())
            else:
                self._run_as_task(self._start(), "start")
        except NodeError as failed:
            run.failed(failed.node, NO_ITEM, failed.error)
            if run.resume_from is not None and isinstance(failed.error, StateError):
                raise failed.error from failed.error.__cause__
        if self._writer is not None and self.commits.is_virtual and not run.has_time_of_day:
            self._follow_real_clock(self._writer.every)
        elif self._writer is not None:
            self._every = self._writer.every
        elif self.commits.are_needed and not self.commits.is_virtual:
            self._every = CHECKPOINT_SECONDS
        self._schedule_next()

    def _start_without_waiting(self) -> bool:
        """Start the sinks at once if the start has nothing else to wait for. Return whether all have started."""
        lacks_lease = self._writer is not None and not self._writer.has_lease
        needs_checkpoint = self._first_snapshots is not None or self.commits.are_needed
        if lacks_lease or needs_checkpoint or self.gate is not None or self._steps.questions:
            return False
        if any(self._steps.answers.values()):  # the store must note that
            return False
        steps = self._steps
        return all(self._do_quick_steps(queue) for queue in (steps.checks, steps.beginnings, steps.undoings))

    def _ask_at_once(self) -> bool:
        """In virtual time, ask the sources now. Return whether all have answered; the others are asked again."""
        questions = self._steps.questions
        self._steps.questions = {name: ask for name, ask in questions.items() if outcome_of(ask).exception()}
        return not self._steps.questions

    def _do_quick_steps(self, steps: deque[DriverCall]) -> bool:
        """Do the steps of a queue as long as none has to wait. Return whether all are done. Raises: NodeError."""
        while steps and steps[0].driver.starts_quickly:
            try:
                steps[0].call()
            except user_failure() as error:
                if steps[0].driver.may_pass(error):  # an outage, for which `_start` will wait
                    return False
                raise NodeError(steps[0].node, error) from error
            steps.popleft()
        return not steps

    async def _do_steps(self, steps: deque[DriverCall]) -> None:
        while steps and not self._run.lifecycle.over:
            step = steps.popleft()
            await self.commits.call(step.node, step.call, is_quick=step.driver.starts_quickly)

    async def _start(self) -> None:
        """Take the remaining steps of the start, and wait for stores and databases where needed. Raises: NodeError."""
        run, steps = self._run, self._steps
        async with run.changing:  # no barrier may be sent meanwhile
            await self._do_steps(steps.checks)
            if self._writer is not None and not self._writer.has_lease:
                await self._wait_for_lease(self._writer)
            await self._ask_sources()
            self.is_prepared = True
            if self.gate is not None:
                run.on_end(self.gate.set)  # a run that is stopped must not wait for ever
                await self.gate.wait()
            await self._save_before_handovers()
            await self._do_steps(steps.beginnings)
            if run.lifecycle.over:
                return
            if self._first_snapshots is not None:
                await self._commit_beginning(self._first_snapshots)
            elif run.resume_from is not None:  # the earlier run may have died before it told its nodes of its commit
                async with self._writing:
                    await self.commits.committed(dict(run.core.newest_snapshots))
            await self._note_forgotten()
            await self._do_steps(steps.undoings)
            if run.recording is not None:
                await run.recording.begin()
            self._open_sources()

    def _open_sources(self) -> None:
        """End the start. Only now is the state before an edit kept, because a start that fails changes nothing."""
        run, resume, writer = self._run, self._run.resume_from, self._writer
        if run.edit_keeper is not None and isinstance(writer, StoreWriter) and not run.lifecycle.over:
            if resume is None or resume.way_back is not None:  # going back gives up the work before this start
                run.edit_keeper.begin(None)
            else:
                writer.resumed = resume.id, resume.taken_at
                run.edit_keeper.begin(writer.copier(run.name, run.edit_keeper.limit, is_for_start=True))
        run.core.open_sources()
        self._end_wait_for_start()

    def _end_wait_for_start(self) -> None:
        if not self._begun.done():
            self._begun.set_result(None)

    async def begun(self) -> None:
        """Wait until the sinks have started and the sources are open, or the start has failed. On any loop."""
        await asyncio.shield(asyncio.wrap_future(self._begun))

    async def _ask_sources(self) -> None:
        """Find out whether the sinks may remove their later rows. Wait for a server that is away."""
        for name, ask in self._steps.questions.items():
            if not self._run.lifecycle.over:
                await self.commits.call(name, ask)
        if self._first_snapshots is not None:
            self._steps.note_answers(self._first_snapshots)

    async def _note_forgotten(self) -> None:
        """Protect the rows that the sinks are about to keep from later rollbacks."""
        resume, writer = self._run.resume_from, self._writer
        if resume is None or not isinstance(writer, StoreWriter) or not any(self._steps.answers.values()):
            return
        if resume.answers or resume.is_older or not resume.is_final:  # or else there are hardly any later rows
            try:
                await self._call_store(partial(note_forgotten, writer.store, self._run.name, self._steps.answers))
            except StateError as error:
                raise NodeError(STORE, error) from error

    async def _wait_for_lease(self, writer: CheckpointWriter) -> None:
        """Take the store's lease before any sink begins or item is read, so that an unusable store is refused now."""
        try:
            take = partial(writer.take_lease, self._run.name)
            await self.commits.insist(STORE, take, lambda error: is_outage(error) and not is_disk_full(error))
        except StateError as error:
            if not is_disk_full(error):  # the first checkpoint reports that, and later ones may succeed
                raise NodeError(STORE, error) from error

    async def _save_before_handovers(self) -> None:
        """If the run goes back to an older state, make that the newest before any sink removes later rows.

        A sink has a "handover" if it continues the output of other writers, such as the shards of an earlier run.
        """
        run = self._run
        sinks = [runner.node for runner in self._steps.sinks]
        handovers = [sink._handover for sink in sinks if sink._handover]
        way_back = self._way_back()
        goes_back = any(way_back is not None or handover.goes_back for handover in handovers)
        # The state that a shard opens is the newest already, unless the shard itself has added the handovers.
        is_saved = run.graph.cluster_run is not None and not (run.resume_from and run.resume_from.has_lost_commits)
        if not goes_back or self._first_snapshots is None or is_saved:
            return
        # The sinks have not begun, and so have no first snapshots. They keep the ones from which the run resumes.
        resumed = run.core.newest_snapshots
        of_sinks = {sink.name: resumed[sink.name] for sink in sinks if sink.name in resumed}
        async with self._writing:
            report = await self._save(
                Cut(run.name, _FIRST_EPOCH, "start", self._first_snapshots | of_sinks, run.config)
            )
            _check_gone_back(way_back, report, self._problem_code)

    async def _commit_beginning(self, snapshots: dict[str, NodeSnapshot]) -> None:
        """Commit the first checkpoint. The sinks add their snapshots only now, because they had to begin first."""
        run = self._run
        self._first_snapshots = None
        for sink in self._steps.sinks:
            try:
                snapshots[sink.node.name] = first_snapshot(run.core, sink)
            except user_failure() as error:
                raise NodeError(sink.node.name, error) from error
        async with self._writing:
            if self._writer is not None and run.resume_from is None:
                await self._look_at_earlier_runs(self._writer)
            report = await self._commit(
                Cut(run.name, _FIRST_EPOCH, "start", snapshots, run.config), run.core.clock.now()
            )
            if (way_back := self._way_back()) is not None:
                await self._note_return(way_back, report)
            if not report.committed and self._problem_code in _LASTING_PROBLEMS:
                raise NodeError(STORE, StateError(report.problem, code=self._problem_code))

    async def _look_at_earlier_runs(self, writer: CheckpointWriter) -> None:
        """For a run that does not resume: warn if it may have been meant to, and show its sources their old states."""
        run = self._run
        earlier = await self._call_store(partial(writer.earlier, run.name))
        if warning := fresh_start_warning(run.graph, earlier):
            run.events.add("run.began_anew", warning, level="warning")
        store = getattr(writer, "store", None)  # the writers of shards have one too, unless they work in memory
        if store is not None:
            sources = [runner.node for runner in run.core.sources]
            await self._call_store(partial(show_earlier_runs, store, run.name, sources))

    def _way_back(self) -> WayBack | None:
        """Return the run's return to a savepoint; None if it does not resume from one."""
        resume = self._run.resume_from
        return None if resume is None else resume.way_back

    async def _note_return(self, way_back: WayBack, first: Checkpointed) -> None:
        """Note in the store that the run has gone back to a savepoint, so that states from after it are refused."""
        _check_gone_back(way_back, first, self._problem_code)
        writer = self._writer
        if isinstance(writer, StoreWriter) and not way_back.is_noted:
            note = partial(note_return, writer.store, way_back.name, way_back.savepoint, writer.taken_at)
            try:
                await self._call_store(note)
            except StateError as error:
                raise NodeError(STORE, error) from error

    async def _call_store(self, call: Callable[[], T]) -> T:
        """Make a call of the store, and repeat it for as long as the store is locked or unreachable."""
        return await self.commits.insist(STORE, partial(self.commits.in_store, call), is_locked_or_away)

    # --- While the run works ---

    async def take(self, reason: Reason) -> Checkpointed:
        """Send a barrier through the graph, and commit the snapshots that the nodes take at it."""
        run = self._run
        async with run.changing, run.barrier_pending_for("checkpoint"):
            began = run.core.clock.now()
            met = await run.send_barrier(snapshot=True)
            if met is None:
                return Checkpointed(committed=False, problem="the run ended before every node had met the barrier")
            async with self._writing:
                with suppress(WentBackError):
                    return await self._commit(Cut(run.name, met.epoch, reason, met.snapshots, run.config), began)
        return await self.take(reason)  # the store went back, and this one has the whole state

    def _follow_real_clock(self, every: float | None) -> None:
        """Take the regular checkpoints of `run_to_end`, which no timer of its virtual clock can start."""
        run = self._run
        if every is not None and not run.core.halted:
            run.core.after_turn = CutsBetweenTurns(
                run.core,
                every,
                save=lambda cut: self._run_now(self._save_between_turns(replace(cut, config=run.config))),
                is_busy=lambda: run.changing.locked() or self._writing.locked(),
                use_barrier=None if run.loop is None else self._request_checkpoint,
            ).after_turn

    async def _save_between_turns(self, cut: Cut) -> None:
        """Write a checkpoint of which no sink is told, so that each writes as without it. Raises: NodeError."""
        assert self._writer is not None  # noqa: S101 - the caller has checked it
        await self.commits.make_durable(cut.snapshots)
        with suppress(WentBackError):  # the next one has the whole state
            report = await self._save(cut)
            self._record_result(self._writer, cut, report)
            if report.committed:
                await self.commits.acknowledge(cut.snapshots)

    def waits(self) -> Iterator[Condition]:
        """Yield a reason for each database for which the run waits. From any thread."""
        return self.commits.waits()

    def _request_checkpoint(self) -> None:
        """Take a checkpoint as soon as the one under way, if any, is done."""
        if self._timer_state is _TimerState.WAITING:
            self._timer_state = _TimerState.REQUESTED
            self._take_after(0.0)
        elif self._timer_state is _TimerState.TAKING:
            self._timer_state = _TimerState.TAKING_AND_REQUESTED

    def _schedule_next(self) -> None:
        self._take_after(0.0 if self._timer_state is _TimerState.REQUESTED else self._every)

    def _take_after(self, seconds: float | None) -> None:
        """Set the timer for the next checkpoint; None only cancels it."""
        self._cancel_timer()
        with suppress(ReferenceError):  # `_run` is a weak proxy, and an ended run may be gone
            if seconds is not None and self._run.loop is not None and not self._run.lifecycle.over:
                # With an empty context, so that the checkpoint does not count as an action of whoever came before.
                self._timer = self._run.loop.call_later(seconds, self._take_if_due, context=Context())

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _take_if_due(self) -> None:
        state = self._run.lifecycle.state
        is_stepping = state is State.PAUSED and not self._run.core.paused  # a step waits for the sink that asks
        grants_requests = is_stepping or state in _STATES_FOR_REQUESTS
        if state is State.RUNNING or (self._timer_state is _TimerState.REQUESTED and grants_requests):
            self._timer_state = _TimerState.TAKING
            self._run_as_task(self._take_due(), "checkpoint")
        else:
            self._take_after(min(RETRY_SECONDS, self._every or RETRY_SECONDS))

    async def _take_due(self) -> None:
        try:
            await self.take("interval")
        finally:
            needs_another = self._timer_state is _TimerState.TAKING_AND_REQUESTED
            self._timer_state = _TimerState.REQUESTED if needs_another else _TimerState.WAITING
        self._schedule_next()

    # --- The end ---

    def end(self) -> None:
        """Commit the final snapshots of the nodes, and then end the run."""
        run = self._run
        if self._last is not _LastCheckpoint.NOT_BEGUN:
            return
        if not run.core.needs_final_snapshots:
            run.finish()
            return
        self._last = _LastCheckpoint.UNDER_WAY
        reason: Reason = "end"
        if run.is_suspending:
            reason = "suspend"
        elif run.draining:
            reason = "drain"
        # The snapshots are not copied, because `_begin_new_logs` may replace some.
        last = self._commit_last(Cut(run.name, run.core.epoch, reason, run.core.final_snapshots, run.config))
        self.run_soon(last, "last checkpoint")

    async def save_only(self, cut: Cut) -> Checkpointed:
        """Write the checkpoint of a failed run. The nodes are not told of it, so the one before stays usable."""
        assert self._writer is not None  # noqa: S101 - the caller has checked it
        async with self._writing:
            try:
                await self.commits.make_durable(cut.snapshots)
                report = await self._save(cut)
            except NodeError as failed:
                raise failed.error from None
        if report.committed:
            self._record_result(self._writer, cut, report)
        return report

    async def _commit_last(self, cut: Cut) -> None:
        run, writer = self._run, self._writer
        try:
            async with self._writing:
                try:
                    report = await self._commit(cut, run.core.clock.now(), is_last=True)
                except WentBackError:
                    report = await self._commit(replace(cut, _encoded=None), run.core.clock.now(), is_last=True)
            if writer is not None and run.is_suspending and not report.committed:
                # No run can resume from this suspend, so it must not look like a success.
                newest_id = writer.last_id
                if not newest_id and run.resume_from is not None:
                    newest_id = run.resume_from.id
                fallback = f"the newest is checkpoint {newest_id}" if newest_id else "there is no earlier one"
                problem = f"the state could not be saved in a checkpoint: {report.problem or ''}; {fallback}"
                run.failed("", NO_ITEM, StateError(problem, code=self._problem_code))  # no node or item is to blame
            run.finish()
        finally:
            if writer is not None:
                writer.leave()

    def leave(self) -> None:
        """Release the store's lease, or have the last checkpoint do so when it is written.

        That checkpoint may still be on its way if a drain took too long and the run was stopped.
        """
        if self._writer is not None and self._last is not _LastCheckpoint.UNDER_WAY:
            self._writer.leave()

    async def written_within(self, seconds: float) -> None:
        """Wait for a checkpoint that is being written, for at most `seconds`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds), self._writing:
                pass

    @property
    def is_idle(self) -> bool:
        """Whether no checkpoint is being written or waited for."""
        return not self._writing.locked() and all(task.done() for task in self._tasks)

    # --- One commit ---

    async def _commit(self, cut: Cut, began: float, *, is_last: bool = False) -> Checkpointed:
        """Make the nodes' work durable, save the snapshots, and tell the nodes. A failure of a node fails the run."""
        run = self._run
        failure: NodeError | None = None
        try:
            await self.commits.make_durable(cut.snapshots)
            report = await self._save(cut)
        except NodeError as failed:
            failure = failed
            report = self._not_saved(cut, failed.error, f"{failed.node}: {run.error_shown(failed.error)}")
        report = replace(report, seconds=run.core.clock.now() - began)
        if self._writer is not None:
            self._record_result(self._writer, cut, report)
            if is_last:
                run.last_checkpoint = report
                self._last = _LastCheckpoint.REPORTED
        try:
            if report.committed:
                await self.commits.committed(cut.snapshots)
                if is_last:  # a failover since `make_durable` may have lost rows, and nothing later would notice
                    sinks = [runner.node.name for runner in self._steps.sinks if runner.node._may_lose_rows]
                    await self.commits.make_durable({name: cut.snapshots[name] for name in sinks})
        except NodeError as failed:
            failure = failed
        if failure is not None:
            run.failed(failure.node, NO_ITEM, failure.error)
        elif not report.committed and self.commits.are_needed and not is_last:
            if cut.reason == "demand":  # an explicit call has asked for it, such as `run.checkpoint()`
                self._request_checkpoint()  # try again, because rows wait for it
            else:  # no row would ever be written, and no item would reach another shard
                run.failed("", NO_ITEM, StateError(report.problem, code=self._problem_code))
        return report

    async def _save(self, cut: Cut) -> Checkpointed:
        """Write a checkpoint. If that fails, the report says why.

        Raises: NodeError; on one loop, WentBackError if the caller must save new snapshots instead.
        """
        writer, clock = self._writer, self._run.core.clock
        if writer is None:
            return Checkpointed(committed=True, epoch=cut.epoch)
        began = clock.now()
        try:
            write = partial(self._write, writer, cut)
            info = await self.commits.insist(STORE, write, partial(self._should_write_again, cut, began))
        except (StateError, OSError) as error:
            if isinstance(error, LostPiecesError | WentBackError):
                self._begin_new_logs(cut)
            # The final snapshots of a stopped run are gone.
            if isinstance(error, WentBackError) and isinstance(writer, StoreWriter) and not self._run.lifecycle.over:
                writer.predecessors = set()
                lost = "it has lost the newest checkpoints and any savepoints of that time"
                message = f"{error}; {lost}, so the run saves its whole state again"
                self._run.events.add("store.went_back", message, level="warning")
                raise
            return self._not_saved(cut, error, self._describe_problem(error))
        for state in cut.incremental_states():
            state.saved()
        writer.positions = cut.positions
        self.commits.adapt_to_save_time(clock.now() - began)
        return Checkpointed(committed=True, id=info.id, epoch=cut.epoch, seconds=clock.now() - began, bytes=info.bytes)

    def _begin_new_logs(self, cut: Cut) -> None:
        """Have the next checkpoint save all keys, because the store lacks what the changes in `cut` build on."""
        for state in cut.incremental_states():
            state.lost()
        core = self._run.core
        for name, final in core.final_snapshots.items():
            core.final_snapshots[name] = with_new_log(core.by_name[name], final)

    def _write(self, writer: CheckpointWriter, cut: Cut) -> Info:
        """In a thread: make the output of the nodes that are not `Committing` durable too, and write the checkpoint."""
        for name in cut.snapshots:
            try:
                if name not in self.commits.links:
                    self._run.core.by_name[name].node.make_durable()
            except user_failure() as error:
                raise NodeError(name, error) from error
        cut.encoded()  # first, so that the time for encoding is not reported as a wait for the store
        return self.commits.in_store(writer.write, cut)

    def _should_write_again(self, cut: Cut, began: float, error: BaseException) -> bool:
        """Return whether to wait after `error`, and then write the same checkpoint again.

        That is better than a new checkpoint, whose barrier would push more rows into sinks. If the run cannot go on
        without the checkpoint, this also reports the first failure.
        """
        writer = self._writer
        if isinstance(error, NodeError) or cut.reason == "demand" or writer is None:
            return False  # a caller that has asked for a checkpoint ("demand") gets an answer at once
        if not self.commits.are_needed:
            # After a regular checkpoint, the next one is as good as this one.
            return is_locked_or_away(error) and cut.reason != "interval"
        is_shard = self._run.graph.cluster_run is not None
        # A store that has never answered may have a wrong address. Only a shard waits for it all the same.
        if not is_outage(error) or (never_answered(error) and not is_shard):
            return False
        if isinstance(error, Exception) and writer.problem is None:
            report = self._not_saved(cut, error, self._describe_problem(error))
            self._record_result(writer, cut, replace(report, seconds=self._run.core.clock.now() - began))
        return True

    def _not_saved(self, cut: Cut, error: BaseException, problem: str) -> Checkpointed:
        """Return the report of a checkpoint that has failed, and note the code of its error."""
        self._problem_code = problem_code(error)
        return Checkpointed(committed=False, epoch=cut.epoch, problem=problem)

    def _describe_problem(self, error: Exception) -> str:
        """Say why a checkpoint failed, without quoting items that the graph's `redact` hides."""
        if isinstance(error, UnkeptError) and self._run.graph.redact is not show_item:
            return (
                f"{error.node}: what its snapshot() returned cannot be encoded; the reason is hidden by the graph's "
                f"redact=, so run it without redact= on items that may be shown"
            )
        return str(error) or repr(error)

    def _for_history(self, cut: Cut, report: Checkpointed) -> CheckpointRecord:
        at = self._run.core.clock.wall()
        if not report.committed:
            return CheckpointRecord(at, report.seconds, "failed")
        states = cut.encoded().nodes
        drawn = [node.name for node in self._run.graph if not _is_between_shards(node)]
        sizes = [(states[name]._size, name) for name in drawn if name in states]
        size, largest = max(sizes, default=(None, None))
        return CheckpointRecord(at, report.seconds, "committed", report.id, report.bytes, largest, size)

    def _record_result(self, writer: CheckpointWriter, cut: Cut, report: Checkpointed) -> None:
        """Count a checkpoint, and add an event about it."""
        run = self._run
        writer.problem_code = None if report.committed else self._problem_code
        writer.problem = report.problem
        writer.history = (self._for_history(cut, report), *writer.history)[:CHECKPOINTS_SHOWN]
        if report.committed:
            writer.committed += 1
            self._failed_in_a_row = 0
            writer.last_id = report.id
            if cut.reason != "interval" or not waiting_items(cut.snapshots):
                writer.last_whole_id = report.id
            writer.last_at = run.core.clock.wall()
            content = f"everything before epoch {report.epoch}" if report.epoch else "the state at the start"
            run.events.add("checkpoint.committed", f"checkpoint {report.id} saved ({content})")
        else:
            writer.failed += 1
            run.events.add(
                "checkpoint.failed",
                f"no checkpoint of epoch {report.epoch}: {report.problem}",
                level="error",
                code=self._problem_code,
            )
            self._failed_in_a_row += 1
            if self._failed_in_a_row == _FAILURES_BEFORE_A_WARNING:
                message = (
                    f"{self._failed_in_a_row} checkpoints in a row have failed, so a crash would undo all work since "
                    f"the last good one; repair the cause, or a suspend will fail too: {report.problem}"
                )
                run.events.add("checkpoint.keeps_failing", message, level="error", code=self._problem_code)

    # --- With and without an event loop ---

    def run_soon(self, work: Coroutine[None, None, None], name: str) -> None:
        """Do `work` in a task of this name, or at once if the run has no event loop."""
        if self._run.loop is None:
            self._run_now(work)
        else:
            self._run_as_task(work, name)

    def _run_as_task(self, work: Coroutine[None, None, None], name: str) -> None:
        assert self._run.loop is not None  # noqa: S101 - the callers have checked it
        task = self._run.loop.create_task(self._fail_run_on_error(work), name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _run_now(self, work: Coroutine[None, None, None]) -> None:
        """Run a coroutine to its end now, without an event loop. In virtual time nothing in it has to suspend."""
        was_blocking = self.commits.is_blocking
        self.commits.is_blocking = True  # it then repeats calls without sleeping, which would need a loop
        try:
            with suppress(StopIteration):
                work.send(None)
        finally:
            self.commits.is_blocking = was_blocking

    async def _fail_run_on_error(self, work: Coroutine[None, None, None]) -> None:
        try:
            await work
        except NodeError as failed:
            self._run.failed(failed.node, NO_ITEM, failed.error)
        except Exception as error:  # nobody awaits this task, and the run would wait for ever
            self._run.failed("", NO_ITEM, error)


def _is_between_shards(node: Node) -> bool:
    return node.hears_marks or (isinstance(node, Source) and node.gives_marks)


def _check_gone_back(way_back: WayBack | None, first: Checkpointed, code: str | None) -> None:
    """Raise NodeError unless the `first` checkpoint has made the older state the newest.

    Otherwise no sink may remove rows: a resume after a crash would take the later state, which counts on them.
    """
    if not first.committed:
        target = "an older state" if way_back is None else f"savepoint {way_back.name!r}"
        message = f"the run cannot go back to {target}, and has changed nothing: {first.problem}"
        raise NodeError(STORE, StateError(message, code=code))
