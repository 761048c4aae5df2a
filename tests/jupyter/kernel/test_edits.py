"""Cells that define a function or a class again, while a graph uses the former one."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

import streamweave_lab as sw
from streamweave_lab.engine.resuming.replacing.notebook_edits import watch_cells
from streamweave_lab.status.document import Status
from tests.jupyter.conftest import Kernel

OLD = "this run still uses the old code"
AT_ONCE = "that took effect at once, in the middle of this run"


class Notebook:
    """Runs cells in IPython's shell, and keeps their warnings."""

    def __init__(self, shell: InteractiveShell) -> None:
        self.shell = shell
        self.warnings: list[str] = []

    def __call__(self, *cells: str) -> None:
        for cell in cells:
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always", RuntimeWarning)
                self.shell.run_cell(cell).raise_error()
            self.warnings += [str(each.message) for each in caught if each.category is RuntimeWarning]

    def __getitem__(self, name: str) -> Any:
        return self.shell.user_ns[name]

    def start(self, node: str) -> None:
        self(f"graph = sw.Graph('shop', sw.Queue('net') >> {node} >> sw.Collect('out'))")
        self("run = graph.start(host='thread')")

    def edited(self) -> dict[str, str]:
        return {node.name: node.edited for node in self["run"].status().nodes if node.edited}


@pytest.fixture(scope="module")
def shell() -> Iterator[InteractiveShell]:
    main = sys.modules["__main__"]
    made = InteractiveShell.instance(config=Config(HistoryManager={"enabled": False}))
    watch_cells()
    yield made
    InteractiveShell.clear_instance()
    sys.modules["__main__"] = main


@pytest.fixture
def notebook(shell: InteractiveShell, tmp_path: Path) -> Iterator[Notebook]:
    made, before = Notebook(shell), set(shell.user_ns)
    made("import dataclasses, enum, functools, typing, pydantic, streamweave_lab as sw")
    shell.user_ns["store"] = sw.SqliteStore(tmp_path / "state.db")
    yield made
    if "run" in shell.user_ns and not made["run"].settled:
        made["run"].ask("stop").result()
    for name in shell.user_ns.keys() - before:
        del shell.user_ns[name]


WRAPPING = "def logged(f):\n    @functools.wraps(f)\n    def wrapper(n): return f(n)\n    return wrapper\n"
HELD = {
    "a function": ("def tax(n): return n * {}", "sw.Map('gross', tax)"),
    "a default": ("def tax(n, rate={}): return n * rate", "sw.Map('gross', tax)"),
    "a lambda": ("tax = lambda n: n * {}", "sw.Map('gross', tax)"),
    "a partial": ("def tax(a, n): return a + n * {}", "sw.Map('gross', functools.partial(tax, 1))"),
    "a decorated function": (WRAPPING + "@logged\ndef tax(n): return n * {}", "sw.Map('gross', tax)"),
    "a cached function": ("@functools.cache\ndef tax(n): return n * {}", "sw.Map('gross', tax)"),
    "a factory": ("def tax(a): return lambda n: a + n * {}", "sw.Map('gross', tax(1))"),
    "an aggregate": ("def tax(n): return n * {}", "sw.Reduce('gross', {'sum': sw.sum(tax)})"),
    "a node's class": ("class tax(sw.Step):\n  def on_item(self, n): self.emit(self.out, n * {})", "tax('gross')"),
    "an object's class": ("class tax:\n  rate = {}\n  def of(self, n): return n", "sw.Map('gross', tax().of)"),
}


@pytest.mark.parametrize(("cell", "node"), HELD.values(), ids=HELD)
def test_a_node_says_that_its_code_was_edited_until_the_old_code_is_back(notebook: Notebook, cell: str, node: str):
    notebook(cell.format(2))
    notebook.start(node)
    notebook(cell.format(2), "# a comment\n" + cell.format(2))
    assert notebook.edited() == {}
    notebook(cell.format(3))
    assert notebook.edited() == {"gross": f"tax was edited since the start; {OLD}"}
    notebook(cell.format(2))
    assert notebook.edited() == {}
    assert notebook.warnings == []


def test_explain_names_the_edit_once_with_its_remedy_and_only_while_the_run_works(notebook: Notebook):
    notebook("def tax(n): return n * 2")
    notebook.start("sw.Map('gross', tax) >> sw.Map('again', tax)")
    status = notebook["run"].status()
    assert not notebook["run"].explain().of("edited")
    notebook("def tax(n): return n * 3")
    (answer,) = notebook["run"].explain().of("edited")
    assert answer.sentence.startswith(f"gross, again: tax was edited since the start; {OLD}; ")
    assert answer.sentence.endswith("draw the graph again and call start(resume=True)")
    notebook["run"].ask("stop").result()
    assert notebook.edited() == {}
    older = status.model_dump(exclude={"nodes": {"__all__": {"edited"}}})
    assert Status.model_validate(older).node("gross").edited == ""


def test_an_edit_of_a_function_that_is_called_by_name_is_said_to_act_at_once_and_does(notebook: Notebook):
    notebook("def rate(): return 2", "def tax(n): return n * rate()")
    notebook.start("sw.Map('gross', tax)")
    notebook("def rate(): return 2")
    assert notebook.edited() == {}
    notebook("def rate(): return 3")
    assert notebook.edited() == {"gross": f"rate was edited since the start; {AT_ONCE}"}
    assert "earlier results are from the old code" in str(notebook["run"].explain())
    notebook("def tax(n): return -n")
    both = f"tax was edited since the start; {OLD}; rate was edited since the start; {AT_ONCE}"
    assert notebook.edited() == {"gross": both}
    notebook("def rate(): return 2", "def tax(n): return n * rate()")
    assert notebook.edited() == {}
    notebook("def rate(): return 5", "graph['net'].put_nowait(1)")
    notebook["run"].ask("drain").result()
    assert notebook["run"]["out"].items == [5]


def test_a_function_that_gets_other_code_in_place_is_said_to_act_at_once(notebook: Notebook):
    notebook("def tax(n): return n * 2")
    notebook.start("sw.Map('gross', tax)")
    notebook("def tax(n): return n * 3\ngraph['gross'].logic.__code__ = tax.__code__")
    assert notebook.edited() == {"gross": f"tax was edited since the start; {AT_ONCE}"}


@pytest.mark.parametrize(
    "cell",
    ["tax = 3", "del tax", "tax = sw.Map('other', abs)", "plain = tax\ndef tax(n): return plain(n)", "def other(): 1"],
)
def test_another_use_of_a_name_is_no_edit(notebook: Notebook, cell: str):
    notebook("def tax(n): return n * 2")
    notebook.start("sw.Map('gross', tax)")
    notebook(cell)
    assert notebook.edited() == {}


def test_one_cell_may_use_a_name_for_several_nodes(notebook: Notebook):
    notebook("""
path = sw.Replay("net", [1])
for rate in (2, 3):
    def tax(n, rate=rate): return n * rate
    path = path >> sw.Map(f"times{rate}", tax)
def tax(n): return -n
run = sw.Graph("shop", path >> sw.Map("minus", tax) >> sw.Collect("out")).run_to_end()
""")
    assert (notebook["run"]["out"].items, notebook.warnings) == ([-6], [])


def test_each_start_of_a_graph_that_was_drawn_before_an_edit_warns(notebook: Notebook):
    notebook("def rate(): return 2\ndef tax(n): return n * rate()")
    notebook("graph = sw.Graph('shop', sw.Replay('net', [1, 2], every=60) >> sw.Map('gross', tax) >> sw.Count('out'))")
    notebook("def rate(): return 3\ndef tax(n): return n * rate()", "graph.run_to_end();")
    assert notebook.warnings == []
    notebook("def tax(n): return n * 10", "graph.run_to_end();", "run = graph.start(host='thread')")
    first, second = notebook.warnings
    assert first == second
    assert first.startswith("graph 'shop': tax was edited after the graph was drawn, so gross still uses the old code")
    assert notebook.edited() == {"gross": f"tax was edited after the graph was drawn; {OLD}"}


@pytest.mark.long
@pytest.mark.parametrize("where", ["sw.Map('gross', tax, workers=1)", "cluster"])
def test_no_edit_reaches_other_processes(notebook: Notebook, where: str):
    notebook("def rate(): return 2\ndef tax(n): return n * rate()")
    if where == "cluster":
        notebook("path = sw.Replay('net', range(999), every=1) >> sw.Map('gross', tax) >> sw.Count('out')")
        notebook("run = sw.Graph('shop', path).start(workers=1, shards=1)")
    else:
        notebook.start(where)
    notebook("def rate(): return 3", "run.ask('pause').result()")
    assert notebook.edited() == {"gross": f"rate was edited since the start; {OLD}"}


# --- A class that is defined again between a run and its resume ---

DATACLASS = "@dataclasses.dataclass(frozen=True)\nclass Room:\n    name: str\nroom = Room"
CLASSES = {
    "a dataclass": DATACLASS,
    "slots": "@dataclasses.dataclass(frozen=True, slots=True)\nclass Room:\n    name: str\nroom = Room",
    "an enum": "class Room(enum.Enum):\n    A = 'a'\n    B = 'b'\nroom = Room",
    "a named tuple": "class Room(typing.NamedTuple):\n    name: str\nroom = Room",
    "a model": "class Room(pydantic.BaseModel, frozen=True):\n    name: str\nroom = lambda name: Room(name=name)",
}
OWN_STEP = """
class Seen(sw.Step):
    def opened(self): self.seen = set()
    def on_item(self, row):
        self.seen.add(row["room"])
        self.emit(self.out, len(self.seen))
    def snapshot(self): return set(self.seen)
    def restore(self, state): self.seen = set(state)
"""
COUNTS = "sw.Reduce('node', lambda n, _: n + 1, initial=0, key='room')"
NODES = {
    "Reduce": COUNTS,
    "a key of two fields": "sw.Reduce('node', lambda n, _: n + 1, initial=0, key=['room', 'floor'])",
    "Window": "sw.Window('node', sw.count(), sw.Tumbling(seconds=60), key='room')",
    "count_distinct": "sw.Window('node', sw.count_distinct('room'), sw.Tumbling(seconds=60))",
    "Deduplicate": "sw.Deduplicate('node', key='room', within=60)",
    "a step of the user's": "Seen('node')",
}
VISITS = "visits = [{'room': room(name), 'floor': 1, 'at': at} for at, name in enumerate('aabaab')]"


def run_on(items: str, node: str, options: str = "store=store, resume=True") -> str:
    path = f"sw.Replay('visits', {items}, time='at') >> {node} >> sw.Collect('out')"
    return f"run = sw.Graph('house', {path}).run_to_end({options})"


def resume_after(notebook: Notebook, cells: list[str], node: str) -> list[Any]:
    notebook(run_on("visits[:3]", node, "store=store, at_end='suspend'"), *cells, run_on("visits", node))
    return list(notebook["run"]["out"].items)


@pytest.mark.parametrize(
    ("cls", "node"),
    [*((cls, "Reduce") for cls in CLASSES), *(("a dataclass", node) for node in list(NODES)[1:])],
)
def test_a_resume_on_a_list_with_the_older_class_equals_an_uninterrupted_run(notebook: Notebook, cls: str, node: str):
    notebook(CLASSES[cls], OWN_STEP, VISITS)
    resumed = resume_after(notebook, [CLASSES[cls]], NODES[node])
    notebook(run_on("visits", NODES[node], ""))
    assert resumed == notebook["run"]["out"].items
    assert notebook.warnings == []


BY_NAME = "sw.Reduce('node', lambda n, _: n + 1, initial=0, key=lambda row: Room(row['room'].name))"


@pytest.mark.parametrize(("again", "node"), [(f"older = visits\n{VISITS}", COUNTS), ("", BY_NAME)])
def test_keys_of_the_newest_class_count_on(notebook: Notebook, again: str, node: str):
    notebook(DATACLASS, VISITS)
    assert resume_after(notebook, [DATACLASS, again], node) == [1, 2, 1, 3, 4, 2]


@pytest.mark.parametrize(
    "cells",
    [
        [DATACLASS, "visits[3] = {**visits[3], 'room': Room('a')}"],
        [DATACLASS.replace("name: str", "name: str\n    size: int = 0")],
    ],
    ids=["items of both classes", "a new field"],
)
def test_where_no_class_fits_all_keys_the_class_is_named_once(notebook: Notebook, cells: list[str]):
    notebook(DATACLASS, VISITS)
    resume_after(notebook, cells, f"sw.Deduplicate('once', key=['room', 'at'], within=9) >> {COUNTS}")
    (said,) = notebook.warnings
    assert said.startswith("run 'house': the class Room was defined again, and the items of once have another version")
    assert [each.node for each in notebook["run"].events if each.event == "node.class_defined_again"] == ["once"]


def test_a_checkpoint_with_keys_of_both_classes_names_the_class(notebook: Notebook):
    notebook(DATACLASS, VISITS, DATACLASS, "visits.append({'room': Room('a'), 'at': 6})", run_on("visits", COUNTS))
    (said,) = notebook.warnings
    assert "the class Room was defined again, and the state of node has objects of both" in said


@pytest.mark.systems
def test_a_kernel_looks_for_edits_from_its_first_start_and_warns_under_the_cell(kernel: Kernel):
    kernel.cell("def tax(n): return n * 2")
    kernel.cell("graph = sw.Graph('shop', sw.Queue('net') >> sw.Map('gross', tax) >> sw.Count('out'))")
    assert kernel.cell("run = graph.start()").complained == ""
    assert kernel.cell("def tax(n): return n * 3").complained == ""
    assert kernel.cell("print(run.status().node('gross').edited)").printed == f"tax was edited since the start; {OLD}\n"
    assert "tax was edited after the graph was drawn" in kernel.cell("await run.stop()\nrun = graph.start()").complained
    kernel.cell("await run.stop()")
