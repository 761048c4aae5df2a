"""Draw a chart as HTML with an SVG image and no scripts, for saved notebooks and for pages without a kernel.

The input is a `Drawing`. Its `marks` are an array with four rows (series, x, y, width) and a column for each point or
bar. A point has the width 0, a missing y is NaN, and times are milliseconds since 1970. Its `plan` has the kind of
chart, and in `by` the columns that divide the rows into series; it may be None.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from html import escape

import numpy as np

from streamweave_lab.helpers.showing import cut_to, how_many
from streamweave_lab.jupyter.charts.canvas import GREY, Axis, image
from streamweave_lab.jupyter.tables.table import captioned_html
from streamweave_lab.tables_and_charts.charts.drawing import Drawing

_WIDTH, _HEIGHT = 820, 320
_LEFT, _RIGHT, _TOP, _BOTTOM = 72, _WIDTH - 36, 10, _HEIGHT - 46
"""The edges of the plot area within the image, in pixels."""
_LETTER_PIXELS = 7


def picture(name: str, title: str, drawing: Drawing, colours: Sequence[str]) -> str:
    """Return a drawing as an image with its legend. `name` is for the caption; each series has a colour.

    The same drawing always gives the same text.
    """
    caption = " ".join(filter(None, [f"{how_many(drawing.rows, 'row')}.", drawing.problem or drawing.note]))
    _, _, y, _ = drawing.marks
    if drawing.plan is None or np.isnan(y).all():
        return captioned_html(name, caption)
    described = f"{drawing.y_label} over {drawing.x_label}"
    parts = [
        f"<div><strong>{escape(title)}</strong></div>" if title else "",
        image(_svg(drawing, colours), _WIDTH, _HEIGHT, described),
    ]
    if drawing.plan.by or len(drawing.series) > 1:
        legend_entries = (
            f'<span style="color:{escape(colour)}">■</span>&nbsp;{escape(series)}'
            for series, colour in zip(drawing.series, colours, strict=True)
        )
        parts.append(f"<div>{' &ensp; '.join(legend_entries)}</div>")
    return captioned_html(name, caption, "".join(parts))


def _svg(drawing: Drawing, colours: Sequence[str]) -> str:
    _, x, y, width = drawing.marks
    heights = np.append(y, 0) if width.any() else y  # bars begin at 0
    x_axis = Axis(float(np.nanmin(x - width / 2)), float(np.nanmax(x + width / 2)), _LEFT, _RIGHT, padding=0.02)
    y_axis = Axis(float(np.nanmin(heights)), float(np.nanmax(heights)), _BOTTOM, _TOP, padding=0.04)
    parts = list(_axes(drawing, x_axis, y_axis))
    for series, colour in enumerate(colours):
        marks = drawing.marks_of(series).T.tolist()
        parts.append(_series_path(drawing.plan.kind if drawing.plan else "", marks, escape(colour), x_axis, y_axis))
    return "".join(parts)


def _axes(drawing: Drawing, x_axis: Axis, y_axis: Axis) -> Iterator[str]:
    """Yield the SVG elements of the grid lines, the labels of the ticks, and the titles of both axes."""
    for value, text in y_axis.number_ticks():
        yield f'<path d="M{_LEFT} {y_axis.pixel(value)}H{_RIGHT}" stroke="{GREY}" stroke-opacity="0.25"/>'
        yield f'<text x="{_LEFT - 6}" y="{y_axis.pixel(value) + 4:.1f}" text-anchor="end">{text}</text>'
    if drawing.labels:  # names under the bars at x = 0, 1, …, each cut to the letters that fit
        letters = max(3, (_RIGHT - _LEFT) // len(drawing.labels) // _LETTER_PIXELS)
        size = ' font-size="9"' if letters == 3 else ""
        for place, label in enumerate(drawing.labels):
            text = escape(cut_to(label, letters))
            yield f'<text x="{x_axis.pixel(place)}" y="{_BOTTOM + 16}"{size}>{text}</text>'
    else:
        is_time = drawing.plan is not None and drawing.plan.scale == "time"
        ticks = x_axis.time_ticks() if is_time else x_axis.number_ticks()
        for value, text in ticks:
            yield f'<text x="{x_axis.pixel(value)}" y="{_BOTTOM + 16}">{text}</text>'
    yield f'<text x="{(_LEFT + _RIGHT) // 2}" y="{_HEIGHT - 8}">{escape(drawing.x_label)}</text>'
    yield f'<text transform="translate(12 {(_TOP + _BOTTOM) // 2}) rotate(-90)">{escape(drawing.y_label)}</text>'


def _series_path(kind: str, marks: list[list[float]], colour: str, x_axis: Axis, y_axis: Axis) -> str:
    """Return one series as an SVG path. A point is a line of length zero (`h0`), whose round cap makes a dot."""
    steps, continues_line = [], False
    for x, y, width in marks:
        if np.isnan(y):
            continues_line = False
        elif width:  # a bar
            left, right, base = x_axis.pixel(x - width / 2), x_axis.pixel(x + width / 2), y_axis.pixel(0)
            steps.append(f"M{left} {base}V{y_axis.pixel(y)}H{right}V{base}z")
        else:
            steps.append(
                f"L{x_axis.pixel(x)} {y_axis.pixel(y)}" if continues_line else f"M{x_axis.pixel(x)} {y_axis.pixel(y)}h0"
            )
            continues_line = kind == "line"
    look = {
        "line": 'fill="none" stroke-width="1.75"',
        "points": 'fill="none" stroke-width="5" stroke-opacity="0.7"',
    }.get(kind, f'fill="{colour}" fill-opacity="0.6"')
    return f'<path d="{"".join(steps)}" stroke="{colour}" stroke-linecap="round" stroke-linejoin="round" {look}/>'
