"""The results of several aggregates as flat rows: the key's columns, the window's start and end, and the aggregates."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import deepcopy
from datetime import UTC, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.item_fields import fields_of
from streamweave_lab.graph.names.picking import expression_of, names_of
from streamweave_lab.operators.windows.folds import Fold
from streamweave_lab.operators.windows.several import Aggregates, compiled, listed
from streamweave_lab.showing import show

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def as_datetime(seconds: float, zone: tzinfo = UTC) -> datetime | None:
    """Return an event time as a datetime, and NaN as None. Raises: ValueError if no datetime can hold it."""
    if seconds != seconds:
        return None
    try:
        return (_EPOCH + timedelta(seconds=seconds)).astimezone(zone)
    except (OverflowError, ValueError):
        raise ValueError(
            f"the event time {seconds:g} is not within the years 1 to 9999; event times are seconds since 1970, so "
            f"divide milliseconds by 1000 in time="
        ) from None


class RowLayout:
    """The columns of the rows of one node.

    Raises: GraphError if two columns would have the same name.
    """

    def __init__(self, owner: object, parts: Aggregates, key: Callable[[Any], Any] | None, *, timed: bool) -> None:
        self._parts, self._timed = parts, timed
        self._keys = () if key is None else names_of(key) or ("key",)
        self._splits_key = (expression := expression_of(key)) is not None and expression.symbol == "tuple"
        taken: dict[str, str] = {}
        origins = [(name, "the key") for name in self._keys]
        origins += [(name, f"the window's {name}") for name in ("start", "end") if timed]
        for name, part in parts.items():
            origins += [(column, f"the aggregate {show(name, 80)}") for column in _columns(name, part)]
        for column, origin in origins:
            if column in taken:
                raise _clash(owner, column, taken[column], origin)
            taken[column] = origin
        for name in (name for name, part in parts.items() if part.columns == ()):
            for column in (column for column in taken if column.startswith(f"{name}_")):
                raise _clash(owner, column, taken[column], f"a field of the item {show(name, 80)}")

    def maker(self, *, copies: bool, zone: tzinfo = UTC) -> RowMaker:
        """Return what makes the rows of one run. With `copies`, a row has copies of values that may change later."""
        moment = lru_cache(maxsize=64)(lambda seconds: as_datetime(seconds, zone))  # panes share their window's times
        names: dict[str, Any] = {"moment": moment, "deepcopy": deepcopy}
        names |= {f"key{n}": name for n, name in enumerate(self._keys)}
        cells = [f"key{n}: key[{n}]" if self._splits_key else f"key{n}: key" for n in range(len(self._keys))]
        cells += ['"start": moment(start)', '"end": moment(end)'] if self._timed else []
        lines, items = [f"{listed('a', len(self._parts))} = seen"], []
        for n, (name, part) in enumerate(self._parts.items()):
            names[f"result{n}"] = part.result
            value = f"a{n}" if part.result is None else f"result{n}(a{n})"
            if copies and not part.plain and part.check is None:
                value = f"deepcopy({value})"
            columns = _columns(name, part)
            names |= {f"name{n}_{m}": column for m, column in enumerate(columns)}
            if part.columns is None:
                cells.append(f"name{n}_0: {value}")
            elif part.columns:
                lines.append(f"{listed(f'v{n}_', len(columns))} = {value} or {(None,) * len(columns)}")
                cells += [f"name{n}_{m}: v{n}_{m}" for m in range(len(columns))]
            else:
                items.append(spread := _ItemColumns(name))
                names[f"spread{n}"] = spread.of
                cells.append(f"**spread{n}({value})")
        parameters = "key, start, end, seen" if self._timed else "key, seen"
        return RowMaker(compiled(parameters, [*lines, f"return {{{', '.join(cells)}}}"], names), items)


class RowMaker:
    """Makes rows with `make(key, start, end, accumulator)`, or `make(key, accumulator)` if they have no times."""

    def __init__(self, make: Callable[..., dict[str, Any]], items: list[_ItemColumns]) -> None:
        self.make, self._items = make, items

    def learn(self, items: Sequence[Any]) -> None:
        """Look at the first item of a run, so that a row has the columns of an item also if `max_by` has found none."""
        while self._items and len(items):
            self._items.pop().of(next(iter(items)))


class _ItemColumns:
    """Spreads an item over a column for each of its fields. An item without fields has one column."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._last: dict[str, Any] = {}

    def of(self, item: Any) -> dict[str, Any]:
        if item is None:
            return dict.fromkeys(self._last)
        try:
            cells = {f"{self._name}_{field}": value for field, value in fields_of(item).items()}
        except TypeError:
            cells = {self._name: item}
        self._last = cells
        return cells


def _columns(name: str, part: Fold[Any, Any]) -> list[str]:
    return [name] if part.columns is None else [f"{name}_{end}" if end else name for end in part.columns]


def _clash(owner: object, column: str, one: str, other: str) -> GraphError:
    remedy = "give the key as a function" if "aggregate" not in other and "item" not in other else "rename an aggregate"
    if one == other:
        return GraphError(f"{owner}: {one} has the column {show(column, 80)} twice; give each once")
    return GraphError(f"{owner}: {one} and {other} would both be the column {show(column, 80)}; {remedy}")
