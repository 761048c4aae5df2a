"""Answer the probes of a run: is it live, ready, started, and can items move? All answers follow from its Status."""

from __future__ import annotations

from dataclasses import dataclass

from streamweave_lab.status.diagnosis.causes import blocked_edges, stuck
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED

SILENT = 60.0
"""After this many seconds without a heartbeat of the event loop only a restart helps."""

ITS_ITEM = "; its item is "
"""In the reason for a call that hangs, the item follows this."""

_WAITERS = ("source", "sink", "store")

GAINED = frozenset(
    {"run.started", "run.resumed", "loop.stalled", "node.continued", *(f"{each}.continued" for each in _WAITERS)}
)
"""Events at which a run became ready. "loop.stalled" is reported when the stall is over."""

LOST = frozenset(
    {
        "run.draining",
        "run.paused",
        "run.failed",
        "run.stopped",
        "run.drained",
        "node.hanging",
        *(f"{each}.waiting" for each in _WAITERS),
    }
)
"""Events at which a run stopped being ready."""

REMEMBERED = 200
"""How many events a Status has. If it has that many, there may have been earlier ones."""


@dataclass(frozen=True)
class Health:
    """The answer to a probe."""

    ok: bool
    reasons: tuple[str, ...] = ()
    """Why not, one sentence for each reason; empty if `ok`."""
    since: float | None = None
    """Since when, as wall time in seconds; None if that is not known."""


def live(status: Status, silent: float, limit: float = SILENT) -> Health:
    """Return whether the event loop answers. If it has been silent for more than `limit` seconds, a restart helps.

    `silent` is the age of the loop's last heartbeat, in seconds. Sources, sinks, backpressure and failed nodes do not
    count. An ended run is live, although it has no heartbeat.
    """
    if status.state in ENDED or silent <= limit:
        return Health(True, since=status.started_at)
    reason = f"the event loop has not answered for {silent:.0f} s (limit {limit:.0f} s){_culprit(status)}"
    return Health(False, (reason,), status.taken_at - silent)


def ready(status: Status) -> Health:
    """Return whether the run can do its work, with the run's own reasons if it cannot."""
    reasons = status.reasons or (() if status.ready else (f"the run is {status.state}",))
    return Health(status.ready, () if status.ready else reasons, _last_change(status))


def startup(status: Status) -> Health:
    """Return whether the run has been restored and started. This stays true, whatever happens later."""
    if status.state in ("created", "starting"):
        return Health(False, status.reasons or (f"the run is {status.state}",), status.started_at)
    started = len(status.events) >= REMEMBERED or any(event.event == "run.started" for event in status.events)
    if status.state == "failed" and not started:
        return Health(False, status.reasons, status.ended_at)
    return Health(True, since=status.started_at)


def flow(status: Status) -> Health:
    """Return whether items can move. They can while a run drains."""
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
        return tuple(_without_paths(without_item(reason), status) for reason in status.reasons)
    where = next((f" in node {node.name}" for node in status.nodes if node.state == "failed"), "")
    return (f"failed{where}; GET /status says why, and needs the token",)


def without_item(reason: str) -> str:
    """Return a reason for not being ready without the item that it names, for places that must not keep items."""
    return reason.partition(ITS_ITEM)[0]


def hanging_calls(status: Status) -> tuple[str, ...]:
    """Return a sentence for each node with a call that hangs, without its item."""
    pairs = zip(status.reasons, status.causes, strict=False)
    return tuple(without_item(reason) for reason, cause in pairs if cause == "hanging_item")


def _without_paths(reason: str, status: Status) -> str:
    addresses = {node.server.address for node in status.nodes if node.server is not None}
    for address in sorted(addresses, key=len, reverse=True):
        reason = reason.replace(address, "/".join(address.split("/")[:3]))
    return reason


def _culprit(status: Status) -> str:
    return f"; {status.loop.blocked_by} blocks it" if status.loop.blocked_by else ""


def _last_change(status: Status) -> float | None:
    """Return when the run last became ready, or stopped being ready, as far as its events go back."""
    if not status.ready and status.loop.stalled_seconds:
        return status.taken_at - status.loop.stalled_seconds
    names = GAINED if status.ready else LOST
    began = status.started_at if status.ended_at is None else status.ended_at
    return next((event.at for event in status.events if event.event in names), began)


__all__ = ["Health", "flow", "live", "public_reasons", "ready", "startup"]
