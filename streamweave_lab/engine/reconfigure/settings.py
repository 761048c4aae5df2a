"""Check a configuration against the graph's `sw.setting`s.

A configuration of the class that the graph builds has all these fields. One of the user's own class may lack some, or
allow values that an expression cannot use.
"""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.config.fields import leaves
from streamweave_lab.config.messages import nearest
from streamweave_lab.config.model import Config
from streamweave_lab.graph.fields.settings import problems_with, settings_of, values_in
from streamweave_lab.graph.graph import Graph


def setting_problems(graph: Graph, config: Config) -> list[str]:
    """Return a sentence for each setting of a graph to which a configuration gives no value that it can use."""
    if not graph._declarations:
        return []
    if problems := list(_field_problems(graph, config)):
        return problems
    values = values_in(config, graph._declarations.values())
    return list(dict.fromkeys(problem for node in graph for problem in problems_with(node, values)))


def _field_problems(graph: Graph, config: Config) -> Iterator[str]:
    """Yield a sentence for each setting that names no field with a value, or a secret."""
    leaf_by_name = {leaf.name: leaf for leaf in leaves(type(config))}
    class_name = type(config).__name__
    for name in graph._declarations:
        user = next(node.name for node in graph if any(each.name == name for each in settings_of(node)))
        if name not in leaf_by_name:
            yield (
                f"{name}: {user} has this setting, but {class_name} has no such field with a value; "
                f"declare it there with sw.live(…), or change the name; {nearest(name, list(leaf_by_name))}"
            )
        elif leaf_by_name[name].holds_secret:
            yield (
                f"{name}: is a secret, which the expression of {user} could show in items and messages; "
                f"read it in a function with config={class_name}"
            )
