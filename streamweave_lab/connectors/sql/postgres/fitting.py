"""Give cells the types of their columns where nothing is lost, and find what a column loses without a word.

COPY reads text, and refuses "3.0" as an integer. pandas keeps whole numbers with gaps as floats, and a gap as NaN.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime, time, tzinfo
from operator import itemgetter
from typing import Any

from streamweave_lab.connectors.sql.destination import Row
from streamweave_lab.connectors.sql.postgres.cells import ARRAY, LOCAL_TIME

_WHOLE = frozenset({"int2", "int4", "int8", "bool"})
_WITHOUT_NAN = frozenset({"date", "time", "timetz", "timestamp", "timestamptz", "interval", "uuid"})
_WHOLE_DECIMAL = re.compile(r"(-?\d+)\.0*|(-?\d+)E\+(\d\d?)")
_LOCAL_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?")


def fitted(rows: list[Row], types: Sequence[str]) -> list[Row]:
    """Return the rows with whole numbers and None where the columns' `types` need them. Other cells stay."""
    for place, name in enumerate(types):
        if name.removeprefix(f"{ARRAY} ") in _WHOLE:
            fit, plain = _whole, {int, bool, type(None)}
        elif name in _WITHOUT_NAN:
            fit, plain = _unless_nan, {str, tuple, type(None)}
        else:
            continue
        if not plain.issuperset(map(type, map(itemgetter(place), rows))):
            rows = [(*row[:place], fit(row[place]), *row[place + 1 :]) for row in rows]
    return rows


def _unless_nan(cell: Any) -> Any:
    return cell if cell == cell else None


def _whole(cell: Any) -> Any:
    if type(cell) is float:
        return int(cell) if cell.is_integer() else _unless_nan(cell)
    if type(cell) is str and (found := _WHOLE_DECIMAL.fullmatch(cell)):  # the cell of a Decimal
        return found[1] or found[2] + "0" * int(found[3])
    if type(cell) is tuple and cell[1] == ARRAY:
        return cell[0], ARRAY, tuple(map(_whole, cell[2]))
    return cell


def loss_in(cells: Iterable[Any], name: str, zone: tzinfo, *, is_key: bool) -> str | None:
    """Return what a column with the type `name` loses of these cells, and the remedy. `zone` is the session's."""
    if name == "date" and any(each.time() != time() for each in _local_times(cells, zone)):
        return "is a date, so it drops the time of day; give it the type timestamptz, or send dates"
    if name == "timestamp" and is_key and any(each.fold for each in _local_times(cells, zone)):
        return (
            f"is a key without a time zone, so two instants of the hour that {zone} repeats share one row; "
            f"give it the type timestamptz"
        )
    return None


def _local_times(cells: Iterable[Any], zone: tzinfo) -> Iterable[datetime]:
    for cell in set(cells):
        if type(cell) is tuple and cell[1] == LOCAL_TIME:
            yield datetime.fromisoformat(cell[0]).astimezone(zone)
        elif type(cell) is str and _LOCAL_TIME.fullmatch(cell):
            with suppress(ValueError):  # the server refuses that text, or knows what it means
                yield datetime.fromisoformat(cell)
