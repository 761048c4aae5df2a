"""Find, for many rows at once, the rows of other runs that have the same key and lie in a range of times.

A run is sorted by time, so a range of times is a range of its *places*. Its `KeyIndex` has `code * length + place` for
each row, sorted. The rows of one key in a range of places are neighbours there, and two binary searches find them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.joined import Gatherer
from streamweave_lab.columns.vector import Array
from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays

NUMBER, CODE, KEY, MATCHED = 1, 2, 3, 4
"""The indexes of a join's values in the `arrays` of a run."""
_PAIRS_AT_ONCE = 32_768
"""1,000 rows on each side with one key make a million pairs."""

PlacesNear = Callable[[Array, Array], tuple[Array, Array]]
"""Takes the sorted times of a run and of some rows. Returns for each row its first place in the run, and the end."""


class KeyIndex:
    """The rows of a run by code, and then by place. It stays valid when the run loses its first rows."""

    def __init__(self, run: RowsWithArrays) -> None:
        self.length = len(run)
        self.marks = np.sort(run.arrays[CODE] * self.length + np.arange(self.length))
        self.codes, self.places = np.divmod(self.marks, self.length)

    @classmethod
    def of(cls, run: RowsWithArrays) -> KeyIndex:
        """Return the index of a run, which keeps it."""
        run.index = run.index or cls(run)
        index: KeyIndex = run.index
        return index

    def spans_of_keys(self) -> tuple[Array, Array]:
        """Return for each different code where its rows begin in this index, and where they end."""
        starts = np.flatnonzero(np.diff(self.codes, prepend=-1))
        return starts, np.append(starts[1:], self.length)


class Ranges(NamedTuple):
    """The partners that some rows have in one run: `places[start:end]` for each of the `rows` that has any."""

    run: RowsWithArrays
    places: Array
    rows: Array
    starts: Array
    ends: Array

    def partners(self, chosen: slice | Array) -> tuple[Array, Array]:
        """Return the row and the place of each pair of some of the `rows`."""
        starts, ends = self.starts[chosen], self.ends[chosen]
        return self.rows[chosen].repeat(ends - starts), self.places.take(_all_between(starts, ends))

    def last_partners(self) -> Array:
        """Return the place of the last partner of each of the `rows`."""
        places: Array = self.places.take(self.ends - 1)
        return places


def ranges_in(run: RowsWithArrays, rows: RowsWithArrays, places_near: PlacesNear) -> Ranges:
    """Return the partners in `run` of `rows`, in the order of their `KeyIndex`. `rows` must have lost none."""
    index, own = KeyIndex.of(run), KeyIndex.of(rows)
    lost = index.length - len(run)
    firsts, ends = places_near(run.seconds, rows.seconds)
    of_code = own.codes * index.length + lost
    # Binary searches for ascending values are several times as fast as for others.
    starts = index.marks.searchsorted(of_code + firsts.take(own.places))
    ends = index.marks.searchsorted(of_code + ends.take(own.places))
    (found,) = (starts < ends).nonzero()
    places = index.places - lost if lost and len(found) else index.places
    return Ranges(run, places, own.places.take(found), starts.take(found), ends.take(found))


def note_matches(rows: RowsWithArrays, ranges: Ranges) -> None:
    """Note on both sides which rows have a match, without making their pairs."""
    rows.arrays[MATCHED][ranges.rows] = True
    starts = ranges.starts.copy()
    np.maximum(starts[1:], ranges.ends[:-1], out=starts[1:])  # the ranges ascend, so they no longer overlap
    ranges.run.arrays[MATCHED][ranges.places.take(_all_between(starts, ranges.ends))] = True


def pairs_of(rows: RowsWithArrays, found: Sequence[Ranges], ranks: Array) -> Iterator[tuple[Array, Columns, Array]]:
    """Yield some pairs at a time: the places in `rows`, the partners, and their times.

    They are in the order of the rows' `ranks`, which count from 0. A row's partners are sorted by time and arrival.
    """
    counts = np.zeros(len(rows), int)
    ordered = []
    for ranges in found:
        own_ranks = ranks.take(ranges.rows)
        counts[own_ranks] += ranges.ends - ranges.starts
        order = own_ranks.argsort()
        ordered.append((ranges, order, own_ranks.take(order)))
    totals = counts.cumsum()
    done = 0
    while done < totals[-1]:
        first = int(totals.searchsorted(done, "right"))
        end = max(first + 1, int(totals.searchsorted(done + _PAIRS_AT_ONCE, "right")))
        spans = ((ranges, order[slice(*own.searchsorted((first, end)))]) for ranges, order, own in ordered)
        yield _merged([(ranges.run, *ranges.partners(chosen)) for ranges, chosen in spans if len(chosen)], ranks)
        done = int(totals[end - 1])


def _merged(parts: Sequence[tuple[RowsWithArrays, Array, Array]], ranks: Array) -> tuple[Array, Columns, Array]:
    """Put the pairs with the rows of several runs into the order that `pairs_of` promises."""
    rows = np.concatenate([rows for _, rows, _ in parts])
    partners = Gatherer().joined(*(run.columns.at(places) for run, _, places in parts))
    seconds = np.concatenate([run.seconds.take(places) for run, _, places in parts])
    if len(parts) == 1:
        return rows, partners, seconds
    pair_ranks = ranks.take(rows)
    order = pair_ranks.argsort(kind="stable")
    is_same_row = np.diff(pair_ranks.take(order)) == 0
    numbers = np.concatenate([run.arrays[NUMBER].take(places) for run, _, places in parts])
    steps = np.diff(seconds.take(order))
    if (is_same_row & ((steps < 0) | ((steps == 0) & (np.diff(numbers.take(order)) < 0)))).any():
        order = np.lexsort((numbers, seconds, pair_ranks))
    return rows.take(order), partners.at(order), seconds.take(order)


def _all_between(starts: Array, ends: Array) -> Array:
    """Return the numbers of all these ranges, one range after the other."""
    lengths = ends - starts
    numbers: Array = (ends - lengths.cumsum()).repeat(lengths)
    return numbers + np.arange(len(numbers))
