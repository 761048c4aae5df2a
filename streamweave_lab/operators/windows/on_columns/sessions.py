"""Put a batch of columns into session windows, with NumPy instead of a loop over its rows.

The *members* are the open sessions of the batch's keys, and after them its rows, each of which lasts for a gap. Sorted
by key and start, overlapping members form a *cluster*, which is one session after the batch. How a cluster gets its
accumulator depends on the order in which its rows came:

- In a *simple* one, each row overlaps the members before it, so one accumulator takes them all.
- In a *tangled* one, sessions were apart until a row joined them. Their accumulators are merged at that moment, which
  decides how floats are rounded. So `_replayed` goes through its rows in their order.

A key with a row that may be late is left to the code for rows. Keys do not affect each other, so that can come last.
`NeedsRows` is raised, before any session has changed, if columns cannot give exactly the result of rows.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from itertools import chain, islice, repeat
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups, by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.exact_time_arrays import all_plus
from streamweave_lab.operators.windows.on_columns.folding import members_of, picked, rows_by_group
from streamweave_lab.operators.windows.on_columns.packed_sessions import (
    ACCUMULATOR,
    END,
    IS_WHOLE,
    OWNER,
    SERIAL,
    START,
    UNSENT_ITEMS,
    PackedSessions,
)
from streamweave_lab.operators.windows.on_columns.packing import Packing, split_stored
from streamweave_lab.operators.windows.sessions.session import MAX_IN_TUPLE, SessionState
from streamweave_lab.operators.windows.sessions.session_list import OpenSession

_SESSIONS_FOR_A_ROW = 16
"""If a key has more open sessions for each of its rows, to search for each row is quicker than to read them all."""


def take_sessions(state: SessionState, columns: Columns, times: Times) -> None:
    """Put each row into its session, with the same result as `state.take` has for rows. Raises: NeedsRows."""
    (table,) = state.tables()
    packing = Packing(state.fold)
    state.packed = state.packed or PackedSessions(table.values, packing, state.adopt)
    starts, ends = _bounds(times.seconds, state.options.size.gap)
    arrivals = np.arange(len(columns)) + state.next_arrival
    by_key, keys = by_code_and_key(np.zeros(len(columns), int), 1, expression_of(state.options.key), columns)
    numbers, usual = split_stored(list(map(table.values.get, keys, repeat(-1))))

    counts = np.zeros(len(keys), int)  # of open sessions
    counts[numbers >= 0] = state.packed.counts_of(numbers[numbers >= 0])
    counts[[*usual]] = list(map(len, usual.values()))
    is_taken = counts <= MAX_IN_TUPLE + _SESSIONS_FOR_A_ROW * by_key.sizes
    is_taken[by_key.of_row[starts < state.on_time]] = False
    usual = {index: of_key for index, of_key in usual.items() if is_taken[index]}

    if len(rows := np.flatnonzero(is_taken[by_key.of_row])):
        owner_of_key = is_taken.cumsum() - 1
        known = np.flatnonzero(is_taken & (numbers >= 0))
        old = np.vstack((state.packed.sessions_of(numbers[known]), state.packed.packed([*chain(*usual.values())])))
        known = np.concatenate((known, np.array([*usual], int)))
        old[:, OWNER] = owner_of_key[known].repeat(counts[known])
        new = np.empty((len(rows), old.shape[1]))
        new[:, OWNER], new[:, SERIAL] = owner_of_key[by_key.of_row[rows]], arrivals[rows]
        new[:, START], new[:, IS_WHOLE], new[:, END] = starts[rows], starts.dtype != float, ends[rows]
        new[:, UNSENT_ITEMS], new[:, ACCUMULATOR:] = 1, packing.initial
        sessions = _Clusters(old, new).sessions(state, packing, columns.at(rows))
        taken_keys = keys if is_taken.all() else picked(keys, np.flatnonzero(is_taken))
        state.packed.write(taken_keys, numbers[is_taken], sessions)
        state.note_packed(taken_keys, [keys[index] for index in usual])
        state.node.holds += len(rows)
    state.next_arrival += len(columns)
    if len(rows := np.flatnonzero(~is_taken[by_key.of_row])):
        state.take_rows(state.needed_rows.of(columns.at(rows)), times.seconds[rows].tolist(), arrivals[rows].tolist())


def _bounds(seconds: Array, gap: float) -> tuple[Array, Array]:
    """Return the start and the end of each row, as `SessionState` calculates them. Raises: NeedsRows."""
    ends = all_plus(seconds, gap)
    starts = seconds
    if (is_rounded := ends - gap != seconds).any():
        if seconds.dtype != float:  # only some of the starts would stay whole numbers
            raise NeedsRows("its event times are whole numbers, and the gap is not")
        starts = np.where(is_rounded, all_plus(seconds, 0.0), seconds)
    if not ((starts < ends) & (ends < inf)).all():
        raise NeedsRows("an event time belongs to no session")
    return starts, ends


def _running_max(groups: Array, values: Array) -> Array:
    """Return for each value the greatest so far in its group. The groups are ascending."""
    pairs = np.empty(len(values), complex)  # NumPy compares the real parts first
    pairs.real, pairs.imag = groups, values
    return np.maximum.accumulate(pairs).imag


class _Clusters:
    """The clusters of the `old` sessions and of a `new` one for each row, numbered by key and then by time."""

    def __init__(self, old: Array, new: Array) -> None:
        self._members = members = np.vstack((old, new))
        self._old_count = len(old)
        owners, starts, ends = members[:, OWNER].astype(int), members[:, START].copy(), members[:, END].copy()
        by_time = starts.argsort()
        order = by_time[rows_by_group(owners[by_time], len(new))]
        owners = owners[order]
        reached = _running_max(owners, ends[order])
        is_first = np.concatenate(([True], (owners[1:] != owners[:-1]) | (starts[order[1:]] >= reached[:-1])))
        firsts = np.flatnonzero(is_first)
        self._of_member = of_member = np.empty(len(order), int)
        of_member[order] = is_first.cumsum() - 1

        self._arrived = arrived = rows_by_group(of_member, len(firsts))
        """The members of each cluster, in the order in which they came."""
        starts, ends, clusters = starts[arrived], ends[arrived], of_member[arrived]
        is_after = starts[1:] >= _running_max(clusters, ends)[:-1]
        is_before = ends[1:] <= -_running_max(clusters, -starts)[:-1]
        self._is_tangled = np.zeros(len(firsts), bool)
        self._is_tangled[clusters[1:][(is_after | is_before) & ~is_first[1:]]] = True

        self._sessions: Array = members.take(arrived[firsts], 0)
        """A session for each cluster. So far it has the serial number and the accumulator of its first member."""
        self._sessions[:, START:END] = members[order[firsts], START:END]
        self._sessions[:, END] = np.maximum.reduceat(reached, firsts)
        self._sessions[:, UNSENT_ITEMS] = np.bincount(of_member, members[:, UNSENT_ITEMS])

    def sessions(self, state: SessionState, packing: Packing, columns: Columns) -> Array:
        """Return the session that each cluster becomes. `columns` has the rows. Raises: NeedsRows."""
        of_row = self._of_member[self._old_count :]
        if len(simple := np.flatnonzero(~self._is_tangled[of_row])):
            groups = Groups.of_codes(of_row[simple], len(self._sessions))
            cells = of_row[simple[groups.first_rows]], slice(ACCUMULATOR, None)
            self._sessions[cells] = packing.folded(self._sessions[cells], groups, columns.at(simple))
        if len(simple) < len(of_row):
            self._replay(state, packing, columns)
        return self._sessions

    def _replay(self, state: SessionState, packing: Packing, columns: Columns) -> None:
        """Give the tangled clusters their serial numbers and accumulators. Raises: NeedsRows."""
        members = self._arrived[self._is_tangled[self._of_member[self._arrived]]]
        old, new = members[members < self._old_count], members[members >= self._old_count]
        tangled = np.flatnonzero(self._is_tangled)
        counts = [
            np.bincount(self._of_member[each], minlength=tangled[-1] + 1)[tangled].tolist() for each in (old, new)
        ]
        sessions = iter(state.packed.unpacked(self._members[old]))
        try:
            items = state.needed_rows.of(columns.at(new - self._old_count))
            rows = zip(items, *self._members[new].T[[START, END, SERIAL]].tolist(), strict=True)
            pairs = [_replayed(state, [*islice(sessions, m)], islice(rows, n)) for m, n in zip(*counts, strict=True)]
        except user_failure():
            raise NeedsRows("an aggregate refuses some values") from None
        serials, accumulators = members_of(pairs, 2)
        self._sessions[tangled, SERIAL] = serials
        self._sessions[tangled, ACCUMULATOR:] = packing.packed(accumulators)


def _replayed(
    state: SessionState, old: list[OpenSession], rows: Iterator[tuple[Any, float, float, int]]
) -> tuple[int, Any]:
    """Return the serial number and the accumulator of a tangled cluster. Rows are `(item, start, end, arrival)`."""
    step, initial = state.fold.step, state.fold.initial
    serials, starts, ends, _, _, accumulators = map(list, members_of(old, 6))
    starts.append(inf)  # so that each session has a next one
    for item, start, end, arrival in rows:
        low = bisect_right(ends, start)
        if end <= starts[low]:
            accumulators.insert(low, step(initial, item))
            serials.insert(low, arrival)
            starts.insert(low, start)
            ends.insert(low, end)
        elif end <= starts[low + 1]:
            accumulators[low] = step(accumulators[low], item)
        else:
            high = bisect_left(starts, end, low)
            accumulators[low:high] = (state.merged(accumulators[low:high], item),)
            del serials[low + 1 : high], starts[low + 1 : high], ends[low : high - 1]
        if start < starts[low]:
            starts[low] = start
        if end > ends[low]:
            ends[low] = end
    return serials[0], accumulators[0]
