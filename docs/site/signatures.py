"""Signatures as users would write them."""

from __future__ import annotations

import re
from typing import Any

from docutils import nodes
from public_names import PACKAGE, is_ours, returned
from sphinx import addnodes
from sphinx.application import Sphinx
from sphinx.util.inspect import signature, stringify_signature

NOT_MADE_BY_USERS = ("Expression", "LocalRun", "RemoteRun", "Run", "Status", "Store", "Trace")

PLAINER = {
    r"<class '(?:[\w.]+\.)?(\w+)'>": r"\1",
    r"<(?:[^<>]|<\w+>)+>": "...",
    r"= _[A-Z_]+\b": "= ...",
    r"mappingproxy\(\{\}\)": "{}",
    r"Callable\[\[\.\.\.\],": "Callable[...,",
    r"~typing\.Annotated\[([^,]+), [^]]+\]": r"\1",
}
"""Patterns and their replacements. Sphinx cannot format a signature with a default such as `<factory>` at all."""


def prepare_signature(
    _: Sphinx, what: str, path: str, value: Any, __: Any, parameters: str | None, result: str
) -> tuple[str, str] | None:
    """Return the parameters and the result to show."""
    if parameters is None:
        return None
    if what == "class":
        parameters = parameters_of_class(path, value, parameters)
    for pattern, replacement in PLAINER.items():
        parameters = re.sub(pattern, replacement, parameters)
    for name in re.findall(r"= ([A-Z_]+)\b", parameters):  # a constant that readers cannot look up
        if isinstance(number := getattr(value, "__globals__", {}).get(name), int | float):
            parameters = re.sub(rf"= {name}\b", f"= {number}", parameters)
    return parameters, result


def parameters_of_class(path: str, kind: Any, found: str) -> str:
    """Return what `__init__` takes if `__new__` takes anything, and nothing for objects that users do not make."""
    if path in returned() or kind.__name__ in NOT_MADE_BY_USERS or getattr(kind, "_is_protocol", False):
        return ""
    maker = next(base for base in kind.__mro__ if "__new__" in vars(base))
    takes_anything = is_ours(maker) or maker.__module__.startswith("traitlets")
    if kind.__init__ is object.__init__ or not takes_anything:
        return found
    taken = signature(kind.__init__, bound_method=True)
    return stringify_signature(taken, show_return_annotation=False, unqualified_typehints=True, short_literals=True)


def shorten_names(_: Sphinx, page: nodes.document) -> None:
    """Write names as users type them, `sw.Window`, and type variables without their variance."""
    for prefix in page.findall(addnodes.desc_addname):
        path = prefix.parent.get("fullname", "")
        typed = prefix.astext()
        if f"{typed}{path}" in returned():
            prefix.children = []
        elif typed.startswith(PACKAGE) and "examples" not in typed:
            prefix.children = [nodes.Text(typed.replace(PACKAGE, "sw", 1))]
    for line in page.findall(addnodes.desc_signature):
        for text in [*line.findall(nodes.Text)]:
            if variable := re.fullmatch(r"([A-Z])_(co|contra)", text):
                text.parent.replace(text, nodes.Text(variable[1]))
            elif text == "_End":
                text.parent.replace(text, nodes.Text("END"))


def drop_unreadable_values(_: Sphinx, page: nodes.document) -> None:
    """Leave out the value of an attribute if it is like `<SystemClock object>`."""
    for value in [*page.findall(addnodes.desc_annotation)]:
        if re.match(r" = .*<\w", value.astext()):
            value.parent.remove(value)


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.connect("autodoc-process-signature", prepare_signature)
    app.connect("doctree-read", shorten_names)
    app.connect("doctree-read", drop_unreadable_values)
    return {"parallel_read_safe": True}
