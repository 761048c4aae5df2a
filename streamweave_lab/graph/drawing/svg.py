"""Draw a graph as SVG, with the look and the layout of the console, and without ids, style sheets or scripts.

A `GraphLook` adds the state of a run: trouble and captions. All bare numbers are pixels, as in the console's `graph/`.
The drawing has its own paper, so it is readable on any page. It is dark where the page's `color-scheme` is.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from html import escape
from typing import Literal

from streamweave_lab.graph.drawing.layout.blocks import Box
from streamweave_lab.graph.drawing.layout.choose import best_layout
from streamweave_lab.graph.drawing.layout.curves import curve_of, outline
from streamweave_lab.graph.drawing.layout.place import Placed
from streamweave_lab.graph.drawing.layout.sizes import LINE, NOTE_SIZE, TAG_HEIGHT, shortened, text_width
from streamweave_lab.graph.drawing.shape import GraphShape, describe
from streamweave_lab.graph.drawing.sketch import Card, DrawingSketch, PartOutline, Wire

Tone = Literal["failed", "marked"]
"""The trouble of a node. It is marked if an alarming incident began there."""

WIDTH = 848
"""Of a console's drawing in JupyterLab on a laptop."""
MAX_CAPTION = 36
"""A caption is shortened to so many characters."""
FONT = "system-ui, -apple-system, 'Segoe UI', Roboto, 'Helvetica Neue', Arial, sans-serif"

COLOURS = {
    "paper": ("#f8f9fa", "#252627"),
    "frame": ("#e9ecf0", "#2e3034"),
    "step": ("#ffffff", "#2c2c2c"),
    "end": ("#e6f0fa", "#212e38"),
    "marked": ("#feefe0", "#3c2f1d"),
    "failed": ("#f9e2e2", "#3f2624"),
    "rim": ("#a8b3c4", "#545f70"),
    "marked rim": ("#f57c00", "#ff9800"),
    "failed rim": ("#d32f2f", "#f44336"),
    "wire": ("#7e8fa8", "#6c7d96"),
    "ink": ("#1f2328", "#e6e6e6"),
    "soft": ("#55585c", "#b7b7b7"),
    "figure": ("#1b5d9f", "#5caef0"),
}
"""For light and dark pages: what the console's `graph.css` gives in JupyterLab's two themes."""
_DASHES = {"error": ' stroke-dasharray="5 3"', "late": ' stroke-dasharray="2 3"'}
_BOLD = ' font-weight="600"'
_FROM_RIGHT = ' text-anchor="end"'


@dataclass(frozen=True)
class NodeLook:
    """How to draw a node of a run: a colour for its trouble, and a line of text."""

    tone: Tone | None = None
    caption: str = ""


@dataclass(frozen=True)
class GraphLook:
    """How to draw a run: the looks of nodes by name, and the captions of edges by their two ports. Others are plain."""

    nodes: Mapping[str, NodeLook] = field(default_factory=dict)
    edges: Mapping[tuple[str, str], str] = field(default_factory=dict)


def draw_svg(shape: GraphShape, look: GraphLook | None = None) -> str:
    """Return a drawing as an SVG document. The same arguments always give the same document."""
    look = look or GraphLook()
    captions: dict[str | tuple[str, str], str] = {
        name: shortened(each.caption, MAX_CAPTION) for name, each in look.nodes.items()
    }
    captions |= {ports: shortened(caption, MAX_CAPTION) for ports, caption in look.edges.items()}
    sketch = DrawingSketch(shape, captions)
    placed = best_layout(sketch, WIDTH)
    size = f'width="{placed.width}" height="{placed.height}"'
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {placed.width} {placed.height}" role="img" '
        f'font-family="{escape(FONT)}" font-size="{NOTE_SIZE}" text-rendering="geometricPrecision" '
        'style="color-scheme:light dark">'
    )
    parts = [
        f"{head}<title>{_escape(describe(shape))}</title>",
        f'<rect {size} rx="6"{_paint(fill="paper")}/><g{_paint(fill="soft")}>',
        *(_draw_frame(frame, box) for frame, box in placed.boxes.items() if isinstance(frame, PartOutline)),
        f'<g{_paint(fill="wire", stroke="wire")} stroke-width="1.5">',
        *(_draw_wire(wire, placed) for wire in placed.ways),
        "</g>",
        *(_draw_card(card, placed, look.nodes.get(card.node.name, NodeLook()).tone) for card in sketch.cards),
        *_draw_labels(placed),
        "</g></svg>",
    ]
    return "\n".join(parts)


def draw_html_image(shape: GraphShape, look: GraphLook | None = None) -> str:
    """Return a drawing as an HTML image with a description, for pages that do not allow SVG itself."""
    return as_html_image(draw_svg(shape, look), shape)


def as_html_image(document: str, shape: GraphShape) -> str:
    """Return the SVG document of `shape` as an HTML image."""
    data = base64.b64encode(document.encode()).decode()
    text = _escape(describe(shape))
    return f'<img alt="{text}" style="max-width:100%;height:auto" src="data:image/svg+xml;base64,{data}">'


def _paint(**colours: str) -> str:
    """Return the attributes for a fill and a stroke. Programs that lack `light-dark()` use the light colours."""
    light = "".join(f' {what}="{COLOURS[name][0]}"' for what, name in colours.items())
    both = ";".join(f"{what}:light-dark({','.join(COLOURS[name])})" for what, name in colours.items())
    return f'{light} style="{both}"'


def _text(x: float, y: float, text: str, attributes: str = "") -> str:
    return f'<text x="{x:g}" y="{y:g}"{attributes}>{_escape(text)}</text>' if text else ""


def _fitted(text: str, room: int) -> str:
    """Return a text with as much of its two ends as fits; "" if that is too little to be read."""
    shorter = (shortened(text, length) for length in range(MAX_CAPTION, 10, -2))
    return next((each for each in shorter if text_width(each) <= room), "")


def _draw_frame(frame: PartOutline, box: Box) -> str:
    place = f'x="{box.x}" y="{box.y}" width="{box.width}" height="{box.height}"'
    title = _text(box.x + 10, box.y + 15, shortened(frame.name), _BOLD)
    return f'<rect {place} rx="8" stroke-opacity="0.6"{_paint(fill="frame", stroke="rim")}/>{title}'


def _title(wire: Wire) -> str:
    return f"<title>{_escape(f'{wire.source.node.name}.{wire.out} to {wire.target.node.name}.{wire.into}')}</title>"


def _draw_wire(wire: Wire, placed: Placed) -> str:
    line, arrow = curve_of(placed.ways[wire], placed.is_down)
    dashes = _DASHES.get(wire.out, "")
    return f'<g>{_title(wire)}<path d="{line}" fill="none"{dashes}/><path d="{arrow}" stroke="none"/></g>'


def _draw_labels(placed: Placed) -> Iterable[str]:
    """Draw the names of ports other than `in` and `out`. Wires that end at the same place have one label."""
    for (x, y), label in {
        way[-1]: placed.labels[wire] for wire, way in placed.ways.items() if placed.labels[wire]
    }.items():
        yield _text(x + 7, y - 3, label) if placed.is_down else _text(x - 6, y - 7, label, _FROM_RIGHT)


def _draw_card(card: Card, placed: Placed, tone: Tone | None) -> str:
    node, box = card.node, placed.boxes[card]
    paint = _paint(fill="step" if node.role == "step" else "end", stroke="rim")
    if any(wire.is_tag for wire in card.ins):
        paint += _DASHES["error"]
    if tone:
        paint = _paint(fill=tone, stroke=f"{tone} rim") + ' stroke-width="2"'
    parts = [
        f'<g transform="translate({box.x} {box.y})">',
        f"<title>{_escape(f'{node.name}, a {node.role} of kind {node.kind}')}</title>",
        f'<path d="{outline(node.role, box, placed.is_down)}"{paint}/>',
        *_draw_texts(card, placed, _paint(fill="ink" if tone else "figure")),
        *_draw_tags(card, box, placed.style.padding),
    ]
    return "".join(parts) + "</g>"


def _draw_texts(card: Card, placed: Placed, caption_paint: str) -> Iterable[str]:
    """Draw the name, the kind and the caption. In a low card the last two share a line, if both fit."""
    box, lines, left = placed.boxes[card], placed.names[card], placed.style.padding
    room = box.width - 2 * left
    notes = placed.style.notes if card.caption else 1
    y = (box.height - TAG_HEIGHT * len(card.tags) - LINE * (len(lines) + notes)) / 2 + 10.5
    for line in lines:
        yield _text(left, y, line, f' font-size="{placed.style.font}"{_BOLD}{_paint(fill="ink")}')
        y += LINE
    if card.caption and notes == 1:
        yield _text(left + room, y + 1, _fitted(card.node.kind, room - text_width(card.caption) - 6), _FROM_RIGHT)
    else:
        yield _text(left, y + 1, _fitted(card.node.kind, room))
    yield _text(left, y + 1 + LINE * (notes - 1), card.caption, caption_paint)


def _draw_tags(card: Card, box: Box, left: int) -> Iterable[str]:
    for i, tag in enumerate(card.tags):
        y = box.height - TAG_HEIGHT * (len(card.tags) - i)
        yield f'<g>{_title(tag)}<g fill="none"{_paint(stroke="wire")}>'
        yield f'<path d="M0 {y - 0.5}h{box.width}" opacity="0.55"{_DASHES[tag.out]}/>'
        yield f'<path d="M{left + 0.5} {y + 3}v5.5h7m-3 -3l3 3l-3 3"/></g>'
        yield _text(left + 11, y + 11.5, _fitted(tag.target.node.name, box.width - 2 * left - 11)) + "</g>"


_NOT_XML = re.compile("[^\\t\\n\\r\\x20-\\ud7ff\\ue000-\\ufffd\\U00010000-\\U0010ffff]")


def _escape(text: str) -> str:
    """Escape text for XML, and replace characters that XML does not allow."""
    return escape(_NOT_XML.sub("\ufffd", text))
