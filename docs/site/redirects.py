"""Addresses that lead to another page: `index.html`, and those of pages that have moved.

A page that has moved leaves a signpost, which is a file that begins with `Moved to [name](new/place.md)`.
On the site, a signpost becomes a redirect that keeps the anchor.
"""

import re
from collections.abc import Iterator
from pathlib import Path

from sphinx.application import Sphinx
from sphinx.config import Config


def signposts(root: Path) -> dict[str, str]:
    """Return where each signpost leads, such as `{"docs/time": "explore/time"}`."""
    return {
        file.relative_to(root).with_suffix("").as_posix(): moved[1]
        for file in sorted(root.glob("docs/**/*.md"))
        if (moved := re.match(r"Moved to \[.*?\]\((.*?)\.md\)", file.read_text(encoding="utf-8")))
    }


def exclude_signposts(app: Sphinx, config: Config) -> None:
    """Keep the signposts out of the sidebar and the search."""
    config.exclude_patterns += [f"{page}.md" for page in signposts(app.srcdir)]


def redirects(app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    """Yield the name, the values and the template of each redirect."""
    for page, target in {"index": app.config.root_doc, **signposts(app.srcdir)}.items():
        yield page, {"target": f"{target}.html"}, "redirect.html"


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.connect("config-inited", exclude_signposts)
    app.connect("html-collect-pages", redirects)
    return {"parallel_read_safe": True}
