"""`python3 quickstart.py`, with real environments and real pip, on a tiny project that needs no package index."""

import ast
import json
import os
import shutil
import signal
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

import quickstart

ROOT = Path(__file__).parents[1]
PROJECT = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'
BACKEND = """
import os, zipfile

def build_editable(folder, config_settings=None, metadata_directory=None):
    assert not os.path.exists("broken")
    files = {
        "tiny.pth": os.getcwd(),
        "tiny-1.dist-info/METADATA": "Metadata-Version: 2.1\\nName: tiny\\nVersion: 1\\nProvides-Extra: lab\\n",
        "tiny-1.dist-info/WHEEL": "Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\nTag: py3-none-any\\n",
        "tiny-1.dist-info/entry_points.txt": "[console_scripts]\\nstreamweave-lab = tiny:main\\n",
    }
    files["tiny-1.dist-info/RECORD"] = "".join(f"{name},,\\n" for name in files)
    with zipfile.ZipFile(os.path.join(folder, "tiny-1-py3-none-any.whl"), "w") as wheel:
        for name, text in files.items():
            wheel.writestr(name, text)
    return "tiny-1-py3-none-any.whl"
"""
COMMAND = """
import json, os, shutil, signal, sys

def main():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
    print(json.dumps([sys.argv[1:], os.getcwd(), shutil.which("streamweave-lab")]), flush=True)
    if "--wait" in sys.argv:
        signal.sigwait([signal.SIGINT])
    return 3
"""
OFFLINE = {"PIP_NO_INDEX": "1", "PIP_CONSTRAINT": ""}


def project(folder):
    (folder / "streamweave_lab/helpers").mkdir(parents=True)
    (folder / "streamweave_lab/helpers/installation.py").touch()
    shutil.copy(ROOT / "quickstart.py", folder)
    for name, text in {"pyproject.toml": PROJECT, "backend.py": BACKEND, "tiny.py": COMMAND}.items():
        (folder / name).write_text(text)
    return folder


def call(folder, *options, **variables):
    command = [sys.executable, folder / "quickstart.py", *options]
    environment = os.environ | OFFLINE | variables
    return subprocess.run(command, cwd=folder.parent, env=environment, capture_output=True, text=True)


def customized(folder, code):
    """Return variables with which each Python runs this code first."""
    (folder / "sitecustomize.py").write_text(f"import sys\n{code}\n")
    return {"PYTHONPATH": str(folder)}


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    folder = project(tmp_path_factory.mktemp("first") / "my projéct")
    return folder, call(folder, "--headless", "--config", "a b.toml")


@pytest.mark.systems
def test_the_first_call_shows_its_progress_and_passes_on_options_folder_and_exit_code(installed):
    folder, first = installed
    assert "Successfully installed tiny" in first.stderr
    options = ["quickstart", "--headless", "--config", "a b.toml"]
    assert json.loads(first.stdout) == [options, str(folder.parent), str(folder / ".venv/bin/streamweave-lab")]
    assert first.returncode == 3
    assert (folder / ".venv/bin/pip").exists(), "the package's messages install extras with it"


@pytest.mark.systems
def test_a_second_call_installs_nothing(installed):
    second = call(installed[0])
    assert (second.stderr, second.returncode) == ("", 3)


@pytest.mark.systems
@pytest.mark.parametrize(
    "variables", [{}, {"PYTHONPATH": str(ROOT / "tests/windows_os/imitation")}], ids=["posix", "windows"]
)
def test_after_ctrl_c_the_exit_code_is_that_of_the_command(installed, variables):
    command = [sys.executable, installed[0] / "quickstart.py", "--wait"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, env=os.environ | variables, start_new_session=True, **pipes) as process:
        assert process.stdout.readline()
        os.killpg(process.pid, signal.SIGINT)
        assert (process.communicate()[1], process.returncode) == (b"", 3)


@pytest.mark.systems
def test_a_moved_project_and_new_libraries_are_installed_again_also_after_a_failure(installed, tmp_path):
    moved = shutil.copytree(installed[0], tmp_path / "moved", symlinks=True)
    assert "Installing" in call(moved).stderr
    assert str(moved) in (moved / ".venv/bin/streamweave-lab").read_text()
    (moved / "pyproject.toml").write_text(f"{PROJECT}# another library\n")
    (moved / "broken").touch()
    failed = call(moved)
    assert (failed.returncode, failed.stdout) == (1, "")
    assert "The installation has failed" in failed.stderr
    (moved / "broken").unlink()
    assert "Successfully installed tiny" in call(moved).stderr


def test_a_python_without_pip_is_named_with_the_remedy(tmp_path):
    ended = call(project(tmp_path / "project"), **customized(tmp_path, "sys.modules.update(pip=None, ensurepip=None)"))
    assert ended.returncode == 1
    assert "sudo apt install python3-venv" in ended.stderr
    assert "Traceback" not in ended.stderr


@pytest.mark.parametrize(("installed_too", "remedy"), [("python3.12", "Use python3.12"), ("ruby", "Install a newer")])
def test_an_old_python_is_refused_before_anything_is_made(tmp_path, installed_too, remedy):
    (tmp_path / installed_too).symlink_to(shutil.which("true"))
    folder = project(tmp_path / "project")
    ended = call(folder, PATH=str(tmp_path), **customized(tmp_path, "sys.version_info = (3, 9, 2)"))
    assert ended.returncode == 1
    assert f"needs Python 3.11 or newer, and {sys.executable} is 3.9.\n{remedy}" in ended.stderr
    assert not (folder / ".venv").exists()


def test_an_environment_without_its_python_is_named_and_left_as_it_is(tmp_path):
    environment = project(tmp_path / "project") / ".venv"
    environment.mkdir()
    (environment / "pyvenv.cfg").write_text("mine")
    assert f"The Python of {environment} is missing or too old" in call(environment.parent).stderr
    assert [file.read_text() for file in environment.iterdir()] == ["mine"]


def test_help_installs_nothing(tmp_path):
    folder = project(tmp_path / "project")
    assert "--headless" in call(folder, "--help").stdout
    assert not (folder / ".venv").exists()


def test_the_script_alone_says_that_it_needs_the_project(tmp_path):
    shutil.copy(ROOT / "quickstart.py", tmp_path)
    assert "pyproject.toml is missing" in call(tmp_path).stderr


def test_the_script_has_old_syntax_the_standard_library_and_the_oldest_python_of_the_package():
    tree = ast.parse((ROOT / "quickstart.py").read_text(encoding="utf-8"), feature_version=(3, 6))
    imported = {alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names}
    imported |= {node.module for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    assert imported <= sys.stdlib_module_names - {"__future__", "tomllib"}
    declared = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["requires-python"]
    assert declared == ">={}.{}".format(*quickstart.OLDEST_PYTHON)
