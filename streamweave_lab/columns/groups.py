"""Group the rows of a batch by key with NumPy, for windows and lookups that work on columns.

Groups are numbered in the order in which their keys first come: the keys b, a, b give the groups 0, 1, 0.
All grouping works on "codes": one whole number for each row, from 0 to below a `bound`, and equal for equal keys.
A `Vector` is one column. `NeedsRows` tells the engine to handle the batch row by row instead.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.vector import TIME_KINDS, Array, Vector, distinct_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows

_MAX_CODES_PER_ROW = 8
"""With more possible codes than this for each row, sorting the rows is quicker than a table of all codes."""


@dataclass
class Groups:
    """The assignment of each row of a batch to a group."""

    of_row: Array
    """The number of each row's group."""
    first_rows: Array
    """The index of each group's first row, ascending."""

    @cached_property
    def sizes(self) -> Array:
        """How many rows each group has."""
        return np.bincount(self.of_row)

    @cached_property
    def last_rows(self) -> Array:
        """The index of each group's last row."""
        last_rows = self.first_rows.copy()
        np.maximum.at(last_rows, self.of_row, np.arange(len(self.of_row)))
        return last_rows

    @classmethod
    def of_codes(cls, codes: Array, bound: int) -> Groups:
        """Group rows by whole numbers from 0 to below `bound`."""
        length = len(codes)
        if bound == 1 and length:  # all codes are 0, so there is one group, which begins at row 0
            return cls(codes, np.zeros(1, int))
        if bound > _MAX_CODES_PER_ROW * length:
            distinct, codes = np.unique(codes, return_inverse=True)
            bound = len(distinct)
        first_row_by_code = np.full(bound, length)  # `length` remains for a code that no row has
        np.minimum.at(first_row_by_code, codes, np.arange(length))
        first_rows = np.sort(first_row_by_code[first_row_by_code < length])
        code_by_group = codes[first_rows]
        group_numbers = np.arange(len(first_rows))
        if (code_by_group == group_numbers).all():  # the codes are the numbers of the groups already
            return cls(codes, first_rows)
        group_by_code = first_row_by_code  # reused, to save an allocation
        group_by_code[code_by_group] = group_numbers
        return cls(group_by_code.take(codes), first_rows)

    def divided_by(self, vector: Vector) -> Groups:
        """Divide each group by the values of a vector. Missing values are a group of their own."""
        return _group_by_vectors(self.of_row, len(self.first_rows), [vector])


def by_code_and_key(codes: Array, bound: int, key: Expression | None, columns: Columns) -> tuple[Groups, list[Any]]:
    """Group rows by `codes` and by a key. Return the groups, and their keys. Raises: NeedsRows.

    `key` is an expression over the fields of a row, and `columns` is the batch.
    """
    if key is None:
        groups = Groups.of_codes(codes, bound)
        return groups, [None] * len(groups.first_rows)
    parts = key._members  # each part of a key such as (city, day) is evaluated to one vector
    vectors = [values_of(part, columns) for part in parts]
    groups = _group_by_vectors(codes, bound, vectors)
    values_by_part = [
        values_at(groups.first_rows, vector, part, columns) for vector, part in zip(vectors, parts, strict=True)
    ]
    if key._is_tuple:
        return groups, list(zip(*values_by_part, strict=True))
    return groups, values_by_part[0]


def values_at(rows: Array, vector: Vector, expression: Expression, columns: Columns) -> list[Any]:
    """Return the Python values of an expression in some rows. `vector` has its values for the whole batch."""
    if vector.kind in TIME_KINDS:
        # A vector lacks the class and the zone of a time, so evaluate the expression on the rows themselves.
        return list(map(expression.function, columns.at(rows)))
    return vector.at(rows).tolist()


def _group_by_vectors(codes: Array, bound: int, vectors: list[Vector]) -> Groups:
    """Group rows by `codes` and by the values of one or more vectors."""
    value_codes, value_bound = _codes(vectors[0])
    # Combine the two codes like two digits of a number.
    combined = value_codes if bound == 1 else codes * value_bound + value_codes
    groups = Groups.of_codes(combined, bound * value_bound)
    if len(vectors) == 1:
        return groups
    return _group_by_vectors(groups.of_row, len(groups.first_rows), vectors[1:])


def _codes(vector: Vector) -> tuple[Array, int]:
    """Return a number for each row, the same for equal values, and a bound of these numbers."""
    if vector.is_cut:  # the vector has only microseconds, so different times could look equal
        raise NeedsRows("times with nanoseconds are compared")
    if vector.labels is not None:  # texts and dates are held as codes already
        codes, bound = vector.values, len(vector.labels)
    else:
        distinct, codes = distinct_of(vector.values)
        bound = len(distinct)
    if vector.missing is None:
        return codes, bound
    return np.where(vector.missing, bound, codes), bound + 1  # one more code, for the missing values
