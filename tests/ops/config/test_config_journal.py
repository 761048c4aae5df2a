"""The journal of configuration versions: continued by later processes, repaired when damaged."""

import asyncio
import fcntl
import json
import resource
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from io import FileIO
from pathlib import Path
from threading import Event
from typing import ClassVar

import pytest
from click.testing import CliRunner
from pydantic import SecretStr

from streamweave_lab import Collect, Config, Graph, Replay, Wait, acting, live
from streamweave_lab.cli.main import main as cli
from streamweave_lab.errors import ConfigError, StateError
from streamweave_lab.ops.config.journal import Journal
from streamweave_lab.testing.loop import run_virtual
from tests.messages import mentions, wording


class Ticking(Replay[int]):
    def poll(self, limit):
        return super().poll(1) if self.clock.now() >= self.position else Wait(self.position - self.clock.now())

    def configure(self, config):
        self.config = config


class Settings(Config):
    factor: int = live(1, ge=0)
    token: SecretStr | None = live(None)
    fixed: str = "a"


def ticking(name: str = "ticking") -> Graph:
    return Graph(name, Ticking("ticks", range(1000)) >> Collect("all"))


def process(path: Path, config: Config, *changes, name: str = "ticking"):
    """Start a run with the journal, change its configuration, and stop it, as one process does."""

    async def main():
        run = ticking(name).start(config)
        run.keep_history(path)
        reports = []
        for change in changes:
            report = await (run.configure(change) if isinstance(change, dict) else run.rollback(change))
            reports.append(report)
        said = str(run.history), run.config, run.status().config.version, reports
        await run.stop()
        return said

    return run_virtual(main())


def test_version_numbers_continue_in_the_next_process(tmp_path):
    path = tmp_path / "deep" / "history.jsonl"
    with acting("anna", why="more"):
        process(path, Settings(), {"factor": 2}, {"factor": -2})
    said, _, number, _ = process(path, Settings(factor=5))
    assert number == 3
    assert said == wording("the history of three versions")


def test_a_process_that_starts_with_the_last_configuration_keeps_its_version_number(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings(), {"factor": 2})
    assert process(path, Settings(factor=2))[2] == 2


def test_a_rollback_can_restore_versions_of_earlier_processes_except_secrets(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings(token=SecretStr("old-hush")), {"factor": 2})
    _, config, number, (report,) = process(path, Settings(factor=7, token=SecretStr("new-hush")), 2)
    assert (config.factor, config.token, number) == (2, SecretStr("new-hush"), 4)
    assert report.notes == (wording("the token stays as it is"),)


def test_a_field_that_is_not_live_cannot_be_rolled_back(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings(fixed="old"))
    _, config, _, (report,) = process(path, Settings(fixed="new"), 1)
    assert (report.applied, config.fixed) == (False, "new")
    assert mentions(report.refused[0], "fixed cannot change live")


def test_a_rollback_migrates_values_of_an_older_schema(tmp_path):
    class Newer(Config):
        schema_version: ClassVar[int] = 2
        migrations: ClassVar = {1: lambda old: {"times": old["factor"]}}
        times: int = live(1)

    path = tmp_path / "history.jsonl"
    process(path, Settings(factor=9))
    assert process(path, Newer(), 1)[1] == Newer(times=9)


def test_a_change_that_a_crash_interrupted_stays_proposed_and_keeps_its_number(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings())
    journal = Journal(path, "ticking")
    journal.write(replace(journal.versions()[0], id=2, version=2, outcome="proposed"))
    said, _, number, (report,) = process(path, Settings(factor=7), 2)
    assert (number, said.splitlines()[1]) == (3, "version 2 proposed, by code")
    assert report.refused == (wording("version 2 is not in the history"),)


def test_no_secret_is_written(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings(token=SecretStr("old-hush")), {"token": "new-hush"}, {"token": ["third-hush"]})
    text = path.read_text()
    assert "hush" not in text
    assert [json.loads(line.partition(" ")[2])["outcome"] for line in text.splitlines()] == [
        "started", "proposed", "applied", "refused",
    ]  # fmt: skip


def mended(path: Path) -> tuple[str, tuple[str, ...]]:
    """Start a run with the journal `path`. Return its history and its warnings."""

    async def main():
        run = ticking().start(Settings())
        run.keep_history(path)
        warned = tuple(each.message for each in run.events if each.event == "config.journal_mended")
        await run.stop()
        return str(run.history), warned

    return run_virtual(main())


@pytest.mark.parametrize("cut", [lambda text: text[:-40], lambda text: text[:-1] + "\0" * 9])
def test_an_incomplete_last_line_is_dropped(tmp_path, cut):
    path = tmp_path / "history.jsonl"
    process(path, Settings(), {"factor": 2})
    path.write_text(cut(path.read_text()))
    said, warned = mended(path)
    assert said == (
        "version 1 started, by code\nversion 2 proposed, by code: factor: 1 → 2\nversion 1 started, by code"
    )
    assert warned == (wording("the last line was cut off", path=path),)
    assert len(Journal(path, None).versions()) == 3


@pytest.mark.parametrize(
    ("damage", "where"),
    [
        (lambda text: text.replace('"factor":2', '"factor":3'), 2),
        (lambda text: "".join(text.splitlines(keepends=True)[1:]), 1),
        (lambda text: text.replace("\n", "\n\n", 1), 2),
        (lambda text: text.replace('"factor":2', '"factor":3')[:-20], 2),
    ],
)
def test_a_journal_that_is_damaged_elsewhere_is_renamed(tmp_path, damage, where):
    path = tmp_path / "history.jsonl"
    process(path, Settings(), {"factor": 2})
    (tmp_path / "history.jsonl.damaged-1").write_text("of an earlier day")
    path.write_text(damage(path.read_text()))
    spoilt = path.read_bytes()
    with pytest.raises(StateError, match=wording("a damaged line is set aside", where=where)):
        Journal(path, None if where == 2 else "ticking").versions()
    said, (warned,) = mended(path)
    assert said == "version 1 started, by code"
    assert warned == wording("a damaged line of the journal", path=path, where=where)
    assert (tmp_path / "history.jsonl.damaged-2").read_bytes() == spoilt


@pytest.mark.parametrize("content", ["limit = 5\n", "limit = 5", '{"limit": 5}'])
def test_a_file_that_is_not_a_journal_is_refused_and_unchanged(tmp_path, content):
    (tmp_path / "settings.toml").write_text(content)
    with pytest.raises(StateError, match=wording("settings.toml is not a journal")):
        process(tmp_path / "settings.toml", Settings())
    assert [(file.name, file.read_text()) for file in tmp_path.iterdir()] == [("settings.toml", content)]


def test_a_line_that_waits_while_the_journal_is_renamed_is_written_to_the_new_one(tmp_path, monkeypatch):
    path = tmp_path / "history.jsonl"
    process(path, Settings())
    journal = Journal(path, "ticking")
    (version,) = journal.versions()
    has_opened, lock = Event(), fcntl.flock

    def tell_and_lock(file, kind):
        has_opened.set()
        lock(file, kind)

    with ThreadPoolExecutor(1) as other, journal._locked():
        monkeypatch.setattr(fcntl, "flock", tell_and_lock)
        writing = other.submit(journal.write, version)
        assert has_opened.wait(30)
        path.rename(tmp_path / "aside")
        assert not writing.done()
    writing.result()
    assert journal.versions() == (version,)


def test_a_journal_of_another_graph_is_refused(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings())
    with pytest.raises(StateError, match=wording("the journal of another graph")):
        process(path, Settings(), name="other")


def test_keep_history_is_refused_after_a_change(tmp_path):
    async def main():
        run = ticking().start(Settings())
        await run.configure(factor=2)
        with pytest.raises(StateError, match=wording("before any change")):
            run.keep_history(tmp_path / "history.jsonl")
        await run.stop()

    run_virtual(main())
    assert list(tmp_path.iterdir()) == []


def test_a_journal_that_cannot_be_written_is_reported_and_stops_no_change(tmp_path):
    async def main():
        run = ticking().start(Settings())
        run.keep_history(tmp_path / "history.jsonl")
        (tmp_path / "history.jsonl").write_text("spoilt by somebody\n")
        assert (await run.configure(factor=2)).applied
        told = [event for event in run.events if event.event == "config.journal_failed"]
        assert len(told) == 2
        assert "line 1 is damaged" in told[0].message
        await run.stop()

    run_virtual(main())


def test_a_full_disk_leaves_no_incomplete_line(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings())
    journal, before = Journal(path, "ticking"), path.read_bytes()
    (version,) = journal.versions()
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (len(before) + 40, hard))
    try:
        with pytest.raises(OSError, match=r"not enough room|File too large"):
            journal.write(version)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert path.read_bytes() == before
    journal.write(version)
    assert journal.versions() == (version,)


class Counted(Journal):
    """Counts the bytes that it reads during a write."""

    read = 0

    @contextmanager
    def _locked(self):
        journal = self

        class File(FileIO):
            def read(self, size=-1):
                content = super().read(size)
                journal.read += len(content)
                return content

        with super()._locked() as file, File(file.fileno(), "a+b", closefd=False) as counted:
            counted.seek(0)
            yield counted


def test_a_change_does_not_read_the_whole_journal(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings())
    journal = Counted(path, "ticking")
    (version,) = journal.versions()
    read = []
    for number in range(2, 200):
        journal.read = 0
        journal.write(replace(version, id=number, version=number))
        read.append(journal.read)
    assert read[0] == len(path.read_bytes().splitlines(keepends=True)[0])
    assert set(read[1:]) == {64}  # the checksum of the last line
    assert len(journal.versions()) == 199


def test_two_processes_that_write_to_one_journal_read_each_others_lines(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings())
    one, other = Journal(path, "ticking"), Journal(path, "ticking")
    (version,) = one.versions()
    for number in range(2, 20, 3):
        one.write(replace(version, id=number))
        other.write(replace(version, id=number + 1))
        other.write(replace(version, id=number + 2))
    assert [each.id for each in one.versions()] == list(range(19, 0, -1))


def test_a_replaced_journal_is_read_from_its_beginning(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings(), {"factor": 2})
    journal = Journal(path, "ticking")
    version, before = journal.versions()[0], path.read_bytes()
    journal.write(version)
    path.write_bytes(before)  # a copy is brought back, in its place
    journal.write(version)
    assert len(path.read_bytes().splitlines()) == 4
    assert journal.versions()
    path.write_bytes(before.replace(b'"factor":2', b'"factor":3'))
    with pytest.raises(StateError, match="line 2 is damaged"):
        journal.write(version)


class Silent(Replay[int]):
    def poll(self, limit):
        return Wait(60)


def test_the_journal_is_not_written_on_the_event_loop(tmp_path):
    async def main():
        run = Graph("ticking", Silent("silent", []) >> Collect("all")).start(Settings())
        run.keep_history(tmp_path / "history.jsonl")
        await run.configure(factor=2)
        await run.stop()
        assert (await run.configure(factor=3)).refused == (wording("a stopped run takes no configuration"),)

    asyncio.run(main())
    assert [version.outcome for version in Journal(tmp_path / "history.jsonl", "ticking").versions()] == [
        "refused", "applied", "started",
    ]  # fmt: skip


def test_a_journal_can_be_read_without_a_run(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings(), {"factor": 2})
    assert [(each.version, each.outcome) for each in Journal(path, None).versions()] == [(2, "applied"), (1, "started")]
    answer = CliRunner().invoke(cli, ["config", "history", str(path)])
    assert (answer.exit_code, "factor: 1 → 2" in answer.stdout) == (0, True)
    (tmp_path / "other").write_text("{}")
    with pytest.raises(StateError, match=wording("not a journal")):
        Journal(tmp_path / "other", None).versions()


def test_a_rollback_after_a_restart_starts_from_the_restored_version(tmp_path):
    path = tmp_path / "history.jsonl"
    process(path, Settings(factor=1), {"factor": 2}, {"factor": 3}, 1)
    history, config, version, (report,) = process(path, Settings(factor=1), None)
    assert report.refused == (wording("no version to go back to"),)
    assert (config.factor, version) == (1, 4)
    assert "version 4 started, as version 1, by code" in history.splitlines()


def test_the_journal_names_the_user_who_started_the_run(tmp_path):
    async def main():
        with acting("cli", why="by hand"):
            run = ticking().start(Settings())
        run.keep_history(tmp_path / "history.jsonl")
        await run.stop()

    run_virtual(main())
    (started,) = Journal(tmp_path / "history.jsonl", None).versions()
    assert (started.who, started.why, started.outcome, started.epoch) == ("cli", "by hand", "started", 0)


def test_a_number_that_is_not_finite_is_refused():
    class Bounded(Config):
        limit: float = live(1.0, gt=0)

    with pytest.raises(ConfigError, match="limit = inf"):
        Bounded().changed(limit=float("inf"))
