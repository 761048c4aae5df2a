"""PostgresUndoable: how a PostgresTable writes outside a cluster. It commits rows at once; a resume deletes later ones.

The sink's driver calls `check`, then `begin` for a new run or `go_back` for a resumed one, and then `append` for each
batch of numbered rows. At a checkpoint it calls `mark`, saves the result, and calls `sync`. A *mark* has the "writer",
which is the name of this sink in this run, and the "snapshot", which numbers the checkpoints. Its "claim" is a
`Claim`, which says whether the run has yet to replace the old rows, and in which table it has its own.

A crash may leave committed rows from after the mark. The `Journal`, a table on the server, knows them, and `go_back`
deletes or keeps them. If the connection breaks during a commit, the driver repeats `append`. That must not write the
rows twice, so it asks the journal's count of rows or, without a journal, the server for the outcome of that commit.

After a failover, that count may be lower than the sink's own. The lost rows are then written again from memory.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from streamweave_lab.connector_base.destination import Gone, Pending, Written
from streamweave_lab.connector_base.driver.gone_rows import WRITTEN
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.connector_base.undoable import Mark, Undoable
from streamweave_lab.connectors.sql.claims import Claim
from streamweave_lab.connectors.sql.destination import Row
from streamweave_lab.connectors.sql.postgres import old_journal
from streamweave_lab.connectors.sql.postgres.destination import PostgresDestination
from streamweave_lab.connectors.sql.postgres.journal import Journal, Later
from streamweave_lab.connectors.sql.postgres.rights import Needs
from streamweave_lab.errors import StateError, WentBackError
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.state.outages import may_pass
from streamweave_lab.state.stores.postgres.session import Statements, UnknownOutcomeError

_LAST_CRASH = "(SELECT stats_reset::text FROM pg_stat_bgwriter)"
"""Changes with a crash or a failover. The number of a lost transaction may then be given to another."""
_OUTCOME = f"SELECT CASE WHEN ?::text IS NOT DISTINCT FROM {_LAST_CRASH} THEN txid_status(?) END"  # noqa: S608 - a constant
"""Gives "committed", "aborted" or "in progress" for a transaction, or NULL if the server has crashed since."""
_REMEDY = "with key= each row would be there once"
_UNCOUNTED = (
    "the server has crashed or failed over; if a replica that was behind has taken over, rows are missing; a run "
    "writes such rows again if it has a store, and its role may create tables in that schema"
)


class _RunStoppedError(Exception):
    """Rolls back the transaction of a run that was stopped."""


class _UnansweredCommit(NamedTuple):
    """A write of the rows from number `first` to before `end`, whose commit got no answer."""

    transaction: int
    last_crash: str | None
    """The value of `_LAST_CRASH` in that transaction."""
    first: int
    end: int
    refused: dict[int, Exception]
    """The errors of the rows that the server has refused, by their numbers."""
    claim: Claim


class PostgresUndoable(Undoable):
    """Works in the sink's thread. It keeps a journal only if the run has a store.

    A row with a key replaces the earlier one, so it can be written again without harm. The journal only counts such
    rows, and only if the role may use it. Their marks then say "counted".
    """

    is_quick = False  # calls wait for the server, so the driver makes them in a thread

    def __init__(self, destination: PostgresDestination, writer: str) -> None:
        self._destination = destination
        """Has the connection, and the SQL for checking, creating and filling the table."""
        self._sink = destination.sink
        self._claims = destination.claims
        self._can_resume = destination.can_resume
        self._needs_journal = self._can_resume and not self._sink._has_key
        self._journal: Journal | None = None
        self._last_crash: str | None = None
        """The value of `_LAST_CRASH` at the start; without a journal, in the last transaction."""
        self._writer = writer
        self._snapshot = 0
        """The number of the last mark. New rows are journaled under it."""
        self._unanswered: _UnansweredCommit | None = None
        self._has_ended_well = False

    def check(self, mark: Mark | None) -> None:
        """Raise StateError if rights are lacking, the table does not fit, or `mode` or `mark` is refused.

        `mark` is that of the checkpoint to resume from; None for a new run.
        """
        with self._destination.checking(self._add_needs, is_new=mark is None) as db:
            if mark is not None and self._needs_journal:
                target = self._destination.target
                try:
                    Journal(target, mark["writer"]).check(db, target, mark["snapshot"])
                    old_journal.check(db, mark["writer"], mark["snapshot"])
                except StateError as error:
                    raise StateError(f"{self._sink!r}: {self._destination.where}: {error}") from None

    def rows_gone(self, mark: Mark) -> Gone | None:
        """Return what has happened to the rows of a mark, unless they are in the table."""
        destination = self._destination
        with destination.looking() as db:
            target, writer = destination.target, mark["writer"]
            progress = Journal(target, writer).progress(db, target) if self._can_resume else None
            saved = Claim.of(mark, has_rows=progress is not None and progress[1] > 0)
            why = self._claims.why_gone_since(db, writer, saved, mark.get(WRITTEN, 0))
            if progress is not None:
                is_older = progress[0] < mark["snapshot"] and (saved.has_rows or "claim" not in mark)
            else:  # the journal forgets idle runs, but their claims stay
                is_journaled = "claim" not in mark and (self._needs_journal or "counted" in mark)
                is_older = is_journaled and old_journal.check(db, writer, mark["snapshot"]) is None
        why = why or (destination.other_database if is_older else "")
        return Gone(why) if why else None

    def begin(self) -> None:
        """Check `mode`, and create the table if the types of its columns are known."""
        destination = self._destination
        with destination.transaction() as db:
            self._take_over(db)
            destination.begin(db, self._writer)
            if destination.types is not None and destination.can_prepare(destination.types):
                destination.prepare(db, destination.types)

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Delete or `keep` the rows from after the checkpoint, and return their number. Warn of any not found."""
        destination = self._destination
        snapshot = mark["snapshot"]
        self._writer = mark["writer"]
        self._snapshot = snapshot
        with destination.transaction() as db:
            last_snapshot = self._take_over(db)
            if (journal := self._journal) is None:
                self._claims.resume(db, self._writer, mark, keep=keep)
                return 0
            must_keep, keep = keep, keep or not self._needs_journal
            target = destination.target
            new = journal.go_back(db, target, snapshot, keep=keep)
            # An earlier release kept its journal in another form, which may have rows of this writer too.
            old = old_journal.go_back(db, target, self._writer, snapshot, keep=keep)
            later = Later(
                snapshot=max(last_snapshot, new.snapshot, old.snapshot),
                sent=new.sent + old.sent,
                stored=new.stored + old.stored,
                deleted=new.deleted + old.deleted,
            )
            if keep:  # they stay in the journal, as rows from before the next snapshot
                self._snapshot = max(snapshot, later.snapshot)
            journal.record_snapshot(db, self._snapshot, keeps_all=True)
            self._claims.resume(db, self._writer, mark, keep=must_keep)
            if not keep:
                self._warn_of_remaining(later, are_replaced=self._claims.now.token != mark.get("replaced", ""))
        return later.sent if keep else later.deleted

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """Roll back to a savepoint: delete the later rows of its writers, and all rows of writers that began later."""
        return self._destination.take_back(given_up, self)

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write the rows that an earlier attempt has not written, in one transaction.

        `pending` has the rows from number `first` to before `end`. `is_wanted` returns False if the run was stopped.
        """
        commit = self._unanswered
        try:
            with self._destination.transaction() as db:
                transaction, last_crash = db.execute(f"SELECT txid_current(), {_LAST_CRASH}").fetchone()
                count = self._restore_lost_rows(db, last_crash)
                since = self._first_unwritten(db, pending) if self._journal is None else count
                # If the unanswered commit has succeeded, its refusals are still to be reported.
                refused: dict[int, Exception] = {}
                if commit and since > pending.first:
                    refused, self._claims.now = commit.refused, commit.claim
                refused = refused | self._insert(db, pending, since, self._snapshot)
                # If `since` is below the first row, the database has lost rows that were written before.
                written = Written(refused, self._destination.missing_rows_warnings(pending.first - since))
                if self._journal is not None:
                    self._journal.set_count(db, pending.end)
                if since < pending.end:  # describe this commit, in case it gets no answer
                    first = max(since, pending.first)
                    commit = _UnansweredCommit(transaction, last_crash, first, pending.end, refused, self._claims.now)
                if not is_wanted():
                    raise _RunStoppedError
        except _RunStoppedError:
            return written
        except UnknownOutcomeError:
            self._unanswered = commit
            raise
        if self._journal is not None:
            self._destination.recent.add(pending, written.refused, self._snapshot)
        self._unanswered = None
        return written

    def mark(self) -> Mark:
        """Return the mark of the rows written so far. Later rows are journaled under its number."""
        self._snapshot += 1
        counted = {"counted": True} if self._journal is not None and self._sink._has_key else {}
        return {
            "writer": self._writer,
            "snapshot": self._snapshot,
            **self._claims.at_checkpoint().for_mark(),
            **counted,
            **({"columns": [*(self._destination.types or ())]} if self._sink._feed else {}),
        }

    def sync(self) -> None:
        """Make sure that the table still has all rows, and record the last mark."""
        with self._destination.transaction() as db:
            self._restore_lost_rows(db, _last_crash_of(db))
            if self._has_ended_well:
                self._claims.settle(db)
            if self._journal is not None:
                self._journal.record_snapshot(db, self._snapshot, keeps_all=self._sink._has_savepoints())

    def finish(self) -> None:
        """Delete the old rows, if no new ones have replaced them. Look for a failover, unless a checkpoint will."""
        self._has_ended_well = True
        if self._claims.now.owes or not self._can_resume:
            self.sync()

    suspend = finish

    def close(self) -> None:
        """Close the connection."""
        self._destination.close()

    def may_pass(self, error: BaseException) -> bool:
        """Return whether the server is away or busy. Each write is a transaction, so a failed one has left nothing."""
        return may_pass(error)

    def _add_needs(self, needs: Needs) -> None:
        if self._needs_journal:
            Journal.add_needs(needs, self._destination.target)

    def _take_over(self, db: Statements) -> int:
        """Open the journal if the run keeps one. Return the last snapshot that it has recorded, or -1."""
        self._last_crash = _last_crash_of(db)
        target = self._destination.target
        needs = Needs(db, target)
        Journal.add_needs(needs, target, only_counts=True)
        if self._needs_journal or (self._can_resume and needs.are_met):
            self._journal = Journal(target, self._writer)
            return self._journal.take_over(db, target)
        return -1

    def _restore_lost_rows(self, db: Statements, last_crash: str | None) -> int:
        """Lock the journal, write the rows again that the database has lost, and return its count of rows.

        Raises: WentBackError if it has lost more than is kept in memory, or the start of this run.
        """
        destination, journal, recent = self._destination, self._journal, self._destination.recent
        may_be_another_server = last_crash != self._last_crash
        if journal is None:
            if may_be_another_server:
                self._warn(_UNCOUNTED, "sink.gap")
            self._last_crash = last_crash
            return 0
        if may_be_another_server and not journal.knows_run(db, destination.target):
            raise self._went_back("the start of this run, unless another run has taken over")
        count = journal.lock(db)
        if may_be_another_server or 0 < count < recent.end:  # it may have lost the deletion of the old rows
            self._claims.reload(db, self._writer)
        is_only_count_lost = count == 0 and not may_be_another_server  # somebody has emptied the journal
        if count >= recent.end or is_only_count_lost:
            return count
        lost = recent.since(count)
        if not lost or lost[0][0].first > count:
            raise self._went_back(f"{how_many(recent.end - count, 'row')}, more than the run keeps in memory")
        refused = sum(len(self._insert(db, write, count, snapshot)) for write, snapshot in lost)
        journal.set_count(db, recent.end)
        destination.warn_of_rewrite(recent.end - count, refused)
        return recent.end

    def _went_back(self, lost: str) -> WentBackError:
        return WentBackError(
            f"{self._sink!r}: {self._destination.where} went back, and has lost {lost}; start again with resume=True, "
            f"or from an older checkpoint if the store is in another database"
        )

    def _first_unwritten(self, db: Statements, pending: Pending) -> int:
        """Without a journal, return the number of the first row to write. Raises: TimeoutError if that is undecided."""
        commit = self._unanswered
        if commit is None or self._sink._has_key:  # with a key, writing rows again does no harm
            return pending.first
        (outcome,) = db.execute(_OUTCOME, (commit.last_crash, commit.transaction)).fetchone()
        if outcome == "in progress":
            raise TimeoutError(f"{self._destination.where}: the last commit on a broken connection has not ended yet")
        if outcome is None:
            self._warn(
                f"the server has crashed in a commit, and cannot say whether it has stored "
                f"{how_many(commit.end - commit.first, 'row')}; they are written again, and may be there twice; with a "
                f"store or {_REMEDY}",
                "sink.rows_repeated",
            )
        return commit.end if outcome == "committed" else commit.first

    def _insert(self, db: Statements, pending: Pending, since: int, snapshot: int) -> dict[int, Exception]:
        """Insert and journal the rows from the number `since` on. Return the errors of refused rows."""
        insert = partial(self._prepare_and_insert, db, pending, since, snapshot)
        return self._claims.write(db, pending, since, insert)

    def _prepare_and_insert(self, db: Statements, pending: Pending, since: int, snapshot: int) -> dict[int, Exception]:
        destination = self._destination
        journal = self._journal
        insert = destination.prepare(db, destination.types or {}, pending.rows)

        def insert_and_note(first: int, rows: list[Row]) -> None:
            stored = insert(first, rows)
            if journal is not None and self._needs_journal:
                journal.note(db, destination.target, snapshot=snapshot, first=first, sent=len(rows), stored=stored)

        return destination.insert(db, insert_and_note, pending, since)

    def _warn_of_remaining(self, later: Later, *, are_replaced: bool) -> None:
        """Warn of later rows that could not be deleted. With `are_replaced`, another run has emptied the table."""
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


def _last_crash_of(db: Statements) -> Any:
    return db.execute(f"SELECT {_LAST_CRASH}").fetchone()[0]
