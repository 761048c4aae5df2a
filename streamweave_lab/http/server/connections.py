"""Limit the connections of a run's HTTP server, so that slow or idle clients cannot use up the process's resources.

A connection has two stages. `server.py` gives uvicorn one limiter for each:

1. It has been accepted, but uvicorn does not know it until its TLS handshake is complete. `BoundedListener` limits
   the number of these.
2. uvicorn serves it. `limited_protocol` limits the number of these, and the time to send a request or read an answer.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from contextlib import suppress
from typing import Any

from uvicorn.protocols.http.h11_impl import H11Protocol

from streamweave_lab.http.problems import Problem, to_json
from streamweave_lab.http.server.access import Limits

# --- New connections ---

ACCEPTS_PER_TURN = 32
"""Connections that are accepted in one turn of the loop, so that older ones can be closed between two turns."""
_BACKLOG = 512
"""Connections that may wait to be accepted."""


class BoundedListener(socket.socket):
    """A listening socket, made from another, that keeps at most `max_new` new connections; one more closes the oldest.

    uvicorn learns of a connection only after its TLS handshake. Without this limit, clients that connect and then
    send nothing could use up the files that the process may open, and the run could not write checkpoints.
    """

    def __init__(self, listening: socket.socket, max_new: int) -> None:
        super().__init__(fileno=listening.detach())
        self._max_new = max_new
        self._new_connections: dict[int, socket.socket] = {}
        """The connections that uvicorn does not know yet, by file descriptor, oldest first."""

    def listen(self, at_once: int = ACCEPTS_PER_TURN, /) -> None:
        """Listen with our own backlog. asyncio passes the number of connections it accepts at once; ignore that."""
        super().listen(_BACKLOG)

    def accept(self) -> tuple[socket.socket, Any]:
        """Accept a connection. Raises: BlockingIOError if none waits, or if there is no room before the next turn."""
        if len(self._new_connections) >= self._max_new:
            # Drop those that have been closed meanwhile; their descriptor is -1.
            self._new_connections = {
                number: each for number, each in self._new_connections.items() if each.fileno() >= 0
            }
        if len(self._new_connections) >= self._max_new:
            oldest = self._new_connections.pop(next(iter(self._new_connections)))
            with suppress(OSError):  # it is already closed
                oldest.shutdown(socket.SHUT_RDWR)
            raise BlockingIOError  # asyncio calls again in its next turn
        connection, address = super().accept()
        self.forget(connection.fileno())  # an earlier connection with this number, which closed during its handshake
        self._new_connections[connection.fileno()] = connection
        return connection, address

    def forget(self, number: int) -> None:
        """Stop counting the connection with this file descriptor, because uvicorn now serves it."""
        self._new_connections.pop(number, None)


# --- Open connections ---

_TOO_MANY_BODY = to_json(
    Problem(503, "connections", "there are too many connections; close some, or try again in 1 s").document()
)
_TOO_MANY_ANSWER = (
    b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 1\r\n"
    b"Content-Type: application/problem+json\r\nContent-Length: %d\r\n\r\n%b"
) % (len(_TOO_MANY_BODY), _TOO_MANY_BODY)
_TIMEOUT_ANSWER = b"HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"

_SCHEME_HINT = {
    "http": "This server speaks HTTP without TLS: use http://, or serve the run with certfile=.",
    "https": "This server speaks HTTP 1.1 over TLS.",
    None: "",
}
"""The text to add to the answer to an unreadable request. Often the client has confused http and https."""


def _cancel(timer: asyncio.TimerHandle | None) -> None:
    if timer is not None:
        timer.cancel()


def limited_protocol(limits: Limits, listener: BoundedListener) -> type[asyncio.Protocol]:
    """Return uvicorn's h11 protocol, but within `limits`; on its own it waits for a slow client forever."""

    class LimitedProtocol(H11Protocol):
        """Serves one connection.

        From uvicorn it inherits `connections`, the protocol objects of all open connections, and `cycle`, the latest
        request of this one with its answer. `cycle` is None until the headers of the first request have arrived.
        """

        _read_timer: asyncio.TimerHandle | None = None
        """Runs while a request has not arrived completely, and then closes the connection."""
        _write_timer: asyncio.TimerHandle | None = None
        """Runs while the client does not read its answer, and then aborts the connection."""
        _idle_since = 0.0
        """When the connection was made, or its last answer was complete."""

        def __init__(self, *args: Any, **kwargs: Any) -> None:
            super().__init__(*args, **kwargs)
            self.logger = logging.getLogger("streamweave_lab.http")
            self.access_log = False

        def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn
            super().connection_made(transport)
            # asyncio sets TCP_NODELAY only for sockets that say they are TCP, which an accepted one may not. Without
            # it, the second part of an answer waits 40 ms for the acknowledgement of the first.
            connection = transport.get_extra_info("socket")
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            listener.forget(connection.fileno())
            self._idle_since = self.loop.time()
            if not self._make_room():
                self._close(_TOO_MANY_ANSWER)
                return
            self._read_timer = self.loop.call_later(limits.read_seconds, self._close, _TIMEOUT_ANSWER)

        def connection_lost(self, exc: Exception | None) -> None:
            _cancel(self._read_timer)
            _cancel(self._write_timer)
            super().connection_lost(exc)

        def data_received(self, data: bytes) -> None:
            if self._read_timer is None and self._awaits_request():
                self._read_timer = self.loop.call_later(limits.read_seconds, self._close, _TIMEOUT_ANSWER)
            super().data_received(data)
            if not self._awaits_request():
                _cancel(self._read_timer)
                self._read_timer = None

        def pause_writing(self) -> None:
            super().pause_writing()
            if self._write_timer is None:
                self._write_timer = self.loop.call_later(limits.write_seconds, self.transport.abort)

        def resume_writing(self) -> None:
            super().resume_writing()
            _cancel(self._write_timer)
            self._write_timer = None

        def send_400_response(self, msg: str) -> None:
            super().send_400_response(f"{msg} {_SCHEME_HINT[self.scheme]}")

        def on_response_complete(self) -> None:
            self._idle_since = self.loop.time()
            super().on_response_complete()

        def _make_room(self) -> bool:
            """Return whether there is room for this connection. If need be, close the one that was idle longest."""
            peers = [each for each in self.connections if isinstance(each, LimitedProtocol) and each is not self]
            others = [each for each in peers if not each.transport.is_closing()]
            if len(others) < limits.connections:
                return True
            # A connection is idle if it waits for its client, to send a request or to read an answer.
            idle = [each for each in others if each._awaits_request() or each._write_timer is not None]
            if not idle:
                return False
            oldest = min(idle, key=lambda each: each._idle_since)
            is_unused = oldest.cycle is None  # it has not sent a request yet
            oldest._close(_TOO_MANY_ANSWER if is_unused else None)
            return True

        def _awaits_request(self) -> bool:
            """Return whether the next request has not arrived completely."""
            return self.cycle is None or self.cycle.response_complete or self.cycle.more_body

        def _close(self, answer: bytes | None) -> None:
            """Close the connection, and first send `answer`, if there is one and no other answer has begun."""
            if self.transport.is_closing():
                return
            is_answering = self.cycle is not None and self.cycle.response_started and not self.cycle.response_complete
            if answer is not None and not is_answering:
                self.transport.write(answer)
                self.transport.close()
                self.loop.call_later(1.0, self.transport.abort)  # in case the client never reads the answer
            else:
                self.transport.abort()

    return LimitedProtocol
