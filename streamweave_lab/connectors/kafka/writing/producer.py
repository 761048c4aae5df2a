"""TopicProducer: sends rows to a Kafka topic, and finds out what became of them.

The sink KafkaTopic uses it in its own thread, with or without transactions: `send` with a batch, and then `wait`. A row
is a tuple (value, key, headers), perhaps with a timestamp as its fourth part. `wait` has one of these outcomes:

- It returns the messages that the broker has refused; usually there are none.
- StalledError: nothing gets through. Call `wait` again to go on waiting for the same rows.
- AwayError (a new producer may succeed) or ServerError (the run must fail).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from logging import CRITICAL, Logger
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple

from confluent_kafka import KafkaError, KafkaException, Message, Producer, TopicCollection
from confluent_kafka.admin import AdminClient, ConfigResource, ResourceType  # type: ignore[attr-defined]  # no __all__

from streamweave_lab.connectors.kafka.clients import REQUEST_TIMEOUT_SECONDS, Clients
from streamweave_lab.connectors.kafka.writing.rows import Row, TopicLimits
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

# Names of errors. Those with a leading underscore come from the client library, and the others from a broker.
_MESSAGE_ERRORS = {
    *("MSG_SIZE_TOO_LARGE", "RECORD_LIST_TOO_LARGE", "INVALID_RECORD", "_INVALID_DIFFERENT_RECORD"),
    *("INVALID_MSG", "INVALID_TIMESTAMP"),
}
"""The errors for which a message is to blame, or another one in its batch."""
_CURED_BY_A_NEW_PRODUCER = {
    *("OUT_OF_ORDER_SEQUENCE_NUMBER", "UNKNOWN_PRODUCER_ID", "INVALID_PRODUCER_ID_MAPPING", "INVALID_TXN_STATE"),
    *("CONCURRENT_TRANSACTIONS", "_INCONSISTENT", "_UNKNOWN_PARTITION", "_PURGE_QUEUE", "_PURGE_INFLIGHT"),
}
_FENCED = {"_FENCED", "PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH"}
"""The broker has shut this producer out: its transaction has timed out, or another producer has its id."""
_MISSING_RIGHTS = {"TRANSACTIONAL_ID_AUTHORIZATION_FAILED", "GROUP_AUTHORIZATION_FAILED"}
_FOLLOW_UP_ERRORS = {"_PURGE_QUEUE", "_PURGE_INFLIGHT", "_STATE", "_FATAL"}
"""These only follow from another error."""
_NO_LOG = Logger("librdkafka", CRITICAL + 1)
"""librdkafka would print "FATAL" for errors after which a new producer goes on."""
_DOUBT_SECONDS = 30.0
"""After waiting this long for the same rows, a producer is compared with a new client."""


class _Failure(NamedTuple):
    """A message that was not delivered, or without value and key an error of the whole producer."""

    error: KafkaError
    value: bytes | None
    key: bytes | None


class StalledError(AwayError):
    """No message was delivered for a while. The producer still has them, and goes on trying."""


class Refusal(NamedTuple):
    """A message that the broker has refused, perhaps because of another one in its batch."""

    value: bytes | None
    key: bytes | None
    why: str
    """Kafka's name for the error."""


def fetch_topic(sink: KafkaTopic) -> tuple[str, TopicLimits]:
    """Ask for the id and the limits of the sink's topic. Raises: AwayError; ServerError, also if it is missing."""
    clients = Clients(sink.server)
    limits = TopicLimits()
    with clients.make(AdminClient) as admin:
        futures = admin.describe_topics(TopicCollection([sink.topic]), request_timeout=REQUEST_TIMEOUT_SECONDS)
        topic_id = str(clients.wait_for(admin, futures[sink.topic], sink.topic).topic_id)
        with suppress(ServerError, KeyError):  # without the right to read the settings, use the defaults
            resource = ConfigResource(ResourceType.TOPIC, sink.topic)
            future = admin.describe_configs([resource], request_timeout=REQUEST_TIMEOUT_SECONDS)[resource]
            settings = clients.wait_for(admin, future)
            limits = TopicLimits(
                int(settings["max.message.bytes"].value), "compact" in settings["cleanup.policy"].value
            )
    # The user's own limit wins, because with compression a larger message may fit.
    user_limit = str(sink.server.options.get("message.max.bytes", ""))
    return topic_id, limits._replace(max_bytes=int(user_limit)) if user_limit.isdecimal() else limits


class TopicProducer:
    """A producer for the topic of a sink. Close it after a refusal, and after any error but a StalledError."""

    def __init__(self, sink: KafkaTopic, limits: TopicLimits, **fixed: Any) -> None:
        """`fixed` are settings of the client that the user's options cannot override, with "_" for "." in names."""
        self.server = sink.server
        self._topic = sink.topic
        self._clients = Clients(self.server)
        self._rows: list[Row] = []
        self._next_index = 0
        """The rows from this one on are not in the client's queue yet."""
        self.sending_since = inf
        """The time of the last `send`; inf once `wait` has returned."""
        self._failures: list[_Failure] = []
        failures = self._failures  # the callback must not refer to self, or a cycle would keep the client alive

        def note_failure(error: KafkaError, message: Message) -> None:
            failures.append(_Failure(error, message.value(), message.key()))

        defaults: dict[str, Any] = {
            "partitioner": "murmur2_random",  # Java's; librdkafka's own would send a key elsewhere
            "message.max.bytes": min(max(limits.max_bytes, 1000), 1_000_000_000),  # librdkafka's allowed range
            "batch.size": min(max(limits.max_bytes, 1), 1_000_000),  # a broker applies its limit to whole batches
            "message.timeout.ms": 0,  # never give up
            "enable.idempotence": True,
            "on_delivery": note_failure,
        }
        if "log_level" not in self.server.options:
            defaults["logger"] = _NO_LOG
        self._producer = self._clients.make(Producer, defaults, delivery_report_only_error=True, **fixed)

    def send(self, rows: Sequence[Row | None]) -> None:
        """Take the rows that `wait` is to deliver. A row that is None is skipped."""
        self._rows = list(filter(None, rows))
        self._next_index = 0
        self.sending_since = SYSTEM_CLOCK.now()

    def wait(self, timeout_seconds: float) -> list[Refusal]:
        """Wait until each row is delivered or refused, and return the refusals.

        Raises: StalledError after `timeout_seconds` seconds without a delivery; AwayError; ServerError.
        """
        fewest_undelivered = inf
        deadline = SYSTEM_CLOCK.now() + timeout_seconds
        while True:
            try:
                has_queued = self._enqueue()
                undelivered = self._producer.flush(0.1)  # waits up to 0.1 s, and counts what is left
            except KafkaException as error:  # the producer has given up, and the failed deliveries may say why
                self._poll()
                self._failures.append(_Failure(error.args[0], value=None, key=None))
                break
            self._clients.raise_if_refused()  # a refused login or certificate
            if not undelivered and self._next_index == len(self._rows):
                break
            if has_queued or undelivered < fewest_undelivered:  # there is progress
                fewest_undelivered = undelivered
                deadline = SYSTEM_CLOCK.now() + timeout_seconds
            elif SYSTEM_CLOCK.now() >= deadline:
                raise StalledError(str(self._clients.away_error()))
        self._rows = []
        self.sending_since = inf
        return self._collect_refusals()

    def has_lost_the_brokers(self, sink: KafkaTopic) -> bool:
        """Return whether this producer has waited for long and reaches no broker, although a new client does.

        librdkafka can forget all brokers for good, if one that stops names none: confluentinc/librdkafka#5301.
        """
        # The new client asks first. Else a broker that returns between the two requests would look like that fault.
        return (
            SYSTEM_CLOCK.now() > self.sending_since + _DOUBT_SECONDS
            and not outcome_of(lambda: fetch_topic(sink)).exception()
            and bool(outcome_of(lambda: self._producer.list_topics(self._topic, REQUEST_TIMEOUT_SECONDS)).exception())
        )

    def close(self) -> None:
        """Give up what is not delivered. The client ends with this object: its own `close` would wait for a broker."""
        self._producer.purge(blocking=False)
        self._poll()

    def _poll(self) -> None:
        """Let the client run its callbacks."""
        with suppress(KafkaException):  # a producer that has given up raises that again
            self._producer.poll(0)

    def _enqueue(self) -> bool:
        """Move as many rows into the client's queue as it has room for, and return whether there were any."""
        # The loop runs for each message, so it uses local names and indexes the row instead of unpacking it.
        produce, topic, rows = self._producer.produce, self._topic, self._rows
        first = self._next_index
        end = len(rows)
        was_empty = not len(self._producer)
        for index in range(first, len(rows)):
            row = rows[index]
            try:
                if row[-1] is None:  # (value, key, None): neither headers nor a timestamp
                    produce(topic, row[0], row[1])
                else:
                    timestamp = row[3] if len(row) > 3 else 0  # 0 stands for the present
                    produce(topic, row[0], row[1], headers=list(row[2] or ()), timestamp=timestamp)
            except BufferError:
                if index > first or not was_empty:  # the queue is full
                    end = index
                    break
                # The message does not even fit into the empty queue.
                self._failures.append(_Failure(KafkaError(KafkaError.MSG_SIZE_TOO_LARGE), row[0], row[1]))
            except KafkaException as error:
                if error.args[0].name() not in _MESSAGE_ERRORS:
                    raise
                self._failures.append(_Failure(error.args[0], row[0], row[1]))
        self._next_index = end
        return end > first

    def _collect_refusals(self) -> list[Refusal]:
        """Return the failed deliveries as refusals. Raises: AwayError or ServerError if no message is to blame."""
        causes = [each.error for each in self._failures if each.error.name() not in _FOLLOW_UP_ERRORS]
        if self._failures and not causes:
            causes = [self._hidden_cause() or self._failures[0].error]
        for error in causes:
            if error.name() not in _MESSAGE_ERRORS:
                raise self._translate_error(error)
        # Follow-up errors explain nothing, so every refusal names the first real cause.
        return [Refusal(each.value, each.key, causes[0].name()) for each in self._failures]

    def _hidden_cause(self) -> KafkaError | None:
        """Return why the producer has given up its messages. Only the subclass with transactions can tell."""
        return None

    def _translate_error(self, error: KafkaError) -> AwayError | ServerError:
        name = error.name()
        kafka = f"Kafka at {self.server}"
        if name in _FENCED:  # back off: two processes that keep fencing each other would never commit
            why = "it took too long, or a process that was thought dead writes the same rows"
            return AwayError(f"{kafka} has ended the transaction: {why}", backoff=True)
        if name in _MISSING_RIGHTS:
            return ServerError(
                f"{kafka} refuses the transaction ({name}); the user needs the rights to write to transactional ids "
                f"and to read groups whose names begin with the sink's prefix="
            )
        if name in _CURED_BY_A_NEW_PRODUCER | _FOLLOW_UP_ERRORS:
            return AwayError(f"{kafka} has interrupted the write: {error.str()}", backoff=True)
        return self._clients.translate_error(error, self._topic)
