"""The plugins of this folder, in pytest sessions of their own with the project's settings."""

import os
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

import nbformat
import pytest

from tests.suites.changed.choice import TURNS, Choice

pytestmark = pytest.mark.systems

ROOT = Path(__file__).parents[2]
CASES = """
import pytest

@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("number", range(15))
def test_case(number): ...
"""


@pytest.fixture
def session(tmp_path):
    """Return a function that runs pytest in `tmp_path` and returns what it prints."""
    shutil.copy(ROOT / "pyproject.toml", tmp_path)

    def run(*arguments, code=0, **environ):
        command = [sys.executable, "-m", "pytest", "-q", "--nbval", *arguments, "."]
        environ = os.environ | {"PYTHONPATH": str(ROOT), "TIMES_EXAMPLES": "1"} | environ
        ended = subprocess.run(command, cwd=tmp_path, env=environ, capture_output=True, text=True)
        assert ended.returncode == code, ended.stdout + ended.stderr
        return ended.stdout + ended.stderr

    return run


def write_notebook(path, *cells):
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells]), path)


def selected(session, *arguments):
    return [line for line in session("--collect-only", *arguments).splitlines() if "::" in line]


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("option", ["--part", "--part-of-files"])
def test_each_test_is_in_one_part_and_a_notebook_stays_whole(session, tmp_path, option):
    for name in "abcdefgh":
        (tmp_path / f"test_{name}.py").write_text(CASES)
    write_notebook(tmp_path / "book.ipynb", *["pass"] * 12)
    parts = [selected(session, option, f"{number}/3") for number in (1, 2, 3)]
    cases = [f"test_{name}.py::test_case[{number}]" for name in "abcdefgh" for number in range(15)]
    cells = [f"book.ipynb::Cell {number}" for number in range(12)]
    assert sorted(test for part in parts for test in part) == sorted(cases + cells)
    assert cells in [[test for test in part if test in cells] for part in parts]


def test_a_part_has_its_share_of_what_is_selected_in_each_file_whatever_other_files_there_are(session, tmp_path):
    (tmp_path / "test_b.py").write_text(CASES)
    alone = selected(session, "-m", "long", "--part", "2/3")
    (tmp_path / "test_a.py").write_text(CASES)
    together = selected(session, "-m", "long", "--part", "2/3")
    assert [test for test in together if test.startswith("test_b")] == alone
    shares = Counter(test.partition("::")[0] for test in together)
    assert {shares["test_a.py"], shares["test_b.py"]} <= {3, 4}  # of 10


def test_a_part_that_does_not_exist_is_refused(session):
    assert "'8/7' is not a part; give K/N" in session("--part", "8/7", code=pytest.ExitCode.USAGE_ERROR)


def test_a_test_that_hangs_fails_even_if_asyncio_swallows_the_first_alarm(session, tmp_path):
    (tmp_path / "test_hangs.py").write_text("""
import asyncio, time, pytest

@pytest.mark.timeout(1, func_only=True)
def test_hangs():
    async def main():
        asyncio.get_running_loop().call_soon(time.sleep, 300)
        await asyncio.sleep(300)
    asyncio.run(main())

def test_next(): ...
""")
    said = session(code=pytest.ExitCode.TESTS_FAILED)
    assert "Failed: Timeout" in said
    assert "1 failed, 1 passed" in said


def test_long_tests_and_soaks_get_more_time(session, tmp_path):
    (tmp_path / "conftest.py").write_text("""
def pytest_timeout_set_timer(item, settings):
    print(item.name, settings.timeout)
""")
    marked = [f"@pytest.mark.{mark}\ndef test_{mark}(): ...\n" for mark in ("systems", "long", "soak")]
    (tmp_path / "test_marks.py").write_text("import pytest\n" + "".join(marked))
    said = session("-s")
    for line in ("test_systems 600.0", "test_long 3600.0", "test_soak 10800.0"):
        assert line in said


def test_a_notebook_gets_the_users_time_zone_but_not_their_kernel_or_settings(session, tmp_path):
    home = tmp_path / "home"
    for name, text in {
        ".ipython/profile_default/startup/mine.py": "mine = 1",
        "jupyter/kernels/python3/kernel.json": '{"argv": ["false"], "display_name": "Mine", "language": "python"}',
    }.items():
        (home / name).parent.mkdir(parents=True)
        (home / name).write_text(text)
    write_notebook(
        tmp_path / "book.ipynb",
        "assert 'mine' not in globals()",
        "import os; assert (os.getenv('VIRTUAL_ENV'), os.getenv('TZ')) == (None, 'Asia/Tokyo')",
    )
    users = {"IPYTHONDIR": str(home / ".ipython"), "JUPYTER_PATH": str(home / "jupyter"), "VIRTUAL_ENV": str(home)}
    assert "2 passed" in session("--nbval-kernel-name=python3", TZ="Asia/Tokyo", **users)


def test_noted_costs_mark_the_costly_functions_and_leave_the_others_of_the_list(session, tmp_path):
    (tmp_path / "test_a.py").write_text("""
import time, pytest

@pytest.mark.parametrize("number", [1, 2])
def test_busy(number):
    end = time.process_time() + 0.2
    while time.process_time() < end: ...

def test_not_measured(): ...
def test_new(): ...
""")
    (listed := tmp_path / "tests/suites/costly.txt").parent.mkdir(parents=True)
    listed.write_text("test_a.py\n    test_gone\n    test_not_measured\n")
    session("--note-costs", "-n", "1", "-k", "busy")
    assert listed.read_text().splitlines()[1:] == ["test_a.py", "    test_busy", "    test_not_measured"]
    assert selected(session, "-m", "not costly") == ["test_a.py::test_new"]


def test_a_choice_has_all_cases_of_changed_code_a_few_of_others_and_none_of_resting_groups(session, tmp_path):
    cases = '\n@pytest.mark.parametrize("number", range(20))\ndef test_{}(number): ...\n'
    text = f"import pytest\n{cases.format('costly')}@pytest.mark.systems{cases.format('systems')}def test_single(): ..."
    for file in ("changed/test_a.py", "changed_not/test_b.py", "tests/troubles/test_c.py", "tests/colab/test_d.py"):
        (tmp_path / file).parent.mkdir(parents=True)
        (tmp_path / file).write_text(text)
    write_notebook(tmp_path / "book.ipynb", *["pass"] * 5)
    choices = [Choice(str(draw), ["changed"]) for draw in range(60)]
    first, second, *_ = (choice for choice in choices if "tests/troubles" in TURNS[choice.turn])

    first.write(tmp_path / "choice")
    said = session("--collect-only", "--choice=choice")
    tests = [line for line in said.splitlines() if "::" in line]
    assert Counter(test.partition("[")[0].partition("::Cell")[0] for test in tests) == {
        "book.ipynb": 5,
        **{
            f"changed/test_a.py::test_{name}": count for name, count in [("costly", 20), ("systems", 20), ("single", 1)]
        },
        **{
            f"{file}::test_{name}": count
            for file in ("changed_not/test_b.py", "tests/troubles/test_c.py")
            for name, count in [("costly", 3), ("systems", 1), ("single", 1)]
        },
    }
    assert "Left out 113 cases: 36 in changed_not/test_b.py, 41 in tests/colab, 36 in tests/troubles." in said
    assert selected(session, "--choice=choice") == tests
    second.write(tmp_path / "choice")
    assert selected(session, "--choice=choice") != tests
