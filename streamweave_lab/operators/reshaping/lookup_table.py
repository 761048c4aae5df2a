"""LookupTable: the fixed table in which a Lookup node finds more columns for each item, as in a LEFT JOIN.

It copies the user's table, column by column, and indexes its rows by key. The index uses `join_key`, the form in which
equal values of different types match, and which is None for a missing key. A Lookup reads a cell like this:

    table.added[column][table.places.get(join_key(key), table.length)]
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from os import PathLike
from typing import Any
from zlib import crc32

from msgspec import EncodeError
from msgspec.json import Encoder

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.fields import nearest_names
from streamweave_lab.graph.items.iterators import collected
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.values.equality import join_key
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.replay.tables import lasting, table_in
from streamweave_lab.operators.reshaping.base import row_of

_PLAIN_KEY_TYPES = frozenset((str, int))
"""Values of these types are their own `join_key`."""

_CHECKSUM_ENCODER = Encoder(enc_hook=lambda cell: ascii(lasting(cell)), order="deterministic")
"""Encodes a row as the same bytes in every process. `lasting` gives a stable form to values that JSON lacks."""


class LookupTable:
    """A table, indexed by its columns `on`. It never changes, so all runs of a process share it.

    `owner` is the node, for messages.

    Raises: GraphError if `table` is not a table, lacks a column of `on`, or has a key twice.
    """

    def __init__(self, owner: object, table: Any, on: Sequence[str]) -> None:
        cells = _cells_of(owner, table)
        if not cells:  # an empty list has no columns
            cells = {name: [] for name in on}
        for name in on:
            if name not in cells:
                nearest = nearest_names(name, [each for each in cells if isinstance(each, str)])
                raise GraphError(
                    f"{owner}: the table has no column {show(name, 80)}; {nearest.rstrip('?')}; "
                    f"if its key has another name than that of the items, add table_on="
                )
        keys = cells[on[0]] if len(on) == 1 else list(zip(*(cells[name] for name in on), strict=True))
        self.length = len(keys)
        """The number of rows, which is also the index of the extra None in each column of `added`."""
        self.places = _index_by_key(owner, keys, on)
        """The index of the row for each `join_key`. Rows with a missing key are left out."""
        self.key_examples = _example_keys(keys, self.places)
        """One key of each type, to warn of items whose keys can never match."""
        self.checksum = _checksum(cells)
        """Saved in checkpoints, to warn if a run resumes with another table."""
        self.added = {name: (*column, None) for name, column in cells.items() if name not in on}
        """The cells of the columns other than the key. Each ends in an extra None, for items without a match."""

    def __deepcopy__(self, _memo: object) -> LookupTable:
        return self


def _cells_of(owner: object, table: Any) -> dict[Any, list[Any]]:
    """Return the cells of each column as Python values. Raises: GraphError if `table` is not a table."""
    expected = "a table of pandas, Polars or Arrow, or a list of dicts"
    if isinstance(table, str | PathLike):
        raise GraphError(f"{owner} needs {expected}, and reads no file; read it first, as with pandas.read_csv")
    if isinstance(table, Node):
        raise GraphError(f"{owner} needs {expected}, not {table!r}; for a table that comes as a stream, use sw.Enrich")
    if (library_table := table_in(owner, table, time=None)) is not None:  # of pandas, Polars or Arrow
        return library_table.cells()
    if isinstance(table, Mapping) or not isinstance(table, Iterable):
        raise GraphError(f"{owner} needs {expected}, not a {type(table).__name__}")
    rows = collected(table, f"the table of {owner}")
    for index, row in enumerate(rows):
        try:
            rows[index] = row if type(row) is dict else row_of(row)
        except TypeError:
            raise GraphError(f"{owner} needs {expected}, but row {index + 1} is {type(row).__name__}") from None
    names = dict.fromkeys(name for row in rows for name in row)
    return {name: [row.get(name) for row in rows] for name in names}


def _index_by_key(owner: object, keys: list[Any], on: Sequence[str]) -> dict[Any, int]:
    """Return the row index of each key that is not missing. Raises: GraphError for a duplicate or unhashable key."""
    key_columns = " and ".join(show(name, 80) for name in on)
    join_keys = keys if _PLAIN_KEY_TYPES.issuperset(map(type, keys)) else list(map(join_key, keys))
    try:
        index_by_key = dict(zip(join_keys, range(len(keys)), strict=True))
    except TypeError as error:
        raise GraphError(
            f"{owner}: {key_columns} of the table cannot be a key ({error}); use numbers or texts"
        ) from None
    index_by_key.pop(None, None)
    if len(index_by_key) < len(keys):  # some keys are missing or repeated; a repeated one has the index of its last row
        for index, key in enumerate(join_keys):
            if key is not None and index_by_key[key] != index:
                raise GraphError(
                    f"{owner}: the table has the key {show(keys[index], 80)} more than once in {key_columns} (rows "
                    f"{index + 1:,} and {index_by_key[key] + 1:,}); keep one row for each key, as with "
                    f"drop_duplicates({list(on)!r}) in pandas, or add columns to on= that tell the rows apart"
                )
    return index_by_key


def _example_keys(keys: list[Any], index_by_key: dict[Any, int]) -> list[Any]:
    """Return one key of each type, or for tuples of each combination of types. Missing keys do not count."""
    present = keys if len(index_by_key) == len(keys) else [keys[index] for index in index_by_key.values()]
    has_tuples = bool(present) and type(present[0]) is tuple
    types = map(_types_of_parts if has_tuples else type, present)
    return list(dict(zip(types, present, strict=True)).values())


def _types_of_parts(key: Any) -> tuple[type, ...]:
    return tuple(map(type, key)) if type(key) is tuple else ()


def _checksum(cells: dict[Any, list[Any]]) -> int:
    """Return a number that is the same in every process, and for any order of the rows and columns."""
    names = sorted(cells, key=str)
    columns = [cells[name] for name in names]
    try:
        sum_of_rows = sum(map(crc32, map(_CHECKSUM_ENCODER.encode, zip(*columns, strict=True))))
    except (EncodeError, TypeError, ValueError, RecursionError):  # such as a text with a lone surrogate
        sum_of_rows = sum(crc32(ascii([*map(lasting, row)]).encode()) for row in zip(*columns, strict=True))
    return crc32(ascii((names, sum_of_rows)).encode())
