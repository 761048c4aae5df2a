"""Compute the answers to the HTTP health probes of a run from its Status, the document that describes the run.

The first three are the probes that Kubernetes knows:

- `live`: the event loop answers. If it does not, only a restart helps.
- `ready`: the run does its work.
- `startup`: the run has restored its state and started.
- `flow`: items can move.

Probes need no token, so `public_reasons` removes items and secrets from the reasons that they give.
"""

from __future__ import annotations

from dataclasses import dataclass

from streamweave_lab.status.condition import reasons_of
from streamweave_lab.status.diagnosis.causes import blocked_edges, stuck
from streamweave_lab.status.document import MAX_EVENTS, Status
from streamweave_lab.status.ending import ENDED

SILENT = 60.0
"""After this many seconds without a heartbeat of the event loop only a restart helps."""

_PARTS_WITH_OUTAGES = ("source", "sink", "store")
"""The parts of a run that report an outage with the events "<part>.waiting" and "<part>.continued"."""

_READY_EVENTS = frozenset(
    {
        "run.started",
        "run.resumed",
        "loop.stalled",
        "node.continued",
        *(f"{each}.continued" for each in _PARTS_WITH_OUTAGES),
    }
)
"""Events at which a run became ready. "loop.stalled" is reported when the stall is over."""

_NOT_READY_EVENTS = frozenset(
    {
        "run.draining",
        "run.paused",
        "run.failed",
        "run.stopped",
        "run.drained",
        "node.hanging",
        *(f"{each}.waiting" for each in _PARTS_WITH_OUTAGES),
    }
)
"""Events at which a run stopped being ready."""


@dataclass(frozen=True)
class Health:
    """The answer to a probe."""

    ok: bool
    reasons: tuple[str, ...] = ()
    """Why the probe fails, one sentence for each reason; empty if `ok`."""
    since: float | None = None
    """Since when the answer has been the same, as wall time in seconds; None if that is not known."""


def live(status: Status, silent: float, limit: float = SILENT) -> Health:
    """Return whether the event loop answers. If it has been silent for more than `limit` seconds, a restart helps.

    `silent` is the age of the loop's last heartbeat, in seconds. Sources, sinks, backpressure and failed nodes do not
    count. An ended run is live, although it has no heartbeat.
    """
    if status.state in ENDED or silent <= limit:
        return Health(True, since=status.started_at)
    blocker = f"; {status.loop.blocked_by} blocks it" if status.loop.blocked_by else ""
    reason = f"the event loop has not answered for {silent:.0f} s (limit {limit:.0f} s){blocker}"
    return Health(False, (reason,), status.taken_at - silent)


def ready(status: Status) -> Health:
    """Return whether the run can do its work, with the run's own reasons if it cannot."""
    since = _readiness_changed_at(status)
    if status.ready:
        return Health(True, since=since)
    return Health(False, status.reasons or (f"the run is {status.state}",), since)


def startup(status: Status) -> Health:
    """Return whether the run has been restored and started. This stays true, whatever happens later."""
    if status.state in ("created", "starting"):
        return Health(False, status.reasons or (f"the run is {status.state}",), status.started_at)
    has_lost_events = len(status.events) >= MAX_EVENTS  # then "run.started" may be among the lost ones
    started = has_lost_events or any(event.event == "run.started" for event in status.events)
    if status.state == "failed" and not started:
        return Health(False, status.reasons, status.ended_at)
    return Health(True, since=status.started_at)


def flow(status: Status) -> Health:
    """Return whether items can move. Unlike `ready`, this holds while a run finishes its items in order to end."""
    if status.loop.stalled_seconds:
        return Health(False, ("nothing moves while the event loop does not answer",))
    if status.state not in ("running", "draining", "suspending"):
        return Health(False, (f"nothing moves: the run is {status.state}",))
    if stuck(status):
        return Health(False, (f"nothing can move: {', '.join(blocked_edges(status))} wait for each other",))
    return Health(True)


def public_reasons(status: Status) -> tuple[str, ...]:
    """Return the reasons for not being ready that may be read without a token.

    The error of a node may quote an item, so this names only the node that failed. The path of a server's URL may be
    a secret, as that of a webhook is, so it is left out. So is the item of a call that hangs.
    """
    if status.state != "failed":
        return tuple(_without_paths(each.without_item, status) for each in reasons_of(status))
    where = next((f" in node {node.name}" for node in status.nodes if node.state == "failed"), "")
    return (f"failed{where}; GET /status says why, and needs the token",)


def hanging_calls(status: Status) -> tuple[str, ...]:
    """Return a sentence for each node with a call that hangs, without its item."""
    return tuple(each.without_item for each in reasons_of(status, "hanging_item"))


def _without_paths(reason: str, status: Status) -> str:
    """Shorten each server URL in a reason to its scheme and host."""
    addresses = {node.server.address for node in status.nodes if node.server is not None}
    # The longest comes first, because one address may be the beginning of another.
    for address in sorted(addresses, key=len, reverse=True):
        scheme_and_host = "/".join(address.split("/")[:3])
        reason = reason.replace(address, scheme_and_host)
    return reason


def _readiness_changed_at(status: Status) -> float | None:
    """Return when the run last became ready, or stopped being ready, as far as its events go back."""
    if not status.ready and status.loop.stalled_seconds:
        return status.taken_at - status.loop.stalled_seconds
    event_names = _READY_EVENTS if status.ready else _NOT_READY_EVENTS
    fallback_time = status.started_at if status.ended_at is None else status.ended_at
    return next((event.at for event in status.events if event.event in event_names), fallback_time)
