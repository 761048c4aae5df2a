"""Find the Config class that a graph's code asks for, so that a file can be read without naming the class.

A function node asks with `config=Plant`, and a node of the user's own with `def configure(self, config: Plant)`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.typehints import hints_of


def class_of_nodes(graph: Any) -> type[Config] | None:
    """Return the class that the nodes of a Graph ask for; None if none does.

    Raises: ConfigError if they ask for several classes, and none of these is derived from all others.
    """
    node_by_class: dict[type[Config], str] = {}  # the name of the first node that asks for each class
    for node in graph:
        for asked in _classes_of_node(node):
            node_by_class.setdefault(asked, node.name)
    # A subclass also satisfies the nodes that ask for its base class, so leave out the base classes.
    most_specific = [asked for asked in node_by_class if not _has_subclass_among(asked, node_by_class)]
    if len(most_specific) > 1:
        takers = ", ".join(f"{node_by_class[asked]} takes a {asked.__name__}" for asked in most_specific)
        raise ConfigError(f"graph {graph.name!r}", (f"its nodes need different classes of configuration: {takers}",))
    return most_specific[0] if most_specific else None


def annotated_class(function: Callable[..., Any], parameter: str) -> type[Config] | None:
    """Return the subclass of Config with which a parameter of `function` is annotated, or None."""
    hint = hints_of(function).get(parameter)
    is_config_subclass = isinstance(hint, type) and issubclass(hint, Config) and hint is not Config
    return hint if is_config_subclass else None


def _has_subclass_among(base: type, classes: Iterable[type]) -> bool:
    return any(other is not base and issubclass(other, base) for other in classes)


def _classes_of_node(node: Any) -> Iterator[type[Config]]:
    """Yield the classes that a node asks for: by its argument `config=`, and by the annotation of `configure`."""
    declared = getattr(node, "config_type", None)
    if isinstance(declared, type) and issubclass(declared, Config):
        yield declared
    if (annotated := annotated_class(type(node).configure, "config")) is not None:
        yield annotated
