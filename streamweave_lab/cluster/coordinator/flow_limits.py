"""Tell the senders between shards how many items they may safely have on their way, from the speed of all nodes.

A sender also finds that out by itself, but only from commits, and so needs seconds to get from a few to thousands.
"""

from __future__ import annotations

from math import inf

from streamweave_lab.cluster.exchange.flow import FEWEST_ITEMS, Assured
from streamweave_lab.cluster.plan.shard_graph import exchange_name
from streamweave_lab.cluster.plan.spread import EdgePlan, SpreadPlan
from streamweave_lab.graph.drawing.shape import split_port
from streamweave_lab.status.document import EdgeStatus, Status

_SECONDS = 1.5
_MOST = 50_000
"""Items. Above this the speed of the store matters, which only commits show."""
_TRUST_PASSED, _TRUST_UNREACHED = 1000, 30
"""How many more items one item vouches for: at a node that it has passed, and at one that none has reached yet."""
_BUSY = 0.8
"""With this load, the nodes after an edge set the pace."""
_YOUNG_SECONDS = 5.0
"""For so long after the start, loads are too low to tell."""


def assured_items(plan: SpreadPlan, status: Status) -> dict[str, Assured]:
    """Return by edge between shards each sender's share of what the later nodes work off in `_SECONDS`, if known."""
    if not plan.exchanged:
        return {}
    outs: dict[str, list[EdgeStatus]] = {}
    for edge in status.edges:
        outs.setdefault(split_port(edge.source)[0], []).append(edge)
    takes: dict[str, float] = {}
    loads: dict[str, float] = {}
    for node in reversed(status.nodes):
        later = [loads[split_port(edge.target)[0]] for edge in outs.get(node.name, ())]
        loads[node.name] = (node.load or 0.0) + sum(later)
        done = sum(node.items_in.values()) - node.unfinished
        if done <= 0 or node.seconds_each is None:
            takes[node.name] = inf if node.kind in ("Count", "Collect") else 0.0
            continue
        items = min(_SECONDS / node.seconds_each if node.seconds_each else inf, _TRUST_PASSED * done)
        for edge in outs.get(node.name, ()):
            items = min(items, _takes_for(edge, takes[split_port(edge.target)[0]], done))
        takes[node.name] = items
    senders = _senders(plan, status)
    found = {}
    for each in plan.exchanged:
        sender, receiver = each.edge.source.node.name, each.edge.target.node.name
        share = int(min(max(takes[receiver], FEWEST_ITEMS), _MOST)) // senders[sender]
        node = status.node(receiver)
        is_young = node.busy_seconds + node.idle_seconds + node.blocked_seconds < _YOUNG_SECONDS
        may_be_busy = is_young or loads[receiver] >= _BUSY
        found[exchange_name(each.edge)] = Assured(share, is_slow=may_be_busy and takes[receiver] < _MOST)
    return found


def _takes_for(edge: EdgeStatus, after: float, done: int) -> float:
    """Return how many items a node may take, which has `done` so many, if its receiver on `edge` may get `after`."""
    if edge.sent:
        return after * done / edge.sent
    if after or split_port(edge.source)[1] in ("error", "late"):
        return inf
    return _TRUST_UNREACHED * done


def _senders(plan: SpreadPlan, status: Status) -> dict[str, int]:
    """Return by node on how many shards it can have items. A source with one split has them on one.

    With a sixteenth of the allowance, that shard would send single items, which look slow and keep the allowance low.
    """
    ins: dict[str, list[EdgePlan]] = {}
    for each in plan.edges:
        ins.setdefault(each.edge.target.node.name, []).append(each)
    found: dict[str, int] = {}
    for node in status.nodes:
        shards, edges = len(plan.places[node.name]), ins.get(node.name, ())
        if node.splits is not None:
            shards = min(shards, sum(node.splits.counts.values()) or shards)
        elif edges and all(each.how == "local" for each in edges):
            shards = min(shards, sum(found[each.edge.source.node.name] for each in edges))
        found[node.name] = shards
    return found
