"""Write the course into a folder for students.

The lessons and the glossary lie directly in that folder, beside the folders `docs` and `runbooks`. The package has
another layout, so the links in all notebooks and pages are rewritten. The handout is built in a scratch folder, and
only files that are missing are copied from there.
"""

from __future__ import annotations

import posixpath
import re
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from streamweave_lab.cli.output import say
from streamweave_lab.helpers.installation import VERSION, install_magic
from streamweave_lab.helpers.showing import some_of
from streamweave_lab.jupyter.lab.copies import copy_all, read, write
from streamweave_lab.jupyter.lab.quickstart import find

_LESSONS = "notebooks/teach/"
_LINK = re.compile(r"(?<=\]\()[\w./-]+\.(?:md|ipynb|png)")
"""Matches the target of a relative Markdown link to a file of the handout."""


def lessons() -> list[Path]:
    """Return the package's own lessons, in order."""
    return sorted(find().parent.glob("*.ipynb"))


def has_tag(cell: dict[str, Any], tag: str) -> bool:
    """Return whether a cell of one of the package's notebooks has this tag."""
    return tag in cell["metadata"].get("tags", ())


def write_handout(folder: Path, *, answers: bool = False, colab: str | None = None) -> list[Path]:
    """Write the lessons without outputs, the glossary and the manual into `folder`. Returns the lessons, in order.

    `colab` is the address of the course's site: lessons then install the package from there, and link to it.
    A file that exists is never replaced; those that differ are named on standard error. Raises: OSError.
    """
    kept = []
    with TemporaryDirectory() as scratch:
        copy_all(find().parents[2], Path(scratch))
        for file in sorted(filter(Path.is_file, Path(scratch).rglob("*"))):
            name = file.relative_to(scratch).as_posix()
            _adapt(file, name, answers=answers, site=colab if name.startswith(_LESSONS) else None)
            target = folder / _in_handout(name)
            if not target.exists():
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(file, target)
            elif target.read_bytes() != file.read_bytes():
                kept.append(_in_handout(name))
    if kept:
        say(
            f"Not replaced in {folder}: {some_of(sorted(kept), 20)}. These files were edited, or come from other "
            "options or another version, so they may have answers. To renew them, delete them or name a new folder.",
            err=True,
        )
    return [folder / lesson.name for lesson in lessons()]


def install_cell(site_url: str) -> dict[str, Any]:
    """Return the notebook cell that installs this version from the course's site."""
    wheel = f"{site_url.rstrip('/')}/wheels/streamweave_lab-{VERSION}-py3-none-any.whl"
    return {
        "cell_type": "code",
        "id": "install",
        "metadata": {},
        "execution_count": None,
        "outputs": [],
        "source": install_magic("lessons", wheel),
    }


def _adapt(file: Path, name: str, *, answers: bool, site: str | None) -> None:
    """Rewrite a copy of the package's file `name` for the handout."""
    if file.suffix == ".md":
        file.write_text(_relinked(file.read_text(encoding="utf-8"), name, site), encoding="utf-8")
    elif file.suffix == ".ipynb":
        notebook = read(file)
        notebook["metadata"].pop("widgets", None)
        cells = [cell for cell in notebook["cells"] if answers or not has_tag(cell, "answer")]
        for cell in cells:
            if cell["cell_type"] == "markdown":
                cell["source"] = _relinked("".join(cell["source"]), name, site)
        write(notebook | {"cells": [install_cell(site), *cells] if site else cells}, file)


def _relinked(text: str, name: str, site: str | None) -> str:
    """Return Markdown from the package's file `name` with links that lead into the handout, or to `site`."""

    def moved(link: re.Match[str]) -> str:
        target = _in_handout(posixpath.normpath(posixpath.join(posixpath.dirname(name), link[0])))
        if site:
            return f"{site.rstrip('/')}/lab/index.html?path={target}"
        return posixpath.relpath(f"/{target}", posixpath.dirname(f"/{_in_handout(name)}"))

    return _LINK.sub(moved, text)


def _in_handout(name: str) -> str:
    return name.removeprefix(_LESSONS).removeprefix("notebooks/")
