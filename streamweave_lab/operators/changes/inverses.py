"""The aggregates that can take a value back, each as an `Inverse` that is made from the user's fold.

Counts and sums need only a total. A minimum, a maximum and a distinct count must know how often each value occurs. They
keep that in `CountedValues`, which all groups of a node share, so that a checkpoint writes only the changed counts.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.changes import exact_sums
from streamweave_lab.operators.changes.exact_sums import NeverAddedError
from streamweave_lab.operators.keyed.standings import Standings
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.windows.folds.folds import Fold, written

_INVERTIBLE = ("count", "sum", "mean", "std", "min", "max", "count_distinct")

Place = tuple[Any, int]
"""The key of a group, and the index of one of its aggregates."""


class Inverse(NamedTuple):
    """One aggregate of changing rows."""

    read: Callable[[Any], Any]
    """Returns the value of a row; None to skip it."""
    initial: Any
    step: Callable[[Any, Any, int], Any]
    """Returns the accumulator with a value more, or for the sign -1 less. It changes nothing, and may raise."""
    result: Callable[[Any], Any] | None = None
    counts: str = ""
    """If it needs `CountedValues`: the name of its fold. Its `step` then only checks the value."""


def check_invertible(owner: object, name: str, fold: Fold[Any, Any]) -> None:
    """Raise GraphError if an aggregate cannot take a row back."""
    if fold.name not in _INVERTIBLE:
        raise GraphError(
            f"{owner}: the aggregate {show(name, 80)} cannot take back a row that is updated or deleted; on changes, "
            f"use {', '.join(f'sw.{each}' for each in _INVERTIBLE)}, or a sw.TopK for the best rows"
        )


def inverse_of(fold: Fold[Any, Any]) -> Inverse:
    """Return the inverse of a fold that has passed `check_invertible`."""
    if fold.of is None:
        return Inverse(type, 0, lambda count, _, sign: count + sign)  # `type` is a quick function of any row
    owner = written(fold.name, fold.of)
    read: Any = fold.of
    read = read if expression_of(fold.of) is not None else partial(_refusing_missing, owner, read)
    at_once: Any = fold.at_once
    if fold.name == "count":  # the fold itself warns of a counted False
        return Inverse(read, 0, lambda count, value, sign: at_once.take(count, [value]) if sign > 0 else count - 1)
    if fold.name == "std":
        return Inverse(read, (0, 0, 0, 0), partial(exact_sums.moments_with, owner), exact_sums.deviation_of)
    if fold.name in ("sum", "mean"):
        result = exact_sums.sum_of if fold.name == "sum" else exact_sums.mean_of
        return Inverse(read, {}, partial(exact_sums.with_value, owner), result)
    if fold.name == "count_distinct":
        return Inverse(read, 0, lambda count, _value, _sign: count, counts=fold.name)
    return Inverse(read, None, partial(_checking_order, at_once.take), counts=fold.name)


def _refusing_missing(owner: str, f: Callable[[Any], Any], row: Any) -> Any:
    if is_missing(value := f(row)):
        raise ValueError(f"{owner} got {show(value, 80)} from its function; name a field to skip missing values")
    return value


def _checking_order(take: Callable[[Any, list[Any]], Any], best: Any, value: Any, sign: int) -> Any:
    if sign > 0:
        take(best, [value])  # it refuses and warns as it does for plain items
    return best


class CountedValues:
    """How often each value occurs in each aggregate of each group. `saved` is a snapshot of `table`."""

    def __init__(self, inverses: list[Inverse], saved: Any = ()) -> None:
        self._inverses = inverses
        self.table = KeyedTable(dict(saved), form="items")
        """The count of each `(key of the group, index of the aggregate, value)`."""
        self._sorted: dict[Place, Standings] = {}
        for key, index, value in self.table.values:
            if inverses[index].counts != "count_distinct":
                self._sorted_at((key, index)).add(value)

    def step(self, place: Place, accumulator: Any, value: Any, sign: int) -> Any:
        """Count a value in or out, and return the aggregate's new result. If this raises, nothing has changed."""
        entry = (*place, value)
        count = self.table.values.get(entry, 0) + sign
        if count < 0:
            raise NeverAddedError
        if count == 0 or count == sign:  # the value goes, or comes for the first time
            is_distinct = self._inverses[place[1]].counts == "count_distinct"
            accumulator = accumulator + sign if is_distinct else self._best_after(place, value, sign)
        if count:
            self.table.set(entry, count)
        else:
            self.table.remove(entry)
        return accumulator

    def _best_after(self, place: Place, value: Any, sign: int) -> Any:
        values = self._sorted_at(place)
        if sign > 0:
            values.add(value)
        else:
            values.remove(value)
        best = next(reversed(values) if self._inverses[place[1]].counts == "min" else iter(values), None)
        if best is None:
            del self._sorted[place]
        return best

    def _sorted_at(self, place: Place) -> Standings:
        if place not in self._sorted:
            self._sorted[place] = Standings()
        return self._sorted[place]
