"""KeptResults gives each result to one equal item, and stays within its size."""

import threading

import pytest

from streamweave_lab.engine.core.runners.calls import kept_results
from streamweave_lab.engine.core.runners.calls.kept_results import KeptResults, key_of, result_of, value_of
from streamweave_lab.errors import StateError


def result(number, item, value=None):
    return result_of(number, key_of(item), "1", value, in_memory=False)


def taken(kept, *items):
    return [found and value_of(found) for found in map(kept.take, map(key_of, items))]


def test_equal_items_get_their_results_in_order_and_each_only_once():
    kept = KeptResults([result(1, "a", "second"), result(2, "b", "other"), result(0, "a", "first")])
    assert taken(kept, "a", "c", "a", "a", "b") == ["first", None, "second", None, "other"]
    assert not kept.unused


def test_the_results_of_items_that_have_passed_serve_no_other_but_stay_for_going_back():
    kept = KeptResults([result(4, "a", "passed"), result(5, "a", "to come")], 5)
    assert (taken(kept, "a", "a"), [*kept.noted]) == (["to come", None], [4])


def test_unused_results_are_saved_in_order_as_if_their_items_came_next():
    kept = KeptResults([result(7, "a", 1), result(3, "b", 2), result(9, "b", 3)])
    assert [(each.number, value_of(each)) for each in kept.all_unused(20)] == [(20, 2), (21, 1), (22, 3)]


@pytest.mark.parametrize(("items", "last"), [("xxxb", 2), ("xxxxb", None), ("xxxaxxxb", 2), ("axxxxb", None)])
def test_results_are_forgotten_after_too_many_items_in_a_row_without_one(items, last, monkeypatch):
    monkeypatch.setattr(kept_results, "_SPARE_ITEMS", 3)
    assert taken(KeptResults([result(0, "a", 1), result(1, "b", 2)]), *items)[-1] == last


@pytest.mark.parametrize(("item_bytes", "value"), [(30_000, None), (0, "x" * 30_000)])
def test_items_and_results_use_up_the_room_and_those_of_earlier_runs_make_way(item_bytes, value, monkeypatch):
    monkeypatch.setattr(kept_results, "_MOST_BYTES", 50_000)
    kept = KeptResults([result(0, "a", "x" * 30_000)], 1)
    assert (kept.has_room(), [*kept.noted]) == (True, [0])
    kept.note(result(1, "b", value), item_bytes)
    assert (kept.has_room(), [*kept.noted]) == (True, [1])
    kept.note(result(2, "c", value), item_bytes)
    assert not kept.has_room()
    kept.forget_before(2)
    assert (kept.has_room(), [*kept.noted]) == (True, [2])


def test_what_is_not_plain_data_is_kept_only_in_memory():
    lock = threading.Lock()
    for item, value in (1, lock), (lock, 1):
        assert value_of(result_of(0, key_of(item), "1", value, in_memory=True)) is value
        with pytest.raises(StateError, match="not plain data"):
            value_of(result(0, item, value))


def test_an_item_with_a_handle_has_the_key_of_its_copy_and_of_no_other():
    lock, other = threading.Lock(), threading.Lock()
    rows = [{"n": 1, "lock": lock}, {"n": 1, "lock": lock}, {"n": 2, "lock": lock}, {"n": 1, "lock": other}]
    first, *others = (key_of(row).digest for row in rows)
    assert [each == first for each in others] == [True, False, False]


def test_the_key_of_an_item_never_changes_its_length_because_stores_have_it():
    assert len(key_of("a").digest) == 16
