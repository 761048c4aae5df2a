"""Take the checkpoints of a run, commit them, and tell its nodes. This is the same for every kind of run."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Coroutine, Iterator
from contextlib import suppress
from contextvars import Context
from dataclasses import replace
from functools import partial

from streamweave_lab.engine.checkpoints.commit_calls import STORE, Commits, NodeError
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, Cut, StoreWriter, UnkeptError
from streamweave_lab.engine.core.interfaces import NO_ITEM, NodeSnapshot
from streamweave_lab.engine.core.opening import first_snapshot, take_first_snapshots
from streamweave_lab.engine.core.snapshots.capture import log_changes
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.reports import Checkpointed
from streamweave_lab.engine.resuming.earlier_runs import show_earlier_runs
from streamweave_lab.engine.resuming.going_back import WayBack
from streamweave_lab.engine.starting.begin_sinks import StartSteps, Step, left_behind, needs_first_checkpoint
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.state.file_errors import is_disk_full, is_outage
from streamweave_lab.state.outages import is_locked_or_away, never_answered
from streamweave_lab.state.pieces import LostPiecesError
from streamweave_lab.state.savepoint_returns import note_return
from streamweave_lab.state.store import Info, Reason

CHECKPOINT_SECONDS = 30.0
"""The default time between two checkpoints of a run in real time."""
RETRY_SECONDS = 1.0
"""Seconds until the next try if a checkpoint was due and could not be taken."""

_TAKING = (State.RUNNING, State.DRAINING, State.SUSPENDING)


class CheckpointScheduler:
    """Takes the checkpoints of a run: before the first item, regularly, on request, and at the end.

    Nodes take their snapshots on the event loop. All else happens in threads. Without a `writer` nothing is saved.
    """

    def __init__(self, run: Execution, writer: CheckpointWriter | None) -> None:
        self._run, self._writer = run, writer
        self.commits = Commits(run, self._asked, has_store=writer is not None)
        if isinstance(writer, StoreWriter):
            self.commits.keep_journals(lambda: writer.has_savepoints)
        self.gate: asyncio.Event | None = None
        """If set before the start: nothing is changed outside the process until it opens."""
        self.is_prepared = False
        """Whether every node is open and every sink has agreed to start."""
        self._beginning: dict[str, NodeSnapshot] | None = None
        """The snapshots with which the run begins; None if the newest checkpoint has the same."""
        self._writing = asyncio.Lock()
        """Held while a checkpoint is committed, so that they are in the order of their epochs."""
        self._tasks: set[asyncio.Task[None]] = set()
        """Kept here because the event loop refers to its tasks only weakly."""
        self._timer: asyncio.TimerHandle | None = None
        self._every: float | None = None
        self._is_asked = self._is_taking = self._ends = False
        run.on_end(self._cancel_timer)
        run.core.needs_final_snapshots = writer is not None or self.commits.are_needed
        if writer is not None and writer.takes_pieces:
            for state in run.core.runners:
                log_changes(state, lambda: writer.takes_pieces)

    # --- The start ---

    def prepare(self) -> None:
        """Do what must succeed for `start` to return: the first snapshots, and the checks that need no waiting."""
        run, resumed = self._run, self._run.resume_from
        self._steps = StartSteps(run.core, resumed)
        if self._writer is not None and (resumed is None or needs_first_checkpoint(run.core, resumed)):
            self._beginning = take_first_snapshots(run.core)
        if self.gate is None and (self._writer is not None or resumed is not None):
            try:
                self._take_quick(self._steps.checks)
            except NodeError as failed:
                run.core.opening = failed.node
                raise failed.error from failed.error.__cause__

    def begin(self) -> None:
        """Start the sinks, write the first checkpoint, open the sources, and then take checkpoints regularly.

        Raises: StateError if it is found at once that a sink cannot resume.
        """
        run, steps = self._run, self._steps
        try:
            has_place = self._writer is None or self._writer.has_place
            is_simple = has_place and self._beginning is None and self.gate is None and not self.commits.are_needed
            is_done = is_simple and all(map(self._take_quick, (steps.checks, steps.beginnings, steps.undoings)))
            if is_done and not (run.recording and run.recording.is_written):
                run.core.open_sources()
            elif run.loop is None or (self.commits.is_virtual and self.gate is None):
                self._complete(self._start())
            else:
                self._go(self._start(), "start")
        except NodeError as failed:
            run.failed(failed.node, NO_ITEM, failed.error)
            if run.resume_from is not None and isinstance(failed.error, StateError):
                raise failed.error from failed.error.__cause__
        if self._writer is not None:
            self._every = self._writer.every
        elif self.commits.are_needed and not self.commits.is_virtual:
            self._every = CHECKPOINT_SECONDS
        self._take_after(0.0 if self._is_asked else self._every)

    def _take_quick(self, steps: deque[Step]) -> bool:
        """Take steps as long as none has to wait. Return whether all are done. Raises: NodeError."""
        while steps and steps[0].driver.is_quick:
            try:
                steps[0].call()
            except user_failure() as error:
                if steps[0].driver.may_pass(error):
                    return False
                raise NodeError(steps[0].node, error) from error
            steps.popleft()
        return not steps

    async def _take_all(self, steps: deque[Step]) -> None:
        while steps and not self._run.lifecycle.over:
            step = steps.popleft()
            await self.commits.call(step.node, step.call, is_quick=step.driver.is_quick)

    async def _start(self) -> None:
        run, steps = self._run, self._steps
        async with run.changing:
            await self._take_all(steps.checks)
            if steps.sinks and self._writer is not None and not self._writer.has_place:
                await self._insist_on_store(self._writer)
            self.is_prepared = True
            if self.gate is not None:
                run.on_end(self.gate.set)
                await self.gate.wait()
            await self._save_before_handovers()
            await self._take_all(steps.beginnings)
            if run.lifecycle.over:
                return
            if self._beginning is not None:
                await self._commit_beginning(self._beginning)
            elif run.resume_from is not None:
                async with self._writing:
                    await self.commits.committed(dict(run.core.newest_snapshots))
            await self._take_all(steps.undoings)
            if run.recording is not None:
                await run.recording.begin()
            run.core.open_sources()

    async def _insist_on_store(self, writer: CheckpointWriter) -> None:
        """Keep sinks from beginning with a store that is wrong, because no resume could take their rows back."""
        try:
            take = partial(writer.take_place, self._run.name)
            await self.commits.insist(STORE, take, lambda error: is_outage(error) and not is_disk_full(error))
        except StateError as error:
            if not is_disk_full(error):  # the first checkpoint reports that, and later ones may succeed
                raise NodeError(STORE, error) from error

    async def _save_before_handovers(self) -> None:
        """Make an older state the newest before a sink removes what other writers have added since."""
        run, sinks = self._run, [sink.node for sink in self._steps.sinks]
        way = None if run.resume_from is None else run.resume_from.way_back
        handovers = [sink._handover for sink in sinks if sink._handover]
        goes_back = handovers if way else any(each.goes_back for each in handovers)
        # The state that a shard opens is the newest already.
        if goes_back and self._beginning is not None and run.graph.cluster_run is None:
            kept = {
                sink.name: run.core.newest_snapshots[sink.name]
                for sink in sinks
                if sink.name in run.core.newest_snapshots
            }
            async with self._writing:
                _check_gone_back(way, await self._save(Cut(run.name, 0, "start", self._beginning | kept, run.config)))

    async def _commit_beginning(self, snapshots: dict[str, NodeSnapshot]) -> None:
        run, self._beginning = self._run, None
        for sink in self._steps.sinks:
            try:
                snapshots[sink.node.name] = first_snapshot(run.core, sink)
            except user_failure() as error:
                raise NodeError(sink.node.name, error) from error
        async with self._writing:
            if self._writer is not None and run.resume_from is None:
                read = partial(self.commits.in_store, self._writer.earlier, run.name)
                earlier = await self.commits.insist(STORE, read, is_locked_or_away)
                if warning := left_behind(run.graph, earlier):
                    run.events.add("run.began_anew", warning, level="warning")
                if (store := getattr(self._writer, "store", None)) is not None:
                    show = partial(show_earlier_runs, store, run.name, [each.node for each in run.core.sources])
                    await self.commits.insist(STORE, partial(self.commits.in_store, show), is_locked_or_away)
            report = await self._commit(Cut(run.name, 0, "start", snapshots, run.config), run.core.clock.now())
            if run.resume_from is not None and run.resume_from.way_back is not None:
                await self._note_return(run.resume_from.way_back, report)

    async def _note_return(self, way: WayBack, first: Checkpointed) -> None:
        _check_gone_back(way, first)
        if isinstance(self._writer, StoreWriter) and not way.is_noted:
            note = partial(note_return, self._writer.store, way.name, way.savepoint, self._writer.taken_at)
            try:
                await self.commits.insist(STORE, partial(self.commits.in_store, note), is_locked_or_away)
            except StateError as error:
                raise NodeError(STORE, error) from error

    # --- While the run works ---

    async def take(self, reason: Reason) -> Checkpointed:
        """Send a barrier through the graph, and commit the snapshots that the nodes take at it."""
        run = self._run
        async with run.changing, run.ending_for("checkpoint"):
            began = run.core.clock.now()
            met = await run.send_barrier(snapshot=True)
            if met is None:
                return Checkpointed(False, problem="the run ended before every node had met the barrier")
            async with self._writing:
                return await self._commit(Cut(run.name, met.epoch, reason, met.snapshots, run.config), began)

    def waits(self) -> Iterator[str]:
        """Yield a sentence for each database for which the run waits. From any thread."""
        return self.commits.waits()

    def _asked(self) -> None:
        if not self._is_asked:
            self._is_asked = True
            if not self._is_taking:
                self._take_after(0.0)

    def _take_after(self, seconds: float | None) -> None:
        self._cancel_timer()
        with suppress(ReferenceError):  # the run has ended, and nobody uses it
            if seconds is not None and self._run.loop is not None and not self._run.lifecycle.over:
                self._timer = self._run.loop.call_later(seconds, self._take_if_due, context=Context())

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _take_if_due(self) -> None:
        state = self._run.lifecycle.state
        if state is State.RUNNING or (self._is_asked and state in _TAKING):
            self._is_asked, self._is_taking = False, True
            self._go(self._take_due(), "checkpoint")
        else:
            self._take_after(min(RETRY_SECONDS, self._every or RETRY_SECONDS))

    async def _take_due(self) -> None:
        try:
            await self.take("interval")
        finally:
            self._is_taking = False
        self._take_after(0.0 if self._is_asked else self._every)

    # --- The end ---

    def end(self) -> None:
        """Commit the final snapshots of the nodes, and then end the run."""
        run = self._run
        if self._ends:
            return
        if not run.core.needs_final_snapshots:
            run.finish()
            return
        self._ends = True
        reason: Reason = "suspend" if run.is_suspending else "drain" if run.draining else "end"
        last = self._end(Cut(run.name, run.core.epoch, reason, dict(run.core.final_snapshots), run.config))
        self._complete(last) if run.loop is None else self._go(last, "last checkpoint")

    async def _end(self, cut: Cut) -> None:
        run, writer = self._run, self._writer
        try:
            async with self._writing:
                report = await self._commit(cut, run.core.clock.now(), is_last=True)
            if writer is not None and run.is_suspending and not report.committed:
                # No run can resume from this suspend, so it must not look like a success.
                newest = writer.last_id or (run.resume_from and run.resume_from.id)
                left = f"the newest is checkpoint {newest}" if newest else "there is no earlier one"
                problem = f"the state could not be saved in a checkpoint: {report.problem or ''}; {left}"
                run.failed("", NO_ITEM, StateError(problem))
            run.finish()
        finally:
            if writer is not None:
                writer.leave()

    def leave(self) -> None:
        """Release the store's lease, or have the last checkpoint do so when it is written.

        That checkpoint may still be on its way if a drain took too long and the run was stopped.
        """
        if self._writer is not None and (not self._ends or self._run.last_checkpoint is not None):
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
        run, failure = self._run, None
        try:
            await self.commits.make_durable(cut.snapshots)
            report = await self._save(cut)
        except NodeError as failed:
            problem, failure = f"{failed.node}: {run.error_shown(failed.error)}", failed
            report = Checkpointed(False, epoch=cut.epoch, problem=problem)
        report = replace(report, seconds=run.core.clock.now() - began)
        if self._writer is not None:
            self._note(self._writer, report)
            if is_last:
                run.last_checkpoint = report
        try:
            if report.committed:
                await self.commits.committed(cut.snapshots)
        except NodeError as failed:
            failure = failed
        if failure is not None:
            run.failed(failure.node, NO_ITEM, failure.error)
        elif not report.committed and self.commits.are_needed and not is_last:
            if cut.reason == "demand":
                self._asked()  # rows wait for it
            else:  # no row would ever be written, and no item would reach another shard
                run.failed("", NO_ITEM, StateError(report.problem))
        return report

    async def _save(self, cut: Cut) -> Checkpointed:
        """Write a checkpoint. If that fails, the report says why. Raises: NodeError."""
        writer, clock = self._writer, self._run.core.clock
        if writer is None:
            return Checkpointed(True, epoch=cut.epoch)
        began = clock.now()
        try:
            info = await self.commits.insist(STORE, partial(self._write, writer, cut), partial(self._waits_for, cut))
        except (StateError, OSError) as error:
            for state in cut.logged() if isinstance(error, LostPiecesError) else ():
                state.lost()
            return Checkpointed(False, epoch=cut.epoch, problem=self._problem(error))
        for state in cut.logged():
            state.saved()
        writer.positions = cut.positions
        self.commits.pace(clock.now() - began)
        return Checkpointed(True, info.id, cut.epoch, 0.0, info.bytes)

    def _write(self, writer: CheckpointWriter, cut: Cut) -> Info:
        for name in cut.snapshots:
            try:
                if not self.commits.is_linked(name):
                    self._run.core.by_name[name].node.make_durable()
            except user_failure() as error:
                raise NodeError(name, error) from error
        cut.encoded()  # first, so that the time for encoding does not count as the store's silence
        return self.commits.in_store(writer.write, cut)

    def _waits_for(self, cut: Cut, error: BaseException) -> bool:
        """Return whether to write a checkpoint again. A new barrier instead would push more rows into the sinks."""
        if isinstance(error, NodeError) or cut.reason == "demand" or self._writer is None:
            return False
        if self.commits.are_needed:
            waits = is_outage(error) and (self._run.graph.cluster_run is not None or not never_answered(error))
        else:  # the next regular checkpoint is as good as this one
            waits = is_locked_or_away(error) and cut.reason != "interval"
        if waits and isinstance(error, Exception) and self._writer.problem is None and self.commits.are_needed:
            self._note(self._writer, Checkpointed(False, epoch=cut.epoch, problem=self._problem(error)))
        return waits

    def _problem(self, error: Exception) -> str:
        if isinstance(error, UnkeptError) and self._run.graph.redact is not show_item:
            return (
                f"{error.node}: what its snapshot() returned cannot be encoded; the reason is hidden by the graph's "
                f"redact=, so run it without redact= on items that may be shown"
            )
        return str(error) or repr(error)

    def _note(self, writer: CheckpointWriter, report: Checkpointed) -> None:
        """Count a checkpoint, and add an event about it."""
        run = self._run
        writer.note(report, run.core.clock.wall())
        if report.committed:
            content = f"everything before epoch {report.epoch}" if report.epoch else "the state at the start"
            run.events.add("checkpoint.committed", f"checkpoint {report.id} saved ({content})")
        else:
            run.events.add(
                "checkpoint.failed", f"no checkpoint of epoch {report.epoch}: {report.problem}", level="error"
            )

    # --- With and without an event loop ---

    def _go(self, work: Coroutine[None, None, None], name: str) -> None:
        assert self._run.loop is not None  # noqa: S101 - the callers have checked it
        self._tasks.add(task := self._run.loop.create_task(self._or_fail(work), name=name))
        task.add_done_callback(self._tasks.discard)

    def _complete(self, work: Coroutine[None, None, None]) -> None:
        """Do all of `work` now. In virtual time nothing in it has to suspend."""
        before, self.commits.is_blocking = self.commits.is_blocking, True
        try:
            with suppress(StopIteration):
                work.send(None)
        finally:
            self.commits.is_blocking = before

    async def _or_fail(self, work: Coroutine[None, None, None]) -> None:
        try:
            await work
        except NodeError as failed:
            self._run.failed(failed.node, NO_ITEM, failed.error)
        except Exception as error:  # nobody awaits this task, and the run would wait for ever
            self._run.failed("", NO_ITEM, error)


def _check_gone_back(way: WayBack | None, first: Checkpointed) -> None:
    """Remove no rows unless the savepoint's state is the newest: after a crash the later state would lack them."""
    if not first.committed:
        to = "an older state" if way is None else f"savepoint {way.name!r}"
        said = f"the run cannot go back to {to}, and has changed nothing: {first.problem}"
        raise NodeError(STORE, StateError(said))
