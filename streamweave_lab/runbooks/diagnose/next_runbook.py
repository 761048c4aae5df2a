"""Link from the notebook "Start here", which diagnoses a service, to the runbook for the cause that it has found.

A runbook is a notebook with the procedure for one kind of failure.

The linked notebook should already have the service's address and store in its cell of parameters. If the copy beside
"Start here" has other values, a fresh copy of all runbooks is made, so that nobody's notes are overwritten.
"""

from __future__ import annotations

import ast
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from html import escape
from pathlib import Path
from tempfile import mkdtemp

from streamweave_lab.helpers.platforms.hosts import styled
from streamweave_lab.jupyter.lab.copies import copy_all, read
from streamweave_lab.jupyter.lab.quickstart import find as find_quickstart_notebook
from streamweave_lab.runbooks.diagnose.findings import Diagnosis

_PATH_PARAMETERS = ("token_file", "ca_file", "store")


@dataclass(frozen=True, repr=False)
class NotebookLink:
    """A notebook, as a path from the kernel's folder. A cell shows it as a link."""

    path: Path

    def __repr__(self) -> str:
        return f"Open {self.path.as_posix()}"

    @styled
    def _repr_html_(self) -> str:
        return f'Open the runbook <a href="{escape(self.path.as_posix())}">{escape(self.path.stem)}</a>.'


def next_runbook(found: Diagnosis, **parameters: str) -> NotebookLink | None:
    """Return the link to the runbook for a diagnosis, or else for its newest change; None if there is none.

    The link leads to the notebook in the kernel's folder if that has these `parameters`. Otherwise the runbooks are
    copied into a new folder there, with the parameters filled in, and no notebook is changed. Empty parameters are
    left out. Raises: OSError.
    """
    runbook = found.runbook or next((each.runbook for each in found.changes), "")
    if not runbook:
        print("No runbook is needed." if found.cause != "unknown" else "Fill in more parameters, and look again.")
        return None
    wanted = {
        name: _absolute(value) if name in _PATH_PARAMETERS else value for name, value in parameters.items() if value
    }
    neighbour = Path(f"{runbook}.ipynb")
    if not wanted or (neighbour.exists() and _has_parameters(neighbour, wanted)):
        return NotebookLink(neighbour)
    created = mkdtemp(prefix=f"incident-{datetime.now(UTC):%Y%m%d-%H%M}-", dir=".")
    folder = Path(Path(created).name)  # a link in a notebook needs a relative path
    shipped_root = find_quickstart_notebook().parents[2]  # the folder that holds notebooks/
    copy_all(shipped_root, folder, wanted)
    return NotebookLink(folder / "notebooks" / "runbooks" / neighbour)


def _absolute(place: str) -> str:
    """Return a path as an absolute one, and a URL as it is."""
    return place if "://" in place else str(Path(place).expanduser().absolute())


def _has_parameters(notebook: Path, wanted: Mapping[str, str]) -> bool:
    """Return whether a notebook's parameters already have these values. Names that it does not define are ignored."""
    cells = (cell for cell in read(notebook)["cells"] if "parameters" in cell["metadata"].get("tags", ()))
    try:
        statements = [statement for cell in cells for statement in ast.parse("".join(cell["source"])).body]
    except SyntaxError:  # somebody is editing it
        return False
    values = {
        ast.unparse(statement.targets[0]): ast.unparse(statement.value)
        for statement in statements
        if isinstance(statement, ast.Assign)
    }
    return all(values[name] == repr(wanted[name]) for name in values.keys() & wanted.keys())
