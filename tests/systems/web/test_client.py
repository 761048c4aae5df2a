"""A WebServer keeps its secrets, and its client tells an outage from a refusal."""

import gzip
import logging
import socket
import ssl
import tracemalloc
import zlib
from contextlib import closing
from threading import Thread

import pytest
from pydantic import ValidationError

from streamweave_lab.connector_base.http_rules import proxy_for, web_origin
from streamweave_lab.connectors import WebServer
from streamweave_lab.connectors.web.client import TooLargeError, WebClient
from streamweave_lab.errors import AwayError, ServerError
from tests.http.server.test_access import certificate  # noqa: F401 - a fixture
from tests.systems.servers.web import HANG_UP, Reply, in_turn

KEY = "a-secret-of-a-test"


def get(address, most=2**20, body=None, **fields):
    client = WebClient(WebServer(address=address, **fields))
    with closing(client), client.send("GET" if body is None else "POST", body=body) as answer:
        return answer.read(most)


def test_no_secret_shows_in_a_server():
    server = WebServer(address=f"https://ada:{KEY}@127.0.0.1/rows?key={KEY}#top", headers={"X-Api-Key": KEY})
    assert KEY not in f"{server} {server!r} {server.model_dump_json()}"
    assert (str(server), server.url()) == ("https://127.0.0.1/rows", f"https://127.0.0.1/rows?key={KEY}")
    assert WebServer(**server.model_dump()) == server


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"address": f"127.0.0.1/rows?key={KEY}"}, "must look like"),
        ({"address": "http://127.0.0.1:port"}, "must look like"),
        ({"token": KEY, "user": "ada"}, "only one of"),
        ({"token": f"{KEY}\nX: 1"}, "one line"),
        ({"headers": {f"Key: {KEY}": ""}}, "one word"),
    ],
)
def test_a_server_that_cannot_work_is_refused_without_its_secret(fields, said):
    with pytest.raises(ValidationError, match=said) as caught:
        WebServer(**{"address": "http://127.0.0.1"} | fields)
    assert KEY not in str(caught.value)


def test_credentials_are_sent_and_not_logged(serve, caplog):
    caplog.set_level(logging.DEBUG)
    site = serve(in_turn(b"yes"))
    assert get(f"{site.address}/?key={KEY}", token=f"{KEY}\n", headers={"user-agent": "ours"}) == b"yes"
    get(site.address.replace("//", "//ada:p%40ss@"))
    bearer, basic = site.requests
    assert (bearer.query, bearer.headers["Authorization"]) == ({"key": KEY}, f"Bearer {KEY}")
    assert (bearer.headers.get_all("User-Agent"), basic.headers["Authorization"]) == (["ours"], "Basic YWRhOnBAc3M=")
    assert KEY not in caplog.text


@pytest.mark.parametrize(
    ("reply", "kind"),
    [
        *((Reply(status=status), AwayError) for status in (408, 425, 429, 500, 503, 522)),
        *((Reply(status=status), ServerError) for status in (304, 400, 401, 403, 404, 501, 505)),
        (Reply(status=403, headers={"X-RateLimit-Remaining": "0"}), AwayError),
        (HANG_UP, AwayError),
        (Reply(b"half", headers={"Content-Length": 8, "Connection": "close"}), AwayError),
        (Reply(gzip.compress(b"rows")[:-4], headers={"Content-Encoding": "gzip"}), AwayError),
        (Reply(b"rows", headers={"Content-Encoding": "gzip"}), ServerError),
        (Reply(b"rows", headers={"Content-Encoding": "br"}), ServerError),
        (Reply(status=302, headers={"Location": "/"}), ServerError),
        (Reply(status=302, headers={"Location": "mailto:ada"}), ServerError),
    ],
)
def test_an_outage_is_told_from_a_refusal(serve, reply, kind):
    site = serve(in_turn(reply))
    with pytest.raises(kind, match=site.address) as caught:
        get(f"{site.address}/?key={KEY}")
    assert KEY not in str(caught.value)
    assert kind is ServerError or caught.value.backoff


def test_a_refusal_quotes_the_server_without_secrets(serve):
    site = serve(in_turn(Reply(f"{KEY}-1 and\n{KEY}-2 have expired\x1b".encode(), 401)))
    with pytest.raises(ServerError, match=r"401 Unauthorized \(\*+ and \*+ have expired\); check the token"):
        get(f"{site.address}/?n=1&key={KEY}-1", headers={"Authorization": f"Token {KEY}-2"})


@pytest.mark.parametrize(
    ("asked", "seconds"),
    [("7", 7), ("Wed, 21 Oct 2015 07:30:00 GMT", 120), ("9" * 400, 3600), ("Fri, 31 Dec 9999 23:59:59 GMT", 3600),
     ("Wed, 21 Oct 2015 07:00:00 GMT", 0), ("-5", 0), ("soon", 0)],
    ids=lambda value: str(value)[:30],
)  # fmt: skip
def test_retry_after_may_be_a_date_or_huge(serve, asked, seconds):
    site = serve(in_turn(Reply(status=429, headers={"Retry-After": asked, "Date": "Wed, 21 Oct 2015 07:28:00 GMT"})))
    with pytest.raises(AwayError) as caught:
        get(site.address)
    assert (caught.value.retry_after, caught.value.backoff or seconds > 0) == (seconds, True)


def test_a_server_that_is_stopped_or_silent_is_away(serve):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"http://127.0.0.1:{silent.getsockname()[1]}"
        with pytest.raises(AwayError, match="did not answer in time"):
            get(address, timeout=0.02)
    with pytest.raises(AwayError, match="there is no connection"):
        get(address)


def test_a_redirect_takes_credentials_only_to_the_same_origin(serve):
    other = serve(in_turn(b"there"))
    site = serve(in_turn(*(Reply(status=307, headers={"Location": to}) for to in ("/moved", other.address))))
    assert get(f"{site.address}?key={KEY}", token=KEY, headers={"X-Api-Key": KEY}) == b"there"
    assert (site.requests[1].path, site.requests[1].headers["X-Api-Key"]) == ("/moved", KEY)
    assert KEY not in f"{other.requests[0].headers} {other.requests[0].query}"


def test_a_redirect_never_drops_the_body_of_a_post(serve):
    site = serve(in_turn(*(Reply(status=status, headers={"Location": "/moved"}) for status in (308, 302))))
    with pytest.raises(ServerError, match="would drop the body"):
        get(site.address, body=b"rows")
    assert [each.body for each in site.requests] == [b"rows"] * 2


@pytest.mark.parametrize("size", [0, 5, 2**16, 2**17 + 1])
def test_packed_answers_are_unpacked(serve, size):
    packed = {"gzip": gzip.compress(b"a" * size) + gzip.compress(b"b"), "deflate": zlib.compress(b"a" * size + b"b")}
    site = serve(lambda request: Reply(packed[request.path[1:]], headers={"Content-Encoding": request.path[1:]}))
    assert get(f"{site.address}/gzip") == get(f"{site.address}/deflate") == b"a" * size + b"b"


def test_a_packed_answer_is_bounded_while_it_is_unpacked(serve):
    site = serve(in_turn(b"", Reply(gzip.compress(bytes(30 * 2**20)), headers={"Content-Encoding": "gzip"})))
    get(site.address)
    tracemalloc.start()
    try:
        with pytest.raises(TooLargeError, match="more than 1,048,576 bytes"):
            get(site.address)
        assert tracemalloc.get_traced_memory()[1] < 8 * 2**20
    finally:
        tracemalloc.stop()


def test_another_thread_can_interrupt_an_answer(serve):
    site = serve(in_turn(Reply(b"more to come", headers={"Content-Length": 99})))
    with closing(WebClient(WebServer(address=site.address))) as client, client.send() as answer:
        blocks = answer.blocks()
        assert next(blocks) == b"more to come"
        Thread(target=answer.interrupt).start()
        with pytest.raises(AwayError, match="was lost"):
            next(blocks)


@pytest.mark.systems
def test_tls_checks_the_server_and_shows_our_certificate_only_to_it(serve, certificate):  # noqa: F811 - the fixture
    cert, key = certificate
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=cert)
    tls.load_cert_chain(cert, key)
    tls.verify_mode = ssl.CERT_REQUIRED
    plain, other = serve(in_turn(b"")), serve(in_turn(b""), tls=tls)
    site = serve(
        in_turn(b"yes", *(Reply(status=302, headers={"Location": to.address}) for to in (plain, other))), tls=tls
    )
    files = {"ca_file": cert, "cert_file": cert, "key_file": key}
    assert get(site.address, **files) == b"yes"
    with pytest.raises(ServerError, match="not secure"):
        get(site.address, **files)
    with pytest.raises((ServerError, AwayError)):  # the reset may overtake the alert of TLS 1.3
        get(site.address, **files)
    assert plain.requests == other.requests == []
    with pytest.raises(ServerError, match=r"is not trusted.*ca_file"):
        get(site.address)
    with pytest.raises(ServerError, match="no secure connection"):
        get(plain.address.replace("http", "https"), ca_file=cert)


def test_the_proxy_of_the_environment_is_used(serve, monkeypatch):
    proxy, site = serve(in_turn(b"proxy")), serve(in_turn(b"site"))
    monkeypatch.setenv("http_proxy", proxy.address)
    monkeypatch.setenv("no_proxy", "")
    assert get(site.address) == b"proxy"
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    assert get(site.address) == b"site"


def test_no_proxy_may_name_the_default_port_that_the_address_leaves_out(monkeypatch):
    monkeypatch.setenv("https_proxy", "127.0.0.1:3128")
    monkeypatch.setenv("no_proxy", "api.example:443")
    assert proxy_for(web_origin("https", "api.example", None)) is None
    assert proxy_for(web_origin("https", "api.example", 8443)) == "http://127.0.0.1:3128"


@pytest.mark.parametrize("entry", ["::1", "[::1]", "[::1]:8080"])
def test_no_proxy_may_name_an_address_of_ipv6_with_or_without_brackets(monkeypatch, entry):
    monkeypatch.setenv("http_proxy", "127.0.0.1:3128")
    monkeypatch.setenv("no_proxy", entry)
    assert proxy_for(web_origin("http", "::1", 8080)) is None
