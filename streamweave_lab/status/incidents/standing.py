"""The open incidents of a Status: those of the judge, and what the Status shows although no judge has seen it yet."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from zlib import crc32

from streamweave_lab.status.catalogue.causes import CAUSES
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.incident import CHANGE, TROUBLE, IncidentStatus
from streamweave_lab.status.incidents.present import reasons_in, symptoms_in
from streamweave_lab.status.incidents.symptom import RANKS, Place, Symptom, place_of


def new_id(started_at: float | None, place: Place, number: int = 0) -> str:
    """Return the id of an incident, given how many its run has had at that place. So it is known beforehand."""
    return f"{crc32(ascii((started_at, place, number)).encode()):08x}"


def incident_of(incident_id: str, root: Symptom) -> IncidentStatus:
    """Return an incident with only this symptom."""
    severity = TROUBLE if root.is_trouble else CHANGE
    runbook = root.runbook or CAUSES[root.cause].runbook
    return IncidentStatus(
        incident_id, root.cause, root.node, severity, root.sentence, root.since, runbook=runbook, quotes=root.quotes
    )


def worst_first(incidents: Iterable[IncidentStatus]) -> tuple[IncidentStatus, ...]:
    """Return trouble, then changes, then the muted ones; each in the order of the catalogue."""
    return tuple(
        sorted(
            incidents,
            key=lambda each: (bool(each.muted), each.severity != TROUBLE, RANKS.get(each.cause, 0), each.began),
        )
    )


def incidents_of(
    status: Status, adopt: Callable[[IncidentStatus], IncidentStatus] = lambda each: each
) -> tuple[IncidentStatus, ...]:
    """Return the open incidents of any Status, worst first. `adopt` completes each that is added here.

    This also serves a Status of an older release or of a user's own Run, and one whose reasons a client has changed.
    """
    if status.state == "stopped":
        return ()
    is_judged = "incidents" in status.model_fields_set
    if is_judged and not status.reasons:
        return status.incidents
    incidents = {place_of(each.cause, each.node): each for each in status.incidents}
    known = {each for incident in status.incidents for each in incident.symptoms}
    symptoms = sorted(reasons_in(status) if is_judged else symptoms_in(status), key=lambda each: RANKS[each.cause])
    if not is_judged:
        symptoms += (Symptom(**vars(each), is_grave=True) for each in status.findings if each.cause in CAUSES)
    for each in symptoms:
        other = incidents.get(each.place)
        if (each.cause, each.node) not in known and (other is None or RANKS[each.cause] < RANKS.get(other.cause, 0)):
            new = adopt(incident_of(new_id(status.started_at, each.place), each))
            incidents[each.place] = new if other is None else replace(new, id=other.id, began=other.began)
        elif other is not None and not is_judged and (each.limit or (each.cause, each.node) not in other.symptoms):
            incidents[each.place] = replace(other, effects=(*other.effects, each.finding()))
    return worst_first(incidents.values())
