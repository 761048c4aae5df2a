"""What the planted graphs have in common: live sources, quick steps, and the way they are judged."""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, count, pairwise, takewhile
from random import Random
from typing import Any

import streamweave_lab as sw

HORIZON = 900.0
"""No trial lasts longer, in virtual seconds."""


@dataclass
class World:
    """A graph, and how to tell without the Status what a change has brought."""

    graph: sw.Graph
    about: str
    """The parameters that were drawn."""
    judge: Callable[[float, float], str] = lambda *_: "did not help"
    """Is given the times at which the first change was made and at which to look, `watch_seconds` after the last.
    Returns "cured", "moved", "better" or "did not help"."""
    watch_seconds: float = 20.0
    producers: list[Callable[[], Any]] = field(default_factory=list)
    """Async functions that feed the sources."""


def now() -> float:
    return asyncio.get_running_loop().time()


def arrivals(dice: Random, rate: float, *, is_regular: bool, until: float = HORIZON) -> list[float]:
    """Return the times at which items arrive: evenly, or at random."""
    gaps = (1 / rate if is_regular else dice.expovariate(rate) for _ in count())
    return list(takewhile(lambda at: at < until, accumulate(gaps)))


def between(times: Sequence[float], first: float, last: float) -> int:
    return bisect_right(times, last) - bisect_right(times, first)


class Live(sw.Source[Any]):
    """Has each item from its time on, as a broker does. It knows its backlog up to `knows` items."""

    def __init__(self, name: str, due: Sequence[float], items: Sequence[Any], *, knows: float = 0, **options: Any):
        super().__init__(name)
        self.due, self.items, self.knows = due, items, knows
        vars(self).update(options)

    @property
    def backlog(self) -> int | None:
        return min(self.knows, bisect_right(self.due, self.clock.now()) - self.position) if self.knows else None

    def poll(self, limit: int) -> Any:
        first, last = self.position, min(self.position + limit, bisect_right(self.due, self.clock.now()))
        if last == first:
            return sw.Wait(max(1e-4, self.due[first] - self.clock.now()) if first < len(self.due) else 1.0)
        self.position = last
        return list(self.items[first:last])


async def _quick_call(item: Any) -> Any:
    await asyncio.sleep(0.003)
    return item


def quick_steps(dice: Random, prefix: str) -> Iterator[Any]:
    """Yield up to two steps that are no trouble, and pass every item on."""
    for number in range(dice.randint(0, 2)):
        name = f"{prefix}{number}"
        yield dice.choice([
            sw.Map(name, lambda item: item),
            sw.Filter(name, lambda _: True),
            sw.FlatMap(name, lambda item: [item]),
            sw.MapAsync(name, _quick_call, concurrency=50),
        ])  # fmt: skip


def chain(*nodes: Any) -> list[Any]:
    return [a >> b for a, b in pairwise(nodes)]
