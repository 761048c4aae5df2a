"""Turn a value into another type, as SQL's CAST does. This is what `sw.col(…).cast(int)` does with each value."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from numbers import Integral
from typing import Any

from streamweave_lab.graph.values.calculating import rounded
from streamweave_lab.graph.values.equality import disambiguate_time
from streamweave_lab.graph.values.kinds import NUMBER, TRUTH, decimal_as_written, kind_of_value, number_in
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.time_parser import parse_time

TRUTH_WORDS = dict.fromkeys(("true", "t", "yes", "y", "1"), True) | dict.fromkeys(("false", "f", "no", "n", "0"), False)
"""The words for true and false, in lower case. Cells of files are read by the same words."""
_COMPACT_TIMES = {8: "%Y%m%d", 12: "%Y%m%d%H%M", 14: "%Y%m%d%H%M%S"}
"""The format of a time that is written in digits alone, such as 20240301, by the number of digits."""
_UNCLEAR_COMMA = re.compile(r"[^$£¥.,]*,[^$£¥.,]*")
"""A text such as "1,200" or "1,200 €", whose comma may be a decimal mark."""


def cast_value(value: Any, to: str) -> Any:
    """Convert a value, which must not be missing, to the type named `to`. Return None if the result is missing.

    Blank text becomes None, unless it is cast to "str". Raises: ValueError if the value cannot be converted.
    """
    if isinstance(value, str) and to != "str":
        value = value.strip()
        if not value:
            return None
    try:
        result = CASTS[to](value)
    except (ArithmeticError, TypeError) as error:
        raise ValueError(str(error)) from None
    return None if is_missing(result) else result


def _to_int(value: Any) -> int:
    if isinstance(value, float):
        return round(value)  # as in DuckDB, the float 2.5 becomes 2 (even), but the decimal 2.5 below becomes 3
    return int(rounded(_to_decimal(value), digits=0))


def _to_float(value: Any) -> float:
    try:
        return float(value if isinstance(value, str) else _require_number(value))
    except ValueError:  # it may be an amount or a duration
        return float(_to_decimal(value))


def _to_decimal(value: Any) -> Decimal:
    if isinstance(value, Decimal):
        return value
    if (shown := number_in(value)) is not None and not _UNCLEAR_COMMA.fullmatch(value):
        return shown
    number = value.total_seconds() if isinstance(value, timedelta) else _require_number(value)
    return Decimal(int(number)) if isinstance(number, Integral) else decimal_as_written(float(number))


def _to_text(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return format(value, "f") if isinstance(value, Decimal) else str(value)


def _to_bool(value: Any) -> bool:
    if isinstance(value, str) and value.lower() in TRUTH_WORDS:
        return TRUTH_WORDS[value.lower()]
    return bool(_require_number(value))


def _to_date(value: Any) -> date:
    return value if type(value) is date else _parse_datetime(value).date()


def _to_datetime(value: Any) -> Any:
    # `disambiguate_time` gives a time a fixed offset if it lies in the hour that the clocks repeat.
    return disambiguate_time(_parse_datetime(value))


def _parse_datetime(value: Any) -> datetime:
    """Return the time of a date, of text with one meaning, or of digits such as 20240301, as text or as a number."""
    if isinstance(value, date):
        return value if isinstance(value, datetime) else datetime.combine(value, time())
    if not isinstance(value, str) and _require_number(value) % 1:
        raise ValueError("it is a fraction")
    text = value if isinstance(value, str) else str(int(value))
    if text.isdigit() and len(text) not in _COMPACT_TIMES:
        raise ValueError("it is not a number such as 20240301 or 202403011200")
    return parse_time(text, _COMPACT_TIMES[len(text)] if text.isdigit() else None)


def _require_number(value: Any) -> Any:
    """Return a number or a truth value as it is. Raises: ValueError for anything else."""
    if kind_of_value(value) not in (NUMBER, TRUTH):
        raise ValueError("it is not a number")
    return value


CASTS: dict[str, Callable[[Any], Any]] = {
    "int": _to_int,
    "float": _to_float,
    "Decimal": _to_decimal,
    "str": _to_text,
    "bool": _to_bool,
    "date": _to_date,
    "datetime": _to_datetime,
}
TYPES = (int, float, Decimal, str, bool, date, datetime)
"""The types that have a cast."""
