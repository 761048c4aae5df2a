"""Random graphs with branches and default edges, in which one cause of trouble is planted. For any clock."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

import streamweave_lab as sw
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.status.explain import explain

SLOW = ("blocking step", "async step", "process step", "source", "sink")
CAUSES = (*SLOW, "silent source", "time in the future", "nothing")
RATES = (5, 20, 100, 1000, 5000)
"""Items a second of the slow node."""
_LIVE_RATE = 40


class Settings(sw.Config):
    slow: str = sw.live("planted")
    """The node that is slow. Change it to "other" to move the cause."""
    number: int = sw.live(0)


def spend(seconds: float) -> None:
    """Keep the event loop, or this worker, for so long."""
    try:
        loop = asyncio.get_running_loop()
    except RuntimeError:
        loop = None
    if isinstance(loop, VirtualLoop):
        loop.clock.move_to(loop.time() + seconds)
    else:
        time.sleep(seconds)


def _blocking(name: str, seconds: float, item: Any, config: Settings) -> Any:
    if config.slow == name:
        spend(seconds)
    return item


async def _awaited(name: str, seconds: float, item: Any, config: Settings) -> Any:
    await asyncio.sleep(seconds if config.slow == name else 0)
    return item


async def _call(item: Any) -> Any:
    await asyncio.sleep(0.005)
    return item


class Feed(sw.Source[int]):
    """Numbers without end: as fast as it can, or live. Their event times are tenths of seconds."""

    def __init__(self, name: str, *, is_live: bool, seconds: float = 0.0, fault: str = "") -> None:
        super().__init__(name)
        self.is_live, self.seconds, self.fault = is_live, seconds, fault
        self.time = partial(_time_of, fault)

    def opened(self) -> None:
        self.began, self.is_slow = self.clock.now(), False

    def configure(self, config: Any) -> None:
        self.is_slow = config.slow == self.name and self.seconds > 0

    def seek(self, position: int) -> None:
        self.position = position

    def poll(self, limit: int) -> Any:
        if self.fault == "silent source" and self.position >= 20:
            return sw.Wait(0.1)
        if self.is_live:
            limit = min(limit, int((self.clock.now() - self.began) * _LIVE_RATE) - self.position)
            if limit < 1:
                return sw.Wait(1 / _LIVE_RATE)
        if self.is_slow:
            spend(self.seconds * limit)
        self.position += limit
        return list(range(self.position - limit, self.position))


def _time_of(fault: str, n: int) -> float:
    return 4e9 if fault == "time in the future" and n == 20 else n / 10


def _mixed(n: int) -> int:
    return (n * 2654435761 >> 7) % 1000


def _quick_step(name: str, dice: Random) -> Any:
    """Return a step that is no trouble, and that takes and sends numbers."""
    return dice.choice([
        lambda: sw.Map(name, lambda n: n + 1),
        lambda: sw.Filter(name, lambda n: _mixed(n) < 700),
        lambda: sw.FlatMap(name, lambda n: (n, n + 1)) if name == "step0" else sw.Map(name, abs),
        lambda: sw.MapAsync(name, _call, concurrency=500),
        lambda: sw.Reduce(name, lambda _, n: n, initial=0, key=lambda n: n % 61),
    ])()  # fmt: skip


@dataclass(frozen=True)
class Planted:
    """A graph, and what is wrong with it. The node at fault is called "planted"."""

    graph: sw.Graph
    cause: str
    call_seconds: float
    """How long one call of the slow node takes."""

    def is_named_by(self, status: sw.Status, slow: str = "planted") -> bool:
        """Return whether the Status and its explanation name the cause, and no other."""
        explained = explain(status)
        bottleneck, frontier = explained.of("bottleneck")[0].facts, explained.of("frontier")[0].facts
        standstill = frontier["cause"] if frontier["cause"] in CAUSES else None
        if self.cause in SLOW:
            return bottleneck.get("node") == slow and standstill is None
        if self.cause == "nothing":
            return bottleneck["cause"] == "none" and standstill is None
        return bottleneck["cause"] == "none" and standstill == self.cause and frontier["source"] == "planted"


def plant(cause: str, seed: int) -> Planted:
    """Return a random graph with this cause in it."""
    dice = Random(f"{cause} {seed}")
    rate, is_slow = dice.choice(RATES), cause in SLOW
    slots = dice.choice([n for n in (1, 4, 20, 100) if 0.002 <= n / rate <= 1])
    at_source = cause in ("source", "silent source", "time in the future")
    seconds = 1 / rate if cause == "source" else 0.0
    source = Feed("planted" if at_source else "feed", is_live=not is_slow, seconds=seconds, fault=cause)
    other = sw.Map("other", partial(_blocking, "other", 0.01), config=Settings)
    trunk: list[Any] = [_quick_step(f"step{n}", dice) for n in range(dice.randint(1, 4))]
    trunk.insert(dice.randint(0, len(trunk)), other)
    paths = [a >> b for a, b in zip([source, *trunk], trunk, strict=False)]
    if dice.random() < 0.4:
        paths.append(Feed("second", is_live=True) >> dice.choice(trunk))
    window = sw.Window("window", sw.count(), sw.Tumbling(seconds=10), key=lambda n: n % 3)
    paths += [dice.choice(trunk) >> window >> sw.Count("results"), window.late >> sw.Count("late")]
    route = sw.Route("route", some=lambda n: _mixed(n + 1) < 400)
    end = sw.ForEach("end", id)
    paths += [trunk[-1] >> route, route["some"] >> sw.Map("left", abs) >> end, route.rest >> end]
    before = dice.choice([source, *trunk, route["some"]])
    call = 1 / rate
    if cause == "blocking step":
        paths.append(before >> sw.Map("planted", partial(_blocking, "planted", call), config=Settings) >> end)
    elif cause == "process step":
        work = partial(_blocking, "planted", call := 2 / rate)
        paths.append(before >> sw.Map("planted", work, config=Settings, workers=2, on="processes") >> end)
    elif cause == "async step":
        work, ordered = partial(_awaited, "planted", call := slots / rate), dice.random() < 0.7
        paths.append(before >> sw.MapAsync("planted", work, concurrency=slots, ordered=ordered, config=Settings) >> end)
    elif cause == "sink" and dice.random() < 0.5:
        paths.append(before >> sw.ForEach("planted", partial(_blocking, "planted", call), config=Settings))
    elif cause == "sink":
        work = partial(_awaited, "planted", call := slots / rate)
        paths.append(before >> sw.ForEach("planted", work, concurrency=slots, config=Settings))
    return Planted(sw.Graph("planted", *paths), cause, call if is_slow else 0.0)
