"""The journal: an append-only file that keeps the history of a run's configuration across restarts.

Each change of the configuration is a Version. It gets one line when it is proposed, and another when its outcome is
known, such as applied or rejected. A line is `<sha256 in hex> <JSON>`. Secrets are masked before they get here.

The checksum of each line also covers the line before, so a changed, cut or missing line is noticed. An incomplete last
line is dropped. A journal with any other damage is renamed, and a new one begins.
"""

from __future__ import annotations

import errno
import json
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, fields, replace
from functools import partial
from hashlib import sha256
from io import FileIO
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.config.diff import Change
from streamweave_lab.config.history import OUTCOMES, Version
from streamweave_lab.config.text import reason_of
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.installation import VERSION
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.system_files import is_file_at, lock, move_own_file, sync_folder

if TYPE_CHECKING:
    from collections.abc import Callable

    from streamweave_lab.engine.base_run import BaseRun
    from streamweave_lab.engine.execution_parts import Reloads


FORMAT = 1
"""The version of the JSON in a line."""
_CHECKSUM_LENGTH = 64
_VERSION_FIELDS = {each.name for each in fields(Version)}
_LOOKS_LIKE_JOURNAL = re.compile(rb"^[0-9a-f]{64} \{|\A[0-9a-f]{0,64}\0*\Z", re.MULTILINE)
"""Matches only a journal: one of its lines, or what a power failure has left of the first (hex digits, zero bytes)."""


class DamagedError(StateError):
    """A line of a journal was cut off, changed or removed. `mend` repairs what can be repaired."""

    def __init__(self, path: Path, number: int, how: str, *, torn: bool = False) -> None:
        """`number` is the line's number. `torn` says that it is the last line, and was written only in part."""
        self.number, self.how, self.torn = number, how, torn
        then = "drops that line" if torn else "renames it and begins a new one"
        super().__init__(f"{path}: line {number} is damaged, {how}; the next run with it as --history {then}")


@dataclass(frozen=True)
class _Position:
    """How far this process has read a journal. `start` and `end` are the byte offsets of the last line read."""

    inode: int
    start: int = 0
    end: int = 0
    lines: int = 0
    checksum: str = ""
    """The checksum at the start of the last line."""

    def is_in(self, file: FileIO) -> bool:
        """Return whether that line is still there; if not, the file was replaced or rewritten."""
        stat = os.fstat(file.fileno())
        file.seek(self.start)
        has_same_checksum = file.read(_CHECKSUM_LENGTH) == self.checksum.encode()
        return has_same_checksum and stat.st_ino == self.inode and stat.st_size >= self.end


class Journal:
    """The file `path` with the configuration versions of `graph`. The first `write` creates it, with its folder.

    If `graph` is None, the journal of any graph can be read, but not written.
    """

    def __init__(self, path: str | os.PathLike[str], graph: str | None) -> None:
        self.path = Path(path)
        self.graph = graph
        self._position: _Position | None = None
        """The last line that this object has written; None before the first."""

    def __repr__(self) -> str:
        return f"Journal({str(self.path)!r}, {self.graph!r})"

    def versions(self) -> tuple[Version, ...]:
        """Return all versions, newest first, each with its last outcome; nothing if there is no file.

        Raises: StateError if a line is damaged, or if the file is not a journal or belongs to another graph.
        """
        content = self._read_all()
        if damage := self._find_damage(content):
            raise damage
        # Not by id alone: two processes that overlap, as in a rolling upgrade, give the same ids.
        # A later line of the same version replaces the earlier one.
        latest = {(version.id, version.at): version for _, version in self._parse_lines(content)}
        return tuple(latest[key] for key in sorted(latest, reverse=True))

    def check(self) -> None:
        """Check that the journal can be continued, if necessary after `mend`. Changes nothing. Raises: as `mend`."""
        self._find_damage(self._read_all())  # damage that it returns can be mended, and so is no error here

    def mend(self) -> str:
        """Repair the journal, so that it can be continued. Return what was wrong and what was done; "" if nothing.

        An incomplete last line is removed. A journal that is damaged elsewhere is renamed, and a new one can begin.

        Raises: StateError if the file is not a journal or belongs to another graph, and then leaves it alone; OSError.
        """
        if not self.path.exists():
            return ""
        with self._locked() as file:
            content = file.read()
            damage = self._find_damage(content)
            if damage is None:
                return ""
            if damage.torn:
                file.truncate(content.rfind(b"\n") + 1)
                os.fsync(file.fileno())
                return f"{self.path}: line {damage.number}, the last one, was incomplete and has been dropped"
            new_path = _unused_name(self.path)
            move_own_file(partial(self.path.rename, new_path), file.close)  # Windows must close it first
            sync_folder(self.path.parent)
            what = f"line {damage.number} is damaged, {damage.how}"
            return f"{self.path}: {what}; it was renamed to {new_path.name}, and a new one begins"

    def write(self, version: Version) -> None:
        """Add a line, and wait until it is on the disk. Two processes may write to one journal, as in an upgrade.

        The first call reads the whole journal, later calls only what was added since.

        Raises: StateError if the journal is damaged; OSError if it cannot be written.
        """
        with self._locked() as file:
            last = self._read_new_lines(file)
            body = {"format": FORMAT, "graph": self.graph, **version.public()}
            text = json.dumps(body, ensure_ascii=False, separators=(",", ":"), default=show)
            checksum = _checksum(last.checksum, text)
            line = f"{checksum} {text}\n".encode("utf-8", "backslashreplace")
            try:
                if file.write(line) < len(line):
                    raise OSError(errno.ENOSPC, "there was not enough room")
                os.fsync(file.fileno())
            except OSError:
                file.truncate(last.end)  # a full disk must not leave half a line
                raise
            self._position = _Position(
                last.inode, start=last.end, end=last.end + len(line), lines=last.lines + 1, checksum=checksum
            )

    def _read_new_lines(self, file: FileIO) -> _Position:
        """Check the lines that this object has not read yet, and return the last one's position. Raises: StateError."""
        known = self._position
        if known is None or not known.is_in(file):
            known = _Position(os.fstat(file.fileno()).st_ino)
        file.seek(known.end)
        content = file.read()
        checksums = [checksum for checksum, _ in self._parse_lines(content, known.checksum, known.lines)]
        if not checksums:
            return known
        last_line_offset = content.rfind(b"\n", 0, -1) + 1  # after the last line break but one
        return _Position(
            known.inode,
            start=known.end + last_line_offset,
            end=known.end + len(content),
            lines=known.lines + len(checksums),
            checksum=checksums[-1],
        )

    def _read_all(self) -> bytes:
        try:
            with self.path.open("rb") as file:
                lock(file.fileno(), shared=True, wait=True)  # waits until no process is writing a line
                return file.read()
        except FileNotFoundError:
            return b""
        except OSError as error:
            raise StateError(f"{self.path} cannot be read: {reason_of(error)}") from None

    def _find_damage(self, content: bytes) -> DamagedError | None:
        """Return the damage that `mend` can repair, if any. Raises: StateError for anything else that is wrong."""
        try:
            for _ in self._parse_lines(content):
                pass
        except DamagedError as damage:
            if not _LOOKS_LIKE_JOURNAL.search(content):
                raise StateError(f"{self.path} is not a journal of configurations; name another file") from None
            return damage
        return None

    def _parse_lines(
        self, content: bytes, previous_checksum: str = "", lines_before: int = 0
    ) -> Iterator[tuple[str, Version]]:
        """Verify each line, and yield its checksum and version. `content` may begin after `lines_before` lines."""
        *lines, incomplete_line = content.split(b"\n")
        for number, line in enumerate(lines, lines_before + 1):
            checksum, _, text = line.decode("utf-8", "replace").partition(" ")
            if _checksum(previous_checksum, text) != checksum:
                how = "its checksum is wrong: it was changed, or a line before it was removed"
                raise DamagedError(self.path, number, how)
            yield checksum, self._parse_version(json.loads(text), number)
            previous_checksum = checksum
        if incomplete_line:
            raise DamagedError(self.path, lines_before + len(lines) + 1, "it is incomplete", torn=True)

    def _parse_version(self, body: dict[str, Any], number: int) -> Version:
        if body.get("format") != FORMAT:
            raise StateError(
                f"{self.path}: line {number} was written by a version of streamweave_lab after {VERSION}; "
                "install that, or move it away"
            )
        if self.graph is not None and body["graph"] != self.graph:
            raise StateError(f"{self.path} is the journal of graph {body['graph']!r}, not {self.graph!r}; name another")
        values = {name: value for name, value in body.items() if name in _VERSION_FIELDS}
        values["changes"] = tuple(Change(**change) for change in values["changes"])
        values["notes"] = tuple(values["notes"])
        if values["outcome"] not in OUTCOMES:
            raise DamagedError(self.path, number, f"{values['outcome']!r} is not an outcome")
        return Version(**values)

    @contextmanager
    def _locked(self) -> Iterator[FileIO]:
        """Open the file, or create it, while no other process writes or renames it."""
        self.path.parent.mkdir(parents=True, exist_ok=True)
        while True:
            is_new = not self.path.exists()
            with self.path.open("a+b", buffering=0) as file:  # a buffer would repeat a failed write at the close
                lock(file.fileno(), wait=True)
                if not is_file_at(self.path, file.fileno()):
                    continue  # it was renamed while we waited
                if is_new:
                    sync_folder(self.path.parent)
                file.seek(0)
                yield file
                return


def keep_history(run: BaseRun, path: str | os.PathLike[str], reloads: Reloads, emit: Callable[..., object]) -> None:
    """Continue the history in the journal at `path`, and have the run write its later versions there.

    This implements `run.keep_history`. `reloads` holds the run's present version number, and `emit` adds an event.

    Raises: StateError if the journal cannot be used, or it is too late.
    """
    run.changes.begin_history()  # a run without a configuration has none yet, but may be tuned later
    history = run.history
    if len(history) != 1 or history.keeper is not None:  # it has had a change, or has a journal
        raise StateError(f"run {run.name!r} has a history already; call keep_history before any change, and only once")
    journal = Journal(path, run.name)
    try:
        mended = journal.mend()
        earlier = journal.versions()
        started, number = _number_after(earlier, history.versions[0])
        journal.write(started)
    except OSError as error:
        raise StateError(f"{journal.path} cannot be written: {reason_of(error)}") from error
    history.goes_on(earlier, started)  # puts the earlier versions before this process's own
    history.keeper = journal.write  # the history calls this for each later change
    history.place = str(journal.path)
    reloads.version = number
    if mended:
        emit("config.journal_mended", mended, level="warning")


def _number_after(earlier: tuple[Version, ...], first: Version) -> tuple[Version, int]:
    """Return the run's `first` version, renumbered to follow the `earlier` ones (newest first), and its number.

    The `id` counts all entries of the history, but the version number counts only changes that took effect. So a
    restart with an unchanged configuration gets a new id, and keeps the number.
    """
    in_force = next((version for version in earlier if version.was_in_force), None)  # the last that took effect
    if in_force is not None and in_force.version is not None and in_force.fingerprint == first.fingerprint:
        number = in_force.version
        restores = in_force.restores  # the version to which it was a rollback, if it was one
    else:
        number = max((version.version or 0 for version in earlier), default=0) + 1
        restores = None
    next_id = earlier[0].id + 1 if earlier else 1
    return replace(first, id=next_id, version=number, restores=restores), number


def _unused_name(path: Path) -> Path:
    """Return an unused name next to `path`."""
    names = (path.with_name(f"{path.name}.damaged-{number}") for number in count(1))
    return next(name for name in names if not name.exists())


def _checksum(previous_checksum: str, text: str) -> str:
    return sha256(f"{previous_checksum} {text}".encode("utf-8", "backslashreplace")).hexdigest()
