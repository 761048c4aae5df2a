"""Remove the lines that were written after a state, on one loop and on shards in any order.

A shard notes each *stretch* in the ledger: lines that follow each other in one file. The note has the number of the
first line, and says where that is. An empty note ends a stretch.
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
    """Works on the files of one shard, the newest lines first. A crash at any step leaves enough to do it again."""

    def __init__(self, sink: JSONLinesFile, given_up: GivenUp) -> None:
        self._sink, self._given_up, self._path = sink, given_up, sink._full_path()
        self._ledger, self._counts = Ledger(self._path, sink._has_savepoints), Counts(self._path)
        self._rows = 0
        self._kept: list[str] = []

    def run(self) -> TakenBack:
        """Remove the lines. Raises: OSError, StateError."""
        noted, given_up = self._ledger.numbers(), self._given_up
        later = given_up.later([*noted, *self._counts.read(), *(each["run"] for each in Record(self._path).entries)])
        for writer in later:
            self._remove_stretches(writer, 0)
            for number in self._ledger.numbers().get(writer, ()):
                self._ledger.remove(writer, number)
            self._remove_from_record(writer)
        saved = [state for shard, state in given_up.states if shard == self._sink._shard]
        for state in saved:
            if "first" in state:
                self._return_to_pending(Pending(**state))
            else:
                self._return_to_mark(state)
        self._counts.end([*later, *map(writer_in, saved)], given_up.line)
        return TakenBack(self._rows, self._kept)

    # --- Writers on one loop ---

    def _return_to_mark(self, mark: dict[str, Any]) -> None:
        if not any(self._given_up.is_present(each["run"]) for each in Record(self._path).entries):
            with closing(FileSeries(self._path, self._sink, None, self._sink._has_savepoints)) as files:
                self._rows += files.resume(mark, keep=False)

    def _remove_from_record(self, writer: str) -> None:
        """Remove the lines of a writer on one loop, and the entries of any writer, unless another run has followed."""
        first = next(iter(Record(self._path).after(writer, 0)), None)
        if first is None:
            return
        if first["mark"]["file"]:  # the entry of a shard has no place
            self._return_to_mark({**first["mark"], "run": writer, "part": first["part"], "new": None, "at": 0.0})
        record = Record(self._path)
        if not record.takeovers_after(writer, first["part"]):
            record.replace([each for each in record.entries if each["run"] != writer])

    # --- Writers on shards ---

    def _return_to_pending(self, pending: Pending) -> None:
        writer, count = pending.writer, self._counts.read().get(pending.writer)
        if count is not None and count < pending.end:
            LinesDestination(self._sink).write(pending._replace(begun=True))
        numbers = self._ledger.numbers().get(writer, [])
        is_known = not pending.end or any(number <= pending.end for number in numbers)
        if not is_known and (count is None or count > pending.end):
            self._kept.append(f"the notes next to {self._path} do not reach back so far")
        reasons = len(self._kept)
        self._remove_stretches(writer, pending.end)
        if count == pending.end:  # it has written no later lines, whatever has become of its files
            del self._kept[reasons:]

    def _remove_stretches(self, writer: str, since: int) -> None:
        """Remove a writer's lines from the number `since` on."""
        end = None
        for start in reversed(self._ledger.numbers().get(writer, ())):
            first, emptied = max(start, since), None
            if note := self._ledger.read(writer, start):
                if end is None and self._is_followed(writer):
                    self._kept.append(f"another run has written to {self._path} since")
                    end = first
                else:
                    emptied = self._cut(json.loads(note), first - start, None if end is None else end - first)
            self._ledger.add(writer, first)
            if end is not None and end > first:
                self._ledger.remove(writer, end)
            if emptied not in (None, self._path):
                emptied.unlink()
            if start <= since:
                return
            end = start

    def _is_followed(self, writer: str) -> bool:
        """Return whether the lines at the end of the files may be those of another run."""
        others = [*self._counts.read(), *(each["run"] for each in Record(self._path).takeovers_after(writer, 1))]
        return not all(map(self._given_up.is_ours, others))

    def _cut(self, note: dict[str, Any], staying: int, most: int | None) -> Path | None:
        """Remove at `most` so many lines after the first of a stretch. Return the file if nothing is left of it."""
        path = self._path.with_name(note["name"])
        place = find_file(path, note["mark"], set(), 0.0)
        if place is None:
            with suppress(FileNotFoundError):  # the first line was never written whole, or is removed already
                found = path.stat()
                if found.st_ino == note["mark"]["file"] and note["offset"] <= found.st_size < note["mark"]["bytes"]:
                    place = path
        if place is None:
            self._kept.append(f"{path} was moved away or changed")
            return None
        with open_file(place, "rb") as file:
            size = file.seek(note["offset"]) + sum(map(len, islice(file, staying)))
        lines = count_lines(place, size)[0]
        if most is not None and lines > most:
            self._kept.append(f"another program has written to {place} since")
            return None
        remove_bytes(place, size)
        self._rows += lines
        return None if size else place
