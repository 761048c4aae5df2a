"""Which values can be ordered. The smallest and the greatest do not depend on the order of the items."""

from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from fractions import Fraction
from itertools import permutations
from math import inf, nan

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.graph.values.ordering import UnorderedError, check_order, check_orders
from tests.messages import wording


@dataclass(order=True)
class Point:
    x: float


class Plain:
    """Defines no `<`."""


@pytest.mark.parametrize(
    "value",
    [
        1, -0.5, inf, "", b"x", True, Decimal(2), Fraction(1, 3), date(2024, 1, 1), datetime.now(UTC), timedelta(1),
        np.float64(1.5), np.int64(3), (1, "a"), [1, [2.5]], Point(1.0), 10**400,
    ],
)  # fmt: skip
def test_a_value_with_a_place_in_an_order_is_returned(value):
    assert check_order(value) is value
    assert check_orders([value, value]) == [value, value]


@pytest.mark.parametrize(
    "value",
    [
        None, nan, Decimal("nan"), Decimal("snan"), np.float64(nan), np.datetime64("NaT", "s"), {1}, {}, 1j, Plain(),
        (1, nan), (1, (2, None)), [nan], Point(nan), np.array([1, 2]),
    ],
)  # fmt: skip
def test_a_value_without_one_is_refused(value):
    with pytest.raises(UnorderedError, match=wording("cannot be ordered")):
        check_order(value)
    with pytest.raises(UnorderedError):
        check_orders([1, value])


def test_many_values_may_add_up_to_infinity_and_are_ordered_all_the_same():
    assert check_orders([1e308, 1e308, inf, -inf]) == [1e308, 1e308, inf, -inf]


SIZES = [
    sw.Tumbling(seconds=10), sw.Sliding(seconds=10, every=5), sw.Session(gap=10), sw.Counting(3), sw.ProcessingTime(5),
]  # fmt: skip


def value(item):
    return item


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("size", SIZES, ids=repr)
@pytest.mark.parametrize(
    ("fold", "expected"),
    [
        (sw.min(value), 1.0), (sw.max(value), 3.0), (sw.sum(value), 6.0), (sw.mean(value), 2.0),
        (sw.quantiles(value, 0, 0.5), (1.0, 2.0)),
    ],
    ids=["min", "max", "sum", "mean", "quantiles"],
)  # fmt: skip
@pytest.mark.parametrize("at_once", [True, False])
def test_the_result_of_a_window_does_not_depend_on_the_positions_of_nan_and_none(size, fold, expected, at_once):
    for items in permutations([3.0, nan, 1.0, None, 2.0]):
        drive = sw.testing.Drive(sw.Window("window", fold, size))
        for batch in [list(items)] if at_once else [[item] for item in items]:
            drive.batch(batch, [7.0] * len(batch))
        assert {result.value for result in drive.finish().out["out"]} == {expected}
        assert sorted(str(failure.item) for failure in drive.failures) == ["None", "nan"]


def test_a_value_of_another_kind_leaves_by_error_and_the_window_continues():
    drive = sw.testing.Drive(sw.Window("window", sw.max(value), sw.Tumbling(seconds=10)))
    drive.batch([3, "4", 5], [1.0] * 3).finish()
    assert [result.value for result in drive.out["out"]] == [5]
    assert [failure.item for failure in drive.failures] == ["4"]


def test_a_sum_may_be_of_arrays_and_of_infinities():
    drive = sw.testing.Drive(sw.Window("window", sw.sum(value), sw.Counting(2)))
    drive.batch([np.array([1, 2]), np.array([3, nan]), inf, -inf])
    first, second = (result.value for result in drive.out["out"])
    assert str(first) == "[ 4. nan]"
    assert second != second
