"""The results of aggregates as flat rows: the key's columns, a window's start and end, and the aggregates."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from copy import deepcopy
from datetime import UTC, datetime, timedelta, tzinfo
from decimal import Decimal
from functools import lru_cache
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.several import Aggregates, compiled, listed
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
        self.keys = () if key is None else names_of(key) or ("key",)
        """The columns of the key."""
        self._splits_key = (expression := expression_of(key)) is not None and expression.symbol == "tuple"
        taken: dict[str, str] = {}
        origins = [(name, "the key") for name in self.keys]
        origins += [(name, f"the window's {name}") for name in ("start", "end") if timed]
        for name, part in parts.items():
            origins += [(column, f"the aggregate {show(name, 80)}") for column in _columns(name, part)]
        for column, origin in origins:
            if column in taken:
                raise _clash(owner, column, taken[column], origin)
            taken[column] = origin
        self.names = tuple(taken)
        """The columns, without those of whole items, which only the items show."""
        for name in (name for name, part in parts.items() if part.columns == ()):
            for column in (column for column in taken if column.startswith(f"{name}_")):
                raise _clash(owner, column, taken[column], f"a field of the item {show(name, 80)}")

    def maker(self, *, copies: bool, zone: tzinfo = UTC) -> RowMaker:
        """Return what makes the rows of one run. With `copies`, a row has copies of values that may change later."""
        moment = lru_cache(maxsize=64)(lambda seconds: as_datetime(seconds, zone))  # panes share their window's times
        names: dict[str, Any] = {"moment": moment, "deepcopy": deepcopy}
        names |= {f"key{n}": name for n, name in enumerate(self.keys)}
        cells = [f"key{n}: key[{n}]" if self._splits_key else f"key{n}: key" for n in range(len(self.keys))]
        cells += ['"start": moment(start)', '"end": moment(end)'] if self._timed else []
        lines = [f"{listed('a', len(self._parts))} = seen"]
        learners: dict[str, _ItemColumns | _Sum] = {}
        for n, (name, part) in enumerate(self._parts.items()):
            result = part.result
            if part.name == "sum" and (summed := expression_of(part.of)) is not None:
                total = learners[name] = _Sum(summed)
                result = total.of
            names[f"result{n}"] = result
            value = f"a{n}" if result is None else f"result{n}(a{n})"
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
                spread = learners[name] = _ItemColumns(name)
                names[f"spread{n}"] = spread.of
                cells.append(f"**spread{n}({value})")
        parameters = "key, start, end, seen" if self._timed else "key, seen"
        return RowMaker(compiled(parameters, [*lines, f"return {{{', '.join(cells)}}}"], names), learners)


class RowMaker:
    """Makes rows with `make(key, start, end, accumulator)`, or `make(key, accumulator)` if they have no times.

    A row without values gets the same columns and types as the rows before it, because sinks insist on that.
    """

    def __init__(self, make: Callable[..., dict[str, Any]], learners: dict[str, _ItemColumns | _Sum]) -> None:
        self.make, self._learners = make, learners
        self._is_new = True

    def learn(self, items: Sequence[Any]) -> None:
        """Look at the very first item, which stands in for the rows before the first."""
        if self._is_new and len(items):
            self._is_new = False
            for learner in self._learners.values():
                with suppress(Exception):  # the fold fails for this item too, and reports it
                    learner.learn(items[0])

    def snapshot(self) -> dict[str, Any] | None:
        """Return what was learned, as plain data."""
        return None if self._is_new else {name: learner.known for name, learner in self._learners.items()}

    def restore(self, state: dict[str, Any] | None) -> None:
        """Continue with what was learned."""
        self._is_new = state is None
        for name, learner in self._learners.items():
            known = (state or {}).get(name)
            if known is not None and isinstance(known, tuple) == isinstance(learner.known, tuple):  # the same aggregate
                learner.known = known


def learned_by_all(states: Iterable[dict[str, Any] | None]) -> dict[str, Any] | None:
    """Return one snapshot of a RowMaker for those of several. What one has learned replaces another's first guess."""
    known = [state for state in states if state is not None]
    guesses = {name: value for state in known for name, value in state.items()}
    learned = {name: v for state in known for name, v in state.items() if v != () and type(v) is not float}
    return guesses | learned if known else None


class _ItemColumns:
    """Spreads an item over a column for each of its fields. An item without fields has one column."""

    def __init__(self, name: str) -> None:
        self._name = name
        self.known: tuple[str, ...] = ()

    def learn(self, item: Any) -> None:
        self.of(item)

    def of(self, item: Any) -> dict[str, Any]:
        if item is None:
            return dict.fromkeys(self.known)
        named = fields_or_none(item)
        cells = {self._name: item} if named is None else {f"{self._name}_{n}": value for n, value in named.items()}
        self.known = tuple(cells)
        return cells


class _Sum:
    """Gives a sum of 0 the type of the sums before it, or else float.

    The sum of no values is the integer 0. In the first row it would give a sink a column that refuses 2.5.
    """

    def __init__(self, read: Callable[[Any], Any]) -> None:
        self._read = read
        self.known: Any = 0.0

    def learn(self, item: Any) -> None:
        if (value := self._read(item)) is not None:
            self.known = _zero_like(value)

    def of(self, total: Any) -> Any:
        if type(total) is int and not total:
            return self.known
        self.known = 0.0 if type(total) is float else _zero_like(total)
        return total


def _zero_like(value: Any) -> Any:
    if isinstance(value, timedelta):
        return timedelta()
    return 0 if hasattr(value, "__index__") else Decimal(0) if isinstance(value, Decimal) else 0.0


def _columns(name: str, part: Fold[Any, Any]) -> list[str]:
    return [name] if part.columns is None else [f"{name}_{end}" if end else name for end in part.columns]


def _clash(owner: object, column: str, one: str, other: str) -> GraphError:
    remedy = "give the key as a function" if "aggregate" not in other and "item" not in other else "rename an aggregate"
    if one == other:
        return GraphError(f"{owner}: {one} has the column {show(column, 80)} twice; give each once")
    return GraphError(f"{owner}: {one} and {other} would both be the column {show(column, 80)}; {remedy}")
