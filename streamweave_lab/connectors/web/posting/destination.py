"""PostDestination: sends the rows of the sink HTTPEndpoint as POST requests.

A row is one item as JSON. The sink numbers its rows, and calls `write` in a thread of its own with all that are not
known to be written. After an AwayError (a temporary failure) it calls `write` again, perhaps with more or fewer rows.
So a request is kept until it is answered, and is repeated with the same body and the same Idempotency-Key.

A server refuses a request as a whole. To find the rows that are to blame, the request is halved again and again.
"""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from hashlib import blake2b
from http import HTTPStatus
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple
from uuid import UUID

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.http_rules import retry_after
from streamweave_lab.connectors.web.client import (
    Answer,
    TooLargeError,
    UnansweredError,
    WebClient,
    error_for_status,
    retry_error,
)
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.posting.sink import HTTPEndpoint


class _NumberedRow(NamedTuple):
    number: int
    json: bytes


_Request = list[_NumberedRow]
"""The rows of one POST, in their order."""

_MAX_REQUEST_BYTES = 4 * 2**20
"""How large a request with several rows may be, until the server has said that it takes less."""
_TOO_LARGE = HTTPStatus.REQUEST_ENTITY_TOO_LARGE
_REFUSALS = (HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY, _TOO_LARGE)
"""The statuses that blame the rows of a request, and not the address or the server."""
_MAX_ANSWER_BYTES = 2**20
_MIN_BUSY_SECONDS = 10.0
"""After a lost answer, the server is assumed to work on for as long again as it has had, and at least so long."""


class PostDestination:
    """The connection and the open requests of one HTTPEndpoint in one run."""

    def __init__(self, sink: HTTPEndpoint) -> None:
        self._sink = sink
        self._client: WebClient | None = None
        self._max_request_bytes = _MAX_REQUEST_BYTES
        self._reset_for("")

    def _reset_for(self, writer: str) -> None:
        """Forget the rows of the last writer."""
        self._writer = writer
        """Identifies the run whose rows are counted here. The rows of another run count from 0 again."""
        self._server_busy_until = -inf
        """Until when the server may work on an earlier attempt of the first open request; -inf if not."""
        self._first_unanswered = 0
        """The rows before this number are stored or refused."""
        self._open_requests: deque[_Request] = deque()
        """The requests that are put together and not answered yet. The first is sent next."""
        self._refused: dict[int, Exception] = {}
        """The errors of refused rows, by their numbers."""

    def row(self, item: Any) -> bytes:
        """Return an item as JSON."""
        return self._sink._payload(item)

    def rows(self, items: list[Any]) -> list[bytes] | None:
        """Return a whole batch as JSON, or None if each item needs `row`."""
        return self._sink._payloads(items)

    def check(self) -> None:
        """Raise ServerError if the address is not one for HTTP. Nothing is sent: any request might have an effect."""
        self._current_client()

    def write(self, pending: Pending) -> Written:
        """Send the rows that the server has not answered for, and return the errors of the refused ones.

        `pending` has the rows numbered from `pending.first` to before `pending.end`.
        """
        if pending.writer != self._writer:
            self._reset_for(pending.writer)
        first_new_number = self._first_unanswered
        if self._open_requests:
            last_request = self._open_requests[-1]
            first_new_number = last_request[-1].number + 1
        waiting = deque(map(_NumberedRow._make, pending.since(first_new_number)))
        while waiting or self._has_open_row_before(pending.end):
            if not self._open_requests:
                self._open_requests.append(self._next_request(waiting))
            self._send_or_halve(self._open_requests[0])
        # An error is kept as long as its row is pending, because a repeated `write` must report it again.
        self._refused = {number: error for number, error in self._refused.items() if number >= pending.first}
        return Written({number: error for number, error in self._refused.items() if number < pending.end})

    def close(self) -> None:
        """Release the connection."""
        if self._client is not None:
            self._client.close()

    def _has_open_row_before(self, number: int) -> bool:
        if not self._open_requests:
            return False
        first_request = self._open_requests[0]
        return first_request[0].number < number

    def _next_request(self, waiting: deque[_NumberedRow]) -> _Request:
        """Take as many rows out of `waiting` as fit into one request, and at least one."""
        rows = [waiting.popleft()]
        size = len(rows[0].json)
        max_rows = self._sink.batch or 1  # without the option `batch`, each row has its own request
        while waiting and len(rows) < max_rows:
            size += 1 + len(waiting[0].json)  # with a comma or a newline
            if size > self._max_request_bytes:
                break
            rows.append(waiting.popleft())
        return rows

    def _send_or_halve(self, rows: _Request) -> None:
        """Send `rows`, the first open request. Then it is done, or its halves take its place."""
        body = self._body([row.json for row in rows])
        status, refusal = self._post(body, self._idempotency_key(rows, body))
        self._open_requests.popleft()
        if refusal is not None and len(rows) > 1:
            if status == _TOO_LARGE:
                self._max_request_bytes = min(self._max_request_bytes, len(body) // 2)
            middle = len(rows) // 2
            self._open_requests.appendleft(rows[middle:])
            self._open_requests.appendleft(rows[:middle])
            return
        self._first_unanswered = rows[-1].number + 1
        if refusal is not None:
            self._refused[rows[0].number] = ValueError(refusal)

    def _body(self, rows: list[bytes]) -> bytes:
        if self._sink.as_lines:
            return b"\n".join(rows) + b"\n"
        return rows[0] if self._sink.batch is None else b"[%b]" % b",".join(rows)

    def _idempotency_key(self, rows: _Request, body: bytes) -> str:
        """Return a UUID that stays the same when a request is repeated.

        It depends on the body too, because a resumed run may give the same numbers to other rows.
        """
        digest = blake2b(f"{self._writer} {rows[0].number} ".encode() + body, digest_size=16).digest()
        return str(UUID(bytes=digest, version=4))

    def _post(self, body: bytes, key: str) -> tuple[int, str | None]:
        """Return the status, and what the server says if it refuses the rows. Raises: AwayError; ServerError."""
        content_type = "application/x-ndjson" if self._sink.as_lines else "application/json"
        headers = {"Content-Type": content_type, "Idempotency-Key": key}
        with self._send(headers, body) as answer:
            if answer.status == HTTPStatus.CONFLICT:
                raise self._conflict_error(answer)
            self._server_busy_until = -inf
            if answer.status in _REFUSALS:
                return answer.status, answer.describe()
            with suppress(TooLargeError, AwayError, ServerError):  # read only so that the connection can be reused
                answer.read(_MAX_ANSWER_BYTES)
            return answer.status, None

    def _send(self, headers: dict[str, str], body: bytes) -> Answer:
        """Send the POST. If its answer is lost, note for how long the server may go on with it."""
        began = SYSTEM_CLOCK.now()
        try:
            return self._current_client().send(
                "POST", headers=headers, body=body, expected=(*_REFUSALS, HTTPStatus.CONFLICT)
            )
        except UnansweredError:
            now = SYSTEM_CLOCK.now()
            self._server_busy_until = max(self._server_busy_until, now + max(_MIN_BUSY_SECONDS, now - began))
            raise

    def _conflict_error(self, answer: Answer) -> Exception:
        """Return the error for a 409. It is temporary only if it may mean that an earlier attempt is still running."""
        wait_seconds = retry_after(answer.headers)
        if wait_seconds or SYSTEM_CLOCK.now() < self._server_busy_until:
            return retry_error(answer.describe(), wait_seconds)
        return error_for_status(answer.status, answer.headers, answer.describe())

    def _current_client(self) -> WebClient:
        """Return the client. Make a new one if the server's settings have changed, such as its token."""
        if self._client is None or self._client.server != self._sink.server:
            self.close()
            self._client = WebClient(self._sink.server)
        return self._client
