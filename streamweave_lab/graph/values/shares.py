"""Compare the items that have broken a rule with the share for which it must hold."""

from __future__ import annotations

from math import sqrt

from streamweave_lab.helpers.showing import how_many, show

_FEWEST_BROKEN = 3
_DEVIATIONS = 3


def allowance(checked: float, at_least: float) -> float:
    """Return how many of these items may break a rule. It is rounded, because 10 * (1 - 0.9) is below 1."""
    return round(checked * (1 - at_least), 6)


def is_clearly_below(checked: float, broken: float, at_least: float) -> bool:
    """Return whether more items are broken than chance explains, if the share `at_least` holds in the long run."""
    if at_least == 1:
        return broken >= 1
    allowed = allowance(checked, at_least)
    return broken >= _FEWEST_BROKEN and broken > allowed + _DEVIATIONS * sqrt(allowed * at_least)


def shortfall_text(rule: str, checked: int, broken: int, at_least: float) -> str:
    """Return a clause with the rule and its share. That is rounded down, so that it never seems enough."""
    percent = (checked - broken) * 10_000 // checked / 100
    return (
        f"the rule {show(rule, 80)} held for {percent:g}% of the last {how_many(checked, 'item')} "
        f"({broken:,} broke it), but at_least is {at_least}"
    )
