"""The process of a service with its supervisor, and a Prometheus that scrapes it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

import streamweave_lab as sw
from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS
from streamweave_lab.errors import ConfigError, StateError
from streamweave_lab.ops.metrics.prometheus import exposition, registry
from tests.troubles import services
from tests.troubles.hosts import Host, Log, OneLoop, OnShards
from tests.troubles.systems import Disk
from tests.troubles.world import WORLD, Row, World

_FIRST_BACKOFF, _LONGEST_BACKOFF = 10.0, 300.0
"""Those of Kubernetes."""
_RECORD_SECONDS = 300.0


@dataclass(frozen=True)
class Scrape:
    """What a process answered at one moment. If it did not answer, `up` is 0, and both are None."""

    at: float
    status: sw.Status | None
    metrics: str | None


def _parse(row: Row, parse: Callable[[Row], Row] = services.parse) -> Row:
    world = WORLD[-1]
    world.meet(world.in_step, row)
    return parse(row)


async def _locate(row: Row, locate: Any = services.locate) -> Row:
    world = WORLD[-1]
    if world.is_troubled:
        await world.in_call(row)
    return await locate(row)


def graph_in(world: World) -> sw.Graph:
    """Return the graph of a service, with its functions wrapped, as it is deployed in this world."""
    with patch.multiple(services, parse=_parse, locate=_locate):
        paths = world.service.draw()
    more = world.adapt(dict(sw.Graph(world.service.name, *paths).nodes))
    return sw.Graph(
        world.service.name, *paths, *more, supervise=world.supervise, quiet=world.quiet, max_age=world.max_age
    )


class Process:
    """A service that is started again when it fails, and scraped every `interval` seconds."""

    def __init__(self, world: World, *, on_shards: bool, interval: float) -> None:
        self.world, self.on_shards, self._interval = world, on_shards, interval
        self.store = world.folder / "state.db"
        self.host: Host | None = None
        """None while the process is down."""
        self.scrapes: list[Scrape] = []
        self.after_scrape: Callable[[Scrape], None] = lambda _: None
        self._disk = Disk(self.store)
        self._log = Log(world, self._disk)
        self._backoff, self._restart = _FIRST_BACKOFF, None
        world.spend = self._spend

    # --- What people and supervisors do ---

    def start(self, *, fresh: bool = False) -> None:
        """Start the process unless it is up. If the start is refused, try again later."""
        world = self.world
        self._cancel_restart()
        if self.host is not None:
            return
        if fresh:
            self._log = Log(world, self._disk)
        try:
            world.meet(world.in_start)
            if self.on_shards:
                host: Host = OnShards(world, graph_in(world), self._disk, self._log)
            else:
                host = OneLoop(world, graph_in(world), self._disk if world.has_store else None, resume=not fresh)
        except (ConfigError, StateError):
            self._start_later()
            return
        self.host = host
        for run in host.runs:
            run.on_end(lambda: asyncio.get_running_loop().call_later(1.0, self._exit_if_ended, host))

    async def end(self, verb: str = "suspend") -> None:
        """End the process as SIGTERM does. It stays down."""
        self._cancel_restart()
        if (host := self.host) is not None:
            await host.ask(verb)
            host.kill()
            self.host = None
            self._cancel_restart()

    async def restart(self, verb: str = "suspend", *, seconds: float = 70.0, fresh: bool = False) -> None:
        """End the process, and start it again after so long that a scrape fails."""
        await self.end(verb)
        await asyncio.sleep(seconds)
        self.start(fresh=fresh)

    def kill(self, *, stays_down: bool = False) -> None:
        self._cancel_restart()
        if (host := self.host) is not None:
            self.host = None
            host.kill()
        if not stays_down:
            self._start_later()

    async def ask(self, verb: str, *arguments: Any, **options: Any) -> None:
        assert self.host is not None
        await self.host.ask(verb, *arguments, **options)

    def close(self) -> None:
        self.kill(stays_down=True)
        self._disk.close()

    def _exit_if_ended(self, host: Host) -> None:
        if host is self.host and host.has_ended and not self.world.is_in_notebook:
            self.kill(stays_down=not any(run.failure for run in host.runs))

    def _start_later(self) -> None:
        self._restart = asyncio.get_running_loop().call_later(self._backoff, self.start)
        self._backoff = min(_LONGEST_BACKOFF, 2 * self._backoff)

    def _cancel_restart(self) -> None:
        if self._restart is not None:
            self._restart.cancel()

    # --- Scrapes ---

    async def scrape_until(self, end: float) -> None:
        while self._next_scrape <= end:  # not a wait: it plays Prometheus
            await asyncio.sleep(self._next_scrape - self.world.now)
            self._scrape_until(self.world.now + 1e-6)

    @property
    def _next_scrape(self) -> float:
        return len(self.scrapes) * self._interval

    def _scrape_until(self, end: float) -> None:
        while (at := self._next_scrape) <= end:
            self.world.clock.move_to(at)
            self.scrapes.append(self._scrape(at))
            self.after_scrape(self.scrapes[-1])

    def _scrape(self, at: float) -> Scrape:
        if self.host is None:
            return Scrape(at, None, None)
        status = self.host.status()
        if at % _RECORD_SECONDS == 0:
            self.host.record()
        text, _ = exposition(registry(lambda: status, self.world.metric_ports), "text/plain")
        return Scrape(at, status, text.decode())

    def _spend(self, seconds: float) -> None:
        """Keep the event loop. The server has a thread of its own, so scrapes go on."""
        end = self.world.now + seconds

        def wait() -> None:
            self._scrape_until(end)
            self.world.clock.move_to(end)

        if seconds > STALL_SECONDS and isinstance(self.host, OneLoop):
            self.host.block(wait)
        else:
            self.world.clock.move_to(end)
