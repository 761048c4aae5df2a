"""Find the weakest guarantee on the paths to each sink, and the nodes that are the cause."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.supervision import guarantee_under
from streamweave_lab.status.outside import Delivery

ONCE = "effectively once"

_NAMES = {
    (False, False): ONCE, (False, True): "at least once", (True, False): "at most once", (True, True): "best effort",
}  # fmt: skip
"""By whether items may be lost, and whether they may be repeated."""
_RISKS = {name: risks for risks, name in _NAMES.items()} | {"exactly once": (False, False)}
_OWN_WORDS = (False, True)
"""Any other guarantee counts as a sink's default, "at least once"."""


class _Cause(NamedTuple):
    node: str
    why: str


class _Risks(NamedTuple):
    """The first node on a path that may lose items, and the first that may repeat them."""

    loss: _Cause | None = None
    repeat: _Cause | None = None


def weakest(guarantees: Iterable[str]) -> str:
    """Return what is left if each of these guarantees holds for a part of the items."""
    found = set(guarantees)
    if len(found) == 1:
        return found.pop()
    risks = [_RISKS.get(each, _OWN_WORDS) for each in found]
    return _NAMES[any(loses for loses, _ in risks), any(repeats for _, repeats in risks)]


def deliveries(graph: Graph, promised: Mapping[str, str], *, has_store: bool) -> dict[str, Delivery]:
    """Return the Delivery of each source and sink in `promised`, which has what they promise by themselves."""
    senders: dict[str, list[str]] = defaultdict(list)
    for edge in graph.edges:
        senders[edge.target.node.name].append(edge.source.node.name)
    keep_refused = {edge.source.node.name for edge in graph.edges if edge.source.name == "error"}
    risks: dict[str, _Risks] = {}
    for node in graph:  # senders first
        path = [*(risks[sender] for sender in senders[node.name]), _of_promise(node, promised.get(node.name, ONCE))]
        how = graph.supervise.get(node.name)
        if how is not None and guarantee_under(how, ONCE, keeps_refused=node.name in keep_refused) != ONCE:
            path.append(_Risks(_Cause(node.name, f'the supervision "{how.policy}" of {node.name} drops items')))
        risks[node.name] = _Risks(*(next(filter(None, causes), None) for causes in zip(*path, strict=True)))
    return {name: _delivery(own, risks[name], has_store=has_store) for name, own in promised.items()}


def _of_promise(node: Node, promised: str) -> _Risks:
    name = node.name
    if promised not in _RISKS:
        return _Risks(repeat=_Cause(name, f'{name} promises "{promised}"'))
    loses, repeats = _RISKS[promised]
    if node.inputs:
        loss, repeat = f"{name} may lose items", f"{name} may get or write an item twice"
    else:
        loss, repeat = f"{name} cannot go back after a crash", f"{name} may bring an item twice"
    return _Risks(_Cause(name, loss) if loses else None, _Cause(name, repeat) if repeats else None)


def _delivery(promised: str, risks: _Risks, *, has_store: bool) -> Delivery:
    guarantee = _NAMES[risks.loss is not None, risks.repeat is not None]
    if not has_store:
        return Delivery("best effort", promised, (), f"the run has no store; with one it would be {guarantee}")
    causes = [cause for cause in risks if cause is not None]
    nodes = tuple(dict.fromkeys(cause.node for cause in causes))
    return Delivery(guarantee, promised, nodes, ", and ".join(cause.why for cause in causes))
