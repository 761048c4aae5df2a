"""tests/locked.txt fits pyproject.toml. If one of these tests fails, run `bash tests/lock`."""

import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
PYTHONS = re.findall(r"Python :: (3\.\d+)", " ".join(PROJECT["classifiers"]))
LOCK = [line for line in (ROOT / "tests/locked.txt").read_text(encoding="utf-8").splitlines() if line[0] != "#"]


def requirements(lines, python):
    """Yield those that hold for this Python, with the package's own extras replaced by what they need."""
    for each in map(Requirement, lines):
        if each.marker and not each.marker.evaluate({"python_version": python, "python_full_version": f"{python}.0"}):
            continue
        if each.name == PROJECT["name"]:
            for extra in each.extras:
                yield from requirements(PROJECT["optional-dependencies"][extra], python)
        else:
            yield each


def unmet(lines, python):
    locked = {each.name: str(each.specifier).removeprefix("==") for each in requirements(LOCK, python)}

    def is_met(needed):
        version = locked.get(canonicalize_name(needed.name))
        return version is not None and needed.specifier.contains(version, prereleases=True)

    return [str(each) for each in requirements(lines, python) if not is_met(each)]


@pytest.mark.parametrize("python", PYTHONS)
def test_each_library_of_the_tests_is_locked_in_a_version_that_the_project_allows(python):
    assert unmet([*PROJECT["dependencies"], "streamweave_lab[test]"], python) == [], "run `bash tests/lock`"


def test_a_new_library_and_a_raised_bound_are_noticed():
    assert unmet(["pytest", "not-locked", "msgspec>=999"], PYTHONS[0]) == ["not-locked", "msgspec>=999"]


def test_the_lock_names_no_host_and_no_path():
    assert [line for line in LOCK if not re.fullmatch(r"[\w-]+==[\w.]+( ; [^/]+)?", line)] == []


def test_pre_commit_has_the_ruff_of_the_lock():
    hooks = (ROOT / ".pre-commit-config.yaml").read_text(encoding="utf-8")
    assert {*re.findall(r"ruff==[\d.]+", hooks)} == {line for line in LOCK if line.startswith("ruff==")}
