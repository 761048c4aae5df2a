"""The directive `{names}`: signatures and docstrings, read from the package itself.

```{names}
Window Tumbling      these names of `streamweave_lab`
connectors           all names of this module
returned             the classes that have no public name, but whose objects users get
*                    all names of `streamweave_lab` that no page lists
```
"""

from __future__ import annotations

import inspect
import re
from functools import cache
from pathlib import Path

from docutils import nodes
from public_names import PACKAGE, described, exported, members, returned
from sphinx.application import Sphinx
from sphinx.util.docutils import SphinxDirective


class Names(SphinxDirective):
    """Describe the names that are listed."""

    has_content = True

    def run(self) -> list[nodes.Node]:
        """Run autodoc on each listed name."""
        paths = [path for word in " ".join(self.content).split() for path in meant_by(word)]
        lines = [line for path in paths for line in directive_for(path)]
        self.env.temp_data["page"] = self.state
        return self.parse_text_to_nodes("\n".join(["```{eval-rst}", *lines, "```"])) if lines else []


def meant_by(word: str) -> list[str]:
    """Return the paths that a word in the directive stands for."""
    if word == "returned":
        return sorted(returned(), key=lambda path: path.rpartition(".")[2])
    if word == "*":
        listed = {path for other in words_on_pages() - {"*"} for path in meant_by(other)}
        return [path for path in exported() if path not in listed]
    path = f"{PACKAGE}.{word}"
    return [path] if path in exported() else [name for name in exported() if name.startswith(f"{path}.")]


@cache
def words_on_pages() -> set[str]:
    """Return everything that the pages of the reference list."""
    pages = "".join(page.read_text(encoding="utf-8") for page in Path(__file__).parents[1].glob("reference/*.md"))
    return set(" ".join(re.findall(r"```\{names\}\n(.*?)```", pages, re.DOTALL)).split())


def directive_for(path: str) -> list[str]:
    """Return the lines that let autodoc describe one object."""
    value = described()[path]
    if not isinstance(value, type):
        return [f".. {'autofunction' if inspect.isroutine(value) else 'autodata'}:: {path}", ""]
    kind = "autoexception" if issubclass(value, BaseException) else "autoclass"
    # The port `Enrich.table` has the name of an inherited method, which autodoc would describe instead.
    ports = {
        name: declared
        for name, declared in inspect.get_annotations(value).items()
        if name in members(value) and inspect.isfunction(getattr(value, name, None)) and name not in vars(value)
    }
    others = ", ".join(name for name in members(value) if name not in ports)
    lines = [f".. {kind}:: {path}", *([f"   :members: {others}", "   :undoc-members:"] if others else []), ""]
    for name, declared in ports.items():
        lines += [f"   .. py:attribute:: {name}", f"      :type: {declared}", ""]
    return lines


def look_first(_: Sphinx) -> None:
    """Read the members of every class before autodoc adds inherited annotations to it."""
    for value in described().values():
        if isinstance(value, type):
            members(value)


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.add_directive("names", Names)
    app.connect("builder-inited", look_first)
    return {"parallel_read_safe": True}
