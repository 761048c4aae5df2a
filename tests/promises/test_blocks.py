"""Today's code continues with the rows that an earlier version has left between its shards."""

import asyncio
from collections import Counter
from contextlib import closing
from operator import itemgetter

import pytest

import streamweave_lab as sw
from tests.promises.stored import unpack, versions_with
from tests.promises.write_blocks import ROWS, graph, in_this_process, leave


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with closing(sw.SqliteStore("state.db")) as opened:
        yield opened


def resumed(changed, store, shards=None):
    async def main():
        place = {"cluster": "tcp://localhost:1", "shards": shards} if shards else {}
        run = changed.start(store=store, resume=True, **place)
        await run.done()
        return run

    with in_this_process():
        return asyncio.run(main())


def check(run):
    sums = Counter()
    for row in ROWS[:150] + ROWS[151:]:
        sums[row["key"], row["id"] // 100 * 100] += row["value"] or 0
    assert sorted(((each.key, each.start), each.value) for each in run["out"].items) == sorted(sums.items())
    assert run["late"].items == [ROWS[150]]
    assert sorted(run["all"].items, key=itemgetter("id")) == ROWS
    assert sorted(run["texts"].items) == sorted(f"row {n}" for n in range(len(ROWS)))


@pytest.mark.parametrize("shards", [2, 3, None])
@pytest.mark.parametrize("version", versions_with("blocks.tar.xz"))
def test_the_rows_arrive_on_the_same_shards_on_others_and_on_one_loop(version, shards, store):
    unpack(version, "blocks")
    check(resumed(graph(), store, shards))


def test_waiting_rows_pass_a_new_filter_that_needs_no_other_fields(store):
    asyncio.run(leave(store))
    run = resumed(graph(sw.Filter("some", sw.col("key") == "b")), store, 2)
    assert [each.key for each in run["out"].items] == ["b", "b"]


@pytest.mark.parametrize("shards", [2, None])
def test_waiting_rows_go_around_a_new_node_that_needs_other_fields_and_whole_ones_pass_it(shards, store):
    asyncio.run(leave(store))
    with pytest.warns(RuntimeWarning, match=r"only the fields \['key', 'value'\], so they go straight to sums"):
        run = resumed(graph(sw.Filter("known", lambda row: row["id"] >= 0)), store, shards)
    check(run)


def test_a_resume_is_refused_if_no_node_can_take_the_waiting_rows(store):
    asyncio.run(leave(store))
    with pytest.raises(sw.errors.StateError, match=r"only the fields .* now needs more; first resume without"):
        resumed(graph(summed="id"), store)


def test_a_new_sink_for_errors_is_told_of_the_waiting_rows(store):
    asyncio.run(leave(store))
    old = graph()
    with pytest.warns(RuntimeWarning, match="its failure lacks the others"):
        check(resumed(old.extended(old["sums"].error >> sw.Collect("refused")), store))
