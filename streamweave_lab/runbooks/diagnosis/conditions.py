"""What one Status shows to be wrong at its moment. The engine has found most of it; this gives it its cause."""

from __future__ import annotations

import re
from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from streamweave_lab.runbooks import shards
from streamweave_lab.runbooks.diagnosis.causes import Cause
from streamweave_lab.runbooks.recovery import lacks_space
from streamweave_lab.showing import duration
from streamweave_lab.status.diagnosis.causes import bottleneck, trouble_of
from streamweave_lab.status.diagnosis.hot_shards import hot_shard_warnings
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import NodeStatus, Status, slow_barrier
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.lag import falls_behind, is_behind, lag_sentence
from streamweave_lab.status.shards.problems import shard_troubles

_TROUBLES = {"server away": Cause.SERVER_AWAY, "hanging item": Cause.HANGING_ITEM}
_STANDSTILLS = {"time in the future": Cause.FUTURE_TIME, "same time": Cause.SAME_TIME}
LONG = 6
"""So many times the patience is long: event time may stand still, and items may wait, in a healthy run."""


class Condition(NamedTuple):
    """Something that is wrong at one moment."""

    cause: Cause
    node: str | None
    evidence: tuple[str, ...]
    patiences: float = 0
    """For how many times `Sight.patience` it must last to count."""
    is_hint: bool = False
    workers: tuple[str, ...] = ()
    backlog: float = 0
    """How much waits outside. A source that reads in rounds has a lag that comes and goes, so only its trend tells."""
    age: float = inf
    """For how many seconds items have waited. It counts only if that is long."""


def conditions_of(status: Status) -> Iterator[Condition]:
    """Yield what is wrong at the moment of a Status. Of an ended run there is nothing."""
    if status.state in ENDED:
        return
    yield from _state(status)
    yield from _reasons(status)
    yield from _nodes(status)
    yield from _checkpoints(status)
    yield from _shards(status)
    if status.state == "running":
        yield from _event_time(status)
        yield from _pace(status)


def _state(status: Status) -> Iterator[Condition]:
    if status.loop.stalled_seconds:
        by, line = status.loop.blocked_by, status.loop.blocked_in
        said = f"{by or 'something'} has blocked the event loop for {duration(status.loop.stalled_seconds)}"
        yield Condition(Cause.BLOCKED_LOOP, blocking_node(status, by or ""), (f"{said}, at {line}" if line else said,))
    if status.state == "paused":
        yield Condition(Cause.PAUSED, None, ("the run is paused, and no items flow", *status.reasons[1:]))
    elif status.state in ("draining", "suspending"):
        waiting = waiting_in(status)
        yield Condition(Cause.ENDING, None, (f"the run is {status.state}", *([waiting.sentence] if waiting else [])))
    elif status.state in ("created", "starting") or "starting" in status.causes:
        yield Condition(Cause.STARTING, None, status.reasons)


def blocking_node(status: Status, said: str) -> str | None:
    """Return the node in a text that begins with who has blocked the loop, such as "node parse"."""
    return next((node.name for node in status.nodes if f"node {node.name} " in f"{said} "), None)


def _reasons(status: Status) -> Iterator[Condition]:
    names = {node.name for node in status.nodes}
    for cause, reason in zip(status.causes, status.reasons, strict=False):
        if cause == "stuck":
            yield Condition(Cause.STUCK, None, (reason,))
        elif cause == "lost_store" and status.cluster is None:  # on workers, the problem of the commits says more
            yield Condition(Cause.STORE_LOST, None, (reason,))
        elif cause == "stalled_loop" and not status.loop.stalled_seconds:
            yield Condition(Cause.BLOCKED_LOOP, blocking_node(status, reason), (reason,))
        elif cause == "outage":
            who = re.sub(r"^shard \d+: ", "", reason.partition(" waits: ")[0])
            node = who if who in names else None
            away = Cause.STORE_AWAY if node is None else Cause.SERVER_AWAY
            yield Condition(Cause.DISK_FULL if lacks_space(reason) else away, node, (reason,))


def _nodes(status: Status) -> Iterator[Condition]:
    for node in status.nodes:
        trouble = trouble_of(node)
        if trouble is not None and trouble[0] in _TROUBLES:
            yield Condition(_TROUBLES[trouble[0]], node.name, (f"{node.name} {trouble[1]}",))
        elif node.splits is not None and node.splits.is_away:
            yield Condition(Cause.SERVER_AWAY, node.name, (f"{node.name} cannot reach the system that it reads",))


def _checkpoints(status: Status) -> Iterator[Condition]:
    kept = status.checkpoint
    if problem := shards.store_problem(status):
        yield Condition(_cause_of_store(problem), None, (f"checkpoints cannot be written: {problem}",))
    elif kept is not None and kept.every is not None and status.state == "running":
        age = status.taken_at - (kept.last_at or status.started_at or status.taken_at)
        if age > 3 * kept.every:
            said = f"no checkpoint was written for {duration(age)}; one is due every {duration(kept.every)}"
            yield Condition(Cause.CHECKPOINT_OLD, None, tuple(filter(None, (said, slow_barrier(status)))), 1)


def _cause_of_store(problem: str) -> Cause:
    if shards.may_lack_space(problem) or lacks_space(problem):
        return Cause.DISK_FULL
    if "has lost this store" in problem:
        return Cause.STORE_LOST
    is_away = any(words in problem for words in ("is locked", "cannot be reached", "connection", "not answered"))
    return Cause.STORE_AWAY if is_away else Cause.CHECKPOINT_FAILS


def _shards(status: Status) -> Iterator[Condition]:
    if status.cluster is None:
        return
    if shards.scheduler_is_lost(status) and (event := shards.newest_event(status, "scheduler.lost")):
        yield Condition(Cause.SCHEDULER_LOST, None, (event.message,))
    for name, said, facts in shard_troubles(status, quorum=True):
        workers = tuple(sorted({shard.worker for shard in status.shards if shard.shard in facts.get("shards", ())}))
        if name == "configuration skew":
            yield Condition(Cause.CONFIG_SKEW, None, (said,), workers=workers)
        elif set(facts.get("shards", ())) & set(shards.crashing(status)):
            yield Condition(Cause.SHARD_CRASHES, None, (said,), workers=workers)
        elif name != "waiting shard" and status.state != "starting":
            yield Condition(Cause.SHARD_MISSING, None, (said,), workers=workers)
    if shards.missing(status) and not shards.workers(status):
        yield Condition(Cause.NO_WORKER, None, ("no worker is connected, so no shard can run",))
    if silent := tuple(sorted(shards.silent_workers(status))):
        said = f"{', '.join(silent)} is connected, but answers for no shard"
        yield Condition(Cause.WORKER_HANGS, None, (said,), workers=silent)


def _event_time(status: Status) -> Iterator[Condition]:
    found, held = status.standstill, status.frontier_split
    if held is not None and _is_held_by_quiet_split(status.node(held.source)):
        yield Condition(Cause.QUIET_SPLIT, held.source, (held.sentence,), LONG / 2)
    elif found is not None and found.cause == "silent source" and (ahead := _ahead_of(status, found.source)):
        said = f"it holds back the results, although {', '.join(ahead)} has newer items; see idle_after="
        yield Condition(Cause.SILENT_SOURCE, found.source, (found.sentence, said), LONG)
    if found is not None and found.cause in _STANDSTILLS:
        patiences = LONG if found.cause == "same time" else 0
        yield Condition(_STANDSTILLS[found.cause], found.source, (found.sentence,), patiences)


def _is_held_by_quiet_split(source: NodeStatus) -> bool:
    splits = source.splits
    if splits is None or splits.holder is None or splits.holder.state != "quiet" or splits.is_away:
        return False
    others = [each for each in splits.listed if each.name != splits.holder.name]
    if splits.idle_after is not None or not any(each.items for each in others):
        return False
    is_left_behind = any(each.state in ("reading", "ahead") for each in others)
    return is_left_behind or not splits.holder.items


def _ahead_of(status: Status, name: str) -> list[str]:
    """Return the sources that have sent later items, and more recently, than a silent one."""
    silent = status.node(name)
    return [
        node.name
        for node in status.nodes
        if node.role == "source" and node.newest is not None and node.quiet_seconds is not None
        if node.quiet_seconds < (silent.quiet_seconds or 0.0) / 2
        if silent.newest is None or node.newest > silent.newest
    ]


def _pace(status: Status) -> Iterator[Condition]:
    sources = [node for node in status.nodes if node.role == "source" and node.state != "ended"]
    lags = [lag_sentence(node) for node in sources if is_behind(node)]
    if (slow := status.bottleneck_node) is not None and trouble_of(node := status.node(slow)) is None:
        if node.state == "idle" and not node.load and _has_full_input(status, node):
            said = f"{slow} takes none of the items that wait for it, because its other input gets none"
            yield Condition(Cause.STUCK, slow, (said, bottleneck(status).sentence), LONG)
            return
        each = f"it needs {node.seconds_each:.3g} s for an item" if node.seconds_each else ""
        evidence = tuple(filter(None, (bottleneck(status).sentence, each, *lags, *hot_shard_warnings(status))))
        backlog = sum(source.backlog or 0 for source in sources)
        is_job, age = all(map(_reads_a_stock, sources)), max(map(_age, sources), default=inf)
        yield Condition(Cause.SLOW_NODE, slow, evidence, 1, is_hint=is_job, backlog=backlog, age=age)
    for node in filter(falls_behind, sources):
        age = _age(node)
        yield Condition(
            Cause.LAG_GROWS,
            node.name,
            (lag_sentence(node),),
            1,
            backlog=node.backlog or node.backlog_seconds or 0,
            age=age,
        )


def _age(source: NodeStatus) -> float:
    return inf if source.backlog_seconds is None else source.backlog_seconds


def _has_full_input(status: Status, node: NodeStatus) -> bool:
    inputs = [edge for edge in status.edges if edge.target.rpartition(".")[0] == node.name]
    return len(inputs) > 1 and status.cluster is None and any(edge.queued >= edge.capacity for edge in inputs)


def _reads_a_stock(source: NodeStatus) -> bool:
    """Return whether a source has all its items already. Some node sets the pace of that in any healthy run."""
    is_paced = source.kind == "Replay" and source.idle_seconds > 0  # it stands in for a live source
    return source.expected is not None and not is_paced
