"""Code as users write it. Programs know this module as `own`.

A row has an event time `t`, a key `k` and a value `v`, which a CSV file may give as texts. A class whose name ends in
`ByLocal` does the same as the class without that ending, through a local variable.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict, deque
from dataclasses import dataclass, field
from typing import Any

import streamweave_lab as sw
from tests.random_graphs.model import Item, item
from tests.random_graphs.parts import steps

# --- Steps with state ---


class Visits(sw.Step):
    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.by_key = defaultdict(list)

    def on_item(self, row: Item) -> None:
        self.by_key[row["k"]].append(row["v"])
        self.emit(self.out, {**row, "v": len(self.by_key[row["k"]])})


class VisitsByLocal(sw.Step):
    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.by_key = defaultdict(list)

    def on_item(self, row: Item) -> None:
        visits = self.by_key[row["k"]]
        visits.append(row["v"])
        self.emit(self.out, {**row, "v": len(visits)})


class Recent(sw.Step):
    def opened(self) -> None:
        self.windows = {"short": deque(maxlen=3)}

    def on_item(self, row: Item) -> None:
        self.windows["short"].append(int(row["v"]))
        self.emit(self.out, {**row, "v": sum(self.windows["short"])})


class RecentByLocal(sw.Step):
    def opened(self) -> None:
        self.windows = {"short": deque(maxlen=3)}

    def on_item(self, row: Item) -> None:
        short = self.windows["short"]
        short.append(int(row["v"]))
        self.emit(self.out, {**row, "v": sum(short)})


class Novel(sw.Step):
    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.seen = set()

    def on_item(self, row: Item) -> None:
        if row["v"] not in self.seen:
            self.seen.add(row["v"])
            self.emit(self.out, row)


class NovelByLocal(sw.Step):
    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.seen = set()

    def on_item(self, row: Item) -> None:
        node = self
        if row["v"] not in node.seen:
            node.seen.add(row["v"])
            node.emit(node.out, row)


class Numbered(sw.Step):
    count = 0

    def on_item(self, row: Item) -> None:
        self.count += 1
        self.emit(self.out, {**row, "v": self.count})

    def snapshot(self) -> int:
        return self.count

    def restore(self, state: int) -> None:
        self.count = state


class PassOn(sw.Step):
    def on_item(self, row: Any) -> None:
        self.emit(self.out, row)


# --- KeyedSteps ---


class History(sw.KeyedStep):
    """Sends the list that it goes on changing."""

    earlier = sw.PerKey([])

    def on_item(self, row: Item) -> None:
        self.earlier.append(row["v"])
        self.emit(self.out, {**row, "earlier": self.earlier})


class HistoryByLocal(sw.KeyedStep):
    earlier = sw.PerKey([])

    def on_item(self, row: Item) -> None:
        earlier = self.earlier
        earlier.append(row["v"])
        self.emit(self.out, {**row, "earlier": earlier})


class Watchdog(sw.KeyedStep):
    def on_item(self, row: Item) -> None:
        self.cancel()
        self.at(self.time + 6)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, item(time, self.key, 1))


class Bursts(sw.KeyedStep):
    """Numbers the rows of a key, and begins again five seconds after the first."""

    count = sw.PerKey(0)

    def on_item(self, row: Item) -> None:
        if not self.count:
            self.at(self.time + 5)
        self.count += 1
        self.emit(self.out, item(self.time, self.key, self.count))

    def on_timer(self, time: float) -> None:
        self.emit(self.out, item(time, self.key, -self.count))
        self.forget()


class Buckets(steps.Buckets):
    def on_item(self, row: Item) -> None:
        super().on_item(item(self.time, self.key, int(row["v"])))


class OrderedWatchdog(Watchdog):
    in_order = True


class OrderedBursts(Bursts):
    in_order = True


class OrderedBuckets(Buckets):
    in_order = True


# --- Values that a Reduce changes in place ---


class Model:
    def __init__(self) -> None:
        self.rows: list[Item] = []


class SlottedModel:
    __slots__ = ("rows",)

    def __init__(self) -> None:
        self.rows: list[Item] = []


@dataclass
class DataModel:
    rows: list[Item] = field(default_factory=list)


def rows_in(model: Any) -> Any:
    if isinstance(model, dict):
        return rows_in(model["inner"])
    return getattr(model, "rows", model)


def learn(model: Any, row: Item) -> Any:
    rows_in(model).append(row)
    return model


def summary(model: Any) -> Item:
    rows = rows_in(model)
    return {**rows[-1], "v": len(rows)}


# --- Troubles ---


def picky(row: Item) -> Item:
    if int(row["v"]) % 4 == 1:
        raise ValueError("a bad row")
    return row


async def hang(row: Item) -> None:
    await asyncio.Event().wait()


async def soon(row: Item) -> Item:
    await asyncio.sleep(int(row["v"]) % 3 / 100)
    return row


class Silent(sw.Source):
    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.time = lambda row: row["t"]

    def poll(self, limit: int) -> sw.Wait:
        return sw.Wait(10)


class Unsaveable(PassOn):
    def snapshot(self) -> Any:
        return {"rule": lambda row: row}

    def restore(self, state: Any) -> None:
        raise AssertionError("no checkpoint can have this state")
