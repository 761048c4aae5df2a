"""The source and the sink of WebSockets, against real servers on loopback."""

import asyncio
import json
import logging
import re
import socket
import ssl
import threading
from contextlib import ExitStack, suppress
from itertools import count
from math import inf

import pytest
from pydantic import SecretStr
from websockets.exceptions import ConnectionClosed
from websockets.frames import Close
from websockets.sync.server import serve as serve_sockets

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.web.push import listener, socket_client
from streamweave_lab.errors import AwayError, GraphError, RunFailedError, ServerError
from streamweave_lab.state import outages
from tests.http.server.test_access import certificate  # noqa: F401 - a fixture
from tests.systems.servers.web import Reply, in_turn
from tests.systems.web.pushed import KEY, all_that_shows, graph_of, running, said, slow
from tests.waiting import until, wait_until

pytestmark = [
    pytest.mark.systems,
    pytest.mark.filterwarnings("ignore:.*(missing|may have lost input|had arrived):RuntimeWarning"),
]


class Sockets:
    """A server that calls `talk(connection)`, and then keeps in `heard` what the client sends."""

    def __init__(self, talk, **options):
        self.talk, self.options, self.port = talk, options, 0
        self.connections, self.heard, self.codes = [], [], []
        self.start()
        self.address = f"{'wss' if 'ssl' in options else 'ws'}://127.0.0.1:{self.port}/feed"

    def start(self):
        self._server = serve_sockets(
            self._handle, "127.0.0.1", self.port, logger=logging.Logger("", 99), **self.options
        )
        self.port = self._server.socket.getsockname()[1]
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def stop(self):
        for connection in self.connections:
            with suppress(OSError):
                socket.socket.shutdown(connection.socket, socket.SHUT_RDWR)
        self._server.shutdown()

    def _handle(self, connection):
        self.connections.append(connection)
        with suppress(ConnectionClosed):
            self.talk(connection)
        try:
            while True:
                self.heard.append(connection.recv())
        except ConnectionClosed as closed:
            self.codes.append(closed.rcvd and closed.rcvd.code)


@pytest.fixture
def sockets():
    def start(talk=lambda _: None, **options):
        stack.callback((server := Sockets(talk, **options)).stop)
        return server

    with ExitStack() as stack:
        yield start


def sending(*messages):
    return lambda connection: [connection.send(each) for each in messages]


def read(source, enough, **options):
    async def main():
        async with running(graph_of(source), **options) as run:
            await until(lambda: len(run["all"].items) >= enough, during=run)
        return run

    return asyncio.run(main())


def test_one_line_subscribes_and_reads_text_binary_and_fragments(sockets):
    server = sockets(lambda connection: sending(connection.recv(), b"2", ["[3,", "4]"])(connection))
    run = read(c.WebSocket("in", server.address, send=[{"subscribe": "a"}]), 3)
    assert (run["all"].items, said(run)) == ([{"subscribe": "a"}, 2, [3, 4]], [])
    assert run["in"].guarantee == "at most once"


def test_undecodable_and_oversize_messages_leave_by_error_even_beyond_what_can_be_received(sockets, monkeypatch):
    monkeypatch.setattr(socket_client, "_MIN_RECEIVE_LIMIT", 1000)
    scripts = [sending("{", b'"\xff"', "1" * 500, "1", "1" * 5000), sending("2")]
    server = sockets(lambda connection: scripts.pop(0)(connection))
    run = read(c.WebSocket("in", server.address, max_bytes=100), 2)
    assert (run["all"].items, len(said(run))) == ([1, 2], 1)
    for failure, words in zip(run["bad"].items, ["not JSON", "not utf-8", "has 500 bytes", "too large"], strict=True):
        assert words in str(failure.error)


class Exchange(sw.Config):
    address: str
    key: SecretStr = SecretStr(KEY)


def test_a_server_that_is_away_makes_the_run_not_ready_and_then_gets_the_secret_again(sockets, monkeypatch, caplog):
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)
    caplog.set_level("DEBUG")
    server = sockets(sending("1"))
    source = c.WebSocket("in", lambda s: s.address, send=lambda s: [{"key": s.key}, s.key], config=Exchange)

    async def main():
        server.stop()
        async with running(graph_of(source), config=Exchange(address=server.address)) as run:
            for times in (1, 2):
                await until(lambda: "there is no connection to ws://127.0.0.1" in str(run.status().reasons), during=run)
                server.start()
                await until(lambda n=times: len(run["all"].items) == n == len(server.heard) / 2, during=run)
                await until(lambda: run.status().ready, during=run)
                server.stop()
        return run

    run = asyncio.run(main())
    assert server.heard == [json.dumps({"key": KEY}), KEY] * 2
    assert ["between two connections" in each for each in said(run)] == [True]
    assert KEY not in all_that_shows(run, repr(source), caplog.text)


def test_a_goodbye_and_a_resume_are_gaps_too_and_on_gap_can_make_them_fail(sockets, tmp_path):
    server, store = sockets(lambda connection: (connection.send("1"), connection.close())), sw.FolderStore(tmp_path)
    with pytest.raises(RunFailedError, match="between two connections"):
        graph_of(c.WebSocket("in", server.address, on_gap="fail")).run_to_end(store=store)
    server.talk = sending("2")

    async def main(**options):
        async with running(graph_of(c.WebSocket("in", server.address)), store=store, **options) as run:
            await until(lambda: len(run["all"].items) == 1 + len(options), during=run)
            await run.suspend()
        return said(run)

    assert (asyncio.run(main()), len(asyncio.run(main(resume=True)))) == ([], 1)


@pytest.mark.parametrize("kind", ["source", "sink"])
@pytest.mark.parametrize(("status", "words"), [(401, "401.*check the token"), (200, "200"), (302, "302")])
def test_a_refused_request_fails_at_once_and_no_redirect_gets_the_key(serve, kind, status, words):
    other = serve(in_turn(b""))
    site = serve(in_turn(Reply(status=status, headers={"Location": other.address.replace("http", "ws")})))
    server = c.WebServer(address=site.address.replace("http", "ws"), headers={"X-Key": KEY})
    path = c.WebSocket("in", server) >> sw.Count("n") if kind == "source" else to_socket([1], server)
    with pytest.raises(sw.errors.StreamweaveError, match=words):
        sw.Graph("g", path).run_to_end()
    assert ([each.headers["X-Key"] for each in site.requests], other.requests) == ([KEY], [])


def test_a_refused_login_message_fails_at_once_without_showing_it(sockets):
    server = sockets(lambda connection: connection.close(4001, f"who is {connection.recv()}?"))
    with pytest.raises(RunFailedError, match=r"code 4001 \(who is .*check the credentials") as failure:
        graph_of(c.WebSocket("in", server.address, send=[SecretStr(KEY)])).run_to_end()
    assert KEY not in f"{failure.value} {failure.value.__cause__}"


@pytest.mark.usefixtures("short_pauses")
@pytest.mark.filterwarnings("ignore:.*(waits|continues):RuntimeWarning")
def test_a_refused_login_also_fails_after_a_connection_that_the_server_could_not_serve(sockets):
    codes = [1013, 4001]
    server = sockets(lambda connection: connection.close(codes.pop(0)))
    with pytest.raises(RunFailedError, match="code 4001; check the credentials"):
        graph_of(c.WebSocket("in", server.address)).run_to_end()


def test_a_login_that_has_worked_counts_as_refused_only_after_many_refusals():
    source, refusal = c.WebSocket("in", "ws://127.0.0.1:1"), ConnectionClosed(Close(4001, ""), None)
    times = [-inf, *[inf] * 11]
    kinds = [type(socket_client.error_for_close(source, refusal, connected_at=since)) for since in times]
    assert kinds == [*[AwayError] * 11, ServerError]


@pytest.mark.usefixtures("short_pauses")
@pytest.mark.filterwarnings("ignore:.*(waits|continues):RuntimeWarning")
def test_messages_are_kept_while_the_server_of_their_format_is_away(sockets):
    server, failures = sockets(sending("1", "2", "3")), [ConnectionRefusedError()] * 3

    def decode(data):
        if data == b"2" and failures:
            raise failures.pop()
        return int(data)

    run = read(c.WebSocket("in", server.address, format=decode), 3)
    assert (run["all"].items, said(run), len(server.connections)) == ([1, 2, 3], [], 1)


@pytest.mark.parametrize(
    ("send", "words"),
    [
        ({"a": 1}, "needs a list"),
        ("a", "needs a list"),
        ([{"a": {1}}], "it has a set"),
        (lambda config: [], "needs config="),
    ],
)
def test_a_bad_argument_for_send_is_refused(send, words):
    with pytest.raises(GraphError, match=words):
        c.WebSocket("in", "ws://127.0.0.1:1", send=send)


def test_a_quiet_server_is_kept_and_one_that_answers_no_ping_is_replaced(sockets):
    thaw, pings = threading.Event(), count()

    def talk(connection):
        def answer_three(event, usual=connection.process_event):
            if next(pings) == 2:
                connection.send("1")
                thaw.wait(30)
            usual(event)

        if server.connections[1:]:
            connection.send("2")
        else:
            connection.process_event = answer_three

    server = sockets(talk)
    run = read(c.WebSocket("in", c.WebServer(address=server.address, timeout=0.5)), 2)
    thaw.set()
    assert (run["all"].items, len(said(run))) == ([1, 2], 1)


def test_behind_a_slow_step_a_full_queue_is_reported_and_closes_with_a_proper_goodbye(sockets, monkeypatch):
    monkeypatch.setattr(listener, "MAX_MESSAGES", 100)
    monkeypatch.setattr(listener, "_MAX_FULL_SECONDS", 0.1)
    monkeypatch.setattr(socket_client, "_CLOSE_SECONDS", 600)  # so a close that waits for its timeout fails the test
    server = sockets(sending(*map(str, range(8000))))

    async def main():
        async with running(graph_of(c.WebSocket("in", server.address), slow(0.02))) as run:
            await until(lambda: said(run), during=run)
            await run.drain()
        await until(lambda: server.codes and all(each.name != "connection of in" for each in threading.enumerate()))
        return run

    run = asyncio.run(main())
    assert (run["all"].items, server.codes) == (list(range(len(run["all"].items))), [1000])
    behind, left = sorted(said(run), key=len)
    assert "does not keep up" in behind
    assert int(re.search(r"(\d+) messages had arrived and not entered", left.replace(",", ""))[1]) >= 100


def test_tls_trusts_only_the_given_certificate(sockets, certificate):  # noqa: F811 - the fixture
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(*certificate)
    server = sockets(sending("1"), ssl=tls)
    assert read(c.WebSocket("in", c.WebServer(address=server.address, ca_file=certificate[0])), 1)["all"].items == [1]
    with pytest.raises(RunFailedError, match="is not trusted"):
        graph_of(c.WebSocket("in", server.address)).run_to_end()


# --- The sink ---


def to_socket(items, server, **options):
    return sw.Replay("in", items) >> c.WebSocketOut("out", server, **options)


def heard(server, connections=1):
    wait_until(lambda: len(server.codes) >= connections)
    return server.heard


def test_the_sink_greets_sends_each_item_and_ignores_answers(sockets):
    server = sockets(sending(*["noise"] * 100))
    sink = c.WebSocketOut("out", server.address, send=["hello"])
    run = sw.Graph("g", sw.Replay("in", [{"a": 1}, object(), 2]) >> sink, sink.error >> sw.Collect("bad")).run_to_end()
    assert (heard(server), server.codes, len(run["bad"].items)) == (["hello", '{"a":1}', "2"], [1000], 1)


def test_on_shards_each_item_is_sent_once(sockets):
    handshakes = []  # the run can end before the server's handler has noted its connection
    server = sockets(process_request=lambda _, request: handshakes.append(request))
    sw.Graph("g", to_socket([b"%d" % n for n in range(30)], server.address, format="bytes")).run_to_end(shards=2)
    assert sorted(heard(server, len(handshakes)), key=int) == [b"%d" % n for n in range(30)]


def test_a_resume_after_a_crash_sends_nothing_twice(sockets, tmp_path):
    server, store = sockets(), sw.FolderStore(tmp_path)

    async def crash():
        path = sw.Replay("in", range(300), every=0.01) >> c.WebSocketOut("out", server.address)
        async with running(sw.Graph("g", path), store=store) as run:
            await until(lambda: server.heard, during=run)

    asyncio.run(crash())
    run = sw.Graph("g", to_socket(range(300), server.address)).run_to_end(store=store, resume=True)
    assert heard(server, 2) == [str(n) for n in range(300)]
    assert ["may be lost" in each for each in said(run, "sink.gap")] == [True]


def test_the_sink_waits_for_a_server_that_is_away_and_reports_the_break(sockets, monkeypatch):
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)
    server = sockets()

    async def main():
        path = sw.Replay("in", range(10**6), every=0.005) >> c.WebSocketOut("out", server.address)
        async with running(sw.Graph("g", path)) as run:
            await until(lambda: server.heard, during=run)
            server.stop()
            await until(lambda: "there is no connection" in str(run.status().reasons), during=run)
            before = len(server.heard)
            server.start()
            await until(lambda: len(server.heard) > before + 10 and run.status().ready, during=run)
        return run

    assert ["may not have arrived" in each for each in said(asyncio.run(main()), "sink.gap")] == [True]
    numbers = list(map(int, heard(server, 2)))
    assert numbers == sorted(set(numbers))


def test_the_warning_of_a_break_has_the_code_but_not_the_reason_which_may_quote_an_item(sockets):
    scripts = [lambda connection: connection.close(1011, f"cannot store {connection.recv()}"), sending()]
    server = sockets(lambda connection: scripts.pop(0)(connection))

    async def main():
        path = sw.Replay("in", range(10**6), every=0.005) >> c.WebSocketOut("out", server.address)
        async with running(sw.Graph("g", path)) as run:
            await until(lambda: len(server.connections) == 2 and said(run, "sink.gap"), during=run)
        return run

    (warning,) = said(asyncio.run(main()), "sink.gap")
    assert "code 1011" in warning
    assert "cannot store" not in warning


@pytest.mark.long
def test_source_and_sink_run_on_workers(sockets, tmp_path):
    feed, target = sockets(sending(*map(str, range(500)))), sockets()

    async def main():
        graph = sw.Graph(
            "g", c.WebSocket("in", feed.address, send=[SecretStr(KEY)]) >> c.WebSocketOut("out", target.address)
        )
        async with running(graph, workers=2, store=sw.SqliteStore(tmp_path / "state.db")) as run, asyncio.timeout(120):
            await until(lambda: len(target.heard) >= 500, during=run)
            await run.drain()

    asyncio.run(main())
    assert (sorted(map(int, target.heard)), feed.heard) == (list(range(500)), [KEY])
