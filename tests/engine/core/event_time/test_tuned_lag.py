"""`run.tune(source, lag=…)`: which items are late afterwards, and what the run then advises."""

from __future__ import annotations

import asyncio
from typing import Any

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual


class Fed(sw.Source[float]):
    """Sends the times in `feed`, which a test fills."""

    time = float

    def __init__(self, name: str, lag: Any = 0) -> None:
        super().__init__(name)
        self.lag = lag
        self.feed: list[float] = []

    def poll(self, limit: int) -> Any:
        items = self.feed[self.position : self.position + limit]
        self.position += len(items)
        return items or sw.Wait(0.1)

    def seek(self, position: int) -> None:
        self.position = position

    async def send_all(self, *times: float) -> None:
        self.feed += times
        await asyncio.sleep(0.3)


def tens(*sources: Any) -> sw.Graph:
    window: Any = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
    paths = [source >> window for source in sources]
    return sw.Graph("g", *paths, window >> sw.Collect("all"), window.late >> sw.Collect("late"))


def test_a_watermark_stands_after_a_raise_and_moves_at_once_after_a_cut() -> None:
    async def main() -> None:
        rows = Fed("rows", lag="5s")
        run = tens(rows).start()
        await rows.send_all(1, 25)
        assert (await run.tune("rows", lag="70s")).applied
        await rows.send_all(19, 21, 80, 22)
        assert (run.status().node("tens").frontier, run["late"].items) == (20, [19])
        await rows.send_all(95)
        assert run.status().node("tens").frontier == 25
        await run.rollback()
        await asyncio.sleep(0.01)
        assert run.status().node("tens").frontier == 90
        assert run.status().tunable["rows"] == {"lag": 5, "idle_after": None}
        await run.stop()

    run_virtual(main())
