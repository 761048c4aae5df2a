"""Run lessons with their answers."""

import re
from pathlib import Path

import nbformat
from nbclient import NotebookClient

LESSONS = sorted((Path(__file__).parents[2] / "notebooks" / "teach").glob("*.ipynb"))


def tagged(cells, tag):
    return [cell for cell in cells if tag in cell.metadata.get("tags", ())]


def with_answers(path):
    cells = nbformat.read(path, 4).cells
    for starter, answer in zip(tagged(cells, "exercise"), tagged(cells, "answer"), strict=True):
        (starter.source,) = re.findall(r"```python\n(.*?)```", answer.source, re.DOTALL)
    return cells


def execute(cells, folder):
    """Run cells, or their code, in one new kernel. Return them with their outputs."""
    notebook = nbformat.v4.new_notebook()
    notebook.cells = [nbformat.v4.new_code_cell(cell) if isinstance(cell, str) else cell for cell in cells]
    try:
        return NotebookClient(notebook, timeout=300, kernel_name="python3").execute(cwd=folder).cells
    finally:
        (folder / "executed.ipynb").write_text(nbformat.v4.writes(notebook), encoding="utf-8")


def printed(cell):
    return "".join(output.get("text", "") for output in cell.get("outputs", ()))


def check_solved(cells):
    verdicts = [printed(cell) for cell in tagged(cells, "check")]
    assert verdicts
    assert [said for said in verdicts if not re.search(r"Exercise \d+: correct", said)] == []
    assert [said for said in map(printed, cells) if "streamweave_lab goes on without" in said] == []
    # An error while a value is shown does not fail its cell.
    assert [output for cell in cells for output in cell.get("outputs", ()) if output.output_type == "error"] == []
