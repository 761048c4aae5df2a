"""What travels to worker processes and back, and what becomes of what cannot."""

import threading
from collections.abc import Callable
from typing import Any

import pytest

from streamweave_lab import Collect, Graph, LocalRun, Map, Replay
from streamweave_lab.errors import RunFailedError
from tests.messages import mentions, wording
from tests.processes import children

pytestmark = pytest.mark.usefixtures("new_children")


def drawn(name: str, f: Callable[[Any], Any], items: Any) -> Graph:
    step = Map("m", f, workers=2)
    return Graph(name, Replay("n", items) >> step >> Collect("all"), step.error >> Collect("refused"))


def ended(graph: Graph) -> LocalRun:
    run = graph.run_to_end(deterministic=False)
    assert children() == []
    return run


def test_an_item_that_cannot_travel_is_refused_alone() -> None:
    items: list[Any] = [1, threading.Lock(), 3]
    run = ended(drawn("items", lambda item: 1, items))
    assert run["all"].items == [1, 1]
    assert [failure.item for failure in run["refused"].items] == [items[1]]
    assert "cannot be sent" in str(run["refused"].items[0].error)
    assert run["m"].workers_lost == 0


def test_a_result_that_cannot_travel_back_is_refused_alone() -> None:
    run = ended(drawn("results", lambda item: threading.Lock() if item == 5 else item, range(9)))
    assert run["all"].items == [0, 1, 2, 3, 4, 6, 7, 8]
    assert [failure.item for failure in run["refused"].items] == [5]
    assert mentions(str(run["refused"].items[0].error), "the result cannot be sent back")


def test_an_error_that_cannot_be_unpickled_comes_back_with_its_class_and_text() -> None:
    def work(item: int) -> int:
        class HiddenError(Exception):
            def __init__(self, a: int, b: int) -> None:
                super().__init__(f"{a} and {b}")

        raise HiddenError(item, 2)

    (failure,) = ended(drawn("errors", work, [1]))["refused"].items
    assert (type(failure.error).__name__, str(failure.error)) == ("HiddenError", "1 and 2")


def test_a_function_that_the_worker_cannot_read_fails_the_run_and_says_so() -> None:
    class Unreadable:
        def __reduce__(self) -> Any:
            return eval, ("1 / 0",)

        def __call__(self, item: int) -> int:
            return item

    with pytest.raises(RunFailedError, match=wording("cannot read the function: ZeroDivisionError")):
        drawn("unread", Unreadable(), [1]).run_to_end(deterministic=False)
    assert children() == []


def test_large_items_both_ways_do_not_make_the_two_sides_wait_for_each_other() -> None:
    run = ended(drawn("large", lambda item: item + b"!", [bytes(1_000_000)] * 24))
    assert [len(item) for item in run["all"].items] == [1_000_001] * 24
