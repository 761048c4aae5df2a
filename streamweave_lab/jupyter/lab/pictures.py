"""When a notebook is saved, add a *picture* of each console, table and chart: static HTML of its present state.

This runs in Jupyter's server. A widget is known by its *model* id. In a folder that server and kernels share, the
widget's kernel has left its address under that id. When asked, the kernel writes `<model>.html` there. The file stays
after the kernel has ended.

A picture goes into the metadata of its output. There the notebook tester nbval does not compare it, and clearing the
outputs removes it.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import Any

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.jupyter.lab.channel import address, ask

MARK = "streamweave"
"""The key in an output's metadata by which our JupyterLab extension recognises the output."""

MODEL = "[0-9a-f]{32}"
"""The pattern of a widget's id."""

WIDGET = "application/vnd.jupyter.widget-view+json"
"""The MIME type by which a cell's output refers to a widget."""
_DRAW_SECONDS = 2.0
_MOST_PICTURES = 1000


def add_pictures(folder: Path, notebook: dict[str, Any]) -> None:
    """Add the newest pictures to the outputs of a notebook. An output without a newer picture keeps its own."""
    outputs = [
        (model, output)
        for cell in notebook.get("cells", ())
        for output in cell.get("outputs", ())
        if re.fullmatch(MODEL, model := str(output.get("data", {}).get(WIDGET, {}).get("model_id")))
    ]
    html_by_model = pictures(folder, {model for model, _ in outputs})
    for model, output in outputs:
        if model in html_by_model:
            output.setdefault("metadata", {})[MARK] = {"picture": html_by_model[model]}


def pictures(folder: Path, models: Collection[str]) -> dict[str, str]:
    """Return the pictures of widgets: new ones from kernels that answer, and otherwise the last that they drew."""
    by_kernel = grouped((kernel, model) for model in models if (kernel := address(folder, model)))
    for kernel, its_models in by_kernel.items():
        with suppress(TimeoutError):
            ask(kernel, {"do": "draw", "models": its_models}, _DRAW_SECONDS)
    html_by_model = {}
    for model in models:
        with suppress(FileNotFoundError):
            html_by_model[model] = (folder / f"{model}.html").read_text(encoding="utf-8")
    if html_by_model:
        _forget_oldest(folder)
    return html_by_model


def _forget_oldest(folder: Path) -> None:
    """Delete all pictures but the newest `_MOST_PICTURES`."""
    with suppress(FileNotFoundError):  # another request may be deleting them too
        for path in sorted(folder.glob("*.html"), key=lambda path: path.stat().st_mtime)[:-_MOST_PICTURES]:
            path.unlink()
