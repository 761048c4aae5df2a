"""Reduce: a running value for each key."""

import operator
from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab import Reduce
from streamweave_lab.errors import GraphError
from streamweave_lab.testing import Drive
from tests.messages import wording


def tally(seen, word):
    return word, seen[1] + 1


WORDS = Reduce("words", tally, initial=("", 0), key=lambda word: word)


def test_each_item_sends_the_new_value_of_its_key():
    drive = Drive(WORDS).batch(["a", "b", "a"], [1.0, 2.0, 3.0])
    assert drive.out["out"] == [("a", 1), ("b", 1), ("a", 2)]
    assert drive.times["out"] == [1.0, 2.0, 3.0]


def test_without_a_key_there_is_one_value_for_all():
    assert Drive(Reduce("total", lambda a, b: a + b, initial=0)).batch([1, 2, 3]).out["out"] == [1, 3, 6]


def test_values_continue_between_batches_and_start_anew_in_another_run():
    assert Drive(WORDS).batch(["a"]).batch(["a"]).out["out"] == [("a", 1), ("a", 2)]
    assert Drive(WORDS).batch(["a"]).out["out"] == [("a", 1)]


def test_an_item_on_which_the_function_raises_does_not_change_the_value():
    ratio = Reduce("ratio", lambda value, item: value / item, initial=8.0)
    drive = Drive(ratio).batch([2, 0, 2], [1.0, 2.0, 3.0])
    assert (drive.out["out"], drive.times["out"]) == ([4.0, 2.0], [1.0, 3.0])
    assert [(f.item, f.time) for f in drive.failures] == [(0, 2.0)]


def test_a_number_may_become_another_number_and_then_a_list_that_is_changed_in_place():
    def grow(value, item):
        if item < 3:
            return value + item
        value = value if isinstance(value, list) else [value]
        value.append(item)
        return value

    drive = Drive(Reduce("r", grow, initial=0)).batch([1, 0.5, None, 3, 4])
    assert drive.out["out"] == [1, 1.5, [1.5, 3], [1.5, 3, 4]]
    assert [failure.item for failure in drive.failures] == [None]


def test_an_item_without_a_hashable_key_leaves_by_error():
    drive = Drive(Reduce("r", lambda n, _: n + 1, initial=0, key=lambda item: item["key"])).batch(
        [{}, {"key": []}, {"key": 1}]
    )
    assert drive.out["out"] == [1]
    assert [type(f.error) for f in drive.failures] == [KeyError, TypeError]


def test_every_key_begins_with_its_own_copy_of_the_initial_value():
    def append(items, item):
        return [*items, item]

    def append_in_place(items, item):
        items.append(item)
        return items

    for f in (append, append_in_place):
        drive = Drive(Reduce("r", f, initial=[], key=lambda n: n % 2)).batch([1, 2, 3])
        assert drive.out["out"] == [[1], [2], [1, 3]]


IN_PLACE = {
    "list": (lambda seen, n: seen.append(n) or seen, [], [[1], [1, 2], [1, 2, 3]]),
    "dict": (lambda seen, n: seen.update({n: n}) or seen, {}, [{1: 1}, {1: 1, 2: 2}, {1: 1, 2: 2, 3: 3}]),
    "set": (operator.ior, set(), [{1}, {1, 2}, {1, 2, 3}]),
    "Counter": (operator.iadd, Counter(), [Counter("a"), Counter("ab"), Counter("abc")]),
}


@pytest.mark.parametrize("kind", IN_PLACE)
def test_a_value_changed_in_place_is_sent_as_a_copy_for_each_item(kind):
    f, initial, sent = IN_PLACE[kind]
    items = {"set": [{1}, {2}, {3}], "Counter": [Counter(c) for c in "abc"]}.get(kind, [1, 2, 3])
    drive = Drive(Reduce("r", f, initial=initial)).batch(items[:2]).batch(items[2:])
    assert drive.out["out"] == sent


def test_changing_values_in_place_does_not_change_a_snapshot():
    node = Reduce("r", lambda seen, n: seen.append(n) or seen, initial=[])
    drive = Drive(node).batch([1])
    kept = drive.node.snapshot()
    drive.batch([2])
    assert kept == {None: [1]}
    for _ in range(2):
        again = Drive(node)
        again.node.restore(kept)
        again.batch([3])
        assert again.out["out"] == [[1, 3]]


def test_a_key_that_is_no_function_is_refused_when_it_is_drawn():
    with pytest.raises(GraphError, match=wording("key= needs a function, a field name or a list of names, not 3")):
        Reduce("r", tally, initial=0, key=3)


@given(st.lists(st.lists(st.sampled_from("abc"))))
def test_the_last_values_are_those_of_a_plain_loop_however_batches_are_cut(batches):
    drive = Drive(WORDS)
    for batch in batches:
        drive.batch(batch)
    assert dict(drive.out["out"]) == Counter(word for batch in batches for word in batch)


@pytest.mark.parametrize(("f", "initial", "good"), [(int.__add__, 0, 1), (set.__or__, set(), {1})])
def test_an_item_for_which_the_function_returns_not_implemented_is_refused(f, initial, good) -> None:
    total = sw.Reduce("total", f, initial=initial)
    path = sw.Replay("items", [good, 0.5, good]) >> total >> sw.Collect("all")
    run = sw.Graph("g", path, total.error >> sw.Collect("bad")).run_to_end()
    assert run["all"].items == [good, f(good, good)]
    (failure,) = run["bad"].items
    assert (failure.item, type(failure.error)) == (0.5, TypeError)
    assert "operator.add" in str(failure.error)
