"""Calculate the aggregates of many consecutive rows of one key with NumPy, rounded exactly as in `RollingRows`.

The rows that a frame turns over together are a *stack* here. The result for a row is the merge of two parts: the end of
the stack before its own, merged backwards, and its own stack up to itself, merged forwards. Both are running merges
("scans"), which NumPy does for all stacks at once.
"""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from streamweave_lab.columns.vector import EXACT, Array

_SCANNED = ("count", "first", "last", "max", "mean", "min", "std", "sum")
_LARGEST = 1e100
"""Sums of the squares of such values are still finite."""


class Spans(NamedTuple):
    """The frames of some rows, as indexes of the rows of their key."""

    stacks: Array
    """Where each stack begins, and where the last one ends."""
    start: Array
    """For each row: where its frame begins."""
    middle: Array
    """Where the newer of the frame's stacks begins."""
    end: Array


def can_scan(name: str, values: Array) -> bool:
    """Return whether `scanned` gives exactly the results of the fold with this name."""
    if name not in _SCANNED or values.dtype == object:
        return False
    limit = _LARGEST if values.dtype == float else EXACT // len(values)
    # Python and NumPy choose differently between 0.0 and -0.0.
    return not ((values > limit) | (values < -limit)).any() and not np.signbit(values[values == 0]).any()


def scanned(name: str, values: Array, spans: Spans) -> Array:
    """Return the result of a fold for each span, as Python values. NaN among the `values` is missing."""
    is_present = values == values
    present_before = np.concatenate(([0], is_present.cumsum()))
    spans = Spans(*map(present_before.take, spans))
    counts: Array = spans.end - spans.start
    if name == "count":
        return counts
    with np.errstate(invalid="ignore", divide="ignore"):  # for frames without values
        numbers = _Scan(values[is_present], spans).result(name) if is_present.any() else np.zeros(len(counts))
        results = numbers.astype(float if name in ("mean", "std") else values.dtype).astype(object)
    results[counts < {"sum": 0, "std": 2}.get(name, 1)] = None
    return results


class _Scan:
    """Values of which none is missing. In a grid with a line for each stack, one call scans all stacks."""

    def __init__(self, values: Array, spans: Spans) -> None:
        self._values = values.astype(float)
        self._spans = spans
        sizes = np.diff(spans.stacks)
        self._grid = np.zeros((len(sizes), sizes.max()))
        self._line = np.arange(0, self._grid.size, self._grid.shape[1]).repeat(sizes)
        self._first = spans.stacks[:-1].repeat(sizes)
        self._before = np.arange(len(values)) - self._first
        self._after = sizes.repeat(sizes) - 1 - self._before
        """For each value: how many follow it in its stack."""

    def result(self, name: str) -> Array:
        values, spans = self._values, self._spans
        if name in ("first", "last"):
            return np.asarray(values.take(spans.start if name == "first" else spans.end - 1, mode="clip"))
        if name == "std":
            return self._deviation()
        merge, nothing = {"min": (np.minimum, np.inf), "max": (np.maximum, -np.inf)}.get(name, (np.add, 0.0))
        older = self._older(self._scan(values, self._after, merge), nothing)
        merged: Array = merge(older, self._newer(self._scan(values, self._before, merge), nothing))
        return merged / (spans.end - spans.start) if name == "mean" else merged

    def _deviation(self) -> Array:
        """Do the steps of `_merged_moments` and `_deviation` of the folds' arithmetic, in their order."""
        values, after, (_, start, middle, end) = self._values, self._after, self._spans
        step = np.where(after, np.roll(values, -1) - values, 0.0)
        older_total = self._scan(after * step, after)
        older_squares = self._scan(step * (2 * np.roll(older_total, -1) + after * step), after)
        shifted = values - values[self._first]
        total = self._newer(self._scan(shifted, self._before))
        squares = self._newer(self._scan(shifted * shifted, self._before))
        delta = values.take(middle, mode="clip") - values.take(start, mode="clip")
        squares = self._older(older_squares) + squares + delta * (2 * total + (end - middle) * delta)
        total = self._older(older_total) + total + (end - middle) * delta
        variance = (squares - total * (total / (end - start))) / (end - start - 1)
        deviation: Array = np.sqrt(np.maximum(variance, 0.0))
        return deviation

    def _scan(self, values: Array, order: Array, merge: np.ufunc = np.add) -> Array:
        """Return the running merge within each stack. `order` says when each value has its turn."""
        cells = self._line + order
        self._grid.put(cells, values)
        return merge.accumulate(self._grid, axis=1).take(cells)

    def _older(self, scan: Array, nothing: float = 0.0) -> Array:
        spans = self._spans
        return np.where(spans.start < spans.middle, scan.take(spans.start, mode="clip"), nothing)

    def _newer(self, scan: Array, nothing: float = 0.0) -> Array:
        spans = self._spans
        return np.asarray(np.where(spans.middle < spans.end, scan.take(spans.end - 1), nothing))
