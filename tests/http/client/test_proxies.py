"""What operators are told where a proxy stands between them and a run."""

from __future__ import annotations

import http.client
import json
import socket
import threading
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from click.testing import CliRunner, Result

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.errors import NotAllowedError, UnreachableError
from streamweave_lab.http.server.server import Server
from tests.http.helpers import TOKEN, Speed, running
from tests.messages import mentions, wording

Answer = tuple[int, dict[str, str], bytes]


class Proxy:
    """Listens on this machine, and answers as `answer(handler)` says."""

    def __init__(self, answer: Callable[[BaseHTTPRequestHandler], Answer]) -> None:
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                status, headers, body = answer(self)
                self.send_response(status)
                for name, value in {**headers, "Content-Length": str(len(body))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

            do_POST = do_GET  # noqa: N815

            def log_message(self, *_: Any) -> None:
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_address[1]}"
        self._thread = threading.Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.01})

    def __enter__(self) -> Proxy:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


def passing_on(server: Server, host: str) -> Callable[[BaseHTTPRequestHandler], Answer]:
    """Ask the run, by another name."""

    def ask(handler: BaseHTTPRequestHandler) -> Answer:
        body = handler.rfile.read(int(handler.headers.get("Content-Length", 0)))
        connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)
        headers = {name: value for name, value in handler.headers.items() if name.lower() != "host"}
        connection.request(handler.command, handler.path, body, {**headers, "Host": host})
        answer = connection.getresponse()
        told = answer.read()
        connection.close()
        return answer.status, {"Content-Type": answer.headers["Content-Type"]}, told

    return ask


@pytest.fixture
def served() -> Iterator[sw.LocalRun]:
    with running("behind", Speed()) as run:
        yield run


def asked(url: str, *command: str) -> Result:
    return CliRunner().invoke(main, [*command, "--url", url], env={"STREAMWEAVE_TOKEN": TOKEN})


@pytest.mark.parametrize(
    "command", [("status",), ("explain",), ("top", "--once"), ("drain",), ("config", "show"), ("config", "history")]
)
def test_every_command_names_a_changed_host_and_the_remedy(served: sw.LocalRun, command: tuple[str, ...]) -> None:
    with served.serve(token=TOKEN) as server, Proxy(passing_on(server, "flights.example.org")) as proxy:
        result = asked(proxy.url, *command)
    assert result.exit_code == 75
    assert mentions(result.output, "the Host header is not allowed")
    assert mentions(result.output, "a Host header behind a proxy")


def test_attach_says_the_same_in_the_words_of_python(served: sw.LocalRun) -> None:
    with (
        served.serve(token=TOKEN) as server,
        Proxy(passing_on(server, "flights.example.org")) as proxy,
        pytest.raises(UnreachableError, match=wording("the certificate does not fit the host")),
    ):
        sw.attach(proxy.url, TOKEN)


def test_a_name_that_the_server_was_given_is_answered(served: sw.LocalRun) -> None:
    with (
        served.serve(token=TOKEN, hosts=("flights.example.org",)) as server,
        Proxy(passing_on(server, "flights.example.org")) as proxy,
    ):
        assert asked(proxy.url, "status").exit_code == 0


@pytest.mark.parametrize(
    ("answer", "error", "said"),
    [
        ((302, {"Location": "/login?next=secret"}, b""), UnreachableError,
         wording("a redirect to a login page")),
        ((401, {"WWW-Authenticate": "Basic realm=x", "Content-Type": "text/html"}, b"<h1>401</h1>"), NotAllowedError,
         wording("a proxy refuses the request")),
        ((403, {"Content-Type": "application/json"}, b'{"message": "no"}'), NotAllowedError,
         wording("HTTP status 403")),
        ((502, {"Content-Type": "text/html"}, b"<h1>Bad Gateway</h1>"), UnreachableError,
         wording("a proxy does not reach the run")),
        ((200, {"Content-Type": "text/html"}, b"<form>"), UnreachableError,
         wording("not a run but a page")),
    ],
)  # fmt: skip
def test_what_a_proxy_answers_itself_is_told_as_its_own(answer: Answer, error: type[Exception], said: str) -> None:
    with Proxy(lambda _: answer) as proxy, pytest.raises(error, match=said) as raised:
        sw.attach(proxy.url, TOKEN)
    assert "secret" not in str(raised.value)


@pytest.mark.parametrize("path", ["/live", "/ready", "/startup", "/metrics"])
def test_a_load_balancer_that_speaks_http_1_0_without_a_host_is_answered(served: sw.LocalRun, path: str) -> None:
    with served.serve(token=TOKEN) as server, socket.create_connection(("127.0.0.1", server.port), 60) as probe:
        probe.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        answer = probe.makefile("rb").read()
    assert answer.split(b"\r\n")[0].endswith(b" 200 OK")
    if path != "/metrics":
        assert "status" in json.loads(answer.partition(b"\r\n\r\n")[2])
