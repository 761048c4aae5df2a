"""Follow the versions of rows along the edges, through the nodes that pass each of them on."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from copy import copy
from functools import partial
from typing import Any, NamedTuple

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.changes.edges import ChangeFeed, TakesChanges
from streamweave_lab.graph.checks.versions.declared import Versions, takes_events
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.graph.fields.settings import settings_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.walks import STOP, edges_after

# The role of a field is one of these, or else the name that it had in the key.
VALUE = "<differs between versions>"
DERIVED = "<follows from the key>"
BOUND = "<start or end of the window>"

_FAILURES = ("error", "late")


class EdgeVersions(NamedTuple):
    """What is known of the versions on one edge."""

    first: Edge
    """The edge by which they have left their sender. A Table would go there."""
    roles: tuple[tuple[str, str], ...]
    """The known fields, each with its role. A user's function is taken to keep their names."""
    dropper: Node | None = None
    """The first node on the way that may pass one version and leave the next out."""
    suits_changes: bool = True
    """Whether all nodes on the way could take the changes of a Table."""

    def roles_of(self, fields: Collection[str] | None) -> set[str | None]:
        """Return the roles of these fields, with None for what is unknown."""
        return {None} if fields is None else set(map(dict(self.roles).get, fields))


def ways_from(first: Edge, versions: Versions, edges: Sequence[Edge]) -> list[tuple[Edge, EdgeVersions]]:
    """Return the edges that carry the versions which leave by `first`, except those to a node that takes events."""
    roles = dict.fromkeys(versions.values, VALUE) | {name: name for name in versions.key or ()}
    if versions.of_windows and not versions.merges:
        roles |= {"start": BOUND, "end": BOUND}
    if first.source.name in _FAILURES or takes_events(first.target.node):
        return []
    way = EdgeVersions(first, tuple(roles.items()))
    later = edges_after(edges, first.target.node.name, (first, way), partial(_carried, versions))
    return [(first, way), *(state for _, state in later)]


def _carried(versions: Versions, edge: Edge, before: tuple[Edge, EdgeVersions]) -> Any:
    """Return an edge with its EdgeVersions, given the edge by which the versions have reached its sender; or STOP."""
    into, way = before
    if edge.source.name in _FAILURES or takes_events(edge.target.node) or not passes_on(into, versions):
        return STOP
    facts = facts_of(edge.source.node)
    reads_only_key = not any(way.roles_of(read.fields) & {None, VALUE} for read in facts.reads)
    roles = {name: role for name, role in way.roles if name not in facts.adds}
    if facts.picks is not None:
        roles = {name: roles[old] for name, old in facts.picks.items() if old in roles}
    if reads_only_key:
        roles |= dict.fromkeys(facts.adds, DERIVED)
    # A Debounce leaves out only older versions. The rows that a FlatMap makes of a running result have other keys.
    drops = facts.drops and facts.lineage != "kept items" and (versions.of_windows or not facts.multiplies)
    dropper = way.dropper or (edge.source.node if drops and not reads_only_key else None)
    return edge, EdgeVersions(way.first, tuple(roles.items()), dropper, way.suits_changes and could_take_changes(into))


def passes_on(edge: Edge, versions: Versions) -> bool:
    """Return whether the receiver of an edge sends each version on as an item of its own."""
    node = edge.target.node
    facts = facts_of(node)
    has_own_results = facts.sends_versions or facts.changes or facts.aggregates is not None
    if isinstance(node, Sink) or has_own_results or is_looked_up(edge):
        return False
    if node.spread == "anywhere" or not facts.depends_on_order:  # only a node without state may run on any shard
        return True
    if versions.window_options:  # a window could send each result once, so any other node with state is named
        return False
    if facts.lineage == "item":
        return not facts.drops  # a Deduplicate or a Take may leave only one version
    return facts.lineage in ("kept items", "joined windows")


def is_looked_up(edge: Edge) -> bool:
    """Return whether an edge leads to the table of an Enrich."""
    return edge.target.name == "table"


def replaces_rows(edge: Edge) -> bool:
    """Return whether an item on this edge replaces the one with the same key in its receiver."""
    facts = facts_of(edge.target.node)
    return bool(facts.replaces_by) or facts.keeps == "latest" or facts.unique is not None or is_looked_up(edge)


def key_fields(edge: Edge) -> tuple[str, ...] | None:
    """Return the fields by which the receiver of an edge groups or replaces items; None if a function hides them."""
    facts = facts_of(edge.target.node)
    reads = [read for read in facts.reads if read.use == Use.KEY and read.port in (None, edge.target.name)]
    if facts.replaces_by or any(read.fields is None for read in reads):
        return facts.replaces_by or None
    return tuple(name for read in reads for name in names_of(read.reader) or sorted(read.fields or ()))


def could_take_changes(edge: Edge) -> bool:
    """Return whether the receiver of an edge would accept the changes of a Table there."""
    node = edge.target.node
    if not isinstance(node, TakesChanges) or settings_of(node):
        return False
    trial = copy(node)
    trial._incoming_changes = {edge.target.name: ChangeFeed("", names_of(facts_of(node).unique) or ())}
    try:
        trial._for_changes()
    except GraphError:
        return False
    return True
