"""The rule of the diagnosis for a process that has died from lack of memory. It revises the findings of the others.

Such a death misleads. A MemoryError strikes whichever node next asks for memory, and shortly before it any node may
look slow. So the rule adds a finding that `explains` the end and names the largest state, and removes those that blame
a node without state. A process that the system kills leaves no error, so there its last recorded memory decides.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from streamweave_lab.helpers.showing import byte_size, how_many
from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnose.causes import Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.run_end import RunEnd

_DEATHS = (Cause.KILLED, Cause.KILL_LOOP, Cause.RUN_FAILED)
_EFFECTS = (Cause.SLOW_NODE, Cause.BLOCKED_LOOP, Cause.REFUSED_ITEMS)
_IMMINENT_SECONDS = 60.0
"""A run that expected its memory to be full so soon may have filled it unrecorded."""
_NOTABLE_SHARE = 0.1
"""State that takes less of a process's memory has not filled it."""
_SAME_START_SECONDS = 1.0
"""The log and the record may differ by so much about the same moment."""


def with_lack_of_memory(observed: Observations, findings: list[FoundCause]) -> list[FoundCause]:
    """Return the findings, revised if the last process that has ended ran out of memory."""
    death = next((each for each in findings if each.cause in _DEATHS), None)
    if death is None:
        return findings
    end = next(each for each in reversed(observed.ends) if each.how != "running")
    status = _last_working_status(observed.runs, end)
    sign = _sign_of_lack(end, status)
    if not sign:
        return findings
    largest = _largest_state(status)
    evidence = (sign, *_where_it_went(status, largest))
    node = largest.name if largest else None
    lack = FoundCause(Cause.OUT_OF_MEMORY, evidence, node, since=death.since, until=death.until, explains=death.cause)
    others = (each for each in findings if each is not death and not _is_effect(each, status))
    return [lack, replace(death, node=None), *others]


def _last_working_status(runs: tuple[PastRun, ...], end: RunEnd) -> Status | None:
    """Return the last Status from before this end; None if its process has recorded none."""
    earliest = (end.started_at or 0.0) - _SAME_START_SECONDS
    own_runs = (run for run in runs if earliest <= (run.last.started_at or 0.0) <= (end.heard_at or 0.0))
    working = [each for run in own_runs for each in (*run.moments, run.last) if each.state not in ENDED]
    return working[-1] if working else None


def _sign_of_lack(end: RunEnd, status: Status | None) -> str:
    """Return the sentence that shows a lack of memory; an empty text if nothing does."""
    if end.problem_code == "out_of_memory":
        return "the system refused the process more memory"
    if end.how != "killed" or end.signal or status is None or not status.processes:
        return ""
    process = status.processes[0]
    if process.memory is None:
        return ""
    used = process.own_bytes
    forecasts = (each.seconds_left for each in status.findings if each.limit == "memory")
    was_imminent = any(left is not None and left < _IMMINENT_SECONDS for left in forecasts)
    if not process.is_nearly_full and not was_imminent:
        return ""
    return f"the process probably ran out of memory: it last used {byte_size(used)} of {byte_size(process.memory.most)}"


def _largest_state(status: Status | None) -> NodeStatus | None:
    """Return the node with the largest state; None if the state is too small to matter, or is in other processes."""
    if status is None or status.cluster is not None or not status.processes:
        return None
    total = sum(node.state_bytes or 0 for node in status.nodes)
    if total <= _NOTABLE_SHARE * (status.processes[0].memory_bytes or 0):
        return None
    return max(status.nodes, key=lambda node: node.state_bytes or 0)


def _where_it_went(status: Status | None, largest: NodeStatus | None) -> Iterator[str]:
    """Yield the size of the largest state, its trend and the remedy."""
    if status is None:
        yield "no figures of that run were found; its store has them, unless it died while it started"
        return
    if largest is None:
        yield "no node had much state in this process; look for a cache or list in your own code, or for large items"
        return
    keys = how_many(largest.state_keys or 0, largest.state_unit or "key")
    yield f"{largest.name} had the largest state: about {byte_size(largest.state_bytes or 0)} in {keys}"
    own = (each for each in status.findings if each.node == largest.name)
    yield from (f"the run had warned: {each.sentence}" for each in own if each.cause == Cause.GROWING_STATE)
    remedy = largest.keeps_for_ever or "let it keep less"
    yield f"a resume loads that state again, so give the process more memory; as for {largest.name}, {remedy}"


def _is_effect(finding: FoundCause, status: Status | None) -> bool:
    """Return whether a finding only shows how a node without state fared while the memory ran out."""
    if status is None or finding.cause not in _EFFECTS or not finding.is_over:
        return False
    if finding.cause is Cause.REFUSED_ITEMS and not finding.is_hint:  # more than the item of the MemoryError
        return False
    return not any(node.state_bytes for node in status.nodes if node.name == finding.node)
