"""Code in pages and docstrings that names something in the reference becomes a link to it."""

from __future__ import annotations

import inspect
import re

from docutils import nodes
from public_names import PACKAGE, by_short_name, described, members, shared
from sphinx import addnodes
from sphinx.application import Sphinx

VARIABLES = {"run": "LocalRun", "graph": "Graph"}
"""The class of each variable that the manual uses, so `run.drain()` links to `LocalRun.drain`."""


def add_links(app: Sphinx, page: nodes.document) -> None:
    """Link types and code to what they name."""
    for link in page.findall(addnodes.pending_xref):
        if link.get("refdomain") != "py":
            continue
        if link.attributes.pop("refspecific", False) or link["reftarget"] in by_short_name():
            link["reftarget"] = by_short_name().get(link["reftarget"].rpartition(".")[2], link["reftarget"])
    for code in [*page.findall(nodes.literal)]:
        path = path_of(code.astext(), code.get("class"))
        if path and may_be_linked(code):
            link = addnodes.pending_xref("", refdomain="py", reftype="obj", reftarget=path, refdoc=app.env.docname)
            code.replace_self(link)
            link += code


def may_be_linked(node: nodes.Node) -> bool:
    """Return whether a piece of text is neither in a link nor in a heading."""
    if isinstance(node, nodes.reference | addnodes.pending_xref | nodes.title):
        return False
    return node.parent is None or may_be_linked(node.parent)


def path_of(code: str, inside: str | None) -> str | None:
    """Return the path of what a piece of code in a text names: `sw.count()`, `Pane(key, items)`, `run.drain()`.

    `inside` is the class in whose docstring it stands, and whose methods it may name without more. Other lower-case
    names are ordinary words too, such as `count`, and need their `sw.`.
    """
    match = re.match(r"(?:await )?(sw\.|)([A-Za-z_][\w.]*)(\(.*\))?$", code, re.DOTALL)
    if not match:
        return None
    owner, _, name = match[2].rpartition(".")
    kind = described().get(by_short_name().get(VARIABLES.get(owner, owner) or inside or "", ""))
    if isinstance(kind, type) and (owner or inspect.isroutine(getattr(kind, name, None))):
        if name in shared(kind):
            return f"{PACKAGE}.{shared(kind)[name]}"
        for base in kind.__mro__:
            if base.__name__ in by_short_name() and name in members(base):
                return f"{by_short_name()[base.__name__]}.{name}"
    return by_short_name().get(match[2]) if match[1] or name[:1].isupper() else None


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.connect("doctree-read", add_links)
    return {"parallel_read_safe": True}
