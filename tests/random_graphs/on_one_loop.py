"""Run a plan on one event loop, and do at random moments what an operator or a crash would do."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from random import Random
from typing import Any

from streamweave_lab import LocalRun
from streamweave_lab.engine.event_loop import install_scheduler
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.errors import IllegalMoveError
from tests.random_graphs.plan import Plan
from tests.random_graphs.watching import Watcher

_PATIENCE = 300
"""Seconds on the loop's clock after which a case counts as hanging."""

Operation = Callable[[], Awaitable[None]]


class Operator:
    """Takes a graph to its end. `runs` has all the runs that this needed, and `log` gets a line for each operation."""

    def __init__(self, plan: Plan, dice: Random, log: list[str]) -> None:
        self._plan, self._dice, self._log = plan, dice, log
        self._graph = plan.graph()
        self.runs: list[LocalRun] = []
        self.has_drained = False
        self._options: dict[str, Any] = {}
        if store := dice.choice([None, "state.db", "state.db", "state/"]):
            every = dice.choice([None, None, 10 * plan.scale.seconds])
            self._options = {"store": f"{plan.folder}/{store}", "record": False, "checkpoint_every": every}
            log.append(f"store={store}, checkpoint_every={every}")

    @property
    def _run(self) -> LocalRun:
        return self.runs[-1]

    async def run_to_end(self) -> None:
        loop, errors = asyncio.get_running_loop(), []
        loop.set_exception_handler(lambda _, context: errors.append(context))
        self._watcher = Watcher(loop)
        install_scheduler(self._watcher)
        work = asyncio.create_task(self._follow(self._script(has_real_clock=not isinstance(loop, VirtualLoop))))
        try:
            await asyncio.wait([work], timeout=_PATIENCE)
            assert not errors, errors[0]
            assert work.done(), f"it hangs: {self._run.explain()}"
            work.result()
        finally:
            work.cancel()
            for run in self.runs:
                await run.stop()

    def _script(self, *, has_real_clock: bool) -> list[Operation]:
        choices = [self.configure, self.tune, self.pause, self.step, self.look, self.tap, *[self.hand_over] * 2]
        if self._options:
            choices += [self.checkpoint] * 5 + [self.suspend, self.crash] * 2
        if has_real_clock:
            choices.append(self.profile)
        script = self._dice.choices(choices, k=self._dice.choice([0, 4, 8, 12, 12]))
        if self._plan.can_drain and self._dice.random() < 0.2:
            script.append(self.drain)
        return script

    async def _follow(self, script: list[Operation]) -> None:
        may_overlap = (self.checkpoint, self.configure, self.tune, self.look, self.tap, self.profile)
        tasks = []
        await self._start()
        for operation in script:
            await self._watcher.until_moved(self._dice.expovariate(1.5 * len(script) / self._plan.work))
            if self._run.lifecycle.over:
                break
            overlaps = operation in may_overlap and self._dice.random() < 0.7
            self._note(operation.__name__ + ", without waiting" * overlaps)
            tasks.append(asyncio.create_task(self._unless_too_late(operation)))
            if not overlaps:
                await tasks[-1]
        await self._run.done()
        self._note("the end")
        await asyncio.gather(*tasks)

    def _note(self, what: str) -> None:
        self._log.append(f"{self._watcher.clock.now():.5f} s: {what}")

    async def _unless_too_late(self, operation: Operation) -> None:
        """Only a run that has begun to end may refuse an operation."""
        run = self._run
        try:
            await operation()
        except IllegalMoveError:
            if run.status().state == "running":
                raise

    async def _start(self) -> None:
        self.runs.append(self._graph.start(resume=bool(self.runs), **self._options))
        await self._run.started()
        self._watcher.watch(self._run)

    def _any_node(self) -> str:
        return self._dice.choice(list(self._plan.nodes))

    # --- The operations ---

    async def checkpoint(self) -> None:
        run = self._run
        report = await run.checkpoint()
        # A run whose nodes have all ended is still "running" while a thread writes its last checkpoint.
        is_ending = run.status().state != "running" or all(runner.ended for runner in run.core.runners)
        assert report.committed or is_ending, report.problem

    async def configure(self) -> None:
        await self._run.configure(least=-self._dice.randint(2, 999))

    async def tune(self) -> None:
        if self._plan.tunings:
            node, arguments = self._dice.choice(self._plan.tunings)
            await self._run.tune(node, **arguments)

    async def pause(self) -> None:
        await self._run.pause()
        await asyncio.sleep(self._plan.scale.seconds)
        await self._run.resume()

    async def step(self) -> None:
        await self._run.pause()
        stepped = await self._run.step()
        assert "the time is up" not in (stepped.ended_by or ""), stepped
        await self._run.resume()

    async def look(self) -> None:
        self._run.explain()
        self._run.advice()
        with suppress(ValueError):  # the graph has no node that can find items late
            self._run.lateness()
        await self._run.state_of(node := self._any_node())
        with suppress(KeyError):  # the node's ports have other names
            await self._run.describe(node, 0.02)

    async def tap(self) -> None:
        await self._run.tap("*", n=self._dice.choice([3, 500]), seconds=self._plan.scale.seconds)

    async def profile(self) -> None:
        await self._run.profile(self._any_node(), 0.05)

    async def hand_over(self) -> None:
        await self._start()

    async def suspend(self) -> None:
        report = await self._run.suspend(_PATIENCE)
        assert report.committed, report.problem
        await self._start()

    async def crash(self) -> None:
        await self._run.stop()
        await self._start()

    async def drain(self) -> None:
        self.has_drained = True
        report = await self._run.drain(_PATIENCE)
        assert report.complete, report
