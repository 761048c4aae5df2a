"""Show a graph or a part in a notebook's cell."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.graph.drawing import svg
from streamweave_lab.graph.drawing.shape import shape_of
from streamweave_lab.helpers.platforms.hosts import for_host

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.parts.part import Part


def mimebundle_of(drawn: Graph | Part) -> dict[str, str]:
    """Return what Jupyter shows. The HTML has an image, because untrusted notebooks lose their inline SVG."""
    document = drawn.svg()
    bundle = {
        "text/plain": str(drawn),
        "text/html": svg.as_html_image(document, shape_of(drawn)),
        "image/svg+xml": document,
        "text/vnd.mermaid": drawn.mermaid(),
    }
    return for_host(bundle)
