"""Start runs: on the caller's event loop, or in a thread with a loop of its own."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import nullcontext, suppress
from contextvars import copy_context
from dataclasses import dataclass
from functools import partial
from typing import Any
from weakref import ref

from streamweave_lab.actor import clear_actor
from streamweave_lab.clock import SYSTEM_CLOCK, Clock
from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpoints.commit_calls import STORE
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, StoreWriter
from streamweave_lab.engine.core.interfaces import Host
from streamweave_lab.engine.event_loop import in_kernel, monitor_of, scheduler_of
from streamweave_lab.engine.events.recording import Recording, record_bytes
from streamweave_lab.engine.events.unseen_failures import show_failure_if_unseen
from streamweave_lab.engine.events.virtual_recording import VirtualRecording
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.queue import join_queues
from streamweave_lab.engine.readings.build_status import build_status
from streamweave_lab.engine.readings.read_losses import warn_if_unwatched
from streamweave_lab.engine.replacing.replace_run import Replacing
from streamweave_lab.engine.resuming.describe_changes import warn_under_the_cell
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.engine.starting.calling_thread import interruptible
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.outages import impatiently, is_locked_or_away, without_waiting
from streamweave_lab.status.document import EventStatus
from streamweave_lab.threads import outcome_of
from streamweave_lab.views.display import hook_this_kernel

_FAREWELL_SECONDS = 5.0


def start(
    graph: Graph, config: Config | None, *, host: str, replace: str | None, keeping: Mapping[str, Any]
) -> LocalRun:
    """See `Graph.start`."""
    if host not in ("loop", "thread"):
        raise ValueError(f'host must be "loop" or "thread", not {host!r}')
    if replace not in (None, "suspend", "drain", "stop"):
        raise ValueError(f'replace must be "suspend", "drain" or "stop", not {replace!r}')
    asked = Asked(graph, config, replace, host, CheckpointOptions(**keeping, may_hand_over=True), replaces=True)
    if in_kernel():
        hook_this_kernel()
    if host == "loop":
        _check_loop(graph.name)
    replacing = _replacing(asked)
    replacing.check()
    with interruptible() if in_kernel() else nullcontext():  # a node may block while it is opened
        run = _start_in_thread(asked, replacing) if host == "thread" else _start_here(asked, replacing)
    replacing.after_start(run)
    return show_failure_if_unseen(run)


def _check_loop(name: str) -> None:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        raise RuntimeError(
            f"no event loop is running here to start {name!r} on; "
            f'use start(host="thread"), run_to_end(), or await inside asyncio.run()'
        ) from None


def _replacing(asked: Asked) -> Replacing:
    if asked.keeping.hands_over:
        from streamweave_lab.engine.replacing.hand_over import HandOver

        return HandOver(asked.graph, asked.config, asked.keeping, asked.replace)
    return Replacing(asked.graph, asked.config, asked.keeping, asked.replace)


def open_shard(
    graph: Graph,
    config: Config | None,
    writer: CheckpointWriter,
    resumed: Callable[[], Resume | None],
    *,
    gate: asyncio.Event | None,
    observer: Callable[[EventStatus], None] | None = None,
    host: Host | None = None,
    batch_size: int | None = None,
) -> LocalRun:
    """Start a run on this loop that `sw.runs()` does not list and that replaces no other: a shard.

    Until its `gate` opens, it changes nothing outside. If it cannot begin, it is returned as a failed run.
    """
    loop = asyncio.get_running_loop()
    clock, where = (loop.clock, "virtual") if isinstance(loop, VirtualLoop) else (SYSTEM_CLOCK, "loop")
    host = host or scheduler_of(loop, clock)
    run = LocalRun(Execution(graph, config, clock, host, where=where, loop=loop, batch_size=batch_size), writer)
    assert run.checkpointer is not None  # noqa: S101 - it has a writer
    run.checkpointer.gate = gate
    if observer is not None:
        run.observe(observer)
    run.lifecycle.move(State.STARTING, "start")
    with suppress(StreamweaveError):
        copy_context().run(_begin_unasked, run, loop, resumed)
    return run


@dataclass(frozen=True)
class Asked:
    """The options with which a run was started."""

    graph: Graph
    config: Config | None
    replace: str | None
    where: str
    keeping: CheckpointOptions
    replaces: bool = False
    """Whether the run replaces an earlier one of its name."""

    def made(
        self, clock: Clock, host: Host, loop: asyncio.AbstractEventLoop | None, batch_size: int | None = None
    ) -> LocalRun:
        """Return the run, not started yet."""
        execution = Execution(self.graph, self.config, clock, host, where=self.where, loop=loop, batch_size=batch_size)
        run = LocalRun(execution, self.keeping.checkpoints(in_real_time=clock is SYSTEM_CLOCK))
        execution.queues = join_queues(run.core.sources, run.name, loop, replaces=self.replaces)
        run.observe(partial(warn_if_unwatched, run.name))
        run.observe(partial(warn_under_the_cell, run.name, is_live=self.replaces))
        run.core.may_hand_over = self.replaces and self.keeping.store is None
        run.core.keeps_open = self.keeping.at_end == "suspend"
        if clock is SYSTEM_CLOCK and loop is not None:
            execution.recording = Recording(execution, build_status, loop)
        elif self.where == "virtual" and self.keeping.store is not None:  # run_to_end(), and no test in virtual time
            execution.recording = VirtualRecording(execution, build_status)
        if run.checkpointer is not None:
            run.on_end(run.checkpointer.leave)
        if execution.recording is not None and isinstance(writer := run.checkpoints, StoreWriter):
            execution.recording.keep_in(
                writer.store,
                record_bytes(self.keeping.record),
                lambda: writer.has_place and not writer.lost,
                lambda: writer.last_bytes,
            )
        return run

    def resumed(self, run: LocalRun) -> Resume | None:
        """Take the store's lease, and return what the run resumes from. Raises: StateError."""
        if isinstance(run.checkpoints, StoreWriter):
            run.checkpoints.take(run.name, partial(_goes_on, ref(run)))
        return self.keeping.resumed(self.graph, self.config, has_lease=True)


def _goes_on(run: ref[LocalRun]) -> bool:
    """Return whether a run is still alive. One whose loop was closed will never end, and counts as ended."""
    there = run()
    return there is not None and not there.lifecycle.over and (there.loop is None or not there.loop.is_closed())


def _start_here(asked: Asked, replacing: Replacing) -> LocalRun:
    run = made_for(asyncio.get_running_loop(), asked)
    replacing.enter(run)
    run.lifecycle.move(State.STARTING, "start")
    if not replacing.earlier:
        _enter(run, asked, replacing)
        return run
    context = copy_context()
    context.run(replacing.open_early, run)
    run.replacing = asyncio.create_task(_begin_after(run, asked, replacing), context=context)
    return run


async def _begin_after(run: LocalRun, asked: Asked, replacing: Replacing) -> None:
    if not await replacing.wait(run):
        return
    try:
        _enter(run, asked, replacing)
    except Exception:
        if run.failure is None:  # the run reports its failure itself, and nobody awaits this task
            raise


def made_for(loop: asyncio.AbstractEventLoop, asked: Asked, batch_size: int | None = None) -> LocalRun:
    """Return a run for this loop, not started yet."""
    clock: Clock = loop.clock if isinstance(loop, VirtualLoop) else SYSTEM_CLOCK
    scheduler = scheduler_of(loop, clock)
    return asked.made(clock, scheduler, loop, batch_size)


def _enter(run: LocalRun, asked: Asked, replacing: Replacing) -> None:
    """Begin a run on its loop, and monitor the loop unless its time is virtual."""
    assert run.loop is not None  # noqa: S101 - made for a loop
    # What the run starts here inherits this context, and must not count as done by the author of the start.
    copy_context().run(_begin_unasked, run, run.loop, partial(replacing.resumed, partial(asked.resumed, run)))
    replacing.begun(run)
    replacing.let_go()


def _begin_unasked(run: LocalRun, loop: asyncio.AbstractEventLoop, resumed: Callable[[], Resume | None]) -> None:
    clear_actor()
    if run.core.clock is SYSTEM_CLOCK:
        monitor = run.execution.monitor = monitor_of(loop)
        monitor.enter(run.execution)
        run.on_end(partial(monitor.leave, run.execution))
    begin_on(run, loop, resumed)


def begin_on(run: LocalRun, loop: asyncio.AbstractEventLoop, resumed: Callable[[], Resume | None]) -> None:
    """Begin a run on its loop. If its store is locked or away, it begins when that is over."""
    scheduler = scheduler_of(loop)
    scheduler.add(run.execution)
    run.on_end(partial(scheduler.remove, run.execution))
    if run.core.clock is not SYSTEM_CLOCK:
        run.execution.begin(resumed)
        return
    with without_waiting():
        found = outcome_of(resumed)
    if (error := found.exception()) is not None and is_locked_or_away(error) and run.checkpointer is not None:
        run.execution.waits_to_begin = run.checkpointer.commits.shown(error)
        run.replacing = loop.create_task(_begin_when_free(run, resumed))
    else:
        run.execution.begin(found.result)


async def _begin_when_free(run: LocalRun, resumed: Callable[[], Resume | None]) -> None:
    """Read a store that is locked or away in a thread, for as long as that takes, and then begin the run."""
    assert run.checkpointer is not None  # noqa: S101 - it has a store
    found: Future[Resume | None] = Future()
    commits = run.checkpointer.commits
    try:
        with impatiently():
            found.set_result(await commits.insist(STORE, partial(commits.in_store, resumed), is_locked_or_away))
    except Exception as error:
        found.set_exception(error)
    run.execution.waits_to_begin = ""
    if run.lifecycle.over:
        run.checkpointer.leave()
        return
    with suppress(Exception):  # the run reports its failure itself, and nobody awaits this task
        run.execution.begin(found.result)


def _start_in_thread(asked: Asked, replacing: Replacing) -> LocalRun:
    started: list[LocalRun] = []
    trouble: list[BaseException] = []
    ready = threading.Event()

    async def live() -> None:
        try:
            started.append(_start_here(asked, replacing))
        except BaseException as error:
            trouble.append(error)
            raise
        finally:
            ready.set()
        await started[0].execution.over()
        await asyncio.sleep(0.05)  # so that verbs awaited from another loop get their answer
        await _farewell()

    def run_loop() -> None:
        try:
            asyncio.run(live())
        except BaseException:
            if not trouble:
                raise

    threading.Thread(target=run_loop, name=f"run {asked.graph.name}", daemon=True).start()
    ready.wait()
    if trouble:
        raise trouble[0]
    return started[0]


async def _farewell() -> None:
    """Wait until every verb under way has answered and every cancelled task has ended."""
    others = asyncio.all_tasks() - {asyncio.current_task()}
    if others:
        await asyncio.wait(others, timeout=_FAREWELL_SECONDS)
