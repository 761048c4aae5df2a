"""Find the bottleneck of a run, what holds its frontier back, and which nodes are in trouble."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from streamweave_lab.showing import how_many, instant
from streamweave_lab.status.document import EdgeStatus, NodeStatus, Status
from streamweave_lab.status.lag import falls_behind


@dataclass(frozen=True)
class Explanation:
    """The answer to one question about a run: a sentence, and the facts behind it."""

    question: str
    """"frontier", "bottleneck", "ready", "pause", "lag", "losses", "late", "trouble" or "checkpoint"."""
    sentence: str
    facts: dict[str, Any] = field(default_factory=dict)
    """For programs, ready for JSON. There is always a `cause`. Numbers are seconds or counts of items."""


# --- Nodes and edges ---

HANGS_SECONDS = 30.0
"""A call that takes longer than this hangs, unless such calls are usual for its node."""

Found = tuple[str, str, dict[str, Any]]
"""A cause, the words for it, and facts."""


def trouble_of(node: NodeStatus) -> Found | None:
    """Return what is wrong with a node, in words that follow its name; None if it is well."""
    if node.state in ("ended", "failed"):
        return None
    if node.server is not None and node.is_away:
        return "server away", f"cannot reach its server {node.server.address}", {"server": node.server.address}
    if node.resting_seconds is not None:
        facts = {"seconds": node.resting_seconds, "restarts": node.restarts}
        return "resting node", "has failed and will be restarted", facts
    patience = node.hangs_after or HANGS_SECONDS
    if node.oldest_seconds is not None and node.oldest_seconds >= patience:
        more = f" (1 of {node.held:,} in flight)" if node.held > 1 else ""
        said = f"has waited more than {patience:.0f} s for the result of an item{more}"
        return "hanging item", said, {"seconds": node.oldest_seconds, "held": node.held}
    return None


def name_of(edge: EdgeStatus) -> str:
    """Return the name of an edge, such as "parse.out -> delays.in"."""
    return f"{edge.source} -> {edge.target}"


def blocked_edges(status: Status) -> list[str]:
    """Return the full edges on which a sender is waiting for room."""
    return [name_of(edge) for edge in status.edges if edge.blocked and edge.queued >= edge.capacity]


def stuck(status: Status) -> bool:
    """Return whether nodes wait for room and no node is working, so that nothing can move."""
    # The run knows whether its nodes just wait for a live source or for the next commit. It says so only while it runs.
    if status.cluster is not None or status.state == "running":
        return "stuck" in status.causes
    return bool(blocked_edges(status)) and not any(node.state == "busy" for node in status.nodes)


def edge_facts(status: Status, name: str) -> dict[str, Any]:
    """Return how full an edge is, and for what share of the run its sender has waited."""
    edge = _edge(status, name)
    share = edge.blocked_seconds / status.uptime if status.uptime else 0.0
    return {"queued": edge.queued, "capacity": edge.capacity, "blocked_share": round(share, 4)}


def _edge(status: Status, name: str) -> EdgeStatus:
    return next(edge for edge in status.edges if name_of(edge) == name)


def _node_of(port: str) -> str:
    return port.rpartition(".")[0]  # the name of a node may contain dots


def _queued_before(status: Status, node: NodeStatus) -> dict[str, int]:
    """Return the items that wait for a node, by edge."""
    return {name_of(e): e.queued for e in status.edges if e.queued and _node_of(e.target) == node.name}


# --- The bottleneck ---


def bottleneck(status: Status) -> Explanation:
    """Return which node slows the run down."""
    if status.state in ("stopped", "failed"):
        return Explanation("bottleneck", "none: the run has ended", {"cause": "none"})
    if stuck(status) and status.state == "running" and (full := blocked_edges(status)):
        facts: dict[str, Any] = {"cause": "stuck", "edges": full, "edge": full[-1], **edge_facts(status, full[-1])}
        return Explanation("bottleneck", f"no single node: {', '.join(full)} wait for each other", facts)
    if status.bottleneck is None or status.bottleneck_node is None:
        busiest = max(status.nodes, key=lambda node: (node.load or 0.0, node.run_seconds), default=None)
        more = {} if busiest is None else {"busiest": busiest.name, **_work_of(status, busiest)}
        return Explanation("bottleneck", f"none: {_why_none(status)}", {"cause": "none"} | more)
    node, said = status.node(status.bottleneck_node), status.bottleneck
    facts = {"cause": "slow node", "node": node.name, **_work_of(status, node)}
    if (name := status.bottleneck_edge) is not None:
        facts |= {"edge": name, "waiting": _node_of(_edge(status, name).source), **edge_facts(status, name)}
        if node.held and facts["queued"] >= facts["capacity"]:
            said += f"; {node.name} itself holds {node.held:,}"
    if (trouble := trouble_of(node)) is not None:
        said += "" if node.is_away else f"; {node.name} {trouble[1]}"
        facts |= {"trouble": trouble[0], "seconds": trouble[2].get("seconds")}
    return Explanation("bottleneck", said, facts)


def _why_none(status: Status) -> str:
    if away := [node.name for node in status.nodes if node.is_away]:
        return f"no node is too slow, but the server of {', '.join(away)} is away"
    if status.state == "running" and (behind := [node.name for node in status.nodes if falls_behind(node)]):
        return f"no step is too slow, but the lag of {', '.join(behind)} grows"
    return "all nodes keep up with their input"


def _work_of(status: Status, node: NodeStatus) -> dict[str, Any]:
    """Return for what share of the run a node had work and was working itself, and how busy it is now."""
    whole = status.uptime or 1.0
    busy, ran = node.busy_seconds / whole, node.run_seconds / whole
    lately = {"load": node.load and round(node.load, 4), "slots": node.slots, "slots_used": node.slots_used}
    return {"busy_share": round(busy, 4), "run_share": round(ran, 4), "held": node.held} | lately


# --- The frontier ---


def frontier(status: Status) -> Explanation:
    """Return what holds the frontier of the run back. Of several causes it names the one to deal with first."""
    facts: dict[str, Any] = {"frontier": status.frontier, "held_by": status.frontier_held_by, "lag": status.lag}
    cause, because, more = _held_back_by(status)
    if (held := status.frontier_split) is not None:
        facts |= {"split": held.split, "split_of": held.source, "split_state": held.state}
        # Whichever node has the items now, the frontier will not pass this split.
        because += "" if held.sentence in because else f"; {held.sentence}"
    at = "there is no frontier yet" if status.frontier is None else f"the frontier is at {instant(status.frontier)}"
    return Explanation("frontier", f"{at}: {because}", {"cause": cause} | facts | more)


def _held_back_by(status: Status) -> Found:
    failed = next((node.name for node in status.nodes if node.state == "failed"), None)
    if failed is not None:
        return "failed node", f"{failed} has failed, so nothing moves any more", {"node": failed}
    if status.state in ("stopped", "created", "starting"):
        said = "the run has stopped" if status.state == "stopped" else "the run has not started"
        return status.state, said, {}
    if status.state == "paused":
        seconds = status.pause.seconds if status.pause else None
        return "pause", "the run is paused; resume or step it to continue", {"seconds": seconds}
    if status.loop.stalled_seconds:
        by = status.loop.blocked_by or "something"
        return "stalled loop", f"{by} blocks the event loop", {"seconds": status.loop.stalled_seconds}
    if (found := status.standstill) is not None and (found.cause != "silent source" or not _is_slow(status)):
        return _source(status, status.node(found.source))
    if status.frontier_held_by is None:
        return _no_holder(status)
    holder = status.node(status.frontier_held_by)
    if status.frontier is None and status.frontier_split is not None and not (holder.held or holder.sent):
        holder = status.node(status.frontier_split.source)  # a shard only knows from which step it has heard nothing
    if (holder.resting_seconds is not None or holder.is_away) and (trouble := trouble_of(holder)) is not None:
        return trouble[0], f"{holder.name} {trouble[1]}", {"node": holder.name} | trouble[2]
    if holder.state == "blocked" and (blocked := _blocked(status, holder)):
        return blocked
    return _source(status, holder) if holder.role == "source" else _step(status, holder)


def _is_slow(status: Status) -> bool:
    """Return whether items that are still in flight hold the frontier back."""
    return status.frontier_held_by is not None and status.frontier_held_by == status.bottleneck_node


def _no_holder(status: Status) -> Found:
    sources = [node for node in status.nodes if node.role == "source"]
    facts = {"sources": {node.name: {"state": node.state, "newest": node.newest} for node in sources}}
    names = ", ".join(node.name for node in sources)
    if all(node.newest is None for node in sources):
        said = f"no source has event time ({names}); give one time=, a function that returns the event time of an item"
        return "no event time", said, facts
    return "idle sources", f"all sources with event time have ended or are idle ({names})", facts


def _source(status: Status, node: NodeStatus) -> Found:
    facts = {
        "source": node.name,
        "state": node.state,
        "newest": node.newest,
        "position": node.position,
        "backlog": node.backlog,
        "quiet_seconds": node.quiet_seconds,
    }
    found = status.standstill if status.standstill and status.standstill.source == node.name else None
    if node.is_away and (trouble := trouble_of(node)) is not None:
        return trouble[0], f"{node.name} {trouble[1]}", facts | trouble[2]
    if node.newest is None and not (node.splits and node.splits.is_away):
        return "missing watermark", f"{node.name} has not sent an item yet", facts
    ahead = [n.name for n in status.nodes if n.role == "source" and n.frontier is not None and _is_ahead(n, node)]
    if found is not None:
        said = found.sentence
        if ahead and found.cause == "silent source" and node.splits is None:
            said += f"; with idle_after= the run would continue with {', '.join(ahead)} alone"
        return found.cause, said, facts | {"ahead": ahead}
    if (held := status.frontier_split) is not None and held.source == node.name:
        return "source at work", held.sentence, facts | {"ahead": ahead}
    said = f"{node.name} is furthest behind, and sends items" if ahead else f"it follows {node.name}, which sends items"
    return "source at work", said, facts | {"ahead": ahead}


def _is_ahead(other: NodeStatus, node: NodeStatus) -> bool:
    return other is not node and (other.frontier or 0.0) > (node.frontier or 0.0)


def _step(status: Status, node: NodeStatus) -> Found:
    queued = _queued_before(status, node)
    waiting = how_many(sum(queued.values()), "item")
    facts = {"node": node.name, "state": node.state, "held": node.held, "queued": queued}
    if node.held:
        more = f"; {waiting} waiting before it" if queued else ""
        held = how_many(node.held, "item")
        if (trouble := trouble_of(node)) is not None:
            return trouble[0], f"{node.name} {trouble[1]}{more}", facts | trouble[2]
        if node.state == "busy":
            return "item in flight", f"{node.name} has {held} in flight{more}", facts
        said = f"{node.name} holds {held} until the frontier of its input passes them{more}"
        return "item held", said, facts | {"input_frontier": node.frontier}
    if queued and node.state == "idle" and status.cluster is None:  # between shards, items wait for a commit
        said = f"{node.name} leaves {waiting} on {', '.join(queued)} because it waits for its other inputs"
        return "blocked edge", said, facts | {"edges": {edge: edge_facts(status, edge) for edge in queued}}
    if queued:
        return "item in flight", f"{node.name} has yet to take {waiting}", facts
    return "step at work", f"{node.name} has not passed it on yet", facts


def _blocked(status: Status, node: NodeStatus) -> Found | None:
    """Return the full edge for which a node waits, and the slow node behind it."""
    edge = _last_full_edge(status, node.name)
    if edge is None or edge.queued < edge.capacity:
        if (slowest := status.bottleneck_node) in (None, node.name):
            return None
        said = f"{node.name} waits because {slowest} {(trouble_of(status.node(slowest)) or ('', 'is slow'))[1]}"
        return "blocked edge", said, {"node": node.name, "edge": status.bottleneck_edge, "slow": slowest}
    name, slow = name_of(edge), status.node(_node_of(edge.target))
    facts = {"node": node.name, "edge": name, **edge_facts(status, name), "slow": slow.name, "held": slow.held}
    trouble = trouble_of(slow)
    why = f"{slow.name} {trouble[1] if trouble else 'is slow'}"
    said = f"{node.name} is blocked: {name} is full ({edge.queued:,} of {edge.capacity:,}) because {why}"
    return "blocked edge", said, facts


def _last_full_edge(status: Status, node: str) -> EdgeStatus | None:
    """Follow a chain of blocked nodes downstream, and return the last edge on which one of them waits."""
    found: EdgeStatus | None = None
    while step := next((e for e in status.edges if e.blocked and _node_of(e.source) == node), None):
        found, node = step, _node_of(step.target)
    return found
