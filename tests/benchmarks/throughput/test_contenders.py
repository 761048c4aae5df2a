"""The benchmarks measure what is right, and nothing else."""

import tempfile

import pytest

from tests.benchmarks.columns import shop_jobs, table_jobs, tables
from tests.benchmarks.report import Result, table
from tests.benchmarks.state import keys
from tests.benchmarks.throughput import aggregates, flights, one
from tests.benchmarks.throughput.workloads import SIZES

pytestmark = pytest.mark.long

CONTENDERS = ("hand", "ours", "builtin", "peer_streamz", "peer_bytewax", "peer_reactivex", "peer_aiostream")


@pytest.fixture(scope="module", autouse=True)
def workloads_of_its_own(tmp_path_factory):
    """What is made for a benchmark once and for all is not left behind by a test."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tempfile, "tempdir", str(tmp_path_factory.mktemp("workloads")))
        yield


@pytest.mark.parametrize("name", CONTENDERS)
def test_what_a_contender_brings_out_is_right(name):
    if name.startswith("peer_"):
        pytest.importorskip(name.removeprefix("peer_"))
    for workload in SIZES:
        if (found := one.contender(name, workload)) is not None:
            one.check(name, workload, *found)


@pytest.mark.parametrize("name", aggregates.FOLDS)
def test_an_aggregate_says_what_the_loop_written_by_hand_says(name):
    items = aggregates.readings(20_000)[name]
    built_in, by_hand = sorted(aggregates.built_in(name, items)), sorted(aggregates.by_hand(name, items))
    assert [row[:2] for row in built_in] == [row[:2] for row in by_hand]
    near = 5 if name.startswith("quantiles") else 0  # a digest does not lay straight lines between its values
    for (*_, ours), (*_, theirs) in zip(built_in, by_hand, strict=True):
        assert ours == pytest.approx(theirs, abs=near)


def test_the_table_says_which_bars_are_met():
    results = [
        Result("Speed", "fast", 2.0, "×", bar=1.5, at_least=True),
        Result("Speed", "slow", 2.0, "ms", bar=1.5),
        Result("Size", "small", 12_345.0),
    ]
    lines = [" ".join(line.split()) for line in table(results).splitlines()]
    assert lines == ["", "Speed", "fast 2 × ≥ 1.5 met", "slow 2 ms ≤ 1.5 NOT MET", "", "Size", "small 12,345"]


@pytest.mark.parametrize("name", keys.NODES)
def test_a_node_with_keys_is_driven_through_all_its_items(name):
    drive = keys.driven(name, 20)
    assert not drive.failures
    assert not drive.late_items


def test_all_ways_to_do_the_job_on_tables_agree(tmp_path):
    paths = table_jobs.write_tables(tmp_path, 20_000)
    for ways in (tables.ways(*paths), tables.sparse_ways(*paths)):
        found = {name: way() for name, way in ways.items()}
        for name, rows in found.items():
            tables.check_same(name, rows, next(iter(found.values())))


def test_the_sliding_job_and_that_of_the_shop_agree_with_polars(tmp_path):
    readings, sales = table_jobs.write_tables(tmp_path, 3000), shop_jobs.write_tables(tmp_path, 3000)
    for name, way in tables.sliding_ways(*readings).items():
        tables.check_same(name, way(), table_jobs.sliding_with_polars(readings[1]))
    for name, way in tables.shop_ways(*sales).items():
        tables.check_same(name, way(), shop_jobs.with_polars(sales[1]))


def test_the_graph_of_the_quickstart_says_what_the_loop_written_by_hand_says():
    assert flights.graph() == flights.by_hand() == flights.OF_THE_YEAR
