"""Summarise the values of a field that are too many to be counted one by one, in Apache DataSketches' sketches.

Only a full look needs this. The sketches are kept as bytes, so that a shard can send them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from streamweave_lab.engine.questions.data.flat_rows import NUMBERS
from streamweave_lab.helpers.extras import needing

_HLL_BITS = 15
"""A HyperLogLog of this size takes 16 kB, and has a standard error below 0.6 %."""
_KLL_SIZE = 800
"""The rank of a quantile is then off by less than 0.5 %."""
_POINTS = 1000

Counted = tuple[float, float]
"""A number, and how many items have it."""


class Moments(NamedTuple):
    """Gives the mean and the variance of some numbers."""

    items: float = 0.0
    mean: float = 0.0
    squares: float = 0.0
    """The sum of the squared distances from the mean."""

    def plus(self, numbers: Sequence[Counted], squares: float = 0.0) -> Moments:
        """Return the moments with more numbers. If these are means themselves, `squares` are those around them."""
        counted = [(self.mean, self.items), *numbers]
        items = sum(count for _, count in counted)
        if not items:
            return self
        mean = sum(number * (count / items) for number, count in counted)
        squares += sum(count * (number - mean) * (number - mean) for number, count in counted)
        return Moments(items, mean, self.squares + squares)


def numbers_in(counts: Mapping[Any, float]) -> list[Counted]:
    """Return the numbers among counted values."""
    return [(float(value), count) for value, count in counts.items() if type(value) in NUMBERS]


class Overflow:
    """Raises MissingExtraError when it is made without the extra `sketches`."""

    def __init__(self) -> None:
        self._distinct: bytes = _library().hll_sketch(_HLL_BITS).serialize_compact()
        self._ranks: bytes = _library().kll_doubles_sketch(_KLL_SIZE).serialize()
        self.moments = Moments()

    def add(self, counts: Mapping[Any, float]) -> None:
        """Add values, each with a whole number of items."""
        import numpy as np  # DataSketches depends on it

        self._distinct = self._distinct_with(counts).serialize_compact()
        if numbers := numbers_in(counts):
            table = np.array(numbers, float)
            ranks = self._rank_sketch()
            ranks.update(np.repeat(table[:, 0], table[:, 1].astype(int)))
            self._ranks = ranks.serialize()
            self.moments = self.moments.plus(numbers)

    def merge(self, other: Overflow) -> None:
        """Add the values of another shard."""
        union = _library().hll_union(_HLL_BITS)
        union.update(self._distinct_with(()))
        union.update(other._distinct_with(()))
        self._distinct = union.get_result().serialize_compact()
        ranks = self._rank_sketch()
        ranks.merge(other._rank_sketch())
        self._ranks = ranks.serialize()
        self.moments = self.moments.plus([(other.moments.mean, other.moments.items)], other.moments.squares)

    def distinct(self, more: Iterable[Any]) -> int:
        """Estimate how many different values there are, here and in `more` together."""
        return int(round(self._distinct_with(more).get_estimate(), 0))

    def points(self) -> list[Counted]:
        """Return a thousand numbers that are distributed as all are."""
        if not self.moments.items:
            return []
        ranks = [(index + 0.5) / _POINTS for index in range(_POINTS)]
        return [(number, self.moments.items / _POINTS) for number in self._rank_sketch().get_quantiles(ranks)]

    def _distinct_with(self, values: Iterable[Any]) -> Any:
        sketch = _library().hll_sketch.deserialize(self._distinct)
        for value in values:
            sketch.update(repr(value).removesuffix(".0"))  # the library skips empty texts, and tells 1 from 1.0
        return sketch

    def _rank_sketch(self) -> Any:
        return _library().kll_doubles_sketch.deserialize(self._ranks)


def _library() -> Any:
    with needing("describe(full=True) of so many different values", "sketches"):
        import datasketches

    return datasketches
