"""Each value of `resume=` means the same on one loop, on workers and to `validate`."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.ops.preflight import validate
from tests.cluster.forked import forked_workers


def counting(n=3):
    return sw.Graph("odd", sw.Replay("n", range(n)) >> sw.Count("count"))


@pytest.fixture
def store(tmp_path):
    store = sw.SqliteStore(tmp_path / "state.db")
    counting(10).run_to_end(store=store)
    return store


@pytest.mark.parametrize(
    ("resume", "workers"), [(0, None), (None, None), pytest.param(0, 1, marks=pytest.mark.systems)]
)
@forked_workers()
def test_zero_and_none_begin_anew(store, resume, workers):
    async def main():
        run = counting().start(store=store, resume=resume, workers=workers)
        await run.done()
        return run["count"].count

    assert validate(counting(), store=store, resume=resume).ok
    assert asyncio.run(main()) == 3


@pytest.mark.parametrize("resume", [0, None])
@pytest.mark.parametrize("shards", [None, 2])
def test_zero_and_none_need_no_store(resume, shards):
    assert counting().run_to_end(resume=resume, shards=shards)["count"].count == 3


@pytest.mark.parametrize("resume", [-1, 2**63, 0.0, 1.0, "", "1", "a b", b"", [], 99, "unknown"], ids=repr)
def test_any_other_odd_value_is_refused_in_the_same_words(store, resume):
    async def start(workers):
        await counting().start(store=store, resume=resume, workers=workers).done()

    with pytest.raises(StateError) as expected:
        counting().run_to_end(store=store, resume=resume)
    for workers in (None, 1):
        with pytest.raises(StateError) as refused:
            asyncio.run(start(workers))
        assert str(refused.value) == str(expected.value)
    with pytest.raises((StateError, ValueError)):
        counting().run_to_end(shards=2, resume=resume)
    assert not validate(counting(), store=store, resume=resume).ok
