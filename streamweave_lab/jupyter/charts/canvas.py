"""Charts have these colours, and share with traces these axes and images for pictures without scripts.

This file needs neither NumPy nor Bokeh, which take long to import.
"""

from __future__ import annotations

from base64 import b64encode
from datetime import UTC, datetime, timedelta
from html import escape
from math import ceil, floor, log10

from streamweave_lab.helpers.durations import DAY

COLOURS = (
    "#2f79d5", "#03bcc2", "#8c3e91", "#928b04", "#b387fa", "#446720", "#b65a98", "#71a479", "#8a94a0", "#5a50e0",
    "#8cc152", "#e377c2", "#0f8f7d", "#7fb8e6", "#bb55dd", "#2ba640", "#2a6a88", "#bdb76b", "#8478b0", "#5fcfa8",
)  # fmt: skip
"""One for each series. All can be seen on white and on black, and none is orange or red, which mean trouble.

Colour-blind people can tell the first eight apart. The console has those in `shared/lines.ts`.
"""
GREY = "#7c8490"
"""A picture cannot know the theme of its page, and this can be read on white and on black."""
_TICKS = 7
"""An axis has about this many ticks."""
_CLOCK_STEPS = (1, 2, 5, 15, 30, 60, 120, 300, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200)
"""The round distances between the ticks of a time axis, in seconds."""


def image(elements: str, width: int, height: int, described: str) -> str:
    """Return SVG elements as an HTML image, which a page keeps even if it does not trust its notebook."""
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    text = f'font-family="sans-serif" font-size="12" fill="{GREY}" text-anchor="middle"'
    data = b64encode(f'<svg xmlns="http://www.w3.org/2000/svg" {size} {text}>{elements}</svg>'.encode()).decode()
    return f'<div><img alt="{escape(described)}" style="max-width:100%" src="data:image/svg+xml;base64,{data}"></div>'


class Axis:
    """Maps the values from `low` to `high`, widened by the share `padding`, to the pixels from `begin` to `end`."""

    def __init__(self, low: float, high: float, begin: int, end: int, padding: float = 0.0) -> None:
        margin = (high - low) * padding
        if low == high:
            margin = max(abs(low) * 1e-6, 1.0)
        self.low, self.high = low - margin, high + margin
        self._begin, self._end = begin, end

    def pixel(self, value: float) -> float:
        """Return the place of a value."""
        return round(self._begin + (value - self.low) / (self.high - self.low) * (self._end - self._begin), 1)

    def _multiples(self, step: float) -> list[float]:
        return [each * step for each in range(ceil(self.low / step), floor(self.high / step) + 1)]

    def number_ticks(self) -> list[tuple[float, str]]:
        """Return the value and the label of each tick."""
        return [(each, f"{each:,.12g}") for each in self._multiples(_round_step((self.high - self.low) / _TICKS))]

    def time_ticks(self) -> list[tuple[float, str]]:
        """Return the value and the label of each tick of a time axis, as far as a datetime can hold it."""
        step = _time_step((self.high - self.low) / _TICKS / 1000)
        epoch = datetime(1970, 1, 1, tzinfo=UTC)
        first, last = (
            (edge.replace(tzinfo=UTC) - epoch).total_seconds() * 1000 for edge in (datetime.min, datetime.max)
        )
        ticks = [each for each in self._multiples(1000 * step) if first < each < last]
        return [(each, format(epoch + timedelta(milliseconds=each), _time_format(step))) for each in ticks]


def _time_step(min_seconds: float) -> float:
    """Return a round number of seconds that is at least `min_seconds`."""
    if min_seconds < 1:
        return _round_step(min_seconds)
    for step in _CLOCK_STEPS:
        if step >= min_seconds:
            return step
    return DAY * _round_step(min_seconds / DAY)


def _time_format(step_seconds: float) -> str:
    if step_seconds >= DAY:
        return "%Y-%m-%d"
    if step_seconds >= 60:
        return "%b %d %H:%M"
    return "%H:%M:%S" if step_seconds >= 1 else "%H:%M:%S.%f"


def _round_step(least: float) -> float:
    """Return the smallest number that is at least `least`, and 1, 2 or 5 times a power of ten."""
    power = 10.0 ** floor(log10(least))
    return next(step * power for step in (1, 2, 5, 10, 20) if step * power >= least)
