"""What lies outside a graph: the producers of its input, their clock, and the troubles that were planted."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Any

import streamweave_lab as sw
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

Row = dict[str, Any]

SLOW_SINK = "slow sink"
SLOW_STORE = "slow store"
SILENT_PARTITION = "silent partition"
STUCK_PARTITION = "stuck partition"
CLOCK_BEHIND = "clock behind"
HANG = "call hangs"
REFUSES_ALL = "parser refuses all"
NO_MATCH = "half the keys miss"
RARE_BRANCH = "all to the rare branch"
DUPLICATES = "duplicates double a join"
ATTEMPTS_FAIL = "attempts fail"
HOT_KEY = "hot key"
CLOCK_AHEAD = "clock ahead"
TENTH = "input falls to a tenth"
DEAD = "main source dead"
TROUBLES = (
    SLOW_SINK, SLOW_STORE, SILENT_PARTITION, STUCK_PARTITION, CLOCK_BEHIND, HANG, REFUSES_ALL, NO_MATCH, RARE_BRANCH,
    DUPLICATES, ATTEMPTS_FAIL, HOT_KEY, CLOCK_AHEAD, TENTH, DEAD,
)  # fmt: skip

DEAD_SECONDS = 62.0
_BAD_SHARE, _LATE_SHARE = 0.01, 0.003
_KEPT_ROWS = 10_000
"""How many rows a partition keeps behind its reader, for a run that resumes."""


@dataclass(frozen=True)
class Site:
    """A place where a trouble can be planted. `root` is the node that its incident must name."""

    trouble: str
    root: str | None
    feed: str | None = None
    """The input whose rows are spoilt."""
    column: str = ""
    """The column that is spoilt; without `feed`, in all inputs that have it."""


@dataclass(frozen=True)
class Plant:
    """A trouble that begins `at` so many seconds after the start, where `rate` items a second used to pass."""

    site: Site
    at: float
    rate: float

    def __str__(self) -> str:
        return f"{self.site.trouble} at {self.site.root or 'the store'} after {self.at:.0f} s"


@dataclass
class World:
    """The surroundings of one graph. They outlast its runs."""

    seed: str
    plants: Sequence[Plant] = ()
    tick: float = 1.0
    """Seconds between two batches of a source."""
    stretch: float = 1.0
    """By how much windows and waits are longer, and rates lower, than the graph says."""
    level: Callable[[str, float], float] = lambda curve, at: 1.0
    """The height of a curve at a wall time, where 1 is a busy hour."""
    began: float = field(default_factory=lambda: SYSTEM_CLOCK.wall())  # looked up late, because it may be patched
    feeds: dict[str, Feed] = field(default_factory=dict)
    lock: threading.Lock = field(default_factory=threading.Lock)
    """In real time, each reader has a thread."""

    def __deepcopy__(self, _: object) -> World:
        return self

    def planted(self, trouble: str, root: str | None) -> Plant | None:
        """Return the plant of this trouble at this node, if it has begun."""
        for each in self.plants:
            if each.site.trouble == trouble and each.site.root == root and SYSTEM_CLOCK.wall() >= self.began + each.at:
                return each
        return None

    def produce(self) -> None:
        """Let the producers write all that is due."""
        with self.lock:
            for feed in self.feeds.values():
                feed.produce_until(SYSTEM_CLOCK.wall())


class Feed:
    """A topic, and a producer whose rows come at random instants, at a rate that wanders by some percent."""

    def __init__(
        self, world: World, name: str, rate: float, columns: Callable[[Random, float], Row], partitions: int, curve: str
    ) -> None:
        self.world, self.name, self.rate, self.curve = world, name, rate, curve
        self.logs: list[list[tuple[float, Row]]] = [[] for _ in range(partitions)]
        self.answers: list[tuple[Feed, float]] = []
        """Feeds that get a row for a share of this one's, as a payment gets its settlement."""
        self._columns, self._dice, self._spoiling = columns, Random(f"{world.seed} {name}"), Random(world.seed)
        own = columns(Random(0), world.began)
        self._plants = [each for each in world.plants if each.site.feed == name or each.site.column in own]
        self._deleted = [0] * partitions
        self._until, self._wander, self._count = world.began, 0.0, 0

    def produce_until(self, now: float) -> None:
        dice, tick = self._dice, self.world.tick
        while self.rate and self._until + tick <= now:
            at, self._until = self._until, self._until + tick
            self._wander = 0.9 * self._wander + dice.gauss(0, 0.02)
            rate = self.rate * self.world.level(self.curve, at) * (1 + self._wander)
            while rate > 0 and (at := at + dice.expovariate(rate)) < self._until:
                self._count += 1
                self.write(self._count, at)
                for feed, share in self.answers:
                    if dice.random() < share:
                        feed.write(self._count, at)

    def read(self, partition: int, position: int, limit: int) -> list[tuple[float, Row]]:
        """Return rows with the times at which they were written."""
        log, first = self.logs[partition], position - self._deleted[partition]
        rows = log[first : first + limit]
        if first > 2 * _KEPT_ROWS:
            del log[:_KEPT_ROWS]
            self._deleted[partition] += _KEPT_ROWS
        return rows

    def end_of(self, partition: int) -> int:
        return self._deleted[partition] + len(self.logs[partition])

    def write(self, number: int, at: float) -> None:
        dice = self._dice
        row, luck, partition = self._columns(dice, at), dice.random(), int(dice.random() * len(self.logs))
        delay = (20 if luck > 1 - _LATE_SHARE else 0.5 * luck) * self.world.stretch
        row.update(id=number, at=at - delay, is_bad=luck < _BAD_SHARE)
        copies = 1
        for plant in self._plants:
            if at >= (since := self.world.began + plant.at):
                copies *= self._spoil(plant.site, row, partition == 0, since, at)
        self.logs[partition] += [(at, row)] * copies

    def _spoil(self, site: Site, row: Row, is_first_partition: bool, since: float, at: float) -> int:
        """Change a row as the trouble does, and return how often it is written."""
        trouble = site.trouble
        if trouble == NO_MATCH and row[site.column] % 2:
            row[site.column] *= -1
        elif trouble == HOT_KEY and self._spoiling.random() < 0.6:
            row[site.column] = 7
        elif is_first_partition and trouble in (STUCK_PARTITION, CLOCK_BEHIND, CLOCK_AHEAD):
            row["at"] = {STUCK_PARTITION: since, CLOCK_BEHIND: row["at"] - 300, CLOCK_AHEAD: row["at"] + 90}[trouble]
        is_lost = (
            (trouble == SILENT_PARTITION and is_first_partition)
            or (trouble == TENTH and self._spoiling.random() >= 0.1)
            or (trouble == DEAD and at < since + DEAD_SECONDS)
        )
        return 0 if is_lost else 2 if trouble == DUPLICATES else 1


class _Reader(sw.SplitReader):
    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._positions: dict[str, int] = {}

    def add(self, split: str, position: int | None) -> None:
        self._positions[split] = position or 0

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[sw.Chunk]:
        self._feed.world.produce()
        for split in splits:
            if rows := self._feed.read(int(split), self._positions[split], limit):
                self._positions[split] = end = self._positions[split] + len(rows)
                backlog, times = self._feed.end_of(int(split)) - end, (rows[0][0], rows[-1][0])
                yield sw.Chunk(split, [row for _, row in rows], end, backlog=backlog, written_at=times)

    def backlogs(self) -> dict[str, int]:
        self._feed.world.produce()
        return {split: self._feed.end_of(int(split)) - position for split, position in self._positions.items()}


class Topic(sw.SplitSource[Row]):
    """A source with partitions, whose broker knows the backlog."""

    def __init__(self, name: str, world: World, **options: Any) -> None:
        super().__init__(name, **options)
        self.world, self.list_every = world, 3600.0

    @property
    def _is_watched(self) -> bool:
        """Ask for the backlog under backpressure, as in real time. Weeks have none, and save the timer."""
        return self.world.stretch == 1

    def splits(self) -> list[str]:
        return [str(number) for number in range(len(self.world.feeds[self.name].logs))]

    def reader(self) -> _Reader:
        return _Reader(self.world.feeds[self.name])


class Plain(sw.Source[Row]):
    """A source of a user's own, which knows no backlog."""

    def __init__(self, name: str, world: World, **options: Any) -> None:
        super().__init__(name)
        self.world = world
        vars(self).update(options)

    def seek(self, position: int) -> None:
        self.position = position

    def poll(self, limit: int) -> Any:
        world = self.world
        world.produce()
        rows = world.feeds[self.name].read(0, self.position, limit)
        self.position += len(rows)
        return [row for _, row in rows] or sw.Wait(world.tick)
