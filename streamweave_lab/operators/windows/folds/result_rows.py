"""The results of several aggregates as flat rows: the key's columns, a window's start and end, and the aggregates.

A Window or Reduce with a dict of folds (aggregates) makes a `RowLayout` when it is constructed, which checks the names
of the columns. Each run then gets a `RowMaker` from it. Its function is generated as source, for speed. With
`key="sensor"` and `{"n": sw.count(), "mean": sw.mean("temp")}`, it amounts to:

    def make(key, start, end, seen):
        a0, a1 = seen  # the accumulator of each fold
        return {"sensor": key, "start": moment(start), "end": moment(end), "n": a0, "mean": result1(a1)}

Sinks need the same columns and types in every row, also for a window without values. So two kinds of "learner" remember
what earlier rows looked like: `_Sum` the type of a sum, and `_ItemColumns` the fields of a whole item.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from datetime import UTC, datetime, timedelta, tzinfo
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

from streamweave_lab.errors import GraphError, user_failure
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.helpers.clock import UTC_EPOCH
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.windows.folds.folds import Fold, is_users_fold
from streamweave_lab.operators.windows.folds.several import Aggregates, compiled, listed

LATEST_QUICK_TIME = 1e10
"""From 0 to before this time, `datetime.fromtimestamp` works on all systems."""


def as_datetime(seconds: float, zone: tzinfo = UTC) -> datetime | None:
    """Return an event time as a datetime, and NaN as None. Raises: ValueError if no datetime can hold it."""
    if 0 <= seconds < LATEST_QUICK_TIME:
        return datetime.fromtimestamp(seconds, zone)
    if seconds != seconds:  # NaN
        return None
    try:
        return (UTC_EPOCH + timedelta(seconds=seconds)).astimezone(zone)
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
        self._parts = parts
        self._timed = timed
        """Whether rows have a start and an end."""
        self.keys: tuple[str, ...] = ()
        """The columns of the key: its field names, or "key" for a function."""
        if key is not None:
            self.keys = names_of(key) or ("key",)
        key_expression = expression_of(key)
        self.splits_key = key_expression is not None and key_expression._is_tuple
        """Whether the key is a tuple of fields, each of which gets a column."""
        taken: dict[str, str] = {}  # for each column, where it comes from, in the words of an error message
        origins = [(name, "the key") for name in self.keys]
        if timed:
            origins += [(name, f"the window's {name}") for name in ("start", "end")]
        for name, part in parts.items():
            origins += [(column, f"the aggregate {show(name, 80)}") for column in _columns(name, part)]
        for column, origin in origins:
            if column in taken:
                raise _clash(owner, column, taken[column], origin)
            taken[column] = origin
        self.names = tuple(taken)
        """The names of the columns. Those of whole items are missing, because they depend on the items."""
        # A fold with `columns == ()` gives a whole item, as sw.max_by does. Its columns are `name_<field>`, but its
        # fields are not known yet.
        whole_items = [name for name, part in parts.items() if part.columns == ()]
        for name in whole_items:
            for column, origin in taken.items():
                if column.startswith(f"{name}_"):
                    raise _clash(owner, column, origin, f"a field of the item {show(name, 80)}")

    def maker(
        self,
        *,
        copy: Callable[[Any], Any] | None,
        zone: tzinfo = UTC,
        fills: Mapping[str, str] | None = None,
        is_added: Callable[[str], bool] | None = None,
    ) -> RowMaker:
        """Return what makes the rows of one run. `copy`, if given, copies the values that may change later.

        With `fills`, its function is `make(row, accumulator)`, and puts the columns into that row. `fills` has
        quicker source for the results of some built-in aggregates, by the name of their kind.
        `is_added(name)` says whether an aggregate was added at a resume, so that it may have had no item of a pane.
        """
        moment = lru_cache(maxsize=64)(lambda seconds: as_datetime(seconds, zone))  # panes share their window's times
        # `names` are the globals of the generated function; the user's column names get into it only through these.
        # `cells` are the source of the row's entries, and `lines` the statements before it.
        names: dict[str, Any] = {"moment": moment, "copy": copy}
        names |= {f"key{n}": name for n, name in enumerate(self.keys)}
        cells = [f"key{n}: key[{n}]" if self.splits_key else f"key{n}: key" for n in range(len(self.keys))]
        if self._timed:
            cells += ['"start": moment(start)', '"end": moment(end)']
        lines = [f"{listed('a', len(self._parts))} = seen"]  # "a0, a1, = seen"
        learners: dict[str, _ItemColumns | _Sum] = {}
        for n, (name, part) in enumerate(self._parts.items()):
            result = part.result
            if part.name == "sum" and (summed := expression_of(part.of)) is not None:  # not for a user's function
                sum_learner = learners[name] = _Sum(summed)
                result = sum_learner.result
            if is_added and result and is_users_fold(part):
                result = _or_none_if_empty(result, part.initial, partial(is_added, name))
            names[f"result{n}"] = result
            value = f"a{n}" if result is None else f"result{n}(a{n})"
            if fills and part.name in fills:
                value = fills[part.name].format(n=n)
            # This is a user's fold, which may change its value in place. Built-in folds are `plain` or have a `check`.
            if copy and not part.plain and part.check is None:
                value = f"copy({value})"
            columns = _columns(name, part)
            names |= {f"name{n}_{m}": column for m, column in enumerate(columns)}
            if part.columns is None:  # one column
                cells.append(f"name{n}_0: {value}")
            elif part.columns:  # a tuple with a column for each member, or None
                lines.append(f"{listed(f'v{n}_', len(columns))} = {value} or {(None,) * len(columns)}")
                cells += [f"name{n}_{m}: v{n}_{m}" for m in range(len(columns))]
            else:  # a whole item
                spread = learners[name] = _ItemColumns(name)
                names[f"spread{n}"] = spread.cells
                cells.append(f"**spread{n}({value})")
        if fills is not None:
            return RowMaker(compiled("row, seen", [*lines, *map(_assignment, cells)], names), learners)
        parameters = "key, start, end, seen" if self._timed else "key, seen"
        return RowMaker(compiled(parameters, [*lines, f"return {{{', '.join(cells)}}}"], names), learners)


def _or_none_if_empty(result: Callable[[Any], Any], initial: Any, is_added: Callable[[], bool]) -> Callable[[Any], Any]:
    """Return a user's `result`, which gives None for an added aggregate if it fails as it does without any item."""

    def guarded(accumulator: Any) -> Any:
        try:
            return result(accumulator)
        except user_failure() as error:
            if is_added() and type(error) is _failure_of(result, deepcopy(initial)):
                return None
            raise

    return guarded


def _failure_of(result: Callable[[Any], Any], accumulator: Any) -> type[BaseException] | None:
    try:
        result(accumulator)
    except user_failure() as error:
        return type(error)
    return None


def _assignment(cell: str) -> str:
    """Return the statement that puts a cell, which is written as in a dict display, into `row`."""
    name, _, value = cell.partition(": ")
    return f"row[{name}] = {value}" if value else f"row |= {{{cell}}}"


class RowMaker:
    """Makes rows with `make(key, start, end, accumulator)`, or `make(key, accumulator)` if they have no times.

    A row without values gets the same columns and types as the rows before it, because sinks insist on that.
    """

    def __init__(self, make: Callable[..., dict[str, Any]], learners: dict[str, _ItemColumns | _Sum]) -> None:
        self.make = make
        self._learners = learners
        """By the name of the aggregate."""
        self._is_new = True
        """Whether it has not seen an item yet."""
        self._unlearned = [*learners]
        """The names of the learners that have not seen one. After a resume, these are the added aggregates."""

    def learn(self, items: Sequence[Any]) -> None:
        """Show the learners the very first item, so that even the first row has the right columns and types."""
        if (self._is_new or self._unlearned) and len(items):
            self._is_new = False
            while self._unlearned:
                with suppress(Exception):  # the fold fails for this item too, and reports it
                    self._learners[self._unlearned.pop()].learn(items[0])

    def learning_result(self, name: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the result of an aggregate, if that depends on the rows before it."""
        learner = self._learners.get(name)
        return learner.result if isinstance(learner, _Sum) else None

    def read_with(self, fold: Fold[Any, Any]) -> None:
        """Learn with the parts of this fold, whose settings have their values."""
        for name, part in (fold.parts or {}).items():
            if isinstance(learner := self._learners.get(name), _Sum):
                learner.read = part.of

    def snapshot(self) -> dict[str, Any] | None:
        """Return what was learned, as plain data."""
        learned = {name: each.known for name, each in self._learners.items() if name not in self._unlearned}
        return None if self._is_new else learned

    def restore(self, state: dict[str, Any] | None) -> None:
        """Continue with what was learned."""
        self._is_new = state is None
        self._unlearned = [name for name in self._learners if name not in (state or ())]
        for name, learner in self._learners.items():
            known = (state or {}).get(name)
            # The name may now belong to another kind of aggregate. Only an _ItemColumns knows a tuple.
            is_same_kind = isinstance(known, tuple) == isinstance(learner.known, tuple)
            if known is not None and is_same_kind:
                learner.known = known


def learned_by_all(states: Iterable[dict[str, Any] | None]) -> dict[str, Any] | None:
    """Combine the RowMaker snapshots of several shards into one, for a resume on another number of shards."""
    snapshots = [state for state in states if state is not None]
    if not snapshots:
        return None
    entries = [entry for state in snapshots for entry in state.items()]
    # Learners begin with () and 0.0, so only other values were surely learned.
    learned = {name: value for name, value in entries if value != () and type(value) is not float}
    return dict(entries) | learned


class _ItemColumns:
    """Spreads an item over a column for each of its fields. An item without fields has one column."""

    def __init__(self, name: str) -> None:
        self._name = name
        self.known: tuple[str, ...] = ()
        """The columns of the last item. A row without an item gets these, filled with None."""

    def learn(self, item: Any) -> None:
        self.cells(item)

    def cells(self, item: Any) -> dict[str, Any]:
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
        self.read: Any = read
        self.known: Any = 0.0
        """A zero of the type of the last sum."""

    def learn(self, item: Any) -> None:
        if (value := self.read(item)) is not None:
            self.known = _zero_like(value)

    def result(self, total: Any) -> Any:
        if type(total) is int and not total:
            return self.known
        self.known = 0.0 if type(total) is float else _zero_like(total)
        return total


def _zero_like(value: Any) -> Any:
    if isinstance(value, timedelta):
        return timedelta()
    if hasattr(value, "__index__"):  # a whole number, also of NumPy
        return 0
    return Decimal(0) if isinstance(value, Decimal) else 0.0


def _columns(name: str, part: Fold[Any, Any]) -> list[str]:
    """Return the columns of one aggregate, such as `delay_p50` and `delay_p99`; none for a whole item."""
    if part.columns is None:
        return [name]
    return [f"{name}_{suffix}" if suffix else name for suffix in part.columns]


def _clash(owner: object, column: str, one: str, other: str) -> GraphError:
    """Return the error for a column that two origins, described by `one` and `other`, would both have."""
    remedy = "give the key as a function" if "aggregate" not in other and "item" not in other else "rename an aggregate"
    if one == other:
        return GraphError(f"{owner}: {one} has the column {show(column, 80)} twice; give each once")
    return GraphError(f"{owner}: {one} and {other} would both be the column {show(column, 80)}; {remedy}")
