"""A user's node is exact only if it keeps nothing. Otherwise a trace says "at most", and leaves no true item out."""

from __future__ import annotations

import re
from collections import deque
from functools import partial
from typing import Any, ClassVar

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.tracing.trace import Trace

NUMBERS = [1, 2, 14, 4, 28]


def trace_of(node: Any, items: Any = NUMBERS, port: str = "out") -> Trace:
    others = [node >> sw.Count("others")] if port != "out" else []
    rows = sw.Replay("numbers", items, time=float)
    return sw.Graph("own", rows >> node, node.outputs[port] >> sw.Collect("out"), *others).trace()


def origins(trace: Trace) -> list[Any]:
    whys = (trace.why(n=n + 1) for n in range(sum(map(len, trace.results.values()))))
    return [why for why in whys if why.sink == "out"]


class Scaled(sw.Step[int, int]):
    factors = (1, 2)

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.digits = re.compile(r"\d")
        self.convert = lambda text: int(text)

    def on_item(self, item: int) -> None:
        found = []
        for factor in self.factors:
            found.append(self.convert(self.digits.findall(str(item))[0]) * factor)
            self.emit(self.out, item)


class Same(sw.Map[int, int]):
    def __init__(self, name: str) -> None:
        super().__init__(name, self.same)

    def same(self, item: int) -> int:
        return item


class Pairs(sw.Batches[int]):
    def __init__(self, name: str) -> None:
        super().__init__(name, items=2)


@pytest.mark.parametrize("kind", [Scaled, Same, Pairs])
def test_a_node_that_adds_no_memory_of_its_own_is_exact(kind: Any) -> None:
    for why in origins(trace_of(kind("own"))):
        assert why.is_exact
        assert why.items == (why.result if kind is Pairs else [why.result])


# Each of these sends the present item and the one before it.


class Remembering(sw.Step[int, Any]):
    def on_item(self, item: int) -> None:
        self.emit(self.out, [each for each in (self.swap(item), item) if each])

    def swap(self, item: int) -> Any:
        before, self.last = getattr(self, "last", None), item
        return before


class Cell:
    value = None

    def swap(self, item: int) -> Any:
        before, self.value = self.value, item
        return before


def swap_in(node: Any, item: int) -> Any:
    before, node.last = getattr(node, "last", None), item
    return before


def swap_in_list(node: Any, item: int) -> Any:
    node.recent.append(item)
    return node.recent[0] if len(node.recent) > 1 else None


class Swapping(sw.Step[int, Any]):
    def on_item(self, item: int) -> None:
        self.emit(self.out, [each for each in (self.swap(item), item) if each])

    def swap(self, item: int) -> Any:
        raise NotImplementedError  # each subclass keeps the last item in its own way


class WithHelper(Swapping):
    def opened(self) -> None:
        self.cell = Cell()

    def swap(self, item: int) -> Any:
        return self.cell.swap(item)


class WithHelperInTuple(Swapping):
    def opened(self) -> None:
        self.cells = (Cell(),)

    def swap(self, item: int) -> Any:
        return self.cells[0].swap(item)


class WithHelperInClass(Swapping):
    cell: ClassVar[Cell] = Cell()

    def swap(self, item: int) -> Any:
        return self.cell.swap(item)


class WithHelperInSlot(WithHelper):
    __slots__ = ("cell",)


class SetFromOutside(Swapping):
    def swap(self, item: int) -> Any:
        return swap_in(self, item)


class FilledFromOutside(Swapping):
    def opened(self) -> None:
        self.recent: deque[int] = deque(maxlen=2)

    def swap(self, item: int) -> Any:
        return swap_in_list(self, item)


RECENT: deque[int] = deque(maxlen=2)


class InGlobal(Swapping):
    def swap(self, item: int) -> Any:
        RECENT.append(item)
        return RECENT[0]


class OnAnyShard(Remembering):
    spread = "anywhere"


class RememberingMap(sw.Map[int, Any]):
    def __init__(self, name: str) -> None:
        super().__init__(name, self.pair)

    def pair(self, item: int) -> Any:
        before, self.last = getattr(self, "last", None), item
        return [each for each in (before, item) if each]


class AcrossKeys(sw.KeyedStep[int, int, Any]):
    def __init__(self, name: str) -> None:
        super().__init__(name, key=lambda item: item)

    def on_item(self, item: int) -> None:
        self.emit(self.out, [each for each in (swap_in(self, item), item) if each])


@pytest.mark.parametrize(
    "kind",
    [
        *(Remembering, WithHelper, WithHelperInTuple, WithHelperInClass, WithHelperInSlot),
        *(SetFromOutside, FilledFromOutside, InGlobal, OnAnyShard, RememberingMap, AcrossKeys),
    ],
)
def test_a_node_that_keeps_something_says_at_most(kind: Any) -> None:
    _, *later = origins(trace_of(kind("own")))
    assert [why.result for why in later] == [[1, 2], [2, 14], [14, 4], [4, 28]]
    for why in later:
        assert not why.is_exact
        assert {*why.result} <= {*why.items}


def running_total() -> Any:
    total = 0

    def add(item: int) -> list[int]:
        nonlocal total
        total += item
        return [total]

    return add


TOTAL = 0


def add_to_global(item: int) -> list[int]:
    global TOTAL
    TOTAL += item
    return [TOTAL]


class Account:
    def __init__(self) -> None:
        self.items: list[int] = []

    def __call__(self, item: int) -> list[int]:
        self.add(item)
        return [sum(self.items)]

    def add(self, item: int) -> None:
        self.items.append(item)

    def look_up(self, item: int) -> list[int]:
        found = [*self.items]
        found.append(item)
        return found


def with_inner_total(item: int) -> list[int]:
    total = 0

    def add() -> None:
        nonlocal total
        total += item

    add()
    return [total]


def logging_to(log: list[int]) -> Any:
    return lambda item: log.append(item) or [{1: 0}.get(item, item)]


@pytest.mark.parametrize(
    ("function", "is_exact"),
    [
        (running_total(), False),
        (lambda item: add_to_global(item), False),
        (Account(), False),
        (partial(Account()), False),
        (lambda item: [Cell().swap(item)], True),
        (Account().look_up, True),
        (with_inner_total, True),
        (logging_to([]), True),
    ],
)
@pytest.mark.parametrize("kind", [sw.Map, sw.FlatMap])
def test_a_function_that_visibly_keeps_something_says_at_most(kind: Any, function: Any, is_exact: bool) -> None:
    last = origins(trace_of(kind("own", function)))[-1]
    assert (last.is_exact, last.items) == (is_exact, NUMBERS[-1:] if is_exact else NUMBERS)


def test_a_method_that_keeps_something_makes_a_column_vague_but_not_the_choice_of_a_filter() -> None:
    rows = sw.Replay("rows", [{"n": 1}, {"n": 2}])
    for node, numbers in ((sw.Assign("own", before=Cell().swap), [1, 2]), (sw.Filter("own", Cell().swap), [2])):
        assert origins(sw.Graph("g", rows >> node >> sw.Collect("out")).trace())[-1].numbers == numbers


class Later(sw.Step[int, int]):
    def opened(self) -> None:
        self.waiting: list[int] = []

    def on_item(self, item: int) -> None:
        self.waiting.append(item)
        self.wake_at(self.clock.now() + 1)

    def woken(self, now: float) -> None:
        self.finished()

    def finished(self) -> None:
        while self.waiting:
            self.reject(self.waiting.pop(), ValueError("too old"))


def test_a_kept_item_is_not_taken_for_the_last_one_because_they_are_the_same_object() -> None:
    whys = origins(trace_of(Later("own"), [1, 1, 1], port="error"))
    assert [(why.numbers, why.is_exact) for why in whys] == [([1, 2, 3], False)] * 3


class Totals(sw.KeyedStep[Any, int, int]):
    total = sw.PerKey(0)

    def on_item(self, item: int) -> None:
        self.total += item
        self.at(100)

    def on_timer(self, time: float) -> None:
        if self.key == 1:
            raise ValueError("odd")
        self.emit(self.out, self.total)


def test_a_keyed_step_has_at_most_the_items_of_the_key_also_if_its_timer_fails() -> None:
    node = Totals("own", key=lambda item: item % 2)
    path = sw.Replay("numbers", NUMBERS, time=float) >> node >> sw.Collect("out")
    trace = sw.Graph("own", path, node.error >> sw.Collect("failed")).trace()
    assert [(why.items, why.is_exact) for why in origins(trace)] == [([2, 14, 4, 28], False)]
    assert trace.why(trace.results["failed"][0]).items == [1]


def test_a_key_that_cannot_be_hashed_is_refused_as_in_a_run() -> None:
    trace = trace_of(Totals("own", key=lambda item: [item]), port="error")
    assert trace.failure is None
    assert [why.items for why in origins(trace)] == [[number] for number in NUMBERS]


def watching(base: Any, method: str, seen: list[Any]) -> Any:
    """Return a subclass that notes all that one of its methods gets and returns, if the package calls that."""

    def watch(self: Any, *arguments: Any) -> Any:
        seen.append(repr(arguments))
        result = getattr(base, method)(self, *arguments)
        seen.append(repr(result))
        return result

    return type("Watching", (base,), {method: watch, "__module__": __name__})


class InOrder(sw.KeyedStep[int, int, int]):
    in_order = True

    def on_item(self, item: int) -> None:
        self.emit(self.out, item)


@pytest.mark.parametrize(
    ("base", "method", "arguments"),
    [
        (sw.Batches, "on_batch", {"items": 2}),
        (sw.Batches, "_put_out", {"items": 2}),
        (sw.Batches, "reject", {"items": 2, "key": lambda item: 1 // (item - 4) * 0}),
        (sw.Delay, "_release", {"seconds": 1}),
        (sw.Merge, "_on_time", {}),
        (sw.TopK, "_enter", {"k": 2, "by": abs}),
        (InOrder, "_on_time", {"key": abs}),
        (InOrder, "_dispatch_item", {"key": abs}),
        (sw.Window, "advanced", {"how": lambda pane: pane.items, "size": sw.Tumbling("10s")}),
    ],
)
def test_a_subclass_that_overrides_a_method_sees_only_its_items(base: Any, method: str, arguments: Any) -> None:
    seen: list[Any] = []
    node = watching(base, method, seen)("own", **arguments)
    rows = sw.Replay("numbers", NUMBERS, time=float)
    graph = sw.Graph("own", rows >> node >> sw.Collect("out"), supervise={"own": "skip"})
    whys = origins(graph.trace())
    assert not [text for text in seen if "Made" in text]
    assert whys
    for why in whys:
        made_of = getattr(why.result, "items", why.result)
        assert not why.is_exact
        assert {*made_of} <= {*why.items} if isinstance(made_of, list | tuple) else made_of in why.items
