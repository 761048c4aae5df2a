"""Groups: number the rows that have the same key, in the order in which the keys first come."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.vector import Array, Vector, distinct_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows

_SPARSE = 8
"""With more possible codes than this for each row, sorting the rows is quicker than a table of all codes."""


@dataclass
class Groups:
    """A division of rows."""

    of_row: Array
    """The number of each row's group."""
    first_rows: Array
    """The index of each group's first row, ascending."""

    @cached_property
    def sizes(self) -> Array:
        """How many rows each group has."""
        return np.bincount(self.of_row)

    @classmethod
    def of_codes(cls, codes: Array, bound: int) -> Groups:
        """Group rows by whole numbers from 0 to below `bound`."""
        length = len(codes)
        if bound == 1 and length:
            return cls(codes, np.zeros(1, int))
        if bound > _SPARSE * length:
            distinct, codes = np.unique(codes, return_inverse=True)
            bound = len(distinct)
        first = np.full(bound, length)
        np.minimum.at(first, codes, np.arange(length))
        first_rows = np.sort(first[first < length])
        in_order, numbers = codes[first_rows], np.arange(len(first_rows))
        if (in_order == numbers).all():
            return cls(codes, first_rows)
        first[in_order] = numbers
        return cls(first.take(codes), first_rows)

    def divided_by(self, vector: Vector) -> Groups:
        """Divide each group by the values of a vector. Missing values are a group of their own."""
        return _divided(self.of_row, len(self.first_rows), [vector])


def by_key(groups: Groups, key: Expression, columns: Columns) -> tuple[Groups, list[Any]]:
    """Divide groups by a key. Return them, and the key of each. Raises: NeedsRows."""
    return by_code_and_key(groups.of_row, len(groups.first_rows), key, columns)


def by_code_and_key(codes: Array, bound: int, key: Expression | None, columns: Columns) -> tuple[Groups, list[Any]]:
    """Group rows by whole numbers below `bound` and by a key. Return the groups, and their keys. Raises: NeedsRows."""
    if key is None:
        groups = Groups.of_codes(codes, bound)
        return groups, [None] * len(groups.first_rows)
    parts: tuple[Expression, ...] = key.operands if key.symbol == "tuple" else (key,)
    vectors = [values_of(part, columns) for part in parts]
    groups = _divided(codes, bound, vectors)
    values = [values_at(groups.first_rows, *each, columns) for each in zip(vectors, parts, strict=True)]
    return groups, list(zip(*values, strict=True)) if key.symbol == "tuple" else values[0]


def values_at(rows: Array, vector: Vector, expression: Expression, columns: Columns) -> list[Any]:
    """Return the values of an expression in some rows, of the types that they have on rows."""
    if vector.kind in ("instant", "local time"):  # only the rows know the class and the zone of a time
        return list(map(expression.function, columns.at(rows)))
    return vector.at(rows).tolist()


def _divided(codes: Array, bound: int, vectors: list[Vector]) -> Groups:
    """Group rows by `codes` and by the values of one or more vectors."""
    own, own_bound = _codes(vectors[0])
    groups = Groups.of_codes(own if bound == 1 else codes * own_bound + own, bound * own_bound)
    return _divided(groups.of_row, len(groups.first_rows), vectors[1:]) if vectors[1:] else groups


def _codes(vector: Vector) -> tuple[Array, int]:
    """Return a number for each row, the same for equal values, and a bound of these numbers."""
    if vector.is_cut:
        raise NeedsRows("times with nanoseconds are compared")
    if vector.labels is not None:
        codes, bound = vector.values, len(vector.labels)
    else:
        distinct, codes = distinct_of(vector.values)
        bound = len(distinct)
    return (codes, bound) if vector.missing is None else (np.where(vector.missing, bound, codes), bound + 1)
