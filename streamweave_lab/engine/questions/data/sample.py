"""A sample of bounded size, in which each row has a *weight*: the number of items that it stands for.

It keeps all rows while they fit. Then it raises a threshold. A lighter row survives with the chance of its weight
divided by the threshold, and then weighs as much as that. So shares stay right, however unevenly the rows were drawn.
"""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from typing import Any

Weighted = tuple[float, dict[str, Any]]

_FEW_ROWS = 100
"""So many rows always fit, however wide they are, because a comparison needs some dozens."""
_FEWEST_CELLS = 20
"""A row counts as at least so many cells, so that narrow rows are not too many either."""


class RowSample:
    """The rows are in the order in which they came."""

    def __init__(self, most_cells: int, random: Random) -> None:
        self._most_cells = most_cells
        self._random = random.random
        self._threshold = 1.0
        self._cells = 0
        self.rows: list[Weighted] = []

    def add(self, rows: Iterable[Weighted]) -> None:
        """Add rows, and thin all of them out if they are too many."""
        threshold, random = self._threshold, self._random
        kept = [(max(weight, threshold), row) for weight, row in rows if random() * threshold < weight]
        self.rows += kept
        self._cells += sum(max(len(row), _FEWEST_CELLS) for _, row in kept)
        if self._cells > self._most_cells and len(self.rows) > _FEW_ROWS:
            too_many, self.rows = self.rows, []
            self._cells = 0
            self._threshold = 2 * sum(weight for weight, _ in too_many) / len(too_many)
            self.add(too_many)
