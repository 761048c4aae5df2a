"""`bash tests/run mutants`, on a small project whose survivors are known."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.suites.mutants.bugs import bugs_in, sample

ROOT = Path(__file__).parents[2]
SHOP = """
class Till:
    def __init__(self):
        self.sales = []

    @property
    def is_busy(self):
        return len(self.sales) > 1


class Shop(Till):
    def __init__(self):
        super().__init__()

    def sell(self, price):
        self.sales.append(price)
        self.last = price


def count_down(number):
    while number:
        number -= step()


def step():
    return len("a")


def unused(prices):
    return min(prices)
"""
TESTS = """
import subprocess, sys
from shop import Shop, count_down

def test_selling():
    shop = Shop()
    shop.sell(3)
    assert (shop.sales, shop.is_busy) == ([3], False)

def test_counting():
    count_down(2)

def test_that_always_fails():
    Shop().sell(3)
    assert False
"""


def edits(body):
    source = f"def f(a, b):\n    {body}\n".encode()
    return {bug.new if bug.new != "pass" else f"without {bug.old}" for bug in bugs_in("f.py", source)}


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("a.release()", {"without a.release()"}),
        ("return a < b", {"a <= b"}),
        ("return a and b", {"a", "b"}),
        ("return a if b else None", {"True", "False"}),
        ("return [x for x in a if x]", {"True"}),
        ("return max(a, b), list(a), b.copy()", {"min(a, b)", "a", "b"}),
        ("return a - 1, True", {"a + 1", "2", "False"}),
        ("c = a; c = b; return c", {"without c = b"}),
        ("shop.last = a; a, c = b", {"without shop.last = a"}),
        ("return a and (c := b)", {"(c := b)"}),
        ("try: return a\n    except KeyError: return b", {"()"}),
        ("if c := a: return c", {"((c := a)) or True", "((c := a)) and False"}),
        ("'Text.'; c: list[1] = f'{a + 1}'", set()),
    ],
)
def test_each_kind_of_code_gets_its_bugs(body, expected):
    assert edits(body) == expected


def test_a_bug_says_its_place_and_its_edit_in_one_short_line():
    source = f"def f(a):\n    a.add(\n{'a, ' * 50})\n    return 1\n".encode()
    left_out, changed = bugs_in("f.py", source)
    assert str(left_out) == f"f.py:2 [{left_out.name}] `a.add( {'a, ' * 34}…` is left out"
    assert str(changed) == f"f.py:4 [{changed.name}] `1` becomes `2`"


def test_each_bug_in_a_real_file_compiles_and_moves_no_line():
    source = (ROOT / "tests/suites/parts.py").read_bytes() + "def f():\n    return 'é' + (\n'ü')\n".encode()
    bugs = bugs_in("parts.py", source)
    assert len({bug.name for bug in bugs}) == len(bugs) > 20
    for bug in bugs:
        compile(bug.plant(source), "parts.py", "exec")
        assert bug.plant(source).count(b"\n") == source.count(b"\n")


def test_a_seed_draws_the_same_bugs_after_an_edit_elsewhere_and_another_seed_draws_others():
    def drawn(source, seed):
        return [bug.name for bug in sample(bugs_in("shop.py", source.encode()), 4, seed)]

    assert drawn(SHOP, 1) == drawn(f"import os\n\n{SHOP}", 1) != drawn(SHOP, 2)


@pytest.fixture
def mutants(tmp_path):
    """Return a function that runs the command in a small project, and returns what it prints."""
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    shutil.copytree(ROOT / "tests/suites", tmp_path / "tests/suites")
    for helper in ("examples.py", "processes.py"):
        shutil.copy(ROOT / "tests" / helper, tmp_path / "tests")
    (tmp_path / "shop.py").write_text(SHOP)
    (tmp_path / "test_shop.py").write_text(TESTS)

    def run(*arguments, code=0):
        command = ["sh", "-c", 'COMMAND_PID=$$ exec "$@"', "sh", sys.executable, "-m", "tests.suites.mutants"]
        command += [*arguments, "--tests", "test_shop.py"]
        environ = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
        ended = subprocess.run(command, cwd=tmp_path, env=environ, capture_output=True, text=True)
        assert ended.returncode == code, ended.stdout + ended.stderr
        return ended.stdout + ended.stderr

    return run


@pytest.mark.systems
def test_the_survivors_are_listed_until_a_new_test_catches_them(mutants, tmp_path):
    report = tmp_path / "build/mutants/survivors.txt"
    said = mutants("shop.py")
    assert "1 tests fail without a bug" in said
    assert "caught 5 of 8 bugs" in said  # among them an endless loop, and a bug in a property
    assert [line.partition("] ")[2] for line in report.read_text().splitlines()] == [
        "`1` becomes `2`: all tests that reach it have passed (1)",
        "`self.last = price` is left out: all tests that reach it have passed (1)",
        "`min(prices)` becomes `max(prices)`: none of the searched tests reaches it, except perhaps in another process",
    ]
    assert (tmp_path / "shop.py").read_text() == SHOP

    in_a_process = "from shop import Shop; shop = Shop(); shop.sell(1); shop.last"
    new_test = (
        f"def test_last():\n    Shop().sell(1)\n    subprocess.check_call([sys.executable, '-c', {in_a_process!r}])"
    )
    (tmp_path / "test_shop.py").write_text(TESTS + new_test)
    assert "caught 1 of 3 bugs" in mutants("shop.py", "--again", str(report), "--processes", "1")
    assert "self.last" not in report.read_text()

    assert "caught 1 of 1 bugs" in mutants("shop.py:16", "--seconds", "0.9", "--processes", "1")
    assert report.read_text() == ""


@pytest.mark.systems
def test_a_test_that_begins_to_fail_without_the_bug_catches_nothing_and_the_next_is_tried(mutants, tmp_path):
    (tmp_path / "test_shop.py").write_text(
        "import sys\nfrom shop import Shop\n"
        "def test_broken_later():\n    Shop().sell(1)\n    assert 'tests.suites.mutants.trials' not in sys.argv\n"
        "def test_selling():\n    shop = Shop()\n    shop.sell(sum(range(3_000_000)))\n    assert shop.sales\n"
    )
    said = mutants("shop.py:16-17", "--processes", "1")
    assert "caught 1 of 2 bugs" in said
    assert said.count("test_broken_later fails in a fork even without a bug") == 1
    assert (tmp_path / "build/mutants/caught.txt").read_text().endswith("left out: test_shop.py::test_selling\n")


@pytest.mark.systems
def test_an_interrupted_run_lists_the_bugs_that_it_has_not_tried(mutants, tmp_path):
    (tmp_path / "test_shop.py").write_text(
        "import os, signal, sys\nfrom shop import Shop\n"
        "def test_interrupting():\n    Shop().sell(1)\n"
        "    if 'tests.suites.mutants.trials' in sys.argv:\n"
        "        os.kill(int(os.environ['COMMAND_PID']), signal.SIGINT)\n        signal.pause()\n"
    )
    assert "interrupted" in mutants("shop.py:16-17", "--processes", "1", code=1)
    assert (tmp_path / "build/mutants/survivors.txt").read_text().count(": not tried yet\n") == 2


@pytest.mark.systems
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["shops"], "the project has no 'shops'"),
        ([".."], "the project has no '..'"),
        (["shop.py:2"], "no bug fits into shop.py:2"),
        (["shop.py", "--count", "0"], "must be above 0"),
        (["shop.py", "--again", "pyproject.toml"], "pyproject.toml lists no bug of these paths"),
        (["shop.py", "--again", "none.txt"], "there is no report 'none.txt'"),
    ],
)
def test_a_wrong_argument_is_refused(mutants, arguments, message):
    assert message in mutants(*arguments, code=1)
