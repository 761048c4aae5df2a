"""A login may be a function, which each connection calls. Its result is neither shown nor stored."""

import socket
import subprocess
import sys
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from threading import Lock

import httpx
import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.connectors.web.push.socket_client import connected
from streamweave_lab.errors import RunFailedError, ServerError
from streamweave_lab.ops.logs.records import message
from tests.systems.mqtt.runs import events, failure, got, running, wait_in
from tests.systems.servers.mosquitto import Mosquitto
from tests.systems.servers.redis import RedisProcess
from tests.systems.servers.web import Reply, in_turn
from tests.systems.web.conftest import serve, short_pauses  # noqa: F401 - fixtures
from tests.systems.web.test_websocket import sockets  # noqa: F401 - a fixture

# ruff: noqa: F811 - imported fixtures are arguments too
pytestmark = [pytest.mark.usefixtures("short_pauses"), pytest.mark.filterwarnings("ignore:run '.*:RuntimeWarning")]
ON_WORKERS = pytest.param({"workers": 1, "shards": 2}, marks=pytest.mark.long)


class Tokens:
    """Gives "hush-hush-1", "hush-hush-2" and so on. Like the clients of clouds, it cannot be copied."""

    def __init__(self):
        self._numbers, self._lock = count(1), Lock()

    def new(self):
        return f"hush-hush-{next(self._numbers)}"


def collecting(source):
    return sw.Graph("g", source >> sw.Collect("got"))


@pytest.mark.parametrize("field", ["token", "query", "headers"])
def test_each_request_has_a_new_login_and_an_answer_that_quotes_it_is_masked(serve, field):
    def answer(request):
        seen.append(request.query.get("t") or request.headers["Authorization"].split()[-1])
        return Reply(seen[-1], 401) if len(seen) == 3 else Reply([1], headers={"Link": f"</{len(seen)}>; rel=next"})

    seen, new = [], Tokens().new
    login = {"token": new, "query": lambda: f"t={new()}", "headers": {"Authorization": new}}[field]
    with running(collecting(c.HTTP("in", c.WebServer(address=serve(answer).address, **{field: login})))) as run:
        assert "401" in failure(run)
    assert seen == ["hush-hush-1", "hush-hush-2", "hush-hush-3"]
    assert "hush" not in f"{run.failure} {run.status()}"


def test_events_and_posts_wait_for_the_server_of_their_token(serve):
    tokens = serve(in_turn(Reply(status=503), b"one", Reply(status=503), b"two"))
    site = serve(in_turn(Reply(b"retry: 60000\ndata: 1\n\n", headers={"Content-Type": "text/event-stream"}), b""))
    server = c.WebServer(address=site.address, token=lambda: httpx.get(tokens.address).raise_for_status().text)
    with running(sw.Graph("g", c.SSE("in", server) >> c.HTTPEndpoint("out", server))) as run:
        wait_in(run, lambda: len(site.requests) == 2)
    assert [each.headers["Authorization"] for each in site.requests] == ["Bearer one", "Bearer two"]
    assert "the function for token has raised HTTPStatusError 503" in events(run, "source.waiting")[0]


@pytest.mark.parametrize(
    ("token", "said"),
    [(lambda: {}["hush"], "KeyError in .*line"), (lambda: ["hush"], "not a list"), (lambda: "hush\nx", "one line")],
)
def test_a_wrong_function_fails_the_run_without_its_text_and_blames_no_item(serve, token, said):
    sink = c.HTTPEndpoint("out", c.WebServer(address=serve(in_turn(b"")).address, token=token))
    with pytest.raises(RunFailedError, match=said) as failed:
        sw.Graph("g", sw.Replay("in", [1]) >> sink, sink.error >> sw.Count("bad")).run_to_end()
    assert "hush" not in str(failed.value)


@pytest.mark.systems
@pytest.mark.parametrize("is_sink", [False, True])
def test_each_websocket_has_a_new_header_and_new_first_messages(sockets, is_sink):
    def talk(connection):
        seen.append(f"{connection.request.headers['Authorization']} {connection.recv()}")
        connection.close(1001 if len(seen) == 1 else 4001, seen[-1])

    seen, new = [], Tokens().new
    server = c.WebServer(address=sockets(talk, max_queue=None).address, token=new)
    graph = collecting(c.WebSocket("in", server, send=lambda: [new()]))
    if is_sink:
        graph = sw.Graph("g", sw.Replay("in", range(10**9)) >> c.WebSocketOut("out", server, send=lambda: [new()]))
    with running(graph) as run:
        failure(run)
    assert seen[:2] == ["Bearer hush-hush-1 hush-hush-2", "Bearer hush-hush-3 hush-hush-4"]
    assert "hush" not in f"{run.failure} {run.status()}"


@pytest.mark.systems
def test_a_sink_connects_again_if_the_server_closes_right_after_the_login(sockets, monkeypatch):
    @contextmanager
    def already_closed(*arguments, **options):
        with connected(*arguments, **options) as connection:
            connection.recv_events_thread.join()
            yield connection

    monkeypatch.setattr("streamweave_lab.connectors.web.push.socket_destination.connected", already_closed)
    codes = iter([1001, 4001])
    address = sockets(lambda connection: connection.close(next(codes, 4001))).address
    with running(sw.Graph("g", sw.Replay("in", [1]) >> c.WebSocketOut("out", address))) as run:
        assert "code 4001" in failure(run)


class Shop(sw.Config):
    redis: c.RedisServer


@pytest.mark.systems
@pytest.mark.parametrize("options", [{}, ON_WORKERS])
def test_redis_gets_the_new_password_and_a_resume_takes_another_function(tmp_path, options):
    def rotate_and_add(number):
        redis.client.execute_command("ACL", "SETUSER", "shop", "on", "~*", "+@all", f">hush-hush-{number}")
        (tmp_path / "new").write_text(f"hush-hush-{number}\n")
        (tmp_path / "new").replace(file)
        redis.client.execute_command("ACL", "SETUSER", "shop", "resetpass", f">hush-hush-{number}")
        redis.client.client_kill_filter(user="shop")
        redis.add("in", [{"n": number}])

    file, store = tmp_path / "password", sw.SqliteStore(tmp_path / "state.db")
    with RedisProcess(durable=False) as redis:
        for first in (1, 3):
            rotate_and_add(first)
            server = c.RedisServer(address=redis.address, user="shop").changed(password=file.read_text)
            source = c.Redis("in", lambda shop: shop.redis, "in", config=Shop)
            graph = sw.Graph("g", source >> c.RedisStream("out", server, "out"))
            starting = {"store": store, "resume": first > 1, "checkpoint_every": 0.1, **options}
            with running(graph, Shop(redis=server), ends_by="suspend", **starting) as run:
                wait_in(run, lambda first=first: len(redis.read("out")) == first)
                rotate_and_add(first + 1)
                wait_in(run, lambda first=first: len(redis.read("out")) == first + 1)
                assert "hush" not in str(run.status())
                assert not events(run, "config.differs")
        assert [each["n"] for each in redis.read("out")] == list("1234")
    assert not any(b"hush" in each.read_bytes() for each in tmp_path.glob("state.db*") if each.is_file())


@pytest.mark.systems
def test_mqtt_gets_the_new_password_after_a_restart():
    with Mosquitto(users={"shop": "old"}) as broker:
        server = c.MQTTServer(address=broker.address, user="shop", password=lambda: broker.users["shop"])
        source, copies = c.MQTT("in", server, "a"), c.MQTT("copies", server, "b")
        with running(sw.Graph("g", source >> c.MQTTTopic("out", server, "b"), copies >> sw.Collect("got"))) as run:
            broker.wait_for_subscriber("a")
            broker.wait_for_subscriber("b")
            broker.stop()
            broker.users["shop"] = "new"
            subprocess.run(["mosquitto_passwd", "-b", broker.folder / "passwords", "shop", "new"], check=True)
            broker.start()
            broker.publish("a", [1])
            assert got(run, 1) == [1]


@pytest.mark.parametrize("options", [{}, ON_WORKERS])
def test_a_table_and_a_store_of_postgres_wait_for_the_new_password(postgres, tmp_path, options):
    def password():
        if not (text := file.read_text()):
            raise ConnectionRefusedError
        return text

    def rows():
        return [number for (number,) in db.execute("SELECT n FROM copies ORDER BY n")]

    role, file, lines = f"expiring_{len(options)}", tmp_path / "password", tmp_path / "in.jsonl"
    url = f"postgresql://{role}@{postgres.rpartition('@')[2]}"
    file.write_text("old")
    lines.write_text('{"n": 1}\n')
    graph = sw.Graph(
        "g", c.JSONLines("in", lines, follow=True) >> c.PostgresTable("out", url, "copies", password=password)
    )
    with psycopg.connect(postgres, autocommit=True) as db:
        db.execute(f"CREATE ROLE {role} SUPERUSER LOGIN PASSWORD 'old'; CREATE TABLE copies (n bigint)")
        with running(graph, store=sw.PostgresStore(url, password=password), checkpoint_every=0.2, **options) as run:
            wait_in(run, lambda: rows() == [1])
            file.write_text("")
            db.execute(f"ALTER ROLE {role} PASSWORD 'new'")
            db.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = %s", [role])
            with lines.open("a") as more:
                more.write('{"n": 2}\n')
            wait_in(run, lambda: "the function for password" in str(run.status()))
            file.write_text("new")
            wait_in(run, lambda: rows() == [1, 2])


@pytest.mark.parametrize(
    ("options", "start"),
    [
        ({}, {}),
        ({"redact": lambda port, item: "?"}, {}),
        pytest.param({}, {"workers": 1, "shards": 2}, marks=pytest.mark.long),
    ],
)
def test_the_log_has_our_sentence_about_a_server_and_not_its_answer(serve, options, start):
    sink = c.HTTPEndpoint("out", serve(lambda request: Reply(b"(no) " + request.body, 403)).address)
    with running(sw.Graph("g", sw.Replay("in", ["private"]) >> sink, **options), **start) as run:
        failure(run)
    logged = " ".join(message(each, items=False) for each in run.status().events)
    assert "answered 403 Forbidden; check the token" in logged
    assert "private" not in logged


def test_the_log_leaves_out_the_text_of_a_server_error_that_a_user_has_raised():
    def refuse(item):
        raise ServerError(item)

    with running(sw.Graph("g", sw.Replay("in", ["private"]) >> sw.ForEach("out", refuse))) as run:
        failure(run)
    assert "private" not in " ".join(message(each, items=False) for each in run.status().events)


@pytest.mark.parametrize(
    "fetch",
    [
        "import httpx; httpx.get('http://127.0.0.1:PORT')",
        "import redis; redis.Redis('127.0.0.1', PORT, retry=None).ping()",
        "import confluent_kafka as k; k.Producer({'bootstrap.servers': '127.0.0.1:PORT'}).list_topics(timeout=0.1)",
    ],
)
@pytest.mark.systems
def test_an_outage_at_import_ends_the_service_with_the_code_for_trying_again(tmp_path, fetch):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        (tmp_path / "app.py").write_text(fetch.replace("PORT", str(closed.getsockname()[1])))
        command = [Path(sys.executable).with_name("streamweave-lab"), "run", "app:graph"]
        assert subprocess.run(command, cwd=tmp_path, check=False).returncode == Exit.TRY_AGAIN
