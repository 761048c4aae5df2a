"""SocketDestination: sends the rows of the sink WebSocketOut, each at most once.

A row is one encoded item. The sink numbers its rows, and calls `write` in a thread of its own. After a lost connection
it calls `write` again with the same rows. A WebSocket confirms nothing, so a row counts as sent once it was given to a
connection that seemed to be open, and is then skipped. The event `sink.gap` warns whenever rows may have been lost.
"""

from __future__ import annotations

from contextlib import ExitStack, suppress
from threading import Thread
from typing import TYPE_CHECKING, Any

from websockets.exceptions import ConnectionClosed
from websockets.sync.client import ClientConnection

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors.web.push.socket_client import connected, error_for_close
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connectors.web.push.websocket import WebSocketOut


class SocketDestination:
    """The connection of one WebSocketOut in one run, and how far its rows are sent."""

    can_refuse = False  # `write` refuses no single rows, so the sink need not keep their items

    def __init__(self, sink: WebSocketOut) -> None:
        self._sink = sink
        self._exit_stack = ExitStack()
        self._connection: ClientConnection | None = None
        self._connected_at = 0.0
        self._has_sent = False
        """Whether the present connection has sent a row."""
        self._next_row_by_writer: dict[str, int] = {}
        """For each writer (a run and those that resume it), the number of the first row that was not sent."""
        self._maybe_lost_count = 0
        """How many rows an earlier run may or may not have sent, until that is reported."""

    def row(self, item: Any) -> bytes:
        """Return the content of a message."""
        return self._sink._payload(item)

    def rows(self, items: list[Any]) -> list[bytes] | None:
        """Return the contents for a whole batch, or None if each item needs `row`."""
        return self._sink._payloads(items)

    def restore(self, pending: Pending) -> None:
        """Skip the rows of a checkpoint: the run that took it may have sent them."""
        self._next_row_by_writer[pending.writer] = pending.end
        self._maybe_lost_count = len(pending.since(0))  # without rows that were rejected

    def check(self) -> None:
        """Connect, so that a wrong address or password fails the start."""
        self._open_connection()

    def write(self, pending: Pending) -> None:
        """Send the rows that were not tried yet. Raises: AwayError; ServerError."""
        sink = self._sink
        if self._maybe_lost_count:
            count = how_many(self._maybe_lost_count, "message")
            message = f"the last run had {count} to send after its last checkpoint"
            sink.tell("sink.gap", f"{sink.name}: {message}; if it crashed or could not connect, they may be lost")
            self._maybe_lost_count = 0
        # `since` gives the numbered rows from this number on.
        for number, row in pending.since(self._next_row_by_writer.get(pending.writer, 0)):
            connection = self._open_connection()
            was_open = connection.close_code is None
            try:
                connection.send(row, text=sink.format in ("json", "text"))
            except ConnectionClosed as closed:
                # If the connection seemed open, the row may have got through, so it must not be sent again.
                self._next_row_by_writer[pending.writer] = number + 1 if was_open else number
                raise self._handle_lost_connection(closed) from None
            self._next_row_by_writer[pending.writer] = number + 1
            self._has_sent = True

    def close(self) -> None:
        """End the connection."""
        self._connection = None
        self._has_sent = False
        self._exit_stack.close()

    def _open_connection(self) -> ClientConnection:
        if self._connection is None:
            server, greetings = self._sink._new_login()
            pings = {"ping_interval": server.timeout / 3, "ping_timeout": server.timeout}
            # The greetings are the messages that the user wants sent first on each connection.
            self._connection = self._exit_stack.enter_context(connected(server, greetings, **pings))
            with suppress(OSError):  # the server has closed it already, which `send` reports
                self._connection.socket.settimeout(server.timeout)  # or a server that stops reading holds `send`
            self._connected_at = SYSTEM_CLOCK.now()
            name = f"answers to {self._sink.name}"
            Thread(target=_discard_incoming, args=(self._connection,), name=name, daemon=True).start()
        return self._connection

    def _handle_lost_connection(self, closed: ConnectionClosed) -> Exception:
        """Warn of the rows that may be lost, close the connection, and return the error to raise."""
        sink = self._sink
        error = error_for_close(sink, closed, connected_at=self._connected_at)
        if self._has_sent:
            # The server's reason is left out, because it may quote an item.
            how = f"was closed with the code {closed.rcvd.code}" if closed.rcvd else "was lost"
            problem = f"the connection to {sink.server} {how}"
            sink.tell("sink.gap", f"{sink.name}: {problem}, so the last messages may not have arrived", "warning")
        self.close()
        return error


def _discard_incoming(connection: ClientConnection) -> None:
    """Read and drop the server's messages, because its pings and its close frame wait behind them."""
    with suppress(ConnectionClosed):
        while True:
            connection.recv(decode=False)
