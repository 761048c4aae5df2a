"""The code that a failed run offers works when it is pasted into a cell of a real kernel."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.jupyter.conftest import Kernel
from tests.jupyter.test_failures import next_print

pytestmark = pytest.mark.systems

PREPARE = """
import json, dataclasses
from streamweave_lab.engine.events import ways_on
from streamweave_lab.engine.core.failures import interrupts
for _name in ("run", "graph", "mine", "shop", "step", "store"):
    globals().pop(_name, None)
rows = ["1", "2", "n/a", "4", "?", "6"]
"""
WRONG = "def parse(text):\n    return int(text)\n"
RIGHT = "def parse(text):\n    return int(text) if text.isdigit() else 0\n"
DRAWN = 'sw.Graph("shop", sw.Replay("rows", rows) >> sw.Map("parse", parse) >> sw.Collect("out"))'
STEP = 'step = sw.Map("parse", parse)'
WITH_STEP = 'shop = sw.Graph("shop",\n    sw.Replay("rows", rows) >> step >> sw.Collect("out"))'
LAYOUTS = {
    "one statement": [f"mine = {DRAWN}.start()"],
    "one cell": [f"{STEP}\n{WITH_STEP}\nmine = shop.start()"],
    "a cell for each": [STEP, WITH_STEP, "mine = shop.start(host='thread')"],
    "a path as store": [f"shop = {DRAWN}\nmine = shop.start(store='a.db', checkpoint_every=float('inf'))"],
    "a store without a name": [f"shop = {DRAWN}\nmine = shop.start(store=sw.SqliteStore('b.db'))"],
}
ON_WORKERS = [f"store = sw.SqliteStore('c.db')\nmine = {DRAWN}.start(workers=1, shards=1, store=store)"]
EACH_LAYOUT = [*(pytest.param(cells, id=name) for name, cells in LAYOUTS.items())]
EACH_LAYOUT.append(pytest.param(ON_WORKERS, id="on workers", marks=pytest.mark.long))


def run_cells(kernel: Kernel, *cells: str) -> str:
    outputs = [kernel.cell(cell) for cell in cells]
    assert [output.error for output in outputs] == [""] * len(cells)
    return outputs[-1].printed.strip()


def offered(kernel: Kernel, *cells: str, run: str = "mine") -> dict[str, Any]:
    """Run these cells, and return the help for the failure, with its ways by their first word."""
    ask = f"print(json.dumps(dataclasses.asdict(ways_on.failure_help({run}, {run}.status()))))"
    told: dict[str, Any] = json.loads(run_cells(kernel, *cells, f"await {run}.over()", ask))
    return told | {way["title"].split()[0]: way for way in told["ways"]}


def results(kernel: Kernel, *cells: str, sink: str = "out") -> str:
    return run_cells(kernel, *cells, "await mine.done()", f"print(mine[{sink!r}].items)")


@pytest.fixture(autouse=True)
def _prepared(kernel: Kernel, tmp_path: Path) -> None:
    run_cells(kernel, PREPARE, f"%cd -q {tmp_path}")


@pytest.mark.parametrize("cells", EACH_LAYOUT)
def test_after_a_correction_the_pasted_code_continues_with_the_new_function(kernel: Kernel, cells: list[str]) -> None:
    told = offered(kernel, WRONG, *cells)
    assert (told["item"], told["lines"][-1]["code"]) == ("'n/a'", "return int(text)")
    assert told["lines"][-1]["source"] in told["Correct"]["text"]
    assert "resume=True" in told["Correct"]["code"]
    assert ("Debug" in told) is (cells is not ON_WORKERS)
    assert results(kernel, RIGHT, told["Correct"]["code"]) == "[1, 2, 0, 4, 0, 6]"


@pytest.mark.parametrize("cells", EACH_LAYOUT)
def test_the_pasted_code_sets_bad_items_aside(kernel: Kernel, cells: list[str]) -> None:
    code = offered(kernel, WRONG, *cells)["Set"]["code"]
    assert results(kernel, code) == "[1, 2, 4, 6]"
    assert run_cells(kernel, "print([each.item for each in mine['set_aside'].items])") == "['n/a', '?']"


def test_a_correction_after_items_were_set_aside_keeps_their_sink(kernel: Kernel) -> None:
    drawn = DRAWN.replace(">> sw.Collect", '>> sw.Map("share", share) >> sw.Collect')
    first = offered(kernel, WRONG, "def share(n):\n    return 12 // (n - 4)", f"mine = {drawn}.start()")
    second = offered(kernel, first["Set"]["code"])
    assert (first["node"], second["node"]) == ("parse", "share")
    corrected = "def share(n):\n    return 12 // (n - 4) if n != 4 else None"
    assert results(kernel, corrected, second["Correct"]["code"]) == "[-4, -6, None, 6]"
    assert run_cells(kernel, "print(len(mine['set_aside'].items))") == "2"


def test_a_cell_that_has_both_the_mistake_and_the_start_gets_another_start(kernel: Kernel) -> None:
    way = offered(kernel, f"{WRONG}shop = {DRAWN}\nmine = shop.start()")["Correct"]
    assert way["code"] == "mine = shop.start(resume=True)"
    assert results(kernel, f"{RIGHT}shop = {DRAWN}\n{way['code']}") == "[1, 2, 0, 4, 0, 6]"


def test_the_code_does_not_undo_the_correction_of_a_lambda(kernel: Kernel) -> None:
    wrong = STEP.replace(", parse)", ", lambda text: int(text))")
    code = offered(kernel, wrong, f"{WITH_STEP}\nmine = shop.start()")["Correct"]["code"]
    assert results(kernel, wrong.replace("int(", "len("), code) == "[1, 2, 3, 1, 1, 1]"


def test_an_interrupted_call_is_no_fault_of_its_item_and_is_continued(kernel: Kernel) -> None:
    endless = "def parse(text):\n    while text == '?':\n        print('stuck', flush=True)\n        time.sleep(99)\n"
    run_cells(kernel, "import time\ninterrupts.STALL_SECONDS = 0.0", f"{endless}    return 9")
    kernel.client.execute(f"mine = {DRAWN}.start()", stop_on_error=False)
    next_print(kernel, "stuck")
    kernel.manager.interrupt_kernel()
    told = offered(kernel)
    assert [way["title"] for way in told["ways"]] == ["Correct and resume", "Debug"]
    assert results(kernel, RIGHT, told["Correct"]["code"]) == "[9, 9, 9, 9, 0, 6]"


def test_if_nothing_is_kept_the_code_makes_the_source_again_and_starts_anew(kernel: Kernel) -> None:
    told = offered(kernel, WRONG, f"shop = {DRAWN.replace('rows)', '(row for row in rows))')}\nmine = shop.start()")
    assert "resume" not in json.dumps(told["ways"])
    assert results(kernel, told["Set"]["code"]) == "[1, 2, 4, 6]"


def test_a_start_inside_a_function_or_without_variables_has_code_that_works(kernel: Kernel) -> None:
    run = 'sw.runs()["shop"]'
    told = offered(kernel, WRONG, f"def go():\n    return {DRAWN}.start()\n_kept = go()", run=run)
    assert told["Debug"]["code"] == f"{run}.debug()"
    assert results(kernel, told["Set"]["code"], "mine = run") == "[1, 2, 4, 6]"


@pytest.mark.parametrize("secret", ["'https://ann:hunter2@example.org'", "dict(password='hunter2')"])
def test_a_statement_that_may_have_a_secret_is_not_repeated(kernel: Kernel, secret: str) -> None:
    told = offered(kernel, WRONG, f"mine = {DRAWN.replace('rows)', f'rows if {secret} else [])')}.start()")
    assert "hunter2" not in json.dumps(told)
    assert results(kernel, told["Set"]["code"]) == "[1, 2, 4, 6]"


def test_a_failure_that_nobody_sees_prints_what_is_kept_and_the_ways(kernel: Kernel) -> None:
    run_cells(kernel, WRONG, f"shop = {DRAWN}")
    said = kernel.cell("mine = shop.start()\nawait mine.over()").complained
    kept = run_cells(kernel, "print(*[event.message for event in mine.events if event.event == 'run.kept'])")
    assert all(text in said for text in (kept, "mine = shop.start(resume=True)", "shop.extended(", "mine.debug()"))
    assert len(said.splitlines()) <= 12
