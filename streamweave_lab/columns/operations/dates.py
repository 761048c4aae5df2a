"""The methods of `.dt`. They calculate with *readings*: the microseconds since 1970 on the clock of a time's zone."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta, tzinfo
from functools import partial
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import from_numpy
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import Work, of_inputs, values_of
from streamweave_lab.columns.groups import Groups
from streamweave_lab.columns.operations.distinct import (
    method_of_vectors,
    vector_of_values,
)
from streamweave_lab.columns.operations.zones import (
    DAY,
    SECOND,
    in_zone,
    offsets_at_instants,
    offsets_at_readings,
)
from streamweave_lab.columns.vector import (
    INT64_LIMIT,
    MICROSECOND,
    TIME_KINDS,
    Array,
    Vector,
    distinct_of,
    largest,
    microseconds_of,
    numbers_of,
    vector_of,
)
from streamweave_lab.graph.checks.zones import zone_name
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import AllNeedRows
from streamweave_lab.graph.operations.clocks import zone_of_step
from streamweave_lab.graph.operations.methods import constant_arguments, zone_of_local_times
from streamweave_lab.graph.values import offsets as on_rows
from streamweave_lab.graph.values import time_texts
from streamweave_lab.graph.values.dates import MICROSECONDS_IN, as_datetime, period_of, zone_named
from streamweave_lab.graph.values.time_parser import DIRECTIVE, spelt_out
from streamweave_lab.helpers.clock import NAIVE_EPOCH, UTC_EPOCH

_SPAN_BY_DIRECTIVES = {"f": 1, "ScX": SECOND, "M": 60 * SECOND, "HIp": 3600 * SECOND}
"""For how long the text of a format stays the same, by its finest directive. Without any, it does so for a day."""


def _of_times(calculate: Callable[..., Vector], *, needs_zone: bool = True) -> Work:
    """Return the work of a method, given its function of a Vector of times and the arguments."""

    def work(expression: Expression, columns: Columns) -> Vector:
        vector, *others = (values_of(each, columns) for each in expression._inputs)
        arguments = constant_arguments(expression)
        if arguments is None or vector.kind not in TIME_KINDS or vector.is_all_missing:
            return method_of_vectors(expression, vector, *others)
        if vector.missing is not None:  # their 1970 would make the distinct days slow to find
            filling = vector.values[vector.missing.argmin()]
            vector = vector._replace(values=np.where(vector.missing, filling, vector.values))
        lacks_zone = vector.kind == "local time" and expression._operation.reads_zone
        if lacks_zone and (zone := zone_of_local_times(expression)):
            vector = _on_clock_of(zone, vector)
        if needs_zone:
            vector = with_zone(vector, expression.operands[0], columns)
        zone = zone_of_step(expression)
        return calculate(vector, *arguments) if zone is None else _stepped_in(zone, calculate, vector, *arguments)

    return work


def _on_clock_of(zone: tzinfo, vector: Vector) -> Vector:
    instants = vector.values - (offsets := offsets_at_readings(vector.values, zone))
    if np.any(offsets_at_instants(instants, zone) != offsets):  # an instant cannot keep a reading that the clocks skip
        raise ValueError
    return vector._replace(kind="instant", values=instants, zone=zone_name(zone))


def _stepped_in(zone: tzinfo, step: Callable[..., Vector], vector: Vector, *arguments: Any) -> Vector:
    if vector.zone is not None:
        if zone_named(vector.zone).utcoffset(None):  # rows decide whether this offset belongs to the zone
            raise TypeError
        return step(vector, *arguments)
    ends = step(_on_clock_of(zone, vector), *arguments)
    readings = _readings(ends)
    if np.any(readings - offsets_at_readings(readings, zone) != ends.values):  # only rows mark the repeated hour
        raise ValueError
    return ends._replace(kind="local time", values=readings, zone=None)


def with_zone(vector: Vector, expression: Expression, columns: Columns) -> Vector:
    """Return the times of an expression with the zone that all its rows have, if they have one. Raises: NeedsRows."""
    if vector.kind == "local time" or vector.zone is not None:
        return vector
    if not expression._is_field:
        raise AllNeedRows(f"the times of {expression} may have different zones; add .dt.convert_time_zone(…)")
    return vector._replace(zone=columns.array(expression.operands[0]).type.tz)  # a text file looks at its offsets now


def _readings(vector: Vector) -> Array:
    if vector.zone in (None, "UTC"):
        return vector.values
    return vector.values + offsets_at_instants(vector.values, zone_named(vector.zone))


def _calendar_part(function: Callable[[Any], Any]) -> Work:
    def part(vector: Vector) -> Vector:
        days = from_numpy((_readings(vector) // DAY).astype(np.int32), kind=pa.date32())
        return Vector("int", numbers_of(function(days), np.int64), vector.missing)

    return _of_times(part)


def _clock_part(unit: int, bound: int) -> Work:
    return _of_times(lambda vector: Vector("int", _readings(vector) // unit % bound, vector.missing))


year, iso_year, quarter, month = map(_calendar_part, (pc.year, pc.iso_year, pc.quarter, pc.month))
week, day, ordinal_day = map(_calendar_part, (pc.iso_week, pc.day, pc.day_of_year))
weekday = _calendar_part(partial(pc.day_of_week, count_from_zero=False))
hour, minute = _clock_part(3600 * SECOND, 24), _clock_part(60 * SECOND, 60)
second, microsecond = _clock_part(SECOND, 60), _clock_part(1, SECOND)


def days_of(vector: Vector) -> Vector:
    """Return the dates of times that have come through `with_zone`."""
    days, codes = distinct_of(_readings(vector) // DAY)
    return Vector("label", codes, vector.missing, days.astype("datetime64[D]").tolist())


day_of = _of_times(days_of)


@_of_times
def truncate(vector: Vector, every: str | timedelta) -> Vector:
    """Return the start of each time's period, by the same steps as on rows."""
    months, length, origin = period_of(every)
    readings = _readings(vector)
    if months:
        numbers = readings.view("datetime64[us]").astype("datetime64[M]").view(np.int64) // months * months
        starts = numbers.view("datetime64[M]").astype("datetime64[us]").view(np.int64)
    else:
        step, first = length // MICROSECOND, microseconds_of(origin)
        starts = (readings - first) // step * step + first
    if vector.zone not in (None, "UTC"):
        zone, offsets = zone_named(vector.zone), readings - vector.values
        same_offset, earliest = starts - offsets, starts - offsets_at_readings(starts, zone)
        keeps_offset = (offsets_at_instants(same_offset, zone) == offsets) | (earliest > vector.values)
        starts = np.where(keeps_offset, same_offset, earliest)
    return vector_of("the result", from_numpy(starts, vector.missing, pa.timestamp("us", vector.zone)))


@_of_times
def offset_by(vector: Vector, by: str) -> Vector:
    """Return the times moved, by the same steps as on rows."""
    months, days, microseconds = on_rows.offset_of(by)
    if vector.is_cut:
        raise TypeError
    values = vector.values
    if months or days:
        readings = _readings(vector)
        old_days, codes = distinct_of(readings // DAY)
        dates = [on_rows.offset_by(each, f"{months}mo") for each in old_days.astype("datetime64[D]").tolist()]
        values = readings + (np.array(dates, "datetime64[D]").view(np.int64) - old_days + days).take(codes) * DAY
    if (months or days) and vector.zone not in (None, "UTC"):
        zone = zone_named(vector.zone)
        before, after = (offsets_at_readings(values, zone, fold) for fold in (0, 1))
        values = values - before
        for row in np.flatnonzero(before != after).tolist():  # the clocks skip or repeat these few
            start = (UTC_EPOCH + vector.values.item(row) * MICROSECOND).astimezone(zone)
            values[row] = microseconds_of(as_datetime(on_rows.offset_by(start, by))) - microseconds
    return vector_of("the result", from_numpy(values + microseconds, vector.missing, pa.timestamp("us", vector.zone)))


@of_inputs
def from_epoch(expression: Expression, vector: Vector, *others: Vector) -> Vector:
    """Return the times for numbers of units since 1970."""
    unit = expression.operands[1]
    if others or vector.kind not in ("int", "float"):
        return method_of_vectors(expression, vector, *others)
    numbers = vector.values if vector.missing is None else np.where(vector.missing, 0, vector.values)
    if largest(numbers) * MICROSECONDS_IN[unit] >= INT64_LIMIT:
        raise OverflowError
    counts = (numbers * MICROSECONDS_IN[unit]).astype(np.int64) // (1000 if unit == "ns" else 1)
    if unit == "d":
        return method_of_vectors(expression, Vector("int", counts, vector.missing))
    return vector_of("the result", from_numpy(counts, vector.missing, pa.timestamp("us")))


@_of_times
def strftime(vector: Vector, date_format: str) -> Vector:
    """Return the times as texts. Python writes one time of each group that must have the same text."""
    letters = {each[-1] for each in DIRECTIVE.findall(spelt_out(date_format))}
    if vector.is_cut and "f" in letters:
        raise TypeError
    span = next((span for some, span in _SPAN_BY_DIRECTIVES.items() if letters.intersection(some)), DAY)
    readings = _readings(vector)
    spans, codes = distinct_of(readings // span)
    groups = Groups.of_codes(codes, len(spans)).divided_by(Vector("int", readings - vector.values))
    epoch = NAIVE_EPOCH if vector.zone is None else UTC_EPOCH
    moments = [epoch + each * MICROSECOND for each in vector.values[groups.first_rows].tolist()]
    if vector.zone is not None:
        moments = [each.astimezone(zone_named(vector.zone)) for each in moments]
    texts = vector_of_values([time_texts.strftime(each, date_format) for each in moments])
    return texts.at(groups.of_row)._replace(missing=vector.missing)


@partial(_of_times, needs_zone=False)
def convert_time_zone(vector: Vector, name: str) -> Vector:
    """Return the same instants in another zone."""
    return vector._replace(kind="instant", zone=zone_name(zone_named(name)))


@_of_times
def replace_time_zone(vector: Vector, name: str | None, ambiguous: str, non_existent: str) -> Vector:
    """Return the same readings in another zone."""
    readings = vector._replace(kind="local time", values=_readings(vector), zone=None)
    return in_zone(readings, name, ambiguous, non_existent)
