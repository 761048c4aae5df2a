"""Run notebooks anew, by default all, and keep their outputs: `python tests/notebooks/refresh.py [PATH ...]`.

Live widgets are taken out, so that a page without a kernel shows their static twins.
"""

from __future__ import annotations

import re
import socket
import sys
from pathlib import Path

import nbformat
from nbclient import NotebookClient

NOTEBOOKS = Path(__file__).parents[2] / "notebooks"
WIDGET_VIEW = "application/vnd.jupyter.widget-view+json"


def refresh(path: Path) -> None:
    notebook = nbformat.read(path, as_version=4)
    NotebookClient(
        notebook, resources={"metadata": {"path": path.parent}}, store_widget_state=False, coalesce_streams=True
    ).execute()
    notebook.metadata.pop("widgets", None)
    for cell in notebook.cells:
        cell.metadata.pop("execution", None)
        for output in cell.get("outputs", []):
            output.get("data", {}).pop(WIDGET_VIEW, None)
            output.get("metadata", {}).pop("streamweave", None)  # the place for the picture of a widget
    path.write_text(without_this_machine(nbformat.writes(notebook)) + "\n", encoding="utf-8")


def without_this_machine(text: str) -> str:
    """Replace the paths and the host name that the outputs of a fire drill have."""
    text = text.replace(sys.executable, "python").replace(f"{NOTEBOOKS.parent}/", "")
    text = re.sub(r"/[\w/.-]*/streamweave-drill-\w+", "/drill", text)
    text = re.sub(r"(%2F[\w.-]+)*%2Fstreamweave-drill-\w+", "%2Fdrill", text)
    return re.sub(rf"\b{re.escape(socket.gethostname())}\b", "host", text)


if __name__ == "__main__":
    for each in [*map(Path, sys.argv[1:])] or sorted(NOTEBOOKS.rglob("*.ipynb")):
        refresh(each)
