"""Graphs whose node "api" awaits calls: too few at once, or just enough, or where more would not help."""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections.abc import AsyncIterator, Callable, Sequence
from heapq import heapreplace
from math import inf
from random import Random
from typing import Any

import streamweave_lab as sw
from tests.cures.world import HORIZON, Live, World, arrivals, between, chain, now, quick_steps
from tests.planted import spend

_SHAPES: dict[str, Callable[[Random], float]] = {
    "constant": lambda _: 1.0,
    "uniform": lambda dice: dice.uniform(0.5, 1.5),
    "exponential": lambda dice: dice.expovariate(1),
    "lognormal": lambda dice: dice.lognormvariate(-0.18, 0.6),
}
"""How long a call takes, as a multiple of the mean."""
_LIVE = ("broker", "stream", "small buffer", "paced replay", "async generator")


class Api:
    """A service, the node that calls it, and the rest of a graph around that."""

    def __init__(self, dice: Random) -> None:
        self.dice = dice
        pairs = [(n, s) for n in (1, 2, 4, 5, 8, 10, 20) for s in (0.02, 0.05, 0.1, 0.3, 1, 2) if 2 <= n / s <= 40]
        self.slots, self.seconds = dice.choice(pairs)
        self.shape = dice.choice(list(_SHAPES))
        self.form = dice.choice(["ordered", "ordered", "unordered", "sink"])
        self.capacity = self._simulated_capacity()
        self.about = f"{self.slots} slots, {self.seconds} s {self.shape}, {self.form}"
        self.finished: list[float] = []
        """When each item reached the end of the graph."""
        self.due: Sequence[float] = ()
        """When each item arrives; empty if all are there from the start."""
        self.next_limit = inf
        """The items a second that the rest of the graph manages."""

    def _simulated_capacity(self) -> float:
        """Return the items a second with all slots. An ordered node waits for slow calls once twice as many follow."""
        dice, free, left = Random(0), [0.0] * self.slots, [0.0] * (2 * self.slots)
        for _ in range(3000):
            begins = max(free[0], left[-2 * self.slots]) if self.form != "unordered" else free[0]
            ends = begins + self.seconds * _SHAPES[self.shape](dice)
            heapreplace(free, ends)
            left.append(max(left[-1], ends))
        return 3000 / left[-1]

    async def answer(self) -> None:
        await asyncio.sleep(self.seconds * _SHAPES[self.shape](self.dice))

    def live(self, due: Sequence[float], kind: str = "") -> Any:
        """Return a source whose items arrive at these times."""
        kind = kind or self.dice.choice(_LIVE)
        self.due = due
        self.about += f", {kind}"
        if kind == "paced replay":
            return sw.Replay("feed", [0.0, *due], time=float, speed=1)
        if kind != "async generator":
            return Live("feed", due, due, knows={"broker": inf, "small buffer": 100, "stream": 0}[kind])

        async def produce() -> AsyncIterator[float]:
            for at in due:
                await asyncio.sleep(at - now())
                yield at

        return sw.Replay("feed", produce())

    def arriving(self, share: float) -> list[float]:
        """Return arrivals at this share of the capacity."""
        is_regular = self.dice.random() < 0.4
        self.about += f", {share:.2f} of its capacity {'evenly' if is_regular else 'at random'}"
        return arrivals(self.dice, share * self.capacity, is_regular=is_regular, until=HORIZON / 2)

    def overloading(self) -> Any:
        return self.live(self.arriving(self.dice.choice([1.2, 1.5, 2, 3, 5, 8])))

    def next_step(self, times: float) -> Any:
        """Return a step that blocks the loop, and manages so many times the items of the node."""
        self.next_limit = times * self.capacity
        self.about += f", next limit {times} times"
        return sw.Map("next", lambda item: spend(1 / self.next_limit) or item)

    def next_service(self, times: float) -> Any:
        """Return a step that calls a service, which has a limit of its own."""
        self.next_limit = times * self.capacity
        self.about += f", next service {times} times"
        turn = asyncio.Semaphore(4)

        async def call(item: Any) -> Any:
            async with turn:
                await asyncio.sleep(4 / self.next_limit)
            return item

        return sw.MapAsync("next", call, concurrency=4)

    def world(self, source: Any, *before: Any, answer: Callable[[], Any] | None = None, **options: Any) -> World:
        """Return the graph. The steps `before` stand before the node or, where that can be, after it."""

        async def call(item: Any) -> Any:
            await (answer or self.answer)()
            if self.form == "sink":
                self.finished.append(now())
            return item

        head = [source, *quick_steps(self.dice, "before")]
        if self.form == "sink":
            api = sw.ForEach("api", call, concurrency=self.slots, **options)
            paths = chain(*head, *before, api)
        else:
            api = sw.MapAsync("api", call, concurrency=self.slots, ordered=self.form == "ordered", **options)
            is_after = self.dice.random() < 0.6 and not any(isinstance(step, sw.Throttle) for step in before)
            middle = [api, *before] if is_after else [*before, api]
            end = sw.ForEach("end", lambda _: self.finished.append(now()))
            paths = chain(*head, *middle, *quick_steps(self.dice, "after"), end)
        paths.append(api.error >> sw.Count("failed"))
        if self.dice.random() < 0.3:
            paths.append(source >> sw.Count("all"))
        watch_seconds = max(20, 15 * self.seconds, 200 / self.capacity)
        graph = sw.Graph("calls", *paths)
        return World(graph, self.about, lambda a, b: self._judge(a, b - watch_seconds / 2, b), watch_seconds)

    def _judge(self, changed_at: float, first: float, last: float) -> str:
        """Compare the items that reached the end from `first` to `last` with those that came, and with those before."""
        done = between(self.finished, first, last)
        waiting = bisect_right(self.due, last) - len(self.finished)
        if self.due and (
            done >= between(self.due, first, last) or waiting <= between(self.due, last - 1 - 4 * self.seconds, last)
        ):
            return "cured"
        if done / (last - first) < 1.2 * self.capacity:
            return "did not help"
        return "moved" if done / (last - first) >= 0.8 * self.next_limit else "better"


# --- Causes that more concurrency cures or moves ---


def overloaded(dice: Random) -> World:
    api = Api(dice)
    rest = [api.next_service(dice.choice([2, 3, 10]))] if dice.random() < 0.3 else []
    return api.world(api.overloading(), *rest)


def flat_out(dice: Random) -> World:
    api = Api(dice)
    rest = dice.choice([api.next_service, api.next_step])(dice.choice([2, 3, 5, 10]))
    rows = range(10**7)
    return api.world(sw.Replay("feed", rows if dice.random() < 0.7 else (row for row in rows)), rest)


# --- Where it cannot help ---


def _too_much(api: Api) -> Any:
    return sw.Replay("feed", range(10**7)) if api.dice.random() < 0.5 else api.live(api.arriving(3))


def limited_service(dice: Random) -> World:
    """The service answers no more calls at once than it gets already. The others wait there."""
    api = Api(dice)
    api.form = "unordered"
    api.capacity = api.slots / api.seconds
    turn = asyncio.Semaphore(api.slots)

    async def answer() -> None:
        async with turn:
            await api.answer()

    return api.world(_too_much(api), answer=answer)


def refusing_service(dice: Random) -> World:
    """The service refuses the calls that are too many."""
    api = Api(dice)
    turn = asyncio.Semaphore(api.slots)
    api.capacity = api.slots / api.seconds

    async def answer() -> None:
        if turn.locked():
            await asyncio.sleep(api.seconds / 2)
            raise ConnectionError("429 Too Many Requests")
        async with turn:
            await api.answer()

    return api.world(_too_much(api), answer=answer)


# --- Troubles for which nothing is to be offered ---


def blocking_calls(dice: Random) -> World:
    """The async function blocks the loop, as `requests.get` does."""
    api = Api(dice)

    async def answer() -> None:
        await asyncio.sleep(0.001)
        spend(1 / api.capacity)

    return api.world(_too_much(api), answer=answer)


def calls_time_out(dice: Random) -> World:
    api = Api(dice)
    api.shape = "exponential"
    return api.world(_too_much(api), timeout=api.seconds * dice.choice([0.3, 0.6, 1]))


def hanging_calls(dice: Random) -> World:
    api, hangs_at = Api(dice), dice.uniform(0, 20)

    async def answer() -> None:
        await (api.answer() if now() < hangs_at else asyncio.sleep(HORIZON))

    return api.world(api.live(api.arriving(0.3)), answer=answer)


# --- Healthy ---


def kept_up(dice: Random) -> World:
    api = Api(dice)
    return api.world(api.live(api.arriving(dice.uniform(0.8, 0.9))))


def bursts(dice: Random) -> World:
    """Some seconds of work arrive at once, again and again, on top of a light load."""
    api = Api(dice)
    every, seconds = dice.choice([10, 20, 60]), dice.choice([1, 2, 4])
    api.about += f", {seconds} s of work every {every} s"
    at_once = [at for at in range(3, 300, every) for _ in range(round(seconds * api.capacity))]
    return api.world(api.live(sorted([*map(float, at_once), *api.arriving(dice.uniform(0.05, 0.3))])))


def throttled(dice: Random) -> World:
    """A Throttle lets through what the node manages, of several times as much."""
    api = Api(dice)
    seconds = dice.choice([1, 2, 5])
    items = max(1, int(dice.uniform(0.5, 0.85) * api.capacity * seconds))
    api.about += f", {items} items in {seconds} s"
    return api.world(api.live(api.arriving(2)), sw.Throttle("calm", items, seconds=seconds))


def starting_up(dice: Random) -> World:
    """The first calls wait for a connection, and some items have gathered before the start."""
    api, ready_at = Api(dice), dice.uniform(0.5, 3)

    async def answer() -> None:
        await asyncio.sleep(ready_at - now())
        await api.answer()

    gathered = [0.0] * round(dice.uniform(0, 2) * api.capacity)
    return api.world(api.live([*gathered, *api.arriving(dice.uniform(0.2, 0.5))]), answer=answer)
