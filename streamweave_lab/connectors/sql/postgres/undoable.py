"""Write rows to a PostgreSQL table at once, and take them back at a resume."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.connector_base.undoable import Mark, Undoable
from streamweave_lab.connectors.sql.destination import Row
from streamweave_lab.connectors.sql.postgres import old_journal
from streamweave_lab.connectors.sql.postgres.destination import PostgresDestination
from streamweave_lab.connectors.sql.postgres.journal import Journal, Later
from streamweave_lab.connectors.sql.postgres.rights import Needs
from streamweave_lab.errors import StateError
from streamweave_lab.showing import how_many
from streamweave_lab.state.outages import may_pass
from streamweave_lab.state.stores.postgres.session import Statements, UnknownOutcomeError

_LAST_CRASH = "(SELECT stats_reset::text FROM pg_stat_bgwriter)"
"""Changes with a crash or a failover. The number of a lost transaction may then be given to another."""
_OUTCOME = f"SELECT CASE WHEN ?::text IS NOT DISTINCT FROM {_LAST_CRASH} THEN txid_status(?) END"  # noqa: S608 - a constant
_REMEDY = "with key= each row would be there once"


class _UnwantedError(Exception):
    """Ends the transaction of a run that was stopped."""


class _Doubt(NamedTuple):
    """A write whose commit got no answer."""

    transaction: int
    last_crash: str | None
    first: int
    end: int
    refused: dict[int, Exception]


class PostgresUndoable(Undoable):
    """Works in the sink's thread. It keeps a journal only if the run `can_resume`, and the rows have no key."""

    is_quick = False

    def __init__(self, destination: PostgresDestination, writer: str, *, can_resume: bool) -> None:
        self._destination, self._sink = destination, destination.sink
        self._needs_journal = can_resume and not self._sink.key
        self._journal: Journal | None = None
        self._writer, self._snapshot = writer, 0
        self._replacement: dict[str, str] = {}
        self._doubt: _Doubt | None = None

    def check(self, mark: Mark | None) -> None:
        """Raise StateError if rights are lacking, the table does not fit, or `mode` or `mark` is refused."""
        with self._destination.checking(self._add_needs, is_new=mark is None) as db:
            if mark is not None and self._needs_journal:
                target = self._destination.target
                try:
                    Journal(target, mark["writer"]).check(db, target, mark["snapshot"])
                    old_journal.check(db, mark["writer"], mark["snapshot"])
                except StateError as error:
                    raise StateError(f"{self._sink!r}: {self._destination.where}: {error}") from None

    def begin(self) -> None:
        """Do what `mode` says, and create the table if the types of its columns are known."""
        destination = self._destination
        with destination.transaction() as db:
            if self._needs_journal:
                self._journal = Journal(destination.target, self._writer)
                self._journal.take_over(db, destination.target)
            destination.begin(db, self._writer)
            self._replacement = destination.replacement(db)
            if destination.types is not None and destination.can_prepare(destination.types):
                destination.prepare(db, destination.types)

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Delete or `keep` the rows that were written after the checkpoint. Warn of those that cannot be found."""
        destination, snapshot = self._destination, mark["snapshot"]
        self._writer, self._snapshot = mark["writer"], snapshot
        with destination.transaction() as db:
            self._replacement = destination.replacement(db, mark)
            if not self._needs_journal:
                return 0
            target = destination.target
            self._journal = journal = Journal(target, self._writer)
            last = journal.take_over(db, target)
            new = journal.go_back(db, target, snapshot, keep=keep)
            old = old_journal.go_back(db, target, self._writer, snapshot, keep=keep)
            later = Later(max(last, new.snapshot, old.snapshot), *map(sum, zip(new[1:], old[1:], strict=True)))
            if keep:  # they stay in the journal, as rows from before the next snapshot
                self._snapshot = max(snapshot, later.snapshot)
            journal.record(db, self._snapshot, keeps_all=True)
            if later.snapshot < snapshot:
                self._warn("the database is older than the checkpoint, or another one; rows may be missing")
            if not keep:
                self._report_left(later, are_replaced=self._replacement.get("replaced") != mark.get("replaced"))
        return later.sent if keep else later.deleted

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """See `Undoable`."""
        rows = sum(self.go_back(state, keep=False) for _, state in given_up.states if "first" not in state)
        taken = self._destination.take_back(given_up)
        return taken._replace(rows=taken.rows + rows)

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write the rows that an earlier attempt has not written, in one transaction."""
        written, doubt = Written(), self._doubt
        try:
            with suppress(_UnwantedError), self._destination.transaction() as db:
                since = self._written_before(db, pending)
                refused = doubt.refused if doubt and since > pending.first else {}
                refused = refused | self._insert(db, pending, since)
                written = Written(refused, self._destination.lacks(pending.first - since))
                if self._journal is not None:
                    self._journal.count(db, pending.end)
                if since < pending.end:
                    transaction, last_crash = db.execute(f"SELECT txid_current(), {_LAST_CRASH}").fetchone()
                    doubt = _Doubt(transaction, last_crash, max(since, pending.first), pending.end, refused)
                if not is_wanted():
                    raise _UnwantedError
        except UnknownOutcomeError:
            self._doubt = doubt
            raise
        self._doubt = None
        return written

    def mark(self) -> Mark:
        """Return the number under which the journal knows the rows written so far."""
        self._snapshot += 1
        return {"writer": self._writer, "snapshot": self._snapshot, **self._replacement}

    def sync(self) -> None:
        """Record the last mark. The rows are durable since their commits."""
        if self._journal is not None:
            with self._destination.transaction() as db:
                self._journal.lock(db)
                self._journal.record(db, self._snapshot, keeps_all=self._sink._has_savepoints())

    def close(self) -> None:
        """Close the connection."""
        self._destination.close()

    def may_pass(self, error: BaseException) -> bool:
        """Return whether the server is away or busy. Each write is a transaction, so a failed one has left nothing."""
        return may_pass(error)

    def _add_needs(self, needs: Needs) -> None:
        if self._needs_journal:
            Journal.add_needs(needs, self._destination.target)

    def _written_before(self, db: Statements, pending: Pending) -> int:
        """Return the number of the first row that must be written. Raises: TimeoutError if that is still open."""
        if self._journal is not None:
            return self._journal.lock(db)
        if (doubt := self._doubt) is None or self._sink.key:
            return pending.first
        (outcome,) = db.execute(_OUTCOME, (doubt.last_crash, doubt.transaction)).fetchone()
        if outcome == "in progress":
            raise TimeoutError(f"{self._destination.where}: the last commit on a broken connection has not ended yet")
        if outcome is None:
            self._warn(
                f"the server has crashed in a commit, and cannot say whether it has stored "
                f"{how_many(doubt.end - doubt.first, 'row')}; they are written again, and may be there twice; with a "
                f"store or {_REMEDY}",
                "sink.rows_repeated",
            )
        return doubt.end if outcome == "committed" else doubt.first

    def _insert(self, db: Statements, pending: Pending, since: int) -> dict[int, Exception]:
        destination, journal = self._destination, self._journal
        insert = destination.prepare(db, destination.types or {})

        def insert_and_note(first: int, rows: list[Row]) -> None:
            stored = insert(first, rows)
            if journal is not None:
                journal.note(db, destination.target, self._snapshot, first, len(rows), stored)

        return destination.insert(db, insert_and_note, pending, since)

    def _report_left(self, later: Later, *, are_replaced: bool) -> None:
        if later.sent > later.stored:
            self._warn(
                f"a view, rule or trigger has taken {later.sent - later.stored} of the {later.sent} rows written after "
                f"the checkpoint; the run cannot delete them, so they may be there twice; {_REMEDY}",
                "sink.rows_repeated",
            )
        if later.stored > later.deleted and not are_replaced:
            self._warn(
                f"other programs have changed or deleted {later.stored - later.deleted} of the {later.sent} rows "
                f"written after the checkpoint; the changed ones stay, and may be there twice; {_REMEDY}"
            )

    def _warn(self, text: str, event: str = "sink.file_changed") -> None:
        self._destination.warn(f"{self._destination.where}: {text}", event)
