"""Convert between Arrow and the tables that the function of a MapBatches takes and returns."""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict
from contextlib import suppress
from datetime import datetime
from importlib import import_module
from types import NoneType
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import is_plain, plain_array
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.columns.derived import DerivedBlock, fields_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.operators.calls.attempts import WrongResultsError
from streamweave_lab.operators.replay.tables import is_instance_in

_CONTAINERS = frozenset((dict, list, tuple, set, OrderedDict, defaultdict, Counter))
_SCALARS = frozenset((str, int, float, bool, NoneType))


class NestedCells(list[Any]):
    """A column of dicts or lists for pandas. Arrow would give each the keys and types of all."""

    type = pa.list_(pa.null())

    @property
    def null_count(self) -> int:
        """How many values are missing."""
        return sum(each is None for each in self)

    def equals(self, other: object) -> bool:
        """Return whether both have the same values of the same types."""
        return repr(self) == repr(other)


def nested_cells(cells: Any) -> NestedCells | None:
    """Return a copy of the values of a field if some are dicts, lists or the like."""
    if _CONTAINERS.isdisjoint(map(type, cells)):
        return None
    return NestedCells(None if is_missing(each) else _copied(each) for each in cells)


def _copied(value: Any) -> Any:
    """Return a value with new containers, and with Python's numbers for those of NumPy."""
    if isinstance(value, dict):
        return {name: _copied(each) for name, each in value.items()}
    if type(value) in (list, tuple, set):
        return type(value)(value if _SCALARS.issuperset(map(type, value)) else map(_copied, value))
    return value.tolist() if isinstance(value, np.ndarray | np.number | np.bool_ | np.str_) else value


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


def with_cells(columns: Columns, name: str, cells: list[Any]) -> Columns:
    """Return a batch with other values in one field. Raises: NeedsRows."""
    try:
        new = Columns(ArrowBlock(len(cells), {name: array_of_cells(name, cells)}, {}))
    except TypeError:
        raise NeedsRows(f"the cells of {name!r} have several types") from None
    return Columns(DerivedBlock(len(cells), fields_of(columns) | fields_of(new)))


def as_format(arrays: dict[str, Any], library: str) -> tuple[Any, dict[str, Any]]:
    """Return a table as the function wants it, and the arrays that come back if the function changes nothing."""
    if library == "arrow":
        return pa.table(arrays), arrays
    module = import_module(library)
    if library == "pandas":
        nested = (
            name for name, each in arrays.items() if pa.types.is_nested(each.type) and type(each) is not NestedCells
        )
        arrays = arrays | {
            name: NestedCells(arrays[name].to_pylist()) for name in nested if not pa.types.is_map(arrays[name].type)
        }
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
        return pandas.Series([*map(_copied, column)], dtype=object)  # the function may change them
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
        arrays[name] = column if type(column) is NestedCells else plain_array(column)
    return arrays


def _pandas_columns(frame: Any) -> list[tuple[str, Any]]:
    if levels := [name for name in frame.index.names if name is not None and name not in frame.columns]:
        frame = frame.reset_index(levels)
    index = frame.index.get_level_values(-1)
    may_be_shuffled = index.name is None and index.dtype.kind == "i" and not index.is_monotonic_increasing
    if may_be_shuffled and np.array_equal(np.sort(index), np.arange(len(index))):
        frame = frame.take(index.argsort())  # the rows must meet their event times again
    return [(str(name), _array_of_series(series)) for name, series in frame.items()]


def _array_of_series(series: Any) -> Any:
    if series.dtype == object and (nested := nested_cells(series)):
        return nested
    array = pa.array(series, from_pandas=True)
    values = array.type.value_type if pa.types.is_dictionary(array.type) else array.type
    if getattr(values, "extension_name", None) in ("pandas.period", "pandas.interval"):  # Arrow has only their numbers
        return pa.array(series.astype(str).where(series.notna()), from_pandas=True)
    return array
