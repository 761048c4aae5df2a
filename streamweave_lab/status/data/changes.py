"""Find what differs between two descriptions of a port, for `Description.compare` and the console's Compare.

Each test compares two shares of items: those that have the field, a type or a value, or that lie beyond a number. Two
shares differ if chance cannot explain the gap, and if the gap is large enough to matter. Both are judged by Cohen's h,
the distance between the arcsines of the shares' roots, whose chance error is the same for rare and common things.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from dataclasses import dataclass
from math import asin, isclose, sqrt
from typing import Literal

from streamweave_lab.graph.values.kinds import time_in
from streamweave_lab.status.data.description import Description, FieldDescription, figure, share_text

FEWEST_ITEMS = 20
_STANDARD_ERRORS = 5.5
"""A console makes thousands of tests a minute, and none may fail by chance."""
_SMALL = 0.3
"""The h from 5 % to 14 %."""
_LARGE = 0.5
"""The h from 50 % to 74 %. The values of a healthy stream wander more than its types do."""
_SAME_NUMBER = 1e-4
"""Smaller relative shifts are ignored, because a clock in seconds can look constant in a short description."""
_OTHER_UNIT = 100

Kind = Literal["new", "lost", "retyped", "missing", "shifted", "values"]


@dataclass(frozen=True, repr=False)
class FieldChange:
    """One difference in one field."""

    field: str
    kind: Kind
    text: str

    def __repr__(self) -> str:
        return f"{self.field}: {self.text}"


@dataclass(frozen=True)
class _Sizes:
    """The numbers of items behind the earlier and the later shares."""

    before: float
    after: float

    def discounted(self, independence: float) -> _Sizes:
        """Return the sizes for items that come in streaks. They stay large enough to show a change in all items."""
        return _Sizes(*(max(min(each, FEWEST_ITEMS), each * independence) for each in (self.before, self.after)))

    def has_grown(self, before: float, after: float, least: float) -> bool:
        """Return whether a share has grown by an h of `least`. Any growth from nothing matters."""
        distance = _angle(after, self.after) - _angle(before, self.before)
        chance = _STANDARD_ERRORS * sqrt(1 / (self.before + 0.5) + 1 / (self.after + 0.5))
        return distance > max(chance, least if before else 0)

    def has_shrunk(self, before: float, after: float, least: float) -> bool:
        return _Sizes(self.after, self.before).has_grown(after, before, least)


def _angle(share: float, items: float) -> float:
    """Return Anscombe's form of the arcsine transformation, which also holds for few items."""
    return 2 * asin(sqrt((min(1, share) * items + 3 / 8) / (items + 3 / 4)))


def changes_between(before: Description, after: Description) -> list[FieldChange]:
    """Return the changes, in the order of the fields. Raises: ValueError if either side has too few items."""
    if min(before.seen, after.seen) < FEWEST_ITEMS:
        raise ValueError(
            f"a comparison needs {FEWEST_ITEMS} items on each side, and has {before.seen:,} and {after.seen:,}; "
            f"look at {after.port} for longer"
        )
    old = {field.name: field for field in before.fields}
    new = {field.name: field for field in after.fields}
    changes = []
    sizes = _Sizes(before.effective_size, after.effective_size)
    for name in new | old:
        if name in old and name in new:
            changes += [FieldChange(name, *each) for each in _changes_in(old[name], new[name], sizes)]
            continue
        field = old.get(name) or new[name]
        in_streaks = sizes.discounted(field.type_independence)
        if name in new and in_streaks.has_grown(0, 1 - field.missing, _SMALL):
            changes.append(FieldChange(name, "new", "new field"))
        if name in old and in_streaks.has_shrunk(1 - field.missing, 0, _SMALL):
            changes.append(FieldChange(name, "lost", "lost field"))
    return changes


def is_time(field: FieldDescription) -> bool:
    """Return whether a field has dates or times, also as ISO text."""
    return time_in(field.max) is not None or "time" in field.types


def _changes_in(old: FieldDescription, new: FieldDescription, sizes: _Sizes) -> Iterator[tuple[Kind, str]]:
    # The earlier side says what is normal. The later may have streaks only because the change came in its middle.
    if sizes.discounted(old.type_independence).has_grown(old.missing, new.missing, _SMALL):
        yield "missing", f"missing in {share_text(new.missing)}, was {share_text(old.missing)}"
    if 1 in (old.missing, new.missing):
        if sizes.has_grown(0, 1 - new.missing, _SMALL):
            yield "new", "has values, was always missing"
        return
    # From here on, shares are of the values that are present. Else each would fall when more are missing.
    sizes = _Sizes(sizes.before * (1 - old.missing), sizes.after * (1 - new.missing))
    type_shares = ((_share_in(old, old.types, name), _share_in(new, new.types, name)) for name in new.types)
    is_retyped = any(sizes.discounted(old.type_independence).has_grown(*shares, _SMALL) for shares in type_shares)
    if is_retyped:
        yield "retyped", f"is {new.type}, was {old.type}"
    sizes = sizes.discounted(old.value_independence)
    if old.percentiles and new.percentiles:
        if _has_shifted(old, new, sizes):
            yield "shifted", f"has shifted: now {_spread_text(new)}, was {_spread_text(old)}"
            return
        if _is_in_place(old, new):
            return
    if is_retyped:
        return
    if min(sizes.before, sizes.after) >= FEWEST_ITEMS and _has_left_its_range(old, new):
        yield "shifted", f"has shifted: now {new.range}, was {old.range}"
    elif not (old.trend or is_time(old)):
        yield from _changed_value(old, new, sizes)


def _has_left_its_range(old: FieldDescription, new: FieldDescription) -> bool:
    """Return whether all times have gone back or lost their ISO form, or all texts begin with other letters."""
    old_min, old_max, new_min, new_max = map(str, (old.min, old.max, new.min, new.max))
    if time_in(old_min) and time_in(old_max):
        has_gone_back = new_max[:10] < old_min[:10] and old.trend >= 0  # by dates, because clocks are put back
        return has_gone_back or not (time_in(new_min) or time_in(new_max))
    are_steady_texts = old.type == new.type == "str" and old.distinct > len(old.commonest) and not old.trend
    return are_steady_texts and (new_max[:1] < old_min[:1] or new_min[:1] > old_max[:1])


def _has_shifted(old: FieldDescription, new: FieldDescription, sizes: _Sizes) -> bool:
    before, after = old.percentiles, new.percentiles
    if old.trend:
        has_turned_back = after[50] < before[0] if old.trend > 0 else after[50] > before[100]
        is_clock = isclose(before[0], before[100], rel_tol=_SAME_NUMBER)
        has_other_unit = is_clock and after[50] > _OTHER_UNIT * abs(before[50])
        had_no_repeats = max(old.commonest.values()) * FEWEST_ITEMS <= 1 and not is_clock
        is_stuck = had_no_repeats and new.distinct == 1 and sizes.after >= FEWEST_ITEMS
        return has_turned_back or has_other_unit or is_stuck
    if _is_in_place(old, new):
        return False
    return any(
        sizes.has_grown(earlier, later, _LARGE)
        for number in before[::5]
        for earlier, later in zip(_shares_beyond(before, number), _shares_beyond(after, number), strict=True)
    )


def _is_in_place(old: FieldDescription, new: FieldDescription) -> bool:
    """Return whether all numbers of both sides are nearly the same."""
    numbers = (*old.percentiles, *new.percentiles)
    return isclose(min(numbers), max(numbers), rel_tol=_SAME_NUMBER)


def _shares_beyond(percentiles: tuple[float, ...], number: float) -> tuple[float, float]:
    """Return the shares below and above a number. One outlier counts as almost nothing, and not as a percent."""
    below = bisect_left(percentiles, number)
    above = len(percentiles) - bisect_right(percentiles, number)
    return max(0, below - 0.999) / 100, max(0, above - 0.999) / 100


def _changed_value(old: FieldDescription, new: FieldDescription, sizes: _Sizes) -> Iterator[tuple[Kind, str]]:
    """Yield the first common value whose share has changed, if any has."""
    for value in new.commonest | old.commonest:
        shares = _share_in(old, old.commonest, value), _share_in(new, new.commonest, value)
        has_grown = value in new.commonest and sizes.has_grown(*shares, _LARGE)
        has_shrunk = value in old.commonest and sizes.has_shrunk(*shares, _LARGE)
        if has_grown or has_shrunk:
            yield "values", f"{value} is {_frequency(new, value)}, was {_frequency(old, value)}"
            return


def _share_in(field: FieldDescription, shares: dict[str, float], name: str) -> float:
    """Return a share of the values that are present. For a name that is not listed, return the most it can have."""
    present = 1 - field.missing
    unlisted = max(0, round(present - sum(shares.values()), 6))
    return shares.get(name, min([unlisted, *shares.values()])) / present


def _frequency(field: FieldDescription, value: str) -> str:
    if value in field.commonest:
        return f"in {share_text(field.commonest[value])}"
    return "rare" if field.distinct > len(field.commonest) else "absent"


def _spread_text(field: FieldDescription) -> str:
    return f"{field.range} (median {figure(field.percentiles[50])})"
