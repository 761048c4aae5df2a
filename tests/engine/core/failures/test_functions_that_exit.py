"""`sys.exit()` in a function of a node, as a library's main() calls it: an ordinary failure of that node."""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import (
    AsyncSource,
    Collect,
    Filter,
    ForEach,
    Graph,
    Map,
    MapAsync,
    Replay,
    Sink,
    Source,
    SqliteStore,
    Step,
)
from streamweave_lab.errors import RunFailedError
from streamweave_lab.testing.loop import run_virtual

LEAVING = [SystemExit(0), asyncio.CancelledError(), GeneratorExit()]


class Leaves(Step[Any, Any]):
    """Raises in one of its hooks."""

    def __init__(self, name: str, hook: str, error: BaseException) -> None:
        super().__init__(name)
        self.hook, self.error_raised = hook, error

    def _maybe(self, hook: str) -> None:
        if hook == self.hook:
            raise self.error_raised

    def opened(self) -> None:
        self._maybe("opened")

    def on_item(self, item: Any) -> None:
        self._maybe("on_item")
        self.emit(self.out, item)

    def advanced(self, frontier: float) -> None:
        self._maybe("advanced")

    def finished(self) -> None:
        self._maybe("finished")

    def closed(self) -> None:
        self._maybe("closed")

    def snapshot(self) -> Any:
        self._maybe("snapshot")

    def secure(self) -> None:
        self._maybe("secure")


@pytest.mark.parametrize("error", LEAVING, ids=lambda error: type(error).__name__)
@pytest.mark.parametrize("hook", ["opened", "on_item", "advanced", "finished", "snapshot", "secure"])
def test_a_hook_that_exits_fails_the_run_and_names_the_node(hook: str, error: BaseException, tmp_path: Path) -> None:
    async def main() -> None:
        store = SqliteStore(tmp_path / "state.db")
        rows = Replay("rows", range(5), time=float)
        graph = Graph("g", rows >> Leaves("odd", hook, error) >> Collect[Any]("end"))
        with pytest.raises(RunFailedError, match=f"in node 'odd'.*{type(error).__name__}"):
            await graph.start(store=store).done()
        store.close()

    run_virtual(main())


def test_a_node_that_exits_while_it_is_closed_is_reported() -> None:
    run = Graph(
        "g", Replay("rows", range(5)) >> Leaves("odd", "closed", SystemExit(1)) >> Collect[Any]("end")
    ).run_to_end()
    assert run["end"].items == [0, 1, 2, 3, 4]
    assert "node.close_failed" in [event.event for event in run.events]


class Streamed(AsyncSource[int]):
    async def stream(self) -> AsyncIterator[list[int]]:
        yield [1]
        sys.exit("no more")


class Polled(Source[int]):
    def poll(self, limit: int) -> Any:
        sys.exit("no more")


def leave(_: Any) -> Any:
    sys.exit(2)


async def leave_later(_: Any) -> Any:
    sys.exit(2)


GRAPHS: dict[str, Callable[[], Any]] = {
    "map": lambda: Replay("rows", range(5)) >> Map("odd", leave) >> Collect[Any]("end"),
    "threads": lambda: Replay("rows", range(5)) >> Map("odd", leave, workers=1, on="threads") >> Collect[Any]("end"),
    "filter": lambda: Replay("rows", range(5)) >> Filter("odd", leave) >> Collect[Any]("end"),
    "async": lambda: Replay("rows", range(5)) >> MapAsync("odd", leave_later, concurrency=2) >> Collect[Any]("end"),
    "each": lambda: Replay("rows", range(5)) >> ForEach("odd", leave),
    "awaited": lambda: Replay("rows", range(5)) >> ForEach("odd", leave_later),
    "time": lambda: Replay("odd", range(5), time=leave) >> Collect[Any]("end"),
    "stream": lambda: Streamed("odd") >> Collect[Any]("end"),
    "poll": lambda: Polled("odd") >> Collect[Any]("end"),
    "iterable": lambda: Replay("odd", (leave(n) for n in range(5))) >> Collect[Any]("end"),
}


@pytest.mark.parametrize("graph", GRAPHS)
def test_a_function_that_exits_fails_the_run_and_leaves_the_loop_alone(graph: str) -> None:
    async def main() -> str:
        run = Graph("g", GRAPHS[graph]()).start()
        with pytest.raises(RunFailedError, match=r"in node .odd.*SystemExit"):
            await asyncio.wait_for(run.done(), 20)
        return "the loop goes on"

    assert asyncio.run(main()) == "the loop goes on"


async def exit_in_a_task(item: Any) -> Any:
    await asyncio.gather(leave_later(item), asyncio.sleep(0))


class Tasks(AsyncSource[int]):
    async def stream(self) -> AsyncIterator[list[int]]:
        yield [await asyncio.create_task(leave_later(1))]


@pytest.mark.parametrize(
    "path",
    [
        lambda: Replay("rows", range(5)) >> MapAsync("odd", exit_in_a_task, concurrency=2) >> Collect[Any]("end"),
        lambda: Tasks("odd") >> Collect[Any]("end"),
    ],
    ids=["MapAsync", "AsyncSource"],
)
def test_a_task_that_exits_is_an_error_for_who_awaits_it(path: Callable[[], Any]) -> None:
    async def main() -> str:
        with pytest.raises(RunFailedError, match=r"in node .odd.*a task called sys.exit\(2\)"):
            await asyncio.wait_for(Graph("g", path()).start().done(), 20)
        return "the loop goes on"

    assert asyncio.run(main()) == "the loop goes on"


def test_tasks_that_nodes_begin_look_as_before() -> None:
    async def named(item: int) -> str:
        task = asyncio.create_task(asyncio.sleep(0, item), name="mine")
        assert "sleep" in repr(task)
        assert task.get_stack()
        cancelled = asyncio.create_task(asyncio.sleep(1))
        cancelled.cancel()
        return f"{task.get_name()} {await task}"

    run = Graph(
        "g", Replay("rows", range(2)) >> MapAsync("odd", named, concurrency=2) >> Collect[Any]("end")
    ).run_to_end()
    assert run["end"].items == ["mine 0", "mine 1"]


def test_supervision_takes_it_for_a_failure() -> None:
    rows, odd = Replay("rows", range(5)), Map("odd", lambda n: sys.exit(2) if n == 2 else n)
    run = Graph("g", rows >> odd >> Collect[Any]("end"), supervise={"odd": "skip"}).run_to_end()
    assert run["end"].items == [0, 1, 3, 4]


def test_ctrl_c_keeps_its_meaning() -> None:
    class Interrupted(Sink[Any]):
        def on_item(self, item: Any) -> None:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        Graph("g", Replay("rows", range(5)) >> Interrupted("end")).run_to_end()


def test_the_command_exits_with_70_and_says_why(tmp_path: Path) -> None:
    program = tmp_path / "job.py"
    program.write_text(
        "import sys\n"
        "import streamweave_lab as sw\n"
        "parse = sw.Map('parse', lambda n: sys.exit(0) if n == 255 else n)\n"
        "graph = sw.Graph('job', sw.Replay('rows', range(1000)) >> parse >> sw.Count('end'))\n"
    )
    command = [sys.executable, "-m", "streamweave_lab.cli.main", "run", f"{program}:graph"]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, cwd=tmp_path)
    assert ended.returncode == 70, ended.stderr
    assert "parse: SystemExit(0)" in ended.stderr


def test_the_command_keeps_its_code_where_a_callback_ends_the_loop(tmp_path: Path) -> None:
    program = tmp_path / "job.py"
    program.write_text(
        "import asyncio, sys\n"
        "import streamweave_lab as sw\n"
        "async def parse(n):\n"
        "    asyncio.get_running_loop().call_soon(sys.exit)\n"
        "    await asyncio.sleep(1)\n"
        "parse = sw.MapAsync('parse', parse, concurrency=2)\n"
        "graph = sw.Graph('job', sw.Replay('rows', range(1000)) >> parse >> sw.Count('end'))\n"
    )
    command = [sys.executable, "-m", "streamweave_lab.cli.main", "run", f"{program}:graph"]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, cwd=tmp_path)
    assert ended.returncode == 70, ended.stderr
    assert "dropped" in ended.stderr
