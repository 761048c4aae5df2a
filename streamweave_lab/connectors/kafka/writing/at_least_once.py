"""Write rows as they come. A write returns only when the broker has taken or refused each of them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connectors.kafka.writing.producer import Refusal, StalledError, TopicProducer, rules_of
from streamweave_lab.connectors.kafka.writing.rows import Row, TopicRows

if TYPE_CHECKING:
    from collections.abc import Sequence

    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

_PATIENCE = 2.0
"""Seconds without a delivery after which a write says that it waits."""


class AtLeastOnce(TopicRows):
    """The destination without transactions.

    During an outage it keeps its producer, and the repeated write goes on waiting for the same messages. The producer
    is idempotent, so an outage doubles nothing.
    """

    def __init__(self, sink: KafkaTopic) -> None:
        super().__init__(sink)
        self._producer: TopicProducer | None = None
        self._write: tuple[str, int, int] | None = None
        """The writer and the numbers of the write that is under way."""
        self._parts: list[Sequence[int]] = []
        """The numbers of its rows that are left. The last part is sent next."""
        self._refused: dict[int, Exception] = {}

    def check(self) -> None:
        """Raise ServerError unless the topic can be used."""
        self._rules = rules_of(self._sink)

    def write(self, pending: Pending) -> Written:
        """Send the rows, and wait for them."""
        if (write := (pending.writer, pending.first, pending.end)) != self._write:
            if self._parts:
                self.close()
            self._parts, self._refused = [range(pending.first, pending.end)] if pending.rows else [], {}
            self._write = write
        while self._parts:
            refusals = self._send(pending, self._parts[-1])
            part = self._parts.pop()
            if refusals:
                self._narrow(pending, part, refusals)
        return Written(self._refused)

    def close(self) -> None:
        """Give up the messages that are not delivered, and the connection."""
        producer, self._producer = self._producer, None
        if producer is not None:
            producer.close()

    def _send(self, pending: Pending, part: Sequence[int]) -> list[Refusal]:
        if self._producer is not None and self._producer.server != self._sink.server:  # it has a new password
            self.close()
        if self._producer is None:
            self._producer = TopicProducer(self._sink, self._rules)
        try:
            if not self._producer.is_sending:
                is_whole = len(part) == len(pending.rows)
                self._producer.send(pending.rows if is_whole else [pending.rows[n - pending.first] for n in part])
            return self._producer.wait(_PATIENCE)
        except StalledError:
            raise
        except BaseException:
            self.close()
            raise

    def _narrow(self, pending: Pending, part: Sequence[int], refusals: list[Refusal]) -> None:
        """Find the rows that are to blame, because a broker refuses whole batches: send the suspects in halves."""
        self.close()  # its sequence numbers have gaps now
        if len(part) == 1:
            self._refused[part[0]] = self._refusal(refusals[0].why)
            return
        failed, keys, again = {(each.value, each.key) for each in refusals}, set(), []
        for number in part:
            row: Row | None = pending.rows[number - pending.first]
            # Later messages with the same key come again too, so that the last one stays the last.
            if row is not None and (row[:2] in failed or row[1] in keys):
                again.append(number)
                if row[1] is not None:
                    keys.add(row[1])
        middle = len(again) // 2
        self._parts += filter(None, (again[middle:], again[:middle]))
