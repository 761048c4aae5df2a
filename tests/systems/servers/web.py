"""A real web server on loopback, whose answers a test decides."""

import json
import socket
import ssl
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlsplit


class Request(NamedTuple):
    method: str
    path: str
    query: dict
    headers: Any
    body: bytes


class Reply(NamedTuple):
    body: Any = b""
    """Bytes, or a value that is sent as JSON."""
    status: int = 200
    headers: dict | None = None


HANG_UP = Reply(status=0)


class WebSite:
    """`answer(request)` returns a Reply, or only its body. `requests` has all that came."""

    def __init__(self, answer, *, tls=None):
        self.answer, self.requests, self.port = answer, [], 0
        self._tls, self._server, self._connections = tls, None, []

    @property
    def address(self):
        return f"{'https' if self._tls else 'http'}://127.0.0.1:{self.port}"

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        self._server = _Server(("127.0.0.1", self.port), _Handler)
        self._server.site, self.port = self, self._server.server_port
        if self._tls:
            self._server.socket = self._tls.wrap_socket(self._server.socket, server_side=True)
        Thread(target=self._server.serve_forever, args=[0.01], daemon=True).start()

    def stop(self):
        server, self._server = self._server, None
        if server is not None:
            server.shutdown()
            server.server_close()
        while self._connections:
            with suppress(OSError):
                socket.socket.shutdown(self._connections.pop(), socket.SHUT_RDWR)


def in_turn(*replies):
    """Return an `answer` that gives these replies, and then the last for ever."""
    left = list(replies)
    return lambda _: left.pop(0) if left[1:] else left[0]


class _Server(ThreadingHTTPServer):
    def finish_request(self, request, address):
        self.site._connections.append(request)
        with suppress(ConnectionError, ssl.SSLError):
            super().finish_request(request, address)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        parts, body = urlsplit(self.path), self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = Request(self.command, parts.path, dict(parse_qsl(parts.query)), self.headers, body)
        self.server.site.requests.append(request)
        reply = self.server.site.answer(request)
        reply = reply if isinstance(reply, Reply) else Reply(reply)
        if reply is HANG_UP:
            self.close_connection = True
            return
        body = reply.body if isinstance(reply.body, bytes) else json.dumps(reply.body).encode()
        self.send_response_only(reply.status)
        for name, value in {"Content-Length": len(body), **(reply.headers or {})}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        self.do_GET()
