"""Convert between Arrow and the tables that the function of a MapBatches takes and returns."""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from importlib import import_module
from types import NoneType
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import is_plain, plain_array
from streamweave_lab.operators.calls.attempts import WrongResultsError
from streamweave_lab.operators.replay.tables import is_instance_in
from streamweave_lab.showing import how_many, show

_FEWEST_TO_TELL = 16
"""Fewer rows may turn into each other by chance, as when a function swaps two columns."""


def array_of_cells(name: str, cells: list[Any]) -> Any:
    """Return the values of a field as an Arrow array. Raises: TypeError if Arrow would change or cannot hold some."""
    cells = [None if type(each) is float and each != each else each for each in cells]  # also beside texts
    kinds = set(map(type, cells)) - {NoneType}
    sorts: set[object] = {float} if kinds <= {int, float, np.int64, np.float64} else {*kinds}
    if all(issubclass(kind, datetime) for kind in kinds):
        sorts = {str(each.tzinfo) for each in cells if each is not None}
    if len(sorts) <= 1:
        with suppress(pa.ArrowException, OverflowError, TypeError, ValueError):
            return plain_array(pa.array(cells, from_pandas=True))
    listed = " and ".join(sorted(kind.__name__ for kind in kinds))
    raise TypeError(
        f"a table cannot hold the {listed} in the field {show(name, 80)}; "
        f"convert it with a sw.Assign before this node, or leave it out with a sw.Select"
    )


def as_format(arrays: dict[str, Any], library: str) -> tuple[Any, dict[str, Any]]:
    """Return a table as the function wants it, and the arrays that come back if the function changes nothing."""
    if library == "arrow":
        return pa.table(arrays), arrays
    module = import_module(library)
    if library == "pandas":
        return module.DataFrame({name: _series(module, array) for name, array in arrays.items()}), arrays
    frame = module.from_arrow(pa.table({name: _for_polars(array) for name, array in arrays.items()}))
    retyped = [name for name, array in arrays.items() if pa.types.is_timestamp(array.type) or not is_plain(array.type)]
    return frame, arrays | {name: plain_array(frame[name].to_arrow()) for name in retyped}


def _for_polars(array: Any) -> Any:
    """Return times with an offset such as +05:30 in UTC. Polars has fixed offsets only of whole hours."""
    zone = getattr(array.type, "tz", None) or ""
    return array.view(pa.timestamp(array.type.unit, "UTC")) if ":" in zone and not zone.endswith(":00") else array


def _series(pandas: Any, column: Any) -> Any:
    """Return a column for pandas. A missing value must not turn the whole numbers of other rows into floats."""
    if pa.types.is_null(column.type):
        return np.full(len(column), np.nan)
    if pa.types.is_map(column.type):  # Arrow could not read its lists of pairs back
        return column.to_pandas(types_mapper=pandas.ArrowDtype)
    if pa.types.is_nested(column.type):
        return pandas.Series(column.to_pylist(), dtype=object)
    nullable = {pa.int64(): pandas.Int64Dtype(), pa.bool_(): pandas.BooleanDtype()}
    return column.to_pandas(types_mapper=nullable.get if column.null_count else None)


def arrays_in(answer: Any, rows: int, node: str) -> dict[str, Any]:
    """Return the columns of the function's answer. Raises: WrongResultsError unless it is a table of so many rows."""
    if is_instance_in(answer, "polars", "LazyFrame"):
        answer = answer.collect()
    if is_instance_in(answer, "polars", "DataFrame"):
        answer = answer.to_arrow()
    is_pandas = is_instance_in(answer, "pandas", "DataFrame")
    if not (is_pandas or isinstance(answer, pa.Table | pa.RecordBatch)):
        returned = "None" if answer is None else f"a {type(answer).__name__}"
        raise WrongResultsError(
            f"the function of {node} returned {returned}; return a table, such as frame.assign(result=values)"
        )
    if len(answer) != rows:
        raise WrongResultsError(
            f"the function of {node} got {how_many(rows, 'row')} and returned {len(answer):,}; return one row for "
            f"each, and drop rows with a sw.Filter, or aggregate them with a sw.Window"
        )
    columns = _pandas_columns(answer) if is_pandas else [*zip(answer.schema.names, answer.columns, strict=True)]
    arrays = {}
    for name, column in columns:
        if name in arrays:
            raise WrongResultsError(f"the function of {node} returned two columns {show(name, 80)}; rename one")
        arrays[name] = plain_array(column)
    return arrays


def check_order(given: dict[str, Any], returned: dict[str, Any], node: str) -> None:
    """Raise WrongResultsError if several columns show that the given rows have come back in another order."""
    names = [name for name, array in returned.items() if name in given and array.type == given[name].type]
    names = [name for name in names if is_plain(given[name].type)]
    changed = [name for name in names if not given[name].equals(returned[name])]
    if len(changed) < 2 or any(pc.min_max(given[name]) != pc.min_max(returned[name]) for name in changed):
        return
    numbers = [*map(str, range(len(names)))]
    before, after = (pa.table([each[name] for name in names], names=numbers) for each in (given, returned))
    order = [(number, "ascending") for number in numbers]
    if len(before) >= _FEWEST_TO_TELL and before.sort_by(order).equals(after.sort_by(order)):
        raise WrongResultsError(
            f"the function of {node} returned its rows in another order, so they would get each other's event "
            f"times; leave out the sorting, or undo it before you return the table"
        )


def _pandas_columns(frame: Any) -> list[tuple[str, Any]]:
    if levels := [name for name in frame.index.names if name is not None and name not in frame.columns]:
        frame = frame.reset_index(levels)
    index = frame.index.get_level_values(-1)
    may_be_shuffled = index.name is None and index.dtype.kind == "i" and not index.is_monotonic_increasing
    if may_be_shuffled and np.array_equal(np.sort(index), np.arange(len(index))):
        frame = frame.take(index.argsort())  # the rows must meet their event times again
    return [(str(name), _array_of_series(series)) for name, series in frame.items()]


def _array_of_series(series: Any) -> Any:
    array = pa.array(series, from_pandas=True)
    values = array.type.value_type if pa.types.is_dictionary(array.type) else array.type
    if getattr(values, "extension_name", None) in ("pandas.period", "pandas.interval"):  # Arrow has only their numbers
        return pa.array(series.astype(str).where(series.notna()), from_pandas=True)
    return array
