"""The tables that Replay reads: those of pandas, Polars and Arrow. None of these libraries is imported here."""

from __future__ import annotations

import sys
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.showing import show

if TYPE_CHECKING:
    from streamweave_lab.columns.batch import Columns

_AT_ONCE = 512
"""How many rows become dicts at a time."""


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
        for first in range(start, len(self), _AT_ONCE):
            yield from self._rows(self._part(first, first + _AT_ONCE))

    def columns_from(self, start: int) -> Columns:
        """Return the next block of rows after the first `start`; an empty one at the end."""
        from streamweave_lab.columns.batch import BLOCK_ROWS, Block, Columns

        part = self._part(start, start + BLOCK_ROWS)
        return Columns(Block(len(part), partial(self._column, part), partial(self._rows_at, part)))

    def _rows_at(self, part: Any, indexes: Sequence[int]) -> list[Any]:
        is_slice = isinstance(indexes, range)
        return self._rows(part[indexes[0] : indexes[-1] + 1] if is_slice else self._take(part, indexes))

    def _part(self, start: int, stop: int) -> Any:
        return self._table[start:stop]

    @abstractmethod
    def _take(self, part: Any, indexes: Sequence[int]) -> Any: ...

    @abstractmethod
    def _rows(self, part: Any) -> list[Any]: ...

    @abstractmethod
    def _column(self, part: Any, name: str) -> Any: ...


class _PandasTable(ReplayedTable):
    def _part(self, start: int, stop: int) -> Any:
        part = self._table.iloc[start:stop]
        levels = [name for name in part.index.names if name is not None and name not in part.columns]
        return (part.reset_index(levels) if levels else part).reset_index(drop=True)

    def _take(self, part: Any, indexes: Sequence[int]) -> Any:
        return part.take(indexes)

    def _rows(self, part: Any) -> list[Any]:
        # pandas also writes NaN for a missing text, which no sink could tell from a number.
        rows: list[Any] = part.astype(object).where(part.notna(), None).to_dict("records")
        return rows

    def _column(self, part: Any, name: str) -> Any:
        import pyarrow as pa

        if name not in part.columns or part.columns.nlevels > 1:
            return None
        series = part[name]
        try:
            column = pa.array(series)
        except (pa.ArrowException, ArithmeticError, TypeError, ValueError):
            raise NeedsRows(f"Arrow has no type for the values of {name!r}") from None
        dtype = getattr(series.dtype, "categories", series).dtype
        kind = column.type.value_type if pa.types.is_dictionary(column.type) else column.type
        if str(dtype) == "object" and not (pa.types.is_string(kind) or pa.types.is_null(kind)):
            raise NeedsRows(f"{name!r} has the dtype object, and Arrow may change the types of its values")
        return column


class _PolarsTable(ReplayedTable):
    def _take(self, part: Any, indexes: Sequence[int]) -> Any:
        return part[indexes]

    def _rows(self, part: Any) -> list[Any]:
        rows: list[Any] = part.to_dicts()
        return rows

    def _column(self, part: Any, name: str) -> Any:
        if name not in part.columns:
            return None
        series = part[name]
        if getattr(series.dtype, "time_unit", None) == "ns":  # as in its rows
            series = series.dt.cast_time_unit("us")
        if str(series.dtype) in ("Object", "Int128", "UInt128"):
            raise NeedsRows(f"{name!r} has the type {series.dtype}")
        return series.to_arrow()


class _ArrowTable(ReplayedTable):
    def _take(self, part: Any, indexes: Sequence[int]) -> Any:
        return part.take(indexes)

    def _rows(self, part: Any) -> list[Any]:
        rows: list[Any] = part.to_pylist()
        return rows

    def _column(self, part: Any, name: str) -> Any:
        return part[name] if name in part.schema.names else None


def table_in(owner: object, items: Any) -> ReplayedTable | None:
    """Return the rows of `items` if that is a table. Raises: GraphError if two of its columns have one name."""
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
