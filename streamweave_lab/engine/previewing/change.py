"""The two versions that a preview compares: each a graph with its configuration, and the state from which it begins."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from streamweave_lab.config.asked_class import class_of_nodes
from streamweave_lab.config.diff import describe_differences, plan_change
from streamweave_lab.config.fields import leaves, values_of
from streamweave_lab.config.layers import Layers
from streamweave_lab.config.model import Config, NoSettings, lasting_values
from streamweave_lab.config.sources import Layer
from streamweave_lab.config.tuning import dotted, tuned_values, tuning_of
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.views import check_views
from streamweave_lab.engine.reconfigure.fitting import (
    config_for_start,
    plan_for_graph,
    tunable_arguments,
    with_node_names,
)
from streamweave_lab.engine.reconfigure.lasting import carry
from streamweave_lab.engine.reconfigure.requests import has_field, request_change, request_tuning
from streamweave_lab.engine.resuming.edits.changed_nodes import describe_node_changes
from streamweave_lab.engine.resuming.replacing.live_state import resume_from_memory
from streamweave_lab.errors import ConfigError, GraphError, StateError
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.deep_copies.copies import copy_state

Convert = Callable[[str], Any]


@dataclass(frozen=True)
class GraphVersion:
    """A graph with its settings and tuning."""

    graph: Graph
    config: Config | None
    conversions: Mapping[str, Mapping[str, Convert]] = field(default_factory=dict)
    """By source and column: the run has read texts there, but this version would have read values."""


@dataclass(frozen=True)
class ProposedChange:
    """A version that is to take the place of the present one."""

    old: GraphVersion
    new: GraphVersion
    described: tuple[str, ...]
    notes: tuple[str, ...]


def change_of(old: GraphVersion, given: Mapping[str, Any] | Config | Graph, code: Mapping[str, str]) -> ProposedChange:
    """Return the change that the user means. `code` has the fingerprints of the nodes when the run began.

    Raises: ConfigError, as `configure` would refuse it; GraphError; TypeError.
    """
    if isinstance(given, Graph):
        return _edit(old, given, code)
    if not isinstance(given, Mapping | Config) or not all(isinstance(name, str) for name in dict(given)):
        raise TypeError(
            f'preview needs settings by name, as in {{"minimum": 40}}, a Config or an edited Graph, not a '
            f"{type(given).__name__}"
        )
    graph, present = old.graph, old.config or NoSettings()
    config, plan = plan_change(partial(_changed, graph, given), present)
    plan = plan_for_graph(graph, present, config, plan)
    if plan.refused:
        raise ConfigError(f"the preview of run {graph.name!r}", plan.refused)
    new = GraphVersion(graph, config if plan.changes else old.config)
    return ProposedChange(old, new, tuple(map(str, plan.changes)) or ("no change",), (*plan.notes, *_of_pace(old, new)))


def _changed(graph: Graph, given: Mapping[str, Any] | Config, present: Config) -> Config:
    """Return what `configure` makes of `present`, and `tune` for names such as "rows.lag". Raises: ConfigError."""
    if isinstance(given, Config):
        return with_node_names(graph, request_change(given, {}).make(present))
    settings: dict[str, Any] = {}
    tuning: dict[str, dict[str, Any]] = {}
    for name, value in given.items():
        node, _, argument = name.rpartition(".")
        if node in graph.nodes and not has_field(present, name.partition(".")[0]):
            tuning.setdefault(node, {})[argument] = value
        else:
            settings[name] = value
    config = request_change(settings, {}).make(present)
    if tuning:
        config = request_tuning(tuning, tunable_arguments(graph, None)).make(config)
    return with_node_names(graph, config)


def _edit(old: GraphVersion, graph: Graph, code: Mapping[str, str]) -> ProposedChange:
    sources = [node.name for node in graph if isinstance(node, Source)]
    if unknown := [name for name in sources if not isinstance(old.graph.nodes.get(name), Source)]:
        raise GraphError(
            f"run {old.graph.name!r} has no source {', '.join(map(repr, unknown))}, and a preview has only the items "
            f"that the run reads; keep the names of its sources, or try the new graph with trace()"
        )
    new = GraphVersion(graph, _config_for(graph, old))
    edited = [name for name, mark in Definitions(graph).fingerprints().items() if code.get(name, mark) != mark]
    described = [f"edited: {', '.join(edited)}"] if edited else []
    described += describe_node_changes(old.graph.nodes, graph)
    if old.config is not None and new.config is not None:
        described += describe_differences(old.config.public(), new.config.public())
    notes = [
        f"{name} was edited, but only its time= and lag= count here: its items are those that the run has read."
        for name in sources
        if name in edited
    ]
    conversions: dict[str, dict[str, Convert]] = {}
    for name, column, convert in _retyped_columns(old, new):
        if convert is None:
            notes.append(f"{name} may give its column {column!r} another type in the edited graph than it has here.")
        else:
            conversions.setdefault(name, {})[column] = convert
    return ProposedChange(
        old, replace(new, conversions=conversions), tuple(described) or ("another graph",), tuple(notes)
    )


def _config_for(graph: Graph, old: GraphVersion) -> Config | None:
    """Return what the run was started with, as far as `graph` has it, and with the values that a resume keeps."""
    present = old.config
    if present is None:
        return config_for_start(graph, None)
    has_own_class = not isinstance(present, NoSettings) and type(present) is not old.graph.config_class
    model = class_of_nodes(graph) or (type(present) if has_own_class else graph.config_class)
    tunable = dotted(model, tunable_arguments(graph, None)).keys()
    if model is type(present) and tuned_values(present).keys() <= tunable and has_own_class:
        return config_for_start(graph, present)
    known, origins = tunable | {leaf.name for leaf in leaves(model)}, present.provenance()
    given = {name: value for name, value in values_of(present).items() if name in known and origins[name] != "default"}
    started_with = {name: value for name, value in given.items() if name not in lasting_values(present)}
    layers = Layers(model)
    layers.add(Layer(started_with, places=origins), where="given to the run")
    saved = Cut(graph.name, 0, "suspend", {}, present).as_checkpoint({})
    return config_for_start(graph, carry(saved, graph, layers.build(title="the edited graph")).config)


def _of_pace(old: GraphVersion, new: GraphVersion) -> Iterator[str]:
    """Yield a note for each tuned argument that decides only when a source's items come."""
    before, after = tuning_of(old.config), tuning_of(new.config)
    for source in (node.name for node in new.graph if isinstance(node, Source)):
        for name, value in after.get(source, {}).items():
            if name != "lag" and before.get(source, {}).get(name, ...) != value:
                yield f"{source}.{name} has no effect here: the items come when the run has read them."


def _retyped_columns(old: GraphVersion, new: GraphVersion) -> Iterator[tuple[str, str, Convert | None]]:
    """Yield each source and column of texts that it would convert otherwise in the edited graph, and how, if known."""
    old_uses = old.graph._field_uses_under(old.config)
    for name, uses in new.graph._field_uses_under(new.config).items():
        source: Any = new.graph[name]
        for column in uses.by_name:
            needs_values = uses.needs_values(column)
            if needs_values != old_uses.get(name, uses).needs_values(column) and source._keeps_text(column) is None:
                value_of = source._cell_converter() if needs_values else None
                yield name, column, value_of and partial(value_of, use=uses.of(column))


def first_states(
    change: ProposedChange, snapshots: Mapping[str, NodeSnapshot], notes: list[str]
) -> tuple[Mapping[str, NodeSnapshot], Mapping[str, NodeSnapshot]]:
    """Return the snapshots from which the old and the new version begin. They share nothing that can change.

    Raises: StateError if no resume could continue with the edited graph.
    """
    copies = {name: replace(each, state=copy_state(each.state)) for name, each in snapshots.items()}
    graph = change.new.graph
    if graph is change.old.graph:
        return copies, snapshots
    cut = Cut(graph.name, 0, "suspend", snapshots)
    try:
        return copies, resume_from_memory(cut, graph, None, allow_changed=False).kept
    except StateError:
        check_views(graph, {name: each for name, each in snapshots.items() if name in graph.nodes}, allow_changed=False)
        notes.append("The edited graph continues as with allow_changed=True, which its start will need.")
    return copies, resume_from_memory(cut, graph, None, allow_changed=True).kept
