"""Check that a configuration fits a graph, at a start and before each change.

The class of a configuration checks each value by itself. Only the graph knows whether its *tuning* (the arguments of
nodes that it sets, such as `concurrency`) names nodes that exist, and arguments that they can change during a run.
`settings.py` checks the fields that `sw.setting` names.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from os import PathLike

from streamweave_lab.config.diff import Change, Plan
from streamweave_lab.config.layers import where_from
from streamweave_lab.config.messages import nearest, printable
from streamweave_lab.config.model import Config
from streamweave_lab.config.tuning import (
    AS_IN_THE_CODE,
    Arguments,
    is_tuning,
    node_and_argument,
    tuned_values,
    tuning_of,
)
from streamweave_lab.engine.reconfigure.settings import class_of_nodes, setting_problems
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.graph import Graph

_REMEDY = "to change anything else, edit the code and call start(resume=True), which keeps windows and results"


def config_for_start(graph: Graph, given: Config | str | PathLike[str] | None) -> Config | None:
    """Return the configuration with which a run of `graph` begins. `given` may be the path of its file.

    Raises: ConfigError if the file is wrong, or the configuration does not fit the graph.
    """
    config = given if isinstance(given, Config) else _loaded(graph, given)
    if config is not None and (problems := misfits(graph, config)):
        raise ConfigError(f"graph {graph.name!r}", problems)
    return config


def misfits(graph: Graph, config: Config) -> tuple[str, ...]:
    """Return a sentence for each part of a configuration that `graph` cannot take."""
    whole = graph._whole or graph  # a shard has only some of the nodes
    return (*setting_problems(whole, config), *_tuning_problems(whole, config))


def plan_for_graph(graph: Graph, new: Config, planned: Plan) -> Plan:
    """Return the plan of a change to `new` as it is for this graph.

    It is refused if `new` does not fit. An argument that is not tuned gets the value that it has in the code, so tuning
    it to that value is no change.
    """
    if planned.refused:
        return planned
    if problems := misfits(graph, new):
        return Plan(refused=problems)
    whole = graph._whole or graph  # a shard has only some of the nodes
    changes = []
    for change in planned.changes:
        if not is_tuning(type(new), change.field):
            changes.append(change)
        elif (in_full := _with_value_in_code(whole, change)).old != in_full.new:
            changes.append(in_full)
    return replace(planned, changes=tuple(changes))


def tunable_arguments(graph: Graph, config: Config | None) -> dict[str, Arguments]:
    """Return by node the arguments that can be tuned, with the values that they have under `config`."""
    tuning = tuning_of(config)
    in_code = {node.name: node._tunable_arguments() for node in graph}
    return {name: arguments | tuning.get(name, {}) for name, arguments in in_code.items() if arguments}


def _loaded(graph: Graph, path: str | PathLike[str] | None) -> Config | None:
    """Return the configuration of a start that was given a file, or nothing."""
    if path is None and not graph._declarations:
        return None
    if (named := class_of_nodes(graph)) is None:
        return graph.config_class.load(path)
    if path is None:
        name = named.__name__
        problem = (
            f"its nodes take a {name}, so its settings ({', '.join(graph._declarations)}) must be fields of that "
            f"class; start the graph with {name}() or the path of a file"
        )
        raise ConfigError(f"graph {graph.name!r}", (problem,))
    return named.load(path)


def _with_value_in_code(graph: Graph, change: Change) -> Change:
    node, argument = node_and_argument(change.field)
    in_code = graph[node]._tunable_arguments()[argument]
    old, new = (in_code if value == AS_IN_THE_CODE else value for value in (change.old, change.new))
    return replace(change, old=old, new=new)


def _tuning_problems(graph: Graph, config: Config) -> Iterator[str]:
    if not tuned_values(config):
        return
    sources = config.provenance()
    for name in tuned_values(config):
        node_name, argument = node_and_argument(name)
        where = where_from(sources[name])
        if node_name not in graph.nodes:
            hint = nearest(node_name, list(graph.nodes))
            yield f"{printable(name)}: there is no node {printable(node_name)!r}, {where}; {hint}"
            continue
        tunable = graph[node_name]._tunable_arguments()
        if argument not in tunable:
            listed = f"only {', '.join(tunable)}" if tunable else "no argument"
            can_change = f"during a run {node_name} can change {listed}"
            yield f"{printable(name)}: cannot be tuned, {where}; {can_change}; {_REMEDY}"
