"""Each cause in a real run that was brought into that state, and the sentence that tells it."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from itertools import count
from random import Random
from threading import Event
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from streamweave_lab import (
    Collect,
    Count,
    ForEach,
    Graph,
    LocalRun,
    Map,
    MapAsync,
    Replay,
    Source,
    SqliteStore,
    Status,
    Step,
    Supervision,
    Wait,
)
from streamweave_lab.errors import RunFailedError
from streamweave_lab.graph.source import Poll
from streamweave_lab.status.document import CheckpointStatus, LoopStatus
from streamweave_lab.status.explain import Explained, Explanation, explain
from streamweave_lab.testing import run_interleaved
from streamweave_lab.testing.interleave import Interleaver
from streamweave_lab.testing.loop import run_virtual
from streamweave_lab.testing.random_nodes import NumberedConfig
from streamweave_lab.testing.strategies import Sketch, sketches
from tests.examples import examples
from tests.messages import mentions, wording
from tests.waiting import until

Document = Callable[..., Status]


class Ticking(Replay[int]):
    """One item a second, without end, or until it falls silent."""

    def __init__(self, name: str = "ticks", last: float = float("inf"), **how: Any) -> None:
        super().__init__(name, range(10**9), **({"time": float} | how))
        self.last = last

    @property
    def backlog(self) -> int:  # type: ignore[override]
        return max(0, int(self.clock.now()) + 1 - self.position)

    def poll(self, limit: int) -> Poll[int]:
        if self.position >= self.last:
            return Wait(1.0)
        return super().poll(1) if self.clock.now() >= self.position else Wait(self.position - self.clock.now())


async def slow(item: int) -> int:
    await asyncio.sleep(100.0)
    return item


def of(graph: Graph, seconds: float = 10.5, then: Callable[[LocalRun], Awaitable[Any]] | None = None) -> Explained:
    """What is explained of a run of `graph` after some seconds, when `then` has been done to it."""

    async def main() -> Explained:
        run = graph.start()
        await asyncio.sleep(seconds)
        if then is not None:
            await then(run)
        explained = run.explain()
        await run.stop()
        return explained

    explained = run_virtual(main())
    for each in explained.explanations:
        assert json.loads(json.dumps(each.facts)) == each.facts
        assert each.facts["cause"]
    return explained


def the(explained: Explained, question: str) -> Explanation:
    (only,) = explained.of(question)
    return only


async def pause(run: LocalRun) -> None:
    await run.pause()
    await asyncio.sleep(20)


# Why the frontier stands


def test_a_silent_source_holds_the_frontier() -> None:
    end = Count("end")
    found = the(of(Graph("g", Ticking("quiet", last=3) >> end, Ticking() >> end)), "frontier")
    assert found.sentence == wording("the frontier: quiet holds it back")
    assert found.facts["cause"] == "silent source"
    assert (found.facts["source"], found.facts["quiet_seconds"]) == ("quiet", 8.5)


def test_a_source_that_never_brought_an_item_has_promised_nothing() -> None:
    end = Count("end")
    found = the(of(Graph("g", Ticking("never", last=0) >> end, Ticking() >> end)), "frontier")
    assert found.sentence == wording("no frontier: never is silent")
    assert (found.facts["cause"], found.facts["frontier"]) == ("missing watermark", None)


def test_without_event_time_there_is_no_frontier() -> None:
    found = the(of(Graph("g", Ticking(time=None) >> Count("end"))), "frontier")
    assert found.sentence == wording("no frontier: no event time")
    assert found.facts["cause"] == wording("no event time")


def test_a_source_that_was_declared_idle_holds_nobody() -> None:
    found = the(of(Graph("g", Ticking(last=3, idle_after=2.0) >> Count("end"))), "frontier")
    assert found.sentence == wording("the frontier: the sources have ended")


def test_an_item_in_flight_holds_the_frontier() -> None:
    graph = Graph("g", (Ticking() >> MapAsync("fetch", slow, concurrency=3)).capacity(100) >> Count("end"))
    found = the(of(graph), "frontier")
    assert found.sentence == wording("no frontier: fetch holds items")
    assert (found.facts["cause"], found.facts["queued"]) == (wording("item in flight"), {"ticks.out -> fetch.in": 8})


def test_an_item_that_does_not_come_back_is_told_with_its_node_and_for_how_long() -> None:
    path = (Ticking() >> MapAsync("fetch", slow, concurrency=3)).capacity(100) >> Count("end")
    explained = of(Graph("g", path), seconds=42.5)
    said = "fetch has waited more than 30 s for the result of an item (1 of 3 in flight)"
    found = the(explained, "frontier")
    assert found.sentence == wording("no frontier: for a reason", said=said)
    assert (found.facts["cause"], found.facts["seconds"]) == ("hanging item", 42.5)
    hanging = the(explained, "trouble")
    assert (hanging.sentence, hanging.facts["node"], hanging.facts["seconds"]) == (said, "fetch", 42.5)


def test_a_node_that_hangs_is_named_also_where_there_is_no_event_time_and_no_full_edge() -> None:
    async def fetch(item: int) -> int:
        await asyncio.sleep(1e6 if item == 20 else 0)
        return item

    graph = Graph("g", Replay("all", range(100)) >> MapAsync("fetch", fetch, concurrency=4) >> Count("end"))
    early = the(of(graph, seconds=3.5), "bottleneck")
    assert early.sentence == wording("the slots of fetch are in use")
    assert (early.facts["cause"], early.facts["node"], early.facts["slots_used"]) == ("slow node", "fetch", 4)
    late = of(graph, seconds=31.0)
    said = "has waited more than 30 s for the result of an item (1 of 8 in flight)"
    assert the(late, "trouble").sentence == f"fetch {said}"
    assert the(late, "bottleneck").sentence == f"fetch is the bottleneck: a call hangs; fetch {said}"
    assert the(late, "bottleneck").facts["trouble"] == "hanging item"


def test_a_worker_that_hangs_is_named() -> None:
    begun, released = Event(), Event()

    def wait(item: int) -> int:
        begun.set()
        released.wait()
        return item

    async def main() -> Status:
        run = Graph(
            "g", Replay("all", range(100)) >> Map("work", wait, workers=1, on="threads") >> Count("end")
        ).start()
        await asyncio.to_thread(begun.wait)
        status = await until(run.status, lambda status: status.bottleneck is not None)
        released.set()
        await run.stop()
        return status

    status = asyncio.run(main())
    node = status.node("work")
    assert node.oldest_seconds is not None
    later = node.model_copy(update={"oldest_seconds": node.oldest_seconds + 31})
    nodes = tuple(later if each.name == "work" else each for each in status.nodes)
    explained = explain(status.model_copy(update={"nodes": nodes}))
    assert mentions(the(explained, "trouble").sentence, "work has waited for an item")
    assert the(explained, "bottleneck").facts["node"] == "work"


def test_a_slow_node_is_named_although_no_edge_is_full() -> None:
    async def write(item: int) -> None:
        await asyncio.sleep(5.0)

    graph = Graph("g", Ticking() >> Map[int, int]("parse", abs) >> ForEach("write", write))
    found = the(of(graph, seconds=200.5), "bottleneck")
    assert found.sentence == wording("the slot of write is in use")
    assert (found.facts["cause"], found.facts["edge"]) == ("slow node", "parse.out -> write.in")


def odd(item: int) -> int:
    if item == 3:
        raise ValueError(item)
    return item


def test_a_node_that_rests_after_a_failure_is_told_and_when_it_begins_again() -> None:
    async def failed(run: LocalRun) -> None:
        node = run.status().node("odd")
        assert (node.resting_seconds, node.restarts) == (pytest.approx(92.5, abs=25.5), 0)

    drawn = (Ticking() >> Map("odd", odd)).capacity(4) >> Count("end")
    supervise = {"odd": Supervision(policy="restart", backoff=100.0)}
    explained = of(Graph("g", drawn, supervise=supervise), seconds=10.5, then=failed)
    said = "odd has failed and will be restarted"
    assert the(explained, "trouble").sentence == said
    assert the(explained, "frontier").sentence == wording("the frontier stands for a reason", said=said)
    assert the(explained, "frontier").facts["cause"] == "resting node"
    bottleneck = the(explained, "bottleneck")
    assert bottleneck.sentence.endswith(f"(4 of 4 items queued); {said}")
    assert bottleneck.facts["trouble"] == "resting node"
    assert of(Graph("g", drawn, supervise=supervise), seconds=200.5).of("trouble") == ()


class Hoarding(Step[int, int]):
    """Keeps every item until the end, and with them the frontier."""

    def on_item(self, item: int) -> None:
        self.holds += 1

    def frontier_out(self, frontier: float) -> float:
        return min(frontier, 0.0)


def test_an_item_that_a_step_holds_back_holds_the_frontier() -> None:
    found = the(of(Graph("g", Ticking() >> Hoarding("hoard") >> Count("end"))), "frontier")
    assert found.sentence == wording("the frontier: hoard holds items")
    assert (found.facts["cause"], found.facts["held"], found.facts["input_frontier"]) == ("item held", 11, 10.0)


def test_a_node_with_one_input_is_not_said_to_wait_for_others() -> None:
    async def hold(run: LocalRun) -> None:
        run.core.channels[0].held = True  # the node is idle with a queue, as it is just before its turn
        await asyncio.sleep(10)

    found = the(of(Graph("g", (Ticking() >> Count("end")).capacity(4)), then=hold), "frontier")
    assert found.sentence.endswith("end has yet to take 4 items")


def test_an_edge_that_a_node_leaves_full_holds_the_frontier_and_is_why_nothing_moves() -> None:
    async def hold(run: LocalRun) -> None:
        run.core.channels[0].held = True  # as a node does that waits for another input
        await asyncio.sleep(10)

    end = Count("end")
    explained = of(Graph("g", (Ticking() >> end).capacity(4), Replay("other", [1], time=float) >> end), then=hold)
    found = the(explained, "frontier")
    assert found.sentence == wording("the frontier: end waits for other inputs")
    assert found.facts["cause"] == "blocked edge"
    assert found.facts["edges"]["ticks.out -> end.in"]["queued"] == 4
    said = "nothing can move: ticks.out -> end.in wait for each other; give them more capacity, as (a >> b)."
    assert the(explained, "ready").sentence == f"{said}capacity(n) does"
    found = the(explained, "bottleneck")
    assert found.sentence == wording("a deadlock has no single node")
    assert found.facts["cause"] == "stuck"


def test_a_slow_sink_is_the_bottleneck_and_holds_the_frontier() -> None:
    step = Map[int, int]("m", abs)
    status = run_until_blocked(
        Graph("g", (Ticking() >> step).capacity(2), (step >> ForEach("write", slow)).capacity(2))
    )
    explained = explain(status)
    assert the(explained, "frontier").sentence == wording("no frontier: write holds items")
    found = the(explained, "bottleneck")
    assert found.sentence == wording("write is the bottleneck")
    assert (found.facts["cause"], found.facts["node"], found.facts["waiting"]) == ("slow node", "write", "m")
    assert found.facts["blocked_share"] > 0.5
    assert status.bottleneck is not None
    assert found.sentence.startswith(status.bottleneck)
    # Where the node that holds the frontier is itself blocked, the end of the chain is named.
    held = the(explain(status.model_copy(update={"frontier_held_by": "ticks"})), "frontier")
    assert mentions(held.sentence, "ticks is blocked by write")
    assert (held.facts["cause"], held.facts["slow"]) == ("blocked edge", "write")


def run_until_blocked(graph: Graph) -> Status:
    async def main() -> Status:
        run = graph.start()
        await asyncio.sleep(20.5)
        status = run.status()
        await run.stop()
        return status

    return run_virtual(main())


def test_a_pause_holds_the_frontier() -> None:
    found = the(of(Graph("g", Ticking() >> Count("end")), then=pause), "frontier")
    assert found.sentence == wording("the frontier: the run is paused")
    assert (found.facts["cause"], found.facts["seconds"]) == ("pause", 20.0)


def test_a_failed_node_holds_the_frontier_and_is_why_the_run_is_not_ready() -> None:
    async def until_it_fails(run: LocalRun) -> None:
        with pytest.raises(RunFailedError):
            await run.done()

    graph = Graph("g", Ticking() >> Map("m", lambda n: 1 / (n - 12)) >> Count("end"))
    explained = of(graph, then=until_it_fails)
    assert the(explained, "frontier").sentence == wording("the frontier: m has failed")
    found = the(explained, "ready")
    assert found.sentence == wording("the run has failed")
    assert (found.facts["cause"], found.facts["node"]) == ("failed node", "m")
    assert the(explained, "bottleneck").sentence == wording("no bottleneck after the end")


def test_a_frontier_that_moves_follows_its_source() -> None:
    explained = of(Graph("g", Ticking() >> Count("end")))
    found = the(explained, "frontier")
    assert found.sentence == wording("the frontier: it follows ticks")
    assert the(explained, "bottleneck").sentence == wording("there is no bottleneck")
    assert the(explained, "ready").sentence == wording("g is ready")


def test_a_source_at_work_is_named_where_it_is_furthest_behind(document: Document) -> None:
    first, *others = document().nodes
    busy = first.model_copy(update={"state": "busy"})
    status = document(nodes=(busy, *others), frontier=3600.5, frontier_held_by="departures")
    assert the(explain(status), "frontier").sentence == wording("the frontier: it follows departures")


# Why it is not ready, and what a pause costs


def test_a_drain_says_its_phase_and_who_holds_it_up() -> None:
    async def drain(run: LocalRun) -> None:
        run.ask("drain")
        await asyncio.sleep(1)

    found = the(of(Graph("g", Ticking() >> ForEach("write", slow)), then=drain), "ready")
    assert found.sentence == wording("the run drains its sinks")
    assert (found.facts["cause"], found.facts["seconds"], found.facts["held"]) == ("drain", 1.0, {"write": 2})


def test_a_pause_that_makes_a_source_fall_behind_says_by_how_much() -> None:
    explained = of(Graph("g", Ticking() >> Count("end")), then=pause)
    assert the(explained, "ready").sentence == wording("the run is paused")
    found = the(explained, "pause")
    assert found.sentence == wording("ticks falls behind by 20")
    assert (found.facts["cause"], found.facts["grown"], found.facts["backlog"]) == ("falling behind", 20, 20)


def test_a_pause_names_sources_that_stand_with_items_in_hand_or_are_not_asked_or_were_blocked() -> None:
    async def pushed() -> AsyncIterator[int]:
        yield 1
        await asyncio.sleep(15)
        yield 2

    end = Count("end")
    full = (Replay("full", range(99)) >> ForEach("write", slow)).capacity(3)
    graph = Graph("g", Replay("pushed", pushed()) >> end, Replay("ended", [1]) >> end, full, Ticking(last=3) >> end)
    assert [each.sentence for each in of(graph, then=pause).of("pause")] == [
        wording("pushed holds items"),
        wording("full was blocked before the pause"),
        wording("ticks falls behind by 28"),
    ]


def test_a_pause_says_how_much_a_source_has_still_to_bring() -> None:
    class Rare(Ticking):
        backlog = None  # type: ignore[assignment]

        def poll(self, limit: int) -> Poll[int]:
            return super().poll(limit) if not self.position else Wait(1000.0)

    explained = of(Graph("g", Rare("rare") >> Count("end")), then=pause)
    said = "rare is not polled: 999,999,999 of its 1,000,000,000 items are still to come"
    assert the(explained, "pause").sentence == said
    assert of(Graph("g", Rare("rare") >> Count("end"))).of("pause") == ()


class Outside(Source[int]):
    """Has never more nor less outside than it says."""

    def __init__(self, name: str, backlog: int | None) -> None:
        super().__init__(name)
        self.backlog = backlog

    def poll(self, limit: int) -> Poll[int]:
        return Wait(1.0)


@pytest.mark.parametrize(
    ("backlog", "said"),
    [
        (12345, wording("12,345 items wait outside")),
        (None, wording("a source that cannot be asked")),
        (0, wording("the pause has cost nothing")),
    ],
)
def test_a_pause_tells_how_much_waits_outside_as_far_as_the_source_knows(backlog: int | None, said: str) -> None:
    explained = of(Graph("g", Outside("q", backlog) >> Count("end")), seconds=0.0, then=pause)
    assert the(explained, "pause").sentence == said


def test_a_loop_that_does_not_answer_is_why_nothing_moves(document: Document) -> None:
    loop = LoopStatus(stalled_seconds=12.5, blocked_by="a cell")
    explained = explain(document(ready=False, reasons=("…",), causes=("stalled_loop",), loop=loop))
    assert the(explained, "frontier").sentence == wording("no frontier: a cell blocks the loop")
    assert the(explained, "ready") == Explanation(
        "ready",
        "the event loop does not answer: a cell blocks it",
        {"cause": "stalled loop", "blocked_by": "a cell", "seconds": 12.5},
    )


@pytest.mark.parametrize(
    ("state", "said"),
    [
        ("created", wording("the run has not been started")),
        ("suspending", wording("the run is being suspended")),
        ("stopped", wording("the run has stopped")),
    ],
)
def test_every_other_state_is_a_sentence(document: Document, state: str, said: str) -> None:
    status = document(state=state, ready=False, reasons=(state,), causes=("state",))
    assert the(explain(status), "ready").sentence == said


def test_a_run_that_is_starting_says_what_it_waits_for(document: Document) -> None:
    reason = "starting: its first checkpoint is not written yet"
    found = the(explain(document(ready=False, reasons=(reason,), causes=("starting",), edges=())), "ready")
    assert (found.sentence, found.facts["cause"]) == (reason, "starting")


def test_a_checkpoint_that_failed_is_told_until_one_is_written(document: Document) -> None:
    failing = CheckpointStatus(
        every=1.0, committed=2, failed=3, last_id=4, last_at=1.0, problem="no space left", resumed_from=None
    )
    status = document(checkpoint=failing)
    found = the(explain(status), "checkpoint")
    assert found.sentence == wording("the last checkpoint failed after 4")
    assert (found.facts["cause"], found.facts["failed"]) == ("failed checkpoint", 3)
    said = "ready, 1 incident, configuration version 3; the last checkpoint failed (3 so far): no space left"
    assert str(status).splitlines()[:2] == [f"flights: running, {said}", "  trouble: checkpoint fails"]
    well = document(checkpoint=failing.model_copy(update={"problem": None}))
    assert explain(well).of("checkpoint") == ()
    assert "checkpoint" not in str(well)


def test_a_checkpoint_that_does_not_come_through_is_told_with_the_node_it_waits_for() -> None:
    async def main() -> tuple[Status, Status]:
        graph = Graph("g", Replay("all", range(9)) >> MapAsync("fetch", slow, concurrency=1) >> Count("end"))
        run = graph.start(store=SqliteStore(":memory:"), checkpoint_every=1.0)
        await asyncio.sleep(5.0)
        early = run.status()
        await asyncio.sleep(10.0)
        late = run.status()
        await run.stop()
        return early, late

    early, late = run_virtual(main())
    assert the(explain(early), "checkpoint").sentence == wording("the checkpoint needs time at fetch")
    assert str(early).splitlines()[0] == "g: running, ready"
    assert early.awaited is not None
    assert (early.awaited.purpose, early.awaited.seconds, early.awaited.nodes) == ("checkpoint", 4.0, ("fetch",))
    found = the(explain(late), "checkpoint")
    assert found.facts == {
        "cause": "awaited barrier", "purpose": "checkpoint", "seconds": 14.0, "nodes": ["fetch"],
        "ahead": {"node": "fetch", "items": 2, "seconds": 30.0},
    }  # fmt: skip
    assert str(late).splitlines()[0].removeprefix("g: running, ready; ") == wording("the checkpoint waits for fetch")


# How it is shown


def test_as_text_it_is_a_few_lines_without_clocks() -> None:
    def text() -> str:
        return repr(of(Graph("g", Ticking() >> Collect("end")), then=pause))

    assert (
        text()
        == text()
        == (
            "g\n"
            "  frontier    the frontier is at 10 s: the run is paused; resume or step it to continue\n"
            "  bottleneck  none: all nodes keep up with their input\n"
            "  ready       the run is paused; resume or step it to continue\n"
            "  pause       ticks falls behind: 20 items wait outside, 20 more than when the pause began"
        )
    )


def test_as_html_it_has_the_facts_and_nothing_in_it_is_markup(document: Document) -> None:
    loop = LoopStatus(stalled_seconds=12.5, blocked_by="<b>a cell</b>")
    html = explain(
        document(graph="flights", ready=False, reasons=("…",), causes=("stalled_loop",), loop=loop)
    )._repr_html_()
    assert "&lt;b&gt;a cell&lt;/b&gt; blocks it<br><small>cause: stalled loop; " in html
    assert "seconds: 12.500" in html
    assert "<b>" not in html
    assert "<script" not in html


def test_an_ended_run_can_be_explained_too() -> None:
    run = Graph("g", Replay("n", [1, 2], time=float) >> Count("end")).run_to_end()
    assert the(run.explain(), "frontier").sentence == wording("the frontier: the run has stopped")


@settings(max_examples=examples(5), deadline=None, suppress_health_check=list(HealthCheck))
@given(sketches(idle=True), st.integers(0, 2**32 - 1), st.integers(0, 60))
def test_whatever_happens_in_a_run_can_be_explained(sketch: Sketch, seed: int, moment: int) -> None:
    def explaining(run: LocalRun) -> Callable[[], None]:
        turns = count()

        def look() -> None:
            if next(turns) % 20:
                return
            explained = run.explain()
            assert len(explained.of("frontier")) == len(explained.of("bottleneck")) == 1
            assert bool(explained.of("pause")) == (run.status().state == "paused")
            assert explained.of("ready")
            json.dumps([each.facts for each in explained.explanations])
            assert explained._repr_html_()

        return look

    async def script(run: LocalRun, interleaver: Interleaver) -> None:
        await interleaver.turn(moment)
        if not run.lifecycle.over:
            await run.pause()
            explaining(run)()
            await run.resume()

    run = run_interleaved(sketch.graph(), Random(seed), config=NumberedConfig(), script=script, witness=explaining)
    explaining(run)()
