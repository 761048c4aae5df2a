"""The directive `{names}`: signatures and docstrings, read from the package itself.

```{names}
Window Tumbling      these names of `streamweave_lab`
connectors           all names of this module
returned             the classes that have no public name, but whose objects users get
*                    all names of `streamweave_lab` that no page lists
```

Docstrings are Markdown. Code in them and in the pages that names something in the reference becomes a link to it.
"""

from __future__ import annotations

import inspect
import re
from functools import cache
from pathlib import Path
from typing import Any

from docutils import nodes
from public_names import PACKAGE, exported, is_ours, members, returned
from sphinx import addnodes
from sphinx.application import Sphinx
from sphinx.pycode import ModuleAnalyzer
from sphinx.util.docutils import SphinxDirective
from sphinx.util.inspect import signature, stringify_signature

NOT_MADE_BY_USERS = ("Expression", "LocalRun", "RemoteRun", "Run", "Status", "Store", "Trace")
VARIABLES = {"run": "LocalRun", "graph": "Graph"}
"""What texts mean by `run.drain()`."""


class Names(SphinxDirective):
    """Describe the names that are listed."""

    has_content = True

    def run(self) -> list[nodes.Node]:
        """Let autodoc describe each of them."""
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
    """Return everything that the pages in this folder list."""
    pages = "".join(page.read_text(encoding="utf-8") for page in Path(__file__).parent.glob("*.md"))
    return set(" ".join(re.findall(r"```\{names\}\n(.*?)```", pages, re.DOTALL)).split())


def directive_for(path: str) -> list[str]:
    """Return the lines that let autodoc describe one object."""
    value = described()[path]
    if not isinstance(value, type):
        return [f".. {'autofunction' if inspect.isroutine(value) else 'autodata'}:: {path}", ""]
    kind = "autoexception" if issubclass(value, BaseException) else "autoclass"
    options = [f"   :members: {', '.join(members(value))}", "   :undoc-members:"] if members(value) else []
    return [f".. {kind}:: {path}", *options, ""]


@cache
def described() -> dict[str, Any]:
    """Return everything in the reference by its path."""
    return exported() | returned()


@cache
def by_short_name() -> dict[str, str]:
    """Return the paths of everything in the reference by `Window`, `CSV` and `connectors.CSV`."""
    short = {path.rpartition(".")[2]: path for path in reversed(described())}
    return short | {path.removeprefix(f"{PACKAGE}."): path for path in described()}


class Docstring(SphinxDirective):
    """Show a docstring, which is Markdown, inside of what autodoc writes, which is not."""

    has_content = True

    def run(self) -> list[nodes.Node]:
        """Parse it as a part of the page, and keep the class it belongs to for links to its members."""
        text = nodes.Element()
        self.env.temp_data["page"].nested_parse(self.content, 0, text)
        for code in text.findall(nodes.literal):
            code["class"] = self.env.ref_context.get("py:class")
        return text.children


def prepare_docstring(_: Sphinx, what: str, path: str, value: Any, __: Any, lines: list[str]) -> None:
    """Put a docstring into a directive of its own, and write the exceptions it names as code."""
    if what == "data" and not any(lines):  # its docstring stands where it is defined, not where it is imported
        comments = ModuleAnalyzer.for_module(type(value).__module__).find_attr_docs()
        lines += comments.get(("", path.rpartition(".")[2]), [])
    if lines and lines[0].startswith("Alias for field number"):  # says a named tuple of a field without a docstring
        lines.clear()
    text = re.sub(r"^(Raises|Returns|Yields): ", r"**\1:** ", "\n".join(lines), flags=re.MULTILINE)
    parts = re.split(r"(`[^`]*`)", text)
    parts[::2] = [re.sub(r"(?<![\w.])(\w+Error)\b", r"`\1`", part) for part in parts[::2]]
    lines[:] = ["", ".. docstring::", "", *(f"   {line}" for line in "".join(parts).split("\n")), ""] if text else []


def prepare_signature(_: Sphinx, what: str, path: str, value: Any, *__: Any) -> tuple[str, None] | None:
    """Show what `__init__` takes if `__new__` takes anything, and nothing for objects that users do not make."""
    if what != "class":
        return None
    if path in returned() or path.rpartition(".")[2] in NOT_MADE_BY_USERS:
        return "", None
    maker = next(base for base in value.__mro__ if "__new__" in vars(base))
    takes_anything = is_ours(maker) or maker.__module__.startswith("traitlets")
    if hasattr(value, "_fields") or not takes_anything:
        return None
    taken = signature(value.__init__, bound_method=True)
    return stringify_signature(taken, show_return_annotation=False, unqualified_typehints=True), None


def finish_page(app: Sphinx, page: nodes.document) -> None:
    """Write names as users type them, `sw.Window`, and link types and code to what they name."""
    for prefix in page.findall(addnodes.desc_addname):
        path = prefix.parent.get("fullname", "")
        typed = prefix.astext()
        if f"{typed}{path}" in returned():
            prefix.children = []
        elif typed.startswith(PACKAGE) and "examples" not in typed:
            prefix.children = [nodes.Text(typed.replace(PACKAGE, "sw", 1))]
    for link in page.findall(addnodes.pending_xref):
        if link.get("refdomain") == "py" and link.attributes.pop("refspecific", False):
            link["reftarget"] = by_short_name().get(link["reftarget"].rpartition(".")[2], link["reftarget"])
    for code in [*page.findall(nodes.literal)]:
        path = path_of(code.astext(), code.get("class"))
        if path and not isinstance(code.parent, nodes.reference | addnodes.pending_xref):
            link = addnodes.pending_xref("", refdomain="py", reftype="obj", reftarget=path, refdoc=app.env.docname)
            code.replace_self(link)
            link += code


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
        for base in kind.__mro__:
            if base.__name__ in by_short_name() and name in members(base):
                return f"{by_short_name()[base.__name__]}.{name}"
    return by_short_name().get(match[2]) if match[1] or name[:1].isupper() else None


def look_first(_: Sphinx) -> None:
    """Read the members of every class before autodoc adds inherited annotations to it."""
    for value in described().values():
        if isinstance(value, type):
            members(value)


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.add_directive("names", Names)
    app.add_directive("docstring", Docstring)
    app.connect("builder-inited", look_first)
    app.connect("autodoc-process-docstring", prepare_docstring)
    app.connect("autodoc-process-signature", prepare_signature)
    app.connect("doctree-read", finish_page)
    return {"parallel_read_safe": True}
