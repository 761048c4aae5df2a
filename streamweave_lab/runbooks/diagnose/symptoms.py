"""Translate one Status, the document that describes a run at one instant, into symptoms that its incidents lack.

Some, like a pause, cause no incident. Others tell an incident apart: a checkpoint that fails may mean a full disk, and
a missing shard a worker that hangs. `present.py` says how long each must last.

A shard is a copy of the graph that runs on a worker, for a part of the keys. A split is one file or partition of a
source. Event time is the time written in the items; windows close only when all sources and splits have advanced it.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from math import inf

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import duration
from streamweave_lab.runbooks import shards
from streamweave_lab.runbooks.diagnose.causes import Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import PATIENCE
from streamweave_lab.status.diagnosis.causes import bottleneck, trouble_of
from streamweave_lab.status.diagnosis.conditions import conditions_of, sentences_on
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.lag import falls_behind, lag_sentence
from streamweave_lab.status.shards.parts import BrokenPart, broken_parts, stands_by
from streamweave_lab.status.text.summary import slow_barrier

_CAUSE_BY_FAILED_WRITE: dict[str | None, Cause] = {
    "disk_full": Cause.DISK_FULL,
    "store_lost": Cause.STORE_LOST,
    "locked": Cause.STORE_AWAY,
    "away": Cause.STORE_AWAY,
}
_CAUSE_BY_LOST_ROLE = {
    "store": Cause.STORE_AWAY,
    "scheduler": Cause.SCHEDULER_LOST,
    "worker": Cause.WORKER_LOST,
    "coordinator": Cause.COORDINATOR_LOST,
    "standby": Cause.COORDINATOR_LOST,
}
LONG_PATIENCES = 6
"""How many times `Observations.patience` a symptom must last if healthy runs also have it for a while."""


def symptoms_of(status: Status, patience: float = PATIENCE) -> Iterator[FoundCause]:
    """Yield what is wrong at the instant of a Status. A run that has ended has no symptoms."""
    if status.state in ENDED:
        return
    parts_by_cause = grouped(
        (Cause.BROKEN_LINK if part.is_alive else _CAUSE_BY_LOST_ROLE[part.role], part) for part in broken_parts(status)
    )
    links = parts_by_cause.get(Cause.BROKEN_LINK, [])
    symptoms = {
        (each.cause, each.node): each for each in _run_symptoms(status, patience) if not _is_effect(each, links)
    }
    for cause, parts in parts_by_cause.items():
        known = symptoms.get((cause, None), FoundCause(cause, ()))  # it may have the error of the server
        symptoms[cause, None] = replace(
            known,
            evidence=(*(part.text for part in parts), *known.evidence),
            workers=tuple(part.name for part in parts if part.role == "worker"),
        )
    yield from symptoms.values()


def _is_effect(symptom: FoundCause, links: list[BrokenPart]) -> bool:
    """Return whether a symptom would blame a server or a worker for what these broken links explain."""
    if symptom.cause is Cause.STORE_AWAY and symptom.code != "locked":
        return any(part.link != "scheduler" for part in links)
    if symptom.cause is Cause.SCHEDULER_LOST:
        return any(part.link != "store" for part in links)
    return symptom.cause is Cause.WORKER_HANGS and set(symptom.workers) <= {part.name for part in links}


def _run_symptoms(status: Status, patience: float) -> Iterator[FoundCause]:
    """Yield all symptoms but those of the broken parts of a cluster."""
    if stands_by(status):
        yield FoundCause(Cause.STANDING_BY, status.reasons)
        return
    yield from _state_symptoms(status)
    yield from _reason_symptoms(status)
    yield from _node_symptoms(status)
    yield from _checkpoint_symptoms(status)
    yield from _shard_symptoms(status)
    if status.state == "running":
        yield from _event_time_symptoms(status)
        yield from _pace_symptoms(status, patience)


def _state_symptoms(status: Status) -> Iterator[FoundCause]:
    """Yield a blocked event loop, and a run that is paused, ending or starting."""
    if status.loop.stalled_seconds:
        blocker, line = status.loop.blocked_by, status.loop.blocked_in
        sentence = f"{blocker or 'something'} has blocked the event loop for {duration(status.loop.stalled_seconds)}"
        if line:
            sentence = f"{sentence}, at {line}"
        yield FoundCause(Cause.BLOCKED_LOOP, (sentence,), own_node(status, status.loop.blocking_node))
    if status.state == "paused":
        further_reasons = status.reasons[1:]  # the first is the pause itself
        yield FoundCause(Cause.PAUSED, ("the run is paused, and no items flow", *further_reasons))
    elif status.state in ("draining", "suspending"):
        yield FoundCause(Cause.ENDING, (f"the run is {status.state}", *sentences_on(status, "waiting")))
    elif status.state in ("created", "starting") or "starting" in status.causes:
        yield FoundCause(Cause.STARTING, status.reasons)


def own_node(status: Status, name: str | None) -> str | None:
    """Return `name` if the graph has such a node. What blocks the event loop may belong to another run."""
    return next((node.name for node in status.nodes if node.name == name), None)


def _reason_symptoms(status: Status) -> Iterator[FoundCause]:
    """Yield symptoms from the reasons why the run is not ready."""
    for cause, reason, facts in conditions_of(status, "ready"):
        node, code = own_node(status, facts.get("node")), facts.get("code")
        if cause == "lost_store" and status.cluster is None:  # on a cluster, the failed checkpoint says more
            yield FoundCause(Cause.STORE_LOST, (reason,))
        elif cause == "stalled_loop" and not status.loop.stalled_seconds:  # else `_state_symptoms` has reported it
            yield FoundCause(Cause.BLOCKED_LOOP, (reason,), node)
        elif cause == "outage":
            away = Cause.STORE_AWAY if node is None else Cause.SERVER_AWAY
            yield FoundCause(Cause.DISK_FULL if code == "disk_full" else away, (reason,), node, code=code)


def _node_symptoms(status: Status) -> Iterator[FoundCause]:
    """Yield the sources whose splits are out of reach."""
    for node in status.nodes:
        if node.splits is not None and node.splits.is_away and not node.is_away:
            yield FoundCause(Cause.SERVER_AWAY, (f"{node.name} cannot reach the system that it reads",), node.name)


def _checkpoint_symptoms(status: Status) -> Iterator[FoundCause]:
    """Yield that checkpoints fail, or are overdue. `checkpoint.every` is the planned time between two, in seconds."""
    checkpoint = status.checkpoint
    if failed := shards.failed_write(status):
        cause = _CAUSE_BY_FAILED_WRITE.get(failed.problem_code, Cause.CHECKPOINT_FAILS)
        yield FoundCause(cause, (f"checkpoints cannot be written: {failed.problem}",), code=failed.problem_code)
    elif checkpoint is not None and checkpoint.every is not None and status.state == "running":
        age = status.taken_at - (checkpoint.last_at or status.started_at or status.taken_at)
        if age > 3 * checkpoint.every:  # as in the alert StreamweaveCheckpointTooOld
            sentence = f"no checkpoint was written for {duration(age)}; one is due every {duration(checkpoint.every)}"
            waits_for = slow_barrier(status)  # a sentence about what the next one waits for, or None
            yield FoundCause(Cause.CHECKPOINT_OLD, tuple(filter(None, (sentence, waits_for))))


def _shard_symptoms(status: Status) -> Iterator[FoundCause]:
    """Yield what is wrong with the scheduler, the shards and the workers of a cluster."""
    if status.cluster is None:
        return
    if shards.scheduler_is_lost(status) and (event := shards.newest_event(status, "scheduler.lost")):
        yield FoundCause(Cause.SCHEDULER_LOST, (event.message,))
    for name, sentence, facts in conditions_of(status, "quorum", "shards"):
        workers = tuple(sorted({shard.worker for shard in status.shards if shard.shard in facts.get("shards", ())}))
        if name == "configuration skew":
            yield FoundCause(Cause.CONFIG_SKEW, (sentence,), workers=workers)
        elif facts.get("code") == "crashes":
            yield FoundCause(Cause.SHARD_CRASHES, (sentence,), workers=workers)
        # A "waiting shard" has a known problem, which `_checkpoint_symptoms` reports.
        elif name != "waiting shard" and status.state != "starting":
            yield FoundCause(Cause.SHARD_MISSING, (sentence,), workers=workers)
    if shards.missing(status) and not shards.workers(status):
        yield FoundCause(Cause.NO_WORKER, ("no worker is connected, so no shard can run",))
    if silent := tuple(sorted(shards.silent_workers(status))):
        sentence = f"{', '.join(silent)} is connected, but answers for no shard"
        yield FoundCause(Cause.WORKER_HANGS, (sentence,), workers=silent)


def _event_time_symptoms(status: Status) -> Iterator[FoundCause]:
    """Yield the source or split that keeps event time from advancing."""
    standstill = status.standstill  # the source whose event time does not advance, and why
    holding_split = status.frontier_split  # the split that the run's event time cannot pass
    if holding_split is not None and _is_held_by_quiet_split(status.node(holding_split.source)):
        yield FoundCause(Cause.QUIET_SPLIT, (holding_split.sentence,), holding_split.source)
    elif (
        standstill is not None
        and standstill.cause == "silent source"
        and (ahead := _sources_ahead_of(status, standstill.source))
    ):
        sentence = f"it holds back the results, although {', '.join(ahead)} has newer items; tune its idle_after="
        yield FoundCause(Cause.SILENT_SOURCE, (standstill.sentence, sentence), standstill.source)
    if standstill is not None and standstill.cause in (Cause.FUTURE_TIME, Cause.SAME_TIME):
        yield FoundCause(Cause(standstill.cause), (standstill.sentence,), standstill.source)


def _is_held_by_quiet_split(source: NodeStatus) -> bool:
    """Return whether a split without items holds the source's event time back, while other splits have had some.

    With `idle_after=` this is False, because the source then soon stops waiting for that split, the `holder`.
    """
    splits = source.splits
    if splits is None or splits.holder is None or splits.holder.state != "quiet" or splits.is_away:
        return False
    others = [each for each in splits.listed if each.name != splits.holder.name]
    if splits.idle_after is not None or not any(each.items for each in others):
        return False
    is_left_behind = any(each.state in ("reading", "ahead") for each in others)
    has_never_sent = not splits.holder.items
    return is_left_behind or has_never_sent


def _sources_ahead_of(status: Status, name: str) -> list[str]:
    """Return the sources that are ahead of the silent source `name` in event time, and have sent more recently."""
    silent = status.node(name)
    return [
        node.name
        for node in status.nodes
        if node.role == "source" and node.newest is not None and node.quiet_seconds is not None
        if node.quiet_seconds < (silent.quiet_seconds or 0.0) / 2  # clearly less quiet, not just by chance
        if silent.newest is None or node.newest > silent.newest
    ]


def _pace_symptoms(status: Status, patience: float) -> Iterator[FoundCause]:
    """Yield the node that slows the run down, and the sources whose backlog grows."""
    sources = [node for node in status.nodes if node.role == "source" and node.state != "ended"]
    slow = None if status.bottleneck_node is None else status.node(status.bottleneck_node)
    if slow is not None and trouble_of(slow) is None:  # a node with a trouble of its own is reported for that
        if slow.state == "idle" and not slow.load and _has_full_input(status, slow):
            sentence = f"{slow.name} takes none of the items that wait for it, because its other input gets none"
            evidence = (sentence, bottleneck(status).sentence)
            yield FoundCause(Cause.STUCK, evidence, slow.name)
            return
        yield _slow_node_symptom(status, slow, sources, patience)
    elif slow is None and status.bottleneck_edge:  # the exchange between shards
        yield _slow_node_symptom(status, None, sources, patience)
    for source in filter(falls_behind, sources):
        if _backlog_age(source) >= LONG_PATIENCES * patience:
            yield FoundCause(Cause.LAG_GROWS, (lag_sentence(source),), source.name)


def _slow_node_symptom(
    status: Status, slow: NodeStatus | None, sources: list[NodeStatus], patience: float
) -> FoundCause:
    """Return the symptom for a bottleneck. It is a hint while the backlog is young, or the input is finite."""
    cost = f"it needs {slow.seconds_each:.3g} s for an item" if slow and slow.seconds_each else ""
    sentences = (bottleneck(status).sentence, cost, *sentences_on(status, "lag", "hot"))
    is_young = all(_backlog_age(source) < 2 * patience for source in sources)
    is_hint = is_young or all(map(_has_finite_input, sources))
    return FoundCause(Cause.SLOW_NODE, tuple(filter(None, sentences)), slow.name if slow else None, is_hint=is_hint)


def _backlog_age(source: NodeStatus) -> float:
    return inf if source.backlog_seconds is None else source.backlog_seconds


def _has_full_input(status: Status, node: NodeStatus) -> bool:
    """Return whether a node has several input queues, of which one is full. Always False on a cluster."""
    inputs = [edge for edge in status.edges if edge.receiver == node.name]
    return len(inputs) > 1 and status.cluster is None and any(edge.queued >= edge.capacity for edge in inputs)


def _has_finite_input(source: NodeStatus) -> bool:
    """Return whether all items of a source exist already, as in a file, so that it never waits for input."""
    is_paced = "replays" in source.traits and source.idle_seconds > 0  # it stands in for a live source
    return source.expected is not None and not is_paced  # `expected` is its total number of items
