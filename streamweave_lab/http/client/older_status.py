"""Fill in the fields that the Status of an older release lacks, when a client is attached to an older server.

A Status is the document that describes a run. Today it gives each "reason" (a sentence on why the run is not ready)
and some events a "cause": a keyword that programs can test. Older releases sent only the sentences, so `decoding.py`
calls these functions to derive the newer fields from them.

The texts below are what those releases wrote, and never change. No other module decides anything by such a text.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from streamweave_lab.status.diagnosis.standstill import SILENT_SECONDS, silent_source

if TYPE_CHECKING:
    from streamweave_lab.status.document import EndCause, EventStatus, ReasonCause, Status

_REPLACED_PREFIX = re.compile(r"replaced by a newer run of '[^']*'; ")
_SUPPRESSED_SUFFIX = re.compile(r" \(and (\d+) more since the last such event\)$")
_HELD_BY = re.compile(r" dropped, held by (.+)$")
_HELD_BY_CHECKPOINT = "its last checkpoint, which is still being written"
_CANNOT_SEND_SUFFIX = " has items in hand that it cannot send"
_FAILED_PREFIX = "failed: "

_CAUSE_BY_REASON_START: dict[str, ReasonCause] = {
    _FAILED_PREFIX: "failed",
    "starting: ": "starting",
    "draining: ": "draining",
    "replaced by a newer run": "replaced",
    "the event loop has not answered": "stalled_loop",
    "nothing can move: ": "stuck",
    "it has lost its place in its store": "lost_store",
    "no news: ": "no_news",
}
"""How a reason begins, and its cause."""

_CAUSE_BY_STOP_MESSAGE_START: dict[str, EndCause] = {
    "all sources have ended": "finished",
    "suspended; ": "suspended",
    "stopped, not suspended": "not_suspended",
    "stopped; ": "stopped",
    "it had not begun": "not_begun",
}
"""How the message of "run.stopped" begins, and its cause."""


def with_causes(status: Status) -> Status:
    """Return the Status of an older release with the causes of its reasons and events, and other details."""
    new_fields: dict[str, Any] = {
        "events": tuple(_with_event_fields(event, status) for event in status.events),
        "causes": tuple(_cause_of_reason(reason, status) for reason in status.reasons),
    }
    if status.bottleneck is not None:
        # The sentence about the bottleneck names the full edge: "… room on parse.out -> sink.in, …".
        names = (f"{edge.source} -> {edge.target}" for edge in status.edges)
        new_fields["bottleneck_edge"] = next(
            (name for name in names if f" room on {name}, " in status.bottleneck), None
        )
    if status.pause is not None:
        # The nodes that could not send their items when the run was paused. Each has a reason with its name.
        held = tuple(
            reason.removesuffix(_CANNOT_SEND_SUFFIX)
            for reason in status.reasons
            if reason.endswith(_CANNOT_SEND_SUFFIX)
        )
        new_fields["pause"] = status.pause.model_copy(update={"held": held})
    if status.drain is not None:
        new_fields["drain"] = status.drain.model_copy(update={"held_by": _nodes_that_held_up_drain(status)})
    return status.model_copy(update=new_fields)


def with_diagnosis(status: Status) -> Status:
    """Return the Status of an older release with the name of its bottleneck, and the source that is silent."""
    new_fields: dict[str, Any] = {}
    if status.bottleneck_edge is not None:
        target_port = status.bottleneck_edge.rpartition(" -> ")[2]  # "sink.in" of "parse.out -> sink.in"
        new_fields["bottleneck_node"] = target_port.rpartition(".")[0]
    # The frontier is how far the run has come in event time. A source that stays silent holds it back: a standstill.
    slowest_source = next((node for node in status.nodes if node.name == status.frontier_held_by), None)
    if (
        slowest_source is not None
        and slowest_source.state == "idle"
        and (slowest_source.quiet_seconds or 0.0) >= SILENT_SECONDS
    ):
        new_fields["standstill"] = silent_source(slowest_source.name, slowest_source.newest)
    return status.model_copy(update=new_fields)


def _cause_of_reason(reason: str, status: Status) -> ReasonCause:
    for start, cause in _CAUSE_BY_REASON_START.items():
        if reason.startswith(start):
            return cause
    if status.state == "paused" and reason != status.state:  # it says what keeps the pause from being complete
        return "pause"
    return "state"  # the reason only names the run's state, such as "stopped"


def _with_event_fields(event: EventStatus, status: Status) -> EventStatus:
    """Return the event with `cause`, `error` or `suppressed`, where its kind has them."""
    new_fields: dict[str, Any] = {}
    if event.event == "run.stopped":
        message = _REPLACED_PREFIX.sub("", event.message)
        new_fields["cause"] = next(
            (cause for start, cause in _CAUSE_BY_STOP_MESSAGE_START.items() if message.startswith(start)), None
        )
    elif event.event == "run.failed" and status.reasons:
        new_fields["error"] = status.reasons[0].removeprefix(_FAILED_PREFIX)
    elif event.event in ("node.failed", "node.item_refused", "node.item_skipped"):
        message = _SUPPRESSED_SUFFIX.sub("", event.message)
        # Of many similar events, only some were kept, and their message counted the others.
        if match := _SUPPRESSED_SUFFIX.search(event.message):
            new_fields["suppressed"] = int(match[1])
        new_fields |= {"message": message, "error": message.removeprefix(f"{event.node}: ")}
    return event.model_copy(update=new_fields) if new_fields else event


def _nodes_that_held_up_drain(status: Status) -> tuple[str, ...]:
    """Return the nodes that kept a drain (finishing the items in flight) from ending in time, if it timed out."""
    message = next((event.message for event in status.events if event.event == "run.drain_timed_out"), "")
    match = _HELD_BY.search(message)
    if match is None or match[1] == _HELD_BY_CHECKPOINT:
        return ()
    return tuple(match[1].split(", "))


__all__ = ["with_causes", "with_diagnosis"]
