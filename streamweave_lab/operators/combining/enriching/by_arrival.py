"""Enrich by arrival (`as_of=False`): an item gets the row of its key that came last, and nothing waits."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import each_item, item_failure, with_times

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.enrich import Enrich

USE_LOOKUP = "for a table without times, use sw.Lookup(name, table, on=…) instead, which reads it first"


def use_rows(node: Enrich[Any, Any, Any], batch: Batch) -> None:
    """Make each row the current one of its key. Warn if the table has no times and comes after the items."""
    for row, time in with_times(node, batch.items, batch.times):
        try:
            key = node._key_of_row(row)
            is_first_row = key not in node._current
            if time is None and is_first_row and node._answered.until(key) > -math.inf:  # an item has missed it
                _warn_of_table(node)
            node._keep_row(key, (-math.inf, row), time)
        except item_failure() as error:
            node.reject(row, error, time)


def _warn_of_table(node: Enrich[Any, Any, Any]) -> None:
    if not node._has_warned_of_table:
        node._has_warned_of_table = True
        message = f"{node.name}: some items found no row because they came before it, with as_of=False"
        node.tell("data.row_after_item", f"{message}; {USE_LOOKUP}", "warning")


def send_items(node: Enrich[Any, Any, Any], batch: Batch) -> None:
    """Combine each item with the current row of its key, and send the results."""
    find_row = node._row_finder()
    expiry = node._event_expiry
    out = []
    sent_indexes = []
    plain_key_types = node._join_keys.plain["in"]
    lookup_times = node._answered.times
    for index, item in enumerate(each_item(node, batch.items, batch.times)):
        try:
            key = node._key(item)
            if type(key) not in plain_key_types:
                key = node._join_keys.settled("in", key)
            if expiry:
                expiry.use(key, batch.times[index] if batch.times else None)
            if (timed_row := find_row(key)) is None:
                lookup_times[key] = math.inf  # any row of this key comes too late for it
            out.append(node._combined(item, timed_row))
            sent_indexes.append(index)
        except item_failure() as error:
            node.reject(item, error, batch.times[index] if batch.times else None)
    node._answered.trim()
    node.send("out", out, [batch.times[index] for index in sent_indexes] if batch.times else None)
