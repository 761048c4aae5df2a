"""Split values of NumPy and pandas into parts that the codec can store, and build them again.

The codec turns the state of nodes into bytes without pickle. A part that is itself such a value is split again, so a
DataFrame becomes ["frame", columns, index, ...], and each column then ["array", layout, shape, bytes].

Only the libraries' public interfaces are used, so state stays readable with other versions of them. They are imported
when such a value is met. The first part of each value names its form; stored state has these names.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from typing import Any


def split_numpy(value: Any) -> list[Any] | None:
    """Return the parts of an array or a scalar; None for any other value."""
    import numpy as np

    if type(value) is np.ma.MaskedArray:
        return ["masked", np.asarray(value), np.ma.getmaskarray(value), value.fill_value]
    if type(value) is not np.ndarray and not isinstance(value, np.generic):
        return None
    array = np.asarray(value)
    if array.dtype.hasobject:  # its bytes are addresses
        # "O" is object and "T" is StringDType. Records that contain objects, and dtypes with options, are refused.
        is_plain = array.dtype.kind in "OT" and array.dtype == np.dtype(array.dtype.kind)
        return ["objects", array.dtype.kind, array.shape, array.ravel().tolist()] if is_plain else None
    layout = np.lib.format.dtype_to_descr(array.dtype)
    if isinstance(value, np.generic):
        return ["scalar", layout, array.tobytes()]
    return ["array", layout, array.shape, array.tobytes()]


def build_numpy(parts: list[Any]) -> Any:
    """Return the value that `split_numpy` has split. An array is writable."""
    import numpy as np

    match parts:
        case ["scalar", layout, data]:
            return np.frombuffer(bytearray(data), np.lib.format.descr_to_dtype(layout))[0]
        case ["array", layout, shape, data]:  # safe for any stored layout: frombuffer refuses those with objects
            return np.frombuffer(data, np.lib.format.descr_to_dtype(layout)).reshape(shape).copy()
        case ["objects", "O" | "T" as kind, shape, items]:
            return np.fromiter(items, object, len(items)).astype(kind).reshape(shape)
        case ["masked", data, mask, fill]:
            return np.ma.MaskedArray(data, mask, fill_value=fill)
    raise ValueError("a NumPy value has an unknown form")


def split_pandas(value: Any) -> list[Any] | None:
    """Return the parts of a DataFrame, Series, Index, array or scalar; None for any other value."""
    import pandas as pd

    match value:
        case pd.DataFrame():
            columns = [_column_values(column) for _, column in value.items()]
            return ["frame", columns, value.index, value.columns, value.attrs]
        case pd.Series():
            return ["series", _column_values(value), value.index, value.name, value.attrs]
        case pd.RangeIndex():
            return ["range", value.start, value.stop, value.step, value.name]
        case pd.MultiIndex():
            return ["levels", list(value.levels), list(value.codes), list(value.names)]
        case pd.DatetimeIndex() | pd.TimedeltaIndex():
            return ["index", _column_values(value), value.name, value.freqstr]
        case pd.Index():
            return ["index", _column_values(value), value.name, None]
        case pd.api.extensions.ExtensionArray():
            return _split_array(value)
        case pd.Timestamp():
            return ["timestamp", value.to_datetime64(), _storable_zone(value.tz)]
        case pd.Timedelta():
            return ["timedelta", value.to_timedelta64()]
        case pd.Period():
            return ["period", value.ordinal, value.freqstr]
        case pd.Interval():
            return ["interval", value.left, value.right, value.closed]
    if value is pd.NA:
        return ["NA"]
    if value is pd.NaT:
        return ["NaT"]
    return None


def _column_values(column: Any) -> Any:
    """Return the values of a Series or Index as a NumPy array, or as an extension array for a dtype of pandas."""
    import numpy as np

    return column.to_numpy() if isinstance(column.dtype, np.dtype) else column.array


def _split_array(array: Any) -> list[Any] | None:
    """Return the parts of an extension array of pandas; None if its dtype cannot be stored."""
    import pandas as pd

    dtype = array.dtype
    if isinstance(dtype, pd.CategoricalDtype):
        return ["categories", array.codes, array.categories, array.ordered]
    if isinstance(dtype, pd.DatetimeTZDtype):
        return ["timestamps", array.tz_convert(None).to_numpy(), _storable_zone(dtype.tz)]
    if isinstance(dtype, pd.ArrowDtype) and dtype.name == "string[pyarrow]":  # read back, it would be a StringDtype
        return ["array", array.tolist(), "utf8[pyarrow]"]
    name = f"string[{dtype.storage}]" if str(dtype) == "string" else str(dtype)
    try:  # the dtype is stored by its name, so that name must give the same dtype again
        is_named = pd.array([], dtype=name).dtype == dtype
    except (TypeError, NotImplementedError):
        is_named = False
    return ["array", array.tolist(), name] if is_named else None


def _storable_zone(zone: dt.tzinfo | None) -> str | dt.time | None:
    """Return the name of a pytz zone. Wrap any other zone in a `time`, because the codec cannot store it alone."""
    if zone is None:
        return None
    return getattr(zone, "zone", None) or dt.time(tzinfo=zone)


def build_pandas(parts: list[Any]) -> Any:
    """Return the value that `split_pandas` has split."""
    import pandas as pd

    builders: dict[str, Callable[..., Any]] = {
        "frame": _build_frame,
        "series": _build_series,
        "range": lambda start, stop, step, name: pd.RangeIndex(start, stop, step, name=name),
        "levels": lambda levels, codes, names: pd.MultiIndex(levels, codes, names=names),
        "index": _build_index,
        "categories": pd.Categorical.from_codes,
        "timestamps": lambda values, zone: _in_zone(pd.array(values), zone),
        "array": pd.array,
        "timestamp": lambda value, zone: _in_zone(pd.Timestamp(value), zone),
        "timedelta": pd.Timedelta,
        "period": lambda ordinal, frequency: pd.Period(ordinal=ordinal, freq=frequency),
        "interval": pd.Interval,
        "NA": lambda: pd.NA,
        "NaT": lambda: pd.NaT,
    }
    return builders[parts[0]](*parts[1:])


def _build_frame(columns: list[Any], index: Any, names: Any, attributes: dict[Any, Any]) -> Any:
    import pandas as pd

    # Rows and columns are numbered first, because their labels need not be unique.
    numbered = {number: pd.Series(values, dtype=values.dtype) for number, values in enumerate(columns)}
    frame = pd.DataFrame(numbered, index=range(len(index)))
    frame.index, frame.columns, frame.attrs = index, names, attributes
    return frame


def _build_series(values: Any, index: Any, name: Any, attributes: dict[Any, Any]) -> Any:
    import pandas as pd

    series = pd.Series(values, index, values.dtype, name)
    series.attrs = attributes
    return series


def _build_index(values: Any, name: Any, frequency: str | None) -> Any:
    import pandas as pd

    index = pd.Index(values, dtype=values.dtype, name=name, tupleize_cols=False)
    try:
        return type(index)(index, freq=frequency) if frequency else index
    except ValueError:  # a frequency with holidays of its own has no name; all labels are there without it
        return index


def _in_zone(utc: Any, zone: str | dt.time | None) -> Any:
    """Convert times in UTC without a zone to a zone that `_storable_zone` has returned."""
    if zone is None:
        return utc
    return utc.tz_localize("UTC").tz_convert(zone.tzinfo if isinstance(zone, dt.time) else zone)
