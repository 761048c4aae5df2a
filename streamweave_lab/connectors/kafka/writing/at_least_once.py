"""AtLeastOnce: the destination with which the sink KafkaTopic writes without transactions.

The sink calls `write` in a thread, with numbered rows (encoded messages). It returns only when the broker has taken or
refused each of them. During an outage it raises AwayError, and the sink calls it again with the same rows.

A broker refuses a whole batch because of one bad message. So the rows of a refused batch are sent again in halves,
until the bad ones are alone. Only those are reported as refused.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connectors.kafka.writing.known_topic import KnownTopic
from streamweave_lab.connectors.kafka.writing.producer import Refusal, StalledError, TopicProducer
from streamweave_lab.connectors.kafka.writing.rows import Row

if TYPE_CHECKING:
    from collections.abc import Sequence

    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

_STALL_SECONDS = 2.0
"""Seconds without a delivery after which `write` raises AwayError, so that the run shows the outage."""


class AtLeastOnce(KnownTopic):
    """The destination without transactions. Its base class turns items into rows, within the topic's `_limits`.

    During an outage it keeps its producer, and the repeated write goes on waiting for the same messages. The producer
    is idempotent, so an outage doubles nothing. Only one that has lost the brokers is replaced, and its rows are sent
    again.
    """

    def __init__(self, sink: KafkaTopic) -> None:
        super().__init__(sink)
        self._producer: TopicProducer | None = None
        self._write_id: tuple[str, int, int] | None = None
        """Identifies the write that is under way: its writer (the run), and the range of its row numbers."""
        self._parts: list[Sequence[int]] = []
        """The unsent rows of that write, as a stack of groups of row numbers. The last group is sent next."""
        self._refused: dict[int, Exception] = {}
        """The error of each row of that write that the broker has refused, by row number."""

    def write(self, pending: Pending) -> Written:
        """Send the rows, and wait for them. A repeated call with the same rows continues where the last has stopped."""
        write_id = (pending.writer, pending.first, pending.end)
        if write_id != self._write_id:
            if self._parts:  # give up the unfinished write, whose messages the producer still has
                self.close()
            self._write_id = write_id
            self._parts = [range(pending.first, pending.end)] if pending.rows else []
            self._refused = {}
        while self._parts:
            refusals = self._send(pending, self._parts[-1])
            part = self._parts.pop()  # only now, because `_send` raises during an outage
            if refusals:
                self._narrow_down(pending, part, refusals)
        return Written(self._refused)

    def close(self) -> None:
        """Give up the messages that are not delivered, and the connection."""
        producer, self._producer = self._producer, None
        if producer is not None:
            producer.close()

    def _send(self, pending: Pending, part: Sequence[int]) -> list[Refusal]:
        """Send the rows of a part, unless the producer has them from before an outage, and wait for the answers."""
        if self._producer is not None and (
            self._producer.server != self._sink.server  # the sink has a new password
            or self._producer.has_lost_the_brokers(self._sink)
        ):
            self.close()
        if self._producer is None:
            self._producer = TopicProducer(self._sink, self._limits)
        try:
            if self._producer.sending_since == inf:
                is_whole = len(part) == len(pending.rows)
                self._producer.send(pending.rows if is_whole else [pending.rows[n - pending.first] for n in part])
            return self._producer.wait(_STALL_SECONDS)
        except StalledError:  # keep the producer, which goes on trying
            raise
        except BaseException:
            self.close()
            raise

    def _narrow_down(self, pending: Pending, part: Sequence[int], refusals: list[Refusal]) -> None:
        """Record a refused row that was sent alone. Of a larger part, put the refused rows on the stack in halves."""
        self.close()  # an idempotent producer numbers its messages, and the refused ones have left gaps
        if len(part) == 1:
            self._refused[part[0]] = self._refusal_error(refusals[0].why)
            return
        failed = {(each.value, each.key) for each in refusals}
        resent_keys = set()
        to_resend = []
        for number in part:
            row: Row | None = pending.rows[number - pending.first]
            if row is None:  # its item has left by the port `error`
                continue
            value, key = row[0], row[1]
            # Later messages with the same key are sent again too, so that the last one stays the last.
            if (value, key) in failed or key in resent_keys:
                to_resend.append(number)
                if key is not None:
                    resent_keys.add(key)
        middle = len(to_resend) // 2
        # The first half goes on top, and so is sent first.
        self._parts += [half for half in (to_resend[middle:], to_resend[:middle]) if half]
