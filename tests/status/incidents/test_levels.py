"""A step is found, and a drift, a burst and chance are not. Only counters and a clock are needed."""

from math import cos, pi
from random import Random

import pytest

from streamweave_lab.status.incidents.gaps import Gap
from streamweave_lab.status.incidents.habits import Habits
from streamweave_lab.status.incidents.levels import GrowthSample, Level

HOUR, DAY = 3600, 86_400


def about(dice, mean):
    return max(0, round(dice.gauss(mean, mean**0.5))) if mean > 5 else sum(dice.random() < mean / 10 for _ in range(10))


def steps(rate, share=None, seconds=300, look=2, level=None):
    """Return the times at which a step was open, and the level. `rate` and `share` are functions of the time."""
    dice, level, items, part, found = Random(1), level or Level(is_volume=share is None), 0, 0, []
    for at in range(0, seconds, look):
        more = about(dice, rate(at) * look)
        items += more
        part += 0 if share is None else sum(dice.random() < share(at) for _ in range(more))
        level.follow(at, *((at, items) if share is None else (items, part)))
        found += [at] * bool(level.step)
    return found, level


def changing(before, after, at=100, until=10**9):
    return lambda now: after if at <= now < until else before


@pytest.mark.parametrize(("before", "after"), [(0.95, 0.48), (0.03, 1), (0.5, 0.75), (0.01, 0.2), (1, 0)])
def test_a_share_that_steps_is_found_within_a_minute_and_dated(before, after):
    found, level = steps(lambda _: 20, changing(before, after))
    assert 112 <= found[0] <= 160
    assert level.step.began == pytest.approx(100, abs=12)
    assert (level.step.before.level, level.past.level) == pytest.approx((before, after), abs=0.05)


@pytest.mark.parametrize(("before", "after"), [(0.9, 0.75), (0.3, 0.38), (0.001, 0.015)])
def test_a_small_step_is_no_news_however_certain(before, after):
    assert steps(lambda _: 500, changing(before, after), seconds=160)[0] == []


@pytest.mark.parametrize(("after", "is_found"), [(10, True), (50, True), (70, False), (150, False), (200, True)])
def test_a_volume_must_about_halve_or_double(after, is_found):
    assert bool(steps(changing(100, after))[0]) == is_found


def test_fifteen_steady_seconds_are_enough_of_a_past():
    assert steps(lambda _: 100, changing(1, 0.3, at=15))[0][0] <= 36


def test_a_few_items_are_no_past():
    assert steps(changing(4, 100, at=22), changing(1, 0.3, at=22))[0] == []


def test_a_burst_that_passes_is_no_step():
    assert steps(changing(100, 900, until=110))[0] == []


def test_a_step_ends_when_the_level_is_back():
    found, _ = steps(changing(100, 10, until=200))
    assert 200 < found[-1] <= 220


def test_a_second_step_keeps_the_date_and_the_past_of_the_first():
    _, level = steps(lambda at: 300 if at < 100 else changing(100, 20, at=200)(at))
    assert (round(level.step.began, -1), round(level.step.before.level, -2), round(level.past.level)) == (100, 300, 20)


def test_a_week_of_daily_drift_has_no_step():
    assert steps(lambda at: 105 + 100 * cos(2 * pi * at / DAY), seconds=7 * DAY, look=10)[0] == []


def test_three_items_a_minute_raise_no_alarm():
    assert steps(lambda _: 0.05, lambda _: 0.3, seconds=DAY, look=10)[0] == []
    assert steps(lambda _: 0.05, seconds=DAY, look=10)[0] == []


def test_a_stream_that_always_comes_in_waves_has_no_step():
    assert steps(lambda at: 300 if at % 40 < 8 else 20, seconds=2000)[0] == []


def test_counters_that_go_back_are_no_step():
    level = Level()
    for at in range(0, 200, 2):
        level.follow(at, 100 * (at % 50), 50 * (at % 50))
    assert (level.step, level.past.level) == (None, 0.5)


def test_an_inherited_past_finds_a_step_from_the_first_item():
    found, _ = steps(lambda _: 50, lambda _: 0.4, seconds=40, level=Level(inherited=GrowthSample(80, 4000, 3900)))
    assert found[0] <= 20


def unusual(counts, look=2):
    """Return the times at which a gap was unusual. `counts` has the items of each look."""
    gap, total, found = Gap(0, 0), 0, []
    for n, count in enumerate(counts, 1):
        total += count
        gap.follow(n * look, total)
        found += [n * look] * gap.is_unusual
    return found


@pytest.mark.parametrize(
    ("counts", "first"),
    [
        ([100] * 10 + [0] * 30, 34),
        ([100] * 3 + [0] * 30, None),
        ([1] * 10 + [0] * 30, 60),
        ([500, 0, 0, 0, 0] * 6 + [0] * 30, 82),
        ([500, 0, 0, 0, 0] * 3 + [0] * 30, None),
    ],
)
def test_a_gap_is_unusual_after_a_steady_past_once_it_is_long_and_20_items_are_missing(counts, first):
    assert next(iter(unusual(counts)), None) == first


def test_one_outage_does_not_hide_the_next():
    outage = [100] * 10 + [0] * 10
    assert unusual(outage * 2) == [34, 36, 38, 40, 74, 76, 78, 80]


def test_three_gaps_of_one_length_are_a_rhythm():
    assert unusual(([100] * 30 + [0] * 10) * 6)[-1] == 240


@pytest.mark.parametrize(
    ("hours_later", "nearest"), [(22, None), (23, 10), (25, 10), (26, None), (48, None), (168, 10), (170, None)]
)
def test_a_habit_is_what_came_at_about_this_time_yesterday_or_a_week_ago(hours_later, nearest):
    habits = Habits()
    for value in (100, 10, 50):
        habits.note("trucks", 5 * HOUR, value)
    habits.note("other", (5 + hours_later) * HOUR, 1)
    assert habits.nearest("trucks", (5 + hours_later) * HOUR, 3) == ([] if nearest is None else [nearest])


def test_habits_forget_after_a_week_and_a_saved_copy_stays_as_it_is():
    habits = Habits()
    for hour in range(400):
        habits.note("trucks", hour * HOUR, 1)
    saved = habits.saved()
    habits.note("trucks", 399 * HOUR, 7)
    assert (len(saved), saved[399]) == (170, {"trucks": (1, 1)})
