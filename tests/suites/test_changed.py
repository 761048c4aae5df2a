"""`bash tests/run changed`: what has changed, which tests belong to it, and which of the others run."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.suites.areas import CORE, LINES, ROOT, is_under
from tests.suites.areas import tests_of as belonging_to
from tests.suites.changed.choice import TURNS, Choice
from tests.suites.changed.history import base_of, changed_since

HOUR = 3600


def test_each_path_in_the_tables_exists():
    paths = {path for paths in [*LINES, *TURNS.values()] for path in paths}
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_each_file_of_the_package_has_tests():
    files = [file.relative_to(ROOT).as_posix() for file in (ROOT / "streamweave_lab").rglob("*.py")]
    one_of_each_folder = {file if file.count("/") == 1 else file.rpartition("/")[0]: file for file in files}
    assert [file for file in one_of_each_folder.values() if not belonging_to(file)] == []


@pytest.mark.parametrize(
    ("changed", "has", "lacks"),
    [
        ("streamweave_lab/engine/core/deleted.py", "tests/engine/resuming", "tests/cluster"),
        ("streamweave_lab/engine/tracing/a.py", "tests/engine/tracing", "tests/engine/core"),
        ("streamweave_lab/connectors/files/write/lines/a.py", "tests/connectors/files/write", "tests/systems/kafka"),
        ("streamweave_lab/connectors/redis/a.py", "tests/systems/redis", "tests/connectors/files"),
        ("streamweave_lab/cli/course/a.py", "tests/browser/lite", "tests/cli/bundle"),
        ("streamweave_lab/runbooks/faults/a.py", "notebooks/runbooks", "notebooks/teach"),
        ("frontend/src/a.ts", "tests/browser/console", "tests/engine"),
        ("docs/a.md", "tests/manual", "tests/engine"),
        ("tests/locked.txt", "tests/systems/kafka", "docs"),
    ],
)
def test_changed_code_has_its_own_tests_and_not_all(changed, has, lacks):
    assert is_under(has, belonging_to(changed))
    assert not is_under(lacks, belonging_to(changed))


@pytest.mark.parametrize(
    ("changed", "has", "lacks"),
    [
        ("tests/test_import.py", "tests/test_import.py", "tests/test_layout.py"),
        ("tests/browser/notebook.py", "tests/browser/test_queue.py", "tests/engine"),  # through lab.py
        ("tests/cli/conftest.py", "tests/cli/bundle", "tests/graph"),
        ("tests/suites/mutants/__main__.py", "tests/suites/test_mutants.py", "tests/cluster"),
        ("tests/promises/stored/e9cfeba/a.db", "tests/promises", "tests/state"),
    ],
)
def test_a_changed_helper_has_the_tests_that_use_it(changed, has, lacks):
    assert is_under(has, belonging_to(changed))
    assert not is_under(lacks, belonging_to(changed))


def test_each_group_gets_its_turn_and_rests_only_while_its_code_is_unchanged():
    choices = [Choice.of(["streamweave_lab/connectors/messages/a.py"], str(draw)) for draw in range(40)]
    assert {choice.turn for choice in choices} == {*TURNS}
    assert all({*choice.resting} == {*TURNS} - {choice.turn, "the brokers"} for choice in choices)


class Repository:
    def __init__(self, root):
        self.root = root
        self.git("init", "-b", "main")

    def git(self, *arguments, hour=0):
        date = f"{1_700_000_000 + int(hour * HOUR)} +0000"
        environ = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": date, "GIT_AUTHOR_DATE": date}
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments]
        subprocess.run(command, cwd=self.root, env=environ, check=True, capture_output=True)

    def commit(self, file, hour):
        (self.root / file).write_text(file)
        self.git("add", ".")
        self.git("commit", "-m", file, hour=hour)

    def changes(self):
        return changed_since(self.root, base_of(self.root))


@pytest.fixture
def repository(tmp_path):
    made = Repository(tmp_path)
    for file, hour in [("first", 0), ("old", 5.9), ("recent", 6.1), ("newest", 10)]:
        made.commit(file, hour)
    return made


@pytest.mark.systems
class TestHistory:
    def test_on_main_the_recent_commits_have_changed(self, repository):
        assert repository.changes() == ["newest", "recent"]
        repository.git("checkout", "--detach")
        assert repository.changes() == ["newest", "recent"]

    def test_on_main_all_commits_that_are_not_pushed_have_changed(self, repository):
        repository.git("update-ref", "refs/remotes/origin/main", "HEAD~3")
        assert repository.changes() == ["newest", "old", "recent"]

    def test_a_branch_has_its_own_commits_and_not_those_that_main_got_since(self, repository):
        repository.git("checkout", "-b", "mine", "HEAD~2")
        assert repository.changes() == []
        repository.commit("mine", 20)
        repository.commit("mine too", 90)
        assert repository.changes() == ["mine", "mine too"]

    def test_new_edited_and_moved_files_count_before_they_are_committed(self, repository):
        repository.git("checkout", "-b", "mine")
        repository.git("mv", "old", "moved")
        for file in ("first", "né w"):
            (repository.root / file).write_text("edited")
        assert repository.changes() == ["first", "moved", "né w", "old"]

    def test_a_shallow_clone_and_a_folder_in_another_repository_have_no_history(self, repository):
        repository.git("clone", "--depth=1", repository.root.as_uri(), "shallow")
        (repository.root / "unpacked").mkdir()
        assert [base_of(repository.root / name) for name in ("shallow", "unpacked")] == [None, None]


def choose(root, *arguments):
    command = [sys.executable, "-m", "tests.suites.changed", "--into", "choice", *arguments]
    return subprocess.run(command, cwd=root, capture_output=True, text=True)


@pytest.fixture
def project(tmp_path):
    """A project without history, with a test of the core and the code that chooses."""
    shutil.copytree(ROOT / "tests/suites", tmp_path / "tests/suites")
    for folder in (CORE, "tests/engine"):
        (tmp_path / folder).mkdir(parents=True)
    return tmp_path


@pytest.mark.systems
def test_without_history_the_core_is_assumed_and_the_printed_command_repeats_the_choice(project):
    said = choose(project).stdout
    assert f"no history to compare with. Assuming a change of {CORE}" in said
    first = Choice.read(project / "choice")
    assert "tests/engine" in first.whole
    (project / "choice").unlink()
    assert choose(project, *said.rpartition("bash tests/run changed")[2].split()).returncode == 0
    assert Choice.read(project / "choice") == first


@pytest.mark.systems
def test_the_newest_commit_draws_and_its_changes_choose(project):
    repository = Repository(project)
    (project / ".gitignore").write_text("choice\n__pycache__\n")
    repository.commit("first", 0)
    choices = []
    for hour, file in [(10, "quickstart.py"), (20, "README.md")]:
        repository.commit(file, hour)
        assert "1 files" in choose(project).stdout
        choices.append(Choice.read(project / "choice"))
    assert [choice.whole[0] for choice in choices] == ["tests/test_quickstart_script.py", "tests/manual"]
    assert choices[0].draw != choices[1].draw


@pytest.mark.systems
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["streamweave_lab/engin"], "the project has no 'streamweave_lab/engin'"),
        (["--since", "v0"], "git has no commit 'v0'"),
        ([CORE, "--since", "HEAD"], "give paths or --since, but not both"),
    ],
)
def test_a_wrong_argument_is_refused_and_chooses_nothing(project, arguments, message):
    ended = choose(project, *arguments)
    assert (ended.returncode, (project / "choice").exists()) == (1, False)
    assert message in ended.stderr
