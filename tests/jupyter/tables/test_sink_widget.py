"""What the widget of a live table sends to its views, and what it keeps."""

import asyncio
import gc
from collections.abc import Callable
from dataclasses import asdict
from functools import wraps
from itertools import count
from typing import Any
from weakref import ref

import pytest

import streamweave_lab as sw
from streamweave_lab.jupyter.tables import live
from streamweave_lab.jupyter.tables import widget as sink_widget
from streamweave_lab.tables_and_charts.rows import Query
from tests.waiting import until


class Page:
    """The page's side of a widget."""

    def __init__(self, node: Any) -> None:
        self.widget: Any = sink_widget.widget_for(node, node._table_origin, Query())
        self.got: list[Any] = []
        self.widget.send = self.got.append

    def see(self, query: Any) -> None:
        asked = asdict(query) if isinstance(query, Query) else query
        self.widget._handle_custom_msg({"do": "see", "view": "v", "query": asked}, [])

    def values(self) -> list[str]:
        return [row["cells"][-1] for row in self.got[-1]["page"]["rows"]] if self.got else []

    def rests(self) -> bool:
        return self.widget._answering is None


def on_a_loop(test: Callable[..., Any]) -> Callable[..., None]:
    return wraps(test)(lambda **arguments: asyncio.run(test(**arguments)))


def endless(**options: Any) -> Any:
    return sw.Graph("table", sw.Replay("n", count()) >> sw.Latest("t", key=lambda n: n % 3)).start(**options)


@pytest.mark.parametrize("host", ["loop", "thread"])
@on_a_loop
async def test_a_table_follows_its_run_only_while_somebody_looks(host: str) -> None:
    run = endless(host=host)
    page = Page(run["t"])
    assert page.rests()
    page.see(Query("value"))
    await until(lambda: len(page.values()) == 3)
    first = page.values()
    await until(lambda: page.values() != first)
    assert "3 rows" in page.widget.picture()
    page.see(None)
    await until(page.rests)
    await run.stop()


@on_a_loop
async def test_a_page_that_says_nothing_more_is_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(live, "LEASE_SECONDS", 0.1)
    run = endless()
    page = Page(run["t"])
    page.see({"sort": 3})
    assert "problem" in page.got[0]
    page.see(Query())
    await until(page.rests)
    await run.stop()


@on_a_loop
async def test_an_ended_run_can_be_sorted_until_it_is_released_and_then_its_last_rows_remain() -> None:
    run = sw.Graph("table", sw.Replay("n", [2, 3, 1]) >> sw.Collect("t")).start()
    page, kept = Page(run["t"]), [ref(run), ref(run["t"])]
    await run.done()
    page.see(Query("value"))
    await until(page.rests)
    assert page.values() == ["1", "2", "3"]
    del run
    await until(lambda: gc.collect() >= 0 and not any(each() for each in kept))
    page.see(Query("value"))
    await until(page.rests)
    assert (page.values(), page.got[-1]["released"]) == (["2", "3", "1"], True)


@pytest.mark.long
@on_a_loop
async def test_a_table_follows_the_commits_of_a_cluster() -> None:
    class Slow(sw.Source[int]):
        def poll(self, limit: int) -> Any:
            self.rests = not getattr(self, "rests", False)
            if self.rests:
                return sw.Wait(0.05)
            self.position += 1
            return [self.position]

        def seek(self, position: int) -> None:
            self.position = position

    run = sw.Graph("spread", Slow("n") >> sw.Latest("t", key=lambda n: n % 8)).start(workers=1, shards=2)
    try:
        page = Page(run["t"])
        page.see(Query("value"))
        await until(lambda: len(page.values()) == 8)
    finally:
        await run.drain(120)
    await until(page.rests)
    assert page.got[-1]["ended"]
    assert page.values() == [str(n) for n in sorted(run["t"].items.values())]
