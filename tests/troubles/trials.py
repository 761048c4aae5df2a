"""Run a service with a planted cause through a healthy, a troubled and a mended time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.troubles.causes import CAUSES, Cause, until
from tests.troubles.process import Process, Scrape
from tests.troubles.services import SERVICES
from tests.troubles.virtual import virtual_process
from tests.troubles.world import HOUR, MINUTE, WORLD, World

HEALTHY_SECONDS, MENDED_SECONDS = 15 * MINUTE, 34 * MINUTE
_MEMORY = Path("/dev/shm")  # thousands of checkpoints are not worth a disk's time
_FOR_HOURS = {
    "late items", "silent sources", "a quiet partition", "a hanging call", "a poison item", "gaps in the input",
    "time in the future", "a full disk", "the server of a source is away", "a refused reload", "a kill loop",
}  # fmt: skip
"""Causes that are once planted for longer than any rule looks back."""
_SCRAPED_OFTEN = {"a poison item", "a kill loop", "a few upgrades", "bursts", "a batch job", "silent across restarts"}
"""Causes that are once scraped as often as `deploy` says. A scrape each minute is the least that the rules need."""

Look = Callable[[sw.Status | None, Path], Any]
"""Gets the Status, or None if the process is down, and the path of the store."""


@dataclass(frozen=True)
class Trial:
    """What was seen of a case. Times are seconds since the start."""

    case: Case
    begins: float
    ends: float
    scrapes: list[Scrape]
    worst: Scrape
    """The last scrape of the troubled time."""
    found: Any
    """What `look` returned then."""


@dataclass(frozen=True)
class Case:
    """One cause in one service."""

    cause: str
    service: str
    on_shards: bool = False
    restarts: bool = False
    """Whether somebody restarts the service in the trouble, which does not help."""
    longer: float = 0.0
    """Seconds by which the trouble lasts longer than usual."""
    interval: float = 60.0
    """Seconds between two scrapes."""

    def __str__(self) -> str:
        ways = {"on shards": self.on_shards, "with a restart": self.restarts, "for hours": self.longer}
        return " ".join([f"{self.cause} in {self.service}", *(way for way, is_so in ways.items() if is_so)])

    def run(self, look: Look = lambda *_: None, *, mends: bool = True) -> Trial:
        """Run the trial. `look` is called at the end of the troubled time; without `mends` the trial ends there."""
        with TemporaryDirectory(dir=_MEMORY if _MEMORY.is_dir() else None) as folder:
            return run_virtual(self._run(Path(folder), look, mends))

    async def _run(self, folder: Path, look: Look, mends: bool) -> Trial:
        cause, clock = CAUSES[self.cause], asyncio.get_running_loop().clock
        ends = HEALTHY_SECONDS + cause.lasts + self.longer
        # A trouble seldom begins at the moment of a scrape.
        world = World(SERVICES[self.service], folder, clock, HEALTHY_SECONDS + 7, ends + 7)
        process, seen = Process(world, on_shards=self.on_shards, interval=self.interval), []

        def look_at_the_worst(scrape: Scrape) -> None:
            if scrape.at == ends:
                seen.extend([scrape, look(scrape.status, process.store)])

        process.after_scrape = look_at_the_worst
        WORLD.append(world)
        with virtual_process(clock):
            tasks = [asyncio.create_task(cause.plant(world, process))]
            if self.restarts:
                tasks.append(asyncio.create_task(_restart_in_vain(world, process)))
            try:
                await asyncio.sleep(0)
                process.start()
                await process.scrape_until(ends + MENDED_SECONDS if mends else ends)
            finally:
                process.close()
                WORLD.pop()
            for task in tasks:
                if task.done():
                    task.result()
        return Trial(self, world.begins, world.ends, process.scrapes, *seen)


async def _restart_in_vain(world: World, process: Process) -> None:
    await until(world, world.ends - 14 * MINUTE)
    await process.restart()


def _services_for(cause: Cause) -> list[str]:
    """Return three services that fit. Causes begin at different places of the list, so that all services are used."""
    fitting = [name for name, service in SERVICES.items() if cause.needs is None or cause.needs in service.traits]
    first = sum(cause.name.encode()) % len(fitting)
    return (fitting[first:] + fitting[:first])[:3]


def cases() -> Iterator[Case]:
    """Yield each cause in three services, and once more on shards where it can be planted on both."""
    for cause in CAUSES.values():
        services = _services_for(cause)
        for number, service in enumerate(services):
            restarts = number == 1 and cause.outlives_restart
            longer = 2 * HOUR if number == 2 and cause.name in _FOR_HOURS else 0.0
            interval = 15.0 if number == 0 and cause.name in _SCRAPED_OFTEN else 60.0
            yield Case(cause.name, service, cause.on == "shards", restarts, longer, interval)
        if cause.on == "both":
            yield Case(cause.name, services[-1], on_shards=True)
