"""A refused item keeps itself in memory, and not the items that came with it."""

import gc
import weakref
from collections.abc import Callable
from typing import Any

import pytest

import streamweave_lab as sw


class Item:
    """A thing that can be watched while it is alive."""

    def __init__(self, number: int) -> None:
        self.number = number


def refuse_some(item: Item) -> Item:
    if item.number % 100 == 0:
        raise ValueError(f"{item.number} cannot be used")
    return item


class Stepwise(sw.Step[Item, Item]):
    def on_item(self, item: Item) -> None:
        self.emit(self.out, refuse_some(item))


NODES: dict[str, Callable[[], Any]] = {
    "Map": lambda: sw.Map("work", refuse_some),
    "Filter": lambda: sw.Filter("work", refuse_some),
    "FlatMap": lambda: sw.FlatMap("work", lambda item: [refuse_some(item)]),
    "Reduce": lambda: sw.Reduce("work", lambda _, item: refuse_some(item), initial=None),
    "a step of the user's": lambda: Stepwise("work"),
}


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", NODES)
def test_collected_failures_do_not_keep_the_batches_alive_in_which_they_came(kind: str) -> None:
    alive: list[weakref.ref[Item]] = []

    def make(number: int) -> Item:
        item = Item(number)
        alive.append(weakref.ref(item))
        return item

    work = NODES[kind]()
    items = sw.Replay("numbers", range(20_000)) >> sw.Map("make", make) >> work
    run = sw.Graph("g", items >> sw.Count("good"), work.error >> sw.Collect("refused")).run_to_end()
    gc.collect()
    assert len(run["refused"].items) == 200
    assert sum(ref() is not None for ref in alive) <= 2 * 200  # a Reduce's function also has the item before


def test_the_traceback_of_a_failure_still_shows_where_it_was_raised_and_with_what() -> None:
    items = sw.Replay("numbers", range(2_000)) >> sw.Map("make", Item)
    work = sw.Map("work", refuse_some)
    graph = sw.Graph("g", items >> work >> sw.Count("good"), work.error >> sw.Collect("refused"))
    for failure in graph.run_to_end()["refused"].items:
        trace = failure.error.__traceback__
        while trace.tb_next is not None:
            trace = trace.tb_next
        assert trace.tb_frame.f_code.co_name == "refuse_some"
        assert trace.tb_frame.f_locals["item"] is failure.item
