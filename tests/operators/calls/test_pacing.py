"""When the limits of a Call let its next call begin. The tests give the time themselves."""

import pytest

import streamweave_lab as sw
from streamweave_lab.graph.placement import Placement
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.operators.calls.pace import CallPace
from streamweave_lab.operators.calls.pacing import pacing_of

SECOND = 1 / 0.98
"""From call to call at one a second, because 98 % of a rate are used."""


@pytest.fixture
def clock():
    return VirtualClock()


@pytest.fixture
def paced(clock):
    return lambda rate, earlier=None: pacing_of(clock, sw.Call("call", str, rate=rate), earlier)


def ask(pacing, now, *items, least=1):
    """Return how many of these items may be sent, and when."""
    count, at = pacing.admit(now, [*map(pacing.costs_of, items or [1])], least)
    return count, pytest.approx(at)


def tokens(limit="100/10s"):
    return sw.Rate(limit, cost=float)


def test_calls_are_spread_evenly_and_catch_up_by_a_twentieth_of_a_second(paced):
    pacing = paced(10)
    assert [ask(pacing, 0), ask(pacing, 0)] == [(1, 0), (0, SECOND / 10)]
    assert [ask(pacing, 0.15), ask(pacing, 0.15)] == [(1, 0.15), (0, 2 * SECOND / 10)]
    assert [ask(pacing, 0.26), ask(pacing, 0.26)] == [(1, 0.26), (0, 0.26 + SECOND / 10)]


@pytest.mark.parametrize(
    ("cost", "late", "catches_up"), [(float, 0.49, True), (float, 0.51, False), (None, 0.06, False)]
)
def test_only_costs_catch_up_by_a_twentieth_of_their_period(paced, cost, late, catches_up):
    pacing = paced(sw.Rate("10/10s", cost=cost))
    assert [ask(pacing, 0)[0], ask(pacing, SECOND + late)[0]] == [1, 1]
    assert ask(pacing, SECOND + late) == (0, 2 * SECOND + (0 if catches_up else late))


def test_a_rate_may_be_below_one_call_in_its_period(paced):
    pacing = paced(sw.Rate(0.5))
    assert [ask(pacing, 0), ask(pacing, 0)] == [(1, 0), (0, 2 * SECOND)]


def test_cheap_items_follow_each_other_quickly_under_a_low_limit(paced):
    pacing = paced(tokens("1/10s"))
    ask(pacing, 0, 0.01)
    assert pacing.interval == pytest.approx(SECOND / 10)


def test_a_timer_may_come_a_moment_early(paced):
    pacing = paced(1)
    ask(pacing, 0)
    assert [ask(pacing, SECOND - early)[0] for early in (1e-5, 1e-7)] == [0, 1]


@pytest.mark.parametrize("rate", [2, 1.5])
def test_calls_that_catch_up_never_exceed_the_allowance_of_a_second(paced, rate):
    pacing, gap = paced(rate), SECOND / rate
    assert [ask(pacing, at)[0] for at in (0, gap + 0.04, 2 * gap)] == [1, 1, 1]
    assert ask(pacing, 3 * gap) == (0, 3 * gap + 0.04)


@pytest.mark.parametrize(("period", "window"), [(10, 10 * SECOND), (100, 100.5)])
def test_a_large_cost_waits_until_enough_earlier_ones_have_left_the_window(paced, period, window):
    pacing, later = paced(tokens(f"100/{period}s")), period / 2
    assert [ask(pacing, 0, 30)[0], ask(pacing, later, 30)[0]] == [1, 1]
    assert ask(pacing, later, 40) == (0, later + 0.3 * period * SECOND)
    assert ask(pacing, later, 40.5) == ask(pacing, later, 70) == (0, window)
    assert ask(pacing, later, 71) == (0, later + window)


def test_tiny_costs_add_up_and_leave_the_window_too(paced):
    pacing = paced(tokens("10000/10s"))
    assert [ask(pacing, at, cost)[0] for at, cost in [(0, 2), (1, 3), (2, 50)]] == [1, 1, 1]
    assert ask(pacing, 3, 9950) == (0, 1 + 10 * SECOND)
    assert ask(pacing, 3, 9951) == (0, 2 + 10 * SECOND)


@pytest.mark.parametrize(("now", "fitting"), [(9, 4), (10 * SECOND, 10)])
def test_a_batch_is_cut_to_the_room_that_the_tightest_limit_has(paced, now, fitting):
    pacing = paced([tokens(), tokens("1000/10s"), 50])
    ask(pacing, 0, 60)
    assert ask(pacing, now, *[10] * 20) == (fitting, now)


def test_a_batch_of_two_is_cut_too_unless_it_must_stay_whole(paced):
    assert ask(paced(tokens()), 0, 60, 60) == (1, 0)
    assert ask(paced(tokens()), 0, 60, 60, least=2) == (2, 0)


def test_a_batch_is_one_call_for_a_rate_without_costs(paced):
    pacing = paced(sw.Rate("1/s"))
    assert [ask(pacing, 0, 5, 5, 5), ask(pacing, 0)] == [(3, 0), (0, SECOND)]


def test_the_node_that_has_waited_longest_comes_first_and_then_goes_to_the_back(paced):
    rate = sw.Rate("1/s")
    one, other = paced(rate), paced(rate)
    assert [ask(one, 0), ask(one, 0), ask(other, 0)] == [(1, 0), (0, SECOND), (0, 2 * SECOND)]
    assert [ask(other, SECOND)[0], ask(one, SECOND)[0]] == [0, 1]
    assert [ask(one, 2 * SECOND)[0], ask(other, 2 * SECOND)[0]] == [0, 1]


def test_a_node_keeps_its_place_when_it_is_tuned_and_gives_it_up_when_it_ends(paced):
    rate = tokens()
    one, other = paced(rate), paced(rate)
    assert [ask(one, 0, 10), ask(one, 0, 20), ask(other, 0)] == [(1, 0), (0, SECOND), (0, 3 * SECOND)]
    tuned = paced([rate, 50], one)
    assert ask(tuned, 0, 20) == (0, SECOND)
    tuned.close()
    assert ask(other, 0) == (0, SECOND)


def test_a_new_rate_counts_from_the_last_call_under_the_old_one(paced):
    old = paced(10)
    assert ask(paced(1, old), 0) == (1, 0)
    assert [ask(old, at)[0] for at in (1, 2, 3)] == [1, 1, 1]
    assert ask(paced(2, old), 3) == (0, 3 + SECOND / 2)


def test_the_next_run_knows_what_was_spent_of_a_rate(paced):
    rate = sw.Rate("1/s")
    ask(paced(rate), 0)
    assert ask(paced(rate), 0) == (0, SECOND)


def test_the_usual_time_between_calls_follows_their_costs_but_not_below_the_rate_of_calls(paced):
    pacing, seen = paced([tokens("10/s"), 4]), []
    assert pacing.interval == pytest.approx(SECOND / 4)
    for n, cost in enumerate([10, 5, 0, 10, 10, 2]):
        ask(pacing, 100 * n, cost)
        seen.append(pacing.interval / SECOND)
    assert seen == pytest.approx([1, 1.5 / 2, 1.75 / 3, 2.75 / 4, 3.75 / 5, 0.8 * 0.75 + 0.2 * 0.25])


def test_the_limit_that_is_named_is_the_one_that_was_last_waited_for(paced):
    pacing = paced([tokens(), "30/min"])
    assert pacing.text == "100/10s"
    assert [ask(pacing, 0)[0], ask(pacing, 0)[0], pacing.text] == [1, 0, "30/min"]
    assert paced(sw.Rate(2.5)).text == "2.5/s"


@pytest.mark.parametrize(
    ("calls", "until"), [(1, SECOND / 2), (2, SECOND), (3, 1.5 * SECOND / 0.9), (6, 3.17 * SECOND)]
)
def test_a_rate_is_reached_while_the_last_calls_have_used_nine_tenths_of_it(paced, calls, until):
    pacing = paced(2)
    assert all(ask(pacing, n * SECOND / 2)[0] for n in range(calls))
    assert (pacing.is_reached(until - 0.01), pacing.is_reached(until + 0.01)) == (True, False)


@pytest.mark.parametrize("shards", [(8, 1), (8, 1, 5)])
def test_shards_share_a_rate_and_take_turns_by_the_time_of_day(clock, shards):
    clock.move_to(0.25)
    paces = [CallPace(clock, 1, Placement(shard, frozenset(shards), 0)) for shard in shards]
    turns = [sorted(shards).index(shard) or len(shards) for shard in shards]
    assert [pace.due(0.25, 1, None) for pace in paces] == pytest.approx([turn * SECOND for turn in turns])
    assert [pace.interval for pace in paces] == pytest.approx([len(shards) * SECOND] * len(shards))


def test_a_shard_that_catches_up_stays_within_its_share(clock):
    pace = CallPace(clock, 2, Placement(0, frozenset({0, 1}), 0))
    pace.note_call(pace.due(0, 1, None) + 0.04, 1)
    assert pace.due(0.04, 1, None) == pytest.approx(SECOND + 0.04)
