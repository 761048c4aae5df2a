"""Inbox: receives the messages of an MQTT connection in a thread of its own, and queues them for `SessionReader`.

The thread goes on while the graph is paused or slow, because a broker drops messages that have to wait for long, and
disconnects a client that does not ping. When the queue is full, the thread stops reading, but keeps pinging.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from threading import Event, Thread
from typing import Any, NamedTuple

from paho.mqtt.client import MQTTMessage

from streamweave_lab.connectors.mqtt.connection import MAX_UNACKNOWLEDGED, Connection
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

# The limits of an inbox. MQTT's own limit for unacknowledged messages counts neither bytes nor messages with QoS 0,
# which are never acknowledged.
MAX_MESSAGES = MAX_UNACKNOWLEDGED
MAX_BYTES = 64 * 2**20

_POLL_SECONDS = 0.02
"""The longest that the thread waits for the socket before it checks whether it should end."""


class Arrival(NamedTuple):
    """A message that was received."""

    payload: bytes
    topic: str
    packet_id: int
    """The id with which to acknowledge it; 0 if it has QoS 0, and needs no acknowledgement."""
    time: float
    headers: list[tuple[str, str]] | None
    size: int
    """About how many bytes it takes."""


class Inbox:
    """The queue and its thread, which starts at once. `on_full` is called in that thread when the queue fills up."""

    def __init__(self, connection: Connection, on_full: Callable[[], None]) -> None:
        self._connection = connection
        self._on_full = on_full
        self.waiting: deque[Arrival] = deque()
        # Two totals instead of one size, so that each thread changes only one and no lock is needed.
        self._bytes_in = 0
        self._bytes_out = 0
        self._wake_reader = Event()
        """Set when a message or an error is there for `take`."""
        self._is_closed = False
        self._has_reported_full = False
        """Whether `on_full` was called since the queue was last empty."""
        self._error: Exception | None = None
        """The error that has ended the thread."""
        while connection.early_messages:  # those that came before this callback was set
            self._on_message(None, None, connection.early_messages.pop(0))
        connection.client.on_message = self._on_message
        self._thread = Thread(
            target=self._receive_until_closed, name=f"MQTT client {connection.client_id}", daemon=True
        )
        self._thread.start()

    def _on_message(self, _client: Any, _userdata: Any, message: MQTTMessage) -> None:
        """Queue a message. This is the callback of paho, the MQTT library."""
        topic = message.topic
        headers = getattr(message.properties, "UserProperty", None)
        size = len(message.payload) + len(topic) + (len(str(headers)) if headers else 0)
        self._bytes_in += size
        self.waiting.append(Arrival(bytes(message.payload), topic, message.mid, SYSTEM_CLOCK.wall(), headers, size))

    def _receive_until_closed(self) -> None:
        try:
            while not self._is_closed:
                is_full = len(self.waiting) >= MAX_MESSAGES or self._bytes_in - self._bytes_out >= MAX_BYTES
                if is_full and not self._has_reported_full:
                    self._on_full()
                    self._has_reported_full = True
                elif not is_full and not self.waiting:
                    self._has_reported_full = False
                # This sends, pings, and calls `_on_message` for what arrives.
                self._connection.exchange(_POLL_SECONDS, receives=not is_full)
                if self.waiting:
                    self._wake_reader.set()
        except Exception as error:
            self._error = error
            self._wake_reader.set()

    def raise_if_failed(self) -> None:
        """Raise the error that has ended the connection, if there is one."""
        if self._error is not None:
            raise self._error

    def take(self, limit: int, timeout: float) -> list[Arrival]:
        """Return up to `limit` of the oldest messages, waiting up to `timeout` seconds for the first."""
        self._wake_reader.clear()
        if not self.waiting and self._error is None:
            self._wake_reader.wait(timeout)
        self.raise_if_failed()
        taken = [self.waiting.popleft() for _ in range(min(limit, len(self.waiting)))]
        self._bytes_out += sum(each.size for each in taken)
        return taken

    def close(self) -> None:
        """End the thread. The connection stays open."""
        self._is_closed = True
        self._thread.join()
