"""`start(resume=True)` without a store: the new run resumes from the state of the earlier run of its name, in memory.

This lets a notebook's user edit a cell and go on. HandOver overrides steps of Replacing, which `start` calls in order:

1. `check` tries the new graph on a copy of the earlier run's state, while that run continues.
2. `after_start` begins to suspend the earlier run, and prints one line under the cell about what continues.
3. `end_earlier_runs` waits for the suspend, which leaves the last snapshots of all nodes (a Cut) in the registry.
4. `find_resume` gives them to the new run, and `after_begin` removes them from the registry.

A run that has failed has left its snapshots there by itself (`after_failure.py`), so only the last step remains.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from functools import partial

from streamweave_lab.config.model import Config, lasting_values
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.snapshots.unread import results_in
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell, what_changed
from streamweave_lab.engine.resuming.edits.waiting_items import correction_before_failure
from streamweave_lab.engine.resuming.replacing.live_state import (
    check_sources,
    resume_from_memory,
    state_now,
    suspend_into,
)
from streamweave_lab.engine.resuming.replacing.replace_run import (
    PATIENCE_SECONDS,
    NotKnownYetError,
    Replacing,
    is_running_or_paused,
    on_loop_of,
    until_begun,
)
from streamweave_lab.engine.resuming.replacing.succession import EarlierState, Left
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import outcome_of


class HandOver(Replacing):
    """Suspends the earlier run into memory. If none is active, the new run begins anew.

    `verb` is the user's `replace=`. A `Resume` is state that was fitted to the new graph: `kept` has the snapshots of
    the nodes that continue, `gone` the nodes that were removed, and `changed` the line that says so.

    From its base it has `earlier`, the active runs of this name, the newest first; `previous`, the newest run of this
    name even if that has ended; and `_trial_resume`, the state that `check` has tried, or None if it could not.
    """

    def __init__(self, graph: Graph, config: Config | None, checkpointing: CheckpointOptions, verb: str | None) -> None:
        if verb in ("drain", "stop"):
            raise StateError(
                f'resume=True without a store takes over the state of the earlier run, which replace="{verb}" would '
                f"end; leave out one of the two"
            )
        super().__init__(graph, config, checkpointing, verb)
        self._taken: Left | None = None
        """The state from which the run resumes; None until it is chosen."""
        self._goes_back = ""
        """Why the run does not continue where a failed one has stopped, and what that repeats."""
        self._start_has_returned: Future[None] = Future()
        """Done after `after_start`. A new run in another thread waits for this before it ends the earlier one."""
        self._prepared_resume: Future[Resume | None] | None = None
        """The outcome of preparing the handed-over state for the new graph, once the earlier run has ended."""
        self._printed_line = ""
        """The latest line that this start has printed under the cell."""

    def after_start(self, run: LocalRun) -> None:
        """End the input of the earlier run now, so that the cell can say where the new one continues."""
        try:
            if self._trial_resume is not None:
                with suppress(TimeoutError):
                    positions = self._suspend(self.earlier[0]).result(PATIENCE_SECONDS)
                    if positions is not None:
                        self._print_line(self._describe_changes(self._trial_resume, positions))
        finally:
            self._start_has_returned.set_result(None)

    def find_resume(self, find_in_store: Callable[[], Resume | None]) -> Resume | None:
        """Return the state that an earlier run has left, if there is any. Raises: StateError."""
        resume = self._resume_from_what_is_left() if self._prepared_resume is None else self._prepared_resume.result()
        if resume is None:
            self._print_line(f"begins anew, because {self._why_anew()}")  # now, because a sink may refuse to begin anew
            return None
        has_failed = self._goes_back or (self._taken is not None and self._taken.earlier is not None)
        if self._printed_line and not has_failed:
            return replace(resume, changed=self._printed_line)
        return replace(resume, changed=what_changed(self.graph, replace(resume, why_back=self._goes_back)))

    def after_begin(self, run: LocalRun) -> None:
        """Say where `run` has begun, and let the views of the earlier run follow it."""
        resume = run.execution.resume_from
        if run.failure is not None:
            return
        if resume is None:
            run.execution.events.add("run.began_anew", self._printed_line)
            self._use_up_what_is_left(run)
            return
        self._print_line(resume.changed)
        self._warn_of_other_items(run, resume)
        run.execution.taken_over, self._taken = self._taken, None
        self._use_up_what_is_left(run)

    # --- Before the earlier run ends ---

    def _try_resume(self) -> Resume | None:
        """For `check`: try the new graph on the present state of the earlier run. Raises: StateError."""
        earlier = self._require_hand_over_from(self.earlier[0])
        if not is_running_or_paused(earlier):
            raise NotKnownYetError  # it has not begun yet, or is ending
        present_state = on_loop_of(earlier, partial(state_now, earlier)).result(PATIENCE_SECONDS)
        return self._try_resume_from(present_state)

    def _require_hand_over_from(self, earlier: BaseRun) -> LocalRun:
        """Return the earlier run. Raises: StateError if it cannot hand its state over in memory."""
        name = self.graph.name
        if not isinstance(earlier, LocalRun):
            raise StateError(
                f"run {name!r} works on workers, which hand their state over only through a store; give both runs the "
                f"same store=, or start without resume= to begin anew"
            )
        if earlier._has_store:
            raise StateError(
                f"run {name!r} saves its state in a store; pass the same store= to continue it, or start without "
                f"resume= to begin anew"
            )
        check_sources(self.graph, earlier.graph.nodes)
        return earlier

    def _describe_changes(self, trial: Resume, positions: Mapping[str, int]) -> str:
        """Return the line for the cell, with the `positions` at which the sources have really stopped."""
        kept = {name: replace(each, position=positions.get(name)) for name, each in trial.kept.items()}
        return what_changed(self.graph, replace(trial, kept=kept))

    # --- Ending the earlier run ---

    async def _end_and_describe(self, run: LocalRun) -> str:
        """Suspend the earlier runs, and prepare their state for `run`. Return a clause that says how that went."""
        if not self._start_has_returned.done():
            await asyncio.wrap_future(self._start_has_returned)
        for earlier in self.earlier:
            await until_begun(earlier)
            if run.lifecycle.over:
                break
            if is_running_or_paused(earlier):
                await self._try_and_suspend(self._require_hand_over_from(earlier))
            await self._wait_with_notice(run, earlier, earlier._until_over())
        if (left := self._handed_over.left) is None:
            return "which has left no state"
        prepare = self._resume_from_what_is_left
        if run.core.clock is SYSTEM_CLOCK:  # encoding a large state takes seconds, and must not block the loop
            self._prepared_resume = await asyncio.to_thread(outcome_of, prepare)
        else:  # virtual time
            self._prepared_resume = outcome_of(prepare)
        return "which has handed over its state; nothing was dropped" if left.earlier is None else "which has failed"

    async def _try_and_suspend(self, earlier: LocalRun) -> None:
        """Suspend `earlier`. If `check` could not try its state, do that first."""
        if self._trial_resume is None or earlier is not self.earlier[0]:
            await self._try_present_state(earlier)
        await asyncio.wrap_future(self._suspend(earlier))

    def _suspend(self, earlier: BaseRun) -> Future[dict[str, int] | None]:
        """Begin the suspend. The result is the positions of the sources, or None if the run is already ending."""
        assert isinstance(earlier, LocalRun)  # noqa: S101 - it was checked

        def suspend() -> dict[str, int] | None:
            return suspend_into(self._handed_over, earlier) if is_running_or_paused(earlier) else None

        return on_loop_of(earlier, suspend)

    def _resume_from_what_is_left(self) -> Resume | None:
        """Return how the graph continues from what the earlier run has left; None to begin anew. Raises: StateError."""
        if (left := self._handed_over.left) is None:
            return None
        cut, earlier = left.cut, left.earlier
        results = {}
        later = None
        if earlier is not None and (why := self._why_go_back(cut, earlier)):
            results = self._unsaved_results(None) if cut is None else results_in(cut.snapshots)
            has_kept_nothing = cut is None and not earlier.cut.snapshots
            self._goes_back = "the earlier run has failed" if has_kept_nothing else f"{why}; that {earlier.repeats}"
            later = {} if cut is None else cut.snapshots
            cut = earlier.cut
            left = left._replace(cut=cut, earlier=None)
        if cut is None or not (cut.snapshots or any(results.values()) or (cut.config and lasting_values(cut.config))):
            return None
        self._taken = left
        return replace(self._resume_from(cut), later_results=results, later=later)

    def _why_go_back(self, at_failure: Cut | None, earlier: EarlierState) -> str:
        """Return why to go back to where a failed run began; "" to continue at its item. Raises: StateError."""
        if at_failure is None:
            if earlier.harm and earlier.cut.snapshots and not self.checkpointing.allow_changed:
                raise StateError(f"run {self.graph.name!r} cannot continue where it has failed: {earlier.refusal}")
            return "the earlier run could not keep its state when it failed"
        present = {name: each for name, each in at_failure.snapshots.items() if name in self.graph.nodes}
        why, failure = correction_before_failure(self.graph, present)
        # Going back may repeat hours of work. So an item gets its second try, unless no other one has ever passed.
        return why if why and failure["first"] and failure["passed"] and not earlier.harm else ""

    def _resume_from(self, cut: Cut) -> Resume:
        check_sources(self.graph, cut.snapshots)
        allow_changed = self.checkpointing.allow_changed or not cut.snapshots  # the beginning fits any graph
        return resume_from_memory(cut, self.graph, self.config, allow_changed=allow_changed)

    # --- The line under the cell ---

    def _print_line(self, line: str) -> None:
        if line != self._printed_line:
            self._printed_line = line
            say_under_the_cell(self.graph.name, line)

    def _why_anew(self) -> str:
        """Return why there is no state to resume from, as a clause."""
        if self._goes_back:
            return self._goes_back
        if self.previous is None:
            return "no run of this name has been started"
        previous = self.earlier[-1] if self.earlier else self.previous
        if previous.failure is not None:
            return "the earlier run has failed"
        for entry in previous.events:
            if entry.event in ("run.drained", "run.drain_timed_out"):
                return "the earlier run was drained"
            if entry.cause == "finished":
                return "the earlier run has finished"
            if entry.cause == "suspended":
                return "the earlier run was suspended; pass its store= to continue it"
        return "the earlier run was stopped"
