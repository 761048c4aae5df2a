"""Run All on each notebook in real JupyterLab. The folder `artifacts` gets a screenshot of what each leaves."""

import json
from pathlib import Path

import pytest

from tests.browser.cells import WIDGET, is_warning, look_at_widgets
from tests.browser.lab import REPOSITORY, Lab

pytestmark = [pytest.mark.browser, pytest.mark.long]


@pytest.mark.parametrize("path", sorted(REPOSITORY.glob("notebooks/*/*.ipynb")), ids=lambda path: path.stem)
def test_run_all_leaves_a_console_which_is_live_in_a_lesson(lab: Lab, path: Path) -> None:
    cells = json.loads(path.read_text(encoding="utf-8"))["cells"]
    code = [index for index, cell in enumerate(cells) if cell["cell_type"] == "code"]
    book = lab.open(path, height=1800)
    book.run_all()
    book.wait(code[-1], timeout=300)
    outputs = [(index, output) for index in code for output in book.outputs(index)]
    assert [each for _, each in outputs if each["output_type"] == "error"] == []
    # A lesson may show a warning on purpose. The saved notebook then has it too.
    warns_on_purpose = {index for index in code if any(map(is_warning, cells[index]["outputs"]))}
    assert {index for index, each in outputs if is_warning(each)} == warns_on_purpose

    widgets = [(index, each["data"]["text/plain"]) for index, each in outputs if WIDGET in each.get("data", {})]
    if path.stem == "00_start_here":  # it shows a diagnosis, because the run may be down
        assert any("The cause was: refused items" in "".join(each.get("text", "")) for _, each in outputs)
    else:
        assert any(text.startswith("run of") for _, text in widgets)
    states = look_at_widgets(book, widgets, f"run-all-{path.stem}", must_move=path.parent.name == "teach")
    assert path.parent.name != "teach" or "Ready" in "".join(states)
    assert book.problems == []
    book.shut_down()
