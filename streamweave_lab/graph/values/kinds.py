"""Sort values into kinds, such as number and text, and give two comparable values the same type.

A kind is wider than a type: int, float and Decimal are all numbers. Values of different kinds are never equal, so a
comparison or a join of them is probably a mistake. The name of a kind is used in the message about that.
"""

from __future__ import annotations

import re
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import lru_cache
from numbers import Number
from typing import Any

from streamweave_lab.graph.values.time_parser import from_iso

NUMBER = "number"
TEXT = "text"
TRUTH = "truth value"
LOCAL_TIME = "time without a zone"
INSTANT = "time with a zone"

GIVE_TYPES = "give the column its type, with types= of a file or with a cast such as .cast(float)"
"""The advice in messages about text that stands for a number, a time or a truth value."""

_NUMERAL = re.compile(r"\s*[+-]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][+-]?[0-9]{1,4})?\s*")
_AMOUNT = re.compile(r"\s*([+-]?)[$€£¥]? ?([0-9]{1,3}(?:,[0-9]{3})+|[0-9]+)(\.[0-9]+)? ?[$€£¥%]?\s*")
"""An amount such as "$1,200.50" or "45%". The groups are its sign, its whole part and its fraction."""
_ISO_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_KINDS: tuple[tuple[Any, str], ...] = (
    (str, TEXT),
    (bool, TRUTH),
    (timedelta, "duration"),
    (Number, NUMBER),
    (date, LOCAL_TIME),
    (time, "time of day"),
    (bytes, "string of bytes"),
)
"""The first base class that fits gives the kind, so bool stands before Number."""


def kind_of_value(value: Any) -> str | None:
    """Return the kind of a value in words; None for objects whose class alone knows what they equal."""
    if isinstance(value, datetime) and value.tzinfo is not None:
        return INSTANT
    value_type: type = type(value)
    return _kind_of_type(value_type)


@lru_cache(maxsize=256)
def _kind_of_type(kind: type) -> str | None:
    # By name, so that this module need not import uuid.
    if kind.__name__ == "UUID":
        return "UUID"
    return next((name for base, name in _KINDS if issubclass(kind, base)), None)


def never_equal(one: Any, other: Any) -> str | None:
    """Return why two values can never be equal, such as "a number never equals text"; None if they can.

    Two tuples are judged part by part.
    """
    if type(one) is tuple and type(other) is tuple:
        return next(filter(None, map(never_equal, one, other)), None)
    first, second = kind_of_value(one), kind_of_value(other)
    if first is None or second is None or first == second or {first, second} == {NUMBER, TRUTH}:  # True == 1
        return None
    return f"{_with_article(first)} never equals {_with_article(second)}"


def _with_article(kind: str) -> str:
    return kind if kind == TEXT else f"a {kind}"


def is_numeral(value: object) -> bool:
    """Return whether a value is the text of a number."""
    return isinstance(value, str) and _NUMERAL.fullmatch(value) is not None


def number_in(text: object) -> Decimal | None:
    """Return the number that a text shows, also as "$1,200.50" or "45%"; None for any other value."""
    if not isinstance(text, str):
        return None
    if is_numeral(text):
        return Decimal(text)
    found = _AMOUNT.fullmatch(text)
    if found is None:
        return None
    sign, whole, fraction = found.groups(default="")
    return Decimal(sign + whole.replace(",", "") + fraction)


def time_in(text: object) -> datetime | None:
    """Return the time that ISO text such as "2024-03-01 12:00" shows; None for any other value."""
    if not isinstance(text, str) or not _ISO_DATE.match(text):
        return None
    try:
        return from_iso(text)
    except ValueError:
        return None


def decimal_as_written(number: float) -> Decimal:
    """Return the decimal that people mean by a float: 0.1, and not the nearest binary fraction."""
    return Decimal(float.__repr__(number))  # a subclass, such as NumPy's, has another repr


def alike(one: Any, other: Any) -> tuple[Any, Any]:
    """Return a decimal and a float, or a date and a time, in one type. Return other values as they are.

    A date stands for its midnight, in the zone of the time.
    """
    if isinstance(one, Decimal) and isinstance(other, float):
        return float(one), other
    if isinstance(one, float) and isinstance(other, Decimal):
        return one, float(other)
    if isinstance(one, datetime) and type(other) is date:
        return one, datetime.combine(other, time(), one.tzinfo)
    if type(one) is date and isinstance(other, datetime):
        return datetime.combine(one, time(), other.tzinfo), other
    return one, other
