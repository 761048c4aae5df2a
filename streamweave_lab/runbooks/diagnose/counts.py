"""Rules of the diagnosis that read the counters of nodes: items that were late, refused, dropped or without a match.

One lost item spoils a result, but causes no incident. The input is the history of a service: its runs, each with
Status samples over time (`moments`, and then `last`). A counter also holds troubles of long ago, so the rules find the
period in which it grew (a `_Rise`), and report the share of the items that were affected then. A FoundCause whose
`until` is None is still going on. One with `is_hint` is shown, but does not count as trouble.

`observed.live_run` is the run that is running now, if any. `observed.patience` is how many seconds a symptom must last
to count.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import NamedTuple

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.diagnose.causes import Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import Observations, event_as_evidence
from streamweave_lab.status.document import NodeStatus, Status, item_count
from streamweave_lab.status.lateness.advice import all_lateness
from streamweave_lab.status.losses import losses_of_node

_MINOR_SHARE = 0.01
"""Up to this share of affected items, a trouble is minor. The Prometheus alerts fire above it."""
_MINOR_UNMATCHED_SHARE = 0.25
"""Many healthy joins have some items without a partner."""
_GAPS_UNTIL_OVER = 5
"""If one item in n was affected, the trouble is over after this many times n unaffected items in a row."""
_MAX_ITEMS_UNTIL_OVER = 5 / _MINOR_SHARE
"""This many unaffected items in a row are always enough, however rare the affected ones were."""


class _Counter(NamedTuple):
    """One kind of trouble that nodes count, and how to read and report it."""

    cause: Cause
    read: Callable[[NodeStatus], int]
    verb: str
    """Completes the sentence "3 of 100 items …"."""
    losses: tuple[str, ...] = ()
    """The keys of `NodeStatus.dropped_by` under which these items are counted if they are lost."""
    minor_share: float = _MINOR_SHARE


def _unmatched(node: NodeStatus) -> int:
    """Return how many items of a join found no partner."""
    if node.unmatched is not None:  # a Lookup counts them; other joins send them to ports of their own
        return node.unmatched
    return node.items_out.get("left_only", 0) + node.items_out.get("right_only", 0)


_OTHER_LOSSES = ("failure", "stopped", "pipe")
"""Items that a node had when it failed, that came after it was stopped for a failure, or that stayed in a pipe."""
_COUNTERS = (
    _Counter(Cause.LATE_ITEMS, lambda node: node.late + (node.partly_late or 0), "came late", ("late", "partly_late")),
    _Counter(
        Cause.REFUSED_ITEMS,
        lambda node: max(node.errors, node.dropped_by.get("refused", 0)),
        "were refused",
        ("refused",),
    ),
    _Counter(
        Cause.DROPPED_ITEMS,
        lambda node: sum(node.dropped_by.get(cause, 0) for cause in _OTHER_LOSSES),
        "were dropped",
        _OTHER_LOSSES,
    ),
    _Counter(Cause.UNMATCHED, _unmatched, "found no match", minor_share=_MINOR_UNMATCHED_SHARE),
)


class _CounterValue(NamedTuple):
    """One counter of one node in one sample."""

    at: float
    """Wall time in seconds."""
    counted: int
    """The value of the counter."""
    total: int
    """All items that the node has received so far; of a source, that it has sent."""


class _Increase(NamedTuple):
    """Two consecutive readings between which the counter grew."""

    before: _CounterValue
    after: _CounterValue


class _Rise(NamedTuple):
    """The part of a run in which a counter grew."""

    before: _CounterValue
    """The reading just before the first increase."""
    last: _CounterValue
    """The reading with the last increase."""
    end: _CounterValue
    """The newest reading of the run."""
    since: float
    """The time of the reading with the first increase."""
    has_stopped: bool
    """Whether the counter has stayed the same for long enough to call the trouble over."""


def counted_findings(observed: Observations) -> Iterator[FoundCause]:
    """Yield a finding for each node and counter that has grown, in any run."""
    for run in observed.runs:
        for node in run.last.nodes:
            for counter in _COUNTERS:
                if counter.read(node) and (rise := _find_rise(observed, run, node.name, counter.read)):
                    yield _finding(observed, run, node, counter, rise)
            if node.restarts and (rise := _find_rise(observed, run, node.name, lambda each: each.restarts)):
                yield _restart_finding(observed, run, node, rise)


def _finding(observed: Observations, run: PastRun, node: NodeStatus, counter: _Counter, rise: _Rise) -> FoundCause:
    """Return the finding for a counter that grew. A minor one is only a hint, unless items were lost."""
    count = rise.last.counted - rise.before.counted
    total = max(count, rise.last.total - rise.before.total)
    sentence = f"{count:,} of {how_many(total, 'item')} ({100 * count / total:.3g} %) {counter.verb} in {node.name}"
    if counter.cause is Cause.LATE_ITEMS:  # the details below give the share over the whole run, which differs
        sentence += " while the trouble lasted"
    if rise.before.counted:
        sentence += f", after {rise.before.counted:,} earlier ones"
    all_losses = losses_of_node(node.name, node.dropped, node.dropped_by, node.lateness)
    losses = [each for each in all_losses if each.cause in counter.losses]
    evidence = (
        sentence,
        *_details(run.last, node, counter.cause),
        *(f"lost: {each}; {each.advice}" for each in losses),
    )
    # Take at least 100 items as the base, so that a single item is always minor.
    base = max(1 / _MINOR_SHARE, rise.end.total - rise.before.total)
    is_minor = count <= counter.minor_share * base
    return FoundCause(
        counter.cause,
        evidence,
        node.name,
        since=rise.since,
        until=_ended_at(observed, run, rise),
        is_minor=is_minor,
        is_hint=is_minor and not losses,
    )


def _details(status: Status, node: NodeStatus, cause: Cause) -> list[str]:
    """Return further evidence: examples of refused items, or how late the late ones were."""
    if cause is Cause.REFUSED_ITEMS:
        return [str(each) for each in node.refusals[:3]]
    if cause is Cause.LATE_ITEMS:
        return [f"in all, {each.sentence}" for each in all_lateness(status) if each.node == node.name]
    return []


def _restart_finding(observed: Observations, run: PastRun, node: NodeStatus, rise: _Rise) -> FoundCause:
    events = [each for each in run.last.events if (each.event, each.node) == ("node.restarting", node.name)]
    evidence = (f"restarts of {node.name} by its supervision: {node.restarts:,}", *map(event_as_evidence, events[:1]))
    # `resting_seconds` is the time until a failed node is restarted.
    awaits_restart = node.resting_seconds is not None and run is observed.live_run
    until = None if awaits_restart else _ended_at(observed, run, rise)
    return FoundCause(Cause.NODE_RESTARTS, evidence, node.name, since=rise.since, until=until)


def _ended_at(observed: Observations, run: PastRun, rise: _Rise) -> float | None:
    """Return when a rise ended; None if it is still going on."""
    return rise.last.at if rise.has_stopped or run is not observed.live_run else None


def _find_rise(observed: Observations, run: PastRun, name: str, count: Callable[[NodeStatus], int]) -> _Rise | None:
    """Return the period in which a counter of the node `name` grew; None if it only has an earlier run's count."""
    readings = [_reading(status, name, count) for status in (*run.moments, run.last)]
    oldest, newest = readings[0], readings[-1]
    increases = [_Increase(before, after) for before, after in pairwise(readings) if after.counted > before.counted]
    early_growth = oldest.counted if oldest.total else 0  # before the oldest sample that is still kept
    is_single_item = early_growth + sum(after.counted - before.counted for before, after in increases) == 1
    if early_growth and not increases:
        # Only a last resort: that time may span weeks, and its share would hide what happens now.
        at_start = _CounterValue(run.last.started_at or 0.0, counted=0, total=0)
        increases = [_Increase(at_start, oldest)]
    if not increases:
        return None
    before, first = increases[0]
    last = increases[-1].after

    # The rise has stopped if both clearly more items and more time than usual have passed without an increase.
    gap_items = (last.total - before.total) / (last.counted - before.counted)
    gap_seconds = max((later.after.at - earlier.after.at for earlier, later in pairwise(increases)), default=0.0)
    needed_items = min(_GAPS_UNTIL_OVER * max(1.0, gap_items), _MAX_ITEMS_UNTIL_OVER)
    needed_seconds = max(observed.patience, 2 * gap_seconds)
    has_stopped = newest.total - last.total >= needed_items and newest.at - last.at >= needed_seconds
    if is_single_item and newest.total - before.total > _GAPS_UNTIL_OVER:  # one bad item among good ones is no trend
        has_stopped = True
    return _Rise(before, last, end=newest, since=first.at, has_stopped=has_stopped)


def _reading(status: Status, name: str, count: Callable[[NodeStatus], int]) -> _CounterValue:
    """Read a counter of the node `name` in one sample. A node that the sample lacks has counted nothing."""
    node = next((each for each in status.nodes if each.name == name), None)
    if node is None:
        return _CounterValue(status.taken_at, 0, 0)
    return _CounterValue(status.taken_at, count(node), item_count(node))
