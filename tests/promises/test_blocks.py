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
    async def main():
        place = {"cluster": "tcp://localhost:1", "shards": shards} if shards else {}
        run = graph().start(store=store, resume=True, **place)
        await run.done()
        check(run)

    unpack(version, "blocks")
    with in_this_process():
        asyncio.run(main())


def test_a_new_node_that_may_need_other_fields_than_the_waiting_rows_have_needs_permission(store):
    asyncio.run(leave(store))
    changed = graph(sw.Filter("known", lambda row: row["key"]))
    with pytest.raises(sw.errors.StateError, match=r"only the fields \['key', 'value'\], but known may.*suspend"):
        changed.run_to_end(store=store, resume=True)
    with pytest.warns(RuntimeWarning, match="only the fields"):
        check(changed.run_to_end(store=store, resume=True, allow_changed=True))
