"""IntervalJoin on columns: each batch looks for its partners when it arrives."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from math import inf
from typing import Any

import numpy as np

from streamweave_lab.columns.vector import Array
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.combining.join import IntervalJoin
from streamweave_lab.operators.combining.on_columns.entries import SideOfColumns
from streamweave_lab.operators.combining.on_columns.held import HeldColumns
from streamweave_lab.operators.combining.on_columns.ranges import (
    MATCHED,
    NUMBER,
    Ranges,
    note_matches,
    pairs_of,
    ranges_in,
)
from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.exact_time_arrays import all_plus, count_allowed, count_too_early

_OTHER = {"left": "right", "right": "left"}


class IntervalColumns(HeldColumns[IntervalJoin[Any, Any, Any]]):
    """The rows that can still have a match."""

    def arrived(self, port: str, run: RowsWithArrays) -> None:
        """Send the pairs of new rows with those that the other side keeps."""
        before, after = self.node._bounds[port]

        def places_near(others: Array, seconds: Array) -> tuple[Array, Array]:
            return count_too_early(before, seconds, others), count_allowed(after, seconds, others)

        earliest, latest = before.earliest(run.seconds.item(0)), after.latest(run.seconds.item(-1))
        others = self.sides[_OTHER[port]].runs
        near = [other for other in others if other.seconds[-1] >= earliest and other.seconds[0] <= latest]
        found = [ranges for other in near if len((ranges := ranges_in(other, run, places_near)).rows)]
        for ranges in found:
            note_matches(run, ranges)
        if found:
            do_in_turns(self.node, self._sending_pairs(port, run, found))

    def _sending_pairs(self, port: str, run: RowsWithArrays, found: Sequence[Ranges]) -> Iterator[None]:
        numbers = run.arrays[NUMBER]
        for rows, partners, seconds in pairs_of(run, found, ranks=numbers - numbers.min()):
            parts = {port: run.columns.at(rows), _OTHER[port]: partners}
            yield from self.sending("out", parts, np.maximum(run.seconds.take(rows), seconds))

    def advancing(self, reached: float) -> Iterator[None]:
        """Forget the rows that no row from `reached` on can match, and send those that had no match."""
        node = self.node
        for port, side in self.sides.items():
            until = min((self._first_kept(port, run.seconds, reached) for run in side.runs), default=inf)
            while run := side.take(until):
                unmatched = run.at((~run.arrays[MATCHED]).nonzero()[0])
                node._count_judged(len(run), len(unmatched))
                if len(unmatched):
                    last_chance = np.maximum(unmatched.seconds, all_plus(unmatched.seconds, node._seconds_after[port]))
                    yield from self.sending(f"{port}_only", {port: unmatched.columns}, last_chance)
                node.holds -= len(run)

    def _first_kept(self, port: str, seconds: Array, reached: float) -> float:
        """Return the first of these sorted times that a row from `reached` on can match; infinity if there is none."""
        _, after = self.node._bounds[port]
        first = int(seconds.searchsorted(after.earliest(reached))) if reached < inf else len(seconds)
        if first < len(seconds) and not after.allows(seconds.item(first), reached):
            first = bisect_left(seconds, True, first, key=lambda time: after.allows(time.item(), reached))
        return seconds.item(first) if first < len(seconds) else inf

    def views(self) -> Iterable[StateView]:
        """Return what the node's `_state_views` does."""
        return [SideOfColumns(port, side.runs) for port, side in self.sides.items()]
