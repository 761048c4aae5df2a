"""Charts, tables and consoles go on with a run that resumes from the state of theirs, and with no other."""

from __future__ import annotations

import asyncio
import gc
from pathlib import Path
from typing import Any
from weakref import ref

import pytest

import streamweave_lab as sw
from streamweave_lab.jupyter.charts import chart
from streamweave_lab.jupyter.tables import widget
from streamweave_lab.tables_and_charts.rows import Query
from tests.jupyter.charts.page import Page as ChartPage
from tests.jupyter.tables.test_sink_widget import Page as TablePage
from tests.jupyter.tables.test_sink_widget import on_a_loop
from tests.waiting import until

WHOLE = {"zoom": None, "asked": 0}


class UpTo(sw.Source[int]):
    """Sends the numbers below `end`, and then waits."""

    def __init__(self, name: str, end: int) -> None:
        super().__init__(name)
        self.end = end

    def poll(self, limit: int) -> Any:
        if self.position >= self.end:
            return sw.Wait(0.01)
        self.position += 1
        return [self.position - 1]

    def seek(self, position: int) -> None:
        self.position = position


async def start(end: int, factor: int, sink: str = "out", **options: Any) -> Any:
    """Return a run that has handled the numbers below `end`."""
    scale = sw.Map("scale", lambda n: {"x": n, "y": n * factor})
    run = sw.Graph("edited", UpTo("numbers", end) >> scale >> sw.Collect(sink)).start(**options)
    await run.started()
    await until(lambda: [row["x"] for row in run[sink].items[-1:]] == [end - 1])
    return run


class Views:
    """A chart and a table that are in sight. Like a page, they ask again when they are told that they are stale."""

    def __init__(self, run: Any) -> None:
        self.chart, self.table = ChartPage(run["out"].plot(x="x", y="y")), TablePage(run["out"])
        self.chart.chart.send = self._to_chart
        self.table.widget.send = self._to_table
        self.chart.see(WHOLE)
        self.table.see(Query())

    async def show(self, values: list[int], *, ended: bool) -> None:
        def are_shown() -> bool:
            drawn = sorted((x, y) for _, x, y, _ in list(self.chart.marks.values()))
            states = [said[-1]["ended"] for said in (self.chart.said, self.table.got) if said]
            listed = list(map(int, self.table.values()))
            return (drawn, listed, states) == (list(enumerate(values)), values, [ended, ended])

        await until(are_shown)

    def rest(self) -> bool:
        return self.table.rests() and self.chart.chart._answering is None

    def _to_chart(self, message: dict[str, Any], buffers: Any = None) -> None:
        if message.get("stale"):
            self.chart.see(WHOLE)
        else:
            self.chart._receive(message, buffers)

    def _to_table(self, message: dict[str, Any]) -> None:
        if message.get("stale"):
            self.table.see(Query())
        else:
            self.table.got.append(message)


@pytest.fixture(autouse=True)
def _short_rests(monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (chart, widget):
        monkeypatch.setattr(module, "_MIN_PAUSE_SECONDS", 0.01)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("has_store", "host"), [(False, "loop"), (True, "loop"), (False, "thread")])
@on_a_loop
async def test_a_chart_and_a_table_keep_their_rows_and_get_those_of_each_later_run(
    has_store: bool, host: str, tmp_path: Path
) -> None:
    options = {"resume": True, "host": host, "store": sw.SqliteStore(tmp_path / "state.db") if has_store else None}
    views = Views(first := await start(2, 1, **options))
    await views.show([0, 1], ended=False)
    await start(4, 10, **options)
    await views.show([0, 1, 20, 30], ended=False)

    released = ref(first["out"])
    del first
    last = await start(5, 100, **options)
    await until(lambda: gc.collect() >= 0 and released() is None)
    await views.show([0, 1, 20, 30, 400], ended=False)
    await last.drain()
    await views.show([0, 1, 20, 30, 400], ended=True)
    assert "5 rows" in views.table.widget.picture()
    assert "5 rows" in views.chart.chart.picture()


@on_a_loop
async def test_views_of_a_suspended_run_wake_up_when_it_is_resumed_later(tmp_path: Path) -> None:
    store = sw.SqliteStore(tmp_path / "state.db")
    views = Views(first := await start(2, 1, store=store))
    await first.suspend()
    await views.show([0, 1], ended=True)
    await until(views.rest)
    second = await start(3, 10, store=store, resume=True)
    await views.show([0, 1, 20], ended=False)
    assert views.table.widget.last == {}
    await second.stop()


@pytest.mark.parametrize("how", ["begins anew", "follows a drained run", "lacks the sink", "comes after clearing"])
@on_a_loop
async def test_views_stay_with_their_own_run_if_the_next_one(how: str) -> None:
    views = Views(first := await start(2, 1))
    if how == "follows a drained run":
        await first.drain()
    for each in (views.chart.chart, views.table.widget) if how == "comes after clearing" else ():
        each._handle_custom_msg({"do": "drawn", "output": "a"}, [])
        each._handle_custom_msg({"do": "cleared", "output": "a"}, [])
    if how == "lacks the sink":
        second = await start(4, 10, "other", resume=True, allow_changed=True)
    else:
        second = await start(4, 10, resume=how != "begins anew")
    await until(views.rest)
    await views.show([0, 1], ended=True)
    await second.stop()


@on_a_loop
async def test_views_that_are_made_of_an_earlier_run_show_that_run() -> None:
    first, second = await start(2, 1), await start(4, 10, resume=True)
    views = Views(first)
    await until(views.rest)
    await views.show([0, 1], ended=True)
    await second.stop()


@on_a_loop
async def test_a_console_goes_on_with_a_run_that_resumes_but_not_with_one_that_begins_anew() -> None:
    first = await start(2, 1)
    console = sw.console(first)
    console._handle_custom_msg({"do": "see", "page": "p", "visible": True}, [])
    second = await start(4, 10, resume=True)
    await until(lambda: console.status().started_at == second.status().started_at)
    assert len(console.get_state()["present"]["earlier"]) == 1
    assert sw.console(first).status().state == "stopped"

    third = await start(1, 1)
    await until(lambda: console._run is None)
    await asyncio.sleep(0)
    assert console.status().started_at == second.status().started_at
    await third.stop()


@pytest.mark.parametrize("has_store", [False, True])
@on_a_loop
async def test_views_of_a_failed_run_go_on_and_a_new_console_has_its_past(has_store: bool, tmp_path: Path) -> None:
    options = {"resume": True, "store": sw.SqliteStore(tmp_path / "state.db") if has_store else None}
    scale = sw.Map("scale", lambda n: {"x": n, "y": [0, 1][n]})
    first = sw.Graph("edited", UpTo("numbers", 4) >> scale >> sw.Collect("out")).start(**options)
    await first.over()
    views, console = Views(first), sw.console(first)  # all are made after the failure
    console._handle_custom_msg({"do": "see", "page": "p", "visible": True}, [])
    await views.show([0, 1], ended=True)
    assert console.get_state()["present"]["summary"]["failure"]["item"] == "2"

    second = await start(4, 10, **options)
    await views.show([0, 1, 20, 30], ended=False)
    await until(lambda: console.status().state == "running")
    for each in (console, sw.console(second)):
        present = each.get_state()["present"]
        assert ([run["word"] for run in present["earlier"]], present["summary"]["failure"]) == (["Failed"], None)
    await second.stop()
