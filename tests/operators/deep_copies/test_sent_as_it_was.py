"""An item that its node changes after sending it arrives as it was when it was sent."""

from collections import defaultdict, deque
from dataclasses import dataclass
from typing import Any, NamedTuple

import pytest

import streamweave_lab as sw


class Visit(NamedTuple):
    who: int
    pages: Any


@dataclass(frozen=True)
class Session:
    who: int
    pages: Any


SHAPES = {
    "itself": lambda who, pages: pages,
    "in a tuple": lambda who, pages: (who, pages),
    "in a NamedTuple": Visit,
    "in a dict": lambda who, pages: {"who": who, "pages": pages},
    "in a dataclass": Session,
}


class ByKey(sw.KeyedStep[int, int, Any]):
    pages = sw.PerKey[Any]([])

    def __init__(self, name, shape):
        super().__init__(name, key=lambda n: n % 2)
        self.shape = shape

    def on_item(self, item):
        self.pages.append(item)
        if len(self.pages) == 2:
            self.emit(self.out, self.shape(self.key, self.pages))
            self.pages.clear()


class Later(ByKey):
    """Sends by a timer."""

    def on_item(self, item):
        self.pages.append(item)
        self.at(100.0)

    def on_timer(self, time):
        self.emit(self.out, self.shape(self.key, self.pages))
        self.pages.clear()


def sent(node, items=range(4)):
    return sw.Graph("g", sw.Replay("s", items, time=float) >> node >> sw.Collect("c")).run_to_end()["c"].items


@pytest.mark.parametrize("kind", [ByKey, Later])
@pytest.mark.parametrize("shape", SHAPES)
def test_a_list_of_a_key_that_is_sent_and_cleared_arrives_full(kind, shape):
    make = SHAPES[shape]
    assert sent(kind("n", make)) == [make(0, [0, 2]), make(1, [1, 3])]


class Buffer(sw.Step[int, Any]):
    def __init__(self, name, shape=SHAPES["itself"], make=list):
        super().__init__(name)
        self.shape, self.make = shape, make

    def opened(self):
        self.buffer = self.make()

    def on_item(self, item):
        if isinstance(self.buffer, dict):
            self.buffer[item] = item
        elif isinstance(self.buffer, set):
            self.buffer.add(item)
        else:
            self.buffer.append(item)
        if len(self.buffer) == 2:
            self.emit(self.out, self.shape(item, self.buffer))
            self.buffer.clear()


@pytest.mark.parametrize(
    ("make", "expected"),
    [
        (list, [[0, 1], [2, 3]]),
        (deque, [deque([0, 1]), deque([2, 3])]),
        (dict, [{0: 0, 1: 1}, {2: 2, 3: 3}]),
        (lambda: defaultdict(int), [{0: 0, 1: 1}, {2: 2, 3: 3}]),
        (set, [{0, 1}, {2, 3}]),
    ],
)
def test_a_buffer_of_a_step_that_is_sent_and_cleared_arrives_full(make, expected):
    assert sent(Buffer("n", make=make)) == expected


def test_a_buffer_in_a_tuple_that_is_sent_and_cleared_arrives_full():
    assert sent(Buffer("n", SHAPES["in a tuple"])) == [(1, [0, 1]), (3, [2, 3])]


def test_a_growing_list_is_sent_with_its_length_at_the_time():
    class Growing(sw.Step[int, list[int]]):
        def opened(self):
            self.seen = []

        def on_item(self, item):
            self.seen.append(item)
            self.emit(self.out, self.seen)

    assert sent(Growing("n")) == [[0], [0, 1], [0, 1, 2], [0, 1, 2, 3]]


def test_an_item_that_the_node_does_not_keep_is_sent_itself():
    class Through(sw.Step[Any, Any]):
        def opened(self):
            self.table = {}

        def on_item(self, item):
            self.emit(self.out, item)

    rows = [{"n": 1}, [2], (3, [4])]
    graph = sw.Graph("g", sw.Replay("s", rows) >> Through("n") >> sw.Collect("c"))
    assert all(one is other for one, other in zip(graph.run_to_end()["c"].items, rows, strict=True))
