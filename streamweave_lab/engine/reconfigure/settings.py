"""Check a configuration against the graph's `sw.setting`s.

A configuration of the class that the graph builds has all these fields. One of the user's own class may lack some, or
allow values that an expression cannot use.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from streamweave_lab.config.fields import leaves
from streamweave_lab.config.messages import FieldProblem, nearest
from streamweave_lab.config.model import Config
from streamweave_lab.graph.fields.settings import problems_with, settings_of, values_in
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.showing import show


def setting_problems(graph: Graph, config: Config) -> list[str]:
    """Return a sentence for each setting of a graph to which a configuration gives no value that it can use."""
    if problems := list(_field_problems(graph, config)):
        return problems
    values = values_in(config, graph._declarations.values())
    return list(dict.fromkeys(problem for node in graph for problem in problems_with(node, values)))


def conversion_problems(graph: Graph, present: Config, new: Config) -> Iterator[str]:
    """Yield a sentence for each column of texts that the `new` settings need converted otherwise than it is.

    A source such as a CSV file decides that at the start, from the constants with which the graph compares a column.
    """
    old_values, new_values = (values_in(each, graph._declarations.values()) for each in (present, new))
    changed = [name for name, value in new_values.items() if value != old_values.get(name)]
    if not changed:
        return
    old_uses = graph._field_uses_under(present)
    for source_name, uses in graph._field_uses_under(new).items():
        source: Any = (graph._whole or graph)[source_name]
        for column in uses.by_name:
            was_converted = old_uses[source_name].needs_values(column)
            if uses.needs_values(column) != was_converted and source._keeps_text(column) is None:
                reads = "converts the texts in" if was_converted else "keeps the texts in"
                yield FieldProblem(
                    f"{', '.join(changed)}: {source_name} {reads} its column {show(column, 80)}, which the new value "
                    f"would change; give a value of the same kind as before, or give {source_name} types=",
                    changed[0] if len(changed) == 1 else "",
                )


def _field_problems(graph: Graph, config: Config) -> Iterator[str]:
    """Yield a sentence for each setting that names no field with a value, or a secret."""
    leaf_by_name = {leaf.name: leaf for leaf in leaves(type(config))}
    class_name = type(config).__name__
    for name in graph._declarations:
        user = next(node.name for node in graph if any(each.name == name for each in settings_of(node)))
        if name not in leaf_by_name:
            yield FieldProblem(
                f"{name}: {user} has this setting, but {class_name} has no such field with a value; "
                f"declare it there with sw.live(…), or change the name; {nearest(name, list(leaf_by_name))}",
                name,
            )
        elif leaf_by_name[name].holds_secret:
            yield FieldProblem(
                f"{name}: is a secret, which the expression of {user} could show in items and messages; "
                f"read it in a function with config={class_name}",
                name,
            )
