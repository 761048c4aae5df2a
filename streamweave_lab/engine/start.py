"""Start runs: on the caller's event loop, or in a thread with a loop of its own."""

from __future__ import annotations

import asyncio
import errno
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from contextvars import copy_context
from dataclasses import dataclass
from functools import partial
from typing import Any
from weakref import ref

from streamweave_lab.actor import clear_actor
from streamweave_lab.clock import SYSTEM_CLOCK, Clock
from streamweave_lab.config.model import Config
from streamweave_lab.connectors.base.destination_sink import DestinationSink
from streamweave_lab.engine import registry
from streamweave_lab.engine.checkpoint_writer import CheckpointWriter, StoreWriter
from streamweave_lab.engine.commits import STORE
from streamweave_lab.engine.core.interfaces import NO_ITEM, Host
from streamweave_lab.engine.core.opening import close_early, open_early
from streamweave_lab.engine.early_results import EarlyResults
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.loop import in_kernel, monitor_of, scheduler_of
from streamweave_lab.engine.losses import warn_if_unwatched
from streamweave_lab.engine.own_run import OwnRun
from streamweave_lab.engine.parts import Resume
from streamweave_lab.engine.queue import join_queues
from streamweave_lab.engine.recorded import Recording, record_bytes
from streamweave_lab.engine.recorded_virtually import VirtualRecording
from streamweave_lab.engine.resuming import CheckpointOptions
from streamweave_lab.engine.run import LocalRun
from streamweave_lab.engine.snapshot import build_status
from streamweave_lab.engine.unseen_failures import show_failure_if_unseen
from streamweave_lab.engine.virtual_time import VirtualLoop
from streamweave_lab.errors import StateError, StoreHeldError, StreamweaveError, user_failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.showing import show_text
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.outages import impatiently, is_locked_or_away, without_waiting
from streamweave_lab.state.outcome import outcome_of
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.losses import Loss, losses_text

_FAREWELL_SECONDS = 5.0


def start(
    graph: Graph, config: Config | None, *, host: str, replace: str | None, keeping: Mapping[str, Any]
) -> LocalRun:
    """See `Graph.start`."""
    if host not in ("loop", "thread"):
        raise ValueError(f'host must be "loop" or "thread", not {host!r}')
    if replace not in (None, "suspend", "drain", "stop"):
        raise ValueError(f'replace must be "suspend", "drain" or "stop", not {replace!r}')
    asked = Asked(graph, config, replace, host, CheckpointOptions(**keeping), replaces=True)
    if in_kernel():
        from streamweave_lab.jupyter.extension import hook_this_kernel

        hook_this_kernel()
    if host == "thread":
        return show_failure_if_unseen(_start_in_thread(asked))
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        raise RuntimeError(
            f"no event loop is running here to start {graph.name!r} on; "
            f'use start(host="thread"), run_to_end(), or await inside asyncio.run()'
        ) from None
    return show_failure_if_unseen(_start_here(asked))


def open_shard(
    graph: Graph, config: Config | None, writer: CheckpointWriter, resumed: Callable[[], Resume | None], *,
    gate: asyncio.Event | None, observer: Callable[[EventStatus], None] | None = None, host: Host | None = None,
    batch_size: int | None = None,
) -> LocalRun:  # fmt: skip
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
        run.core.keeps_open = self.keeping.at_end == "suspend"
        if clock is SYSTEM_CLOCK and loop is not None:
            execution.recording = Recording(execution, build_status, loop)
        elif self.where == "virtual" and self.keeping.store is not None:  # run_to_end(), and no test in virtual time
            execution.recording = VirtualRecording(execution, build_status)
        if run.checkpointer is not None:
            run.on_end(run.checkpointer.leave)
        if execution.recording is not None and isinstance(writer := run.checkpoints, StoreWriter):
            execution.recording.keep_in(
                writer.store, record_bytes(self.keeping.record), lambda: writer.has_place and not writer.lost,
                lambda: writer.last_bytes,
            )  # fmt: skip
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


def _start_here(asked: Asked) -> LocalRun:
    run = made_for(asyncio.get_running_loop(), asked)
    earlier = registry.enter(run)
    run.lifecycle.move(State.STARTING, "start")
    while earlier is not None and (earlier.lifecycle.over or earlier.loop is None or earlier.loop.is_closed()):
        earlier = earlier._waits_for  # one that never began waits for a third run
    if earlier is None:
        _enter(run, asked)
        return run
    run.execution.waits_for = earlier
    results = EarlyResults(run.core.states)
    context = copy_context()
    if context.run(_can_open, run, earlier, asked, results):
        run.replacing = asyncio.create_task(_begin_after(run, earlier, asked, results), context=context)
    return run


def _can_open(run: LocalRun, earlier: OwnRun, asked: Asked, results: EarlyResults) -> bool:
    """Open as much of `run` as possible while `earlier` still works. If that fails, `earlier` continues."""
    try:
        with without_waiting():
            resume = asked.keeping.resumed(asked.graph, asked.config)
        open_early(run.core, None if asked.keeping.resume is not False else asked.config)
        if resume is not None:
            results.show(resume.kept)
    except KeyboardInterrupt as error:
        _give_up(run, earlier, error)
        raise
    except user_failure() as error:
        if _may_be_in_use(error):
            close_early(run.core)
            return True
        _give_up(run, earlier, error)
        return False
    return True


def _give_up(run: LocalRun, earlier: OwnRun, error: BaseException) -> None:
    run.execution.failed(run.core.opening or "", NO_ITEM, error)
    registry.put_back(run, earlier)
    run.execution.waits_for = None
    said = f"a newer run of {run.name!r} could not start, and this one continues: {run.execution.error_shown(error)}"
    earlier._tell("run.not_replaced", said, "warning")


def _may_be_in_use(error: BaseException) -> bool:
    """Return whether the earlier run may hold what could not be opened, such as a port. Then it has to end first."""
    in_use = (errno.EADDRINUSE, errno.EAGAIN, errno.EBUSY, errno.EACCES, errno.ETXTBSY)
    is_busy = isinstance(error, StoreHeldError) or is_locked_or_away(error)
    return is_busy or getattr(error, "errno", None) in in_use or "locked" in show_text(error)


async def _begin_after(run: LocalRun, earlier: OwnRun, asked: Asked, results: EarlyResults) -> None:
    if await _is_refused(run, earlier, asked):
        return
    losses: list[Loss] = []
    before: OwnRun | None = earlier
    verb = asked.replace or ("suspend" if earlier._has_store else "drain")
    while before is not None:
        losses += await before._give_way(verb)
        before = before._waits_for
    run.execution.waits_for = None
    if run.lifecycle.over:
        return
    how = {"drain": "drained", "suspend": "suspended", "stop": "stopped"}[verb]
    lost = losses_text(losses, "nothing was dropped")
    run.execution.events.add("run.replaced", f"replaced an earlier run of this name, which was {how}; {lost}")
    results.hand_over()
    try:
        _enter(run, asked)
    except Exception:
        if run.failure is None:  # the run reports its failure itself, and nobody awaits this task
            raise


async def _is_refused(run: LocalRun, earlier: OwnRun, asked: Asked) -> bool:
    """Give up a run whose sinks would refuse the rows of the `earlier` one, while that still works."""
    sinks = [node for node in asked.graph if isinstance(node, DestinationSink)]
    for sink in sinks if asked.keeping.resume is False else ():
        check = sink._check_before_replacing
        done = await asyncio.to_thread(outcome_of, check) if run.core.clock is SYSTEM_CLOCK else outcome_of(check)
        error = done.exception()
        if isinstance(error, FileExistsError | StateError) and not is_outage(error) and not run.lifecycle.over:
            run.core.opening = sink.name
            _give_up(run, earlier, error)
            return True
    return False


def made_for(loop: asyncio.AbstractEventLoop, asked: Asked, batch_size: int | None = None) -> LocalRun:
    """Return a run for this loop, not started yet."""
    clock: Clock = loop.clock if isinstance(loop, VirtualLoop) else SYSTEM_CLOCK
    scheduler = scheduler_of(loop, clock)
    return asked.made(clock, scheduler, loop, batch_size)


def _enter(run: LocalRun, asked: Asked) -> None:
    """Begin a run on its loop, and monitor the loop unless its time is virtual."""
    assert run.loop is not None  # noqa: S101 - made for a loop
    # What the run starts here inherits this context, and must not count as done by the author of the start.
    copy_context().run(_begin_unasked, run, run.loop, partial(asked.resumed, run))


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


def _start_in_thread(asked: Asked) -> LocalRun:
    started: list[LocalRun] = []
    trouble: list[BaseException] = []
    ready = threading.Event()

    async def live() -> None:
        try:
            started.append(_start_here(asked))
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
