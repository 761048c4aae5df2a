"""The rule for which values can be ordered. Every node and aggregate that sorts or takes a minimum follows it.

Python accepts some comparisons that give no order, such as those with NaN or between sets. The result would then depend
on the order in which items arrive, so such values are refused.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterable, Mapping, Set
from dataclasses import fields, is_dataclass
from fractions import Fraction
from math import isfinite
from typing import Any, TypeVar

from streamweave_lab.errors import StreamweaveError
from streamweave_lab.helpers.showing import show

V = TypeVar("V")

_ORDERED_TYPES = {int, bool, str, bytes, Fraction, dt.date, dt.datetime, dt.time, dt.timedelta}
"""Types whose values can all be ordered."""


class UnorderedError(StreamweaveError, ValueError):
    """A value such as None or NaN, which is neither less nor greater than others of its kind."""

    def __init__(self, value: str, why: str) -> None:
        self.value, self.why = value, why
        super().__init__(
            f"{value} cannot be ordered: {why}; filter out such items before this node, or connect its port error"
        )

    def __reduce__(self) -> tuple[type, tuple[str, str]]:
        return type(self), (self.value, self.why)


class NotANumberError(StreamweaveError, ValueError):
    """A sum or a mean got NaN, and would be NaN from then on."""

    def __init__(self) -> None:
        super().__init__("nan cannot be added: the result would be nan from then on; connect the port error")


def is_nan(value: object) -> bool:
    """Return whether a value is any kind of NaN, which is the only value not equal to itself. An array is not."""
    try:
        return bool(value != value)
    except Exception:  # the comparison is not true or false, as for an array
        return False


def check_order(value: V) -> V:
    """Return `value` if it can be ordered.

    Values of different kinds, such as 1 and "one", raise a TypeError later, when they are compared. Either error makes
    the node send the item by its port `error`.

    Raises: UnorderedError for None, NaN, sets, and objects that do not define `<`, also inside tuples and lists.
    """
    kind = type(value)
    if kind in _ORDERED_TYPES or (kind is float and value == value):  # a float, unless it is NaN
        return value
    if why := _why_unordered(value):
        raise UnorderedError(show(value, 80), why)
    return value


def check_orders(values: list[V]) -> list[V]:
    """Return `values` if each of them can be ordered. Faster than `check_order` for many. Raises: UnorderedError."""
    if not _all_finite(values) and not set(map(type, values)) <= _ORDERED_TYPES:
        for value in values:
            check_order(value)
    return values


def _all_finite(values: list[Any]) -> bool:
    """Return whether these are finite numbers. The sum is enough, as it is finite only if all its parts are."""
    try:
        return isfinite(sum(values))
    except Exception:  # not numbers, or too large ones
        return False


def _why_unordered(value: object) -> str:
    """Return why a value cannot be ordered; "" if it can."""
    if value is None:
        return "it has no value to compare"
    if isinstance(value, Set | Mapping):
        return "of two such collections, often neither is less"
    if isinstance(value, tuple | list):
        return _why_part_unordered(value)
    try:
        if value != value:
            return "it does not even equal itself"
        if value < value:  # type: ignore[operator]  # any object may define it; if not, that is caught below
            return "it is less than itself"
    except Exception as error:
        return f"comparing it raises {type(error).__name__}"
    if is_dataclass(value):
        return _why_part_unordered(getattr(value, field.name) for field in fields(value) if field.compare)
    return ""


def _why_part_unordered(parts: Iterable[object]) -> str:
    """Return why a part cannot be ordered. A tuple with NaN or None can be compared with some tuples, but not all."""
    for part in parts:
        if type(part) not in _ORDERED_TYPES and (why := _why_unordered(part)):
            return f"it contains {show(part, 40)}, and {why}"
    return ""
