"""The table of a Lookup: a copy of its cells, and the place of each key."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from os import PathLike
from typing import Any
from zlib import crc32

from msgspec import EncodeError
from msgspec.json import Encoder

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.fields import nearest_names
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.values.equality import join_key
from streamweave_lab.operators.replay.tables import lasting, table_in
from streamweave_lab.operators.reshaping.base import row_of
from streamweave_lab.showing import show

_PLAIN_KEYS = frozenset((str, int))
"""Values of these types are their own `join_key`."""

_LASTING = Encoder(enc_hook=lambda cell: ascii(lasting(cell)), order="deterministic")


class LookupTable:
    """Made once, when the node is drawn. It never changes, so all runs and shards of a process share it.

    Raises: GraphError if `table` is not a table, lacks a column of `on`, or has a key twice.
    """

    def __init__(self, owner: object, table: Any, on: Sequence[str]) -> None:
        cells = _cells_of(owner, table) or {name: [] for name in on}
        for name in on:
            if name not in cells:
                nearest = nearest_names(name, [each for each in cells if isinstance(each, str)])
                raise GraphError(
                    f"{owner}: the table has no column {show(name, 80)}; {nearest.rstrip('?')}; "
                    f"if its key has another name than that of the items, add table_on="
                )
        keys = cells[on[0]] if len(on) == 1 else list(zip(*(cells[name] for name in on), strict=True))
        self.length = len(keys)
        self.places = _places(owner, keys, on)
        """The row of each `join_key`. Rows with a missing key are left out."""
        self.key_examples = _examples(keys, self.places)
        """A key of each type."""
        self.checksum = _checksum(cells)
        self.added = {name: (*column, None) for name, column in cells.items() if name not in on}
        """The cells of the other columns. Each has one more at the place `length`, for items without a match."""


def _cells_of(owner: object, table: Any) -> dict[Any, list[Any]]:
    """Return the cells of each column, as Replay would send them."""
    wanted = "a table of pandas, Polars or Arrow, or a list of dicts"
    if isinstance(table, str | PathLike):
        raise GraphError(f"{owner} needs {wanted}, and reads no file; read it first, as with pandas.read_csv")
    if isinstance(table, Node):
        raise GraphError(f"{owner} needs {wanted}, not {table!r}; for a table that comes as a stream, use sw.Enrich")
    if (known := table_in(owner, table, None)) is not None:
        return known.cells()
    if isinstance(table, Mapping) or not isinstance(table, Iterable):
        raise GraphError(f"{owner} needs {wanted}, not a {type(table).__name__}")
    rows = list(table)
    for index, row in enumerate(rows):
        try:
            rows[index] = row if type(row) is dict else row_of(row)
        except TypeError:
            raise GraphError(f"{owner} needs {wanted}, but row {index + 1} is {type(row).__name__}") from None
    names = dict.fromkeys(name for row in rows for name in row)
    return {name: [row.get(name) for row in rows] for name in names}


def _places(owner: object, keys: list[Any], on: Sequence[str]) -> dict[Any, int]:
    named = " and ".join(show(name, 80) for name in on)
    joinable = keys if _PLAIN_KEYS.issuperset(map(type, keys)) else list(map(join_key, keys))
    try:
        places = dict(zip(joinable, range(len(keys)), strict=True))
    except TypeError as error:
        raise GraphError(f"{owner}: {named} of the table cannot be a key ({error}); use numbers or texts") from None
    places.pop(None, None)
    if len(places) < len(keys):
        for first, key in enumerate(joinable):
            if key is not None and places[key] != first:
                raise GraphError(
                    f"{owner}: the table has the key {show(keys[first], 80)} more than once in {named} (rows "
                    f"{first + 1:,} and {places[key] + 1:,}); keep one row for each key, as with "
                    f"drop_duplicates({list(on)!r}) in pandas, or add columns to on= that tell the rows apart"
                )
    return places


def _examples(keys: list[Any], places: dict[Any, int]) -> list[Any]:
    present = keys if len(places) == len(keys) else [keys[place] for place in places.values()]
    if present and type(present[0]) is tuple:
        return list({tuple(map(type, key)) if type(key) is tuple else (): key for key in present}.values())
    return list(dict(zip(map(type, present), present, strict=True)).values())


def _checksum(cells: dict[Any, list[Any]]) -> int:
    """Return a number that is the same in every process, and for any order of the rows and columns."""
    names = sorted(cells, key=str)
    columns = [cells[name] for name in names]
    try:
        of_rows = sum(map(crc32, map(_LASTING.encode, zip(*columns, strict=True))))
    except (EncodeError, TypeError, ValueError, RecursionError):  # such as a text with half a character
        of_rows = sum(crc32(ascii([*map(lasting, row)]).encode()) for row in zip(*columns, strict=True))
    return crc32(ascii((names, of_rows)).encode())
