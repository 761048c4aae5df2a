"""A function in `format=` may need a server, such as a schema registry. Its troubles are not those of a message."""

import asyncio
import errno
import socket
import ssl
import urllib.error

import httpx
import pytest
from confluent_kafka.schema_registry.error import SchemaRegistryError

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.state import outages
from tests.systems.shared.board import Board, FromBoard, ToBoard, numbers
from tests.systems.shared.test_formats import read, write
from tests.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore:.*(waits|continues):RuntimeWarning")


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch):
    monkeypatch.setattr(outages, "_FIRST_BACKOFF", 0.005)
    monkeypatch.setattr(outages, "_LONGEST_BACKOFF", 0.01)
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)


def of_registry(status, code=-1):
    return SchemaRegistryError(status, code, "not now")


def of_httpx(status):
    return httpx.HTTPStatusError("no", request=None, response=httpx.Response(status))


def of_urllib(status):
    error = urllib.error.HTTPError("http://registry", status, "no", None, None)
    error.close()  # it is also a file, and Python 3.14 warns if that stays open
    return error


class Registry:
    """Fails for the message 1 with each of `errors` in turn."""

    def __init__(self, *errors):
        self.errors = list(errors)

    def __deepcopy__(self, _):
        return self

    def __call__(self, value):
        if int(value) == 1 and self.errors:
            raise self.errors.pop(0)
        return int(value) if isinstance(value, bytes) else str(value)


@pytest.mark.parametrize("error_with", [of_registry, of_httpx, of_urllib])
def test_the_status_in_the_error_of_a_client_decides_whether_it_may_pass(error_with):
    passing = [each for each in (400, 401, 404, 408, 409, 429, 500, 501, 503) if outages.may_pass(error_with(each))]
    assert passing == [408, 429, 500, 503]
    (last := error_with(404)).__context__ = TimeoutError()
    assert not outages.may_pass(last)


@pytest.mark.parametrize(
    "error", [socket.gaierror(), OSError(errno.EHOSTUNREACH, "no route"), httpx.RemoteProtocolError("it hung up")]
)
def test_a_server_without_a_name_or_a_route_may_come_back(error):
    assert outages.may_pass(error)


def test_a_source_waits_for_what_may_pass_and_then_refuses_only_the_message_that_is_to_blame():
    assert read(numbers(3), format=Registry(of_registry(503), of_registry(429))) == ([0, 1, 2], [])
    good, (bad,) = read(numbers(3), format=Registry(of_registry(503), of_registry(404, 40403)))
    assert (good, bad.item) == ([0, 2], b"1")


def test_a_refused_login_fails_the_source_and_blames_no_message():
    with pytest.raises(RunFailedError, match=r"format= is refused by its server.*401.*check its login"):
        read(numbers(3), format=Registry(of_registry(503), of_registry(401)))


@pytest.mark.parametrize(
    "error",
    [OSError(ssl.SSLCertVerificationError()), httpx.ProxyError("403"), of_registry(404, 404), of_registry(302)],
)
def test_a_bad_certificate_proxy_or_address_fails_source_and_sink_and_blames_no_message(error):
    with pytest.raises(RunFailedError, match="check its address, its proxy and the certificates"):
        read(numbers(3), format=Registry(error))
    with pytest.raises(RunFailedError, match="check its address, its proxy and the certificates"):
        write(range(3), format=Registry(error))


def test_a_source_stays_not_ready_although_its_own_server_answers():
    registry, board = Registry(*[of_registry(503)] * 10_000), Board(numbers(3), ends=False)

    async def main():
        run = sw.Graph("g", (source := FromBoard(board, format=registry)) >> sw.Collect("all")).start()
        await until(lambda: "format= cannot reach its server" in str(run.status().reasons), during=run)
        run[source.name]._take_totals({})
        assert not run.status().ready
        registry.errors.clear()
        await until(lambda: run["all"].items == [0, 1, 2] and run.status().ready, during=run)
        await run.stop()
        return sorted(each.event for each in run.events if each.event.startswith("source."))

    assert asyncio.run(main()) == ["source.continued", "source.waiting"]


class ToBoardOnce(ToBoard):
    guarantee = "effectively once"


def test_a_sink_waits_for_what_may_pass_and_then_refuses_only_the_item_that_is_to_blame():
    assert write(range(3), format=Registry(of_registry(503), ConnectionRefusedError())) == (numbers(3), [])
    written, (bad,) = write(range(3), format=Registry(of_registry(503), of_registry(422)))
    assert (written, bad.item) == ([b"0", b"2"], 1)
    with pytest.raises(RunFailedError, match="format= is refused by its server"):
        write(range(3), format=Registry(of_registry(403)))


@pytest.mark.parametrize("options", [{}, {"shards": 2}])
@pytest.mark.parametrize("kind", [ToBoard, ToBoardOnce])
def test_a_sink_that_has_waited_writes_all_items_in_their_order(kind, options):
    sink = kind(board := Board(), format=Registry(*[of_registry(503)] * 3))
    sw.Graph("g", sw.Replay("in", range(3000)) >> sink).run_to_end(**options)
    assert board.written == numbers(3000)


@pytest.mark.parametrize("kind", [ToBoard, ToBoardOnce])
def test_no_checkpoint_passes_the_items_that_a_sink_holds(kind, tmp_path):
    registry, board, store = Registry(*[of_registry(503)] * 10_000), Board(), sw.FolderStore(tmp_path)
    other = FromBoard(Board(ends=False))
    graph = sw.Graph("g", sw.Replay("items", range(3)) >> kind(board, format=registry), other >> sw.Count("n"))

    async def main():
        run = graph.start(store=store, checkpoint_every=0.01)
        await until(lambda: len(registry.errors) < 9_990, during=run)
        assert "out waits: the function in format=" in str(run.status().reasons)
        await run.stop()
        registry.errors.clear()
        run = graph.start(store=store, resume=True)
        await until(lambda: set(board.written) == set(numbers(3)), during=run)
        await run.stop()

    asyncio.run(main())
