"""The rule of the diagnosis that reads incidents. The run has watched them last, and has found their roots.

The other rules may know more about the same trouble, such as the error of a store or the items that were lost. Then
their finding stays, and gains the incident. Muting changes no verdict, unless it has declared a level normal.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from streamweave_lab.runbooks.diagnose.causes import RESULT_CAUSES, STOPPING_CAUSES, Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.runbooks.diagnose.symptoms import own_node
from streamweave_lab.status.incidents.incident import TROUBLE, IncidentStatus
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.incidents.texts import mute_text

_CAUSES = {cause.value: cause for cause in Cause} | {
    "slow exchange": Cause.SLOW_NODE,
    "lost quorum": Cause.SHARD_MISSING,
}
_OF_THE_PROCESS = ("run failed", "no news")
"""How the processes have ended says more than these."""
_OF_WORKERS = (Cause.BROKEN_LINK, Cause.SHARD_MISSING)
"""While these last, the Status tells them apart: a dead worker, one that hangs, a lost scheduler and a broken link."""
_OF_THE_STORE = frozenset({Cause.DISK_FULL, Cause.STORE_LOST, Cause.STORE_AWAY, Cause.CHECKPOINT_FAILS})


def with_incidents(observed: Observations, findings: Iterable[FoundCause]) -> Iterator[FoundCause]:
    """Yield a finding for each incident, and then those of the other rules that are not merely its effects."""
    others = list(findings)
    going_on = {each.cause for each in others if not each.is_over}
    unmatched = {each.node for each in others if each.cause is Cause.UNMATCHED and not (each.is_over or each.is_hint)}
    incidents = _all_incidents(observed)
    others = [replace(each, is_hint=True) if _is_declared_normal(each, incidents) else each for each in others]
    for incident in incidents:
        finding = _finding(observed, incident)
        if finding.cause is Cause.COLLAPSED_YIELD and not finding.is_over and finding.node in unmatched:
            finding = replace(finding, is_hint=False)  # those items are trouble anyway, and this says why
        is_of_store = finding.cause in _OF_THE_STORE and going_on & {*_OF_THE_STORE, Cause.BROKEN_LINK}
        if finding.is_over or not (finding.cause in _OF_WORKERS or is_of_store):
            others = [_completed(each, finding) for each in others if not _is_effect(each, finding)]
            yield finding
    yield from others


def _all_incidents(observed: Observations) -> list[IncidentStatus]:
    """Return the ended incidents and the open ones. An older release has only those of each run's last Status."""
    by_id = {each.id: each for each in observed.incidents if each.ended is not None}
    for run in observed.runs:
        if run is observed.live_run:
            by_id |= {each.id: each for each in incidents_of(run.last)}
        else:
            ended = run.end.heard_at or run.last.taken_at
            by_id = {each.id: replace(each, ended=ended) for each in incidents_of(run.last)} | by_id
    return [each for each in by_id.values() if each.cause not in _OF_THE_PROCESS]


def _is_declared_normal(finding: FoundCause, incidents: list[IncidentStatus]) -> bool:
    """Return whether a finding is about refused items, and the newest incident about them was declared normal."""
    alike = (each for each in incidents if (each.cause, each.node) == (Cause.REFUSED_ITEMS, finding.node))
    newest = max(alike, key=lambda each: each.began, default=None)
    return finding.cause is Cause.REFUSED_ITEMS and bool(newest and newest.muted and newest.muted.is_normal)


def _finding(observed: Observations, incident: IncidentStatus) -> FoundCause:
    """Return an incident as a finding. A mere change is a hint, and so is a cause of a later release."""
    cause, mute = _CAUSES.get(incident.cause, Cause.UNKNOWN), incident.muted
    effects = (f"it leads to: {each.sentence}" for each in incident.effects)
    evidence = (incident.sentence, *effects, *([f"it is {mute_text(mute)}"] if mute else []))
    is_hint = incident.severity != TROUBLE or cause is Cause.UNKNOWN or (mute is not None and mute.is_normal)
    node = (
        own_node(observed.runs[-1].last, incident.node)
        if cause is Cause.BLOCKED_LOOP and observed.runs
        else incident.node
    )
    return FoundCause(
        cause, evidence, node, since=incident.began, until=incident.ended, is_hint=is_hint, incident=incident
    )


def _completed(finding: FoundCause, told: FoundCause) -> FoundCause:
    """Return a finding with the beginning, the effects and the mute of an open incident, if that is about the same."""
    if (finding.cause, finding.node) != (told.cause, told.node) or finding.is_over or told.is_over:
        return finding
    return replace(finding, evidence=finding.evidence + told.evidence[1:], since=told.since, incident=told.incident)


def _is_effect(finding: FoundCause, told: FoundCause) -> bool:
    """Return whether a finding is an effect of open trouble. What stops the run or spoils results still counts."""
    if told.incident is None or told.is_over or told.is_hint or finding.cause in RESULT_CAUSES:
        return False
    if finding.cause in STOPPING_CAUSES:
        return told.cause is Cause.STARVED and finding.cause is Cause.BLOCKED_LOOP
    return any((each.cause, each.node) == (finding.cause, finding.node) for each in told.incident.effects)
