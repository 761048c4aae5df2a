"""Rows of tables travel as columns of the needed fields, and those that are on time overtake watermarks."""

import asyncio
import os
import signal
from collections import Counter
from contextlib import closing
from datetime import UTC, date, datetime, timedelta, timezone
from http import HTTPMethod
from math import inf, nan
from operator import itemgetter
from random import Random
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pytest
from pyarrow import parquet

import streamweave_lab as sw
from streamweave_lab.cluster.exchange.blocks import decode_entries, encode_entries
from streamweave_lab.cluster.plan.columns_between import fields_sent
from streamweave_lab.connectors import CSV, Parquet
from streamweave_lab.graph.batch import Batch
from streamweave_lab.state.codec import codec
from tests.cluster.forked import forked_workers
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.promises.write_blocks import in_this_process
from tests.stored_blocks import blocks_through_bytes
from tests.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore:.*(late|time order|refused)")
MINUTE = sw.Tumbling("1min")
BY_ID = itemgetter("id")


@pytest.fixture
def blocks():
    with blocks_through_bytes() as published:
        yield published


def seeds(short, long):
    return [*range(short), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(short, long))]


def readings(count, dice=None, keys="abcde"):
    """Return a row for each second. With `dice`, some are delayed."""
    delays = [dice.choice([0] * 9 + [3, 30, 200]) if dice else 0 for _ in range(count)]
    pick = (dice or Random(0)).choice
    return [
        {"id": n, "at": 1000 + n - delay, "key": pick(keys), "value": n % 7 or None, "note": f"note {n}"}
        for n, delay in enumerate(delays)
    ]


def table(rows, name="rows", **options):
    return sw.Replay(name, pa.Table.from_pylist(rows), time="at", **options)


def sums(how=None, size=MINUTE, **options):
    return sw.Window("sums", how or sw.sum("value"), size, **{"key": "key", **options})


def with_late(source, node):
    return sw.Graph("g", source >> node >> sw.Collect("out"), node.late >> sw.Collect("late"))


def batches_in(blocks):
    return [entry for block in blocks for entry in block.entries if isinstance(entry, Batch)]


def check_by_hand(run, rows):
    newest, totals, late = -inf, Counter(), []
    for row in rows:
        start = row["at"] // 60 * 60
        if start + 60 <= newest:
            late.append(row)
        else:
            totals[row["key"], start] += row["value"] or 0
        newest = max(newest, row["at"])
    assert sorted(((each.key, each.start), each.value) for each in run["out"].items) == sorted(totals.items())
    assert sorted(run["late"].items, key=BY_ID) == late


def test_a_row_takes_a_few_bytes_and_window_ends_cut_no_batches(blocks):
    rows = readings(20_000)
    run = with_late(table(rows), sums()).run_to_end(shards=4)
    check_by_hand(run, rows)
    assert run.status().node("sums").on_columns
    assert sum(len(block.data) for block in blocks) < 6 * len(rows)
    assert len(batches_in(blocks)) <= 8


@pytest.mark.parametrize("seed", seeds(4, 40))
def test_late_rows_are_whole_and_sums_are_exact_through_crashes_and_moves(seed, blocks):
    dice = Random(seed)
    rows, window = readings(1500, dice), sums()
    graph = sw.Graph(
        "g", (table(rows) >> window).capacity(100), window >> sw.Collect("out"), window.late >> sw.Collect("late")
    )
    stages = [
        Stage(
            dice.choice([2, 3]), dice.uniform(0.15, 0.3), dice.choice(["suspend", "crash"]), {0.13: dice.randrange(3)}
        )
        for _ in range(2)
    ]
    check_by_hand(Journey().go(graph, *stages, Stage(dice.choice([2, 3, None]))), rows)
    assert {type(batch.items).__name__ for batch in batches_in(blocks)} == {"list", "Columns"}


@pytest.mark.parametrize("seed", seeds(8, 400))
def test_any_window_gives_each_key_the_results_and_late_rows_of_one_loop(seed, blocks):
    dice = Random(seed)
    keys = dice.choice(["aaaaaaabbc", range(40), ["a", "", None], [1.5, nan, None], [date(2024, 1, 1), None], [True]])
    rows, lag = readings(600, dice, keys), dice.choice([0, 10])
    source = dice.choice([table(rows, lag=lag), sw.Replay("rows", rows, time="at", lag=lag)])
    folds = [sw.sum("value"), sw.last("value"), sw.max("note"), sw.count_distinct("value"), sw.max_by("value")]
    window = sums(
        {"n": sw.count(), "x": dice.choice(folds)},
        dice.choice(
            [MINUTE, sw.Tumbling(seconds=7), sw.Sliding(seconds=60, every=20), sw.Sliding(seconds=50, every=20)]
        ),
        allowed_lateness=dice.choice([0, 0, 25, 200]),
        final=dice.random() < 0.3,
        empty_for=dice.choice([None, 30]),
    )
    again = sw.Window("again", {"n": sw.count()}, sw.Tumbling(seconds=45), key="key")
    graph = sw.Graph(
        "g",
        source >> window >> sw.Collect("out"),
        window.late >> sw.Collect("late"),
        *([window.late >> again >> sw.Collect("second")] if dice.random() < 0.3 else []),
    )

    def results(run):
        others = [sorted(map(repr, run[name].items)) for name in ("late", "second") if name in graph.nodes]
        by_key = sorted(run["out"].items, key=lambda row: repr(row["key"]))
        # A sum of no values has the type of the sums before it, which differ between shards.
        return repr(by_key).replace("'x': 0.0", "'x': 0"), others, run["sums"].partly_late

    assert results(graph.run_to_end(shards=3)) == results(graph.run_to_end())


def test_a_reduce_gets_only_its_fields_too(blocks):
    rows = readings(300)
    totals = sw.Reduce("totals", {"total": sw.sum("value")}, key="key")
    run = sw.Graph("g", table(rows) >> totals >> sw.Collect("out")).run_to_end(shards=3)
    expected = {key: sum(row["value"] or 0 for row in rows if row["key"] == key) for key in "abcde"}
    assert {row["key"]: row["total"] for row in run["out"].items} == expected
    assert {tuple(batch.items[0]) for batch in batches_in(blocks)} == {("key", "value")}


def test_files_with_other_types_and_labels_add_up(tmp_path, blocks):
    rows = readings(3000)
    for row in rows[600:1200]:
        row["value"] = 0.5
    for row in rows[1200:1800]:
        row["value"], row["key"] = None, row["key"].upper()
    for start in range(0, len(rows), 600):
        parquet.write_table(pa.Table.from_pylist(rows[start : start + 600]), tmp_path / f"{start}.parquet")
    check_by_hand(with_late(Parquet("rows", tmp_path, time="at"), sums()).run_to_end(shards=2), rows)


def test_rows_of_a_new_file_that_are_late_after_a_resume_are_whole(tmp_path):
    rows, journey = readings(1200), Journey()
    graph = with_late(Parquet("rows", tmp_path, time="at"), sums())
    parquet.write_table(pa.Table.from_pylist(rows[700:]), tmp_path / "first.parquet")
    journey.go(graph, Stage(8))
    parquet.write_table(pa.Table.from_pylist(rows[:600]), tmp_path / "older.parquet")
    assert sorted(journey.go(graph, Stage(8))["late"].items, key=BY_ID) == rows[:600]


@pytest.mark.parametrize("how", [sw.sum(1 / sw.col("id")), sw.sum(sw.setting("x", 1.0) / sw.col("id")), sw.sum("note")])
def test_a_refused_row_is_whole_in_the_failure_and_on_the_port_error(how):
    rows, window = readings(400, keys="a"), sums(how)
    job = table(rows) >> window >> sw.Count("out")
    with pytest.raises(sw.errors.RunFailedError, match="'id': 0, 'at': 1000"):
        sw.Graph("g", job).run_to_end(shards=2)
    run = sw.Graph("g", job, window.error >> sw.Collect("refused")).run_to_end(shards=2)
    assert run["refused"].items[0].item == rows[0]


@pytest.mark.parametrize("zone", [None, UTC, ZoneInfo("Europe/Berlin"), timezone(timedelta(hours=2))], ids=str)
@pytest.mark.parametrize("kind", [Parquet, CSV])
def test_times_among_the_fields_keep_their_zones(kind, zone, tmp_path, blocks):
    first = 1_711_000_000.5  # ten days before summer time
    rows = [{"at": n, "key": n % 60 // 30, "seen": datetime.fromtimestamp(first + n * 900, zone)} for n in range(1800)]
    (path := tmp_path / "rows").write_text(
        "at,key,seen\n" + "".join(f"{row['at']},{row['key']},{row['seen'].isoformat()}\n" for row in rows)
    )
    if kind is Parquet:
        parquet.write_table(pa.Table.from_pylist([rows[0] | {"seen": None}, *rows[1:]]), path)
    run = with_late(kind("rows", path, time="at"), sums(sw.max("seen"))).run_to_end(shards=2)
    assert {each.value.isoformat() for each in run["out"].items} == {row["seen"].isoformat() for row in rows[29::30]}
    assert any(type(batch.items) is not list for batch in batches_in(blocks)) == (kind is Parquet or zone is None)


@pytest.mark.parametrize(
    ("source", "node", "expected"),
    [
        (table(readings(1)), sums(), {"key", "value"}),
        (table(readings(1)), sums(key=lambda row: row["key"]), "sums may read any field"),
        (table(readings(1)), sums(sw.max_by("value")), "sums keeps or sends whole items"),
        (
            table(readings(1)),
            sums(size=sw.Session(gap=5)),
            "sums or a later node needs the watermarks between its items",
        ),
        (sw.Replay("rows", readings(1), time="at"), sums(), "rows sends rows"),
    ],
)
def test_the_plan_knows_what_travels(source, node, expected):
    plan = with_late(source, node).plan(workers=2)
    assert fields_sent(plan, plan.exchanged[0]) == expected


class InOrder(sw.KeyedStep):
    in_order = True

    def on_item(self, item):
        self.emit(self.out, item)


@pytest.mark.parametrize("files", [1, 4])
def test_in_order_cuts_no_batch_at_each_second(files, tmp_path, blocks):
    for file in range(files):
        (tmp_path / f"{file}.csv").write_text("at,key\n" + "".join(f"{n},{n % 5}\n" for n in range(file, 4000, files)))
    source = CSV("rows", tmp_path if files > 1 else tmp_path / "0.csv", types="guess", time="at")
    run = with_late(source, InOrder("sorted", key="key")).run_to_end(shards=3)
    for key in range(5):
        assert [row["at"] for row in run["out"].items if row["key"] == key] == list(range(key, 4000, 5))
    assert len(batches_in(blocks)) < 100


def test_a_tap_on_the_input_of_a_window_shows_whole_rows(tmp_path):
    async def main():
        run = graph.start(cluster="tcp://localhost:1", shards=2, store=store)
        await run.started()
        tapped = await run.tap("sums.in", 1)
        await run.stop()
        assert "'note'" in tapped["sums.in"].items[0]

    window = sums()
    graph = sw.Graph("g", (table(readings(20_000)) >> window).capacity(8), window >> sw.Count("out"))
    with in_this_process(), closing(sw.SqliteStore(tmp_path / "state.db")) as store:
        asyncio.run(main())


_MOMENT = datetime(2024, 10, 27, 2, 30, 0, 7)
_ZONES = [None, UTC, ZoneInfo("UTC"), ZoneInfo("Europe/Berlin"), timezone(timedelta(hours=2))]


@pytest.mark.parametrize(
    "cell",
    [
        *(_MOMENT.replace(tzinfo=zone, fold=fold) for zone in _ZONES for fold in (0, 1)),
        *(moment.replace(tzinfo=zone) for moment in (datetime.min, datetime.max) for zone in (None, UTC)),
        *(date.min, ("date", b""), [1], {"a": (1,)}, 2**70, "\ud800", nan),
    ],
    ids=ascii,
)
def test_whole_rows_come_back_from_a_block_as_they_were(cell):
    rows = [{"all": cell, "some": cell if n % 2 else None, "mixed": cell if n else _MOMENT} for n in range(20)]
    for items in (rows, [*rows, dict(reversed(rows[0].items()))], [{1: cell}, {True: cell}] * 9, [{}] * 9):
        assert ascii(decode_entries(encode_entries([Batch(items)]))) == ascii((Batch(items),))


@pytest.mark.parametrize("odd", ["", "a\0b", "\ud800", "\N{SNOWMAN}", HTTPMethod.GET, 7], ids=ascii)
def test_texts_arrive_as_they_were_beside_any_odd_one(odd, blocks):
    items = [*map(str, range(600)), odd]
    once = sw.Deduplicate("once", ascii, inf)
    run = sw.Graph("g", sw.Replay("texts", items) >> once >> sw.Collect("out")).run_to_end(shards=3)
    assert sorted(map(ascii, run["out"].items)) == sorted(map(ascii, items))


def test_a_release_that_knows_no_columns_refuses_them_and_reads_other_blocks(blocks, monkeypatch):
    with_late(table(readings(10)), sums()).run_to_end(shards=2)
    monkeypatch.setattr(codec, "FORMAT", 2)
    with pytest.raises(sw.errors.StateError, match="has format 3"):
        decode_entries(next(block.data for block in blocks if block.items))
    assert decode_entries(encode_entries([Batch([7] * 20)]))[0].items == [7] * 20


@pytest.mark.systems
@forked_workers()
def test_workers_that_are_killed_lose_and_double_no_columns(tmp_path, postgres):
    async def main():
        run = graph.start(workers=2, shards=4, store=store)
        for kill in (1, 2):
            await until(lambda kill=kill: run.status().node("sums").items_in["in"] >= kill * len(n) // 4)
            os.kill(int(run.status().shards[kill].worker.rpartition(":")[2]), signal.SIGKILL)
        await run.done()
        assert max(shard.epoch for shard in run.status().shards) > 1
        return run["out"].items

    n = np.arange(400_000)
    frame = pa.table({"at": n / 100, "key": n % 11, "value": n % 1000})
    for file in range(4):
        parquet.write_table(frame.take(n[file::4]), tmp_path / f"{file}.parquet")
    window = sums()
    graph = sw.Graph(
        "g", (Parquet("rows", tmp_path, time="at") >> window).capacity(50_000), window >> sw.Collect("out")
    )
    with closing(sw.PostgresStore(postgres)) as store:
        got = asyncio.run(asyncio.wait_for(main(), 180))
    expected = frame.to_pandas().groupby(["key", n // 6000 * 60])["value"].sum()
    assert sorted(((each.key, each.start), each.value) for each in got) == list(expected.items())
