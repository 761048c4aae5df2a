"""Send all rows of a node to another process as JSON, for `to_pandas()` on a run from `sw.attach`.

The server calls `encoded` and the client `decoded`. The document is `{"names": [...], "columns": [[...], ...]}`. A
value of a type that JSON lacks is an object whose one member names the type, such as `{"date": "2024-03-01"}`.

Only what a table would show leaves the process: items pass the graph's `redact` function (`show_item` if it has none),
`origin.secrets.hide` masks the secrets of the configuration, and fields that a `repr` leaves out stay out.
"""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from importlib import import_module
from math import isfinite
from typing import Any
from zoneinfo import ZoneInfo

from msgspec import Struct

from streamweave_lab.config.secrets import MASK
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.items.change_columns import with_halves
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, nanoseconds_of, to_cell_value
from streamweave_lab.graph.items.redaction import redact_error, redact_item, show_item
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.contents.dataframes import Table, columns_of, shows_state_views
from streamweave_lab.operators.contents.tabular import NodeOrigin
from streamweave_lab.operators.keyed.standings import Ranking
from streamweave_lab.operators.windows.folds.folds import WindowResult
from streamweave_lab.operators.windows.window_state import Pane
from streamweave_lab.tables_and_charts.cells import is_split, values_of
from streamweave_lab.tables_and_charts.rows import row_count

MOST_ROWS = 1_000_000
MOST_BYTES = 100_000_000

_VALUES_PER_CALL = 2000
"""How many values one call of the JSON encoder gets. No other thread can run during such a call."""
_MAX_DEPTH = 20
"""Containers that are nested more deeply are sent as text."""
_MAX_INT_BITS = 8192
"""Longer integers are sent as hexadecimal text, because Python refuses to write very long ones in decimal."""
_SEQUENCES = (str, bytes, bytearray, list, tuple, set, frozenset)
_PLAIN_REPRS = frozenset(kind.__repr__ for kind in _SEQUENCES)

_dumps = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode


class TooLargeError(ValueError):
    """A node holds more than is sent to another process."""

    def __init__(self, node: Any, size: str) -> None:
        super().__init__(
            f"{node!r} has {size}, but an attached run sends at most {MOST_ROWS:,} rows and {MOST_BYTES / 1e6:g} MB; "
            f"look at it with table() or plot(), or let the graph write the items to a file or a database"
        )


# --- In the run's process ---


def encoded(node: Any, origin: NodeOrigin) -> list[bytes]:
    """Return the parts of a JSON document with what may be shown of a node. Raises: TooLargeError."""
    rows = row_count(node)
    if rows > MOST_ROWS:
        raise TooLargeError(node, f"{rows:,} rows")
    # `visible_part` is applied to each item. `columns_of` itself redacts the state of a keyed node (one that
    # `shows_state_views`). The items of other nodes are redacted here, as items of their input port.
    visible_part = _without_hidden_fields if shows_state_views(node) else partial(_redacted, origin, f"{node.name}.in")
    # Keys are computed from unredacted items, so they are sent only if the graph has no `redact`.
    table = columns_of(node, "to_pandas()", visible_part, keys=origin.redact is show_item)
    if not table:  # there are no rows yet, but the columns may be known
        table = {name: [] for name in origin.columns}
    parts, size = [], 0
    for part in _json_parts(table, origin):
        parts.append(part.encode())
        size += len(part)
        if size > MOST_BYTES:
            raise TooLargeError(node, f"more than {MOST_BYTES / 1e6:g} MB in {rows:,} rows")
    return parts


def _redacted(origin: NodeOrigin, port: str, item: Any) -> Any:
    return _without_hidden_fields(item if origin.redact is show_item else redact_item(origin.redact, port, item))


def _without_hidden_fields(item: Any) -> Any:
    """Return an item without the fields that its `repr` leaves out, which may be passwords."""
    kind: Any = type(item)
    if kind is dict or kind in PLAIN_TYPES or kind in (WindowResult, Pane):
        return item
    if kind is Failure:  # the fields of its item become columns too
        return replace(item, item=_without_hidden_fields(item.item))
    if kind is RowChange:
        return with_halves(item, _without_hidden_fields)
    if kind is Ranking:
        return Ranking(item.key, tuple(map(_without_hidden_fields, item.items)))
    if is_split(item):  # a table shows its fields as columns
        return item if isinstance(item, Mapping | tuple) else values_of(item)
    if fields_or_none(item) is None or kind.__repr__ is Struct.__repr__:  # no fields, or a `repr` that has them all
        return item
    return show(item, MOST_BYTES)  # only its own `repr` knows what to leave out, so send that text


def _json_parts(table: Table, origin: NodeOrigin) -> Iterator[str]:
    """Yield the text of the document in parts, each with at most `_VALUES_PER_CALL` values of a column."""
    yield f'{{"names":{_dumps([_encode_value(name, origin, _MAX_DEPTH) for name in table])},"columns":['
    for place, column in enumerate(table.values()):
        yield ",[" if place else "["
        for begin in range(0, len(column), _VALUES_PER_CALL):
            yield ("," if begin else "") + _encode_list(column[begin : begin + _VALUES_PER_CALL], origin)[1:-1]
        yield "]"
    yield "]}"


def _encode_list(values: list[Any], origin: NodeOrigin) -> str:
    """Return a JSON array. Plain values without a secret among them are written in one go, which is much faster."""
    if set(map(type, values)) <= PLAIN_TYPES:
        with suppress(ValueError):  # NaN, or a huge number
            if not _has_secret(values, origin):
                return _dumps(values)
    return _dumps([_encode_value(each, origin, _MAX_DEPTH) for each in values])


def _has_secret(values: list[Any], origin: NodeOrigin) -> bool:
    text = " ".join(map(str, values))
    return origin.secrets.hide(text) != text


def _encode_value(value: Any, origin: NodeOrigin, depth: int) -> Any:
    """Return a value as JSON can hold it, with secrets masked. One of a class that is not known here becomes text."""
    hide = origin.secrets.hide
    if isinstance(value, BaseException):
        return hide(redact_error(origin.redact, value))
    value = _without_hidden_fields(to_cell_value(value))  # an Enum, UUID, path and the like become plain values
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, _SEQUENCES) and type(value).__repr__ not in _PLAIN_REPRS and not is_split(value):
        return hide(show(value, MOST_BYTES))  # as in tables: a `repr` of its own may leave out a password
    if isinstance(value, str):
        return hide(value)
    if isinstance(value, int | float | Decimal):
        return _encode_number(value, hide)
    if isinstance(value, date | time | timedelta):
        return _encode_time(value)
    if isinstance(value, bytes | bytearray):
        masked = hide(value.decode(errors="surrogateescape")).encode(errors="surrogateescape")
        return {"bytes": b64encode(masked).decode()}
    inner = partial(_encode_value, origin=origin, depth=depth - 1)
    if depth and (named := fields_or_none(value)) is not None:
        return {"dict": [[inner(name), inner(each)] for name, each in named.items()]}
    if depth and isinstance(value, list | tuple | set | frozenset):
        listed = list(map(inner, list(value)))
        return {"tuple": listed} if isinstance(value, tuple) else listed
    return hide(show(value, MOST_BYTES))


def _encode_number(value: float | Decimal, hide: Callable[[str], str]) -> Any:
    if isinstance(value, int) and value.bit_length() > _MAX_INT_BITS:
        return {"int": hex(value)}
    if hide(text := str(value)) != text:  # a secret may be a number
        return MASK
    if isinstance(value, Decimal):
        return {"decimal": text}
    return value if isinstance(value, int) or isfinite(value) else {"float": text}


def _encode_time(value: date | time | timedelta) -> Any:
    if isinstance(value, timedelta):
        return {"timedelta": [value.days, value.seconds, value.microseconds, nanoseconds_of(value)]}
    if not isinstance(value, datetime):
        return {"date" if isinstance(value, date) else "time": value.isoformat()}
    zone = value.tzinfo.key if isinstance(value.tzinfo, ZoneInfo) else None
    return {"datetime": [value.isoformat(), zone, nanoseconds_of(value)]}


# --- In the process that has attached ---


def decoded(document: Any) -> Table:
    """Return the columns, by name, of a document that `encoded` has written."""
    table: Table = {}
    for name, column in zip(document["names"], document["columns"], strict=True):
        is_plain = set(map(type, column)) <= PLAIN_TYPES
        table[_hashable(_decode_value(name))] = column if is_plain else list(map(_decode_value, column))
    return table


def _decode_value(value: Any) -> Any:
    if type(value) is list:
        return list(map(_decode_value, value))
    if type(value) is not dict:
        return value
    [(kind, content)] = value.items()
    return _DECODERS[kind](content)


def _hashable(key: Any) -> Any:
    """Return a key, or its `repr` if it is unhashable: a record arrives as a dict, and a frozenset as a list."""
    try:
        hash(key)
    except TypeError:
        return repr(key)
    return key


def _pandas() -> Any:
    with needing("reading times with nanoseconds", "pandas"):
        return import_module("pandas")


def _datetime(text: str, zone: str | None, nanoseconds: int) -> Any:
    value = _pandas().Timestamp(text) if nanoseconds else datetime.fromisoformat(text)
    with suppress(KeyError, ValueError, OverflowError):  # this machine may not know the zone; the offset stays
        return value.astimezone(ZoneInfo(zone)) if zone else value
    return value


def _timedelta(days: int, seconds: int, microseconds: int, nanoseconds: int) -> Any:
    value = timedelta(days, seconds, microseconds)
    return _pandas().Timedelta(nanoseconds) + value if nanoseconds else value


_DECODERS: dict[str, Callable[[Any], Any]] = {
    "bytes": b64decode,
    "date": date.fromisoformat,
    "datetime": lambda parts: _datetime(*parts),
    "decimal": Decimal,
    "dict": lambda pairs: {_hashable(_decode_value(key)): _decode_value(each) for key, each in pairs},
    "float": float,
    "int": partial(int, base=16),
    "time": time.fromisoformat,
    "timedelta": lambda parts: _timedelta(*parts),
    "tuple": lambda values: tuple(map(_decode_value, values)),
}
