"""A hint installs into the environment that has printed it, and never asks an index for this package's name."""

import os
import re
import shlex
import subprocess
import sys
import venv
from importlib.util import find_spec
from pathlib import Path
from zipfile import ZipFile

import pytest
from packaging.requirements import Requirement

import streamweave_lab as sw
from streamweave_lab.helpers import installation
from streamweave_lab.helpers.extras import MODULES
from tests.extras.alone import run

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("extra", MODULES)
def test_the_hint_for_an_extra_names_this_python_and_only_packages_of_others(extra: str):
    words = shlex.split(str(sw.errors.MissingExtraError("this", extra)).partition(": ")[2])
    needed = [Requirement(word) for word in words[max(words.index("install"), words.index(sys.executable)) + 1 :]]
    assert needed
    assert [each for each in needed if "streamweave" in each.name or "extra" in str(each.marker)] == []


def test_the_hint_of_a_package_that_is_not_installed_names_its_folder(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(installation, "PACKAGE", "not_installed")
    assert shlex.split(installation.extra_command("otel"))[-1] == f"{ROOT}[otel]"


@pytest.mark.systems
def test_a_hint_works_in_a_shell_that_does_not_know_the_environment(tmp_path: Path):
    with ZipFile(tmp_path / "tiny-2-py3-none-any.whl", "w") as wheel:
        wheel.writestr("tiny.py", "")
        wheel.writestr("tiny-2.dist-info/METADATA", "Metadata-Version: 2.1\nName: tiny\nVersion: 2\n")
        wheel.writestr("tiny-2.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr("tiny-2.dist-info/RECORD", "")
    venv.create(tmp_path / "my $env", symlinks=True)
    python = tmp_path / "my $env/bin/python"
    (site,) = tmp_path.glob("my $env/lib/*/site-packages")
    if pip := find_spec("pip"):  # else the hint uses the pip of the Python that has made the environment
        (site / "pip").symlink_to(Path(pip.origin).parent)
    program = "import runpy, sys; print(runpy.run_path(sys.argv[1])['install_command'](sys.argv[2]))"
    hint = subprocess.check_output([python, "-c", program, installation.__file__, "tiny>=2; python_version > '3'"])
    offline = os.environ | {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path), "PATH": ""}
    subprocess.run(hint, shell=True, check=True, cwd=tmp_path, env=offline)
    assert (site / "tiny.py").exists()


def test_no_message_writes_its_own_pip_command_and_no_page_installs_this_package_by_name():
    def having(pattern: str, *places: str) -> list[Path]:
        return [file for place in places for file in ROOT.glob(place) if re.search(pattern, file.read_text("utf-8"))]

    assert having(r"pip3? install", "streamweave_lab/**/*.py") == []
    assert having(r"pip\b.* install [^&`\n]*streamweave.lab", "*.md", "docs/**/*.md", "notebooks/*/*.ipynb") == []


@pytest.mark.skipif(sys.version_info >= (3, 14), reason="datasketches has no wheel there")
@pytest.mark.systems
def test_quantiles_work_with_the_extra_lab(tmp_path: Path):
    done = run(("lab",), "import streamweave_lab as sw; sw.quantiles(float, 0.5)", cwd=tmp_path)
    assert done.returncode == 0, done.stderr


def test_the_version_is_in_the_page_about_stored_formats():
    assert f"| {sw.__version__} |" in (ROOT / "docs/reference/formats.md").read_text("utf-8")
