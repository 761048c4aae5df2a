"""The debugger, the kinds of errors, the Status and the logs name the user's line, whatever it has called."""

import asyncio
import json
import os
import runpy
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from xml.parsers import expat

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest
from pydantic import TypeAdapter

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.helpers.tracebacks.own_line import end_of, frames_in
from streamweave_lab.helpers.tracebacks.shortening import failing_call, without_own_frames
from streamweave_lab.ops.logs.records import raised
from streamweave_lab.status.ending import ended_text, failed_at, failure_of


@pytest.fixture(autouse=True)
def started_from_a_file(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["pytest"])  # the workers of xdist are started with -c


@dataclass(frozen=True)
class Frozen:
    n: int


def defined(file: str, source: str = "def f(text):\n    return int(text)") -> Any:
    names = {"__name__": "__main__", "pd": pd}
    exec(compile(source, file, "exec"), names)
    return names["f"]


DEEP = "".join(f"def f{n}(text):\n    return f{n + 1}(text)\n" for n in range(80)) + "f80, f = int, f0"
CALLS = {
    "pandas": lambda text: pd.to_datetime(text),
    "a cause in pandas": lambda text: pd.Series({"a": 1})[text],
    "NumPy": lambda text: np.random.default_rng(0).choice(-len(text)),
    "pyarrow": lambda text: pa.array([text], pa.int64()),
    "pydantic": lambda text: TypeAdapter(int).validate_python(text),
    "Python's library": lambda text: json.loads(text),
    "a frozen module": lambda text: os.environ[text],
    "C": lambda text: parse_xml(text),
    "a dataclass": lambda text: setattr(Frozen(1), "n", text),
    "eval": lambda text: eval(text),
    "generated code": lambda text: defined("<lambdifygenerated-1>")(text),
    "a name that is no file": lambda text: defined("(tree fragment)")(text),
    "compiled Python": lambda text: defined("pandas/compiled.py")(text),
    "a long traceback": lambda text: defined("/env/lib/site-packages/deep/calls.py", DEEP)(text),
}
HANDLERS = "def f(parser, text):\n    parser.StartElementHandler = lambda *_: 1 / 0\n    parser.Parse(f'<{text}/>')"


def parse_xml(text: str) -> None:
    defined("<string>", HANDLERS)(expat.ParserCreate(), text)


def failed(function: Any) -> tuple[RunFailedError, sw.Status]:
    async def main() -> tuple[RunFailedError, sw.Status]:
        run = sw.Graph("g", sw.Replay("in", ["unknown"]) >> sw.Map("m", function) >> sw.Count("n")).start()
        with pytest.raises(RunFailedError) as caught:
            await run.done()
        return caught.value, run.status()

    return asyncio.run(main())


def last_place(entry: Any) -> tuple[str, int]:
    while entry.tb_next:
        entry = entry.tb_next
    return entry.tb_frame.f_code.co_filename, entry.tb_lineno


def assert_all_name(function: Any, file: str, line: int) -> None:
    failure, status = failed(function)
    event, place = failure_of(status), f"{Path(file).name}:{line}"
    assert event is not None
    assert last_place(failing_call(failure.error)) == (file, line)
    assert [each.place for each in status.node("m").refusals] == [place]
    assert failed_at(status)[-1][:2] == (file, line)
    assert f"raised in {file}, line {line}," in ended_text(status)
    assert raised(event.traceback)[1] == f"{place} in {failed_at(status)[-1][2]}"
    first: Any = without_own_frames(failure).error.__traceback__
    assert first.tb_frame.f_code is function.__code__


@pytest.mark.parametrize("called", CALLS)
def test_the_users_line_is_named_whatever_it_has_called(called: str) -> None:
    line = parse_xml.__code__.co_firstlineno + 1 if called == "C" else CALLS[called].__code__.co_firstlineno
    assert_all_name(CALLS[called], __file__, line)


@pytest.mark.parametrize(
    "file", ["<stdin>", "<ipython-input-3-5f2a>", "/tmp/ipykernel_7/29165.py", "cell 2 of a.ipynb", "a.py", "<string>"]
)
def test_cells_prompts_and_text_for_exec_are_the_users(file: str) -> None:
    assert_all_name(defined(file, "def f(text):\n    return pd.to_datetime(text)"), file, 2)


def test_a_script_with_a_relative_path_is_the_users(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "pandas").mkdir()
    (tmp_path / "pandas/mine.py").write_text("import json\ndef f(text):\n    return json.loads(text)")
    monkeypatch.chdir(tmp_path)
    assert_all_name(runpy.run_path("pandas/mine.py")["f"], "pandas/mine.py", 3)


def test_a_function_of_the_users_installed_package_is_the_place_of_its_error() -> None:
    function = defined("/env/site-packages/shop/prices.py", "def f(text):\n    return pd.to_datetime(text)")
    assert [each.place for each in failed(function)[1].node("m").refusals] == ["prices.py:2"]


def test_a_librarys_function_as_the_node_is_debugged_in_python() -> None:
    assert last_place(failing_call(failed(pd.to_datetime)[0].error))[0].endswith("datetimes.py")


def test_two_lines_that_call_one_library_are_two_kinds() -> None:
    def parse(row: list[str]) -> None:
        pd.to_datetime(row[0])
        pd.to_datetime(row[1])

    path = sw.Replay("in", [["x", ""], ["", "x"], ["", "y"]]) >> sw.Map("m", parse) >> sw.Count("n")
    refusals = sw.Graph("g", path, supervise={"m": "skip"}).run_to_end().status().node("m").refusals
    first = parse.__code__.co_firstlineno
    assert [(each.place.partition(":")[2], each.count) for each in refusals] == [
        (f"{first + 2}", 2),
        (f"{first + 1}", 1),
    ]


PROGRAM = """import dataclasses, streamweave_lab as sw
Row = dataclasses.make_dataclass("Row", ["n"], frozen=True)
def change(n):
    Row(n).n = 2
m = sw.Map("m", lambda n: change(n))
run = sw.Graph("g", sw.Replay("in", [1]) >> m >> sw.Count("n"), m.error >> sw.Count("bad")).run_to_end()
print(run.status().node("m").refusals[0].place)
"""


@pytest.mark.parametrize(
    ("arguments", "place"), [(["-c", PROGRAM], "<string>:4"), (["-"], "<stdin>:4")], ids=["c", "-"]
)
def test_a_program_without_a_file_is_the_users(arguments: list[str], place: str) -> None:
    done = subprocess.run([sys.executable, *arguments], input=PROGRAM, capture_output=True, text=True, check=True)
    assert done.stdout.strip() == place


def test_the_traceback_of_another_machine_has_the_users_line() -> None:
    files = ["/opt/streamweave_lab/operators/map.py", "/srv/shop.py", "/opt/lib/python3.99/json/decoder.py"]
    text = "".join(f'  File "{file}", line 7, in f\n    call()\n' for file in files)
    assert frames_in(text)[-1] == ("/srv/shop.py", 7, "f")
    assert frames_in("no frames") == []
    cut = end_of(text + "x" * 5000, 400)
    assert (len(cut), frames_in(cut)) == (400, [("/srv/shop.py", 7, "f")])
