"""Measure late items in columns, as `Gauge` and `Trail` do for rows."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.engine.core.event_time.lateness.trail import Piece
from streamweave_lab.operators.windows.late_rule import LateRule
from streamweave_lab.status.lateness.figures import STEPS

_STEPS = np.array(STEPS)


def seconds_of(times: Sequence[float]) -> Array:
    """Return event times as an array."""
    return times.seconds if isinstance(times, Times) else np.array(times, float)


def watermarks_before(piece: Piece, lag: float, times: Sequence[float], *, is_whole: bool) -> Array:
    """Return the watermark before each late item. `is_whole` says that the node gets each item of the source once."""
    sent, late = seconds_of(piece.times), seconds_of(times)
    rows = np.flatnonzero(sent <= late.max())
    if not len(rows):
        return np.full(len(late), piece.before)
    newest = np.maximum.accumulate(np.maximum.reduceat(sent[: rows[-1] + 1], np.concatenate(([0], rows)))[:-1])
    watermarks, behind = np.clip(newest - lag, piece.before, piece.after), sent[rows]
    if is_whole and np.array_equal(behind, late):
        return watermarks
    order = behind.argsort(kind="stable")
    last = order[behind[order].searchsorted(late, "right") - 1]
    found: Array = np.where(behind[last] == late, watermarks[last], piece.before)
    return found


def counted(rule: LateRule, times: Sequence[float], watermarks: Any, margin: float) -> Iterator[tuple[int, int]]:
    """Yield indexes of `STEPS` with their numbers of items. `watermarks` is one number, or one for each item."""
    late = seconds_of(times)
    closes: Any
    closes, until = rule.closes(late.min().item())
    if late.max() >= until:
        closes = _closings(rule, late)
    overdue = np.broadcast_to(watermarks + (margin - closes), late.shape)
    counts = np.bincount(_STEPS.searchsorted(overdue, "right"))
    steps = np.flatnonzero(counts)
    return zip(steps.tolist(), counts[steps].tolist(), strict=True)


def _closings(rule: LateRule, late: Array) -> Array:
    ordered, index, until = np.sort(late), 0, -inf
    starts: list[float] = []
    closings: list[float] = []
    while index < len(ordered):
        starts.append(ordered.item(index))
        closes, until = rule.closes(starts[-1])
        closings.append(closes)
        index = max(index + 1, int(ordered.searchsorted(until)))
    found: Array = np.array(closings)[np.array(starts).searchsorted(late, "right") - 1]
    return found
