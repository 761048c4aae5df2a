"""Work out how fast a run reads, from the totals that the side panel has seen. A Status has totals, but no rate."""

from __future__ import annotations

from typing import NamedTuple

_SHORT_SECONDS = 10.0
_LONG_SECONDS = 60.0
_LEAST_GAP_SECONDS = 0.5
"""Several pages may ask at once, and a rate over so short a time would be noise."""


class _Total(NamedTuple):
    uptime: float
    items: int


class RunRate:
    """The rate of one run: over the last 10 s, or over the last minute if it is below one item a second."""

    def __init__(self) -> None:
        self._totals: tuple[_Total, ...] = ()
        """Oldest first. Any thread may use it, because it is replaced as a whole."""

    def text_after(self, uptime: float, items: int) -> str:
        """Note a total, and return a text such as "82/s" or "15/min"; "–" until there are two totals."""
        # An attached process that was started again begins with lower figures.
        totals = [each for each in self._totals if 0 <= uptime - each.uptime <= _LONG_SECONDS and each.items <= items]
        if not totals or uptime - totals[-1].uptime >= _LEAST_GAP_SECONDS:
            totals.append(_Total(uptime, items))
        self._totals = tuple(totals)
        if len(totals) == 1:
            return "–"
        slow = _between(totals[0], totals[-1])
        recent = next((each for each in totals[:-1] if uptime - each.uptime <= _SHORT_SECONDS), totals[-2])
        return _text(slow if slow < 1 else _between(recent, totals[-1]))


def _between(earlier: _Total, later: _Total) -> float:
    return (later.items - earlier.items) / (later.uptime - earlier.uptime)


def _text(rate: float) -> str:
    if 0 < rate < 1:
        return f"{60 * rate:.0f}/min"
    return f"{rate:.2g}/s" if rate < 10 else f"{rate:,.0f}/s"
