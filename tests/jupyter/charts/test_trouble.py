"""What somebody learns who looks only at a chart, a table or a DataFrame, and when a chart shows itself."""

import gc
import warnings
from contextlib import suppress
from typing import Any

import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.jupyter.charts import discarded
from tests.jupyter.charts.page import Page, holding
from tests.jupyter.charts.test_live import Fed
from tests.jupyter.tables.test_sink_widget import on_a_loop
from tests.waiting import until


def tens() -> Any:
    return sw.Window("tens", {"n": sw.count()}, sw.Tumbling(seconds=10))


async def failed(**options: Any) -> Any:
    path = sw.Replay("in", [{"temp": "<private>"}]) >> sw.Filter("valid", sw.col("tmep") > 0) >> sw.Collect("t")
    run = sw.Graph("g", path, **options).start()
    node = run["t"]
    with suppress(RunFailedError):
        await run.done()
    return node


@on_a_loop
async def test_charts_tables_and_their_pictures_say_why_a_run_has_failed() -> None:
    node = await failed()
    gc.collect()
    page, table = Page(node.plot()).look(), node.table()
    assert page.said[-1]["trouble"] == table.last["trouble"]
    assert "valid failed on item" in table.last["trouble"]["failure"]
    for widget in (page.chart, table):
        data = widget._repr_mimebundle_()[0]
        assert "failed" not in data["text/plain"]
        for html in (data["text/html"], widget.picture()):
            assert "tmep" in html
            assert "&lt;private&gt;" in html


@on_a_loop
async def test_the_failure_is_redacted() -> None:
    said = (await failed(redact="all")).plot().picture()
    assert "valid failed" in said
    assert "private" not in said


@on_a_loop
async def test_losses_are_shown_with_their_advice_while_the_run_works() -> None:
    fed = Fed(tens(), time=float)
    page, table = Page(fed.run["t"].plot()), fed.run["t"].table()
    await fed.give(1, 21, results=1)
    assert page.look().said[-1]["trouble"] == {}
    await fed.give(2, results=0)
    await until(lambda: fed.run.status().losses)
    assert "1 item dropped (1 late in tens)" in page.look().said[-1]["trouble"]["losses"]
    assert "connect tens.late" in page.chart.picture()
    assert "connect tens.late" in table.picture()
    with pytest.warns(RuntimeWarning, match="1 late in tens"):
        fed.run["t"].to_pandas()
    await fed.run.stop()


@pytest.mark.parametrize("read", [lambda node: node.to_pandas(), lambda node: pl.DataFrame(node, orient=None)])
def test_reading_a_failed_run_warns_once_at_the_line_of_the_user(read: Any) -> None:
    @on_a_loop
    async def check() -> None:
        node = await failed()
        with pytest.warns(RuntimeWarning, match="has failed: valid failed") as caught:
            _ = read(node), read(node)
        assert [each.filename for each in caught] == [__file__]

    check()


@pytest.mark.parametrize("shards", [None, 2])
def test_what_run_to_end_has_warned_of_is_shown_but_not_warned_of_again(shards: int | None) -> None:
    graph = sw.Graph("g", sw.Replay("in", [1, *range(21, 3000), 2], time=float) >> tens() >> sw.Collect("t"))
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        node = graph.run_to_end(shards=shards)["t"]
        gc.collect()
        node.to_pandas()
    assert len(caught) == 1
    assert "1 late in tens" in node.table().picture()


def test_an_empty_sink_keeps_its_columns_after_its_run_was_released() -> None:
    node = sw.Graph("g", sw.Replay("in", [], time=float) >> tens() >> sw.Collect("t")).run_to_end()["t"]
    gc.collect()
    assert list(node.to_pandas()) == ["start", "end", "n"]


def test_to_polars_says_what_to_write() -> None:
    with pytest.raises(AttributeError, match=r"polars.DataFrame\(run\['t'\]\)"):
        holding([1]).to_polars()


@pytest.mark.parametrize(
    ("code", "mode", "in_kernel", "times"),
    [
        ("t.plot(); 1", "exec", True, 1),
        ("for _ in 'ab': t.plot(**{'kind': 'hist'})", "exec", True, 2),
        ("chart = t.plot()", "exec", True, 0),
        ("id(t.plot())", "exec", True, 0),
        ("t.plot()", "single", True, 0),  # the last line of a cell, which IPython shows
        ("t.plot()", "exec", False, 0),
    ],
)
def test_a_chart_shows_itself_only_if_a_cell_discards_it(
    monkeypatch: pytest.MonkeyPatch, code: str, mode: str, in_kernel: bool, times: int
) -> None:
    shown: list[Any] = []
    monkeypatch.setattr(discarded, "in_kernel", lambda: in_kernel)
    monkeypatch.setattr(discarded, "display", shown.append)
    monkeypatch.setattr("sys.displayhook", id)
    exec(compile(code, "cell", mode), {"t": holding([1])})
    assert len(shown) == times
