"""Posts: divides rows into requests, repeats them unchanged, and finds the rows that a server refuses."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from hashlib import blake2b
from http import HTTPStatus
from math import inf
from typing import TYPE_CHECKING, Any
from uuid import UUID

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.http_rules import retry_after
from streamweave_lab.connectors.web.client import (
    Answer,
    TooLargeError,
    UnansweredError,
    WebClient,
    error_for,
    waiting_for,
)
from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.posting.sink import HTTPEndpoint

Rows = list[tuple[int, bytes]]

MOST_BYTES = 4 * 2**20
"""How large a request with several rows may be, until the server has said that it takes less."""
_TOO_LARGE = HTTPStatus.REQUEST_ENTITY_TOO_LARGE
_REFUSALS = (HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY, _TOO_LARGE)
_LONGEST_RECEIPT = 2**20
_LEAST_PATIENCE = 10.0
"""Seconds for which a server may go on with a request whose answer was lost; or as long again as it has had."""


class Posts:
    """After an outage, `write` may get more or fewer rows than before. So this keeps the requests that are open."""

    def __init__(self, sink: HTTPEndpoint) -> None:
        self._sink = sink
        self._client: WebClient | None = None
        self._most_bytes = MOST_BYTES
        self._writer = ""
        self._at_work_until = -inf
        """Until when the server may work on an earlier attempt of the first open request."""
        self._answered = 0
        """The rows before this number are stored or refused."""
        self._open: deque[Rows] = deque()
        self._refused: dict[int, Exception] = {}

    def row(self, item: Any) -> bytes:
        """Return an item as JSON."""
        return self._sink._payload(item)

    def rows(self, items: list[Any]) -> list[bytes] | None:
        """Return a batch as JSON, if that is quick."""
        return self._sink._payloads(items)

    def check(self) -> None:
        """Raise ServerError if the address is not one for HTTP. Nothing is sent: any request might have an effect."""
        self._connected()

    def write(self, pending: Pending) -> Written:
        """Send the rows that the server has not answered for."""
        if pending.writer != self._writer:
            self._begin(pending.writer)
        waiting = deque(pending.since(self._open[-1][-1][0] + 1 if self._open else self._answered))
        while waiting or (self._open and self._open[0][0][0] < pending.end):
            if not self._open:
                self._open.append(self._next_request(waiting))
            self._settle(self._open[0])
        self._refused = {number: error for number, error in self._refused.items() if number >= pending.first}
        return Written({number: error for number, error in self._refused.items() if number < pending.end})

    def close(self) -> None:
        """Release the connection."""
        if self._client is not None:
            self._client.close()

    def _begin(self, writer: str) -> None:
        self._writer, self._answered, self._at_work_until = writer, 0, -inf
        self._open, self._refused = deque(), {}

    def _next_request(self, waiting: deque[tuple[int, bytes]]) -> Rows:
        rows = [waiting.popleft()]
        size, most = len(rows[0][1]), self._sink.batch or 1
        while waiting and len(rows) < most and (size := size + 1 + len(waiting[0][1])) <= self._most_bytes:
            rows.append(waiting.popleft())
        return rows

    def _settle(self, rows: Rows) -> None:
        """Send the first open request. Then it is done, or its halves take its place."""
        body = self._body([row for _, row in rows])
        status, refusal = self._post(body, self._key(rows, body))
        self._open.popleft()
        if refusal is not None and len(rows) > 1:
            if status == _TOO_LARGE:
                self._most_bytes = min(self._most_bytes, len(body) // 2)
            self._open.extendleft([rows[len(rows) // 2 :], rows[: len(rows) // 2]])
            return
        self._answered = rows[-1][0] + 1
        if refusal is not None:
            self._refused[rows[0][0]] = ValueError(refusal)

    def _body(self, rows: list[bytes]) -> bytes:
        if self._sink.as_lines:
            return b"\n".join(rows) + b"\n"
        return rows[0] if self._sink.batch is None else b"[%b]" % b",".join(rows)

    def _key(self, rows: Rows, body: bytes) -> str:
        """The body counts too, because a resumed run may give the same numbers to other rows."""
        digest = blake2b(f"{self._writer} {rows[0][0]} ".encode() + body, digest_size=16).digest()
        return str(UUID(bytes=digest, version=4))

    def _post(self, body: bytes, key: str) -> tuple[int, str | None]:
        """Return the status, and what the server says if it refuses the rows. Raises: AwayError; ServerError."""
        kind = "application/x-ndjson" if self._sink.as_lines else "application/json"
        headers = {"Content-Type": kind, "Idempotency-Key": key}
        with self._send(headers, body) as answer:
            if answer.status == HTTPStatus.CONFLICT:
                raise self._conflict(answer)
            self._at_work_until = -inf
            if answer.status in _REFUSALS:
                return answer.status, answer.sentence()
            with suppress(TooLargeError, AwayError, ServerError):  # it is only read to keep the connection
                answer.read(_LONGEST_RECEIPT)
            return answer.status, None

    def _send(self, headers: dict[str, str], body: bytes) -> Answer:
        began = SYSTEM_CLOCK.now()
        try:
            return self._connected().send(
                "POST", headers=headers, body=body, expected=(*_REFUSALS, HTTPStatus.CONFLICT)
            )
        except UnansweredError:
            now = SYSTEM_CLOCK.now()
            self._at_work_until = max(self._at_work_until, now + max(_LEAST_PATIENCE, now - began))
            raise

    def _conflict(self, answer: Answer) -> Exception:
        """Return the error for a 409. It passes only if it means that the first request with this key is not done."""
        asked = retry_after(answer.headers)
        if asked or SYSTEM_CLOCK.now() < self._at_work_until:
            return waiting_for(answer.sentence(), asked)
        return error_for(answer.status, answer.headers, answer.sentence())

    def _connected(self) -> WebClient:
        if self._client is None or self._client.server != self._sink.server:
            self.close()
            self._client = WebClient(self._sink.server)
        return self._client


__all__ = ["Posts"]
