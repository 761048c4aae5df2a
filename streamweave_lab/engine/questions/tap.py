"""Look at the items that pass some ports. Without a tap this costs nothing."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Any

from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.questions.port_listeners import PortListener, attach_listeners, outputs_by_port
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.showing import show_text

_SEARCHED = 100_000
"""How many characters of an item are searched for secrets. A longer item is cut there."""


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


class _Listening:
    """One tap: the ports that still want items, and a future that is done when the tap is."""

    def __init__(self, run: Execution, n: int, every: int, ports: list[str], *, all_of_them: bool) -> None:
        self.n, self.every = n, every
        self._graph, self._texts = run.graph, ItemTexts(run.graph.redact, run.secrets)
        self.enough: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.missing = set(ports)
        self._all = all_of_them

    def shown(self, port: str, item: Any) -> Any:
        """Return an item as the graph shows it. One that contains a secret becomes text with the secret masked."""
        if self._graph.redact is show_item:
            return self._texts.item(port, item)
        shown, secrets = self._graph.shown(port, item), self._texts.secrets
        if not secrets.any:
            return shown
        text = show_text(shown, _SEARCHED)
        hidden = secrets.hide(text)
        return shown if hidden == text and len(text) < _SEARCHED else hidden

    def has_all(self, port: str) -> None:
        """Note that a port has all its items."""
        self.missing.discard(port)
        if not (self._all and self.missing) and not self.enough.done():
            self.enough.set_result(None)


class _PortSampler(PortListener):
    """Collects the items of one port for a tap."""

    def __init__(self, tap: _Listening, port: str) -> None:
        self._tap, self._port = tap, port
        self._items: list[Any] = []
        self._times: list[float | None] = []
        self._passed = 0

    def put(self, batch: Batch) -> None:
        """Keep every `every`th item, as the graph shows it."""
        tap = self._tap
        if len(self._items) == tap.n:
            return
        places = range(-self._passed % tap.every, len(batch), tap.every)[: tap.n - len(self._items)]
        for place, item in zip(places, batch.items[places.start : places.stop : tap.every], strict=False):
            self._items.append(tap.shown(self._port, item))
            self._times.append(batch.times[place] if batch.times else None)
            if len(self._items) == tap.n:
                self._passed += place + 1
                tap.has_all(self._port)
                return
        self._passed += len(batch)

    def report(self) -> TappedPort:
        return TappedPort(tuple(self._items), tuple(self._times), self._passed)


async def tap(run: Execution, pattern: str, n: int, seconds: float | None, every: int) -> Tapped:
    """Take a tap. Called on the run's own event loop."""
    return await tap_ports(run, pattern, ports_to_tap(run.graph, pattern, n, seconds, every), n, seconds, every)


async def tap_ports(
    run: Execution, pattern: str, ports: list[str], n: int, seconds: float | None, every: int
) -> Tapped:
    """Tap those of the ports that the run has."""
    outputs = outputs_by_port(run.graph)
    ports = [port for port in ports if port in outputs]
    if run.lifecycle.over or not ports:
        return Tapped(pattern, dict.fromkeys(ports, TappedPort((), (), 0)), 0.0, False)
    began = run.core.clock.now()
    listening = _Listening(run, n, every, ports, all_of_them=seconds is not None)
    samplers = {port: _PortSampler(listening, port) for port in ports}
    run_ended = asyncio.ensure_future(run.over())
    detach = attach_listeners(run.core, [(output, samplers[port]) for port in samplers for output in outputs[port]])
    try:
        await asyncio.wait({listening.enough, run_ended}, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    finally:
        run_ended.cancel()
        detach()
    reports = {port: sampler.report() for port, sampler in samplers.items()}
    return Tapped(pattern, reports, run.core.clock.now() - began, not listening.missing)


def ports_to_tap(graph: Graph, pattern: str, n: int, seconds: float | None, every: int) -> list[str]:
    """Return the connected ports that match a pattern. Raises: ValueError if none does, or a number is invalid."""
    if n < 1 or every < 1 or (seconds is not None and seconds < 0):
        raise ValueError(f"a tap needs n >= 1, every >= 1 and seconds >= 0, not n={n}, every={every}, {seconds=}")
    ports = list(outputs_by_port(graph))
    found = [port for port in ports if fnmatchcase(port, pattern)]
    if not found:
        close = get_close_matches(pattern, ports, n=1)
        hint = f"did you mean {close[0]!r}?" if close else f"there is {', '.join(ports)}"
        raise ValueError(f"no drawn port of run {graph.name!r} fits {pattern!r}; {hint}")
    return found
