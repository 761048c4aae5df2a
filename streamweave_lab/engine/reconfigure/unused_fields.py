"""Warn when a field of the configuration changes during a run, but the new value will not reach the code that uses it.

A node gets each new configuration through `configure` or a `sw.setting`, and a user's function through its last
argument. But code may also have read the field from a configuration in its closure or module, or when the graph was
built, and then keeps the old value. To find both, this reads bytecode for chains of attributes on a configuration:
`config.sink.path` gives the dotted name "sink.path". A name stands for a field, or for a section with all its fields.

Only what is certain is reported: code that passes a configuration on may read any field of it.
"""

from __future__ import annotations

import dis
from collections.abc import Collection, Iterable, Iterator
from itertools import takewhile
from types import CodeType, FunctionType

from streamweave_lab.config.fields import leaves
from streamweave_lab.config.model import Config
from streamweave_lab.config.tuning import is_tuning
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.instructions import closure_of
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.fields.settings import TakesSettings, settings_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.function_base import FunctionNode

_WHOLE = ""
"""The dotted name of the whole configuration."""
_VARIABLE_LOADS = ("LOAD_FAST", "LOAD_DEREF", "LOAD_GLOBAL", "STORE_FAST_LOAD_FAST")
"""The names of the instructions that load a variable begin with one of these."""
_ATTRIBUTE_LOADS = ("LOAD_ATTR", "LOAD_METHOD")


def describe_ineffective_changes(graph: Graph, config: Config, changed: Iterable[str]) -> tuple[str, ...]:
    """Return a sentence for each changed field that no node takes, or whose old value a part of the graph keeps."""
    changed_fields = [field for field in changed if _needs_a_taker(config, field)]
    is_shard = graph._whole is not None  # a worker has only some of the nodes, so it leaves this to the main process
    if not changed_fields or is_shard:
        return ()
    all_fields = [leaf.name for leaf in leaves(type(config))]
    taken_by_node = {node: _as_fields_or_sections(_names_taken_by(node), all_fields) for node in graph}

    def certain(names: Iterable[str]) -> set[str]:
        """Return the fields and sections that are surely read. A use of the whole configuration proves none."""
        return _as_fields_or_sections(names, all_fields) - {_WHOLE}

    # `Definitions.used` lists the user's functions and classes on which each node depends.
    captured_by_node = {
        node_name: certain(_captured_names(definition.subject for definition in definitions))
        for node_name, definitions in Definitions(graph).used.items()
    }
    builder = graph._built_by  # the user's function that has made the graph from a configuration, if there was one
    read_while_building = certain(_names_read_from_parameter(builder, 0)) if builder else set()

    remedy = f"to change it during a run, give a function the argument config={type(config).__name__}"
    stale = f"an older configuration, and keeps that value until a restart; {remedy}"
    notes = []
    for field in changed_fields:
        takers = [node for node, names in taken_by_node.items() if _covers(names, field)]
        capturers = [node_name for node_name, names in captured_by_node.items() if _covers(names, field)]
        # A TakesSettings wraps functions or expressions. A node of another class may be built with the first value and
        # replace it in `configure`, so for such a node a value that was read while building need not be stale.
        only_functions_take_it = all(isinstance(node, TakesSettings) for node in takers)
        if not takers:
            notes.append(f"{field}: no node takes it, so the change has no effect before a restart; {remedy}")
        elif capturers:
            notes.append(f"{field}: {capturers[0]} reads it from {stale}")
        elif _covers(read_while_building, field) and only_functions_take_it:
            notes.append(f"{field}: the graph was built from {stale}")
    return tuple(notes)


def _needs_a_taker(config: Config, field: str) -> bool:
    """Return whether a field has an effect only through a node's code. Tuning and the log's section need none."""
    if is_tuning(type(config), field):
        return False
    section = getattr(config, field.partition(".")[0])
    # Only the class of such a section has `goes_before`: the environment variable and the option that override it.
    return not hasattr(section, "goes_before")


def _names_taken_by(node: Node) -> Iterable[str]:
    """Return the dotted names that a node may read from each new configuration."""
    return [*(each.name for each in settings_of(node)), *_names_read_by_configure(node)]


def _names_read_by_configure(node: Node) -> Iterable[str]:
    configure = type(node).configure
    if configure is Node.configure:  # the default, which reads nothing
        return ()
    is_built_in = origin_of(configure.__module__) == "package"
    if is_built_in and getattr(node, "config_type", Config) is None:  # it was made without `config=`
        return ()
    if configure is not FunctionNode.configure:
        return _names_read_from_parameter(configure, 1)  # the one after `self`
    # The node passes the configuration to a user's function, as its last parameter without a default.
    positional, keywords = node._arguments  # those with which the node was made
    functions = [each for each in (*positional, *keywords.values()) if callable(each) and not isinstance(each, type)]
    if len(functions) != 1 or not isinstance(functions[0], FunctionType):
        return (_WHOLE,)  # it is unclear which code gets the configuration
    function = functions[0]
    required_parameters = function.__code__.co_argcount - len(function.__defaults__ or ())
    return _names_read_from_parameter(function, required_parameters - 1)


def _names_read_from_parameter(function: object, index: int) -> Iterable[str]:
    """Return the dotted names that a function reads from its parameter with this index; _WHOLE if that is unclear."""
    if not isinstance(function, FunctionType) or not 0 <= index < function.__code__.co_argcount:
        return (_WHOLE,)
    if hasattr(function, "__wrapped__") or function.__code__.co_kwonlyargcount:
        return (_WHOLE,)
    return _attribute_chains(function.__code__, function.__code__.co_varnames[index])


def _captured_names(subjects: Iterable[object]) -> Iterator[str]:
    """Yield the dotted names that functions read from a configuration in their closure or their module."""
    for function in subjects:
        if isinstance(function, FunctionType):
            code = function.__code__
            values = {name: function.__globals__.get(name) for name in code.co_names}
            values |= closure_of(function)
            for name, value in values.items():
                if issubclass(type(value), Config):
                    yield from _attribute_chains(code, name)


def _attribute_chains(code: CodeType, variable: str) -> Iterator[str]:
    """Yield the attributes that follow each use of a variable, such as "sink.path"; also in the functions inside.

    A use without attributes, as in `f(config)`, gives _WHOLE.
    """
    instructions = [each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"]
    for index, instruction in enumerate(instructions):
        if not instruction.opname.startswith(_VARIABLE_LOADS):
            continue
        # Python 3.13 may load two variables in one instruction. Attributes that follow belong to the second.
        loaded = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
        if loaded[-1] == variable:
            attributes = takewhile(lambda each: each.opname in _ATTRIBUTE_LOADS, instructions[index + 1 :])
            yield ".".join(each.argval for each in attributes)
        elif variable in loaded:
            yield _WHOLE
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            has_own_variable = variable in (*inner.co_varnames, *inner.co_cellvars)
            if not has_own_variable:
                yield from _attribute_chains(inner, variable)


def _as_fields_or_sections(names: Iterable[str], fields: Collection[str]) -> set[str]:
    """Shorten each name to a field or section, because a method or property of a section may read all of it."""
    shortened = set()
    for name in names:
        while name and not any(_covers([name], field) for field in fields):
            name = name.rpartition(".")[0]
        shortened.add(name)
    return shortened


def _covers(names: Iterable[str], field: str) -> bool:
    """Return whether one of the names is this field, or a section around it."""
    return any(name in (_WHOLE, field) or field.startswith(f"{name}.") for name in names)
