"""What a real kernel shows of failures and mistakes, and what its interrupt, debugger and Tab do."""

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from tests.jupyter.conftest import Kernel

pytestmark = pytest.mark.systems

PREPARE = """
import pathlib
from streamweave_lab.engine.events import unseen_failures
from streamweave_lab.engine.core.failures import interrupts
interrupts.STALL_SECONDS = 0.0
unseen_failures._GRACE_SECONDS = 60.0

def share(n):
    rest = 3 - n
    return 6 // rest

def endless(n):
    print("stuck", flush=True)
    while True:
        pass

async def endless_async(n):
    endless(n)

def drawn(step):
    return sw.Graph("shares", sw.Replay("numbers", range(9)) >> step >> sw.Collect("out"))

graph = drawn(sw.Map("share", share))
"""


@pytest.fixture(autouse=True)
def prepared(kernel: Kernel) -> None:
    assert kernel.cell(PREPARE).error == ""


def shown(kernel: Kernel, code: str, typed: Iterable[str] = ()) -> str:
    """Run a cell, type lines when it asks, and return what it prints and its traceback, without colours."""
    texts, lines = [], iter(typed)

    def take(message: dict[str, Any]) -> None:
        texts.extend([message["content"].get("text", ""), *message["content"].get("traceback", ())])

    kernel.client.execute_interactive(
        code, timeout=120, output_hook=take, stdin_hook=lambda _: kernel.client.input(next(lines)), stop_on_error=False
    )
    return re.sub(r"\x1b\[[0-9;]*m", "", "\n".join(texts))


def next_print(kernel: Kernel, word: str) -> dict[str, Any]:
    """Return the next message that prints `word`, under whichever cell."""
    while word not in (message := kernel.client.get_iopub_msg(timeout=120))["content"].get("text", ""):
        pass
    return message


@pytest.mark.parametrize("options", ["", "host='thread'", pytest.param("workers=1", marks=pytest.mark.long)])
def test_a_failure_that_nobody_waits_for_is_printed_once(kernel: Kernel, options: str) -> None:
    said = kernel.cell(f"mine = graph.start({options})\nawait mine.over()").complained
    assert said.count("run 'shares' failed in node 'share' on item 3: ZeroDivisionError") == 1
    assert re.search(r"cell \[\d+\], line \d+, in share\n +return 6 // rest", said)
    assert ("mine.debug()" in said) is ("workers" not in options)
    assert kernel.cell("await asyncio.sleep(0)").complained == ""


def test_a_failure_between_cells_is_printed_under_the_newest_cell(kernel: Kernel, tmp_path: Path) -> None:
    kernel.cell(f"""
unseen_failures._GRACE_SECONDS = 0.0
async def later(n):
    while not pathlib.Path({str(tmp_path / "go")!r}).exists():
        await asyncio.sleep(0.01)
    return share(n)
run = drawn(sw.MapAsync("share", later, concurrency=1)).start()""")
    newest = kernel.client.execute("1", reply=True, timeout=120)["parent_header"]["msg_id"]
    kernel.client.kernel_info(reply=True, timeout=120)  # as a click or a Tab, this is no cell
    (tmp_path / "go").touch()
    assert next_print(kernel, "ZeroDivisionError")["parent_header"]["msg_id"] == newest


@pytest.mark.parametrize(
    "code",
    [
        "await graph.start().done()",
        "run = graph.start()\nawait run.over()\nawait run.done()",
        "class Shut(sw.Map):\n    def opened(self): 1 // 0\ndrawn(Shut('share', abs)).start()",
        "graph.run_to_end()",
    ],
)
def test_a_failure_that_is_raised_is_not_printed_too(kernel: Kernel, code: str) -> None:
    output = kernel.cell(code)
    assert output.error.startswith("RunFailedError")
    assert output.complained + kernel.cell("await asyncio.sleep(0)").complained == ""


@pytest.mark.long
def test_a_failure_that_a_console_shows_is_not_printed_too(kernel: Kernel) -> None:
    assert kernel.cell("run = graph.start()\nawait run.over()\nrun").complained == ""


@pytest.mark.parametrize("waiting", ["", "await run.done()"])
@pytest.mark.parametrize("step", ["sw.Map('loop', endless)", "sw.MapAsync('loop', endless_async, concurrency=1)"])
def test_an_interrupt_ends_an_endless_function_and_the_kernel_lives(kernel: Kernel, step: str, waiting: str) -> None:
    kernel.client.execute(f"run = drawn({step}).start()\n{waiting}", stop_on_error=False)
    next_print(kernel, "stuck")
    kernel.manager.interrupt_kernel()
    assert "failed in node 'loop'" in kernel.cell("await run.over()\nprint(run.failure)").printed


STUCK_ONCE = """
is_stuck = True

def value(n):
    return endless(n) if is_stuck and n == 3000 else n

async def awaited(n):
    return value(n)

class Totals(sw.KeyedStep):
    total = sw.PerKey(0)

    def on_item(self, n):
        self.total += value(n)
        self.emit(self.out, self.total)

def summed(step):
    numbers = sw.Replay("numbers", range(5000), time=float)
    return sw.Graph("sums", numbers >> sw.Map("same", abs) >> step >> sw.Collect("out"))
"""


@pytest.mark.parametrize(
    ("step", "expected"),
    [
        ("sw.Map('step', value)", "range(5000)"),
        ("sw.MapAsync('step', awaited, concurrency=4)", "range(5000)"),
        ("sw.Reduce('step', lambda total, n: total + value(n), initial=0)", "accumulate(range(5000))"),
        ("Totals('step', key=lambda n: 0)", "accumulate(range(5000))"),
        ("sw.Window('step', sw.sum(value), sw.Tumbling(seconds=5000))", "[(None, 0, 5000, sum(range(5000)))]"),
    ],
)
def test_a_resume_continues_at_the_item_that_was_interrupted(kernel: Kernel, step: str, expected: str) -> None:
    kernel.cell(f"from itertools import accumulate\n{STUCK_ONCE}")
    kernel.client.execute(f"run = summed({step}).start()", stop_on_error=False)
    next_print(kernel, "stuck")
    kernel.manager.interrupt_kernel()
    assert kernel.cell("await run.over()\nprint(run.failure.item)").printed.endswith("3000\n")
    kernel.cell(f"is_stuck = False\nrun = summed({step}).start(resume=True)\nawait run.done()")
    counts = "run.status().node('step').items_in['in'] < 2010"
    assert kernel.cell(f"print(run['out'].items == list({expected}), {counts})").printed == "True True\n"


def test_an_interrupt_ends_a_start_whose_node_never_opens_in_a_cell_that_awaits(kernel: Kernel) -> None:
    kernel.cell("class Shut(sw.Map):\n    def opened(self): endless(0)")
    kernel.client.execute("await drawn(Shut('loop', abs)).start().done()", stop_on_error=False)
    next_print(kernel, "stuck")
    kernel.manager.interrupt_kernel()
    assert kernel.cell("print(sw.runs()['shares'].status().state)").printed == "failed\n"


@pytest.mark.parametrize("code", ["sw.Tumbling('5 parsecs')", "await graph.start().done()", "graph.run_to_end()"])
def test_a_mistake_shows_cells_and_no_files(kernel: Kernel, code: str) -> None:
    said = shown(kernel, code)
    assert f"1 {code}" in said
    assert "File " not in said


def test_a_bug_of_the_package_and_the_verbose_mode_show_its_files(kernel: Kernel) -> None:
    assert "local_run.py" in shown(kernel, "run = drawn(sw.Map('m', abs)).run_to_end()\nrun.core = None\nrun['out']")
    said = shown(kernel, "%xmode Verbose\nsw.Tumbling('5 parsecs')")
    kernel.cell("%xmode Context")
    assert "durations.py" in said


@pytest.mark.parametrize(
    ("failing", "debug"),
    [("run = graph.start()\nawait run.over()", "run.debug()"), ("graph.run_to_end()", "%debug")],
)
def test_the_debugger_opens_in_the_users_function(kernel: Kernel, failing: str, debug: str) -> None:
    shown(kernel, failing)
    assert "['seen', 3, 0]" in shown(kernel, debug, ["p ['seen', n, rest]", "quit"])


def test_tab_offers_the_results_of_a_node(kernel: Kernel) -> None:
    kernel.cell("run = drawn(sw.Map('m', abs)).run_to_end()")
    offered = kernel.completions('run["out"].')
    assert {f'run["out"].{name}' for name in ("items", "plot", "table", "to_pandas")} <= set(offered)
    assert 'run["out"].on_batch' not in offered
