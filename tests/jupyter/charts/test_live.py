"""What the widget of a chart sends to its views while a run works, and what it keeps."""

import asyncio
import gc
from typing import Any
from weakref import ref

import ipywidgets
import pytest

import streamweave_lab as sw
from tests.jupyter.charts.page import Page, holding
from tests.jupyter.tables.test_sink_widget import on_a_loop
from tests.waiting import until

ALL = {"zoom": None, "asked": 0}


class Fed:
    """A run that waits for the items that a test gives it."""

    def __init__(self, *steps: Any, sink: Any = None, **options: Any) -> None:
        self._queue: asyncio.Queue[Any] = asyncio.Queue()
        path: Any = sw.Replay("in", self._items(), **options)
        for step in steps:
            path = path >> step
        self.run = sw.Graph("g", path >> (sink or sw.Collect("t"))).start()

    async def _items(self) -> Any:
        while True:
            yield await self._queue.get()

    async def give(self, *items: Any, results: int | None = None) -> None:
        wanted = len(self.run["t"].items) + (len(items) if results is None else results)
        for item in items:
            self._queue.put_nowait(item)
        await until(lambda: len(self.run["t"].items) >= wanted)


@on_a_loop
async def test_a_chart_of_an_empty_sink_chooses_later_and_then_gets_only_new_points() -> None:
    fed = Fed()
    page = Page(fed.run["t"].plot(y_axis_label="mine")).look()
    assert "still receiving" in page.chart._repr_mimebundle_()[0]["text/html"]
    await fed.give(*({"v": n} for n in range(50)))
    assert len(page.look().series()["v"]) == 50
    await fed.give({"v": 7})
    assert (page.look().added, "figure" in page.said[-1]) == (1, False)
    said = len(page.said)
    assert len(page.look().said) == said
    page.chart.figure.title.text = "Mine"
    assert (page.look().added, "Mine" in str(page.said[-1]["figure"])) == (0, True)
    assert page.chart.figure.yaxis.axis_label == "mine"
    await fed.run.stop()


@on_a_loop
async def test_a_misspelt_column_of_an_empty_sink_is_named_in_the_chart() -> None:
    fed = Fed()
    page = Page(fed.run["t"].plot(y="tmep"))
    await fed.give({"temp": 1})
    assert "did you mean 'temp'" in page.look().said[-1]["problem"]
    await fed.run.stop()


@on_a_loop
async def test_a_window_that_is_sent_again_replaces_its_point() -> None:
    fed = Fed(sw.Window("w", sw.count(), sw.Tumbling(seconds=10), allowed_lateness=100), time=float)
    page = Page(fed.run["t"].plot())
    await fed.give(1, 11, 21, results=2)
    assert page.look().series() == {"value": [(0, 1), (10, 1)]}
    await fed.give(2, results=1)
    assert page.look().series() == {"value": [(0, 2), (10, 1)]}
    await fed.run.stop()


def test_rows_that_only_look_like_windows_are_all_drawn() -> None:
    page = Page(holding([{"start": 1, "end": 2, "fare": fare} for fare in (5, 9)]).plot()).look()
    assert page.series() == {"fare": [(1, 5), (1, 9)]}


@on_a_loop
async def test_nothing_is_read_or_sent_while_nobody_looks() -> None:
    fed = Fed()
    page = Page(fed.run["t"].plot())
    await fed.give(1)
    assert (page.chart._answering, page.said) == (None, [])
    page.see({"zoom": "near"})
    assert "problem" in page.said[0]
    page.see(ALL)
    await until(lambda: page.marks)
    page.see(None)
    await until(lambda: page.chart._answering is None)
    await fed.give(2)
    assert len(page.marks) == 1
    assert "2 rows" in page.chart.picture()
    await fed.run.stop()


@on_a_loop
async def test_a_chart_keeps_its_last_drawing_but_not_the_items_of_an_ended_run() -> None:
    run = sw.Graph("g", sw.Replay("n", [2, 3]) >> sw.Collect("t")).start()
    page, kept = Page(run["t"].plot()), ref(run["t"])
    await run.done()
    del run
    await until(lambda: page.chart._answering is None and gc.collect() >= 0 and kept() is None)
    assert page.chart._reading is None
    page.see(ALL)
    await until(lambda: page.chart._answering is None)
    assert (page.series(), page.said[-1]["ended"]) == ({"value": [(1, 2), (2, 3)]}, True)
    page.chart.figure.title.text = "Later"
    assert page.said[-1] == {"stale": True}


def test_a_cell_does_not_wait_for_a_large_sink_and_its_spike_is_drawn() -> None:
    chart = holding([1000 if n == 33_333 else n % 7 for n in range(60_000)]).plot()
    assert "has 60,000 rows" in chart._repr_mimebundle_()[0]["text/html"]
    points = Page(chart).look().series()["value"]
    assert (33_334, 1000) in points
    assert len(points) <= 2000


def test_charts_and_tables_go_into_a_box() -> None:
    node = holding([1])
    assert len(ipywidgets.HBox([node.plot(), node.table()]).children) == 2


@pytest.mark.long
@on_a_loop
async def test_a_chart_follows_the_commits_of_workers() -> None:
    class Slow(sw.Source[int]):
        def poll(self, limit: int) -> Any:
            self.rests = not getattr(self, "rests", False)
            if self.rests:
                return sw.Wait(0.05)
            self.position += 1
            return [self.position]

        def seek(self, position: int) -> None:
            self.position = position

    squares = Slow("n") >> sw.Map("square", lambda n: {"n": n, "square": n * n})
    run = sw.Graph("spread", squares >> sw.Collect("t")).start(workers=1, shards=2)
    try:
        page = Page(run["t"].plot("n", "square", kind="line"))
        page.see(ALL)
        await until(lambda: len(page.marks) > 3)
    finally:
        await run.drain(120)
    await until(lambda: page.said[-1]["ended"])
    assert page.series()["square"] == sorted((row["n"], row["square"]) for row in run["t"].items)
