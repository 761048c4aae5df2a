"""The main figures of a run are those of its worst node, in few words."""

import pytest

from streamweave_lab.status.document import CheckpointStatus
from streamweave_lab.status.signals.durations import Durations
from streamweave_lab.status.signals.figures import CheckpointRecord, Limit
from streamweave_lab.status.signals.overview import checkpoint_cost, overview, state_text, time_text
from tests.status.signals.looks import node, status_of


def texts(*nodes, **fields):
    return [f"{each.name}: {each.text}" for each in overview(status_of(*nodes, **fields))]


def sink(name, **fields):
    return node(name, role="sink", **fields)


def taking(median, p99):
    return Durations({}, 0.0, {}, median, p99)


def test_a_run_without_figures_shows_none():
    assert texts(sink("a"), sink("b", latency=taking(None, None), state_keys=0)) == []


def test_latency_is_that_of_the_sink_with_the_highest_99th_percentile():
    nodes = sink("a", latency=taking(0.2, 0.3)), sink("b", latency=taking(0.1, 0.5)), node("c", latency=taking(9, 9))
    assert texts(*nodes) == ["latency: 100 ms at b, 99% within 500 ms"]


def test_data_age_is_that_of_the_oldest_sink():
    assert texts(sink("a", data_age=0), sink("b", data_age=0.5), node("c", data_age=9)) == ["data age: 500 ms at b"]
    assert texts(sink("a", data_age=0, max_age=60)) == ["data age: 0 s at a, which allows 60 s"]


def test_state_is_that_of_the_node_with_the_most_bytes():
    others = node("a", state_keys=900), node("b", state_keys=90, state_bytes=1000)
    assert texts(*others, node("c", state_keys=2, state_bytes=2000, state_unit="row")) == ["state: 2 rows, 2.0 kB in c"]
    assert texts(node("a", state_keys=1, state_growth=3e6)) == ["state: 1 key in a, growing by 3.0 MB an hour"]
    assert (state_text(node("a")), state_text(node("a", state_keys=0, state_bytes=0))) == ("", "0 keys")


@pytest.mark.parametrize(
    ("limits", "expected"),
    [
        ([Limit("memory", 605, 700, "byte")], ["memory: 605 B of 700 B (86%)"]),
        ([Limit("hold", 49, 100, "key", "it")], []),
        ([Limit("hold", 50, 100, "key", "it")], ["hold: 50 keys of 100 keys (50%) in it"]),
        (
            [Limit("hold", 500, 1000, "key", "it"), Limit("disk", 60, 100, "byte", seconds_left=300)],
            ["disk: 60 B of 100 B (60%), full in about 5 min"],
        ),
    ],
)
def test_memory_is_always_shown_and_the_fullest_other_limit_from_half_on(limits, expected):
    assert texts(limits=limits) == expected


@pytest.mark.parametrize(("shard", "place"), [(None, ""), (0, " on shard 0")])
def test_the_cost_of_a_checkpoint_is_that_of_the_newest_committed_one_with_a_size(shard, place):
    useless = CheckpointRecord(9, 1, "failed", size_bytes=5), CheckpointRecord(8, 1, "committed")
    newest = CheckpointRecord(7, 0.25, "committed", size_bytes=41_000_000, shard=shard)
    assert checkpoint_cost(CheckpointStatus.of(history=(*useless, newest))) == f", 41.0 MB in 250 ms{place}"
    assert checkpoint_cost(CheckpointStatus.of(history=useless)) == ""


def test_a_time_has_few_digits_and_a_unit_that_suits_it():
    expected = {None: "", 0: "0 s", 3.5e-7: "0.35 µs", 0.147: "147 ms", 1: "1 s", 9.94: "9.9 s", 119: "119 s"}
    expected |= {120: "2 min", 11_160: "3.1 h", 172_800: "2 days", 31_557_600_000: "1,000 years"}
    assert {seconds: time_text(seconds) for seconds in expected} == expected
