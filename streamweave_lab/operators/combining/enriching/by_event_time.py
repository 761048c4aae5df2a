"""Enrich by event time (`as_of=True`): an item gets the latest row of its key that is not after it.

Items and rows wait in two heaps until the frontier has passed them, and are then processed in the order of time. While
the node works on columns, `on_columns/as_of.py` takes the place of the heaps.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from heapq import heappop, heappush
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import HoldFullError, NoEventTimeError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.operators.combining.enriching.by_arrival import USE_LOOKUP
from streamweave_lab.operators.combining.holding import PAUSE
from streamweave_lab.operators.contents.slices import chunks_of
from streamweave_lab.operators.exact_time import plus
from streamweave_lab.operators.windows.late_rule import report_partly_late

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.enrich import Enrich

WaitingEntry = tuple[float, int, Any, Any]
"""Event time in seconds, a number that keeps items with equal times in their order, key, item or row."""

_ITEMS_PER_TURN = 100
"""Items to process at a time, so that the loop can do other work in between."""


def hold_back(node: Enrich[Any, Any, Any], port: str, waiting: list[WaitingEntry], batch: Batch) -> None:
    """Push the items or rows of a batch onto the heap `waiting`. Late ones leave by `late`."""
    has_changes = port in node._incoming_changes
    key_of = node._key_of_row if has_changes else node._key_arguments[port].read
    plain_key_types = node._join_keys.plain[port]  # keys of these types need no conversion
    number = node._number
    full_at_number = number + node._hold - node.holds  # an entry with this number would exceed `hold`
    for item, time in node._on_time(batch):
        try:
            key = key_of(item)
            if type(key) not in plain_key_types and not has_changes:
                key = node._join_keys.settled(port, key)  # the form in which equal values match
            if number >= full_at_number:
                raise HoldFullError(node.name, node._hold, "items and rows that wait for the frontier")
        except item_failure() as error:
            node.reject(item, error, time)
            continue
        heappush(waiting, (time, number, key, item))
        number += 1
    node.holds += number - node._number
    node._number = number


def use_late_rows(node: Enrich[Any, Any, Any], batch: Batch) -> Batch:
    """Use the late rows that an item may still get, reject those without a time, and return the rest."""
    has_times = batch.times is not None and None not in batch.times
    if has_times and min(batch.times or (), default=math.inf) >= node._reached:
        return batch
    remaining: list[tuple[Any, float]] = []
    missed: list[tuple[Any, float]] = []
    for row, time in with_times(node, batch.items, batch.times):
        if time is None:
            node._reject(row, NoEventTimeError(node.name, USE_LOOKUP))
            continue
        is_of_use = bool(node._incoming_changes) or _oldest_match(node) <= time  # a change replaces a row
        is_handled = is_of_use and time < node._reached and _use_late_row(node, row, time, missed)
        if not is_handled:
            remaining.append((row, time))
    report_partly_late(node, [row for row, _ in missed], [time for _, time in missed])
    return Batch([row for row, _ in remaining], [time for _, time in remaining])


def _use_late_row(node: Enrich[Any, Any, Any], row: Any, time: float, missed: list[tuple[Any, float]]) -> bool:
    """Make a late row the current one of its key, or reject it. Return False instead if there is a newer one.

    Add it to `missed` if an item that was already sent should have had it.
    """
    try:
        key = node._key_of_row(row)
        if not node._incoming_changes and key in node._current and node._current[key][0] > time:
            return False
        node._keep_row(key, (time, row), node._reached)
        if node._answered.until(key) >= time:
            missed.append((row, time))
    except item_failure() as error:
        node.reject(row, error, time)
    return True


def _oldest_match(node: Enrich[Any, Any, Any]) -> float:
    """Return the event time of the oldest row that an item may still get."""
    next_item_at = min(node._reached, node._items[0][0]) if node._items else node._reached
    return plus(next_item_at, -node._within) if node._within < math.inf else -math.inf


def forgetting_old_rows(node: Enrich[Any, Any, Any]) -> Iterator[None]:
    """Remove the rows that are too old for any item, with `within`, some at a time."""
    oldest, current = _oldest_match(node), node._current
    for keys in chunks_of(list(current), _ITEMS_PER_TURN):
        for key in keys:
            if current[key][0] < oldest:
                node._key_table.remove(key)
        yield


def sending(node: Enrich[Any, Any, Any], reached: float) -> Iterator[None]:
    """Send the results of the items before `reached`, some at a time."""
    items, rows, within = node._items, node._rows, node._within
    find_row = node._row_finder()
    expiry = node._event_expiry
    lookup_times = node._answered.times
    stopper = stopper_of(node)
    while items and items[0][0] < reached and not stopper.has_stopped:
        out: list[Any] = []
        times: list[float] = []
        waiting_before = len(items) + len(node._rows)
        for _ in range(_ITEMS_PER_TURN):
            if not items or items[0][0] >= reached:
                break
            time, number, key, item = heappop(items)
            if rows and rows[0][0] <= time:
                _use_rows_until(node, time)
            if expiry:
                expiry.use(key, time)
            timed_row = find_row(key)
            lookup_times[key] = time
            try:
                if within < math.inf and timed_row and timed_row[0] < plus(time, -within):  # an exact sum
                    timed_row = None
                out.append(node._combined(item, timed_row))
                times.append(time)
            except item_failure() as error:
                if stopper.stops_for(item, error, time):
                    heappush(items, (time, number, key, item))
                    break
                node.reject(item, error, time)
        node.holds -= waiting_before - len(items) - len(node._rows)
        node._answered.trim()  # limits its memory
        node.send("out", out, times)
        yield from PAUSE
    if stopper.has_stopped:  # the items that are left need the rows of their own time
        return
    waiting_before = len(node._rows)
    _use_rows_until(node, math.nextafter(reached, -math.inf))  # strictly before `reached`
    node.holds -= waiting_before - len(node._rows)


def _use_rows_until(node: Enrich[Any, Any, Any], time: float) -> None:
    """Make the waiting rows up to and including `time` the current ones of their keys."""
    rows = node._rows
    while rows and rows[0][0] <= time:
        row_time, _, key, row = heappop(rows)
        node._keep_row(key, (row_time, row), row_time)
