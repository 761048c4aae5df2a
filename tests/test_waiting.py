"""The one way to wait, and a guard against other ways."""

import ast
import asyncio
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests import waiting
from tests.waiting import LIMIT, LONGEST_PAUSE, SHORTEST_PAUSE, WaitedInVainError, until, wait_until


class World:
    """A clock that only pauses move."""

    def __init__(self) -> None:
        self.pauses: list[float] = []

    def wait_until(self, *arguments: Any, **options: Any) -> Any:
        return wait_until(*arguments, pause=self.pauses.append, clock=lambda: sum(self.pauses), **options)


def failure(*arguments: Any, **options: Any) -> str:
    with pytest.raises(WaitedInVainError) as caught:
        World().wait_until(*arguments, every=60, **options)
    return str(caught.value)


# --- Waiting ---


def test_a_wait_returns_the_value_that_ended_it() -> None:
    assert World().wait_until(iter([None, [], "there"]).__next__) == "there"
    assert World().wait_until(count(-3).__next__, lambda n: n >= 0) == 0


def test_what_is_already_true_takes_no_pause() -> None:
    (world := World()).wait_until(lambda: True)
    assert world.pauses == []


def test_pauses_begin_short_and_grow_unless_they_are_given() -> None:
    (world := World()).wait_until(count().__next__, lambda n: n == 30)
    assert world.pauses == sorted(world.pauses)
    assert (world.pauses[0], world.pauses[-1]) == (SHORTEST_PAUSE, LONGEST_PAUSE)
    (world := World()).wait_until(count().__next__, lambda n: n == 2, every=7)
    assert world.pauses == [7, 7]


@pytest.mark.parametrize(("options", "seconds"), [({}, LIMIT), ({"seconds": 1000}, 1000)])
def test_a_wait_ends_at_its_limit_after_a_last_look(options: dict[str, float], seconds: float) -> None:
    world = World()
    with pytest.raises(AssertionError, match=f"{seconds:.0f} s have passed\nlast saw: {seconds:.0f}$"):
        world.wait_until(lambda: sum(world.pauses), lambda _: False, every=10, **options)


def test_real_time_ends_a_wait_whose_clock_stands_still(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(waiting, "time", SimpleNamespace(monotonic=count(0, 10).__next__))
    with pytest.raises(WaitedInVainError, match=f"{LIMIT:.0f} s have passed"):
        run_virtual(until(lambda: False, seconds=3, every=0))


def test_an_error_of_a_look_ends_the_wait() -> None:
    with pytest.raises(ZeroDivisionError):
        World().wait_until(lambda: 1 / 0)


def test_on_a_virtual_loop_pauses_and_limit_are_virtual() -> None:
    async def main() -> None:
        now = asyncio.get_running_loop().time
        assert await until(now, lambda seconds: seconds > 50, every=20) == 60
        with pytest.raises(WaitedInVainError, match="3600 s have passed"):
            await until(lambda: False, seconds=3600, every=600)

    run_virtual(main())


def test_with_another_clock_virtual_hours_do_not_count() -> None:
    run_virtual(until(count().__next__, lambda n: n == 5, every=3600, clock=lambda: 0.0))


def test_a_look_may_be_async_and_cannot_hang() -> None:
    async def times_out() -> None:
        raise TimeoutError("its own")

    assert run_virtual(until(lambda: asyncio.sleep(1, "there"))) == "there"
    with pytest.raises(WaitedInVainError, match="a look got no answer in 120 s"):
        run_virtual(until(lambda: asyncio.Event().wait()))
    with pytest.raises(TimeoutError, match="its own"):
        run_virtual(until(times_out))


# --- Giving up early ---


def test_a_run_that_fails_ends_the_wait_and_is_shown() -> None:
    async def main() -> None:
        run = sw.Graph("g", sw.Replay("n", [1, 0]) >> sw.Map("invert", lambda n: 1 / n) >> sw.Count("out")).start()
        await until(lambda: run["out"].count == 2, during=run)

    with pytest.raises(WaitedInVainError, match=r"(?s)the run has ended: g: failed.*ZeroDivisionError"):
        run_virtual(main())


def test_a_process_that_has_ended_ends_the_wait_with_its_code_and_its_words() -> None:
    command = [sys.executable, "-I", "-S", "-c", "raise SystemExit('no port')"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as process:
        process.wait(LIMIT)
        assert "the process has ended with 1\n'no port" in failure(lambda: False, during=process)


def test_what_a_run_does_just_before_its_end_is_not_missed() -> None:
    run = SimpleNamespace(settled=False)

    def look() -> bool:
        seen, run.settled = run.settled, True
        return seen

    assert World().wait_until(look, during=run)


# --- The words of a failure ---


def test_a_failure_has_the_given_words_the_last_value_and_the_story() -> None:
    said = failure(count().__next__, lambda n: n < 0, what="it is negative", story=lambda: "the log")
    assert said == "waited in vain until it is negative\n120 s have passed\nlast saw: 2\nthe log"


def test_a_story_that_fails_does_not_hide_the_failure(tmp_path: Path) -> None:
    assert "FileNotFoundError" in failure(lambda: False, story=(tmp_path / "log").read_text)


def test_without_words_a_failure_quotes_the_condition_and_its_place() -> None:
    said = failure(lambda: [1], lambda rows: any(map(lambda n: n > 1, rows)))  # noqa: C417 - three lambdas in a line
    assert re.match(r"waited in vain until `any\(map\(lambda n: n > 1, rows\)\)` \(.*test_waiting.py:\d+\)", said)


def test_a_bare_lambda_shows_the_values_of_the_parts_that_it_has_reached() -> None:
    sink, never = SimpleNamespace(rows=["a", "b"]), pytest.fail
    lines = failure(lambda enough=3: len(sink.rows) >= enough and never()).splitlines()
    assert {"  sink.rows = ['a', 'b']", "  len(sink.rows) = 2", "  enough = 3"} <= set(lines)


def test_a_function_shows_what_it_closes_over_and_a_method_its_object(tmp_path: Path) -> None:
    rows = ["a"]

    def has_two() -> bool:
        return len(rows) == 2

    assert re.search(r"(?s)until `has_two` .*  rows = \['a'\]", failure(has_two))
    assert "ready" in failure((tmp_path / "ready").exists)


def test_a_lambda_without_source_and_a_long_value_still_give_a_short_failure() -> None:
    said = failure(lambda: [*range(10_000)], eval("lambda rows: not rows"))
    assert re.search(r"last saw: \[0, 1, .* … .* 9999\]", said)
    assert len(said) < 1200


def test_a_status_is_shown_by_its_state_reasons_and_counts() -> None:
    async def main() -> None:
        run = sw.Graph("g", sw.Replay("n", range(99), every=1) >> sw.Count("out")).start()
        await until(lambda: run["out"].count == 7, every=0.5)
        await run.pause()
        with pytest.raises(WaitedInVainError, match=r"(?s)last saw: g: paused.*\b7\b.*status.ready = False") as caught:
            await until(run.status, lambda status: status.ready, every=60)
        assert run.status().reasons[0] in str(caught.value)
        await run.stop()

    run_virtual(main())


# --- No other ways ---

TESTS = Path(__file__).parent
EXCUSE = "# not a wait: "
"""With a reason, in or above the first line of a loop that is a node's own code, takes samples or drives something."""
PAUSE = r"(?:(?<![\w.])|time\.|asyncio\.)sleep\(|\.wait_for_timeout\(|Event\(\)\.wait\([^)]"
PAUSE_IN_A_LOOP = re.compile(rf"^( *)(?:while|for) .*\n(?:\1[ )].*\n|\n)*?\1 .*(?:{PAUSE})", re.MULTILINE)
"""Spares most files the parser."""


def own_nodes(node: ast.AST) -> Iterator[ast.AST]:
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
            yield child
            yield from own_nodes(child)


def is_pause(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and bool(re.search(PAUSE, ast.unparse(node.func) + "(" + "x" * len(node.args)))


def polls(loop: ast.While | ast.For) -> bool:
    """Return whether a loop pauses, and ends on a condition. One that yields is a source."""
    inside = [*own_nodes(loop)]
    has_condition = isinstance(loop, ast.While) and not isinstance(loop.test, ast.Constant)
    can_end = has_condition or any(isinstance(node, ast.Break | ast.Return) for node in inside)
    return can_end and any(map(is_pause, inside)) and not any(isinstance(node, ast.Yield) for node in inside)


def polling_loops(source: str) -> list[int]:
    if not (re.search(r"sleep\(|\.wait", source) and PAUSE_IN_A_LOOP.search(source)):
        return []
    lines = ["", *source.split("\n")]
    loops = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.While | ast.For) and polls(node)]
    return [loop.lineno for loop in loops if EXCUSE not in lines[loop.lineno - 1] + lines[loop.lineno]]


def pauses(source: str) -> list[int]:
    if not re.search(PAUSE, source):
        return []
    # Browser tests are not async, so `asyncio.sleep` is in a node.
    calls = filter(is_pause, ast.walk(ast.parse(source)))
    return [call.lineno for call in calls if not ast.unparse(call).startswith("asyncio.")]


def places(find: Callable[[str], list[int]], files: set[Path]) -> list[str]:
    assert files
    return [f"{file}:{line}" for file in sorted(files) for line in find(file.read_text(encoding="utf-8"))]


@pytest.mark.parametrize(
    ("source", "found"),
    [
        ("while not done():\n    time.sleep(1)\n", [1]),
        ("while (\n    not done()\n):\n\n    await asyncio.sleep(0)\n", [1]),
        ("for _ in range(9):\n    if done():\n        break\n    page.wait_for_timeout(1)\n", [1]),
        ("def f():\n    while True:\n        if done():\n            return\n        Event().wait(0.1)\n", [2]),
        ("# not a wait: it takes samples\nwhile not done():\n    sleep(1)\n", []),
        ("while not done():\n    drive.sleep(1)\n", []),
        ("for row in rows:\n    sleep(1)\n", []),
        ("def f():\n    while more():\n        sleep(1)\n        yield 1\n", []),
        ('CELL = """\nwhile not done():\n    sleep(1)\n"""\n', []),
    ],
)
def test_a_polling_loop_is_told_from_other_loops(source: str, found: list[int]) -> None:
    assert polling_loops(source) == found


def test_no_test_has_a_polling_loop_of_its_own() -> None:
    # The code in promises/ also runs with earlier releases, and must go on doing what it did.
    files = {*TESTS.rglob("*.py")} - {*TESTS.glob("promises/**/*.py")}
    assert places(polling_loops, files) == [], f"use tests/waiting.py, or write `{EXCUSE}why` above the loop"


def test_a_pause_is_found_in_a_test_but_not_in_its_cells() -> None:
    assert pauses("book.add('time.sleep(1)')\nbook.page.wait_for_timeout(9)\ntime.sleep(1)\n") == [2, 3]


def test_no_browser_test_has_a_bare_pause() -> None:
    files = {*TESTS.glob("browser/**/*.py"), *TESTS.glob("colab/**/*.py")} - {TESTS / "browser" / "pauses.py"}
    assert places(pauses, files) == [], "wait for the condition, or call `watch_that_nothing_happens`"
