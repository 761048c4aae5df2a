"""When a checkpoint or a suspend passes the items in a Call, and what it saves of them."""

import asyncio
from itertools import count

import pytest

import streamweave_lab as sw
from streamweave_lab.config.model import NoSettings
from tests.operators.calls.bench import (
    AHEAD,
    FOR_A_BARRIER,
    Replayable,
    Silent,
    bench,
    numbers,
    unread,
)
from tests.operators.calls.services import busy

__all__ = ["bench"]  # a fixture

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")

REACH = 2 + AHEAD
TWO = (Silent, Silent)


def stuck(bench, script=None, *, delay=60, **options):
    """Return a Call in which the item 0 will wait for its second attempt."""
    return bench({0: [busy()]} | (script or {}), attempts=2, delay=delay, **options)


# --- When a node is stuck ---


@pytest.mark.parametrize(
    ("script", "options", "items", "overtakes"),
    [
        ({0: [busy(retry_after=5)]}, {}, 2, False),
        ({0: [busy(retry_after=5.5)]}, {}, 2, True),
        ({0: [busy()]}, {"attempts": 2, "delay": 5}, 1, False),
        ({0: [busy()]}, {"attempts": 2, "delay": 5.5}, 1, True),
        ({0: [busy()], 1: [9]}, {"attempts": 2, "delay": 5.5}, 3, True),
        ({0: [busy()], 1: [busy(retry_after=1)]}, {"attempts": 2, "delay": 9}, 2, True),
        ({}, {"rate": 1}, 5, False),
        ({}, {"rate": 1}, 6, True),
        ({}, {"rate": 1, "batch": 2}, 10, False),
        ({}, {"rate": 2, "batch": 2, "concurrency": 8}, 24, True),
        ({0: [9]}, {}, 7, False),
        ({0: [busy()]}, {"attempts": 2}, AHEAD - 2, False),
        ({0: [busy()]}, {"attempts": 2}, AHEAD - 1, True),  # the barrier takes a place too
        ({0: [busy()], 1: [1], 2: [1]}, {"attempts": 2, "concurrency": 2}, AHEAD - 1, False),
    ],
)
def test_a_checkpoint_overtakes_if_an_item_waits_over_5_seconds_or_a_retry_holds_up_many(
    bench, script, options, items, overtakes
):
    call = bench(script, **options).wait(100).feed(range(items))
    assert (call.checkpoint() is not None) == overtakes
    assert len(call.wait(100).out + call.bad) == items
    assert call.saved() is not None


@pytest.mark.parametrize("concurrency", [1, 2])
def test_a_slow_first_call_is_no_reason_however_many_items_or_results_are_behind_it(bench, concurrency):
    assert not bench({0: [9]}, concurrency=concurrency).feed(range(30)).runner.is_stuck


def test_nor_are_the_items_that_cannot_come_in_behind_it_however_long_their_calls_will_take(bench):
    call = bench({0: [99]}, seconds=1, concurrency=2).feed(range(30)).wait(20)
    assert (len(call.calls), call.runner.is_stuck) == (4 + AHEAD, False)


def test_watermarks_do_not_count_among_the_results_that_a_retry_holds_up(bench):
    assert stuck(bench, delay=1).feed([0, 0.0, 1, 1.0, 2, 2.0]).checkpoint() is None


@pytest.mark.parametrize(("waiting", "overtakes"), [(3, False), (4, True)])
def test_it_overtakes_if_the_waiting_items_take_that_long_at_the_mean_time_of_the_last_calls(bench, waiting, overtakes):
    call = bench({0: [2], 1: [4]}, seconds=9, concurrency=2).wait(10).feed([0, 1]).wait(5)
    call.feed(range(2, 4 + waiting))  # the calls have taken 3 s, and two run at once
    assert (call.checkpoint() is not None) == overtakes


def test_early_calls_count_less_and_less_for_that_mean(bench):
    call = bench({n: [0] for n in range(100)}, seconds=10).feed(range(106)).wait(21)
    assert call.checkpoint() is not None


def test_it_overtakes_an_item_that_waits_long_after_a_costly_one(bench):
    call = bench(rate=sw.Rate("60/min", cost=int)).feed([1] * 5 + [15]).wait(6).feed([2])
    assert unread(call.checkpoint()) == {"a": [2]}


def test_it_overtakes_a_retry_that_waits_long_for_the_rate(bench):
    call = stuck(bench, delay=1, rate="1/min").feed([0]).wait(2)
    assert unread(call.checkpoint()) == {"a": [0]}


@pytest.mark.parametrize("barriers", [[{}], [{"config": NoSettings(), "snapshot": True}], [{}, {"snapshot": True}]])
def test_a_barrier_that_saves_nothing_or_changes_settings_waits_and_so_do_those_behind_it(bench, barriers):
    call = stuck(bench).feed([0, 1])
    for barrier in barriers:
        call.do(call.core.send_barrier, **barrier)
    assert call.runner.index in call.core.missing
    assert (call.wait(61).out, call.core.missing) == ([0, 1], set())


def test_a_drain_waits_and_so_does_a_suspend_that_saves_nothing(bench):
    drained, suspended = stuck(bench).feed([0, 1]).end(), stuck(bench, engine={"needs_final_snapshots": False})
    suspended.feed([0, 1]).suspend()
    assert drained.wait(61).out == suspended.wait(61).out == [0, 1]


def test_a_node_that_has_stopped_at_a_failed_item_saves_nothing_more(bench):
    call = stuck(bench).feed([0])
    call.runner.stopper.has_stopped = True
    assert (call.checkpoint(), call.failures) == (None, [])


# --- What is saved ---


def test_the_snapshot_has_the_items_before_the_barrier_as_unread_and_their_results(bench):
    call = stuck(bench).feed([7, 0, 1, 1.0, 2])
    saved = call.checkpoint()
    assert (unread(saved), numbers(saved.marks["results"]), saved.marks["passed"]) == ({"a": [0, 1, 1.0, 2]}, [2, 3], 1)
    assert (saved.marks["counts"]["in"], call.saved("out").marks["counts"]["in"]) == ({"in": 1}, {"in": 1})
    assert call.feed([3]).wait(61).out == [7, 0, 1, 2, 3]
    assert call.core.newest_snapshots["call"] is saved  # the barrier has not passed a second time
    assert call.checkpoint().marks["counts"]["in"] == {"in": 5}
    resumed = bench(resume=saved)
    assert (resumed.calls, resumed.out) == ([0], [0, 1, 2])


def test_items_behind_the_barrier_stay_out_of_the_snapshot(bench):
    call = stuck(bench, {0: [(1, busy())]}, concurrency=2).feed([0, 1])
    assert call.checkpoint() is None
    saved = call.feed([2, 2.0]).wait(2).saved()
    assert (unread(saved), numbers(saved.marks["results"]), saved.marks["counts"]["in"]) == (
        {"a": [0, 1]},
        [1],
        {"in": 0},
    )
    assert call.wait(61).out == [0, 1, 2]


def changing(seconds):
    async def ask(row):
        row.append("seen")
        await asyncio.sleep(seconds)
        return row

    return ask


def test_a_snapshot_does_not_change_with_the_calls_that_follow(bench):
    call = bench(f=changing(0), rate="1/min").feed([[0], [1]])
    saved = call.checkpoint()
    assert (call.wait(99).out[1], unread(saved)) == ([1, "seen"], {"a": [[1]]})


@pytest.mark.parametrize(("source", "is_known"), [(Silent, False), (Replayable, True)])
def test_a_checkpoint_waits_for_a_call_that_may_change_an_item_of_which_there_is_no_record(bench, source, is_known):
    call = bench(f=changing(30), sources=[source]).feed([[0]]).tune(rate=1 / 60).feed([[1], [2]])
    assert (call.checkpoint() is not None) == is_known
    assert unread(call.wait(31).saved()) == {"a": [[0]] * is_known + [[1], [2]]}


@pytest.mark.parametrize(("first", "overtakes"), [([0, (1,)], True), ([0, [1]], False)])
def test_one_such_item_in_a_batch_is_enough_but_a_constant_one_needs_no_record(bench, first, overtakes):
    call = bench(seconds=30, batch=2).feed(first).tune(rate=1 / 60).feed([2, 3])
    assert (call.checkpoint() is not None) == overtakes


@pytest.mark.parametrize("in_memory", [False, True])
def test_items_that_a_store_cannot_hold_are_called_to_the_end_instead(bench, in_memory):
    call = bench(rate="1/min", engine={"may_hand_over": in_memory}, seconds=1).feed([0, count()])
    call.wait(2).suspend()
    assert (len(call.wait(99).out), call.runner.ended, call.failures) == (2 - in_memory, True, [])


def test_a_snapshot_that_fails_ends_the_run_whatever_the_policy(bench):
    class Unsavable(sw.Call):
        def snapshot(self):
            raise KeyError

    call = stuck(bench, kind=Unsavable, supervise={"call": "restart"}).feed([0])
    call.checkpoint()
    assert [*map(type, call.failures)] == [KeyError]


def test_after_overtaking_a_failure_outside_an_item_is_supervised_as_before(bench):
    call = stuck(bench, supervise={"call": "restart"}).feed([0])
    call.checkpoint()
    assert call.core.restarts.tolerate(call.runner, KeyError())


def test_a_saved_result_belongs_to_its_item_as_that_was_before_the_call(bench):
    async def ask(row):
        if row == [0]:
            raise busy()
        return await changing(0)(row)

    earlier = stuck(bench, f=ask).feed([[0], [1]])
    call = bench(resume=earlier.suspend())
    assert (call.calls, call.out) == ([[0]], [[0], [1, "seen"]])


# --- A suspend ---


def test_a_suspend_lets_the_calls_end_begins_no_others_and_leaves_nothing_in_the_node(bench):
    call = stuck(bench, {1: [3]}, delay=2).feed([0, 1, 2])
    assert call.suspend() is None
    saved = call.wait(9).core.final_snapshots["call"]
    assert (call.calls, unread(saved), numbers(saved.marks["results"])) == ([0, 1], {"a": [0, 1, 2]}, [1])
    assert (call.runner.holds, call.runner.ended, numbers(call.runner.all_results())) == (0, True, [0])
    assert all(channel.ended for channel in call.runner.ins)


def test_without_a_retry_or_a_long_wait_a_suspend_finishes_the_items(bench):
    call = bench(seconds=1).feed(range(3))
    call.suspend()
    assert (call.wait(4).out, unread(call.core.final_snapshots["call"])) == ([0, 1, 2], {})


@pytest.mark.parametrize(("items", "passes"), [(REACH + FOR_A_BARRIER - 1, True), (REACH + FOR_A_BARRIER + 3, False)])
def test_a_suspend_takes_in_only_so_many_further_items_and_makes_no_calls_for_them(bench, items, passes):
    call = stuck(bench).feed(range(items))
    assert (call.suspend() is not None, len(call.calls)) == (passes, REACH)
    assert passes or call.runner.holds == call.runner.most_held == REACH + FOR_A_BARRIER


# --- A barrier behind many items ---


def test_a_checkpoint_takes_in_further_items_once_for_each_round_of_new_results(bench):
    call = stuck(bench).feed(range(10))
    assert (unread(call.checkpoint()), len(call.calls)) == ({"a": [*range(10)]}, REACH)
    assert (call.feed([10]).checkpoint(), call.runner.holds) == (None, 10)
    assert call.wait(61).out == [*range(11)]


def test_no_further_items_are_taken_for_a_barrier_that_saves_nothing_or_has_come_already(bench):
    call = stuck(bench).feed(range(10))
    assert call.do(call.core.send_barrier).runner.holds == REACH
    call = stuck(bench).feed([0, count()])
    call.checkpoint()
    assert call.feed(range(2, 15)).runner.holds == REACH - 1


@pytest.mark.parametrize(("items", "passes"), [(REACH - 1, True), (REACH, False)])
def test_for_a_long_wait_alone_a_checkpoint_saves_only_the_items_within_reach(bench, items, passes):
    call = bench(rate="1/min").feed(range(1 + items))
    assert call.runner.holds == 2  # until a barrier comes
    assert (call.checkpoint() is not None, call.failures) == (passes, [])


def test_it_also_passes_the_many_items_that_the_run_has_resumed_with(bench):
    saved = bench(rate="1/min").feed(range(12)).suspend()
    call = bench(rate="1/min", resume=saved)
    assert unread(call.checkpoint())["a"] == [*range(2, 12)]
    call.feed(range(12, 30)).wait(640)
    assert (call.out, call.checkpoint()) == ([*range(1, 12)], None)


# --- Several inputs ---


def test_a_checkpoint_saves_the_items_and_watermarks_of_each_input_and_all_are_read_on(bench):
    call = stuck(bench, sources=TWO).feed([0, 1.0]).feed([1, 2.0], "b")
    assert unread(call.checkpoint()) == {"a": [0, 1.0], "b": [1, 2.0]}
    assert unread(call.feed([2]).feed([3], "b").checkpoint()) == {"a": [0, 1.0, 2], "b": [1, 2.0, 3]}
    assert call.wait(61).out == [0, 1, 2, 3]
    assert unread(call.checkpoint()) == {}


def test_an_input_is_read_up_to_the_barrier_while_the_other_has_brought_it(bench):
    call = bench({0: [4]}, seconds=0.5, concurrency=2, sources=TWO).feed(range(7), "b")
    assert call.checkpoint() is None
    assert sorted(call.feed([8]).feed([9], "b").wait(9).out) == [*range(7), 8, 9]
    assert call.saved("out").marks["counts"]["in"] == {"in": 7}


def test_an_input_that_has_ended_holds_event_time_back_until_its_items_have_left(bench):
    call = stuck(bench, sources=TWO).feed([1.0]).feed([9.0], "b").feed([0]).end()
    assert call.runner.promised == 1.0
    assert call.wait(61).runner.promised == 9.0


@pytest.mark.parametrize("is_in_the_node", [False, True])
def test_an_input_that_has_ended_holds_up_neither_a_checkpoint_nor_the_other_input(bench, is_in_the_node):
    call = stuck(bench, sources=TWO)
    call.feed([0] * is_in_the_node, "b").end("a").feed([0] * (not is_in_the_node), "b").feed([1], "b")
    assert unread(call.checkpoint()) == {"b": [0, 1]}
    assert call.feed([2], "b").calls == [0, 1, 2]
    assert (call.end("b").wait(61).out, call.runner.ended) == ([0, 1, 2], True)


def test_a_checkpoint_waits_behind_an_earlier_barrier_that_only_one_input_brings_as_the_other_ends(bench):
    call = stuck(bench, {0: [(1, busy())]}, sources=TWO).feed(range(4), "b").end("b")
    call.do(call.core.send_barrier).checkpoint()
    assert (call.wait(2).calls, call.saved()) == ([0, 1, 2, 3], None)
    assert (call.wait(61).out, unread(call.saved())) == ([0, 1, 2, 3], {})


@pytest.mark.parametrize("sources", [(Silent,), TWO])
def test_checkpoints_and_a_suspend_overtake_also_after_the_end_of_all_inputs(bench, sources):
    call = stuck(bench, sources=sources).feed([0, 1])
    for source in "ab"[: len(sources)]:
        call.end(source)
    assert unread(call.checkpoint()) == unread(call.checkpoint()) == unread(call.suspend()) == {"a": [0, 1]}
    assert call.runner.ended


def test_a_suspend_saves_the_items_of_all_inputs(bench):
    call = stuck(bench, {1: [1]}, sources=TWO).feed([0]).feed([1, 2, 3], "b")
    call.suspend()
    assert unread(call.wait(2).core.final_snapshots["call"]) == {"a": [0], "b": [1, 2, 3]}
