"""Draw a graph as SVG, without ids, styles or scripts.

`draw_svg` measures the nodes and labels, lets `layout` place them, and writes the elements. A `GraphLook` adds the
state of a run: colours and captions. All bare numbers are pixels, chosen by eye.

The drawing has no background, so that it is readable on light and dark pages: every text lies on a shape with its own
colour, and lines have a middle brightness. Shapes repeat what colours say: sources are round on the left, sinks on the
right, edges of errors are dashed, and those of late items dotted.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from html import escape
from typing import Literal

from streamweave_lab.graph.drawing.layout import Box, Layout, Link, Point, layout
from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape, describe, split_port

Tone = Literal["neutral", "ok", "ended", "failed", "marked"]
"""The state of a node in a run, as its colour shows it. A node is marked if it holds the run up."""

MARGIN = 10.0
NAME_SIZE = 13.0
"""The font size of the name of a node."""
SMALL_SIZE = 11.0
"""The font size of kinds and captions. Labels on edges are a little smaller."""
MAX_CAPTION = 36
"""The caption of a node is shortened to so many characters."""
FONT = "system-ui, -apple-system, 'Segoe UI', Roboto, 'Helvetica Neue', Arial, sans-serif"

# Fill and outline. White text has a contrast of at least 4.5 on every fill; outlines have at least 3 on #fff and #111.
_ROLE_COLOURS = {"source": ("#0f766e", "#17a398"), "step": ("#41506b", "#7f90ad"), "sink": ("#6d3fb0", "#9b77d6")}
_TONE_COLOURS: Mapping[str, tuple[str, str]] = {
    "neutral": ("#5b6675", "#8793a3"),
    "ok": ("#23744c", "#3fa373"),
    "ended": ("#5b6675", "#8793a3"),
    "failed": ("#b3261e", "#e5635b"),
    "marked": ("#a84a00", "#e06f00"),
}
_SIGNS = {
    "ended": "m-3 -3h6v6h-6z",
    "marked": "m0 -5v6m0 2v2",
    "failed": "m-3 -3l6 6m0 -6l-6 6",
}
"""The SVG path of the small sign before a caption: a square, an exclamation mark, a cross."""
_DOTTED = "0.1 5"
_SPECIAL_LINES = {"error": ("#e0474c", "6 4"), "late": ("#c07a0c", _DOTTED)}
"""The colour and dash pattern of the edges from these output ports."""
_LINE_COLOUR = "#8794a8"
_SPECIAL_LABELS = {"error": "#b3261e", "late": "#8a5200"}
_LABEL_COLOUR = "#5b6675"


@dataclass(frozen=True)
class NodeLook:
    """How to draw a node of a run: a colour for its state, and a line of text."""

    tone: Tone | None = None
    caption: str = ""


@dataclass(frozen=True)
class GraphLook:
    """How to draw a run: the looks of nodes by name, and the captions of edges by their two ports. Others are plain."""

    nodes: Mapping[str, NodeLook] = field(default_factory=dict)
    edges: Mapping[tuple[str, str], str] = field(default_factory=dict)
    calm: bool = False
    """Whether the edges of errors and late items have the colour of all others."""

    def node(self, node: NodeShape) -> NodeLook:
        """Return the look of a node."""
        return self.nodes.get(node.name, NodeLook())

    def caption(self, edge: EdgeShape) -> str:
        """Return the text on an edge, or ""."""
        return self.edges.get((edge.source, edge.target), "")


def draw_svg(shape: GraphShape, look: GraphLook | None = None) -> str:
    """Return a drawing as an SVG document. The same arguments always give the same document."""
    look = look or GraphLook()
    links = [_layout_link(edge, look.caption(edge)) for edge in shape.edges]
    placed = layout([_layout_box(node, look.node(node)) for node in shape.nodes], links)
    width, height = (_px(side + 2 * MARGIN) for side in (placed.width, placed.height))
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
        f'viewBox="{_px(-MARGIN)} {_px(-MARGIN)} {width} {height}" role="img" font-family="{escape(FONT)}">'
    )
    parts = [
        head,
        f"<title>{_escape(describe(shape))}</title>",
        *_draw_edges(shape.edges, links, placed, look),
        *(_draw_node(node, placed.boxes[node.name], look.node(node)) for node in shape.nodes),
        *_draw_port_labels(shape.edges, links, placed, look),
        "</svg>",
    ]
    return "\n".join(parts)


def draw_html_image(shape: GraphShape, look: GraphLook | None = None) -> str:
    """Return a drawing as an HTML image with a description, for pages that do not allow SVG itself."""
    data = base64.b64encode(draw_svg(shape, look).encode()).decode()
    text = _escape(describe(shape))
    return f'<img alt="{text}" style="max-width:100%;height:auto" src="data:image/svg+xml;base64,{data}">'


def text_width(text: str, size: float, bold: bool = False) -> float:
    """Return roughly how many pixels `text` needs in the widest of the usual fonts."""
    return sum(map(_character_width, text)) * size * (1.06 if bold else 1.0)


def _character_width(c: str) -> float:
    """Return the width of a character as a share of the font size."""
    if c in "fijlrt.,:;|!'()[] -":
        return 0.38
    if c in "mwMW@%—…" or ord(c) > 0x2E7F:  # wide letters, and East Asian ones
        return 0.95
    return 0.72 if c.isupper() else 0.62


def _layout_link(edge: EdgeShape, caption: str) -> Link:
    """Return an edge for the layout, with room for the labels of its ports and for its caption."""
    (source, out), (target, into) = split_port(edge.source), split_port(edge.target)
    weight = 0.001 if out in _SPECIAL_LINES else 1.0  # the layout keeps the main edges straight
    # The room for labels at the source, in the last bend, and at the target. The usual ports have no labels.
    before = 0.0 if out == "out" else _label_width(out) + 10
    within = _label_width(caption) + 36 if caption else 0.0
    after = 0.0 if into == "in" else _label_width(into) + 16
    return Link(source, out, target, into, weight, before=before, within=within, after=after)


def _layout_box(node: NodeShape, look: NodeLook) -> Box:
    """Return a node for the layout, large enough for its texts."""
    caption = text_width(_shorten(look.caption, MAX_CAPTION), SMALL_SIZE) + (26 if look.tone in _SIGNS else 0)
    name = text_width(_shorten(node.name), NAME_SIZE, bold=True)
    kind = text_width(_shorten(node.kind), SMALL_SIZE)
    width = max(name, kind, caption) + 32
    return Box(node.name, max(width, 84.0), 62.0 if look.caption else 46.0)


def _draw_edges(edges: Iterable[EdgeShape], links: list[Link], placed: Layout, look: GraphLook) -> Iterable[str]:
    # Errors and late items are drawn first, so that the main edges lie above them.
    ranked = sorted(
        zip(edges, links, placed.routes, strict=True), key=lambda edge_link_route: edge_link_route[1].weight
    )
    for edge, link, route in ranked:
        colour, dashes = _SPECIAL_LINES.get(link.out, (_LINE_COLOUR, ""))
        yield _draw_edge(edge, route, _LINE_COLOUR if look.calm else colour, dashes, look.caption(edge))


def _draw_edge(edge: EdgeShape, route: tuple[Point, ...], colour: str, dashes: str, caption: str) -> str:
    x, y = route[-1]
    path = _curve((*route[:-1], (x - 6, y)))  # the line ends inside the arrowhead
    dash = f' stroke-dasharray="{dashes}" stroke-linecap="round"' if dashes else ""
    line_width = 2.6 if dashes == _DOTTED else 1.75
    parts = [
        f"<g><title>{_escape(f'{edge.source} to {edge.target}')}</title>",
        f'<path d="{path}" fill="none" stroke="{colour}" stroke-width="{line_width}"{dash}/>',
        f'<path d="M{_px(x)} {_px(y)}l-9 -4.5v9z" fill="{colour}"/>',
    ]
    if caption:
        (left, above), (right, below) = route[-3:-1]  # the two ends of the last bend
        parts.append(_draw_label((left + right) / 2, (above + below) / 2, caption, _LABEL_COLOUR))
    return "".join(parts) + "</g>"


def _curve(route: tuple[Point, ...]) -> str:
    """Return the SVG path through these points: straight lines where they are level, and S-curves elsewhere."""
    (x, y), *rest = route
    commands = [f"M{_px(x)} {_px(y)}"]
    for to_x, to_y in rest:
        middle = _px((x + to_x) / 2)
        is_level = abs(y - to_y) < 0.05
        commands.append(
            f"H{_px(to_x)}" if is_level else f"C{middle} {_px(y)} {middle} {_px(to_y)} {_px(to_x)} {_px(to_y)}"
        )
        x, y = to_x, to_y
    return "".join(commands)


def _draw_node(node: NodeShape, box: Box, look: NodeLook) -> str:
    fill, outline = _TONE_COLOURS[look.tone] if look.tone else _ROLE_COLOURS[node.role]
    outline_width = 4 if look.tone == "marked" else 1.5
    middle = _px(box.x + box.width / 2)
    y = box.y + box.height / 2 - (11 if look.caption else 3)  # the baseline of the first line of text
    name, kind = _escape(_shorten(node.name)), _escape(_shorten(node.kind))
    parts = [
        f"<g><title>{_escape(f'{node.name}, a {node.role} of kind {node.kind}')}</title>",
        f'<path d="{_outline(box, node.role)}" fill="{fill}" stroke="{outline}" stroke-width="{outline_width}"/>',
        _tone_sign(box, look),
        f'<g fill="#fff" text-anchor="middle" font-size="{SMALL_SIZE:g}">',
        f'<text x="{middle}" y="{_px(y)}" font-size="{NAME_SIZE:g}" font-weight="600">{name}</text>',
        f'<text x="{middle}" y="{_px(y + 15)}" fill-opacity="0.85">{kind}</text>',
    ]
    if look.caption:
        parts.append(f'<text x="{middle}" y="{_px(y + 31)}">{_escape(_shorten(look.caption, MAX_CAPTION))}</text>')
    return "".join(parts) + "</g></g>"


def _outline(box: Box, role: str) -> str:
    """Return the SVG path of a rounded rectangle, clockwise. `left` and `right` are the radii of its corners."""
    round_end = min(box.height / 2, 23.0)
    left = round_end if role == "source" else 8.0
    right = round_end if role == "sink" else 8.0
    w = box.width - left - right  # the straight part of the top and of the bottom
    h = box.height
    return (
        f"M{_px(box.x + left)} {_px(box.y)}h{_px(w)}a{_px(right)} {_px(right)} 0 0 1 {_px(right)} {_px(right)}"
        f"v{_px(h - 2 * right)}a{_px(right)} {_px(right)} 0 0 1 {_px(-right)} {_px(right)}h{_px(-w)}"
        f"a{_px(left)} {_px(left)} 0 0 1 {_px(-left)} {_px(-left)}v{_px(2 * left - h)}"
        f"a{_px(left)} {_px(left)} 0 0 1 {_px(left)} {_px(-left)}z"
    )


def _tone_sign(box: Box, look: NodeLook) -> str:
    """Draw the tone as a shape too: a sign before the caption."""
    if look.tone not in _SIGNS:
        return ""
    width = text_width(_shorten(look.caption, MAX_CAPTION), SMALL_SIZE)
    x, y = box.x + (box.width - width) / 2 - 9, box.y + box.height / 2 + 16.5
    return f'<path d="M{_px(x)} {_px(y)}{_SIGNS[look.tone]}" fill="none" stroke="#fff" stroke-width="1.75"/>'


def _draw_port_labels(edges: Iterable[EdgeShape], links: list[Link], placed: Layout, look: GraphLook) -> Iterable[str]:
    """Draw the name of each port other than `in` and `out`, once, on its edge."""
    labelled_ports = set()
    for edge, link, route in zip(edges, links, placed.routes, strict=True):
        (start_x, start_y), (end_x, end_y) = route[0], route[-1]
        if link.out != "out" and edge.source not in labelled_ports:
            labelled_ports.add(edge.source)
            colour = _LABEL_COLOUR if look.calm else _SPECIAL_LABELS.get(link.out, _LABEL_COLOUR)
            yield _draw_label(start_x + 7 + _label_width(link.out) / 2, start_y, link.out, colour)
        if link.into != "in" and edge.target not in labelled_ports:
            labelled_ports.add(edge.target)
            yield _draw_label(end_x - 13 - _label_width(link.into) / 2, end_y, link.into, _LABEL_COLOUR)


def _draw_label(x: float, y: float, text: str, fill: str) -> str:
    """Draw a text on a pill whose centre is at `x`, `y`."""
    width = _label_width(text)
    return (
        f'<g><rect x="{_px(x - width / 2)}" y="{_px(y - 8)}" width="{_px(width)}" height="16" rx="8" fill="{fill}"/>'
        f'<text x="{_px(x)}" y="{_px(y + 3.6)}" fill="#fff" text-anchor="middle" font-size="{SMALL_SIZE - 0.5:g}">'
        f"{_escape(_shorten(text))}</text></g>"
    )


def _label_width(text: str) -> float:
    return text_width(_shorten(text), SMALL_SIZE - 0.5) + 12


def _shorten(text: str, max_length: int = 26) -> str:
    """Shorten a long text in its middle, because names differ most at their ends."""
    if len(text) <= max_length:
        return text
    head = max_length // 2
    tail = max_length - head - 1
    return f"{text[:head]}…{text[-tail:]}"


def _px(number: float) -> str:
    """Write a coordinate."""
    text = f"{number:.1f}".removesuffix(".0")
    return "0" if text == "-0" else text


_NOT_XML = re.compile("[^\\t\\n\\r\\x20-\\ud7ff\\ue000-\\ufffd\\U00010000-\\U0010ffff]")


def _escape(text: str) -> str:
    """Escape text for XML, and replace characters that XML does not allow."""
    return escape(_NOT_XML.sub("\ufffd", text))
