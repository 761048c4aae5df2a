"""Check that the values of an item fit an Arrow schema exactly, for the sinks that write Parquet and Arrow files.

pyarrow itself would silently cut 1.5 to 1, a datetime to its date, and a dict to the known fields. Here each value
becomes a "cell": plain data that MessagePack can hold, such as a number of days for a date. The sink appends the cells
to a staging file, from which it later writes the real one. Equal values give identical cells, so the staging file can
be rebuilt from the real one. Each `_…_cell` function returns None for a value that does not fit.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta
from decimal import Context, Decimal, Inexact, InvalidOperation
from functools import partial
from math import isnan, nan
from typing import Any

import pyarrow as pa
from msgspec.msgpack import Ext

from streamweave_lab.connector_base.row_fields import check_no_others, checked_names, row_fields
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, nanoseconds_of, to_cell_value
from streamweave_lab.helpers.clock import NAIVE_EPOCH, UTC_EPOCH

Convert = Callable[[Any], Any]
_NANOSECONDS_PER_UNIT = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
_MICROSECOND = timedelta(microseconds=1)
_INT64 = range(-(2**63), 2**63)
_START_ANEW = "convert the value, or start anew with another type for the column in schema="
_IN_NANOSECONDS = (
    'it has nanoseconds, so round it, or start anew with the unit "ns" for the column in schema=, as in '
    'pyarrow.timestamp("ns", "UTC")'
)


class UnknownTypeError(ValueError):
    """A value came for a column of Arrow's null type, which stands for a type that is not known yet."""


def record_converter(fields: Any, prefix: str = "", remedy: str = _START_ANEW) -> Convert:
    """Return a function that gives the list of an item's cells. Raises: TypeError for a type that cannot be written.

    `fields` is an Arrow schema or struct. `prefix` goes before the names of nested columns in messages, and `remedy`
    ends the message for a value that does not fit.
    """
    checked_names(field.name for field in fields)  # raises unless there are names, all different
    columns = {field.name: _converter(field, prefix + field.name, remedy) for field in fields}

    def cells(item: Any) -> list[Any]:
        named = row_fields(item)
        check_no_others(named, columns, option="schema")  # raises for a field that has no column
        return [convert(named.get(name)) for name, convert in columns.items()]

    return cells


def from_extension(_code: int, data: memoryview) -> Decimal:
    """Return the Decimal in a cell of `_decimal_cell`. This is the hook with which MessagePack decodes an `Ext`."""
    return Decimal(bytes(data).decode())


def _converter(field: Any, name: str, remedy: str) -> Convert:
    """Return a function that gives the cell for a value of one field, or raises ValueError."""
    exact = _exact_converter(field.type, name, remedy)
    nullable = field.nullable

    def convert(value: Any) -> Any:
        if type(value) not in PLAIN_TYPES:
            value = to_cell_value(value)  # for example, an Enum becomes its value, and a UUID text
        if value is None and nullable:
            return None
        try:
            if value is not None and (cell := exact(value)) is not None:
                return cell
        except (ArithmeticError, TypeError):
            pass  # reported below
        if nullable and type(value) is float and isnan(value):  # pandas writes a missing value as NaN
            return None
        needs_unit = remedy is _START_ANEW and getattr(field.type, "unit", "ns") != "ns" and nanoseconds_of(value)
        raise ValueError(
            f"the column {name!r} has the type {field.type}, which cannot hold this {type(value).__name__} exactly; "
            f"{_IN_NANOSECONDS if needs_unit else remedy}"
        )

    return convert


def _exact_converter(kind: Any, name: str, remedy: str) -> Convert:
    """Return a function that gives the cell for a value of the Arrow type `kind`, or None if it does not fit."""
    types = pa.types
    if types.is_struct(kind):
        cells = record_converter(kind, f"{name}.", remedy)
        names = [field.name for field in kind]
        return lambda value: dict(zip(names, cells(value), strict=True))
    if types.is_map(kind) and not types.is_nested(kind.key_type):
        return partial(_map_cell, _converter(kind.key_field, name, remedy), _converter(kind.item_field, name, remedy))
    if types.is_list(kind) or types.is_large_list(kind):
        each = _converter(kind.value_field, f"{name}[]", remedy)
        return lambda value: list(map(each, value)) if isinstance(value, list | tuple | set | frozenset) else None
    if types.is_integer(kind):
        least = -(2 ** (kind.bit_width - 1)) if types.is_signed_integer(kind) else 0
        return partial(_integer_cell, least, least + 2**kind.bit_width)
    if types.is_decimal(kind) and 0 <= kind.scale <= kind.precision:
        last_digit = Decimal(1).scaleb(-kind.scale)
        return partial(_decimal_cell, last_digit, Context(kind.precision, traps=[Inexact, InvalidOperation]))
    if python_type := _python_time_type(kind):
        return partial(
            _time_cell, python_type, _NANOSECONDS_PER_UNIT[kind.unit], has_zone=bool(getattr(kind, "tz", None))
        )
    if (simple := _CONVERTER_BY_TYPE_NAME.get(str(kind).removeprefix("large_"))) is None:
        raise TypeError(f"the column {name!r} has the type {kind}, which this sink cannot write; use a simpler type")
    return simple


def _python_time_type(kind: Any) -> type | None:
    """Return the Python type for an Arrow timestamp, duration or time of day; None for other types."""
    if pa.types.is_timestamp(kind):
        return datetime
    if pa.types.is_duration(kind):
        return timedelta
    return time if pa.types.is_time(kind) else None


def _raise_unknown_type(_value: Any) -> None:
    raise UnknownTypeError("a column has the type null, which holds only None; give it another type with schema=")


def _map_cell(key_cell: Convert, value_cell: Convert, value: Any) -> dict[Any, Any] | None:
    pairs = value.items() if isinstance(value, Mapping) else value  # pyarrow gives a map as a list of tuples
    if not isinstance(value, Mapping | list) or not all(isinstance(pair, tuple) for pair in pairs):
        return None
    cells = {key_cell(key): value_cell(each) for key, each in pairs}
    return cells if len(cells) == len(value) else None  # else a key is there twice


def _integer_cell(least: int, end: int, value: Any) -> int | None:
    is_whole = type(value) is int or ((_is_number(value) or isinstance(value, Decimal)) and value % 1 == 0)
    return int(value) if is_whole and least <= value < end else None


def _is_number(value: Any) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _float64_cell(value: Any) -> float | None:
    if isinstance(value, Decimal):  # it fits if the float is written with the same digits
        return float(value) if value.is_finite() and Decimal(repr(float(value))) == value else None
    if type(value) is not float and not _is_number(value):
        return None
    if isnan(value):
        return nan  # always the same bits
    return float(value) if float(value) == value else None


def _float32_cell(value: Any) -> float | None:
    """Return a number if it is the same after a round trip through 32 bits."""
    cell = _float64_cell(value)
    return cell if cell is None or isnan(cell) or array("f", [cell])[0] == cell else None


def _decimal_cell(step: Decimal, context: Context, value: Any) -> Ext | None:
    """Return a number as text with the digits of `step`, such as 0.01. `context` raises if that loses a digit."""
    if type(value) is float:
        value = Decimal(repr(value))
    if not (type(value) is int or (isinstance(value, Decimal) and value.is_finite())):
        return None
    return Ext(0, str(context.quantize(Decimal(value or 0), step)).encode())  # `or 0` drops the sign of -0


def _time_cell(python_type: type, unit: int, value: Any, *, has_zone: bool) -> int | None:
    """Return a time as a number of ticks of `unit` nanoseconds: since 1970, since midnight, or as a duration."""
    if python_type is datetime and type(value) is date:
        value = datetime.combine(value, time())
    if not issubclass(type(value), python_type) or (getattr(value, "tzinfo", None) is not None) != has_zone:
        return None
    if python_type is time:
        value = datetime.combine(UTC_EPOCH, value)
    span = value
    if python_type is not timedelta:
        span = value - (UTC_EPOCH if has_zone else NAIVE_EPOCH)
    ticks, remainder = divmod(int(span // _MICROSECOND) * 1000 + nanoseconds_of(value), unit)
    return ticks if not remainder and ticks in _INT64 else None


def _date_cell(value: Any) -> int | None:
    """Return a date as the number of days since 1970."""
    if isinstance(value, datetime):  # pandas has no dates, only their midnights
        is_date = value.tzinfo is None and value.time() == time() and not nanoseconds_of(value)
    else:
        is_date = isinstance(value, date)
    return value.toordinal() - UTC_EPOCH.toordinal() if is_date else None


_CONVERTER_BY_TYPE_NAME: dict[str, Convert] = {
    "null": _raise_unknown_type,
    "bool": lambda value: value if type(value) is bool else None,
    "double": _float64_cell,
    "float": _float32_cell,
    "string": lambda value: str.__str__(value) if isinstance(value, str) else None,  # a plain str, also of a subclass
    "binary": lambda value: bytes(value) if isinstance(value, bytes | bytearray) else None,
    "date32[day]": _date_cell,
}
