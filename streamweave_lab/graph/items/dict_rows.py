"""Make a dict of each row of a table that is given as columns."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache, partial
from typing import Any

from streamweave_lab.graph.code.generated import generated_function

RowBuilder = Callable[[Sequence[Sequence[Any]]], list[Any]]
"""Makes rows from columns of the same length."""

_WIDEST_COMPILED = 1000
"""Columns. Compiling takes quadratic time."""


def dict_builder(names: Iterable[Any]) -> RowBuilder:
    """Return a function that makes dicts from a column of values for each name."""
    # A program finds its own text "temp" sooner among keys that are the same object.
    keys = [sys.intern(name) if type(name) is str else name for name in names]
    return partial(_loop_for(len(keys)), *keys)


def as_dicts(columns: Mapping[Any, Sequence[Any]], count: int) -> list[Any]:
    """Return `count` rows from the values of each column, also if there is no column."""
    return dict_builder(columns)([*columns.values()]) if columns else [{} for _ in range(count)]


@lru_cache(maxsize=64)
def _loop_for(width: int) -> Any:
    """Compile a loop that fills copies of a dict with so many columns. It is much faster than dict(zip(names, row))."""
    if width > _WIDEST_COMPILED:
        return lambda *given: [dict(zip(given[:-1], row, strict=True)) for row in zip(*given[-1], strict=True)]
    keys, cells = ("".join(map(part.format, range(width))) for part in ("k{0},", "row[k{0}],"))
    code = f"""def dicts({keys} columns):
        empty = dict.fromkeys([{keys}]).copy
        rows = [empty() for _ in columns[0]] if columns else []
        for row, {cells} in zip(rows, *columns, strict=True): pass
        return rows"""
    return generated_function("dicts", code, {})
