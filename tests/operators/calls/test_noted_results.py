"""Which results a Call notes, for how long, and which of them a resumed one uses."""

from itertools import count

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.runners.calls import kept_results
from streamweave_lab.engine.core.runners.calls.kept_results import KeptResults, Result, key_of, result_of, value_of
from streamweave_lab.errors import StateError
from tests.operators.calls.bench import Replayable, Silent, bench, numbers
from tests.operators.calls.services import busy

__all__ = ["bench"]  # a fixture

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")


class Odd:
    def __init__(self, n=0):
        self.n = n


class Model(sw.Config):
    size: int = 1


async def same(item, *_):
    return item


async def corrected(item, *_):
    return item, "corrected"


def results_for(bench, items, f=same, **options):
    return bench(f=f, sources=[Replayable], **options).feed(items).runner.all_results()


def counters(call):
    counted = call.runner.facts.counters
    return counted["reused_results"](), counted["repeated_calls"]()


# --- Noting ---


@pytest.mark.parametrize(
    ("sources", "can_resume", "noted"),
    [([Replayable], True, [0, 2]), ([Replayable, Silent], True, []), ([Replayable], False, [])],
)
def test_results_that_have_left_are_noted_only_if_a_resume_can_bring_their_items_again(
    bench, sources, can_resume, noted
):
    call = bench({1: [KeyError()]}, sources=sources, engine={"needs_final_snapshots": can_resume}).feed(range(3))
    assert numbers(call.runner.all_results()) == noted


def test_they_are_kept_back_to_the_checkpoint_before_the_newest_and_freed_at_the_end(bench):
    call, kept = bench(sources=[Replayable]), []
    for items in ([0, 1], [2], [3]):
        assert call.feed(items).checkpoint().marks["results"] == []
        kept.append(numbers(call.runner.all_results()))
    assert kept == [[0, 1], [2], [3]]
    call.runner.forget_results()
    assert call.runner.all_results() == []


def test_the_snapshot_of_a_failed_run_has_each_result_once_but_no_error(bench):
    call = bench({1: [9], 3: [KeyError()]}, concurrency=2, sources=[Replayable]).feed([0, 1, 2, 2.0, 3])
    marks = call.do(call.core.fail, "out", KeyError()).wait(10).runner.own_marks()
    assert (marks["passed"], numbers(marks["results"])) == (1, [0, 1, 2])


def test_a_call_stops_at_the_item_that_fails_the_run(bench):
    call = bench({1: [KeyError()]}, has_error_port=False).feed([0, 1])
    assert (call.runner.holds, call.runner.own_marks()["passed"]) == (1, 1)


def test_a_result_is_saved_as_it_was_when_its_call_ended(bench):
    shared = ["first"]

    async def ask(n):
        if n == 0:
            raise busy()
        return shared

    call = bench(f=ask, attempts=2, delay=60, sources=[Replayable]).feed([0, 1])
    shared[0] = "changed"
    assert [value_of(Result(*each)) for each in call.checkpoint().marks["results"]] == [["first"]]


@pytest.mark.parametrize("in_memory", [False, True])
def test_a_result_that_is_no_plain_data_serves_only_in_memory_and_only_if_it_has_not_left(bench, in_memory):
    options = {"sources": [Replayable], "engine": {"may_hand_over": in_memory}}
    odd = Odd()

    async def ask(n):
        if n == 0:
            raise busy()
        return odd

    earlier = bench(f=ask, attempts=2, delay=60, **options).feed([2, 0, 1])
    assert Result(*earlier.runner.all_results()[0]).value is None
    call = bench(resume=earlier.suspend(), **options)
    assert (call.out, counters(call)) == (([0, odd], (1, 0)) if in_memory else ([0, 1], (0, 1)))
    assert len(call.told("call.repeated")) == (not in_memory)
    assert len(call.told("call.old_results") + call.told("call.results_kept")) == in_memory
    assert numbers(call.wait(1).runner.all_results()) == ([1] if in_memory else [1, 2])


# --- Using ---


def test_a_result_serves_once_and_is_noted_again_under_the_new_number_of_its_item(bench):
    call = bench(f=same, later=results_for(bench, "xy")).feed("yzy")
    assert (call.out, counters(call)) == ([*"yzy"], (1, 0))
    assert call.told("call.results_kept") == ["call has kept 2 results of finished calls"]
    assert numbers(call.runner.all_results()) == [0, 3]
    assert numbers(call.checkpoint().marks["results"]) == [3]
    assert call.end().core.final_snapshots["call"].marks["results"] == []


def test_a_run_that_has_gone_back_uses_no_result_of_another_function(bench):
    call = bench(f=corrected, later=results_for(bench, "x")).feed("x")
    assert (call.out, call.told("call.results_kept")) == ([("x", "corrected")], [])


@pytest.mark.parametrize(
    ("options", "old"),
    [({}, "1 of them from the old function;"), ({"config": Model, "settings": Model()}, "or its old settings;")],
)
def test_one_that_continues_uses_them_and_warns(bench, options, old):
    saved = bench({0: [busy()]}, attempts=2, delay=60, **options).feed([0, 1]).suspend()
    call = bench(f=corrected, resume=saved, **options)
    assert (call.out, [old in text for text in call.told("call.old_results")]) == ([(0, "corrected"), 1], [True])


@pytest.mark.parametrize(("config", "size", "reused"), [(Model, 1, 1), (Model, 2, 0), (None, 2, 1)])
def test_results_are_forgotten_when_the_function_gets_other_settings(bench, config, size, reused):
    options = {"f": same, "config": config, "settings": Model()}
    later = results_for(bench, "x", **options)
    call = bench(later=later, **options)
    call.do(call.core.send_barrier, config=Model(size=size)).feed("x")
    assert (counters(call)[0], call.runner.config) == (reused, Model(size=size))
    assert counters(bench(later=later, **options | {"settings": Model(size=size)}).feed("x"))[0] == reused


def test_new_settings_reach_the_function(bench):
    async def ask(_, model):
        return model.size

    call = bench(f=ask, config=Model, settings=Model())
    assert call.do(call.core.send_barrier, config=Model(size=2)).feed("x").out == [2]


# --- The results by themselves ---


def result(number, item="x", value=b""):
    return Result(number, key_of(item).digest, "", value)


def test_keys_are_equal_for_equal_items_and_have_a_stored_form():
    assert key_of({"a": [1]}) == key_of({"a": [1]}) != key_of({"a": [2]})
    assert key_of("x").digest.hex() == "8f8a0d6489423c56fdeb163bbd966848"
    first, copy, other = map(key_of, (Odd(1), Odd(1), Odd(2)))
    assert first.digest == copy.digest != other.digest
    assert first.handles[0].n == 1


def test_items_too_large_to_compare_have_keys_of_their_own(monkeypatch):
    class TooLarge:
        handles = {}  # noqa: RUF012 - never changed

        def as_bytes(self):
            return None

    monkeypatch.setattr(kept_results, "imprint_of_items", lambda _: TooLarge())
    one, other = Odd(), Odd()
    assert key_of(one) == key_of(one)
    assert key_of(one).digest != key_of(other).digest


@pytest.mark.parametrize(("item", "value"), [(count(), 1), ("x", count())], ids=["item", "result"])
def test_what_is_no_plain_data_is_kept_only_in_memory(item, value):
    assert value_of(result_of(0, key_of(item), "", value, in_memory=True)) is value
    with pytest.raises(StateError, match="not plain data"):
        value_of(result_of(0, key_of(item), "", value, in_memory=False))


def test_results_from_the_first_number_on_serve_in_their_order_and_earlier_ones_stay_noted():
    kept = KeptResults([result(2), result(4), result(1), result(3, "y"), result(5)], 2)
    assert [*kept.noted] == [1]
    assert [(each.number, each.key == key_of("y").digest) for each in kept.all_unused(7)[:3]] == [
        (7, False),
        (8, True),
        (9, False),
    ]
    assert [getattr(kept.take(key_of(item)), "number", None) for item in "xxyxx"] == [2, 4, 3, 5, None]
    assert kept.unused == {}
    assert KeptResults([result(0)]).take(key_of("x"))


@pytest.mark.parametrize(("items", "serves"), [("??x??x", [True, True]), ("???x", [False]), ("x???x", [True, False])])
def test_unused_results_are_forgotten_after_too_many_items_in_a_row_without_one(items, serves, monkeypatch):
    monkeypatch.setattr(kept_results, "_SPARE_ITEMS", 2)
    kept = KeptResults([result(0), result(1)])
    taken = [(item, kept.take(key_of(item))) for item in items]
    assert [each is not None for item, each in taken if item == "x"] == serves


def test_noting_stops_at_a_size_until_results_of_earlier_runs_or_before_a_checkpoint_make_way(monkeypatch):
    monkeypatch.setattr(kept_results, "_BYTES_OF_AN_ENTRY", 10)
    monkeypatch.setattr(kept_results, "_MOST_BYTES", 30)
    kept = KeptResults([result(0, value=None)], 1)
    kept.note(result(1, value=b"1234"), 5)
    assert (kept.has_room(), [*kept.noted]) == (True, [0, 1])
    kept = KeptResults([result(0, value=None)], 1)
    kept.note(result(1, value=b"12345"), 5)
    assert (kept.has_room(), [*kept.noted]) == (True, [1])
    kept.note(result(2), 0)
    assert not kept.has_room()
    kept.forget_before(2)
    assert (kept.has_room(), [*kept.noted]) == (True, [2])


def test_a_full_node_notes_no_more(bench, monkeypatch):
    monkeypatch.setattr(kept_results, "_MOST_BYTES", 1)
    assert numbers(results_for(bench, "xy")) == [0]
