"""Keep with each node's snapshot what its results lack, so that a resume carries the losses along with the results.

The counters of a run on one event loop begin at 0, also after a resume, because monitoring takes each rise for a new
loss. So earlier losses are kept apart from them, and become `Status.earlier_losses`. On a shard of a cluster the
counters go on from the mark "counts". There `LOSSES` has only the rest, so that nothing is in both.

The other marks say what would be lost with the node itself, because a later graph that lacks it cannot ask it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from streamweave_lab.engine.core.leftovers import held_by
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.copying.ownership import users_attributes
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Node, role_of
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.port import In, Out
from streamweave_lab.status.losses import Loss, losses_of_node, summed

LOSSES = "losses"
"""The key of a list of `[place, cause, items]`. A place may be a node that the graph no longer has."""
HELD = "held"
"""The key of the number of items that wait in the saved state, as in open windows."""
KEEPS = "keeps"
"""The key of what else the state has: "nothing"; "results" that later ones build on, such as totals; or "other"."""

_WITHOUT_LASTING_RESULTS = ("item", "windows", "joined windows")
"""The kinds of `Facts.lineage` in which no result builds on an earlier one."""


def remembers(node: Node) -> bool:
    """Return whether it may matter to a node that it has missed earlier items. It does to all sources and sinks."""
    if role_of(node) != "step" or users_hook(node, ("snapshot",)):
        return True
    if not facts_of(node).depends_on_order:
        return False
    # A user's node without `snapshot` may still gather something in its attributes.
    has_attributes = any(not isinstance(value, In | Out) for value in users_attributes(node).values())
    return has_attributes or type(node).snapshot is not Node.snapshot or bool(users_hook(node, ("opened", "finished")))


def loss_marks(runner: NodeRunner, state: Any) -> dict[str, Any]:
    """Return the marks for a snapshot of this node, whose own part is `state`."""
    node, facts = runner.node, runner.facts
    losses = [*runner.earlier_losses]
    if not runner.core.graph.continues_counts:
        losses += _lasting(node.name, runner.dropped_by)
    # The rows that wait in a sink of files or tables are written when this checkpoint is committed.
    held = 0 if runner.works_apart and role_of(node) == "sink" else held_by(runner)
    if held and state is None and node.inputs and facts.depends_on_order:  # no resume brings these items back
        losses.append(Loss(node.name, "left", held))
    marks: dict[str, Any] = {KEEPS: "other" if remembers(node) else "nothing"}
    has_only_held_items = facts.postpones or facts.sends == "items" or facts.lineage in _WITHOUT_LASTING_RESULTS
    if state is not None and role_of(node) == "step" and runner.has_had_items and not has_only_held_items:
        marks[KEEPS] = "results"
    if facts.keeps == "failures":  # unlike the results in other sinks, dead letters are items that still wait
        held = len(facts.contents() or ())
    if held and state is not None:
        marks[HELD] = held
    return with_losses(marks, losses)


def with_losses(marks: dict[str, Any], losses: Iterable[Loss]) -> dict[str, Any]:
    """Return `marks` with further losses."""
    entries = [[loss.place, loss.cause, loss.items] for loss in summed([*_listed_in(marks), *losses])]
    return marks | {LOSSES: entries} if entries else marks


def saved_losses(name: str, marks: Mapping[str, Any], *, counts_go_on: bool = False) -> tuple[Loss, ...]:
    """Return the losses in the marks of the node `name`. If its `counts_go_on`, leave out those that they have."""
    counted = {} if counts_go_on else marks.get("counts", {}).get("dropped_by", {})
    return summed([*_listed_in(marks), *_lasting(name, counted)])


def discarded_with(name: str, marks: Mapping[str, Any]) -> list[Loss]:
    """Return what is lost if the state of the node `name`, which has these marks, is dropped."""
    held = marks.get(HELD, 0)
    return [Loss(name, "discarded", held)] if held or marks.get(KEEPS) == "results" else []


def summed_marks(saved: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the marks of this module for a node that had these on several shards. One shard must get them."""
    marks: dict[str, Any] = {HELD: sum(each.get(HELD, 0) for each in saved)}
    if any(each.get(KEEPS) == "results" for each in saved):
        marks[KEEPS] = "results"
    return with_losses(marks, (loss for each in saved for loss in _listed_in(each)))


def _listed_in(marks: Mapping[str, Any]) -> list[Loss]:
    return [Loss(place, cause, items, is_earlier=True) for place, cause, items in marks.get(LOSSES, ())]


def _lasting(name: str, by_cause: Mapping[str, int]) -> list[Loss]:
    """Return a node's losses, without the items that were in flight at an end, because those come again."""
    losses = losses_of_node(name, 0, by_cause, None)
    return [Loss(name, loss.cause, loss.items, is_earlier=True) for loss in losses if loss.cause != "end"]
