"""`--against` runs today's benchmarks on the package of another commit."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.benchmarks.__main__ import main
from tests.benchmarks.against import Pair
from tests.benchmarks.report import REPOSITORY, Result

BENCHMARK = """
from streamweave_lab import {name} as VALUE
from tests.benchmarks.report import Result, alone, answer

def measure(rounds):
    with open({log!r}, "a") as log:
        print(VALUE, file=log)
    return [Result("Rates", "in a process", alone({module!r})["value"], at_least=True)]

if __name__ == "__main__":
    answer(dict(value=VALUE))
"""

IN_A_KERNEL = """
from tests.benchmarks.kernels import Kernel
from tests.benchmarks.report import Result

def measure(rounds):
    with Kernel() as kernel:
        return [Result("Rates", "in a kernel", kernel.value("import streamweave_lab; streamweave_lab.RATE"))]
"""


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    """A repository whose package has changed since its only commit, with benchmarks that report its constants."""
    package, benchmarks = tmp_path / "streamweave_lab" / "__init__.py", tmp_path / "tests" / "benchmarks"
    package.parent.mkdir()
    package.write_text("RATE = 200\nGONE = 1\n")
    author = ["-c", "user.name=Ada", "-c", "user.email=ada@example.org", "-c", "commit.gpgsign=false"]
    for arguments in (["init"], ["add", "."], ["commit", "-m", "First"]):
        subprocess.run(["git", *author, *arguments], cwd=tmp_path, check=True, capture_output=True)
    package.write_text("RATE = 100\nNEW = 7\n")
    shutil.copytree(REPOSITORY / "tests" / "benchmarks", benchmarks, ignore=shutil.ignore_patterns("__pycache__"))
    for module, name in {"lag": "RATE", "keys": "NEW", "files": "GONE"}.items():
        (benchmarks / f"{module}.py").write_text(BENCHMARK.format(name=name, module=module, log=str(tmp_path / "log")))
    (benchmarks / "kernel.py").write_text(IN_A_KERNEL)
    return tmp_path


def printed(capsys) -> list[str]:
    return [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]


def test_both_packages_take_turns_and_a_loss_is_marked(repository, capsys):
    file = repository / "figures.json"
    assert main(["--against=HEAD", "--only=lag", "--rounds=2", f"--json={file}"], repository) == 1
    assert {"in a process 200 100 0.50 LOSS", "Losses of more than 10 %: --only lag"} <= set(printed(capsys))
    assert (repository / "log").read_text().split() == ["200", "100", "100", "200"]
    [row] = json.loads(file.read_text())[0]["results"]
    assert (row["before"], row["value"], row["loss"]) == (200, 100, True)


def test_what_the_commit_cannot_run_is_reported_and_the_next_benchmark_has_its_package_in_a_kernel(repository, capsys):
    assert main(["--against=HEAD", "--only=keys", "--only=kernel", "--rounds=1"], repository) == 0
    lines = printed(capsys)
    assert "keys cannot run on the other commit: ImportError: cannot import name 'NEW'" in "\n".join(lines)
    assert {"in a process - 7 -", "in a kernel 200 100 0.50"} <= set(lines)


def test_a_benchmark_that_fails_in_the_working_tree_fails_the_comparison(repository, capsys):
    assert main(["--against=HEAD", "--only=files", "--rounds=1"], repository) == 1
    assert "Failed in the working tree: --only files" in printed(capsys)


def test_an_unknown_commit_is_refused(repository, capsys):
    with pytest.raises(SystemExit, match="2"):
        main(["--against=nowhere"], repository)
    assert "--against needs a commit that has streamweave_lab, not 'nowhere'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("before", "now", "options", "is_loss"),
    [
        (10, 12, {}, True),
        (10, 10.5, {}, False),
        (10, 12, {"at_least": True}, False),
        (10, 8, {"at_least": True}, True),
        (0, 1, {}, True),
        (0, 0, {}, False),
        (-1, 1, {"noise": 3}, False),
        (-1, 4, {"noise": 3}, True),
        (1, 100, {"noise": None}, False),
    ],
)
def test_a_loss_is_a_change_for_the_worse_beyond_the_noise(before, now, options, is_loss):
    assert ("LOSS" in Pair(Result("group", "what", now, **options), before).line()) is is_loss
