"""A clock that makes a run repeatable, and a scheduler that checks the run and finds the moments for operations."""

import asyncio
from random import Random

from streamweave_lab import LocalRun
from streamweave_lab.engine.event_loop import LoopScheduler
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.testing import Witness

WITHOUT_CHANCE = {
    "engine.core.turns": {"Random": lambda _: Random(0)},  # varies the waits before restarts
    "engine.questions.slices": {"_SLICE_SECONDS": -1},  # goes by the real clock, so it must always be over
}
"""What must change besides the clock, so that a seed always gives the same run."""

_SLICES_PER_CHECK = 8
"""A check costs more than a slice with one item."""


class CountedClock(VirtualClock):
    """Each reading takes time. So batches adapt and long work is divided, but in the same way on every machine."""

    def __init__(self, dice: Random) -> None:
        super().__init__()
        self._tick = dice.choice([1e-5, 3e-5, 1e-4])

    def now(self) -> float:
        self._now += self._tick
        return self._now


class _Laws(Witness):
    def look_at_status(self) -> None:
        """Leave the Status out, because its times add up only with a finer clock."""


class Watcher(LoopScheduler):
    """Checks the counts and frontiers of a run between its slices of work. The loop's handler gets any error."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(loop, loop.clock if isinstance(loop, VirtualLoop) else SYSTEM_CLOCK)
        self._run: LocalRun | None = None
        self._has_worked = asyncio.Event()
        self._slices = 0

    def watch(self, run: LocalRun) -> None:
        self._run, self._check_laws = run, _Laws(run)
        run.on_end(self._has_worked.set)

    async def until_moved(self, items: float) -> None:
        """Wait until the edges have delivered so many more items, or the run has ended."""
        goal = self._moved() + items
        while self._moved() < goal and not self._run.lifecycle.over:
            self._has_worked.clear()
            await self._has_worked.wait()

    def _moved(self) -> int:
        return sum(channel.received for channel in self._run.core.channels)

    def _turn(self) -> None:
        super()._turn()
        self._has_worked.set()
        self._slices += 1
        if self._slices % _SLICES_PER_CHECK == 0 and self._run is not None and not self._run.lifecycle.over:
            self._check_laws()
