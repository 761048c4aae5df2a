"""Decide what the cause is. This is a pure function of what was seen."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from math import inf

from streamweave_lab.runbooks.diagnosis.causes import OF_PROCESSES, OF_RESULTS, REPAIRED, Cause
from streamweave_lab.runbooks.diagnosis.counts import closed_filters, counted_findings
from streamweave_lab.runbooks.diagnosis.events import event_findings
from streamweave_lab.runbooks.diagnosis.findings import Diagnosis, Finding
from streamweave_lab.runbooks.diagnosis.hangs import with_hangs_as_roots
from streamweave_lab.runbooks.diagnosis.observations import Sight
from streamweave_lab.runbooks.diagnosis.processes import process_findings
from streamweave_lab.runbooks.diagnosis.rewinds import with_returns
from streamweave_lab.runbooks.diagnosis.spans import lasting_findings, silent_sources
from streamweave_lab.showing import duration

_RULES = (process_findings, lasting_findings, silent_sources, counted_findings, closed_filters, event_findings)
_ORDER = {cause: place for place, cause in enumerate(Cause)}
_RECENT_SECONDS = 600.0
"""For so long a crash that was repaired is still the cause."""
_DAY = 86_400.0
"""For so long wrong results are."""
_MOST_HINTS = 8


def judge(sight: Sight) -> Diagnosis:
    """Return the cause that this sight shows; "healthy" if it shows a run without trouble; otherwise "unknown"."""
    every = with_returns(sight, (finding for rule in _RULES for finding in rule(sight)))
    found = with_hangs_as_roots(sight, _one_of_each(every))
    hints = [replace(each, is_hint=True) for each in found if _is_hint(sight, each)]
    findings = sorted((each for each in found if not _is_hint(sight, each)), key=_rank)
    hints.sort(key=lambda each: -(each.until or sight.now))
    blind = tuple(_blind_spots(sight, findings))
    if blind and all(each.is_over for each in findings):  # what is over cannot be why the run is out of sight
        findings, hints = [], [*findings, *hints]
    without_findings = Cause.UNKNOWN if blind else Cause.HEALTHY
    return Diagnosis(
        findings[0].cause if findings else without_findings,
        sight.runs[-1].last.graph if sight.runs else "",
        tuple(findings),
        tuple(hints[:_MOST_HINTS]),
        sight.looked_at,
        (*blind, *sight.doubts),
    )


def _one_of_each(findings: Iterable[Finding]) -> list[Finding]:
    """Return the newest finding for each cause and node. Hints give way to others."""
    chosen: dict[tuple[Cause, str | None], Finding] = {}
    for finding in sorted(findings, key=lambda each: (not each.is_hint, inf if each.until is None else each.until)):
        chosen[finding.cause, finding.node] = finding
    return list(chosen.values())


def _is_hint(sight: Sight, finding: Finding) -> bool:
    if finding.is_hint or finding.until is None:
        return finding.is_hint
    if finding.cause in OF_RESULTS or finding.cause is Cause.NODE_RESTARTS:
        last_seen = sight.runs[-1].end.heard_at if sight.runs else None
        return (last_seen or sight.now) - finding.until > _DAY
    cause = finding.explains or finding.cause
    return cause not in OF_PROCESSES | {Cause.STORE_LOST} or sight.now - finding.until > _RECENT_SECONDS


def _rank(finding: Finding) -> tuple[float, ...]:
    """Sort what is going on before what is over, harm before none, a root before its effects, and then by age."""
    is_no_trouble = finding.cause is Cause.FINISHED
    place = _ORDER[finding.explains or finding.cause]
    # Once the next run works, the root needs no repair, and what the end has dropped matters more.
    is_second = finding.is_over if finding.explains else not finding.is_over
    return is_no_trouble, finding.is_over, _tier(finding), place, is_second, finding.since or 0.0


def _tier(finding: Finding) -> int:
    """Return 0 for the gravest. A loop that is over is graver than a few lost items, but one crash is not."""
    if not (finding.is_over and finding.cause in REPAIRED):
        return 2 if finding.is_minor else 0
    return 1 if finding.cause in (Cause.KILL_LOOP, Cause.RESTART_LOOP) else 3


def _blind_spots(sight: Sight, findings: list[Finding]) -> Iterator[str]:
    """Yield why the run cannot be called healthy, although nothing may have been found."""
    if any(not each.is_over for each in findings):
        return
    if sight.address_problem:
        yield f"{sight.address_problem}; only the store or the log of the service can say why"
    elif sight.live is None and sight.is_held:
        yield "a process has the store, but keeps no record there yet; give its address"
    elif (run := sight.live) is None:
        yield "no figures of a running process were found; give the address or the store of the service"
    elif not run.last.ready:
        yield f"the run is not ready: {'; '.join(run.last.reasons)}"
    elif sight.status is None and (age := sight.now - (run.end.heard_at or 0.0)) > 2 * run.end.silent_seconds:
        yield f"its process has the store, but has not written its record for {duration(age)}; give its address"
