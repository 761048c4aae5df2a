"""TableFollower: copies a table, and then sends the changes in its log.

It goes through these steps, each of which a checkpoint can interrupt:

1. It chooses the name of a slot, and waits until a checkpoint has that name. So no crash leaves an unknown slot.
2. It makes the slot, and copies the table as it was at the slot's first LSN.
3. It reads the log from that LSN on. It confirms only the LSNs of durable checkpoints.

A copy that was interrupted goes on with the rows as they are by then. The log then repeats changes that the copy has
seen, which does no harm to receivers that go by key, with one exception. An update omits large values that it has not
changed, and the receivers may lack that row, or have another under its key. So until the log has passed the moment of
the last copy, such values are looked up in the table. A value that is looked up is ahead of the log in turn, and may be
that of another row. So each look-up prolongs this time for the updates that change a key.
"""
# ruff: noqa: S608 - every name in a statement is quoted, and every value escaped

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from itertools import chain
from math import inf
from threading import Event
from typing import TYPE_CHECKING, Any, cast

from psycopg.errors import DuplicateObject, UniqueViolation

from streamweave_lab.connector_base.splits.reader import Chunk
from streamweave_lab.connectors.sql.postgres.reading import needs, slots
from streamweave_lab.connectors.sql.postgres.reading.catalog import (
    Described,
    Shape,
    continued_shape,
    describe,
    find_table,
)
from streamweave_lab.connectors.sql.postgres.reading.connection import (
    apply_settings,
    connect,
    explaining_errors,
    literal,
)
from streamweave_lab.connectors.sql.postgres.reading.copying import TableCopy
from streamweave_lab.connectors.sql.postgres.reading.pgoutput import Cells, LogDecoder
from streamweave_lab.connectors.sql.postgres.reading.position import LOG_END, Position
from streamweave_lab.connectors.sql.postgres.reading.reader import TableReader
from streamweave_lab.connectors.sql.postgres.reading.stream import LogStream
from streamweave_lab.connectors.sql.postgres.reading.values import Row, Values
from streamweave_lab.connectors.sql.statements import quote
from streamweave_lab.errors import AwayError, GapError
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.sql.postgres.reading.source import Postgres

_LOOK_EVERY = 0.9
"""Seconds between two looks at the slot and the catalog. The run asks for the backlog each second."""
_GATHER_SECONDS = 0.005
"""The pause after a read that has emptied the stream. Without it, each transaction would be a batch of its own."""
_IS_UNDER_WAY = "SELECT FROM pg_locks WHERE locktype = 'transactionid' AND transactionid = %s::text::xid"


class TableFollower(TableReader):
    """Sends RowChanges, and never ends. Besides `_db`, it has a connection for the log, and one during the copy."""

    _table: Described

    def __init__(self, source: Postgres) -> None:
        super().__init__(source)
        self._publication = ""
        """Empty until `add` is called."""
        self._stream: LogStream | None = None
        self._decoder: LogDecoder | None = None
        self._copying = ExitStack()
        self._looked_at = -inf
        self._gap: GapError | None = None
        """What a look between two reads has found."""
        self._confirmed = 0
        self._log_ends = (inf, inf)
        """Where the server's log ended at the last two looks."""
        self._is_drained = False
        self._visible_transaction: int | None = None

    def add(self, split: str, position: Any) -> None:
        """Check the server, the table and the rights. Raises: ServerError."""
        source, db = self._source, self._db
        self._position = Position.from_saved(position)
        with explaining_errors(self._server):
            apply_settings(db)
            self._publication = source.publication or slots.own_publication(find_table(db, source.table))
            self._check()
        source._note_table(self._position.shape or self._table.shape)

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> list[Chunk]:
        """Take the next step, and return its changes."""
        self._source._is_copying = not self._position.is_copied
        with explaining_errors(self._server):
            try:
                if not self._position.slot:
                    return [self._choose_slot()]
                if not self._position.lsn:
                    return [self._begin()] if self._source._may_create(self._position.slot) else []
                self._look_if_due()
                if self._gap is not None:
                    raise self._gap
                return [self._read_log(limit, timeout) if self._position.is_copied else self._read_copy(limit)]
            except GapError as gap:
                return [self._after_gap(str(gap))]

    def backlogs(self) -> Mapping[str, int]:
        """Return the rows that are left to copy, or 0 if the log is read. The changes in it cannot be counted."""
        with explaining_errors(self._server):
            self._look_if_due()
        backlog = self._copy.backlog if self._copy else None
        if self._position.is_copied and self._position.lsn >= self._log_ends[0]:
            backlog = 0
        return {} if backlog is None else {self._source.table: backlog}

    def acknowledge(self, positions: Mapping[str, Any]) -> None:
        """Let the server forget its log before a durable position."""
        with explaining_errors(self._server):
            self._confirm(positions[self._source.table]["lsn"])

    def remove(self, split: str) -> None:
        """Do nothing: a log has no end."""

    def why_not_replayable(self, positions: Mapping[str, Any]) -> str | None:
        """Say if the slot no longer has the changes after the position."""
        position = Position.from_saved(positions[self._source.table])
        with explaining_errors(self._server):
            return _why_lost(position, slots.slot_state(self._db, position.slot)) if position.lsn else None

    def close(self) -> None:
        """End all connections."""
        self._stop_reading()
        super().close()

    # --- The beginning ---

    def _check(self) -> None:
        source, db = self._source, self._db
        self._table = table = describe(db, self._server, source.table, self._publication)
        lacking = chain(needs.lacking_to_read(db, table, source.key), needs.lacking_to_follow(db, table))
        published = needs.lacking_in_publication(db, table, self._publication, is_own=source.publication is None)
        self._refuse(table, chain(lacking, published if table.target.stores_rows else ()))

    def _choose_slot(self) -> Chunk:
        earlier = self._source._earlier_slot
        if earlier.startswith(f"{slots.own_publication(self._table.target)}_"):
            self._position = Position(slot=earlier)
        else:
            self._position = Position(slot=slots.new_slot_name(self._table.target), replaces=earlier)
        return self._chunk([])

    def _begin(self) -> Chunk:
        """Make the publication and the slot, and begin the copy. A slot of this name is from a run that is given up."""
        source, db, slot = self._source, self._db, self._position.slot
        self._check()
        self._publish()
        for name in (self._position.replaces, slot):
            slots.drop_if_there(db, name)
        unused = [name for name, is_active in slots.slots_of(db, self._table.target).items() if not is_active]
        source._note_slot(slot, self._publication, unused)
        self._stream = LogStream(self._server)
        lsn, snapshot = self._stream.create_slot(slot, is_temporary=not source._keeps_slot)
        self._begin_copy(Position(slot=slot, lsn=lsn), snapshot)
        source._note_table(self._shape)
        for name in self._table.generated:
            source._note_left_out(name, "is generated, so the log lacks it; calculate it with an Assign")
        return self._chunk([])

    def _publish(self) -> None:
        if statement := needs.statement_to_publish(self._db, self._table, self._publication):
            try:
                self._db.execute(statement.encode())
            except (DuplicateObject, UniqueViolation):
                raise AwayError(f"another source is making the publication {self._publication}") from None
            self._source._note_publication(self._publication)

    def _after_gap(self, sentence: str) -> Chunk:
        """Report a gap. If the source goes on after it, all rows are deleted and copied again."""
        key = describe(self._db, self._server, self._source.table).shape.key
        if self._position.shape is not None and key != self._shape.key:  # the receivers go by the old key
            raise GapError(f"{self._source!r}: the primary key has changed to {key}; start without resume=")
        if self._source.on_gap == "fail":  # a read that is made ahead must not replace the slot
            self._gap = GapError(sentence)
            return Chunk(self._source.table, [], None, gap=sentence)
        self._stop_reading()
        self._position = Position(slot=self._position.slot)
        return self._chunk([RowChange(None, None)])._replace(gap=sentence)

    def _stop_reading(self) -> None:
        self._copying.close()
        if self._stream is not None:
            self._stream.close()
        self._stream = self._decoder = self._copy = self._gap = None

    # --- Reading ---

    @property
    def _shape(self) -> Shape:
        return cast("Shape", self._position.shape)  # it is known once the slot is made

    def _chunk(self, changes: list[RowChange[Row]]) -> Chunk:
        return Chunk(self._source.table, changes, self._position.to_saved())

    def _begin_copy(self, position: Position, snapshot: str = "") -> TableCopy:
        db = self._copying.enter_context(closing(connect(self._server)))
        self._copy = TableCopy(self._source, db, position, self._publication, snapshot)
        self._position = self._copy.position
        return self._copy

    def _read_copy(self, limit: int) -> Chunk:
        copy = self._copy or self._begin_copy(self._position)
        copy.position = self._position  # a look may have renewed its shape
        chunk = copy.read(limit)
        self._position = copy.position
        if self._position.is_copied:
            self._copying.close()
            self._copy = None
        return chunk._replace(items=[RowChange(None, row) for row in chunk.items])

    def _begin_log(self) -> LogDecoder:
        position, names = self._position, list(self._shape.columns)
        self._stream = self._stream or LogStream(self._server)
        self._stream.start(position.slot, self._publication, position.lsn)
        self._look()  # until now, another reader could move the slot on
        self._values = Values(self._db, names, self._table.types(self._db, names), self._source._note_text)
        start = position.lsn, position.skip
        table = self._table.target.sql
        self._decoder = LogDecoder(table, self._shape, self._values, start, self._present_shape, self._completed)
        return self._decoder

    def _read_log(self, limit: int, timeout: float) -> Chunk:
        decoder = self._decoder or self._begin_log()
        stream = cast("LogStream", self._stream)
        if self._is_drained:
            Event().wait(_GATHER_SECONDS)
        messages = stream.receive(2 * limit, timeout)  # many of them only begin or end a transaction
        self._is_drained = len(messages) < limit
        changes: list[RowChange[Row]] = []
        places = [(decoder.lsn, decoder.skip, 0.0)]
        for message in messages:
            if (change := decoder.decode(message)) is not None:
                changes.append(change)
                places.append((decoder.lsn, decoder.skip, decoder.committed_at))
        self._position = end = self._position._replace(lsn=decoder.lsn, skip=decoder.skip)
        stream.received = end.lsn
        return self._chunk(changes)._replace(
            written_at=(places[1][2], places[-1][2]) if changes else None,
            position_after=lambda sent: end._replace(lsn=places[sent][0], skip=places[sent][1]).to_saved(),
        )

    def _completed(self, change: RowChange[Any], key: Cells) -> RowChange[Row]:
        """Return an update with the values that it omits, if the receivers may lack them."""
        position, before, after = self._position, cast("Row", change.before), cast("Row", change.after)
        is_move = any(after[name] != value for name, value in before.items())
        unsure_until = position.moves_unsure_until if is_move else position.updates_unsure_until
        if cast("LogDecoder", self._decoder).lsn >= unsure_until:
            return change
        self._wait_until_visible()
        columns = ", ".join(map(quote, self._values.names))
        matches = (f"{quote(name)} = {literal(cell.decode())}" for name, cell in zip(before, key, strict=True))
        query = f"SELECT {columns} FROM {self._table.target.sql} WHERE {' AND '.join(matches)}"
        found = self._values.rows(cast("Any", self._db.execute(query.encode()).pgresult))
        ((now,),) = self._db.execute(f"SELECT ({LOG_END.format('insert')})::bigint".encode())
        self._position = position._replace(moves_unsure_until=now)
        if found:
            return RowChange(before, found[0] | after)
        # A later change deletes or moves the row. Until then it is left out, because it would not be whole.
        self._position = self._position._replace(updates_unsure_until=now)
        return RowChange(before, None)

    def _wait_until_visible(self) -> None:
        """Wait until queries see the stream's present transaction. The log has its commit a moment earlier."""
        transaction = cast("LogDecoder", self._decoder).transaction
        while transaction != self._visible_transaction and self._db.execute(_IS_UNDER_WAY, [transaction]).rowcount:
            Event().wait(_GATHER_SECONDS)
        self._visible_transaction = transaction

    # --- Watching the server ---

    def _confirm(self, lsn: int) -> None:
        # An LSN outside this range is that of a slot that was replaced.
        if self._stream is not None and self._stream.is_started and self._confirmed < lsn <= self._position.lsn:
            self._stream.report(durable=lsn)
            self._confirmed = lsn

    def _look_if_due(self) -> None:
        if self._position.lsn and SYSTEM_CLOCK.now() >= self._looked_at + _LOOK_EVERY:
            try:
                self._look()
            except GapError as gap:
                self._gap = gap

    def _look(self) -> None:
        """Renew the figures of the slot, and the shape. Raises: GapError."""
        source, position = self._source, self._position
        self._looked_at = SYSTEM_CLOCK.now()
        state = slots.slot_state(self._db, position.slot)
        source._note_retained(position.slot, state)
        if why := _why_lost(position, state):
            raise GapError(why if source._keeps_slot else f"{why}; without a store, a slot ends with its connection")
        state = cast("slots.SlotState", state)
        self._confirmed = state.confirmed or 0  # a crash of the server may have set it back
        self._log_ends = self._log_ends[1], state.log_end
        self._renew_shape()
        if not source._keeps_slot:  # no run can resume
            self._confirm(position.lsn)
        elif position.lsn > self._confirmed:
            self._confirm(source._durable_lsn)
            source._note_unconfirmed()

    def _present_shape(self) -> Shape:
        self._wait_until_visible()
        self._renew_shape()
        return self._shape

    def _renew_shape(self) -> None:
        self._table = describe(self._db, self._server, self._source.table, self._publication)
        shape = continued_shape(self._db, self._shape, self._table)
        if shape.files.keys() != self._shape.files.keys():  # a new partition has needs of its own
            self._check()
            if needs.statement_to_publish(self._db, self._table, self._publication):
                raise GapError(f"a new partition of {self._table.target.sql} is not published")
        self._position = self._position._replace(shape=shape)
        for name in self._table.shape.columns.keys() - shape.columns.keys():
            self._source._note_left_out(name, "was added after the copy began; start without resume= to get it")


def _why_lost(position: Position, state: slots.SlotState | None) -> str | None:
    """Return why a slot lacks the changes after a position; None if it has them."""
    slot = f"the slot {position.slot}"
    if state is None:
        return f"{slot} is gone, and with it the changes that were not read"
    if state.is_lost:
        return f"the server has given up {slot}, as it does when the log for it exceeds max_slot_wal_keep_size"
    if state.confirmed is None or state.confirmed > position.lsn:
        return f"{slot} has moved on since this state was saved, and the server does not send those changes again"
    if state.log_end < position.lsn:
        return f"the log of {slot} ends before the changes that were read, as after a return to a backup"
    return None
