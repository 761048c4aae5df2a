import math
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from streamweave_lab.operators.exact_time import Grid, common, exact, exact_instant, granularity, plus

LENGTHS = st.sampled_from([0.001, 0.1, 0.3, 1 / 3, 0.1 * 3, 0.7, 1.0, 1.1, 7.0, 3600.0])


@pytest.mark.parametrize(
    ("seconds", "meant"),
    [
        (0.1, Fraction(1, 10)),
        (0.1 * 3, Fraction(3, 10)),
        (0.3 - 0.2, Fraction(1, 10)),
        (1 / 3, Fraction(1, 3)),
        (86400 / 7, Fraction(86400, 7)),
        (0.123456789, Fraction(123456789, 10**9)),
        (1e-7, Fraction(1, 10**7)),
        (math.pi, Fraction("3.141592653589793")),
        (60, Fraction(60)),
    ],
)
def test_a_length_is_the_one_that_was_meant(seconds, meant):
    assert exact(seconds) == meant


@given(LENGTHS, st.floats(min_value=-1e9, max_value=1e9))
def test_an_instant_lies_between_two_multiples(length, instant):
    grid = Grid(exact(length))
    n = grid.passed(instant)
    assert grid.at(n) <= instant < grid.at(n + 1)


@given(LENGTHS, st.integers(-(10**9), 10**9))
def test_a_multiple_is_the_nearest_float_and_has_been_passed_when_it_is_reached(length, n):
    grid = Grid(exact(length))
    there = grid.at(n)
    assert there == float(exact(length) * n) == grid.nearest(there)
    assert grid.passed(there) == n
    assert grid.passed(math.nextafter(there, -math.inf)) == n - 1


def test_the_common_length_is_exact():
    assert common(0.1 * 3, 0.2, 0.0) == Fraction(1, 10)
    assert common(1, 1 / 3) == Fraction(1, 3)
    assert common(0.0) is None


MICROSECONDS = st.integers(-(10**15), 10**15)


@given(MICROSECONDS, MICROSECONDS)
def test_a_sum_of_decimals_is_exact(instant, seconds):
    assert plus(instant / 10**6, seconds / 10**6) == (instant + seconds) / 10**6


@pytest.mark.parametrize(
    ("instant", "seconds"), [(1 / 3, 0.1), (1e300, 1.0), (math.inf, -1.0), (-math.inf, 5.0), (3, 4)]
)
def test_a_sum_of_other_numbers_is_that_of_the_floats(instant, seconds):
    assert plus(instant, seconds) == instant + seconds


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        ((), None),
        ((0.0,), None),
        ((60,), 60.0),
        ((60.0, 0.0), 60.0),
        ((60, 90), 30.0),
        ((0.1, 0.25), 0.05),
        ((1e-3, 1), 1e-3),
    ],
)
def test_the_granularity_is_the_greatest_length_that_divides_all(seconds, expected):
    assert granularity(*seconds) == expected


@given(st.floats(-1e11, 1e11), st.integers(1, 5))
def test_the_later_of_two_instants_is_never_meant_to_be_earlier(instant, steps):
    later = instant
    for _ in range(steps):
        later = math.nextafter(later, math.inf)
    assert exact_instant(instant) <= exact_instant(later)
