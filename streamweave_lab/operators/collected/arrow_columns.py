"""Make the columns of a DataFrame or an Arrow table from what a Collect holds, without making its rows."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

import pyarrow as pa

from streamweave_lab.columns.arrays import is_plain
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import EXACT


class ArrowColumn(NamedTuple):
    """A column whose values all have one plain type."""

    array: Any
    example: Any
    """One of the values, as a row has it."""

    def for_pandas(self, pandas: Any) -> Any:
        """Return the Series that pandas would make of the rows' values."""
        array = self.array
        if array.null_count and pa.types.is_integer(array.type):
            extremes = pa.compute.min_max(array).as_py().values()
            if max(map(abs, extremes)) > EXACT:
                return array.to_pandas(types_mapper={array.type: pandas.Int64Dtype()}.get)
        series = array.to_pandas()
        if not isinstance(self.example, int | float):
            with suppress(ValueError):  # before pandas 3 times get nanoseconds, which hold only some centuries
                return series.astype(pandas.Series([self.example]).dtype)
        return series


Part = Columns | dict[Any, list[Any]]
"""A copy of a batch, or the columns of some rows."""


def joined_columns(parts: Sequence[Part], lengths: Sequence[int]) -> dict[Any, ArrowColumn | list[Any]]:
    """Return each column of these parts: in Arrow if all agree on its type, and otherwise as Python values."""
    names = dict.fromkeys(name for part in parts for name in _names(part))
    return {name: _in_arrow(parts, name) or [*_values(parts, lengths, name)] for name in names}


def _names(part: Part) -> Sequence[Any]:
    return part.names if isinstance(part, Columns) else tuple(part)


def _values(parts: Sequence[Part], lengths: Sequence[int], name: Any) -> Iterator[Any]:
    for part, length in zip(parts, lengths, strict=True):
        if name not in _names(part):
            yield from [None] * length
        else:
            yield from (part.cells([name]) if isinstance(part, Columns) else part)[name]


def _in_arrow(parts: Sequence[Part], name: Any) -> ArrowColumn | None:
    if not all(name in _names(part) for part in parts):
        return None
    arrays = {part: part.array(name) for part in parts if isinstance(part, Columns)}
    filled = {part: array for part, array in arrays.items() if array.null_count < len(array)}
    if not filled:
        return None
    first, array = next(iter(filled.items()))
    kind = array.type
    if not is_plain(kind) or any(each.type != kind for each in filled.values()):
        return None
    example = first.example(name)
    chunks = []
    for part in parts:
        if isinstance(part, Columns):
            chunks.append(filled[part] if part in filled else pa.nulls(len(part), kind))
        elif (chunk := _like(example, kind, part[name])) is not None:
            chunks.append(chunk)
        else:
            return None
    return ArrowColumn(pa.chunked_array(chunks, kind), example)


def _like(example: Any, kind: Any, values: list[Any]) -> Any:
    """Return Python values as an array of this type; None if one of them is not of the example's sort."""
    if {_sort_of(each) for each in values if each is not None} <= {_sort_of(example)}:
        with suppress(OverflowError, ValueError):
            return pa.array(values, kind)
    return None


def _sort_of(value: Any) -> object:
    return type(value), str(getattr(value, "tzinfo", None)), getattr(value, "nanosecond", 0)
