"""When a Call begins its calls, how many items it takes in, and what it tells the engine about itself."""

import asyncio
import threading
import weakref
from math import inf
from queue import SimpleQueue

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.runners import async_node
from streamweave_lab.engine.core.runners.calls import runner
from streamweave_lab.engine.core.runners.calls.caller import Caller, wait_asked_by
from streamweave_lab.errors import CallTimeoutError
from streamweave_lab.testing.loop import run_virtual
from tests.operators.calls.bench import AHEAD, Replayable, bench
from tests.operators.calls.services import busy

__all__ = ["bench"]  # a fixture

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")


def about(seconds):
    return pytest.approx(seconds, abs=0.01)


def with_watermarks(items):
    return [each for item in items for each in (item, float(item))]


# --- Taking items in ---


@pytest.mark.parametrize(("batch", "held"), [(None, 4), (3, 12)])
def test_as_many_items_wait_for_a_call_as_are_in_calls(bench, batch, held):
    call = bench(seconds=9, concurrency=2, batch=batch).feed(range(30))
    assert (call.runner.holds, call.runner.unfinished, call.runner.done, call.runner.room()) == (held, held, 0, 0)
    call.tune(concurrency=1)
    assert (call.runner.slots_used, call.runner.room(), len(call.calls)) == (1, 0, 2)
    call.tune(concurrency=4)
    assert (call.runner.slots_used, len(call.calls)) == (4, 4)


@pytest.mark.parametrize(("batch", "items", "reach"), [(None, with_watermarks(range(30)), 2), (2, range(30), 4)])
def test_calls_go_only_so_far_beyond_an_item_that_waits_for_a_retry(bench, batch, items, reach):
    call = bench({0: [busy()], str([0, 1]): [busy()]}, batch=batch, attempts=2, wait=9).feed(items)
    assert (call.runner.holds, call.out) == (reach + AHEAD, [])
    assert call.wait(2).out == [*range(30)]


def test_a_resumed_shard_counts_only_its_own_items_as_done(bench):
    call = bench({4: [9]}, resume=bench().feed(range(3)).checkpoint()).feed([3, 4])
    assert (call.runner.done, call.runner.unfinished) == (1, 1)


@pytest.mark.parametrize(
    ("options", "items"),
    [({}, 8), ({"batch": 3}, 24), ({"rate": 10}, 1 + 3), ({"rate": 10, "batch": 2}, 8), ({"rate": 1000}, 8)],
)
def test_under_a_rate_it_asks_for_the_items_of_a_quarter_of_a_second_beyond_its_calls(bench, options, items):
    assert bench(seconds=9, concurrency=8, **options).feed([0, 1]).runner.items_to_fill(8) == items


def test_it_asks_for_whole_batches(bench):
    single, pairs = bench().runner, bench(batch=2).runner
    assert [single.needs_for("out", items, 0.5) for items in (1.25, 3)] == [2.5, 6]
    assert [pairs.needs_for("out", items, 0.5) for items in (0.25, 1.25, 3, 0, -0.25, inf)] == [2, 4, 6, 0, -0.5, inf]


def test_its_highest_rate_follows_its_arguments_and_the_costs_of_its_items(bench):
    call = bench(batch=4, rate=10).feed(range(4))
    assert (call.runner.highest_rate, call.tune(rate=None).runner.highest_rate) == (40, inf)
    costly = bench(batch=2, rate=sw.Rate("1000/min", cost=int)).feed([5, 5])
    assert costly.runner.highest_rate == pytest.approx(1000 / 60 / 5, rel=0.1)


def test_it_still_knows_what_its_items_cost_after_another_argument_than_the_rate_is_tuned(bench):
    call = bench(concurrency=8, rate=sw.Rate("600/min", cost=int)).feed([1])
    assert call.runner.items_to_fill(8) == call.tune(timeout=30).runner.items_to_fill(8) == 3


# --- Batches and rates ---


def test_the_wait_for_a_full_batch_begins_with_its_first_item_or_when_a_worker_is_free(bench):
    call = bench({str([2]): [10]}, batch=3, wait=2)
    call.feed([0]).wait(1).feed([1]).wait(3).feed([2]).wait(3).feed([3]).wait(20)
    assert (call.calls, call.times) == ([[0, 1], [2], [3]], about([2, 6, 18]))


def test_a_batch_does_not_wait_for_items_behind_the_end(bench):
    call = bench(batch=3, wait=9).feed([0, 5.0])
    assert call.calls == []
    assert call.end().calls == [[0]]


def test_a_batch_is_cut_to_what_the_rate_allows_but_is_tried_again_only_as_a_whole(bench):
    call = bench({str([1, 40]): [busy()]}, batch=2, attempts=2, rate=sw.Rate("60/min", cost=int))
    call.feed([1, 40]).wait(200).feed([40, 40]).wait(200)
    assert call.calls == [[1, 40], [1, 40], [40], [40]]
    assert call.times[1] - call.times[0] >= 60


def test_an_item_without_a_cost_is_refused_without_a_call(bench):
    call = bench(rate=sw.Rate("100/s", cost=len)).feed(["a", 5, "b"]).wait(1)
    assert (call.calls, call.out, [type(each.error) for each in call.bad]) == (["a", "b"], ["a", "b"], [TypeError])


def test_an_item_that_has_left_is_not_kept_with_its_cost(bench):
    async def ask(_):
        return None

    rows = [{n} for n in range(3)]
    gone = weakref.ref(rows[1])
    call = bench(f=ask, rate=sw.Rate("100/s", cost=len), engine={"needs_final_snapshots": False})
    while rows:
        call.feed([rows.pop(0)]).wait(1)
    assert gone() is None


# --- Failures ---


def test_a_batch_is_halved_in_order_and_each_half_has_all_attempts(bench):
    failing = {str(batch): [KeyError()] * 2 for batch in ([0, 1, 2, 3, 4, 5], [0], [2], [1, 2], [0, 1, 2])}
    call = bench(failing, batch=6, split=True, attempts=2).feed(range(6)).wait(9)
    assert call.calls[:5] == [[0, 1, 2, 3, 4, 5], [0, 1, 2], [3, 4, 5], [0], [1, 2]]
    assert (call.calls.count([0]), call.calls.count([2]), call.out) == (2, 2, [1, 3, 4, 5])


@pytest.mark.parametrize(("attempts", "refused"), [(1, [1, "seen"]), (2, [1])])
def test_a_refused_item_is_as_it_came_only_if_there_are_several_attempts(bench, attempts, refused):
    async def ask(row):
        row.append("seen")
        raise KeyError

    assert bench(f=ask, attempts=attempts, sources=[Replayable]).feed([[1]]).wait(2).bad[0].item == refused


def test_a_call_that_succeeds_is_no_failed_attempt_and_its_changes_stay(bench):
    async def ask(row):
        row.append(await asyncio.sleep(row[0], "seen"))

    call = bench(f=ask, attempts=2, concurrency=2).feed([[9], [0]])
    assert [*call.runner.items_by_stage().values()] == [[[9]], [], [], [[0, "seen"]]]


def test_a_restart_of_a_call_with_state_forgets_only_the_items_since_its_last_checkpoint(bench):
    class Remembering(sw.Call):
        def snapshot(self):
            return "state"

        def restore(self, state):
            pass

    call = bench({5: [KeyError()]}, kind=Remembering, supervise={"call": "restart"}, has_error_port=False)
    call.feed([0, 1, 2]).checkpoint()
    (warning,) = call.feed([3, 4, 5]).wait(9).told("data.items_forgotten")
    assert "2 items" in warning


def test_each_attempt_counts_once(bench):
    assert bench({0: [busy()] * 9}, attempts=3).feed([0]).wait(9).calls == [0, 0, 0]


def test_the_longest_retry_after_counts_and_then_the_calls_double_each_round(bench):
    script = {0: [(1, busy(retry_after=4))], 1: [(2, busy(retry_after=1))], 2: [3], 3: [3]}
    call = bench(script, seconds=1, concurrency=4).feed(range(11)).wait(20)
    assert call.times[4:] == about([5, 6, 6, 7, 7, 7, 7])


def test_a_call_that_ends_as_the_wait_ends_counts_for_the_doubling_and_other_errors_slow_nothing(bench):
    call = bench({0: [busy(retry_after=2)], 1: [2]}, seconds=1, concurrency=2).feed(range(4)).wait(9)
    assert call.times[2:] == about([2, 2])
    call = bench({0: [(1, busy())], 1: [9]}, seconds=1, concurrency=2).feed(range(3)).wait(2)
    assert call.times[2:] == about([1])


def test_a_retry_after_replaces_a_longer_delay(bench):
    assert bench({0: [busy(retry_after=2)]}, attempts=2, delay=30).feed([0]).wait(3).times == about([0, 2])


def test_a_long_retry_after_is_announced_once_and_warned_of_only_if_it_is_over_twice_as_long(bench):
    call = bench({n: [busy(retry_after=seconds)] for n, seconds in enumerate([5, 10, 20, 21])}).feed(range(4)).wait(99)
    assert [[text.split()[5] for text in call.told(event)] for event in ("call.waiting", "node.retrying")] == [
        ["10", "21"],
        ["20"],
    ]
    together = bench({n: [(1, busy(retry_after=10))] for n in range(3)}, concurrency=3).feed(range(3)).wait(2)
    assert (len(together.told("call.waiting")), together.told("node.retrying")) == (1, [])


def test_a_script_really_waits_for_the_server_the_delay_and_the_rate(bench, monkeypatch):
    def waits(*arguments, **options):
        monkeypatch.setattr(runner, "really_wait", (asked := []).append)
        bench(*arguments, concurrency=2, **options).feed([0, 0, 0, 0, 0, 30, 0]).wait(9)
        return [*filter(None, asked)]

    assert waits({0: [busy(retry_after=7)]}) == [7]
    assert waits({0: [busy()]}, attempts=2, delay=3) == [3]
    first, second, *_ = waits(rate=1)
    assert 1.02 < first < 2
    assert 1.02 < second < 2
    assert 20 < max(waits(rate=sw.Rate("60/min", cost=lambda n: n + 1))) < 33


def test_a_retry_after_is_read_from_any_kind_of_error_and_is_0_without_one():
    assert [wait_asked_by(busy(retry_after=each)) for each in (7, "0.5", "2min", None)] == [7, 0.5, 120, 0]


# --- Pauses, ends and timeouts ---


def test_no_call_is_counted_against_the_rate_during_a_pause(bench):
    call = bench(rate="1/min", concurrency=2).feed(range(3))
    call.do(call.core.pause).wait(100)
    assert (call.calls, call.runner.slots_used) == ([0], 0)
    assert call.do(call.core.resume).calls == [0, 1]


def hand_out_but_do_not_begin(call):
    call.core.by_name["a"].send("out", [0], None)
    call.core.mark_changed(call.runner.bit)
    call.take_turns()


def test_a_call_that_a_worker_has_got_just_before_a_pause_begins_after_it(bench):
    call = bench()
    assert call.do(lambda: (hand_out_but_do_not_begin(call), call.core.pause())).calls == []
    assert call.do(call.core.resume).calls == [0]


def test_no_call_begins_after_the_run_has_failed(bench):
    call = bench(seconds=1).feed(range(2))
    assert call.do(call.core.fail, "out", KeyError()).wait(9).calls == [0]


def test_a_node_that_has_ended_keeps_no_timer_and_no_place_in_a_shared_rate(bench):
    rate = sw.Rate("1/min")
    call = bench(rate=rate, concurrency=4).feed([0]).feed([1]).feed([2])
    assert sum(60 < timer.when() < 62 and not timer.cancelled() for timer in call.timers) == 1
    call.do(call.runner.cancel)
    assert not any(60 < timer.when() < 62 and not timer.cancelled() for timer in call.timers)
    assert (call.runner.unfinished, call.runner.limited_by(call.now)) == (0, None)
    assert runner.pacing_of(call.core.clock, sw.Call("next", str, rate=rate)).admit(61.3, [()], 1)[0] == 1
    assert call.wait(200).do(call.runner.wake).runner.slots_used == 0


def test_a_coroutine_is_cancelled_at_its_timeout(bench):
    async def ask(n):
        try:
            await asyncio.sleep(9)
        finally:
            ended.append(n)

    ended = []
    call = bench(f=ask, timeout=1).feed([0]).wait(1.5)
    assert (ended, [type(each.error) for each in call.bad]) == ([0], [CallTimeoutError])


@pytest.mark.parametrize("most", [0, 1])
def test_a_thread_is_given_up_at_its_timeout_unless_too_many_have_been(bench, most, monkeypatch):
    monkeypatch.setattr(async_node, "MOST_ABANDONED", most)
    may_return = threading.Event()
    call = bench(f=may_return.wait, timeout=1e-4).feed([60])
    for _ in range(3):  # on a slow machine, the first look at the clock counts as a stall
        call.loop.clock.move_to(call.now + 1)
        call.wait(0)
    bad = [type(each.error) for each in call.bad]
    may_return.set()
    assert bad == [CallTimeoutError] * most


def test_the_threads_end_with_the_node(bench):
    threads = SimpleQueue()
    call = bench(f=lambda _: threads.put(threading.current_thread())).feed([0])
    thread = threads.get(timeout=60)
    call.do(call.runner.cancel)
    thread.join(60)
    assert not thread.is_alive()


def test_a_thread_is_used_again_also_after_an_error_and_counts_as_blocked_only_during_its_call():
    def ask(n):
        blocked.append(len(caller.blocked))
        return 1 / n

    async def main():
        with pytest.raises(ZeroDivisionError):
            await caller.attempt([0])
        return await caller.attempt([2])

    caller, blocked = Caller(sw.Call("call", ask)), []
    assert (run_virtual(main()), blocked, caller.blocked, len(caller.threads)) == ([0.5], [1, 1], set(), 1)
    caller.close()


def test_a_call_has_an_age_only_once_a_worker_has_begun_it(bench):
    def ask_before_the_worker_runs():
        hand_out_but_do_not_begin(call)
        assert (call.runner.slots_used, call.runner.calls.oldest(call.now)) == (1, None)

    call = bench(seconds=9)
    assert call.do(ask_before_the_worker_runs).wait(3).runner.calls.oldest(call.now) == about(3)


# --- What the console shows ---


@pytest.mark.parametrize(
    ("script", "options", "items", "share"),
    [
        ({}, {}, 1, 1 / 4),
        ({}, {"rate": "1/h"}, 1, 1 / 4),
        ({}, {"rate": "1/h"}, 2, 1),
        ({}, {"rate": "1/h", "batch": 2, "wait": 99}, 1, 0),
        ({0: [busy()]}, {"attempts": 2, "delay": 4}, 1, 1 / 8),
        ({0: [busy(retry_after=99)]}, {}, 6, 1),
        ({0: [busy(retry_after=1e-4)]}, {}, 6, 3 / 4),
    ],
)
def test_waiting_for_the_rate_or_the_server_counts_as_work_of_all_workers(bench, script, options, items, share):
    call = bench(script, seconds=99, concurrency=4, **options).feed(range(min(items, 4)))
    call.feed(range(4, items)).wait(8)
    assert call.runner.seconds_run(call.now) == about(8 * share)


def test_so_does_a_batch_that_has_become_full_and_waits_for_the_rate(bench):
    call = bench(batch=2, wait=99, rate="1/h").feed([0, 1]).feed([2]).feed([3]).wait(8)
    assert call.runner.seconds_run(call.now) == about(8)


def test_a_retry_after_is_the_limit_until_it_ends(bench):
    call = bench({0: [busy(retry_after=30)]}).feed([0])
    began = call.times[0]
    assert "waits 20 s" in call.runner.limited_by(began + 10.5)
    assert call.runner.limited_by(began + 30) is None


@pytest.mark.parametrize(("batch", "items", "is_limit"), [(1, 1, True), (1, 2, False), (2, 3, True), (2, 4, False)])
def test_retries_are_the_limit_if_over_half_of_the_items_wait_for_one(bench, batch, items, is_limit):
    call = bench({str([*range(batch)]): [busy()]}, seconds=9, batch=batch, attempts=2).feed(range(items))
    assert ("failed calls" in str(call.runner.limited_by(call.now))) == is_limit


def test_the_rate_is_the_limit_while_a_free_worker_has_lately_waited_for_it_or_it_is_reached(bench):
    def is_limit(call, at):
        return "its rate" in str(call.runner.limited_by(at))

    waited = bench(rate=10, concurrency=4).wait(10).feed([0, 1]).wait(0.5)
    assert [is_limit(waited, at) for at in (10.5, 12, 12.2)] == [True, True, False]
    was_full = bench(rate=10).wait(10).feed([0, 1]).wait(0.5)
    assert not is_limit(was_full, 10.5)
    steady = bench(rate=10).wait(10).feed(range(99)).wait(5)
    assert is_limit(steady, steady.now)


def test_the_items_in_the_node_are_listed_by_what_they_wait_for(bench):
    call = bench({0: [busy()], 2: [9]}, attempts=2).feed([0, 1, 1.0, 2, 3])
    assert [*call.runner.items_by_stage().values()] == [[2], [3], [0], [1]]
