"""Read the keys and values of a batch of columns for a Rolling, and give them to its frames later.

While they wait, the values of a fold are one array: of floats, in which NaN is missing, of ints, or of Python objects.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.derived import selected
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.groups import by_code_and_key, values_at
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.operators.rolling.recent_rows import Values


def read_columns(key: object, folds: Iterable[Any], columns: Columns) -> list[Array]:
    """Return the keys of the rows, and their values for each fold. Raises: NeedsRows if a row may be refused."""
    groups, keys = by_code_and_key(np.zeros(len(columns), int), 1, expression_of(key), columns)
    return [np.fromiter(keys, object).take(groups.of_row), *(_read(fold, columns) for fold in folds)]


def _read(fold: Any, columns: Columns) -> Array:
    if (expression := expression_of(fold.of)) is None:  # sw.count()
        return np.zeros(len(columns))
    vector = values_of(expression, columns)
    if fold.name in ("mean", "quantiles", "std", "sum"):
        if vector.kind not in ("bool", "int", "float"):
            raise AllNeedRows(f"sw.{fold.name} has values that are not numbers")
        if fold.name == "quantiles" and not np.isfinite(vector.values).all():
            raise NeedsRows("sw.quantiles has an infinite value")
    if fold.name == "count" and vector.kind == "bool":
        fold.at_once.take(0, vector.tolist())  # it warns of False
    if vector.kind == "float" or fold.name in ("count", "mean", "std"):
        return np.where(False if vector.missing is None else vector.missing, np.nan, vector.values)
    if vector.kind == "int" and vector.missing is None:
        return vector.values
    operands = selected(columns, {name: name for name in expression.fields})  # times are read from rows
    return np.fromiter(values_at(np.arange(len(columns)), vector, expression, operands), object)


def as_objects(values: Array) -> Array:
    """Return the values of a fold as Python objects, with None for the missing ones."""
    objects = values.astype(object)
    objects[values != values] = None
    return objects


def values_for_frames(folds: Iterable[Any], arrays: Sequence[Array]) -> Iterator[Values]:
    """Yield for each row what `FrameFunctions.read` would return."""
    return zip(*map(_for_frames, folds, arrays), strict=True)


def _for_frames(fold: Any, array: Array) -> list[Any]:
    values: list[Any] = as_objects(array).tolist()
    if fold.name == "count":
        return [0 if x is None else 1 for x in values]
    if fold.name == "mean":
        return [0j if x is None else 1j + x for x in values]
    if fold.name == "sum":
        return [0 if x is None else +x for x in values]
    if fold.name == "std":
        return [fold.initial if x is None else (1, x, x - x, x - x) for x in values]
    return values
