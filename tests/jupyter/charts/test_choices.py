"""What `plot` makes of its arguments and of the rows."""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from math import inf
from typing import Any
from zoneinfo import ZoneInfo

import pandas as pd
import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.errors import NotRunningError
from streamweave_lab.tables_and_charts.charts.plan import PlotArguments
from streamweave_lab.tables_and_charts.charts.reading import plan_for
from tests.jupyter.charts.page import Page, holding

NOON = datetime(2024, 3, 1, 12, tzinfo=UTC)
MS = NOON.timestamp() * 1000
READINGS = [{"id": n, "sensor": "ab"[n % 2], "at": NOON + timedelta(seconds=n), "temp": n / 2} for n in range(6)]
STATS = [{"floor": 1, "start": NOON, "end": NOON, "n": 3, "mean": 1.5}]


def sensor(row: Any) -> Any:
    return row["sensor"]


@pytest.mark.parametrize(
    ("items", "sink", "asked", "expected"),
    [
        ([3, 1, 2], None, {}, "line None number value"),
        (["to", "be", "to"], None, {}, "bar value label"),
        (READINGS, None, {}, "line at time temp sensor"),
        (READINGS, None, {"x": "id"}, "line id number temp"),
        (READINGS[::-1], None, {"x": "id"}, "points id number temp"),
        (READINGS, None, {"x": "temp", "kind": "hist"}, "hist None number temp"),
        (READINGS, sw.Latest("t", key=sensor), {}, "bar sensor label temp"),
        (READINGS, sw.TopK("t", 2, lambda row: row["id"], key=sensor), {}, "bar key label id rank"),
        (READINGS, sw.TopK("t", 3, lambda row: row["id"]), {}, "bar None label id"),
        (STATS, None, {}, "line start time mean floor"),
        (STATS, None, {"by": ()}, "line start time mean"),
        ([sw.WindowResult("a", 1.7e9, 1.8e9, 2)], None, {}, "line start time value key"),
        ([sw.WindowResult(None, 0.0, 60.0, 2)], None, {}, "line start number value"),
    ],
)
def test_what_is_left_out_is_chosen_from_the_rows(items: Any, sink: Any, asked: Any, expected: str) -> None:
    path = sw.Replay("in", items) >> (sink or sw.Collect("t"))
    node = sw.Graph("g", path >> sw.Count("end") if isinstance(sink, sw.TopK) else path).run_to_end()["t"]
    plan = plan_for(node, node._table_origin, PlotArguments(**asked))
    assert plan is not None
    assert " ".join([plan.kind, str(plan.x), plan.scale, *plan.y, *plan.by]) == expected


@pytest.mark.parametrize(
    ("time", "label"),
    [
        (NOON, "at (UTC)"),
        (NOON.replace(tzinfo=None), "at"),
        (NOON.replace(tzinfo=ZoneInfo("America/New_York")), "at (UTC-05:00)"),
        (pd.Timestamp(NOON), "at (UTC)"),
        (pd.Timestamp(NOON).to_datetime64(), "at"),
        ("2024-03-01T12:00:00Z", "at (UTC)"),
        (NOON.timestamp(), "at (UTC)"),
    ],
)
def test_every_kind_of_time_is_drawn_as_its_clock_shows_it(time: Any, label: str) -> None:
    for others in ([], [{"at": pd.NaT, "v": 2}]):
        page = Page(holding([{"at": time, "v": 1}, *others]).plot()).look()
        assert page.series() == {"v": [(MS, 1)]}
    assert page.chart.figure.xaxis.axis_label.text == label
    assert page.said[-1]["note"] == "Left out: 1 row without a time in at."


def test_missing_values_are_gaps_and_unfit_ones_are_counted() -> None:
    values = [Decimal(1), None, pd.NA, "n/a", 10**400, timedelta(seconds=6), True, inf]
    page = Page(holding([{"v": value} for value in values]).plot(y="v")).look()
    assert [y for _, y in page.series()["v"]] == [1, None, None, None, None, 6, 1, None]
    assert page.said[-1]["note"] == "Left out: 3 values of v that cannot be drawn."


def test_each_y_and_each_value_of_by_is_a_series_up_to_twenty() -> None:
    rows = [{"k": n or None, "day": date(2024, 3, 1), "a": 1, "b": 2} for n in range(12)]
    page = Page(holding(rows).plot("day", ["a", "b"], by="k")).look()
    assert list(page.series())[:3] == ["(missing), a", "(missing), b", "1, a"]
    assert len(page.chart.figure.legend.items) == 20
    assert page.said[-1]["note"] == "Only the first 10 values of k are drawn, which leaves out 2 rows."


def test_of_many_labels_the_largest_get_bars() -> None:
    page = Page(holding([{"k": f"k{n}", "v": -n} for n in range(100)], sw.Latest("t", lambda r: r["k"])).plot()).look()
    assert (page.said[-1]["labels"][:2], page.series()["v"][:2]) == (("k99", "k98"), [(0, -99), (1, -98)])
    assert page.said[-1]["note"] == "Only the 40 largest of 100 are drawn."


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"y": "tmep"}, "y='tmep' is not a column of the table; did you mean 'temp'?"),
        ({"by": ["SENSOR"]}, "did you mean 'sensor'?"),
        ({"x": "zzz"}, "it has 'id', 'sensor', 'at', 'temp'"),
        ({"y": "sensor"}, "y='sensor' holds str, not numbers"),
        ({"x": "sensor", "kind": "line"}, "or kind='bar'"),
        ({"x": len}, "x must be the name of a column"),
        ({"y": []}, "y must name from 1 to 20 columns"),
        ({"kind": "pie"}, "kind must be one of"),
        ({"kind": "hist", "x": "id", "y": "temp"}, "give x or y"),
        ({"bins": 0}, "bins must be"),
        ({"titel": "a"}, "did you mean 'title'"),
        ({"height": "tall"}, "Bokeh refuses an option"),
        ({"color": "sensor"}, "color must be a colour"),
    ],
)
def test_a_wrong_argument_is_named_with_its_node(wrong: dict[str, Any], said: str) -> None:
    with pytest.raises(ValueError, match=r"the chart of Collect\('t'\)") as raised:
        holding(READINGS).plot(**wrong)
    assert said in str(raised.value)


def test_a_drawing_and_a_count_have_no_chart() -> None:
    with pytest.raises(NotRunningError):
        sw.Collect("t").plot()
    with pytest.raises(ValueError, match="keeps no items"):
        holding([1], sw.Count("t")).plot()


def test_what_the_graph_redacts_and_secrets_reach_no_page() -> None:
    class Settings(sw.Config):
        pin: SecretStr = SecretStr("987654")

    rows = [{"card": "card-1", "note": "pin 987654", "v": 987654, "pay": 5}, {"card": "card-2", "note": "", "v": 1}]
    sink = sw.Latest("t", key=lambda row: row["card"])
    node = holding(rows, sink, Settings(), redact=lambda _, row: {"note": row["note"], "v": row["v"]})
    page = Page(node.plot(by="note")).look()
    assert "card-" not in str(page.said)
    assert "987654" not in f"{page.said} {page.marks.values()} {page.chart.picture()}"
    with pytest.raises(ValueError, match="'pay' is not a column"):
        node.plot(y="pay")


@pytest.mark.parametrize("asked", [{}, {"kind": "points"}, {"kind": "bar"}, {"kind": "hist"}, {"x": "sensor"}])
def test_an_ended_run_gives_the_same_picture_every_time_with_text_as_text(asked: dict[str, Any]) -> None:
    rows = [row | {"sensor": f"<{row['sensor']}>"} for row in READINGS]
    first, second = (holding(rows).plot(by="sensor", title="<i>", **asked)._repr_mimebundle_()[0] for _ in range(2))
    assert first == second
    assert first["text/plain"] == "<chart of Collect('t')>"
    assert all(part in first["text/html"] for part in ("&lt;i&gt;", "&lt;a&gt;", "data:image/svg+xml"))
