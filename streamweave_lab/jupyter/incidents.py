"""Prepare incidents for the views: as rows for the console's page, and as lines for views without scripts.

No view judges a run. Each shows `incidents_of(status)`, in the colour that `tone_of` gives.
"""

from __future__ import annotations

from collections.abc import Iterable

from streamweave_lab.jupyter import messages
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.incidents.texts import lines_of
from streamweave_lab.status.signals.figures import Finding

_WHOLE_EFFECTS = 5
"""Of further effects, a page gets only node and cause. Sentences have figures that change, and are then sent again."""


def tone_of(incident: IncidentStatus) -> messages.IncidentTone:
    """Return "failed" (red), "warning" (orange), or one of the grey tones "ended", "muted" and "change"."""
    if incident.is_alarming:
        return "failed" if incident.cause == "run failed" else "warning"
    if incident.ended is not None:
        return "ended"
    return "muted" if incident.muted else "change"


def title_of(found: IncidentStatus | Finding) -> str:
    """Return the cause and the node, such as "Refused items: parse"."""
    return found.cause.capitalize() + (f": {found.node}" if found.node else "")


def texts_of(incident: IncidentStatus) -> list[str]:
    """Return its sentence, a line for each effect, and one with its id, its start, its mute and its runbook."""
    (_, sentence), *more = lines_of(incident)
    return [sentence, *(f"{label.strip()}: {text}" for label, text in more)]


def open_rows(status: Status) -> list[messages.ConsoleIncident]:
    """Return the open incidents as rows for a page."""
    limits = {(each.cause, each.node): each.limit for each in reversed(status.findings)}
    return [_row(each, limits.get((each.cause, each.node))) for each in incidents_of(status)]


def ended_rows(incidents: Iterable[IncidentStatus]) -> list[messages.ConsoleIncident]:
    """Return those that have ended, likewise."""
    return [_row(each, None) for each in incidents if each.ended is not None]


def _row(incident: IncidentStatus, limit: str | None) -> messages.ConsoleIncident:
    after, muted = incident.after, incident.muted
    return {
        "id": incident.id,
        "cause": incident.cause,
        "node": incident.node,
        "severity": incident.severity,
        "tone": tone_of(incident),
        "sentence": incident.sentence,
        "limit": limit,
        "began": incident.began,
        "ended": incident.ended,
        "effects": [
            {"node": each.node, "sentence": each.sentence if i < _WHOLE_EFFECTS else title_of(each)}
            for i, each in enumerate(incident.effects)
        ],
        "after": {"at": after.at, "by": after.by} if after else None,
        "muted": {"until": muted.until, "by": muted.by, "reason": muted.reason} if muted else None,
        "runbook": incident.runbook,
    }
