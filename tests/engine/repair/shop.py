"""A source that tests feed by hand, and a shop whose parser refuses prices with a comma until it is fixed."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import wraps
from operator import itemgetter
from typing import Any

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual


class Endless(sw.Source[Any]):
    """Sends the rows of a list, also those that are added later, and never ends."""

    def __init__(self, name: str, rows: list[Any], time: str | None = None) -> None:
        super().__init__(name)
        self.time = time and itemgetter(time)
        self.read = lambda start, end: rows[start:end]

    def poll(self, limit: int) -> Any:
        rows = self.read(self.position, self.position + limit)
        self.position += len(rows)
        return rows or sw.Wait(0.05)

    def seek(self, position: int) -> None:
        self.position = position


def orders(count: int) -> list[dict[str, Any]]:
    """Return an order for each second. Every third has a decimal comma."""
    return [{"at": n, "shop": "abcde"[n % 5], "price": f"{n},5" if n % 3 == 0 else f"{n}.5"} for n in range(count)]


def strict(row: dict[str, Any]) -> dict[str, Any]:
    return row | {"price": float(row["price"])}


def with_point(row: dict[str, Any]) -> dict[str, Any]:
    return row | {"price": row["price"].replace(",", ".")}


def lenient(row: dict[str, Any]) -> dict[str, Any]:
    return strict(with_point(row))


def shop(rows: list[Any], parser: Any = strict, *later: Any, name: str = "shop", **options: Any) -> sw.Graph:
    """Return orders >> parse >> `later` >> out, with the DeadLetters `dead` on all error ports before `out`."""
    steps = [parser if isinstance(parser, sw.Node) else sw.Map("parse", parser), *later]
    path: Any = Endless("orders", rows, time="at")
    for step in steps:
        path = path >> step
    dead = sw.DeadLetters("dead")
    return sw.Graph(name, path >> sw.Collect("out"), *(step.error >> dead for step in steps), **options)


async def quiet(graph: sw.Graph, **options: Any) -> Any:
    """Start a graph in virtual time, and return its run when it has processed all rows."""
    run = graph.start(**options)
    await asyncio.sleep(5)
    return run


def virtual(test: Callable[..., Any], run_with: Callable[..., Any] = run_virtual) -> Callable[..., None]:
    """Make an ordinary test of a coroutine function, which runs in virtual time. Its runs are stopped afterwards."""

    async def main(**fixtures: Any) -> None:
        try:
            await test(**fixtures)
        finally:
            for run in sw.runs().values():
                if not run.settled and run.loop is asyncio.get_running_loop():  # not those of other tests
                    await run.stop()

    return wraps(test)(lambda **fixtures: run_with(main(**fixtures)))
