"""Graphs with a window, whose items come late or whose sources fall silent, and healthy ones like them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from operator import itemgetter
from random import Random
from typing import Any

import streamweave_lab as sw
from tests.cures.world import HORIZON, Live, World, arrivals, chain, now, quick_steps
from tests.status.in_splits import Topic

Row = tuple[float, float]
"""When an item arrives, and its event time."""
_TIME = itemgetter(1)


class Windows:
    """A window after some sources, and what leaves it."""

    def __init__(self, dice: Random) -> None:
        self.dice = dice
        self.rate = dice.choice([10, 20, 30])
        self.speed = dice.choice([1, 1, 10, 60])
        """Seconds of event time in a second."""
        self.size = self.speed * dice.choice([1, 2, 5, 10])
        self.about = f"{self.rate} a second, speed {self.speed}, windows of {self.size} s"
        self.rows: list[Row] = []
        self.late: list[Row] = []
        self.results_at: list[float] = []

    def source(self, name: str, delay: Callable[[float], float], lag: float = 0.0, **until: float) -> Any:
        """Return a source whose items are `delay(arrival)` seconds old, on the clock of the run."""
        due = arrivals(self.dice, self.rate, is_regular=self.dice.random() < 0.3, **until)
        rows = [(at, (1000 + at - delay(at)) * self.speed) for at in due]
        self.rows += rows
        return Live(name, due, rows, time=_TIME, lag=lag * self.speed)

    def graph(self, *sources: Any) -> sw.Graph:
        window = sw.Window(
            "window", sw.count(), sw.Tumbling(seconds=self.size), key=self.dice.choice([None, lambda _: "all"])
        )
        paths = [each for source in sources for each in chain(source, *quick_steps(self.dice, source.name), window)]
        results = sw.ForEach("results", lambda _: self.results_at.append(now()))
        return sw.Graph("times", *paths, window >> results, window.late >> sw.ForEach("late", self.late.append))

    def share_late(self, first: float, last: float) -> float:
        late, rows = (sum(first < at <= last for at, _ in each) for each in (self.late, self.rows))
        return late / rows

    def late_world(self, *sources: Any) -> World:
        watch_seconds = 100.0

        def judge(changed_at: float, last: float) -> str:
            before, after = self.share_late(0, changed_at), self.share_late(last - watch_seconds / 2, last)
            if after <= max(before / 10, 0.002):
                return "cured"
            return "better" if after <= 0.6 * before else "did not help"

        return World(self.graph(*sources), self.about, judge, watch_seconds)

    def silent_world(self, *sources: Any) -> World:
        def judge(changed_at: float, last: float) -> str:
            had_stopped = not any(changed_at - 2 < at < changed_at for at in self.results_at)
            goes_on = any(at > last - 1 - self.size / self.speed for at in self.results_at)
            if not had_stopped or not any(at >= changed_at for at in self.results_at):
                return "did not help"
            return "cured" if goes_on else "moved"

        return World(self.graph(*sources), self.about, judge, watch_seconds=45)


def _on_time(_: float) -> float:
    return 0.0


def late_items(dice: Random) -> World:
    windows = Windows(dice)
    scale, share = dice.choice([1, 3, 10]), dice.choice([0.05, 0.2, 1])
    shapes: dict[str, Callable[[float], float]] = {
        "uniform": lambda _: dice.uniform(0, 2 * scale),
        "exponential": lambda _: dice.expovariate(2 / scale),
        "lognormal": lambda _: scale * dice.lognormvariate(-1, 0.7),
        "constant": lambda _: 2 * scale,
        "uploads": lambda at: dice.uniform(0, 3 * scale) if at % 10 > 8 else 0.0,
    }
    shape = dice.choice(list(shapes))
    share = min(share, 0.5) if shape == "constant" else share
    windows.about += f", {share} of them delayed, {shape} of scale {scale}"
    sources = [
        windows.source("rows", lambda at: shapes[shape](at) * (dice.random() < share), dice.choice([0, scale / 10]))
    ]
    if dice.random() < 0.3:
        sources.append(windows.source("more", _on_time))
    return windows.late_world(*sources)


def drifting_clock(dice: Random) -> World:
    """One producer falls behind further and further, so that no lag is enough for long."""
    windows, drift = Windows(dice), dice.uniform(0.6, 0.9)
    return windows.late_world(windows.source("rows", lambda at: drift * at * (dice.random() < 0.2)))


def wrong_time(dice: Random) -> World:
    """One item is from the far future, so that all others are late."""
    windows = Windows(dice)
    source = windows.source("rows", _on_time)
    index = dice.randint(10, 300)
    source.items[index] = (source.items[index][0], source.items[index][1] + dice.choice([86_400 * 30, 1e9]))
    return windows.late_world(source)


def few_outliers(dice: Random) -> World:
    """The lag covers the disorder, apart from one item in a thousand at most."""
    windows, share = Windows(dice), dice.choice([0.0002, 0.001])

    def delay(_: float) -> float:
        return dice.uniform(5, 500) if dice.random() < share else dice.uniform(0, 2)

    return windows.late_world(windows.source("rows", delay, lag=2))


def silent_source(dice: Random) -> World:
    windows = Windows(dice)
    silent = [
        windows.source(f"silent{n}", _on_time, until=dice.choice([0, 3, 20])) for n in range(dice.choice([1, 1, 2]))
    ]
    windows.about += f", {len(silent)} silent"
    return windows.silent_world(*silent, *(windows.source(f"busy{n}", _on_time) for n in range(dice.randint(1, 2))))


def _topic_world(windows: Windows, arrivals_by_split: dict[str, list[float]]) -> World:
    board: dict[str, Any] = {name: [] for name in arrivals_by_split}

    async def produce() -> None:
        for at, name in sorted((at, name) for name, due in arrivals_by_split.items() for at in due):
            await asyncio.sleep(at - now())
            board[name].append((1000 + at) * windows.speed)

    world = windows.silent_world(Topic(board, lag=windows.speed))
    world.producers.append(produce)
    return world


def quiet_split(dice: Random) -> World:
    windows = Windows(dice)
    ends = [dice.choice([0, 3, 20]), *[HORIZON / 4] * dice.randint(1, 3)]
    due = {f"p{n}": arrivals(dice, windows.rate / 4, is_regular=False, until=end) for n, end in enumerate(ends)}
    return _topic_world(windows, due)


def sparse_source(dice: Random) -> World:
    """One source or split has an item only every few seconds, as it always has."""
    windows, gap, is_regular = Windows(dice), dice.choice([1, 2, 5, 8]), dice.random() < 0.5
    windows.about += f", an item every {gap} s {'evenly' if is_regular else 'at random'}"
    due = arrivals(dice, 1 / gap, is_regular=is_regular)
    if dice.random() < 0.4:
        return _topic_world(windows, {"rare": due, "busy": arrivals(dice, 5, is_regular=False)})
    rare = Live("rare", due, [(at, (1000 + at) * windows.speed) for at in due], time=_TIME)
    return windows.silent_world(rare, windows.source("busy", _on_time))


def quiet_night(dice: Random) -> World:
    """All sources fall silent together."""
    windows, until = Windows(dice), dice.uniform(5, 30)
    return windows.silent_world(*(windows.source(f"rows{n}", _on_time, until=until) for n in range(dice.randint(1, 3))))
