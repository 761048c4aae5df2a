"""Docstrings, which are Markdown."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from docutils import nodes
from public_names import bases, shared
from sphinx.application import Sphinx
from sphinx.pycode import ModuleAnalyzer
from sphinx.util.docutils import SphinxDirective

CODE = re.compile(r"(```[\s\S]*?```|`[^`]*`|^    .*)", re.MULTILINE)


class Docstring(SphinxDirective):
    """Show a docstring, which is Markdown, inside of what autodoc writes, which is not."""

    has_content = True

    def run(self) -> list[nodes.Node]:
        """Parse it as a part of the page, and keep the class it belongs to for links to its members."""
        text = nodes.Element()
        self.env.temp_data["page"].nested_parse(self.content, 0, text)
        for code in text.findall(nodes.literal):
            code["class"] = self.env.ref_context.get("py:class")
        for block in text.findall(nodes.literal_block):
            if block.get("language", "none") == "none":
                block["language"] = "default"  # Python, if it can be read as that
        return text.children


def prepare_docstring(_: Sphinx, what: str, path: str, value: Any, __: Any, lines: list[str]) -> None:
    """Put a docstring into a directive of its own, with links to bases and to the exceptions that it names."""
    if what == "data" and not any(lines):  # its docstring stands where it is defined, not where it is imported
        comments = ModuleAnalyzer.for_module(type(value).__module__).find_attr_docs()
        lines += comments.get(("", path.rpartition(".")[2]), [])
    if lines and lines[0].startswith("Alias for field number"):  # says a named tuple of a field without a docstring
        lines.clear()
    if what in ("class", "exception"):
        lines += further_members(value)
    text = re.sub(r"^(Raises|Returns|Yields): ", r"\n**\1:** ", "\n".join(lines), flags=re.MULTILINE)
    parts = re.split(CODE, text)
    parts[::2] = [re.sub(r"(?<![\w.])(\w+Error)\b", r"`\1`", part) for part in parts[::2]]
    lines[:] = ["", ".. docstring::", "", *(f"   {line}" for line in "".join(parts).split("\n")), ""] if text else []


def further_members(kind: type) -> Iterator[str]:
    """Yield the lines that lead to the members which other classes show."""
    for label, names in {
        "Subclass of": [base.__name__ for base in bases(kind)],
        "Also has": shared(kind).values(),
    }.items():
        if names:
            yield from ("", f"**{label}:** " + ", ".join(f"`{name}`" for name in names))


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.add_directive("docstring", Docstring)
    app.connect("autodoc-process-docstring", prepare_docstring)
    return {"parallel_read_safe": True}
