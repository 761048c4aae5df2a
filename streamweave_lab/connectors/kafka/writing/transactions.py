"""Transactions: a producer that writes rows and their count together, or neither."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import wait
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connectors.kafka.writing.count import Count
from streamweave_lab.connectors.kafka.writing.producer import TopicProducer
from streamweave_lab.connectors.kafka.writing.rows import Row, Rules
from streamweave_lab.errors import AwayError

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

_ABORT_SECONDS = 0.5
_OVERDUE = 2.0
"""Seconds by which a call of the client may exceed its timeout."""


class Transactions(TopicProducer):
    """`name` is the transactional id, and also the group whose offset for partition 0 of the topic is the count."""

    def __init__(self, sink: KafkaTopic, rules: Rules, name: str, patience: float) -> None:
        super().__init__(sink, rules, transactional_id=name)
        self._name, self._is_open, self.patience = name, False, patience
        self._group = self._consumer("read_committed")
        self._thread = OwnThread(f"transactions of {sink.name}")

    def take_over(self) -> Count | None:
        """Fence all earlier producers of this name, end their transaction, and return the count that is then stored."""
        with self._explained("ending earlier transactions"):
            self._in_time(self._producer.init_transactions)
        with self._explained("reading the count"):
            found = self._stored_count()
        if found.error is not None:
            raise self._error(found.error)
        return Count.of(found.offset, found.metadata)

    def commit(self, rows: Sequence[Row | None], count: Count) -> str | None:
        """Write the rows and the count. If the broker refuses a row, write nothing and return the reason.

        Raises: AwayError, after which they may be written or not; ServerError.
        """
        with self._explained("sending messages"):
            self._producer.begin_transaction()
            self._is_open = True
            self.send(rows)
            if refusals := self.wait(self.patience):
                return refusals[0].why
        with self._explained("committing"):
            offset = TopicPartition(self._topic, 0, count.rows, count.metadata())
            group = self._group.consumer_group_metadata()
            self._in_time(partial(self._producer.send_offsets_to_transaction, [offset], group))
            self._in_time(self._producer.commit_transaction)
            self._is_open = False
        return None

    def close(self) -> None:
        """Abort what is open, if the broker answers soon: readers of the topic wait for it."""
        if self._is_open:
            with suppress(KafkaException):
                self._producer.abort_transaction(_ABORT_SECONDS)
        self._thread.release()
        self._group.close()
        super().close()

    def _consumer(self, isolation: str) -> Consumer:
        return self._clients.make(Consumer, group_id=self._name, enable_auto_commit=False, isolation_level=isolation)

    def _stored_count(self) -> TopicPartition:
        """Wait until no transaction holds the count. Raises: KafkaException; AwayError if one hangs in the broker.

        Such a transaction may be committed in some partitions, so only a person can decide how to end it.
        """
        place = [TopicPartition(self._topic, 0)]
        try:
            return self._group.committed(place, self.patience)[0]
        except KafkaException as error:
            if error.args[0].code() != KafkaError._TIMED_OUT:
                raise
        with closing(self._consumer("read_uncommitted")) as regardless:
            regardless.committed(place, _OVERDUE)  # if this fails too, the broker does not answer at all
        with suppress(KafkaException):  # it may have come back just now
            return self._group.committed(place, _OVERDUE)[0]
        raise AwayError(
            f"Kafka at {self.server} has not ended a transaction in the group {self._name!r}, which keeps the count "
            f"of written rows; if this lasts, find it with `kafka-transactions.sh find-hanging`, and abort it in all "
            f"its partitions (Kafka 4.3.0 to 4.4.0 can leave one when a broker goes down: KAFKA-20734)"
        )

    def _in_time(self, call: Callable[[float], object]) -> None:
        """Make a call that takes a timeout. Raises: KafkaException, also if the call does not keep to it.

        If the broker goes down during `send_offsets_to_transaction`, librdkafka may never return
        (confluentinc/librdkafka#5511). Its producer is then left behind. That cannot commit anything: nobody asks it
        to, and the next producer fences it.
        """
        answer = self._thread.submit(partial(call, self.patience))
        if not wait([answer], self.patience + _OVERDUE).done:
            self._is_open = False  # an abort might not return either
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        answer.result()

    def _hidden_cause(self) -> KafkaError | None:
        try:
            self._producer.begin_transaction()  # this fails with the error of the one that is open
        except KafkaException as error:
            cause: KafkaError = error.args[0]
            return cause
        return None

    @contextmanager
    def _explained(self, step: str) -> Iterator[None]:
        try:
            yield
        except KafkaException as error:
            self._poll()
            if error.args[0].code() == KafkaError._TIMED_OUT:
                self._clients.check()
                raise self._clients.away(f"{step} has taken more than {self.patience:g} s") from None
            if step == "committing" and error.args[0].code() == KafkaError.UNKNOWN:
                # Kafka 4.2 answers so while another producer is fencing this one. The count tells what was written.
                said = f"Kafka at {self.server} has interrupted the commit: {error.args[0].str()}"
                raise AwayError(said, backoff=True) from None
            raise self._error(error.args[0]) from None
