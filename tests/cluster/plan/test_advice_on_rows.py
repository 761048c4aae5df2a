"""The plan says when rows between shards will cost more than the work of the nodes."""

from __future__ import annotations

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV


@pytest.fixture
def rows(tmp_path):
    for name in "ab":
        (tmp_path / f"{name}.csv").write_text("t,k,v\n1,a,2\n")
    return CSV("rows", tmp_path, time="t", types={"t": int, "v": int})


def test_the_plan_names_the_edge_and_why_rows_travel_but_the_status_does_not(rows):
    graph = sw.Graph("job", rows >> sw.TopK("best", 3, by="v", key="k") >> sw.Count("out"))
    [advice] = graph.plan().advice().values()
    assert "rows.out -> best.in will probably be the limit" in advice
    assert "because best keeps or sends whole items" in advice
    assert graph.plan(shards=1).advice() == {}
    assert graph.run_to_end(shards=2).explain().of("spread") == ()


def test_columns_and_the_results_of_windows_need_no_advice(rows):
    pytest.importorskip("pyarrow")
    stats = sw.Window("stats", {"mean": sw.mean("v")}, sw.Tumbling("5min"), key="k")
    path = rows >> sw.Filter("valid", sw.col("v") > sw.setting("least", 0)) >> stats >> sw.Latest("out", key="k")
    assert sw.Graph("job", path).plan().advice() == {}


def test_a_function_may_be_worth_the_exchange(rows):
    path = rows >> sw.Map("work", lambda row: row) >> sw.TopK("best", 3, by="v", key="k")
    path >>= sw.Latest("out", key="key")
    assert sw.Graph("job", path).plan().advice() == {}
