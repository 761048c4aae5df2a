"""Files that a service cannot read, because it has its own user."""

import pwd
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from streamweave_lab.ops.deploy.access import access_problems, needed_files
from streamweave_lab.ops.deploy.unit import Systemd, unit
from tests.messages import mentions, wording
from tests.ops.deploy.deployed import deployed


@pytest.fixture
def homes() -> Iterator[Path]:
    """Create a folder that is open to other users, like /home. The folders of pytest are not."""
    folder = Path(tempfile.mkdtemp())
    folder.chmod(0o755)
    yield folder
    shutil.rmtree(folder)


def environment(folder: Path, python: Path | None = None) -> Path:
    """Create a virtual environment with the command, and links to the interpreter `python`."""
    programs = folder / "venv" / "bin"
    programs.mkdir(parents=True)
    program = programs / "streamweave-lab"
    program.write_text(f"#!{programs}/python\nimport streamweave_lab\n")
    if python is not None:
        python.parent.mkdir(parents=True, exist_ok=True)
        python.touch()
        (programs / "python").symlink_to("python3")
        (programs / "python3").symlink_to(python)
    return program


def test_a_program_in_a_private_home_is_reported_with_a_remedy(homes: Path):
    program = environment(homes / "anna")
    assert list(access_problems(needed_files(str(program), None, "plant.app:graph"))) == []
    (homes / "anna").chmod(0o700)
    (said,) = access_problems(needed_files(str(program), None, "plant.app:graph"))
    assert said == wording("the program is in a private home", homes=homes, program=program)


def test_an_interpreter_behind_a_link_is_checked(homes: Path):
    """uv and pyenv install interpreters in the user's home."""
    program = environment(homes / "opt", homes / "anna" / ".local" / "python3.13")
    (homes / "anna").chmod(0o750)
    (said,) = access_problems(needed_files(str(program), None, "plant.app:graph"))
    assert mentions(said, "a home is closed", homes=homes)
    assert f"cannot reach {homes}/anna/.local/python3.13" in said


def test_the_file_of_the_graph_and_its_folder_are_checked(homes: Path):
    program = environment(homes / "opt")
    (homes / "anna").mkdir(mode=0o755)
    graph = homes / "anna" / "plant.py"
    graph.touch()
    graph.chmod(0o600)
    for folder, target in ((None, f"{graph}:graph"), (str(graph.parent), "plant.py:graph")):
        (said,) = access_problems(needed_files(str(program), folder, target))
        assert said.endswith(f"chmod o+rX {graph}")


def test_files_that_do_not_exist_here_are_skipped():
    assert list(access_problems(needed_files("/nowhere/bin/streamweave-lab", "/nowhere/app", "plant.py:graph"))) == []


ROOTS_HOME = Path(pwd.getpwuid(0).pw_dir)


@pytest.mark.skipif(ROOTS_HOME.stat().st_mode & 0o001 != 0, reason="the home of root is open here")
def test_a_unit_for_a_program_in_a_private_home_has_a_note_and_can_read_homes(tmp_path: Path):
    open_one = Systemd(replace(deployed(tmp_path), secrets=()), "/usr/bin/true", 252)
    assert list(open_one.notes()) == []
    asked = replace(open_one, executable=str(ROOTS_HOME / "venv/bin/streamweave-lab"))
    (note,) = asked.notes()
    assert mentions(note, "a home of root is closed", roots_home=ROOTS_HOME)
    assert "ProtectHome=read-only" in unit(asked)
    assert "ProtectHome=yes" in unit(open_one)
