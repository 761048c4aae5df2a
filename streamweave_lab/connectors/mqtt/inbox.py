"""Inbox: receives the messages of a connection in a thread, also while the graph takes none."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from threading import Event, Thread
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.mqtt.connection import WINDOW, Connection

if TYPE_CHECKING:
    from paho.mqtt.client import MQTTMessage

MOST_MESSAGES, MOST_BYTES = WINDOW, 64 * 2**20
"""The limits of an inbox. MQTT's window is not enough, because it counts neither bytes nor messages with QoS 0."""

_TURN = 0.02


class Arrival(NamedTuple):
    """A message that was received."""

    payload: bytes
    topic: str
    packet_id: int
    """By this it is acknowledged; 0 if it has QoS 0."""
    time: float
    headers: list[tuple[str, str]] | None
    size: int


class Inbox:
    """When it is full, it calls `on_full`, reads no more, and only keeps the connection alive."""

    def __init__(self, connection: Connection, on_full: Callable[[], None]) -> None:
        self._connection, self._on_full = connection, on_full
        self.waiting: deque[Arrival] = deque()
        self._bytes_in = self._bytes_out = 0  # each thread changes only one
        self._news, self._is_closed, self._was_full = Event(), False, False
        self._error: Exception | None = None
        while connection.early:
            self._put(None, None, connection.early.pop(0))
        connection.client.on_message = self._put
        self._thread = Thread(target=self._receive, name=f"MQTT client {connection.client_id}", daemon=True)
        self._thread.start()

    def _put(self, _: Any, __: Any, message: MQTTMessage) -> None:
        topic, headers = message.topic, getattr(message.properties, "UserProperty", None)
        size = len(message.payload) + len(topic) + (len(str(headers)) if headers else 0)
        self._bytes_in += size
        self.waiting.append(Arrival(bytes(message.payload), topic, message.mid, SYSTEM_CLOCK.wall(), headers, size))

    def _receive(self) -> None:
        try:
            while not self._is_closed:
                is_full = len(self.waiting) >= MOST_MESSAGES or self._bytes_in - self._bytes_out >= MOST_BYTES
                if is_full and not self._was_full:
                    self._on_full()
                self._was_full = is_full or (self._was_full and bool(self.waiting))
                self._connection.exchange(_TURN, listens=not is_full)
                if self.waiting:
                    self._news.set()
        except Exception as error:
            self._error = error
            self._news.set()

    def check(self) -> None:
        """Raise the error that has ended the connection, if there is one."""
        if self._error is not None:
            raise self._error

    def take(self, limit: int, timeout: float) -> list[Arrival]:
        """Return the oldest messages, after waiting for the first."""
        self._news.clear()
        if not self.waiting and self._error is None:
            self._news.wait(timeout)
        self.check()
        taken = [self.waiting.popleft() for _ in range(min(limit, len(self.waiting)))]
        self._bytes_out += sum(each.size for each in taken)
        return taken

    def close(self) -> None:
        """End the thread. The connection stays open."""
        self._is_closed = True
        self._thread.join()
