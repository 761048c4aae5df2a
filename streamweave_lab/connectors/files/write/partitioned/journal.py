"""PartitionJournal: how a sink with `partition_by=` writes outside a cluster.

As in `SpoolJournal`, rows go to their spools at once, and making files is a chore for the sink's thread. A spool is
open only during a write, so any number of keys needs one open file.

Opening a spool costs as much as many rows. So with many open parts, rows are *held* in memory for up to a second, and
written as a chore. They are also written before a checkpoint is committed, and before a file is finished. Rows that
their source could not send again are never held, because a kill would lose them.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import lru_cache
from itertools import chain, islice
from math import inf
from operator import itemgetter
from pathlib import Path
from threading import Lock
from typing import Any, cast
from zlib import crc32

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.connector_base.undoable import Mark
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.partitioned.destination import PartitionDestination
from streamweave_lab.connectors.files.write.partitioned.notes import add_line, note_places
from streamweave_lab.connectors.files.write.partitioned.open_parts import Piece, parts_in
from streamweave_lab.connectors.files.write.partitioned.recovery import check_parts, recover_parts
from streamweave_lab.connectors.files.write.partitioned.spools import PartitionSpools
from streamweave_lab.connectors.files.write.spooled.journal import MUCH_BYTES, LockedSpools
from streamweave_lab.connectors.files.write.spooled.taking_back import take_back_files
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.system_files import sync_file, sync_folder

_MANY_FILES = 50
"""The event loop does not finish or look at more files than this in one piece."""
_MANY_OPEN = 200
"""With more open parts, rows are held."""
_HOLD_SECONDS = 1.0
_HOLD_BYTES = 1 << 25
_BYTES_OF_A_PIECE = 200
"""The memory that a held piece needs besides its rows."""
_BUFFER_BYTES = 8192
"""Without a given size, `open` asks the system whether the file is a terminal."""

_Writes = list[tuple[Piece, bytes]]


class PartitionJournal(LockedSpools):
    """Appends the rows of `destination` to the spools of their keys."""

    _spools: PartitionSpools

    def __init__(self, sink: FileSink, destination: PartitionDestination) -> None:
        super().__init__(sink, destination)
        self._parts = destination.parts
        self._keys = destination.keys
        self._spool = lru_cache(maxsize=16_384)(self._spools.spool)
        """Returns the path of a spool. Making one costs as much as opening it."""
        self._full: deque[int] = deque()
        """The spools that must become files."""
        self._unsynced: dict[int, bool] = {}
        """The spools that have rows which may not be on the disk, and whether their notes are new too."""
        self._unsynced_lock = Lock()
        self._held: list[_Writes] = []
        """The pieces of each `append` that are not in their spools yet. The event loop only adds to its end."""
        self._held_lock = Lock()
        self._held_bytes = 0
        self._held_until = inf
        self._has_ended = False

    def begin(self) -> None:
        """Begin a new run. The sink's `mode` says whether the files of earlier runs are kept or replaced."""
        self._acquire_lock()
        with explain_errors(self._spools.path, "written"):
            self._parts.next_number = self._spools.first_number()
            self._spools.begin(self._writer)
        self._has_begun = True

    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Take back or keep the rows and files from after `mark`. Return the number of rows."""
        self._acquire_lock()
        parts = self._parts
        parts.restore(mark)
        self._keys.continue_with(parts.by_key)
        with explain_errors(self._spools.path, "written"):
            rows, parts.by_key, parts.next_number = recover_parts(self._sink, self._spools, mark, keep=keep)
        self._writer = mark["writer"]
        self._has_begun = True
        self.look()
        return rows

    def take_back(self, given_up: GivenUp) -> TakenBack:
        """Roll back to a savepoint: remove the later rows of this sink, and of shards on which it no longer runs."""
        return self._sink._take_back_with(lambda sink: take_back_files(sink, given_up, _return_writer))

    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write all rows, or none."""
        self._save_schema()
        plan = self._parts.plan(pending.rows, self._sink.clock.wall())
        writes = [(piece, data) for piece, (_, data) in plan.items()]
        has_many_parts = max(len(plan), len(self._parts.by_key)) > _MANY_OPEN
        if self._held or (has_many_parts and self._sink._gets_rows_again):
            self._hold(writes)
        else:
            self._write_all_or_none(writes)
        for part, data in plan.values():
            part.checksum = crc32(data, part.checksum or 0)
        self._parts.accept(plan)
        self._finish_later(plan)
        self.look()
        return Written()

    def look(self) -> None:
        """Count the files as full that are old enough, and set `due` for the next one."""
        now = self._sink.clock.wall()
        self._finish_later(self._parts.end_old(now))
        seconds = self._parts.deadline() - now
        due = min(self._sink.clock.now() + seconds, self._held_until if self._held else inf)
        self.due = due if due < inf else None

    def next_chore(self) -> Callable[[], None] | None:
        """Return the work of finishing the files that are full, or that event time has passed."""
        if not self._sink._driver.unwritten:  # those rows may have come before the frontier
            self._finish_later(self._parts.end_passed())
        if self._full:
            return self._finish_files
        if self._held and (self._held_bytes > _HOLD_BYTES or self._held_until <= self._sink.clock.now()):
            return self._write_held
        return self._replace_without_rows if self._has_ended and self._must_replace_without_rows() else None

    def has_much_work(self, mark: Mark | None) -> bool:
        """Return whether there are many files to look at or to finish, or large ones."""
        if self._has_begun:
            parts = self._parts.by_key.values()
            return len(parts) + len(self._full) > _MANY_FILES or sum(part.size for part in parts) > MUCH_BYTES
        with suppress(OSError):  # the check reports it
            notes = (place for sink in self._sink._known_copies() for place in note_places(sink))
            if any(islice(notes, _MANY_FILES, None)):
                return True
        return bool(mark) and sum(part.size for part in parts_in(mark or {}).values()) > MUCH_BYTES

    def mark(self) -> Mark:
        """Return the columns, and how many rows each unfinished file has."""
        return {"writer": self._writer, "schema": self._spools.format.schema} | self._parts.state()

    def sync(self) -> None:
        """Wait until all rows are on the disk."""
        self._write_held()
        with self._unsynced_lock:
            numbers = list(self._unsynced)
        for number in numbers:
            with self._unsynced_lock:
                is_new = self._unsynced.pop(number, False)
            try:
                self._sync_spool(self._spools.spool(self._writer, number), with_note=is_new)
            except BaseException:
                self._note_unsynced(number, is_new=is_new)
                raise
        if numbers:
            sync_folder(self._spools.folder)

    def finish(self) -> None:
        """Count all files as full, at the end of the input."""
        self._has_ended = self._ends_well = True
        self._finish_later(self._parts.end(self._parts.by_key))

    def _check_mark(self, mark: Mark) -> None:
        check_parts(self._sink, self._spools, mark)

    def _finish_all(self) -> None:
        self._write_held()
        parts = self._parts.by_key  # they stay in the mark, for a resume
        self._full += (part.number for part in parts.values())
        if self._is_abandoned and self._replacement.has_plan:
            held = {number for number in self._full if self._replaces_old_files(number)}
            self._full = deque(number for number in self._full if number not in held)
            self._tell_of_rows_held_back(sum(part.rows for part in parts.values() if part.number in held))
        self._finish_files()

    def _replaces_old_files(self, number: int) -> bool:
        return self._replacement.has_old_files(self._spools.note(self._writer, number).key)

    def _hold(self, writes: _Writes) -> None:
        if not self._held:
            self._held_bytes = 0
            self._held_until = self._sink.clock.now() + _HOLD_SECONDS
        self._held.append(writes)
        self._held_bytes += sum(len(data) + _BYTES_OF_A_PIECE for _, data in writes)

    def _write_held(self) -> None:
        """Write the held rows, from any thread. After an error, the next call writes all of them again."""
        with self._held_lock:
            held = self._held.copy()
            self._write(chain.from_iterable(held))
            del self._held[: len(held)]

    def _write_all_or_none(self, writes: _Writes) -> None:
        try:
            self._write(writes)
        except BaseException:
            for piece, _ in writes:
                with suppress(OSError):
                    os.truncate(self._spools.spool(self._writer, piece.number), piece.offset)
            raise

    def _write(self, writes: Iterable[tuple[Piece, bytes]]) -> None:
        """Open each spool once, and write its pieces, which follow each other."""
        with explain_errors(self._spools.path, "written"):
            for number, own in grouped((write[0].number, write) for write in writes).items():
                path, (first, _) = self._spool(self._writer, number), own[0]
                if not first.offset:
                    add_line(path.with_suffix(".note"), [first.key], is_durable=False)
                with path.open("r+b" if first.offset else "wb", buffering=_BUFFER_BYTES) as spool:
                    spool.seek(first.offset)
                    spool.writelines(map(itemgetter(1), own))
                self._note_unsynced(number, is_new=not first.offset)

    def _note_unsynced(self, number: int, *, is_new: bool) -> None:
        with self._unsynced_lock:
            self._unsynced[number] = is_new or self._unsynced.get(number, False)

    def _sync_spool(self, spool: Path, *, with_note: bool) -> None:
        paths = [spool, spool.with_suffix(".note")] if with_note else [spool]
        for path in paths:
            # A spool that is gone has become a file, which is on the disk.
            with explain_errors(path, "written"), suppress(FileNotFoundError), path.open("r+b") as file:
                sync_file(file)

    def _finish_later(self, pieces: Iterable[Piece]) -> None:
        self._full += (piece.number for piece in pieces if piece.is_last)

    def _finish_files(self) -> None:
        """Finish each full file. After an error, the next call does the rest."""
        self._write_held()
        while self._full:
            self._spools.finish(self._writer, self._full[0], self._schema or self._spools.format.schema)
            with self._unsynced_lock:
                self._unsynced.pop(self._full.popleft(), None)
        self._spools.format.table.compare()


def _return_writer(sink: FileSink, writer: str, state: dict[str, Any] | None, keep: bool) -> int:
    """Remove or `keep` a writer's rows after its saved `state`, and finish its files. Return how many were removed."""
    destination = cast("PartitionDestination", sink.destination())
    spools = destination.spools
    mark = state or {"writer": writer, "schema": None, "open": [], "next": 0}
    if "first" in mark:  # a shard's rows, which a crash may have kept it from writing
        pending = Pending(**mark)
        if spools.counts.read().get(writer, inf) < pending.layout["placed"]:
            destination.write(pending._replace(begun=True))
        mark = pending.layout | {"writer": writer}
    rows, parts, _ = recover_parts(sink, spools, mark, keep=keep)
    for part in parts.values():
        spools.publish(writer, part.number, spools.format.schema)
        spools.discard(writer, part.number)
    return 0 if keep else rows
