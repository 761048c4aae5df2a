"""TopicProducer: sends rows to a topic, and finds out what became of them."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from logging import CRITICAL, Logger
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple

from confluent_kafka import KafkaError, KafkaException, Message, Producer, TopicCollection
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType  # type: ignore[attr-defined]  # no __all__

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.kafka.clients import PATIENCE, Clients
from streamweave_lab.connectors.kafka.writing.rows import Row, Rules
from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

_REFUSALS = {
    *("MSG_SIZE_TOO_LARGE", "RECORD_LIST_TOO_LARGE", "INVALID_RECORD", "_INVALID_DIFFERENT_RECORD"),
    *("INVALID_MSG", "INVALID_TIMESTAMP"),
}
"""The errors for which a message is to blame, or another one in its batch."""
_CURED_BY_A_NEW_PRODUCER = {
    *("OUT_OF_ORDER_SEQUENCE_NUMBER", "UNKNOWN_PRODUCER_ID", "INVALID_PRODUCER_ID_MAPPING", "INVALID_TXN_STATE"),
    *("CONCURRENT_TRANSACTIONS", "_INCONSISTENT", "_UNKNOWN_PARTITION", "_PURGE_QUEUE", "_PURGE_INFLIGHT"),
}
_FENCED = {"_FENCED", "PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH"}
_NO_RIGHT = {"TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED"}
_ECHOES = {"_PURGE_QUEUE", "_PURGE_INFLIGHT", "_STATE", "_FATAL"}
"""These only follow from another error."""
_NO_LOG = Logger("librdkafka", CRITICAL + 1)
"""librdkafka would print "FATAL" for errors after which a new producer goes on."""


class StalledError(AwayError):
    """No message was delivered for a while. The producer still has them, and goes on trying."""


class Refusal(NamedTuple):
    """A message that the broker has refused, perhaps because of another one in its batch."""

    value: bytes | None
    key: bytes | None
    why: str


def rules_of(sink: KafkaTopic) -> Rules:
    """Ask what the sink's topic takes. Raises: AwayError; ServerError, also if there is no such topic."""
    clients, topic, rules = Clients(sink.server), sink.topic, Rules()
    with clients.make(AdminClient) as admin:
        clients.result(admin, admin.describe_topics(TopicCollection([topic]), request_timeout=PATIENCE)[topic], topic)
        with suppress(ServerError, KeyError):  # without the right to see them, the broker does the refusing
            resource = ConfigResource(ResourceType.TOPIC, topic)
            found = clients.result(admin, admin.describe_configs([resource], request_timeout=PATIENCE)[resource])
            rules = Rules(int(found["max.message.bytes"].value), "compact" in found["cleanup.policy"].value)
    own = str(sink.server.options.get("message.max.bytes", ""))  # with compression, larger ones may fit
    return rules._replace(max_bytes=int(own)) if own.isdecimal() else rules


class TopicProducer:
    """A producer for the topic of a sink. Close it after a refusal, and after any error but a StalledError."""

    def __init__(self, sink: KafkaTopic, rules: Rules, **fixed: Any) -> None:
        self.server, self._topic = sink.server, sink.topic
        self._clients = Clients(self.server)
        self._rows: list[Row] = []
        self._next = 0
        """The rows from this one on are not in the client's queue yet."""
        self.is_sending = False
        """Whether `wait` has not returned since `send`."""
        failures = self._failures = list[tuple[KafkaError, bytes | None, bytes | None]]()

        def note(error: KafkaError, message: Message) -> None:
            failures.append((error, message.value(), message.key()))

        usual: dict[str, Any] = {
            "partitioner": "murmur2_random",  # Java's; librdkafka's own would send a key elsewhere
            "message.max.bytes": min(max(rules.max_bytes, 1000), 1_000_000_000),
            "batch.size": min(max(rules.max_bytes, 1), 1_000_000),  # a broker applies its limit to whole batches
            "message.timeout.ms": 0,  # never give up
            "enable.idempotence": True,
            "on_delivery": note,
        }
        if "log_level" not in self.server.options:
            usual["logger"] = _NO_LOG
        self._producer = self._clients.make(Producer, usual, delivery_report_only_error=True, **fixed)

    def send(self, rows: Sequence[Row | None]) -> None:
        """Take the rows that `wait` is to deliver."""
        self._rows, self._next, self.is_sending = list(filter(None, rows)), 0, True

    def wait(self, patience: float) -> list[Refusal]:
        """Wait until each row is delivered or refused, and return the refusals.

        Raises: StalledError after `patience` seconds without a delivery; AwayError; ServerError.
        """
        least, deadline = inf, SYSTEM_CLOCK.now() + patience
        while True:
            try:
                has_queued = self._queue()
                left = self._producer.flush(0.1)
            except KafkaException as error:  # the producer has given up, and the failed deliveries may say why
                self._poll()
                self._failures.append((error.args[0], None, None))
                break
            self._clients.check()
            if not left and self._next == len(self._rows):
                break
            if has_queued or left < least:
                least, deadline = left, SYSTEM_CLOCK.now() + patience
            elif SYSTEM_CLOCK.now() >= deadline:
                raise StalledError(str(self._clients.away()))
        self._rows, self.is_sending = [], False
        return self._refusals()

    def close(self) -> None:
        """Give up what is not delivered. The client ends with this object: its own `close` would wait for a broker."""
        self._producer.purge(blocking=False)
        self._poll()

    def _poll(self) -> None:
        with suppress(KafkaException):  # a producer that has given up raises that again
            self._producer.poll(0)

    def _queue(self) -> bool:
        """Queue as many rows as there is room for, and return whether there were any."""
        produce, topic, rows, at = self._producer.produce, self._topic, self._rows, self._next
        was_empty = not len(self._producer)
        for at in range(self._next, len(rows)):
            row = rows[at]
            try:
                if row[-1] is None:  # neither headers nor a time
                    produce(topic, row[0], row[1])
                else:
                    produce(topic, row[0], row[1], headers=list(row[2] or ()), timestamp=next(iter(row[3:]), 0))
            except BufferError:
                if at > self._next or not was_empty:
                    break
                self._failures.append((KafkaError(KafkaError.MSG_SIZE_TOO_LARGE), *row[:2]))  # for the whole queue
            except KafkaException as error:
                if error.args[0].name() not in _REFUSALS:
                    raise
                self._failures.append((error.args[0], *row[:2]))
        else:
            at = len(rows)
        has_queued, self._next = at > self._next, at
        return has_queued

    def _refusals(self) -> list[Refusal]:
        """Look at the failed deliveries, which `flush` counts as done. Raises: AwayError; ServerError."""
        causes = [error for error, _, _ in self._failures if error.name() not in _ECHOES]
        if self._failures and not causes:
            causes = [self._hidden_cause() or self._failures[0][0]]
        for error in causes:
            if error.name() not in _REFUSALS:
                raise self._error(error)
        return [Refusal(value, key, causes[0].name()) for _, value, key in self._failures]

    def _hidden_cause(self) -> KafkaError | None:
        """Return why the producer has given up its messages, if it can tell."""
        return None

    def _error(self, error: KafkaError) -> AwayError | ServerError:
        name, kafka = error.name(), f"Kafka at {self.server}"
        if name in _FENCED:  # two processes that took turns at once would never finish a transaction
            why = "it took too long, or a process that was thought dead writes the same rows"
            return AwayError(f"{kafka} has ended the transaction: {why}", backoff=True)
        if name in _NO_RIGHT:
            return ServerError(
                f"{kafka} refuses the transaction ({name}); the user needs the rights to write to transactional ids "
                f"and to read groups whose names begin with the sink's prefix="
            )
        if name in _CURED_BY_A_NEW_PRODUCER | _ECHOES:
            return AwayError(f"{kafka} has interrupted the write: {error.str()}", backoff=True)
        return self._clients.error(error, self._topic)
