"""A graph that keeps a record, and the means to look at that record at once."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import streamweave_lab as sw


def price(row: dict[str, Any]) -> Any:
    return row["price"]


def shop(*rows: Any, read: Callable[[Any], Any] = price, **how: Any) -> sw.Graph:
    return sw.Graph("shop", sw.Replay("rows", list(rows)) >> sw.Map("read", read) >> sw.Count("out"), **how)


class Quiet(sw.Source[int]):
    """Has an item whenever one is put into `waiting`."""

    waiting: list[int] = []  # noqa: RUF012 - the run's copy must share it

    def poll(self, limit: int) -> Any:
        return [self.waiting.pop()] if self.waiting else sw.Wait(0.005)


def endless() -> sw.Graph:
    return sw.Graph("shop", Quiet("rows") >> sw.Count("out"))


def ended(graph: sw.Graph, store: Any, config: Any = None, **how: Any) -> Any:
    """Return the run, when it has finished or failed in real time."""

    async def main() -> Any:
        run = graph.start(config, store=store, **how)
        await run.execution.over()
        return run

    return asyncio.run(main())


def pages(store: Any) -> list[Path]:
    return sorted(Path(str(store.record_shelf())).iterdir())


def events(run: Any, name: str) -> list[Any]:
    return [event for event in run.status().events if event.event == name]
