"""Turn a Status into messages for the console in the browser. `feed.py` decides when to send them.

All numbers of one moment are a frame: one buffer of little-endian float64, which `console/run/frames.ts` decodes. The
browser computes rates and shares from the difference between two frames. So frames may be skipped, and the history of a
run is simply its older frames.

A *summary* has the facts that change slowly, such as the state. The *frontier* is the event time up to which a node has
seen all items, a *split* is one file or partition of a source, and a *shard* is one copy of the graph on a cluster.
The keys of all messages are those that `messages.py` declares.
"""

from __future__ import annotations

import json
from math import ceil, nan
from struct import Struct
from typing import TYPE_CHECKING, Any

from streamweave_lab.config.form import value_at
from streamweave_lab.engine.readings.frame_numbers import HAS_CHANGES, NODE_STATES, Numbers, or_nan
from streamweave_lab.engine.readings.summary import StatusSummary, summary_of
from streamweave_lab.helpers.showing import show
from streamweave_lab.jupyter import messages
from streamweave_lab.jupyter.frame_signals import packed_signals, roles_of, signal_keys
from streamweave_lab.jupyter.incidents import open_rows
from streamweave_lab.jupyter.messages import plain
from streamweave_lab.status.counters import DECLARED
from streamweave_lab.status.diagnosis.conditions import disorder_at, mixed_by_shards, sentences_on
from streamweave_lab.status.diagnosis.in_flight import NOTABLE_SECONDS, Waiting, waiting_in
from streamweave_lab.status.document import ROUTINE_EVENTS, ConfigStatus, EventStatus, NodeStatus, Status, WorkAhead
from streamweave_lab.status.ending import ENDED, ending
from streamweave_lab.status.findings import action_of, change_of, enough_seconds
from streamweave_lab.status.incidents.hangs import hanging_nodes
from streamweave_lab.status.lag import longest_wait
from streamweave_lab.status.losses import total_of
from streamweave_lab.status.progress import progress_of
from streamweave_lab.status.shards.parts import SERVERS, broken_parts, links_of, stands_by
from streamweave_lab.status.signals.gauges import CHANGES
from streamweave_lab.status.text.summary import shards_text

if TYPE_CHECKING:
    from collections.abc import Iterable


_FLOAT_BYTES = 8
_HEAD_NUMBERS = 5
_HEAD_CLOCKS = 3
"""The first numbers of a frame's head, which change with time alone: wall time, uptime and loop lag."""


def topology(status: Status, url: str | None = None) -> messages.Topology:
    """Return the shape of a run, with `url`, its address if it is in another process."""
    return {**shape(status), "url": url}


def shape(status: Status) -> messages.RunShape:
    """Return what stays the same during a run: its names, in the order of the numbers in a frame."""
    return {
        "graph": status.graph,
        "host": status.host,
        "nodes": [_graph_node(node) for node in status.nodes],
        "edges": [{"source": e.source, "target": e.target, "capacity": e.capacity} for e in status.edges],
    }


def _graph_node(node: NodeStatus) -> messages.GraphNode:
    entry: messages.GraphNode = {
        "name": node.name,
        "kind": node.kind,
        "role": node.role,
        "ins": list(node.items_in),
        "outs": list(node.items_out),
    }
    if "sets time" in node.traits:
        entry["sets_time"] = True
    if "has keys" in node.traits:
        entry["has_keys"] = True
    if "checks rules" in node.traits:
        entry["has_rules"] = True
    if "keeps dead letters" in node.traits:
        entry["keeps_letters"] = True
    if HAS_CHANGES in node.traits:
        entry["has_changes"] = True
    if node.part:
        entry["part"] = list(node.part)
    return entry


def numbers_of(status: Status) -> Numbers:
    """Return the numbers of all nodes and edges, in the order of a frame.

    The result has the newest event time, the `counts`, which change only when items move, and the `clocks`, which
    change with time alone.
    """
    counts: list[float] = []
    clocks: list[float] = []
    for node in status.nodes:
        counts += (or_nan(node.frontier), node.errors, node.late, *node.items_in.values(), *node.items_out.values())
        counts += (node.held, node.dropped, or_nan(node.backlog), or_nan(node.total))
        clocks += (NODE_STATES[node.state], node.run_seconds, node.blocked_seconds)
    for e in status.edges:
        counts += (e.queued, e.capacity, e.peak, e.dropped, e.blocked)
        clocks.append(e.blocked_seconds)
    counts += (getattr(node, kind) or 0 for node in _with_changes(status) for kind in CHANGES)
    return Numbers(max((node.newest for node in status.nodes if node.newest is not None), default=nan), counts, clocks)


def _with_changes(status: Status) -> list[NodeStatus]:
    return [node for node in status.nodes if HAS_CHANGES in node.traits]


def frame(status: Status) -> bytes:
    """Return all numbers of one moment: the counters, and then the signals."""
    return packed_counters(status, numbers_of(status)) + packed_signals(summary_of(status), roles_of(status))


def packed_counters(status: Status, numbers: Numbers) -> bytes:
    """Return the first part of a frame. Ten nodes with twenty ports and ten edges take 1,512 bytes.

    Numbers that change with time alone are at both ends, so that `without_clocks` can cut them off. The Status need not
    have its nodes and edges.
    """
    newest, counts, clocks = numbers
    head = [status.taken_at, status.uptime, status.loop.lag_seconds, or_nan(status.frontier), newest]
    progress = progress_of(status)
    tail = [progress.done, or_nan(progress.total), progress.estimated, or_nan(progress.seconds_left)]
    return b"".join([Struct(f"{len(part)}d").pack(*part) for part in (head, counts, clocks, tail)])


def layout(status: Status) -> dict[tuple[str, ...], int]:
    """Return the place of each number in a frame, by keys such as ("parse", "errors") and ("parse", "out", "sent")."""
    keys: list[tuple[str, ...]] = [(name,) for name in ("wall", "uptime", "loop lag", "frontier", "newest")]
    edges = [f"{edge.source} → {edge.target}" for edge in status.edges]
    for node in status.nodes:
        keys += [(node.name, name) for name in ("frontier", "errors", "late")]
        keys += [(node.name, port, "received") for port in node.items_in] + [
            (node.name, port, "sent") for port in node.items_out
        ]
        keys += [(node.name, name) for name in ("held", "dropped", "backlog", "total")]
    keys += [(edge, name) for edge in edges for name in ("queued", "capacity", "peak", "dropped", "waits")]
    keys += [(node.name, kind) for node in _with_changes(status) for kind in CHANGES]
    keys += [(node.name, name) for node in status.nodes for name in ("state", "busy", "blocked")]
    keys += [(edge, "waited") for edge in edges]
    keys += [(name,) for name in ("done", "total", "estimated", "seconds left")]
    return {key: place for place, key in enumerate(keys + signal_keys(status))}


def without_clocks(packed: bytes, numbers: Numbers) -> bytes:
    """Return the part of a frame that changes only when something happens."""
    return packed[_FLOAT_BYTES * _HEAD_CLOCKS : _FLOAT_BYTES * (_HEAD_NUMBERS + len(numbers.counts))]


def summary_message(summary: StatusSummary) -> messages.SummaryFacts:
    """Return the state of the run and other facts that rarely change. If it has ended, the Status must be whole."""
    status = summary.status
    drain, checkpoint = status.drain, status.checkpoint
    ended = ending(status)
    return {
        "state": status.state,
        "ready": status.ready,
        "reasons": list(status.reasons),
        "reason_nodes": [facts.get("node") for facts in status.reason_facts],
        "causes": list(status.causes),
        "stale": None if status.stale_seconds is None else int(status.stale_seconds),
        "bottleneck": status.bottleneck,
        "slow_why": status.bottleneck_why,
        "slow_edge": status.bottleneck_edge,
        "slowest": status.bottleneck_node,
        "standstill": plain(status.standstill) if status.standstill else None,
        "waiting": _waiting(waiting_in(status)),
        "to_drain": to_drain(status.to_drain),
        "holder": status.frontier_held_by,
        "split": plain(status.frontier_split) if status.frontier_split else None,
        "in_splits": list(summary.splits),
        "ends": servers_and_guarantees(summary),
        "behind": source_lags(summary),
        "columns": summary.columns_notes,
        "costly_rows": summary.columns_advice,
        "counts": _counts(summary),
        "disorder": [each.text for each in mixed_by_shards(status)]
        + [
            each.text
            for node, counts in sorted(summary.counts.items())
            for each in disorder_at(node, counts["out_of_order"], summary.traits[node])
        ],
        "incidents": open_rows(status),
        "hangs": [
            {"node": node, "has_error_edge": each.has_error_edge, "is_in_threads": each.is_in_threads}
            for node, each in hanging_nodes(status).items()
        ],
        "units": {name: unit for name, each in summary.signals.items() if (unit := each["state_unit"])},
        "lookups": sorted(name for name, counts in summary.counts.items() if counts["unmatched"] is not None),
        "logs": {  # rounded, so that the summary rarely changes
            name: (float(f"{used:.2g}"), each["retained_log_limit_bytes"])
            for name, each in summary.signals.items()
            if (used := each["retained_log_bytes"]) is not None
        },
        "started": status.started_at,
        "kept": None
        if checkpoint is None
        else {"last": checkpoint.last_id, "from": checkpoint.resumed_from, "problem": checkpoint.problem},
        "breakpoint": plain(status.breakpoint) if status.breakpoint else None,
        "ending": plain(ended) if ended else None,
        "shards": _shards(status),
        "losses": [  # the header has room only for advice that still asks for something
            {"cause": loss.cause, "place": loss.place, "advice": "" if loss.is_cured else loss.advice}
            for loss in summary.losses
        ],
        "dropped_earlier": total_of(status.earlier_losses),
        "drain": {"phase": drain.phase} if drain else None,
    }


def _shards(status: Status) -> messages.ClusterHeader | None:
    """Return what the tab Shards shows above its table; None for a run on one loop."""
    parts = status.cluster.parts if status.cluster is not None and status.state not in ENDED else ()
    if not status.shards and not parts:
        return None
    problems = {(each.role, each.name): each.text for each in broken_parts(status)}
    return {
        "text": shards_text(status),
        "troubles": sentences_on(status, "broken", "quorum", "shards", "hot"),
        "standby": stands_by(status),
        "parts": [
            {
                "role": part.role,
                "name": part.name,
                "url": part.url,
                "links": None if part.role in SERVERS else links_of(part),
                "problem": problems.get((part.role, part.name)),
            }
            for part in parts
        ],
    }


def _counts(summary: StatusSummary) -> list[messages.OptionalCounter]:
    """Return the counters that only some nodes have, where they are not 0."""
    return [
        {"node": node, "field": counter.field, "count": count, "text": counter.said(count)}
        for node, counts in sorted(summary.counts.items())
        for counter in DECLARED
        if (count := counts[counter.field])
    ]


def servers_and_guarantees(summary: StatusSummary) -> dict[str, messages.ServerUser]:
    """Return the server and the delivery guarantee of each source and sink; nothing if none of them has a server."""
    servers = summary.servers
    if not servers:
        return {}
    return {
        name: {
            "server": server.address if (server := servers.get(name)) else None,
            "reachable": server.is_reachable if server else None,
            "guarantee": delivery.guarantee,
            "why": delivery.why,
        }
        for name, delivery in summary.deliveries.items()
    }


def source_lags(summary: StatusSummary) -> dict[str, int]:
    """Return the lag of each source in whole seconds, so that the summary rarely changes."""
    waits = ((name, longest_wait(each.lags)) for name, each in summary.splits.items())
    return {name: int(seconds) for name, seconds in waits if seconds is not None}


def _waiting(waiting: Waiting | None) -> messages.WaitingBarrier | None:
    """Return where a checkpoint, reload or drain waits for items in flight, and whether it will drop some."""
    if waiting is None:
        return None
    ahead = waiting.ahead
    return {"node": ahead.node, "seconds": round(ahead.seconds), "text": waiting.sentence, "drops": waiting.will_drop}


def to_drain(ahead: WorkAhead | None) -> messages.ToDrain | None:
    """Return what a drain would have to wait for, if that is notable."""
    if ahead is None or ahead.seconds < NOTABLE_SECONDS:  # it changes all the time, and nobody needs to know
        return None
    return {"node": ahead.node, "items": ahead.items, "seconds": ceil(ahead.seconds), "enough": enough_seconds(ahead)}


def settings(config: ConfigStatus | None) -> messages.ConfigInForce | None:
    """Return the active configuration, with a row of name, value and source for each field."""
    if config is None:
        return None
    return {
        "version": config.version,
        "has_file": config.has_file is not False,  # an older release does not say, but answers a reload with the reason
        "rows": [(name, text(value_at(config.values, name)), source) for name, source in config.sources.items()],
    }


def events(newest_first: Iterable[EventStatus]) -> list[messages.RunEvent]:
    """Return the events, newest first. Repetitions are one entry, which says how often."""
    entries: dict[object, messages.RunEvent] = {}
    for i, e in enumerate(newest_first):
        entry_key = (kind := _kind_of(e)) or i
        times = 1 + (e.suppressed or 0)  # with the repetitions that were left out before it
        if entry_key in entries:
            entries[entry_key]["times"] += times
            continue
        entries[entry_key] = {
            "at": e.at,
            "event": e.event,
            "level": e.level,
            "message": e.message,
            "error": e.error,
            "node": e.node,
            "asked": _who_and_why(e),
            "times": times,
        }
        if kind:
            entries[entry_key]["kind"] = kind
        if (change := change_of(e)) is not None:
            entries[entry_key]["change"] = change
        if action := action_of(e):
            entries[entry_key]["action"] = action
    return list(entries.values())


def _kind_of(event: EventStatus) -> str | None:
    """Return what the repetitions of an event have in common; None if each such event tells a story of its own."""
    if event.event in ROUTINE_EVENTS:
        return f"{event.event} {event.node}"
    if event.node is None or action_of(event) or event.event.startswith(("incident.", "finding.")):
        return None
    return f"{event.event} {event.node} {event.code} {event.subject} {event.error or event.message}"


def _who_and_why(event: EventStatus) -> str | None:
    """Return who caused the event, and why, if that is known."""
    why = f"({event.why})" if event.why else ""
    return " ".join(filter(None, (event.by and f"by {event.by}", why))) or None


def text(value: Any) -> str:
    """Return a configured value as short text; strings stay as they are."""
    if isinstance(value, str):
        return value
    try:
        return json.dumps(value, default=show, ensure_ascii=False)
    except (TypeError, ValueError, RecursionError):  # keys that JSON does not allow, or a value that contains itself
        return show(value)
