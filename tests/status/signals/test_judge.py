"""When findings begin and end, in which order they come, and what counts as a trend."""

from dataclasses import replace
from math import inf

import pytest

import streamweave_lab as sw
from streamweave_lab.status.signals.figures import Limit
from streamweave_lab.status.signals.time_series import TimeSeries
from tests.status.signals.looks import TODAY, around, causes, sentence

OLD = {"max_age": 100, "data_age": 200}
FULL = Limit("disk", 99, 100, "byte")


def leaking(keys):
    return {"state_keys": keys, "state_bytes": keys * 10**6, "keeps_for_ever": "give it expire_after="}


def test_a_finding_begins_once_keeps_its_date_and_ends_10_s_after_its_cause():
    watch = around()
    first = watch.look(5, out=OLD).findings
    assert (watch.began, watch.ended) == ([*first], [])
    [finding] = watch.look(5, out=OLD | {"data_age": 300}).findings
    assert (finding.since, "5 min old" in finding.sentence, watch.began) == (TODAY + 5, True, [])
    assert sentence(watch.look(9)) == f"{finding.sentence} (this may be over)"
    assert (watch.look(1).findings, watch.ended) == (
        (),
        [replace(finding, sentence=f"{finding.sentence} (this may be over)")],
    )


def test_a_limit_that_misses_a_look_is_not_said_to_be_over():
    watch = around()
    assert watch.look(limits=(FULL,)).findings == watch.look(9).findings != ()


def test_a_finding_that_has_lasted_long_ends_as_soon():
    watch = around()
    for _ in range(2):
        watch.look(1000, out=OLD)
    assert not watch.look(10).findings


@pytest.mark.parametrize(("lasted", "lull"), [(0, 10), (100, 100), (1000, 300)])
def test_growing_state_outlasts_a_lull_as_long_as_itself_up_to_five_minutes(lasted, lull):
    watch = around(sw.Deduplicate("it", "id", inf))
    watch.trend(400, lambda t: {"it": leaking(1000 + round(t))})
    for t in range(100, lasted + 1, 100):
        watch.look(100, it=leaking(1000 + t))
    assert causes(watch.look(lull - 1)) == ["growing state"]
    assert causes(watch.look(1)) == []


def test_growing_state_stays_one_finding_when_a_limit_comes_into_view():
    watch = around(sw.Deduplicate("it", "id", inf))
    watch.trend(400, lambda t: {"it": leaking(1000 + round(t))})
    [finding] = watch.look(100, it=leaking(1100), limits=(Limit("hold", 1100, 9000, None, "it"),)).findings
    assert (finding.limit, watch.began, watch.ended) == ("hold", [], [])


def test_each_limit_has_its_own_finding():
    status = around().look(limits=(FULL, Limit("memory", 99, 100, "byte")))
    assert [each.limit for each in status.findings] == ["disk", "memory"]


@pytest.mark.parametrize(
    ("left", "order"),
    [(3599, ["near limit", "old data", "growing state"]), (3601, ["old data", "near limit", "growing state"])],
)
def test_a_limit_within_an_hour_comes_first_and_a_leak_without_a_limit_last(left, order):
    def at(t):
        return {"it": leaking(2000 + round(t)), "limits": (Limit("files", 1000 + round(t), 1000 + left, "file"),)}

    assert causes(around(sw.Deduplicate("it", "id", inf)).trend(800, at, out=OLD)) == order


def test_a_pause_or_a_repeated_status_changes_nothing_and_counts_as_no_time():
    watch, waiting = around(), {"max_age": 100}
    assert not watch.look(0, out=OLD).findings
    assert not watch.look(500, out=OLD, state="paused").findings
    assert not watch.look(100, out=waiting).findings
    assert causes(watch.look(0.5, out=waiting)) == ["old data"]


@pytest.mark.parametrize(
    ("gains", "rate"),
    [
        ([100, 100, 100], None),
        ([100, 100, 100, 100], 10),
        ([120, 9000, 80, 100], 11),
        ([26, 100, 100, 100], 10),
        ([25, 100, 100, 100], None),
        ([100, 100, 100, 70], 10),
        ([100, 100, 100, 69], None),
        ([1, 1, 1, 1], 0.1),
        ([0, 0, 0, 100], None),
    ],
)
def test_a_trend_is_the_median_rate_of_five_periods_unless_one_stalls_or_the_last_levels_off(gains, rate):
    course = TimeSeries()
    for n in range(len(gains) + 1):
        trends = course.follow(10 * n + 3, 500 + sum(gains[:n]))
    assert {*trends} == ({(rate, 40, True)} if rate else set())


def test_the_longest_trend_comes_first():
    course = TimeSeries()
    trends = [course.follow(at, 3 * at) for at in range(17)][-1]
    assert [(each.seconds, each.gain) for each in trends] == [(16, 48), (8, 24), (4, 12)]


def test_a_peak_over_a_floor_that_no_longer_rises_is_no_trend():
    course = TimeSeries()
    for at, value in [(0, 0), (16, 16), (32, 32), (48, 48), (64, 48)]:
        course.follow(at, value)
    assert course.follow(64.5, 64.5) == []


def test_a_trend_ends_within_its_newest_period_if_the_figure_stands_still():
    course = TimeSeries()
    assert [course.follow(at, at) for at in range(0, 65, 16)][-1]
    assert course.follow(79, 64) == []


def test_a_period_counts_with_its_lowest_value():
    course = TimeSeries()
    for at in range(0, 64, 16):
        course.follow(at, 1000 - at)
        course.follow(at + 0.5, at)
    assert {*course.follow(64, 64)} == {(1, 64, True)}


@pytest.mark.parametrize(("seconds", "gain"), [(10, 1), (20, 501), (29, 503), (500, 510)])
def test_the_gain_of_the_last_seconds_includes_leaps(seconds, gain):
    course = TimeSeries()
    for n, value in enumerate([90, 97, 99, 599, 600]):
        course.follow(10 * n, value)
    assert course.gain_in(seconds) == gain
