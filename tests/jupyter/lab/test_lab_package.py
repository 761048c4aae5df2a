"""The built extension is that of its sources, and pip installs it without Node.js."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path
from zipfile import ZipFile

import pytest

ROOT = Path(__file__).parents[3]
LAB = ROOT / "streamweave_lab" / "jupyter" / "lab"


def files(folder: Path) -> set[tuple[str, bytes]]:
    return {(path.relative_to(folder).as_posix(), path.read_bytes()) for path in folder.rglob("*") if path.is_file()}


@pytest.mark.systems
def test_a_build_in_another_folder_gives_the_files_in_the_package(tmp_path: Path) -> None:
    sources = shutil.copytree(ROOT / "frontend", tmp_path / "other name", ignore=shutil.ignore_patterns("node_modules"))
    (sources / "node_modules").symlink_to(ROOT / "frontend" / "node_modules")
    (tmp_path / "streamweave_lab/helpers").mkdir(parents=True)
    shutil.copy(
        ROOT / "streamweave_lab/helpers/installation.py", tmp_path / "streamweave_lab/helpers"
    )  # it has the version
    subprocess.run(["node", sources / "lab" / "build.js", "built"], cwd=tmp_path, check=True)
    different = {name for name, _ in files(tmp_path / "built") ^ files(LAB / "labextensions")}
    assert not different, "run `npm run build` in frontend/lab/"


@pytest.mark.parametrize("kind", ["wheel", "editable"])
def test_a_wheel_that_is_built_without_node_has_the_extension_where_jupyter_looks(kind: str, tmp_path: Path) -> None:
    build = f"from hatchling.build import build_{kind} as build; build({str(tmp_path)!r})"
    subprocess.run([sys.executable, "-c", build], cwd=ROOT, env={"PATH": str(tmp_path)}, check=True)
    with ZipFile(next(tmp_path.glob("*.whl"))) as wheel:
        wheel.extractall(tmp_path)
    (data,) = tmp_path.glob("*.data/data")
    assert files(data / "share" / "jupyter" / "labextensions") == files(LAB / "labextensions") != set()
    assert files(data / "etc" / "jupyter") == files(LAB / "config") != set()
