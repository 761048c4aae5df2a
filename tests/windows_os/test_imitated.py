"""The package in an imitation of Windows, which `imitation/sitecustomize.py` describes."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
LESSONS = sorted((ROOT / "notebooks" / "teach").glob("*.ipynb"))

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the imitation needs /proc")


def passes(*arguments: object) -> None:
    """Run pytest in the imitation, and fail unless it has tests and all of them pass."""
    path = os.pathsep.join(map(str, [HERE / "imitation", ROOT]))
    environment = os.environ | {"PYTHONPATH": path, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    options = [word for plugin in ("no:cacheprovider", "nbval", "timeout", "xdist") for word in ("-p", plugin)]
    program = [sys.executable, "-m", "pytest", "-q", *options, *map(str, arguments)]
    ended = subprocess.run(program, cwd=ROOT, env=environment, capture_output=True, errors="replace", timeout=1800)
    assert ended.returncode == 0, ended.stdout + ended.stderr


@pytest.mark.systems
def test_files_stores_commands_and_timers_work() -> None:
    passes("--noconftest", HERE / "on_windows.py")


@pytest.mark.long
@pytest.mark.parametrize("lesson", LESSONS, ids=lambda path: path.stem)
def test_a_lesson_and_its_consoles_say_the_same(lesson: Path) -> None:
    passes("--nbval", lesson)


@pytest.mark.long
@pytest.mark.parametrize(
    "tests",
    [
        "connectors/sql/test_tables_resumed.py",
        "connectors/files/write/test_starting_and_resuming_files.py",
        "jupyter/test_display.py",
        "state/test_savepoints.py",
    ],
)
def test_other_tests_pass_there_too(tests: str) -> None:
    passes("-m", "not long and not systems", ROOT / "tests" / tests)
