"""Connect to a WebSocket, listen to it, and say why a connection has ended."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from threading import Event
from typing import TYPE_CHECKING, Any

from websockets.exceptions import ConnectionClosed, InvalidMessage, InvalidStatus, WebSocketException
from websockets.frames import CloseCode
from websockets.sync.client import ClientConnection, connect

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.web.client import error_for, tls_error
from streamweave_lab.connectors.web.push.greeting import Greeting
from streamweave_lab.connectors.web.push.listener import Arrival, Inbox
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.push.websocket import WebSocket

_CONNECT_SECONDS, _CLOSE_SECONDS = 10.0, 1.0
_LEAST_CEILING = 32 * 2**20
"""Bytes up to which a message is received, also to be refused. The library can skip one only by disconnecting."""
_REFUSALS = (CloseCode.POLICY_VIOLATION, 3000, 3003, *range(4000, 5000))
"""The codes with which servers turn a client down: "unauthorized", "forbidden", and those of applications."""
_LOGIN_SECONDS = 5.0
_MOST_REFUSALS = 10
"""So many refusals in a row are waited out. With growing pauses, that takes about two minutes."""
_NO_LOG = logging.Logger("websocket", logging.CRITICAL + 1)
"""The library would log headers and messages, which have secrets."""


@contextmanager
def connected(server: WebServer, greetings: Sequence[str | bytes], **options: Any) -> Iterator[ClientConnection]:
    """Connect, and send the greetings. Raises: AwayError if trying again may help; otherwise ServerError."""
    if not server.address.lower().startswith(("ws://", "wss://")):
        raise ServerError(f"the address {server} must begin with ws:// or wss://")

    class Connection(ClientConnection):
        def handshake(self, *arguments: Any, **named: Any) -> None:
            try:
                super().handshake(*arguments, **named)
            except InvalidStatus as error:  # the library would follow a redirect, and take secret headers along
                answer = error.response
                said = f"{server} answered {answer.status_code} to the request for a WebSocket"
                headers = {name: "".join(answer.headers.get_all(name)[:1]) for name in ("Retry-After", "Date")}
                raise error_for(answer.status_code, headers, said) from None

    tls = server.ssl_context() if server.address.lower().startswith("wss") else None
    with ExitStack() as stack:
        try:
            connection = stack.enter_context(
                connect(
                    server.url(),
                    ssl=tls,
                    additional_headers=server.request_headers(),
                    create_connection=Connection,
                    open_timeout=min(server.timeout, _CONNECT_SECONDS),
                    close_timeout=_CLOSE_SECONDS,
                    logger=_NO_LOG,
                    **options,
                )
            )
        except (AwayError, ServerError):
            raise
        except (OSError, ValueError, WebSocketException) as error:
            raise _failure(server, error) from None
        with suppress(ConnectionClosed):  # the next call reports why it is closed
            for greeting in greetings:
                connection.send(greeting)
        yield connection


def _failure(server: WebServer, error: Exception) -> Exception:
    if (refusal := tls_error(error, str(server))) is not None:
        return refusal
    if isinstance(error, TimeoutError):
        return AwayError(f"{server} did not answer in time", backoff=True)
    if isinstance(error, OSError):
        return AwayError(f"there is no connection to {server} ({error})", backoff=True)
    is_cut = isinstance(error, InvalidMessage) and isinstance(error.__cause__, EOFError | OSError)
    if is_cut or isinstance(error, ConnectionClosed) or "Proxy" in type(error).__name__:
        return AwayError(f"the connection to {server} was lost before it had answered", backoff=True)
    return ServerError(f"{server} does not answer as a WebSocket ({type(error).__name__}); check the address")


def why_closed(node: Greeting, closed: ConnectionClosed, *, since: float) -> Exception:
    """Return the error for the end of a connection that was made at `since`.

    Servers use the same codes for a wrong password and for a slow or eager client. So only an early one is final: at
    once if no connection has lasted yet, and else if it comes again and again, as for a token that has expired.
    """
    server, is_early = node.server, SYSTEM_CLOCK.now() - since < _LOGIN_SECONDS
    if not is_early:
        node._refusals_left = _MOST_REFUSALS
    if (frame := closed.rcvd) is None or closed.rcvd_then_sent is False:
        return AwayError(f"the connection to {server} was lost", backoff=True)
    reason = "".join(filter(str.isprintable, node._hide(frame.reason)))
    said = f"{server} has closed the connection with the code {frame.code}" + (f" ({reason})" if reason else "")
    if frame.code in _REFUSALS and is_early:
        if not node._refusals_left:
            return ServerError(f"{said}; check the credentials, and the messages in send=")
        node._refusals_left -= 1
    return AwayError(said, backoff=True)


def listen(source: WebSocket[Any], inbox: Inbox, position: int | None) -> None:
    """Receive until the connection ends. A position counts the messages. Raises: AwayError; ServerError."""
    server, ceiling = source.server, max(2 * source.max_bytes, _LEAST_CEILING)
    # The library's own pings would end a sound connection whose answers wait behind a full inbox.
    with connected(server, source._greetings, max_size=ceiling, max_queue=4, ping_interval=None) as connection:
        since = SYSTEM_CLOCK.now()
        inbox.on_close(connection.close)  # which is quick only because this thread goes on receiving
        gap = None if position is None else f"what {server} has sent between two connections is missing, if anything"
        inbox.put([Arrival(position or 0, gap=gap)])
        for number in count((position or 0) + 1):
            try:
                payload = _next_message(connection, server)
            except ConnectionClosed as closed:
                if closed.sent and closed.sent.code == CloseCode.MESSAGE_TOO_BIG and not closed.rcvd_then_sent:
                    inbox.put([Arrival(number, b"", SYSTEM_CLOCK.wall(), str(server), number, is_cut=True)])
                raise why_closed(source, closed, since=since) from None
            inbox.put([Arrival(number, payload, SYSTEM_CLOCK.wall(), server.address, number)])


def _next_message(connection: ClientConnection, server: WebServer) -> bytes:
    """Wait for as long as the server answers pings. Raises: ConnectionClosed; AwayError."""
    pong: Event | None = None
    while True:
        try:
            payload = connection.recv(server.timeout / 2, decode=False)
        except TimeoutError:
            if pong is not None and not pong.is_set():
                raise AwayError(f"{server} has not answered a ping in time", backoff=True) from None
            with suppress(ConnectionClosed):  # messages may have come before the end
                pong = connection.ping()
        else:
            return bytes(payload)


__all__ = ["connected", "listen", "why_closed"]
