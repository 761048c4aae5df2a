"""A cause for each way in which a run stops, and for each reason why it is not ready."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any, get_args

import pytest

import streamweave_lab as sw
from streamweave_lab import SqliteStore, Status
from streamweave_lab.cluster.coordinator.heartbeats import Member
from streamweave_lab.cluster.coordinator.roster import SKEW_SECONDS, KnownShard, Roster
from streamweave_lab.cluster.messages import ShardAnswer
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.readiness import why_not_ready
from streamweave_lab.http.client.polling import StatusPoller
from streamweave_lab.status.document import EndCause, LoopStatus, ReasonCause
from streamweave_lab.status.shards.problems import quorum_reasons
from streamweave_lab.testing.loop import run_virtual
from tests.ledger import Ledger, To, numbered
from tests.status.example import on_cluster
from tests.status.runs import failing, held, waiting

Situation = Callable[[Path], Awaitable[Any]]


async def after(graph: sw.Graph, act: Callable[[Any], Awaitable[Any]], **started: Any) -> Status:
    """The Status of a run when `act` has returned."""
    run = graph.start(**started)
    await asyncio.sleep(0.1)
    await act(run)
    status = run.status()
    await run.stop()
    return status


async def replaced_early(folder: Path) -> Status:
    """The Status of a run that waited for an older one, and was itself replaced."""
    older = held().start()
    waits = held().start(replace="drain")
    await asyncio.sleep(0.1)
    newer = held().start(replace="stop")
    await older.stop()
    await asyncio.sleep(0.1)
    await newer.stop()
    return waits.status()


ENDS: dict[EndCause, Situation] = {
    "finished": lambda _: after(sw.Graph("g", sw.Replay("n", [1]) >> sw.Count("c")), lambda run: run.done()),
    "stopped": lambda _: after(waiting(), lambda run: run.stop()),
    "suspended": lambda at: after(waiting(), lambda run: run.suspend(), store=SqliteStore(at / "a.db")),
    "not_suspended": lambda at: after(held(), lambda run: run.suspend(timeout=1), store=SqliteStore(at / "a.db")),
    "not_begun": replaced_early,
}


@pytest.mark.parametrize("cause", get_args(EndCause))
def test_an_ended_run_says_why_it_stopped(cause: EndCause, tmp_path: Path) -> None:
    status = run_virtual(ENDS[cause](tmp_path))
    assert [event.cause for event in status.events if event.event == "run.stopped"][-1] == cause


async def pushed() -> AsyncIterator[int]:
    await asyncio.sleep(1)
    yield 1


def stuck() -> sw.Graph:
    numbers, pairs = sw.Replay("numbers", range(20_000)), sw.Zip("pairs", hold=100)
    few = numbers >> sw.Filter("few", lambda n: n % 1000 == 0) >> pairs.right
    return sw.Graph("stuck", numbers >> pairs.left, few, pairs >> sw.Count("n"), pairs.left_only >> sw.Count("alone"))


async def starting(_: Path) -> Status:
    older = held().start()
    newer = held().start(replace="drain")
    await asyncio.sleep(0.1)
    status = newer.status()
    await older.stop()
    await newer.stop()
    return status


async def draining(run: Any) -> None:
    asyncio.ensure_future(run.drain())  # noqa: RUF006 - it ends with the run
    await asyncio.sleep(0.1)


async def pausing(run: Any) -> None:
    await run.pause()
    await asyncio.sleep(2)


async def replaced(_: Path) -> Status:
    older = waiting().start()
    newer = waiting().start(replace="stop")
    await asyncio.sleep(0.1)
    await newer.stop()
    return older.status()


async def losing(folder: Path) -> Status:
    def lose(run: Any) -> Awaitable[Any]:
        next(folder.glob("*.held")).unlink()
        return run.checkpoint()

    return await after(waiting(), lose, store=SqliteStore(folder / "a.db"))


async def in_an_outage(folder: Path) -> Status:
    class Away(Ledger):
        def write(self, pending: sw.Pending) -> None:
            raise ConnectionRefusedError

    graph = sw.Graph("g", sw.Replay("n", numbered(3)) >> To("sink", Away, folder))
    return await after(graph, lambda _: asyncio.sleep(3))


async def stalled(_: Path) -> Any:
    run = waiting().start()
    await asyncio.sleep(0.1)
    found = why_not_ready(run.execution, LoopStatus(stalled_seconds=5.0), State.RUNNING)
    causes = [reason.cause for reason in found]
    await run.stop()
    return SimpleNamespace(causes=causes)


async def unheard(_: Path) -> Status:
    loop: Any = SimpleNamespace(call_soon_threadsafe=lambda *_: None)
    client: Any = None
    poller = StatusPoller(client, await starting(_), loop)
    poller.close()
    return poller.status()


async def without_quorum(_: Path) -> Any:
    reasons = quorum_reasons(on_cluster("running", "missing")["cluster"])
    return SimpleNamespace(causes=[each.cause for each in reasons])


async def with_lasting_skew(_: Path) -> sw.Status:
    run = held().start()
    roster, status = Roster(run.execution.events), run.status()
    await run.stop()
    for number in (0, 1):
        roster.shards[number] = KnownShard(number)
        roster.take(number, Member("worker"), ShardAnswer(1, status, config_version=number + 1))
    assert not [*roster.why_not_ready(roster.health([]))]
    roster._configs_agreed_at -= SKEW_SECONDS
    return status.model_copy(update={"causes": [each.cause for each in roster.why_not_ready(roster.health([]))]})


NOT_READY: dict[ReasonCause, Situation] = {
    "state": lambda _: after(waiting(), lambda run: run.pause()),
    "starting": starting,
    "draining": lambda _: after(held(), draining),
    "failed": lambda _: after(failing(), lambda _: asyncio.sleep(0)),
    "replaced": replaced,
    "pause": lambda _: after(sw.Graph("g", sw.Replay("n", pushed()) >> sw.Count("c")), pausing),
    "stalled_loop": stalled,
    "stuck": lambda _: after(stuck(), lambda _: asyncio.sleep(1)),
    "lost_store": losing,
    "no_news": unheard,
    "quorum": without_quorum,
    "config_skew": with_lasting_skew,
    "outage": in_an_outage,
    "hanging_item": lambda _: after(held(), lambda _: asyncio.sleep(31)),
}


@pytest.mark.parametrize("cause", get_args(ReasonCause))
def test_a_run_that_is_not_ready_says_why(cause: ReasonCause, tmp_path: Path) -> None:
    assert cause in run_virtual(NOT_READY[cause](tmp_path)).causes
