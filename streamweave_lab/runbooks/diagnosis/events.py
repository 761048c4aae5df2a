"""Findings from events: gaps in the input, cut windows, lost state and workers, and what was changed."""

from __future__ import annotations

import re
from collections.abc import Iterator

from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnosis.causes import CHANGES, Cause
from streamweave_lab.runbooks.diagnosis.conditions import blocking_node
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.observations import Sight, quoted
from streamweave_lab.showing import duration
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.losses import warns_of_data

_EVENTS = {
    Cause.INPUT_GAP: (
        "source.gap",
        "source.lines_lost",
        "source.file_removed",
        "source.split_removed",
        "source.not_replayed",
        "source.file_left_out",
        "source.file_unreadable",
        "source.row_left_out",
    ),
    Cause.OUTPUT_CHANGED: ("sink.gap", "sink.rows_kept", "sink.rows_repeated", "sink.count_changed"),
    Cause.STATE_LOST: ("run.began_anew", "node.state_lost"),
    Cause.WINDOWS_CUT: ("run.windows_closed", "data.result_split"),
    Cause.UNMATCHED: ("data.keys_never_match",),
    Cause.NODE_STOPPED: ("node.stopped",),
    Cause.DAMAGED_CHECKPOINT: ("checkpoint.damaged",),
    Cause.WORKER_LOST: ("worker.lost", "node.worker_lost"),
    Cause.METRICS_FOLDED: ("metrics.folded",),
    Cause.NEW_CONFIGURATION: ("config.applied", "config.rolled_back", "config.differs"),
    Cause.WENT_BACK: ("run.going_back",),
}
_CAUSES = {event: cause for cause, events in _EVENTS.items() for event in events}
_FOR_THE_RUN = {Cause.NODE_STOPPED, Cause.METRICS_FOLDED, Cause.DOUBTFUL_DATA, Cause.UNMATCHED}
"""These are told once, and hold for as long as the run lasts."""
_SEEN_OTHERWISE = (
    "source.waiting",
    "sink.waiting",
    "store.",
    "source.quiet_split",
    "source.going_back",
    "sink.going_back",
)
_STALL_SECONDS, _MANY_STALLS, _STALLED_SHARE = 300.0, 3, 0.1
_REFUSALS = ("config.rejected", "config.not_applied", "config.rolled_back")


def event_findings(sight: Sight) -> Iterator[Finding]:
    """Yield a finding for each cause and node that events tell of, in any run."""
    for run in sight.runs:
        found: dict[tuple[Cause, str | None], list[EventStatus]] = {}
        for event in run.last.events:
            if (cause := _cause_of(event)) is not None:
                found.setdefault((cause, event.node), []).append(event)
        for (cause, node), events in found.items():
            yield _finding(sight, run, cause, node, events)
    yield from _refused_reload(sight)
    yield from _stalls(sight)


def _cause_of(event: EventStatus) -> Cause | None:
    if event.event == "run.changed":
        is_new = any(words in event.message for words in ("new code: ", "new nodes: ", "removed: "))
        return Cause.NEW_CODE if is_new else None
    if event.event == "run.started" and " is damaged" in event.message:
        return Cause.DAMAGED_CHECKPOINT
    if event.event in _CAUSES:
        return _CAUSES[event.event]
    if warns_of_data(event.event, event.level) and not event.event.startswith(_SEEN_OTHERWISE):
        return Cause.OUTPUT_CHANGED if event.event.startswith("sink.") else Cause.DOUBTFUL_DATA
    return None


def _finding(sight: Sight, run: PastRun, cause: Cause, node: str | None, events: list[EventStatus]) -> Finding:
    """Return the finding for these events, which are newest first."""
    newest, oldest = events[0], events[-1]
    is_repeated = len(events) > 1 and sight.now - newest.at < 2 * (newest.at - oldest.at) / (len(events) - 1)
    is_going_on = run is sight.live and cause not in CHANGES and (cause in _FOR_THE_RUN or is_repeated)
    is_going_on |= cause is Cause.NODE_STOPPED and run is sight.runs[-1]  # it may be why that run has ended
    # The windows of a job may have been complete. The engine tells when later items prove that they were not.
    may_be_whole = all(each.event == "run.windows_closed" and "draining" not in each.message for each in events)
    return Finding(
        cause,
        tuple(map(quoted, events[:3])),
        node,
        since=oldest.at,
        until=None if is_going_on else newest.at,
        is_minor=cause is Cause.DOUBTFUL_DATA,
        is_hint=cause in CHANGES or may_be_whole,
    )


def _stalls(sight: Sight) -> Iterator[Finding]:
    """Yield a finding if the event loop is blocked again and again, although it may answer just now."""
    if sight.live is None:
        return
    status = sight.live.last
    stalls = [each for each in status.events if each.event == "loop.stalled" and sight.now - each.at < _STALL_SECONDS]
    seconds = sum(float(found[1]) for each in stalls if (found := re.search(r"loop for ([\d.]+) s", each.message)))
    watched = min(_STALL_SECONDS, status.uptime)
    if len(stalls) >= _MANY_STALLS and seconds > _STALLED_SHARE * watched:
        said = (
            f"the event loop was blocked {len(stalls)} times, for {duration(seconds)} of the last {duration(watched)}"
        )
        node = blocking_node(status, stalls[0].message)
        yield Finding(Cause.BLOCKED_LOOP, (said, quoted(stalls[0])), node, since=stalls[-1].at)


def _refused_reload(sight: Sight) -> Iterator[Finding]:
    status = sight.live and sight.live.last
    if status and status.config is not None and status.config.last_reload_successful is False:
        events = [each for each in status.events if each.event in _REFUSALS][:1]
        said = f"the last change of the configuration has failed, and version {status.config.version} is in force"
        yield Finding(Cause.RELOAD_REFUSED, (said, *map(quoted, events)), since=events[0].at if events else None)
