"""Work out which Config class a graph takes, when the command line has no --config-class.

A graph does not name that class itself. `load_graph.py` tries these clues, in this order: the annotation of the
function that builds the graph, what the graph's nodes ask for, and the Config classes in the user's module.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

from streamweave_lab.cli.errors import LoadError, suggest
from streamweave_lab.config.fields import leaves
from streamweave_lab.config.model import Config
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.typehints import hints_of


def class_of_nodes(graph: Graph) -> type[Config] | None:
    """Return the class that the nodes ask for, or None. Raises: LoadError if they ask for different ones."""
    node_by_class: dict[type[Config], str] = {}  # the name of the first node that asks for each class
    for node in graph:
        for config_class in _classes_of_node(node):
            node_by_class.setdefault(config_class, node.name)
    # A subclass also satisfies the nodes that ask for its base class, so leave out the base classes.
    most_specific = [
        config_class for config_class in node_by_class if not _has_subclass_among(config_class, node_by_class)
    ]
    if len(most_specific) > 1:
        conflict = ", ".join(
            f"{node_by_class[config_class]} a {config_class.__name__}" for config_class in most_specific
        )
        raise LoadError(
            f"the nodes of {graph.name!r} take different configurations: {conflict}; say --config-class NAME"
        )
    return most_specific[0] if most_specific else None


def _has_subclass_among(base: type, classes: Iterable[type]) -> bool:
    return any(other is not base and issubclass(other, base) for other in classes)


def _classes_of_node(node: Node) -> Iterator[type[Config]]:
    """Yield the classes that a node asks for: by its argument `config=`, and by the annotation of `configure`."""
    declared = getattr(node, "config_type", None)
    if isinstance(declared, type) and issubclass(declared, Config):
        yield declared
    if (annotated := annotated_class(type(node).configure, "config")) is not None:
        yield annotated


def annotated_class(function: Callable[..., Any], parameter: str) -> type[Config] | None:
    """Return the subclass of Config with which a parameter of `function` is annotated, or None."""
    hint = hints_of(function).get(parameter)
    is_config_subclass = isinstance(hint, type) and issubclass(hint, Config) and hint is not Config
    return hint if is_config_subclass else None


def class_of_module(module: ModuleType, file: Path | None) -> type[Config] | None:
    """Return the only Config class of `module`, because a node may use one without saying so.

    Return None if there is not exactly one, or if it has required fields and there is no configuration `file`.
    """
    classes = classes_in(module)
    if len(classes) != 1:
        return None
    (config_class,) = classes.values()
    # `leaves` has all fields, also those of nested models. `info` is pydantic's FieldInfo.
    has_defaults = not any(leaf.info.is_required() for leaf in leaves(config_class))
    return config_class if file is not None or has_defaults else None


def required_class(module: ModuleType, graph_spec: str) -> type[Config]:
    """Return the only Config class of `module`, for a graph function that needs a configuration. Raises: LoadError."""
    classes = classes_in(module)
    if len(classes) != 1:
        known_classes = suggest("", classes)  # lists them all, since no name is similar to ""
        raise LoadError(
            f"{graph_spec} takes a configuration, but nothing says of which class; say --config-class NAME "
            f"({known_classes})"
        )
    return next(iter(classes.values()))


def classes_in(module: ModuleType) -> dict[str, type[Config]]:
    """Return the Config classes that `module` defines; if there are none, those that it imports."""
    classes = {
        name: value
        for name, value in vars(module).items()
        if isinstance(value, type) and issubclass(value, Config) and value is not Config
    }
    defined_here = {name: value for name, value in classes.items() if value.__module__ == module.__name__}
    return defined_here if defined_here else classes
