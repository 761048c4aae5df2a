"""The exact arithmetic of `exact_time.py`, for NumPy arrays of event times."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Callable
from functools import partial

import numpy as np

from streamweave_lab.columns.vector import EXACT, Array
from streamweave_lab.operators.exact_time import TimeBound


def all_plus(instants: Array, seconds: float) -> Array:
    """Return `plus` of each instant."""
    totals = instants + seconds
    rounded = np.rint(totals * 1e6) / 1e6
    is_near = np.abs(rounded - totals) <= 2 * np.spacing(np.abs(instants) + abs(float(seconds)))
    return np.where(is_near & (np.abs(totals) < EXACT / 1e6), rounded, totals)


def count_allowed(bound: TimeBound, instants: Array, others: Array) -> Array:
    """Return for each instant for how many `others` it holds that `allows(instant, other)`. Both are sorted."""
    return _counts(bound, instants, others, 1, bound.allows)


def count_too_early(bound: TimeBound, instants: Array, others: Array) -> Array:
    """Return for each instant for how many `others` it is false that `allows(other, instant)`. Both are sorted."""
    return _counts(bound, instants, others, -1, lambda instant, other: not bound.allows(other, instant))


def _counts(bound: TimeBound, instants: Array, others: Array, sign: int, is_counted: Callable[..., bool]) -> Array:
    """Count the `others` before each instant plus `sign` times the bound. Floats decide, unless one is too near."""
    limits = instants + sign * float(bound.seconds)
    rounding = bound.rounding(max(abs(instants.item(0)), abs(instants.item(-1))))
    counts: Array = others.searchsorted(limits - rounding)
    (unsure,) = (np.abs(others.take(counts, mode="clip") - limits) <= 2 * rounding).nonzero()
    if not len(unsure):
        return counts
    ends = others.searchsorted(limits[unsure] + rounding, "right")
    first, end = counts[unsure[0]], ends[-1]
    own, near = _microseconds(instants[unsure]), _microseconds(others[first:end])
    most = math.floor(bound.exact * 10**6)
    if own is not None and near is not None and abs(most) < EXACT:
        counts[unsure] = first + near.searchsorted(own + sign * most, "right" if sign > 0 else "left")
        return counts
    for row, end in zip(unsure.tolist(), ends.tolist(), strict=True):
        counts[row] += _count_of(others[counts[row] : end], partial(is_counted, instants.item(row)))
    return counts


def _count_of(times: Array, is_counted: Callable[[float], bool]) -> int:
    return bisect_left(times, True, key=lambda time: not is_counted(time.item()))


def _microseconds(instants: Array) -> Array | None:
    """Return the `exact_instant` of each in microseconds; None unless all are whole."""
    whole = np.rint(instants * 1e6)
    are_whole = (np.abs(whole) < EXACT) & (np.abs(whole / 1e6 - instants) <= 2 * np.spacing(np.abs(instants) * 1.0))
    return whole.astype(int) if are_whole.all() else None
