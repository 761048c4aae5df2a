"""Findings from the counters of nodes: items that were late, refused, dropped or without a match."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import groupby, pairwise
from typing import NamedTuple

from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.observations import Sight, quoted
from streamweave_lab.showing import how_many
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.lateness.advice import all_lateness
from streamweave_lab.status.losses import losses_of_node

_FEW = 0.01
"""The share of items at which the alerts fire."""
_FEW_UNMATCHED = 0.25
"""Many healthy joins have some items without a partner."""
_USUAL_GAPS = 5
"""A trouble is over when the node has passed so many times the usual number of items between two that it hit."""
_MANY_GAPS = 30
"""A filter has closed when it holds back so many times the usual number of items between two that pass."""


class _Counter(NamedTuple):
    cause: Cause
    read: Callable[[NodeStatus], int]
    said: str
    losses: tuple[str, ...] = ()
    """The causes of `Loss` under which these items are counted if they are lost."""
    few: float = _FEW


def _unmatched(node: NodeStatus) -> int:
    if node.unmatched is not None:
        return node.unmatched
    return node.items_out.get("left_only", 0) + node.items_out.get("right_only", 0)


def _otherwise_dropped(node: NodeStatus) -> int:
    return sum(node.dropped_by.get(cause, 0) for cause in _OTHER_LOSSES)


_OTHER_LOSSES = ("failure", "stopped", "pipe")
_COUNTERS = (
    _Counter(Cause.LATE_ITEMS, lambda node: node.late + (node.partly_late or 0), "came late", ("late", "partly_late")),
    _Counter(
        Cause.REFUSED_ITEMS,
        lambda node: max(node.errors, node.dropped_by.get("refused", 0)),
        "were refused",
        ("refused",),
    ),
    _Counter(Cause.DROPPED_ITEMS, _otherwise_dropped, "were dropped", _OTHER_LOSSES),
    _Counter(Cause.UNMATCHED, _unmatched, "found no match", few=_FEW_UNMATCHED),
)


class _Reading(NamedTuple):
    at: float
    hit: int
    taken: int


class _Rise(NamedTuple):
    """The part of a run in which a counter grew."""

    before: _Reading
    last: _Reading
    end: _Reading
    since: float
    has_stopped: bool


def counted_findings(sight: Sight) -> Iterator[Finding]:
    """Yield a finding for each node and counter that has grown, in any run."""
    for run in sight.runs:
        for node in run.last.nodes:
            for counter in _COUNTERS:
                if counter.read(node) and (rise := _rise(sight, run, node.name, counter.read)):
                    yield _finding(sight, run, node, counter, rise)
            if node.restarts and (rise := _rise(sight, run, node.name, lambda each: each.restarts)):
                yield _restarts(sight, run, node, rise)


def closed_filters(sight: Sight) -> Iterator[Finding]:
    """Yield a hint for each filter that used to let items pass, and then let none pass. That may be meant."""
    if (run := sight.live) is None:
        return
    for name in (node.name for node in run.last.nodes if node.kind == "Filter"):
        readings = [
            _reading(each, name, lambda node: node.items_out.get("out", 0)) for each in (*run.moments, run.last)
        ]
        for passed, group in groupby(readings, lambda each: each.hit):
            same = list(group)
            first, last = same[0], same[-1]
            held_back = last.taken - first.taken
            if passed and last.at - first.at >= sight.patience and held_back >= _MANY_GAPS * first.taken / passed:
                said = (
                    f"{name} let none of {held_back:,} items pass, after {passed:,} of the {first.taken:,} before them"
                )
                until = None if last is readings[-1] else last.at
                evidence = (said, "if that is not meant, check whether its input or its condition has changed")
                yield Finding(Cause.DOUBTFUL_DATA, evidence, name, since=first.at, until=until, is_hint=True)


def _finding(sight: Sight, run: PastRun, node: NodeStatus, counter: _Counter, rise: _Rise) -> Finding:
    count = rise.last.hit - rise.before.hit
    taken = max(count, rise.last.taken - rise.before.taken)
    said = f"{count:,} of {how_many(taken, 'item')} ({100 * count / taken:.3g} %) {counter.said} in {node.name}"
    if counter.cause is Cause.LATE_ITEMS:  # the advice that follows has another share
        said += " while the trouble lasted"
    if rise.before.hit:
        said += f", after {rise.before.hit:,} earlier ones"
    losses = [each for each in losses_of_node(node.name, node.dropped, node.dropped_by) if each.cause in counter.losses]
    evidence = (said, *_details(run.last, node, counter.cause), *(f"lost: {each}; {each.advice}" for each in losses))
    is_few = count <= counter.few * max(1 / _FEW, rise.end.taken - rise.before.taken)
    return Finding(
        counter.cause,
        evidence,
        node.name,
        since=rise.since,
        until=_until(sight, run, rise),
        is_minor=is_few,
        is_hint=is_few and not losses,
    )


def _details(status: Status, node: NodeStatus, cause: Cause) -> list[str]:
    if cause is Cause.REFUSED_ITEMS:
        return [str(each) for each in node.refusals[:3]]
    if cause is Cause.LATE_ITEMS:
        return [f"in all, {each.sentence}" for each in all_lateness(status) if each.node == node.name]
    return []


def _restarts(sight: Sight, run: PastRun, node: NodeStatus, rise: _Rise) -> Finding:
    events = [each for each in run.last.events if (each.event, each.node) == ("node.restarting", node.name)]
    evidence = (f"restarts of {node.name} by its supervision: {node.restarts:,}", *map(quoted, events[:1]))
    is_resting = node.resting_seconds is not None and run is sight.live
    until = None if is_resting else _until(sight, run, rise)
    return Finding(Cause.NODE_RESTARTS, evidence, node.name, since=rise.since, until=until)


def _until(sight: Sight, run: PastRun, rise: _Rise) -> float | None:
    return rise.last.at if rise.has_stopped or run is not sight.live else None


def _rise(sight: Sight, run: PastRun, name: str, count: Callable[[NodeStatus], int]) -> _Rise | None:
    """Return when a counter grew; None if it only has what an earlier run had counted."""
    readings = [_reading(status, name, count) for status in (*run.moments, run.last)]
    steps = [(before, after) for before, after in pairwise(readings) if after.hit > before.hit]
    if readings[0].hit and readings[0].taken:  # the first moments are no longer known
        steps.insert(0, (_Reading(run.last.started_at or 0.0, 0, 0), readings[0]))
    if not steps:
        return None
    is_single = sum(after.hit - before.hit for before, after in steps) == 1
    if len(steps) > 1 and steps[0][0].taken == 0 and steps[0][1] is readings[0]:
        steps = steps[1:]  # that share may be of weeks, and would hide what happens now
    (before, first), last, end = steps[0], steps[-1][1], readings[-1]
    usual_items = (last.taken - before.taken) / (last.hit - before.hit)
    usual_seconds = max((later[1].at - earlier[1].at for earlier, later in pairwise(steps)), default=0.0)
    has_passed_enough = end.taken - last.taken >= min(_USUAL_GAPS * max(1.0, usual_items), 5 / _FEW)
    has_stopped = has_passed_enough and end.at - last.at >= max(sight.patience, 2 * usual_seconds)
    if is_single and end.taken - before.taken > _USUAL_GAPS:  # one among others is an event, and does not go on
        has_stopped = True
    return _Rise(before, last, end, first.at, has_stopped)


def _reading(status: Status, name: str, count: Callable[[NodeStatus], int]) -> _Reading:
    node = next((each for each in status.nodes if each.name == name), None)
    if node is None:
        return _Reading(status.taken_at, 0, 0)
    ports = node.items_out if node.role == "source" else node.items_in
    return _Reading(status.taken_at, count(node), sum(ports.values()))
