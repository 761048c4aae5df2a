"""One cell installs the package beside Colab's versions, and a lesson runs in the same kernel."""

import json

import pytest

from tests.colab.notebooks import LESSONS, check_solved, execute, printed, with_answers

VERSIONS = """
import importlib.metadata, json
print(json.dumps({each.name: each.version for each in importlib.metadata.distributions()}))
"""
# This is all that anywidget uses of google.colab, which is not on PyPI.
WIDGETS = """
import sys, types
import streamweave_lab as sw
output = sys.modules["google.colab.output"] = types.ModuleType("output")
output.enable_custom_widget_manager = lambda: None
output._widgets = types.SimpleNamespace(_installed_url="manager.js")

graph = sw.Graph("shown", sw.Replay("rows", [{"x": 1, "y": 2}]) >> sw.Collect("out"))
run = graph.start()
await run.done()
display(run, sw.console(run), sw.widgets.Readiness(run), graph.trace())
display(run["out"], run["out"].table(), run["out"].plot(x="x", y="y"))
"""
IN_A_PROCESS = """
import pydantic
class Point(pydantic.BaseModel):
    x: int
make = sw.Map("make", lambda x: Point(x=x), workers=1)
run = sw.Graph("points", sw.Replay("rows", [1]) >> make >> sw.Collect("out")).start()
await run.done()
assert run["out"].items == [Point(x=1)]
"""
WIDGET = "application/vnd.jupyter.widget-view+json"


@pytest.mark.systems
def test_one_cell_replaces_nothing_and_then_a_lesson_and_the_widgets_work(colab, install, tmp_path):
    cells = execute([VERSIONS, install, VERSIONS, *with_answers(LESSONS[3]), WIDGETS, IN_A_PROCESS], tmp_path)

    before, after = (json.loads(printed(cell)) for cell in (cells[0], cells[2]))
    assert [before[name] for name in ("ipython", "ipykernel", "ipywidgets")] == ["7.34.0", "6.17.1", "7.7.1"]
    assert {name: after.get(name) for name in before} == before
    assert "streamweave_lab" in after.keys() - before.keys()
    assert "does not provide the extra" not in printed(cells[1])
    check_solved(cells)
    shown = cells[-2].outputs
    assert [each.data.keys() for each in shown] == [{"text/plain", "text/html", WIDGET}] * 7
    assert {each.metadata[WIDGET].colab.custom_widget_manager.url for each in shown} == {"manager.js"}
