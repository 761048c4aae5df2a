"""Run All on each notebook in real JupyterLab. The folder `artifacts` gets a screenshot of what each leaves."""

import json
from pathlib import Path

import pytest

from tests.browser.cells import items_in, wait_for_more
from tests.browser.lab import REPOSITORY, Lab

pytestmark = [pytest.mark.browser, pytest.mark.long]

WIDGET = "application/vnd.jupyter.widget-view+json"


def selector_for(text: str) -> str:
    """Return what the page shows for a widget with this plain text."""
    if text.startswith("run of") or " recorded run" in text:
        return ".sw-console"
    if text.startswith("Trace of"):
        return ".sw-trace"
    if "<chart of" in text:
        return ".sw-chart"
    return ".sw-sink:not(.sw-chart)"


def is_warning(output: dict[str, object]) -> bool:
    return output.get("name") == "stderr"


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
    states = []
    for index, text in widgets:
        book.show(index)
        kind = selector_for(text)
        shown = book.cell(index).locator(kind).first
        shown.scroll_into_view_if_needed(timeout=120_000)
        if kind in (".sw-chart", ".sw-trace"):
            shown.locator("canvas").last.wait_for(timeout=120_000)  # a single series has no legend
        elif kind != ".sw-console":
            shown.locator("tbody tr").first.wait_for(timeout=120_000)
        else:
            shown.locator(".sw-node").first.wait_for()
            states.append(shown.locator(".sw-pill").inner_text())
            if path.parent.name == "teach" and "Ready" in states[-1]:
                wait_for_more(book, shown, items_in(shown))
        book.screenshot(f"run-all-{path.stem}-{index}", of=book.cell(index).locator(".jp-OutputArea"))
    assert path.parent.name != "teach" or "Ready" in "".join(states)
    assert book.problems == []
    book.shut_down()
