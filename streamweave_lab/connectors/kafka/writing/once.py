"""EffectivelyOnce: the destination with which the sink KafkaTopic writes each row once, also across crashes.

The sink numbers its rows, saves them in a checkpoint, and then calls `write` in a thread. A resumed run calls `write`
with the same rows again. So each transaction stores, together with the rows, the count of all rows so far. A new
producer first fences its predecessors (Kafka then refuses their writes), reads that count, and skips the rows below it.

The count is stored as the offset of a consumer group. That group and the transactional id are named after the "writer":
an id that a run shares only with the runs that resume it. So a process fences only those that write the same rows, and
never another run of the graph.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING
from uuid import uuid4

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connectors.kafka.clients import REQUEST_TIMEOUT_SECONDS
from streamweave_lab.connectors.kafka.writing.count import UNKNOWN, RowCount
from streamweave_lab.connectors.kafka.writing.known_topic import KnownTopic
from streamweave_lab.connectors.kafka.writing.transactions import Transactions
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

RENEW_SECONDS = 3600.0
"""The count is written at least so often, because a broker forgets offsets after 7 days by default."""
_MAX_TIMEOUT_SECONDS = 64.0


class EffectivelyOnce(KnownTopic):
    """The destination with transactions. After any error it makes a new producer, and reads the count again.

    Its base class turns items into rows, within the topic's `_limits`. A `Pending` has the rows to write, numbered from
    `first` to just before `end`.
    """

    def __init__(self, sink: KafkaTopic) -> None:
        super().__init__(sink)
        self._transactions: Transactions | None = None
        self._process_id = uuid4().hex
        """Is stored with the count, to tell our own commits from those of another process."""
        self._timeout_seconds = REQUEST_TIMEOUT_SECONDS
        """For each step of a transaction. It doubles after a failure, so that a slow broker gets through in the end.

        A quick commit lowers it again, so that the next outage is noticed soon.
        """
        self._reset_for("")

    def _reset_for(self, writer: str) -> None:
        """Forget the count of the last writer."""
        self._writer = writer
        self._resumed: Pending | None = None
        """The rows of the checkpoint that the run has resumed from, until the first commit."""
        self._resumed_end = 0
        """The number after those rows. Earlier processes wrote no further, so a higher count must be our own."""
        self._count = RowCount(0, {})
        """The count that the broker has, with the rows that it has refused. Others must fence us to change it."""
        self._renew_at = -inf
        """When the count must be written again, even without rows; -inf for at once."""

    def restore(self, pending: Pending) -> None:
        """Remember the rows of the checkpoint that the run resumes from, to compare them with Kafka's count."""
        super().restore(pending)
        self._writer = pending.writer
        self._resumed = pending
        self._resumed_end = pending.end

    def end(self) -> None:
        """Do nothing. The sink calls `write` even without rows if this method exists, and that renews the count."""

    def is_commit_due(self) -> bool:
        """Return whether the count must be written again."""
        return SYSTEM_CLOCK.now() >= self._renew_at

    def write(self, pending: Pending) -> Written:
        """Write the rows that the count does not cover yet. Raises: StateError if the count contradicts the run's."""
        if pending.writer != self._writer:  # another writer has another count, so start afresh
            self.close()
            self._reset_for(pending.writer)
        try:
            self._write(pending)
        except BaseException:
            self.close()
            self._timeout_seconds = min(2 * self._timeout_seconds, _MAX_TIMEOUT_SECONDS)
            raise
        numbers = range(pending.first, pending.end)
        refused = self._count.refused.items()
        return Written({number: self._refusal_error(why) for number, why in refused if number in numbers})

    def close(self) -> None:
        """Release the connections."""
        transactions, self._transactions = self._transactions, None
        if transactions is not None:
            transactions.close()

    def _write(self, pending: Pending) -> None:
        """Commit all rows in one transaction. If the broker refuses one, halve the range until that row is found."""
        ends = [pending.end]  # a stack: the next transaction goes from the count up to the last of these
        bad_rows: dict[int, str] = {}  # Kafka's reason, by the number of the row
        while ends:
            transactions = self._connected(pending)
            start = max(self._count.rows, pending.first)
            end = max(ends[-1], start)
            if end == self._count.rows and not self.is_commit_due():  # this range is written
                ends.pop()
                continue

            rows = pending.rows[start - pending.first : end - pending.first]
            for number in bad_rows:
                if start <= number < end:
                    rows[number - start] = None  # it is counted, but not sent
            refused_before = {number: why for number, why in self._count.refused.items() if number >= pending.first}
            count = RowCount(end, refused_before | bad_rows, by=self._process_id)
            began = SYSTEM_CLOCK.now()
            refusal = transactions.commit(rows, count)  # the reason, if nothing was written because of a row
            if refusal is None:
                self._note_commit(count, began)
                transactions.timeout_seconds = self._timeout_seconds
                continue

            self.close()  # a producer that has aborted may go on with wrong sequence numbers
            suspects = [number for number, row in enumerate(rows, start) if row is not None]
            if len(suspects) == 1:
                bad_rows[suspects[0]] = refusal
            else:
                ends.append(suspects[len(suspects) // 2])

    def _note_commit(self, count: RowCount, began: float) -> None:
        now = SYSTEM_CLOCK.now()
        self._count = count
        self._resumed = None
        self._renew_at = now + RENEW_SECONDS
        self._timeout_seconds = min(max(REQUEST_TIMEOUT_SECONDS, 2 * (now - began)), _MAX_TIMEOUT_SECONDS)

    def _connected(self, pending: Pending) -> Transactions:
        """Return the producer. A new one first fences its predecessors, and reads the count."""
        if self._transactions is not None and self._transactions.server != self._sink.server:  # a new password
            self.close()
        if self._transactions is None:
            if self._topic_id is None:  # as when it only finishes the rows of a former writer
                self.check()
            name = f"{self._sink.prefix}-{self._writer}"
            self._transactions = Transactions(self._sink, self._limits, name, self._timeout_seconds)
            # `take_over` fences the earlier producers, and returns the stored count.
            self._count = self._reconcile_count(self._transactions.take_over(), pending)
        return self._transactions

    def _reconcile_count(self, stored: RowCount | None, pending: Pending) -> RowCount:
        """Compare Kafka's count with the rows that the run has, and return the count to go on from.

        Raises: StateError if going on might write rows twice, or another process has taken over.
        """
        resumed = self._resumed
        where = f"topic {self._sink.topic!r}"
        if stored is None and resumed is not None and self._is_remade(resumed, self._topic_id):
            self._renew_at = -inf  # the count went with the old topic, and so did all rows
            return RowCount(pending.first, {})
        if stored is None:
            why = "it has expired, or the topic, the cluster or prefix= is another one"
            no_count = f"Kafka has no count of the rows written to {where} ({why})"
            unsure_rows = 0
            if resumed is not None and resumed.begun:  # this writer has committed before, so a count did exist
                unsure_rows = sum(1 for row in resumed.rows if row)
            if unsure_rows:
                self._fail_or_warn(
                    f"{no_count}, so the checkpoint's {how_many(unsure_rows, 'row')} may be there or not"
                )
            elif pending.first:
                self._warn(f"{no_count}; the run writes a new one")
            self._renew_at = -inf
            return RowCount(max(pending.first, self._count.rows), self._count.refused)
        if stored.rows > self._resumed_end and stored.by != self._process_id:  # another process has written further
            if resumed is None:
                raise StateError(
                    f"{self._sink!r}: another run has resumed from the same checkpoints, and writes to {where} in the "
                    f"place of this one; let only one of them go on"
                )
            later_rows = how_many(stored.rows - resumed.end, "row")
            self._fail_or_warn(
                f"{where} has {later_rows} from after the checkpoint, which is not the newest of its run"
            )
            return RowCount(resumed.end, {})
        lost_rows = pending.first - stored.rows
        if lost_rows > 0:
            self._warn(
                f"{where} lacks {how_many(lost_rows, 'row')} written before: the cluster has lost its newest data"
            )
        return stored

    def _fail_or_warn(self, sentence: str) -> None:
        """Raise StateError because rows might be written twice; with `on_doubt="repeat"`, only warn."""
        handover = self._sink._handover
        has_no_choice = handover is not None and handover.saved.get("lost commits")  # no newer checkpoint is left
        if self._sink.on_doubt != "repeat" and not has_no_choice:
            remedy = 'to go on, resume once with on_doubt="repeat": nothing is lost, but these may be there twice'
            raise StateError(f"{self._sink!r}: {sentence}; {remedy}")
        self._warn(f"{sentence}; these may be there twice")

    def _warn(self, sentence: str) -> None:
        self._sink.tell("sink.count_changed", f"{self._sink.name}: {sentence}", "warning")

    def _refusal_error(self, why: str) -> ValueError:
        """Return the error for a refused row. `why` is UNKNOWN if the count had no room to name each such row."""
        if why != UNKNOWN:
            return super()._refusal_error(why)
        return ValueError(
            f"the message may be in topic {self._sink.topic!r} or not: before a restart, the broker refused more "
            f"messages around it than could be noted"
        )
