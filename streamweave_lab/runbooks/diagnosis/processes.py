"""Findings about the process: it is down, starts again and again, or cannot be reached."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import takewhile

from streamweave_lab.recording.recorder import BEHIND_SECONDS, IDLE_SECONDS
from streamweave_lab.recording.writer import SETTLED_SECONDS, SPARE_BYTES
from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.observations import Sight
from streamweave_lab.runbooks.endings import Kind, kind_of
from streamweave_lab.runbooks.recovery import lacks_space
from streamweave_lab.showing import byte_size, instant
from streamweave_lab.status.run_end import RunEnd

LOOP_SECONDS = 1800.0
"""Ends within this time are one loop, as for the alert StreamweaveRestarting."""
_LOOP_ENDS, _PLANNED_LOOP_ENDS = 3, 6
"""So many orderly ends are a loop. As for that alert, a few suspends and drains are only upgrades."""
_CAUSES: dict[Kind, Cause] = {
    "killed": Cause.KILLED,
    "node_failed": Cause.NODE_FAILED,
    "failed": Cause.RUN_FAILED,
    "refused": Cause.START_REFUSED,
    "drain_timed_out": Cause.END_TIMED_OUT,
    "planned": Cause.ENDED,
}


def process_findings(sight: Sight) -> Iterator[Finding]:
    """Yield why the service is down or was, and what keeps commands from it."""
    yield from _access(sight)
    if sight.status is None and sight.free_bytes is not None and sight.free_bytes < SPARE_BYTES / 100:
        yield Finding(Cause.DISK_FULL, (f"the disk of the store has only {byte_size(sight.free_bytes)} free",))
    if sight.damage:
        yield Finding(Cause.DAMAGED_CHECKPOINT, (sight.damage,))
    if not sight.ends:
        return
    last = sight.ends[-1]
    if last.how == "running":
        yield from _before_this_run(sight, last)
    elif last.how == "killed" and sight.is_held:
        yield from _silent_but_alive(sight, last)
    elif sight.is_held and sight.status is None:
        return  # a later process has the store, and its run has not begun
    else:
        yield from _down(sight)


def _down(sight: Sight) -> Iterator[Finding]:
    """Yield why no run works now."""
    series = _series(sight.ends)
    stays_down = sight.now - (series[-1].heard_at or sight.now) > SETTLED_SECONDS
    # The alert counts starts, and none has followed the last end.
    is_no_loop = stays_down or (_are_planned(series) and len(series) <= _PLANNED_LOOP_ENDS)
    if is_no_loop and kind_of(series[-1]) == "planned":
        series = series[-1:]
    if (finding := _ended(series, until=None)) is None:
        return
    if finding.cause in (Cause.KILL_LOOP, Cause.RESTART_LOOP):
        finding = replace(finding, evidence=("the service is down now", *finding.evidence))
    yield finding


def _are_planned(series: Sequence[RunEnd]) -> bool:
    return all(end.how in ("suspended", "drained") for end in series)


def _access(sight: Sight) -> Iterator[Finding]:
    if sight.store_problem and sight.status is None:
        yield Finding(Cause.STORE_AWAY, (sight.store_problem,))
    last = sight.ends[-1] if sight.is_alive else None
    if last is not None and last.state == "starting" and sight.live is None:
        yield Finding(Cause.STARTING, (f"the run {last}",), since=last.started_at)
    elif sight.obstacle == "token":
        yield Finding(Cause.TOKEN_REFUSED, (sight.address_problem,))
    elif sight.obstacle == "silence" and last is not None:
        yield from _alive_but_no_answer(sight, last)
    elif sight.obstacle not in ("", "silence"):
        yield Finding(Cause.UNREACHABLE, (sight.address_problem,))


def _alive_but_no_answer(sight: Sight, last: RunEnd) -> Iterator[Finding]:
    """Tell a wrong address from a process that stands still. An idle run writes so seldom that it may be neither."""
    evidence = (sight.address_problem, f"by its record, the run {last}")
    age = sight.now - (last.heard_at or 0.0)
    if age > 2 * last.silent_seconds:
        yield Finding(Cause.FROZEN, evidence, since=last.heard_at)
    elif age < 2 * BEHIND_SECONDS or "no process listens" in sight.address_problem:
        yield Finding(Cause.UNREACHABLE, evidence)


def _silent_but_alive(sight: Sight, last: RunEnd) -> Iterator[Finding]:
    """Yield a finding for a process that has its lease, but has not written its record for minutes."""
    has_room = sight.free_bytes is None or sight.free_bytes >= SPARE_BYTES
    if has_room and sight.now - (last.heard_at or 0.0) > 2 * IDLE_SECONDS:
        said = f"a process has the store, but was last heard of at {instant(int(last.heard_at or 0))}"
        evidence = (said, sight.address_problem) if sight.address_problem else (said,)
        yield Finding(Cause.FROZEN, evidence, since=last.heard_at)


def _before_this_run(sight: Sight, running: RunEnd) -> Iterator[Finding]:
    """Yield how the processes before a live one ended. A loop is over when this one has clearly outlived them."""
    series = _series(sight.ends[:-1])
    if not series:
        return
    lives = [(end.heard_at or 0.0) - (end.started_at or 0.0) for end in series[1:]]
    seen_at = sight.now if sight.is_alive else running.heard_at or 0.0
    age = 0.0 if running.started_at is None else seen_at - running.started_at
    is_looping = bool(lives) and age < min(SETTLED_SECONDS, 2 * max(lives) + sight.patience)
    finding = _ended(series, until=None if is_looping else series[-1].heard_at or sight.now)
    if finding is not None and finding.cause not in (Cause.ENDED, Cause.FINISHED):
        yield finding


def _series(ends: Sequence[RunEnd]) -> list[RunEnd]:
    """Return the last end, after those of its kind that came just before it."""
    if not ends:
        return []
    last = ends[-1]

    def belongs(end: RunEnd) -> bool:
        return kind_of(end) == kind_of(last) and (last.heard_at or 0.0) - (end.heard_at or 0.0) <= LOOP_SECONDS

    return [*takewhile(belongs, reversed(ends))][::-1]


def _ended(series: Sequence[RunEnd], until: float | None) -> Finding | None:
    first, last = series[0], series[-1]
    if (cause := _cause_of(series)) is None:
        return None
    evidence = [f"the run {last.sentence}"]
    if cause in (Cause.ENDED, Cause.FINISHED):
        return Finding(cause, tuple(evidence), since=last.heard_at, until=until)
    if len(series) > 1:
        evidence.append(f"at least {len(series)} processes in a row have ended so, and the first {first.sentence}")
    return Finding(cause, tuple(evidence), last.node, since=first.heard_at, until=until)


def _cause_of(series: Sequence[RunEnd]) -> Cause | None:
    last = series[-1]
    cause = _CAUSES.get(kind_of(last))
    if cause in (Cause.NODE_FAILED, Cause.RUN_FAILED, Cause.START_REFUSED):
        if lacks_space(last.summary):
            return Cause.DISK_FULL
        if "has lost this store" in last.summary:
            return Cause.STORE_LOST
        if cause is not Cause.NODE_FAILED and " is damaged" in last.summary:
            return Cause.DAMAGED_CHECKPOINT
    if cause is Cause.KILLED and len(series) > 1:
        return Cause.KILL_LOOP
    if cause is Cause.ENDED and len(series) >= (_PLANNED_LOOP_ENDS if _are_planned(series) else _LOOP_ENDS):
        return Cause.RESTART_LOOP
    return Cause.FINISHED if cause is Cause.ENDED and last.how == "finished" else cause
