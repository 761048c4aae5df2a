"""`run["name"]` has results right after a start that replaces another run, and nothing outside changes for that."""

from __future__ import annotations

import asyncio
import collections
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import Collect, Count, Graph, Latest, LocalRun, Sink, SqliteStore, Step, TopK
from streamweave_lab.testing.loop import run_virtual
from tests.engine.test_endings import Ticking
from tests.jupyter.runs import Idle


class Own(Sink[int]):
    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.most, self.total = 100, 0

    def opened(self) -> None:
        super().opened()
        self.last: collections.deque[int] = collections.deque(maxlen=self.most)

    def on_item(self, item: int) -> None:
        self.total += 1

    def snapshot(self) -> int:
        return self.total

    def restore(self, state: int) -> None:
        self.total += state  # wrong if the checkpoint that was only shown is not taken back


class Loading(Step[int, int]):
    def opened(self) -> None:
        self.model = sorted("ba")

    def on_item(self, item: int) -> None:
        self.emit(self.out, item)


def graph() -> Graph:
    ticks = Ticking()
    return Graph(
        "g",
        ticks >> Loading("step") >> Collect("all"),
        ticks >> Latest("latest", key=abs, expire_after=100),
        ticks >> TopK("top", 100, abs) >> Count("n"),
        ticks >> Own("own"),
    )


def sizes(run: LocalRun) -> set[int]:
    return {len(run["all"].items), len(run["latest"].items), run["n"].count, run["own"].total}


@pytest.mark.parametrize(("stored", "resume"), [(False, False), (True, False), (True, True)])
def test_results_can_be_read_at_once_and_are_exact_later(tmp_path: Path, stored: bool, resume: bool) -> None:
    async def main(store: SqliteStore | None) -> None:
        first = graph().start(store=store)
        await asyncio.sleep(2.5)
        if stored:
            await first.checkpoint()
        await asyncio.sleep(2)
        second = graph().start(store=store, resume=resume)
        assert second.status().state == "starting"
        assert sizes(second) == (sizes(first) if resume else {0})
        assert not second["own"].last
        assert second["step"].model == ["a", "b"]
        for name in ("all", "latest", "top", "n"):
            assert name in repr(second[name].table())
        sink, items = second["all"], second["all"].items
        await asyncio.sleep(8.2)
        await second.drain()
        new = next(node.items_out["out"] for node in second.status().nodes if node.role == "source")
        assert new > 0
        assert second["own"].total == len(sink.items) == new + (first["own"].total if resume else 0)
        assert resume or items is sink.items

    with closing(SqliteStore(tmp_path / "state.db")) as store:
        run_virtual(main(store if stored else None))


def test_results_of_a_run_in_a_thread_can_be_read_at_once() -> None:
    drawn = Graph("threads", Idle("idle") >> Collect("all"))
    drawn.start(host="thread")
    second = drawn.start(host="thread")
    try:
        assert second["all"].items == []
    finally:
        assert second.replacing is not None
        assert second.loop is not None
        asyncio.run_coroutine_threadsafe(asyncio.wait([second.replacing]), second.loop).result(120)
        second.ask("stop").result(120)


class Writing(Collect[int]):
    def __init__(self, path: Path) -> None:
        super().__init__("out")
        self.path, self.file = path, str(path)

    def clear(self, _: object = None) -> None:
        self.path.write_text("")

    text = property(fset=clear)


class ByPath(Writing):
    def opened(self) -> None:
        super().opened()
        self.path.write_text("")


class ByFunction(Writing):
    def opened(self) -> None:
        with open(self.file, "w"):  # noqa: PTH123
            super().opened()


class ByMethod(Writing):
    def opened(self) -> None:
        super().opened()
        self.clear()


class ByProperty(Writing):
    def opened(self) -> None:
        super().opened()
        self.text = ""


class ByBase(ByPath):
    def opened(self) -> None:
        super().opened()
        self.total = 0


class WhenClosed(Writing):
    def closed(self) -> None:
        self.clear()


@pytest.mark.parametrize("kind", [ByPath, ByFunction, ByMethod, ByProperty, ByBase, WhenClosed])
def test_a_sink_changes_no_file_before_its_run_begins(tmp_path: Path, kind: Any) -> None:
    async def main() -> None:
        first = Graph("g", Ticking() >> Count("n")).start()
        second = Graph("g", Ticking() >> kind(tmp_path / "out")).start()
        assert second["out"].items == []
        await second.stop()
        await first.done()

    run_virtual(main())
    assert not (tmp_path / "out").exists()
