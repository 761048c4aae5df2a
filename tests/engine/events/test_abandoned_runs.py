"""A loop, a thread or a program that ends under a working run: it is said what was lost, and the exit code is not 0."""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import Collect, Graph, LocalRun, MapAsync, Source, Wait
from streamweave_lab.errors import AbandonedError
from tests.messages import mentions

pytestmark = pytest.mark.systems

PROGRAM = """
import asyncio
import streamweave_lab as sw

async def wait(item):
    await asyncio.sleep(3600)

def endless():
    number = 0
    while True:
        yield number
        number += 1

def graph(step=None):
    step = step or sw.Map("parse", lambda item: item)
    refused = [step.error >> sw.Count("refused")] if isinstance(step, sw.MapAsync) else []
    return sw.Graph("job", sw.Replay("rows", endless()) >> step >> sw.Count("end"), *refused)

async def main(step=None):
    run = graph(step).start()
    await asyncio.sleep(0)

"""

ENDS = {
    "main returns": "asyncio.run(main())",
    "main returns and work is awaited": 'asyncio.run(main(sw.MapAsync("parse", wait, concurrency=2)))',
    "the loop is never closed": "asyncio.new_event_loop().run_until_complete(main())",
    "the loop is closed at once": "loop = asyncio.new_event_loop(); loop.run_until_complete(main()); loop.close()",
    "the run has a thread": 'graph().start(host="thread")',
}


def ended(folder: Path, program: str) -> subprocess.CompletedProcess[str]:
    script = folder / "job.py"
    script.write_text(PROGRAM + program)
    return subprocess.run([sys.executable, script], capture_output=True, text=True, check=False, timeout=300)


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("how", ENDS)
def test_a_script_that_ends_before_its_run_says_so_and_exits_with_an_error(how: str, tmp_path: Path) -> None:
    script = ended(tmp_path, ENDS[how])
    assert script.returncode != 0
    assert script.stderr.startswith("run 'job': ")
    assert mentions(script.stderr, "what an abandoned run had read")
    assert "`await run.done()`" in script.stderr
    assert "dropped" in script.stderr


def test_a_script_that_waits_for_its_runs_ends_well(tmp_path: Path) -> None:
    short = 'sw.Graph("short", sw.Replay("rows", range(5)) >> sw.Count("end"))'
    script = ended(tmp_path, f'asyncio.run({short}.start(host="thread").done())\n{short}.run_to_end()')
    assert (script.returncode, script.stderr) == (0, "")


CODES = {
    "sys.exit(start() or 78)": 78,
    "start(); raise SystemExit(78)": 78,
    "start(); sys.exit('text')": 1,
    "start(); raise ValueError('mine')": 1,
    "start(); signal.signal(signal.SIGINT, signal.default_int_handler); signal.raise_signal(signal.SIGINT)": -2,
    "try: sys.exit(start())\nfinally: raise SystemExit(78)": 78,
    "try: sys.exit(start() or 78)\nexcept SystemExit: pass": 120,
    "sys.exit(start())": 120,
    "start(); sys.exit(0)": 120,
    "start()": 120,
}
STARTS = {
    "thread": 'graph().start(host="thread")',
    "loop": "asyncio.run(main())",
    "workers": 'asyncio.run(sw.Graph("job", sw.Replay("rows", range(99), every=60) >> sw.Count("end"))'
    ".start(workers=1, shards=1).started())",
}


@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("end", CODES)
@pytest.mark.parametrize("where", ["thread", "loop", pytest.param("workers", marks=pytest.mark.long)])
def test_only_the_exit_code_0_is_replaced(where: str, end: str, tmp_path: Path) -> None:
    opening = f"file = open({str(tmp_path / 'out')!r}, 'w'); file.write('buffered')"
    script = ended(tmp_path, f"import signal, sys\ndef start(): {STARTS[where]}\n{opening}\n{end}")
    assert script.returncode == CODES[end], script.stderr
    assert "run 'job': " in script.stderr
    if where == "loop":  # Python never closes the files of a script that a running daemon thread refers to
        assert (tmp_path / "out").read_text() == "buffered"


def test_in_a_script_a_function_that_exits_with_0_only_refuses_its_item(tmp_path: Path) -> None:
    script = ended(
        tmp_path,
        "import pickle, sys\n"
        'step = sw.Map("step", lambda item: sys.exit(item))\n'
        'job = sw.Graph("job", sw.Replay("rows", [0]) >> step >> sw.Count("end"), step.error >> sw.Collect("bad"))\n'
        'asyncio.run((run := job.start(host="thread")).done())\n'
        'print(repr(pickle.loads(pickle.dumps(run["bad"].items[0].error))))',
    )
    assert (script.returncode, script.stdout) == (0, "SystemExit(0)\n"), script.stderr


class Endless(Source[int]):
    def poll(self, limit: int) -> Any:
        return Wait(3600)


async def leave(item: Any) -> Any:
    return item


def test_the_run_itself_has_failed_and_closes_its_nodes(capsys: pytest.CaptureFixture[str]) -> None:
    runs: list[LocalRun] = []

    class Closing(Collect[int]):
        is_closed = False

        def closed(self) -> None:
            self.is_closed = True

    async def main() -> None:
        step = MapAsync("step", leave, concurrency=2)
        runs.append(Graph("g", Endless("rows") >> step >> Closing("end")).start())

    asyncio.run(main())
    assert runs[0].status().state == "failed"
    assert runs[0].failure is not None
    assert isinstance(runs[0].failure.error, AbandonedError)
    assert runs[0]["end"].is_closed
    assert mentions(capsys.readouterr().err, "the event loop ended early")


def test_to_cancel_the_tasks_of_a_loop_that_goes_on_is_no_end_of_it() -> None:
    async def main() -> str:
        run = Graph("g", Endless("rows") >> Collect[int]("end")).start()
        await asyncio.sleep(0)
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()
        await asyncio.sleep(0)
        state = run.status().state
        await run.stop()
        return state

    assert asyncio.run(main()) == "running"


@pytest.mark.long
def test_a_process_that_was_forked_off_has_no_runs_to_lose(tmp_path: Path) -> None:
    if not hasattr(os, "fork"):
        pytest.skip("no fork here")
    script = ended(
        tmp_path,
        "import os, sys, warnings\n"
        'warnings.filterwarnings("ignore", ".*use of fork", DeprecationWarning)\n'
        'run = graph().start(host="thread")\n'
        "child = os.fork()\n"
        "if child == 0:\n"
        "    sys.exit(0)\n"
        "assert os.waitpid(child, 0)[1] == 0\n"
        "asyncio.run(run.stop())\n",
    )
    assert (script.returncode, script.stderr) == (0, "")
