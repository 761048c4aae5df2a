"""An edit is tried on the earlier run's state at any moment, also while a node sends results over several turns."""

import asyncio
import threading

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.resuming.replacing import replace_run
from streamweave_lab.engine.resuming.replacing.live_state import resume_from_memory, state_now
from streamweave_lab.engine.resuming.trials.restore_trial import check_restorable
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.testing.loop import run_virtual
from tests.engine.holders import HOLDERS, Buckets, number_of, rows

BY_EVENT_TIME = {name: HOLDERS[name] for name in ("tumbling", "lateness", "session", "counting", "merge")} | {
    "sliding": lambda: sw.Window("holder", sw.count(), sw.Sliding("15s", every="5s"), key="n"),
    "sliding panes": lambda: sw.Window("holder", lambda pane: pane.key, sw.Sliding("10s", every="5s"), key="n"),
    "empty panes": lambda: sw.Window("holder", sw.count(), sw.Tumbling("5s"), key="n", empty_for=5),
    "timers": lambda: Buckets("holder", key="n"),
    "window join": lambda: sw.WindowJoin("holder", "n", "n", sw.Tumbling("10s")),
    "enrich": lambda: sw.Enrich("holder", lambda row, _: row, key="n", table_key="n", every=10),
    "combine": lambda: sw.CombineLatest("holder", "a", "b", in_order=True, every=10),
}


async def slowly(item):
    return await asyncio.sleep(1, item)


def before_a_slow_step(node):
    sources = [sw.Replay(f"to_{name}", rows(44), time="at") >> port for name, port in node.inputs.items()]
    return sw.Graph(
        "g", *sources, (node >> sw.MapAsync("slow", slowly, concurrency=1)).capacity(1) >> sw.Collect("out")
    )


def counts(size):
    return sw.Window("holder", {"number": sw.max("n")}, sw.Tumbling(size), key="n")


@pytest.mark.parametrize("is_paused", [False, True])
@pytest.mark.parametrize("has_store", [False, True])
def test_an_unfit_edit_is_refused_while_a_window_is_sending(has_store, is_paused):
    store = sw.SqliteStore(":memory:") if has_store else None

    async def main():
        run = before_a_slow_step(counts("10s")).start(store=store)
        await asyncio.sleep(3)
        if is_paused:
            await run.pause()
        assert run.core.by_name["holder"].long_work
        with pytest.raises(StateError, match="cannot continue as Tumbling"):
            before_a_slow_step(counts("20s")).start(store=store, resume=True)
        assert run.status().state == ("paused" if is_paused else "running")
        if is_paused:
            await run.resume()
        await run.done()
        return run["out"].items

    assert [*map(number_of, run_virtual(main()))] == [*range(44)]


@pytest.mark.parametrize("kind", [*BY_EVENT_TIME, "delay", "batches", "debounce", "by the clock"])
def test_a_trial_between_any_two_results_accepts_the_same_graph_and_changes_no_result(kind):
    graph = before_a_slow_step((HOLDERS | BY_EVENT_TIME)[kind]())

    async def results(*, tries):
        run, trials = graph.start(), 0
        while tries and not run.lifecycle.over:  # not a wait: it makes a trial each second
            trials += bool(run.core.by_name["holder"].long_work)
            check_restorable(graph, resume_from_memory(state_now(run), graph, None, allow_changed=False).kept)
            await asyncio.sleep(1)
        assert trials or not tries
        await run.done()
        return run["out"].items

    assert run_virtual(results(tries=True)) == run_virtual(results(tries=False))


def test_an_unfit_edit_is_refused_if_the_thread_of_the_earlier_run_answers_late(tmp_path, monkeypatch):
    monkeypatch.setattr(replace_run, "PATIENCE_SECONDS", 0)
    is_blocked, may_go_on = threading.Event(), threading.Event()

    def blocking(row):
        is_blocked.set()
        may_go_on.wait(60)
        return row

    def start(size):
        source = sw.Replay("rows", rows(10), time="at", every=1000)
        graph = sw.Graph("late_answer", source >> sw.Map("block", blocking) >> counts(size) >> sw.Count("out"))
        return graph.start(store=tmp_path / "state.db", resume=True, host="thread")

    async def main():
        run = start("10s")
        try:
            assert await asyncio.to_thread(is_blocked.wait, 60)
            edited = start("20s")
            may_go_on.set()
            with pytest.raises(RunFailedError, match="cannot continue as Tumbling"):
                await edited.done()
            assert run.status().state == "running"
        finally:
            may_go_on.set()
            await run.stop()

    asyncio.run(main())
