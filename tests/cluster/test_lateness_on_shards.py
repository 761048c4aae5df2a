"""The headline, the bars and the lags of `run.lateness()` agree with each other, and with plain Python."""

from __future__ import annotations

import asyncio
from itertools import accumulate
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV
from streamweave_lab.engine.core.runners.node import NodeRunner
from tests.cluster.forked import forked_workers
from tests.on_shards import warned_of_order

pytestmark = pytest.mark.filterwarnings("ignore:run 'g':RuntimeWarning")


def write(folder, numbers, start=300, last=()):
    """Write files whose rows are a little out of order, and some much. Return the times in each."""
    files = []
    for number in numbers:
        dice = Random(number)
        files.append(
            [n - (dice.choice([30, 70]) if n % 50 == 49 else dice.randrange(9)) for n in range(start, start + 300)]
        )
        files[-1] += last
        (folder / f"{number}.csv").write_text("at,k\n" + "".join(f"{at},{at % 7}\n" for at in files[-1]))
    return files


def kept_share(files, lag):
    """Return the share of rows whose window of ten seconds is still open by the watermark of their own file."""
    kept = [
        at // 10 * 10 + 10 > top - lag for times in files for at, top in zip(times, accumulate(times, max), strict=True)
    ]
    return sum(kept) / len(kept)


NODES = {
    "Tumbling": lambda: sw.Window("it", {"n": sw.count()}, sw.Tumbling("10s"), key="k"),
    "Sliding": lambda: sw.Window("it", {"n": sw.count()}, sw.Sliding("30s", every="10s"), key="k"),
    "Session": lambda: sw.Window("it", {"n": sw.count()}, sw.Session(gap=3), key="k"),
    "Merge": lambda: sw.Merge("it", every=10),
    "Rolling": lambda: sw.Rolling("it", {"n": sw.count()}, "10s", key="k"),
}


def job(folder, kind="Tumbling", lag=0, before=()):
    path = CSV("rows", folder, time="at", lag=lag)
    for node in (*before, NODES[kind](), sw.Count("out")):
        path >>= node
    return sw.Graph("g", path)


def check_bars(found):
    assert sum(row.items for row in found.rows) == found.late > 0
    shares = [found.now.share, *(each.share for each in found.choices)]
    assert shares == sorted(set(shares))


@pytest.mark.parametrize("options", [{}, {"shards": 3}])
def test_each_lag_of_the_table_keeps_what_plain_python_says(tmp_path, options):
    files = write(tmp_path, range(3))
    found = job(tmp_path).run_to_end(**options).lateness()
    check_bars(found)
    assert [each.share for each in found.choices] == [kept_share(files, each.lag) for each in found.choices]
    assert job(tmp_path, lag=found.lag).run_to_end(**options).lateness().now.share >= found.share == 1


def test_the_table_is_exact_if_a_window_takes_a_batch_of_columns_in_parts(tmp_path, monkeypatch):
    step = NodeRunner.step

    def step_as_on_a_busy_machine(runner):
        runner.take_at_most(3)
        return step(runner)

    monkeypatch.setattr(NodeRunner, "step", step_as_on_a_busy_machine)
    files = write(tmp_path, range(3))
    graph = job(tmp_path)

    async def lateness():
        run = graph.start()
        await run.done()
        return run.lateness()

    found = asyncio.run(lateness())
    assert [each.share for each in found.choices] == [kept_share(files, each.lag) for each in found.choices]


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("is_direct", [True, False])
@pytest.mark.parametrize("kind", NODES)
def test_the_bars_have_the_late_items_and_no_lag_keeps_less_than_it_promises(tmp_path, kind, is_direct):
    write(tmp_path, range(3))
    before = [] if is_direct else [sw.Sample("all", 1.0, key="at")]
    found = job(tmp_path, kind, before=before).run_to_end(shards=3).lateness()
    check_bars(found)
    for choice in (found.choices[0], found.choices[-1]):
        assert job(tmp_path, kind, choice.lag, before).run_to_end(shards=3).lateness().now.share >= choice.share


@pytest.mark.parametrize(("lag", "warned"), [(0, {"it"}), (80, set())])
def test_a_run_warns_if_shards_keep_items_that_one_loop_finds_late(tmp_path, lag, warned):
    write(tmp_path, range(3))
    alone, divided = job(tmp_path, lag=lag).run_to_end(), job(tmp_path, lag=lag).run_to_end(shards=3)
    assert (divided.lateness().late != alone.lateness().late) == bool(warned)
    assert warned_of_order(divided) == warned


@pytest.mark.parametrize("options", [{}, pytest.param({"workers": 1, "shards": 3}, marks=pytest.mark.systems)])
@forked_workers()
def test_after_a_resume_headline_and_bars_count_the_same_items(tmp_path, options):
    (folder := tmp_path / "rows").mkdir()
    store = sw.SqliteStore(tmp_path / "state.db")

    async def lateness(**more):
        run = job(folder).start(store=store, **options, **more)
        await run.done()
        return run.lateness()

    write(folder, range(3))
    first = asyncio.run(lateness())
    assert sum(row.items for row in first.rows) == first.late
    if first.late or not options:  # real workers may keep all these rows, by timing
        check_bars(first)
    # The last row is always late, because its window has closed in the first run.
    files = write(folder, range(3, 6), start=700, last=[400])
    found = asyncio.run(lateness(resume=True))
    check_bars(found)
    assert found.items == 903
    assert [each.share for each in found.choices] == [kept_share(files, each.lag) for each in found.choices]
