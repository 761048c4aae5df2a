"""What a notebook's cell shows for a graph or a part."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.graph.drawing import svg
from streamweave_lab.graph.drawing.shape import shape_of

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.parts.part import Part


def mimebundle_of(drawn: Graph | Part, within: tuple[str, ...] = ()) -> dict[str, str]:
    """Return what Jupyter shows. The HTML has an image, because untrusted notebooks lose their inline SVG."""
    return {
        "text/plain": str(drawn),
        "text/html": svg.draw_html_image(shape_of(drawn, within)),
        "image/svg+xml": drawn.svg(),
        "text/vnd.mermaid": drawn.mermaid(),
    }
