"""The runbooks as the person on call uses them. nbval runs their fire drills."""

import ast
import re
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

import nbformat
import pytest
from nbclient import NotebookClient

from streamweave_lab.runbooks.catalog import NOTEBOOK_OF

ROOT = Path(__file__).parents[2]
RUNBOOKS = sorted((ROOT / "notebooks" / "runbooks").glob("[a-z]*.ipynb"))
DAILY = ("the_process_was_killed",)


def tags(cell):
    return cell.metadata.get("tags", ())


def printed(cells):
    return "".join(output.get("text", "") for cell in cells for output in cell.get("outputs", ()))


def test_each_procedure_has_a_runbook():
    parts = re.split(r"(?m)^###? ", (ROOT / "docs" / "failures.md").read_text(encoding="utf-8"))
    titles = [part.partition("\n")[0] for part in parts if "**It is over when**" in part]
    assert {re.sub(r"\W+", "_", title.lower()) for title in titles} < set(NOTEBOOK_OF)


@pytest.mark.parametrize("path", RUNBOOKS, ids=lambda path: path.stem)
def test_the_procedure_knows_nothing_of_the_drill_and_shows_each_change_a_cell_before(path):
    cells = [cell for cell in nbformat.read(path, 4).cells if cell.cell_type == "code"]
    assert "parameters" in tags(cells[0])
    for before, cell in pairwise(cells[1:]):
        if "drill" in tags(cell):
            (statement,) = ast.parse(cell.source).body
            assert ast.unparse(statement).startswith(("if drill:", "drill = None if url else"))
        elif "incident" not in tags(cell):
            assert "drill" not in cell.source
        if ".apply(" in cell.source:
            assert ("propose" in before.source, "propose" in cell.source) == (True, False)
    assert "It is over: " in printed(cells)
    assert "No order is lost" in printed(cells[-1:])


@pytest.mark.systems
@pytest.mark.parametrize(
    "path",
    [pytest.param(path, id=path.stem, marks=() if path.stem in DAILY else pytest.mark.long) for path in RUNBOOKS],
)
def test_with_an_address_papermill_repairs_a_service_of_another_process_only_after_approval(path, tmp_path):
    book = nbformat.read(path, 4)
    begin = next(number for number, cell in enumerate(book.cells) if "incident" in tags(cell))
    names = [
        each.targets[0].id for each in ast.parse(next(c for c in book.cells if "parameters" in tags(c)).source).body
    ]
    tell = f"""import json
own = {{"url": drill.incident.url, "token_file": drill.incident.token_file}}
print(json.dumps({{name: globals()[name] for name in {names}}} | own))"""
    book.cells[begin] = nbformat.v4.new_code_cell(tell)
    service = NotebookClient(book, timeout=400, resources={"metadata": {"path": tmp_path}})
    service.reset_execution_trackers()

    def on_call(approve):
        given = printed([book.cells[begin]]).replace('"approve": false', f'"approve": {approve}')
        command = [sys.executable, "-m", "papermill", path, "out.ipynb", "--no-progress-bar", "-y", given]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=600, check=False)
        assert done.returncode == 0, done.stderr
        return printed(nbformat.read(tmp_path / "out.ipynb", 4).cells)

    with service.setup_kernel():
        for number in range(begin + 1):
            service.execute_cell(book.cells[number], number)
        assert "\n$ " not in on_call("false")
        assert "It is over: " in on_call("true")
        for number, cell in enumerate(book.cells):
            if number > begin and "drill" in tags(cell):
                service.execute_cell(cell, number)
    assert "No order is lost" in printed(book.cells[-1:])
