"""Compute the delivery guarantee that the Status reports for each source and sink of a graph.

A guarantee says which of two risks an item runs in a crash: being lost, and being repeated. Each source and sink
promises a guarantee for its own part. A node also inherits the risks of all nodes upstream, and a supervision policy
(what a node does after an error) that drops items adds the risk of loss. "Effectively once" has neither risk. For each
risk we remember the first node that causes it, to name it to the user.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.supervision import guarantee_under
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.status.outside import Delivery

ONCE = "effectively once"

_GUARANTEE_BY_RISKS = {
    (False, False): ONCE,
    (False, True): "at least once",
    (True, False): "at most once",
    (True, True): "best effort",
}
"""The key is (may lose items, may repeat items)."""
_RISKS_BY_GUARANTEE = {name: risks for risks, name in _GUARANTEE_BY_RISKS.items()} | {"exactly once": (False, False)}
_RISKS_OF_UNKNOWN_GUARANTEE = (False, True)
"""A node may name its guarantee in its own words. That counts as a sink's default, "at least once"."""


class _Cause(NamedTuple):
    """The node that brings a risk, and the reason in words for the user."""

    node: str
    why: str


class _Risks(NamedTuple):
    """The first node on a path that may lose items, and the first that may repeat them."""

    loss: _Cause | None = None
    repeat: _Cause | None = None


def weakest(guarantees: Iterable[str]) -> str:
    """Return the guarantee for all items, if each of these guarantees holds for a part of them."""
    distinct = set(guarantees)
    if len(distinct) == 1:
        return distinct.pop()
    risks = [_RISKS_BY_GUARANTEE.get(each, _RISKS_OF_UNKNOWN_GUARANTEE) for each in distinct]
    return _GUARANTEE_BY_RISKS[any(loses for loses, _ in risks), any(repeats for _, repeats in risks)]


def deliveries(graph: Graph, promised: Mapping[str, str], *, has_store: bool) -> dict[str, Delivery]:
    """Return the Delivery of each node in `promised`, which maps sources and sinks to their own guarantees.

    `has_store` says whether the run saves checkpoints. If it does not, nothing is guaranteed.
    """
    senders = grouped((edge.target.node.name, edge.source.node.name) for edge in graph.edges)
    with_error_edge = {edge.source.node.name for edge in graph.edges if edge.source.name == "error"}
    risks: dict[str, _Risks] = {}
    for node in graph:  # in topological order, so the risks of its senders are known
        path = [risks[sender] for sender in senders.get(node.name, ())]
        path.append(_own_risks(node, promised.get(node.name, ONCE)))
        supervision = graph.supervise.get(node.name)
        if supervision is not None:
            # An item that the node refuses is not lost if an edge takes it from the port "error".
            supervised_guarantee = guarantee_under(supervision, ONCE, keeps_refused=node.name in with_error_edge)
            if supervised_guarantee != ONCE:
                why = f'the supervision "{supervision.policy}" of {node.name} drops items'
                path.append(_Risks(loss=_Cause(node.name, why)))
        risks[node.name] = _Risks(
            loss=next((each.loss for each in path if each.loss), None),
            repeat=next((each.repeat for each in path if each.repeat), None),
        )
    return {name: _delivery(own, risks[name], has_store=has_store) for name, own in promised.items()}


def _own_risks(node: Node, promised: str) -> _Risks:
    """Return the risks that a source or sink admits to by the guarantee that it promises."""
    name = node.name
    if promised not in _RISKS_BY_GUARANTEE:
        return _Risks(repeat=_Cause(name, f'{name} promises "{promised}"'))
    loses, repeats = _RISKS_BY_GUARANTEE[promised]
    if node.inputs:
        loss, repeat = f"{name} may lose items", f"{name} may get or write an item twice"
    else:  # a source
        loss, repeat = f"{name} cannot go back after a crash", f"{name} may bring an item twice"
    return _Risks(_Cause(name, loss) if loses else None, _Cause(name, repeat) if repeats else None)


def _delivery(promised: str, risks: _Risks, *, has_store: bool) -> Delivery:
    guarantee = _GUARANTEE_BY_RISKS[risks.loss is not None, risks.repeat is not None]
    if not has_store:
        return Delivery(
            "best effort", promised, nodes=(), why=f"the run has no store; with one it would be {guarantee}"
        )
    causes = [cause for cause in risks if cause is not None]
    nodes = tuple(dict.fromkeys(cause.node for cause in causes))
    return Delivery(guarantee, promised, nodes, ", and ".join(cause.why for cause in causes))
