"""Rules of the diagnosis about a service's process: it is down, starts again and again, or cannot be reached.

They read `Observations.ends`, which has one `RunEnd` for each process, oldest first. The last one has `how="running"`
if it has not ended. `heard_at` is when a process ended, or else when it last wrote to its record, the history that a
run keeps in its checkpoint store. A series is consecutive processes that ended alike; a long one is a loop.

`Observations.is_held` says that some process has the store's lock, so it exists even if it does not answer. A
FoundCause whose `until` is None is still going on. `Observations.status` is None if the service's address gave no
Status, and `obstacle` then says why; "silence" means that nothing answered.

The imported times come from the recorder. It writes at least every `BEHIND_SECONDS` while something changes, and every
`IDLE_SECONDS` otherwise. A state that has lasted for `SETTLED_SECONDS` is no part of a loop.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile

from streamweave_lab.helpers.showing import byte_size, instant
from streamweave_lab.recording.recorder import BEHIND_SECONDS, IDLE_SECONDS
from streamweave_lab.recording.writer import SETTLED_SECONDS, SPARE_BYTES
from streamweave_lab.runbooks.diagnose.causes import Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.runbooks.endings import Kind, kind_of
from streamweave_lab.status.run_end import RunEnd

LOOP_SECONDS = 1800.0
"""Ends within this time are one loop, as for the alert StreamweaveRestarting."""
_LOOP_ENDS = 3
"""So many orderly ends in a row are a restart loop."""
_PLANNED_LOOP_ENDS = 6
"""The same if all were suspends or drains. As for that alert, a few of those are only upgrades."""
_FULL_DISK_BYTES = SPARE_BYTES / 100
"""With less free space than this, the disk counts as full. `SPARE_BYTES` is what the record leaves to checkpoints."""
_CAUSE_BY_KIND: dict[Kind, Cause] = {
    "killed": Cause.KILLED,
    "node_failed": Cause.NODE_FAILED,
    "failed": Cause.RUN_FAILED,
    "refused": Cause.START_REFUSED,
    "drain_timed_out": Cause.END_TIMED_OUT,
    "planned": Cause.ENDED,
}
_CAUSE_BY_CODE: dict[str | None, Cause] = {
    "disk_full": Cause.DISK_FULL,
    "store_lost": Cause.STORE_LOST,
    "damaged": Cause.DAMAGED_CHECKPOINT,
    "out_of_memory": Cause.RUN_FAILED,  # the node that it struck is not to blame; see memory.py
}


def process_findings(observed: Observations) -> Iterator[FoundCause]:
    """Yield why the service is down or was, and what keeps commands from it."""
    yield from _access_findings(observed)
    if observed.status is None and observed.free_bytes is not None and observed.free_bytes < _FULL_DISK_BYTES:
        yield FoundCause(Cause.DISK_FULL, (f"the disk of the store has only {byte_size(observed.free_bytes)} free",))
    if observed.damage:
        yield FoundCause(Cause.DAMAGED_CHECKPOINT, (observed.damage,))
    if not observed.ends:
        return
    last = observed.ends[-1]
    if last.how == "running":
        yield from _before_this_run(observed, last)
    elif last.how == "killed" and observed.is_held:  # "killed" only means that its record breaks off
        yield from _silent_but_alive(observed, last)
    elif observed.is_held and observed.status is None:
        return  # a later process has the store, and its run has not begun
    else:
        yield from _why_down(observed)


def _why_down(observed: Observations) -> Iterator[FoundCause]:
    """Yield why the service is down now."""
    series = _latest_series(observed.ends)
    stays_down = observed.now - (series[-1].heard_at or observed.now) > SETTLED_SECONDS
    # The alert StreamweaveRestarting counts starts, and no start has followed the last end. So a loop of upgrades needs
    # one end more here.
    is_no_loop = stays_down or (_are_like_upgrades(series) and len(series) <= _PLANNED_LOOP_ENDS)
    if is_no_loop and kind_of(series[-1]) == "planned":
        series = series[-1:]  # report only the last end
    if (finding := _series_finding(series, until=None)) is None:
        return
    if finding.cause in (Cause.KILL_LOOP, Cause.RESTART_LOOP):
        finding = replace(finding, evidence=("the service is down now", *finding.evidence))
    yield finding


def _are_like_upgrades(series: Sequence[RunEnd]) -> bool:
    """Return whether all these processes were suspended or drained, as in upgrades."""
    return all(end.how in ("suspended", "drained") for end in series)


def _access_findings(observed: Observations) -> Iterator[FoundCause]:
    """Yield why the store or the address could not be reached."""
    if observed.store_problem and observed.status is None:
        yield FoundCause(Cause.STORE_AWAY, (observed.store_problem,), code=observed.store_problem_code)
    last = observed.ends[-1] if observed.is_alive else None
    if last is not None and last.state == "starting" and observed.live_run is None:  # it has no Status yet
        yield FoundCause(Cause.STARTING, (f"the run {last}",), since=last.started_at)
    elif observed.obstacle == "token":
        yield FoundCause(Cause.TOKEN_REFUSED, (observed.address_problem,))
    elif observed.obstacle == "silence" and last is not None:
        yield from _alive_but_no_answer(observed, last)
    elif observed.obstacle not in ("", "silence"):
        yield FoundCause(Cause.UNREACHABLE, (observed.address_problem,))


def _alive_but_no_answer(observed: Observations, last: RunEnd) -> Iterator[FoundCause]:
    """Tell a wrong address from a frozen process, by how long ago the process wrote its record.

    An idle run writes so seldom that neither may be certain. Then nothing is yielded.
    """
    evidence = (observed.address_problem, f"by its record, the run {last}")
    age = observed.now - (last.heard_at or 0.0)
    if age > 2 * last.silent_seconds:  # `silent_seconds` is the time until its next write, so it has missed two
        yield FoundCause(Cause.FROZEN, evidence, since=last.heard_at)
    elif age < 2 * BEHIND_SECONDS or observed.is_port_closed:
        yield FoundCause(Cause.UNREACHABLE, evidence)


def _silent_but_alive(observed: Observations, last: RunEnd) -> Iterator[FoundCause]:
    """Yield a finding for a process that holds the store, but has not written its record for minutes."""
    has_room = observed.free_bytes is None or observed.free_bytes >= SPARE_BYTES
    # On a nearly full disk a healthy run stops writing its record too.
    if has_room and observed.now - (last.heard_at or 0.0) > 2 * IDLE_SECONDS:
        sentence = f"a process has the store, but was last heard of at {instant(int(last.heard_at or 0))}"
        evidence = (sentence, observed.address_problem) if observed.address_problem else (sentence,)
        yield FoundCause(Cause.FROZEN, evidence, since=last.heard_at)


def _before_this_run(observed: Observations, running: RunEnd) -> Iterator[FoundCause]:
    """Yield how the processes before the running one ended. A loop is over once it has clearly outlived them."""
    earlier = observed.ends[:-1]
    if not earlier:
        return
    series = _latest_series(earlier)
    # The first of a series may have run well for a long time, so its lifetime is left out.
    lifetimes = [(end.heard_at or 0.0) - (end.started_at or 0.0) for end in series[1:]]
    seen_at = observed.now if observed.is_alive else running.heard_at or 0.0
    age = 0.0 if running.started_at is None else seen_at - running.started_at
    # `patience` is the seconds that a symptom must last to count. Here it is a margin.
    is_looping = bool(lifetimes) and age < min(SETTLED_SECONDS, 2 * max(lifetimes) + observed.patience)
    ended_at = series[-1].heard_at or observed.now
    finding = _series_finding(series, until=None if is_looping else ended_at)
    if finding is not None and finding.cause not in (Cause.ENDED, Cause.FINISHED):
        yield finding


def _latest_series(ends: Sequence[RunEnd]) -> list[RunEnd]:
    """Return the latest ends, oldest first, that are of the same kind as the last and within `LOOP_SECONDS` of it."""
    last = ends[-1]

    def belongs(end: RunEnd) -> bool:
        return kind_of(end) == kind_of(last) and (last.heard_at or 0.0) - (end.heard_at or 0.0) <= LOOP_SECONDS

    return [*takewhile(belongs, reversed(ends))][::-1]


def _series_finding(series: Sequence[RunEnd], until: float | None) -> FoundCause | None:
    """Return the finding for a series of ends; None if it is not known how they ended."""
    first, last = series[0], series[-1]
    if (cause := _cause_of(series)) is None:
        return None
    evidence = [f"the run {last.sentence}"]
    if cause in (Cause.ENDED, Cause.FINISHED):
        return FoundCause(cause, tuple(evidence), since=last.heard_at, until=until)
    if len(series) > 1:
        evidence.append(f"at least {len(series)} processes in a row have ended so, and the first {first.sentence}")
    return FoundCause(cause, tuple(evidence), last.node, since=first.heard_at, until=until)


def _cause_of(series: Sequence[RunEnd]) -> Cause | None:
    """Return the cause of a series of ends: that of the last error, a loop, or the kind of end."""
    last = series[-1]
    cause = _CAUSE_BY_KIND.get(kind_of(last))
    if cause in (Cause.NODE_FAILED, Cause.RUN_FAILED, Cause.START_REFUSED):
        is_own_damage = cause is Cause.NODE_FAILED and last.problem_code == "damaged"  # of a node's file, not the store
        return cause if is_own_damage else _CAUSE_BY_CODE.get(last.problem_code, cause)
    if cause is Cause.KILLED and len(series) > 1:
        return Cause.KILL_LOOP
    if cause is not Cause.ENDED:
        return cause
    ends_of_a_loop = _PLANNED_LOOP_ENDS if _are_like_upgrades(series) else _LOOP_ENDS
    if len(series) >= ends_of_a_loop:
        return Cause.RESTART_LOOP
    return Cause.FINISHED if last.how == "finished" else Cause.ENDED
