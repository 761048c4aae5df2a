"""Which item closed a window, and which came too late for it: a trace against windows in plain Python."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from itertools import accumulate
from math import floor, inf
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.tracing.trace import Trace
from tests.engine.tracing.marked_graphs import disordered
from tests.examples import few_or_many

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

Row = dict[str, Any]
FAR = 5000.0
"""The time of each source's last row. It closes all other windows, so the order in which sources end has no effect."""


def source(name: str, dice: Random, **options: Any) -> sw.Replay[Row]:
    count, lag = dice.choice([(16, 0), (16, 1), (16, 3)] * 3 + [(70, 120)])  # a long lag keeps many sessions open
    times = disordered(dice, count)
    rows = [{"from": name, "t": time, "k": dice.choice("ab"), "v": dice.randrange(10**9)} for time in [*times, FAR]]
    return sw.Replay(name, rows, time="t", lag=lag, **options)


def frontiers_of(graph: sw.Graph, rows: list[Row]) -> list[float]:
    """Return the frontier before the first row, and after each."""
    sources = [node for node in graph if isinstance(node, sw.Source)]
    watermarks = [
        accumulate([-inf] + [row["t"] - node.lag if row["from"] == node.name else -inf for row in rows], max)
        for node in sources
    ]
    return [min(each) for each in zip(*watermarks, strict=True)]


def first_to_reach(frontiers: list[float], time: float) -> int | None:
    return next((n for n, frontier in enumerate(frontiers) if frontier >= time), None)


def number(item: Any) -> int | None:
    return item and item.n


def origins(trace: Trace, sink: str = "out") -> list[Any]:
    whys = (trace.why(n=n + 1) for n in range(sum(map(len, trace.results.values()))))
    return [why for why in whys if why.sink == sink]


@dataclass
class Pane:
    key: str
    start: float
    end: float
    numbers: list[int] = field(default_factory=list)
    is_sent: bool = False


@dataclass
class PlainWindows:
    """Sliding windows, which are tumbling if they begin `every` = `seconds`; without `every`, sessions."""

    seconds: float
    every: float | None
    lateness: float
    is_final: bool
    panes: list[Pane] = field(default_factory=list)
    results: list[tuple[Any, ...]] = field(default_factory=list)
    """The key, start, end, numbers and closing item of each."""
    late: dict[int, tuple[str, int | None]] = field(default_factory=dict)
    missed: list[tuple[int, Pane]] = field(default_factory=list)

    def run(self, rows: list[Row], frontiers: list[float]) -> None:
        if self.every is None:  # sessions close at multiples of their gap
            frontiers = [each if each == -inf else floor(each / self.seconds) * self.seconds for each in frontiers]
        self.frontiers = frontiers
        for n, row in enumerate(rows, 1):
            put = self.put_into_windows if self.every else self.put_into_session
            for pane in put(n, row["k"], row["t"], frontiers[n - 1] - self.lateness):
                pane.numbers = sorted([*pane.numbers, n])
                pane.is_sent = False
            self.send(frontiers[n - 1], None)  # corrections
            self.send(frontiers[n], n)
        self.send(inf, None)

    def send(self, frontier: float, closing: int | None) -> None:
        for pane in self.panes:
            if not pane.is_sent and pane.end + self.lateness * self.is_final <= frontier:
                pane.is_sent = True
                self.results.append((pane.key, pane.start, pane.end, tuple(pane.numbers), closing))

    def put_into_windows(self, n: int, key: str, time: float, closed_until: float) -> list[Pane]:
        assert self.every
        starts = [(floor(time / self.every) - back) * self.every for back in range(int(self.seconds / self.every) + 1)]
        windows = [Pane(key, start, start + self.seconds) for start in starts if time < start + self.seconds]
        closed = [pane for pane in windows if pane.end <= closed_until]
        if closed:
            kind, named = ("late", closed[0]) if closed == windows else ("partly late", closed[-1])
            self.late[n] = kind, first_to_reach(self.frontiers, named.end + self.lateness)
        self.missed += [(n, pane) for pane in closed]
        known = {pane.start for pane in self.panes if pane.key == key}
        self.panes += [pane for pane in windows if pane.end > closed_until and pane.start not in known]
        return [pane for pane in self.overlapping(key, time, time + 1e-9) if pane.end > closed_until]

    def put_into_session(self, n: int, key: str, time: float, closed_until: float) -> list[Pane]:
        end = time + self.seconds
        overlapped = self.overlapping(key, time, end)
        joined = [pane for pane in overlapped if pane.end > closed_until]
        if not joined and end <= closed_until:
            self.late[n] = "late", first_to_reach(self.frontiers, end + self.lateness)
            return []
        self.missed += [(n, pane) for pane in overlapped if pane not in joined]
        session = Pane(key, min([time] + [pane.start for pane in joined]), max([end] + [pane.end for pane in joined]))
        session.numbers = [each for pane in joined for each in pane.numbers]
        self.panes = [pane for pane in self.panes if pane not in joined] + [session]
        return [session]

    def overlapping(self, key: str, start: float, end: float) -> list[Pane]:
        return [pane for pane in self.panes if pane.key == key and pane.start < end and start < pane.end]


def check_windows(seed: int) -> None:
    dice = Random(seed)
    seconds, every = dice.choice([(4, 4), (6, 2), (5, 2), (2, None), (4, None)])
    plain = PlainWindows(seconds, every, lateness=dice.choice([0, 0, 3, 7]), is_final=dice.random() < 0.3)
    size: Any = sw.Sliding(seconds=seconds, every=every) if every else sw.Session(gap=seconds)
    if seconds == every:
        size = sw.Tumbling(seconds=seconds)
    how = dice.choice([sw.sum("v"), sw.fold(0, lambda total, row: total + row["v"])])  # with slices, and without
    window = sw.Window("window", how, size, key="k", allowed_lateness=plain.lateness, final=plain.is_final)
    paths = [source(name, dice) >> sw.Map(f"copy_{name}", dict) >> window for name in "pq"[: dice.randint(1, 2)]]
    graph = sw.Graph("windows", *paths, window >> sw.Collect("out"))
    trace = graph.trace()
    rows = trace.items
    plain.run(rows, frontiers_of(graph, rows))

    whys = origins(trace)
    found = [(*why.result[:3], tuple(why.numbers), number(why.closed_by)) for why in whys]
    assert Counter(found) == Counter(plain.results), seed
    ways = [trace.follow(n=n + 1) for n in range(len(rows))]
    late = {way.n: (way.ends["window"], number(way.closed_by)) for way in ways if way.is_late}
    assert {n: end for n, end in late.items() if every or end[0] == "late"} == plain.late, seed
    for why in whys:
        key, start, end, total = why.result
        assert total == sum(row["v"] for row in why.items), seed
        if every:
            missing = [n for n, pane in plain.missed if (pane.key, pane.start) == (key, start)]
        else:
            near = [n for n in plain.late if rows[n - 1]["k"] == key and start - seconds < rows[n - 1]["t"] < end]
            missed = [n for n, pane in plain.missed if n in late and {*why.numbers} <= {*pane.numbers}]
            missing = sorted(near + [n for n in missed if start - seconds < rows[n - 1]["t"] < end])
        assert why.too_late == [rows[n - 1] for n in missing], (seed, why)


def check_through_other_nodes(seed: int) -> None:
    dice = Random(seed)
    rows = source("p", dice, every=dice.choice([None, 1]))
    path: Any = rows
    wait = 0
    for name in "abc"[: dice.randint(1, 3)]:
        node = dice.choice(
            [
                sw.Delay(name, dice.choice([0.5, 3.5]), hold=dice.choice([1, 1000])),
                sw.Filter(name, lambda item: dice.random() < 0.8),
                sw.Merge(name, every=2),
                sw.Window(name, sw.count(), sw.Tumbling(seconds=2), allowed_lateness=2, final=True),
            ]
        )
        wait += 2 * isinstance(node, sw.Window)
        path = path >> node
    graph = sw.Graph("far", path >> sw.Window("last", sw.count(), sw.Tumbling(seconds=4)) >> sw.Collect("out"))
    trace = graph.trace()
    frontiers = frontiers_of(graph, trace.items)
    for why in origins(trace):
        assert number(why.closed_by) == first_to_reach(frontiers, why.result.end + wait), (seed, why)
    for n, row in enumerate(trace.items, 1):
        if (way := trace.follow(n=n)).ends.get("last") == "late":
            assert number(way.closed_by) == first_to_reach(frontiers, (row["t"] // 4 + 1) * 4 + wait), (seed, way)


def check_window_join(seed: int) -> None:
    dice = Random(seed)
    join = sw.WindowJoin("join", "k", "k", sw.Tumbling(seconds=4), flat=dice.random() < 0.5)
    out = sw.Collect("out")
    results = [port >> out for port in (join.out, join.left_only, join.right_only)]
    inputs = source("p", dice) >> join.left, source("q", dice) >> join.right
    graph = sw.Graph("joins", *inputs, *results, join.late >> sw.Collect("late"))
    trace = graph.trace()
    rows = trace.items
    frontiers = frontiers_of(graph, rows)
    closing = {n: first_to_reach(frontiers, (row["t"] // 4 + 1) * 4) for n, row in enumerate(rows, 1)}
    late = [n for n in closing if (closing[n] or inf) < n]
    assert [(why.numbers, why.closed_by) for why in origins(trace, "late")] == [([n], None) for n in late], seed
    assert [number(trace.follow(n=n).closed_by) for n in late] == [closing[n] for n in late], seed
    for why in origins(trace):
        first = why.items[0]
        alike = [row for row in rows if (row["k"], row["t"] // 4) == (first["k"], first["t"] // 4)]
        assert number(why.closed_by) == closing[why.numbers[0]], (seed, why)
        assert why.too_late == [rows[n - 1] for n in late if rows[n - 1] in alike], (seed, why)


@few_or_many("count", 20, 1500)
def test_items_closing_items_and_late_items_of_windows_are_those_of_plain_python(count: int) -> None:
    for seed in range(count):
        check_windows(seed)


@few_or_many("count", 12, 1000)
def test_the_closing_item_is_found_through_delays_and_earlier_windows(count: int) -> None:
    for seed in range(count):
        check_through_other_nodes(seed)


@few_or_many("count", 3, 300)
def test_a_result_of_a_window_join_names_the_late_items_of_its_key(count: int) -> None:
    for seed in range(count):
        check_window_join(seed)
