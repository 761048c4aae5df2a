"""Adapt a PostgresTable's values to the types of their columns, and detect what a column would silently lose.

pandas keeps whole numbers with gaps as floats, and a gap as NaN. But the sink sends text, and PostgreSQL refuses "3.0"
and "nan" as integers. So `fitted` turns these into 3 and None. `loss_in` finds times that a column stores only in part.

Both get *cells*, the values as `cells.py` prepares them: None, a bool, a number, a string, or a tuple. A list is the
tuple (JSON text, ARRAY, its cells), and a time with a zone is (ISO text, LOCAL_TIME, None). Types have the server's
names, such as "int4" or "array int4".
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

_WHOLE_NUMBER_TYPES = frozenset({"int2", "int4", "int8", "bool"})
_TYPES_WITHOUT_NAN = frozenset({"date", "time", "timetz", "timestamp", "timestamptz", "interval", "uuid"})
_WHOLE_DECIMAL = re.compile(r"(-?\d+)\.0*|(-?\d+)E\+(\d\d?)")  # such as "3.00" or "3E+2"
_TIME_WITHOUT_ZONE = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?")


def fitted(rows: list[Row], types: Sequence[str]) -> list[Row]:
    """Return the rows with whole numbers and None where the columns' `types` need them. Other cells stay."""
    for index, type_name in enumerate(types):
        if type_name.removeprefix(f"{ARRAY} ") in _WHOLE_NUMBER_TYPES:
            convert = _to_whole_number
            fine_as_they_are = {int, bool, type(None)}
        elif type_name in _TYPES_WITHOUT_NAN:
            convert = _nan_to_none
            fine_as_they_are = {str, tuple, type(None)}
        else:
            continue
        column = map(itemgetter(index), rows)
        if not fine_as_they_are.issuperset(map(type, column)):
            rows = [(*row[:index], convert(row[index]), *row[index + 1 :]) for row in rows]
    return rows


def _nan_to_none(cell: Any) -> Any:
    return cell if cell == cell else None  # only NaN differs from itself


def _to_whole_number(cell: Any) -> Any:
    """Return a whole number without its fraction, and None for NaN. Other cells stay, for the server to judge."""
    if type(cell) is float:
        return int(cell) if cell.is_integer() else _nan_to_none(cell)
    if type(cell) is str and (match := _WHOLE_DECIMAL.fullmatch(cell)):  # the cell of a Decimal
        before_point, mantissa, exponent = match.groups()
        return before_point or mantissa + "0" * int(exponent)
    if type(cell) is tuple and cell[1] == ARRAY:
        json_text, _, elements = cell
        return json_text, ARRAY, tuple(map(_to_whole_number, elements))
    return cell


def loss_in(cells: Iterable[Any], type_name: str, zone: tzinfo, *, is_key: bool) -> str | None:
    """Return a warning, to follow the column's name, if a column of this type stores these cells only in part.

    `zone` is the time zone of the database session. `is_key` says that the column is part of the table's key.
    """
    if type_name == "date" and any(each.time() != time() for each in _local_times(cells, zone)):
        return "is a date, so it drops the time of day; give it the type timestamptz, or send dates"
    # `fold` is 1 in the second pass of the hour that is repeated when summer time ends.
    if type_name == "timestamp" and is_key and any(each.fold for each in _local_times(cells, zone)):
        return (
            f"is a key without a time zone, so two instants of the hour that {zone} repeats share one row; "
            f"give it the type timestamptz"
        )
    return None


def _local_times(cells: Iterable[Any], zone: tzinfo) -> Iterable[datetime]:
    """Yield the times among the cells, as a clock in `zone` shows them."""
    for cell in set(cells):
        if type(cell) is tuple and cell[1] == LOCAL_TIME:
            yield datetime.fromisoformat(cell[0]).astimezone(zone)
        elif type(cell) is str and _TIME_WITHOUT_ZONE.fullmatch(cell):
            with suppress(ValueError):  # leave a time that Python cannot read to the server
                yield datetime.fromisoformat(cell)
