"""Find the quickstart notebook, and make the user's copy of it, for the command `quickstart` and JupyterLab's launcher.

The copy lies directly in the user's folder. The other lessons and the manual are copied to a folder beside it, and the
links of the copy are rewritten to lead there.
"""

from __future__ import annotations

import json
import posixpath
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from streamweave_lab.helpers.installation import PACKAGE_FOLDER
from streamweave_lab.jupyter.lab.copies import copy_all, read, write

NAME = "01_quickstart.ipynb"
TAG = "weave-pause"
"""The cells above the one with this tag run by themselves."""
COURSE = "streamweave-course"
"""The folder next to the user's copy that has the other lessons, and the pages to which they link."""

_LINK = re.compile(r"(?<=\]\()[\w./-]+\.(?:md|ipynb)")
"""Matches the target of a relative Markdown link to a page or a notebook."""


@dataclass(frozen=True)
class NotebookCopy:
    """The user's copy of the notebook."""

    path: Path
    changed: bool
    """Whether its cells differ from the package's notebook. If so, none of them runs by itself."""


def find(package: Path | None = None) -> Path:
    """Return the package's notebook. It is inside an installed package, and next to it in a source checkout.

    Raises: FileNotFoundError.
    """
    root = package or PACKAGE_FOLDER
    candidates = [root / "notebooks" / "teach" / NAME, root.parent / "notebooks" / "teach" / NAME]
    found = next((place for place in candidates if place.is_file()), None)
    if found is None:
        raise FileNotFoundError(
            f"{NAME} is missing from this installation; it should be {candidates[0]} or {candidates[1]}"
        )
    return found


def place(original: Path, folder: Path, *, fresh: bool = False) -> NotebookCopy:
    """Copy the notebook without its outputs into `folder`. An existing copy is only replaced if `fresh`.

    Its links lead into the folder `COURSE`. Raises: OSError if it cannot be written.
    """
    target = folder / original.name
    wanted = linked_to_course(original)
    if wanted != read(original):  # it has links, so their targets are needed
        copy_all(original.parents[2], folder / COURSE)  # from the folder that has `notebooks` and `docs`
    if target.exists() and not fresh:
        return NotebookCopy(target, changed=_cells_in_file(target) != _cells(wanted))
    folder.mkdir(parents=True, exist_ok=True)
    write(wanted, target)
    return NotebookCopy(target, changed=False)


def linked_to_course(original: Path) -> dict[str, Any]:
    """Return the notebook without its outputs, and with links that lead into the folder `COURSE` next to it."""
    notebook = read(original)
    for cell in notebook["cells"]:
        if cell["cell_type"] == "markdown" and _LINK.search(text := "".join(cell["source"])):
            cell["source"] = _LINK.sub(_in_course, text)
    return notebook


def _in_course(link: re.Match[str]) -> str:
    return posixpath.normpath(f"{COURSE}/notebooks/teach/{link[0]}")


def _cells_in_file(path: Path) -> list[Any] | None:
    """Return the text and tags of a notebook's cells, or None if the file is not a notebook."""
    try:
        return _cells(json.loads(path.read_text(encoding="utf-8")))
    except (ValueError, KeyError, TypeError, AttributeError):
        return None


def _cells(notebook: dict[str, Any]) -> list[Any]:
    return [
        (cell["cell_type"], "".join(cell["source"]), cell.get("metadata", {}).get("tags", []))
        for cell in notebook["cells"]
    ]
