"""Start a run of a graph on one event loop: the caller's loop, or a new one in a thread. `Graph.start` leads here.

A start has three steps:

1. `StartOptions.create_run` builds the run, with its checkpoint writer, queues and history.
2. If a run of the same name is active, a Replacing checks that the new run can take over, and ends the earlier one.
   That takes time, so `start` returns first, and a task does the rest.
3. `begin_on` gives the run to the loop's scheduler, reads the state to resume from, and opens the nodes.

`open_shard` is the short form for a *shard*, the copy of a graph that one worker runs.

The `LocalRun` is the user's handle. Its `execution` has the life of the run, and its `core` drives the nodes.
`checkpoints` writes to the store, and `checkpointer` decides when. A *lease* is the right to write a graph's state
there, which one run has at a time. A `Host` is the scheduler that gives the run its turns on the loop.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import nullcontext, suppress
from contextvars import copy_context
from dataclasses import dataclass
from functools import partial
from math import inf
from weakref import ref

from streamweave_lab.config.model import Config
from streamweave_lab.engine import registry
from streamweave_lab.engine.checkpoints.commit_calls import STORE
from streamweave_lab.engine.checkpoints.edit_keeper import EditKeeper, kept_bytes
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, StoreWriter
from streamweave_lab.engine.core.columns.plan import Audience
from streamweave_lab.engine.core.failures.memory_reserve import hold_reserve
from streamweave_lab.engine.core.interfaces import Host
from streamweave_lab.engine.event_loop import scheduler_of
from streamweave_lab.engine.events.recording import RunRecording, record_bytes
from streamweave_lab.engine.events.unseen_failures import show_failure_if_unseen
from streamweave_lab.engine.events.virtual_recording import VirtualRecording
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.execution_parts import Kept, Resume
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.loop_monitor import monitor_of
from streamweave_lab.engine.queue import QueueRunner, join_queues
from streamweave_lab.engine.readings.build_status import build_status
from streamweave_lab.engine.readings.read_losses import warn_if_unwatched
from streamweave_lab.engine.resuming.edits.describe_changes import warn_under_the_cell
from streamweave_lab.engine.resuming.replacing.early_results import EarlyResults
from streamweave_lab.engine.resuming.replacing.replace_run import Replacing
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.engine.starting.calling_thread import interruptible
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.engine.timers import clock_of
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.actor import clear_actor
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, Clock
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.helpers.platforms.marimo import in_this_session
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.state.outages import impatiently, is_locked_or_away, without_waiting
from streamweave_lab.status.document import EventStatus
from streamweave_lab.to_jupyter.display import hook_this_kernel

FindResume = Callable[[], Resume | None]
"""Returns the saved state that a run resumes from, or None if it begins anew. It may read a store."""

_LAST_TASKS_SECONDS = 5.0
"""How long the thread of an ended run waits for the tasks that are left on its loop."""


def start(
    graph: Graph, config: Config | None, *, host: str, replace: str | None, checkpointing: CheckpointOptions
) -> LocalRun:
    """Start a run with the arguments of `Graph.start`. Those about checkpoints come as one object."""
    if host not in ("loop", "thread"):
        raise ValueError(f'host must be "loop" or "thread", not {host!r}')
    if replace not in (None, "suspend", "drain", "stop"):
        raise ValueError(f'replace must be "suspend", "drain" or "stop", not {replace!r}')
    options = StartOptions(graph, config, replace, where=host, checkpointing=checkpointing, replaces=True)
    if in_kernel():
        hook_this_kernel()  # so that the notebook shows the runs, and ends them at its shutdown
        registry.adopt(graph.name, checkpointing.store)
    if host == "loop" and asyncio._get_running_loop() is None:
        raise RuntimeError(
            f"no event loop is running here to start {graph.name!r} on; "
            f'use start(host="thread"), run_to_end(), or await inside asyncio.run()'
        )
    replacing = _choose_replacing(options)
    replacing.check()
    with interruptible() if in_kernel() else nullcontext():  # Ctrl-C must work if a node blocks in `opened`
        run = _start_in_thread(options, replacing) if host == "thread" else _start_here(options, replacing)
    replacing.after_start(run)
    return show_failure_if_unseen(run)


def open_shard(
    graph: Graph,
    config: Config | None,
    writer: CheckpointWriter,
    resumed: FindResume,
    *,
    gate: asyncio.Event | None,
    observer: Callable[[EventStatus], None] | None = None,
    host: Host | None = None,
    batch_size: int | None = None,
) -> LocalRun:
    """Start a shard on this loop: a run that `sw.runs()` does not list, and that replaces no other.

    Until its `gate` is set, it changes nothing outside. If it cannot begin, it is returned as a failed run.
    """
    loop = asyncio.get_running_loop()
    clock = clock_of(loop)
    where = "virtual" if isinstance(loop, VirtualLoop) else "loop"
    host = host or scheduler_of(loop, clock)
    execution = Execution(graph, config, clock, host, where=where, loop=loop, batch_size=batch_size, audience="store")
    run = LocalRun(execution, writer)
    assert run.checkpointer is not None  # noqa: S101 - it has a writer
    run.checkpointer.gate = gate
    if observer is not None:
        run.observe(observer)
    run.lifecycle.move(State.STARTING, "start")
    with suppress(StreamweaveError):  # the run has the failure
        copy_context().run(_begin_monitored, run, loop, resumed)
    return run


# --- Step 1: build the run ---


@dataclass(frozen=True)
class StartOptions:
    """The options of one start, from which its run is built."""

    graph: Graph
    config: Config | None
    replace: str | None
    """How an earlier run of this name shall end: "suspend", "drain" or "stop"; None chooses by itself."""
    where: str
    """The word for the run's host in its Status: "loop", "thread" or "virtual"."""
    checkpointing: CheckpointOptions
    replaces: bool = False
    """Whether the run takes the place of any earlier one of its name. `run_to_end` does not."""

    def create_run_on(self, loop: asyncio.AbstractEventLoop, batch_size: int | None = None) -> LocalRun:
        """Return a run for this loop, not started yet."""
        clock = clock_of(loop)
        return self.create_run(clock, scheduler_of(loop, clock), loop, batch_size)

    def create_run(
        self, clock: Clock, host: Host, loop: asyncio.AbstractEventLoop | None, batch_size: int | None = None
    ) -> LocalRun:
        """Return a run that gets its turns from `host`, not started yet."""
        audience: Audience = "viewers"
        if self.checkpointing.store is not None:
            audience = "store"
        elif loop is None and not self.graph.supervise:
            audience = "nobody"
        execution = Execution(
            self.graph,
            self.config,
            clock,
            host,
            where=self.where,
            loop=loop,
            batch_size=batch_size,
            audience=audience,
        )
        in_real_time = clock is SYSTEM_CLOCK or self.where == "virtual"  # `run_to_end` goes by the real clock too
        run = LocalRun(execution, self.checkpointing.checkpoints(in_real_time=in_real_time))
        # A queue is a source into which the user's code puts items. It outlives the run.
        for queue in join_queues(run.core.sources, run.name, loop, replaces=self.replaces):
            execution.before_halt(partial(_leave_queue, execution, queue))
        # These two show important events as warnings, for users who look at no console or log.
        run.observe(partial(warn_if_unwatched, run.name))
        run.observe(partial(warn_under_the_cell, run.name, is_live=self.replaces))
        # Without a store, a newer run may ask for the state of the nodes.
        run.core.may_hand_over = self.replaces and self.checkpointing.store is None
        run.core.keeps_open = self.checkpointing.at_end == "suspend"  # windows stay open when the sources end
        if self.replaces or self.checkpointing.store is not None:  # a later run can continue where this one fails
            execution.keeps_work = _keep_work
            for runner in run.core.runners:
                runner.let_stop()
        if any(runner.facts.makes_calls for runner in run.core.runners):
            execution.before_halt(partial(_leave_unsaved_results, execution))
        self._add_recording(run)
        self._add_edit_keeper(run)
        if run.checkpointer is not None:
            run.on_end(run.checkpointer.leave)  # releases the lease; last, because the recording needs it
        return run

    def find_resume(self, run: LocalRun) -> Resume | None:
        """Take the store's lease, and return the state that the run resumes from. Raises: StateError."""
        if isinstance(run.checkpoints, StoreWriter):
            run.checkpoints.take(run.name, partial(_is_alive, ref(run)))
        return self.configure_for(run, self.checkpointing.resumed(self.graph, self.config, has_lease=True))

    def configure_for(self, run: LocalRun, resume: Resume | None) -> Resume | None:
        """Give a run that has not begun the values that `resume` takes from the earlier run, and return `resume`."""
        run.changes.begin_with(self.config if resume is None or resume.carried is None else resume.carried.config)
        return resume

    def _add_edit_keeper(self, run: LocalRun) -> None:
        """Add the EditKeeper, which saves a copy of the last checkpoint before each edit. It needs a store.

        Under `run_to_end` it saves no copies, and only deletes those that have expired.
        """
        writer, go_back = run.checkpoints, self.checkpointing.go_back
        if not isinstance(writer, StoreWriter):
            return
        limit = inf if go_back is None else kept_bytes(go_back)
        loop = run.loop if run.core.clock is SYSTEM_CLOCK else None
        copy_before = None if go_back is None or not limit else partial(writer.copier, run.name, limit)
        keeper = run.execution.edit_keeper = EditKeeper(run.execution, writer.store, limit, copy_before, loop)
        weak_keeper = ref(keeper)  # it refers to the writer
        writer.has_kept = lambda: (alive := weak_keeper()) is None or alive.has_kept
        run.on_end(keeper.end)

    def _add_recording(self, run: LocalRun) -> None:
        """Let the run record its history: in its store if it has one, and else only in memory on request."""
        execution, writer = run.execution, run.checkpoints
        if run.core.clock is SYSTEM_CLOCK and run.loop is not None:
            recording = RunRecording(execution, build_status, run.loop)
        elif self.where == "virtual" and self.checkpointing.store is not None:  # this is `run_to_end`
            recording = VirtualRecording(execution, build_status)
        else:
            return
        execution.recording = recording
        execution.before_halt(recording.add_pending_events)
        execution.on_end(recording.end)
        if isinstance(writer, StoreWriter):
            recording.keep_in(
                writer.store,
                record_bytes(self.checkpointing.record),
                has_lease=lambda: writer.has_lease and not writer.lost,
                checkpoint_bytes=lambda: writer.last_bytes,
            )


def _keep_work(execution: Execution, end: Callable[[Kept], None]) -> None:
    from streamweave_lab.engine.resuming.replacing.after_failure import keep_work  # most runs never fail
    from streamweave_lab.engine.resuming.replacing.paid_calls import after_calls_under_way

    after_calls_under_way(execution, partial(keep_work, execution, end))


def _leave_unsaved_results(execution: Execution) -> None:
    from streamweave_lab.engine.resuming.replacing.paid_calls import leave_unsaved_results  # most runs make no calls

    leave_unsaved_results(execution)


def _leave_queue(execution: Execution, queue: QueueRunner) -> None:
    """Disconnect an ending run from a queue. If the run could not start, the items stay for another run."""
    queue.leave(could_not_start=execution.failure is not None and not execution.core.sources_open)


def _is_alive(weak_run: ref[LocalRun]) -> bool:
    """Return whether a run still needs its lease. One whose loop was closed will never end, and counts as ended."""
    run = weak_run()
    if run is None or run.lifecycle.over:
        return False
    return run.loop is None or not run.loop.is_closed()


# --- Step 2: take the place of an earlier run ---


def _choose_replacing(options: StartOptions) -> Replacing:
    """Return a HandOver if the state comes from the earlier run in memory, and else a plain Replacing."""
    if options.checkpointing.hands_over:
        from streamweave_lab.engine.resuming.replacing.hand_over import HandOver

        return HandOver(options.graph, options.config, options.checkpointing, options.replace)
    return Replacing(options.graph, options.config, options.checkpointing, options.replace)


def _start_here(options: StartOptions, replacing: Replacing) -> LocalRun:
    """Start a run on the running loop. It begins now, or in a task when the earlier runs have ended."""
    run = options.create_run_on(asyncio.get_running_loop())
    replacing.register(run)
    run.lifecycle.move(State.STARTING, "start")
    if not replacing.earlier:
        _take_over(run, options, replacing)
        return run
    options.configure_for(run, replacing._trial_resume)  # for now; the earlier run may still change its values
    context = copy_context()
    context.run(replacing.open_early, run)  # opens what can be opened while the earlier run is active
    run.replacing = asyncio.create_task(_take_over_later(run, options, replacing), context=context)
    return run


async def _take_over_later(run: LocalRun, options: StartOptions, replacing: Replacing) -> None:
    if not await replacing.end_earlier_runs(run):
        return
    try:
        _take_over(run, options, replacing)
    except Exception:
        if run.failure is None:  # otherwise the run reports the error itself; nobody awaits this task
            raise


def _take_over(run: LocalRun, options: StartOptions, replacing: Replacing) -> None:
    """Begin a run, now that no earlier one of its name is active."""
    assert run.loop is not None  # noqa: S101 - it was built for a loop
    find_in_store = partial(options.find_resume, run)
    copy_context().run(
        _begin_monitored, run, run.loop, lambda: options.configure_for(run, replacing.find_resume(find_in_store))
    )
    replacing.after_begin(run)
    replacing.forget_earlier_runs()


def _start_in_thread(options: StartOptions, replacing: Replacing) -> LocalRun:
    """Start a run on a new loop in a new thread, and wait for that start. The thread ends after the run."""
    started: Future[LocalRun] = Future()

    async def start_and_wait() -> None:
        try:
            run = _start_here(options, replacing)
        except BaseException as error:  # the caller's thread raises it
            started.set_exception(error)
            return
        started.set_result(run)
        await run.execution.over()
        await asyncio.sleep(0.05)  # so that calls that are awaited from another loop get their answer
        if tasks := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait(tasks, timeout=_LAST_TASKS_SECONDS)

    threading.Thread(
        target=in_this_session(lambda: asyncio.run(start_and_wait())), name=f"run {options.graph.name}", daemon=True
    ).start()
    return started.result()


# --- Step 3: begin ---


def _begin_monitored(run: LocalRun, loop: asyncio.AbstractEventLoop, resumed: FindResume) -> None:
    """Begin a run, and in real time watch its loop for stalls. Call this in a copy of the context."""
    clear_actor()  # the run's tasks inherit this context, and their events must not name whoever started the run
    if run.core.clock is SYSTEM_CLOCK:
        monitor = monitor_of(loop)
        run.execution.monitor = monitor
        monitor.enter(run.execution)
        run.on_end(partial(monitor.leave, run.execution))
    begin_on(run, loop, resumed)


def begin_on(run: LocalRun, loop: asyncio.AbstractEventLoop, resumed: FindResume) -> None:
    """Begin a run on its loop. If its store is locked or unreachable, a task begins it when that is over."""
    hold_reserve()
    scheduler = scheduler_of(loop)
    scheduler.add(run.execution)
    run.on_end(partial(scheduler.remove, run.execution))
    if run.core.clock is not SYSTEM_CLOCK:  # virtual time
        run.execution.begin(resumed)
        return
    if run.graph.cluster_run is None:
        run.execution.trends.keep_looking(loop, partial(build_status, run.execution))
        run.on_end(run.execution.trends.stop)
    with without_waiting():  # the store raises instead of blocking the loop
        outcome = outcome_of(resumed)
    error = outcome.exception()
    if error is not None and is_locked_or_away(error) and run.checkpointer is not None:
        run.execution.waits_to_begin = run.checkpointer.commits.shown(error)  # the reason, for the Status
        # `replacing` holds any task that begins the run later, even if nothing is replaced.
        run.replacing = loop.create_task(_begin_when_store_answers(run, resumed, EarlyResults(run.core.runners)))
    else:
        run.execution.begin(outcome.result)  # any other error fails the run there


async def _begin_when_store_answers(run: LocalRun, resumed: FindResume, results: EarlyResults) -> None:
    """Try to read the store in a thread, for as long as it is locked or unreachable, and then begin the run."""
    assert run.checkpointer is not None  # noqa: S101 - it has a store
    outcome: Future[Resume | None] = Future()
    commits = run.checkpointer.commits
    try:
        with impatiently():  # each attempt waits only a second for a lock, and `insist` repeats it
            outcome.set_result(await commits.insist(STORE, partial(commits.in_store, resumed), is_locked_or_away))
    except Exception as error:
        outcome.set_exception(error)
    run.execution.waits_to_begin = ""
    if run.lifecycle.over:
        run.checkpointer.leave()  # the thread may have got the lease after the end
        return
    results.prepare_for_begin()
    with suppress(Exception):  # the run reports its failure itself, and nobody awaits this task
        run.execution.begin(outcome.result)
