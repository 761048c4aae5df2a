"""Python looks for garbage less often while a run works, and as the user has set it otherwise."""

import gc
from collections.abc import Iterator

import pytest

import streamweave_lab as sw
from streamweave_lab.graph.items.gc_pacing import (
    YOUNG_OBJECTS,
    collect_as_before,
    collect_less_often,
    collecting_less_often,
)


@pytest.fixture(autouse=True)
def _own_thresholds() -> Iterator[None]:
    before = gc.get_threshold()
    yield
    gc.set_threshold(*before)


def thresholds_in_a_run() -> set[int]:
    seen: list[int] = []
    look = sw.ForEach("look", lambda _: seen.append(gc.get_threshold()[0]))
    sw.Graph("g", sw.Replay("n", range(100)) >> look).run_to_end()
    return set(seen)


def test_the_threshold_is_higher_during_a_slice_and_as_before_afterwards() -> None:
    gc.set_threshold(700, 10, 10)
    assert 20_000 in thresholds_in_a_run()
    assert gc.get_threshold() == (700, 10, 10)


@pytest.mark.parametrize("chosen", [0, 50_000])
def test_a_user_who_has_turned_the_collector_off_or_set_it_higher_is_left_alone(chosen: int) -> None:
    gc.set_threshold(chosen, 10, 10)
    assert thresholds_in_a_run() == {chosen}


def test_a_threshold_that_a_function_sets_stays() -> None:
    gc.set_threshold(700, 10, 10)
    tune = sw.ForEach("tune", lambda _: gc.set_threshold(1_234, 5, 5))
    sw.Graph("g", sw.Replay("n", [1]) >> tune).run_to_end()
    assert gc.get_threshold() == (1_234, 5, 5)


def test_a_reading_thread_keeps_the_threshold_raised_when_the_loop_rests_and_then_restores_it():
    usual = gc.get_threshold()
    of_the_loop = collect_less_often()
    with collecting_less_often():
        collect_as_before(of_the_loop)
        assert gc.get_threshold()[0] == YOUNG_OBJECTS
    assert gc.get_threshold() == usual
