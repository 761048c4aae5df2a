"""SocketDestination: sends the rows of a WebSocketOut, and never one twice."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from threading import Thread
from typing import TYPE_CHECKING, Any

from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors.web.push.socket_client import connected, why_closed
from streamweave_lab.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.push.websocket import WebSocketOut


class SocketDestination:
    """A row counts as sent once it was given to a connection that seemed to be open."""

    can_refuse = False

    def __init__(self, sink: WebSocketOut) -> None:
        self._sink, self._stack = sink, ExitStack()
        self._connection: ClientConnection | None = None
        self._since, self._has_sent = 0.0, False
        self._next: dict[str, int] = {}
        """For each writer, the number of the first row that was not sent."""
        self._doubtful = 0
        """How many rows an earlier run may or may not have sent, until that is reported."""

    def row(self, item: Any) -> bytes:
        """Return the content of a message."""
        return self._sink._payload(item)

    def rows(self, items: list[Any]) -> list[bytes] | None:
        """Return those of a batch."""
        return self._sink._payloads(items)

    def restore(self, pending: Pending) -> None:
        """Skip the rows of a checkpoint: the run that took it may have sent them."""
        self._next[pending.writer], self._doubtful = pending.end, len(pending.since(0))

    def check(self) -> None:
        """Connect, so that a wrong address or password fails the start."""
        self._connected()

    def write(self, pending: Pending) -> None:
        """Send the rows that were not tried yet. Raises: AwayError; ServerError."""
        sink = self._sink
        if self._doubtful:
            said = f"the last run had {how_many(self._doubtful, 'message')} to send after its last checkpoint"
            sink.tell("sink.gap", f"{sink.name}: {said}; if it crashed or could not connect, they may be lost")
            self._doubtful = 0
        for number, row in pending.since(self._next.get(pending.writer, 0)):
            connection = self._connected()
            was_open = connection.close_code is None
            try:
                connection.send(row, text=sink.format in ("json", "text"))
            except ConnectionClosed as closed:
                self._next[pending.writer] = number + was_open
                raise self._lost(closed) from None
            self._next[pending.writer], self._has_sent = number + 1, True

    def close(self) -> None:
        """End the connection."""
        self._connection, self._has_sent = None, False
        self._stack.close()

    def _connected(self) -> ClientConnection:
        if self._connection is None:
            server = self._sink.server
            pings = {"ping_interval": server.timeout / 3, "ping_timeout": server.timeout}
            self._connection = self._stack.enter_context(connected(server, self._sink._greetings, **pings))
            self._connection.socket.settimeout(server.timeout)  # or a server that stops reading holds `send` for ever
            self._since = SYSTEM_CLOCK.now()
            Thread(target=_ignore, args=(self._connection,), name=f"answers to {self._sink.name}", daemon=True).start()
        return self._connection

    def _lost(self, closed: ConnectionClosed) -> Exception:
        sink, error = self._sink, why_closed(self._sink, closed, since=self._since)
        if self._has_sent:
            sink.tell("sink.gap", f"{sink.name}: {error}, so the last messages may not have arrived", "warning")
        self.close()
        return error


def _ignore(connection: ClientConnection) -> None:
    """Take the server's messages, because its pings and its goodbye come behind them."""
    with suppress(ConnectionClosed):
        while True:
            connection.recv(decode=False)


__all__ = ["SocketDestination"]
