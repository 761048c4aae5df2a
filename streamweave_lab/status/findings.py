"""Put the diagnosis in a run's Status into words, for the console, the %weave magic and the command line.

The *bottleneck* is the node that sets the pace. A *standstill* means that event time does not advance, for example
because a source or one of its splits (a file or partition) is silent. A *barrier* is the marker that carries a
checkpoint, reload or drain through the graph; it waits behind the items in flight, which are the *work ahead* of it.
"""

from __future__ import annotations

from math import ceil

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import duration, how_many
from streamweave_lab.status.condition import Condition
from streamweave_lab.status.diagnosis.conditions import Topic, conditions_of
from streamweave_lab.status.document import EventStatus, NodeStatus, Status, WorkAhead
from streamweave_lab.status.explain import explain_edited
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.incidents.texts import is_told_by

USUAL_TIMEOUT = 30.0
"""The seconds that a drain has unless it is given a limit."""

EDITED = "edited since the start"
"""The label of a node whose code was defined again."""

_ROOT_WORDS = {"slow node": "bottleneck", "silent source": "silent"}
_ACTIONS = {
    "letters.reprocessed": "reprocess",
    "letters.discarded": "discard",
    "call.set_aside": "set aside",
    "run.going_back": "go back",
}
_RESERVE = 1.5
"""A time limit that is offered is so many times the estimate, because speeds vary."""


def beside_incidents(status: Status, *topics: Topic) -> list[Condition]:
    """Return the conditions on these topics that no incident tells of, such as a bottleneck that keeps up."""
    incidents, found = incidents_of(status), conditions_of(status, *topics)
    return [each for each in found if not is_told_by(incidents, each.cause, each.facts.get("node"), each.text)]


def findings(status: Status) -> list[str]:
    """Return a sentence for each bottleneck, standstill, waiting barrier or lag that no incident covers."""
    found = beside_incidents(status, "broken", "bottleneck", "standstill", "waiting", "lag", "disorder")
    return [each.text for each in found]


def server_findings(status: Status) -> list[tuple[str, bool]]:
    """Return a sentence for each node with a server, and whether that is away (unreachable). Those come first."""
    found = []
    for node in status.nodes:
        if node.server is not None:
            unknown = "" if node.state in ("ended", "failed") else ", which has not answered yet"
            how = {True: ", which is reachable", False: ", which is away", None: unknown}[node.server.is_reachable]
            verb = "reads from" if node.role == "source" else "writes to"
            found.append((f"{node.name} {verb} {node.server.address}{how}", node.is_away))
    return sorted(found, key=lambda each: not each[1])


def guarantee_findings(status: Status) -> list[str]:
    """Return each delivery guarantee with the sinks that have it; nothing unless the graph uses a server."""
    if not any(node.server for node in status.nodes):
        return []
    sinks = [node for node in status.nodes if node.role == "sink" and node.delivery is not None]
    names_by_delivery = grouped((str(sink.delivery), sink.name) for sink in sinks)
    return [f"{', '.join(names)}: {delivery}" for delivery, names in names_by_delivery.items()]


def edit_findings(status: Status) -> dict[str, str]:
    """Return for each node whose code was edited since the start a sentence that says what to do about it."""
    return {node: f"{each.sentence}." for each in explain_edited(status) for node in each.facts["nodes"]}


def marks(status: Status) -> dict[str, str]:
    """Return the nodes that hold the run up or are part of an incident, each with a few words, such as "bottleneck"."""
    incidents = incidents_of(status)[::-1]  # the worst comes last, and so wins
    found = {each.node: each.cause for incident in incidents for each in incident.effects if each.node}
    found |= {
        each.facts["node"]: f"needs {duration(each.facts['seconds'])}" for each in conditions_of(status, "waiting")
    }
    found |= {each.facts["node"]: "bottleneck" for each in conditions_of(status, "bottleneck") if each.facts["node"]}
    for cause, _, facts in conditions_of(status, "standstill"):
        is_of_split = cause == "silent source" and facts["split"] is not None
        found[facts["node"]] = "quiet split" if is_of_split else _ROOT_WORDS.get(cause, cause)
    return found | {each.node: _ROOT_WORDS.get(each.cause, each.cause) for each in incidents if each.node}


def alarming_roots(status: Status) -> set[str | None]:
    """Return the roots of trouble that nobody has muted, with None if no node is to blame. Only these are orange."""
    return {each.node for each in incidents_of(status) if each.is_alarming}


def change_of(event: EventStatus) -> str | None:
    """Return what an event has changed in the configuration or the code, for a mark; None for other events."""
    if event.event == "run.changed" and event.code == "new_code":
        return "new code"
    changes = event.subject or ""
    return {"config.applied": changes, "config.rolled_back": f"rollback, {changes}"}.get(event.event)


def action_of(event: EventStatus) -> str | None:
    """Return a word for a repair that somebody has made; None for other events. No incident is blamed on one."""
    return _ACTIONS.get(event.event)


def is_by_hand(event: EventStatus) -> bool:
    """Return whether an event is an edit or a repair. History lists those, so the record keeps them."""
    return change_of(event) is not None or action_of(event) is not None


def slots_text(node: NodeStatus) -> str:
    """Return how many items a concurrent node works on now, such as "4 of 100 slots"; "" for other nodes."""
    return "" if node.slots is None else f"{node.slots_used or 0:,} of {how_many(node.slots, 'slot')}"


def slots_by_load(status: Status) -> list[tuple[str, int]]:
    """Return the slots of each node whose load tells how many are in use. Waiting for a rate is load too."""
    unpaced = (node for node in status.nodes if not status.tunable.get(node.name, {}).get("rate"))
    return [(node.name, node.slots) for node in unpaced if node.slots and "paced" not in node.traits]


def enough_seconds(ahead: WorkAhead) -> int:
    """Return a round time limit within which this work should be done."""
    return 10 * ceil(_RESERVE * ahead.seconds / 10)


def drain_warning(status: Status, timeout: float) -> str | None:
    """Return why a drain that begins now would drop items after `timeout` seconds; None if that is not expected."""
    ahead = status.to_drain  # the work that a drain would have to wait for
    if ahead is None or ahead.seconds <= timeout or status.state not in ("running", "paused"):
        return None
    return (
        f"items will be dropped after {timeout:g} s: {ahead.node} needs about {duration(ahead.seconds)} "
        f"for {how_many(ahead.items, 'item')}"
    )
