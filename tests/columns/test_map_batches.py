"""MapBatches gives a function tables, behind columns and behind rows, in virtual and in real time."""

from __future__ import annotations

import asyncio
import threading
from collections import Counter
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.compute as pc
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.testing.loop import run_virtual

ROWS = [{"at": n, "qty": None if n % 97 == 50 else n % 7, "shop": "ab"[n % 2]} for n in range(600)]
DOUBLED = [row | {"twice": None if row["qty"] is None else row["qty"] * 2} for row in ROWS]
NOON = datetime(2024, 1, 1, 12, tzinfo=UTC)
DOUBLERS = {
    "pandas": lambda frame: frame.assign(twice=frame["qty"] * 2),
    "polars": lambda frame: frame.lazy().with_columns(twice=pl.col("qty") * 2),
    "arrow": lambda table: table.append_column("twice", pc.multiply(table["qty"], 2)),
}
in_both_forms = pytest.mark.parametrize("items", [ROWS, pa.Table.from_pylist(ROWS)], ids=["rows", "columns"])
in_both_times = pytest.mark.parametrize("deterministic", [True, False])


def through(f, items=ROWS, deterministic=True, **options):
    node = sw.MapBatches("it", f, **options)
    graph = sw.Graph("g", sw.Replay("rows", items) >> node >> sw.Collect("out"), node.error >> sw.Collect("bad"))
    run = graph.run_to_end(deterministic=deterministic)
    return run["out"].items, run["bad"].items


def picky(frame):
    if frame["at"].isin([130, 131, 599]).any():
        raise ValueError("unlucky")
    return frame


@in_both_forms
@in_both_times
@pytest.mark.parametrize("library", DOUBLERS)
def test_whole_numbers_stay_whole_whichever_rows_share_a_call(library, items, deterministic):
    assert repr(through(DOUBLERS[library], items, deterministic, format=library, batch=64)) == repr((DOUBLED, []))


@in_both_forms
@in_both_times
def test_bad_rows_leave_alone_and_the_others_keep_their_event_times(items, deterministic):
    node = sw.MapBatches("it", lambda frame: picky(frame).sort_values("shop")[["shop"]])
    counts = sw.Window("counts", {"n": sw.count()}, sw.Tumbling("7s"), key="shop")
    path = sw.Replay("rows", items, time="at") >> node >> counts >> sw.Collect("out")
    run = sw.Graph("g", path, node.error >> sw.Collect("bad")).run_to_end(deterministic=deterministic)
    assert [(each.item, each.time) for each in run["bad"].items] == [(ROWS[n], n) for n in (130, 131, 599)]
    expected = Counter((row["shop"], row["at"] // 7 * 7) for row in ROWS if row["at"] not in (130, 131, 599))
    assert {(row["shop"], row["start"].timestamp()): row["n"] for row in run["out"].items} == expected


@in_both_times
@pytest.mark.parametrize("form", [list, pa.Table.from_pylist])
def test_a_later_window_finds_the_same_rows_late_as_without_the_node(form, deterministic):
    rows = [{"at": n - 25 if n % 50 == 40 else n} for n in range(600)]
    counts = sw.Window("counts", sw.count(), sw.Tumbling("10s"))
    path = sw.Replay("rows", form(rows), time="at") >> sw.MapBatches("it", lambda frame: frame) >> counts
    run = sw.Graph("g", path >> sw.Count("n"), counts.late >> sw.Collect("late")).run_to_end(
        deterministic=deterministic
    )
    assert run["late"].items == rows[40::50]


@in_both_forms
@pytest.mark.parametrize("runner", [run_virtual, asyncio.run])
def test_a_run_fails_at_the_bad_row_and_a_corrected_one_continues_there(items, runner):
    def graph(f):
        return sw.Graph("g", sw.Replay("rows", items, time="at") >> sw.MapBatches("it", f) >> sw.Collect("out"))

    async def main():
        with pytest.raises(RunFailedError, match=r"'at': 130\b"):
            await graph(picky).start().done()
        run = graph(lambda frame: frame).start(resume=True)
        await run.done()
        return run["out"].items

    assert runner(main()) == ROWS


@in_both_times
def test_a_function_that_always_fails_ends_the_run_after_few_calls(deterministic):
    sizes = []
    node = sw.MapBatches("it", lambda frame: (sizes.append(len(frame)), frame["qyt"]))
    with pytest.raises(RunFailedError, match="qyt"):
        sw.Graph("g", sw.Replay("rows", pd.DataFrame(ROWS)) >> node >> sw.Count("n")).run_to_end(
            deterministic=deterministic
        )
    assert len(sizes) < 30


@in_both_forms
def test_the_loop_is_free_during_a_call_and_a_suspend_loses_no_row(items, tmp_path):
    called, may_return = threading.Event(), threading.Event()

    def slow(frame):
        called.set()
        assert may_return.wait(60)
        return frame

    async def main():
        graph = sw.Graph("g", sw.Replay("rows", items) >> sw.MapBatches("it", slow) >> sw.Collect("out"))
        run = graph.start(store=tmp_path)
        await asyncio.to_thread(called.wait, 60)
        assert 0 < run.status().node("it").held < 100
        suspending = asyncio.ensure_future(run.suspend())
        may_return.set()
        await suspending
        run = graph.start(store=tmp_path, resume=True)
        await run.done()
        return run["out"].items

    assert asyncio.run(main()) == ROWS


@pytest.mark.parametrize(
    ("f", "words"),
    [
        (lambda frame: frame.head(1), "got 3 rows and returned 1; .*sw.Filter"),
        (lambda frame: None, "returned None; return a table"),
        (lambda frame: frame["qty"], "returned a Series"),
        (lambda frame: frame[["at", "at"]], "two columns 'at'"),
    ],
)
def test_a_wrong_answer_is_explained(f, words):
    with pytest.raises(RunFailedError, match=words):
        sw.Graph("g", sw.Replay("rows", ROWS[:3]) >> sw.MapBatches("it", f) >> sw.Count("n")).run_to_end()


def test_an_odd_item_leaves_alone_and_a_lacking_field_is_a_missing_value():
    odd = [{"qty": "many"}, 7, {"qty": object()}, {1: 2}]
    out, bad = through(lambda frame: frame.assign(half=frame["qty"] / 2), [{"qty": 1}, *odd, {"qty": 2.5}, {"id": 1}])
    assert out == [{"qty": 1, "half": 0.5}, {"qty": 2.5, "half": 1.25}, {"id": 1, "half": None}]
    assert [each.item for each in bad] == odd
    assert "cannot hold the object in the field 'qty'" in str(bad[2].error)


@pytest.mark.parametrize("library", DOUBLERS)
def test_columns_that_the_function_leaves_alone_keep_their_values(library):
    rows = [
        {"at": datetime.fromisoformat("2024-03-01T10:00+01:00"), "n": 1, "in": {"a": 2**60 + 1}, "tags": [1, None]},
        {"at": datetime.fromisoformat("2024-03-01T11:00+01:00"), "n": 1.5, "in": {"b": "x"}, "price": Decimal("1.5")},
        {"at": datetime.fromisoformat("2024-04-01T10:00+05:30"), "n": None, "in": None, "tags": []},
    ]
    for some in rows[:2], rows:
        out, bad = through(lambda table: table, some, format=library)
        assert (repr(out), bad) == (repr(some), [])


def test_an_index_bins_and_changes_in_place_become_plain_fields():
    def binned(frame):
        frame.loc[0, "qty"] = 5
        return frame.assign(bin=pd.cut(frame["qty"], [0, 3, 9])).set_index("at")

    table = pa.table({"at": [1, 2], "qty": [1, 2]})
    assert through(binned, table)[0] == [{"at": 1, "qty": 5, "bin": "(3, 9]"}, {"at": 2, "qty": 2, "bin": "(0, 3]"}]
    assert table["qty"].to_pylist() == [1, 2]


class Prices(sw.Config):
    factor: int = 2


def test_the_function_gets_the_numbers_of_a_csv_and_the_configuration(tmp_path):
    (tmp_path / "a.csv").write_text("qty,shop\n" + "3,a\n" * 500)
    node = sw.MapBatches("it", lambda frame, config: frame[["qty"]] * config.factor, config=Prices)
    graph = sw.Graph("g", sw.connectors.CSV("rows", tmp_path / "a.csv") >> node >> sw.Collect("out"))
    assert graph.run_to_end(config=Prices())["out"].items == [{"qty": 6}] * 500


@pytest.mark.parametrize(
    ("f", "options", "words"),
    [
        (len, {"format": "numpy"}, "format must be"),
        (len, {"batch": 0}, "batch must be"),
        (sw.col("a"), {}, "sw.Assign"),
    ],
)
def test_a_wrong_argument_is_refused(f, options, words):
    with pytest.raises(GraphError, match=words):
        sw.MapBatches("it", f, **options)


def test_a_stray_field_fails_only_its_own_row():
    rows = [{"a": n, "b": 1} | ({"note": "x"} if n == 5 else {}) for n in range(20)]
    out, bad = through(lambda frame: frame.assign(p=frame.to_numpy() @ [1, 2]), rows)
    assert ([row["p"] for row in out], [each.item for each in bad]) == ([n + 2 for n in range(20) if n != 5], [rows[5]])


@pytest.mark.parametrize(
    ("values", "calls"),
    [
        ([1, 2.5], [[1, 2.5]]),
        (["a", b"b"], [["a"], [b"b"]]),
        ([date(2024, 1, 1), datetime(2024, 1, 1, 12)], [[date(2024, 1, 1)], [datetime(2024, 1, 1, 12)]]),
        ([NOON, NOON], [[NOON, NOON]]),
        ([NOON, NOON.astimezone(timezone(timedelta(hours=2)))], [[NOON], [NOON]]),
    ],
)
def test_values_share_a_call_only_if_one_column_holds_them_unchanged(values, calls):
    seen = []
    out, bad = through(
        lambda table: seen.append(table["v"].to_pylist()) or table, [{"v": each} for each in values], format="arrow"
    )
    assert (seen, [row["v"] for row in out], bad) == (calls, values, [])


def test_nan_beside_texts_is_a_missing_text():
    rows = [{"shop": "a"}, {"shop": float("nan")}]
    out, _ = through(lambda frame: frame.assign(big=frame["shop"].str.upper())[["big"]], rows)
    assert out == [{"big": "A"}, {"big": None}]


@pytest.mark.parametrize(
    "f",
    [
        lambda frame: frame.groupby("shop")[["at"]].apply(lambda group: group),
        lambda frame: frame.set_index(-frame["at"].to_numpy()),
    ],
)
def test_the_index_restores_the_order_only_if_it_has_the_positions(f):
    assert [row["at"] for row in through(f)[0]] == [*range(600)]


@pytest.mark.parametrize(
    ("f", "library"),
    [(lambda frame: frame.sort("shop"), "polars"), (lambda frame: frame.sort_values("shop").set_index("at"), "pandas")],
)
def test_rows_that_come_back_in_an_unknown_order_are_refused(f, library):
    out, bad = through(f, ROWS[:50], format=library)
    assert (out, len(bad)) == ([], 50)
    assert "in another order" in str(bad[0].error)


def test_a_function_that_fails_for_every_row_gets_a_warning():
    with pytest.warns(RuntimeWarning, match="failed for each of the first 100 rows, with KeyError"):
        out, bad = through(lambda table: table["qyt"], pa.Table.from_pylist(ROWS[:120]), format="arrow")
    assert (out, [each.item for each in bad]) == ([], ROWS[:120])
