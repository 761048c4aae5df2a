"""The tables that Replay reads: those of pandas, Polars and Arrow. Only a program that has one imports its library."""

from __future__ import annotations

import re
import sys
import warnings
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from datetime import date, time, timedelta
from decimal import Decimal
from functools import partial
from os import PathLike
from typing import TYPE_CHECKING, Any
from zlib import crc32

from streamweave_lab.errors import GraphError, user_failure
from streamweave_lab.graph.items.dict_rows import dict_builder
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.showing import show

if TYPE_CHECKING:
    from streamweave_lab.columns.batch import Columns

_AT_ONCE = 256
"""How many rows become dicts at a time."""

_STEPS = 4
"""A fingerprint goes from the first row to the last in so many steps. Checkpoints hold it, so this must not change."""

_FILE_NAME = re.compile(r"\w\.(csv|tsv|parquet|jsonl?|xlsx)(\.gz)?$", re.IGNORECASE)
_FOR_FILES = "for a file, use sw.connectors.CSV or sw.connectors.Parquet"

_Rows = slice | Sequence[int]


class ReplayedTable(ABC):
    """The rows of a table as dicts. Iterating over most tables themselves gives their columns."""

    def __init__(self, table: Any) -> None:
        self._table = table

    def __len__(self) -> int:
        return len(self._table)

    def __iter__(self) -> Iterator[dict[Any, Any]]:
        return self.rows_from(0)

    def rows_from(self, start: int) -> Iterator[dict[Any, Any]]:
        """Yield the rows after the first `start`."""
        whole = self._opened()
        for first in range(start, len(self), _AT_ONCE):
            yield from self._rows(whole, slice(first, min(first + _AT_ONCE, len(self))))

    def blocks_from(self, start: int) -> Iterator[Columns]:
        """Yield the rows after the first `start` as columns."""
        from streamweave_lab.columns.batch import BLOCK_ROWS, Block, Columns

        whole = self._opened()
        names = tuple(self._names(whole))
        for first in range(start, len(self), BLOCK_ROWS):
            part = slice(first, min(first + BLOCK_ROWS, len(self)))
            column = partial(self._column, whole, part)
            yield Columns(Block(part.stop - first, column, partial(self._rows_after, whole, first), names))

    def cells(self) -> dict[Any, list[Any]]:
        """Return the values that the rows have, by column."""
        whole = self._opened()
        return {name: self._all_cells(whole, name) for name in self._names(whole)}

    def fingerprint(self, length: int) -> dict[str, int]:
        """Return a checksum for each column, of a few of the first `length` rows. The last of them is one."""
        sums: dict[str, int] = {}
        try:
            whole = self._opened()
            for place in sorted({(length - 1) * step // _STEPS for step in range(_STEPS + 1)}):
                for name, cell in self._rows(whole, slice(place, place + 1))[0].items():
                    sums[str(name)] = crc32(ascii(lasting(cell)).encode(), sums.get(str(name), 0))
        except user_failure():  # a run on columns may never need the cell that Python cannot hold
            return {}
        return sums

    def _rows_after(self, whole: Any, first: int, indexes: Sequence[int]) -> list[Any]:
        if isinstance(indexes, range):
            return self._rows(whole, slice(first + indexes.start, first + indexes.stop))
        return self._rows(whole, [first + index for index in indexes])

    def _opened(self) -> Any:
        """Return the table in the form that the methods below take."""
        return self._table

    @abstractmethod
    def _names(self, whole: Any) -> list[Any]: ...

    @abstractmethod
    def _all_cells(self, whole: Any, name: Any) -> list[Any]: ...

    @abstractmethod
    def _rows(self, whole: Any, rows: _Rows) -> list[Any]: ...

    @abstractmethod
    def _column(self, whole: Any, rows: slice, name: str) -> Any: ...


def lasting(cell: Any) -> object:
    """Return what stays the same of a cell in another process, and when new rows turn whole numbers into floats."""
    if isinstance(cell, int | float):
        return float(cell) if cell == cell else None
    if isinstance(cell, timedelta):
        return cell.total_seconds()
    if isinstance(cell, Decimal):
        return str(cell.normalize())
    return str(cell) if isinstance(cell, str | date | time) else cell if isinstance(cell, bytes) else None


class _PandasTable(ReplayedTable):
    """Works on the arrays of the columns, because each operation on a DataFrame costs as much as a hundred rows."""

    def _opened(self) -> dict[Any, Any]:
        frame, index = self._table, self._table.index
        levels = [name for name in index.names if name is not None and name not in frame.columns]
        columns = {name: index.get_level_values(name) for name in levels} | dict(frame.items())
        return {name: each.to_numpy() if _has_plain_numbers(each) else each.array for name, each in columns.items()}

    def _names(self, whole: dict[Any, Any]) -> list[Any]:
        return list(whole)

    def _all_cells(self, whole: dict[Any, Any], name: Any) -> list[Any]:
        return _cells(whole[name])

    def _rows(self, whole: dict[Any, Any], rows: _Rows) -> list[Any]:
        return dict_builder(whole)([_cells(array[rows]) for array in whole.values()])

    def _column(self, whole: dict[Any, Any], rows: slice, name: str) -> Any:
        import pyarrow as pa

        if name not in whole:
            return None
        array = whole[name][rows]
        is_object = (array.dtype.categories if _is_coded(array) else array).dtype.type is sys.modules["numpy"].object_
        try:
            column = pa.array(array, from_pandas=not _has_plain_numbers(array))
        except (pa.ArrowException, ArithmeticError, TypeError, ValueError):
            raise NeedsRows(f"Arrow has no type for the values of {name!r}") from None
        kind = column.type.value_type if _is_coded(array) else column.type
        if is_object and not (pa.types.is_string(kind) or pa.types.is_null(kind)):
            raise NeedsRows(f"{name!r} has the dtype object, and Arrow may change the types of its values")
        return column


def _has_plain_numbers(column: Any) -> bool:
    return isinstance(column.dtype, sys.modules["numpy"].dtype) and column.dtype.kind in "biuf"


def _is_coded(array: Any) -> bool:
    return hasattr(array.dtype, "categories")


def _cells(array: Any) -> list[Any]:
    """Return the values of a pandas column as Python's own, and None for each kind of missing value."""
    import numpy as np
    import pandas as pd

    if isinstance(array.dtype, pd.ArrowDtype) and array.dtype.type is dict:
        return list(array.__arrow_array__().to_pylist())  # NumPy would make floats of whole numbers beside a gap
    cells: list[Any] = (array if isinstance(array, np.ndarray) else np.asarray(array.astype(object))).tolist()
    if not isinstance(array, np.ndarray) and any(issubclass(kind, np.generic) for kind in set(map(type, cells))):
        cells = pd.DataFrame({0: pd.Series(cells, dtype=object)}).to_dict("list")[0]
    # pandas also writes NaN for a missing text, which no sink could tell from a number.
    for index in np.flatnonzero(pd.isna(array)).tolist():
        cells[index] = None
    return cells


class _PolarsTable(ReplayedTable):
    def _names(self, whole: Any) -> list[Any]:
        return list(whole.columns)

    def _all_cells(self, whole: Any, name: Any) -> list[Any]:
        cells: list[Any] = whole[name].to_list()
        return cells

    def _rows(self, whole: Any, rows: _Rows) -> list[Any]:
        dicts: list[Any] = whole[rows].to_dicts()
        return dicts

    def _column(self, whole: Any, rows: slice, name: str) -> Any:
        if name not in whole.columns:
            return None
        series = whole[name][rows]
        if str(series.dtype) in ("Object", "Int128", "UInt128"):
            raise NeedsRows(f"{name!r} has the type {series.dtype}")
        has_nanoseconds = getattr(series.dtype, "time_unit", None) == "ns"  # its rows have microseconds
        return (series.dt.cast_time_unit("us") if has_nanoseconds else series).to_arrow()


class _ArrowTable(ReplayedTable):
    def _names(self, whole: Any) -> list[Any]:
        return list(whole.schema.names)

    def _all_cells(self, whole: Any, name: Any) -> list[Any]:
        cells: list[Any] = whole[name].to_pylist()
        return cells

    def _rows(self, whole: Any, rows: _Rows) -> list[Any]:
        if isinstance(rows, slice):
            part = whole[rows]
        else:  # `take` on the whole table would join all its chunks first
            part = whole[rows[0] : rows[-1] + 1].take([index - rows[0] for index in rows])
        dicts: list[Any] = part.to_pylist()
        return dicts

    def _column(self, whole: Any, rows: slice, name: str) -> Any:
        return whole[name][rows] if name in whole.schema.names else None


def table_in(owner: object, items: Any, time: object) -> ReplayedTable | None:
    """Return the rows of `items` if that is a table. With `time="index"`, an unnamed index of pandas is that column.

    Raises: GraphError if two of its columns have one name, or if it is only the plan or the path of a table.
    """
    if _is_a(items, "polars", "LazyFrame"):
        raise GraphError(f"{owner} needs a DataFrame, not a LazyFrame; add .collect()")
    if isinstance(items, str | PathLike) and isinstance(time, str):
        raise GraphError(f"{owner} replays items, and reads no file; {_FOR_FILES}")
    if isinstance(items, str) and _FILE_NAME.search(items):  # an error would stop programs that mean the characters
        warnings.warn(f"{owner} replays the characters of {show(items, 80)}; {_FOR_FILES}", stacklevel=3)
    if _is_a(items, "pandas", "Series") and isinstance(time, str) and time in ("index", *items.index.names):
        items = items.to_frame("value" if items.name is None else items.name)
    if _is_a(items, "pandas", "DataFrame") and isinstance(time, str) and time == "index" and time not in items.columns:
        items = items.rename_axis(time) if items.index.names == [None] else items
    if _is_a(items, "polars", "DataFrame"):
        return _PolarsTable(items)
    is_arrow = _is_a(items, "pyarrow", "Table") or _is_a(items, "pyarrow", "RecordBatch")
    if not is_arrow and not _is_a(items, "pandas", "DataFrame"):
        return None
    seen: set[Any] = set()
    for name in items.schema.names if is_arrow else items.columns:
        if name in seen:
            kind = type(items).__name__
            raise GraphError(f"{owner}: the {kind} has several columns named {show(name)}; rename them")
        seen.add(name)
    return _ArrowTable(items) if is_arrow else _PandasTable(items)


def _is_a(items: Any, module: str, name: str) -> bool:
    return isinstance(items, getattr(sys.modules.get(module), name, ()))
