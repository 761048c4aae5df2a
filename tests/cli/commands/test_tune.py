"""`tune` and `config set` against a run that this process serves, and the commands that read [tune.NODE] in a file."""

from __future__ import annotations

import asyncio
import json
import runpy
import shlex
import sys
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path

import numpy as np
import pytest
from click import UsageError
from click.testing import CliRunner, Result

import streamweave_lab as sw
from streamweave_lab.cli.commands import status as status_command
from streamweave_lab.cli.commands.config import _value_of
from streamweave_lab.cli.main import main
from streamweave_lab.config.secrets import MASK
from streamweave_lab.errors import RemoteError
from streamweave_lab.http.client.attached import attached as attached_runs
from streamweave_lab.http.server import routes
from streamweave_lab.http.server.access import Limits
from streamweave_lab.jupyter.magics import WeaveMagics
from streamweave_lab.status.advice.offer import offer

Ask = Callable[[str], Result]

CODE = """
import asyncio
import streamweave_lab as sw

async def slow(row):
    await asyncio.sleep(0.05)
    return row

def shop(*steps, rows=3):
    path = sw.Replay("rows", range(rows), time=float) >> sw.MapAsync("tax", slow, concurrency=4)
    for step in steps:
        path = path >> step
    return sw.Graph("shop", path >> sw.Count("count"))

def plain():
    return shop()

def with_setting(rows=3):
    least, at = sw.setting("least", -50, le=50), sw.setting("at", "a")
    valid = sw.Filter("valid", (sw.col("n") > least) & (sw.col("at") != at))
    return shop(sw.Map("row", lambda n: {"n": n, "at": "b"}), valid, rows=rows)

graph = with_setting()
"""


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    (tmp_path / "tunedshop.py").write_text(CODE)
    (tmp_path / "tuned.toml").write_text("[tune.tax]\nconcurrency = 8\n")
    (tmp_path / "both.toml").write_text("least = 3\n[tune.tax]\nconcurrency = 8\n")
    (tmp_path / "wrong.toml").write_text("[tune.tx]\nconcurrency = 8\n")
    (tmp_path / "token").write_text("a-token-that-nobody-guesses")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    yield tmp_path
    sys.modules.pop("tunedshop", None)


@pytest.fixture
def run() -> Iterator[sw.LocalRun]:
    run = runpy.run_path("tunedshop.py")["with_setting"](rows=10**9).start(host="thread")
    yield run
    run.ask("stop").result(60)


@pytest.fixture
def url(run: sw.LocalRun) -> Iterator[str]:
    with run.serve(token_file="token", limits=Limits(rate=1e6, burst=1_000_000)) as server:
        yield server.url


@pytest.fixture
def ask(url: str) -> Ask:
    return lambda line: invoke(line, STREAMWEAVE_URL=url, STREAMWEAVE_TOKEN_FILE="token")


def invoke(line: str, **environ: str) -> Result:
    return CliRunner().invoke(main, shlex.split(line), env=environ)


def rows_of(answer: Result) -> list[list[str]]:
    assert answer.exit_code == 0, answer.output
    return [line.split() for line in answer.stdout.splitlines()[1:]]


def test_tune_changes_several_nodes_lists_the_values_and_is_undone_by_a_rollback(ask: Ask, run: sw.LocalRun) -> None:
    answer = ask("tune tax concurrency=16 timeout=1min rows lag=70s --why 'the API is slow'")
    assert (answer.exit_code, answer.stdout.splitlines()[:2]) == (
        0,
        ["shop: version 2 is in force", "  tune.tax.concurrency: 4 → 16"],
    )
    assert (run.history.of(2).who, run.history.of(2).why) == ("http", "the API is slow")
    assert ["rows", "lag", "70s", "runtime"] in rows_of(ask("tune"))
    assert ["tune.tax.timeout", "60", "runtime", "live"] in rows_of(ask("config show"))
    assert ask("config rollback").exit_code == 0
    assert json.loads(ask("tune tax --json").stdout) == {"tax": {"concurrency": 4, "timeout": None}}


def test_a_command_stops_asking_the_run_when_it_ends_also_with_an_error(ask: Ask, url: str) -> None:
    for line, code in (("tune tax concurrency=16", 0), ("tune tx", 78)):
        answer = ask(line)  # it holds the frames of the command, so the garbage collector cannot do this
        assert answer.exit_code == code
        assert url not in [remote.url for remote in attached_runs().values()]


def test_config_set_refuses_a_secret_without_showing_it() -> None:
    with pytest.raises(UsageError, match="key is a secret") as caught:
        _value_of("key", "hush", present=MASK)
    assert "hush" not in str(caught.value)


@pytest.mark.systems
def test_a_wrong_line_says_what_to_write_and_changes_nothing(ask: Ask, run: sw.LocalRun) -> None:
    for line, code, said in (
        ("tune concurrency=16", 2, "name the node first"),
        ("tune tax concurrency=16 rows", 2, "'rows' is followed by no value"),
        ("tune tax concurrency=16 concurrency=8", 2, "is given twice"),
        ("tune tx", 78, "did you mean 'tax'?"),
        ("tune tax concurrency=16 rows lag=soon", 78, "must be a number of seconds"),
        ("tune tax ordered=no", 78, "edit the code and restart it with the same --checkpoint"),
        ("config set least", 2, "is not a name with a value"),
        ("config set least=51", 78, "must be at most 50"),
        ("config set least=NaN", 78, "least"),
        ("config set lest=1", 78, "did you mean least?"),
    ):
        answer = ask(line)
        assert (answer.exit_code, said in answer.output) == (code, True), answer.output
    assert run.status().config.version == 1


def test_config_set_takes_a_value_as_the_kind_that_the_setting_has(ask: Ask, run: sw.LocalRun) -> None:
    assert ask("config set least=0 at=12").exit_code == 0
    assert run.config.public() == {"least": 0, "at": "12"}


@pytest.mark.systems
def test_status_and_explain_print_a_command_that_makes_the_offered_change(
    url: str, run: sw.LocalRun, monkeypatch: pytest.MonkeyPatch
) -> None:
    tuning = {"tax": {"concurrency": 16}, "rows": {"lag": 70}}
    advice = offer(run.status(), "slots", "tax", diagnosis="slow", tuning=tuning, label="Raise it", price="more calls")
    monkeypatch.setattr(status_command, "advice_in", lambda _: (advice,))
    for command in ("status", "explain"):
        line = invoke(f"{command} --url {url} --token-file token").stdout.splitlines()[-1]
        assert invoke(line.removeprefix("Make the change with: streamweave-lab")).exit_code == 0
    assert run.config.public()["tune"] == tuning


@pytest.mark.systems
def test_an_attached_run_sends_any_duration_and_has_wrong_values_refused_by_the_run(url: str) -> None:
    async def check(attached: sw.Run) -> None:
        assert (await attached.tune("rows", lag=timedelta(minutes=1), idle_after=np.timedelta64(5, "s"))).applied
        assert attached.ask("tune", node="tax", concurrency=np.int64(8)).result(60).applied
        for wrong in (timedelta(seconds=3), float("inf"), object()):
            assert "must be a whole number" in (await attached.tune("tax", concurrency=wrong)).refused[0]

    attached = sw.attach(url, token_file="token")
    asyncio.run(check(attached))
    assert attached.status().config.values["tune"] == {"rows": {"lag": 60, "idle_after": 5}, "tax": {"concurrency": 8}}
    attached.detach()


def test_the_magic_tunes_in_its_own_name(run: sw.LocalRun) -> None:
    async def report():
        return await WeaveMagics(shell=None).weave("tune shop rows lag=70s")

    assert asyncio.run(report()).applied
    assert (run.status().tunable["rows"]["lag"], run.history.of(2).who) == (70, "magic")


@pytest.mark.systems
def test_a_process_without_the_route_is_called_older(run: sw.LocalRun, monkeypatch: pytest.MonkeyPatch) -> None:
    routes._description()  # it is cached, so it must not be made from the shortened table
    monkeypatch.setattr(routes, "TABLE", tuple(row for row in routes.TABLE if row.path != "/tune"))
    with run.serve() as server:
        attached = sw.attach(server.url, server.token)
        with pytest.raises(RemoteError, match="cannot tune, because its process has an older release"):
            asyncio.run(attached.tune("tax", concurrency=16))
        attached.detach()


@pytest.mark.parametrize(
    "command", ["validate", "config show", "config diff", "deploy kubernetes --image a:1 --to k8s"]
)
def test_a_file_is_checked_against_the_graph_before_any_start(command: str) -> None:
    for graph, file, code, said in (
        ("plain", "tuned", 0, ""),
        ("graph", "both", 0, ""),
        ("plain", "wrong", 78, "did you mean tax?"),
        ("plain", "both", 78, "say --config-class NAME"),
    ):
        answer = invoke(f"{command} tunedshop:{graph} --config {file}.toml")
        assert (answer.exit_code, said in answer.output) == (code, True), answer.output


def test_the_environment_tunes_a_graph_that_has_neither_settings_nor_a_file() -> None:
    shown = invoke("config show tunedshop:plain", STREAMWEAVE_TUNE__TAX__CONCURRENCY="8")
    assert rows_of(shown) == [
        ["tune.tax.concurrency", "8", "environment", "STREAMWEAVE_TUNE__TAX__CONCURRENCY", "live"]
    ]
    assert invoke("validate tunedshop:plain", STREAMWEAVE_TUNE__TX__CONCURRENCY="8").exit_code == 78
    assert invoke("config diff tunedshop:plain --config tuned.toml").stdout == "tune.tax.concurrency: 4 → 8\n"
