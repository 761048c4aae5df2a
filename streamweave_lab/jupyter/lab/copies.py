"""Copy the notebooks that come with the package into a user's folder, with the manual's pages that they link to.

The quickstart and the command `runbook` use this. A notebook may have a cell with the tag "parameters", whose lines of
the form `name = ""` are filled in.
"""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

_FILES = ("notebooks/*/*.ipynb", "notebooks/*.md", "docs/**/*.md", "docs/**/*.png")


def copy_all(root: Path, folder: Path, parameters: Mapping[str, str] | None = None) -> None:
    """Copy the notebooks and pages under `root` into `folder`. Notebooks that are already there stay as they are.

    Notebooks lose their outputs, and get `parameters` in their cell with that tag. Raises: OSError.
    """
    for original in (path for pattern in _FILES for path in root.glob(pattern)):
        target = folder / original.relative_to(root)
        target.parent.mkdir(parents=True, exist_ok=True)
        if original.suffix != ".ipynb":
            shutil.copyfile(original, target)
        elif not target.exists():
            write(with_parameters(read(original), parameters or {}), target)


def with_parameters(notebook: dict[str, Any], parameters: Mapping[str, str]) -> dict[str, Any]:
    """Fill in those of a notebook's empty parameters that are given, and return it."""
    for cell in notebook["cells"]:
        if parameters and "parameters" in cell["metadata"].get("tags", ()):
            cell["source"] = _filled_in("".join(cell["source"]), parameters)
    return notebook


def _filled_in(source: str, values: Mapping[str, str]) -> str:
    """Replace each `name = ""` at the start of a line by an assignment of the value for that name."""
    return re.sub(rf'(?m)^({"|".join(values)}) = ""', lambda found: f"{found[1]} = {values[found[1]]!r}", source)


def read(path: Path) -> dict[str, Any]:
    """Return a notebook without its outputs."""
    notebook: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
    emptied: dict[str, Any] = {"outputs": [], "execution_count": None}
    cells = [cell | emptied if cell["cell_type"] == "code" else cell for cell in notebook["cells"]]
    return notebook | {"cells": cells}


def write(notebook: dict[str, Any], path: Path) -> None:
    """Write a notebook as Jupyter does."""
    path.write_text(json.dumps(notebook, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")
