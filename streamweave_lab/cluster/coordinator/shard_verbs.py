"""Carry out `checkpoint`, `step`, `tap` and questions about nodes on all shards of a run, and join their reports.

A *shard* is a copy of the graph on a worker. Its *commit* is a checkpoint that also hands its output to other shards.
A *tap* collects items as they leave a port, and a *peek* is a question that asks for such passing items.

`ClusterRun` calls the functions in the first part of this file, in the coordinator's process. They use
`cluster.ask(shard, function, *arguments)`, which calls a function of the last part in the shard's worker, with the
shard's `LocalRun` as first argument. It returns None if the shard does not run there or does not answer in time.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any, TypeVar

from streamweave_lab.cluster.coordinator.coordinator import MARGIN_SECONDS, Coordinator
from streamweave_lab.cluster.coordinator.roster import KnownShard
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.tap import Tapped, TappedPort, ports_to_tap, tap_ports
from streamweave_lab.engine.reports import Checkpointed
from streamweave_lab.engine.step import Stepped, StepTarget
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.document import Status

T = TypeVar("T")

_COMMIT_SECONDS = 60.0
_TAP_SECONDS = 1.0
"""Shards are tapped for this long at a time, so that no tap stays behind on a shard without items."""
_START_SECONDS = 60.0
"""How long a question that comes directly after `start` waits for the workers."""
_PEEK_SECONDS = 2.0
"""How long a peek waits for a silent shard. In a longer wait, the other shards would forget who is peeking."""
_READ_SECONDS = 0.1
"""The time that a paused shard gets to read what other shards have committed."""


async def checkpoint(cluster: Coordinator) -> Checkpointed:
    """Have every shard commit now."""
    began = SYSTEM_CLOCK.now()
    shards = cluster.roster.working()  # all that have not ended; `answering()` also leaves out the missing ones
    reports = await asyncio.gather(*(cluster.ask(each, _checkpoint, seconds=_COMMIT_SECONDS) for each in shards))
    committed_reports = [report for report in reports if report is not None and report.committed]
    problems = [
        f"shard {shard.number}: {'it does not run now; try again' if report is None else report.problem}"
        for shard, report in zip(shards, reports, strict=True)
        if report not in committed_reports
    ]
    return Checkpointed(
        committed=not problems,
        id=max((each.id for each in committed_reports), default=None),
        epoch=max((each.epoch for each in committed_reports), default=None),
        seconds=SYSTEM_CLOCK.now() - began,
        bytes=sum(each.bytes for each in committed_reports),
        problem=next(iter(problems), None),
    )


async def step(cluster: Coordinator, items: int | None, until: float | None, timeout: float) -> Stepped:
    """Let sources bring in items, and then have the paused shards commit until the items have passed them all.

    The sources bring in so many `items`, or else items `until` an event time.
    """
    target = StepTarget(items, until)
    before = await _fresh_status(cluster)
    deadline = SYSTEM_CLOCK.now() + timeout
    sources: Counter[str] = Counter()  # the items of this step, by source
    ended_by = None
    # The shard whose sources have sent the fewest items comes first, so that repeated steps take turns.
    for shard in sorted(cluster.roster.answering(), key=partial(_items_from_sources, cluster)):
        has_open_source = _items_from_sources(cluster, shard) < inf
        if has_open_source and not target.is_reached(sources.total(), frontier=None):
            items_left = items - sources.total() if items else items
            report = await cluster.ask(shard, _step, items_left, until, timeout, seconds=timeout + MARGIN_SECONDS)
            if report is not None:
                sources.update(report.sources)
                ended_by = report.ended_by
    after = before
    rounds = len(cluster.plan.exchanged) + 1  # each round of commits takes the items over one edge between shards
    while cluster.orders.wanted == "pause" and (rounds > 0 or any(edge.queued for edge in after.edges)):
        left = deadline - SYSTEM_CLOCK.now()
        if left <= 0 or cluster.lifecycle.over:
            ended_by = "the run has ended" if left > 0 else "the time is up, and items are still between the shards"
            break
        await asyncio.gather(*(cluster.ask(each, pass_on, left, seconds=left) for each in cluster.roster.answering()))
        after = await _fresh_status(cluster)
        rounds -= 1
    pairs = zip(before.edges, after.edges, strict=True)
    flowed = {now.name: now.received - then.received for then, now in pairs if now.received > then.received}
    return Stepped(sources.total(), after.frontier, dict(sources), flowed, ended_by)


async def tap(cluster: Coordinator, pattern: str, n: int, seconds: float | None, every: int) -> Tapped:
    """Return up to `n` items of each matching port, from any shard.

    Without `seconds`, the tap ends as soon as one port has `n` items; with it, when all have or the time is up.
    `every` thins the items: one of so many is kept.
    """
    tapped = dict.fromkeys(ports_to_tap(cluster.plan.graph, pattern, n, seconds, every), TappedPort((), (), passed=0))
    began = SYSTEM_CLOCK.now()
    deadline = inf if seconds is None else began + seconds

    async def listen(shard: KnownShard) -> None:
        while not shard.has_ended and not cluster.lifecycle.over:
            period = min(deadline - SYSTEM_CLOCK.now(), _TAP_SECONDS)
            if period <= 0:
                return
            names = [name for name, port in tapped.items() if len(port.items) < n]
            report = await cluster.ask(shard, _tap, names, n, period, every, seconds=period + MARGIN_SECONDS)
            if report is None or not report.ports:
                await asyncio.sleep(period)
                continue
            for name, new in report.ports.items():
                old = tapped[name]
                items = (*old.items, *new.items)[:n]
                times = (*old.times, *new.times)[:n]
                tapped[name] = TappedPort(items, times, old.passed + new.passed)
            are_full = [len(port.items) == n for port in tapped.values()]
            has_enough = any(are_full) if seconds is None else all(are_full)
            if has_enough:
                for task in tasks:
                    task.cancel()

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(listen(shard)) for shard in cluster.roster.working()]
    return Tapped(pattern, tapped, SYSTEM_CLOCK.now() - began, all(len(port.items) == n for port in tapped.values()))


async def ask(cluster: Coordinator, question: Question[T]) -> T:
    """Ask the shards a question, and join their answers. Raises: ValueError if it is refused."""
    if nodes := question.nodes_in(cluster.plan.graph):
        return await _ask_all_shards_of(cluster, nodes, question)
    # The other kind is a peek at passing items. It shows only some anyway, so it goes on without a silent shard.
    shards = [] if cluster.lifecycle.over else cluster.roster.answering()
    return question.combined(await _answers_by_shard(cluster, shards, question, _PEEK_SECONDS))


async def _answers_by_shard(
    cluster: Coordinator, shards: Sequence[KnownShard], question: Question[T], seconds: float
) -> dict[int, T]:
    """Return the answers that come within `seconds`, by shard number. Raises: ValueError if a shard refuses."""
    answers = await asyncio.gather(*(cluster.ask(each, _answer, question, seconds=seconds) for each in shards))
    for answer in answers:
        if isinstance(answer, ValueError):
            raise answer
    return {shard.number: answer for shard, answer in zip(shards, answers, strict=True) if answer is not None}


async def _ask_all_shards_of(cluster: Coordinator, nodes: Collection[str], question: Question[T]) -> T:
    """Return the answer of the shards that run the nodes. One that has ended says only what its last Status tells.

    Raises: ValueError if a shard does not answer, because a partial answer would look like a complete one.
    """
    numbers = {number for node in nodes for number in cluster.plan.places[node]}
    known = cluster.roster.shards

    def have_started() -> bool:
        return cluster.lifecycle.over or all(each in known and known[each].state != "starting" for each in numbers)

    is_starting = cluster.lifecycle.state is State.STARTING and cluster.role != "standby"
    await cluster.until(have_started, _START_SECONDS if is_starting else MARGIN_SECONDS)
    shards = [each for each in cluster.roster.answering() if each.number in numbers and not cluster.lifecycle.over]
    parts = await _answers_by_shard(cluster, shards, question, question.duration() + MARGIN_SECONDS)
    if cluster.lifecycle.over and len(parts) < len(numbers):
        return question.without_nodes(cluster.status)  # answers from the last Status alone
    for number in sorted(numbers - parts.keys()):
        shard = known.get(number)
        if shard is None or shard.status is None or not shard.has_ended:
            raise ValueError(f"shard {number} does not answer now; ask again when run.status().shards has it running")
        with suppress(ValueError):  # the last Status of this ended shard may not have the answer
            parts[number] = question.without_nodes(shard.status)
    if not parts:
        raise ValueError(f"node {min(nodes)!r} has ended on all its shards, and cannot be asked any more")
    return question.combined(parts)


def _items_from_sources(cluster: Coordinator, shard: KnownShard) -> float:
    """Return how many items the sources of a shard have brought in; infinity if it has no source that could."""
    nodes = shard.document(cluster.plan.graph.nodes).nodes
    sent = [node.sent for node in nodes if node.role == "source" and node.state != "ended"]
    return sum(sent) if sent else inf


async def _fresh_status(cluster: Coordinator) -> Status:
    """Return a Status from heartbeats that were sent after this call."""
    for _ in range(2):  # the first answer may have been on its way already
        asked = SYSTEM_CLOCK.now()
        cluster.order()  # sends the unchanged orders at once
        await cluster.until(lambda: all((each.heard_at or 0) > asked for each in cluster.roster.answering()))  # noqa: B023 - awaited here
    return cluster.status


# --- In a worker ---


async def _checkpoint(run: LocalRun) -> Checkpointed:
    return await run.checkpoint()


async def _step(run: LocalRun, items: int | None, until: float | None, timeout: float) -> Stepped:
    return await run.step(items, until=until, timeout=timeout)


async def _tap(run: LocalRun, ports: list[str], n: int, seconds: float, every: int) -> Any:
    return await tap_ports(run.execution, pattern="", ports=ports, n=n, seconds=seconds, every=every)


async def _answer(run: LocalRun, question: Question[Any]) -> Any:
    try:
        return await question.answer_on_shard(run.execution)
    except ValueError as refusal:  # Dask would log it as an error of the worker
        return refusal


async def pass_on(run: LocalRun, timeout: float) -> bool:
    """Let a paused shard process what other shards have sent, and commit the results. Return whether it did."""
    assert run.checkpointer is not None  # noqa: S101 - a shard has a store
    if run.lifecycle.state is not State.PAUSED:
        return False
    # `recording_step` keeps the last items of each port for peeks. `without_new_items` lets the paused nodes work.
    with suppress(TimeoutError), run.execution.peeks.recording_step():
        async with asyncio.timeout(timeout), run.stepper.without_new_items(run.execution):
            await asyncio.sleep(_READ_SECONDS)
            return (await asyncio.shield(run.checkpointer.take("demand"))).committed
    return False
