"""Shop: a small local HTTP API that can be told to fail, for trying out sources and sinks of your own.

A source can page through its orders, and a sink can post charges. The failures are those that such code must survive: a
busy server, a refused request, and a lost answer after the charge was made.
"""

from __future__ import annotations

import json
import re
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any, Self

_PAGE_SIZE = 3
_MAX_BODY_BYTES = 1000
_Answer = tuple[HTTPStatus, dict[str, Any]]


class Shop:
    """Serves orders and takes charges on a free loopback port, in a thread, until it is closed.

    - `GET /orders?offset=3` skips three orders, and returns up to three: `{"orders": [{"id": 4, "pizzas": 1}, …]}`.
    - `POST /charges` takes `{"order": 4, "euros": 9}`. If the header `Idempotency-Key` repeats that of an earlier
      charge, nothing is charged: the answer is the same, or 422 if the charges differ.

    The first charge of each order in `lose_answers` is made, but its connection closes without an answer. Orders in
    `declines` get 402. Each request takes `delay` seconds. The shop keeps all charges and their keys in memory.
    """

    def __init__(
        self, orders: int = 7, *, lose_answers: Iterable[int] = (), declines: Iterable[int] = (), delay: float = 0.0
    ) -> None:
        self.orders = orders
        """How many orders there are. Increase it to add new ones."""
        self.busy = 0
        """How many of the next requests get 503."""
        self.requests = 0
        """How many requests have been processed."""
        self.charges: list[dict[str, Any]] = []
        """The charges that were made, oldest first."""
        self._lose_answers = set(lose_answers)
        self._declines = set(declines)
        self._delay = delay
        self._charge_by_key: dict[str, dict[str, Any]] = {}
        self._lock = threading.Lock()  # each request has a thread of its own
        self._closed = threading.Event()
        self._server = _ShopServer(("127.0.0.1", 0), _ShopHandler)
        self._server.shop = self
        self.url = f"http://127.0.0.1:{self._server.server_address[1]}"
        # The server looks every 0.05 s whether it must stop, so that `close` is quick.
        threading.Thread(target=self._server.serve_forever, args=(0.05,), name="shop", daemon=True).start()

    @property
    def charged(self) -> list[int]:
        """The id of the order of each charge, oldest first."""
        return [charge["order"] for charge in self.charges]

    def close(self) -> None:
        """Stop serving, and free the port. Safe to call twice."""
        self._closed.set()
        self._server.shutdown()
        self._server.server_close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _answer(self, work: Callable[[], _Answer | None]) -> _Answer | None:
        """Count a request, and return the result of `work`, or 503 while the shop is busy. None means no answer."""
        self._closed.wait(self._delay)  # a sleep that `close` cuts short
        with self._lock:
            self.requests += 1
            if self.busy > 0:
                self.busy -= 1
                return HTTPStatus.SERVICE_UNAVAILABLE, {"error": "the shop is busy; try again"}
            return work()

    def _page(self, path: str) -> _Answer:
        """Answer a GET with one page of orders."""
        if not (match := re.fullmatch(r"/orders(?:\?offset=([0-9]{1,12}))?", path)):
            return HTTPStatus.NOT_FOUND, {"error": "ask for /orders?offset=N, with a whole number of 0 or more"}
        ids = range(int(match[1] or 0) + 1, self.orders + 1)[:_PAGE_SIZE]
        return HTTPStatus.OK, {"orders": [{"id": n, "pizzas": 1 + n % 4} for n in ids]}

    def _charge(self, path: str, charge: Any, key: str | None) -> _Answer | None:
        """Answer a POST of a charge with the idempotency `key`. Return None if the answer is to be lost."""
        if path != "/charges":
            return HTTPStatus.NOT_FOUND, {"error": "post to /charges"}
        if not isinstance(charge, dict) or any(type(charge.get(name)) is not int for name in ("order", "euros")):
            return HTTPStatus.BAD_REQUEST, {"error": 'send short JSON with whole numbers: {"order": 4, "euros": 9}'}
        if key in self._charge_by_key:
            if self._charge_by_key[key] != charge:
                return HTTPStatus.UNPROCESSABLE_ENTITY, {"error": "this key belongs to another charge; use a new one"}
            return HTTPStatus.CREATED, charge
        if charge["order"] in self._declines:
            return HTTPStatus.PAYMENT_REQUIRED, {"error": "the card was declined"}
        self.charges.append(charge)
        if key:
            self._charge_by_key[key] = charge
        if charge["order"] in self._lose_answers:
            self._lose_answers.remove(charge["order"])
            return None
        return HTTPStatus.CREATED, charge


class _ShopServer(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128
    shop: Shop


class _ShopHandler(BaseHTTPRequestHandler):
    server: _ShopServer
    timeout = 60

    def handle(self) -> None:
        with suppress(ConnectionError):  # a run that stops hangs up in the middle of a request
            super().handle()

    def do_GET(self) -> None:
        self._reply(lambda: self.server.shop._page(self.path))

    def do_POST(self) -> None:
        charge = None
        with suppress(ValueError, RecursionError):  # None gets the answer 400
            if 0 < (length := int(self.headers.get("Content-Length", 0))) <= _MAX_BODY_BYTES:
                charge = json.loads(self.rfile.read(length))
        self._reply(lambda: self.server.shop._charge(self.path, charge, self.headers.get("Idempotency-Key")))

    def log_message(self, *_: Any, **__: Any) -> None:
        """Print nothing, because the line would appear under whichever cell ran last."""

    def _reply(self, work: Callable[[], _Answer | None]) -> None:
        if (answer := self.server.shop._answer(work)) is None:
            return
        status, document = answer
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
