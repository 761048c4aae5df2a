"""`--against` marks what is slower, and nothing else. No test here reads a clock: the times are made up."""

import json
import shutil
import subprocess
from pathlib import Path
from random import Random

import pytest

from tests.benchmarks.__main__ import main
from tests.benchmarks.comparison import against, short_jobs
from tests.benchmarks.comparison.ratios import Ratio, Verdict, estimate, judge_bar, judge_change
from tests.benchmarks.report import REPOSITORY

MADE_UP_JOBS = """
from streamweave_lab import SECONDS
JOBS = {name: lambda _, name=name: lambda: SECONDS[name] for name in JOBS}
if __name__"""


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    """A repository whose package has changed since its only commit, and says how long each job takes."""
    package, benchmarks = tmp_path / "streamweave_lab" / "__init__.py", tmp_path / "tests" / "benchmarks"
    package.parent.mkdir()
    package.write_text("SECONDS = dict(W1=1.0, W2=1.0, W4=1.0, W2_by_hand=0.8)")
    author = ["-c", "user.name=Ada", "-c", "user.email=ada@example.org", "-c", "commit.gpgsign=false"]
    for arguments in (["init"], ["add", "."], ["commit", "-m", "First"]):
        subprocess.run(["git", *author, *arguments], cwd=tmp_path, check=True, capture_output=True)
    package.write_text("SECONDS = dict(W1=1.1, W2=1.0, W3=1.0, W2_bar=1.0)")
    shutil.copytree(REPOSITORY / "tests" / "benchmarks", benchmarks, ignore=shutil.ignore_patterns("__pycache__"))
    jobs = benchmarks / "comparison" / "short_jobs.py"
    jobs.write_text(jobs.read_text().replace("if __name__", MADE_UP_JOBS))
    return tmp_path


@pytest.mark.long
def test_each_side_has_its_own_package_and_a_slower_row_is_marked(repository, capsys):
    file = repository / "figures.json"
    assert main(["--against=HEAD", "--only=W1", "--only=W2", "--only=W2_bar", f"--json={file}"], repository) == 1
    assert {" ".join(line.split()) for line in capsys.readouterr().out.splitlines()} >= {
        "W1 two Maps and a Filter 1.100 1.100 to 1.100 4 pairs SLOWER",
        "W2 word count 1.000 1.000 to 1.000 4 pairs level",
        "W2_bar rate / that of the loop 0.800 0.800 to 0.800 4 pairs ≥ 0.78 met",
    }
    assert json.loads(file.read_text())[0] == {"name": "W1", "ratios": [1.1] * 4, "verdict": "SLOWER", "error": None}


@pytest.mark.long
@pytest.mark.systems
@pytest.mark.parametrize(("name", "said", "code"), [("W3", "cannot run on the other commit", 0), ("W4", "FAILED", 1)])
def test_only_an_error_of_the_working_tree_fails_the_comparison(repository, capsys, name, said, code):
    assert main(["--against=HEAD", f"--only={name}"], repository) == code
    assert f"{said}: KeyError: '{name}'" in capsys.readouterr().out


@pytest.mark.systems
@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["--against=nowhere"], "--against needs a commit that has streamweave_lab, not 'nowhere'"),
        (["--against=HEAD", "--only=lag"], "--only needs one of W1, W2"),
        (["--against=HEAD", "--quick"], "leave out --quick"),
    ],
)
def test_wrong_arguments_are_refused(repository, capsys, arguments, said):
    with pytest.raises(SystemExit, match="2"):
        main(arguments, repository)
    assert said in capsys.readouterr().err


def test_a_row_for_which_there_was_no_time_does_not_pass(tmp_path):
    [row] = against.compare(against.CASES[:1], tmp_path, seconds=0)
    assert row.is_bad
    assert "NO TIME" in row.line()


def test_every_case_has_its_jobs():
    bars = {case.bar.job for case in against.CASES if case.bar}
    assert {case.name for case in against.CASES} | bars == set(short_jobs.JOBS)


def test_the_interval_is_that_of_student_on_logarithms():
    assert estimate([1.0, 1.0, 1.21, 1.21]) == pytest.approx((1.1, 0.798, 1.517), abs=0.001)


@pytest.mark.parametrize(
    ("low", "high", "verdict"),
    [(1.03, 1.2, "SLOWER"), (1.01, 1.2, "undecided"), (1.01, 1.07, "level"), (0.8, 0.97, "faster")],
)
def test_a_change_is_judged_by_its_whole_interval(low, high, verdict):
    assert judge_change(Ratio((low + high) / 2, low, high)) == verdict


@pytest.mark.parametrize(
    ("bar", "at_least", "verdict"),
    [(4, False, "met"), (4, True, "NOT MET"), (0.5, False, "NOT MET"), (0.5, True, "met"), (2.5, False, "undecided")],
)
def test_a_bar_is_judged_by_the_whole_interval(bar, at_least, verdict):
    assert judge_bar(Ratio(2, 1, 3), bar, at_least=at_least) == verdict


@pytest.mark.parametrize(("truth", "expected"), [(1.0, 0), (1.1, 200)])
def test_with_noise_of_three_percent_a_slowdown_is_marked_and_no_change_is_not(truth, expected):
    chance, rows = Random(1), [against.Row(against.CASES[0]) for _ in range(200)]
    for row in rows:
        while row.needs_pair:
            row.ratios.append(truth * chance.lognormvariate(0, 0.03))
    assert sum(row.verdict is Verdict.SLOWER for row in rows) == pytest.approx(expected, abs=1)
