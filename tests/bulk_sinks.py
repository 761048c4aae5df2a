"""Graphs that end in a sink whose write costs the same for any number of rows. For any clock."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Any

import streamweave_lab as sw
from tests.planted import spend

WRITE_SECONDS = 0.05


class Blocking(sw.Sink[Any]):
    """Runs on one shard."""

    def on_batch(self, port: str, batch: Any) -> None:
        spend(WRITE_SECONDS)


class BlockingAnywhere(Blocking):
    spread = "anywhere"


async def _write(rows: list[Any]) -> None:
    await asyncio.sleep(WRITE_SECONDS)


class _Table:
    def row(self, item: Any) -> int:
        return 1

    def write(self, pending: Any) -> None:
        time.sleep(WRITE_SECONDS)

    def close(self) -> None:
        """Nothing is open."""


class Table(sw.DestinationSink):
    def destination(self) -> Any:
        return _Table()


def _key(n: int) -> int:
    return n % 100


BEFORE: dict[str, Callable[[], Any]] = {
    "a source": lambda: sw.Replay("n", range(10**12)),
    "a Reduce": lambda: sw.Replay("n", range(10**12)) >> sw.Reduce("step", max, initial=0, key=_key),
    "a Window": lambda: (
        sw.Replay("n", range(10**12), time=float) >> sw.Window("step", sw.count(), sw.Tumbling(seconds=1000), key=_key)
    ),
}
SINKS: dict[str, Callable[[Any], Any]] = {
    "blocking": lambda rows: rows >> Blocking("bulk"),
    "blocking on each shard": lambda rows: rows >> BlockingAnywhere("bulk"),
    "awaited": lambda rows: (
        rows >> sw.Batches("lists", items=1000, seconds=0.1) >> sw.ForEach("bulk", _write, concurrency=1)
    ),
    "a Destination": lambda rows: rows >> Table("bulk"),
}


def bulk_graph(before: str, sink: str) -> sw.Graph:
    return sw.Graph("bulk", SINKS[sink](BEFORE[before]()))


def rows_taken(status: sw.Status) -> int:
    """Return how many rows have reached the sink."""
    names = {node.name for node in status.nodes}
    return status.node("lists" if "lists" in names else "bulk").items_in["in"]
