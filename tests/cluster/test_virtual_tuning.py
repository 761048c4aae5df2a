"""Shards that are tuned while they work, and crash at any commit, lose nothing and work with the tuned values."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.messages import ShardOrders
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.shard.config import ShardConfig
from streamweave_lab.cluster.shard.tables import ClusterRecord
from streamweave_lab.cluster.virtual import ShardedRun, VirtualShards
from streamweave_lab.config.model import NoSettings
from streamweave_lab.config.tuning import dotted
from streamweave_lab.connectors import JSONLines
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.testing.loop import run_virtual
from tests.cluster.test_virtual_faults import FAULTS, Faults
from tests.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore:.* late:RuntimeWarning")


class TunedShards(VirtualShards):
    """Each shard follows the orders as on a worker. One that starts again has only the store."""

    def __init__(self, graph: sw.Graph, shards: int, log: MemoryLog | None = None, every: float = 0.5) -> None:
        super().__init__(plan_spread(graph, shards), None, log, every, adapts=True)
        self.record = ClusterRecord(1, shards, 1, None, "run", {})
        self.settings: dict[int, ShardConfig] = {}
        self.config = NoSettings()

    def start(self, shard: int, gate: asyncio.Event | None = None) -> None:
        settings = self.settings[shard] = ShardConfig(None)
        settings.choose(self.record, ShardOrders(), None)
        self._config = settings.config
        super().start(shard, gate)

    async def tune(self, **arguments_by_node: dict[str, Any]) -> float:
        """Return the seconds until all shards that work have taken the change."""
        loop = asyncio.get_running_loop()
        began, version = loop.time(), self.record.config_version + 1
        self.config = self.config.changed(**dotted(NoSettings, arguments_by_node))
        self.record = replace(self.record, config_version=version, config=self.config.public())

        def tell_those_behind() -> list[int]:
            behind = [n for n, run in self.runs.items() if self.settings[n].version < version and not run.settled]
            for shard in behind:
                if self.runs[shard].lifecycle.state is State.RUNNING:
                    self.settings[shard].follow(self.runs[shard], ShardOrders(config_version=version), self.config)
            return behind

        await until(tell_those_behind, lambda behind: not behind, every=0.01)
        return loop.time() - began

    def status(self) -> sw.Status:
        return ShardedRun(self.plan, self.runs).status()


def calling(seconds: float, concurrency: int = 4) -> sw.MapAsync:
    async def call(item: Any) -> Any:
        await asyncio.sleep(seconds)
        return item

    return sw.MapAsync("tax", call, concurrency=concurrency)


def by_key(keys: int) -> sw.Reduce:
    return sw.Reduce("spread", lambda _, n: n, initial=0, key=lambda n: n % keys)


def event_time(n: int) -> int:
    """Every seventh item is 30 s behind."""
    return 100 + n - 30 * (n % 7 == 0)


def windows_of(source: sw.Source[int], *steps: sw.Node) -> sw.Graph:
    path: Any = source
    for step in steps:
        path = path >> step
    window = sw.Window(
        "window", lambda pane: (pane.key, pane.start, sorted(pane.items)), sw.Tumbling(seconds=10), key=lambda n: n % 5
    )
    seen = (source, *steps)[-1] >> sw.Collect("seen")
    return sw.Graph("tuned", path >> window >> sw.Collect("results"), window.late >> sw.Collect("late"), seen)


def random_tunings(random: Random) -> Iterator[dict[str, dict[str, Any]]]:
    while True:
        yield random.choice(
            [
                {"tax": {"concurrency": random.choice([1, 2, 16])}},
                {"tax": {"timeout": random.choice([None, 60])}},
                {"n": {"lag": random.choice([0, 5, 70])}},
                {"n": {"speed": random.choice([100, 1000])}},
            ]
        )


@pytest.mark.one_case_in(20)
@pytest.mark.parametrize("seed", range(40))
def test_tuning_among_crashes_and_moves_loses_doubles_and_reorders_nothing(seed: int) -> None:
    random, numbers = Random(seed), range(150)
    graph = windows_of(sw.Replay("n", numbers, time=event_time, speed=200), by_key(5), calling(0.02))
    log = Faults({random.randint(1, 40): random.choice(FAULTS) for _ in range(8)})
    shards = log.shards = TunedShards(graph, random.choice([2, 3]), log, every=0.03)

    async def tune_all_the_time() -> None:
        for tuning in random_tunings(random):
            await asyncio.sleep(random.uniform(0, 0.15))
            await shards.tune(**tuning)

    async def main() -> ShardedRun:
        tuning = asyncio.create_task(tune_all_the_time())
        ended = await log.watch()
        assert tuning.cancel()
        return ended

    run = run_virtual(main())
    for shard in run.shards.values():
        shard.raise_failure()
    assert sorted(run["seen"].items, key=lambda n: n % 5) == sorted(numbers, key=lambda n: n % 5)
    results = run["results"].items
    assert sorted([*(n for *_, members in results for n in members), *run["late"].items]) == [*numbers]
    assert max(Counter((key, start) for key, start, _ in results).values()) == 1, "a watermark has gone back"
    assert all(start <= event_time(n) < start + 10 for _, start, members in results for n in members)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("seconds", "before", "after"), [(0.5, 1, 4), (0.2, 4, 16), (0.2, 16, 2)])
def test_the_items_between_shards_follow_a_new_concurrency(seconds: float, before: int, after: int) -> None:
    path = sw.Replay("n", range(10**12)) >> by_key(997) >> calling(seconds, before) >> sw.Count("end")
    shards = TunedShards(sw.Graph("slow", path), 3)

    async def main() -> None:
        running = asyncio.create_task(shards.run())
        await asyncio.sleep(6)
        assert await shards.tune(tax={"concurrency": after}) <= 2
        await asyncio.sleep(5)
        arrived = shards.status().node("end").items_in["in"]
        await asyncio.sleep(10)
        status = shards.status()
        assert (status.tunable["tax"]["concurrency"], status.node("tax").slots) == (after, 3 * after)
        assert (status.node("end").items_in["in"] - arrived) / 10 >= 0.7 * 3 * after / seconds
        reports = await asyncio.gather(*(run.drain() for run in shards.runs.values()))
        await running
        assert max(report.seconds for report in reports) <= 5

    run_virtual(main())


def test_a_greater_lag_keeps_the_items_of_windows_on_other_shards_and_their_figures_say_so() -> None:
    shards = TunedShards(windows_of(sw.Replay("n", range(400), time=event_time, speed=40)), 3)

    async def main() -> tuple[ShardedRun, int]:
        running = asyncio.create_task(shards.run())
        await asyncio.sleep(4)
        await shards.tune(n={"lag": 30})
        tuned_at = shards.runs[0]["n"].position
        await asyncio.sleep(2)
        shards.runs[0].execution.stop()  # the shard with the source
        shards.start(0)
        return await running, tuned_at

    run, tuned_at = run_virtual(main())
    assert 100 < max(run["late"].items) < tuned_at + 30
    figures = run.status().node("window").lateness
    assert (figures.lags, figures.still_missed) == ({"n": 30}, 0)


def test_tuning_from_a_file_reaches_each_part_of_a_source_from_the_start(tmp_path) -> None:
    for part in range(3):
        (tmp_path / f"{part}.jsonl").write_text("".join(f"{n}\n" for n in range(part, 200, 3)))
    (file := tmp_path / "tuned.toml").write_text("[tune.n]\nlag = '30s'\n[tune.tax]\nconcurrency = 9\n")
    graph = windows_of(JSONLines("n", tmp_path / "*.jsonl", time=event_time), calling(0.01))
    assert graph.run_to_end(shards=3)["late"].items
    run = graph.run_to_end(file, shards=3)
    assert (len(run.spread.parts["n"]), run["late"].items, run.status().node("tax").slots) == (3, [], 27)
    assert run.status().tunable == {"n": {"lag": 30, "idle_after": None}, "tax": {"concurrency": 9, "timeout": None}}
