"""Draw the scenes of traces as HTML with SVG images and no scripts, for notebooks that are read without a kernel.

The same scenes always give the same text. Marks that would cover each other are drawn once.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from html import escape

from streamweave_lab.jupyter.charts.canvas import GREY, Axis, image
from streamweave_lab.jupyter.trace.scene import AFTER, Axes, LegendMark, Scene

_WIDTH, _HEIGHT, _BOTTOM, _LETTER = 860, 340, 300, 6
_MOST_LABELS = 30
_DASHES = ("none", "7 3", "2 3")


def still_html(scenes: list[Scene], axes: Axes) -> str:
    """Return the scenes side by side, each with its notes and its legend."""
    return "".join(_panel(scene, axes, len(scenes)) for scene in scenes)


def _panel(scene: Scene, axes: Axes, panels: int) -> str:
    width = _WIDTH // panels
    y = Axis(*axes.y, _BOTTOM, 8)
    ticks = _time_ticks(axes, y)
    x = Axis(*axes.x, 26 + _LETTER * max((len(text) for _, text in ticks), default=0), width - 4)
    parts = [*_axes(scene, axes.scale, ticks, x, y), *_bands(scene, x, y), *_stairs(scene, x, y), *_marks(scene, x, y)]
    legend = [(_shape(scene.looks[look]), scene.looks[look].name) for look in sorted({m.look for m in scene.marks})]
    for place, (source, lag) in enumerate(scene.lags.items()):
        legend.append((f'<path d="M-9 4H0V-4H9" {_line(place)}/>', f"watermark of {source}, lag {lag}"))
    if scene.bands:
        band = scene.bands[0]
        legend.append((f'<path d="M-8-5H8V5H-8z" {_box(band.colour, 0.15)}/>', f"window of {band.node}"))
    left, top = 12, _HEIGHT + 12
    for shape, name in legend:
        room = 36 + _LETTER * len(name)
        if left + room > width:
            left, top = 12, top + 18
        parts.append(f'<g transform="translate({left} {top})">{shape}{_text(13, 4, name, "start")}</g>')
        left += room
    notes = "".join(f"<div>{escape(note)}</div>" for note in scene.notes)
    elements = f'<g font-size="11">{"".join(dict.fromkeys(parts))}</g>'
    drawn = image(elements, width, top + 12, f"Event time against arrival. {scene.heading}")
    style = f"display:inline-block;vertical-align:top;max-width:{100 // panels}%;font:13px system-ui,sans-serif"
    # The classes keep MathJax from reading $$ in a name or an error.
    head = '<div class="tex2jax_ignore mathjax_ignore" style="padding-right:16px">'
    return f'<div style="{style}">{head}<strong>{escape(scene.heading)}</strong>{notes}</div>{drawn}</div>'


def _time_ticks(axes: Axes, y: Axis) -> list[tuple[float, str]]:
    ticks = y.number_ticks() if axes.scale == "seconds" else []
    if axes.scale == "dates":
        ticks = [(ms / 1000, text) for ms, text in Axis(y.low * 1000, y.high * 1000, 0, 1).time_ticks()]
    lowest_time = max(axes.lanes.values(), default=y.low)
    return [tick for tick in ticks if tick[0] > lowest_time] + [(at, name[:20]) for name, at in axes.lanes.items()]


def _axes(scene: Scene, scale: str, ticks: list[tuple[float, str]], x: Axis, y: Axis) -> Iterator[str]:
    for value, text in ticks:
        yield f'<path d="M{x.pixel(x.low)} {y.pixel(value)}H{x.pixel(x.high)}" stroke="{GREY}" stroke-opacity="0.2"/>'
        yield _text(x.pixel(x.low) - 4, y.pixel(value) + 4, text, "end")
    arrivals = x.number_ticks() if scene.last > 12 else [(n, str(n)) for n in range(scene.last)]
    whole = [(n, text) for n, text in arrivals if 0 < n < scene.last * 0.93]
    for value, text in [*whole, (scene.last, scene.ending)]:
        yield _text(x.pixel(value), _BOTTOM + 16, text)
    yield _text(x.pixel((x.low + x.high) / 2), _BOTTOM + 32, "arrival (number of the item)")
    if scale:
        title = "event time (UTC)" if scale == "dates" else "event time (s)"
        yield f'<text transform="translate(9 {_BOTTOM // 2}) rotate(-90)">{title}</text>'


def _bands(scene: Scene, x: Axis, y: Axis) -> Iterator[str]:
    """Yield the windows of the first node that has some, because those of several would hide each other."""
    for band in scene.bands:
        if band.node == scene.bands[0].node:
            ticks = band.opened - AFTER, max(band.due, band.opened - 1) + AFTER, band.closed + AFTER
            left, due, right = (round(x.pixel(min(tick, scene.last + AFTER))) for tick in ticks)
            top, bottom = round(y.pixel(band.end)), round(y.pixel(band.start))
            yield f'<path d="M{left} {top}H{due}V{bottom}H{left}z" {_box(band.colour, band.opacity)}/>'
            if right > due:  # the allowed lateness
                yield f'<path d="M{due} {top}H{right}V{bottom}H{due}" stroke-dasharray="4 3" {_box(band.colour, 0)}/>'


def _stairs(scene: Scene, x: Axis, y: Axis) -> Iterator[str]:
    for place, stairs in enumerate(scene.stairs.values()):
        corners = {round(x.pixel(tick + AFTER)): y.pixel(y.high if at is None else at) for tick, at, _ in stairs}
        start = f"M{min(corners)} {y.pixel(stairs[0][1] or 0)}"
        right = round(x.pixel(scene.last + AFTER))
        path = "".join(f"H{across}V{up}" if across <= right else f"H{right}" for across, up in corners.items())
        yield f'<path d="{start}{path}" {_line(place)}/>'


def _marks(scene: Scene, x: Axis, y: Axis) -> Iterator[str]:
    is_few = len(scene.marks) <= _MOST_LABELS
    grid, scale = (1, "") if is_few else (3, " scale(.6)")
    at_point: Counter[tuple[int, int]] = Counter()
    for mark in sorted(scene.marks, key=lambda mark: (mark.look >= len(scene.sources), -mark.look)):  # trouble on top
        look, is_plain = scene.looks[mark.look], mark.look < len(scene.sources)
        tick = mark.tick + AFTER if mark.is_result else mark.tick
        across, up = (round(pixel / grid) * grid for pixel in (x.pixel(tick), y.pixel(mark.y or 0)))
        if not (is_plain and at_point[across, up]):
            yield f'<g transform="translate({across} {up}){scale}">{_shape(look)}</g>'
        if is_few and is_plain:
            yield _text(across, up - 10, mark.label)
        elif is_few:
            fits = across + 9 + _LETTER * len(mark.label) < x.pixel(x.high)
            offset, anchor = (9, "start") if fits else (-9, "end")
            yield _text(across + offset, up + 4 + 12 * at_point[across, up], mark.label, anchor, look.colour)
        at_point[across, up] += 1


def _shape(look: LegendMark) -> str:
    fill = f'fill="{look.colour}" fill-opacity="{int(look.is_filled)}"'
    return f'<path d="{look.path}" stroke="{look.colour}" stroke-width="1.5" {fill}/>'


def _box(colour: str, opacity: float) -> str:
    return f'stroke="{colour}" stroke-opacity=".6" fill="{colour}" fill-opacity="{opacity:g}"'


def _line(place: int) -> str:
    return f'fill="none" stroke="{GREY}" stroke-width="2" stroke-dasharray="{_DASHES[place % len(_DASHES)]}"'


def _text(x: float, y: float, text: str, anchor: str = "", colour: str = "") -> str:
    printable = "".join(filter(str.isprintable, text))  # XML allows no control characters
    look = "".join(f' {name}="{value}"' for name, value in (("text-anchor", anchor), ("fill", colour)) if value)
    return f'<text x="{x:g}" y="{y:g}"{look}>{escape(printable)}</text>'
