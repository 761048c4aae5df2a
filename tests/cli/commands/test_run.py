"""`streamweave-lab run` as a process of its own: signals, ports, settings, stores, and what each failure says."""

from __future__ import annotations

import json
import os
import signal
import socket
import stat
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from urllib.parse import unquote, urlsplit

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab.ops.config.journal import Journal
from tests.cli.conftest import Start
from tests.messages import mentions, wording
from tests.waiting import wait_until

Command = subprocess.Popen[str]

CODE = """
import asyncio
from pydantic import SecretStr
import streamweave_lab as sw

class Settings(sw.Config):
    pace: float = sw.live(0.002, ge=0)
    key: SecretStr = SecretStr("")

class Numbers(sw.Source[int]):
    def __init__(self, name, total):
        super().__init__(name)
        self.total, self.position, self.pace, self.next = total, 0, 0.002, 0.0

    def configure(self, config: Settings):
        self.pace = config.pace

    def poll(self, limit):
        if self.position == self.total:
            return sw.END
        if self.clock.now() < self.next:
            return sw.Wait(self.next - self.clock.now())
        self.next = self.clock.now() + self.pace
        self.position += 1
        return [self.position]

    def snapshot(self):
        return self.position

    def restore(self, state):
        self.position = state

async def forever(item):
    open("holding", "w").close()
    await asyncio.sleep(3600)

def add(total, n):
    return total + n

def sums(total):
    summed = sw.Reduce("sum", add, initial=0)
    rows = sw.connectors.JSONLinesFile("rows", "rows.jsonl")
    return sw.Graph("sums", Numbers("numbers", total) >> summed >> rows)

endless = sums(10**9)
finite = sums(150)
held = sw.Graph("held", Numbers("numbers", 10**9) >> sw.ForEach("forever", forever))
failing = sw.Graph("failing", sw.Replay("zero", [0]) >> sw.Map("invert", lambda n: 1 / n) >> sw.Count("n"))
"""

FAILING = 'failing = sw.Graph("failing", sw.Replay("zero", [0]) >> sw.Map("invert", lambda n: 1 / n) >> sw.Count("n"))'


@pytest.fixture
def here(start: Start, tmp_path: Path) -> Path:
    """The folder the command is started in, with some graphs."""
    (tmp_path / "here" / "plant.py").write_text(CODE)
    return tmp_path / "here"


@pytest.fixture
def begin(start: Start, here: Path) -> Iterator[Start]:
    """Start `streamweave-lab run <arguments>`, and wait until the graph runs. What is left is killed."""
    begun: list[Command] = []

    def begin(*arguments: str) -> Command:
        begun.append(start("run", *arguments))
        said(begun[-1], " running: ")
        return begun[-1]

    yield begin
    for command in begun:
        if command.poll() is None:
            command.kill()
        command.communicate()


SAID_SECONDS = 90.0


def said(command: Command, words: str) -> str:
    """The next line of stderr with these words. A command that never says them is killed after SAID_SECONDS."""
    assert command.stderr is not None
    lines = []
    deadline = threading.Timer(SAID_SECONDS, command.kill)
    deadline.start()
    try:
        for line in command.stderr:
            lines.append(line)
            if words in line:
                return line
    finally:
        deadline.cancel()
    raise AssertionError(f"{words!r} was never said, but {''.join(lines)}")


def ended(command: Command) -> tuple[int, str]:
    """The exit code, and what was said on stderr since the last look."""
    _, err = command.communicate(timeout=120)
    assert "Traceback" not in err
    return command.returncode, err


def until_rows(here: Path, count: int) -> None:
    """Wait until so many rows are in the file."""
    rows = here / "rows.jsonl"
    wait_until(lambda: rows.exists() and rows.read_bytes().count(b"\n") >= count)


def test_a_finite_graph_runs_to_its_end(start: Start, here: Path) -> None:
    code, err = ended(start("run", "plant:finite"))
    assert (code, err.splitlines()[-1]) == (0, wording("sums has ended"))
    assert "150 items" in err
    assert json.loads((here / "rows.jsonl").read_text().splitlines()[-1]) == 11_325


@pytest.mark.systems
def test_sigterm_drains_and_a_second_signal_stops(begin: Start, here: Path) -> None:
    command = begin("plant:endless", "--drain-timeout", "9")
    command.send_signal(signal.SIGTERM)
    said(command, "draining, at most 9 s; signal again to stop now")
    code, err = ended(command)
    assert (code, err.splitlines()[-1]) == (0, wording("sums was drained"))
    held = begin("plant:held")
    wait_until((here / "holding").exists)  # before the first item, a drain has nothing to wait for
    held.send_signal(signal.SIGINT)
    said(held, "draining, at most 30 s; signal again to stop now")
    held.send_signal(signal.SIGINT)
    code, err = ended(held)
    assert code == 3
    assert mentions(err, "held was ended early")


@pytest.mark.long
def test_the_command_says_that_its_store_is_locked_and_runs_when_it_is_free(
    start: Start, here: Path, postgres: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    password = urlsplit(postgres).password
    monkeypatch.setenv("PGPASSWORD", unquote(password))
    with closing(sw.PostgresStore(postgres)) as store:
        sw.Graph("other", sw.Replay("n", [1]) >> sw.Count("count")).run_to_end(store=store)
    with psycopg.connect(postgres) as db:
        db.execute("LOCK TABLE streamweave_about, streamweave_checkpoints, streamweave_leases")
        command = start("run", "plant:finite", "--checkpoint", postgres.replace(f":{password}@", "@"))
        assert "lock" in said(command, "the run waits: ")
    code, err = ended(command)
    assert (code, "the run continues after" in err) == (0, True)


@pytest.mark.systems
def test_what_a_killed_run_had_not_finished_is_finished_by_the_next_and_nothing_is_doubled(
    begin: Start, start: Start, here: Path
) -> None:
    store = ("--checkpoint", "state.db", "--checkpoint-every", "0.1")
    (here / "plant.toml").write_text("schema_version = 1\npace = 0.05\n")
    command = begin("plant:finite", *store, "--config", "plant.toml")
    until_rows(here, 10)
    command.kill()
    command.wait(120)
    (here / "plant.toml").write_text("schema_version = 1\npace = 0.001\n")
    again = start("run", "plant:finite", *store, "--config", "plant.toml")
    said(again, "sums: started with 3 nodes, from checkpoint ")
    assert said(again, "warning: the configuration differs from that of checkpoint ").endswith(": pace: 0.05 → 0.001\n")
    assert ended(again)[0] == 0
    rows = [json.loads(line) for line in (here / "rows.jsonl").read_text().splitlines()]
    assert rows == [n * (n + 1) // 2 for n in range(1, 151)]


@pytest.mark.systems
def test_sighup_and_a_changed_file_reload_and_a_bad_one_is_refused(begin: Start, here: Path) -> None:
    settings = here / "plant.toml"
    settings.write_text("schema_version = 1\npace = 0.002\n")
    command = begin("plant:endless", "--config", "plant.toml", "--watch-config", "--history", "journal")
    settings.write_text("schema_version = 1\npace = 0.003\n")
    assert "pace: 0.002 → 0.003" in said(command, "pace")
    settings.write_text("schema_version = 1\npace = -1\n")
    command.send_signal(signal.SIGHUP)
    assert mentions(said(command, "refused"), "pace is -1 in plant.toml")
    command.send_signal(signal.SIGTERM)
    assert ended(command)[0] == 0
    # The refusal may be written before the outcome of the change ahead of it, so the order of the lines is not known.
    outcomes = [version.outcome for version in reversed(Journal(here / "journal", None).versions())]
    assert outcomes[:3] == ["started", "applied", "refused"]


@pytest.mark.long
def test_a_served_run_is_drained_from_elsewhere_with_the_token_that_was_made(
    begin: Start, start: Start, here: Path
) -> None:
    command = start("run", "plant:endless", "--serve", "0", "--token-file", "token")
    url = said(command, "served at ").split()[2]
    assert stat.S_IMODE((here / "token").stat().st_mode) == 0o600
    assert (here / "token").read_text().strip() not in url
    said(command, " running: ")
    drain = start("drain", "--url", url, "--token-file", "token")
    out, err = drain.communicate(timeout=120)
    assert (drain.returncode, err) == (0, "")
    assert mentions(out, "nothing was dropped")
    code, err = ended(command)
    assert (code, err.splitlines()[-1]) == (0, wording("sums was drained"))


def test_a_port_in_use_is_told_with_75_and_nothing_was_taken_in(start: Start, here: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        code, err = ended(start("run", "plant:endless", "--serve", f"127.0.0.1:{port}", "--log", "info:run.jsonl"))
    assert code == 75
    assert (here / "run.jsonl").read_text() == "", "no run was started"
    assert err == wording("the port of --serve is in use", port=port)
    assert [each.name for each in here.iterdir() if each.suffix == ".jsonl" and each.stat().st_size] == []


@pytest.mark.long
def test_bad_settings_an_unreadable_secret_and_a_damaged_store_are_told_with_78(start: Start, here: Path) -> None:
    (here / "bad.toml").write_text("schema_version = 1\npce = 1\npace = -1\n")
    (here / "secret.toml").write_text('schema_version = 1\nkey_file = "/run/nowhere/key"\n')
    (here / "state.db").write_bytes(b"SQLite format 3\0" + os.urandom(4096))
    cases = {
        ("--config", "bad.toml"): ["bad.toml: 2 problems", "did you mean pace?", "pace = -1: must be at least 0"],
        ("--config", "secret.toml"): ["key", "/run/nowhere/key", "No such file or directory"],
        ("--checkpoint", "state.db"): ["state.db is damaged, or not a SQLite file"],
    }
    begun = {options: start("run", "plant:endless", *options) for options in cases}
    for options, words in cases.items():
        code, err = ended(begun[options])
        assert code == 78, err
        assert err.startswith("streamweave-lab: ")
        assert [word for word in words if word not in err] == [], err


def test_a_node_that_fails_ends_the_run_with_70_and_a_log_on_stderr_is_nothing_but_json(
    start: Start, here: Path
) -> None:
    failing, logged = start("run", "plant:failing"), start("run", "plant:failing", "--log", "info")
    code, err = ended(failing)
    assert code == 70
    assert err.splitlines()[-1] == (
        "run failing has failed: invert: ZeroDivisionError('division by zero'); "
        f"raised in {here / 'plant.py'}, line {CODE.splitlines().index(FAILING) + 1}, in <lambda>"
    )
    _, err = logged.communicate(timeout=120)
    assert logged.returncode == 70
    events = [json.loads(line) for line in err.splitlines() if line.startswith("{")]
    assert [event["event"] for event in events][:1] == ["run.started"]
    assert [line for line in err.splitlines() if not line.startswith("{")] == []


@pytest.mark.parametrize(
    ("options", "said"),
    [
        (["--fresh"], wording("fresh goes with --checkpoint")),
        (["--keep", "3"], wording("keep goes with --checkpoint")),
        (["--on-term", "suspend"], wording("--on-term suspend needs --checkpoint")),
        (["--token-file", "x"], wording("token-file goes with --serve")),
        (["--serve", "0", "--tls-cert", "x"], wording("tls-cert and --tls-key go together")),
        (["--serve", "eight"], wording("not an address")),
    ],
)
def test_options_that_say_nothing_are_refused(options: list[str], said: str) -> None:
    from click.testing import CliRunner

    from streamweave_lab.cli.main import main

    answer = CliRunner().invoke(main, ["run", "x:y", *options])
    assert answer.exit_code == 2
    assert mentions(answer.stderr, said)
