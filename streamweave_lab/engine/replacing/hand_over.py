"""`start(resume=True)` without a store: the new run resumes from the state of the earlier one, held in memory."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from functools import partial

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.model import Config
from streamweave_lab.engine import registry
from streamweave_lab.engine.base_run import OwnRun
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.replacing.live_state import check_sources, resume_from_memory, state_now, suspend_into
from streamweave_lab.engine.replacing.replace_run import (
    PATIENCE_SECONDS,
    NotKnownYetError,
    Replacing,
    is_at_work,
    on_loop_of,
    until_begun,
)
from streamweave_lab.engine.replacing.succession import LeftState, Succession
from streamweave_lab.engine.resuming.describe_changes import say_under_the_cell, what_changed
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.threads import outcome_of


class HandOver(Replacing):
    """Suspends the earlier run into memory. If none works, the new run begins anew."""

    def __init__(self, graph: Graph, config: Config | None, keeping: CheckpointOptions, verb: str | None) -> None:
        if verb in ("drain", "stop"):
            raise StateError(
                f'resume=True without a store takes over the state of the earlier run, which replace="{verb}" would '
                f"end; leave out one of the two"
            )
        super().__init__(graph, config, keeping, verb)
        self._left = registry.left_by(graph.name)
        self._start_has_returned: Future[None] = Future()
        self._found: Future[Resume] | None = None
        self._said = ""

    def enter(self, run: LocalRun) -> None:
        """Make `run` the run of its name. State that no run has begun with stays for it."""
        registry.enter(run, self._left)

    def after_start(self, run: LocalRun) -> None:
        """End the input of the earlier run now, so that the cell can say where the new one continues."""
        try:
            if self._tried is not None:
                with suppress(TimeoutError):
                    if (positions := self._suspend(self.earlier[0]).result(PATIENCE_SECONDS)) is not None:
                        self._say(self._changes_at(self._tried, positions))
        finally:
            self._start_has_returned.set_result(None)

    def resumed(self, with_store: Callable[[], Resume | None]) -> Resume | None:
        """Return the state that an earlier run has left, if there is any. Raises: StateError."""
        if self._left.cut is None:
            self._say(f"begins anew, because {self._why_anew()}")  # now, because a sink may refuse to begin anew
            return None
        resume = self._resume_from(self._left.cut) if self._found is None else self._found.result()
        return replace(resume, changed=self._said or what_changed(self.graph, resume.kept, resume.gone))

    def begun(self, run: LocalRun) -> None:
        """Say where `run` has begun, and let the views of the earlier run follow it."""
        resume, left = run.execution.resume_from, self._left
        if run.failure is not None:
            return
        if resume is None:
            run.execution.events.add("run.began_anew", self._said)
            return
        self._say(resume.changed)
        self._warn_of_other_items(run, resume)
        cut, succession = left.take()
        succession.continued_by(run, run.execution.events.blame)
        if not run.core.sources_open:  # a sink may still refuse to begin
            run.on_end(partial(_keep_if_unused, run.core, left, cut, run.execution.succession))

    # --- Before the earlier run ends ---

    def _try_state(self) -> Resume | None:
        earlier = self._checked(self.earlier[0])
        if not is_at_work(earlier):
            raise NotKnownYetError  # it has not begun yet, or is ending
        return self._tried_on(on_loop_of(earlier, partial(state_now, earlier)).result(PATIENCE_SECONDS))

    def _checked(self, earlier: OwnRun) -> LocalRun:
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

    def _changes_at(self, tried: Resume, positions: Mapping[str, int]) -> str:
        kept = {name: replace(each, position=positions.get(name)) for name, each in tried.kept.items()}
        return what_changed(self.graph, kept, tried.gone)

    # --- Its end ---

    async def _end_earlier(self, run: LocalRun) -> str:
        if not self._start_has_returned.done():
            await asyncio.wrap_future(self._start_has_returned)
        for earlier in self.earlier:
            await until_begun(earlier)
            if run.lifecycle.over:
                break
            if is_at_work(earlier):
                await self._try_and_suspend(self._checked(earlier))
            await self._saying_why(run, earlier, earlier._until_over())
        if (cut := self._left.cut) is None:
            return "which has left no state"
        find = partial(outcome_of, partial(self._resume_from, cut))
        # Encoding a large state takes seconds, in which the loop shall answer.
        self._found = await asyncio.to_thread(find) if run.core.clock is SYSTEM_CLOCK else find()
        return "which has handed over its state; nothing was dropped"

    async def _try_and_suspend(self, earlier: LocalRun) -> None:
        if self._tried is None or earlier is not self.earlier[0]:
            self._tried_on(await asyncio.wrap_future(on_loop_of(earlier, partial(state_now, earlier))))
        await asyncio.wrap_future(self._suspend(earlier))

    def _suspend(self, earlier: OwnRun) -> Future[dict[str, int] | None]:
        assert isinstance(earlier, LocalRun)  # noqa: S101 - it was checked
        return on_loop_of(earlier, lambda: suspend_into(self._left, earlier) if is_at_work(earlier) else None)

    def _resume_from(self, cut: Cut) -> Resume:
        check_sources(self.graph, cut.snapshots)
        return resume_from_memory(cut, self.graph, self.config, allow_changed=self.keeping.allow_changed)

    # --- What the cell says ---

    def _say(self, line: str) -> None:
        if line != self._said:
            self._said = line
            say_under_the_cell(self.graph.name, line)

    def _why_anew(self) -> str:
        if self.last is None:
            return "no run of this name has been started"
        last = self.earlier[-1] if self.earlier else self.last
        if last.failure is not None:
            return "the earlier run has failed"
        for happened in last.events:
            if happened.event in ("run.drained", "run.drain_timed_out"):
                return "the earlier run was drained"
            if happened.cause == "finished":
                return "the earlier run has finished"
            if happened.cause == "suspended":
                return "the earlier run was suspended; pass its store= to continue it"
        return "the earlier run was stopped"


def _keep_if_unused(core: Core, left: LeftState, cut: Cut, succession: Succession) -> None:
    if not core.sources_open:
        left.keep(cut, succession)
