"""Annotations that name what is not there yet, or only for type checkers.

This file has no `from __future__ import annotations` on purpose: Python 3.14 evaluates such annotations late, and older
versions at once, so that only a text can name what comes later.
"""

import inspect
import sys
import textwrap
import types
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Literal, TypedDict

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors.messages.formats import takes_context
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.typehints import annotations_of, as_written, evaluated, hints_of, signature_of

if TYPE_CHECKING:
    from decimal import Decimal as Money


class Split(sw.Step["Reading", "Reading"]):
    hot: sw.Out["Reading"]
    paid: sw.Out["Money"]

    def on_item(self, item: "Reading") -> None:
        self.emit(self.hot, item)


def measured(number: int) -> "Reading":
    return Reading(number)


def priced(number: "Money") -> "Money":
    return number


def raised(text: str) -> str:
    return text.upper()


class Reading:
    def __init__(self, value: int) -> None:
        self.value = value


def test_a_port_may_carry_a_class_that_is_defined_later():
    split = Split("split")
    assert [*split.outputs] == ["out", "error", "hot", "paid"]
    graph = sw.Graph(
        "later",
        sw.Replay("numbers", [1, 2]) >> sw.Map("measured", measured) >> split,
        split.hot >> sw.Collect("all"),
        split.paid >> sw.Count("paid"),
        split.out >> sw.Count("others"),
    )
    assert [reading.value for reading in graph.run_to_end()["all"].items] == [1, 2]


def test_items_of_a_later_class_are_checked_where_they_are_drawn_to():
    with pytest.raises(GraphError, match=r"sends Reading, but up.in takes str"):
        sw.Graph("wrong", sw.Replay("n", [1]) >> sw.Map("measured", measured) >> sw.Map("up", raised) >> sw.Count("c"))


def test_a_class_that_only_type_checkers_see_is_no_obstacle():
    graph = sw.Graph("priced", sw.Replay("n", [1]) >> sw.Map("priced", priced) >> sw.Collect("all"))
    assert graph.run_to_end()["all"].items == [1]


UNQUOTED = """
    import streamweave_lab as sw
    from typing import TYPE_CHECKING
    if TYPE_CHECKING:
        from decimal import Decimal as Money

    class Split(sw.Step[int, int]):
        hot: sw.Out[Reading]
        paid: sw.Out[Money]

        def __init__(self, name: str, limit: Money = 1) -> None:
            super().__init__(name)

        def on_item(self, item: Money) -> Money:
            self.emit(self.hot, item)

    class Settings(sw.Config):
        limit: Limit

    class Limit(sw.Config):
        most: int = 3

    def measured(number: int) -> Reading: return number
    def priced(number: Money) -> int: return number
    class Reading: ...

    split = Split("split")
    graph = sw.Graph("later",
        sw.Replay("n", [1]) >> sw.Map("measured", measured) >> sw.Map("priced", priced) >> split >> sw.Count("others"),
        split.hot >> sw.Collect("all"), split.paid >> sw.Count("paid"))
    items = graph.run_to_end()["all"].items
    most = Settings(limit={"most": 4}).limit.most
"""


@pytest.mark.skipif(sys.version_info < (3, 14), reason="older versions evaluate these annotations at once")
def test_names_without_quotes_may_come_later_too():
    module = types.ModuleType("unquoted")
    sys.modules["unquoted"] = module
    exec(compile(textwrap.dedent(UNQUOTED), "unquoted.py", "exec", dont_inherit=True), vars(module))
    assert (module.items, module.most) == ([1], 4)


def test_the_same_program_runs_where_annotations_are_texts():
    """As in a module that begins with `from __future__ import annotations`."""
    module = types.ModuleType("postponed")
    sys.modules["postponed"] = module
    source = "from __future__ import annotations\n" + textwrap.dedent(UNQUOTED)
    exec(compile(source, "postponed.py", "exec", dont_inherit=True), vars(module))
    assert (module.items, module.most) == ([1], 4)


AROUND_THE_GRAPH = {
    "columns of a file": """
        class Order(TypedDict):
            paid: Money

        class Refund(Order):
            reason: str

        file = sw.connectors.CSVFile("file", "refunds.csv", columns=Refund)
        sw.Graph("refunds", sw.Replay("rows", [{"reason": "late", "paid": 1}]) >> file).run_to_end()
        assert Path("refunds.csv").read_text().split() == ["paid,reason", "1,late"]
    """,
    "format of messages": """
        def parse(data: bytes, context: SerializationContext) -> Money: ...

        assert takes_context(parse)
    """,
}


@pytest.mark.parametrize("program", AROUND_THE_GRAPH)
def test_connectors_take_annotations_that_only_type_checkers_know(program, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    names = {"sw": sw, "Path": Path, "TypedDict": TypedDict, "takes_context": takes_context}
    exec(late_annotations() + textwrap.dedent(AROUND_THE_GRAPH[program]), names)


def late_annotations():
    return "" if sys.version_info >= (3, 14) else "from __future__ import annotations"


@pytest.mark.parametrize(
    ("annotation", "expected"),
    [
        ("Reading", Reading),
        (list["Reading"], list[Reading]),
        ("int | None", int | None),
        (Literal["Reading"], Literal["Reading"]),
        (None, type(None)),
        (inspect.Parameter.empty, Any),
        ("Nobody", Any),
        (list["Nobody"], Any),  # noqa: F821
        ("1 +", Any),
        ("1 / 0", Any),
    ],
)
def test_what_an_annotation_stands_for(annotation, expected):
    assert evaluated(annotation, globals()) == expected


def test_one_name_that_is_not_there_hides_no_other():
    def made(first: "Nobody", second: "Reading") -> None: ...  # noqa: F821

    assert hints_of(made) == {"first": Any, "second": Reading, "return": type(None)}
    assert [*signature_of(made).parameters] == ["first", "second"]


def test_an_annotation_is_shown_as_it_was_written():
    class Kept:
        plain: int
        text: "ClassVar[Nobody]"  # noqa: F821
        whole: ClassVar[str]

    assert [as_written(each) for each in annotations_of(Kept).values()] == [
        "int",
        "ClassVar[Nobody]",
        "typing.ClassVar[str]",
    ]
