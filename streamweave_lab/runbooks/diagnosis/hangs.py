"""Tell a call that hangs from its effects: a node that looks slow, and a drain or suspend that times out."""

from __future__ import annotations

from math import inf

from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.conditions import conditions_of
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.observations import Sight
from streamweave_lab.runbooks.endings import kind_of
from streamweave_lab.status.ending import ENDED

_NEVER_RETURNED = "the call never returned, so the drain or suspend timed out"
_REMEDY = "a new run may get that item again, so repair what the call waits for, or give the node a timeout="
_START = "the service is down now; start it after that"


def with_hangs_as_roots(sight: Sight, findings: list[Finding]) -> list[Finding]:
    """Return the findings with the hang behind an end that timed out, and without slow nodes that only hung."""
    ended = next((each for each in findings if each.cause is Cause.END_TIMED_OUT), None)
    hangs = {each.node: each for each in findings if each.cause is Cause.HANGING_ITEM}
    for root in _roots_of(sight, ended) if ended else ():
        if root.node not in hangs or hangs[root.node].is_over:
            hangs[root.node] = root
    others = (each for each in findings if each.cause is not Cause.HANGING_ITEM)
    return [*hangs.values(), *(each for each in others if not _only_hung(each, hangs.get(each.node)))]


def _only_hung(finding: Finding, hang: Finding | None) -> bool:
    """Return whether a node looked slow only because its call had not yet waited long enough to hang."""
    if hang is None or finding.cause is not Cause.SLOW_NODE:
        return False
    began_before_its_end = (finding.since or 0.0) <= (inf if hang.until is None else hang.until)
    return began_before_its_end and (finding.is_over or not hang.is_over)


def _roots_of(sight: Sight, ended: Finding) -> list[Finding]:
    """Return a finding for each node whose call still hung in the last moment of the run that timed out."""
    run = next((each for each in reversed(sight.runs) if each.end.how != "running"), None)
    if run is None or kind_of(run.end) != "drain_timed_out":
        return []
    evidence = (_NEVER_RETURNED, _REMEDY) if ended.is_over else (_NEVER_RETURNED, _REMEDY, _START)
    return [
        Finding(
            Cause.HANGING_ITEM,
            (said, *evidence),
            node,
            since=since,
            until=None if _waits_again(sight, node) else ended.until,
            explains=ended.cause,
        )
        for node, said, since in _last_hangs(run)
    ]


def _last_hangs(run: PastRun) -> list[tuple[str, str, float]]:
    """Return the node, the evidence and the beginning of each call that hung just before a run ended."""
    last = next((each for each in reversed((*run.moments, run.last)) if each.state not in ENDED), None)
    if last is None:
        return []
    return [
        (each.node, each.evidence[0], last.taken_at - (last.node(each.node).oldest_seconds or 0.0))
        for each in conditions_of(last)
        if each.cause is Cause.HANGING_ITEM and each.node is not None
    ]


def _waits_again(sight: Sight, name: str) -> bool:
    """Return whether the next run has a call in that node which is old, or is as old as such a young run allows."""
    if sight.live is None:
        return False
    status = sight.live.last
    seconds = next((node.oldest_seconds for node in status.nodes if node.name == name), None)
    return seconds is not None and seconds > min(sight.patience, status.uptime / 2)
