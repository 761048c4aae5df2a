"""Write each row once: a transaction has the missing rows and their count.

The transactional id and the group that keeps the count are named after the writer, which a resume keeps. So a process
fences only those that write the same rows, on whichever shard, and other runs of the same graph do not meet it.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING
from uuid import uuid4

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connectors.kafka.clients import PATIENCE
from streamweave_lab.connectors.kafka.writing.count import UNKNOWN, Count
from streamweave_lab.connectors.kafka.writing.producer import rules_of
from streamweave_lab.connectors.kafka.writing.rows import TopicRows
from streamweave_lab.connectors.kafka.writing.transactions import Transactions
from streamweave_lab.errors import StateError
from streamweave_lab.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

RENEW_SECONDS = 3600.0
"""The count is written at least so often, because a broker forgets offsets after 7 days by default."""
_MOST_PATIENCE = 64.0


class Once(TopicRows):
    """The destination with transactions. After any error it makes a new producer, and reads the count again."""

    def __init__(self, sink: KafkaTopic) -> None:
        super().__init__(sink)
        self._is_checked = False
        self._transactions: Transactions | None = None
        self._writer = ""
        self._resumed: Pending | None = None
        """The rows of the checkpoint, until the count is known to fit them."""
        self._count = Count(0, {})
        """The count that the broker has. Nobody else can change it without fencing the producer."""
        self._process, self._resumed_end = uuid4().hex, 0
        """A count beyond that end must be by this process: earlier ones write only the rows of the checkpoint."""
        self._renew_at = -inf
        self._patience = PATIENCE
        """Seconds for each step. They grow, because each attempt begins anew and a slow broker would outlast all.

        A commit that is quick brings them back, or a client that hangs in the next outage would be waited for as long.
        """

    def check(self) -> None:
        """Raise ServerError unless the topic can be used."""
        self._rules, self._is_checked = rules_of(self._sink), True

    def restore(self, pending: Pending) -> None:
        """Note the checkpoint that the count must fit."""
        self._writer, self._resumed, self._resumed_end = pending.writer, pending, pending.end

    def end(self) -> None:
        """Do nothing. With this method, commits without rows call `write` too, which renews the count."""

    def is_commit_due(self) -> bool:
        """Return whether the count must be written again."""
        return SYSTEM_CLOCK.now() >= self._renew_at

    def write(self, pending: Pending) -> Written:
        """Write the rows that the count lacks. Raises: StateError if the count does not fit."""
        if pending.writer != self._writer:
            self.close()
            self._writer, self._resumed, self._count, self._resumed_end = pending.writer, None, Count(0, {}), 0
            self._renew_at = -inf
        try:
            self._write(pending)
        except BaseException:
            self.close()
            self._patience = min(2 * self._patience, _MOST_PATIENCE)
            raise
        numbers = range(pending.first, pending.end)
        return Written({n: self._refusal(why) for n, why in self._count.refused.items() if n in numbers})

    def close(self) -> None:
        """Release the connections."""
        transactions, self._transactions = self._transactions, None
        if transactions is not None:
            transactions.close()

    def _write(self, pending: Pending) -> None:
        """Commit all rows in one transaction; if the broker refuses one, in ever smaller parts until it is found."""
        ends, found = [pending.end], dict[int, str]()
        while ends:
            transactions, start = self._connected(pending), max(self._count.rows, pending.first)
            end = max(ends[-1], start)
            if end == self._count.rows and not self.is_commit_due():
                ends.pop()
                continue
            rows = pending.rows[start - pending.first : end - pending.first]
            for number in found.keys() & range(start, end) if found else ():
                rows[number - start] = None
            refused = {number: why for number, why in self._count.refused.items() if number >= pending.first}
            count, began = Count(end, refused | found, self._process), SYSTEM_CLOCK.now()
            if (why := transactions.commit(rows, count)) is None:
                now = SYSTEM_CLOCK.now()
                self._count, self._resumed, self._renew_at = count, None, now + RENEW_SECONDS
                transactions.patience = self._patience = min(max(PATIENCE, 2 * (now - began)), _MOST_PATIENCE)
                continue
            self.close()  # a producer that has aborted may go on with wrong sequence numbers
            suspects = [number for number, row in enumerate(rows, start) if row is not None]
            if len(suspects) == 1:
                found[suspects[0]] = why
            else:
                ends.append(suspects[len(suspects) // 2])

    def _connected(self, pending: Pending) -> Transactions:
        if self._transactions is not None and self._transactions.server != self._sink.server:  # a new password
            self.close()
        if self._transactions is None:
            if not self._is_checked:  # this finishes the work of a former writer
                self.check()
            name = f"{self._sink.prefix}-{self._writer}"
            self._transactions = Transactions(self._sink, self._rules, name, self._patience)
            self._count = self._fitted(self._transactions.take_over(), pending)
        return self._transactions

    def _fitted(self, stored: Count | None, pending: Pending) -> Count:
        """Return the count to go on from. Raises: StateError."""
        resumed, where = self._resumed, f"topic {self._sink.topic!r}"
        if stored is None:
            why = "it has expired, or the topic, the cluster or prefix= is another one"
            if resumed is not None and resumed.begun and (rows := sum(map(bool, resumed.rows))):
                said = f"Kafka has no count of the rows written to {where} ({why})"
                self._doubt(f"{said}, so the checkpoint's {how_many(rows, 'row')} may be there or not")
            elif pending.first:
                self._warn(f"Kafka has no count of the rows written to {where} ({why}); the run writes a new one")
            self._renew_at = -inf
            return Count(max(pending.first, self._count.rows), self._count.refused)
        if stored.rows > self._resumed_end and stored.by != self._process:
            if resumed is None:
                raise StateError(
                    f"{self._sink!r}: another run has resumed from the same checkpoints, and writes to {where} in the "
                    f"place of this one; let only one of them go on"
                )
            later = how_many(stored.rows - resumed.end, "row")
            self._doubt(f"{where} has {later} from after the checkpoint, which is not the newest of its run")
            return Count(resumed.end, {})
        if (lost := pending.first - stored.rows) > 0:
            self._warn(f"{where} lacks {how_many(lost, 'row')} written before: the cluster has lost its newest data")
        return stored

    def _doubt(self, said: str) -> None:
        if self._sink.on_doubt != "repeat":
            remedy = 'to go on, resume once with on_doubt="repeat": nothing is lost, but these may be there twice'
            raise StateError(f"{self._sink!r}: {said}; {remedy}")
        self._warn(f"{said}; these may be there twice")

    def _warn(self, said: str) -> None:
        self._sink.tell("sink.count_changed", f"{self._sink.name}: {said}", "warning")

    def _refusal(self, why: str) -> ValueError:
        if why != UNKNOWN:
            return super()._refusal(why)
        return ValueError(
            f"the message may be in topic {self._sink.topic!r} or not: before a restart, the broker refused more "
            f"messages around it than could be noted"
        )
