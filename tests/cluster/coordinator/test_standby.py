"""A standby takes a run over as it stands. Coordinators and workers are real processes."""

from __future__ import annotations

import asyncio
import json
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing, suppress
from pathlib import Path

import httpx
import pytest
from click.testing import CliRunner
from ephemeral_port_reserve import reserve

import streamweave_lab as sw
from streamweave_lab.cli.commands.run import run as run_command
from streamweave_lab.cluster.local_workers import LocalWorkers
from tests.cluster.forked import forked_workers
from tests.postgres import PASSWORD
from tests.waiting import wait_until

TOKEN = "of-the-tests-of-standbys-1234567890"
APP = """
import asyncio
from pathlib import Path

import streamweave_lab as sw
from pydantic import SecretStr
from streamweave_lab.connectors import JSONLines, SQLiteTable

HERE = Path(__file__).parent

class Settings(sw.Config):
    factor: int = sw.live(1)
    region: str = "north"
    key: SecretStr = sw.live(SecretStr("the-first-secret"))

class Scale(sw.Step):
    spread = "anywhere"

    def configure(self, config: Settings):
        self.factor = config.factor

    def on_item(self, row):
        self.emit(self.out, {"n": row["n"], "value": row["n"] * self.factor + 0 // self.factor})

async def gate(row):
    while (HERE / "closed").exists():
        await asyncio.sleep(0.05)
    return row

graph = sw.Graph(
    "scaled",
    JSONLines("rows", HERE / "in.jsonl", follow=True)
    >> sw.Reduce("spread", lambda _, row: row, initial=None, key="n")
    >> Scale("scale")
    >> sw.MapAsync("gate", gate, concurrency=2)
    >> SQLiteTable("out", HERE / "out.db", "rows", {"n": "INTEGER", "value": "INTEGER"}),
)
"""


class Process(subprocess.Popen):
    def __init__(self, site, *options):
        self.site, port = site, reserve()
        self.url = f"http://127.0.0.1:{port}"
        self.http = httpx.Client(base_url=self.url, headers={"Authorization": f"Bearer {TOKEN}"}, timeout=60)
        command = [Path(sys.executable).with_name("streamweave-lab"), "run", "app.py:graph", "--config", "app.toml"]
        command += ["--cluster", site.scheduler, "--checkpoint", site.store, "--shards", "3", "--serve", str(port)]
        with (site.folder / "log").open("a") as log:
            super().__init__([*command, *options], cwd=site.folder, stdout=log, stderr=log)
        site.processes.append(self)

    def until(self, condition):
        def status():
            with suppress(httpx.HTTPError):
                return sw.Status.model_validate_json(self.http.get("/status").raise_for_status().content)
            return None

        return wait_until(status, lambda seen: seen and condition(seen), during=self, story=self.site.log, every=0.1)

    def until_state(self, state):
        return self.until(lambda status: {status.state, *(shard.state for shard in status.shards)} == {state})

    def until_standing_by(self, leader):
        self.until(lambda status: status.cluster.role == "standby" and leader.url in status.reasons[0])

    def do(self, verb, *arguments, only_until=None, **options):
        async def main():
            run = sw.attach(self.url, token=TOKEN)
            asking = asyncio.ensure_future(getattr(run, verb)(*arguments, **options))
            try:
                return await (asking if only_until is None else asyncio.to_thread(self.until, only_until))
            finally:
                asking.cancel()
                run.detach()

        return asyncio.run(main())


class Site:
    def __init__(self, folder, scheduler):
        self.folder, self.scheduler, self.store = folder, scheduler, "state.db"
        self.processes, self.expected = [], []
        (folder / "app.py").write_text(APP)
        (folder / "app.toml").write_text("factor = 1\n")
        self.add(factor=1)

    def pair(self, *options):
        first = Process(self, "--standby", *options)
        first.until_state("running")
        second = Process(self, "--standby", *options)
        second.until_standing_by(first)
        self.until_exact()
        return first, second

    def add(self, factor):
        numbers = range(len(self.expected), len(self.expected) + 20)
        with (self.folder / "in.jsonl").open("a") as file:
            file.writelines(json.dumps({"n": n}) + "\n" for n in numbers)
        self.expected += [(n, n * factor) for n in numbers]

    def rows(self):
        with closing(sqlite3.connect(self.folder / "out.db")) as db, suppress(sqlite3.OperationalError):
            return sorted(db.execute("SELECT n, value FROM rows"))
        return []

    def until_exact(self):
        self.wait(lambda: len(self.rows()) >= len(self.expected))
        assert self.rows() == self.expected

    def log(self):
        return (self.folder / "log").read_text()

    def wait(self, condition):
        return wait_until(condition, story=self.log, every=0.1)


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("STREAMWEAVE_TOKEN", TOKEN)
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    with forked_workers(), closing(LocalWorkers(1)) as workers:
        site = Site(tmp_path, workers.address())
        yield site
        for process in site.processes:
            process.kill()
            process.wait()
            process.http.close()


def epochs(status):
    return [shard.epoch for shard in status.shards]


@pytest.mark.systems
def test_standbys_keep_pause_tuning_and_versions_without_restarting_a_shard_and_finish_a_drain(site):
    first, second = site.pair()
    assert first.do("configure", factor=3).applied
    assert first.do("tune", "gate", concurrency=7).applied
    first.do("pause")
    before = first.until_state("paused")
    first.kill()
    after = second.until_state("paused")
    assert epochs(after) == epochs(before)
    assert (after.config.version, after.tunable["gate"]["concurrency"]) == (3, 7)

    third = Process(site, "--standby")
    second.do("resume")
    assert not second.do("reload").changes  # what was set at run time still overrides the file
    site.add(factor=3)
    site.until_exact()
    assert second.do("rollback", 1).version == 4
    third.until_standing_by(second)

    (site.folder / "closed").touch()
    site.add(factor=1)
    second.until(lambda status: status.node("rows").sent == len(site.expected))
    second.do("drain", 300, only_until=lambda status: all(each.state != "running" for each in status.shards))
    second.kill()
    third.until(lambda status: status.state == "draining")
    (site.folder / "closed").unlink()
    assert third.wait(90) == 0
    assert "was drained; nothing was dropped" in site.log()
    assert site.rows() == site.expected
    assert not any(b"the-first-secret" in file.read_bytes() for file in site.folder.glob("state.db*"))


@pytest.mark.long
def test_a_standby_rolls_back_a_change_that_does_harm_after_its_coordinator_has_died(site):
    first, second = site.pair()
    first.do("configure", {"factor": 0}, 200.0, only_until=lambda status: status.config.version == 2)
    first.kill()
    second.until_state("running")
    site.add(factor=1)
    second.until(lambda status: status.config.version == 3)
    site.until_exact()
    assert [each.outcome for each in second.do("history")] == ["applied", "rolled_back", "started"]


@pytest.mark.long
def test_a_standby_that_watches_the_file_does_not_undo_a_rollback(site):
    first, second = site.pair("--watch-config", "--history", "versions")
    (site.folder / "app.toml").write_text("factor = 2\n")
    first.until(lambda status: status.config.version == 2)
    first.do("rollback")
    first.kill()
    second.until_state("running")
    assert second.until(lambda status: status.uptime > 6).config.version == 3  # the watch has looked by then
    (site.folder / "app.toml").write_text("factor = 5\n")
    second.until(lambda status: status.config.version == 4)
    site.add(factor=5)
    site.until_exact()


@pytest.mark.long
def test_a_coordinator_that_is_started_again_leaves_a_paused_run_paused(site):
    first = Process(site)
    site.until_exact()
    first.do("pause")
    first.kill()
    site.add(factor=1)
    second = Process(site)
    assert second.until_state("paused").node("rows").sent == 20
    second.do("resume")
    site.until_exact()


@pytest.mark.long
def test_a_standby_resumes_after_sigterm_with_the_newest_file_and_ends_when_the_run_is_drained(site):
    first, second = site.pair("--on-term", "suspend")
    first.do("tune", "gate", concurrency=7)
    (site.folder / "app.toml").write_text("factor = 2\n")
    first.terminate()
    assert first.wait(90) == 0
    assert second.until_state("running").config.version == 3
    assert [each.version for each in second.do("history")] == [3, 2, 1]
    site.add(factor=2)
    site.until_exact()
    leaving, last = Process(site, "--standby", "--on-term", "suspend"), Process(site, "--standby")
    for each in (leaving, last):
        each.until_standing_by(second)
    leaving.terminate()
    assert leaving.wait(20) == 0
    assert "this standby of scaled has ended" in site.log()
    second.until(lambda status: [each.url for each in status.cluster.parts if each.role == "standby"] == [last.url])
    assert second.do("drain").complete
    assert (second.wait(90), last.wait(90)) == (0, 0)


@pytest.mark.long
@pytest.mark.parametrize(
    ("file", "text", "factor"),
    [("app.py", APP.replace("* self.factor", "* 5"), 5), ("app.toml", 'factor = 4\nregion = "south"', 4)],
    ids=["code", "fixed setting"],
)
def test_a_standby_that_differs_starts_the_shards_again_and_says_so(site, file, text, factor):
    first = Process(site)
    site.until_exact()
    (site.folder / file).write_text(text)
    second = Process(site, "--standby")
    second.until_standing_by(first)
    first.kill()
    assert "coordinator.differs" in [each.event for each in second.until_state("running").events]
    site.add(factor)
    site.until_exact()


@pytest.mark.long
@pytest.mark.parametrize("may_stand_by", [True, False])
def test_a_frozen_coordinator_is_deposed_and_leaves_the_shards_alone_when_it_wakes(site, postgres, may_stand_by):
    login, _, server = postgres.rpartition("@")
    site.store = f"{login.rpartition(':')[0]}@{server}"
    first = Process(site, *["--standby"] * may_stand_by)
    before = first.until_state("running")
    second = Process(site, "--standby")
    second.until_standing_by(first)
    site.until_exact()
    first.send_signal(signal.SIGSTOP)
    assert second.until_state("running").cluster.term > before.cluster.term
    assert second.do("configure", factor=2).applied
    first.send_signal(signal.SIGCONT)
    if may_stand_by:
        first.until_standing_by(second)
        second.kill()
    else:
        assert first.wait(90) == 70
    after = (first if may_stand_by else second).until_state("running")
    site.add(factor=2)
    site.until_exact()
    assert (epochs(after), after.config.version) == (epochs(before), 2)


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ("--standby --checkpoint s.db --workers 2", "--standby needs --cluster"),
        ("--standby --checkpoint s.db --cluster tcp://localhost:1 --fresh", "start one process without --standby"),
        ("--cluster tcp://localhost:1 --serve 0 --advertise host:80", "--advertise needs a URL"),
    ],
)
def test_options_that_do_not_fit_a_standby_are_refused(options, complaint):
    assert complaint in CliRunner().invoke(run_command, ["app.py", *options.split()]).output
