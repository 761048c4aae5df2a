"""TopK: the best items of each key, and values that cannot be ordered."""

import math
from decimal import Decimal
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab import TopK
from streamweave_lab.errors import GraphError
from streamweave_lab.operators.top_k import Ranking
from streamweave_lab.testing import Drive
from tests.messages import wording


def test_a_ranking_is_sent_when_an_item_enters_it():
    drive = Drive(TopK("best", 2, lambda item: int(item[1:]), key=lambda item: item[0]))
    drive.batch(["a3", "a1", "b9", "a1", "a5", "a4"], [1.0, 2.0, 3.0, 4.0, 5.0, 6.0])
    assert drive.out["out"] == [
        Ranking("a", ("a3",)),
        Ranking("a", ("a3", "a1")),
        Ranking("b", ("b9",)),
        Ranking("a", ("a5", "a3")),
        Ranking("a", ("a5", "a4")),
    ]
    assert drive.times["out"] == [1.0, 2.0, 3.0, 5.0, 6.0]


@given(st.lists(st.integers(0, 9)), st.integers(1, 5))
def test_the_last_ranking_is_the_greatest_items_the_earlier_first(numbers, k):
    rows = list(enumerate(numbers))
    drive = Drive(TopK("best", k, lambda row: row[1])).batch(rows)
    assert [r.items for r in drive.out["out"][-1:]] == [tuple(sorted(rows, key=lambda row: -row[1])[:k])][: len(rows)]


def test_an_item_that_cannot_be_ranked_leaves_by_error():
    drive = Drive(TopK("best", 2, lambda item: item)).batch([1, "x", 3])
    assert ([f.item for f in drive.failures], drive.out["out"][-1].items) == (["x"], (3, 1))


ODD = [None, math.nan, Decimal("nan"), (1.0, math.nan), {1}, object()]


def itself(item):
    return item


@pytest.mark.parametrize("odd", ODD, ids=lambda odd: type(odd).__name__ + str(odd)[:4])
@pytest.mark.parametrize("place", [0, 2, 4])
def test_a_value_that_cannot_be_ordered_does_not_change_a_ranking(odd, place):
    sound = [(2.0, 1.0), (5.0, 1.0), (1.0, 1.0), (9.0, 1.0)] if isinstance(odd, tuple) else [2.0, 5.0, 1.0, 9.0]
    drive = Drive(sw.TopK("best", 2, by=itself)).batch([*sound[:place], odd, *sound[place:]])
    assert drive.out["out"][-1].items == (sound[3], sound[1])
    assert [failure.item for failure in drive.failures] == [odd]


def test_the_best_do_not_depend_on_the_order_of_the_items():
    ends = {
        Drive(sw.TopK("best", 3, by=itself)).batch(list(items)).out["out"][-1].items
        for items in permutations([1.0, math.nan, 3.0, 2.0, math.nan])
    }
    assert ends == {(3.0, 2.0, 1.0)}


def test_a_value_of_another_kind_than_those_before_it_leaves_by_error():
    drive = Drive(sw.TopK("best", 2, by=itself)).batch([1, "two", 3])
    assert drive.out["out"][-1].items == (3, 1)
    assert [(failure.item, type(failure.error)) for failure in drive.failures] == [("two", TypeError)]


def test_a_ranking_saved_with_nan_by_an_earlier_version_works_again():
    drive = Drive(sw.TopK("best", 3, by=itself))
    drive.node.restore({None: ((math.nan, 4.0, 2.0), (math.nan, 4.0, 2.0))})
    assert drive.batch([3.0, 5.0]).out["out"][-1].items == (5.0, 4.0, 3.0)


@pytest.mark.parametrize(
    ("draw", "message"),
    [
        (lambda: TopK("n", 1.5, str), wording("k of 1.5")),
    ],
)
def test_arguments_out_of_range_are_refused_when_drawn(draw, message):
    with pytest.raises(GraphError, match=message):
        draw()
