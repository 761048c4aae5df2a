"""All live sources and sinks find their server, wait for it and hide its secrets in the same way."""

import asyncio
from datetime import timedelta

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.connectors import WebServer
from streamweave_lab.errors import AwayError, ConfigError, GraphError, RunFailedError, ServerError
from streamweave_lab.state.outages import Outage
from streamweave_lab.status.health import ready
from streamweave_lab.testing.loop import run_virtual
from tests.systems.shared.board import Board, FromBoard, ToBoard, numbers
from tests.waiting import until


class Shop(sw.Config):
    board: ServerSettings


@pytest.mark.parametrize(
    ("given", "address", "user", "password"),
    [
        ("x://ada:s3cret@host:1/0", "x://host:1/0", "ada", "s3cret"),
        ("x://:s3cret@host", "x://host", None, "s3cret"),
        ("x://ada:p%40ss@host", "x://host", "ada", "p@ss"),
        ("x://ada:p/a?s@s@host/path", "x://host/path", "ada", "p/a?s@s"),
        ("x://ada@[::1]:1", "x://[::1]:1", "ada", None),
        ("https://host:8443/users/@ada", "https://host:8443/users/@ada", None, None),
        (" a:9092,b:9092\n", "a:9092,b:9092", None, None),
    ],
)
def test_a_login_in_the_address_moves_to_its_fields(given, address, user, password):
    for server in (
        FromBoard(Board(), given).server,
        FromBoard(Board(), SecretStr(given)).server,
        Shop(board=given).board,
    ):
        assert (server.address, server.user) == (address, user)
        assert (server.password and server.password.get_secret_value()) == password


@pytest.mark.parametrize(("server", "said"), [("", "empty"), (9092, "not a int"), (lambda s: s.board, "config=")])
def test_a_wrong_server_is_named_when_the_node_is_drawn(server, said):
    with pytest.raises(GraphError, match=said):
        ToBoard(Board(), server)


def test_a_run_without_the_configuration_of_its_server_says_what_to_give():
    graph = sw.Graph("g", FromBoard(Board(), lambda s: s.board, config=Shop) >> sw.Count("n"))
    with pytest.raises((RunFailedError, ConfigError, GraphError), match="config=Shop"):
        graph.run_to_end()


def test_the_password_comes_from_the_environment_and_a_new_one_counts_from_the_next_connection():
    async def main():
        board = Board(ends=False)
        environ = {"STREAMWEAVE_BOARD__ADDRESS": "x://host", "STREAMWEAVE_BOARD__PASSWORD": "first one"}
        graph = sw.Graph("g", FromBoard(board, lambda s: s.board, config=Shop) >> sw.Count("n"))
        run = graph.start(config=Shop.load(environ=environ))
        await asyncio.sleep(1)
        await run.configure(**{"board.password": "second one"})
        board.error = AwayError("restarting")
        await asyncio.sleep(1)
        await run.stop()
        return [each.password.get_secret_value() for each in (board.logins[0], board.logins[-1])]

    assert run_virtual(main()) == ["first one", "second one"]


@pytest.mark.parametrize("is_source", [True, False])
def test_a_refusal_fails_at_once_whatever_caused_it_and_does_not_show_the_password(is_source):
    async def main():
        board, address = Board(), "x://ada:s3cret@host"
        board.error = ServerError(f"the server says {'no ' * 100}and the password s3cret isn't right")
        board.error.__cause__ = ConnectionResetError()
        line = (
            FromBoard(board, address) >> sw.Count("n") if is_source else sw.Replay("a", [1]) >> ToBoard(board, address)
        )
        run = sw.Graph("g", line).start()
        with pytest.raises(RunFailedError, match="isn't right") as failure:
            await run.done()
        assert "s3cret" not in f"{failure.value} {run.status().model_dump_json()} {run.explain()}"
        assert board.calls == 1

    asyncio.run(main())


def test_a_graph_that_redacts_shows_the_remedy_and_not_what_the_server_has_quoted():
    board = Board()
    board.error = ServerError("the shop answered 403 (Ada (7) may not order); check the token")
    graph = sw.Graph("g", FromBoard(board) >> sw.Count("n"), redact=lambda port, item: "hidden")
    with pytest.raises(RunFailedError, match="the shop answered 403; check the token"):
        graph.run_to_end()


def test_a_server_that_asks_for_a_pause_gets_it_and_the_run_says_so_at_once():
    outage = Outage("source", "in", str, lambda *_: None)
    assert outage.failed(AwayError("too many requests", retry_after=90), 0, is_virtual=False) == 90
    assert outage.why == "too many requests"


def test_pauses_grow_to_half_a_minute_for_servers_of_others_and_begin_anew_after_a_success():
    outage, error = Outage("source", "in", str, lambda *_: None), AwayError("503", backoff=True)
    assert [outage.failed(error, 0, is_virtual=False) for _ in range(9)] == [0.25, 0.5, 1, 2, 4, 8, 16, 30, 30]
    outage.passed(100)
    assert outage.failed(error, 100, is_virtual=False) == 0.25


@pytest.mark.systems
def test_a_paused_run_knows_its_backlog_and_notices_that_its_server_goes_and_comes():
    async def main():
        board = Board(numbers(10), ends=False)
        run = sw.Graph("g", FromBoard(board) >> sw.Collect("all")).start()
        await until(lambda: len(run["all"].items) == 10, during=run)
        await run.pause()
        board.log |= dict(enumerate(numbers(25)))
        await until(lambda: run.status().node("in").backlog == 15, during=run)
        board.error = AwayError("nobody answers")
        await until(lambda: "in waits: nobody answers" in run.status().reasons, during=run)
        board.error = None
        await until(lambda: "source.continued" in [each.event for each in run.events], during=run)
        await run.resume()
        await until(lambda: len(run["all"].items) >= 25, during=run)
        await run.drain()
        assert run["all"].items == list(range(25))

    asyncio.run(main())


def test_a_server_that_says_nothing_makes_the_run_not_ready_and_does_not_hold_up_its_end(monkeypatch):
    monkeypatch.setattr(FromBoard, "_longest_silence", 0.3)

    async def main():
        board = Board(numbers(3), ends=False)
        run = sw.Graph("g", FromBoard(board) >> sw.Count("n")).start()
        await until(lambda: run["n"].count == 3, during=run)
        board.is_free.clear()
        try:
            await until(lambda: "has not answered" in " ".join(run.status().reasons), during=run)
            assert (await run.drain()).complete
        finally:
            board.is_free.set()

    asyncio.run(main())


def test_a_server_that_says_nothing_does_not_hold_up_a_suspend(monkeypatch, tmp_path):
    monkeypatch.setattr(FromBoard, "_longest_acknowledging", 0.1)

    async def main():
        board = Board(numbers(3), ends=False)
        run = sw.Graph("g", FromBoard(board) >> sw.Count("n")).start(store=sw.FolderStore(tmp_path))
        await until(lambda: run["n"].count == 3, during=run)
        board.is_free.clear()
        try:
            assert (await run.suspend(timeout=8)).committed
        finally:
            board.is_free.set()

    asyncio.run(main())


def test_a_checkpoint_waits_for_the_rows_of_an_at_least_once_sink_and_they_do_not_wait_for_it(tmp_path):
    async def main():
        board, queue = Board(), sw.Queue("in")
        run = sw.Graph("g", queue >> ToBoard(board)).start(store=sw.FolderStore(tmp_path))
        await run.checkpoint()
        before = run.status().checkpoint.committed
        await run["in"].put(1)
        await until(lambda: board.written == [b"1"], during=run)
        assert run.status().checkpoint.committed == before
        board.error = AwayError("nobody answers")
        await run["in"].put(2)
        await until(lambda: run.status().node("out").held, during=run)
        checkpoint, calls = asyncio.ensure_future(run.checkpoint()), board.calls
        await until(lambda: board.calls > calls + 4, during=run)
        assert not checkpoint.done()
        board.error = None
        assert (await checkpoint).committed
        assert board.written == [b"1", b"2"]
        await run.stop()

    asyncio.run(main())


@pytest.mark.parametrize(
    ("given", "shown"),
    [
        ("https://chat.example/services/T01/B02/a1B2c3D4e5F6g7H8i9J0k1L2", "https://chat.example/services/T01/B02/…"),
        ("https://chat.example/bot12345:AAE-abcdefghijklmnop/send?to=1", "https://chat.example/…"),
        (
            "https://shop.example/v2/orders_of_the_last_seven_days",
            "https://shop.example/v2/orders_of_the_last_seven_days",
        ),
    ],
)
def test_a_key_in_the_path_of_a_webhook_is_used_and_not_shown(given, shown):
    server = WebServer(address=given)
    assert (server.url(), str(server), server.address) == (given, shown, shown.rstrip("…"))
    assert server.changed(timeout=1).url() == given


@pytest.mark.parametrize("given", [120, "120", "2min", timedelta(minutes=2)])
def test_the_timeout_of_a_web_server_is_any_duration(given):
    assert WebServer(address="https://shop.example", timeout=given).timeout == 120


def test_a_timeout_that_is_no_duration_is_refused_with_examples():
    with pytest.raises(ValueError, match=r"timeout must be a duration.*5min"):
        WebServer(address="https://shop.example", timeout="soon")


def test_a_caller_who_waits_for_the_end_of_an_endless_source_is_told(monkeypatch):
    monkeypatch.setattr("streamweave_lab.connectors.messages.source._ENDLESS_AFTER", 0)
    with pytest.warns(RuntimeWarning, match="which has none; put a Take behind it"):
        sw.Graph("g", FromBoard(Board(numbers(1))) >> sw.Count("n")).run_to_end()


def test_an_idle_sink_does_not_call_a_server_reachable_that_its_source_misses():
    async def main():
        board = Board(ends=False)
        run = sw.Graph("g", FromBoard(board) >> ToBoard(board)).start()
        await asyncio.sleep(60)
        board.error = AwayError("nobody answers")
        await asyncio.sleep(5)
        status = run.status()
        await run.stop()
        return status

    status = run_virtual(main())
    assert [node.server.is_reachable for node in status.nodes] == [False, None]
    assert ready(status).since >= 60


def test_a_look_at_the_first_items_of_a_quiet_stream_ends_on_shards_too():
    graph = sw.Graph("look", FromBoard(Board(numbers(2), ends=False)) >> sw.Take("two", 2) >> sw.Collect("seen"))
    assert graph.run_to_end(shards=3)["seen"].items == [0, 1]
