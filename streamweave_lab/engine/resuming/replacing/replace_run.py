"""Replace the run of a name by a new one, as when a cell starts its graph again.

The rule is that the earlier run continues if the new one is refused. So everything that can be checked is checked
before the earlier run is ended. `start` calls the public methods of Replacing in the order in which they stand:

1. `check` makes a *trial*: it restores the state to resume from into copies of the new nodes.
2. `register` and `open_early` make the new run known, and open those of its nodes that change nothing outside.
3. `end_earlier_runs`, in a task, suspends, drains or stops the earlier run.
4. `find_resume` and `after_begin` surround the beginning of the new run.

A run has a `core`, which schedules its nodes, and an `execution`, which has its events and checkpoints. A `Resume` is a
state to continue from; its `kept` has the snapshot of each node. The option `resume` is True for the newest state,
False for none, or names a certain one.
"""

from __future__ import annotations

import asyncio
import errno
import re
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any, TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination_sink import destination_sinks
from streamweave_lab.engine import registry
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.checkpoints.writer import Cut, StoreWriter
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.engine.core.opening import close_early, open_early
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.lifecycle import State, busy_nodes
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell
from streamweave_lab.engine.resuming.replacing.early_results import EarlyResults
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.errors import (
    RunFailedError,
    ServerError,
    StateError,
    StoreHeldError,
    StreamweaveError,
    user_failure,
)
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.walks import sources_before
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many, show_text
from streamweave_lab.helpers.threads import in_thread, outcome_of
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.outages import is_locked_or_away, without_waiting
from streamweave_lab.status.losses import Loss, by_the_end, losses_text

T = TypeVar("T")

PATIENCE_SECONDS = 1.0
"""How long `start` waits for another thread or a server. A later refusal fails the new run instead of raising."""
_NOTICE_AFTER_SECONDS = 2.0
_BEGINS_ANEW = "begins anew, because the earlier run did not save its state in this store; its items come again"


class NotKnownYetError(Exception):
    """The state to resume from cannot be tried before the earlier run has begun or ended."""


class Replacing:
    """The steps of one start. State passes through a store, if at all; the subclass HandOver passes it in memory.

    `verb` says how to end the earlier run: "suspend", "drain", "stop", or None to suspend it if it has a store.
    """

    _results: EarlyResults
    """Lets the nodes of the new run show results while it waits to begin. Set by `open_early`."""

    def __init__(self, graph: Graph, config: Config | None, checkpointing: CheckpointOptions, verb: str | None) -> None:
        self.graph = graph
        self.config = config
        self.checkpointing = checkpointing
        self._verb = verb
        self.previous = registry.runs().get(graph.name)
        """The newest run of this name before the start, whether it has ended or not; None if there is none."""
        self.earlier = _active_runs_from(self.previous)
        """The runs that must end first, the newest first. There are several if one has not begun yet."""
        self._handed_over = registry.handed_over_state(graph.name)
        """Has what an earlier run has left in memory, once that run has ended."""
        self._trial_resume: Resume | None = None
        """The state that the trial has resumed from; None if the run would begin anew, or without a trial."""
        self._has_made_trial = False
        self._checks: dict[str, Future[None]] = {}
        """By node: what a sink says to the output of the earlier run, or what its server says to a source."""

    def check(self) -> None:
        """Try the state that the new run will resume from. Call this in the thread that called `start`.

        Raises: StateError if it does not fit.
        """
        if not self.earlier:
            return
        try:
            self._trial_resume = self._try_resume()
            self._has_made_trial = True
        except (NotKnownYetError, TimeoutError):  # `_try_present_state` makes up for it
            return
        except user_failure() as error:
            self._notify_earlier_runs(self.graph.error_shown(error))
            raise

    def register(self, run: LocalRun) -> None:
        """Make `run` the run of its name. What earlier runs have left stays until it has begun."""
        registry.enter(run, self._handed_over)

    def open_early(self, run: LocalRun) -> None:
        """Open as much of `run` as possible while the earlier one is active. Raises: as `Execution.begin` does."""
        run.execution.waits_for = self.earlier[0]
        if self._has_made_trial and self._trial_resume is None:  # it is certain that the run begins anew
            run.execution.renew_first_values()  # undoes what earlier runs changed in attributes of the nodes
        self._results = EarlyResults(run.core.runners)
        try:
            self._open_and_check_nodes(run)
        except BaseException as error:  # an interrupt too
            self._put_back(run, error)
            run.execution.refuse_start(error)  # raises

    def after_start(self, run: LocalRun) -> None:
        """Do nothing. A subclass does its last work in the thread that called `start` here."""

    async def end_earlier_runs(self, run: LocalRun) -> bool:
        """End the earlier runs. Return whether `run` may begin."""
        try:
            await self._wait_for_checks(run)
            run.core.opening = None  # no node is to blame for a failure from here on
            outcome = await self._end_and_describe(run)
        except asyncio.CancelledError:
            raise
        except user_failure() as error:
            self._put_back(run, error)
            run.execution.failed(run.core.opening or "", NO_ITEM, error)  # `opening` is the node to blame
            return False
        run.execution.waits_for = None
        if run.lifecycle.over:
            return False
        run.execution.events.add("run.replaced", f"replaced an earlier run of this name, {outcome}")
        self._results.prepare_for_begin()
        return True

    def find_resume(self, find_in_store: Callable[[], Resume | None]) -> Resume | None:
        """Return the state that the run resumes from, once no earlier one is active. Raises: StateError."""
        resume = find_in_store()
        if resume is None or not (results := self._unsaved_results(resume.id)):
            return resume
        return replace(resume, later_results=results)

    def _unsaved_results(self, checkpoint: int | None) -> dict[str, list[Any]]:
        """Return the results that the earlier run's Calls have got after the state from which this run resumes."""
        left, options = self._handed_over.results, self.checkpointing
        if left is None or options.resume is not True:
            return {}
        return left.by_node if (left.store, left.checkpoint) == (repr(options.store), checkpoint) else {}

    def after_begin(self, run: LocalRun) -> None:
        """Warn of lost state or changed items. If `run` continues the previous run, take over that one's displays."""
        previous, resume = self.previous, run.execution.resume_from
        if run.failure is not None or run.execution.started_at is None:
            return
        self._use_up_what_is_left(run)
        if resume is None:
            if self.checkpointing.resume is True and self.earlier:
                run.execution.events.add("run.began_anew", _BEGINS_ANEW, level="warning")
            elif letters := sum(map(_letters_that_cannot_come_again, self.earlier)):
                message = f"begins anew, without the earlier run's {how_many(letters, 'dead letter')}"
                run.execution.events.add("run.began_anew", f"{message}; resume=True keeps them", level="warning")
            return
        self._warn_of_other_items(run, resume)
        if isinstance(previous, LocalRun) and self._shares_store(previous):
            saved = previous.execution.last_checkpoint
            if resume.way_back is not None or (saved is not None and saved.id == resume.id):
                previous.execution.succession.continued_by(run, run.execution.events.blame)

    def _use_up_what_is_left(self, run: LocalRun) -> None:
        """Move the earlier run's views to `run` if it resumes. Otherwise discard the earlier run's kept state."""
        holder, execution = self._handed_over, run.execution
        if execution.resume_from is not None and isinstance(self.previous, LocalRun):
            execution.secrets.inherit(self.previous.execution.secrets)
        if (left := holder.left) is None:
            return
        if execution.resume_from is not None:
            if isinstance(self.previous, LocalRun):  # so that an edit of the cell is compared with the code before
                execution.trends.inherit(self.previous.execution.trends.memory())
            # This calls back the tables and charts of the earlier run. `blame` reports their errors as events.
            left.succession.continued_by(run, blame=execution.events.blame)
            holder.left = left._replace(succession=execution.succession)

        def forget() -> None:
            holder.left = None
            if execution.resume_from is None and left.discard is not None:
                message = f"begins anew, and drops {left.discard()} that the failed run had kept for resume=True"
                execution.events.add("run.discarded", message)
                say_under_the_cell(execution.name, message)

        if run.core.sources_open:
            forget()
        else:  # a sink may still refuse to begin
            run.core.when_sources_open = forget

    def forget_earlier_runs(self) -> None:
        """Let the earlier runs and their state be freed. The new run's thread keeps this object until it ends."""
        self.previous = None
        self.earlier = []
        self._trial_resume = None

    def _warn_of_other_items(self, run: LocalRun, resume: Resume) -> None:
        """Warn of each source that replays a list whose items before the saved position have changed."""
        if self.previous is not None:
            from streamweave_lab.engine.resuming.edits.changed_list import other_items

            for source, message in other_items(self.previous.graph, self.graph, resume.kept):
                run.execution.events.add("source.other_items", message, level="warning", node=source)

    # --- Before the earlier run ends ---

    def _try_resume(self) -> Resume | None:
        """Return what the new run would resume from now. Raises: StateError; NotKnownYetError; TimeoutError."""
        if self.checkpointing.resume is False:
            return None
        earlier = self.earlier[0]
        if isinstance(earlier, LocalRun) and self._resumes_from_its_suspend(earlier):
            from streamweave_lab.engine.resuming.replacing.live_state import state_now

            present_state = on_loop_of(earlier, partial(state_now, earlier)).result(PATIENCE_SECONDS)
            return self._try_resume_from(present_state)
        try:
            with without_waiting():  # a store that is locked raises at once
                resume = self.checkpointing.resumed(self.graph, self.config)
        except user_failure() as error:
            if may_be_in_use(error):
                raise NotKnownYetError from error
            raise
        if resume is not None:
            self._restore_in_copies(resume)
        return resume

    def _resumes_from_its_suspend(self, earlier: LocalRun) -> bool:
        """Return whether the new run will resume from the checkpoint that `earlier` is going to end with."""
        will_be_suspended = self._verb in (None, "suspend") and is_running_or_paused(earlier)
        return will_be_suspended and self.checkpointing.resume is True and self._shares_store(earlier)

    def _shares_store(self, other: LocalRun) -> bool:
        # The texts are compared, because a cell that runs again makes another object for the same file.
        writer = other.checkpoints
        return isinstance(writer, StoreWriter) and repr(writer.store) == repr(self.checkpointing.store)

    def _try_resume_from(self, cut: Cut) -> Resume:
        """Make the trial with `cut`, the snapshots of all nodes of an earlier run. Raises: StateError."""
        from streamweave_lab.engine.resuming.replacing.live_state import check_same_partitions, resume_from_memory

        if self.checkpointing.store is not None:
            check_same_partitions(self.graph, cut.snapshots)
        resume = resume_from_memory(cut, self.graph, self.config, allow_changed=self.checkpointing.allow_changed)
        self._restore_in_copies(resume)
        return resume

    def _restore_in_copies(self, resume: Resume) -> None:
        """Raise an exception if copies of the new nodes refuse the configuration or the state."""
        from streamweave_lab.engine.resuming.trials.restore_trial import check_configurable, check_restorable

        check_configurable(self.graph, self.config)
        check_restorable(self.graph, resume.kept)

    def _open_and_check_nodes(self, run: LocalRun) -> None:
        """Open the nodes that can be opened now, check the sinks, and show the results that the trial has found."""
        # A node that resumes must get its state before its configuration.
        try:
            open_early(run.core, run.config, configures=self.checkpointing.resume is False)
        except user_failure() as error:
            if not may_be_in_use(error):
                raise
            close_early(run.core)  # the nodes are opened again when the earlier run has ended
        if self._has_made_trial:
            self._check_new_sinks(run)
        self._ask_brokers(run)
        if self._trial_resume is not None:
            self._results.show(self._trial_resume.kept)

    def _check_new_sinks(self, run: LocalRun) -> None:
        """Ask the sinks that begin anew whether they would refuse the rows of the earlier run."""
        resumed_nodes = {} if self._trial_resume is None else self._trial_resume.kept
        for sink in destination_sinks(self.graph):
            if sink.name not in resumed_nodes:
                if run.core.clock is SYSTEM_CLOCK:
                    answer = in_thread(sink._check_before_replacing, f"check of {sink.name}")
                else:  # in virtual time, the check is made at once
                    answer = outcome_of(sink._check_before_replacing)
                self._checks[sink.name] = answer
        wait(self._checks.values(), PATIENCE_SECONDS)
        self._raise_refusal(run)

    def _ask_brokers(self, run: LocalRun) -> None:
        """Begin to ask whether the sources would be refused. Only those that read by position can have two readers."""
        kept = {} if self._trial_resume is None else self._trial_resume.kept
        for node in self.graph:
            if getattr(node, "_can_be_bounded", False) and run.core.clock is SYSTEM_CLOCK:
                from streamweave_lab.engine.resuming.trials.source_trial import try_source

                trial = partial(try_source, node, [kept[node.name]] if node.name in kept else [], run.config)
                self._checks[node.name] = in_thread(trial, f"check of {node.name}")

    async def _wait_for_checks(self, run: LocalRun) -> None:
        for answer in self._checks.values():
            if not answer.done():
                with suppress(Exception):
                    await asyncio.wrap_future(answer)
        self._raise_refusal(run)

    def _raise_refusal(self, run: LocalRun) -> None:
        """Raise the error of the first node whose check has refused the start. An outage is no refusal."""
        for name, answer in self._checks.items():
            error = answer.exception() if answer.done() else None
            if isinstance(error, FileExistsError | StateError | ServerError) and not is_outage(error):
                run.core.opening = name  # so that the run's failure names this node
                raise error

    def _put_back(self, run: LocalRun, error: BaseException) -> None:
        """Give the name back to the earlier run, because `run` has failed to start with `error`."""
        if active := [each for each in self.earlier if not each.lifecycle.over]:
            registry.put_back(run, active[0])
        self._notify_earlier_runs(run.execution.error_shown(error))

    def _notify_earlier_runs(self, why: str) -> None:
        message = f"a newer run of {self.graph.name!r} could not start, and this one continues: {why}"
        for earlier in self.earlier:
            if earlier.lifecycle.over:
                continue
            if isinstance(earlier, LocalRun):  # at once, even if it is in another thread, which may be blocked
                earlier.execution.events.add("run.not_replaced", message, level="warning")
            else:
                earlier._tell("run.not_replaced", message, "warning")

    # --- Ending the earlier run ---

    async def _end_and_describe(self, run: LocalRun) -> str:
        """End the earlier runs. Return how that went, as a clause such as "which was drained; nothing was dropped"."""
        verb = self._verb
        if verb is None:
            verb = "suspend" if self.earlier[0]._has_store else "drain"
        newest = self.earlier[0]
        if not self._has_made_trial and isinstance(newest, LocalRun) and self._resumes_from_its_suspend(newest):
            await self._try_present_state(newest)
        losses: list[Loss] = []
        for earlier in self.earlier:
            losses += await self._end_one(run, earlier, verb)
        how = {"drain": "drained", "suspend": "suspended", "stop": "stopped"}[verb]
        message = f"which was {how}; {losses_text(losses, 'nothing was dropped')}"
        if by_the_end(losses):  # the replacement itself has dropped items
            say_under_the_cell(run.name, f"replaced an earlier run, {message}", is_warning=True)
        return message

    async def _try_present_state(self, earlier: LocalRun) -> None:
        """Make the trial for which `check` could not wait. Raises: StateError."""
        from streamweave_lab.engine.resuming.replacing.live_state import state_now

        self._try_resume_from(await asyncio.wrap_future(on_loop_of(earlier, partial(state_now, earlier))))

    async def _end_one(self, run: LocalRun, earlier: BaseRun, verb: str) -> tuple[Loss, ...]:
        """End one earlier run, within the usual time limit unless that would lose items. Return its losses."""
        # `_give_way` ends a run for its replacement, by default within a time limit.
        if not isinstance(earlier, LocalRun) or not self._must_lose_nothing(earlier):
            return await self._wait_with_notice(run, earlier, earlier._give_way(verb))
        await until_begun(earlier)  # even before it begins, it may have accepted items in a Queue
        return await self._wait_with_notice(run, earlier, earlier._give_way(verb, seconds=inf))

    def _must_lose_nothing(self, earlier: LocalRun) -> bool:
        """Return whether items would be gone for good if the suspend of `earlier` ran out of time."""
        continues = self._verb is None and self.checkpointing.resume is True and self._shares_store(earlier)
        can_read_again = all(runner.source._goes_back() for runner in earlier.core.sources)
        return continues and not can_read_again

    async def _wait_with_notice(self, run: LocalRun, earlier: BaseRun, ending: Coroutine[Any, Any, T]) -> T:
        """Wait for the end of an earlier run, and say so if that takes long."""
        ended = asyncio.ensure_future(ending)
        await asyncio.wait([ended], timeout=_NOTICE_AFTER_SECONDS)
        if not ended.done() and isinstance(earlier, LocalRun) and not run.lifecycle.over:
            busy = busy_nodes([runner for runner in earlier.core.runners if not runner.finished])
            who = f"{', '.join(busy)} of the earlier run" if busy else "the earlier run"
            options = 'replace="stop" and without resume=' if self.checkpointing.hands_over else 'replace="stop"'
            message = f"waits until {who} has finished the items in flight; to give these up, start with {options}"
            run.execution.events.add("run.waiting", message)
            say_under_the_cell(run.name, message)
        return await ended


async def until_begun(run: BaseRun) -> None:
    """Wait until a run that waits for a still earlier one has begun, or has failed to."""
    if isinstance(run, LocalRun) and run._waits_for is not None:
        with suppress(RunFailedError):
            await run.started()


def is_running_or_paused(run: BaseRun) -> bool:
    """Return whether a run has begun, and has not begun to end."""
    has_failed = isinstance(run, LocalRun) and run.core.halted  # it may still be keeping its state
    return run.lifecycle.state in (State.RUNNING, State.PAUSED) and not has_failed


def on_loop_of(run: BaseRun, call: Callable[[], T]) -> Future[T]:
    """Make a call on the event loop of a run: now if that is the running one, or else as soon as it is free."""
    assert run.loop is not None  # noqa: S101 - a run that was started has one
    if asyncio._get_running_loop() is run.loop:
        return outcome_of(call)
    answer: Future[T] = Future()
    run.loop.call_soon_threadsafe(outcome_of, call, answer)
    return answer


def _active_runs_from(newest: object) -> list[BaseRun]:
    """Return `newest` and the earlier runs for which it waits, as far as they have not ended and can still end."""
    active = registry.active_from(newest) if isinstance(newest, BaseRun) else ()
    return [run for run in active if run.loop is not None and not run.loop.is_closed()]


def may_be_in_use(error: BaseException) -> bool:
    """Return whether the earlier run may hold what could not be opened, such as a port. Then it has to end first."""
    in_use_codes = (errno.EADDRINUSE, errno.EAGAIN, errno.EBUSY, errno.EACCES, errno.ETXTBSY)
    is_busy = isinstance(error, StoreHeldError) or is_locked_or_away(error)
    # Only the errors of other code go by their text. Ours may quote the name of a node.
    says_so = not isinstance(error, StreamweaveError) and re.search(r"\blocked\b", show_text(error)) is not None
    return is_busy or getattr(error, "errno", None) in in_use_codes or says_so


def _letters_that_cannot_come_again(run: BaseRun) -> int:
    """Return how many dead letters a run has of sources that a new run does not read from their beginning."""
    return sum(
        run.status().node(sink.name).state_keys or 0
        for sink in run.graph
        if facts_of(sink).keeps == "failures"
        if any(facts_of(each).is_live or not each._goes_back() for each in sources_before(run.graph, sink.name))
    )
