"""Graphs with real sources, keyed nodes and sinks move in any order, and give the result of an uninterrupted run."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from copy import copy
from dataclasses import replace
from operator import itemgetter
from pathlib import Path
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors, operators
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.connectors.base.test_split_source import Broker, Topic
from tests.own_outputs import _rows_of_files, _rows_of_sqlite

_DAILY = (0, 2, 7)
key, time, value = itemgetter("key"), itemgetter("time"), itemgetter("value")


def rows(dice: Random, keys: str, many: int, disorder: int) -> list[dict[str, Any]]:
    return [
        {"key": dice.choice(keys), "time": 100 + n - dice.randint(0, disorder), "value": dice.randrange(1000)}
        for n in range(many)
    ]


def in_splits(dice: Random) -> dict[str, list[dict[str, Any]]]:
    """All rows of a key are in one split, so their order is certain. None is late."""
    return {keys: rows(dice, keys, dice.choice([3, 25, 30]), 2) for keys in ("ab", "cd", "ef", "gh")}


def texts(dice: Random, folder: Path, name: str, **options: Any) -> Any:
    for split, some in in_splits(dice).items():
        (folder / f"{split}.jsonl").write_text("".join(json.dumps(row) + "\n" for row in some))
    return connectors.JSONLines(name, folder, time=time, lag=2, **options)


def records(dice: Random, folder: Path, name: str) -> Any:
    for split, some in in_splits(dice).items():
        (folder / f"{split}.json").write_text(json.dumps(some))
    return connectors.JSONArray(name, folder, time=time, lag=2)


def topic(dice: Random, folder: Path, name: str) -> Any:
    source = Topic(Broker(ends=True, **in_splits(dice)), time=time, lag=2)
    source.name = name
    return source


def with_late_rows(dice: Random, folder: Path, name: str) -> Any:
    return sw.Replay(name, rows(dice, "abcdefgh", 80, 14), time=time, lag=2)


async def slowly(row: Any) -> Any:
    await asyncio.sleep(0.02)
    return row


class Sums(sw.KeyedStep[str, Any, Any]):
    in_order = True
    total = sw.PerKey(0)

    def on_item(self, item: Any) -> None:
        self.total += value(item)
        self.at(self.time + 5)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, (self.key, time, self.total))


def hashed(total: int, row: Any) -> int:
    """Its result shows the order of the rows."""
    return int(total * 3 % 1009 + value(row))


TENS = sw.Tumbling(seconds=10)
STEPS: list[Any] = [
    sw.Reduce("reduce", hashed, initial=0, key=key),
    sw.TopK("top", 3, value, key=key),
    Sums("sums", key=key),
    sw.Window("tumbling", sw.sum(value), TENS, key=key),
    sw.Window("patient", sw.sum(value), TENS, key=key, allowed_lateness=4),
    sw.Window("together", sw.sum(value), TENS),
    sw.Window("sliding", sw.count(), sw.Sliding(seconds=10, every=5), key=key),
    sw.Window("session", sw.count(), sw.Session(gap=4), key=key),
    operators.Delay("delay", 0.1),
    sw.Window("counting", sw.sum(value), sw.Counting(4), key=key),
    sw.Deduplicate("new", key, within=7),
    sw.Sample("sample", 0.5, key=key),
]
JOINS: list[Any] = [sw.IntervalJoin("interval", key, key, within=(-3, 3)), sw.WindowJoin("joined", key, key, TENS)]
SINKS: list[Callable[[Path], Any]] = [
    lambda folder: connectors.JSONLinesFile("sink", folder / "rows.jsonl"),
    lambda folder: connectors.JSONLinesFile("sink", folder / "rows.jsonl", mode="replace", max_bytes=900),
    lambda folder: connectors.CSVFile("sink", folder / "rows.csv"),
    lambda folder: connectors.CSVFile("sink", folder / "rows.csv.gz", mode="replace", max_rows=7),
    lambda folder: connectors.SQLiteTable("sink", folder / "rows.db", "rows"),
]


def random_graph(seed: int, folder: Path) -> sw.Graph:
    dice, step = Random(seed), copy((STEPS + JOINS)[seed % len(STEPS + JOINS)])
    edges = []
    for name, port in step.inputs.items():
        (folder / name).mkdir(parents=True)
        make = dice.choice([texts, records, topic, *[with_late_rows] * (len(step.inputs) == 1)])
        source, slow = make(dice, folder / name, f"to_{name}"), sw.MapAsync(f"slow_{name}", slowly, concurrency=1)
        edges.append((source >> slow).capacity(2))
        if make is not with_late_rows and dice.random() < 0.4:  # its items are held back, and stay divided by key
            keyed = sw.Throttle(f"keyed_{name}", 1000, 0.001, key=key)
            edges.append(slow >> keyed >> operators.Delay(f"held_{name}", 0.1) >> port)
        else:
            edges.append(slow >> port)
    as_row = sw.Map("row", lambda each: {"text": repr(each)})
    edges += [port >> as_row for name, port in step.outputs.items() if name != "error"]
    return sw.Graph("whole", *edges, as_row >> dice.choice(SINKS)(folder), as_row >> sw.Collect("all"))


def outcome(graph: sw.Graph, run: Any) -> tuple[list[str], list[str]]:
    read = _rows_of_sqlite if isinstance(graph["sink"], connectors.SQLiteTable) else _rows_of_files
    return sorted(map(repr, run["all"].items)), sorted(map(repr, read(graph["sink"])))


def random_stage(dice: Random, shards: int | None) -> Stage:
    crashes = {dice.randrange(30) / 100: dice.randrange(64) for _ in range(dice.randrange(3))}
    stage = Stage(shards, dice.randrange(30) / 100, dice.choice(["suspend", "settle", "crash"]), crashes)
    return replace(stage, gone=(dice.randrange(15) / 100, dice.randrange(64))) if stage.end == "crash" else stage


def check(seed: int, folder: Path, numbers: list[int | None]) -> None:
    alone, graph, dice = random_graph(seed, folder / "alone"), random_graph(seed, folder / "moved"), Random(seed)
    stages = [*(random_stage(dice, shards) for shards in numbers[:-1]), Stage(numbers[-1])]
    assert outcome(graph, Journey().go(graph, *stages)) == outcome(alone, alone.run_to_end()), stages


@pytest.mark.parametrize(
    "seed", [*_DAILY, *(pytest.param(n, marks=pytest.mark.long) for n in range(60) if n not in _DAILY)]
)
def test_a_run_moves_between_one_loop_and_a_few_shards(seed: int, tmp_path: Path) -> None:
    check(seed, tmp_path, Random(-seed).choices([None, None, 1, 2, 3, 3, 5], k=4))


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, 2, 7])
def test_a_run_moves_between_one_loop_and_16_64_and_3_shards_in_any_order(seed: int, tmp_path: Path) -> None:
    check(seed, tmp_path, [None, *Random(seed).sample([16, 64, 3], k=3), None])


@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in range(1, 5))])
def test_a_window_that_works_on_columns_on_one_loop_moves_with_its_unread_rows(seed: int, tmp_path: Path) -> None:
    dice = Random(seed)
    for split, some in in_splits(dice).items():
        sw.Graph(
            "make", sw.Replay("rows", some) >> connectors.ParquetFile("file", tmp_path / f"{split}.parquet")
        ).run_to_end()
    source = connectors.Parquet("rows", tmp_path / "*.parquet", time="time", lag=2)
    window = sw.Window("sums", sw.sum("value"), sw.Tumbling(seconds=2), key="key")
    slow = sw.MapAsync("slow", slowly, concurrency=1)
    graph = sw.Graph("columns", (source >> window).capacity(8), (window >> slow).capacity(1), slow >> sw.Collect("all"))
    stages = [Stage(shards, dice.randrange(5, 25) / 100, dice.choice(["suspend", "crash"])) for shards in (None, 3)]
    assert sorted(Journey().go(graph, *stages, Stage(None))["all"].items) == sorted(graph.run_to_end()["all"].items)
