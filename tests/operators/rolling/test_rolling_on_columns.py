"""Rolling on columns gives the values of rows, to the last digit, and the same state."""

import asyncio
from datetime import UTC, datetime
from random import Random

import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.operators.combining import waiting_columns
from streamweave_lab.operators.rolling import on_columns
from streamweave_lab.testing.loop import run_virtual

SCANNED = {
    **{f"{fold.__name__}_{name}": fold(name) for fold in (sw.sum, sw.mean, sw.std, sw.min, sw.last) for name in "xn"},
    "x": sw.max("x"),
    "first": sw.first("x"),
    "rows": sw.count(),
    "texts": sw.count("text"),
    "before": sw.previous("x"),
    "long_before": sw.previous("text", 9),
}
OTHERS = {
    "q": sw.quantiles("x", 0.5, 0.9),
    "kinds": sw.count_distinct("text"),
    "greatest": sw.max("text"),
    "hot": sw.sum(sw.col("x") > 0),
    "earlier": sw.previous("when"),
}


@pytest.fixture(autouse=True)
def scans(monkeypatch):
    """Make small tables take the ways of large ones, and list the folds that were scanned."""
    names, scanned = [], on_columns.scanned
    monkeypatch.setattr(waiting_columns, "_LONG", 200)
    monkeypatch.setattr(waiting_columns, "_PIECE", 300)
    monkeypatch.setattr(on_columns, "_FEWEST_SCANNED", 8)
    monkeypatch.setattr(on_columns, "scanned", lambda name, *more: names.append(name) or scanned(name, *more))
    return names


def readings(seed, keys=2, odd=()):
    dice = Random(seed)
    gaps, step = dice.choice((0, 0.1, 0.8)), dice.choice((1, 0.25))
    return [
        {
            "id": n,
            "at": (n + dice.randrange(12) + n // 150 * 100) * step,
            "when": datetime.fromtimestamp(n, UTC).replace(tzinfo=None),
            "key": dice.randrange(keys) or None,
            "x": None if dice.random() < gaps else dice.choice((*[dice.gauss(0, 1e3)] * 99, *odd)),
            "n": dice.randint(-3, 3),
            "text": dice.choice(("a", "é", None)),
        }
        for n in range(700)
    ]


def graph_of(items, folds, over, *, timed=True, lag=8, **options):
    node = sw.Rolling("r", folds, over, key="key", **options)
    source = sw.Replay("rows", items, **({"time": "at", "lag": lag} if timed else {}))
    ends = [getattr(node, port) >> sw.Collect(port) for port in ("out", "late", "error")]
    return sw.Graph("g", source >> node, *ends)


def written(run):
    """Return the results as texts, which tell 0 from 0.0, and in which NaN equals itself."""
    return {port: sorted(map(repr, run[port].items)) for port in ("out", "late", "error")}


@pytest.mark.parametrize("seed", range(12))
def test_scans_give_the_digits_and_the_frames_of_rows(seed, scans):
    rows, over = readings(seed), (1, 2, 7, 20, "1s", "6s")[seed % 6]
    timed = isinstance(over, str) or seed < 6
    ours, theirs = (
        graph_of(items, SCANNED, over, timed=timed).run_to_end(shards=None)
        for items in (pa.Table.from_pylist(rows), rows)
    )
    assert scans
    assert list(map(repr, ours["out"].items)) == list(map(repr, theirs["out"].items))
    assert ours["late"].items == theirs["late"].items
    assert repr(ours["r"].snapshot()) == repr(theirs["r"].snapshot())


@pytest.mark.parametrize("seed", range(12))
def test_many_keys_odd_values_and_other_folds_give_the_results_of_rows(seed):
    dice = Random(seed)
    rows = readings(seed, dice.choice((1, 3, 200)), dice.choice(((), (-0.0, 0.0), (float("inf"), 1e308))))
    folds = dict(dice.sample(sorted(SCANNED.items()), 4) + dice.sample(sorted(OTHERS.items()), seed % 3))
    over, options = dice.choice((3, 400, "2s", "5min")), dice.choice(({}, {"hold": 900}, {"expire_after": 60}))
    run = graph_of(pa.Table.from_pylist(rows), folds, over, **options).run_to_end(deterministic=bool(seed % 2))
    assert run.status().node("r").on_columns
    assert written(run) == written(graph_of(rows, folds, over, **options).run_to_end())


def test_a_later_node_gets_the_values_of_polars_as_columns():
    frame = pl.DataFrame(readings(0))
    rolling = sw.Rolling("r", {"mean": sw.mean("x"), "before": sw.previous("n")}, 5, key="key")
    path = sw.Replay("rows", frame, time="at", lag=20) >> rolling >> sw.Assign("a", y=sw.col("mean") + sw.col("before"))
    run = sw.Graph("g", path >> sw.Collect("out")).run_to_end()
    y = (pl.col("x").rolling_mean(5, min_samples=1) + pl.col("n").shift()).over("key")
    expected = frame.sort("at", "id").select(y).to_series().to_list()
    assert [row["y"] for row in run["out"].items] == pytest.approx(expected)
    assert {run.status().node(name).columns_note for name in "ra"} == {"It works on columns."}


@pytest.mark.parametrize("fold", [sw.max("x"), sw.mean("x"), sw.sum("misspelt")])
def test_rows_that_a_fold_or_a_frame_refuses_leave_by_error(fold):
    numbers = [{"at": n // 4, "key": 0, "x": 1.5} for n in range(100)]
    texts = [{"at": 25 + n // 4, "key": int(n != 10), "x": "a"} for n in range(100)]

    def results(form):
        node = sw.Rolling("r", {"y": fold, "n": sw.count()}, "9s", key="key")
        paths = [sw.Replay(name, form(rows), time="at") >> node for name, rows in (("a", numbers), ("b", texts))]
        ends = [getattr(node, port) >> sw.Collect(port) for port in ("out", "late", "error")]
        return written(sw.Graph("g", *paths, *ends).run_to_end())

    assert results(pa.Table.from_pylist) == results(list)
    assert results(list)["error"]


def test_waiting_columns_keep_the_setting_of_their_arrival_and_survive_a_suspend(tmp_path):
    rows = readings(1)

    async def main(items, store):
        graph = graph_of(items, {"sum": sw.sum(sw.col("n") * sw.setting("rate", 1.0))}, 3, lag=90)
        run = graph.start(store=store)
        await run.pause()
        await run.step(items=200)
        waiting = sorted(run["r"].snapshot()["waiting"])
        change = asyncio.ensure_future(run.configure(rate=10.0))
        await asyncio.sleep(0.1)
        await run.step(items=200)
        await change
        await run.suspend()
        run = graph.start(store=store, resume=True)
        await run.done()
        return waiting, written(run)

    ours = run_virtual(main(pa.Table.from_pylist(rows), tmp_path / "columns.db"))
    assert ours[0]
    assert ours == run_virtual(main(rows, tmp_path / "rows.db"))


@pytest.mark.parametrize(
    ("fold", "reason"),
    [(sw.max_by("x"), "sw.max_by takes only rows"), (sw.previous(["x", "n"]), "a list"), (sw.sum(len), "a function")],
)
def test_the_status_says_why_a_fold_needs_rows(fold, reason):
    run = graph_of(pa.Table.from_pylist(readings(0)[:5]), {"y": fold}, 2).run_to_end()
    assert reason in run.status().node("rows").columns_note
