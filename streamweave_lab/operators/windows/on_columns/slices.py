"""Put the rows of a batch of columns into the slices of sliding windows."""

from __future__ import annotations

from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_key
from streamweave_lab.columns.times import Times
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.folding import folded
from streamweave_lab.operators.windows.on_columns.placing import intervals
from streamweave_lab.operators.windows.on_columns.sliding import report_late, take_part
from streamweave_lab.operators.windows.slices.slice import Slice
from streamweave_lab.operators.windows.slices.state import Cut, SlicedState


def take_sliced(state: SlicedState, columns: Columns, times: Times) -> None:
    """Do what `state.take` does with the rows. Raises: NeedsRows."""
    if cuts := _cuts(state, times):
        state.take_between(cuts, len(columns), lambda part: take_part(state, _take, columns[part], times[part]))
    else:
        _take(state, columns, times)


def _cuts(state: SlicedState, times: Times) -> list[Cut]:
    if times.watermarks is None or not state.node._outbox_for("take").rows_behind:
        return []
    rows = np.flatnonzero(times.seconds < times.watermarks)
    if not len(rows):
        return []
    # Of the rows behind watermarks between the same two ends, only the first that has missed a window can need a cut.
    bounds, interval = intervals(times.watermarks[rows], state.options.size.ends_around)
    has_missed = times.seconds[rows] < np.array([ended for ended, _ in bounds])[interval]
    rows = rows[has_missed][np.unique(interval[has_missed], return_index=True)[1]]
    return state.cuts(zip(rows.tolist(), times.seconds[rows].tolist(), times.watermarks[rows].tolist(), strict=True))


def _take(state: SlicedState, columns: Columns, times: Times) -> None:
    bounds, interval = intervals(times.seconds, state.grid.around)
    places = [state.place_of(start) for start, _ in bounds]
    if any(place.windows for place in places):
        raise NeedsRows("an item within allowed_lateness sends its windows again")
    slices = [place.slice for place in places]
    if None not in slices:
        _add_to_slices(state, columns, interval, slices)
    elif len(kept := np.flatnonzero(np.array([each is not None for each in slices])[interval])):
        _add_to_slices(state, columns.at(kept), interval[kept], slices)
    for own, count in zip(slices, np.bincount(interval).tolist(), strict=True):
        if own is not None:
            own.held += count
            state.node.holds += count
    is_partly_late = [place.misses_some and place.slice is not None for place in places]
    report_late(state, columns, times, interval, is_partly_late, [each is None for each in slices])


def _add_to_slices(state: SlicedState, columns: Columns, interval: Any, slices: list[Any]) -> None:
    """Add each row to the pane of its key, in the slice of its interval. Raises: NeedsRows."""
    groups = Groups.of_codes(interval, len(slices))
    keys: list[Any] = [None] * len(groups.first_rows)
    if (key := expression_of(state.options.key)) is not None:
        groups, keys = by_key(groups, key, columns)
    owners: list[Slice] = [slices[index] for index in interval[groups.first_rows].tolist()]
    entries = [own.panes.get(each) for own, each in zip(owners, keys, strict=True)]
    initial, copy = state.initial, state.merging.copy
    if copy is None:
        before = [state.fold.initial if entry is None else entry[1] for entry in entries]
    else:  # nothing may change before the check
        before = [initial[None] if entry is None else copy(entry[1]) for entry in entries]
    after = folded(state.fold, before, groups, columns)
    _check_kinds(state, keys, after)
    arrivals, newest = state.arrivals, state.newest
    for own, each, entry, seen in zip(owners, keys, entries, after, strict=True):
        if entry is None:
            own.panes[each] = next(arrivals), seen
            newest[each] = own
        else:
            own.panes[each] = entry[0], seen
        if own.table is not None:
            own.table.touch((each,))
    if state.options.early:
        for own, each in zip(owners, keys, strict=True):
            state.note_change(own, each)


def _check_kinds(state: SlicedState, keys: list[Any], after: list[Any]) -> None:
    """Raise NeedsRows unless the values of each key go with those of earlier batches. In one batch they are alike."""
    if (check := state.merging.check) is None:
        return
    try:
        for key, seen in dict(zip(reversed(keys), reversed(after), strict=True)).items():
            if (other := state.newest.get(key)) is not None:
                check(other.panes[key][1], seen)
    except user_failure():
        raise NeedsRows("the kind of values in a column has changed") from None
