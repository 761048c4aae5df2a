"""Links that work on GitHub or in Jupyter, but that would be broken on the site."""

import re
from typing import Any

from docutils import nodes
from sphinx.application import Sphinx
from sphinx.transforms import SphinxTransform


class Anchors(SphinxTransform):
    """Register each `<a id="…">` as a link target."""

    default_priority = 800  # before MyST resolves the links within a page

    def apply(self, **_: Any) -> None:
        """Add the anchors to the page's headings."""
        headings = self.env.metadata[self.env.docname].get("myst_slugs", {})
        for html in self.document.findall(nodes.raw):
            for anchor in re.findall(r'<a id="([^"]+)"', html.astext()):
                headings.setdefault(anchor, (html.line, anchor, anchor))


def link_outputs_to_pages(_: Sphinx, __: str, ___: str, context: dict[str, Any], page: nodes.document | None) -> None:
    """Change links in saved cell outputs from `.ipynb` to `.html`."""
    if page is not None:
        context["body"] = re.sub(r'href="(\w+)\.ipynb"', r'href="\1.html"', context["body"])


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.add_transform(Anchors)
    app.connect("html-page-context", link_outputs_to_pages)
    return {"parallel_read_safe": True}
