"""Run the cell of a graph again and again while it copies a stream, without a store."""

import asyncio

import streamweave_lab as sw
from tests.waiting import until
from tests.warned import warnings_among


def copy_with_hand_overs(name, source, sink, items):
    """Copy `items` items slowly from `source()` to `sink()`. Three runs take over, and none warns."""

    async def slowly(item):
        await asyncio.sleep(0.01)
        return item

    async def main():
        runs = []
        for part in (1, 2, 3, 4):
            slow = sw.MapAsync("slow", slowly, concurrency=2)
            graph = sw.Graph(name, (source() >> slow).capacity(5) >> sink(), slow >> sw.Count("count"))
            runs.append(run := graph.start(resume=True))
            await run.started()
            await until(lambda run=run, part=part: run["count"].count >= items * part // 4, during=run)
        await run.drain()
        return [event for run in runs for event in run.events]

    events = asyncio.run(main())
    assert sum(event.event == "run.changed" for event in events) == 3
    assert [event.message for event in warnings_among(events)] == []
