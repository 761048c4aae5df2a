"""A mistake shows the user's own lines and our message. A bug of the package shows its frames too."""

import asyncio
import json
import subprocess
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError, UsedUpError
from streamweave_lab.helpers.tracebacks.shortening import without_own_frames
from streamweave_lab.operators.map import Map

HERE = Path(__file__).name


class Settings(sw.Config):
    limit: int = 1


class Broken(sw.Step[int, int]):
    def opened(self) -> None:
        raise OSError("no such device")

    def on_item(self, item: int) -> None: ...


def graph_with(step: Any, items: Any = (0,)) -> sw.Graph:
    return sw.Graph("g", sw.Replay("n", items) >> step >> sw.Count("c"))


def ended() -> sw.LocalRun:
    return graph_with(sw.Map("m", abs)).run_to_end()


def awaited(verb: Any) -> None:
    verb.send(None)


def shortened(mistake: Callable[[], object]) -> BaseException:
    with pytest.raises(Exception, match=r"\w") as raised:
        mistake()
    return without_own_frames(raised.value)


def files(error: BaseException | None) -> set[str]:
    assert error is not None
    return {Path(frame.filename).name for frame in traceback.extract_tb(error.__traceback__)}


MISTAKES: dict[str, Callable[[], object]] = {
    "a duration": lambda: sw.Tumbling("5 parsecs"),
    "the name of a node": lambda: ended()["typo"],
    "a setting": lambda: Settings(limit="x"),
    "a missing file of settings": lambda: Settings.load("missing.toml"),
    "a graph": lambda: sw.Graph("g", sw.Replay("n", [1]) >> sw.Map("m", abs)),
    "an option": lambda: graph_with(sw.Map("m", abs)).start(host="moon"),
    "a verb at the wrong time": lambda: awaited(ended().pause()),
    "a verb without a store": lambda: awaited(ended().checkpoint()),
    "a keyword of a verb": lambda: awaited(ended().drain(timeot=3)),
    "a keyword of done": lambda: ended().done(timeout=3),
    "a function": lambda: graph_with(sw.Map("m", lambda n: 1 // n)).run_to_end(),
    "a built-in function": lambda: graph_with(sw.Map("m", int), ["x"]).run_to_end(),
    "a function of Python's": lambda: graph_with(sw.Map("m", json.loads), ["x"]).run_to_end(),
    "an expression": lambda: graph_with(sw.Map("m", 1 / sw.col("a")), [{"a": 0}]).run_to_end(),
    "a field": lambda: graph_with(sw.Map("m", "b"), [{"a": 0}]).run_to_end(),
    "a node that cannot open": lambda: graph_with(Broken("b")).run_to_end(),
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_and_its_causes_show_only_the_users_lines(mistake: str) -> None:
    error = shortened(MISTAKES[mistake])
    assert files(error) == {HERE}
    shown = "".join(traceback.format_exception(error))
    assert shown.count('  File "') == shown.count(f'{HERE}", line')


@pytest.mark.parametrize("mistake", ["a function", "a node that cannot open"])
def test_the_function_that_raised_is_still_seen(mistake: str) -> None:
    assert files(shortened(MISTAKES[mistake]).__cause__) == {HERE}


def test_a_library_that_the_users_function_calls_is_still_seen() -> None:
    error = shortened(graph_with(sw.Map("m", lambda text: json.loads(text)), ["x"]).run_to_end)
    assert files(error.__cause__) == {HERE, "__init__.py", "decoder.py"}


def test_an_iterator_that_is_used_up_is_told_without_frames_of_the_package() -> None:
    graph = graph_with(sw.Map("m", abs), map(abs, [1]))
    graph.run_to_end()
    cause = shortened(graph.run_to_end).__cause__
    assert isinstance(cause, UsedUpError)
    assert files(cause) == set()


def test_a_bug_of_the_package_keeps_its_frames() -> None:
    run = ended()
    run.core = None
    assert files(shortened(lambda: run["c"])) == {HERE, "local_run.py"}


def test_a_bug_of_the_package_keeps_its_frames_when_it_fails_a_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("streamweave_lab.operators.map.call_each", None)
    error = shortened(graph_with(Map("m", abs)).run_to_end)
    assert files(error) == {HERE}
    assert {"turns.py", "node.py", "map.py"} <= files(error.__cause__)


def test_an_error_of_another_program_is_left_as_it_is() -> None:
    with pytest.raises(OSError, match="missing") as raised:
        Path("missing").read_text()
    before = raised.value.__traceback__
    assert without_own_frames(raised.value).__traceback__ is before


def test_errors_in_a_group_are_shortened_too() -> None:
    with pytest.raises(ValueError, match="parsecs") as raised:
        sw.Tumbling("5 parsecs")
    without_own_frames(ExceptionGroup("tasks", [raised.value]))
    assert files(raised.value) == {HERE}


def test_a_failure_that_is_raised_again_does_not_show_the_earlier_caller() -> None:
    async def first(run: sw.LocalRun) -> None:
        with pytest.raises(RunFailedError):
            await run.done()

    async def main() -> list[str]:
        run = graph_with(sw.Map("m", lambda n: 1 // n)).start()
        await first(run)
        with pytest.raises(RunFailedError) as again:
            await run.done()
        return [frame.name for frame in traceback.extract_tb(without_own_frames(again.value).__traceback__)]

    assert asyncio.run(main()) == ["main"]


@pytest.mark.parametrize(
    ("options", "is_short"), [([], True), pytest.param(["-X", "dev"], False, marks=pytest.mark.long)]
)
def test_a_script_shows_only_its_own_line_unless_python_is_in_development_mode(
    options: list[str], is_short: bool
) -> None:
    code = "import streamweave_lab as sw; sw.Tumbling('5 parsecs')"
    script = subprocess.run([sys.executable, *options, "-c", code], capture_output=True, text=True, check=False)
    assert script.returncode == 1
    assert "parsecs" in script.stderr.splitlines()[-1]
    assert (script.stderr.count('  File "') == 1) is is_short
