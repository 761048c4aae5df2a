"""The sidebar, made from the lists of links that readers also see on GitHub.

Each bullet `- **Group:** [Label](page.md), …` in `docs/contents.md` is one group.
"""

import posixpath
import re
from functools import cache
from typing import Any

from docutils import nodes
from sphinx import addnodes
from sphinx.application import Sphinx
from sphinx.environment import BuildEnvironment

CHILDREN = {
    "docs/extend/architecture": r"\]\(([\w/.]+/README)\.md\)",
    "docs/reference/index": r"\]\(([\w-]+)\.md[#)]",
    "docs/learn/course": r"\]\(([\w/.]+/teach/\w+)\.ipynb\)",
    "docs/reference/runbooks": r"\]\(([\w/.]+/runbooks/\w+)\.ipynb\)",
}
"""The pages that have others below them, each with the pattern of its links to those."""


def groups(contents: str) -> dict[str, list[str]]:
    """Return the entries of each group, as `Label <page>`."""
    found = {}
    for caption, bullet in re.findall(r"^- \*\*(.+?):\*\*(.*(?:\n(?!- ).+)*)", contents, re.MULTILINE):
        links = re.findall(r"\[([^]]+)\]\(([\w/.-]+)\.md\)", " ".join(bullet.replace("`", "").split()))
        found[caption] = [f"{label} <{posixpath.normpath(f'docs/{page}')}>" for label, page in links]
    return found | {"Reference": ["docs/reference/index"]}


def toctree(*lines: str) -> str:
    """Return a table of contents that only the sidebar shows."""
    return "\n".join(["\n```{toctree}", ":hidden:", *dict.fromkeys(lines), "```\n"])


def add_contents(app: Sphinx, page: str, source: list[str]) -> None:
    """Append to a page the list of the pages below it."""
    if page == app.config.root_doc:
        listed = groups((app.srcdir / "docs/contents.md").read_text(encoding="utf-8"))
        listed["Start"].insert(0, "docs/contents")
        source[0] += "".join(toctree(f":caption: {name}", *entries) for name, entries in listed.items())
    elif page == "CONTRIBUTING":
        source[0] += toctree(*sorted(name for name in app.env.found_docs if name.startswith("tests/")))
    elif page in CHILDREN:
        source[0] += toctree(*re.findall(CHILDREN[page], source[0]))


@cache
def without_headings(env: BuildEnvironment) -> dict[str, nodes.bullet_list]:
    """Return the contents of each page as the sidebar shows them: its title, and the pages below it."""
    contents = {page: whole.deepcopy() for page, whole in env.tocs.items()}
    for titles in contents.values():
        for title in titles:
            if len(title) > 1:
                title[1][:] = [*title.findall(addnodes.toctree)]
    return contents


def leave_headings_out(app: Sphinx, _: str, __: str, context: dict[str, Any], ___: nodes.document | None) -> None:
    """Give the sidebar only titles. For each page, Sphinx would copy all headings of the site, and then drop them."""
    make_sidebar = context["toctree"]

    def from_titles(**options: Any) -> str:
        whole, app.env.tocs = app.env.tocs, without_headings(app.env)
        try:
            return make_sidebar(**options)
        finally:
            app.env.tocs = whole

    context["toctree"] = from_titles


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.connect("source-read", add_contents)
    app.connect("html-page-context", leave_headings_out, priority=400)  # before the theme makes its sidebar
    return {"parallel_read_safe": True}
