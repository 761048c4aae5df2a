"""The connections of the source WebSocket and the sink WebSocketOut, made with the library `websockets`.

Both use `connected` and `error_for_close`. `listen` is the source's loop, which has a thread of its own. Each failure
becomes an AwayError, after which the run waits and connects again, or a ServerError, which fails the run.
"""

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

from streamweave_lab.connectors.web.client import error_for_status, tls_error
from streamweave_lab.connectors.web.push.greeting import Greeting
from streamweave_lab.connectors.web.push.listener import Arrival, Inbox
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.push.websocket import WebSocket

_CONNECT_SECONDS = 10.0
_CLOSE_SECONDS = 1.0
_MIN_RECEIVE_LIMIT = 32 * 2**20
"""Messages up to so many bytes are received even if they exceed `max_bytes`, and then leave by the port `error`.

The library can skip a message only by disconnecting.
"""
_REFUSAL_CODES = (CloseCode.POLICY_VIOLATION, 3000, 3003, *range(4000, 5000))
"""The codes with which servers turn a client down: "unauthorized", "forbidden", and those of applications."""
_LOGIN_SECONDS = 5.0
"""A connection that has lasted so long counts as logged in."""
_MAX_REFUSALS = 10
"""So many refusals in a row are waited out. With growing pauses, that takes about two minutes."""
_NO_LOG = logging.Logger("websocket", logging.CRITICAL + 1)
"""The library would log headers and messages, which have secrets."""


@contextmanager
def connected(server: WebServer, greetings: Sequence[str | bytes], **options: Any) -> Iterator[ClientConnection]:
    """Connect, and send the greetings: the user's first messages, such as a login or a subscription.

    Raises: AwayError if trying again may help; otherwise ServerError.
    """
    if not server.address.lower().startswith(("ws://", "wss://")):
        raise ServerError(f"the address {server} must begin with ws:// or wss://")

    class ConnectionWithoutRedirects(ClientConnection):
        def handshake(self, *arguments: Any, **options: Any) -> None:
            try:
                super().handshake(*arguments, **options)
            except InvalidStatus as error:  # the library would follow a redirect, and take secret headers along
                answer = error.response
                message = f"{server} answered {answer.status_code} to the request for a WebSocket"
                headers = {name: "".join(answer.headers.get_all(name)[:1]) for name in ("Retry-After", "Date")}
                raise error_for_status(answer.status_code, headers, message) from None

    tls = server.ssl_context() if server.address.lower().startswith("wss") else None
    with ExitStack() as stack:
        try:
            connection = stack.enter_context(
                connect(
                    server.url(),
                    ssl=tls,
                    additional_headers=server.request_headers(),
                    create_connection=ConnectionWithoutRedirects,
                    open_timeout=min(server.timeout, _CONNECT_SECONDS),
                    close_timeout=_CLOSE_SECONDS,
                    logger=_NO_LOG,
                    **options,
                )
            )
        except (AwayError, ServerError):
            raise
        except (OSError, ValueError, WebSocketException) as error:
            raise _connect_error(server, error) from None
        with suppress(ConnectionClosed):  # the next call reports why it is closed
            for greeting in greetings:
                connection.send(greeting)
        yield connection


def _connect_error(server: WebServer, error: Exception) -> Exception:
    """Return the AwayError or ServerError for a failed attempt to connect."""
    if (refusal := tls_error(error, str(server))) is not None:
        return refusal
    if isinstance(error, TimeoutError):
        return AwayError(f"{server} did not answer in time", backoff=True)
    if isinstance(error, OSError):
        return AwayError(f"there is no connection to {server} ({error})", backoff=True)
    is_cut_off = isinstance(error, InvalidMessage) and isinstance(error.__cause__, EOFError | OSError)
    if is_cut_off or isinstance(error, ConnectionClosed) or "Proxy" in type(error).__name__:
        return AwayError(f"the connection to {server} was lost before it had answered", backoff=True)
    return ServerError(f"{server} does not answer as a WebSocket ({type(error).__name__}); check the address")


def error_for_close(node: Greeting, closed: ConnectionClosed, *, connected_at: float) -> Exception:
    """Return the AwayError or ServerError for a connection that has ended.

    Servers use the same close codes for a wrong password and for a client that is too slow or too eager. So a refusal
    is final only if it comes right after connecting, and `node._refusals_left` is 0. That count begins at 0, and is
    refilled by each connection that lasts. After such a login, only repeated refusals are final, as for an expired
    token.
    """
    server = node.server
    is_early = SYSTEM_CLOCK.now() - connected_at < _LOGIN_SECONDS
    if not is_early:
        node._refusals_left = _MAX_REFUSALS
    frame = closed.rcvd  # the server's close frame
    we_closed_first = closed.rcvd_then_sent is False  # it is None unless both sides have sent a close frame
    if frame is None or we_closed_first:
        return AwayError(f"the connection to {server} was lost", backoff=True)
    reason = "".join(filter(str.isprintable, node._hide_secrets(frame.reason)))
    message = f"{server} has closed the connection with the code {frame.code}"
    if reason:
        message += f" ({reason})"
    if frame.code in _REFUSAL_CODES and is_early:
        if not node._refusals_left:
            return ServerError(f"{message}; check the credentials, and the messages in send=")
        node._refusals_left -= 1
    return AwayError(message, backoff=True)


def listen(source: WebSocket[Any], inbox: Inbox, position: int | None) -> None:
    """Put messages into the inbox until the connection ends. Raises: AwayError; ServerError.

    `position` is the number of messages received so far; None before the first connection.
    """
    server = source.server
    max_size = max(2 * source.max_bytes, _MIN_RECEIVE_LIMIT)
    # The library's own pings would end a healthy connection whose answers wait behind a full inbox.
    with connected(*source._new_login(), max_size=max_size, max_queue=4, ping_interval=None) as connection:
        connected_at = SYSTEM_CLOCK.now()
        inbox.on_close(connection.close)  # closing is quick only because this thread goes on receiving
        gap = None if position is None else f"what {server} has sent between two connections is missing, if anything"
        inbox.put([Arrival(position or 0, gap=gap)])  # no message: it only sets the position, and reports the gap
        for number in count((position or 0) + 1):  # a message's number is both its position and its id
            try:
                payload = _next_message(connection, server)
            except ConnectionClosed as closed:
                we_closed_first = not closed.rcvd_then_sent
                if we_closed_first and closed.sent and closed.sent.code == CloseCode.MESSAGE_TOO_BIG:
                    now = SYSTEM_CLOCK.wall()
                    inbox.put([Arrival(number, b"", now, topic=str(server), id=number, is_too_large=True)])
                raise error_for_close(source, closed, connected_at=connected_at) from None
            inbox.put([Arrival(number, payload, SYSTEM_CLOCK.wall(), server.address, number)])


def _next_message(connection: ClientConnection, server: WebServer) -> bytes:
    """Return the next message, waiting for as long as the server answers pings. Raises: ConnectionClosed; AwayError."""
    pong: Event | None = None
    while True:
        try:
            return bytes(connection.recv(server.timeout / 2, decode=False))
        except TimeoutError:
            if pong is not None and not pong.is_set():
                raise AwayError(f"{server} has not answered a ping in time", backoff=True) from None
            with suppress(ConnectionClosed):  # messages may have come before the end
                pong = connection.ping()
