"""Shards learn from the store how far the others have read, so event time needs no coordinator."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.exchange.flow import Credit
from streamweave_lab.cluster.messages import ShardOrders
from streamweave_lab.cluster.shard.pacing import pacer
from streamweave_lab.connector_base.splits import splits
from streamweave_lab.connector_base.splits.in_splits import part_of
from streamweave_lab.connectors import JSONLines
from tests.cluster.shard.test_at_rest import INBOX, Worker, counting, quickly, working  # noqa: F401 - a fixture
from tests.waiting import until


def append(path: Path, rows: Iterable[object]) -> None:
    path.parent.mkdir(exist_ok=True)
    with path.open("a") as file:
        file.writelines(json.dumps(row) + "\n" for row in rows)


def test_windows_close_with_fewer_splits_than_shards_also_on_a_worker_that_never_had_orders(tmp_path: Path) -> None:
    rows = [{"t": t, "k": "a"} for t in range(65)]
    append(tmp_path / "in/rows.jsonl", rows[:25])
    source = JSONLines("rows", tmp_path / "in", follow=True, time="t")
    graph = sw.Graph("g", source >> sw.Window("count", sw.count(), sw.Tumbling("10s"), key="k") >> sw.Count("end"))

    async def main() -> None:
        async with working(graph, sw.SqliteStore(tmp_path / "state.db"), shards=3) as first:
            await until(lambda: first.arrived() == 2)
            await first.rested()
            for shard in first.host.shards.values():
                shard.abandon()
            second = Worker(first.host.job)
            lives = asyncio.gather(*(second.host.run(1, number) for number in range(3)))
            append(tmp_path / "in/rows.jsonl", rows[25:])
            await until(lambda: second.arrived() == 6)
            await second.rested()
            await second.host.close()
            await lives

    asyncio.run(main())


def test_shards_that_are_far_ahead_need_not_wait_for_rare_commits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pacer, "COMMIT_SECONDS", 0.02)
    monkeypatch.setattr(splits, "MAX_LEAD_ITEMS_OVER_PEERS", 10)
    for name in {part_of(f"{n}.jsonl", 2): f"{n}.jsonl" for n in range(10)}.values():
        append(tmp_path / "in" / name, ({"t": t} for t in range(10_000)))
    graph = sw.Graph("g", JSONLines("rows", tmp_path / "in", time="t") >> sw.Count("end"))

    async def main() -> None:
        async with working(graph, sw.SqliteStore(tmp_path / "state.db"), every=600) as worker:
            await until(lambda: worker.arrived() == 20_000)

    asyncio.run(main())


def test_a_shard_that_is_taken_over_without_credits_sends_as_much_as_before(tmp_path: Path) -> None:
    async def main() -> None:
        async with working(counting(), sw.SqliteStore(tmp_path / "state.db")) as first:
            first.host.follow(ShardOrders(2, is_begun=True, credits={"inbox.out.to.count.in": Credit(5000)}))
            INBOX.extend(range(10))
            await first.rested()
            first.host.shards[0].abandon()
            await until(lambda: 0 not in first.host.shards)
            second = Worker(replace(first.host.job, commit_every=600))
            life = asyncio.create_task(second.host.run(1, 0))
            INBOX.extend(range(4000))
            await until(lambda: not INBOX)
            await second.host.close()
            await life

    asyncio.run(main())
