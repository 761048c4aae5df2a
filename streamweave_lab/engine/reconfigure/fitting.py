"""Check that a configuration fits a graph, at a start and before each change.

The class of a configuration checks each value by itself. Only the graph knows whether its *tuning* (the arguments of
nodes that it sets, such as `concurrency`) names nodes that exist, and arguments that they can change during a run.
`settings.py` checks the fields that `sw.setting` names.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from os import PathLike

from streamweave_lab.config.asked_class import class_of_nodes
from streamweave_lab.config.diff import Change, Plan
from streamweave_lab.config.layers import where_from
from streamweave_lab.config.messages import FieldProblem, nearest, printable
from streamweave_lab.config.model import Config, respelt
from streamweave_lab.config.tuning import (
    AS_IN_THE_CODE,
    Arguments,
    is_tuning,
    node_and_argument,
    tuned_values,
    tuning_of,
)
from streamweave_lab.engine.reconfigure.settings import conversion_problems, setting_problems
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.graph import Graph

_REMEDY = "to change anything else, edit the code and call start(resume=True), which keeps windows and results"
_MOST_PROBLEMS = 10


def config_for_start(graph: Graph, given: Config | str | PathLike[str] | None) -> Config | None:
    """Return the configuration with which a run of `graph` begins. `given` may be the path of its file.

    Raises: ConfigError if the file is wrong, or the configuration does not fit the graph.
    """
    config = given if isinstance(given, Config) else _loaded(graph, given)
    config = None if config is None else with_node_names(graph, config)
    if config is not None and (problems := misfits(graph, config)):
        raise ConfigError(f"graph {graph.name!r}", problems)
    return config


def config_class_of(graph: Graph) -> type[Config]:
    """Return the class that the nodes ask for, or else the graph's own. Raises: ConfigError if they disagree."""
    return class_of_nodes(graph) or graph.config_class


def with_node_names(graph: Graph, config: Config) -> Config:
    """Return `config` with the nodes that the environment tunes spelt as in `graph`: TAX_API may mean "tax-api"."""
    return respelt(config, (graph._whole or graph).nodes)


def misfits(graph: Graph, config: Config) -> tuple[str, ...]:
    """Return a sentence for each part of a configuration that `graph` cannot take."""
    whole = graph._whole or graph  # a shard has only some of the nodes
    return (*setting_problems(whole, config), *_tuning_problems(whole, config))


def plan_for_graph(graph: Graph, present: Config, new: Config, planned: Plan) -> Plan:
    """Return the plan of a change from `present` to `new` as it is for this graph.

    It is refused if `new` does not fit. An argument that is not tuned gets the value that it has in the code, so tuning
    it to that value changes nothing.
    """
    if planned.refused:
        return planned
    if problems := misfits(graph, new) or tuple(conversion_problems(graph, present, new)):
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
    if path is None and (named := class_of_nodes(graph)) is not None:
        name = named.__name__
        problem = (
            f"its nodes take a {name}, so its settings ({', '.join(graph._declarations)}) must be fields of that "
            f"class; start the graph with {name}() or the path of a file"
        )
        raise ConfigError(f"graph {graph.name!r}", (problem,))
    return config_class_of(graph).load(path)


def _with_value_in_code(graph: Graph, change: Change) -> Change:
    node, argument = node_and_argument(change.field)
    if node not in graph.nodes or argument not in graph[node]._tunable_arguments():
        return change  # the old configuration is of an earlier version of the graph
    in_code = graph[node]._tunable_arguments()[argument]
    old, new = (in_code if value == AS_IN_THE_CODE else value for value in (change.old, change.new))
    return replace(change, old=old, new=new)


def _tuning_problems(graph: Graph, config: Config) -> Iterator[str]:
    """Yield a sentence for each tuned argument that the graph does not have; for very many, only for the first."""
    tunable = tunable_arguments(graph, None) if tuned_values(config) else {}
    wrong = [name for name in tuned_values(config) if not _is_among(name, tunable)]
    sources = config.provenance() if wrong else {}
    for name in wrong[:_MOST_PROBLEMS]:
        node, argument = node_and_argument(name)
        where = where_from(sources[name])
        if node not in graph.nodes:
            hint = nearest(node, list(tunable)) if tunable else _what_can_change(tunable)
            why = f"there is no node {printable(node)!r}, {where}; {hint}"
        elif argument in sources:
            why = f"{argument} is a setting, {where}; change it with configure({argument}=…)"
        elif other_way := graph[node]._how_to_change(argument):
            why = f"cannot be tuned, {where}; {other_way}"
        else:
            if node in tunable:
                can_change = f"during a run {node} can change only {', '.join(tunable[node])}"
            else:
                can_change = f"{node} can change no argument during a run; {_what_can_change(tunable)}"
            why = f"cannot be tuned, {where}; {can_change}; {_REMEDY}"
        yield FieldProblem(f"{printable(name)}: {why}", name)
    if len(wrong) > _MOST_PROBLEMS:
        yield f"{len(wrong) - _MOST_PROBLEMS:,} more cannot be tuned either"


def _is_among(name: str, tunable: Mapping[str, Arguments]) -> bool:
    node, argument = node_and_argument(name)
    return argument in tunable.get(node, ())


def _what_can_change(tunable: Mapping[str, Arguments]) -> str:
    listed = ", ".join(f"{node} ({', '.join(arguments)})" for node, arguments in tunable.items())
    return f"these can be tuned: {listed}" if listed else "no node of this graph can be tuned"
