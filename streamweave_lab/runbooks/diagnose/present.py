"""Rules of the diagnosis about the present Status of the live run, for what its incidents leave out.

The run does not report a short pause, a bottleneck whose source does not know its backlog, or a source that has never
sent. An older release has few incidents at all. `symptoms.py` reads one Status; here is how long a symptom must last.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from streamweave_lab.helpers.showing import duration, instant
from streamweave_lab.runbooks.diagnose.causes import Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.runbooks.diagnose.symptoms import LONG_PATIENCES, symptoms_of
from streamweave_lab.status.document import NodeStatus, Status

_PATIENCES = {
    Cause.SLOW_NODE: 1,
    Cause.LAG_GROWS: 1,
    Cause.CHECKPOINT_OLD: 1,
    Cause.QUIET_SPLIT: LONG_PATIENCES / 2,
    Cause.SILENT_SOURCE: LONG_PATIENCES,
    Cause.SAME_TIME: LONG_PATIENCES,
    Cause.STUCK: LONG_PATIENCES,
}
"""Healthy runs have these for a while, so they must last so many times `Observations.patience`."""
_TREND_SECONDS = 300.0
"""The period over which a backlog is compared."""


def present_findings(observed: Observations) -> Iterator[FoundCause]:
    """Yield the symptoms of the live run that have lasted long enough."""
    if (run := observed.live_run) is None:
        return
    samples = (run.last, *reversed(run.moments))
    seen = [{(each.cause, each.node): each for each in symptoms_of(status, observed.patience)} for status in samples]
    # A bottleneck is measured over a few seconds, so one sample may lack it.
    slow = {key: each for before in seen[1:2] for key, each in before.items() if each.cause is Cause.SLOW_NODE}
    for key, finding in (slow | seen[0]).items():
        first = next(
            i for i, here in enumerate(seen) if key in here and not any(key in it for it in seen[i + 1 : i + 3])
        )
        since = samples[first].taken_at
        if _heard_at(observed) - since < _PATIENCES.get(finding.cause, 0) * observed.patience:
            continue
        # A backlog goes up and down, so its growth in the last seconds says too little.
        then = next(
            (each for each in samples[:first] if each.taken_at <= run.last.taken_at - _TREND_SECONDS), samples[first]
        )
        source = finding.node if finding.cause is Cause.LAG_GROWS else None
        growth = _backlog(run.last, source) - _backlog(then, source)
        if finding.cause is not Cause.LAG_GROWS or growth > 0:
            catches_up = finding.cause is Cause.SLOW_NODE and growth < 0
            yield replace(finding, since=since, is_hint=finding.is_hint or catches_up)


def _backlog(status: Status, source: str | None) -> float:
    """Return the items that wait for all sources. Of a single one that does not count them, return their age."""
    if source is None:
        return sum(node.backlog or 0 for node in status.nodes)
    return status.node(source).backlog or status.node(source).backlog_seconds or 0


def silent_sources(observed: Observations) -> Iterator[FoundCause]:
    """Yield the sources that have sent nothing for longer than the graph allows with `quiet=`.

    A source that has been silent for long, but is still within that limit, is only a hint.
    """
    run = observed.live_run
    if run is None or run.last.state != "running" or run.last.loop.stalled_seconds:
        return
    for node in run.last.nodes:
        # Skip nodes that are not running sources, may always be quiet, or have a reason: no room, or no server.
        if node.quiet_seconds is None or node.quiet_limit is None or node.state == "blocked" or node.is_away:
            continue
        since = _last_item_at(observed, node)
        seconds = _heard_at(observed) - since
        if seconds > min(node.quiet_limit, LONG_PATIENCES * observed.patience):
            sentence = f"{node.name} has sent nothing for {duration(seconds)}, since {instant(int(since))}"
            allowed = f"the graph allows it to be quiet for {duration(node.quiet_limit)}; see quiet="
            yield FoundCause(
                Cause.SILENT_SOURCE, (sentence, allowed), node.name, since=since, is_hint=seconds <= node.quiet_limit
            )


def _last_item_at(observed: Observations, source: NodeStatus) -> float:
    """Return the wall time since which a source has had no item, also across restarts.

    `quiet_seconds` starts at 0 in each run. But if the source had the same position (its count of items) in earlier
    runs, the silence began there.
    """
    since = observed.runs[-1].last.taken_at - (source.quiet_seconds or 0.0)
    is_comparable = source.position is not None and source.position >= source.sent
    if not is_comparable or observed.now - since < LONG_PATIENCES * observed.patience:  # a young run needs time
        return since
    for status in (each for run in observed.runs[-2::-1] for each in (run.last, *reversed(run.moments))):
        same = next(
            (node for node in status.nodes if (node.name, node.position) == (source.name, source.position)), None
        )
        if same is None:
            break
        if same.quiet_seconds is not None:
            since = min(since, status.taken_at - same.quiet_seconds)
    return since


def _heard_at(observed: Observations) -> float:
    """Return until when the last sample holds. An idle run records none, but gives signs of life."""
    return max(observed.runs[-1].last.taken_at, observed.runs[-1].end.heard_at or 0.0)
