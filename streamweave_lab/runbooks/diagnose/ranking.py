"""`judge`: turn the facts about a service into a Diagnosis. It is a pure function, so tests need no service.

Each rule yields Findings: a cause with its evidence, which is either still going on (`until` is None) or over. `judge`
keeps one for each cause and node, and sets the hints aside, which are findings too old or too small to count as
trouble. It sorts the rest, and the first is the cause. Without findings the service is "healthy", but only if a running
process was really seen; otherwise the cause is "unknown".

Three sets of causes matter here. `RESULT_CAUSES` make results wrong. `PROCESS_CAUSES` end a process, and those of them
in `SELF_HEALING` leave no damage once it has been restarted.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from enum import IntEnum
from math import inf

from streamweave_lab.helpers.showing import duration
from streamweave_lab.runbooks.diagnose.causes import PROCESS_CAUSES, RESULT_CAUSES, SELF_HEALING, Cause
from streamweave_lab.runbooks.diagnose.counts import counted_findings
from streamweave_lab.runbooks.diagnose.events import event_findings
from streamweave_lab.runbooks.diagnose.findings import Diagnosis, FoundCause
from streamweave_lab.runbooks.diagnose.incidents import with_incidents
from streamweave_lab.runbooks.diagnose.memory import with_lack_of_memory
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.runbooks.diagnose.present import present_findings, silent_sources
from streamweave_lab.runbooks.diagnose.processes import process_findings
from streamweave_lab.runbooks.diagnose.revisions import with_hangs_as_roots, with_rewinds
from streamweave_lab.status.advice import advice_in
from streamweave_lab.status.catalogue.causes import CAUSES
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.incident import CHANGE

_RULES = (process_findings, present_findings, silent_sources, counted_findings, event_findings)
_POSITION_OF_CAUSE = {cause: position for position, cause in enumerate(Cause)}
"""`Cause` lists a cause before those that it can bring about."""
_REPAIRED_CRASH_SECONDS = 600.0
"""For so long after a crash was repaired, it is still named as the cause. Then it becomes a hint."""
_WRONG_RESULTS_SECONDS = 86_400.0
"""For so long after its end, a trouble that has made results wrong is still named as the cause."""
_MAX_HINTS = 8


class _Severity(IntEnum):
    """The gravest comes first. A crash loop that is over is graver than a few lost items, but one crash is not."""

    MAJOR = 0
    REPAIRED_LOOP = 1
    MINOR = 2
    REPAIRED_CRASH = 3


def judge(observed: Observations) -> Diagnosis:
    """Return the diagnosis for these observations. Its cause is a trouble, "healthy" or "unknown"."""
    # Four rules revise the findings of the others: for incidents, a rewind, a hanging call, and a lack of memory.
    candidates = with_incidents(observed, (finding for rule in _RULES for finding in rule(observed)))
    candidates = with_rewinds(observed, candidates)
    distinct = with_hangs_as_roots(observed, _one_of_each(candidates))
    distinct = with_lack_of_memory(observed, distinct)
    hints = [replace(each, is_hint=True) for each in distinct if _is_hint(observed, each)]
    findings = sorted((each for each in distinct if not _is_hint(observed, each)), key=_rank)
    hints.sort(key=lambda each: (-(each.until or inf), each.incident is None))  # the most recent first
    blind_spots = tuple(_blind_spots(observed, findings))
    if blind_spots and all(each.is_over for each in findings):
        # The present state is not known, so do not name a trouble that is over as the cause.
        hints = [*findings, *hints]
        findings = []
    without_findings = Cause.UNKNOWN if blind_spots else Cause.HEALTHY
    return Diagnosis(
        cause=findings[0].cause if findings else without_findings,
        graph=observed.runs[-1].last.graph if observed.runs else "",
        findings=tuple(findings),
        hints=tuple(hints[:_MAX_HINTS]),
        looked_at=observed.looked_at,
        doubts=(*blind_spots, *observed.doubts),
        advice=() if observed.status is None else advice_in(observed.status),
    )


def _one_of_each(findings: Iterable[FoundCause]) -> list[FoundCause]:
    """Return one finding for each cause and node: the newest that is no hint, or else the newest hint."""
    ordered = sorted(findings, key=lambda each: (not each.is_hint, inf if each.until is None else each.until))
    chosen = {(finding.cause, finding.node): finding for finding in ordered}  # the last one wins
    return list(chosen.values())


def _is_hint(observed: Observations, finding: FoundCause) -> bool:
    """Return whether a finding is only a hint: its rule says so, or it is over and no longer matters."""
    if finding.is_hint or finding.until is None:
        return finding.is_hint
    if finding.cause in RESULT_CAUSES or finding.cause is Cause.NODE_RESTARTS:
        # Count the age only up to the last run's end or last sign of life.
        last_seen = observed.runs[-1].end.heard_at if observed.runs else None
        return (last_seen or observed.now) - finding.until > _WRONG_RESULTS_SECONDS
    cause = finding.explains or finding.cause
    has_interrupted = cause in PROCESS_CAUSES or cause in (Cause.STORE_LOST, Cause.STORE_WENT_BACK)
    return not has_interrupted or observed.now - finding.until > _REPAIRED_CRASH_SECONDS


def _rank(finding: FoundCause) -> tuple[float, ...]:
    """Return the sort key: going on before over, then by severity, then a root cause before its effects, then age."""
    is_no_trouble = finding.cause is Cause.FINISHED
    # A finding that explains another, as a hanging call explains a drain that timed out, shares that one's position.
    position = _POSITION_OF_CAUSE[finding.explains or finding.cause]
    # Of such a pair, the explanation leads while both are going on. Once both are over, it needs no repair, and the
    # items that the timeout has dropped matter more.
    is_second_of_pair = finding.is_over if finding.explains else not finding.is_over
    return is_no_trouble, finding.is_over, _severity(finding), position, is_second_of_pair, finding.since or 0.0


def _severity(finding: FoundCause) -> _Severity:
    if finding.is_over and finding.cause in SELF_HEALING:
        is_loop = finding.cause in (Cause.KILL_LOOP, Cause.RESTART_LOOP)
        return _Severity.REPAIRED_LOOP if is_loop else _Severity.REPAIRED_CRASH
    return _Severity.MINOR if finding.is_minor else _Severity.MAJOR


def _of_later_release(status: Status) -> list[str]:
    """Return the sentences of the trouble whose cause this release does not know."""
    if status.incidents:
        return [each.sentence for each in status.incidents if each.cause not in CAUSES and each.severity != CHANGE]
    return [each.sentence for each in status.findings if each.cause not in CAUSES]


def _blind_spots(observed: Observations, findings: list[FoundCause]) -> Iterator[str]:
    """Yield why the service cannot be called healthy, if no finding that is going on explains it."""
    if any(not each.is_over for each in findings):
        return
    if observed.address_problem:
        yield f"{observed.address_problem}; only the store or the log of the service can say why"
    elif observed.live_run is None and observed.is_held:  # some process holds the store's lock
        yield "a process has the store, but keeps no record there yet; give its address"
    elif (run := observed.live_run) is None:
        yield "no figures of a running process were found; give the address or the store of the service"
    elif not run.last.ready:
        yield f"the run is not ready: {'; '.join(run.last.reasons)}"
    elif later := _of_later_release(run.last):
        yield f"the run has found: {'; '.join(later)}"
    elif observed.status is None:  # the run is known only from its record in the store
        age = observed.now - (run.end.heard_at or 0.0)
        if age > 2 * run.end.silent_seconds:  # `silent_seconds` is the time within which the next write was due
            yield f"its process has the store, but has not written its record for {duration(age)}; give its address"
