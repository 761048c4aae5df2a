"""Turn any item into the cells of a table row: split it into columns, and sort and format single values.

Live tables and charts both use this, so a column has the same name in each. For example, `{"temp": 20}` has the column
`temp`, the tuple `(1, 2)` has the columns `0` and `1`, and a plain number has the one column `value`.

Texts are cut twice: to `LONGEST_ERROR` characters before secrets are searched, and to the shorter `LONGEST` for a cell.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import fields, is_dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import lru_cache
from itertools import islice
from math import isfinite
from numbers import Integral, Real
from typing import Any

from pydantic import BaseModel

from streamweave_lab.graph.batch import Failure, details_of
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.items.change_columns import change_columns
from streamweave_lab.helpers.showing import LONGEST, LONGEST_ERROR, cut_to, instant, printable_line, show, show_text
from streamweave_lab.operators.windows.folds.folds import WindowResult
from streamweave_lab.operators.windows.window_state import Pane

MOST_COLUMNS = 40
"""The most columns that a table shows. Of a wider item one extra column is kept, to tell that it was cut."""

Values = dict[str, Any]
"""The values of one row, by the name of their column."""

_NUMBER, _TEXT = 0, 1
"""The first part of a sort key, which puts numbers before text."""


class EventTime(float):
    """Seconds that are ordered as a number, and written as a time."""


# --- The columns of an item ---


def values_of(item: Any) -> Values:
    """Return the values of an item by column. An item without readable fields has the one column `value`."""
    try:
        values = _splitter(item.__class__)(item)
    except Exception:  # such as a field that was never set
        return _as_one_column(item)
    return values if values else _as_one_column(item)


def value_of(item: Any, column: str) -> Any:
    """Return one value of an item, or None. For the most common items this is faster than `values_of`."""
    if type(item) is dict and column in item:
        return item[column]
    if _splitter(item.__class__) is _split_named_tuple and column in item._fields:
        return getattr(item, column)
    return values_of(item).get(column)


def is_split(item: Any) -> bool:
    """Return whether a table may show the fields of an item."""
    return _splitter(item.__class__) is not _as_one_column


@lru_cache(maxsize=256)
def _splitter(kind: Any) -> Callable[[Any], Values]:
    """Return the function that splits items of a class.

    A class with a `__repr__` of its own is not split, because that method may leave out a password.
    """
    # The module of `__repr__` tells who wrote it: None for a plain dict, "collections" for a named tuple and the like.
    repr_module = getattr(kind.__repr__, "__module__", None)
    if kind in (Pane, WindowResult):
        return _split_window
    if kind is Failure:
        return _split_failure
    if kind is RowChange:
        return lambda change: change_columns(change, values_of)
    if issubclass(kind, Mapping) and repr_module in (None, "collections"):
        return _split_mapping
    if issubclass(kind, tuple) and repr_module == "collections":
        return _split_named_tuple
    if kind is tuple:
        return lambda item: {str(place): value for place, value in enumerate(item[: MOST_COLUMNS + 1])}
    if kind.__repr__ is BaseModel.__repr__:
        return lambda item: {str(name): value for name, value in item.__repr_args__()}
    if is_dataclass(kind) and hasattr(kind.__repr__, "__wrapped__"):  # as the `__repr__` from @dataclass has
        names = [field.name for field in fields(kind) if field.repr]
        return lambda item: {name: getattr(item, name) for name in names}
    return _as_one_column


def _as_one_column(item: Any) -> Values:
    return {"value": item}


def _split_named_tuple(item: Any) -> Values:
    return dict(zip(item._fields, item, strict=True))


def _split_mapping(item: Mapping[Any, Any]) -> Values:
    return {key if type(key) is str else show(key): value for key, value in islice(item.items(), MOST_COLUMNS + 1)}


def _split_window(item: Any) -> Values:
    """Split the result of a window. A Pane has all items of one key in the window, a WindowResult one value."""
    key = {} if item.key is None else {"key": item.key}
    result = {"count": len(item.items), "items": item.items} if isinstance(item, Pane) else {"value": item.value}
    return {**key, "start": EventTime(item.start), "end": EventTime(item.end), **result}


def _split_failure(failure: Failure[Any]) -> Values:
    when = {} if failure.time is None else {"time": EventTime(failure.time)}
    fields = values_of(failure.item) if is_split(failure.item) else {}
    if fields.get("value", fields) is failure.item:  # it is empty, or its fields cannot be read
        fields = {}
    details = details_of(failure, fields)
    first = {"node": failure.node, **when, "error_type": None, "error": failure.error}
    return {**first, **details, "item": failure.item}


# --- One value ---


def is_number(value: Any) -> bool:
    """Return whether a value is an amount. True, False and event times are not."""
    return isinstance(value, Real | Decimal) and not isinstance(value, bool | EventTime)


def amount(value: Any) -> float | None:
    """Return a finite number as a float, and None for everything else."""
    try:
        return float(value) if is_number(value) and isfinite(value) else None
    except (OverflowError, ValueError, TypeError):
        return None


def order_of(value: Any) -> tuple[int, Any] | None:
    """Return a key by which any two values can be compared, numbers before text; None for None and NaN."""
    if isinstance(value, (int, float)):
        return (_NUMBER, value) if value == value else None  # only NaN differs from itself
    if isinstance(value, str):
        return _TEXT, value[:LONGEST].casefold()
    if isinstance(value, timedelta):
        return _NUMBER, value.total_seconds()
    if isinstance(value, datetime) and value.tzinfo:
        return _NUMBER, value.timestamp()
    if value is None or is_number(value):
        number = amount(value)
        return None if number is None else (_NUMBER, number)
    return _TEXT, text_of(value, hide=str)  # `str` hides nothing, as a sort key is never shown


def text_of(value: Any, hide: Callable[[str], str]) -> str:
    """Return a value as one short line. `hide` takes out secrets before the line is cut, so no part of one stays."""
    if isinstance(value, EventTime):
        text = instant(value)
    elif type(value) is str:
        text = value[:LONGEST_ERROR]
    elif isinstance(value, date | time | timedelta) or is_number(value):
        text = show_text(value, LONGEST_ERROR)
    else:
        text = "" if value is None else show(value, LONGEST_ERROR)
    return cut_to(printable_line(hide(text)), LONGEST)


def rounded(column: Sequence[Any]) -> list[str | None]:
    """Format the numbers of a column, all with the same number of decimals. Other values give None."""
    amounts = [amount(value) for value in column]
    greatest = max((abs(each) for each in amounts if each is not None), default=0.0)
    comma = "," if greatest >= 10_000 else ""  # smaller numbers may be years, which have no thousands separator
    decimals = 2 if greatest >= 1 else 4

    def format_number(value: Any, number: float) -> str:
        if isinstance(value, Integral):
            return format(int(value), comma)
        fits = number == 0 or 10**-decimals <= abs(number) < 1e15
        return format(number, f"{comma}.{decimals}f" if fits else ".2g")

    return [None if each is None else format_number(value, each) for value, each in zip(column, amounts, strict=True)]
