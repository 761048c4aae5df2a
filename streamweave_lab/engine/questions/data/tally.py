"""Count the values of flat rows by field, and calculate a description from these counts.

All figures come from how often each value has occurred, so they are exact, and the tallies of shards add up. In a full
look, a field with too many values moves its rare ones into an `Overflow`. Its least and greatest always stay.

Long work is written as generators, so that the caller can give the run turns in between.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from heapq import nlargest
from itertools import accumulate, pairwise
from math import isfinite, sqrt
from typing import Any

from streamweave_lab.engine.events.item_cells import LONGEST_CELL
from streamweave_lab.engine.questions.data.flat_rows import DEEPEST, MOST_FIELDS, NUMBERS, Other, Path, text_of, type_of
from streamweave_lab.engine.questions.data.look import seen_text
from streamweave_lab.engine.questions.data.order import OrderProbes
from streamweave_lab.engine.questions.data.overflow import Counted, Moments, Overflow, numbers_in
from streamweave_lab.engine.questions.data.sample import Weighted
from streamweave_lab.helpers.grouping import grouped, totals
from streamweave_lab.helpers.showing import cut_to, printable_line, show_text
from streamweave_lab.status.data.description import Description, FieldDescription

_LISTED = 10
_BARS = 20
_MOST_VALUES = 5000
_MOST_VALUES_IN_ALL = 500_000
_KEPT_VALUES = 100
_DIGITS = 9
"""Shares are rounded to these, so that sums of weights give exactly 0 and 1."""


class _FieldTally:
    """The values of one field, without the missing ones."""

    def __init__(self) -> None:
        self.counts = defaultdict[Any, float](float)
        self.types = defaultdict[str, float](float)
        self.order = OrderProbes()
        self.overflow: Overflow | None = None

    def add(self, values: list[Any], weights: list[float]) -> None:
        counts = self.counts
        for value, weight in zip(values, weights, strict=True):
            counts[value] += weight
        if len(set(map(type, values))) == 1 and type(values[0]) is not Other:  # only for speed
            self.types[type_of(values[0])] += sum(weights)
        else:
            _add_to(self.types, totals(zip(map(type_of, values), weights, strict=True)))

    def merge(self, other: _FieldTally) -> None:
        _add_to(self.counts, other.counts)
        _add_to(self.types, other.types)
        self.order.counts += other.order.counts
        if self.overflow and other.overflow:
            self.overflow.merge(other.overflow)
        self.overflow = self.overflow or other.overflow

    def spill(self) -> None:
        """Move the rare values into the overflow."""
        ends = [end for pair in self._ends_by_kind().values() for end in pair]
        staying = dict.fromkeys([*_commonest(self.counts, _KEPT_VALUES), *ends])
        kept = {value: self.counts.pop(value) for value in staying}
        self.overflow = self.overflow or Overflow()
        self.overflow.add(self.counts)
        self.counts = defaultdict(float, kept)

    def described(self, name: str, path: Path | None, items: float) -> FieldDescription:
        """Return the field's row. `items` is the weight of all rows."""
        counts, overflow = self.counts, self.overflow
        present = sum(self.types.values())
        commonest = totals((text_of(value), counts[value]) for value in _commonest(counts, _LISTED))
        commonest.pop("", None)  # it stands for all records
        distinct = min(overflow.distinct(counts), round(present)) if overflow else len(counts)
        described = FieldDescription(
            name,
            path,
            types={kind: round(self.types[kind] / items, _DIGITS) for kind in _commonest(self.types, _LISTED)},
            missing=abs(round(1 - present / items, _DIGITS)),
            distinct=distinct if commonest else 0,
            commonest={text: round(count / items, _DIGITS) for text, count in commonest.items()},
            trend=self.order.trend(),
            type_independence=self.order.independence("type"),
            value_independence=self.order.independence("value"),
        )
        if not counts:
            return described
        kind = next(iter(described.types))
        if kind in NUMBERS.values():
            low, high = map(_as_number, self._ends_by_kind()["number"])
            return self._with_figures(replace(described, min=low, max=high), items)
        first, last = map(_as_text, self._ends_by_kind()[kind])
        return replace(described, min=first, max=last)

    def _with_figures(self, described: FieldDescription, items: float) -> FieldDescription:
        counted = numbers_in(self.counts)
        moments = (self.overflow.moments if self.overflow else Moments()).plus(counted)
        has_std = moments.items > 1 and isfinite(moments.squares)
        ranked = _Ranked(counted + self.overflow.points() if self.overflow else counted)
        bars = ranked.bars() if described.distinct > _LISTED else []
        return replace(
            described,
            mean=moments.mean,
            std=sqrt(moments.squares / (moments.items - 1)) if has_std else None,
            percentiles=ranked.percentiles(),
            histogram=tuple((low, round(count / items, _DIGITS)) for low, count in bars),
        )

    def _ends_by_kind(self) -> dict[str, tuple[Any, Any]]:
        """Return the least and the greatest of the numbers, of the texts, and of each other type."""
        by_kind: dict[str, list[Any]] = grouped((each.type, each) for each in self.counts if type(each) is Other)
        by_kind["str"] = [each for each in self.counts if isinstance(each, str)]
        ends = {kind: (min(values), max(values)) for kind, values in by_kind.items() if values}
        if numbers := [each for each in self.counts if type(each) in NUMBERS]:
            ends["number"] = min(numbers, key=_as_number), max(numbers, key=_as_number)
        return ends


class _Ranked:
    """Counted numbers in ascending order."""

    def __init__(self, counted: list[Counted]) -> None:
        counted = sorted(counted)
        self._numbers = [number for number, _ in counted]
        self._items_before = [0, *accumulate(count for _, count in counted)]

    def percentiles(self) -> tuple[float, ...]:
        items = self._items_before[-1]
        inner = (bisect_left(self._items_before, items * percent / 100) - 1 for percent in range(1, 100))
        return tuple(self._numbers[index] for index in (0, *inner, -1))

    def bars(self) -> list[Counted]:
        """Return the lower end of each bar of a histogram, with its items."""
        low, high = self._numbers[0], self._numbers[-1]
        width = high / _BARS - low / _BARS
        if all(map(float.is_integer, self._numbers)):  # each bar then has equally many possible values
            width = width // 1 + 1
        lows = sorted({low + index * width for index in range(_BARS) if low + index * width <= high})
        before = [self._items_before[bisect_left(self._numbers, each)] for each in lows]
        counts = (end - start for start, end in pairwise([*before, self._items_before[-1]]))
        return [*zip(lows, counts, strict=True)]


@dataclass
class LookTally:
    """The counts of a look, or of the looks of several shards."""

    is_redacted: bool
    passed: int = 0
    seconds: float = 0.0
    has_more_fields: bool = False
    paths: dict[str, Path | None] = field(default_factory=dict)
    _fields: dict[str, _FieldTally] = field(default_factory=lambda: defaultdict(_FieldTally))
    _seen: int = 0
    _weight: float = 0.0
    _squared_weight: float = 0.0

    def add(self, rows: Sequence[Weighted]) -> Generator[None, None, None]:
        """Count rows that are in the order of their arrival."""
        columns = defaultdict[str, tuple[list[Any], list[float]]](lambda: ([], []))
        for weight, row in rows:
            for name, value in row.items():
                values, weights = columns[name]
                if value is not None:
                    values.append(value)
                    weights.append(weight)
            self._weight += weight
            self._squared_weight += weight * weight
            yield
        self._seen += len(rows)
        for name, column in columns.items():
            self._fields[name].add(*column)
            self._fields[name].order.probe(rows, name)
            yield

    def bound(self) -> None:
        """Keep the memory bounded. All weights must be 1. Raises: MissingExtraError."""
        for each in self._fields.values():
            if len(each.counts) > min(_MOST_VALUES, _MOST_VALUES_IN_ALL // len(self._fields)):
                each.spill()

    def merge(self, other: LookTally) -> None:
        """Add the counts of another shard."""
        self.passed += other.passed
        self.seconds = max(self.seconds, other.seconds)
        self.paths |= other.paths
        self._seen += other._seen
        self._weight += other._weight
        self._squared_weight += other._squared_weight
        for name, each in other._fields.items():
            self._fields[name].merge(each)
        self.has_more_fields |= other.has_more_fields or len(self._fields) > MOST_FIELDS

    def described(self, port: str) -> Generator[None, None, Description]:
        """Return the description. Fields keep the order in which the look first saw them."""
        fields = []
        for name in [name for name in self.paths | self._fields if name in self._fields][:MOST_FIELDS]:
            fields.append(self._fields[name].described(name, self.paths.get(name), self._weight))
            yield
        sentences = [seen_text(self._seen, self.passed, self.seconds)]
        if any(each.overflow for each in self._fields.values()):
            sentences.append("Where values are many, their number and their shares are estimates.")
        if self.has_more_fields:
            sentences.append(f"Some fields are left out, because they are too many or over {DEEPEST} levels deep.")
        if self.is_redacted:
            sentences.append("These are the items as the graph's redact shows them.")
        effective_size = self._weight**2 / (self._squared_weight or 1)  # by Kish's formula
        summary = " ".join(sentences)
        return Description(port, summary, tuple(fields), self.passed, self._seen, effective_size, self.is_redacted)


def _add_to(counts: defaultdict[Any, float], more: Mapping[Any, float]) -> None:
    for key, count in more.items():
        counts[key] += count


def _commonest(counts: Mapping[Any, float], most: int) -> list[Any]:
    return nlargest(most, counts, key=counts.__getitem__)


def _as_number(value: Any) -> float:
    return value if type(value) is int else float(value)


def _as_text(value: Any) -> str | None:
    if type(value) is Other:
        return text_of(value) or None
    return printable_line(show_text(cut_to(str(value), LONGEST_CELL)))
