"""Publisher: sends rows to a broker, and waits until it has acknowledged each."""

from __future__ import annotations

from collections import Counter, deque
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connectors.messages.message import Message, pairs_of
from streamweave_lab.connectors.mqtt.connection import OVER_QUOTA, Connection, connect, new_client_id, with_headers
from streamweave_lab.connectors.mqtt.server import as_text, check_topic
from streamweave_lab.connectors.mqtt.takeovers import Takeovers
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.showing import show

if TYPE_CHECKING:
    from paho.mqtt.properties import Properties

    from streamweave_lab.connectors.mqtt.sink import MQTTTopic

_LARGEST_PACKET = 2**28 - 1
_WINDOW = 100
"""How many messages may be on their way, unless the broker allows fewer."""
_STRIKES = 3
"""After how many connections that one message alone has ended it counts as refused."""
_FRESH = 30.0
"""For how many seconds a connection is used after its last ping. Nobody keeps it alive between two writes."""


class Publisher:
    """A row is a topic, a payload and any headers. A repeated `write` sends only what was not acknowledged."""

    def __init__(self, sink: MQTTTopic) -> None:
        self._sink, self._client_id = sink, sink.client_id or new_client_id()
        self._connection: Connection | None = None
        self._takeovers = Takeovers(partial(self._warn, "sink.client_id_shared"))
        self._writer, self._has_left_out = "", False
        self._answers: dict[int, Exception | None] = {}
        """The rows of the last `write` that are done, each with the reason if it was refused."""
        self._on_their_way: dict[int, tuple[int, str]] = {}
        """The number and the topic of a row, by its packet id."""
        self._suspects = Counter[int]()
        """For the rows that were on their way when a connection ended: how often that was."""

    def row(self, item: Any) -> list[Any]:
        """Return the row of an item."""
        topic = self._sink.topic
        row = [topic if isinstance(topic, str) else check_topic(topic(item)), self._sink._payload(item)]
        if isinstance(item, Message) and item.headers:
            pairs = [(as_text(name), as_text(value)) for name, value in pairs_of(item.headers)]
            row += [pair for pair in pairs if None not in pair]
            if len(row) - 2 < len(pairs):
                self._sink._warn_of_left_out("MQTT cannot carry headers that are not printable text")
        return row

    def item(self, row: list[Any]) -> Any:
        """Return the payload of a row."""
        return row[1]

    def check(self) -> None:
        """Raise ServerError if the broker refuses the login, or cannot do what the sink needs."""
        self._connected()

    def write(self, pending: Pending) -> Written:
        """Publish the rows in their order."""
        known = self._answers if pending.writer == self._writer else {}
        self._writer, self._answers = pending.writer, {n: each for n, each in known.items() if n >= pending.first}
        rows = deque(each for each in pending.since(pending.first) if each[0] not in self._answers)
        try:
            self._publish(self._connected(), rows)
        except AwayError:
            self.close()
            raise
        self._suspects.clear()
        return Written({n: error for n, error in self._answers.items() if error is not None and n < pending.end})

    def close(self) -> None:
        """Disconnect."""
        connection, self._connection = self._connection, None
        self._on_their_way.clear()
        if connection is not None:
            if connection.was_cut and self._sink.client_id:
                self._takeovers.note_cut()
            connection.close()

    def _connected(self) -> Connection:
        if (old := self._connection) is not None and SYSTEM_CLOCK.now() - old.pinged_at < _FRESH:
            with suppress(AwayError):  # it has ended since the last write, and no row is to blame
                old.exchange(0)
                return old
        self.close()
        server = self._sink.server
        self._connection = connection = connect(self._takeovers, server, self._client_id)
        connection.client.on_publish = self._on_answer
        if getattr(connection.limits, "MaximumQoS", 1) < 1:
            self.close()
            raise ServerError(f"the broker {server} allows only QoS 0, so it would not acknowledge any message")
        if self._sink.retain and not getattr(connection.limits, "RetainAvailable", True):
            self.close()
            raise ServerError(f"the broker {server} does not retain messages; leave out retain=True")
        return connection

    def _publish(self, connection: Connection, rows: deque[tuple[int, Any]]) -> None:
        window, on_their_way = min(_WINDOW, getattr(connection.limits, "ReceiveMaximum", _WINDOW)), self._on_their_way
        while rows or on_their_way:
            is_alone = False
            while rows and len(on_their_way) < window and not is_alone:
                number, (topic, payload, *headers) = rows.popleft()
                properties = self._properties(connection, headers) if headers else None
                size = len(payload) + (len(properties.pack()) - 1 if properties else 0)  # type: ignore[no-untyped-call]  # paho has no types here
                if problem := self._problem(connection, number, topic, size):
                    self._answers[number] = self._refusal(topic, problem)
                    continue
                sent = connection.client.publish(topic, payload, 1, self._sink.retain, properties)
                on_their_way[sent.mid] = number, topic
                is_alone = number in self._suspects
            try:
                most = window - 1 if rows and not is_alone else 0
                connection.wait_for(lambda: len(on_their_way) <= most)  # noqa: B023 - it is called at once
            except AwayError as error:
                if isinstance(error.__cause__, ConnectionError):
                    self._suspects.update(number for number, _ in on_their_way.values())
                raise

    def _properties(self, connection: Connection, headers: list[Any]) -> Properties | None:
        if connection.is_version_5:
            return with_headers(headers)
        if not self._has_left_out:
            self._has_left_out = True
            self._warn("sink.left_out", "MQTT 3.1.1 has no headers; use version 5, or put them into the value")
        return None

    def _warn(self, event: str, sentence: str) -> None:
        self._sink.tell(event, f"{self._sink.name}: {sentence}", "warning")

    def _problem(self, connection: Connection, number: int, topic: str, content: int) -> str | None:
        largest = getattr(connection.limits, "MaximumPacketSize", _LARGEST_PACKET)
        size = content + len(topic.encode()) + 5
        if (size := size + 1 + (size.bit_length() + 6) // 7) > largest:
            return f"it needs {size:,} bytes, and the limit is {largest:,}"
        if self._suspects[number] > _STRIKES:  # MQTT 3.1.1 has no other way to refuse
            return f"it ends the connection each time; the message may be too large ({size:,} bytes), or not allowed"
        return None

    def _on_answer(self, _: Any, __: Any, packet_id: int, reason: Any, ___: Any) -> None:
        number, topic = self._on_their_way.pop(packet_id)
        if reason.value == OVER_QUOTA:
            raise TimeoutError(f"it takes no more messages now ({reason})")  # the connection makes it an AwayError
        self._answers[number] = self._refusal(topic, reason) if reason.is_failure else None

    def _refusal(self, topic: str, why: object) -> ValueError:
        return ValueError(f"the broker {self._sink.server} does not take a message for {show(topic)}: {why}")
