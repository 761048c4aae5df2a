"""Work that a node does over many turns: the loop stays free, and nothing overtakes the results."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from itertools import pairwise
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab import SqliteStore
from streamweave_lab.engine.event_loop import SLICE_SECONDS
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.testing.loop import run_virtual

PIECE = 0.0002


def loop_now() -> float:
    return asyncio.get_running_loop().time()


class Slow(sw.Step[int, str]):
    """Keeps every item; at each new frontier, and in the end, it sends them one by one, which takes a while."""

    def __init__(self, name: str, seconds: float = PIECE, poison: int | None = None) -> None:
        super().__init__(name)
        self.seconds, self.poison = seconds, poison

    def opened(self) -> None:
        self.kept: list[int] = []
        self.at_work = 0

    def on_item(self, item: int) -> None:
        self.kept.append(item)
        self.holds += 1

    def advanced(self, frontier: float) -> None:
        do_in_turns(self, self._sending())
        self.emit(self.out, f"sent at {frontier}")

    def finished(self) -> None:
        do_in_turns(self, self._sending())
        self.emit(self.out, "over")

    def _sending(self) -> Iterator[None]:
        self.at_work += 1
        try:
            while self.kept:
                assert isinstance(self.clock, VirtualClock)
                self.clock.move_to(self.clock.now() + self.seconds)
                item = self.kept.pop(0)
                if item == self.poison:
                    self.refuse(item, ValueError("poison"))
                else:
                    self.emit(self.out, str(item))
                self.holds -= 1
                yield
        finally:
            self.at_work -= 1

    def snapshot(self) -> Any:
        return self.kept[:]

    def restore(self, state: Any) -> None:
        self.kept = state[:]
        self.holds = len(state)


def graph(items: int = 2000, *, capacity: int = 1024, **options: Any) -> sw.Graph:
    slow = Slow("slow", **options)
    numbers = sw.Replay("numbers", range(items), time=lambda n: n // 1000 * 1000.0)
    return sw.Graph("long", numbers >> slow, (slow >> sw.Collect("end")).capacity(capacity))


async def half_sent(run: sw.Run) -> None:
    """Wait until the node is in the middle of its work."""
    for _ in iter(lambda: 0 < run["slow"].holds < 900, True):
        await asyncio.sleep(0)


def in_order(items: int) -> list[str]:
    return [str(n) for n in range(items)]


def test_the_loop_gets_turns_while_a_node_sends_all_it_has() -> None:
    async def main() -> None:
        run = graph().start()
        seen = [loop_now()]
        while not run.lifecycle.over:  # not a wait: it takes samples
            await asyncio.sleep(0)
            seen.append(loop_now())
        assert seen[-1] - seen[0] > 1900 * PIECE
        assert max(after - before for before, after in pairwise(seen)) < SLICE_SECONDS + 10 * PIECE

    run_virtual(main())


def test_a_hook_that_sends_more_after_long_work_is_heard_after_it() -> None:
    async def main() -> None:
        run = graph().start()
        await run.done()
        texts = run["end"].items
        numbers = [text for text in texts if text.isdigit()]
        assert numbers == in_order(2000)
        assert texts[-1] == "over"
        assert texts.index("sent at 1000.0") > texts.index("999")

    run_virtual(main())


class Marks(sw.Sink[str]):
    """Notes items and the frontier in the order in which they come."""

    def opened(self) -> None:
        self.seen: list[Any] = []

    def on_item(self, item: str) -> None:
        self.seen.append(item)

    def advanced(self, frontier: float) -> None:
        self.seen.append(frontier)


def test_the_frontier_stays_behind_the_results_that_it_caused() -> None:
    async def main() -> None:
        slow = Slow("slow")
        numbers = sw.Replay("numbers", range(2000), time=lambda n: n // 1000 * 1000.0)
        run = sw.Graph("long", numbers >> slow >> Marks("end")).start()
        await run.done()
        seen = run["end"].seen
        assert seen.index(1000.0) > seen.index("999")

    run_virtual(main())


def test_an_output_never_holds_more_than_its_capacity() -> None:
    run = graph(capacity=7).run_to_end()
    edge = next(edge for edge in run.status().edges if edge.target == "end.in")
    assert edge.peak == 7
    assert len([text for text in run["end"].items if text.isdigit()]) == 2000


def test_a_checkpoint_in_the_middle_waits_for_the_work_and_a_resume_repeats_nothing(tmp_path: Any) -> None:
    async def main() -> None:
        store = SqliteStore(tmp_path / "state.db")
        run = graph().start(store=store)
        await half_sent(run)
        await run.checkpoint()
        assert run["slow"].holds == len(run["slow"].kept)
        checkpoint = store.latest("long")
        await run.stop()
        assert checkpoint is not None
        again = graph().start(resume=checkpoint)
        await again.done()
        assert [text for text in again["end"].items if text.isdigit()] == in_order(2000)

    run_virtual(main())


def test_a_stop_in_the_middle_counts_what_was_not_sent_and_ends_the_work() -> None:
    async def main() -> None:
        run = graph().start()
        await half_sent(run)
        left = run["slow"].holds + 1  # with the text that waits behind the numbers
        await run.stop()
        assert run["slow"].at_work == 0
        assert {node.name: node.dropped for node in run.status().nodes}["slow"] == left

    run_virtual(main())


def test_a_drain_in_the_middle_sends_everything() -> None:
    async def main() -> None:
        run = graph().start()
        await half_sent(run)
        drained = await run.drain()
        assert not drained.dropped
        numbers = [text for text in run["end"].items if text.isdigit()]
        assert numbers == in_order(len(numbers))
        assert run["end"].items[-1] == "over"

    run_virtual(main())


@pytest.mark.parametrize("poison", [3, 700])
def test_a_node_that_is_restarted_has_sent_the_rest_before(poison: int) -> None:
    slow = Slow("slow", poison=poison)
    numbers = sw.Replay("numbers", range(1000), time=lambda n: 0.0)
    more = sw.Replay("more", [5000], time=float)
    drawn = sw.Graph("long", numbers >> slow, more >> slow >> sw.Collect("end"), supervise={"slow": "restart"})

    async def main() -> None:
        run = drawn.start()
        await run.done()
        sent = [text for text in run["end"].items if text.isdigit()]
        assert set(in_order(1000)) - set(sent) == {str(poison)}

    run_virtual(main())


class Burst(sw.Step[str, str]):
    """Passes items on. For "burst" it sends many, over several turns."""

    def on_item(self, item: str) -> None:
        if item == "burst":
            do_in_turns(self, (self.emit(self.out, str(n)) for n in range(1000)))
        else:
            self.emit(self.out, item)


def test_a_node_that_its_group_restarts_just_after_it_began_long_work_still_sends_later_items() -> None:
    async def spaced(*items: tuple[float, str]) -> AsyncIterator[str]:
        for pause, item in items:
            await asyncio.sleep(pause)
            yield item

    async def held_up(item: str) -> str:
        await asyncio.sleep(5 if item == "first" else 0)
        return item

    # Until second 5 the edge behind the burst is full, so the work gets no second turn before the restart.
    words = sw.Replay("words", spaced((0, "first"), (0.1, "second"), (0.1, "burst"), (60, "after")))
    burst, slow = Burst("burst"), sw.MapAsync("slow", held_up, concurrency=1)
    failing = sw.Replay("text", spaced((1, "no number"))) >> sw.Map("parse", int) >> sw.Count("numbers")
    group = sw.Supervision(policy="restart_group", group="both")
    paths = words >> burst, (burst >> slow).capacity(16), slow >> sw.Collect("end"), failing

    async def main() -> None:
        run = sw.Graph("long", *paths, supervise={"burst": group, "parse": group}).start()
        status = await run.done()
        assert status.node("burst").restarts == 1
        assert run["end"].items[-1] == "after"

    run_virtual(main())


@pytest.mark.parametrize("capacity", [1, 3])
def test_work_that_the_end_begins_behind_other_work_sends_all_its_results(capacity: int) -> None:
    """The end of the second input closes the first window, and the second window waits behind that work."""
    window = sw.Window("tens", sw.count(), sw.Tumbling("10s"), key="key")
    rows = [{"at": at, "key": key} for at in (1, 11) for key in range(5)]
    short = sw.Replay("short", rows, time="at", lag=100)
    slow = sw.Replay("slow", rows[:2], time="at", lag=100, every=1)
    graph = sw.Graph("ends", short >> window, slow >> window, (window >> sw.Collect("out")).capacity(capacity))
    assert len(graph.run_to_end()["out"].items) == 10


def test_a_timer_that_is_due_during_the_work_fires_after_it() -> None:
    class WithTimer(Slow):
        def advanced(self, frontier: float) -> None:
            self.wake_at(self.clock.now() + 100 * PIECE)
            super().advanced(frontier)

        def woken(self, now: float) -> None:
            self.emit(self.out, "woken")

    async def numbers() -> AsyncIterator[int]:
        for n in range(1001):
            yield n
            if n in (999, 1000):
                await asyncio.sleep(60)

    source = sw.Replay("numbers", numbers(), time=lambda n: n // 1000 * 1000.0)

    async def main() -> None:
        run = sw.Graph("long", source >> WithTimer("slow") >> sw.Collect("end")).start()
        await run.done()
        assert run["end"].items[-3:] == ["sent at 1000.0", "woken", "over"]

    run_virtual(main())
