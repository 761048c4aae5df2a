"""The files that a following source sees on the disk, and the record that it keeps of each."""

from __future__ import annotations

import os
import posixpath
import stat
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connectors.files.byte_input import NOTHING_READ, Fingerprint, LocalInput
from streamweave_lab.connectors.files.follow.rotated_names import age_order, log_of
from streamweave_lab.connectors.files.read.text_reader import place_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    from streamweave_lab.connector_base.splits.split import Split, Steps
    from streamweave_lab.connectors.files.read.text_file import TextFile

NAMES_IN_A_STEP = 32


class MovedMeanwhileError(Exception):
    """The files have changed since they were listed, so they must be listed again."""


class Entry(NamedTuple):
    """A file as it was listed."""

    name: str
    """Its path from the root of the source."""
    log: str
    """The name that it shares with its rotated files."""
    inode: tuple[int, int] = (0, 0)
    size: int = 0
    modified: int = 0
    is_wanted: bool = True
    """Whether the path of the source means it. Other files are only read after a rotation."""

    def with_facts(self, facts: os.stat_result) -> Entry:
        """Return this entry with the inode, size and time of `facts`."""
        inode = facts.st_dev, facts.st_ino
        return Entry(self.name, self.log, inode, facts.st_size, facts.st_mtime_ns, self.is_wanted)

    @property
    def stamp(self) -> tuple[tuple[int, int], int, int]:
        """A value that changes when the file is written or replaced, but not when it is renamed."""
        return self.inode, self.size, self.modified

    @property
    def order(self) -> tuple[str, bool, int, list[int]]:
        """A key that sorts logs by name, and the files of a log from old to new."""
        return self.log, self.name == self.log, self.modified, age_order(self.name)

    @property
    def has_other_name(self) -> bool:
        """Whether only its inode or a link ties it to its log."""
        return log_of(self.name) != self.log

    def open(self, root: Path, *, is_pooled: bool = False) -> LocalInput:
        """Open the file. Raises: MovedMeanwhileError if its name does not lead to it any more."""
        try:
            file = LocalInput(root / self.name, is_pooled=is_pooled)
        except FileNotFoundError:
            raise MovedMeanwhileError from None
        if self.with_facts(file.stat()).inode != self.inode:
            file.close()
            raise MovedMeanwhileError
        return file


@dataclass(eq=False)
class Track:
    """One text, which may move from file to file: by a new name, a copy, or compression."""

    entry: Entry
    text: TextFile | None = None
    """None if it is not to be read: it was rotated before the run began, or it is a copy."""
    beginning: Fingerprint = NOTHING_READ
    """Identifies it while nothing has been read."""
    target: str | None = None
    """The path from the root to which its name led, if that was a symbolic link."""
    is_copy: bool = False
    is_rotated: bool = False
    is_read: bool = False
    """Whether all bytes of `entry` have been read."""
    has_grown: bool = False

    # A checkpoint does not have the rest.
    file: LocalInput | None = None
    """An open file can still be read after it was deleted."""
    split: Split | None = None
    marks: list[Any] | None = None
    """For its split, from a checkpoint."""
    head: bytes = b""
    is_listed: bool = True
    is_checked: bool = False
    """Whether this run has compared the content with the fingerprint."""
    changed_at: float = 0.0
    written_at: float = 0.0
    """Like `changed_at`, but a file that was there before the first look has its own age."""
    problem: str = ""
    """Why it could not be read to its end."""
    is_denied: bool = False
    """Whether the problem is a permission, which can change while the file does not."""
    has_warned: bool = False

    @property
    def fingerprint(self) -> Fingerprint:
        """The fingerprint by which it is recognised."""
        return self.text.fingerprint if self.text and self.text.fingerprint.read else self.beginning

    def close(self) -> None:
        """Stop reading, and close its file."""
        if self.split is not None:
            self.split.stop()
        self.close_file()

    def close_file(self) -> None:
        """Close the file that it keeps open."""
        if self.file is not None:
            self.file.close()
            self.file = None

    def snapshot(self) -> dict[str, Any]:
        """Return the state for `restored`."""
        text, split = self.text, self.split
        has_unsent = bool(text and (text.ready or text.has_rest)) or bool(split and split.items)
        return {
            "entry": list(self.entry),
            "text": place_of(text, split),
            "marks": split.marks() if split else self.marks,
            "beginning": None if text and text.fingerprint.read else list(self.beginning),
            "target": self.target,
            "is_copy": self.is_copy,
            "is_rotated": self.is_rotated or not self.is_listed,
            "is_read": self.is_read and not (self.problem or has_unsent),
            "has_grown": self.has_grown,
        }

    @classmethod
    def restored(cls, state: dict[str, Any], new_text: Callable[[str], TextFile]) -> Track:
        """Return the track of a `snapshot`."""
        name, log, inode, *facts = state["entry"]
        entry, text = Entry(name, log, tuple(inode), *facts), None
        if state["text"] is not None:
            text = new_text(name)
            text.restore(state["text"])
        beginning = Fingerprint(*state.get("beginning") or NOTHING_READ)
        plain = {key: value for key, value in state.items() if key not in ("entry", "text", "beginning")}
        return cls(entry, text, beginning, **plain)


def list_entries(root: Path, wanted: Iterable[str], tracks: list[Track]) -> Steps[dict[str, Entry]]:
    """Return the `wanted` files, the files of `tracks`, and the rotated files of both. No inode comes twice."""
    named: dict[str, Entry] = {}
    for count, name in enumerate(wanted, 1):
        named[name] = Entry(name, log_of(name))
        if not count % NAMES_IN_A_STEP:
            yield 0
    logs = {entry.log: entry.log for entry in named.values()}
    for entry in list(named.values()) if not tracks else ():  # the rotated files of a link are next to its target
        if target := target_of(root, entry.name):
            logs.setdefault(log_of(target), entry.log)
        yield 0
    for track in tracks:
        logs.setdefault(track.entry.log, track.entry.log)
        if track.target:
            logs.setdefault(log_of(track.target), track.entry.log)
    known = {track.entry.inode[1]: track.entry.log for track in tracks}
    for folder in {posixpath.dirname(log) for log in logs}:
        yield from _add_rotated(root, folder, logs, known, named)
    by_inode: dict[tuple[int, int], Entry] = {}
    for count, (name, entry) in enumerate(named.items(), 1):
        with suppress(FileNotFoundError, NotADirectoryError):
            if stat.S_ISREG((facts := os.stat(f"{root}/{name}")).st_mode):  # noqa: PTH116 - Path is much slower
                by_inode.setdefault((facts.st_dev, facts.st_ino), entry.with_facts(facts))
        if not count % NAMES_IN_A_STEP:
            yield 0
    return {entry.name: entry for entry in by_inode.values()}


def target_of(root: Path, name: str) -> str | None:
    """Return the path from `root` to which a name leads by symbolic links, or None if it has none."""
    place = (root / name).resolve()
    try:
        target = os.path.relpath(place, root.resolve()).replace(os.sep, "/")
    except ValueError:  # it is on another drive of Windows
        target = place.as_posix()
    return None if target == name else target


def _add_rotated(
    root: Path, folder: str, logs: dict[str, str], known: dict[int, str], named: dict[str, Entry]
) -> Steps[None]:
    """Add the files of a folder that have the name of one of `logs`, or a `known` inode."""
    with suppress(FileNotFoundError, NotADirectoryError, PermissionError), os.scandir(root / folder) as files:
        for count, file in enumerate(files, 1):
            name = f"{folder}/{file.name}" if folder else file.name
            if name not in named and (log := logs.get(log_of(name)) or known.get(file.inode())):
                named[name] = Entry(name, log, is_wanted=False)
            if not count % (4 * NAMES_IN_A_STEP):
                yield 0
