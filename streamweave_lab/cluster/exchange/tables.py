"""Store whole rows field by field, if they are dicts with the same keys.

Each name is then written once, and the codec takes each list of plain values in one call. It would take several
microseconds for a single date or time, so msgspec writes those whose zone it keeps.
"""

from __future__ import annotations

from datetime import UTC, date, datetime
from typing import Any

from msgspec import msgpack

from streamweave_lab.graph.items.dict_rows import as_dicts

_FEWEST_ROWS = 8
_READERS: dict[str, Any] = {
    "date": msgpack.Decoder(list[date | None]),
    "datetime": msgpack.Decoder(list[datetime | None]),
}


def stored_table(rows: list[Any]) -> tuple[list[str], list[Any]] | None:
    """Return the names of the fields, and the cells of each; None unless the items are enough rows of one table."""
    if len(rows) < _FEWEST_ROWS or not {dict}.issuperset(map(type, rows)):
        return None
    names = list(rows[0])
    if set(map(type, names)) != {str} or not all(map(names.__eq__, map(list, rows))):
        return None
    return names, [_stored_cells([row[name] for row in rows]) for name in names]


def rows_from(names: list[str], stored: list[Any]) -> list[dict[str, Any]]:
    """Return the rows that `stored_table` was given."""
    columns = [_READERS[each[0]].decode(each[1]) if type(each) is tuple else each for each in stored]
    return as_dicts(dict(zip(names, columns, strict=True)), len(columns[0]))


def _stored_cells(cells: list[Any]) -> list[Any] | tuple[str, bytes]:
    kinds = set(map(type, cells)) - {type(None)}
    if kinds == {date} or (kinds == {datetime} and all(map(_is_kept, filter(None, cells)))):
        return kinds.pop().__name__, msgpack.encode(cells)
    return cells


def _is_kept(moment: datetime) -> bool:
    return (moment.tzinfo is None or moment.tzinfo is UTC) and not moment.fold
