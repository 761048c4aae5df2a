"""Find the changes of a configuration that do not reach the running graph, by reading the code of its nodes.

Only what is certain is reported: code that passes a configuration on may read any field of it.
"""

from __future__ import annotations

import dis
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from itertools import takewhile
from types import CodeType, FunctionType

from streamweave_lab.config.fields import leaves
from streamweave_lab.config.model import Config
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.function_base import FunctionNode

_WHOLE = ""
"""Stands among dotted names for the whole configuration."""
_LOADS = ("LOAD_FAST", "LOAD_DEREF", "LOAD_GLOBAL", "STORE_FAST_LOAD_FAST")


def out_of_reach(graph: Graph, config: Config, changed: Iterable[str]) -> tuple[str, ...]:
    """Return a sentence for each changed field that no node takes, or whose old value a part of the graph keeps."""
    fields = [name for name in changed if not _is_of_the_process(config, name)]
    if not fields or graph._whole is not None:  # a shard has only some of the nodes, and the coordinator reports
        return ()
    known = [leaf.name for leaf in leaves(type(config))]
    taken = {node: _within(_taken_by(node), known) for node in graph}
    kept = {
        f"{name} reads it from": _within(_read_from_outside(each.subject for each in used), known) - {_WHOLE}
        for name, used in Definitions(graph).used.items()
    }
    built = _within(_read_by(graph._built_by, 0) if graph._built_by else (), known) - {_WHOLE}
    remedy = f"to change it during a run, give a function the argument config={type(config).__name__}"
    notes = []
    for name in fields:
        takers = [node for node, read in taken.items() if _covers(read, name)]
        keepers = [who for who, read in kept.items() if _covers(read, name)]
        # A node of the user's own may be built with a value, and get the later ones in `configure`.
        if _covers(built, name) and all(isinstance(node, FunctionNode) for node in takers):
            keepers.append("the graph was built from")
        if not takers:
            notes.append(f"{name}: no node takes it, so the change has no effect before a restart; {remedy}")
        elif keepers:
            notes.append(f"{name}: {keepers[0]} an older configuration, and keeps that value until a restart; {remedy}")
    return tuple(notes)


def _is_of_the_process(config: Config, name: str) -> bool:
    """Return whether a field is in a section that no node needs to take, such as that of the log."""
    return hasattr(getattr(config, name.partition(".")[0]), "goes_before")


def _taken_by(node: Node) -> Iterable[str]:
    """Return the dotted names that a node may read from each new configuration."""
    configure = type(node).configure
    if configure is Node.configure:
        return ()
    if origin_of(configure.__module__) == "package" and getattr(node, "config_type", Config) is None:
        return ()
    if configure is not FunctionNode.configure:
        return _read_by(configure, 1)
    positional, keywords = node._arguments
    functions = [each for each in (*positional, *keywords.values()) if callable(each) and not isinstance(each, type)]
    if len(functions) != 1 or not isinstance(functions[0], FunctionType):
        return (_WHOLE,)
    return _read_by(functions[0], functions[0].__code__.co_argcount - len(functions[0].__defaults__ or ()) - 1)


def _read_by(function: object, parameter: int) -> Iterable[str]:
    """Return the dotted names that a function reads from its parameter with this index."""
    if not isinstance(function, FunctionType) or not 0 <= parameter < function.__code__.co_argcount:
        return (_WHOLE,)
    if hasattr(function, "__wrapped__") or function.__code__.co_kwonlyargcount:
        return (_WHOLE,)
    return _reads(function.__code__, function.__code__.co_varnames[parameter])


def _read_from_outside(subjects: Iterable[object]) -> Iterator[str]:
    """Yield the dotted names that functions read from a configuration in their closure or their module."""
    for function in subjects:
        if isinstance(function, FunctionType):
            code = function.__code__
            values = {name: function.__globals__.get(name) for name in code.co_names}
            for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
                with suppress(ValueError):  # nothing was assigned yet
                    values[name] = cell.cell_contents
            for name, value in values.items():
                if issubclass(type(value), Config):
                    yield from _reads(code, name)


def _reads(code: CodeType, variable: str) -> Iterator[str]:
    """Yield the attributes after each use of a variable, such as "sink.path"; also in the functions inside."""
    steps = [each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"]
    for index, step in enumerate(steps):
        loaded = step.argval if isinstance(step.argval, tuple) else (step.argval,)  # 3.13 loads two at once
        if step.opname.startswith(_LOADS) and variable in loaded:
            after = steps[index + 1 :] if loaded[-1] == variable else []
            attributes = takewhile(lambda each: each.opname in ("LOAD_ATTR", "LOAD_METHOD"), after)
            yield ".".join(each.argval for each in attributes)
    for inner in code.co_consts:
        if isinstance(inner, CodeType) and variable not in (*inner.co_varnames, *inner.co_cellvars):
            yield from _reads(inner, variable)


def _within(names: Iterable[str], fields: Collection[str]) -> set[str]:
    """Shorten each name to a field or section, because a method or property of a section may read all of it."""
    found = set()
    for name in names:
        while name and not any(_covers([name], field) for field in fields):
            name = name.rpartition(".")[0]
        found.add(name)
    return found


def _covers(names: Iterable[str], field: str) -> bool:
    return any(name in (_WHOLE, field) or field.startswith(f"{name}.") for name in names)


__all__ = ["out_of_reach"]
