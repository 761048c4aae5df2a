"""Link from a diagnosis to its runbook, with the parameters filled in that are known already."""

from __future__ import annotations

import ast
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from html import escape
from pathlib import Path
from tempfile import mkdtemp

from streamweave_lab.jupyter.lab.copies import copy_all, read
from streamweave_lab.jupyter.lab.quickstart import find
from streamweave_lab.runbooks.diagnosis.findings import Diagnosis

_PATHS = ("token_file", "ca_file", "store")


@dataclass(frozen=True, repr=False)
class Link:
    """A notebook, as a path from the kernel's folder. A cell shows it as a link."""

    path: Path

    def __repr__(self) -> str:
        return f"Open {self.path.as_posix()}"

    def _repr_html_(self) -> str:
        return f'Open the runbook <a href="{escape(self.path.as_posix())}">{escape(self.path.stem)}</a>.'


def next_runbook(found: Diagnosis, **parameters: str) -> Link | None:
    """Return the link to the runbook for a diagnosis; None if it has none. Empty parameters are left out.

    That is the notebook in the kernel's folder if it has these parameters. Otherwise the runbooks are copied into a new
    folder there, and no notebook is changed. Raises: OSError.
    """
    if not found.runbook:
        print("No runbook is needed." if found.cause != "unknown" else "Fill in more parameters, and look again.")
        return None
    given = {name: _absolute(value) if name in _PATHS else value for name, value in parameters.items() if value}
    neighbour = Path(f"{found.runbook}.ipynb")
    if not given or (neighbour.exists() and _has(neighbour, given)):
        return Link(neighbour)
    folder = Path(Path(mkdtemp(prefix=f"incident-{datetime.now(UTC):%Y%m%d-%H%M}-", dir=".")).name)
    copy_all(find().parents[2], folder, given)
    return Link(folder / "notebooks" / "runbooks" / neighbour)


def _absolute(place: str) -> str:
    return place if "://" in place else str(Path(place).expanduser().absolute())


def _has(notebook: Path, given: Mapping[str, str]) -> bool:
    """Return whether each of these that is a parameter of a notebook has that value there."""
    cells = (cell for cell in read(notebook)["cells"] if "parameters" in cell["metadata"].get("tags", ()))
    try:
        lines = [line for cell in cells for line in ast.parse("".join(cell["source"])).body]
    except SyntaxError:  # somebody is editing it
        return False
    values = {ast.unparse(line.targets[0]): ast.unparse(line.value) for line in lines if isinstance(line, ast.Assign)}
    return all(values[name] == repr(given[name]) for name in values.keys() & given.keys())
