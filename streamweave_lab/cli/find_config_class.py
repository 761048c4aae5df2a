"""Work out which Config class a graph takes, when the command line has no --config-class.

`load_graph.py` tries these clues, in this order: the annotation of the function that builds the graph, what the graph's
nodes ask for, and the Config classes in the user's module. Without any, the class is the one that the graph builds from
its `sw.setting`s. That has no fields if there are none, but can still tune nodes.
"""

from __future__ import annotations

from pathlib import Path
from types import ModuleType

from streamweave_lab.cli.errors import LoadError, suggest
from streamweave_lab.config.asked_class import class_of_nodes
from streamweave_lab.config.fields import leaves
from streamweave_lab.config.model import Config
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.graph import Graph


def class_of_graph(graph: Graph, module: ModuleType, file: Path | None) -> type[Config]:
    """Return the class that the nodes ask for, or that of `module`, or else the one that the graph builds itself.

    Raises: LoadError if the nodes ask for different classes.
    """
    try:
        asked = class_of_nodes(graph)
    except ConfigError as error:
        raise LoadError(f"{error}; say --config-class NAME") from None
    if asked is not None:
        return asked
    of_module = _class_of_module(module, file)
    if of_module is None:
        return graph.config_class
    settings = set(graph._declarations)  # the names of its `sw.setting`s
    is_for_something_else = bool(settings) and settings.isdisjoint(leaf.name for leaf in leaves(of_module))
    return graph.config_class if is_for_something_else else of_module


def _class_of_module(module: ModuleType, file: Path | None) -> type[Config] | None:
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
