"""Publisher: sends the rows of the sink MQTTTopic to a broker, and waits until it has acknowledged each.

A row is the list `[topic, payload, *headers]`, where each header is a pair of texts. The sink numbers its rows, and
calls `write` in a thread. After an AwayError (a temporary failure) it calls `write` again with the same rows, and only
those that were not acknowledged are sent again.

A broker may refuse a message by ending the connection; MQTT 3.1.1 has no other way. So the rows that were in flight at
a disconnect become suspects, and are sent one at a time. One that ends the connection again and again is refused.
"""

from __future__ import annotations

from collections import Counter, deque
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connectors.messages.message import Message, pairs_of
from streamweave_lab.connectors.mqtt.connection import (
    OVER_QUOTA,
    Connection,
    connect,
    new_client_id,
    publish_properties,
)
from streamweave_lab.connectors.mqtt.server import check_topic, header_text
from streamweave_lab.connectors.mqtt.takeovers import TakeoverDetector
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from paho.mqtt.properties import Properties

    from streamweave_lab.connectors.mqtt.sink import MQTTTopic

_MAX_PACKET_BYTES = 2**28 - 1
_MAX_IN_FLIGHT = 100
"""How many messages may be in flight, unless the broker allows fewer."""
_MAX_DISCONNECTS = 3
"""A message counts as refused when it was in flight at more disconnects than this."""
_MAX_IDLE_SECONDS = 30.0
"""A connection whose last ping is older than this is replaced. Nobody pings between two writes."""


class Publisher:
    """The connection of one MQTTTopic in one run, and what the broker has answered for its rows."""

    def __init__(self, sink: MQTTTopic) -> None:
        self._sink = sink
        self._client_id = sink.client_id or new_client_id()
        self._connection: Connection | None = None
        self._takeovers = TakeoverDetector(partial(self._warn, "sink.client_id_shared"))
        """Warns if the broker keeps ending our connections, as it does when another client has the same id."""
        self._writer = ""
        """Identifies the run whose rows are in `_answers`. The rows of another run count from 0 again."""
        self._has_warned_of_headers = False
        self._answers: dict[int, Exception | None] = {}
        """By row number, for the last `write`: None if the row was acknowledged, or the error if it was refused."""
        self._in_flight: dict[int, tuple[int, str]] = {}
        """The number and the topic of a row, by its packet id."""
        self._suspects = Counter[int]()
        """For the rows that were in flight when a connection ended: how often that was."""

    def row(self, item: Any) -> list[Any]:
        """Return the row of an item. The sink encodes its payload by the user's format=."""
        topic = self._sink.topic
        row = [topic if isinstance(topic, str) else check_topic(topic(item)), self._sink._payload(item)]
        if isinstance(item, Message) and item.headers:
            pairs = [(header_text(name), header_text(value)) for name, value in pairs_of(item.headers)]
            text_pairs = [pair for pair in pairs if None not in pair]
            row += text_pairs
            if len(text_pairs) < len(pairs):
                self._sink._warn_of_left_out("MQTT cannot carry headers that are not printable text")
        return row

    def item(self, row: list[Any]) -> Any:
        """Return what leaves by `error` for a refused row whose item was lost in a restart: the payload."""
        return row[1]

    def check(self) -> None:
        """Raise ServerError if the broker refuses the login, or cannot do what the sink needs."""
        self._connected()

    def write(self, pending: Pending) -> Written:
        """Publish the rows in their order, and return the errors of the refused ones by row number.

        The rows of `pending` have the numbers from `first` to before `end`; its `writer` names the run.
        """
        earlier_answers = self._answers if pending.writer == self._writer else {}
        self._writer = pending.writer
        self._answers = {number: error for number, error in earlier_answers.items() if number >= pending.first}
        rows = deque((number, row) for number, row in pending.since(pending.first) if number not in self._answers)
        try:
            self._publish(self._connected(), rows)
        except AwayError:
            self.close()
            raise
        self._suspects.clear()
        answers = self._answers.items()
        return Written({number: error for number, error in answers if error is not None and number < pending.end})

    def close(self) -> None:
        """Disconnect."""
        connection, self._connection = self._connection, None
        self._in_flight.clear()
        if connection is not None:
            if connection.was_closed_by_broker and self._sink.client_id:  # only an id that the user gave can be shared
                self._takeovers.note_disconnect()
            connection.close()

    def _connected(self) -> Connection:
        """Return the connection if it still works, and else a new one."""
        old = self._connection
        if old is not None and SYSTEM_CLOCK.now() - old.pinged_at < _MAX_IDLE_SECONDS:
            with suppress(AwayError):  # if it has ended since the last write, no row must become a suspect
                old.exchange(timeout=0)  # handles what has arrived, and so notices a disconnect
                return old
        self.close()
        server = self._sink.server
        self._connection = connection = connect(self._takeovers, server, self._client_id)
        connection.client.on_publish = self._on_answer
        # `limits` has only the attributes that the broker has announced.
        if getattr(connection.limits, "MaximumQoS", 1) < 1:
            self.close()
            raise ServerError(f"the broker {server} allows only QoS 0, so it would not acknowledge any message")
        if self._sink.retain and not getattr(connection.limits, "RetainAvailable", True):
            self.close()
            raise ServerError(f"the broker {server} does not retain messages; leave out retain=True")
        return connection

    def _publish(self, connection: Connection, rows: deque[tuple[int, Any]]) -> None:
        """Send the numbered rows, several at a time, until each has an entry in `_answers`."""
        window = min(_MAX_IN_FLIGHT, getattr(connection.limits, "ReceiveMaximum", _MAX_IN_FLIGHT))
        in_flight = self._in_flight
        while rows or in_flight:
            has_sent_suspect = False
            while rows and len(in_flight) < window and not has_sent_suspect:
                number, (topic, payload, *headers) = rows.popleft()
                properties = self._header_properties(connection, headers) if headers else None
                size = len(payload)
                if properties:  # less one byte, which even empty properties take and `_why_unsendable` adds
                    size += len(properties.pack()) - 1  # type: ignore[no-untyped-call]  # paho has no types here
                if problem := self._why_unsendable(connection, number, topic, size):
                    self._answers[number] = self._refusal_error(topic, problem)
                    continue
                sent = connection.client.publish(topic, payload, qos=1, retain=self._sink.retain, properties=properties)
                in_flight[sent.mid] = number, topic
                has_sent_suspect = number in self._suspects
            # Wait for room for one more row; but after a suspect or the last row, wait for all answers.
            allowed_in_flight = window - 1 if rows and not has_sent_suspect else 0
            try:
                connection.wait_for(lambda: len(in_flight) <= allowed_in_flight)  # noqa: B023 - it is called at once
            except AwayError as error:
                if isinstance(error.__cause__, ConnectionError):  # a disconnect, and not just a timeout
                    self._suspects.update(number for number, _ in in_flight.values())
                raise

    def _header_properties(self, connection: Connection, headers: list[Any]) -> Properties | None:
        """Return the headers as properties of MQTT 5. With an older version, warn once and return None."""
        if connection.is_version_5:
            return publish_properties(headers)
        if not self._has_warned_of_headers:
            self._has_warned_of_headers = True
            self._warn("sink.left_out", "MQTT 3.1.1 has no headers; use version 5, or put them into the value")
        return None

    def _warn(self, event: str, sentence: str) -> None:
        self._sink.tell(event, f"{self._sink.name}: {sentence}", "warning")

    def _why_unsendable(self, connection: Connection, number: int, topic: str, content_size: int) -> str | None:
        """Return why a row must be refused without sending it; None if it can be sent."""
        largest = getattr(connection.limits, "MaximumPacketSize", _MAX_PACKET_BYTES)
        # The topic's length takes 2 bytes, the packet id 2, and the length of the properties 1.
        body_size = content_size + len(topic.encode()) + 5
        # The packet begins with a byte for its type, and the size of its body in 7 bits a byte.
        size = 1 + (body_size.bit_length() + 6) // 7 + body_size
        if size > largest:
            return f"it needs {size:,} bytes, and the limit is {largest:,}"
        if self._suspects[number] > _MAX_DISCONNECTS:
            return f"it ends the connection each time; the message may be too large ({size:,} bytes), or not allowed"
        return None

    def _on_answer(self, _client: Any, _userdata: Any, packet_id: int, reason: Any, _properties: Any) -> None:
        """Record the broker's answer to a message. This is the callback of paho, the MQTT library."""
        number, topic = self._in_flight.pop(packet_id)
        if reason.value == OVER_QUOTA:
            raise TimeoutError(f"it takes no more messages now ({reason})")  # the connection makes it an AwayError
        self._answers[number] = self._refusal_error(topic, reason) if reason.is_failure else None

    def _refusal_error(self, topic: str, why: object) -> ValueError:
        return ValueError(f"the broker {self._sink.server} does not take a message for {show(topic)}: {why}")
