"""Refuse to resume a view of a changing table if the way from the table to it was edited.

A *view* is a node that keeps something of the rows that it gets as changes, such as a Reduce or a Latest. It has only
what the old nodes before it have let through, and the table does not send its rows again. With another Filter, it would
keep rows that no longer match, and take back rows that it never had. So each view saves the `steps` of its changes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from itertools import zip_longest
from typing import Any

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.unread import FAILED
from streamweave_lab.errors import StateError
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.changes.steps import ChangeStep
from streamweave_lab.graph.code.instructions import PYTHON
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node

VIEW = "view"
"""The key in a snapshot's marks."""

_BUILD_ANEW = "start without resume= to build the view from all rows again"


def _steps_to(node: Node) -> list[ChangeStep]:
    """Return the steps by which changes reach a view; none for any other node."""
    if not (feeds := changes_into(node)):
        return []
    facts = declared_facts(node)
    is_view = facts.depends_on_order and facts.keeps != "all"
    return [step for port in sorted(feeds) for step in feeds[port].steps] if is_view else []


def view_marks(node: Node) -> dict[str, Any]:
    """Return what to save with the state of a view."""
    steps = _steps_to(node)
    return {VIEW: {"python": PYTHON, "steps": [*map(list, steps)]}} if steps else {}


def check_views(graph: Graph, kept: Mapping[str, NodeSnapshot], *, allow_changed: bool) -> None:
    """Raise StateError if the rows of a view would have been other ones in this graph."""
    failed = {name for name, each in kept.items() if FAILED in each.marks}  # it must be corrected
    for name, snapshot in kept.items():
        if snapshot.state is not None:
            for problem in _edits_before(graph[name], snapshot.marks.get(VIEW, {}), failed, allow_changed):
                raise StateError(problem)


def _edits_before(node: Node, saved: Mapping[str, Any], failed: Collection[str], allow_changed: bool) -> Iterator[str]:
    old_steps = [ChangeStep(*step) for step in saved.get("steps", ())]
    for was, now in zip_longest(old_steps, _steps_to(node)):
        if was is None or now is None or was.port != now.port:
            yield f"{node.name} has kept its rows by another way through the graph; restore that, or {_BUILD_ANEW}"
        elif (step := now.port.rpartition(".")[0]) in failed:
            continue
        elif was.arguments != now.arguments:
            yield f"{node.name} has the rows that {step} gave before it was edited; undo that, or {_BUILD_ANEW}"
        elif was.code != now.code and saved["python"] == PYTHON and not allow_changed:
            yield (
                f"{node.name} has the rows that {step} gave before its function was edited; if it gives the same "
                f"results for them, pass allow_changed=True to continue; otherwise {_BUILD_ANEW}"
            )


def why_views_lack_rows(graph: Graph, saved: Collection[str]) -> str:
    """Return a clause if the graph has new views of tables that have sent their rows already; otherwise ""."""
    new = [node for node in graph if node.name not in saved]
    lacking = [node.name for node in new if any(step.port.rpartition(".")[0] in saved for step in _steps_to(node))]
    return f"{', '.join(lacking)} would get only the rows that change from now on; {_BUILD_ANEW}" if lacking else ""


def check_none_lack_rows(graph: Graph, emptied: Collection[str]) -> None:
    """Raise StateError if one of these nodes, which must begin without their state, is a view."""
    if emptied and (why := why_views_lack_rows(graph, graph.nodes.keys() - emptied)):
        raise StateError(why)
