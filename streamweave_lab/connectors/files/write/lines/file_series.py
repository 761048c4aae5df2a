"""FileSeries: the files that a JSONLinesFile writes one after the other."""

from __future__ import annotations

import os
from functools import partial
from pathlib import Path
from threading import Lock
from typing import TYPE_CHECKING, Any, NamedTuple
from uuid import uuid4

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.files.write.file_names import next_number, numbered_file
from streamweave_lab.connectors.files.write.growing_file import TAIL, GrowingFile, digest
from streamweave_lab.connectors.files.write.lines.moved_files import count_lines, find_file, mark_in, remove_bytes
from streamweave_lab.connectors.files.write.lines.record import Entry, Record
from streamweave_lab.state.file_errors import explained
from streamweave_lab.state.system_files import may_be_open, move_own_file

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from streamweave_lab.connectors.files.write.growing_file import Change
    from streamweave_lab.graph.node import Node

_PATIENCE = 1.0
"""How many seconds a program that renamed the file has to create the next one. logrotate expects to do this itself."""
_NEXT_TRY = 1.0
"""After how many seconds to try again to rename a full file that another program has open."""
_MOST_OPEN = 32
"""How many earlier files may stay open until they are on the disk."""

_MESSAGES: dict[Change, str] = {
    "deleted": "was deleted by another program; the next lines go to a new file",
    "moved": "was renamed by another program; the next lines go to a new file there",
    "replaced": "was renamed or replaced by another program; the next lines go to the new file there",
    "cut": "was shortened or emptied by another program; the next lines follow what is left",
    "longer": "was written to by another program, whose lines stay",
}


class _Stretch(NamedTuple):
    """Lines that a run has written in one go."""

    place: Path | None
    """Where their file is now; None if it is gone."""
    start: dict[str, Any]
    end: int | None


class FileSeries:
    """Writes lines to the file at `path`, and continues in a new one there if that is moved, deleted or full.

    Every line is in exactly one of the files, also after a crash: `resume` finds the files again by their content.
    """

    def __init__(
        self, path: Path, node: Node, max_bytes: int | None = None, keeps_all: Callable[[], bool] = bool
    ) -> None:
        self._path, self._node, self._max_bytes = path, node, max_bytes
        self.run, self._part = uuid4().hex, 1
        self._new: tuple[dict[str, Any], str, bool] | None = None
        """How the previous file was left. The first line in the present file enters this in the record."""
        self._left: list[GrowingFile] = []
        self._left_lock = Lock()
        self._missing_since: float | None = None
        self._cannot_open = False
        self._refused_at: float | None = None
        """When the full file could not be renamed, because another program has it open."""
        self.file = GrowingFile(path, node.name)
        try:
            self._record = Record(path, keeps_all)  # only now, when no other writer can add to it
        except BaseException:
            self.file.close()
            raise

    def begin(self, run: str, mode: str, *, on_record: bool) -> None:
        """Begin a run that is not resumed: after the lines that are there, or with "replace" in an empty file.

        With `on_record` the run enters its start even in an empty record, so that runs can tell their lines apart.
        """
        self.run, on_record = run, on_record or bool(self._record.entries)
        full_files = []
        if mode == "replace":
            full_files = [entry["before"] for entry in self._record.entries if entry["own"]]
            self.file.cut(0)
        if on_record:
            self._take_over(mode)
        else:
            self.file.end_line()
        # These go last. After a crash in between, the earlier run must not resume as if it still had all its lines.
        for mark in full_files:
            if place := find_file(self._path, mark, set(), SYSTEM_CLOCK.wall()):
                place.unlink()

    def _take_over(self, how: str) -> None:
        before = self.file.mark()
        self.file.end_line()
        entry = self._entry(self.file.mark(), before)
        entry["takeover"] = how
        if not os.access(self._path.parent, os.W_OK):  # a user may own a log file, but not its folder
            return
        if how == "replace":
            self._record.replace([entry])
        else:
            self._record.enter(entry)

    def _entry(self, mark: dict[str, Any], before: dict[str, Any]) -> Entry:
        return Entry(run=self.run, part=self._part, mark=mark, before=before, folder=str(self._path.parent), own=False)

    # --- Write ---

    def append(self, lines: Iterable[bytes]) -> None:
        """Write lines, each with its end."""
        self.follow()
        if self._max_bytes is None:
            self._write(b"".join(lines))
            return
        fitting: list[bytes] = []
        size = self.file.size
        for line in lines:
            if size and size + len(line) > self._max_bytes and not self._must_wait():
                self._write(b"".join(fitting))
                self.complete()
                fitting, size = [], self.file.size
            fitting.append(line)
            size += len(line)
        self._write(b"".join(fitting))

    def complete(self) -> None:
        """Rename a full file to the next number, and begin a new one."""
        full = self.file
        self.follow(at_once=True)
        if self.file is not full or not full.size:  # another program has just moved or emptied it
            return
        place = numbered_file(self._path, next_number(self._path))
        try:
            move_own_file(partial(self._path.rename, place), full.close)
        except OSError as error:
            if full.is_closed:
                self.file = GrowingFile(self._path, self._node.name)
            if not may_be_open(error):
                raise explained(self._path, "renamed", error) from error
            self._put_off_renaming()
            return
        self._refused_at = None
        self._begin_file(own=True)

    def _put_off_renaming(self) -> None:
        if self._refused_at is None:
            text = f"{self._path} is complete, but cannot be renamed while another program has it open"
            self._node.tell("sink.file_changed", f"{text}; it grows until that program closes it", "warning")
        self._refused_at = self._node.clock.now()

    def _must_wait(self) -> bool:
        return self._refused_at is not None and self._node.clock.now() < self._refused_at + _NEXT_TRY

    def follow(self, *, at_once: bool = False) -> None:
        """Look what other programs have done to the file, and continue accordingly."""
        change = self.file.change()
        if not change:
            self._missing_since = None
            return
        if change == "moved" and not at_once and self._may_still_come():
            return
        if change in ("cut", "longer"):
            before = self.file.mark()
            self.file.look_again()
            self._new = self._new or (before, str(self._path.parent), False)
            self.file.end_line()
        elif not self._begin_file(own=False, must=change == "deleted"):
            return
        level = "info" if change == "longer" else "warning"
        self._node.tell("sink.file_changed", f"{self._path} {_MESSAGES[change]}", level)

    def _may_still_come(self) -> bool:
        """Return whether to give the program that renamed the file more time to create the next one."""
        now = self._node.clock.now()
        if self._missing_since is None:
            self._missing_since = now
        return now < self._missing_since + _PATIENCE

    def _begin_file(self, *, own: bool, must: bool = True) -> bool:
        """Leave the file, and open the one that is at the path now. Return whether that was possible.

        `own` says that this sink has moved the old file. With `must`, an error that prevents it is raised.
        """
        try:
            new = GrowingFile(self._path, self._node.name)
        except OSError as error:
            if must:
                raise
            if not self._cannot_open:
                text = f"{error}; until that is fixed, lines go to the file that was there before and was renamed"
                self._node.tell("sink.file_changed", text, "warning")
            self._cannot_open = True
            return False
        old, self.file, self._cannot_open, self._missing_since = self.file, new, False, None
        if self._new is None:  # otherwise no line was written to the old file
            self._new = old.mark(), str(old.folder()), own
        self._left.append(old)
        if len(self._left) > _MOST_OPEN:
            self._close_left()
        new.end_line()
        return True

    def _write(self, data: bytes) -> None:
        if not data:
            return
        if self._new:
            self._enter(self.file.mark(), data)
        size, tail = self.file.size, self.file.tail
        if (start := self.file.append(data)) != size:  # another program has emptied or extended it at this very moment
            before = self.file.mark() | {"bytes": size, "tail": digest(tail)}
            self._new = before, str(self._path.parent), False
            self._enter(self.file.mark_at(start), data)

    def _enter(self, mark: dict[str, Any], data: bytes) -> None:
        assert self._new is not None  # noqa: S101 - the callers have checked it
        (before, folder, own), self._new = self._new, None
        head = data[:TAIL]
        mark |= {"head": digest(head), "head_bytes": len(head)}
        self._part += 1
        self._record.enter(Entry(run=self.run, part=self._part, mark=mark, before=before, folder=folder, own=own))

    # --- Checkpoints ---

    def state(self) -> dict[str, Any]:
        """Return what a resumed run must know: which file it is, and how much of it belongs to the run so far."""
        return {**self.file.mark(), "run": self.run, "part": self._part, "new": self._new, "at": SYSTEM_CLOCK.wall()}

    def make_durable(self) -> None:
        """Wait until everything that was written is on the disk. Can be called from any thread."""
        self._close_left()
        self.file.make_durable()

    def close(self) -> None:
        """Make everything durable, and close the files."""
        try:
            self._close_left()
        finally:
            self.file.close()

    def _close_left(self) -> None:
        with self._left_lock:
            while self._left:
                self._left[0].close()
                del self._left[0]

    # --- Resume ---

    def resume(self, state: dict[str, Any], *, keep: bool) -> int:
        """Remove or `keep` the run's lines from after a checkpoint, wherever they are now. Return their number.

        Lines before those of another run always stay, because that run's checkpoints count the bytes before its own.
        """
        if "run" not in state:
            return self._resume_from_first_version(state["bytes"], keep=keep)
        self.run, self._part, self._new = state["run"], state["part"], state["new"]
        mark = {name: state[name] for name in ("file", "bytes", "tail")}
        if takeovers := self._record.takeovers_after(self.run, self._part):
            own = self._record.after(self.run, self._part)
            self._tell_of_takeovers(takeovers, has_written=bool(own) or takeovers[0]["before"] != mark)
            self._new = None
            if takeovers[-1]["run"] != self.run:
                self._part = 1 + (own[-1]["part"] if own else self._part)
                self._take_over("resume")
                return 0
            mark, self._part = takeovers[-1]["mark"], takeovers[-1]["part"]
        later = self._record.after(self.run, self._part)
        return (self._keep_later if keep else self._remove_later)(mark, later, state["at"])

    def _tell_of_takeovers(self, takeovers: list[Entry], *, has_written: bool) -> None:
        level = "warning"
        if any(entry["takeover"] == "replace" for entry in takeovers):
            text = 'was replaced by a later run with mode="replace", so the earlier lines of this run are gone'
        elif has_written:
            text = "was written by another run since the checkpoint; the lines of both stay, so some may be there twice"
        else:
            text, level = "was written by another run since the checkpoint, whose lines stay", "info"
        self._node.tell("sink.file_changed", f"{self._path} {text}; the next lines follow what is there", level)

    def _stretches(self, mark: dict[str, Any], later: list[Entry], since: float) -> Iterator[_Stretch]:
        """Yield where the run has written after `mark`, the newest first."""
        folders = {Path(entry["folder"]) for entry in later}
        starts, ends = [mark, *(entry["mark"] for entry in later)], [*(entry["before"] for entry in later), None]
        pairs = [*zip(starts, ends, strict=True)]
        # With `_new`, no line had been written to the file of the checkpoint.
        for start, end in reversed(pairs if self._new is None else pairs[1:]):
            place = (end and find_file(self._path, end, folders, since)) or find_file(self._path, start, folders, since)
            yield _Stretch(place, start, end["bytes"] if end else None)

    def _remove_later(self, mark: dict[str, Any], later: list[Entry], since: float) -> int:
        lines = 0
        first: Path | None = self._path
        for place, start, end in self._stretches(mark, later, since):
            if place is not None:
                lines += count_lines(place, start["bytes"], end)[0]
                remove_bytes(place, start["bytes"], end)
            if start is mark:
                first = place
            elif place is not None and place != self._path and not place.stat().st_size:
                place.unlink()
        parts = {entry["part"] for entry in later}
        self._record.replace([e for e in self._record.entries if e["run"] != self.run or e["part"] not in parts])
        self.file.look_again()
        if first != self._path:
            self._continue_elsewhere(mark, first, own=bool(later) and later[0]["own"])
        if self._new is None and self.file.size > mark["bytes"]:  # the next resume must spare these lines too
            self._part += 1
            self._record.enter(self._entry(self.file.mark(), mark))
        return lines

    def _keep_later(self, mark: dict[str, Any], later: list[Entry], since: float) -> int:
        stretches = [*self._stretches(mark, later, since)]
        counts = [count_lines(place, start["bytes"], end) if place else (0, 0) for place, start, end in stretches]
        if later:
            self._part, self._new = later[-1]["part"], None
        if stretches:
            place, last, _ = stretches[0]
            if place is not None:
                self._remove_torn_line(place, counts[0][1])
                last = mark_in(place, counts[0][1])
            if place != self._path:
                self._continue_elsewhere(last, place, own=False)
        return sum(lines for lines, _ in counts)

    def _remove_torn_line(self, place: Path, start: int) -> None:
        if remove_bytes(place, start):
            self.file.look_again()
            self._node.tell(
                "sink.file_changed", f"a crash has left half a line in {place}, which was removed", "warning"
            )

    def _continue_elsewhere(self, state: dict[str, Any], place: Path | None, *, own: bool) -> None:
        """Continue although the file of the checkpoint is not at the path: move it back, or begin a new one."""
        if place is not None and own and not self.file.size:
            self.file.close()
            place.replace(self._path)
            self.file = GrowingFile(self._path, self._node.name)
            return
        before = {name: state[name] for name in ("file", "bytes", "tail")}
        self._new = before, str((place or self._path).parent), False
        self.file.end_line()
        if place is not None or state["bytes"]:
            where = f"is {place} now" if place else "was deleted, shortened or moved elsewhere"
            text = f"the file that the run had written to {self._path} {where}; the next lines go to a new one there"
            if place is None:
                text += "; if its lines still exist somewhere, those after the checkpoint will be there twice"
            self._node.tell("sink.file_changed", text, "warning")

    def _resume_from_first_version(self, size: int, *, keep: bool) -> int:
        """Resume from a checkpoint of the first version, which only knows how many bytes there were."""
        if self.file.ends_line(size):
            lines, end = count_lines(self._path, size)
            if keep:
                self._remove_torn_line(self._path, end)
            else:
                self.file.cut(size)
            return lines
        self.file.look_again()
        self.file.end_line()
        text = f"{self._path} has changed since the checkpoint: it was renamed, shortened or replaced"
        self._node.tell("sink.file_changed", f"{text}; the next lines follow what is there", "warning")
        return 0
