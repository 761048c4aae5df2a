"""Follow changes through a graph when it is drawn: refuse the nodes that would go wrong, and prepare the others."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from copy import copy
from dataclasses import replace
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.changes.edges import ChangeFeed, TakesChanges, changes_from, changes_into
from streamweave_lab.graph.changes.steps import step_at
from streamweave_lab.graph.declared_ports import attribute_of
from streamweave_lab.graph.facts import HOOKS_WITHOUT_ITEMS, overridden_hooks
from streamweave_lab.graph.fields.settings import settings_of
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import ClosedPath, Edge
from streamweave_lab.helpers.grouping import grouped

_DRAWN = "_node_as_drawn"
"""The attribute in which a copy for changes has its original."""


def as_drawn(paths: Sequence[Any]) -> tuple[Any, ...]:
    """Return paths and nodes with the original in the place of each copy that another graph has made for changes."""

    def original(node: Any) -> Any:
        return vars(node).get(_DRAWN, node) if isinstance(node, TakesChanges) else node

    edges = {edge for path in paths if isinstance(path, ClosedPath) for edge in path.edges}
    ends = {node for edge in edges for node in (edge.source.node, edge.target.node)}
    originals = {node: original(node) for node in ends if original(node) is not node}
    moved = {edge: _moved(edge, originals) for edge in edges}  # paths may share an edge
    return tuple(
        replace(path, edges=tuple(map(moved.__getitem__, path.edges)))
        if originals and isinstance(path, ClosedPath)
        else original(path)
        for path in paths
    )


def with_changes(nodes: Iterable[Node], edges: Sequence[Edge]) -> tuple[list[Node], tuple[Edge, ...], list[str]]:
    """Return the nodes and edges with a prepared copy of each node that takes changes, and what is wrong.

    `nodes` are in topological order.
    """
    into = grouped((edge.target.node, edge) for edge in edges)
    prepared: dict[Node, Node] = {}
    refused: set[Node] = set()
    problems: list[str] = []
    for node in nodes:
        prepared[node] = node
        incoming = into.get(node, ())
        if any(edge.source.node in refused for edge in incoming):  # nobody knows what it would get
            refused.add(node)
            continue
        try:
            prepared[node] = _prepared(node, [_moved(edge, prepared) for edge in incoming])
        except GraphError as error:
            refused.add(node)
            problems.append(str(error))
    return [*prepared.values()], tuple(_moved(edge, prepared) for edge in edges), problems


def _prepared(node: Node, edges: Sequence[Edge]) -> Node:
    """Return the node itself, or its copy for the changes on these edges. Raises: GraphError."""
    incoming = {edge.target.name: changes for edge in edges if (changes := _changes_on(edge))}
    if not incoming:
        plain = node._for_plain_items([edge.source.node for edge in edges]) if isinstance(node, TakesChanges) else node
        return node if plain is node else _with_own_ports(plain, node)
    for port, changes in incoming.items():
        _check_receiver(node, changes)
        if len(senders := [repr(edge.source) for edge in edges if edge.target.name == port]) > 1:
            raise GraphError(
                f"{' and '.join(senders)} both lead to {node.name}.{port}, but changes cannot be merged with other "
                f"items, because their order and their keys would be lost; merge the items before one sw.Table"
            )
    return _copy_of(node, incoming)


def _changes_on(edge: Edge) -> ChangeFeed | None:
    if (changes := changes_from(edge.source)) is None:
        return None
    earlier = [step for _, feed in sorted(changes_into(edge.source.node).items()) for step in feed.steps]
    return changes._replace(steps=(*dict.fromkeys(earlier), step_at(edge.source)))


def _copy_of(node: Any, incoming: Mapping[str, ChangeFeed]) -> Node:
    copied = copy(node)
    copied._incoming_changes = incoming
    copied = copied._for_changes()
    copied._incoming_changes = incoming
    return _with_own_ports(copied, node)


def _with_own_ports(copied: Any, node: Node) -> Node:
    """Make a shallow copy a node of its own, which remembers the drawn one."""
    setattr(copied, _DRAWN, node)
    copied.inputs = {name: replace(port, node=copied) for name, port in copied.inputs.items()}
    copied.outputs = {name: replace(port, node=copied) for name, port in copied.outputs.items()}
    for port in (*copied.inputs.values(), *copied.outputs.values()):
        if port.name in (*copied._in_names, *copied._out_names):  # those of a Route are no attributes
            setattr(copied, attribute_of(port.name), port)
    prepared: Node = copied
    return prepared


def _check_receiver(node: Node, changes: ChangeFeed) -> None:
    """Raise GraphError if no node of this class can take these changes."""
    origin = changes.origin
    takes_changes = isinstance(node, TakesChanges) and overridden_hooks(node) <= HOOKS_WITHOUT_ITEMS
    if not changes.is_whole and not (takes_changes and getattr(node, "_takes_partial_changes", False)):
        raise GraphError(
            f"{origin} sends changes that may be repeated or lack values, so only a Table or a sink with keys may "
            f'come next, and not {node!r}; draw {origin} >> sw.Table("now") >> {node.name}'
        )
    if not takes_changes:
        raise GraphError(
            f"{node!r} cannot take the changes of {origin}, because it would not take back a row that is updated or "
            f'deleted; to get a plain row for each change, draw sw.ChangeLog("log") before it'
        )
    if settings := settings_of(node):
        raise GraphError(
            f"{node!r} cannot follow the setting {settings[0].name!r} on the changes of {origin}, because the rows "
            f'that it has passed would stay as they are; write a constant, or move it behind a sw.ChangeLog("log")'
        )


def _moved(edge: Edge, nodes: Mapping[Node, Node]) -> Edge:
    """Return an edge between the nodes that replace its ends."""
    sender, receiver = (nodes.get(port.node, port.node) for port in (edge.source, edge.target))
    if sender is edge.source.node and receiver is edge.target.node:
        return edge
    target = edge.target if receiver is edge.target.node else receiver.inputs[edge.target.name]
    source = edge.source if sender is edge.source.node else sender.outputs[edge.source.name]
    return Edge(source, target, edge.capacity)
