"""`streamweave-lab diagnose` at a real address and real stores, and the link of the first runbook."""

from __future__ import annotations

import asyncio
import json
import os
from contextlib import closing
from functools import partial
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.engine.events.trends import TrendWatch
from streamweave_lab.http.client.leader import RunClient
from streamweave_lab.recording.starts import MAX_STARTS, StartNote
from streamweave_lab.runbooks import diagnose as diagnosis
from streamweave_lab.runbooks.diagnose import Cause, Diagnosis
from streamweave_lab.runbooks.diagnose.next_runbook import next_runbook
from streamweave_lab.status.incidents.incident import IncidentStatus
from tests.cli.conftest import silent_url  # noqa: F401 - a fixture
from tests.recording.shop import ended, shop
from tests.waiting import wait_until

pytestmark = pytest.mark.usefixtures("patient_record")


def ask(*arguments, **options):
    empty = dict.fromkeys(name for name in os.environ if name.startswith("STREAMWEAVE_"))
    return CliRunner().invoke(main, ["diagnose", *map(str, arguments)], env=empty, **options)


def test_the_address_shows_what_is_going_on_and_a_wrong_token_is_a_cause(tmp_path, monkeypatch):
    monkeypatch.setattr(diagnosis, "diagnose", partial(diagnosis.diagnose, patience=0.01))
    (token := tmp_path / "token").write_text("a-token-that-is-long-enough")
    (wrong := tmp_path / "wrong").write_text("another-token")
    rows = sw.Replay("rows", range(100_000), every=0.01)
    run = sw.Graph("shop", rows >> sw.Count("out")).start(host="thread")
    try:
        with run.serve(token_file=token) as server:
            wait_until(lambda: run.status().ready)
            run.ask("pause").result(60)
            said = ask("--url", server.url, "--token-file", token)
            refused = ask("--url", server.url, "--token-file", wrong, "--json")
    finally:
        run.ask("stop").result(60)
    assert (said.exit_code, said.stdout.partition(" (")[0]) == (70, "shop: paused")
    assert f"streamweave-lab runbook not_ready --url {server.url} --token-file {token}" in said.stdout
    assert json.loads(refused.stdout)["cause"] == "token refused"


@pytest.mark.parametrize("has_route", [True, False], ids=["this release", "an older one"])
def test_ended_incidents_come_from_the_address_if_it_has_them(tmp_path, monkeypatch, has_route):
    over = IncidentStatus("1", "server away", "rows", "trouble", "it was away", began=1.0, ended=2.0)
    monkeypatch.setattr(TrendWatch, "incidents", lambda *_: (over,))
    get = RunClient.get
    if not has_route:
        monkeypatch.setattr(RunClient, "get", lambda http, path, **how: get(http, path.replace("inci", "no"), **how))
    (token := tmp_path / "token").write_text("a-token-that-is-long-enough")
    run = sw.Graph("shop", sw.Replay("rows", range(100_000), every=0.01) >> sw.Count("out")).start(host="thread")
    try:
        with run.serve(token_file=token) as server:
            wait_until(lambda: run.status().ready)
            found = asyncio.run(diagnosis.diagnose(server.url, token_file=token, patience=0.01))
    finally:
        run.ask("stop").result(60)
    assert (found.cause, over in [each.incident for each in found.hints]) == ("healthy", has_route)


@pytest.mark.parametrize("kind", ["state/", "state.db", "postgres"])
def test_each_kind_of_store_says_why_its_run_is_down(tmp_path, request, monkeypatch, kind):
    place = request.getfixturevalue(kind) if kind == "postgres" else f"{tmp_path}/{kind}"
    if password := urlsplit(place).password:  # the command takes none
        monkeypatch.setenv("PGPASSWORD", unquote(password))
        place = place.replace(f":{password}@", "@")
    ended(shop({"price": 1}), place)
    assert (ask("--store", place).exit_code, json.loads(ask("--store", place, "--json").stdout)["cause"]) == (
        0,
        "finished",
    )
    ended(shop({}), place)
    said = ask("--store", place, "--json")
    found, text = json.loads(said.stdout), ask("--store", place).stdout
    assert (said.exit_code, found["cause"], found["runbook"]) == (70, "node failed", "it_starts_again_and_again")
    assert "docs/failures.md#a-poison-item\nOr open the runbook with: streamweave-lab runbook a_poison_item " in text
    assert (found["findings"][0]["node"], found["findings"][0]["is_over"]) == ("read", False)
    assert "KeyError('price')" in found["findings"][0]["evidence"][0]


def test_without_evidence_the_cause_is_unknown_and_nothing_is_made(tmp_path, silent_url):  # noqa: F811
    said = ask("--url", silent_url, "--store", tmp_path / "state.db")
    assert (said.exit_code, said.stdout.splitlines()[0]) == (75, "unknown")
    assert silent_url in said.stdout
    assert f"there is no store at {tmp_path / 'state.db'}" in said.stdout
    assert list(tmp_path.iterdir()) == []


def test_a_log_comes_through_a_pipe():
    said = ask("--log", "-", input='{"event": "run.starting"}\n{"event": "run.refused", "message": "no such file"}')
    assert (said.exit_code, said.stdout.partition(" (")[0]) == (70, "start refused")


@pytest.mark.parametrize(
    ("arguments", "code"),
    [((), 2), (("--url", "ftp://shop"), 2), (("--store", "postgresql://me:secret@127.0.0.1/shop"), 78)],
)
def test_bad_options_are_refused(arguments, code):
    said = ask(*arguments)
    assert said.exit_code == code
    assert "secret" not in said.output


def test_notes_of_starts_are_few_and_count_only_for_their_graph(tmp_path):
    store = sw.FolderStore(tmp_path)
    with closing(store.record_shelf()) as shelf:
        StartNote(shelf).begin()
        assert list(tmp_path.iterdir()) == []  # a first start that is refused leaves nothing
        ended(shop(), store)
        for graph in ["shop"] * MAX_STARTS + ["", "another"]:
            (note := StartNote(shelf)).begin()
            note.update(how="refused", graph=graph)
    assert [start.graph for start in sw.read_record(store).starts] == ["shop"] * (MAX_STARTS - 2) + [""]
    assert asyncio.run(diagnosis.diagnose(store=tmp_path)).cause == "start refused"


def test_the_link_opens_a_runbook_that_has_the_address(tmp_path, monkeypatch):
    found, url = Diagnosis(Cause.PAUSED, "shop", (), (), ()), "http://127.0.0.1:9464"
    monkeypatch.chdir(tmp_path)
    link = next_runbook(found, url=url, token_file="token", store="")
    text = link.path.read_text(encoding="utf-8")
    assert f"url = '{url}'" in text
    assert f"token_file = '{tmp_path / 'token'}'" in text
    assert f'href="{link.path.as_posix()}"' in link._repr_html_()
    monkeypatch.chdir(link.path.parent)
    assert next_runbook(found, url=url).path == Path("not_ready.ipynb")
    assert next_runbook(found, url="http://127.0.0.1:9465").path != Path("not_ready.ipynb")
