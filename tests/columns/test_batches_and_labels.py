"""Large batches on columns, and the shortcuts that they take, give what plain Python gives."""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import Any

import numpy as np
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.columns.joined import JoinedBlock
from streamweave_lab.columns.vector import KnownLabels, distinct_of, joined_vector, vector_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.placing import intervals


@pytest.mark.parametrize("span", [1, 100, 10_000])
def test_times_out_of_order_get_the_intervals_that_have_some(span: int) -> None:
    times = [Random(n).choice((-span, 0, 0, span)) + Random(-n).random() * 20 for n in range(200)]
    bounds, interval = intervals(np.array(times), lambda time: (time // 10 * 10, time // 10 * 10 + 10))
    assert [start for start, _ in bounds] == sorted({time // 10 * 10 for time in times})
    assert [bounds[index][0] for index in interval] == [time // 10 * 10 for time in times]


@pytest.mark.parametrize("values", [[5, -1, 5, 3, 3, -1, 5], [2**63 - 1, -(2**63), 0], []])
def test_the_distinct_whole_numbers_are_found_in_a_narrow_and_in_a_wide_range(values: list[int]) -> None:
    distinct, codes = distinct_of(np.array(values, int))
    assert distinct.tolist() == sorted(set(values))
    assert distinct[codes].tolist() == values


def test_later_blocks_add_to_the_labels_and_leave_earlier_vectors_right() -> None:
    known: KnownLabels = {}
    repeats = pa.DictionaryArray.from_arrays([0, 1, None, 2], ["c", "a", "c"])
    blocks = [pa.array(["x", "a", "b", None])[1:], pa.array(["c", None, "a"]), repeats, pa.nulls(2, pa.string())]
    blocks += [pa.array(["z", "y"]).dictionary_encode(), pa.array(["y", "a"]), pa.array(["b"], pa.large_string())]
    vectors = [vector_of("sku", block, known) for block in blocks]
    assert [vector.tolist() for vector in vectors] == [block.to_pylist() for block in blocks]
    assert vectors[0].labels is vectors[2].labels
    assert vectors[0].labels == ["a", "b", "c"]


def test_a_lookup_finds_keys_that_first_come_in_later_blocks() -> None:
    skus = [f"sku-{n // 500}" for n in range(20_000)]
    kinds = {f"sku-{n}": f"kind-{n % 7}" for n in range(0, 40, 2)}
    sales = sw.Replay("sales", pa.table({"at": range(len(skus)), "sku": skus}), time="at")
    named = sw.Lookup("named", pa.table({"sku": list(kinds), "kind": list(kinds.values())}), on="sku")
    days = sw.Window("days", {"n": sw.count()}, sw.Tumbling("1d"), key="kind")
    run = sw.Graph("shop", sales >> named >> days >> sw.Collect("out")).run_to_end()
    assert run.status().node("days").columns_note == "It works on columns."
    assert {row["kind"]: row["n"] for row in run["out"].items} == Counter(map(kinds.get, skus))


def test_edges_hold_larger_batches_unless_they_have_a_capacity_or_make_rows() -> None:
    rows, valid = sw.Replay("rows", pa.table({"n": [1]})), sw.Filter("valid", sw.col("n") > 0)
    path = (rows >> sw.Filter("small", sw.col("n") < 9)).capacity(10) >> valid >> sw.ForEach("out", len)
    assert [edge.capacity for edge in sw.Graph("g", path).run_to_end().status().edges] == [10, 32_768, 8192]


def greatest(field: Any) -> Any:
    rows = sw.Replay("rows", pa.table({"at": [0, 1], "month": ["9", "10"]}), time="at")
    return sw.Graph("g", rows >> sw.Window("w", {"max": sw.max(field)}, sw.Tumbling("1d")) >> sw.Collect("out"))


def test_the_greatest_of_numbers_as_text_gets_a_warning_unless_text_is_meant() -> None:
    with pytest.warns(RuntimeWarning, match="orders numbers as text"):
        assert greatest("month").run_to_end()["out"].items[0]["max"] == "9"
    run = greatest(sw.col("month").cast(str)).run_to_end()
    assert run["out"].items[0]["max"] == "9"
    assert run.status().node("w").columns_note == "It works on columns."


def test_a_window_over_the_routes_of_a_table_has_the_sums_and_late_items_of_a_list() -> None:
    rows = [{"at": n - 900 if n % 701 == 700 else n, "n": n % 5} for n in range(5000)]

    def outcome(items: Any) -> Any:
        route, sums = sw.Route("route", big=sw.col("n") > 2), sw.Window("sums", sw.sum("n"), sw.Tumbling("10min"))
        run = sw.Graph(
            "g",
            sw.Replay("rows", items, time="at") >> route,
            route["big"] >> sums >> sw.Collect("out"),
            route.rest >> sw.Filter("some", sw.col("n") > 0) >> sums,
            sums.late >> sw.Collect("late"),
        ).run_to_end()
        return run["out"].items, run["late"].items

    results, late = outcome(pa.Table.from_pylist(rows))
    assert late == [row for row in rows[700::701] if row["n"]]
    assert (results, late) == outcome(rows)


@pytest.mark.parametrize("count", [10, 500])
@pytest.mark.parametrize("form", ["plain", "large", "view", "dictionary", "huge dictionary"])
@pytest.mark.parametrize(
    ("condition", "holds"),
    [
        (sw.col("user") == "ü7", lambda user: user == "ü7"),
        (sw.col("user") != "", lambda user: user not in ("", None)),
        (~sw.col("user").is_in(["ü7", "", "nobody"]), lambda user: user not in ("ü7", "", None)),
        (sw.col("user") == "2024-03-01T00:00:00", lambda user: user == "2024-03-01 00:00:00"),
        (sw.col("user").is_null(), lambda user: user is None),
    ],
)
def test_few_and_many_different_texts_are_compared_as_python_does(count, form, condition, holds):
    users = Random(1).choices([None, "", "2024-03-01 00:00:00", *(f"ü{n}" for n in range(count))], k=20_000)
    unused = [str(n) for n in range(100_000 * (form == "huge dictionary"))]
    column = pa.array(unused + users, {"large": pa.large_string(), "view": pa.string_view()}.get(form))
    column = (column.dictionary_encode() if "dictionary" in form else column)[len(unused) :]
    rows = sw.Replay("rows", pa.table({"n": range(len(users)), "user": column}))
    kept = rows >> sw.Filter("some", sw.col("n") % 3 > 0) >> sw.Assign("more", m=sw.col("n") + 1)
    kept >>= sw.Filter("kept", condition)
    run = sw.Graph("users", kept >> sw.Collect("out")).run_to_end()
    assert sorted(row["n"] for row in run["out"].items) == [n for n, user in enumerate(users) if n % 3 and holds(user)]
    assert run.status().node("kept").on_columns


def test_joined_vectors_keep_their_values_although_their_labels_differ() -> None:
    parts = [["a", "b", None], ["c", "b"], ["b"]]
    joined = joined_vector([vector_of("sku", pa.array(part), {}) for part in parts])
    assert joined.tolist() == ["a", "b", None, "c", "b", "b"]


def test_times_of_different_zones_are_not_joined_under_the_first_zone() -> None:
    arrays = [pa.array([0], pa.timestamp("us", zone)) for zone in ("Europe/Berlin", "Asia/Tokyo")]
    parts = [Columns(ArrowBlock(1, {"at": array}, {})) for array in arrays]
    with pytest.raises(NeedsRows, match="different types"):
        Columns(JoinedBlock(parts)).vector("at")
