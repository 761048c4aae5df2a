"""FileSeries: append lines to a path whose file may be rotated, and remove the later ones when a run resumes.

`LinesJournal` uses this for a JSONLinesFile outside a cluster. The sink rotates the file when it is full. Other
programs, such as logrotate, may rename, empty or delete it at any time. Writing then continues in a new file.

- A *mark* identifies a position in a file under any name: {"file": inode, "bytes": size, "tail": digest of the end}.
- A *part* is a range of bytes that a run has written to one file without a gap. A run numbers its parts from 1.
- The *record* is a hidden file with an entry for each new part: its `mark`, and the end of the part `before` it.
  Its `folder` is where the file of that earlier part was, and `own` says whether the sink itself has moved that file.
- A *takeover* is an entry that says that the lines before it may be another run's. No resume removes those.

A checkpoint saves the part and the mark. A crash may leave later lines in several files, and the last may be half
written. But each entry is on the disk before its lines, so `resume` can find them all, and remove or keep them.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from io import BytesIO
from pathlib import Path
from threading import Lock
from typing import IO, Any, NamedTuple
from uuid import uuid4

from streamweave_lab.connectors.files.write.file_names import numbered_file
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.growing_file import TAIL, Change, GrowingFile, digest
from streamweave_lab.connectors.files.write.lines.moved_files import (
    LineCount,
    count_lines,
    find_file,
    mark_in,
    remove_bytes,
)
from streamweave_lab.connectors.files.write.lines.record import Entry, Record
from streamweave_lab.connectors.files.write.own_files import OwnFiles
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import explain_errors, explained
from streamweave_lab.state.system_files import may_be_open, move_own_file

_SECONDS_TO_RECREATE = 1.0
"""How many seconds a program that renamed the file has to create the next one. logrotate expects to do this itself."""
_SECONDS_BETWEEN_RENAMES = 1.0
"""After how many seconds to try again to rename a full file that another program has open."""
_MAX_OLD_FILES = 32
"""How many earlier files may stay open until they are on the disk."""

_MESSAGES: dict[Change, str] = {
    "deleted": "was deleted by another program; the next lines go to a new file",
    "moved": "was renamed by another program; the next lines go to a new file there",
    "replaced": "was renamed or replaced by another program; the next lines go to the new file there",
    "cut": "was shortened or emptied by another program; the next lines follow what is left",
    "longer": "was written to by another program, whose lines stay",
}


class _Part(NamedTuple):
    """Where the lines of one part are."""

    place: Path | None
    """Where their file is now; None if it is gone."""
    start: dict[str, Any]
    """The mark before the first line."""
    end: int | None
    """The offset after the last line; None for the end of the file."""


class FileSeries:
    """The files that follow each other at `path`. Making one opens and locks the file there.

    `node` is the sink, whose clock is used and whose `tell` reports events. While `keeps_all` returns True, the record
    forgets no entry.
    """

    def __init__(
        self, path: Path, node: FileSink, max_bytes: int | None = None, keeps_all: Callable[[], bool] = lambda: False
    ) -> None:
        self._path = path
        self._node = node
        self._max_bytes = max_bytes
        self.run = uuid4().hex
        """The run's name in the record. `begin` and `resume` set it."""
        self._part = 1
        self._is_on_record = True
        self._ended_part: tuple[dict[str, Any], str, bool] | None = None
        """Set from the end of a part until the next line, which enters it in the record; None otherwise.

        It has the mark of that end, the folder of its file, and whether the sink itself has moved the file. It is a
        plain tuple because checkpoints save it.
        """
        self._old_files: list[GrowingFile] = []
        """Rotated files that stay open until they are on the disk."""
        self._old_files_lock = Lock()
        self._missing_since: float | None = None
        """When the path was first found without a file, on the node's clock; None if it has one."""
        self._has_warned_of_open_error = False
        self._refused_at: float | None = None
        """When the full file last could not be renamed, because another program has it open; None if it could."""
        self.file = GrowingFile(path, node.name)
        """The open file. Its `end_line` adds a newline if one is lacking; `refresh` rereads its size from the disk."""
        try:
            self._record = Record(path, keeps_all)  # only now, when no other writer can add to it
        except BaseException:
            self.file.close()
            raise

    def begin(self, run: str, mode: str, *, on_record: bool) -> None:
        """Begin a new run after the lines that are there. With the `mode` "wait", `begin_anew` will remove them.

        The run enters a takeover if the record has entries, so that runs can tell their lines apart. With `on_record`
        it does so in an empty record too.
        """
        self.run = run
        self._is_on_record = on_record or bool(self._record.entries)
        if self._is_on_record:
            self._take_over(mode)
        elif mode != "wait":
            self.file.end_line()

    def begin_anew(self) -> None:
        """Empty the file, because the run replaces the lines of earlier ones. It has written none yet."""
        self.handle_changes(at_once=True)
        self.file.cut(0)
        self._ended_part = None
        self._part += 1
        if self._is_on_record:
            self._take_over("replace")

    def _take_over(self, how: str) -> None:
        """Enter a takeover at the end of the file. `how` is the sink's mode, or "resume"."""
        before = self.file.mark()
        if how != "wait":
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
        """Return an entry that says that the current part begins at `mark`, and the one before it ended at `before`."""
        return Entry(run=self.run, part=self._part, mark=mark, before=before, folder=str(self._path.parent), own=False)

    # --- Write ---

    def append(self, lines: Iterable[bytes]) -> None:
        """Write lines that end with a newline. Rotate the file whenever the next line would exceed `max_bytes`."""
        self.handle_changes()
        if self._max_bytes is None:
            self._write(b"".join(lines))
            return
        fitting: list[bytes] = []
        size = self.file.size
        for line in lines:
            if size and size + len(line) > self._max_bytes and not self._is_renaming_put_off():
                self._write(b"".join(fitting))
                self.rotate()
                fitting = []
                size = self.file.size
            fitting.append(line)
            size += len(line)
        self._write(b"".join(fitting))

    def rotate(self) -> None:
        """Rename a full file to the next number, and begin a new one."""
        full = self.file
        self.handle_changes(at_once=True)
        if self.file is not full or not full.size:  # another program has just moved or emptied it
            return
        own = OwnFiles(self._node)
        with explain_errors(self._path, "renamed"), self._path.open("rb") as content:
            place = numbered_file(self._path, own.next_number())
            own.note(place, content)
        try:
            move_own_file(partial(self._path.rename, place), full.close)  # closes it only if the system requires that
        except OSError as error:
            if full.is_closed:
                self.file = GrowingFile(self._path, self._node.name)
            if not may_be_open(error):  # Windows cannot rename a file that another program has open
                raise explained(self._path, "renamed", error) from error
            self._put_off_renaming()
            return
        self._refused_at = None
        self._begin_file(own=True)

    def _put_off_renaming(self) -> None:
        """Note that the full file cannot be renamed now. Warn only the first time."""
        if self._refused_at is None:
            text = f"{self._path} is complete, but cannot be renamed while another program has it open"
            self._node.tell("sink.file_changed", f"{text}; it grows until that program closes it", "warning")
        self._refused_at = self._node.clock.now()

    def _is_renaming_put_off(self) -> bool:
        return self._refused_at is not None and self._node.clock.now() < self._refused_at + _SECONDS_BETWEEN_RENAMES

    def handle_changes(self, *, at_once: bool = False) -> None:
        """Check whether another program has changed or moved the file. If so, end the part, and report it.

        Unless `at_once`, lines still go to a renamed file for a moment, while its successor may be created.
        """
        change = self.file.change()
        if not change:
            self._missing_since = None
            return
        if change == "moved" and not at_once and self._may_be_recreated():
            return
        if change in ("cut", "longer"):  # the file is still at the path, so the next part begins in it
            before = self.file.mark()
            self.file.refresh()
            if self._ended_part is None:
                self._ended_part = before, str(self._path.parent), False
            self.file.end_line()
        # A renamed file can take further lines if no new one can be opened, but a deleted one cannot.
        elif not self._begin_file(own=False, required=change == "deleted"):
            return
        level = "info" if change == "longer" else "warning"
        self._node.tell("sink.file_changed", f"{self._path} {_MESSAGES[change]}", level)

    def _may_be_recreated(self) -> bool:
        """Return whether to give the program that renamed the file more time to create the next one."""
        now = self._node.clock.now()
        if self._missing_since is None:
            self._missing_since = now
        return now < self._missing_since + _SECONDS_TO_RECREATE

    def _begin_file(self, *, own: bool, required: bool = True) -> bool:
        """Leave the file, and open the one that is at the path now. Return whether that was possible.

        `own` says that this sink has moved the old file. With `required`, an error that prevents it is raised.
        """
        try:
            new = GrowingFile(self._path, self._node.name)
        except OSError as error:
            if required:
                raise
            if not self._has_warned_of_open_error:
                text = f"{error}; until that is fixed, lines go to the file that was there before and was renamed"
                self._node.tell("sink.file_changed", text, "warning")
            self._has_warned_of_open_error = True
            return False
        old = self.file
        self.file = new
        self._has_warned_of_open_error = False
        self._missing_since = None
        if self._ended_part is None:  # otherwise no line was written to the old file
            self._ended_part = old.mark(), str(old.folder()), own
        self._old_files.append(old)
        if len(self._old_files) > _MAX_OLD_FILES:
            self._close_old_files()
        new.end_line()
        return True

    def _write(self, data: bytes) -> None:
        """Append `data`. If a part has ended, first enter the new one in the record."""
        if not data:
            return
        if self._ended_part:
            self._enter_new_part(self.file.mark(), data, *self._ended_part)
        elif not self.file.size and self._record.entries:  # a checkpoint may know this file only by its inode
            *earlier, last = self._record.entries
            self._record.replace([*earlier, {**last, "first_line": _first_line_in(BytesIO(data))}])
        size, tail = self.file.size, self.file.tail
        if (start := self.file.append(data)) != size:  # another program has emptied or extended it at this very moment
            before = self.file.mark() | {"bytes": size, "tail": digest(tail)}
            self._enter_new_part(self.file.mark_at(start), data, before, str(self._path.parent), own=False)

    def _enter_new_part(
        self, mark: dict[str, Any], data: bytes, before: dict[str, Any], folder: str, own: bool
    ) -> None:
        """Enter in the record that a part begins at `mark`, with the lines `data`.

        The other arguments describe the part that has ended, as in `Entry`.
        """
        self._ended_part = None
        head = data[:TAIL]  # an empty file has no tail, so its first bytes will identify it
        mark |= {"head": digest(head), "head_bytes": len(head)}
        self._part += 1
        self._record.enter(Entry(run=self.run, part=self._part, mark=mark, before=before, folder=folder, own=own))

    # --- Checkpoints ---

    def state(self) -> dict[str, Any]:
        """Return what a checkpoint saves: the mark of the file's end, the run and its part, and the wall time."""
        position = {"run": self.run, "part": self._part, "new": self._ended_part, "at": SYSTEM_CLOCK.wall()}
        return self.file.mark() | position

    def make_durable(self) -> None:
        """Wait until everything that was written is on the disk. Can be called from any thread."""
        self._close_old_files()
        self.file.make_durable()

    def close(self) -> None:
        """Make everything durable, and close the files. An error of one leaves no other open."""
        with self._old_files_lock, ExitStack() as files:
            files.callback(self.file.close)
            while self._old_files:
                files.callback(self._old_files.pop().close)

    def _close_old_files(self) -> None:
        with self._old_files_lock:
            while self._old_files:
                self._old_files[0].close()
                del self._old_files[0]

    # --- Resume ---

    def resume(self, state: dict[str, Any], *, keep: bool) -> int:
        """Remove or `keep` the run's lines from after a checkpoint, wherever they are now. Return their number.

        Lines before those of another run always stay, because that run's checkpoints count the bytes before its own.
        """
        if "run" not in state:
            return self._resume_from_first_version(state["bytes"], keep=keep)
        self.run = state["run"]
        self._part = state["part"]
        self._ended_part = state["new"]
        mark = {name: state[name] for name in ("file", "bytes", "tail")}
        if takeovers := self._record.takeovers_after(self.run, self._part):
            own_entries = self._record.after(self.run, self._part)
            # This run wrote after its checkpoint if it began another part, or if the file had changed by the takeover.
            has_later_lines = bool(own_entries) or takeovers[0]["before"] != mark
            if any(entry["run"] != self.run for entry in takeovers):
                self._tell_of_takeovers(takeovers, has_written=has_later_lines)
            self._ended_part = None
            last_takeover = takeovers[-1]
            if last_takeover["run"] != self.run:  # the file ends with another run's lines, so continue after them
                last_part = own_entries[-1]["part"] if own_entries else self._part
                self._part = last_part + 1
                self._take_over("resume")
                return 0
            # An earlier resume of this run has taken the file back. Only the lines since then can be removed.
            mark = last_takeover["mark"]
            self._part = last_takeover["part"]
        later = self._record.after(self.run, self._part)
        if keep:
            return self._keep_later(mark, later, since=state["at"])
        return self._remove_later(mark, later, since=state["at"])

    def _tell_of_takeovers(self, takeovers: list[Entry], *, has_written: bool) -> None:
        """Report that another run has used the file. `has_written` says that this one wrote after its checkpoint."""
        level = "warning"
        if any(entry["takeover"] == "replace" for entry in takeovers):
            text = 'was replaced by a later run with mode="replace", so the earlier lines of this run are gone'
        elif has_written:
            text = "was written by another run since the checkpoint; the lines of both stay, so some may be there twice"
        else:
            text = "was written by another run since the checkpoint, whose lines stay"
            level = "info"
        self._node.tell("sink.file_changed", f"{self._path} {text}; the next lines follow what is there", level)

    def _find_parts(self, mark: dict[str, Any], later: list[Entry], since: float) -> Iterator[_Part]:
        """Yield where the run has written after `mark`, the newest first.

        `later` has the run's entries after the checkpoint, and `since` is the checkpoint's wall time.
        """
        folders = {Path(entry["folder"]) for entry in later}
        starts = [mark, *(entry["mark"] for entry in later)]
        ends = [*(entry["before"] for entry in later), None]
        bounds = [*zip(starts, ends, strict=True)]
        if self._ended_part is not None:  # the checkpoint lay between two parts, so `mark` begins none
            del bounds[0]
        for start, end in reversed(bounds):
            place = find_file(self._path, end, folders, since) if end else None
            if place is None:
                place = self._find_by_start(start, folders, since)
            yield _Part(place, start, end["bytes"] if end else None)

    def _find_by_start(self, start: dict[str, Any], folders: set[Path], since: float) -> Path | None:
        """Return the file in which a part begins. An inode alone proves nothing, because a later file may get it."""
        place = find_file(self._path, start, folders, since)
        if place is None or start["bytes"] or "head" in start or place == self._path or not place.stat().st_size:
            return place
        with place.open("rb") as file:
            if _first_line_in(file) in (entry.get("first_line") for entry in self._record.entries):
                return place
        text = f"{place} stays as it is, because nothing proves that it was {self._path}"
        self._node.tell("sink.file_changed", f"{text}; if it was, delete it, because its lines come again", "warning")
        return None

    def _remove_later(self, mark: dict[str, Any], later: list[Entry], since: float) -> int:
        """Remove the lines after `mark`, and their entries `later`. Return the number of lines."""
        lines = 0
        checkpoint_file: Path | None = self._path
        for place, start, end in self._find_parts(mark, later, since):
            if place is not None:
                lines += count_lines(place, start["bytes"], end).lines
                remove_bytes(place, start["bytes"], end)
            if start is mark:  # the part in which the checkpoint was taken
                checkpoint_file = place
            elif place is not None and place != self._path and not place.stat().st_size:
                place.unlink()  # a rotated file that had only later lines
        parts = {entry["part"] for entry in later}
        self._record.replace([e for e in self._record.entries if e["run"] != self.run or e["part"] not in parts])
        self.file.refresh()
        if checkpoint_file != self._path:
            self._continue_elsewhere(mark, checkpoint_file, own=bool(later) and later[0]["own"])
        if self._ended_part is None and self.file.size > mark["bytes"]:
            # Lines of another program follow the mark. Begin a part after them, so that the next resume spares them.
            self._part += 1
            self._record.enter(self._entry(self.file.mark(), mark))
        return lines

    def _keep_later(self, mark: dict[str, Any], later: list[Entry], since: float) -> int:
        """Continue after the last whole line that the run has written. Return the number of lines after `mark`."""
        parts = [*self._find_parts(mark, later, since)]
        counts = [count_lines(place, start["bytes"], end) if place else LineCount(0, 0) for place, start, end in parts]
        if later:
            self._part = later[-1]["part"]
            self._ended_part = None
        if parts:
            place, last_mark, _ = parts[0]  # the newest
            if place is not None:
                self._remove_torn_line(place, counts[0].end)
                last_mark = mark_in(place, counts[0].end)
            if place != self._path:
                self._continue_elsewhere(last_mark, place, own=False)
        return sum(count.lines for count in counts)

    def _remove_torn_line(self, place: Path, start: int) -> None:
        """Remove the half-written line that begins at the offset `start`, if there is one, and report it."""
        if remove_bytes(place, start):
            self.file.refresh()
            self._node.tell(
                "sink.file_changed", f"a crash has left half a line in {place}, which was removed", "warning"
            )

    def _continue_elsewhere(self, state: dict[str, Any], place: Path | None, *, own: bool) -> None:
        """Continue although the run's file, whose mark is `state`, has left the path for `place`, or is gone (None).

        If the sink's `own` rotation has moved it and the path has no lines, move it back. Otherwise begin a new part.
        """
        if place is not None and own and not self.file.size:
            self.file.close()
            place.replace(self._path)
            self.file = GrowingFile(self._path, self._node.name)
            return
        before = {name: state[name] for name in ("file", "bytes", "tail")}
        self._ended_part = before, str((place or self._path).parent), False
        self.file.end_line()
        if place is not None or state["bytes"]:
            where = f"is {place} now" if place else "was deleted, shortened or moved elsewhere"
            text = f"the file that the run had written to {self._path} {where}; the next lines go to a new one there"
            if place is None:
                text += "; if its lines still exist somewhere, those after the checkpoint will be there twice"
            self._node.tell("sink.file_changed", text, "warning")

    def _resume_from_first_version(self, size: int, *, keep: bool) -> int:
        """Resume from a checkpoint of the first release, which saved only the size of the file."""
        if self.file.ends_line(size):
            lines, end = count_lines(self._path, size)
            if keep:
                self._remove_torn_line(self._path, end)
            else:
                self.file.cut(size)
            return lines
        self.file.end_line()
        text = f"{self._path} has changed since the checkpoint: it was renamed, shortened or replaced"
        self._node.tell("sink.file_changed", f"{text}; the next lines follow what is there", "warning")
        return 0


def _first_line_in(file: IO[bytes]) -> str:
    """Return a digest of the start of the first line."""
    return digest(file.readline(TAIL))
