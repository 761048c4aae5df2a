"""Make columns of Python values: of rows that a node keeps among batches of columns, or of the cells of one field."""

from __future__ import annotations

import sys
from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import date, datetime
from functools import partial
from types import NoneType
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import array_of_labels, from_numpy
from streamweave_lab.columns.batch import Block, Cells, Columns
from streamweave_lab.columns.vector import Vector, microseconds_of, vector_of
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows


class ListBlock(Block):
    """Dicts, whose columns are made on demand. A field that a dict lacks is missing."""

    def __init__(self, rows: Sequence[dict[Any, Any]], names: Collection[Any]) -> None:
        super().__init__(len(rows), partial(_column, rows, names), partial(_rows, rows), names, partial(_cells, rows))


def listed(rows: Sequence[Any]) -> Columns:
    """Return some rows as a batch. Raises: NeedsRows unless all are dicts with the same fields in the same order."""
    if set(map(type, rows)) != {dict}:
        raise AllNeedRows("some of its items are not dicts")
    names, *others = set(map(tuple, rows))
    if others:
        raise AllNeedRows("its items have different fields")
    return Columns(ListBlock(rows, names))


def _rows(rows: Sequence[Any], indexes: Sequence[int]) -> list[Any]:
    return list(map(rows.__getitem__, indexes))


def _cells(rows: Sequence[Any], names: Collection[str], indexes: Sequence[int]) -> Cells:
    chosen = _rows(rows, indexes)
    return {name: [row.get(name) for row in chosen] for name in names}


def _column(rows: Sequence[Any], names: Collection[Any], name: str) -> Any | None:
    return array_of_cells(name, [row.get(name) for row in rows]) if name in names else None


def array_of_cells(name: str, cells: list[Any]) -> Any:
    """Return Python values as a plain Arrow array. Raises: NeedsRows if that would change one of them."""
    kinds = set(map(type, cells))
    values = [each for each in cells if each is not None] if NoneType in kinds else cells
    if not values:
        return pa.nulls(len(cells))
    if len(kinds - {NoneType}) > 1:
        raise AllNeedRows(f"{name!r} has values of several types")
    array = _array_of(name, values)
    if len(values) == len(cells):
        return array
    is_missing = np.array([each is None for each in cells])
    return array.take(from_numpy(np.maximum((~is_missing).cumsum() - 1, 0), is_missing))


def _array_of(name: str, values: list[Any]) -> Any:
    """Return values of one type, of which none is missing."""
    kind = type(values[0])
    with suppress(OverflowError, ValueError):  # a number has 64 bits, or Arrow has no name for a zone
        if kind in (bool, int, float):
            return from_numpy(np.array(values, kind))
        is_time = kind in (datetime, getattr(sys.modules.get("pandas"), "Timestamp", None))
        if is_time and len({(str(each.tzinfo), getattr(each, "nanosecond", 0)) for each in values}) == 1:
            zone = values[0].tzinfo and pa.lib.tzinfo_to_string(values[0].tzinfo)
            if not getattr(values[0], "nanosecond", 0):
                return from_numpy(np.fromiter(map(microseconds_of, values), int), kind=pa.timestamp("us", zone))
    return array_of_labels(name, values)


def vector_of_cells(name: str, cells: Sequence[Any]) -> Vector:
    """Return Python values as a Vector. Raises: NeedsRows if that would change the type of one.

    A Vector is only for calculating. So unlike `array_of_cells`, this takes times of several zones, and lets Arrow
    convert the values, which is quicker but imports pandas.
    """
    kinds = set(map(type, cells)) - {type(None)}
    if len(kinds) > 1:
        raise NeedsRows(f"{name!r} of the table has values of several types")
    kind = kinds.pop() if kinds else float  # if all cells are None, any allowed type will do
    if issubclass(kind, datetime):
        if len({each.tzinfo is None for each in cells if each is not None}) > 1:
            raise NeedsRows(f"{name!r} of the table has times with and without a zone")
        if any(getattr(each, "nanosecond", 0) for each in cells):
            raise NeedsRows(f"{name!r} of the table has times with nanoseconds")
    elif kind not in (bool, int, float, str, date):
        raise NeedsRows(f"{name!r} of the table has values of the type {kind.__name__}")
    try:
        vector = vector_of(name, pa.array(cells))
    except (pa.ArrowException, ArithmeticError, TypeError, ValueError):
        raise NeedsRows(f"Arrow has no type for the values of {name!r}") from None
    has_one_zone = vector.zone is None or len({str(each.tzinfo) for each in cells if each is not None}) == 1
    return vector if has_one_zone else vector._replace(zone=None)
