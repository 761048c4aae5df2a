"""Observe how the values of a field follow each other, so that a comparison knows what is normal for it.

Counters and clocks have a *trend*. Values that come in streaks, as from one partition after another, have a low
*independence*: a thousand of them tell no more than a few dozen. Both are seen in some probes, each of which is a
value, the next one, and one that came much later.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from operator import ne
from statistics import median_low
from typing import Any, Literal

from streamweave_lab.engine.questions.data.flat_rows import NUMBERS, Numeral
from streamweave_lab.engine.questions.data.sample import Weighted

_PROBES = 100
_FEWEST_MOVES = 10
_BY_CHANCE = 3
"""Added to both counts of differences, so that a few rare values do not look like streaks."""


class OrderProbes:
    """The probes of one field. Those of several shards add up."""

    def __init__(self) -> None:
        self.counts = Counter[Any]()
        """How often the late value was greater (1), equal (0) or smaller (-1); and, by distance and aspect, another."""

    def probe(self, rows: Sequence[Weighted], name: str) -> None:
        """Look at the field `name` of rows that are in the order of their arrival."""
        half = len(rows) // 2
        step = 1 + half // _PROBES
        early, near, late = (
            [_sortable(row.get(name)) for _, row in rows[at : at + half : step]] for at in (0, 1, half)
        )
        pairs = zip(early, late, strict=True)
        self.counts.update((b > a) - (b < a) for a, b in pairs if a is not None and _kind(a) is _kind(b))
        middle = median_low([each for each in early + late if type(each) in NUMBERS] or [0])
        aspects: dict[str, Callable[[Any], Any]] = {
            "type": type,
            "value": lambda value: value > middle if type(value) in NUMBERS else value,
        }
        for aspect, of in aspects.items():
            self.counts["near", aspect] += sum(map(ne, map(of, early), map(of, near)))
            self.counts["late", aspect] += sum(map(ne, map(of, early), map(of, late)))

    def trend(self) -> int:
        """Return 1 if the values clearly rise, -1 if they fall, and else 0."""
        moves = self.counts
        direction = 1 if moves[1] >= moves[-1] else -1
        return direction if moves[direction] >= max(_FEWEST_MOVES, 10 * moves[-direction], moves[0] / 3) else 0

    def independence(self, aspect: Literal["type", "value"]) -> float:
        """Return how much one item counts as evidence, from 0 to 1. Being missing is a matter of the type."""
        ratio = (self.counts["near", aspect] + _BY_CHANCE) / (self.counts["late", aspect] + _BY_CHANCE)
        # This holds for a Markov chain, in which `ratio` is 1 minus the correlation of neighbours.
        return ratio / (2 - ratio) if ratio < 0.4 else 1.0


def _sortable(value: Any) -> Any:
    return float(value) if type(value) is Numeral else value


def _kind(value: Any) -> type:
    return float if type(value) in NUMBERS else type(value)
