import math
from fractions import Fraction

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from streamweave_lab import Counting, ProcessingTime, Session, Sliding, Tumbling
from streamweave_lab.operators.exact_time import last_instant
from tests.messages import wording

INSTANTS = st.floats(min_value=-1e9, max_value=1e9)
LENGTHS = st.sampled_from([0.001, 0.1, 0.3, 0.7, 1.0, 1.1, 7.0, 60.0, 3600.0, 86400.0])
SLIDING = st.sampled_from([(60, 20), (60, 60), (5, 2), (0.3, 0.1), (0.7, 0.2), (86400.0, 3600.0)]).map(
    lambda both: Sliding(seconds=both[0], every=both[1])
)


def test_an_instant_belongs_to_the_window_that_begins_with_it():
    assert Tumbling(seconds=60).bounds(120.0) == (120.0, 180.0)
    assert Tumbling(seconds=60).bounds(179.999) == (120.0, 180.0)


def test_there_are_windows_before_event_time_0():
    assert Tumbling(seconds=60).bounds(-0.5) == (-60.0, 0.0)
    assert Tumbling(seconds=60).bounds(-60.0) == (-60.0, 0.0)


@given(instant=INSTANTS, seconds=LENGTHS)
def test_every_instant_lies_in_its_window(instant, seconds):
    start, end = Tumbling(seconds=seconds).bounds(instant)
    assert start <= instant < end


@given(n=st.integers(-(10**6), 10**6), seconds=LENGTHS)
def test_a_window_begins_where_the_one_before_it_ends(n, seconds):
    size = Tumbling(seconds=seconds)
    written = float(Fraction(str(seconds)) * n)
    start, end = size.bounds(written)
    assert start == written
    assert size.bounds(end)[0] == end
    assert size.bounds(last_instant(end)) == (start, end)


def test_windows_of_a_tenth_begin_at_the_tenths_as_they_are_written():
    starts = [Tumbling(seconds=0.1).bounds(float(f"{n / 10}"))[0] for n in range(100)]
    assert starts == [float(f"{n // 10}.{n % 10}") for n in range(100)]


def test_the_last_instant_of_a_window_is_in_it_and_nothing_lies_behind():
    assert last_instant(3600.0) < 3600.0
    assert math.nextafter(last_instant(3600.0), math.inf) == 3600.0


@pytest.mark.parametrize("seconds", [0, -1, math.inf, math.nan])
def test_a_window_without_length_is_refused(seconds):
    with pytest.raises(ValueError, match="longer than 0 seconds"):
        Tumbling(seconds=seconds)


@pytest.mark.parametrize("instant", [math.inf, -math.inf, math.nan])
def test_no_window_holds_an_instant_that_is_not_finite(instant):
    with pytest.raises(ValueError, match=wording("no window holds the instant")):
        Tumbling(seconds=1).bounds(instant)


def test_sliding_windows_begin_at_multiples_of_every():
    assert Sliding(seconds=60, every=20).windows(50.0) == [(0, 60), (20, 80), (40, 100)]
    assert Sliding(seconds=5, every=2).windows(-0.5) == [(-4, 1), (-2, 3)]


def test_calculated_lengths_are_exact():
    assert Sliding(seconds=0.1 * 3, every=0.1).windows(0.4) == [(0.2, 0.5), (0.3, 0.6), (0.4, 0.7)]
    assert Sliding(seconds=1, every=1 / 3).windows(0.5) == [(-1 / 3, 2 / 3), (0, 1), (1 / 3, 4 / 3)]
    assert Sliding(seconds=0.3, every=0.1 * 3).windows(0.3) == [(0.3, 0.6)]


@given(INSTANTS, SLIDING)
def test_an_instant_lies_in_all_its_sliding_windows_and_so_does_its_cell(instant, size):
    start, end = size.cell(instant)
    assert start <= instant < end
    windows = size.windows(instant)
    assert all(begin <= start and end <= until for begin, until in windows)
    assert math.floor(size.seconds / size.every) <= len(windows) <= math.ceil(size.seconds / size.every)
    assert windows[-1] == size.bounds(instant)


@given(INSTANTS, SLIDING)
def test_around_an_instant_one_sliding_window_has_ended_and_another_ends_next(instant, size):
    before, after = size.ends_around(instant)
    assert before <= instant < after
    assert after == size.windows(instant)[0][1] or after - before <= size.every * 1.000001
    assert math.isclose(after - before, size.every, rel_tol=1e-3)


@given(INSTANTS, st.sampled_from([0.1, 1.0, 60.0]))
def test_sliding_windows_as_far_apart_as_they_are_long_are_tumbling_ones(instant, seconds):
    tumbling = Tumbling(seconds=seconds)
    assert Sliding(seconds=seconds, every=seconds).windows(instant) == [tumbling.bounds(instant)]
    assert Sliding(seconds=seconds, every=seconds).ends_around(instant) == tumbling.ends_around(instant)


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Sliding(seconds=0, every=1), wording("a length of 0 seconds")),
        (lambda: Sliding(seconds=60, every=61), wording("items between two windows")),
        (lambda: Sliding(seconds=60, every=0), wording("checkpoints every 0 seconds")),
        (lambda: Session(gap=0), wording("a session gap of 0")),
        (lambda: Session(gap=math.nan), wording("the gap between sessions")),
        (lambda: Counting(0), wording("0 items in a window")),
        (lambda: Counting(2.5), wording("2.5 items")),
        (lambda: ProcessingTime(math.inf), wording("an infinite length")),
    ],
)
def test_sizes_that_cut_nothing_are_refused(make, message):
    with pytest.raises(ValueError, match=message):
        make()


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Tumbling(10), r"^Tumbling takes keywords: Tumbling\(seconds=10\), or text"),
        (lambda: Sliding(3600, 60), r"^Sliding takes keywords: Sliding\(seconds=3600, every=60\), or text"),
        (lambda: Sliding(60, every=20), r"^Sliding takes keywords: Sliding\(seconds=60, every=20\), or text"),
        (lambda: Sliding(60), r"^Sliding takes keywords: Sliding\(seconds=60, every=…\), or text"),
        (lambda: Session(5), r"^Session takes keywords: Session\(gap=5\), or text"),
    ],
)
def test_an_unnamed_number_is_refused_and_the_error_names_it(make, message):
    with pytest.raises(TypeError, match=message):
        make()


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Tumbling(seconds="5"), wording("Tumbling of a text")),
        (lambda: Tumbling(seconds=None), wording("Tumbling of None")),
        (lambda: Sliding(seconds=60, every="often"), wording("Sliding every often")),
        (lambda: ProcessingTime("5"), wording("ProcessingTime of a text")),
        (lambda: ProcessingTime(True), wording("ProcessingTime of True")),
        (lambda: Counting("3"), wording("a number of items as a text")),
    ],
)
def test_the_error_for_a_size_that_is_not_a_number_says_what_to_write(make, message):
    with pytest.raises(ValueError, match=message):
        make()


def test_numbers_of_other_kinds_are_floats_from_then_on():
    assert Tumbling(seconds=np.float32(2)) == Tumbling(seconds=2)
    assert repr(Sliding(seconds=np.int64(4), every=Fraction(1, 2))) == "Sliding(seconds=4.0, every=0.5)"
