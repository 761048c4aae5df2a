"""The commands that run the tests: what they install, and which of them has a test."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]


def bash(script, *arguments, **options):
    return subprocess.run([shutil.which("bash"), TESTS / script, *arguments], capture_output=True, text=True, **options)


def test_an_unknown_suite_is_refused_with_the_known_ones():
    ended = bash("run", "system")
    assert (ended.returncode, ended.stdout) == (2, "")
    assert "no suite 'system'; give changed, systems, long, soaks, pythons, mutants or nothing" in ended.stderr


@pytest.mark.parametrize("part", ["0/7", "8/7", "3", "3/0", "-1/7", "a/b", "3/7 4/7"])
def test_a_wrong_part_is_refused_before_anything_is_installed(part):
    ended = bash("run", "long", *part.split())
    assert (ended.returncode, ended.stdout) == (2, "")
    assert f"'{part}' is not a part; give K/N" in ended.stderr


def test_without_apt_the_missing_programs_are_named_and_that_is_a_failure(tmp_path):
    ended = bash("install-programs", env={"PATH": str(tmp_path)})
    assert ended.returncode == 1
    assert {"install", "chromium", "prometheus", "redis-server", "maven"} <= {*ended.stderr.split()}


def test_the_missing_programs_are_named_before_apt_is_called(tmp_path):
    (tmp_path / "env").symlink_to(shutil.which("env"))
    for name, body in {"sudo": '"$@"', "apt-get": 'echo "apt-get $*"; exit 9', "prometheus": ""}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o700)
    ended = bash("install-programs", env={"PATH": str(tmp_path)})
    announced, called = ended.stdout.splitlines()
    assert "redis-server" in announced
    assert "prometheus" not in announced
    assert (called, ended.returncode) == ("apt-get -qq update", 9)


def programs(folder, **bodies):
    """Return an environment whose PATH has only these scripts, and `rm`."""
    (folder / "rm").symlink_to(shutil.which("rm"))
    for name, body in bodies.items():
        (folder / name).write_text(f"#!/bin/sh\n{body}\n")
        (folder / name).chmod(0o700)
    return {"PATH": str(folder)}


def test_a_python_from_the_path_gets_an_environment_which_is_kept(tmp_path):
    version = "{}.{}".format(*sys.version_info)
    found = programs(tmp_path, **{f"python{version}": f'exec "{sys.executable}" "$@"'})
    assert bash("make-environment", version, tmp_path / "made", env=found).returncode == 0
    assert (tmp_path / "made/pyvenv.cfg").exists()
    assert bash("make-environment", version, tmp_path / "made", env={"PATH": ""}, cwd=tmp_path).returncode == 0


def test_each_way_to_get_a_python_is_tried_and_then_it_is_named_as_missing(tmp_path):
    failing = programs(tmp_path, conda='echo "conda $*"; exit 1', uv='echo "uv $*"; exit 1', **{"python3.99": "exit 1"})
    ended = bash("make-environment", "3.99", "made", env=failing, cwd=tmp_path)
    assert [line for line in ended.stdout.splitlines() if not line.startswith("Getting")] == [
        "conda create -q -y -p made-conda --override-channels -c conda-forge python=3.99",
        "uv venv -q --clear --no-project --python 3.99 made",
    ]
    assert ended.returncode == 1
    assert "Python 3.99 is missing" in ended.stderr


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("number", range(5))
def test_the_first_case_and_every_third_stay_and_the_others_are_long(request, number):
    assert bool(request.node.get_closest_marker("long")) == (number in (1, 2, 4))
