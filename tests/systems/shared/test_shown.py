"""The lag and the outages of a real server reach the Status, on one loop and on workers."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.systems.servers.redis import RedisProcess
from tests.waiting import until


async def slow(item):
    return await asyncio.sleep(0.05, item)


@pytest.mark.systems
@pytest.mark.parametrize("how", [{}, pytest.param({"workers": 2}, marks=pytest.mark.long)], ids=["loop", "workers"])
def test_the_status_has_the_lag_and_says_which_servers_are_away(how, tmp_path):
    async def main(source, sink):
        for stream in ("a", "b"):
            source.add(stream, ({"n": n} for n in range(5000)))
        clicks, copies = c.Redis("clicks", source.address, ["a", "b"]), c.RedisStream("copies", sink.address, "out")
        graph = sw.Graph("g", clicks >> sw.MapAsync("slow", slow, concurrency=1) >> copies)
        run = graph.start(store=sw.SqliteStore(tmp_path / "state.db"), **how)

        def reachable(status):
            return [node.server and node.server.is_reachable for node in (status.node("clicks"), status.node("copies"))]

        def has_lags(status):
            splits = status.node("clicks").splits
            return splits and [lag.name for lag in splits.lags if lag.items and lag.seconds] == ["a", "b"]

        try:
            status = await until(run.status, lambda status: has_lags(status) and all(reachable(status)))
            assert status.node("copies").delivery.guarantee == "effectively once"
            source.stop()
            sink.stop()
            status = await until(run.status, lambda status: len(status.reasons) > 1)
            assert (status.ready, reachable(status)) == (False, [False, False])
            assert all(f"{name} waits: " in " ".join(status.reasons) for name in ("clicks", "copies"))
            source.start()
            sink.start()
            await until(run.status, lambda status: status.ready and all(reachable(status)))
        finally:
            await run.stop()

    with RedisProcess() as source, RedisProcess() as sink:
        asyncio.run(main(source, sink))
