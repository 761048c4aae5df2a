"""What a sink or a keyed node holds, as a pandas DataFrame or an Arrow table."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timezone
from decimal import Decimal
from functools import lru_cache
from itertools import chain
from math import nan
from operator import itemgetter
from types import NoneType
from typing import Any

from streamweave_lab.errors import NotRunningError
from streamweave_lab.extras import needing
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, to_cell_value
from streamweave_lab.graph.items.redaction import Redact, show_item
from streamweave_lab.operators.contents.facts import Shown
from streamweave_lab.operators.contents.state_views import WithStateViews, rows_of
from streamweave_lab.operators.reduce import Ranking, TopK, no_key
from streamweave_lab.operators.sinks import Collect, Latest
from streamweave_lab.operators.values.copies import copy_state
from streamweave_lab.operators.windows.folds.folds import WindowResult
from streamweave_lab.operators.windows.folds.result_rows import as_datetime
from streamweave_lab.operators.windows.window_state import Pane

Table = dict[Any, list[Any]]
"""The values of each column."""

_DEEPEST = 20
_STEP = 10_000
"""The rows that are read in one call, during which a run in another thread must wait."""
_EXACT_IN_FLOATS = 2**53
_NUMBERS = ({int, float}, {int, Decimal})
"""The only types that may be mixed in an Arrow column. Of others, pyarrow would turn one into the other unasked."""


def data_frame_of(node: Any) -> Any:
    """Return a new DataFrame. Raises: NotRunningError on a drawing."""
    import pandas

    table = _table_of(node, "to_pandas()")
    return pandas.DataFrame({name: _for_pandas(pandas, values) for name, values in table.items()})


def arrow_table_of(node: Any) -> Any:
    """Return an Arrow table. Raises: NotRunningError on a drawing; MissingExtraError."""
    with needing("reading a sink as Arrow", "tables"):
        import pyarrow as pa

    table = _table_of(node, "items") or {"value": []}  # DuckDB refuses a table without columns
    return pa.table([_arrow_array(pa, values) for values in table.values()], names=list(map(str, table)))


def shows_state_views(node: Any) -> bool:
    """Return whether the table of a node has its keys with their values. Latest and TopK show their items instead."""
    return isinstance(node, WithStateViews) and not isinstance(node, Latest | TopK)


# --- Items as columns ---


def _table_of(node: Any, asked: str) -> Table:
    origin = node._table_origin
    table = columns_of(node, asked) if origin is None or origin.remote is None else origin.remote.columns()
    if origin is None:
        return table
    origin.trouble.warn()
    return table or {name: [] for name in origin.columns}


def columns_of(node: Any, asked: str, shown: Callable[[Any], Any] | None = None, *, keys: bool = True) -> Table:
    """Return the columns of the items, or of what `shown` makes of each. Without `keys`, these get no column.

    With `shown`, the keys and values of a keyed node go through the graph's `redact` first.
    What the node holds is copied in one step, because its run may go on in another thread.
    """

    def each_shown(items: Any) -> Any:
        return items if shown is None else [shown(item) for item in items]

    if isinstance(node, Collect):
        return _columns(each_shown(node.items.copy()))
    if isinstance(node, Latest):
        latest = node.items.copy()
        return _columns(each_shown(list(latest.values())), list(latest) if keys and _needs_key(node._key) else None)
    if isinstance(node, TopK):
        if (best := getattr(node, "_best", None)) is None:
            raise NotRunningError(node.name, asked)
        has_key, held = keys and _needs_key(node._key), best.copy()
        return _columns([Ranking(key if has_key else None, each_shown(kept[::-1])) for key, (_, kept) in held.items()])
    if shows_state_views(node):
        if (origin := node._table_origin) is None:
            raise NotRunningError(node.name, asked)
        if shown is None:  # the frame must not share a list or dict that the node goes on changing
            return _keyed_columns(node, show_item, copy_state)
        return _keyed_columns(node, origin.redact, each_shown)
    return {"count": [node.count]}


def _keyed_columns(node: Any, redact: Redact, tidied: Callable[[list[Any]], list[Any]]) -> Table:
    shown, keys, bounds, values = Shown(node.name, redact, most_items=None), [], [], []
    for view, key, stored in rows_of(node):
        held = view.describe(stored)
        keys.append(shown.key(key))
        bounds.append(held.window)
        values.append(shown.value(held.value))
    table, moment = _columns(tidied(values)), lru_cache(maxsize=64)(as_datetime)
    if any(bounds):
        for name, place in (("end", 1), ("start", 0)):
            table = _with_first(name, [each and moment(each[place]) for each in bounds], table)
    return _with_first("key", keys, table)


def _needs_key(key: Callable[[Any], Any] | None) -> bool:
    """Return whether keys need a column. Those given by name have theirs among the fields of the items."""
    return key is not None and key is not no_key and names_of(key) is None


def _columns(items: list[Any], keys: list[Any] | None = None) -> Table:
    """Return the columns of these items, after one for their keys. A Ranking has a row for each of its items."""
    if items and all(type(item) is Ranking for item in items):
        owners = [ranking.key for ranking in items for _ in ranking.items]
        ranks = [rank for ranking in items for rank in range(1, len(ranking.items) + 1)]
        table = _with_first("rank", ranks, _columns([item for ranking in items for item in ranking.items]))
        return _with_keys(owners, table)
    moment = lru_cache(maxsize=64)(as_datetime)
    rows = [item if type(item) is dict else _row(item, moment) for item in items]
    table = {}
    for begin in range(0, len(rows), _STEP):
        some = rows[begin : begin + _STEP]
        table |= {name: [None] * begin for name in dict.fromkeys(chain.from_iterable(some)) if name not in table}
        for name, column in table.items():
            try:
                column += list(map(itemgetter(name), some))
            except KeyError:
                column += [row.get(name) for row in some]
    return _with_keys(keys or [], table)


def _with_keys(keys: list[Any], table: Table) -> Table:
    if all(key is None for key in keys):
        return table
    with suppress(TypeError, ValueError):  # values such as arrays are neither equal nor unequal
        if table.get("key") == keys:
            return table
    return _with_first("key", keys, table)


def _with_first(name: str, values: list[Any], table: Table) -> Table:
    while name in table:
        name += "_"
    return {name: values, **table}


def _row(item: Any, moment: Callable[[float], datetime | None]) -> dict[Any, Any]:
    if (row := fields_or_none(item)) is None:
        return {str(place): each for place, each in enumerate(item)} if type(item) is tuple else {"value": item}
    if isinstance(item, WindowResult | Pane):
        row["start"], row["end"] = moment(item.start), moment(item.end)
        if item.key is None:
            del row["key"]
    elif isinstance(item, Failure) and item.time is not None:
        with suppress(ValueError):  # an item may have failed because of its time
            row["time"] = moment(item.time)
    return row


# --- One column ---


def _for_pandas(pandas: Any, values: list[Any]) -> Any:
    kinds = set(map(type, values)) - {NoneType}
    if not kinds:
        return [nan] * len(values)  # so that a column without values can be calculated with
    if kinds == {int} and None in values and any(abs(each) > _EXACT_IN_FLOATS for each in values if each):
        try:
            return pandas.array(values, "Int64")  # pandas would make floats of them
        except (OverflowError, TypeError, ValueError):
            return pandas.array(values, object)
    return _in_one_zone(values, kinds)


def _in_one_zone(values: list[Any], kinds: set[type]) -> list[Any]:
    """Return times of several zones in UTC, because a column has one zone. Return other values as they are.

    Keys in an hour that the clocks repeat have a fixed offset, and get the zone of the other times back.
    """
    if not all(issubclass(kind, datetime) for kind in kinds):
        return values
    zones = [value.tzinfo for value in values if value is not None]
    if None in zones or all(zone is zones[0] or str(zone) == str(zones[0]) for zone in zones):
        return values
    named = next((zone for zone in zones if type(zone) is not timezone), UTC)
    in_named = [value and value.astimezone(named) for value in values]
    if all(old is None or old.utcoffset() == new.utcoffset() for old, new in zip(values, in_named, strict=True)):
        return in_named
    return [value and value.astimezone(UTC) for value in values]


def _arrow_array(pa: Any, values: list[Any]) -> Any:
    """Return a column with the type of its values; as text, if no Arrow type holds them all."""
    kinds = set(map(type, values)) - {NoneType}
    with suppress(pa.ArrowException, OverflowError, TypeError, ValueError):
        if not kinds <= PLAIN_TYPES | {datetime}:
            values = [_plain(value, _DEEPEST) for value in values]
            kinds = set(map(type, values)) - {NoneType}
        if float in kinds and not kinds <= {int, float}:  # pandas has NaN for missing text
            values = [None if type(value) is float and value != value else value for value in values]
            kinds = set(map(type, values)) - {NoneType}
        if _have_one_type(values, kinds):
            return pa.array(_in_one_zone(values, kinds))
    return pa.array([None if value is None else _text(value) for value in values], pa.string())


def _have_one_type(values: list[Any], kinds: set[type]) -> bool:
    if kinds and all(issubclass(kind, datetime) for kind in kinds):
        return len({value.tzinfo is None for value in values if value is not None}) == 1
    return len(kinds) <= 1 or kinds in _NUMBERS


def _plain(value: Any, depth: int) -> Any:
    """Return a value as pyarrow takes it: named fields as a dict, other collections as a list."""
    if type(value) in PLAIN_TYPES:
        return value
    if not depth:
        raise ValueError("the value is nested too deeply")
    if (named := fields_or_none(value)) is not None:
        return {str(name): _plain(each, depth - 1) for name, each in named.items()} or None  # a struct needs a field
    if isinstance(value, list | tuple | set | frozenset):
        return [_plain(each, depth - 1) for each in value]
    return to_cell_value(value)


def _text(value: Any) -> str:
    text = repr(value) if isinstance(value, BaseException) else str(value)
    return text.encode(errors="backslashreplace").decode()
