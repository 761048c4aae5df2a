"""Turn what a sink or a keyed node holds into a pandas DataFrame or an Arrow table.

This is behind `run["name"].to_pandas()` and the node's Arrow stream. It works in two steps. `columns_of` first makes a
dict of plain lists, one for each column: from the items of a Collect, Latest or TopK, from the keys and values of
another keyed node, or from a Count. Then each list is converted so that pandas or Arrow does not change its values.

A node's `_table_origin` says which run it came from. It is None for the node in a graph that no run has opened (a
"drawing"), and has `remote` if the run is in another process.
"""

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
from typing import Any, cast

from streamweave_lab.errors import NotRunningError
from streamweave_lab.graph.batch import Failure, details_of
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.graph.items.change_columns import change_columns
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, to_cell_value
from streamweave_lab.graph.items.redaction import Redact, show_item
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.helpers.tracebacks.masked_cause import masked_cause
from streamweave_lab.operators.collected.items import CollectedItems
from streamweave_lab.operators.contents.facts import Shown
from streamweave_lab.operators.contents.state_views import WithStateViews, rows_of
from streamweave_lab.operators.deep_copies.copies import copy_state
from streamweave_lab.operators.keyed.standings import Ranking
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.windows.folds.folds import WindowResult
from streamweave_lab.operators.windows.folds.result_rows import as_datetime
from streamweave_lab.operators.windows.window_state import Pane

Table = dict[Any, list[Any]]
"""The values of each column."""

_MAX_DEPTH = 20
"""A column with a value that is nested more deeply becomes text in Arrow."""
_ROWS_AT_ONCE = 10_000
"""How many rows are read in one call of built-in code, during which a run in another thread must wait."""
_EXACT_IN_FLOATS = 2**53
"""A float holds every whole number up to this one."""
_MIXABLE_TYPES = ({int, float}, {int, Decimal})
"""The only types that may be mixed in an Arrow column. Of others, pyarrow would turn one into the other unasked."""


def data_frame_of(node: Any) -> Any:
    """Return a new DataFrame. Raises: NotRunningError on a drawing; MissingExtraError."""
    with needing("to_pandas()", "pandas"):
        import pandas

    table = _table_of(node, "to_pandas()")
    try:
        return pandas.DataFrame({name: _for_pandas(pandas, values) for name, values in table.items()})
    except (OverflowError, UnicodeError):
        return pandas.DataFrame({name: _series_of_any(pandas, values) for name, values in table.items()})


def arrow_table_of(node: Any) -> Any:
    """Return an Arrow table. Raises: NotRunningError on a drawing; MissingExtraError."""
    with needing("reading a sink as Arrow", "tables", "pyarrow"):
        import pyarrow as pa

    table = _table_of(node, "items") or {"value": []}  # DuckDB refuses a table without columns
    return pa.table([_arrow_array(pa, values) for values in table.values()], names=list(map(str, table)))


def shows_state_views(node: Any) -> bool:
    """Return whether the table of a node has its keys with their values. Latest and TopK show their items instead."""
    return isinstance(node, WithStateViews) and not facts_of(cast(Any, node)).keeps


# --- Items as columns ---


def _table_of(node: Any, feature: str) -> Table:
    """Return the columns of a local or remote node, and warn if its run has failed or lost items.

    `feature` names what the user has asked for, for the NotRunningError.
    """
    origin = node._table_origin
    if origin is None:
        return _local_table(node, feature)
    table = _local_table(node, feature) if origin.remote is None else origin.remote.columns()
    origin.trouble.warn()
    if not table:  # it has no rows yet, but its columns may be known
        return {name: [] for name in origin.columns}
    return table


def _local_table(node: Any, feature: str) -> dict[Any, Any]:
    """Return `columns_of` the node. What a Collect holds as columns becomes an ArrowColumn in the place of a list."""
    held = facts_of(node).contents()
    parts = [*filter(None, held.parts())] if isinstance(held, CollectedItems) else []
    if not any(isinstance(part, InColumns) for part in parts):
        return columns_of(node, feature)
    from streamweave_lab.operators.collected.arrow_columns import joined_columns

    tables: list[Any] = [columns_of_items(part) if isinstance(part, list) else part for part in parts]
    return joined_columns(tables, [*map(len, parts)])


def columns_of(node: Any, asked: str, shown: Callable[[Any], Any] | None = None, *, keys: bool = True) -> Table:
    """Return the columns of what a node holds. It is copied in one step, because its run may go on in another thread.

    `asked` names the caller's method, for the NotRunningError. `shown` converts each item first, for display; the keys
    and values of a keyed node then also go through the graph's `redact`. With `keys=False`, the keys of a Latest or
    TopK get no column.
    """

    def each_shown(items: Any) -> Any:
        return items if shown is None else [shown(item) for item in items]

    facts = facts_of(node)
    if facts.keeps in ("all", "failures"):
        return columns_of_items(each_shown([*node._all_items().copy()]))
    if facts.keeps == "latest":
        latest = node.items.copy()
        key_column = list(latest) if keys and _needs_key(node._key) else None
        return columns_of_items(each_shown(list(latest.values())), key_column)
    if facts.keeps == "best":
        if (best := facts.contents()) is None and node._outbox is None:  # a run may not have opened it yet
            raise NotRunningError(node.name, asked)
        has_key = keys and _needs_key(node._key)
        # `best` has (scores, items) for each key.
        rankings = [
            Ranking(key if has_key else None, each_shown(worst_first[::-1]))
            for key, (_, worst_first) in (best or {}).copy().items()
        ]
        return columns_of_items(rankings)
    if shows_state_views(node):
        if (origin := node._table_origin) is None:
            raise NotRunningError(node.name, asked)
        if shown is None:
            # `show_item` redacts nothing. The frame must not share a list or dict that the node goes on changing.
            return _keyed_columns(node, redact=show_item, convert_values=copy_state)
        return _keyed_columns(node, origin.redact, each_shown)
    return {"count": [node.count]}


def _keyed_columns(node: Any, redact: Redact, convert_values: Callable[[list[Any]], list[Any]]) -> Table:
    """Return a keyed node's state as the columns `key`, then `start` and `end` if it has windows, then its values."""
    redaction = Shown(node.name, redact, most_items=None)
    keys = []
    bounds = []
    values = []
    for view, key, stored in rows_of(node):
        held = view.describe(stored)  # its `value`, and the (start, end) of its `window` or None
        keys.append(redaction.key(key))
        bounds.append(held.window)
        values.append(redaction.value(held.value))
    table = columns_of_items(convert_values(values))
    to_datetime = lru_cache(maxsize=64)(as_datetime)
    if any(bounds):
        for name, index in (("end", 1), ("start", 0)):
            times = [None if window is None else to_datetime(window[index]) for window in bounds]
            table = _with_first_column(name, times, table)
    return _with_first_column("key", keys, table)


def _needs_key(key: Callable[[Any], Any] | None) -> bool:
    """Return whether keys need a column. A key that is given by field names is among the item's columns already."""
    return key is not None and key is not no_key and names_of(key) is None


def columns_of_items(items: list[Any], keys: list[Any] | None = None) -> Table:
    """Return the columns of these items, after one for their keys. A Ranking has a row for each of its items."""
    if items and all(type(item) is Ranking for item in items):
        ranking_keys = [ranking.key for ranking in items for _ in ranking.items]
        ranks = [rank for ranking in items for rank in range(1, len(ranking.items) + 1)]
        table = _with_first_column(
            "rank", ranks, columns_of_items([item for ranking in items for item in ranking.items])
        )
        return _with_keys(ranking_keys, table)
    to_datetime = lru_cache(maxsize=64)(as_datetime)
    rows = [item if type(item) is dict else _row(item, to_datetime) for item in items]
    table = {}
    for begin in range(0, len(rows), _ROWS_AT_ONCE):
        chunk = rows[begin : begin + _ROWS_AT_ONCE]
        for name in dict.fromkeys(chain.from_iterable(chunk)):
            if name not in table:  # a field that the rows before this chunk lack
                table[name] = [None] * begin
        for name, column in table.items():
            try:
                column += list(map(itemgetter(name), chunk))
            except KeyError:  # the slower way, if a row lacks the field
                column += [row.get(name) for row in chunk]
    return _with_keys(keys or [], table)


def _with_keys(keys: list[Any], table: Table) -> Table:
    """Put a column `key` first, unless all keys are None or the table has the same column already."""
    if all(key is None for key in keys):
        return table
    with suppress(TypeError, ValueError):  # values such as arrays are neither equal nor unequal
        if table.get("key") == keys:
            return table
    return _with_first_column("key", keys, table)


def _with_first_column(name: str, values: list[Any], table: Table) -> Table:
    """Put a new column first. If its name is taken, it gets underscores at its end."""
    while name in table:
        name += "_"
    return {name: values, **table}


def _row(item: Any, to_datetime: Callable[[float], datetime | None]) -> dict[Any, Any]:
    """Return the fields of an item, with the times of window results and failures as datetimes."""
    if isinstance(item, RowChange):
        return change_columns(item, lambda half: _row(half, to_datetime))
    if (row := fields_or_none(item)) is None:
        if type(item) is tuple:
            return {str(index): part for index, part in enumerate(item)}
        return {"value": item}
    if isinstance(item, WindowResult | Pane):
        row["start"] = to_datetime(item.start)
        row["end"] = to_datetime(item.end)
        if item.key is None:
            del row["key"]
    elif isinstance(item, Failure):
        with suppress(ValueError):  # an item may have failed because of its time
            row["time"] = None if item.time is None else to_datetime(item.time)
        row |= details_of(item, _fields_of_refused(item.item, to_datetime))
        if isinstance(item.error, BaseException) and (text := show_text(item.error)) != hide_undeclared(text):
            row["error"] = masked_cause(item.error, hide_undeclared)  # a notebook would show and save the secret
    return row


def _fields_of_refused(item: Any, to_datetime: Callable[[float], datetime | None]) -> dict[Any, Any]:
    """Return the columns of a refused item; none for a plain value, which the column `item` has."""
    with suppress(Exception):  # it may have been refused because its fields cannot be read
        if type(item) is tuple or fields_or_none(item) is not None:
            return _row(item, to_datetime)
    return {}


# --- One column ---


def _for_pandas(pandas: Any, values: Any) -> Any:
    """Return the values of a column in a form that pandas takes without losing anything."""
    if not isinstance(values, list):
        return values.for_pandas(pandas)
    kinds = set(map(type, values)) - {NoneType}
    if not kinds:
        return [nan] * len(values)  # so that a column without values can be calculated with
    is_int_with_gaps = kinds == {int} and None in values
    if is_int_with_gaps and any(abs(each) > _EXACT_IN_FLOATS for each in values if each):
        try:
            return pandas.array(values, "Int64")  # pandas would make floats of them
        except (OverflowError, TypeError, ValueError):
            return pandas.array(values, object)
    return _in_one_zone(values, kinds)


def _series_of_any(pandas: Any, values: list[Any]) -> Any:
    """Return a column, with objects if no other type holds its values, such as text that is not valid Unicode."""
    try:
        return pandas.Series(_for_pandas(pandas, values))
    except (OverflowError, UnicodeError):
        return pandas.Series(values, dtype=object)


def _in_one_zone(values: list[Any], kinds: set[type]) -> list[Any]:
    """Return datetimes of several zones in one, because a column has only one. Return other values as they are.

    That zone is UTC, unless a named zone among them gives every value its own offset. This case arises because a key in
    the hour that the clocks repeat in autumn is kept with a fixed offset, while the other keys have their named zone.
    """
    if not all(issubclass(kind, datetime) for kind in kinds):
        return values
    zones = [value.tzinfo for value in values if value is not None]
    if None in zones or all(zone is zones[0] or str(zone) == str(zones[0]) for zone in zones):
        return values
    named_zone = next((zone for zone in zones if type(zone) is not timezone), UTC)
    in_named_zone = [value and value.astimezone(named_zone) for value in values]
    if all(old is None or old.utcoffset() == new.utcoffset() for old, new in zip(values, in_named_zone, strict=True)):
        return in_named_zone
    return [value and value.astimezone(UTC) for value in values]


def _arrow_array(pa: Any, values: Any) -> Any:
    """Return a column with the type of its values; as text, if no Arrow type holds them all."""
    if not isinstance(values, list):
        return values.array
    kinds = set(map(type, values)) - {NoneType}
    with suppress(pa.ArrowException, OverflowError, TypeError, ValueError):
        if not kinds <= PLAIN_TYPES | {datetime}:
            values = [_for_arrow(value, _MAX_DEPTH) for value in values]
            kinds = set(map(type, values)) - {NoneType}
        if float in kinds and not kinds <= {int, float}:  # pandas has NaN for missing text
            values = [None if type(value) is float and value != value else value for value in values]
            kinds = set(map(type, values)) - {NoneType}
        if _have_one_type(values, kinds):
            return pa.array(_in_one_zone(values, kinds))
    return pa.array([None if value is None else _text(value) for value in values], pa.string())


def _have_one_type(values: list[Any], kinds: set[type]) -> bool:
    """Return whether one Arrow type holds all these values. Times with and without a zone count as two types."""
    if kinds and all(issubclass(kind, datetime) for kind in kinds):
        return len({value.tzinfo is None for value in values if value is not None}) == 1
    return len(kinds) <= 1 or kinds in _MIXABLE_TYPES


def _for_arrow(value: Any, depth: int) -> Any:
    """Return a value as pyarrow takes it: named fields as a dict, other collections as a list."""
    if type(value) in PLAIN_TYPES:
        return value
    if not depth:
        raise ValueError("the value is nested too deeply")
    if (fields := fields_or_none(value)) is not None:
        if not fields:  # an Arrow struct needs a field
            return None
        return {str(name): _for_arrow(each, depth - 1) for name, each in fields.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [_for_arrow(each, depth - 1) for each in value]
    return to_cell_value(value)


def _text(value: Any) -> str:
    """Return a value as text that is valid UTF-8."""
    text = repr(value) if isinstance(value, BaseException) else str(value)
    return text.encode(errors="backslashreplace").decode()
