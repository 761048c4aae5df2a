"""Take, Sample and Deduplicate: which items they send."""

import math

import pytest

from streamweave_lab import Deduplicate, Sample, Take
from streamweave_lab.errors import GraphError, HoldFullError, NoEventTimeError
from streamweave_lab.testing import Drive
from tests.messages import wording


def test_take_sends_on_the_first_items_and_no_more():
    drive = Drive(Take("first", 3)).batch([1, 2], [1.0, 2.0]).batch([3, 4], [3.0, 4.0]).batch([5])
    assert (drive.out["out"], drive.times["out"]) == ([1, 2, 3], [1.0, 2.0, 3.0])


def test_a_sample_is_the_same_in_every_run_and_of_the_size_asked_for():
    first, second = (Drive(Sample("some", 0.1, seed=7)).batch(list(range(10_000))) for _ in range(2))
    assert first.out["out"] == second.out["out"]
    assert 900 < len(first.out["out"]) < 1100
    assert Drive(Sample("some", 0.1, seed=8)).batch(list(range(10_000))).out["out"] != first.out["out"]


@pytest.mark.parametrize(("share", "many"), [(0, 0), (1, 50)])
def test_a_sample_may_be_nothing_or_all(share, many):
    for key in (None, lambda n: n):
        assert len(Drive(Sample("some", share, key=key)).batch(list(range(50)), [0.0] * 50).out["out"]) == many


def test_a_sample_of_keys_has_all_items_of_a_key_or_none():
    words = [f"w{n % 1000}" for n in range(3000)]
    drive = Drive(Sample("some", 0.2, key=lambda word: word)).batch(words)
    chosen = set(drive.out["out"])
    assert drive.out["out"] == [word for word in words if word in chosen]
    assert 150 < len(chosen) < 250
    assert {"w3", "w7", "w8", "w15"} <= chosen  # the same in every process


def test_an_item_on_which_the_key_of_a_sample_raises_leaves_by_error():
    drive = Drive(Sample("some", 1.0, key=lambda n: 1 / n)).batch([1, 0], [1.0, 2.0])
    assert (drive.out["out"], [(f.item, f.time) for f in drive.failures]) == ([1], [(0, 2.0)])


def unique(within=60.0, **kwargs):
    return Drive(Deduplicate("once", lambda item: item[0], within, **kwargs))


def test_a_key_is_sent_again_after_its_seconds():
    drive = unique().batch(["a1", "a2", "b", "a3", "a4"], [0.0, 59.0, 59.0, 60.0, 61.0])
    assert (drive.out["out"], drive.times["out"]) == (["a1", "b", "a3"], [0.0, 59.0, 60.0])


def test_tenths_of_a_second_are_as_long_as_they_are_written():
    drive = unique(within=0.1).batch(["a1", "a2", "b1", "b2"], [0.2, 0.3, 0.7, 0.8])
    assert drive.out["out"] == ["a1", "a2", "b1", "b2"]


def test_an_earlier_item_that_arrives_later_is_a_duplicate_too():
    assert unique().batch(["a1", "a2"], [50.0, 1.0]).out["out"] == ["a1"]


def test_keys_are_forgotten_and_items_of_that_time_are_late():
    drive = unique().batch(["a1", "b1"], [5.0, 70.0]).advance(119.0)
    assert len(drive.node.snapshot()["last"]) == 2
    drive.advance(120.0)
    assert list(drive.node.snapshot()["last"]) == ["b"]
    assert drive.batch(["a2", "a3"], [119.0, 120.0]).late_items == ["a2"]
    assert (drive.out["out"], drive.promised) == (["a1", "b1", "a3"], 120.0)


def test_an_item_that_was_late_before_a_resume_is_late_after_it():
    before, after = unique().batch(["a1"], [5.0]).advance(120.0), unique()
    after.node.restore(before.node.snapshot())
    assert after.batch(["a2"], [119.0]).late_items == ["a2"]


def test_with_an_infinite_time_every_key_is_sent_once_and_needs_no_event_time():
    drive = unique(math.inf).batch(["a1", "b1", "a2"]).advance(1e9).batch(["b2", "c"], [0.0, 1e9])
    assert (drive.out["out"], drive.times["out"]) == (["a1", "b1", "c"], [None, None, 1e9])
    assert drive.node.window_granularity is None


def test_items_without_a_usable_key_or_time_leave_by_error():
    drive = unique(hold=1).batch(["a"]).batch([7, "a", "b"], [1.0, 2.0, 3.0])
    assert [(f.item, type(f.error)) for f in drive.failures] == [
        ("a", NoEventTimeError),
        (7, TypeError),
        ("b", HoldFullError),
    ]


@pytest.mark.parametrize(
    ("draw", "message"),
    [
        (lambda: Take("n", 0), wording("n of 0")),
        (lambda: Sample("n", 1.5), wording("share must be from 0 to 1, not 1.5")),
        (lambda: Deduplicate("n", str, 0.0), wording("0 seconds")),
        (lambda: Deduplicate("n", 0, 1.0), "key= needs a function, a field name or"),
    ],
)
def test_arguments_out_of_range_are_refused_when_drawn(draw, message):
    with pytest.raises(GraphError, match=message):
        draw()
