"""Which rows count as added, removed or changed."""

from dataclasses import dataclass
from typing import Any

import numpy as np
import pytest

from streamweave_lab.engine.previewing.differences import compare, content_of


@dataclass
class Order:
    id: int


def difference(before: list[Any], after: list[Any], *key: str, by_position: bool = False) -> tuple[Any, ...]:
    found = compare(before, after, key, by_position=by_position)
    return found["removed"], found["added"], [*zip(found["changed_from"], found["changed_to"], strict=True)]


def cycle() -> list[Any]:
    items: list[Any] = [1]
    items.append(items)
    return items


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (float("nan"), float("nan")),
        ({"a": 1, "b": 2}, {"b": 2, "a": 1}),
        ({8, 0}, {0, 8}),
        (Order(1), Order(1)),
        (ValueError("x"), ValueError("x")),
        (np.eye(2), np.asfortranarray(np.eye(2))),
        (cycle(), cycle()),
        pytest.param(10**5000, 10**5000, id="huge"),
    ],
)
def test_equal_data_has_equal_content(one: Any, other: Any) -> None:
    assert content_of(one) == content_of(other)


def test_other_data_has_other_content() -> None:
    values = [1, 1.0, "1", True, None, [1], (1,), [1, 2], [2, 1], {"a": 1}, {"a": 2}, {"b": 1}, Order(1), Order(2)]
    values += [ValueError("x"), ValueError("y"), KeyError("x"), np.zeros(2), np.ones(2), range(1), range(2)]
    assert len(set(map(content_of, values))) == len(values)


def test_order_makes_no_difference_but_the_number_of_equal_rows_does() -> None:
    assert difference([1, 2, 2], [2, 1, 2], by_position=True) == ([], [], [])
    assert difference([1, 2, 2], [2, 1, 1]) == ([2], [1], [])


def test_rows_are_paired_by_the_key_of_the_sink() -> None:
    before, after = [{"k": 1, "v": 5}, {"k": 2, "v": 6}], [{"k": 3, "v": 6}, {"k": 1, "v": 7}]
    assert difference(before, after, "k") == ([before[1]], [after[0]], [(before[0], after[1])])


def test_without_a_key_rows_are_paired_by_the_fields_that_tell_them_apart() -> None:
    before = [{"v": v, "day": day, "shop": shop} for v, (day, shop) in enumerate([(1, "a"), (1, "b"), (2, "a")])]
    after = [{**row, "v": row["v"] + 10} for row in reversed(before)]
    assert difference(before, after) == ([], [], [*zip(reversed(before), after, strict=True)])


def test_results_of_a_node_that_sends_one_for_each_item_are_paired_by_position() -> None:
    assert difference([1, 2, 3], [1, 4, 6], by_position=True) == ([], [], [(2, 4), (3, 6)])
    assert difference([1, 2, 3], [4, 6], by_position=True) == ([1, 2, 3], [4, 6], [])
