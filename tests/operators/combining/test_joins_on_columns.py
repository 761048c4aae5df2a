"""The three joins give on columns what they give on rows, and what DuckDB gives."""

from collections import Counter
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from itertools import groupby
from random import Random
from zoneinfo import ZoneInfo

import duckdb
import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.listed import listed
from streamweave_lab.columns.times import Times
from streamweave_lab.connector_base.splits import in_splits
from streamweave_lab.engine.core.event_time import stretches
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.combining import waiting_columns
from streamweave_lab.operators.combining.matching import buffering
from streamweave_lab.operators.combining.on_columns import key_codes, ranges, windows
from streamweave_lab.operators.contents.state_views import state_views_of
from streamweave_lab.testing import Drive
from streamweave_lab.testing.loop import run_virtual
from tests.columns.test_same_as_rows import on_rows, written
from tests.examples import examples

BEGIN = datetime(2024, 3, 1, tzinfo=UTC)
KINDS = ("interval", "window", "enrich")
TIMES = {
    "whole": int,
    "tenths": lambda seconds: round(seconds, 1),
    "calculated": lambda seconds: int(seconds * 10) * 0.1,
    "any": lambda seconds: int(seconds) + (0.123456789123 if int(seconds * 10) % 2 else 1 / 3),
    "instants": lambda seconds: BEGIN + timedelta(seconds=round(seconds, 1)),
}
KEYS = {
    "texts": (lambda n: f"k{n}", lambda n: f"k{n}"),
    "numbers": (int, float),
    "days": (lambda n: date(2024, 1, 1) + timedelta(n), lambda n: datetime(2024, 1, 1) + timedelta(n)),
}


@pytest.fixture
def small_pieces(monkeypatch):
    """Make a thousand rows meet all limits that large tables do."""
    monkeypatch.setattr(stretches, "_SHORT_INPUT", 256)
    monkeypatch.setattr(stretches, "_STRETCH", 512)
    monkeypatch.setattr(waiting_columns, "_LONG", 100)
    monkeypatch.setattr(waiting_columns, "_PIECE", 150)
    monkeypatch.setattr(waiting_columns, "_COPIED_TOGETHER", 3)
    monkeypatch.setattr(ranges, "_PAIRS_AT_ONCE", 200)
    monkeypatch.setattr(windows, "_ROWS_AT_ONCE", 130)
    monkeypatch.setattr(key_codes, "_SPARE_KEYS", -(10**6))
    monkeypatch.setattr(buffering, "FEWEST_ROWS", 16)


def events(dice, count, *, step=0.3, disorder=20, keys=30, time=TIMES["tenths"], key=int):
    return [
        {
            "at": time(n * step + dice.random() * disorder),
            "key": None if dice.random() < 0.03 else key(dice.randrange(keys)),
            "n": n,
            "x": dice.choice((0.5, -1.0, None)),
            "shop": dice.choice("ab"),
        }
        for n in range(count)
    ]


def join_of(kind, dice=None, on="key", **options):
    dice = dice or Random(0)
    if kind == "interval":
        within = dice.choice(((0, 3), (2, 0.1), (-0.2, 5), (0, 0), (1, -0.5)))
        return sw.IntervalJoin("j", on=on, within=within, flat=True, **options)
    if kind == "window":
        return sw.WindowJoin("j", on=on, size=sw.Tumbling(seconds=dice.choice((4, 0.3, 70))), flat=True, **options)
    return sw.Enrich("j", on=on, within=dice.choice((None, 0.3, 6)), flat=True, **options)


def graph_of(join, left, right, lag=20, into=None):
    """Each port has a Collect of its name, and `into` gets the rows of an outer join."""
    sources = [sw.Replay(f"rows{n}", rows, time="at", lag=lag) for n, rows in enumerate((left, right))]
    paths = [source >> port for source, port in zip(sources, join.inputs.values(), strict=True)]
    if into is not None:
        paths += [port >> into for name, port in join.outputs.items() if name not in ("late", "error")]
        return sw.Graph("g", *paths, *([into >> sw.Collect("out")] if "out" in into.outputs else []))
    return sw.Graph("g", *paths, *(port >> sw.Collect(name) for name, port in join.outputs.items()))


def random_graph(seed):
    dice = Random(seed)
    time, keys = dice.choice([*TIMES.values()]), dice.choice([*KEYS.values()])
    disorder, key_count = dice.choice((0, 5, 200)), dice.choice((1, 12, 400))
    sides = [
        events(dice, dice.choice((300, 1300)), disorder=disorder, keys=key_count, time=time, key=key) for key in keys
    ]
    left, right = pa.Table.from_pylist(sides[0]), dice.choice((pa.Table.from_pylist, pa.Table.from_pylist, list))
    if dice.random() < 0.5 and left["key"].type == pa.string():
        left = left.set_column(1, "key", left["key"].dictionary_encode())
    join = join_of(KINDS[seed % 3], dice, on=dice.choice(("key", "key", ["key", "shop"])))
    return graph_of(join, left, right(sides[1]), lag=disorder * dice.choice((1.1, 0.96, 0.8)))


def outcome(run):
    counted = {"items_in", "items_out", "errors", "late", "partly_late", "held", "state_keys"}
    results = {name: written(run[name].items) for name in run.graph["j"].outputs}
    return {"counts": run.status().node("j").model_dump(include=counted), "tally": tally(run), **results}


def tally(run):
    return getattr(run["j"], "_tally", None) or (run["j"]._missed, run["j"]._filled_in)


@pytest.mark.usefixtures("small_pieces")
@pytest.mark.parametrize("seed", range(examples(24)))
def test_columns_give_the_results_order_late_items_and_counts_of_rows(seed):
    run = random_graph(seed).run_to_end()
    assert run.status().node("j").columns_note == "It works on columns."
    assert outcome(run) == outcome(on_rows(random_graph(seed).run_to_end))


def unordered(run):
    return {name: Counter(map(repr, run[name].items)) for name in run.graph["j"].outputs}


def without_late_items(kind, seed=0):
    dice = Random(seed)
    return graph_of(join_of(kind, dice), *(pa.Table.from_pylist(events(dice, 1500)) for _ in range(2)), lag=21)


@pytest.mark.usefixtures("small_pieces")
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("first_on_rows", [False, True])
def test_each_way_resumes_the_checkpoint_of_the_other(kind, first_on_rows, tmp_path):
    dice = Random(3)
    rows = [events(dice, 1500) for _ in range(2)]

    def run_on(count, **options):
        tables = (pa.Table.from_pylist(each[:count]) for each in rows)
        return graph_of(join_of(kind, Random(1)), *tables, lag=21).run_to_end(**options)

    def suspend():
        return run_on(700, store=tmp_path / "state.db", at_end="suspend")

    def resume():
        return run_on(1500, store=tmp_path / "state.db", resume=True)

    assert (on_rows(suspend) if first_on_rows else suspend())["j"].holds
    assert unordered(resume() if first_on_rows else on_rows(resume)) == unordered(run_on(1500))


def seen_state(node):
    views = [*state_views_of(node)]
    pairs = [[pair for part in view.slices(backwards=True) for pair in part] for view in views]
    return {
        "pairs": pairs,
        "described": [view.describe(each[0][1]) for view, each in zip(views, pairs, strict=True)],
        "counts": [(view.count(), view.least_keys()) for view in views],
        "keys": [[*filter(None, view.look_up(key))] for view in views for key in (3, 3.0, "none", (3, 3))],
    }


@pytest.mark.usefixtures("small_pieces")
@pytest.mark.parametrize("kind", KINDS)
def test_users_and_snapshots_see_the_same_state_and_change_nothing(kind):
    def watched():
        seen = []
        graph = without_late_items(kind)
        with pytest.MonkeyPatch.context() as patch:
            advanced = type(graph["j"]).advanced

            def look_first(node, frontier):
                if sum(node._outbox.items_in.values()) in (1024, 2048) and frontier > node._reached + 1:
                    state = node.snapshot()
                    heaps = {name: sorted(state.pop(name)) for name in ("items", "rows") if name in state}
                    seen.append((seen_state(node), state | heaps))
                advanced(node, frontier)

            patch.setattr(type(graph["j"]), "advanced", look_first)
            patch.setattr(stretches, "_STRETCH", 256)
            return outcome(graph.run_to_end()), seen

    results, seen = watched()
    assert seen
    assert (results, seen) == on_rows(watched)


SQL = {
    "interval": "FROM l FULL JOIN r ON l.key = r.key AND r.at BETWEEN l.at - 2 AND l.at + 7",
    "window": "FROM l FULL JOIN r ON l.key = r.key AND floor(l.at / 16) = floor(r.at / 16)",
    "enrich": "FROM l ASOF LEFT JOIN r ON l.key = r.key AND l.at >= r.at",
}
JOINS = {
    "interval": lambda: sw.IntervalJoin("j", on="key", within=(2, 7), flat=True),
    "window": lambda: sw.WindowJoin("j", on="key", size=sw.Tumbling(seconds=16), flat=True),
    "enrich": lambda: sw.Enrich("j", on="key", flat=True),
}


def tables(count, keys=100):
    """Times are exact in binary, and all differ."""
    dice = Random(5)
    sides = [events(dice, count, keys=keys) for _ in range(2)]
    times = [sorted(range(count), key=lambda n: n + dice.randrange(80)) for _ in sides]
    return [
        pa.Table.from_pylist([row | {"at": at / 4} for row, at in zip(rows, own, strict=True)])
        for rows, own in zip(sides, times, strict=True)
    ]


def ask(sql, left, right):
    with duckdb.connect() as database:
        database.register("l", left)
        database.register("r", right)
        return Counter(database.sql(sql).fetchall())


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("deterministic", [True, False])
def test_an_outer_join_equals_duckdb_and_stays_on_columns(kind, deterministic):
    left, right = tables(6000)
    aggregates = {"rows": sw.count(), "n": sw.sum("n"), "right": sw.sum("n_right")}
    graph = graph_of(JOINS[kind](), left, right, into=sw.Window("w", aggregates, sw.Tumbling("1d"), key="shop_right"))
    run = graph.run_to_end(deterministic=deterministic)
    sql = f"SELECT r.shop, count(*), coalesce(sum(l.n), 0), coalesce(sum(r.n), 0) {SQL[kind]} GROUP BY ALL"
    got = Counter((row["shop_right"], row["rows"], row["n"], row["right"]) for row in run["out"].items)
    assert got == ask(sql, left, right)
    assert run.status().node("w").columns_note == "It works on columns."
    assert run["w"]._rows_instead < 1000 or not deterministic


@pytest.mark.parametrize("kind", KINDS)
def test_the_table_of_an_outer_join_equals_duckdb(kind):
    left, right = tables(1500)
    table = graph_of(JOINS[kind](), left, right, into=sw.Collect("out")).run_to_end()["out"].to_pandas()
    table = pa.Table.from_pandas(table)
    assert table.column_names == [*left.column_names, "at_right", "n_right", "x_right", "shop_right"]
    sql = f"SELECT l.at, coalesce(l.key, r.key), l.n, l.x, l.shop, r.at, r.n, r.x, r.shop {SQL[kind]}"
    assert Counter(tuple(row.values()) for row in table.to_pylist()) == ask(sql, left, right)


ODD = {
    "another field": lambda row: row | {"more": 1},
    "no fields": lambda row: Decimal(row["n"]),
    "a list as key": lambda row: row | {"key": [1]},
    "no key": lambda row: {name: value for name, value in row.items() if name != "key"},
    "a text among numbers": lambda row: row | {"x": "none"},
    "a fraction among whole times": lambda row: row | {"at": row["at"] + 0.5},
}


@pytest.mark.filterwarnings("ignore::RuntimeWarning")
@pytest.mark.usefixtures("small_pieces")
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("odd", ODD)
def test_an_odd_item_beside_a_table_is_handled_as_on_rows(kind, odd):
    dice = Random(2)
    left, right = (events(dice, 1300, time=int) for _ in range(2))
    right[600] = ODD[odd](right[600])
    join = join_of(kind)
    sources = (
        sw.Replay("left", pa.Table.from_pylist(left), time="at", lag=21),
        sw.Replay("right", right, time=lambda row: row["at"] if isinstance(row, dict) else 180, lag=21),
    )
    paths = [source >> port for source, port in zip(sources, join.inputs.values(), strict=True)]
    graph = sw.Graph("g", *paths, *(port >> sw.Collect(name) for name, port in join.outputs.items()))
    assert outcome(graph.run_to_end()) == outcome(on_rows(graph.run_to_end))


@pytest.mark.parametrize("kind", KINDS)
def test_a_full_hold_refuses_the_same_items(kind):
    dice = Random(2)
    left, right = (pa.Table.from_pylist(events(dice, 900, step=0.001, disorder=0)) for _ in range(2))
    graph = graph_of(join_of(kind, hold=1000), left, right)
    run = graph.run_to_end()
    assert len(run["error"].items) == 800
    assert "does not fit into its hold=" in run.status().node("j").columns_note
    assert outcome(run) == outcome(on_rows(graph.run_to_end))


@pytest.mark.parametrize(
    ("join", "reason"),
    [
        (sw.IntervalJoin("j", on="key", within=(0, 1)), "without flat=True"),
        (
            sw.WindowJoin("j", on=lambda row: row["key"], size=sw.Tumbling(seconds=1), flat=True),
            "a function instead of",
        ),
        (sw.Enrich("j", on="key", as_of=False, flat=True), "as_of=False"),
        (sw.Enrich("j", on="key", expire_after="1h", flat=True), "expire_after="),
    ],
)
def test_a_join_that_needs_rows_says_why(join, reason):
    status = graph_of(join, *tables(10)).run_to_end().status()
    assert not status.node("j").on_columns
    assert reason in status.node("rows0").columns_note


@pytest.mark.parametrize("kind", KINDS)
def test_a_folder_of_short_files_has_the_same_late_items_as_on_rows(kind, tmp_path, monkeypatch):
    monkeypatch.setattr(in_splits, "_STEPS_IN_A_POLL_OF_COLUMNS", 1)  # so that many polls are empty
    left, right = tables(900)
    for start in range(0, len(right), 300):
        pq.write_table(right.slice(start, 300), tmp_path / f"{start:04}.parquet")

    def late_items(second):
        join = JOINS[kind]()
        sources = sw.Replay("a", left, time="at", lag=5), second
        paths = [source >> port for source, port in zip(sources, join.inputs.values(), strict=True)]
        graph = sw.Graph("g", *paths, join >> sw.Count("out"), join.late >> sw.Collect("late"))
        return graph.run_to_end()["late"].items

    folder = sw.connectors.Parquet("b", tmp_path, time="at", lag=5)
    assert late_items(folder) == on_rows(lambda: late_items(folder)) != []


def test_a_source_of_a_deterministic_run_sends_single_batches_and_then_long_stretches():
    def rows(side):
        return pa.table({"at": [0] * 35_000, "side": [side] * 35_000})

    merge = sw.Merge("merge")
    graph = sw.Graph("g", *(sw.Replay(name, rows(name), time="at") >> merge for name in "ab"), merge >> sw.Collect("c"))
    for run in graph.run_to_end(), on_rows(graph.run_to_end):
        lengths = [len([*group]) for _, group in groupby(row["side"] for row in run["c"].items)]
        assert lengths == [256] * 8 + [32_768 - 1024] * 2 + [35_000 - 32_768] * 2


def test_sources_keep_short_turns_if_their_items_also_meet_by_arrival():
    def source(side):
        return sw.Replay(side, pa.table({"at": [0] * 5000, "side": [side] * 5000}), time="at")

    a, b, merge, mixed = source("a"), source("b"), sw.Merge("merge"), sw.Collect("mixed")
    run = sw.Graph("g", a >> merge, b >> merge, merge >> sw.Count("out"), a >> mixed, b >> mixed).run_to_end()
    assert max(len([*group]) for _, group in groupby(row["side"] for row in run["mixed"].items)) == 256


def given_columns(drive, port, count):
    rows = [{"key": n % 7, "n": n} for n in range(count)]
    drive.node._take_columns_on(port, listed(rows), Times(np.zeros(count)))


@pytest.fixture
def drive():
    """A join that holds 1,000 rows as columns."""
    drive = Drive(sw.IntervalJoin("j", on="key", within=(0, 60), flat=True))
    drive.watermark_before = None
    given_columns(drive, "left", 1000)
    assert drive.node._held_columns is not None
    return drive


def test_a_join_keeps_its_columns_at_checkpoints_until_most_of_its_rows_are_old(drive):
    for count in (100, 1200, 3000):
        given_columns(drive, "left", count)
        list(drive.node.prepare_snapshot())
        assert drive.node._held_columns is not None
    given_columns(drive, "left", 2000)
    list(drive.node.prepare_snapshot())
    assert drive.node._held_columns is None
    assert len(drive.node.snapshot()["left"][0]) == drive.node.holds == 7300


def test_a_join_goes_back_to_rows_for_a_trickle_and_to_columns_for_a_flood(drive):
    for _ in range(10):
        drive.batch([{"key": 0, "fee": 1}], times=[1.0], port="right")
    assert drive.node._held_columns is not None
    for _ in range(10):
        drive.batch([{"key": 0, "fee": 1}], times=[1.0], port="right")
    assert drive.node._held_columns is None
    given_columns(drive, "left", 1000)
    assert drive.node._held_columns is None
    given_columns(drive, "left", 3000)
    assert drive.node._held_columns is not None
    assert len(drive.out["out"]) == 20 * (143 + 143 + 429)


@pytest.mark.parametrize(
    "values",
    [
        [True, None],
        [None, -(2**63)],
        [float("nan"), -0.0, None],
        ["é", None, ""],
        [date(2024, 1, 1), None],
        [None, datetime(2024, 1, 1, 2, 3, 4, 5)],
        [datetime(2024, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin")), None],
        [None, None],
    ],
    ids=repr,
)
def test_the_column_of_python_rows_has_their_values(values):
    def described(value):  # not its repr, because an older pyarrow takes its zones from pytz
        return type(value), str(value), str(getattr(value, "tzinfo", None))

    found = listed([{"v": each} for each in values]).array("v").to_pylist()
    assert [*map(described, found)] == [*map(described, values)]


@pytest.mark.parametrize(
    "values", [[1, 1.0], [2**63], [Decimal(1)], [BEGIN, datetime(2024, 1, 1)], [pd.Timestamp(1)]], ids=repr
)
def test_python_rows_have_no_column_that_would_change_a_value(values):
    with pytest.raises(NeedsRows):
        listed([{"v": each} for each in values]).array("v")


@pytest.mark.parametrize("kind", KINDS)
def test_the_size_of_the_state_is_that_of_its_rows_and_not_of_the_replayed_table(kind):
    n = np.arange(1_000_000)
    table = pa.table({"at": n / 100, "key": n % 500})

    async def main():
        run = graph_of(JOINS[kind](), table, table, lag=100, into=sw.Count("out")).start()
        await run.pause()
        await run.step(items=60_000)
        status = run.status().node("j")
        await run.stop()
        return status

    status = run_virtual(main())
    assert 30 < status.state_bytes / status.held < 400
