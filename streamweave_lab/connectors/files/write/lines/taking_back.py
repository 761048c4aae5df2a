"""Roll the files of a JSONLinesFile back to a savepoint, by removing all lines that were written after it.

A *writer* is the name of the sink in one run, or on one shard of a cluster. Since the savepoint, both kinds of writers
may have used the same files, in any order. Each kind leaves its own trail:

- Outside a cluster, a writer has entries in the `Record`, and its saved state is a *mark*: a position in a file. Each
  entry begins a *part*, a range of lines in one file; parts count from 1. A *takeover* is an entry with which a run
  has taken the file over. The record calls a writer a "run".
- A shard has a count of its lines in `Counts`, and its saved state is a `Pending`: numbered lines that it still had to
  write. For each *stretch*, which is a range of adjacent lines in one file, it has a note in the `Ledger`. The note has
  the number of the first line, and says where that is. An empty note says that the lines from its number on are gone.

The newest lines are removed first, and their trail after them. So after a crash the rollback can be repeated.
"""

from __future__ import annotations

import json
from contextlib import closing, suppress
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, writer_in
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.lines.destination import LinesDestination
from streamweave_lab.connectors.files.write.lines.file_series import FileSeries
from streamweave_lab.connectors.files.write.lines.moved_files import count_lines, find_file, open_file, remove_bytes
from streamweave_lab.connectors.files.write.lines.record import Record

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.write.lines.sink import JSONLinesFile


class LinesTakingBack:
    """Rolls back the files of one shard, or of a sink that is not divided among shards.

    `given_up` has the savepoint's states. It also tells the writers of this run and its resumes (`is_ours`) from those
    of unrelated runs, and knows which of ours began after the rollback (`is_present`).
    """

    def __init__(self, sink: JSONLinesFile, given_up: GivenUp) -> None:
        self._sink = sink
        self._given_up = given_up
        self._path = sink._full_path()
        self._ledger = Ledger(self._path, keeps_all=sink._has_savepoints)
        self._counts = Counts(self._path)
        self._lines_removed = 0
        self._reasons: list[str] = []
        """Why some lines could not be removed."""

    def run(self) -> TakenBack:
        """Remove the lines. Raises: OSError, StateError."""
        given_up = self._given_up
        known_writers = [*self._ledger.numbers(), *self._counts.read(), *self._writers_on_record()]
        later_writers = given_up.later(known_writers)  # those that began after the savepoint, the newest first
        for writer in later_writers:
            self._remove_stretches(writer, since=0)
            for number in self._ledger.numbers().get(writer, ()):
                self._ledger.remove(writer, number)
            self._remove_from_record(writer)
        saved_states = [state for shard, state in given_up.states if shard == self._sink._shard]
        for state in saved_states:
            if "first" in state:  # only a Pending has this key
                self._return_to_pending(Pending(**state))
            else:
                self._return_to_mark(state)
        # Stop old workers that may still be alive. `line` is the lineage of the writers that follow this rollback.
        self._counts.end([*later_writers, *map(writer_in, saved_states)], successor=given_up.line)
        return TakenBack(self._lines_removed, self._reasons)

    def _writers_on_record(self) -> list[str]:
        return [entry["run"] for entry in Record(self._path).entries]

    # --- Writers outside a cluster ---

    def _return_to_mark(self, mark: dict[str, Any]) -> None:
        """Remove a writer's lines after `mark`, as a resume does."""
        if any(map(self._given_up.is_present, self._writers_on_record())):
            return  # a writer from after this rollback has begun, so the rollback is done already
        with closing(FileSeries(self._path, self._sink, keeps_all=self._sink._has_savepoints)) as files:
            self._lines_removed += files.resume(mark, keep=False)

    def _remove_from_record(self, writer: str) -> None:
        """Remove a writer's entries from the record, and first its lines if it ran outside a cluster.

        Lines and entries stay if another run has written after them.
        """
        first = next(iter(Record(self._path).after(writer, part=0)), None)
        if first is None:
            return
        if first["mark"]["file"]:  # the inode; it is 0 in the entry of a shard
            # The state that a checkpoint before its first line would have: no part has ended, and the time is unknown.
            state_at_start = {**first["mark"], "run": writer, "part": first["part"], "new": None, "at": 0.0}
            self._return_to_mark(state_at_start)
        record = Record(self._path)
        if not record.takeovers_after(writer, first["part"]):
            record.replace([each for each in record.entries if each["run"] != writer])

    # --- Writers on shards ---

    def _return_to_pending(self, pending: Pending) -> None:
        """Leave a shard's writer with exactly its lines before `pending.end`."""
        writer = pending.writer
        count = self._counts.read().get(writer)  # None if another writer has displaced it
        if count is not None and count < pending.end:  # a crash came between the savepoint and its `write`
            LinesDestination(self._sink).write(pending._replace(begun=True))  # `begun`: do not apply `mode` again
        if self._given_up.keeps_rows:
            return
        numbers = self._ledger.numbers().get(writer, [])  # of its notes; the ledger may have deleted old ones
        notes_reach_back = pending.end == 0 or any(number <= pending.end for number in numbers)
        may_have_later_lines = count is None or count > pending.end
        if may_have_later_lines and not notes_reach_back:
            self._reasons.append(f"the notes next to {self._path} do not reach back so far")
        reasons_before = len(self._reasons)
        self._remove_stretches(writer, since=pending.end)
        if count == pending.end:  # it has written no later lines, whatever has become of its files
            del self._reasons[reasons_before:]

    def _remove_stretches(self, writer: str, since: int) -> None:
        """Remove a writer's lines from the number `since` on, one stretch at a time."""
        end: int | None = None  # the number after the last line of the stretch; not known for the newest
        for start in reversed(self._ledger.numbers().get(writer, ())):
            first_removed = max(start, since)
            emptied_file = None
            if note := self._ledger.read(writer, start):
                if end is None and self._is_followed(writer):
                    self._reasons.append(f"another run has written to {self._path} since")
                else:
                    max_lines = None if end is None else end - first_removed
                    emptied_file = self._cut(json.loads(note), staying=first_removed - start, max_lines=max_lines)
            # Move the empty note back, so that a repeated rollback skips what is done.
            self._ledger.add(writer, first_removed)
            if end is not None:
                self._ledger.remove(writer, end)
            if emptied_file not in (None, self._path):  # a numbered or spare file
                emptied_file.unlink()
            if start <= since:
                return
            end = start

    def _is_followed(self, writer: str) -> bool:
        """Return whether the lines at the end of the files may be those of another run."""
        takeovers = Record(self._path).takeovers_after(writer, part=1)
        others = [*self._counts.read(), *(entry["run"] for entry in takeovers)]
        return not all(map(self._given_up.is_ours, others))

    def _cut(self, note: dict[str, Any], staying: int, max_lines: int | None) -> Path | None:
        """Truncate a stretch's file after the stretch's first `staying` lines. Return the file if it is empty then.

        If that would remove more than `max_lines`, some are another program's, and nothing is removed.
        """
        path = self._path.with_name(note["name"])
        mark = note["mark"]  # identifies the file as it was after the first line of the stretch
        place = find_file(path, mark, folders=set(), since=0.0)  # where the file is now, even if it was renamed
        if place is None:
            with suppress(FileNotFoundError):  # the first line was never written whole, or is removed already
                stat = path.stat()
                is_short = stat.st_ino == mark["file"] and note["offset"] <= stat.st_size < mark["bytes"]
                if is_short and not count_lines(path, note["offset"]).lines:  # a later file may have the same inode
                    place = path
        if place is None:
            self._reasons.append(f"{path} was moved away or changed")
            return None
        with open_file(place, "rb") as file:
            kept_bytes = file.seek(note["offset"]) + sum(map(len, islice(file, staying)))
        lines = count_lines(place, kept_bytes).lines  # those after the kept bytes
        if max_lines is not None and lines > max_lines:
            self._reasons.append(f"another program has written to {place} since")
            return None
        remove_bytes(place, kept_bytes)
        self._lines_removed += lines
        return None if kept_bytes else place
