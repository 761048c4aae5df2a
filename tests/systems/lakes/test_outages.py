"""The sinks wait for a store or a catalog that is away, explain a lasting refusal, and show no secret."""

import asyncio
import sqlite3
import traceback
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import quote

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.checkpoints import commit_calls
from streamweave_lab.engine.questions.code import CodeQuestion
from streamweave_lab.engine.questions.routing import answer_of
from streamweave_lab.engine.questions.settings import SettingsQuestion
from tests.postgres import PASSWORD, Server
from tests.systems.lakes.job import Steady
from tests.systems.lakes.scene import KINDS, Scene, short_pauses  # noqa: F401 - a fixture
from tests.systems.mqtt.runs import events, failure, running, wait_in
from tests.systems.servers.relay import Relay
from tests.waiting import until
from tests.warned import warnings_among

pytestmark = [pytest.mark.filterwarnings("ignore:run '.*:RuntimeWarning"), pytest.mark.usefixtures("short_pauses")]
WRONG = "wrong-secret-5512-never-shown"


@pytest.fixture(autouse=True)
def _short_silence(monkeypatch):
    monkeypatch.setattr(commit_calls, "SILENT_SECONDS", 1.0)


def steady(scene, login=None, **options):
    graph = sw.Graph("g", Steady("rows") >> scene.sink(login))
    return running(graph, store=scene.folder / "state.db", checkpoint_every=0.1, **{"ends_by": "drain"} | options)


def position(run):
    return run.status().node("rows").position


def wait_for_outage(run):
    """Wait until the run says in each of its ways that the sink waits."""

    def is_shown():
        status = run.status()
        incidents = [(each.cause, each.node) for each in status.incidents]
        return not status.ready and events(run, "sink.waiting") and ("server away", "out") in incidents

    wait_in(run, is_shown)


def wait_for_recovery(run):
    before = position(run) or 0
    wait_in(run, lambda: events(run, "sink.continued") and run.status().ready and position(run) > before + 1000)


def shown_by(run, scene):
    """Return all that a person or a program can learn from a run, its sink and its files."""
    error = run.failure
    texts = [run.status().model_dump_json(), run.explain(), repr(run.graph["out"]), vars(run.graph["out"])]
    texts += traceback.format_exception(error) if error else []
    # A run that has just ended removes its lock, and moves SQLite's log into the database. So that is read last.
    for file in sorted(filter(Path.is_file, scene.folder.glob("state.db*")), reverse=True):
        with suppress(FileNotFoundError):
            texts.append(file.read_bytes())
    return " ".join(map(str, texts))


@pytest.mark.one_case_in(8)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("trouble", ["refuse", "freeze"])
def test_a_store_that_goes_away_is_an_incident_and_the_run_continues_exactly(s3, s3_relay, tmp_path, kind, trouble):
    scene = Scene(kind, s3, s3_relay, tmp_path)
    with steady(scene) as run:
        wait_in(run, scene.has_rows)
        getattr(s3_relay, trouble)()
        try:
            wait_for_outage(run)
            assert s3.secret not in shown_by(run, scene)
        finally:
            s3_relay.mend()
        wait_for_recovery(run)
    scene.check(position(run))


@pytest.mark.one_case_in(8)
@pytest.mark.parametrize("kind", ["parquet", "delta", "iceberg"])
@pytest.mark.parametrize("trouble", ["refuse", "freeze"])
def test_a_store_that_is_away_at_the_start_is_waited_for(s3, s3_relay, tmp_path, kind, trouble):
    scene = Scene(kind, s3, s3_relay, tmp_path)
    getattr(s3_relay, trouble)()
    with steady(scene) as run:
        try:
            wait_in(run, lambda: events(run, "sink.waiting") and not run.status().ready)
        finally:
            s3_relay.mend()
        wait_for_recovery(run)
    scene.check(position(run))


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS)
def test_a_line_that_is_cut_again_and_again_does_not_fail_the_run(s3, s3_relay, tmp_path, kind):
    scene = Scene(kind, s3, s3_relay, tmp_path)
    pattern = {"parquet": rb"PUT \S*parquet", "iceberg": rb"(PUT|POST) \S*/metadata/"}.get(kind, rb"PUT \S*_delta_log/")
    with steady(scene) as run:
        wait_in(run, scene.has_rows)
        s3_relay.lose_answer(pattern, 24)
        wait_in(run, lambda: s3_relay.lost == 24)
    scene.check(position(run))


@pytest.mark.long
def test_a_resume_waits_for_the_store_of_an_iceberg_table_whose_catalog_answers(s3, s3_relay, tmp_path, monkeypatch):
    monkeypatch.setattr(commit_calls, "FIRST_ANSWER_PATIENCE", 120.0)
    scene = Scene("iceberg", s3, s3_relay, tmp_path)
    with steady(scene, ends_by="suspend") as run:
        wait_in(run, scene.has_rows)
    s3_relay.refuse()
    with steady(scene, resume=True) as run:
        try:
            wait_in(run, lambda: "shop.sales cannot be used now" in str(run.status().reasons))
        finally:
            s3_relay.mend()
        wait_for_recovery(run)
    scene.check(position(run))


@pytest.mark.parametrize("kind", ["parquet", "delta"])
def test_a_store_that_has_never_answered_fails_the_run_and_is_named(s3, s3_relay, tmp_path, kind, monkeypatch):
    monkeypatch.setattr(commit_calls, "FIRST_ANSWER_PATIENCE", 0.2)
    scene = Scene(kind, s3, s3_relay, tmp_path)
    s3_relay.refuse()
    with steady(scene) as run:
        said = failure(run)
    assert scene.url in said
    assert "cannot be reached" in said
    assert "list-type" not in said
    assert s3.secret not in shown_by(run, scene)


def with_secret(login, secret):
    return {name: secret if "secret" in name.lower() else value for name, value in login.items()}


LOGINS = [
    *((kind, way) for kind in ("parquet", "delta") for way in ("options", "delta_options", "environment")),
    ("iceberg", "iceberg_properties"),
]


def login_by(way, s3, secret, monkeypatch):
    """Return the options for a secret, or put it into the environment."""
    login = with_secret(getattr(s3, way), secret)
    if way != "environment":
        return login
    for name, value in login.items():
        monkeypatch.setenv(name, value)
    return {}


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize(("kind", "way"), LOGINS)
def test_a_wrong_secret_fails_the_run_with_the_remedy_and_is_not_shown(s3, tmp_path, monkeypatch, kind, way):
    scene = Scene(kind, s3, s3, tmp_path)
    with steady(scene, login_by(way, s3, WRONG, monkeypatch)) as run:
        said = failure(run)
    assert "check the credentials" in said
    assert WRONG not in shown_by(run, scene)
    assert s3.keys(scene.url) == []


@pytest.mark.parametrize("kind", ["parquet", "delta"])  # SeaweedFS makes a bucket for pyiceberg's first PUT
def test_a_missing_bucket_fails_the_run_with_the_remedy_and_is_not_created(s3, tmp_path, kind):
    scene = Scene(kind, s3, s3, tmp_path)
    scene.url = "s3://missing/sales"
    with steady(scene) as run:
        said = failure(run)
    assert "s3://missing/sales" in said
    assert "create the bucket" in said
    assert [each["Name"] for each in s3.client.list_buckets()["Buckets"]] == ["bucket"]


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("kind", "way"), LOGINS)
def test_no_view_of_a_working_sink_has_its_secret(s3, tmp_path, monkeypatch, kind, way):
    scene = Scene(kind, s3, s3, tmp_path)

    async def main():
        graph = sw.Graph("g", Steady("rows") >> scene.sink(login_by(way, s3, s3.secret, monkeypatch)))
        run = graph.start(store=tmp_path / "state.db", checkpoint_every=0.1)
        await until(lambda: position(run), during=run)
        answers = [await answer_of(run, question("out")) for question in (CodeQuestion, SettingsQuestion)]
        await run.suspend()
        return f"{answers} {shown_by(run, scene)}", position(run)

    shown, sent = asyncio.run(main())
    assert s3.secret not in shown
    scene.check(sent)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", ["parquet", "delta", "iceberg"])
def test_a_resume_takes_other_credentials(s3, s3_relay, tmp_path, monkeypatch, kind):
    scene = Scene(kind, s3, s3, tmp_path)
    later = [s3_relay.iceberg_properties] if kind == "iceberg" else [s3_relay.delta_options, {}]
    sent = 0
    for login in (None, *later):
        if login == {}:
            login_by("environment", s3, s3.secret, monkeypatch)
        with steady(scene, login, resume=True, ends_by="suspend") as run:
            wait_in(run, lambda run=run, sent=sent: (position(run) or 0) > sent + 500)
        assert [each.message for each in warnings_among(run.status().events) if "wait" not in each.event] == []
        sent = position(run)
    scene.check(sent)


@pytest.mark.long
def test_a_catalog_that_is_locked_is_waited_for(s3, tmp_path):
    scene = Scene("iceberg", s3, s3, tmp_path)
    login = s3.iceberg_properties | {"uri": f"sqlite:///{tmp_path}/catalog.db?timeout=0.05"}
    with steady(scene, login) as run, closing(sqlite3.connect(tmp_path / "catalog.db", timeout=60)) as catalog:
        wait_in(run, scene.has_rows)
        catalog.execute("BEGIN EXCLUSIVE")
        wait_for_outage(run)
        catalog.rollback()
        wait_for_recovery(run)
    scene.check(position(run))


@pytest.mark.long
def test_a_catalog_in_postgres_that_restarts_is_waited_for_and_its_password_is_not_shown(s3, tmp_path):
    scene = Scene("iceberg", s3, s3, tmp_path)
    with Server() as server:
        uri = server.url.replace("postgresql:", "postgresql+psycopg:")
        sink = scene.sink(s3.iceberg_properties | {"uri": uri})
        graph = sw.Graph("g", Steady("rows") >> sink)
        with running(graph, store=tmp_path / "state.db", checkpoint_every=0.1, ends_by="drain") as run:
            wait_in(run, lambda: sum(name.endswith(".parquet") for name in s3.keys(scene.url)) > 4)
            server.stop()
            try:
                wait_for_outage(run)
                shown = shown_by(run, scene)
                assert PASSWORD not in shown
                assert quote(PASSWORD, safe="") not in shown
            finally:
                server.start()
            wait_for_recovery(run)
        with sink._catalog.connected() as catalog:
            ids = catalog.load_table("shop.sales").scan().to_arrow()["id"].to_pylist()
    assert sorted(ids) == [*range(position(run))]


@pytest.mark.parametrize("uri", ["http://ada:{}@127.0.0.1:{}", "postgresql+psycopg://ada:{}@127.0.0.1:{}/shop"])
def test_a_catalog_that_has_never_answered_fails_the_run_without_its_password(s3, tmp_path, monkeypatch, uri):
    monkeypatch.setattr(commit_calls, "FIRST_ANSWER_PATIENCE", 0.2)
    scene = Scene("iceberg", s3, s3, tmp_path)
    with Relay(s3.port) as closed:
        closed.refuse()
        with steady(scene, s3.iceberg_properties | {"uri": uri.format(WRONG, closed.port)}) as run:
            said = failure(run)
    assert "shop.sales" in said
    assert "refused" in said
    assert WRONG not in shown_by(run, scene)
