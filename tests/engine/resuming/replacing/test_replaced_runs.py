"""A second start of a graph: the earlier run says that it was replaced, and continues if the new one cannot start."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import Config, Count, ForEach, Graph, LocalRun, Replay, Source, SqliteStore, Step, runs
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.testing.loop import run_virtual
from tests.engine.test_endings import Ticking, hang
from tests.messages import mentions, wording

REPLACED = "replaced by a newer run of 'g'"


class Broken(Step[int, int]):
    def opened(self) -> None:
        raise LookupError("no such model")


class Strict(Step[int, int]):
    def configure(self, config: Config) -> None:
        raise LookupError("no such setting")

    def on_item(self, item: int) -> None:
        """Never called."""


@pytest.mark.parametrize("replace", [None, "drain", "stop"])
def test_the_earlier_run_says_that_it_was_replaced_and_what_was_dropped(replace: str | None) -> None:
    async def main() -> None:
        first = Graph("g", (Ticking() >> ForEach("hang", hang)).capacity(10)).start()
        await asyncio.sleep(5.5)
        second = Graph("g", Ticking() >> Count("n")).start(replace=replace)
        status = await first.done()
        assert status.reasons == ("stopped", f"{REPLACED}; 6 items dropped")
        assert f"{REPLACED}; 6 items dropped" in str(status)
        await asyncio.sleep(1)
        message = first.events[0].message
        assert message.startswith(REPLACED)
        assert "6 items dropped" in message
        assert (await first.stop()).replaced_by == (await first.drain()).replaced_by == REPLACED
        assert (await second.stop()).replaced_by == ""

    run_virtual(main())


def used_up() -> Graph:
    ticks = Replay("ticks", iter(range(3)))
    Graph("once", ticks >> Count("n")).run_to_end()
    return Graph("g", ticks >> Count("n"))


FAILING: list[Callable[[], Graph]] = [
    used_up,
    lambda: Graph("g", Ticking() >> Broken("broken") >> Count("n")),
    lambda: Graph("g", Ticking() >> Strict("strict") >> Count("n")),
]


@pytest.mark.parametrize("graph", FAILING)
def test_the_earlier_run_continues_if_the_new_one_cannot_start(graph: Callable[[], Graph]) -> None:
    async def main() -> None:
        first = Graph("g", Ticking() >> Count("n")).start()
        await asyncio.sleep(1.5)
        with pytest.raises(RunFailedError):
            graph().start(Config())
        await asyncio.sleep(10)
        assert (first.status().state, first["n"].count) == ("running", 12)
        assert runs()["g"] is first
        assert mentions(first.events[0].message, "the next run could not start")
        await first.stop()

    run_virtual(main())


def test_a_graph_that_does_not_fit_the_checkpoint_replaces_nothing(tmp_path: Path) -> None:
    async def main() -> None:
        store = SqliteStore(tmp_path / "state.db")
        first = Graph("g", Ticking() >> Count("n")).start(store=store)
        await asyncio.sleep(1.5)
        with pytest.raises(StateError, match=wording("does not fit the graph")):
            Graph("g", Ticking() >> Count("renamed")).start(store=store, resume=True)
        assert first.status().state == "running"
        await first.stop()
        store.close()

    run_virtual(main())


def test_what_the_earlier_run_holds_is_opened_when_it_has_ended() -> None:
    taken: list[str] = []

    class Port(Source[int]):
        """Only one at a time may have it."""

        def opened(self) -> None:
            if taken:
                raise OSError(98, "Address already in use")
            taken.append(self.name)

        def closed(self) -> None:
            taken.clear()

        def poll(self, limit: int) -> Any:
            return []

    async def main() -> None:
        first = Graph("g", Port("port") >> Count("n")).start()
        await asyncio.sleep(1)
        second: LocalRun = Graph("g", Port("port") >> Count("n")).start()
        await asyncio.sleep(1)
        assert (first.status().state, second.status().state, taken) == ("stopped", "running", ["port"])
        await second.stop()

    run_virtual(main())


def test_a_run_that_was_replaced_before_it_began_says_so() -> None:
    async def main() -> None:
        graph = Graph("g", Ticking("rows") >> Count("end"))
        first, second, third = graph.start(), graph.start(), graph.start()
        await asyncio.sleep(1)
        assert third.status().state == "running"
        for run in (first, second):
            assert REPLACED in run.events[0].message
        await third.stop()

    run_virtual(main())
