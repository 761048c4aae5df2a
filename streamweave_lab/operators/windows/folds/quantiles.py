"""The aggregate `sw.quantiles`, such as the median of a window, in bounded memory.

It is a Fold, which updates an accumulator with each item. The accumulator is a `QuantileSketch`: it keeps the first 512
values as they are, so that small panes (the items of one key in one window) are exact. Beyond that it moves them into a
t-digest, a summary of some hundred weighted means (centroids) from which quantiles are estimated. The t-digest comes
from Apache DataSketches, which the extra `sketches` installs.
"""

from __future__ import annotations

import math
import sys
from array import array
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any, NamedTuple, TypeVar, overload

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.no_values import AGGREGATE_MAKERS
from streamweave_lab.graph.fields.picking import expression_of, live_picker
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.windows.folds.arithmetic import not_a_number
from streamweave_lab.operators.windows.folds.folds import AtOnce, Fold, written

S = TypeVar("S", bound=Any)

EXACT = 512
"""How many values a sketch keeps as they are, so that its results are exact."""

_MAX_FLOAT = sys.float_info.max

_DIGEST_K = 400
"""The t-digest's k. It keeps about as many centroids, some 10 kB."""


@overload
def quantiles(f: Callable[[S], float], *shares: float) -> Fold[S, tuple[float, ...]]: ...
@overload
def quantiles(f: str, *shares: float) -> Fold[Any, tuple[float | None, ...]]: ...
def quantiles(f: Any, *shares: float) -> Fold[Any, Any]:
    """Find the values of a field, or of `f(item)`, below which each of `shares` of them lies: 0.5 is the median.

        sw.quantiles("delay", 0.5, 0.99)

    The result is a tuple. It is exact for the first 512 items of a pane, and interpolated linearly between two values,
    as in NumPy and pandas. After that it comes from a t-digest of at most 10 kB: 0 and 1 stay exact, and the others are
    off by less than one hundredth of the items, near the extremes by far less. The same items in the same order give
    the same result. Missing values of a field are skipped, and the quantiles of none are None. Any other item whose
    value is not a finite number leaves by `error`.

    Among several aggregates each share has a column, such as `delay_p50` and `delay_p99`; a single one has the name of
    the aggregate.

    Raises: GraphError if there is no share, or one that is not from 0 to 1; MissingExtraError without the extra
    `sketches` (Apache DataSketches), which pip must compile from Python 3.14 on.
    """
    if not shares or not all(isinstance(share, int | float) and 0 <= share <= 1 for share in shares):
        raise GraphError(f"quantiles needs shares from 0 to 1, such as 0.5 for the median, not {shares!r}")
    f = live_picker("sw.quantiles()", "f", f)
    _digest_class()  # loading it takes a tenth of a second, so do it before the graph runs

    def step(sketch: QuantileSketch, item: Any) -> QuantileSketch:
        value = f(item)
        _check_finite(value)
        newest = sketch.newest
        newest.append(value)
        if len(newest) > EXACT:
            sketch.compress()
        return sketch

    sketching: Fold[Any, Any] = Fold(
        QuantileSketch(),
        step,
        lambda sketch: sketch.at(shares),
        merge=QuantileSketch.merge,
        save=QuantileSketch.save,
        load=QuantileSketch.load,
        at_once=AtOnce(f, QuantileSketch.take),  # adds the values of many items in one call
        name="quantiles",
        of=f,
        check=_check_all_finite,  # lets an item be refused before any aggregate has changed
        columns=_column_suffixes(shares),
        with_of=lambda of: quantiles(of, *shares),
    )
    is_users_function = expression_of(f) is None  # and not made from a field name or sw.col
    return sketching if is_users_function else _skipping(sketching, f)


def _column_suffixes(shares: tuple[float, ...]) -> tuple[str, ...]:
    """Return the suffix of each column's name: "p50" for 0.5, "p99_9" for 0.999, "" for a sole share."""
    if len(shares) == 1:
        return ("",)
    return tuple(f"p{share * 100:.10g}".replace(".", "_") for share in shares)


def _skipping(fold: Fold[Any, Any], f: Callable[[Any], Any]) -> Fold[Any, Any]:
    """Return a variant of `fold` that skips missing values (None), and refuses texts and durations."""

    def present(values: list[Any]) -> list[Any]:
        kept = [value for value in values if value is not None]
        for value in kept:
            if isinstance(value, str | bytes | timedelta):
                raise not_a_number(written("quantiles", f), value)
        return kept

    return replace(
        fold,
        step=lambda sketch, item: sketch.take(present([f(item)])),
        at_once=AtOnce(f, lambda sketch, values: sketch.take(present(values))),
        check=lambda values: _check_all_finite(present(values)),
    )


class SortedValues(NamedTuple):
    """Values in ascending order. The fold's `result` takes these in the place of a QuantileSketch too."""

    values: list[float]

    def at(self, shares: tuple[float, ...]) -> tuple[float | None, ...]:
        """Return the exact values at these shares; None for each if there are no values."""
        if not self.values:
            return (None,) * len(shares)
        return tuple(_interpolate(self.values, share * (len(self.values) - 1)) for share in shares)


class QuantileSketch:
    """The newest values as they are, and a t-digest of those before.

    The digest grows in steps of `EXACT + 1` values, counted from the first. So a snapshot or an early result in between
    does not change the final result.
    """

    __slots__ = ("before", "newest")

    def __init__(self, newest: list[float] | None = None, before: Any = None) -> None:
        self.newest = [] if newest is None else newest
        self.before = before
        """The t-digest of the earlier values; None while there are none."""

    def __deepcopy__(self, _memo: object) -> QuantileSketch:
        if not self.newest and self.before is None:  # a shortcut, as each new pane copies the empty sketch
            return QuantileSketch()
        return self.load(self.save())

    def take(self, values: list[Any]) -> QuantileSketch:
        """Add these values. Raises: ValueError, and adds none, if one of them is not a finite number."""
        _check_all_finite(values)
        self.newest += values
        while len(self.newest) > EXACT:
            self.compress(EXACT + 1)  # as many as when they come one by one
        return self

    def merge(self, other: QuantileSketch) -> QuantileSketch:
        """Add the values of `other`, which must not be used after that."""
        if other.before is not None:
            self.compress()
            self.before.merge(other.before)
            self.before.compress()
        self.newest += other.newest
        if len(self.newest) > EXACT:
            self.compress()
        return self

    def at(self, shares: tuple[float, ...]) -> tuple[float | None, ...]:
        """Return the values at these shares; None for each if there are no values."""
        if self.before is None:
            return SortedValues(sorted(self.newest)).at(shares)
        whole = self.load(self.save())  # a copy, so that asking does not change later results
        whole.compress()
        return tuple(whole.before.get_quantile(share) for share in shares)

    def save(self) -> tuple[list[float], bytes | None]:
        """Return the newest values, and the digest in the format of DataSketches."""
        return self.newest[:], None if self.before is None else self.before.serialize()

    @classmethod
    def load(cls, saved: tuple[list[float], bytes | None]) -> QuantileSketch:
        """Return a sketch made of what `save` returned."""
        newest, before = saved
        return cls(newest[:], None if before is None else _digest_class().deserialize(before))

    def compress(self, n: int | None = None) -> None:
        """Move the first `n` of the newest values, or all, into the digest."""
        if self.before is None:
            self.before = _digest_class()(_DIGEST_K)
        self.before.update(array("d", self.newest[:n]))
        self.before.compress()
        del self.newest[:n]


def _check_all_finite(values: list[Any]) -> None:
    if not math.isfinite(sum(values)):  # a sum is finite only if all its parts are
        for value in values:
            _check_finite(value)


def _check_finite(value: float) -> None:
    if value is None or not -_MAX_FLOAT <= value <= _MAX_FLOAT:  # also refuses NaN, and integers too large for a float
        raise ValueError(f"{show(value, 80)} cannot be ordered; quantiles need finite numbers")


def _interpolate(values: list[float], position: float) -> float:
    """Return the sorted values at a fractional index, interpolated linearly."""
    low = math.floor(position)
    if low == position:
        return float(values[low])
    below, above = float(values[low]), float(values[low + 1])  # a Decimal cannot be multiplied by a float
    return below + (above - below) * (position - low)


def _digest_class() -> Any:
    """Import and return the class of t-digests. Raises: MissingExtraError."""
    with needing("quantiles", "sketches"):
        from datasketches import tdigest_double
    return tdigest_double


AGGREGATE_MAKERS.add(quantiles)
