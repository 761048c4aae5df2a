"""Make a diagnosis blame a hanging call, not its effects. `judge` applies this to the findings of the other rules.

When a node's function never returns, the node first looks merely slow, and later the orderly end of the run (a drain or
a suspend) times out. So the finding "slow node" is removed, and a finding for the hang is added that explains the
timeout. A Finding whose `until` is None is still going on.
"""

from __future__ import annotations

from math import inf

from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.observations import Observations
from streamweave_lab.runbooks.endings import kind_of
from streamweave_lab.status.diagnosis.conditions import conditions_of
from streamweave_lab.status.ending import ENDED

_NEVER_RETURNED = "the call never returned, so the drain or suspend timed out"
_REMEDY = "a new run may get that item again, so repair what the call waits for, or give the node a timeout="
_START_AFTERWARDS = "the service is down now; start it after that"


def with_hangs_as_roots(observed: Observations, findings: list[Finding]) -> list[Finding]:
    """Return the findings, plus the hang behind an end that timed out, and minus "slow" nodes that in fact hung."""
    timeout = next((each for each in findings if each.cause is Cause.END_TIMED_OUT), None)
    hang_by_node = {each.node: each for each in findings if each.cause is Cause.HANGING_ITEM}
    if timeout is not None:
        for hang in _hangs_behind(observed, timeout):
            if hang.node not in hang_by_node or hang_by_node[hang.node].is_over:
                hang_by_node[hang.node] = hang
    others = (each for each in findings if each.cause is not Cause.HANGING_ITEM)
    return [
        *hang_by_node.values(),
        *(each for each in others if not _is_effect_of_hang(each, hang_by_node.get(each.node))),
    ]


def _is_effect_of_hang(finding: Finding, hang: Finding | None) -> bool:
    """Return whether a node looked slow only because its call had not yet waited long enough to count as hanging."""
    if hang is None or finding.cause is not Cause.SLOW_NODE:
        return False
    hang_ended_at = inf if hang.until is None else hang.until
    began_after_hang = (finding.since or 0.0) > hang_ended_at
    outlasts_hang = hang.is_over and not finding.is_over
    return not began_after_hang and not outlasts_hang


def _hangs_behind(observed: Observations, timeout: Finding) -> list[Finding]:
    """Return a finding for each node whose call still hung when the last ended run timed out."""
    run = next((each for each in reversed(observed.runs) if each.end.how != "running"), None)
    if run is None or kind_of(run.end) != "drain_timed_out":
        return []
    before_end = next((each for each in (run.last, *reversed(run.moments)) if each.state not in ENDED), run.last)
    evidence = (_NEVER_RETURNED, _REMEDY) if timeout.is_over else (_NEVER_RETURNED, _REMEDY, _START_AFTERWARDS)
    return [
        Finding(
            Cause.HANGING_ITEM,
            (sentence, *evidence),
            facts["node"],
            since=before_end.taken_at - facts["seconds"],
            until=None if _waits_again(observed, facts["node"]) else timeout.until,
            explains=timeout.cause,
        )
        for cause, sentence, facts in conditions_of(before_end, "node")
        if cause == "hanging item"
    ]


def _waits_again(observed: Observations, name: str) -> bool:
    """Return whether the node `name` seems to hang again in the run that is running now.

    That is so if a call has waited for `patience` seconds (how long a symptom must last to count), or for more than
    half of a young run's life.
    """
    if observed.live_run is None:
        return False
    status = observed.live_run.last
    seconds = next((node.oldest_seconds for node in status.nodes if node.name == name), None)
    return seconds is not None and seconds > min(observed.patience, status.uptime / 2)
