"""Explain in words what slows a run down, what holds its frontier back, and which nodes are in trouble.

`run.explain()` calls `bottleneck`, `frontier` and `trouble_of`. They read only the Status, in which the engine has
already named the slowest node and the node that holds the frontier, and they add the reason and the facts behind it.

The frontier is the event time up to which the run has finished its work. It cannot pass an item that is still queued or
held in a node, nor the watermark of the slowest source, which is the event time that this source has reached. A split
is one file or partition of a source. A standstill is a source whose event time does not advance.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from streamweave_lab.helpers.showing import duration, how_many, instant
from streamweave_lab.status.condition import Condition, reasons_of
from streamweave_lab.status.diagnosis.standstill import makes_watermarks
from streamweave_lab.status.document import EdgeStatus, NodeStatus, Status
from streamweave_lab.status.lag import falls_behind
from streamweave_lab.status.signals.process import is_starved


@dataclass(frozen=True)
class Explanation:
    """The answer to one question about a run: a sentence, and the facts behind it."""

    question: str
    """Which question it answers, such as "frontier", "bottleneck", "ready", "losses" or "trouble"."""
    sentence: str
    facts: dict[str, Any] = field(default_factory=dict)
    """For programs, ready for JSON. There is always a `cause`. Numbers are seconds or counts of items."""


# --- Nodes and edges ---

HANGS_SECONDS = 30.0
"""A call that takes longer than this hangs, unless such calls are usual for its node."""


def trouble_of(node: NodeStatus) -> Condition | None:
    """Return what is wrong with a node; None if it is well."""
    if node.state in ("ended", "failed"):
        return None
    if node.server is not None and node.is_away:
        return Condition(
            "server away",
            f"{node.name} cannot reach its server {node.server.address}",
            {"node": node.name, "server": node.server.address},
        )
    if node.resting_seconds is not None:  # the time until its restart
        facts = {"node": node.name, "seconds": node.resting_seconds, "restarts": node.restarts}
        return Condition("resting node", f"{node.name} has failed and will be restarted", facts)
    limit = node.hangs_after or HANGS_SECONDS
    if node.oldest_seconds is not None and node.oldest_seconds >= limit:  # the age of its oldest open call
        in_flight = f" (1 of {node.held:,} in flight)" if node.held > 1 else ""
        text = f"{node.name} has waited more than {limit:.0f} s for the result of an item{in_flight}"
        return Condition("hanging item", text, {"node": node.name, "seconds": node.oldest_seconds, "held": node.held})
    return None


def blocked_edges(status: Status) -> list[str]:
    """Return the full edges on which a sender is waiting for room."""
    return [edge.name for edge in status.edges if edge.blocked and edge.queued >= edge.capacity]


def stuck(status: Status) -> bool:
    """Return whether nodes wait for room and no node is working, so that nothing can move."""
    # Trust the run's own verdict where it gives one: it knows whether nodes merely wait for input or for a checkpoint.
    if status.cluster is not None or status.state == "running":
        return "stuck" in status.causes
    return bool(blocked_edges(status)) and not any(node.state == "busy" for node in status.nodes)


def edge_facts(status: Status, name: str) -> dict[str, Any]:
    """Return how full an edge is, and for what share of the run its sender has waited."""
    edge = _edge(status, name)
    share = edge.blocked_seconds / status.uptime if status.uptime else 0.0
    return {"queued": edge.queued, "capacity": edge.capacity, "blocked_share": round(share, 4)}


def _edge(status: Status, name: str) -> EdgeStatus:
    return next(edge for edge in status.edges if edge.name == name)


# --- The bottleneck ---


def bottleneck(status: Status) -> Explanation:
    """Return which node, or which edge between shards, slows the run down."""
    if status.state in ("stopped", "failed"):
        return Explanation("bottleneck", "none: the run has ended", {"cause": "none"})
    if stuck(status) and status.state == "running" and (full := blocked_edges(status)):
        facts: dict[str, Any] = {"cause": "stuck", "edges": full, "edge": full[-1], **edge_facts(status, full[-1])}
        return Explanation("bottleneck", f"no single node: {', '.join(full)} wait for each other", facts)
    if status.bottleneck and status.bottleneck_node is None:
        facts = {"cause": bottleneck_cause(status), "edge": status.bottleneck_edge}
        return Explanation("bottleneck", status.bottleneck, facts)
    # `status.bottleneck` is the engine's sentence about the slowest node.
    if status.bottleneck is None or status.bottleneck_node is None:
        busiest = max(status.nodes, key=lambda node: (node.load or 0.0, node.run_seconds), default=None)
        busiest_facts = {} if busiest is None else {"busiest": busiest.name, **_load_facts(status, busiest)}
        return Explanation("bottleneck", f"none: {_why_no_bottleneck(status)}", {"cause": "none"} | busiest_facts)
    node = status.node(status.bottleneck_node)
    text = status.bottleneck
    facts = {"cause": "slow node", "node": node.name, **_load_facts(status, node)}
    if (name := status.bottleneck_edge) is not None:
        facts |= {"edge": name, "waiting": _edge(status, name).sender, **edge_facts(status, name)}
        if node.held and facts["queued"] >= facts["capacity"]:
            text += f"; {node.name} itself holds {node.held:,}"
    if node.limited_by is not None:
        facts["limited_by"] = node.limited_by
    if (trouble := trouble_of(node)) is not None:
        if not node.is_away:  # the sentence of the Status says that already
            text += f"; {trouble.text}"
        facts |= {"trouble": trouble.cause, "seconds": trouble.facts.get("seconds")}
    return Explanation("bottleneck", text, facts)


def bottleneck_cause(status: Status) -> str:
    """Return the kind of bottleneck that a Status has."""
    if status.bottleneck_node or status.bottleneck_edge:
        return "slow node" if status.bottleneck_node else "slow exchange"
    return "starved process" if is_starved(status) else "busy loop"


def _why_no_bottleneck(status: Status) -> str:
    """Say why a run has no bottleneck."""
    if away := [node.name for node in status.nodes if node.is_away]:
        return f"no node is too slow, but the server of {', '.join(away)} is away"
    if status.state == "running" and (behind := [node.name for node in status.nodes if falls_behind(node)]):
        return f"no step is too slow, but the lag of {', '.join(behind)} grows"
    return "all nodes keep up with their input"


def _load_facts(status: Status, node: NodeStatus) -> dict[str, Any]:
    """Return for what share of the run a node had work and was working itself, and how busy it is now."""
    uptime = status.uptime or 1.0
    busy, ran = node.busy_seconds / uptime, node.run_seconds / uptime
    # `load` is its share of busy time just now, or None. `slots` is how many items it can work on at once.
    lately = {"load": node.load and round(node.load, 4), "slots": node.slots, "slots_used": node.slots_used}
    return {"busy_share": round(busy, 4), "run_share": round(ran, 4), "held": node.held} | lately


# --- The frontier ---


def frontier(status: Status) -> Explanation:
    """Return what holds the frontier of the run back. Of several causes it names the one to deal with first."""
    facts: dict[str, Any] = {"frontier": status.frontier, "held_by": status.frontier_held_by, "lag": status.lag}
    cause, because, more_facts = _held_back_by(status)
    if (split := status.frontier_split) is not None:
        # Whichever node has the items now, the frontier will not pass this split. Name it unless the cause has.
        if (more_facts.get("source"), more_facts.get("split")) != (split.source, split.split):
            because += f"; {split.sentence}"
        more_facts |= {"split": split.split, "split_of": split.source, "split_state": split.state}
    at = "there is no frontier yet" if status.frontier is None else f"the frontier is at {instant(status.frontier)}"
    return Explanation("frontier", f"{at}: {because}", {"cause": cause} | facts | more_facts)


def _held_back_by(status: Status) -> Condition:
    """Return why the frontier does not advance. The state of the whole run comes before single nodes."""
    failed = next((node.name for node in status.nodes if node.state == "failed"), None)
    if failed is not None:
        return Condition("failed node", f"{failed} has failed, so nothing moves any more", {"node": failed})
    if status.state in ("stopped", "created", "starting"):
        text = "the run has stopped" if status.state == "stopped" else "the run has not started"
        return Condition(status.state, text, {})
    if status.state == "paused":
        seconds = status.pause.seconds if status.pause else None
        return Condition("pause", "the run is paused; resume or step it to continue", {"seconds": seconds})
    if status.loop.stalled_seconds:
        by = status.loop.blocked_by or "something"
        return Condition("stalled loop", f"{by} blocks the event loop", {"seconds": status.loop.stalled_seconds})
    # A silent source is not the first cause while a slow node still works on its earlier items.
    bottleneck_holds = status.frontier_held_by is not None and status.frontier_held_by == status.bottleneck_node
    if (standstill := status.standstill) is not None and (standstill.cause != "silent source" or not bottleneck_holds):
        return _explain_source(status, status.node(standstill.source))
    if status.frontier_held_by is None:
        return _explain_no_holder(status)
    holder = status.node(status.frontier_held_by)
    if status.frontier is None and status.frontier_split is not None and not (holder.held or holder.sent):
        # A worker may blame a step that has had no items at all. The cause is the source before that step.
        holder = status.node(status.frontier_split.source)
    # The holder waits for its restart, or for its server.
    if (holder.resting_seconds is not None or holder.is_away) and (trouble := trouble_of(holder)) is not None:
        return trouble
    if holder.state == "blocked" and (blocked := _explain_blocked(status, holder)):
        return blocked
    return _explain_source(status, holder) if makes_watermarks(holder) else _explain_step(status, holder)


def _explain_no_holder(status: Status) -> Condition:
    """Explain a frontier that no node holds back."""
    sources = [node for node in status.nodes if makes_watermarks(node)]
    facts = {"sources": {node.name: {"state": node.state, "newest": node.newest} for node in sources}}
    names = ", ".join(node.name for node in sources)
    if all(node.newest is None for node in sources):
        text = f"no source has event time ({names}); give one time=, a function that returns the event time of an item"
        return Condition("no event time", text, facts)
    return Condition("idle sources", f"all sources with event time have ended or are idle ({names})", facts)


def _explain_source(status: Status, node: NodeStatus) -> Condition:
    """Explain why a source holds the frontier back."""
    facts = {
        "source": node.name,
        "state": node.state,
        "newest": node.newest,
        "position": node.position,
        "backlog": node.backlog,
        "quiet_seconds": node.quiet_seconds,
    }
    standstill = status.standstill if status.standstill and status.standstill.source == node.name else None
    if node.is_away and (trouble := trouble_of(node)) is not None:
        return trouble._replace(facts=facts | trouble.facts)
    # `newest` is the latest event time that it has sent. Splits that cannot be reached are explained further down.
    if node.newest is None and not (node.splits and node.splits.is_away):
        return Condition("missing watermark", f"{node.name} has not sent an item yet", facts)
    ahead = [
        n.name
        for n in status.nodes
        if makes_watermarks(n) and n.frontier is not None and n.frontier > (node.frontier or 0.0)
    ]
    if standstill is not None:
        text = standstill.sentence
        if ahead and standstill.cause == "silent source" and node.splits is None:
            text += f"; with idle_after= the run would continue with {', '.join(ahead)} alone"
        if standstill.split is not None:
            facts["split"] = standstill.split
        return Condition(standstill.cause, text, facts | {"ahead": ahead})
    if node.stands_for is not None:
        text = (
            f"{node.name} sends items, and its watermark moves again after {duration(node.stands_for)} of event time: "
            "it was promised under a smaller lag or at a drain, and never goes back"
        )
        return Condition("source at work", text, facts | {"ahead": ahead, "stands_for": node.stands_for})
    if (split := status.frontier_split) is not None and split.source == node.name:
        return Condition("source at work", split.sentence, facts | {"ahead": ahead, "split": split.split})
    text = f"{node.name} is furthest behind, and sends items" if ahead else f"it follows {node.name}, which sends items"
    return Condition("source at work", text, facts | {"ahead": ahead})


def _explain_step(status: Status, node: NodeStatus) -> Condition:
    """Explain why a step or sink holds the frontier back."""
    queued = {edge.name: edge.queued for edge in status.edges if edge.queued and edge.receiver == node.name}
    waiting = how_many(sum(queued.values()), "item")
    facts = {"node": node.name, "state": node.state, "held": node.held, "queued": queued}
    if queued and status.cluster is not None and (lost := reasons_of(status, "lost_store")):
        return Condition("store away", f"{node.name} has yet to get {waiting}, because {lost[0].text}", facts)
    if node.held:
        queue_clause = f"; {waiting} waiting before it" if queued else ""
        held_items = how_many(node.held, "item")
        if (trouble := trouble_of(node)) is not None:
            return Condition(trouble.cause, f"{trouble.text}{queue_clause}", facts | trouble.facts)
        if node.state == "busy":
            return Condition("item in flight", f"{node.name} has {held_items} in flight{queue_clause}", facts)
        until = (
            "their time on the clock has come"
            if "holds by clock" in node.traits
            else "the frontier of its input passes them"
        )
        text = f"{node.name} holds {held_items} until {until}{queue_clause}"
        return Condition("item held", text, facts | {"input_frontier": node.frontier})
    has_other_inputs = sum(edge.receiver == node.name for edge in status.edges) > 1
    # Between workers, queued items are normal.
    if queued and has_other_inputs and node.state == "idle" and status.cluster is None:
        text = f"{node.name} leaves {waiting} on {', '.join(queued)} because it waits for its other inputs"
        return Condition("blocked edge", text, facts | {"edges": {edge: edge_facts(status, edge) for edge in queued}})
    if queued:
        return Condition("item in flight", f"{node.name} has yet to take {waiting}", facts)
    return Condition("step at work", f"{node.name} has not passed it on yet", facts)


def _explain_blocked(status: Status, node: NodeStatus) -> Condition | None:
    """Return the full edge for which a node waits, and the slow node behind it; None if neither is known."""
    if status.bottleneck_edge and status.bottleneck_node is None:
        text = f"{node.name} waits for the exchange between shards on {status.bottleneck_edge}"
        return Condition("blocked edge", text, {"node": node.name, "edge": status.bottleneck_edge, "slow": None})
    edge = _last_full_edge(status, node.name)
    if edge is None or edge.queued < edge.capacity:  # no edge is full, so blame the run's slowest node, if any
        if (slowest := status.bottleneck_node) in (None, node.name):
            return None
        text = f"{node.name} waits because {_why_slow(status.node(slowest))}"
        return Condition("blocked edge", text, {"node": node.name, "edge": status.bottleneck_edge, "slow": slowest})
    name = edge.name
    slow = status.node(edge.receiver)
    facts = {"node": node.name, "edge": name, **edge_facts(status, name), "slow": slow.name, "held": slow.held}
    why = _why_slow(slow)
    text = f"{node.name} is blocked: {name} is full ({edge.queued:,} of {edge.capacity:,}) because {why}"
    return Condition("blocked edge", text, facts)


def _why_slow(node: NodeStatus) -> str:
    trouble = trouble_of(node)
    return trouble.text if trouble else f"{node.name} is slow"


def _last_full_edge(status: Status, node: str) -> EdgeStatus | None:
    """Follow blocked nodes downstream, and return the last edge on which one of them waits. It need not be full."""
    last: EdgeStatus | None = None
    while edge := next((e for e in status.edges if e.blocked and e.sender == node), None):
        last = edge
        node = edge.receiver
    return last
