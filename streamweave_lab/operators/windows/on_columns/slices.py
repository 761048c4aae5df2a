"""Put a batch of columns into the slices of sliding windows, with NumPy instead of a loop over its rows.

A slice is a short interval of event time, and `SlicedState` later merges consecutive slices into windows. For each key,
`slice.panes` has an entry `(arrival number, accumulator)`; the number keeps keys in the order of their arrival.

`intervals(times, around)` returns the distinct `(start, end)` that the function `around` gives for the times, and for
each row the index of its interval. That finds the slice of each row, and `state.place_of` says for each slice whether
its rows are late. The rows are then grouped by slice and key, and each group updates its entry. Of a `Groups`,
`first_rows` has the index of each group's first row.

`NeedsRows` is raised, before any entry has changed, if columns cannot give exactly the result of rows.
"""

from __future__ import annotations

from functools import partial
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import NUMBER_KINDS
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.folding import folded
from streamweave_lab.operators.windows.on_columns.needs import PACKED_KERNELS, has_kernels
from streamweave_lab.operators.windows.on_columns.packing import Packing
from streamweave_lab.operators.windows.on_columns.placing import intervals
from streamweave_lab.operators.windows.on_columns.sliding import report_late, take_part
from streamweave_lab.operators.windows.slices.slice import Slice
from streamweave_lab.operators.windows.slices.state import Cut, SlicedState


def take_sliced(state: SlicedState, columns: Columns, times: Times) -> None:
    """Add each row to its slice, with the same result as `state.take` has for rows. Raises: NeedsRows."""
    if cuts := _cuts(state, times):
        # Each part between two cuts goes to `_take`. `take_part` falls back to rows for a part that needs them.
        state.take_between(cuts, columns, times, partial(take_part, state, _take))
    else:
        _take(state, columns, times)


def _cuts(state: SlicedState, times: Times) -> list[Cut]:
    """Return where to interrupt the batch to send windows, as `(row index, watermark)`.

    `times.watermarks` has, for each row, how far its source had promised event time to be. A row must miss the windows
    that had ended by then, so these are sent first. The engine sets `rows_behind` on the node's outbox (its
    runner) once such rows may come.
    """
    if times.watermarks is None or not state.node._outbox_for("take").rows_behind:
        return []
    rows = np.flatnonzero(times.seconds < times.watermarks)
    if not len(rows):
        return []
    # Group these rows by the last window end that their watermark had passed. A row has missed a window if it lies
    # before that end. In each group only the first such row can need a cut; `state.cuts` decides whether it does.
    bounds, interval_of_row = intervals(times.watermarks[rows], state.options.size.ends_around)
    last_ends = np.array([ended for ended, _ in bounds])
    has_missed = times.seconds[rows] < last_ends[interval_of_row]
    _, first_of_interval = np.unique(interval_of_row[has_missed], return_index=True)
    rows = rows[has_missed][first_of_interval]
    return state.cuts(zip(rows.tolist(), times.seconds[rows].tolist(), times.watermarks[rows].tolist(), strict=True))


def _take(state: SlicedState, columns: Columns, times: Times) -> None:
    """Take a batch within which no window has to be sent. Raises: NeedsRows."""
    bounds, interval_of_row = intervals(times.seconds, state.grid.around)
    places = [state.place_of(start) for start, _ in bounds]
    if any(place.windows for place in places):  # these are kept whole and not in slices, as after they were sent
        raise NeedsRows("an item within allowed_lateness sends its windows again")
    slices = [place.slice for place in places]  # None where the rows are late
    if None not in slices:
        _add_to_slices(state, columns, interval_of_row, slices)
    else:
        has_slice = np.array([each is not None for each in slices])
        kept = np.flatnonzero(has_slice[interval_of_row])
        if len(kept):
            _add_to_slices(state, columns.at(kept), interval_of_row[kept], slices)
    for time_slice, count in zip(slices, np.bincount(interval_of_row).tolist(), strict=True):
        if time_slice is not None:
            time_slice.item_count += count
            state.node.holds += count  # the items that wait in the node
    is_partly_late = [place.misses_some and place.slice is not None for place in places]
    report_late(state, columns, times, interval_of_row, partly=is_partly_late, wholly=[each is None for each in slices])


def _add_to_slices(state: SlicedState, columns: Columns, interval_of_row: Any, slices: list[Any]) -> None:
    """Add each row to the pane of its key, in the slice of its interval. Raises: NeedsRows."""
    # One group for each pair of a slice and a key.
    groups, keys = by_code_and_key(interval_of_row, len(slices), expression_of(state.options.key), columns)
    slice_of_group: list[Slice] = [slices[index] for index in interval_of_row[groups.first_rows].tolist()]
    entries = [time_slice.panes.get(key) for time_slice, key in zip(slice_of_group, keys, strict=True)]
    initial = state.initial  # `initial[key]` is a fresh accumulator, whatever the key
    copy = state.merging.copy
    if copy is None:  # accumulators never change in place
        before = [state.fold.initial if entry is None else entry[1] for entry in entries]
    else:  # work on copies, because `_check_kinds` may still refuse the batch
        before = [initial[None] if entry is None else copy(entry[1]) for entry in entries]
    after = folded(state.fold, before, groups, columns)
    if not _are_numbers(state, columns):
        state.last_unknown_slice = max(state.last_unknown_slice, *(each.number for each in filter(None, slices)))
        _check_kinds(state, keys, after)
    elif not _has_only_numbers(state, most_to_read=len(keys)):
        _check_kinds(state, keys, after)
    arrivals = state.arrivals  # counts the arrival numbers
    newest = state.newest  # for each key, the slice in which it got an entry last
    for time_slice, key, entry, accumulator in zip(slice_of_group, keys, entries, after, strict=True):
        if entry is None:
            time_slice.panes[key] = next(arrivals), accumulator
            newest[key] = time_slice
        else:
            time_slice.panes[key] = entry[0], accumulator
        if time_slice.table is not None:
            time_slice.table.touch((key,))  # marks the key as changed for the next checkpoint
    if state.options.early:  # early results are sent only for keys that have changed
        for time_slice, key in zip(slice_of_group, keys, strict=True):
            state.note_change(time_slice, key)


def _are_numbers(state: SlicedState, columns: Columns) -> bool:
    """Return whether the aggregates only count, or calculate with numbers of this batch."""
    parts = (state.fold.parts or {"": state.fold}).values()
    expressions: Any = (expression_of(part.of) for part in parts if part.name != "count")
    is_simple = has_kernels(state.fold, PACKED_KERNELS)
    return is_simple and all(values_of(each, columns).kind in NUMBER_KINDS for each in expressions)


def _has_only_numbers(state: SlicedState, most_to_read: int) -> bool:
    """Return whether the slices are known to have only numbers, if need be by reading a few accumulators."""
    unknown = state.unknown_slices()
    if len(unknown) + sum(len(each.panes) for each in unknown) > most_to_read:
        return False
    try:
        Packing(state.fold).packed([entry[1] for each in unknown for entry in each.panes.values()])
    except NeedsRows:
        return False
    state.last_unknown_slice = -inf
    return True


def _check_kinds(state: SlicedState, keys: list[Any], after: list[Any]) -> None:
    """Raise NeedsRows if a key's new accumulator cannot be merged with its last one, as with text after numbers.

    One check for each key is enough, because within a batch a column has one type.
    """
    if (check := state.merging.check) is None:
        return
    try:
        first_by_key = dict(zip(reversed(keys), reversed(after), strict=True))  # reversed, so that the first wins
        for key, accumulator in first_by_key.items():
            if (other := state.newest.get(key)) is not None:
                check(other.panes[key][1], accumulator)
    except user_failure():
        raise NeedsRows("the kind of values in a column has changed") from None
