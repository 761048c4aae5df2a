"""Checkpoints come regularly and when a node asks, as far as the state of the run allows."""

import asyncio
import gc
import time
import weakref

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.checkpoints import commit_calls
from streamweave_lab.errors import IllegalMoveError, StateError
from tests.engine.checkpoints.diary import (
    Feed,
    Log,
    Memory,
    Table,
    broken,
    diary,
    events,
    graph_of,
    in_real_time,
    in_virtual_time,
    start,
    start_with,
    taking,
)
from tests.engine.ticking import ticks
from tests.messages import wording
from tests.waiting import until


def times(run):
    """Return when the checkpoints after the first were saved."""
    return [each.at for each in reversed(run.checkpoints.history)][1:]


def slow(seconds):
    async def work(_):
        await asyncio.sleep(seconds)

    return sw.ForEach("slow", work)


@in_virtual_time
async def test_a_request_is_granted_at_once_and_the_interval_begins_again():
    run = start(Feed(), store=Memory(), checkpoint_every=10)
    for seconds in (3.5, 12):
        await asyncio.sleep(seconds)
        run["feed"].ask_for_checkpoint()
    await asyncio.sleep(12)
    assert times(run) == [3.5, 13.5, 15.5, 25.5]


@in_virtual_time
async def test_requests_during_a_checkpoint_get_one_more_right_after_it():
    run = start(Feed(1), slow(5), store=Memory())
    run["feed"].poll, poll = lambda limit: sw.Wait(99) if run["feed"].position else poll(limit), run["feed"].poll
    for _ in range(4):
        await asyncio.sleep(1)
        run["feed"].ask_for_checkpoint()
    await asyncio.sleep(20)
    assert times(run) == [5, 5]


@pytest.mark.parametrize(("every", "asks", "at"), [(3, False, 5), (0.25, False, 4.75), (None, True, 5)])
@in_virtual_time
async def test_a_paused_run_takes_no_checkpoint_and_makes_up_for_it_within_a_second(every, asks, at):
    run = start(Feed(), store=Memory(), checkpoint_every=every)
    await run.pause()
    if asks:
        run["feed"].ask_for_checkpoint()
    await asyncio.sleep(4.6)
    assert run.checkpoints.committed == 1
    await run.resume()
    await asyncio.sleep(2)
    assert times(run)[0] == at


@pytest.mark.parametrize("state", ["step", "drain", "suspend"])
@pytest.mark.parametrize("asks", [False, True])
@in_virtual_time
async def test_during_a_step_or_an_end_only_a_request_leads_to_a_checkpoint(monkeypatch, state, asks):
    async def take(reason):
        diary.note("checkpoint")

    run = start(Feed(), slow(10), store=Memory(), checkpoint_every=3)
    monkeypatch.setattr(run.checkpointer, "take", take)  # its barrier would wait for the slow node
    await (run.pause() if state == "step" else asyncio.sleep(0.5))
    verb = asyncio.ensure_future(getattr(run, state)())
    await asyncio.sleep(1)
    if asks:
        run["feed"].ask_for_checkpoint()
    await asyncio.sleep(5)
    assert diary.take("checkpoint") == ["checkpoint"] * asks
    await verb


@pytest.mark.parametrize(("needs_commits", "is_real"), [(True, True), (True, False), (False, True)])
@in_virtual_time
async def test_without_a_store_only_nodes_that_need_commits_get_them_regularly_and_only_in_real_time(
    monkeypatch, needs_commits, is_real
):
    if is_real:
        monkeypatch.setattr(commit_calls, "VirtualClock", type(None))  # so the run takes its clock for the real one
    run = start(Feed() if needs_commits else ticks(), Table("out"))
    await asyncio.sleep(29)
    assert diary.take("durable") == []
    if needs_commits and is_real:
        await until(lambda: "feed told" in diary.entries, clock=time.monotonic)
        assert run.status().state == "running"
    else:
        await asyncio.sleep(5)
        assert diary.take("durable") == []


@pytest.mark.parametrize("during_checkpoint", [False, True])
@in_virtual_time
async def test_no_timer_holds_on_to_a_run_that_has_ended(during_checkpoint):
    run = start_with(Log(every=10), graph_of(ticks()))
    if during_checkpoint:
        diary.at("save interval", run.execution.stop)
    await asyncio.sleep(11)
    await diary.runs.pop().stop()
    scheduler = weakref.ref(run.checkpointer)
    del run
    await asyncio.sleep(2)
    gc.collect()
    assert scheduler() is None


@in_virtual_time
async def test_a_run_does_not_keep_the_task_of_each_checkpoint():
    tasks = weakref.WeakSet()
    diary.at("save interval", lambda: tasks.add(asyncio.current_task()))
    run = start(ticks(), store=Memory(), checkpoint_every=1)
    await asyncio.sleep(2.5)
    gc.collect()
    assert (times(run), len(tasks)) == ([1, 2], 0)


@in_real_time
async def test_a_node_may_ask_from_any_thread():
    asyncio.get_running_loop().set_debug(True)  # the loop then refuses calls from other threads
    run = start(Feed())
    await asyncio.to_thread(run["feed"].ask_for_checkpoint)
    await until(lambda: "feed told" in diary.entries, every=0.001, seconds=20)  # a regular one comes later


@pytest.mark.parametrize(("is_shard", "waits"), [(False, [1, 20, 1]), (True, [float("inf")] * 3)])
@in_virtual_time
async def test_rows_may_wait_longer_for_a_checkpoint_that_is_slow_to_save(is_shard, waits):
    await asyncio.sleep(100)
    run, seen = start_with(Log(), graph_of(Feed()), is_shard=is_shard), []
    diary.at("save demand", None, taking(2), taking(0.01))
    for _ in waits:
        await run.checkpoint()
        seen.append(run["feed"]._link.longest_wait)
    assert seen == waits
    assert start(Feed())["feed"]._link.longest_wait == 1


# --- Savepoints ---


@in_virtual_time
async def test_nodes_learn_of_a_savepoint_at_once_and_the_run_goes_on_reading():
    assert not start_with(Log(), graph_of(Feed()))["feed"]._has_savepoints()
    run = start(Feed(), slow(2.5), store=Memory())
    await asyncio.sleep(0.5)
    assert not run["feed"]._has_savepoints()
    diary.at("save demand", lambda: diary.note(f"{run['feed'].position} items were read"))
    assert (await run.savepoint("s")).name == "s"
    assert (run["feed"]._has_savepoints(), diary.take("read")) == (True, ["3 items were read"])
    assert [event.message for event in events(run, "savepoint")] == [wording("savepoint s is saved")]


@in_virtual_time
async def test_a_savepoint_whose_name_is_wrong_or_taken_costs_no_checkpoint():
    run = start(ticks(), store=Memory())
    await run.savepoint("s")
    diary.take()
    for name in ("s", "12"):
        with pytest.raises(StateError, match=name):
            await run.savepoint(name)
    assert diary.take() == []


@pytest.mark.parametrize("moment", ["before", "while the name is looked up"])
@in_virtual_time
async def test_a_run_that_is_ending_makes_no_savepoint(moment):
    run = start(ticks(), slow(5), store=(store := Memory()))
    await asyncio.sleep(0.5)
    store.list = lambda _: diary.note("list") or ()
    diary.at("list", run.execution.stop)
    if moment == "before":
        draining = asyncio.ensure_future(run.drain())
        await asyncio.sleep(1)
    with pytest.raises(IllegalMoveError, match="draining" if moment == "before" else "stopped"):
        await run.savepoint("s")
    if moment == "before":
        await draining


@in_virtual_time
async def test_a_savepoint_whose_checkpoint_fails_says_why():
    diary.at("save demand", broken())
    with pytest.raises(StateError, match=wording("a savepoint without its checkpoint")):
        await start(ticks(), store=Memory()).savepoint("s")


@pytest.mark.parametrize("intact", [0, 1])
@in_virtual_time
async def test_no_older_state_becomes_the_savepoint_if_its_checkpoint_is_damaged(intact):
    run = start(Feed(), store=(store := Memory()))
    diary.at("feed told", lambda: setattr(store, "saved", store.saved[:intact]))
    with pytest.raises(StateError, match=wording("the checkpoint of a savepoint is damaged")):
        await run.savepoint("s")
    assert diary.take("keep") == []


@pytest.mark.parametrize("in_time", [in_virtual_time, in_real_time])
def test_a_savepoint_is_written_in_a_thread_except_in_virtual_time(in_time):
    async def test():
        diary.at("keep", lambda: diary.note(f"on the loop: {asyncio._get_running_loop() is not None}"))
        await start(ticks(), store=Memory()).savepoint("s")
        assert diary.take("loop") == [f"on the loop: {in_time is in_virtual_time}"]

    in_time(test)()
