"""`bash tests/run changed`: what has changed, which tests belong to it, and which of the others run."""

import os
import subprocess
import sys

import pytest

from tests.suites.areas import CORE, LINES, ROOT, is_under
from tests.suites.areas import tests_of as belonging_to
from tests.suites.changed import __main__ as command
from tests.suites.changed.choice import MOST_IN_FULL, TURNS, Choice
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
        ("streamweave_lab/connectors/sql/sqlite/a.py", "tests/connectors/sql/test_changes.py", "tests/systems/kafka"),
        ("streamweave_lab/connectors/redis/a.py", "tests/systems/redis", "tests/connectors/files"),
        ("streamweave_lab/cli/course/a.py", "tests/browser/lite", "tests/cli/bundle"),
        ("streamweave_lab/runbooks/faults/a.py", "notebooks/runbooks", "notebooks/teach"),
        ("streamweave_lab/jupyter/static/a.js", "tests/browser/console", "tests/jupyter/test_widget.py"),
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
        ("tests/browser/notebook.py", "tests/colab/test_page.py", "tests/engine"),  # through lab.py
        ("tests/cluster/forked.py", "tests/verbs/test_verbs.py", "tests/cluster/hosts"),
        ("tests/cli/conftest.py", "tests/cli/bundle", "tests/graph"),
        ("tests/suites/mutants/__main__.py", "tests/suites/test_mutants.py", "tests/cluster"),
        ("tests/promises/stored/e9cfeba/a.db", "tests/promises", "tests/state"),
    ],
)
def test_a_changed_helper_has_the_tests_that_use_it(changed, has, lacks):
    assert is_under(has, belonging_to(changed))
    assert not is_under(lacks, belonging_to(changed))


def test_a_file_that_no_line_names_has_no_tests_and_a_folder_stands_for_the_tests_in_it():
    assert Choice.of(["other/engine/a.py"], "0").whole == []
    assert Choice.of(["tests/suites/test_lock.py", "pyproject.toml"], "0").whole == ["tests/extras", "tests/suites"]


def test_a_wide_change_runs_some_of_its_tests_in_full_and_names_the_others():
    changed = sorted(path.relative_to(ROOT).as_posix() for path in (ROOT / "tests/promises").glob("test_s*.py"))
    changed += ["tests/test_import.py", "tests/test_layout.py", "tests/test_waiting.py"]
    choices = [Choice.of(changed, str(draw)) for draw in range(20)]
    for choice in choices:
        assert len(choice.whole) == MOST_IN_FULL
        assert sorted(choice.whole + choice.beyond_the_limit) == changed
        assert choice.beyond_the_limit[0] in command._description(choice)[1]
    assert {test for choice in choices for test in choice.whole} == {*changed}


def test_each_group_gets_its_turn_and_rests_only_while_its_code_is_unchanged():
    choices = [Choice.of(["streamweave_lab/connectors/messages/a.py"], str(draw)) for draw in range(40)]
    assert {choice.turn for choice in choices} == {*TURNS}
    assert all({*choice.resting} == {*TURNS} - {choice.turn, "the brokers"} for choice in choices)


def test_no_group_gets_a_turn_if_only_pages_have_changed():
    assert {*Choice.of(["README.md", "docs/index.md"], "0").resting} == {*TURNS}
    assert Choice.of(["README.md", "quickstart.py"], "0").turn in TURNS
    assert Choice.of([], "0").turn in TURNS


class Repository:
    def __init__(self, root):
        self.root = root
        self.git("init", "-b", "main")

    def git(self, *arguments, hour=0):
        date = f"{1_700_000_000 + int(hour * HOUR)} +0000"
        environ = {"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": date, "GIT_AUTHOR_DATE": date}
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org"]
        subprocess.run([*git, *arguments], cwd=self.root, env=environ, check=True, capture_output=True)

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

    def test_the_lock_counts_only_if_a_version_changes(self, repository):
        lock = repository.root / "tests" / "locked.txt"
        lock.parent.mkdir()
        lock.write_text("a==1\n")
        repository.commit("locked", 20)
        for text, changed in ("a==1\nb==1\n", []), ("a==2\n", ["tests/locked.txt"]):
            lock.write_text(text)
            assert changed_since(repository.root, "HEAD") == changed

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

    def test_a_repository_without_commits_and_a_machine_without_git_have_no_history(self, repository, monkeypatch):
        (repository.root / "empty").mkdir()
        assert base_of(Repository(repository.root / "empty").root) is None
        monkeypatch.setenv("PATH", "")
        assert base_of(repository.root) is None

    def test_a_branch_without_main_has_its_recent_commits(self, repository):
        repository.git("branch", "-m", "trunk")
        assert repository.changes() == ["newest", "recent"]

    def test_a_failure_of_git_is_not_taken_for_no_changes(self, repository):
        with pytest.raises(RuntimeError, match="git cannot compare with lost"):
            changed_since(repository.root, "lost")


@pytest.fixture
def project(tmp_path):
    """A project without history, with a file of the core."""
    (tmp_path / "project" / CORE).mkdir(parents=True)
    (tmp_path / "project" / CORE / "run.py").touch()
    return tmp_path / "project"


@pytest.fixture
def choose(project, tmp_path, monkeypatch, capsys):
    """Return a function that runs the command in the project, and returns the choice and what it has printed."""
    monkeypatch.setattr(command, "ROOT", project)

    def run(*arguments):
        monkeypatch.setattr(sys, "argv", ["changed", "--into", str(tmp_path / "choice"), *arguments])
        command.main()
        return Choice.read(tmp_path / "choice"), " ".join(capsys.readouterr().out.split())

    return run


def repeating_arguments(said):
    return said.rpartition("To repeat this choice: bash tests/run changed")[2].split()


def test_without_history_the_core_is_assumed_and_the_printed_command_repeats_the_choice(choose):
    choice, said = choose()
    assert f"no history to compare with. Assuming a change of {CORE}" in said
    assert "tests/engine" in choice.whole
    assert choose(*repeating_arguments(said))[0] == choice


def test_a_given_folder_has_the_tests_of_all_its_files_and_the_command_says_what_it_leaves_out(choose, project):
    (project / "streamweave_lab/connectors/messages").mkdir(parents=True)
    (project / "streamweave_lab/connectors/messages/a.py").touch()
    choice, said = choose("./streamweave_lab/connectors/", "--draw", "7")
    assert "tests/systems/kafka" in choice.whole
    assert said.startswith(f"Assuming a change of streamweave_lab/connectors. In full: {', '.join(choice.whole)}.")
    assert f"the turn of {choice.turn}." in said
    assert f"what runs in full: {'; '.join(choice.resting)}." in said
    assert repeating_arguments(said) == ["streamweave_lab/connectors", "--draw", "7"]


def test_a_dry_run_prints_the_choice_and_leaves_nothing_to_run(choose, capsys):
    with pytest.raises(FileNotFoundError, match="choice"):
        choose(CORE, "--dry-run")
    assert "In full: tests/engine" in capsys.readouterr().out


@pytest.mark.systems
def test_the_newest_commit_draws_and_its_changes_choose(choose, project):
    repository = Repository(project)
    repository.commit("first", 0)
    repository.commit("quickstart.py", 10)
    earlier, _ = choose()
    repository.commit("README.md", 20)
    later, said = choose()
    assert (earlier.whole, later.whole[0]) == (["tests/test_quickstart_script.py"], "tests/manual")
    assert earlier.draw != later.draw
    assert ": 1. In full" in said
    assert choose(*repeating_arguments(said))[0] == later
    assert choose("--since", "HEAD~2")[0].whole == sorted([*earlier.whole, *later.whole])
    assert "In full: nothing." in choose("--since", "HEAD")[1]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["streamweave_lab/engin"], "the project has no 'streamweave_lab/engin'"),
        ([".."], "the project has no '..'"),
        (["--since", "v0"], "git has no commit 'v0'"),
        ([CORE, "--since", "HEAD"], "give paths or --since, but not both"),
    ],
)
def test_a_wrong_argument_is_refused_and_chooses_nothing(choose, tmp_path, arguments, message):
    with pytest.raises(SystemExit, match=message):
        choose(*arguments)
    assert not (tmp_path / "choice").exists()
