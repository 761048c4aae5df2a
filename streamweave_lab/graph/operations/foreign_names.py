"""Lead from the methods of pandas, NumPy, Python and Polars that expressions lack to those that they have."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from streamweave_lab.graph.checks.familiar_names import IF_ELSE, hint_for
from streamweave_lab.graph.operations.table import OPERATIONS
from streamweave_lab.helpers.showing import did_you_mean

_OF_VALUES = (
    ("isin", ".is_in(…)"),
    ("astype to_numeric", ".cast(float)"),
    ("fillna fill_nan nan_to_num coalesce combine_first", ".fill_null(…), or sw.coalesce(…)"),
    ("struct field get", 'sw.col("place")["city"] for a nested field'),
    ("isna isnull is_nan isnan", ".is_null()"),
    ("notna notnull is_not_nan", ".is_not_null()"),
    ("between", ".is_between(0, 40)"),
    ("count first last max mean min std sum", 'an aggregate such as sw.mean("temp") in a Window or a Reduce'),
    ("mask then cut sign select digitize", IF_ELSE),
    ("map replace replace_strict", f"{IF_ELSE}, sw.Lookup for a table of values, or .str.replace(…) inside texts"),
    ("maximum minimum fmax fmin clamp", ".clip(lower_bound, upper_bound)"),
    ("alias rename", 'the name as a keyword, as in sw.Assign("name", total=sw.col("qty") * 2)'),
    ("ln log2", ".log(), or .log(2) for another base"),
    ("rint", ".round()"),
    ("square", "** 2"),
    ("logical_and logical_or logical_not and_ or_ not_", "(a) & (b), (a) | (b) or ~(a)"),
)
_OF_TEXTS_AND_TIMES = (
    ("lower casefold", ".str.to_lowercase()"),
    ("upper", ".str.to_uppercase()"),
    ("title capitalize", ".str.to_titlecase()"),
    ("strip trim", ".str.strip_chars()"),
    ("lstrip", ".str.strip_chars_start()"),
    ("rstrip", ".str.strip_chars_end()"),
    ("startswith", ".str.starts_with(…)"),
    ("endswith", ".str.ends_with(…)"),
    ("match fullmatch like contains_any", '.str.contains("^pattern$")'),
    ("len length lengths", ".str.len_chars(), or .list.len() for a list"),
    ("head tail substr substring", ".str.slice(offset, length)"),
    ("removeprefix removesuffix strip_prefix strip_suffix", '.str.replace("^prefix", "")'),
    ("get rsplit partition splitn split_exact", '.str.split("-").list.get(0)'),
    ("cat concat join", 'sw.col("a") + "-" + sw.col("b")'),
    ("to_integer", ".cast(int)"),
    ("strptime", '.str.to_datetime("%d/%m/%Y %H:%M"), or .str.to_date(…)'),
    ("dayofweek day_of_week isoweekday", ".dt.weekday(), in which Monday is 1"),
    ("dayofyear day_of_year", ".dt.ordinal_day()"),
    ("isocalendar weekofyear", ".dt.week() and .dt.iso_year()"),
    ("floor normalize to_period month_start", '.dt.truncate("1d"), with a length such as "15m" or "1mo"'),
    ("day_name month_name format to_string isoformat time", '.dt.strftime(…), as with "%A", "%B" or "%H:%M"'),
    ("tz_convert astimezone", '.dt.convert_time_zone("Europe/Berlin")'),
    ("tz_localize", '.dt.replace_time_zone("Europe/Berlin")'),
    ("days seconds total_days total_hours total_minutes", ".dt.total_seconds(), and divide it"),
    ("add_months date_add", '.dt.offset_by("1mo")'),
    ("from_epoch fromtimestamp", 'sw.from_epoch("ts", time_unit="ms")'),
)
_METHOD_BY_UFUNC = {
    **{name: name for name in ("log", "log10", "log1p", "exp", "sqrt", "floor", "ceil")},
    "absolute": "abs", "negative": "__neg__", "invert": "__invert__",
}  # fmt: skip
_OPERATORS_BY_UFUNC = {
    "add": ("add", "radd"), "subtract": ("sub", "rsub"), "multiply": ("mul", "rmul"), "power": ("pow", "rpow"),
    "divide": ("truediv", "rtruediv"), "floor_divide": ("floordiv", "rfloordiv"), "remainder": ("mod", "rmod"),
    "bitwise_and": ("and", "rand"), "bitwise_or": ("or", "ror"), "equal": ("eq", "eq"), "not_equal": ("ne", "ne"),
    "less": ("lt", "gt"), "less_equal": ("le", "ge"), "greater": ("gt", "lt"), "greater_equal": ("ge", "le"),
}  # fmt: skip
"""The operator for an expression on the left, and on the right. NumPy calls a ufunc for `np.int64(2) * sw.col("a")`."""


def advice_for(name: str, owner: type, *, is_namespace: bool = False) -> str:
    """Return what to write for a name that an expression lacks, or one of its namespaces such as `.str`."""
    known = _OF_TEXTS_AND_TIMES if is_namespace else (*_OF_VALUES, *_OF_TEXTS_AND_TIMES)
    ours = [instead for names, instead in known if name in names.split()]
    ours += [f".{each}(…)" for each in OPERATIONS if each.endswith(f".{name}")]
    if ours:
        return f"write {ours[0]}"
    methods = [each for each in dir(owner) if not each.startswith("_") and each not in ("fields", "function")]
    closest = did_you_mean(name, methods, "") if is_namespace else hint_for(name)
    return closest or f"it has only {', '.join(methods)}; for anything else, write a function, as for sw.MapBatches"


def numpy_error(name: str, owner: type) -> TypeError:
    """Return the error for a function of NumPy that was given an expression."""
    advice = f"write .{name}(…)" if hasattr(owner, name) else advice_for(name, owner)
    return TypeError(f"np.{name} cannot take an expression; {advice}")


def from_ufunc(expression: Any, name: str, inputs: Sequence[Any], *, is_plain_call: bool) -> Any:
    """Return the expression for a call such as `np.log(expression)`. Raises: TypeError with what to write instead."""
    if is_plain_call and name in _METHOD_BY_UFUNC:
        return getattr(expression, _METHOD_BY_UFUNC[name])()
    if not is_plain_call or name not in _OPERATORS_BY_UFUNC:
        raise numpy_error(name, type(expression))
    side = int(inputs[0] is not expression)
    other = inputs[1 - side]
    if type(other).__name__ == "ndarray" and not other.ndim:  # a comparison wraps a scalar in an array
        other = other[()]
    return getattr(expression, f"__{_OPERATORS_BY_UFUNC[name][side]}__")(other)
