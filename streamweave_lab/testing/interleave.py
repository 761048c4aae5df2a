"""Run a graph whose nodes take turns in random order, because results must not depend on the order.

In a turn, one node processes one batch. Usually the event loop's `LoopScheduler` gives many turns at once, in a fixed
order. `run_interleaved` installs an `Interleaver` instead, which gives one random turn in each iteration of the loop.
Time is virtual, so the same seed gives the same run.

A `Core` is the part of the engine that holds the nodes of one run, each in a runner. It keeps sets of nodes as bit
masks, such as `core.runnable`, in which `runner.bit` stands for a node.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from random import Random
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.event_loop import HURRIED, RUNNING, HostedRun, LoopScheduler, install_scheduler
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.starting.calling_thread import running_loop_set_aside
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.state.find_store import StoreOrPlace

_SECONDS_PER_READING = 1e-6
"""Seconds by which each reading moves the clock, so that every turn takes time."""
_LONGEST_SILENCE = 3600.0
"""Virtual seconds without a turn after which a run counts as stuck."""


class TickingClock(VirtualClock):
    """A virtual clock that is a microsecond later each time it is read."""

    def now(self) -> float:
        """Return the seconds since the clock was created."""
        self._now += _SECONDS_PER_READING
        return self._now


class Interleaver(LoopScheduler):
    """Gives one turn at a time. `dice` chooses the node and the size of its batch. `runs` has the Core of each run.

    After an error in a turn or in `after_turn`, it gives no more turns, and `error` holds it.
    """

    def __init__(self, loop: VirtualLoop, dice: Random) -> None:
        super().__init__(loop, loop.clock)
        # `occupied` holds the scheduler's flags. RUNNING means that a turn is under way. HURRIED forbids turns that the
        # loop has not scheduled. Here it is always set, so that no turn causes another one directly.
        self.occupied = HURRIED
        self._dice = dice
        self.after_turn: Callable[[], object] = lambda: None
        """Called after every turn."""
        self._largest_batch = dice.choice([1, 3, 8, 64])
        self.turns = 0
        """How many turns were given."""
        self._waiting: list[tuple[int, asyncio.Future[None]]] = []
        """For each caller of `turn`: the number that it waits for, and the future that wakes it."""
        self.error: BaseException | None = None

    async def turn(self, number: int) -> None:
        """Wait until `number` turns were given in all, or until there are no more."""
        if number > self.turns and self.runs:
            reached = self.loop.create_future()
            self._waiting.append((number, reached))
            await reached

    def remove(self, run: HostedRun) -> None:
        """Give this run no more turns."""
        super().remove(run)
        self._wake_waiting()

    def _turn(self) -> None:
        """Give one turn to a random run. This overrides the callback that the LoopScheduler has the event loop call."""
        self.occupied = HURRIED
        # `facts` are events that a core has yet to report, which needs a turn too.
        ready = [core for core in self.runs if core.facts or (core.runnable and not core.paused)]
        if not ready or self.error:
            return
        self.occupied |= RUNNING
        try:
            self._give_turn(self._dice.choice(ready))
            self.after_turn()
        except BaseException as error:  # kept for `run_interleaved`, because the event loop would only log it
            self.error = error
        finally:
            self.occupied &= ~RUNNING
        self.turns += 1
        self._wake_waiting()
        self.wake()  # schedules the next call of this method

    def _wake_waiting(self) -> None:
        for number, reached in self._waiting:
            if (number <= self.turns or not self.runs or self.error) and not reached.done():
                reached.set_result(None)

    def _give_turn(self, core: Core) -> None:
        """Let one random node of this run take a batch of a random size."""
        now = core.clock.now()
        if core.runnable and not core.paused:
            chosen = self._dice.choice([runner for runner in core.runners if core.runnable & runner.bit])
            chosen.take_at_most(self._dice.randint(1, self._largest_batch))
            core.runnable = chosen.bit  # hides the other nodes; `mark_runnable` brings them back
        deadline = now + _SECONDS_PER_READING / 2  # the next reading of the clock is past it, so there is only one turn
        self._take_turns(core, now, deadline)  # inherited: gives turns until the deadline
        if not core.halted:  # halted: it has failed or was stopped
            mark_runnable(core)


def mark_runnable(core: Core) -> None:
    """Mark all nodes that can take a turn, and check that the engine knows what each node can do.

    Raises: AssertionError if it does not, because that node would wait for ever or get a turn in vain.
    """
    core.runnable = 0
    for runner in core.runners:
        cached = runner.activity  # IDLE, BUSY or BLOCKED, as the engine last noted it
        actual = runner.assess()  # the same, worked out now
        if cached is not actual:
            raise AssertionError(f"{runner.node.name} is {actual.name}, but the engine believes it is {cached.name}")
        # A node gets no turn while it waits for its restart, or while the engine holds it back, as during the start.
        allowed = not runner.bit & (core.restarting | core.withheld)
        if actual.name != "BUSY" or not allowed:
            continue
        # An async node is also busy while it only awaits its calls, and then needs no turn.
        if not runner.node.awaits or runner.can_run():
            core.runnable |= runner.bit


def run_interleaved(
    graph: Graph,
    dice: Random,
    *,
    config: Config | None = None,
    script: Callable[[LocalRun, Interleaver], Coroutine[Any, Any, Any]] | None = None,
    witness: Callable[[LocalRun], Callable[[], None]] | None = None,
    store: StoreOrPlace | None = None,
    resume: bool = False,
) -> LocalRun:
    """Run `graph` to its end in virtual time, and return the run, even if it failed.

    `dice` chooses whose turn it is, and how large the batches are. `store` and `resume` are those of `Graph.start`.
    `script(run, interleaver)` controls the run meanwhile, as in `await interleaver.turn(100); await run.drain()`.
    `witness(run)` returns a function that is called after every turn.

    Raises: any error of `script` or `witness`; AssertionError if nothing happens for an hour of virtual time.
    """

    async def main() -> LocalRun:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, VirtualLoop)  # noqa: S101 - the runner below made it
        interleaver = Interleaver(loop, dice)
        install_scheduler(interleaver)
        run = graph.start(config, store=store, resume=resume)
        if witness is not None:
            interleaver.after_turn = witness(run)
        script_task = asyncio.ensure_future(script(run, interleaver) if script else run.execution.over())
        run_ended = asyncio.ensure_future(run.execution.over())  # `over` waits for the end, however it comes
        while not run_ended.done() and not interleaver.error:
            if script_task.done() and script_task.exception():
                break
            turns_before = interleaver.turns
            await asyncio.wait([run_ended], timeout=_LONGEST_SILENCE)
            if interleaver.turns == turns_before and not run_ended.done():
                raise AssertionError(f"nothing has happened for {_LONGEST_SILENCE:g} s: {run.status()}")
        run_ended.cancel()
        if interleaver.error:
            script_task.cancel()
            raise interleaver.error
        await script_task
        return run

    with running_loop_set_aside(), asyncio.Runner(loop_factory=lambda: VirtualLoop(TickingClock())) as runner:
        return runner.run(main())
