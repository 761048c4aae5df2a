"""Replace the run of a name by a new one. If the new run is refused, the earlier one goes on."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, wait
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.engine import registry
from streamweave_lab.engine.base_run import OwnRun
from streamweave_lab.engine.checkpoints.writer import Cut, StoreWriter
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.engine.core.opening import close_early, open_early
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.lifecycle import State, busy_nodes
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.replacing.early_results import EarlyResults
from streamweave_lab.engine.resuming.describe_changes import say_under_the_cell
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.errors import RunFailedError, StateError, StoreHeldError, user_failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.showing import show_text
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.outages import is_locked_or_away, without_waiting
from streamweave_lab.status.losses import Loss, by_the_end, losses_text
from streamweave_lab.threads import in_thread, outcome_of

T = TypeVar("T")

PATIENCE_SECONDS = 1.0
"""How long `start` waits for another thread or a server. What answers later fails the new run instead of raising."""
_SAY_AFTER_SECONDS = 2.0


class NotKnownYetError(Exception):
    """The state to resume from cannot be tried now."""


class Replacing:
    """The steps of one start, in the order of the methods. A subclass hands state over in memory."""

    _results: EarlyResults

    def __init__(self, graph: Graph, config: Config | None, keeping: CheckpointOptions, verb: str | None) -> None:
        self.graph, self.config, self.keeping, self._verb = graph, config, keeping, verb
        self.last = registry.runs().get(graph.name)
        """The newest run of this name before the start, or its record."""
        self.earlier = _still_working(self.last)
        """The runs that must end first, the newest first. There are several if one has not begun yet."""
        self._tried: Resume | None = None
        """What the new run would resume from if it began now."""
        self._is_tried = False
        self._sink_checks: dict[str, Future[None]] = {}

    def check(self) -> None:
        """Try the state that the new run will resume from. Call this in the thread that called `start`.

        Raises: StateError if it does not fit.
        """
        if not self.earlier:
            return
        try:
            self._tried = self._try_state()
            self._is_tried = True
        except (NotKnownYetError, TimeoutError):
            return
        except user_failure() as error:
            self._tell_earlier(self.graph.error_shown(error))
            raise

    def enter(self, run: LocalRun) -> None:
        """Make `run` the run of its name."""
        registry.enter(run)

    def open_early(self, run: LocalRun) -> None:
        """Open as much of `run` as possible while the earlier one still works. Raises: what `Execution.begin` does."""
        run.execution.waits_for = self.earlier[0]
        if self._is_tried and self._tried is None:
            run.execution.renew_first_values()
        self._results = EarlyResults(run.core.runners)
        try:
            self._open_early(run)
        except BaseException as error:  # an interrupt too
            self._put_back(run, error)
            run.execution.refuse_start(error)

    def after_start(self, run: LocalRun) -> None:
        """Finish the start in the thread that called `start`."""

    async def wait(self, run: LocalRun) -> bool:
        """End the earlier runs. Return whether `run` may begin."""
        try:
            await self._wait_for_sink_checks(run)
            run.core.opening = None
            said = await self._end_earlier(run)
        except asyncio.CancelledError:
            raise
        except user_failure() as error:
            self._put_back(run, error)
            run.execution.failed(run.core.opening or "", NO_ITEM, error)
            return False
        run.execution.waits_for = None
        if run.lifecycle.over:
            return False
        run.execution.events.add("run.replaced", f"replaced an earlier run of this name, {said}")
        self._results.hand_over()
        return True

    def resumed(self, with_store: Callable[[], Resume | None]) -> Resume | None:
        """Return what the run resumes from, once no earlier one works. Raises: StateError."""
        return with_store()

    def begun(self, run: LocalRun) -> None:
        """Warn of lost state or changed items. If `run` continues the last run, move that run's views to it."""
        last, resume = self.last, run.execution.resume_from
        if run.failure is not None or run.execution.started_at is None:
            return
        if resume is None:
            if self.keeping.resume is True and self.earlier:
                said = "begins anew, because the earlier run did not save its state in this store; its items come again"
                run.execution.events.add("run.began_anew", said, level="warning")
            return
        self._warn_of_other_items(run, resume)
        saved = last.execution.last_checkpoint if isinstance(last, LocalRun) and self._shares_store(last) else None
        if last is not None and saved is not None and saved.id == resume.id:
            last.execution.succession.continued_by(run, run.execution.events.blame)

    def let_go(self) -> None:
        """Forget the earlier runs and their state, because the thread of a run refers to this until its end."""
        self.last, self.earlier, self._tried = None, [], None

    def _warn_of_other_items(self, run: LocalRun, resume: Resume) -> None:
        if self.last is not None:
            from streamweave_lab.engine.resuming.changed_list import other_items

            for source, said in other_items(self.last.graph, self.graph, resume.kept):
                run.execution.events.add("source.other_items", said, level="warning", node=source)

    # --- Before the earlier run ends ---

    def _try_state(self) -> Resume | None:
        """Return what the new run would resume from now. Raises: StateError; NotKnownYetError; TimeoutError."""
        if self.keeping.resume is False:
            return None
        earlier = self.earlier[0]
        if isinstance(earlier, LocalRun) and self._resumes_from_its_suspend(earlier):
            from streamweave_lab.engine.replacing.live_state import state_now

            return self._tried_on(on_loop_of(earlier, partial(state_now, earlier)).result(PATIENCE_SECONDS))
        try:
            with without_waiting():
                resume = self.keeping.resumed(self.graph, self.config)
        except user_failure() as error:
            if may_be_in_use(error):
                raise NotKnownYetError from error
            raise
        if resume is not None:
            self._restore_in_copies(resume)
        return resume

    def _resumes_from_its_suspend(self, earlier: LocalRun) -> bool:
        is_suspended = self._verb in (None, "suspend") and is_at_work(earlier)
        return is_suspended and self.keeping.resume is True and self._shares_store(earlier)

    def _shares_store(self, other: LocalRun) -> bool:
        # A cell that runs again makes another object for the same file.
        return isinstance(other.checkpoints, StoreWriter) and repr(other.checkpoints.store) == repr(self.keeping.store)

    def _tried_on(self, cut: Cut) -> Resume:
        from streamweave_lab.engine.replacing.live_state import resume_from_memory

        resume = resume_from_memory(cut, self.graph, self.config, allow_changed=self.keeping.allow_changed)
        self._restore_in_copies(resume)
        return resume

    def _restore_in_copies(self, resume: Resume) -> None:
        from streamweave_lab.engine.resuming.restore_trial import check_configurable, check_restorable

        check_configurable(self.graph, self.config)
        check_restorable(self.graph, resume.kept)

    def _open_early(self, run: LocalRun) -> None:
        try:
            open_early(run.core, self.config if self.keeping.resume is False else None)
        except user_failure() as error:
            if not may_be_in_use(error):
                raise
            close_early(run.core)
        if self._is_tried:
            self._check_new_sinks(run)
        if self._tried is not None:
            self._results.show(self._tried.kept)

    def _check_new_sinks(self, run: LocalRun) -> None:
        """Ask the sinks that begin anew whether they would refuse the rows of the earlier run."""
        for sink in self.graph:
            if isinstance(sink, DestinationSink) and (self._tried is None or sink.name not in self._tried.kept):
                if run.core.clock is SYSTEM_CLOCK:
                    answer = in_thread(sink._check_before_replacing, f"check of {sink.name}")
                else:
                    answer = outcome_of(sink._check_before_replacing)
                self._sink_checks[sink.name] = answer
        wait(self._sink_checks.values(), PATIENCE_SECONDS)
        self._raise_refusal(run)

    async def _wait_for_sink_checks(self, run: LocalRun) -> None:
        for answer in self._sink_checks.values():
            if not answer.done():
                with suppress(Exception):
                    await asyncio.wrap_future(answer)
        self._raise_refusal(run)

    def _raise_refusal(self, run: LocalRun) -> None:
        for name, answer in self._sink_checks.items():
            error = answer.exception() if answer.done() else None
            if isinstance(error, FileExistsError | StateError) and not is_outage(error):
                run.core.opening = name
                raise error

    def _put_back(self, run: LocalRun, error: BaseException) -> None:
        if working := [each for each in self.earlier if not each.lifecycle.over]:
            registry.put_back(run, working[0])
        self._tell_earlier(run.execution.error_shown(error))

    def _tell_earlier(self, why: str) -> None:
        said = f"a newer run of {self.graph.name!r} could not start, and this one continues: {why}"
        for earlier in self.earlier:
            if not earlier.lifecycle.over:
                earlier._tell("run.not_replaced", said, "warning")

    # --- Its end ---

    async def _end_earlier(self, run: LocalRun) -> str:
        """End the earlier runs, and return how that went."""
        verb = self._verb or ("suspend" if self.earlier[0]._has_store else "drain")
        losses: list[Loss] = []
        for earlier in self.earlier:
            losses += await self._end(run, earlier, verb)
        how = {"drain": "drained", "suspend": "suspended", "stop": "stopped"}[verb]
        said = f"which was {how}; {losses_text(losses, 'nothing was dropped')}"
        if by_the_end(losses):
            say_under_the_cell(run.name, f"replaced an earlier run, {said}", is_warning=True)
        return said

    async def _end(self, run: LocalRun, earlier: OwnRun, verb: str) -> tuple[Loss, ...]:
        if not isinstance(earlier, LocalRun) or not self._must_lose_nothing(earlier):
            return await self._saying_why(run, earlier, earlier._give_way(verb))
        await until_begun(earlier)  # it may have items in a Queue already
        return await self._saying_why(run, earlier, earlier._give_way(verb, inf))

    def _must_lose_nothing(self, earlier: LocalRun) -> bool:
        """Return whether items would be gone for good if the suspend of `earlier` ran out of time."""
        continues = self._verb is None and self.keeping.resume is True and self._shares_store(earlier)
        return continues and not all(state.source._goes_back() for state in earlier.core.sources)

    async def _saying_why(self, run: LocalRun, earlier: OwnRun, ending: Coroutine[Any, Any, T]) -> T:
        """Wait for the end of an earlier run, and say so if that takes long."""
        ended = asyncio.ensure_future(ending)
        await asyncio.wait([ended], timeout=_SAY_AFTER_SECONDS)
        if not ended.done() and isinstance(earlier, LocalRun) and not run.lifecycle.over:
            busy = busy_nodes([state for state in earlier.core.runners if not state.finished])
            who = f"{', '.join(busy)} of the earlier run" if busy else "the earlier run"
            options = 'replace="stop" and without resume=' if self.keeping.hands_over else 'replace="stop"'
            said = f"waits until {who} has finished the items in flight; to give these up, start with {options}"
            run.execution.events.add("run.waiting", said)
            say_under_the_cell(run.name, said)
        return await ended


async def until_begun(run: OwnRun) -> None:
    """Wait until a run that waits for a still earlier one has begun, or has failed to."""
    if isinstance(run, LocalRun) and run._waits_for is not None:
        with suppress(RunFailedError):
            await run.started()


def is_at_work(run: OwnRun) -> bool:
    """Return whether a run has begun, and has not begun to end."""
    return run.lifecycle.state in (State.RUNNING, State.PAUSED)


def on_loop_of(run: OwnRun, call: Callable[[], T]) -> Future[T]:
    """Make a call on the event loop of a run: now if that is the running one, or else as soon as it is free."""
    assert run.loop is not None  # noqa: S101 - it works
    with suppress(RuntimeError):  # no loop runs here
        if asyncio.get_running_loop() is run.loop:
            return outcome_of(call)
    answer: Future[T] = Future()
    run.loop.call_soon_threadsafe(outcome_of, call, answer)
    return answer


def _still_working(newest: object) -> list[OwnRun]:
    working = []
    run = newest if isinstance(newest, OwnRun) else None
    while run is not None:
        if not run.lifecycle.over and run.loop is not None and not run.loop.is_closed():
            working.append(run)
        run = run._waits_for
    return working


def may_be_in_use(error: BaseException) -> bool:
    """Return whether the earlier run may hold what could not be opened, such as a port. Then it has to end first."""
    in_use = (errno.EADDRINUSE, errno.EAGAIN, errno.EBUSY, errno.EACCES, errno.ETXTBSY)
    is_busy = isinstance(error, StoreHeldError) or is_locked_or_away(error)
    return is_busy or getattr(error, "errno", None) in in_use or "locked" in show_text(error)
