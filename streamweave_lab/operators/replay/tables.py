"""The tables that Replay and Lookup read: those of pandas, Polars and Arrow.

`table_in` recognises a table and wraps it in a `ReplayedTable`, with one subclass for each library. That gives the rows
as dicts, or as blocks of Arrow columns for nodes that calculate on whole columns. A column that Arrow cannot hold
without changing its values raises NeedsRows, and the engine then uses dicts instead.

None of these libraries is required. A table is recognised through `sys.modules`, so they are imported only by a program
that has one.
"""

from __future__ import annotations

import re
import sys
import warnings
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator, Sequence
from datetime import date, time, timedelta
from decimal import Decimal
from functools import partial
from os import PathLike
from typing import TYPE_CHECKING, Any
from zlib import crc32

from streamweave_lab.errors import GraphError, user_failure
from streamweave_lab.graph.items.dict_rows import dict_builder
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.columns.batch import Cells, Columns

_ROWS_AT_ONCE = 256
"""How many rows become dicts at a time."""

_FINGERPRINT_STEPS = 4
"""A fingerprint goes from the first row to the last in so many steps. Checkpoints hold it, so this must not change."""

_FILE_NAME = re.compile(r"\w\.(csv|tsv|parquet|jsonl?|xlsx)(\.gz)?$", re.IGNORECASE)
_FOR_FILES = "for a file, use sw.connectors.CSV or sw.connectors.Parquet"

_Rows = slice | Sequence[int]
"""Some rows of a table: a slice, or ascending indexes."""


class ReplayedTable(ABC):
    """The rows of a table as dicts. Iterating over most tables themselves gives their columns."""

    has_nan = True
    """False if the rows have None in the place of NaN."""

    def __init__(self, table: Any) -> None:
        self._table = table

    def __len__(self) -> int:
        return len(self._table)

    def __iter__(self) -> Iterator[dict[Any, Any]]:
        return self.rows_from(0)

    def rows_from(self, start: int) -> Iterator[dict[Any, Any]]:
        """Yield the rows after the first `start`."""
        prepared = self._prepared()
        for first in range(start, len(self), _ROWS_AT_ONCE):
            yield from self._rows(prepared, slice(first, min(first + _ROWS_AT_ONCE, len(self))))

    def blocks_from(self, start: int) -> Iterator[Columns]:
        """Yield the rows after the first `start` as columns."""
        from streamweave_lab.columns.batch import BLOCK_ROWS, Columns
        from streamweave_lab.operators.replay.table_block import TableBlock

        prepared = self._prepared()
        names = tuple(self._names(prepared))
        for first in range(start, len(self), BLOCK_ROWS):
            part = slice(first, min(first + BLOCK_ROWS, len(self)))
            # Columns and rows are converted only when a node asks for them.
            read_column = partial(self._column, prepared, part)
            read_cells = partial(self._cells_after, prepared, first)
            block = TableBlock(part.stop - first, read_column, names=names, cells=read_cells)
            block.has_nan = self.has_nan
            yield Columns(block)

    def cells(self) -> dict[Any, list[Any]]:
        """Return all values, by column, as they would appear in the rows."""
        prepared = self._prepared()
        return {name: self._values(prepared, name, slice(None)) for name in self._names(prepared)}

    def fingerprint(self, length: int) -> dict[str, int]:
        """Return a checksum for each column, to notice on resuming that the first `length` rows have changed.

        It covers a few evenly spaced rows, including the first and the last. It is empty if they cannot be read.
        """
        checksums: dict[str, int] = {}
        try:
            prepared = self._prepared()
            for index in sorted({(length - 1) * step // _FINGERPRINT_STEPS for step in range(_FINGERPRINT_STEPS + 1)}):
                for name, cell in self._rows(prepared, slice(index, index + 1))[0].items():
                    encoded = ascii(lasting(cell)).encode()
                    checksums[str(name)] = crc32(encoded, checksums.get(str(name), 0))
        except user_failure():  # a cell that Python cannot hold must not fail a run that uses only columns
            return {}
        return checksums

    def _rows(self, prepared: Any, rows: slice) -> list[Any]:
        """Return some rows as dicts."""
        names = self._names(prepared)
        return dict_builder(names)([self._values(prepared, name, rows) for name in names])

    def _cells_after(self, prepared: Any, first: int, names: Collection[str], indexes: Sequence[int]) -> Cells:
        """Return some fields of the rows at `indexes`, which count from the row `first`."""
        rows: _Rows
        if isinstance(indexes, range):
            rows = slice(first + indexes.start, first + indexes.stop)
        else:
            rows = [first + index for index in indexes]
        return {name: self._values(prepared, name, rows) for name in names}

    def _prepared(self) -> Any:
        """Return the table in the form that the methods below take."""
        return self._table

    @abstractmethod
    def _names(self, prepared: Any) -> list[Any]:
        """Return the names of the columns."""

    @abstractmethod
    def _values(self, prepared: Any, name: Any, rows: _Rows) -> list[Any]:
        """Return a part of a column as Python values."""

    @abstractmethod
    def _column(self, prepared: Any, rows: slice, name: str) -> Any:
        """Return a part of a column as an Arrow array; None if there is no such column. Raises: NeedsRows."""


def lasting(cell: Any) -> object:
    """Return a stable form of a cell, for checksums; None for NaN and for types that have no such form.

    It is the same in every process, and also after new rows have turned a column of whole numbers into floats.
    """
    if isinstance(cell, int | float):
        return float(cell) if cell == cell else None
    if isinstance(cell, timedelta):
        return cell.total_seconds()
    if isinstance(cell, Decimal):
        return str(cell.normalize())
    if isinstance(cell, str | date | time):
        return str(cell)
    return cell if isinstance(cell, bytes) else None


class _PandasTable(ReplayedTable):
    """Works on the arrays of the columns, because each operation on a DataFrame costs as much as a hundred rows."""

    has_nan = False

    def _prepared(self) -> dict[Any, Any]:
        """Return the array of each column. Named levels of the index count as columns."""
        frame, index = self._table, self._table.index
        levels = [name for name in index.names if name is not None and name not in frame.columns]
        columns = {name: index.get_level_values(name) for name in levels} | dict(frame.items())
        return {name: each.to_numpy() if _has_plain_numbers(each) else each.array for name, each in columns.items()}

    def _names(self, prepared: dict[Any, Any]) -> list[Any]:
        return list(prepared)

    def _values(self, prepared: dict[Any, Any], name: Any, rows: _Rows) -> list[Any]:
        return _cells(prepared[name][rows])

    def _column(self, prepared: dict[Any, Any], rows: slice, name: str) -> Any:
        import pyarrow as pa

        if name not in prepared:
            return None
        array = prepared[name][rows]
        values = array.dtype.categories if _is_categorical(array) else array
        is_object = values.dtype.type is sys.modules["numpy"].object_
        try:
            # `from_pandas` makes NaN a missing value. A column of plain numbers keeps its NaN.
            column = pa.array(array, from_pandas=not _has_plain_numbers(array))
        except (pa.ArrowException, ArithmeticError, TypeError, ValueError):
            raise NeedsRows(f"Arrow has no type for the values of {name!r}") from None
        kind = column.type.value_type if _is_categorical(array) else column.type
        has_dates = is_object and pa.types.is_date32(kind) and set(map(type, values.dropna())) == {date}
        if is_object and not (has_dates or pa.types.is_string(kind) or pa.types.is_null(kind)):
            raise NeedsRows(f"{name!r} has the dtype object, and Arrow may change the types of its values")
        return column


def _has_plain_numbers(column: Any) -> bool:
    """Return whether a column has a NumPy type of booleans, integers or floats."""
    return isinstance(column.dtype, sys.modules["numpy"].dtype) and column.dtype.kind in "biuf"


def _is_categorical(array: Any) -> bool:
    return hasattr(array.dtype, "categories")


def _cells(array: Any) -> list[Any]:
    """Return the values of a pandas column as Python's own, and None for each kind of missing value."""
    import numpy as np
    import pandas as pd

    if isinstance(array.dtype, pd.ArrowDtype) and array.dtype.type is dict:
        # A column of structs. NumPy would make floats of whole numbers beside a missing one.
        return list(array.__arrow_array__().to_pylist())
    cells: list[Any]
    if isinstance(array, np.ndarray):
        cells = array.tolist()
    else:
        cells = np.asarray(array.astype(object)).tolist()
        if any(issubclass(kind, np.generic) for kind in set(map(type, cells))):
            # `to_dict` turns NumPy's scalars into Python's.
            cells = pd.DataFrame({0: pd.Series(cells, dtype=object)}).to_dict("list")[0]
    # pandas also writes NaN for a missing text, which no sink could tell from a number.
    for index in np.flatnonzero(pd.isna(array)).tolist():
        cells[index] = None
    return cells


class _PolarsTable(ReplayedTable):
    def _names(self, prepared: Any) -> list[Any]:
        return list(prepared.columns)

    def _values(self, prepared: Any, name: Any, rows: _Rows) -> list[Any]:
        cells: list[Any] = prepared[name][rows].to_list()
        return cells

    def _column(self, prepared: Any, rows: slice, name: str) -> Any:
        if name not in prepared.columns:
            return None
        series = prepared[name][rows]
        if str(series.dtype) in ("Object", "Int128", "UInt128"):
            raise NeedsRows(f"{name!r} has the type {series.dtype}")
        # The column must match the rows, whose Python values have only microseconds.
        return (series.dt.cast_time_unit("us") if _counts_nanoseconds(series) else series).to_arrow()


def _counts_nanoseconds(series: Any) -> bool:
    return getattr(series.dtype, "time_unit", None) == "ns"


def _has_nanoseconds(series: Any) -> bool:
    """Return whether a column of Polars has a datetime or a duration that is no whole number of microseconds."""
    return _counts_nanoseconds(series) and bool((series.to_physical() % 1000 != 0).any())


def _arrow_cells(column: Any) -> list[Any]:
    """Return the values of an Arrow column. Its times have the zones of zoneinfo, whichever pyarrow prefers."""
    if not getattr(column.type, "tz", None) or column.type.unit == "ns":  # those become Timestamps of pandas
        return list(column.to_pylist())
    from streamweave_lab.columns.python_values import timestamps

    return [time for chunk in getattr(column, "chunks", [column]) for time in timestamps(chunk)]


class _ArrowTable(ReplayedTable):
    def _names(self, prepared: Any) -> list[Any]:
        return list(prepared.schema.names)

    def _values(self, prepared: Any, name: Any, rows: _Rows) -> list[Any]:
        if isinstance(rows, slice):
            return _arrow_cells(prepared[name][rows])
        part = prepared[name][rows[0] : rows[-1] + 1]  # `take` on the whole column would join all its chunks first
        indexes = [index - rows[0] for index in rows]
        try:
            return _arrow_cells(part.take(indexes))
        except NotImplementedError:  # Arrow has no `take` for string views
            return [part[index].as_py() for index in indexes]

    def _column(self, prepared: Any, rows: slice, name: str) -> Any:
        return prepared[name][rows] if name in prepared.schema.names else None


def table_in(owner: object, items: Any, time: object) -> ReplayedTable | None:
    """Return the rows of `items` if that is a table. With `time="index"`, an unnamed index of pandas is that column.

    Return None for other `items`. `owner` is the node, for messages.

    Raises: GraphError if two of its columns have one name, or if it is only the plan or the path of a table.
    """
    if is_instance_in(items, "polars", "LazyFrame"):
        raise GraphError(f"{owner} needs a DataFrame, not a LazyFrame; add .collect()")
    if isinstance(items, str | PathLike) and isinstance(time, str):
        raise GraphError(f"{owner} replays items, and reads no file; {_FOR_FILES}")
    if isinstance(items, str) and _FILE_NAME.search(items):  # an error would stop programs that mean the characters
        shown = hide_undeclared(show(items, 80))  # it is often an address
        warnings.warn(f"{owner} replays the characters of {shown}; {_FOR_FILES}", stacklevel=3)
    if isinstance(time, str):
        items = _with_index_as_time(items, time)
    if is_instance_in(items, "polars", "DataFrame"):
        for name in [column.name for column in items if _has_nanoseconds(column)]:
            warnings.warn(
                f"{owner} cuts the nanoseconds of {show(name)}, as Polars does when it makes Python values; to keep "
                f"them, pass frame.to_arrow(), and to accept that, use pl.col({show(name)}).dt.cast_time_unit('us')",
                stacklevel=3,
            )
        return _PolarsTable(items)
    is_arrow = is_instance_in(items, "pyarrow", "Table") or is_instance_in(items, "pyarrow", "RecordBatch")
    if not is_arrow and not is_instance_in(items, "pandas", "DataFrame"):
        return None
    seen: set[Any] = set()
    names = items.schema.names if is_arrow else items.columns
    for name in names:
        if name in seen:
            kind = type(items).__name__
            raise GraphError(f"{owner}: the {kind} has several columns named {show(name)}; rename them")
        seen.add(name)
    return _ArrowTable(items) if is_arrow else _PandasTable(items)


def _with_index_as_time(items: Any, time: str) -> Any:
    """Return `items`, changed so that `time` names a column, if it means the index of a pandas Series or DataFrame."""
    if is_instance_in(items, "pandas", "Series") and time in ("index", *items.index.names):
        items = items.to_frame("value" if items.name is None else items.name)
    if not is_instance_in(items, "pandas", "DataFrame") or time != "index":
        return items
    if "index" not in items.columns and items.index.names == [None]:
        return items.rename_axis("index")
    return items


def is_instance_in(items: Any, module: str, name: str) -> bool:
    """Return whether `items` is an instance of `module.name`, without importing that module."""
    return isinstance(items, getattr(sys.modules.get(module), name, ()))
