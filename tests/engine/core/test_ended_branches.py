"""Barriers pass behind a source that has ended, and a branch that has ended stays ended until it gets new items."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.engine.holders import HOLDERS, fails_once, number_of, rows
from tests.ledger import Ledger, To, numbered, numbers_in

each_waiting = pytest.mark.parametrize("kind", ["delay", "retry", "awaited retry"])


class Total(sw.Step):
    def opened(self):
        self.total = 0

    def on_item(self, amount):
        self.total += amount

    def finished(self):
        self.emit(self.out, self.total)

    def snapshot(self):
        return self.total

    def restore(self, state):
        self.total = state


def waiting(node, sources=1):
    paths = [sw.Replay(f"rows{n}", rows(10)[n::sources], time="at") >> node for n in range(sources)]
    return sw.Graph("g", *paths, node >> sw.Map("number", number_of) >> Total("total") >> sw.Collect("out"))


@each_waiting
@pytest.mark.parametrize("sources", [1, 2])
@pytest.mark.parametrize("how", ["checkpoint", "suspend", "hand over"])
def test_items_that_wait_behind_an_ended_source_are_saved_at_once(kind, sources, how):
    graph = waiting(HOLDERS[kind](), sources)
    store = None if how == "hand over" else sw.SqliteStore(":memory:")

    async def main():
        run = graph.start(store=store)
        for _ in range(2):
            await asyncio.sleep(0.5)
            if store is not None:
                assert (await run.checkpoint()).committed
                assert (await getattr(run, how)()).committed
                await run.stop()
            run = graph.start(store=store, resume=True)
            await run.started()
            assert (run["holder"].holds, run["out"].items) == (10, [])
        assert (await run.done()).losses == ()
        return run["out"].items

    assert run_virtual(main()) == [45]


@pytest.mark.parametrize("how", ["checkpoint", "suspend"])
@pytest.mark.parametrize("seconds", [103.5, 104.5, 106.5])
def test_a_barrier_behind_an_ended_source_waits_for_the_attempts_under_way(how, seconds):
    call, store = fails_once(), sw.SqliteStore(":memory:")

    async def slow(row):
        return await asyncio.sleep(1, call(row))

    graph = waiting(sw.Retry("holder", slow, delay=103, concurrency=2))

    async def main():
        run = graph.start(store=store, checkpoint_every=None)
        await asyncio.sleep(seconds)
        report = await getattr(run, how)()
        assert report.committed
        assert report.seconds <= 3
        await run.stop()

    run_virtual(main())
    assert graph.run_to_end(store=store, resume=True)["out"].items == [45]


@each_waiting
def test_a_setting_reaches_the_nodes_behind_waiting_items_of_an_ended_source(kind):
    large = sw.Filter("large", sw.col("n") >= sw.setting("least", 0))

    async def main():
        run = sw.Graph("g", sw.Replay("rows", rows(10)) >> HOLDERS[kind]() >> large >> sw.Collect("out")).start()
        await asyncio.sleep(1)
        await run.configure(least=8)
        await run.done()
        return sorted(map(number_of, run["out"].items))

    assert run_virtual(main()) == [8, 9]


@each_waiting
def test_a_checkpoint_does_not_cut_a_drain_short(kind):
    async def main():
        run = waiting(HOLDERS[kind]()).start(store=sw.SqliteStore(":memory:"))
        await asyncio.sleep(1)
        _, drained = await asyncio.gather(run.checkpoint(), run.drain())
        return drained.complete, run["out"].items

    assert run_virtual(main()) == (True, [45])


@each_waiting
def test_shards_save_the_items_that_wait_behind_an_ended_source(kind):
    graph, journey = waiting(HOLDERS[kind]()), Journey()
    assert journey.go(graph, Stage(2, 1.0, crashes={0.5: 0}))["out"].items == []
    assert journey.go(graph, Stage(3))["out"].items == [45]


def test_steps_go_on_when_the_sink_of_an_ended_branch_needs_a_commit(tmp_path):
    short = sw.Replay("short", numbered(2)) >> To("out", Ledger, tmp_path / "rows.db")
    graph = sw.Graph("g", short, sw.Replay("long", range(99), every=1) >> sw.Count("count"))

    async def main():
        run = graph.start(store=tmp_path / "state.db")
        await run.pause()
        steps = [await run.step(items=1) for _ in range(8)]
        await run.stop()
        return {(step.items, step.ended_by) for step in steps}

    assert run_virtual(main()) == {(1, None)}
    assert numbers_in(tmp_path / "rows.db") == [0, 1]


def books(amounts):
    history = sw.Replay("history", range(amounts)) >> Total("total") >> sw.Collect("out")
    return sw.Graph("g", history, sw.Replay("live", range(100), every=1) >> sw.Count("count"))


@pytest.mark.parametrize("verbs", ["suspend", "drain", "done", "checkpoint stop", ""])
def test_an_ended_branch_finishes_again_only_after_new_items(verbs):
    store = sw.SqliteStore(":memory:") if verbs else None

    async def main():
        for amounts in (4, 4, 4, 5, 5):
            run = books(amounts).start(store=store, resume=True)
            await asyncio.sleep(2)
            for verb in verbs.split():
                await getattr(run, verb)()
        await run.stop()
        return run["out"].items

    assert run_virtual(main()) == [6, 10]


@pytest.mark.parametrize("shards", [(2, 2, 2), (None, 2, 3), (3, 2, None)])
def test_an_ended_branch_stays_ended_on_other_shards(shards):
    journey = Journey()
    assert journey.go(books(4), *(Stage(count, 2.0) for count in shards))["out"].items == [6]
    assert journey.go(books(5), Stage(shards[-1], 2.0))["out"].items == [6, 10]
