"""Transactions: a Kafka producer that writes rows and the count of all rows so far together, or neither.

`EffectivelyOnce` uses it: first `take_over`, which ends whatever earlier producers have left and reads the count, and
then `commit` for each batch. The count is stored as an offset of a consumer group, because Kafka can commit such an
offset in the same transaction as messages. After an error or a refused row, close this object and make a new one.

An AwayError is a failure that may pass, so the caller tries again. A ServerError is one that will not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import wait
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connectors.kafka.writing.count import RowCount
from streamweave_lab.connectors.kafka.writing.producer import TopicProducer
from streamweave_lab.connectors.kafka.writing.rows import Row, TopicLimits
from streamweave_lab.errors import AwayError

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

_ABORT_SECONDS = 0.5
_GRACE_SECONDS = 2.0
"""Seconds by which a call of the client may exceed its timeout."""


class Transactions(TopicProducer):
    """Writes the transactions of one sink.

    `name` is the transactional id, and also the group whose offset for partition 0 of the topic is the count.

    The base class has the librdkafka `_producer`, delivers rows with `send` and `wait`, and translates Kafka's errors.
    """

    def __init__(self, sink: KafkaTopic, limits: TopicLimits, name: str, timeout_seconds: float) -> None:
        super().__init__(sink, limits, transactional_id=name)
        self._name = name
        self._has_open_transaction = False
        """Whether a transaction is open that `close` should abort."""
        self.timeout_seconds = timeout_seconds
        """For each step of a transaction."""
        self._group_consumer = self._new_consumer("read_committed")
        self._thread = OwnThread(f"transactions of {sink.name}")
        """Makes the calls that may hang, so that they can be abandoned."""

    def take_over(self) -> RowCount | None:
        """Fence all earlier producers of this name, so that Kafka refuses their writes, and end their transaction.

        Return the count that is stored after that; None if there is none.
        """
        with self._translating_errors("ending earlier transactions"):
            self._call_with_timeout(self._producer.init_transactions)
        with self._translating_errors("reading the count"):
            stored = self._read_stored_offset()
        if stored.error is not None:
            raise self._translate_error(stored.error)
        return RowCount.parse(stored.offset, stored.metadata)

    def commit(self, rows: Sequence[Row | None], count: RowCount) -> str | None:
        """Write the rows and the count. If the broker refuses a row, write nothing and return the reason.

        Raises: AwayError, after which the rows and the count may be written or not; ServerError.
        """
        with self._translating_errors("sending messages"):
            self._producer.begin_transaction()
            self._has_open_transaction = True
            self.send(rows)
            if refusals := self.wait(self.timeout_seconds):
                return refusals[0].why
        with self._translating_errors("committing"):
            offset = TopicPartition(self._topic, 0, count.rows, count.metadata())  # partition, offset, metadata
            group = self._group_consumer.consumer_group_metadata()
            self._call_with_timeout(partial(self._producer.send_offsets_to_transaction, [offset], group))
            self._call_with_timeout(self._producer.commit_transaction)
            self._has_open_transaction = False
        return None

    def close(self) -> None:
        """Close the clients. First try briefly to abort an open transaction, because readers wait for its end."""
        if self._has_open_transaction:
            with suppress(KafkaException):
                self._producer.abort_transaction(_ABORT_SECONDS)
        self._thread.release()
        self._group_consumer.close()
        super().close()

    def _new_consumer(self, isolation: str) -> Consumer:
        return self._clients.make(Consumer, group_id=self._name, enable_auto_commit=False, isolation_level=isolation)

    def _read_stored_offset(self) -> TopicPartition:
        """Return the group's offset, once no transaction holds it. Raises: KafkaException; AwayError if one hangs.

        A transaction that hangs may be committed in some partitions, so only a person can decide how to end it.
        """
        partitions = [TopicPartition(self._topic, 0)]
        try:
            return self._group_consumer.committed(partitions, self.timeout_seconds)[0]
        except KafkaException as error:
            if error.args[0].code() != KafkaError._TIMED_OUT:
                raise
        # Is the broker away, or does an open transaction block the read? This consumer ignores transactions.
        with closing(self._new_consumer("read_uncommitted")) as uncommitted_consumer:
            uncommitted_consumer.committed(partitions, _GRACE_SECONDS)  # raises if the broker is away
        with suppress(KafkaException):  # the broker may have come back just now
            return self._group_consumer.committed(partitions, _GRACE_SECONDS)[0]
        raise AwayError(
            f"Kafka at {self.server} has not ended a transaction in the group {self._name!r}, which keeps the count "
            f"of written rows; if this lasts, find it with `kafka-transactions.sh find-hanging`, and abort it in all "
            f"its partitions (Kafka 4.3.0 to 4.4.0 can leave one when a broker goes down: KAFKA-20734)"
        )

    def _call_with_timeout(self, call: Callable[[float], object]) -> None:
        """Make a call that takes a timeout. Raises: KafkaException, also if the call does not keep to it.

        If the broker goes down during `send_offsets_to_transaction`, librdkafka may never return
        (confluentinc/librdkafka#5511). The call is then abandoned in its thread. Its producer cannot commit anything:
        nobody asks it to, and the next producer fences it.
        """
        future = self._thread.submit(partial(call, self.timeout_seconds))
        if not wait([future], self.timeout_seconds + _GRACE_SECONDS).done:
            self._has_open_transaction = False  # an abort might not return either
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        future.result()

    def _hidden_cause(self) -> KafkaError | None:
        """Tell the base class why the open transaction has failed, which the failed deliveries do not say."""
        try:
            self._producer.begin_transaction()  # this fails with the error of the transaction that is open
        except KafkaException as error:
            cause: KafkaError = error.args[0]
            return cause
        return None

    @contextmanager
    def _translating_errors(self, step: str) -> Iterator[None]:
        """Turn a KafkaException into AwayError or ServerError. `step` says in its message what was being done."""
        try:
            yield
        except KafkaException as error:
            self._poll()  # lets the client run its callbacks
            if error.args[0].code() == KafkaError._TIMED_OUT:
                self._clients.raise_if_refused()
                raise self._clients.away_error(f"{step} has taken more than {self.timeout_seconds:g} s") from None
            if step == "committing" and error.args[0].code() == KafkaError.UNKNOWN:
                # Kafka 4.2 answers so while another producer is fencing this one. The count tells what was written.
                sentence = f"Kafka at {self.server} has interrupted the commit: {error.args[0].str()}"
                raise AwayError(sentence, backoff=True) from None
            raise self._translate_error(error.args[0]) from None
