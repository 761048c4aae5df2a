"""Follow the conditions of a run through its moments, to tell what lasts from what passes, and what is over."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise

from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.conditions import LONG, Condition, conditions_of
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.observations import Sight
from streamweave_lab.showing import duration, instant
from streamweave_lab.status.document import NodeStatus, Status

_WAVERING = {Cause.SLOW_NODE, Cause.LAG_GROWS}
"""These are measured over a few seconds, so a moment without them does not end them."""
_RECURRING = {Cause.SERVER_AWAY, Cause.STORE_AWAY, Cause.CHECKPOINT_FAILS, Cause.SHARD_CRASHES, Cause.HANGING_ITEM}
_TIMES = 3
_TREND_SECONDS = 300.0
_ROUTINE = {Cause.STARTING, Cause.ENDING}
"""These are not worth a word once they are over."""


@dataclass
class _Span:
    """The moments in a row that have one condition."""

    seen: list[tuple[float, Condition]]
    missed: int = 0
    """How many moments have not had it since."""

    @property
    def is_open(self) -> bool:
        return self.missed <= (self.seen[-1][1].cause in _WAVERING)

    @property
    def growth(self) -> float:
        """By how much the backlog has grown in its last minutes."""
        until, last = self.seen[-1]
        earlier = next((each for at, each in reversed(self.seen) if until - at >= _TREND_SECONDS), self.seen[0][1])
        return last.backlog - earlier.backlog


def lasting_findings(sight: Sight) -> Iterator[Finding]:
    """Yield the conditions that have lasted long enough, in any run."""
    for run in sight.runs:
        spans = _spans(run)
        yield from filter(None, (_finding(sight, run, span) for span in spans))
        if run is sight.live:
            yield from _recurring(sight, spans)


def _recurring(sight: Sight, spans: list[_Span]) -> Iterator[Finding]:
    """Yield the troubles that come and go. They are not over before they have stayed away for longer than usual."""
    alike: dict[tuple[Cause, str | None], list[_Span]] = {}
    for span in spans:
        alike.setdefault(span.seen[0][1][:2], []).append(span)
    for (cause, node), every in alike.items():
        each = every[-_TIMES:]
        if cause not in _RECURRING or len(each) < _TIMES or each[-1].is_open:
            continue
        pauses = [later.seen[0][0] - earlier.seen[-1][0] for earlier, later in pairwise(each)]
        last_at, last = each[-1].seen[-1]
        if sight.now - last_at <= min(2 * max(pauses), _TREND_SECONDS):
            said = f"it comes and goes, and was last seen at {instant(int(last_at))}"
            yield Finding(cause, (*last.evidence, said), node, last.workers, since=each[0].seen[0][0])


def _finding(sight: Sight, run: PastRun, span: _Span) -> Finding | None:
    since, (until, condition) = span.seen[0][0], span.seen[-1]
    if not span.missed:  # an idle run records no moments, so its last one holds until it was last heard of
        until = max(until, run.end.heard_at or 0.0)
    cause, is_going_on = condition.cause, run is sight.live and span.is_open
    patiences = condition.patiences if is_going_on else max(1, condition.patiences)
    if until - since < patiences * sight.patience or (cause in _ROUTINE and not is_going_on):
        return None
    if cause is Cause.LAG_GROWS and (span.growth <= 0 or condition.age < LONG * sight.patience):
        return None
    keeps_up = span.growth < 0 or condition.age < 2 * sight.patience
    is_hint = condition.is_hint or (cause is Cause.SLOW_NODE and keeps_up)
    ended = None if is_going_on else until
    return Finding(cause, condition.evidence, condition.node, condition.workers, since, ended, is_hint=is_hint)


def _spans(run: PastRun) -> list[_Span]:
    spans: list[_Span] = []
    newest: dict[tuple[Cause, str | None], _Span] = {}
    for status in (*run.moments, run.last):
        present = {(each.cause, each.node): each for each in conditions_of(status)}
        for key, condition in present.items():
            if key not in newest or not newest[key].is_open:
                newest[key] = _Span([])
                spans.append(newest[key])
            newest[key].seen.append((status.taken_at, condition))
            newest[key].missed = 0
        for key in newest.keys() - present.keys():
            newest[key].missed += 1
    return spans


def silent_sources(sight: Sight) -> Iterator[Finding]:
    """Yield the sources that have been silent for longer than the graph allows, and as hints those that may be."""
    run = sight.live
    if run is None or run.last.state != "running" or run.last.loop.stalled_seconds:
        return
    for node in run.last.nodes:
        if node.quiet_seconds is None or node.quiet_limit is None or node.state == "blocked" or node.is_away:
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
