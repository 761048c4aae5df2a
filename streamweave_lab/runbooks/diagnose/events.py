"""Rules of the diagnosis that read a run's events: gaps in the input, cut windows, lost state or workers, and changes.

An event is a named log entry, such as "source.gap". The last Status of each run (`run.last`) lists its recent events,
newest first. Events with the same cause and node become one FoundCause, which is still going on if its `until` is None.
A Finding with `is_hint` is shown, but does not count as trouble.
"""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import duration
from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnose.causes import CHANGES, Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import Observations, event_as_evidence
from streamweave_lab.runbooks.diagnose.symptoms import own_node
from streamweave_lab.runbooks.endings import events_in_log
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.losses import warns_of_data

_EVENTS_BY_CAUSE = {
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
    Cause.DROPPED_ITEMS: ("data.items_left",),
    Cause.OUTPUT_CHANGED: ("sink.gap", "sink.rows_kept", "sink.rows_lost", "sink.rows_repeated", "sink.count_changed"),
    Cause.STATE_LOST: ("run.began_anew", "node.state_lost"),
    Cause.WINDOWS_CUT: ("run.windows_closed", "data.result_split"),
    Cause.UNMATCHED: ("data.keys_never_match",),
    Cause.BROKEN_RULE: ("data.broken_rule",),
    Cause.NODE_STOPPED: ("node.stopped",),
    Cause.DAMAGED_CHECKPOINT: ("checkpoint.damaged",),
    Cause.WORKER_LOST: ("worker.lost", "node.worker_lost"),
    Cause.TAKEOVER: ("coordinator.took_over",),
    Cause.STORE_WENT_BACK: ("store.went_back", "sink.rows_rewritten"),
    Cause.METRICS_FOLDED: ("metrics.folded",),
    Cause.NEW_CONFIGURATION: ("config.applied", "config.rolled_back", "config.differs"),
    Cause.WENT_BACK: ("run.going_back",),
}
_CAUSE_BY_EVENT = {event: cause for cause, events in _EVENTS_BY_CAUSE.items() for event in events}
_LAST_FOR_THE_RUN = {Cause.NODE_STOPPED, Cause.METRICS_FOLDED, Cause.DOUBTFUL_DATA, Cause.UNMATCHED}
"""These causes are reported by one event, and hold for as long as the run lasts."""
_AT_ONE_INSTANT = CHANGES | {Cause.TAKEOVER, Cause.STORE_WENT_BACK}
_COVERED_BY_OTHER_RULES = (
    "call.",
    "source.waiting",
    "sink.waiting",
    "store.",
    "source.quiet_split",
    "source.going_back",
    "sink.going_back",
)
"""The beginnings of the names of warnings that `_cause_of` leaves to other rules."""
# The event loop counts as blocked after so many stalls within this period, if they took more than this share of it.
_MIN_STALLS = 3
_STALL_PERIOD_SECONDS = 300.0
_MIN_STALLED_SHARE = 0.1
_FAILED_RELOAD_EVENTS = ("config.rejected", "config.not_applied", "config.rolled_back")


def event_findings(observed: Observations) -> Iterator[FoundCause]:
    """Yield a finding for each cause and node that events tell of, in any run."""
    for run in observed.runs:
        keyed_events = (((cause, event.node), event) for event in run.last.events if (cause := _cause_of(event)))
        for (cause, node), events in grouped(keyed_events).items():
            yield _finding(observed, run, cause, node, events)
    if observed.live_run is not None:
        yield from _refused_reload(observed.live_run.last)
        yield from _stalls(observed.live_run.last, observed.now)
    if not observed.runs:
        yield from _logged_findings(observed)


def _logged_findings(observed: Observations) -> Iterator[FoundCause]:
    """Yield a hint for each finding and incident that a run has logged. A log does not show whether it still holds."""
    for line in events_in_log(observed.log):
        if line.event in ("finding.began", "incident.began") and line.code in set(Cause):
            yield FoundCause(Cause(line.code), (line.message,), line.node, until=line.at or observed.now, is_hint=True)


def _cause_of(event: EventStatus) -> Cause | None:
    """Return the cause that an event shows; None if it shows none, or another rule covers it."""
    if event.code == "new_code":
        return Cause.NEW_CODE
    if event.event == "run.started" and event.code == "damaged":  # older releases had no "checkpoint.damaged"
        return Cause.DAMAGED_CHECKPOINT
    if event.event in _CAUSE_BY_EVENT:
        return _CAUSE_BY_EVENT[event.event]
    # Any other warning about input or output gets a general cause.
    if warns_of_data(event.event, event.level) and not event.event.startswith(_COVERED_BY_OTHER_RULES):
        return Cause.OUTPUT_CHANGED if event.event.startswith("sink.") else Cause.DOUBTFUL_DATA
    return None


def _finding(
    observed: Observations, run: PastRun, cause: Cause, node: str | None, events: list[EventStatus]
) -> FoundCause:
    """Return the finding for these events, which are newest first."""
    newest, oldest = events[0], events[-1]
    if cause is Cause.NODE_STOPPED and run is observed.runs[-1]:
        is_going_on = True  # also if that run has ended, because this may be why
    elif run is not observed.live_run or cause in _AT_ONE_INSTANT:
        is_going_on = False
    else:
        is_going_on = cause in _LAST_FOR_THE_RUN or _still_repeats(events, observed.now)
    # Time windows that were closed because the input ended, and not because the run was told to end (a drain), may
    # have been complete. If later items prove that they were not, the engine reports another event.
    may_be_whole = all(each.event == "run.windows_closed" and each.code != "drain" for each in events)
    return FoundCause(
        cause,
        tuple(map(event_as_evidence, events[:3])),  # the evidence
        node,
        since=oldest.at,
        until=None if is_going_on else newest.at,
        is_minor=cause is Cause.DOUBTFUL_DATA,
        is_hint=cause in CHANGES or may_be_whole,
    )


def _still_repeats(events: list[EventStatus], now: float) -> bool:
    """Return whether the newest of these events is younger than twice the mean interval between them."""
    if len(events) == 1:
        return False
    newest, oldest = events[0], events[-1]
    return now - newest.at < 2 * (newest.at - oldest.at) / (len(events) - 1)


def _stalls(status: Status, now: float) -> Iterator[FoundCause]:
    """Yield a finding if the event loop is blocked again and again, although it may answer just now."""
    stalls = [each for each in status.events if each.event == "loop.stalled" and now - each.at < _STALL_PERIOD_SECONDS]
    seconds = sum(each.seconds or 0.0 for each in stalls)
    period = min(_STALL_PERIOD_SECONDS, status.uptime)
    if len(stalls) >= _MIN_STALLS and seconds > _MIN_STALLED_SHARE * period:
        sentence = (
            f"the event loop was blocked {len(stalls)} times, for {duration(seconds)} of the last {duration(period)}"
        )
        node = own_node(status, stalls[0].subject)
        yield FoundCause(Cause.BLOCKED_LOOP, (sentence, event_as_evidence(stalls[0])), node, since=stalls[-1].at)


def _refused_reload(status: Status) -> Iterator[FoundCause]:
    """Yield a finding if the last change to the configuration of the running run has failed."""
    if status.config is not None and status.config.last_reload_successful is False:
        events = [each for each in status.events if each.event in _FAILED_RELOAD_EVENTS][:1]  # the newest, if any
        sentence = f"the last change of the configuration has failed, and version {status.config.version} is in force"
        yield FoundCause(
            Cause.RELOAD_REFUSED, (sentence, *map(event_as_evidence, events)), since=events[0].at if events else None
        )
