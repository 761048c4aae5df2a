"""After a failure, `run.debug()` opens the debugger in the failing call, or says why it cannot."""

import asyncio
import gc
import io
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.runners.fusion import Chain
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.testing.loop import run_virtual


def share(item: int, *_: object) -> int:
    rest = 3 - item
    return 6 // rest


async def awaited_share(item: int) -> int:
    rest = 3 - item
    await asyncio.sleep(0)
    return 6 // rest


def shares() -> Iterator[int]:
    for item in range(9):
        rest = 3 - item
        yield 6 // rest


def by_library(item: int) -> Any:
    rest = 3 - item
    return json.loads("1" * rest)


def first_of(item: int) -> int:
    rest = 3 - item
    return next(iter(range(rest)))


class Sharing(sw.Step[int, int]):
    def on_item(self, item: int) -> None:
        rest = 3 - item
        self.emit(self.out if rest else "no port", item)


def numbers() -> sw.Replay[int]:
    return sw.Replay("n", range(9), time=float)


def ended(path: Any) -> sw.LocalRun:
    async def main() -> sw.LocalRun:
        run = sw.Graph("g", path >> sw.Count("c")).start()
        await run.over()
        return run

    return run_virtual(main())


FAILING: dict[str, Callable[[], Any]] = {
    "Map": lambda: numbers() >> sw.Map("m", share),
    "a fused chain": lambda: numbers() >> sw.Map("first", abs) >> sw.Filter("m", share),
    "MapAsync": lambda: numbers() >> sw.MapAsync("m", awaited_share, concurrency=2),
    "a Step that misuses the package": lambda: numbers() >> Sharing("m"),
    "a key": lambda: numbers() >> sw.Window("m", sw.count(), sw.Tumbling("2s"), key=share),
    "an aggregate": lambda: numbers() >> sw.Window("m", {"a": sw.sum(share), "n": sw.count()}, sw.Tumbling("2s")),
    "a window's function": lambda: numbers() >> sw.Window("m", lambda pane: share(pane.items[-1]), sw.Tumbling("2s")),
    "a source": lambda: sw.Replay("n", shares()),
    "a library that the function calls": lambda: numbers() >> sw.Map("m", by_library),
    "StopIteration": lambda: numbers() >> sw.Map("m", first_of),
}


@pytest.mark.parametrize("where", FAILING)
def test_the_debugger_has_the_item_and_the_variables_of_the_failing_call(
    where: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(Chain, "_found_quick", lambda _: True)
    monkeypatch.setattr("streamweave_lab.helpers.tracebacks.debugger.running_shell", lambda: None)
    run = ended(FAILING[where]())
    monkeypatch.setattr("sys.stdin", io.StringIO("p ['seen', item, rest]\nwhere\nquit\n"))
    run.debug()
    printed = capsys.readouterr().out
    assert "['seen', 3, 0]" in printed
    assert printed.count(".py(") == printed.count("test_debug.py(")


def test_a_run_that_has_not_failed_says_so() -> None:
    with pytest.raises(StreamweaveError, match="'g' has not failed"):
        ended(numbers()).debug()


@pytest.mark.parametrize("function", [int, 1 / sw.col("a")])
def test_a_failure_outside_the_users_python_code_points_to_the_item(function: Any) -> None:
    run = ended(sw.Replay("n", [{"a": 0}]) >> sw.Map("m", function))
    with pytest.raises(StreamweaveError, match=r"'m' has not failed in a Python function.*run\.failure\.item"):
        run.debug()


@pytest.mark.systems
def test_a_failure_in_a_worker_process_says_how_to_get_it_here() -> None:
    async def main() -> sw.LocalRun:
        run = sw.Graph("g", numbers() >> sw.Map("m", lambda n: 1 // n, workers=1) >> sw.Count("c")).start()
        await run.over()
        return run

    with pytest.raises(StreamweaveError, match=r"in another process.*run_to_end\(\)"):
        asyncio.run(main()).debug()


def test_a_run_that_nobody_kept_says_to_keep_it() -> None:
    ended(numbers() >> sw.Map("m", share))
    gc.collect()
    with pytest.raises(StreamweaveError, match="keep it in a variable"):
        sw.runs()["g"].debug()
