"""Refuse objects of this package where the value of one item is needed.

An expression takes any object for a constant. So `sw.col("door") != sw.previous("door")` would compare each door with
the aggregate itself, and be true for all. The same goes for a node or the size of a window. Such classes derive from
`NoValue`, or are registered with it. Every constant of an expression passes `check_constant`, and every argument that
takes a function passes `refuse_aggregate`.
"""

from __future__ import annotations

from abc import ABC
from collections.abc import Callable, Iterator
from itertools import islice
from types import FunctionType
from typing import TYPE_CHECKING, NoReturn

from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.showing import show

AGGREGATE_MAKERS: set[Callable[..., object]] = set()
"""The functions that make aggregates, such as `sw.mean`. The module of each adds it."""

_MAX_SEARCHED = 1000
"""So many members of a container are looked at. A larger one holds data."""
_MAX_DEPTH = 2
_OPERATORS = "add sub mul truediv floordiv mod pow and or".split()  # noqa: SIM905 - it is shorter
_REFUSED_METHODS = (
    *(f"__{side}{name}__" for name in _OPERATORS for side in ("", "r")),
    *("__lt__", "__le__", "__gt__", "__ge__", "__neg__", "__abs__", "__invert__", "__round__"),
    *("cast", "fill_null", "is_in", "is_null", "round", "is_not_null", "is_between", "clip"),
    *("abs", "pow", "floor", "ceil", "sqrt", "exp", "log", "log10", "log1p"),
)
"""The operators and methods of an expression, which users may also try on an aggregate."""


class NoValue(ABC):  # noqa: B024 - classes are only registered with it
    """A part of a graph, which is never the value of a field."""


class Unfinished:
    """The beginning of an expression, such as `sw.col("at").dt`, or `sw.when(…)` without its `then`."""

    def _advice(self) -> str:
        """Return what it lacks."""
        raise NotImplementedError  # each subclass defines it

    def _refuse(self, *_operands: object) -> NoReturn:
        raise GraphError(self._advice())

    if not TYPE_CHECKING:  # type checkers would accept every name

        def __getattr__(self, name: str) -> NoReturn:
            raise AttributeError(name if name.startswith("_") else self._advice())


class Aggregate:
    """The base of `Fold`. It refuses the operators and methods of an expression."""

    __slots__ = ()

    def _as_written(self) -> str:
        """Return it as a program writes it."""
        raise NotImplementedError  # each subclass defines it

    def _refuse(self, *_operands: object) -> NoReturn:
        raise GraphError(_advice(self._as_written()))


if not TYPE_CHECKING:  # these only explain mistakes, which type checkers should still find
    for _name in _REFUSED_METHODS:
        setattr(Aggregate, _name, Aggregate._refuse)
    for _name in (*_REFUSED_METHODS, "__eq__", "__ne__"):
        if _name.startswith("__"):
            setattr(Unfinished, _name, Unfinished._refuse)


class Compared(Aggregate):
    """The result of == or != for an aggregate. It is true or false for Python, but no constant for all rows."""

    def __init__(self, aggregate: Aggregate, *, is_true: bool) -> None:
        self._aggregate, self._is_true = aggregate, is_true

    def __bool__(self) -> bool:
        return self._is_true

    def _as_written(self) -> str:
        return self._aggregate._as_written()


def refuse_aggregate(owner: object, value: object) -> None:
    """Raise GraphError if a value is or holds an aggregate, a function that makes one, or half an expression."""
    for each in _with_members(value):
        if isinstance(each, Unfinished):
            raise GraphError(f"{owner}: {each._advice()}")
        if isinstance(each, Aggregate):
            raise GraphError(f"{owner}: {_advice(each._as_written())}")
        if isinstance(each, FunctionType) and each in AGGREGATE_MAKERS:
            raise GraphError(f"{owner}: {_advice(f'sw.{each.__name__}(…)')}")


def check_constant(owner: object, value: object) -> None:
    """Raise GraphError if a constant is or holds an aggregate, an expression or another part of a graph."""
    refuse_aggregate(owner, value)
    for each in _with_members(value):
        if isinstance(each, NoValue):
            raise GraphError(
                f"{owner}: {show(each, 80)} is a part of a graph, and would be the same constant for every item; "
                f'write a plain value, an expression such as sw.col("qty") * 2, or a function of the item'
            )


def _advice(aggregate: str) -> str:
    window = "" if aggregate.startswith("sw.previous") else "; for one result of many rows, use sw.Window or sw.Reduce"
    return (
        f"{aggregate} is an aggregate of several rows, and has no value for a single one; make it a column with "
        f'sw.Rolling("recent", {{"result": {aggregate}}}{", over=20" if window else ""}), '
        f'and write sw.col("result") behind that node{window}'
    )


def _with_members(value: object, depth: int = _MAX_DEPTH) -> Iterator[object]:
    yield value
    if depth and isinstance(value, list | tuple | set | frozenset | dict):
        for member in islice(value.values() if isinstance(value, dict) else value, _MAX_SEARCHED):
            yield from _with_members(member, depth - 1)
