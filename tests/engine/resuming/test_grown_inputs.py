"""An input that has grown since the run that read it ended: a window over both parts makes one result."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab import (
    Collect,
    Count,
    Counting,
    Debounce,
    Deduplicate,
    Graph,
    Map,
    Replay,
    SqliteStore,
    Step,
    Tumbling,
    Window,
    count,
)
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.testing.loop import run_virtual
from tests.messages import mentions, wording


async def later(items: range) -> AsyncIterator[int]:
    for item in items:
        yield item


class Later:
    """Items that must be awaited, as often as they are asked for."""

    def __init__(self, items: range) -> None:
        self.items = items

    def __aiter__(self) -> AsyncIterator[int]:
        return later(self.items)


def sums(items: Any) -> Graph:
    window = Window("sums", sw.sum(float), Tumbling(seconds=10))
    return Graph("g", Replay("rows", items, time=float) >> window >> Collect[Any]("end"))


def values(run: Any) -> list[int]:
    return [result.value for result in run["end"].items]


@pytest.mark.parametrize("kind", [range, lambda n: Later(range(n))])
def test_a_window_that_was_open_at_the_old_end_makes_one_result(kind: Any, tmp_path: Path) -> None:
    whole = values(sums(kind(25)).run_to_end())
    store = SqliteStore(tmp_path / "state.db")
    assert values(sums(kind(15)).run_to_end(store=store, at_end="suspend")) == whole[:1]
    assert values(sums(kind(25)).run_to_end(store=store, resume=True)) == whole
    store.close()


def test_several_parts_and_a_run_on_the_loop(tmp_path: Path) -> None:
    async def main() -> None:
        store = SqliteStore(tmp_path / "state.db")
        for length in (3, 12, 12, 18):
            run = sums(range(length)).start(store=store, resume=True, at_end="suspend")
            status = await run.done()
            assert status.state == "stopped"
            assert mentions(status.events[0].message, "keeps what is still open")
            assert not run.dropped
        assert values(sums(range(25)).run_to_end(store=store, resume=True)) == values(sums(range(25)).run_to_end())
        store.close()

    run_virtual(main())


def test_a_file_that_grows_between_two_runs(tmp_path: Path) -> None:
    path = tmp_path / "numbers.txt"

    def counts() -> Graph:
        window = Window("counts", sw.count(), Tumbling(seconds=10))
        return Graph("g", sw.connectors.Lines("rows", path, time=float) >> window >> Collect[Any]("end"))

    async def main() -> None:
        store = SqliteStore(tmp_path / "state.db")
        path.write_text("1\n2\n")
        run = counts().start(store=store, at_end="suspend")
        await run.done()
        assert values(run) == []
        with path.open("a") as file:
            file.write("3\n12\n")
        run = counts().start(store=store, resume=True)
        await run.done()
        assert values(run) == [3, 1]
        store.close()

    asyncio.run(main())


def test_what_cannot_be_kept_open_fails_the_run_and_is_counted(tmp_path: Path) -> None:
    class Unkept(Count):
        def snapshot(self) -> Any:
            return object()

    async def main() -> None:
        window = Window("sums", sw.sum(float), Tumbling(seconds=10))
        graph = Graph("g", Replay("rows", range(15), time=float) >> window >> Unkept("end"))
        run = graph.start(store=SqliteStore(tmp_path / "state.db"), at_end="suspend")
        with pytest.raises(RunFailedError, match=wording("the end is not in a checkpoint")):
            await run.done()
        assert run.dropped == {"sums": 5}

    asyncio.run(main())


def test_it_needs_a_store_and_a_known_word() -> None:
    with pytest.raises(StateError, match=r'at_end="suspend" needs a store='):
        sums(range(5)).run_to_end(at_end="suspend")
    with pytest.raises(ValueError, match=wording('at_end must be "close" or "suspend"')):
        sums(range(5)).run_to_end(at_end="open")  # type: ignore[arg-type]


class Total(Step[int, int]):
    """Sends one sum, at the end."""

    def opened(self) -> None:
        self.total = 0

    def on_item(self, item: int) -> None:
        self.total += item

    def finished(self) -> None:
        self.emit(self.out, self.total)


@pytest.mark.parametrize(
    ("node", "is_told"),
    [
        (lambda: Window("n", count(), Counting(7)), True),
        (lambda: Debounce("n", 3), True),
        (lambda: Total("n"), True),
        (lambda: Deduplicate("n", abs, within=5), False),
        (lambda: Map("n", abs), False),
    ],
)
def test_a_resume_tells_which_nodes_had_sent_unfinished_results(node: Any, is_told: bool, tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "state.db")
    for end in (10, 20):
        graph = Graph("g", Replay("rows", range(end), time=float) >> node() >> Collect[Any]("end"))
        run = graph.run_to_end(store=store, resume=end > 10)
    told = [event.message for event in run.events if event.event == "run.windows_closed"]
    assert bool(told) is is_told
    assert all("n sent unfinished results" in message for message in told)
