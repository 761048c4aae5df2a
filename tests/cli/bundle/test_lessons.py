"""Each graph of the lessons has the same shape and first results in its bundle as in a kernel that runs all cells."""

import ast
import json
import sys

import pytest

from streamweave_lab.cli.notebook.cells import read_statements
from streamweave_lab.cli.notebook.runs import Runs
from tests.cli.bundle.users import ROOT, call, run_all, save, typed

NOTE = """
def note_results(graph, file):
    import pathlib, re, streamweave_lab
    calls = any(isinstance(node, streamweave_lab.Call) for node in graph.nodes.values())  # a trace waits for each
    try:
        results = dict(graph.trace(items=10 if calls else 300).results)
    except streamweave_lab.errors.StreamweaveError as error:  # it is live or async, or needs its settings
        results = type(error)
    results = re.sub("[0-9,.]+ s in the future", "", str(results))  # by the clock
    pathlib.Path(file).write_text(f"{graph}\\n{results}")
"""


@pytest.mark.long
@pytest.mark.parametrize("lesson", sorted(ROOT.glob("notebooks/teach/*.ipynb")), ids=lambda path: path.stem)
def test_the_graphs_of_a_lesson_give_the_same_in_their_bundles(tmp_path, lesson):
    graphs = Runs([*read_statements(lesson)], "").graphs
    assert graphs
    cells = [NOTE]
    for number, cell in enumerate(json.loads(lesson.read_bytes())["cells"], 1):
        if cell["cell_type"] == "code":
            cells.append("".join(cell["source"]))
        cells += [
            f"note_results({ast.unparse(made) if made else name}, '{tmp_path}/{name}.kernel')"
            for name, (statement, made) in graphs.items()
            if statement.cell.startswith(f"cell {number} ")
        ]
    save(tmp_path, *cells, files={"home/lesson.ipynb": lesson.read_text(encoding="utf-8")})
    run_all(tmp_path)
    for name in graphs:
        if name == "undisturbed":  # it is made from the results of a live run
            assert "a service lacks this run" in typed(tmp_path, f"bundle home/lesson.ipynb:{name} --to no", code=78)
            continue
        typed(tmp_path, f"bundle home/lesson.ipynb:{name} --to bundles/{name}")
        bundle = tmp_path / "bundles" / name
        call(bundle, sys.executable, "-c", f"{NOTE}\nimport app\nnote_results(app.graph, 'results')")
        assert (bundle / "results").read_text() == (tmp_path / f"{name}.kernel").read_text(), name
