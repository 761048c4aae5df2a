"""Make a dict of each row of a table that is given as columns.

`dict_builder(["a", "b"])([[1, 2], [3, 4]])` returns `[{"a": 1, "b": 3}, {"a": 2, "b": 4}]`. Sources do this for every
row that they read, so the loop is generated as source text for each number of columns.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache, partial
from typing import Any

from streamweave_lab.graph.code.generated import generated_function

RowBuilder = Callable[[Sequence[Sequence[Any]]], list[Any]]
"""Makes rows from columns of the same length."""

_WIDEST_COMPILED = 1000
"""No loop is generated for more columns than this, because compiling takes quadratic time."""


def dict_builder(names: Iterable[Any]) -> RowBuilder:
    """Return a function that makes dicts from a column of values for each name."""
    # Python interns the "temp" in a user's `row["temp"]`, and a dict finds a key faster if it is the same object.
    keys = [sys.intern(name) if type(name) is str else name for name in names]
    return partial(_loop_for(len(keys)), *keys)


def as_dicts(columns: Mapping[Any, Sequence[Any]], count: int) -> list[Any]:
    """Return `count` rows from the values of each column, also if there is no column."""
    return dict_builder(columns)([*columns.values()]) if columns else [{} for _ in range(count)]


@lru_cache(maxsize=64)
def _loop_for(width: int) -> Any:
    """Return a function `dicts(key0, key1, …, columns)` for so many columns.

    It is much faster than `dict(zip(keys, row))`. For two columns its loop is this, in which the `for` itself assigns
    the cells to rows that are copies of one empty dict:

        for row, row[k0], row[k1] in zip(rows, *columns): pass
    """
    if width > _WIDEST_COMPILED:
        return _dicts_by_zip
    keys = "".join(f"k{index}," for index in range(width))
    cells = "".join(f"row[k{index}]," for index in range(width))
    code = f"""def dicts({keys} columns):
        empty = dict.fromkeys([{keys}]).copy
        rows = [empty() for _ in columns[0]] if columns else []
        for row, {cells} in zip(rows, *columns, strict=True): pass
        return rows"""
    return generated_function("dicts", code, names={})


def _dicts_by_zip(*arguments: Any) -> list[Any]:
    *keys, columns = arguments
    return [dict(zip(keys, row, strict=True)) for row in zip(*columns, strict=True)]
