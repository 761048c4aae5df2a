"""A convenience that does not work with a host's IPython breaks neither the import nor a run."""

from __future__ import annotations

import warnings
from contextlib import closing
from pathlib import Path

import pytest

from streamweave_lab.helpers import extras
from tests.jupyter.conftest import Kernel
from tests.jupyter.old_versions import use_old_kernel

RUNS = """
rows = sw.Replay("rows", [1, 2])
graph = sw.Graph("numbers", rows >> sw.Collect("out"))
run = graph.start()
await run.done()
print(run["out"].items, graph.run_to_end()["out"].items)
"""
FAILS = """
bad = sw.Graph("bad", rows >> sw.Map("divide", lambda item: item / 0) >> sw.Count("out")).start()
await asyncio.sleep(0.1)
"""
LIKE_IPYTHON_7 = """
from IPython.core import completer
for name in ("context_matcher", "CompletionContext", "SimpleCompletion", "SimpleMatcherResult"):
    delattr(completer, name)
get_ipython().compile.format_code_name = None
"""
BROKEN = {
    "tab completion": "shell.Completer.custom_matchers = None",
    "short tracebacks": "del InteractiveShell.debugger",
    "ending runs when the kernel shuts down": "del IPythonKernel.do_shutdown, Kernel.do_shutdown",
    "noticing edited cells": "shell.events.register = None",
    "showing failures below the newest cell": "",
    "JupyterLab's side panel": "os.environ[FOLDER] = '.'; shell.kernel.parent.connection_file = 'a\\0'",
    "the live console": "sys.modules['anywidget'] = ModuleType('anywidget')",
}
BEFORE_BREAKING = """
import os, sys
from types import ModuleType
from IPython import InteractiveShell
from ipykernel.ipkernel import IPythonKernel
from ipykernel.kernelbase import Kernel
shell, FOLDER = get_ipython(), 'JUPYTER_STREAMWEAVE_DIR'
"""


def check_as_a_user(kernel: Kernel) -> str:
    """Import, run, display and use the magic. Return all complaints."""
    cells = ["import asyncio, streamweave_lab as sw", "%load_ext streamweave_lab", RUNS, RUNS, "graph", "run", "%weave"]
    outputs = [kernel.cell(cell) for cell in cells]
    assert [output.error for output in outputs if output.error] == []
    assert outputs[3].printed == "[1, 2] [1, 2]\n"
    assert all("numbers" in output.html for output in outputs[4:])
    return "".join(output.complained for output in outputs)


@pytest.mark.systems
@pytest.mark.parametrize("version", [None, pytest.param("7.34.0", marks=pytest.mark.long)])
def test_ipython_7_lacks_only_completion(version: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if version is not None:  # the versions of Colab
        wanted = [f"ipython=={version}", "ipykernel==6.17.1", "backcall", "decorator", "nest-asyncio", "pickleshare"]
        use_old_kernel(wanted, tmp_path / "old", monkeypatch)
    with closing(Kernel(tmp_path)) as kernel:
        assert kernel.cell(LIKE_IPYTHON_7 if version is None else "pass").status == "ok"
        assert check_as_a_user(kernel) == ""
        told = kernel.cell(FAILS).complained + kernel.cell("await asyncio.sleep(0.6)").complained
        assert "cell [9], line " in told
        assert "importlib.reload" not in told
        assert kernel.cell("%reload_ext streamweave_lab\n%unload_ext streamweave_lab").status == "ok"


@pytest.mark.systems
def test_each_convenience_that_fails_is_named_once_and_runs_go_on(tmp_path: Path) -> None:
    with closing(Kernel(tmp_path)) as kernel:
        assert kernel.cell("\n".join([BEFORE_BREAKING, *BROKEN.values()])).status == "ok"
        complaints = check_as_a_user(kernel)
    assert {name: complaints.count(f"without {name}, because") for name in BROKEN} == dict.fromkeys(BROKEN, 1)


def test_the_warning_names_the_cause_and_the_remedy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(extras, "_SKIPPED", set())
    told = "without colours, because of KeyError.*red.*the extra 'lab'"
    with pytest.warns(RuntimeWarning, match=told), extras.optional("colours"):
        raise KeyError("red")


def test_a_convenience_fails_nothing_where_warnings_are_errors_but_lets_an_interrupt_pass() -> None:
    with warnings.catch_warnings(action="error"), extras.optional("sounds"):
        raise AttributeError("beep")
    with pytest.raises(KeyboardInterrupt), extras.optional("sounds"):
        raise KeyboardInterrupt
