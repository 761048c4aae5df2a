"""The offsets of a time zone for whole arrays of microseconds. A *reading* is what a clock shows, without its zone.

Python's zones are asked, not Arrow's, which may come from another database and end in 2037.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta, tzinfo
from typing import Any

import numpy as np

from streamweave_lab.columns.vector import (
    MICROSECOND,
    Array,
    Vector,
    distinct_of,
)
from streamweave_lab.graph.checks.zones import zone_name
from streamweave_lab.graph.values.dates import zone_named
from streamweave_lab.helpers.clock import NAIVE_EPOCH, UTC_EPOCH

SECOND = 1_000_000
DAY = 86_400 * SECOND
_SPANS = (DAY, 900 * SECOND, SECOND)
"""Clocks change at whole seconds, and never there and back within a day."""


def offsets_at_instants(instants: Array, zone: tzinfo) -> Array | int:
    """Return by how much the clocks of a zone are ahead of UTC at these instants."""
    return _offsets(instants, zone, lambda since: (UTC_EPOCH + since).astimezone(zone).utcoffset())


def offsets_at_readings(readings: Array, zone: tzinfo, fold: int = 0) -> Array | int:
    """Return the offsets at these readings. For one that comes twice or never, `fold=1` gives that after the change."""
    return _offsets(readings, zone, lambda since: zone.utcoffset((NAIVE_EPOCH + since).replace(fold=fold)))


def _offsets(values: Array, zone: tzinfo, ask: Callable[[timedelta], Any], level: int = 0) -> Array | int:
    """Ask only for the first and the last microsecond of each span, and divide the spans in which these differ."""
    if (fixed := zone.utcoffset(None)) is not None:
        return fixed // MICROSECOND
    span = _SPANS[level]
    numbers, codes = distinct_of(values // span)
    at_start, at_end = (
        np.array([ask((each * span + later) * MICROSECOND) // MICROSECOND for each in numbers.tolist()], int)
        for later in (0, span - 1)
    )
    offsets: Array = at_start.take(codes)
    if (changes := at_start != at_end).any():
        rows = np.flatnonzero(changes.take(codes))
        offsets[rows] = _offsets(values[rows], zone, ask, level + 1)
    return offsets


def in_zone(readings: Vector, name: str | None, ambiguous: str, non_existent: str = "raise") -> Vector:
    """Return the instants at which the clocks of a zone show these readings, as `replace_time_zone` does."""
    if name is None:
        return readings
    zone, values, missing = zone_named(name), readings.values, readings.missing
    before, after = (np.broadcast_to(offsets_at_readings(values, zone, fold), len(values)) for fold in (0, 1))
    for is_odd, choice in (before > after, ambiguous), (before < after, non_existent):
        if choice == "raise" and is_odd.any():
            raise ValueError
        if choice == "null":
            missing = is_odd if missing is None else is_odd | missing
    instants = values - (after if ambiguous == "latest" else before)
    return Vector("instant", instants, missing, is_cut=readings.is_cut, zone=zone_name(zone))
