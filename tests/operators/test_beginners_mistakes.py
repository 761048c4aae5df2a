"""Mistakes of beginners, and the messages that say what to write instead."""

import math
from collections.abc import Callable

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.testing import Drive
from tests.messages import mentions


async def fetch(item: int) -> int:
    return item


MISTAKES: dict[str, tuple[Callable[[], object], str]] = {
    "the number of a column as time": (
        lambda: sw.Replay("n", [{"t": 1}], time=0),  # type: ignore[arg-type]
        r"Replay\('n'\): time= needs a function, a field name or a list of names, not 0",
    ),
    "Python's own sum": (
        lambda: sw.Window("w", sum, sw.Tumbling(seconds=5)),
        r"Window\('w'\): sum is Python's own; write sw.sum\(…\)",
    ),
    "a number as text": (
        lambda: sw.MapAsync("m", fetch, concurrency="3"),  # type: ignore[call-overload]
        r"MapAsync\('m'\): concurrency must be a whole number, not '3'",
    ),
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_the_message_names_the_node_the_argument_and_what_to_write(mistake: str) -> None:
    make, message = MISTAKES[mistake]
    with pytest.raises(GraphError, match=message):
        make()


def test_the_error_for_a_flat_map_without_a_result_asks_for_an_empty_list() -> None:
    nothing = sw.FlatMap("parts", lambda item: None)
    graph = sw.Graph("g", sw.Replay("n", [1]) >> nothing >> sw.Count("n-out"), nothing.error >> sw.Collect("refused"))
    assert mentions(str(graph.run_to_end()["refused"].items[0].error), "return [] to send nothing")


def test_nan_is_no_event_time():
    class Timed(sw.Step[float, float]):
        def on_item(self, item):
            self.emit(self.out, item, item)

    drive = Drive(Timed("t")).batch([1.0, math.nan, 2.0])
    assert drive.times["out"] == [1.0, 2.0]
    assert mentions(str(drive.failures[0].error), "an event time of nan")


def test_a_policy_without_the_name_of_its_node_is_refused_with_an_example() -> None:
    with pytest.raises(sw.errors.GraphError, match='"parse": "skip"'):
        sw.Graph("g", sw.Replay("n", [1]) >> sw.Count("c"), supervise="skip")
