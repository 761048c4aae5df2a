"""Follow the conditions of a run through its moments, to tell what lasts from what passes, and what is over."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.conditions import LONG, Condition, conditions_of
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.sight import Sight
from streamweave_lab.showing import duration, instant
from streamweave_lab.status.document import NodeStatus, Status

_WAVERING = {Cause.SLOW_NODE, Cause.LAG_GROWS}
"""These are measured over a few seconds, so a moment without them does not end them."""
_ROUTINE = {Cause.STARTING, Cause.ENDING}
"""These are not worth a word once they are over."""


@dataclass
class _Span:
    condition: Condition
    since: float
    until: float
    first_size: float | None
    missed: int = 0
    """How many moments have not had it since."""

    @property
    def has_grown(self) -> bool:
        size = self.condition.size
        return size is None or self.first_size is None or size > self.first_size


def lasting_findings(sight: Sight) -> Iterator[Finding]:
    """Yield the conditions that have lasted long enough, in any run."""
    for run in sight.runs:
        for span in _spans(run):
            condition = span.condition
            if not span.has_grown or condition.age < LONG * sight.patience:
                continue
            is_going_on = run is sight.live and span.missed <= (condition.cause in _WAVERING)
            # An idle run records no moments, so what its last one shows has lasted until it was last heard of.
            until = span.until if span.missed else max(span.until, run.end.heard_at or 0.0)
            patiences = condition.patiences if is_going_on else max(1, condition.patiences)
            if until - span.since >= patiences * sight.patience and (is_going_on or condition.cause not in _ROUTINE):
                yield Finding(
                    condition.cause,
                    condition.evidence,
                    condition.node,
                    condition.workers,
                    span.since,
                    None if is_going_on else until,
                    is_hint=condition.is_hint,
                )


def _spans(run: PastRun) -> list[_Span]:
    spans: list[_Span] = []
    newest: dict[tuple[Cause, str | None], _Span] = {}
    for status in (*run.moments, run.last):
        present = {(each.cause, each.node): each for each in conditions_of(status)}
        for key, condition in present.items():
            span = newest.get(key)
            if span is None or span.missed > (condition.cause in _WAVERING):
                newest[key] = span = _Span(condition, status.taken_at, status.taken_at, condition.size)
                spans.append(span)
            span.condition, span.until, span.missed = condition, status.taken_at, 0
        for key in newest.keys() - present.keys():
            newest[key].missed += 1
    return spans


def silent_sources(sight: Sight) -> Iterator[Finding]:
    """Yield the sources that have been silent for longer than the graph allows, and as hints those that may be."""
    run = sight.live
    if run is None or run.last.state != "running" or run.last.loop.stalled_seconds:
        return
    for node in run.last.nodes:
        if node.quiet_seconds is None or node.quiet_limit is None or node.state != "idle" or node.is_away:
            continue
        since = _last_item_at(sight, node)
        seconds = max(run.last.taken_at, run.end.heard_at or 0.0) - since
        if seconds > min(node.quiet_limit, LONG * sight.patience):
            said = f"{node.name} has sent nothing for {duration(seconds)}, since {instant(int(since))}"
            allowed = f"the graph allows it to be quiet for {duration(node.quiet_limit)}; see quiet="
            yield Finding(
                Cause.SILENT_SOURCE, (said, allowed), node.name, since=since, is_hint=seconds <= node.quiet_limit
            )


def _last_item_at(sight: Sight, source: NodeStatus) -> float:
    """Return since when a source has had no item. Its own clock begins anew with each run, but not its position."""
    since = sight.runs[-1].last.taken_at - (source.quiet_seconds or 0.0)
    if source.position is None or source.position < source.sent or sight.now - since < LONG * sight.patience:
        return since  # a run that has just begun has not had the time to get an item
    for run in reversed(sight.runs[:-1]):
        if _source_in(run.last, source.name, source.position) is None:
            break
        for status in (*run.moments, run.last):
            node = _source_in(status, source.name, source.position)
            if node is not None and node.quiet_seconds is not None:
                since = min(since, status.taken_at - node.quiet_seconds)
    return since


def _source_in(status: Status, name: str, position: int) -> NodeStatus | None:
    return next((node for node in status.nodes if (node.name, node.position) == (name, position)), None)
