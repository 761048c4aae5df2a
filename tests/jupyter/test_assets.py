"""The built front end in the package is that of its sources."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SOURCES = [path for path in (ROOT / "frontend" / "src").rglob("*.*") if ".test." not in path.name]


@pytest.mark.systems
def test_a_new_build_gives_the_files_in_the_package(tmp_path: Path) -> None:
    subprocess.run(["node", "build.js", tmp_path], cwd=ROOT / "frontend", check=True)
    new, kept = (
        {(path.name, path.read_bytes()) for path in folder.iterdir()}
        for folder in (tmp_path, ROOT / "streamweave_lab" / "jupyter" / "static")
    )
    assert not {name for name, _ in new ^ kept}, "run `npm run build` in frontend/"


@pytest.mark.systems
def test_the_licence_of_each_bundled_library_is_in_the_package() -> None:
    shipped = (ROOT / "streamweave_lab" / "jupyter" / "static" / "LICENSES.txt").read_text()
    for library in json.loads((ROOT / "frontend" / "package.json").read_text())["dependencies"]:
        assert (ROOT / "frontend" / "node_modules" / library / "LICENSE").read_text().strip() in shipped, library


def test_no_markup_is_ever_made_from_text() -> None:
    for path in SOURCES:
        assert not re.search(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write", path.read_text()), path.name


def test_nothing_comes_from_the_network() -> None:
    for path in SOURCES:
        addresses = set(re.findall(r"https?://[^\s\"')]+", path.read_text()))
        assert addresses <= {"http://www.w3.org/2000/svg"}, path.name
