"""Shards read long files in large blocks and commit rarely, with the same results."""

import asyncio
import os
import signal
from contextlib import closing
from random import Random
from types import SimpleNamespace

import duckdb
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.coordinator.flow_limits import has_backlog
from streamweave_lab.cluster.exchange import Outgoing, ShardRoute
from streamweave_lab.cluster.exchange.flow import Credit
from streamweave_lab.cluster.exchange.flow_control import FlowControl
from streamweave_lab.cluster.messages import pack, unpack
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.shard.temporary_store import temporary_store
from streamweave_lab.connectors import CSV
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.formats.csv.blocks import CSVBlocks
from streamweave_lab.status.document import ProgressStatus
from tests.cluster.forked import forked_workers
from tests.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore:.*(late|time order)")


def write_sales(folder, files, rows, *, odd_line=None, late_share=0.0):
    dice = Random(1)
    for file in range(files):
        lines = [
            f"{10_000 + n - 5000 * (dice.random() < late_share)},shop{dice.randrange(40)},{n % 97}\n"
            for n in range(file, rows, files)
        ]
        if odd_line is not None:
            lines.insert(odd_line, "\n")
        (folder / f"{file}.csv").write_text("at,shop,amount\n" + "".join(lines))


def sums_of(path):
    sums = sw.Window("sums", {"total": sw.sum("amount")}, sw.Tumbling(seconds=1000), key="shop")
    return sw.Graph("g", CSV("sales", path, time="at") >> sums >> sw.Collect("out")), sums


def totals(run):
    return sorted((row["shop"], row["total"]) for row in run["out"].items)


def totals_by_duckdb(folder):
    query = 'SELECT shop, sum(amount) FROM read_csv(?) GROUP BY shop, "at" // 1000'
    return sorted(duckdb.execute(query, [str(folder / "*.csv")]).fetchall())


@pytest.fixture
def blocks(monkeypatch):
    """The size of each block that is tried as columns, in usual blocks. These are small here."""
    sizes, read = [], CSVBlocks.read
    monkeypatch.setattr(text_file, "CHUNK_BYTES", 2048)
    monkeypatch.setattr(
        CSVBlocks, "read", lambda self, data, line: sizes.append(round(len(data) / 6144)) or read(self, data, line)
    )
    return sizes


@pytest.mark.parametrize(("shards", "files", "largest"), [(None, 1, 1), (2, 1, 4), (1, 2, 4), (1, 4, 2), (1, 9, 1)])
def test_blocks_are_larger_only_on_shards_and_for_few_files(tmp_path, blocks, shards, files, largest):
    write_sales(tmp_path, files, 9000 * files)
    assert totals(sums_of(tmp_path / "*.csv")[0].run_to_end(shards=shards)) == totals_by_duckdb(tmp_path)
    assert max(blocks) == largest


def test_blocks_begin_small_again_after_an_odd_line(tmp_path, blocks):
    write_sales(tmp_path, 1, 20_000, odd_line=10_000)
    assert totals(sums_of(tmp_path / "0.csv")[0].run_to_end(shards=2)) == totals_by_duckdb(tmp_path)
    assert "".join(map(str, blocks)).count("234") == 2  # they grow at the start, and after that line


def test_the_same_rows_are_late_as_on_one_loop(tmp_path, blocks):
    def outcome(shards):
        graph, sums = sums_of(tmp_path / "0.csv")
        whole = sw.Graph("g", graph["sales"] >> sums >> graph["out"], sums.late >> sw.Collect("late"))
        run = whole.run_to_end(shards=shards)
        return totals(run), sorted(map(repr, run["late"].items))

    write_sales(tmp_path, 1, 20_000, late_share=0.002)
    assert outcome(3) == (on_one_loop := outcome(None))
    assert len(on_one_loop[1]) > 20
    assert max(blocks) == 4


@pytest.mark.systems
@forked_workers()
def test_a_worker_that_is_killed_in_long_files_loses_and_doubles_no_row_without_a_store(tmp_path):
    async def main():
        run = sums_of(tmp_path / "*.csv")[0].start(workers=2)
        await until(lambda: run.status().node("sums").items_in["in"] > 0)
        os.kill(int(run.status().shards[0].worker.rpartition(":")[2]), signal.SIGKILL)
        await run.done()
        assert max(shard.epoch for shard in run.status().shards) > 1
        return totals(run)

    write_sales(tmp_path, 8, 800_000)
    assert asyncio.run(main()) == totals_by_duckdb(tmp_path)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, True),
        ({"total": 599_999}, False),
        ({"total": None}, False),
        ({"state": "draining"}, False),
        ({"items": [10**6, 1000]}, False),
        ({"items": []}, False),
        ({"source": sw.Replay("n", range(9), every=1)}, False),
    ],
)
def test_sources_have_a_backlog_only_if_much_is_left_and_nothing_else_sets_the_pace(change, expected):
    case = {"state": "running", "total": 600_000, "items": [10**6], "source": CSV("n", __file__)} | change
    status = SimpleNamespace(state=case["state"], progress=ProgressStatus(done=100_000, total=case["total"]))
    plan = plan_spread(sw.Graph("g", case["source"] >> sw.Count("end")), 2)
    assert has_backlog(plan, status, dict(enumerate(map(Credit, case["items"])))) is expected


def test_only_a_temporary_store_does_not_wait_for_the_disk_also_in_a_worker(tmp_path):
    def waits(store):
        with closing(unpack(pack(store))) as sent, sent.reading() as db:
            return db.execute("PRAGMA synchronous").fetchone() != (0,)

    assert not waits(temporary_store())
    assert waits(sw.SqliteStore(tmp_path / "state.db"))


@pytest.mark.parametrize(
    ("has_columns", "item_bytes", "most"), [(False, 10, 400_000), (True, 10, 1_000_000), (True, 100, 400_000)]
)
def test_more_items_may_be_unread_only_in_narrow_columns(has_columns, item_bytes, most):
    outgoing = Outgoing()
    outgoing.allowances["edge"], outgoing.item_bytes["edge"] = 1_500_000, item_bytes
    flow = FlowControl("edge", outgoing, ShardRoute(0, 1, None, has_columns=has_columns), 1, lambda: 0.0)
    for items, is_full in ((most - 1, False), (1, True)):
        flow.add(items)
        flow.update()
        assert flow.is_full is is_full
