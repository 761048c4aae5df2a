"""Dates that end with their year sort wrongly as text. A node that orders them warns where that makes a difference."""

import pyarrow as pa
import pytest

import streamweave_lab as sw

NODES = {
    "Filter": lambda days: sw.Filter("it", sw.col("day") > days[0]),
    "Filter by ISO": lambda _: sw.Filter("it", sw.col("day") > "2024-12-31"),
    "max": lambda _: sw.Window("it", {"last": sw.max("day")}, sw.Tumbling("1d")),
    "TopK": lambda _: sw.TopK("it", 1, "day"),
}


def run(node, days, as_rows=list):
    rows = as_rows([{"at": n, "day": day} for n, day in enumerate(days)])
    return sw.Graph("g", sw.Replay("rows", rows, time="at") >> node >> sw.Count("out")).run_to_end()


@pytest.mark.parametrize("as_rows", [list, pa.Table.from_pylist])
@pytest.mark.parametrize("days", [["3/25/2024", "1/26/2025"], ["25.03.24 08:00", "13.01.25 08:00"]])
@pytest.mark.parametrize("kind", NODES)
def test_dates_in_the_wrong_order_are_warned_of(kind, days, as_rows):
    with pytest.warns(RuntimeWarning, match="it: .* orders dates as text.*date_format="):
        run(NODES[kind](days), days, as_rows)


@pytest.mark.parametrize("days", [["03/25/2024", "04/13/2024"], ["2.1.10", "1.2.11"], ["2025-01-01", "2024-03-25"]])
def test_dates_in_the_right_order_and_versions_get_no_warning(days):
    assert not [each for each in run(NODES["max"](days), days).events if each.level == "warning"]


def test_the_remedy_works(tmp_path):
    (tmp_path / "in.csv").write_text("day,n\n25/03/24,1\n13/01/25,2\n")
    rows = sw.connectors.CSV("rows", tmp_path / "in.csv", date_format="%d/%m/%y")
    done = sw.Graph("g", rows >> NODES["Filter by ISO"](None) >> sw.Collect("out")).run_to_end()
    assert [row["n"] for row in done["out"].items] == [2]
