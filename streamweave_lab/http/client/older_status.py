"""Understand the Status of an older release, which has causes only in its texts.

Those texts are what that release wrote, and do not change any more. Nothing else in the package reads the text of an
event or of a reason to decide something.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from streamweave_lab.status.diagnosis.standstill import SILENT_SECONDS, silent_source

if TYPE_CHECKING:
    from streamweave_lab.status.document import EndCause, EventStatus, ReasonCause, Status

_REPLACED = re.compile(r"replaced by a newer run of '[^']*'; ")
_SUPPRESSED = re.compile(r" \(and (\d+) more since the last such event\)$")
_HELD_BY = re.compile(r" dropped, held by (.+)$")
_NO_NODE = "its last checkpoint, which is still being written"
_IN_HAND = " has items in hand that it cannot send"
_FAILED = "failed: "

_REASONS: dict[str, ReasonCause] = {
    _FAILED: "failed",
    "starting: ": "starting",
    "draining: ": "draining",
    "replaced by a newer run": "replaced",
    "the event loop has not answered": "stalled_loop",
    "nothing can move: ": "stuck",
    "it has lost its place in its store": "lost_store",
    "no news: ": "no_news",
}
"""How a reason begins, and its cause."""

_ENDS: dict[str, EndCause] = {
    "all sources have ended": "finished",
    "suspended; ": "suspended",
    "stopped, not suspended": "not_suspended",
    "stopped; ": "stopped",
    "it had not begun": "not_begun",
}
"""How the message of "run.stopped" begins, and its cause."""


def with_causes(status: Status) -> Status:
    """Return the Status of an older release with the fields that this release decides by."""
    more: dict[str, Any] = {
        "events": tuple(_event(event, status) for event in status.events),
        "causes": tuple(_cause(reason, status) for reason in status.reasons),
    }
    if status.bottleneck is not None:
        names = (f"{edge.source} -> {edge.target}" for edge in status.edges)
        more["bottleneck_edge"] = next((name for name in names if f" room on {name}, " in status.bottleneck), None)
    if status.pause is not None:
        held = tuple(reason.removesuffix(_IN_HAND) for reason in status.reasons if reason.endswith(_IN_HAND))
        more["pause"] = status.pause.model_copy(update={"held": held})
    if status.drain is not None:
        more["drain"] = status.drain.model_copy(update={"held_by": _held_by(status)})
    return status.model_copy(update=more)


def with_diagnosis(status: Status) -> Status:
    """Return the Status of an older release with the name of its bottleneck, and the source that is silent."""
    more: dict[str, Any] = {}
    if status.bottleneck_edge is not None:
        more["bottleneck_node"] = status.bottleneck_edge.rpartition(" -> ")[2].rpartition(".")[0]
    holder = next((node for node in status.nodes if node.name == status.frontier_held_by), None)
    if holder is not None and holder.state == "idle" and (holder.quiet_seconds or 0.0) >= SILENT_SECONDS:
        more["standstill"] = silent_source(holder.name, holder.newest)
    return status.model_copy(update=more)


def _cause(reason: str, status: Status) -> ReasonCause:
    found = next((cause for start, cause in _REASONS.items() if reason.startswith(start)), None)
    return found or ("pause" if status.state == "paused" and reason != status.state else "state")


def _event(event: EventStatus, status: Status) -> EventStatus:
    more: dict[str, Any] = {}
    if event.event == "run.stopped":
        said = _REPLACED.sub("", event.message)
        more["cause"] = next((cause for start, cause in _ENDS.items() if said.startswith(start)), None)
    elif event.event == "run.failed" and status.reasons:
        more["error"] = status.reasons[0].removeprefix(_FAILED)
    elif event.event in ("node.failed", "node.item_refused", "node.item_skipped"):
        message = _SUPPRESSED.sub("", event.message)
        if found := _SUPPRESSED.search(event.message):
            more["suppressed"] = int(found[1])
        more |= {"message": message, "error": message.removeprefix(f"{event.node}: ")}
    return event.model_copy(update=more) if more else event


def _held_by(status: Status) -> tuple[str, ...]:
    told = next((event.message for event in status.events if event.event == "run.drain_timed_out"), "")
    found = _HELD_BY.search(told)
    return () if found is None or found[1] == _NO_NODE else tuple(found[1].split(", "))


__all__ = ["with_causes", "with_diagnosis"]
