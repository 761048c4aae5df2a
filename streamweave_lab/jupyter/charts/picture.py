"""Draw a chart as HTML without scripts, for saved notebooks and for pages without a kernel."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from html import escape
from math import ceil, floor, log10

import numpy as np

from streamweave_lab.jupyter.tables.table import sentence
from streamweave_lab.showing import how_many
from streamweave_lab.tables.charts.drawing import Drawing
from streamweave_lab.tables.charts.values import Floats

_WIDTH, _HEIGHT = 820, 320
_LEFT, _RIGHT, _TOP, _BOTTOM = 72, _WIDTH - 36, 10, _HEIGHT - 46
_GREY = "#7c8490"
"""A picture cannot know the theme of its page, and this can be read on white and on black."""
_TICKS = 7
_CLOCK_STEPS = (1, 2, 5, 15, 30, 60, 120, 300, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200)
_DAY = 86_400


def picture(name: str, title: str, drawing: Drawing, colours: Sequence[str]) -> str:
    """Return a drawing as an image with its legend. The same drawing always gives the same text."""
    said = " ".join(filter(None, [f"{how_many(drawing.rows, 'row')}.", drawing.problem or drawing.note]))
    if drawing.plan is None or np.isnan(drawing.marks[2]).all():
        return sentence(name, said)
    image = b64encode(_svg(drawing, colours).encode()).decode()
    described = escape(f"{drawing.y_label} over {drawing.x_label}")
    parts = [
        f"<div><strong>{escape(title)}</strong></div>" if title else "",
        f'<div><img alt="{described}" style="max-width:100%" src="data:image/svg+xml;base64,{image}"></div>',
    ]
    if drawing.plan.by or len(drawing.series) > 1:
        keys = (
            f'<span style="color:{escape(colour)}">■</span>&nbsp;{escape(series)}'
            for series, colour in zip(drawing.series, colours, strict=True)
        )
        parts.append(f"<div>{' &ensp; '.join(keys)}</div>")
    return sentence(name, said, "".join(parts))


class _Axis:
    def __init__(self, values: Floats, begin: int, end: int, padding: float) -> None:
        low, high = float(np.nanmin(values)), float(np.nanmax(values))
        room = (high - low) * padding or max(abs(low) * 1e-6, 1.0)
        self.low, self.high, self._begin, self._end = low - room, high + room, begin, end

    def at(self, value: float) -> float:
        return round(self._begin + (value - self.low) / (self.high - self.low) * (self._end - self._begin), 1)

    def _multiples(self, step: float) -> list[float]:
        return [each * step for each in range(ceil(self.low / step), floor(self.high / step) + 1)]

    def numbers(self) -> list[tuple[float, str]]:
        return [(each, f"{each:,.12g}") for each in self._multiples(_round((self.high - self.low) / _TICKS))]

    def times(self) -> list[tuple[float, str]]:
        least = (self.high - self.low) / _TICKS / 1000
        step = (
            _round(least) if least < 1 else next((s for s in _CLOCK_STEPS if s >= least), _DAY * _round(least / _DAY))
        )
        form = "%Y-%m-%d" if step >= _DAY else "%b %d %H:%M" if step >= 60 else "%H:%M:%S" + ".%f" * (step < 1)
        epoch = datetime(1970, 1, 1, tzinfo=UTC)
        first, last = (
            (edge.replace(tzinfo=UTC) - epoch).total_seconds() * 1000 for edge in (datetime.min, datetime.max)
        )
        ticks = [each for each in self._multiples(1000 * step) if first < each < last]
        return [(each, format(epoch + timedelta(milliseconds=each), form)) for each in ticks]


def _round(least: float) -> float:
    power = 10.0 ** floor(log10(least))
    return next(step * power for step in (1, 2, 5, 10, 20) if step * power >= least)


def _svg(drawing: Drawing, colours: Sequence[str]) -> str:
    _, x, y, width = drawing.marks
    across = _Axis(np.concatenate([x - width / 2, x + width / 2]), _LEFT, _RIGHT, 0.02)
    up = _Axis(np.append(y, 0) if width.any() else y, _BOTTOM, _TOP, 0.04)
    parts = list(_axes(drawing, across, up))
    for series, colour in enumerate(colours):
        own = drawing.marks[1:, drawing.marks[0] == series]
        marks = own[:, np.argsort(own[0], kind="stable")].T.tolist()
        parts.append(_series(drawing.plan.kind if drawing.plan else "", marks, escape(colour), across, up))
    size = f'width="{_WIDTH}" height="{_HEIGHT}" viewBox="0 0 {_WIDTH} {_HEIGHT}"'
    text = f'font-family="sans-serif" font-size="12" fill="{_GREY}" text-anchor="middle"'
    return f'<svg xmlns="http://www.w3.org/2000/svg" {size} {text}>{"".join(parts)}</svg>'


def _axes(drawing: Drawing, across: _Axis, up: _Axis) -> Iterator[str]:
    for value, text in up.numbers():
        yield f'<path d="M{_LEFT} {up.at(value)}H{_RIGHT}" stroke="{_GREY}" stroke-opacity="0.25"/>'
        yield f'<text x="{_LEFT - 6}" y="{up.at(value) + 4:.1f}" text-anchor="end">{text}</text>'
    if drawing.labels:
        letters = max(3, (_RIGHT - _LEFT) // len(drawing.labels) // 7)
        size = ' font-size="9"' if letters == 3 else ""
        for place, label in enumerate(drawing.labels):
            text = escape(label if len(label) <= letters else f"{label[: letters - 1]}…")
            yield f'<text x="{across.at(place)}" y="{_BOTTOM + 16}"{size}>{text}</text>'
    else:
        for value, text in across.times() if drawing.plan and drawing.plan.scale == "time" else across.numbers():
            yield f'<text x="{across.at(value)}" y="{_BOTTOM + 16}">{text}</text>'
    yield f'<text x="{(_LEFT + _RIGHT) // 2}" y="{_HEIGHT - 8}">{escape(drawing.x_label)}</text>'
    yield f'<text transform="translate(12 {(_TOP + _BOTTOM) // 2}) rotate(-90)">{escape(drawing.y_label)}</text>'


def _series(kind: str, marks: list[list[float]], colour: str, across: _Axis, up: _Axis) -> str:
    steps, joined = [], False
    for x, y, width in marks:
        if np.isnan(y):
            joined = False
        elif width:
            steps.append(f"M{across.at(x - width / 2)} {up.at(0)}V{up.at(y)}H{across.at(x + width / 2)}V{up.at(0)}z")
        else:
            steps.append(f"L{across.at(x)} {up.at(y)}" if joined else f"M{across.at(x)} {up.at(y)}h0")
            joined = kind == "line"
    look = {
        "line": 'fill="none" stroke-width="1.75"',
        "points": 'fill="none" stroke-width="5" stroke-opacity="0.7"',
    }.get(kind, f'fill="{colour}" fill-opacity="0.6"')
    return f'<path d="{"".join(steps)}" stroke="{colour}" stroke-linecap="round" stroke-linejoin="round" {look}/>'
