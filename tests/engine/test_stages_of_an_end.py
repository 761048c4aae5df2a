"""Once a run has failed or was stopped, later errors and requests do not change how it ends."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.engine.execution_parts import Kept
from tests.engine.checkpoints.diary import Memory, diary, events, in_virtual_time, start
from tests.engine.ticking import ticks


async def hang(item):
    await asyncio.sleep(3600)


async def with_a_hanging_call():
    run = start(ticks(), sw.Call("call", hang) >> sw.Count("out"))
    await asyncio.sleep(0.5)
    return run


@pytest.mark.parametrize(("error", "state"), [(KeyError(), "running"), (KeyboardInterrupt(), "failed")])
@in_virtual_time
async def test_a_failed_run_waits_for_its_calls_unless_it_was_interrupted(error, state):
    run = await with_a_hanging_call()
    run.execution.failed("", NO_ITEM, error)
    assert run.status().state == state


@in_virtual_time
async def test_a_second_failure_does_not_replace_the_one_whose_work_is_being_kept():
    run = await with_a_hanging_call()
    run.execution.failed("", NO_ITEM, first := KeyError())
    run.execution.failed("", NO_ITEM, KeyboardInterrupt())
    await asyncio.sleep(20)
    assert run.failure.error is first


@in_virtual_time
async def test_a_run_that_is_abandoned_while_it_keeps_its_work_fails_at_once_and_only_once():
    run, ends = await with_a_hanging_call(), []
    run.execution.keeps_work = lambda _, end: ends.append(end)
    run.execution.failed("", NO_ITEM, error := KeyError())
    run.execution.abandon()
    failure = run.failure
    assert (run.status().state, failure.error) == ("failed", error)
    ends.pop()(Kept("item", "too late"))
    assert (run.failure, run.execution.kept, len(events(run, "run.failed"))) == (failure, None, 1)


@in_virtual_time
async def test_a_run_that_is_interrupted_during_its_last_checkpoint_fails_although_its_nodes_have_finished():
    def interrupt():
        run.core.fail("", KeyboardInterrupt(), is_whole=True)
        run.execution.act(run.core.take_facts())
        seen.append(run.execution.is_failing)

    run, seen = start(ticks(1), store=Memory()), []
    diary.at("save end", interrupt)
    await asyncio.sleep(20)
    assert (seen, run.execution.last_checkpoint.committed, run.status().state) == ([True], True, "failed")


@in_virtual_time
async def test_a_run_that_is_stopped_during_a_hand_over_has_not_handed_over_when_its_nodes_finish_later():
    old = start(ticks(), sw.ForEach("hang", hang))
    await asyncio.sleep(0.5)
    start(ticks(), sw.ForEach("hang", hang), resume=True)
    await asyncio.sleep(0.5)
    assert old.status().state == "suspending"
    await old.stop()
    old.execution.finish()
    assert not old.execution.is_handed_over
