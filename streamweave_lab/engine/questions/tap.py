"""Implement `run.tap(pattern)`: take a sample of the next items that pass some ports of a running graph.

The pattern, such as "parse.*", selects ports. Each gets a listener that keeps every `every`th item until it has `n`.
With `seconds`, the tap ends when all ports have their items, or the time is up. Without, it ends as soon as one port
has them. It also ends with the run. The items flow on undisturbed, and are kept as the graph's `redact` shows them.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.questions.port_listeners import PortListener, attach_listeners, outputs_by_port
from streamweave_lab.graph.batch import Batch, plain_times
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.showing import did_you_mean


@dataclass(frozen=True)
class TappedPort:
    """What was seen at one port."""

    items: tuple[Any, ...]
    """The items in order, as the graph's `redact` shows them."""
    times: tuple[float | None, ...]
    """Their event times in seconds; None for an item without one."""
    passed: int
    """How many items passed until the port had its last one, including those that were not kept."""


@dataclass(frozen=True)
class Tapped:
    """The report of a tap."""

    pattern: str
    ports: dict[str, TappedPort]
    """What was seen, by the name of the port, such as "parse.out", for every port that matches the pattern."""
    seconds: float
    complete: bool
    """Whether every port had as many items as were asked for."""

    def __getitem__(self, port: str) -> TappedPort:
        """Return what was seen at `port`. Raises: KeyError."""
        return self.ports[port]


class _Tap:
    """What the listeners of one tap share: its arguments, and which ports still want items."""

    def __init__(self, run: Execution, n: int, every: int, ports: list[str], *, waits_for_all: bool) -> None:
        self.n = n
        self.every = every
        self.unfilled_ports = set(ports)
        self.has_enough: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        """Done when one port has `n` items; with `waits_for_all`, when all have."""
        self._waits_for_all = waits_for_all
        self.texts = run.events.texts

    def note_filled(self, port: str) -> None:
        """Note that a port has all its items."""
        self.unfilled_ports.discard(port)
        if self._waits_for_all and self.unfilled_ports:
            return
        if not self.has_enough.done():
            self.has_enough.set_result(None)


class _PortSampler(PortListener):
    """Collects the items of one port for a tap."""

    def __init__(self, tap: _Tap, port: str) -> None:
        self._tap = tap
        self._port = port
        self._items: list[Any] = []
        self._times: list[Any] = []
        self._passed = 0
        """The items that have passed, kept or not, up to the last one that was wanted."""

    def put(self, batch: Batch) -> None:
        """Keep every `every`th item, as the graph shows it."""
        tap = self._tap
        still_wanted = tap.n - len(self._items)
        if not still_wanted:
            return
        first_index = -self._passed % tap.every  # of the next item to keep; the count goes on from the last batch
        indexes = range(first_index, len(batch), tap.every)[:still_wanted]
        for index, item in zip(indexes, batch.items[indexes.start : indexes.stop : tap.every], strict=False):
            self._items.append(tap.texts.value(self._port, item))
            self._times.append(batch.times[index] if batch.times else None)
            if len(self._items) == tap.n:
                self._passed += index + 1
                tap.note_filled(self._port)
                return
        self._passed += len(batch)

    def report(self) -> TappedPort:
        return TappedPort(tuple(self._items), tuple(plain_times(self._times)), self._passed)


async def tap_ports(
    run: Execution, pattern: str, ports: list[str], n: int, seconds: float | None, every: int
) -> Tapped:
    """Tap those of the ports that the run has. One worker's part of a graph may have only some of them.

    Call it on the run's own event loop.
    """
    outputs = outputs_by_port(run.graph)
    ports = [port for port in ports if port in outputs]
    if run.lifecycle.over or not ports:
        return Tapped(pattern, dict.fromkeys(ports, TappedPort((), (), 0)), seconds=0.0, complete=False)
    began = run.core.clock.now()
    shared = _Tap(run, n, every, ports, waits_for_all=seconds is not None)
    samplers = {port: _PortSampler(shared, port) for port in ports}
    run_ended = asyncio.ensure_future(run.over())
    detach = attach_listeners(run.core, [(output, samplers[port]) for port in samplers for output in outputs[port]])
    try:
        await asyncio.wait({shared.has_enough, run_ended}, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    finally:
        run_ended.cancel()
        detach()
    reports = {port: sampler.report() for port, sampler in samplers.items()}
    return Tapped(pattern, reports, run.core.clock.now() - began, complete=not shared.unfilled_ports)


def ports_to_tap(graph: Graph, pattern: str, n: int, seconds: float | None, every: int) -> list[str]:
    """Return the connected ports that match a pattern. Raises: ValueError if none does, or a number is invalid."""
    if n < 1 or every < 1 or (seconds is not None and seconds < 0):
        raise ValueError(f"a tap needs n >= 1, every >= 1 and seconds >= 0, not n={n}, every={every}, {seconds=}")
    ports = list(outputs_by_port(graph))
    matching = [port for port in ports if fnmatchcase(port, pattern)]
    if not matching:
        hint = did_you_mean(pattern, ports, f"there is {', '.join(ports)}", repr)
        raise ValueError(f"no drawn port of run {graph.name!r} fits {pattern!r}; {hint}")
    return matching
