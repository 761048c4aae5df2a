"""A preview over HTTP, on the command line and with %weave."""

from __future__ import annotations

import asyncio
import json
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.errors import ConfigError, RemoteError
from streamweave_lab.jupyter.magics import NotUnderstoodError, WeaveMagics, parse

TOKEN = "a-token-that-nobody-guesses"


def shop() -> sw.Graph:
    rows = sw.Replay("orders", ({"id": n, "amount": n % 10} for n in range(10**9)), every=0.001)
    return sw.Graph(
        "shop", rows >> sw.Filter("large", sw.col("amount") >= sw.setting("minimum", 1)) >> sw.Count("ledger")
    )


@pytest.fixture
def run() -> Iterator[Any]:
    run = shop().start(host="thread")
    yield run
    run.ask("stop").result(60)


@pytest.fixture
def url(run: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    monkeypatch.chdir(tmp_path)
    Path("token").write_text(TOKEN)
    with run.serve(token_file="token") as server:
        yield server.url


def invoke(url: str, line: str) -> Result:
    return CliRunner().invoke(main, shlex.split(line), env={"STREAMWEAVE_URL": url, "STREAMWEAVE_TOKEN_FILE": "token"})


def test_an_attached_run_takes_settings_and_never_code(url: str, run: Any) -> None:
    async def ask() -> None:
        remote = sw.attach(url, token=TOKEN)
        p = await remote.preview({"minimum": 4}, items=100, timeout=120)
        assert p["ledger"].summary == "ledger: 90 → 60 rows (30 removed); the first difference is at large"
        assert (len(p["ledger"].after), p["ledger"].after[0][:6]) == (50, "{'id':")
        assert "<td>removed</td>" in p._repr_html_()
        with pytest.raises(TypeError, match="never code"):
            await remote.preview(shop())
        with pytest.raises(ConfigError, match="did you mean minimum"):
            await remote.preview({"minimun": 4})

    asyncio.run(ask())
    assert run.config.minimum == 1


def test_it_needs_the_token(url: str) -> None:
    async def ask() -> None:
        await sw.attach(url).preview({"minimum": 4}, items=1)

    with pytest.raises(RemoteError, match="token"):
        asyncio.run(ask())


def test_the_command_prints_the_difference(url: str, run: Any) -> None:
    answer = invoke(url, "preview minimum=4 --items 10 --timeout 2min")
    assert answer.exit_code == 0, answer.output
    assert "ledger: 9 → 6 rows (3 removed)" in answer.stdout
    answer = invoke(url, "preview minimum=4 --items 10 --timeout 2min --json")
    assert json.loads(answer.stdout)["sinks"]["ledger"]["rows"]["removed"]["count"] == 3
    assert invoke(url, "preview minimum=many").exit_code == 78
    assert invoke(url, "preview minimum").exit_code == 2
    run.ask("pause").result(60)
    answer = invoke(url, "preview minimum=4")
    assert (answer.exit_code, "the run is paused" in answer.stdout) == (70, True)


def test_the_magic_gives_the_preview_to_await() -> None:
    async def ask() -> Any:
        rows = [{"amount": 1}, {"amount": 5}]
        large = sw.Filter("large", sw.col("amount") >= sw.setting("minimum", 1))
        sw.Graph("small", sw.Replay("orders", rows * 5, every=0.01) >> large >> sw.Count("ledger")).start()
        return await WeaveMagics(shell=None).weave("preview small minimum=4 --timeout 2min")

    p = asyncio.run(ask())
    assert (p.changes, p["ledger"].removed[0]) == (("minimum: 1 → 4",), {"amount": 1})


@pytest.mark.parametrize("line", ["preview", "preview shop", "preview a=1 a=2"])
def test_the_magic_needs_each_value_once(line: str) -> None:
    with pytest.raises(NotUnderstoodError, match="as in %weave preview minimum=40"):
        parse(line)
