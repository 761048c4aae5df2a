"""Histograms, limits and latencies are calculated and combined as their docstrings say."""

from bisect import bisect_left

import pytest

from streamweave_lab.status.document import EdgeStatus
from streamweave_lab.status.signals.durations import BOUNDS, Durations, added_durations, continued_durations, percentile
from streamweave_lab.status.signals.figures import Limit, ProcessStatus, fullest
from streamweave_lab.status.signals.gauges import GAUGES, without_buckets
from streamweave_lab.status.signals.latency import latency_steps
from streamweave_lab.status.signals.process import granted_bytes
from tests.status.signals.looks import node, status_of

QUICK, SLOW, STUCK = (bisect_left(BOUNDS, seconds) for seconds in (0.003, 0.7, 45))


def about(seconds):
    return pytest.approx(seconds, rel=0.14)


@pytest.mark.parametrize(
    ("counts", "share", "seconds"),
    [
        ({SLOW: 1, QUICK: 1}, 0.5, 0.003),
        ({SLOW: 2, QUICK: 1}, 0.5, 0.7),
        ({QUICK: 0, SLOW: 1}, 0, 0.7),
        ({QUICK: 0}, 0.5, None),
        ({}, 0.5, None),
    ],
)
def test_a_percentile_is_within_14_percent_of_the_true_one(counts, share, seconds):
    assert percentile(counts, share) == (seconds and about(seconds))


def test_the_histograms_of_shards_add_up():
    one = Durations({QUICK: 70, SLOW: 5}, 4.0, {QUICK: 60, SLOW: 5}, None, None)
    other = Durations({SLOW: 40, STUCK: 1}, 73.0, {SLOW: 34, STUCK: 1}, None, None)
    both = added_durations(iter([one, other]))
    assert both == Durations(
        {QUICK: 70, SLOW: 45, STUCK: 1}, 77.0, {QUICK: 60, SLOW: 39, STUCK: 1}, about(0.003), about(0.7)
    )


def test_after_a_takeover_only_the_new_workers_durations_are_recent():
    earlier, later = Durations({STUCK: 9}, 405.0, {STUCK: 9}, 45, 45), Durations({SLOW: 1}, 1.0, {SLOW: 1}, 0.7, 0.7)
    expected = Durations({STUCK: 9, SLOW: 1}, 406.0, {SLOW: 1}, about(0.7), about(0.7))
    assert continued_durations(earlier, later) == expected
    assert (continued_durations(None, later), continued_durations(earlier, None)) == (later, None)


def test_a_histogram_without_buckets_keeps_its_percentiles():
    found = without_buckets(node("it", latency=Durations({SLOW: 2}, 1.4, {SLOW: 2}, 0.6, 0.8)))
    assert found == {"latency": Durations({}, 0.0, {}, 0.6, 0.8)}


def test_a_gauge_combines_the_shards_that_have_a_value():
    [keys] = (each for each in GAUGES if each.field == "state_keys")
    found = [keys.combined(node("it", state_keys=n) for n in shards) for shards in ([3, None, 4], [0], [None])]
    assert found == [7, 0, None]


def test_the_fullest_limit_of_each_name_and_node_is_chosen_and_one_without_room_is_full():
    half, more, other = Limit("hold", 50, 100, "key", "a"), Limit("hold", 6, 10, "key", "a"), Limit("hold", 0, 0, "key")
    assert fullest([half, None, more, other, half]) == (more, other)
    assert (half.ratio, other.ratio) == (0.5, 1)


@pytest.mark.parametrize(
    ("resident", "limited_by", "own", "is_nearly_full", "granted"),
    [
        (75, "cgroup", 75, True, 100),
        (74, "cgroup", 74, False, 100),
        (None, "dask", 0, False, 100),
        (10, "rlimit", 90, True, 100),
        (80, "machine", 80, True, None),
        (80, None, 80, False, None),
    ],
)
def test_a_process_is_nearly_full_with_three_quarters_of_its_limit_for_itself(
    resident, limited_by, own, is_nearly_full, granted
):
    process = ProcessStatus("here:1", resident, 0.0, limited_by and Limit("memory", 90, 100, "byte"), limited_by)
    assert (process.own_bytes, process.is_nearly_full, granted_bytes(process)) == (own, is_nearly_full, granted)


def test_latency_is_followed_along_the_slowest_way_that_has_had_recent_items():
    nodes = node("a", recent_stay=0.5), node("b", recent_stay=0.1), node("idle", recent_stay=9), node("out")
    waits = {"a": 0.0, "b": 0.25, "idle": None}
    edges = [EdgeStatus.of(source=f"{name}.out", target="out.in", recent_wait=wait) for name, wait in waits.items()]
    assert latency_steps(status_of(*nodes, edges=edges), "out") == [("a", 0, 0.5), ("out", 0, 0)]
    edges[1] = edges[1].model_copy(update={"recent_wait": 0.45})
    assert latency_steps(status_of(*nodes, edges=edges), "out") == [("b", 0, 0.1), ("out", 0.45, 0)]
