"""The data of a source that follows files: what the disk shows now (`Entry`), and what has been read (`Track`).

Log rotation renames, copies and compresses files, so a name does not identify content. A *log* is a family of such
files, named after the current one: app.log stands for app.log, app.log.1 and app.log.2.gz. On each poll the follower
calls `list_entries`, and then matches its tracks to the new entries.

Functions that return `Steps` are generators. They `yield 0` now and then, to let the event loop run.
"""

from __future__ import annotations

import os
import posixpath
import stat
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from streamweave_lab.connector_base.splits.split import Split, Steps
from streamweave_lab.connectors.files.byte_input import NOTHING_READ, Fingerprint, LocalInput
from streamweave_lab.connectors.files.follow.rotated_names import age_order, log_of, uncompressed_name
from streamweave_lab.connectors.files.read.text_file import TextFile
from streamweave_lab.connectors.files.read.text_reader import state_at_last_sent

FILES_PER_STEP = 32
"""How many files are handled before the event loop gets a turn."""


class MovedMeanwhileError(Exception):
    """The files have changed since they were listed, so they must be listed again."""


class Entry(NamedTuple):
    """A file as it was listed."""

    name: str
    """Its path from the root of the source."""
    log: str
    """The name that it shares with its rotated files."""
    inode: tuple[int, int] = (0, 0)
    """The numbers of its device and of its inode."""
    size: int = 0
    modified: int = 0
    """The modification time, in nanoseconds."""
    is_wanted: bool = True
    """Whether it matches the source's `path`. Other files are read only if a rotation moves lines there."""

    def with_stat(self, status: os.stat_result) -> Entry:
        """Return this entry with the inode, size and time of `status`."""
        inode = status.st_dev, status.st_ino
        return Entry(self.name, self.log, inode, status.st_size, status.st_mtime_ns, self.is_wanted)

    @property
    def stamp(self) -> tuple[tuple[int, int], int, int]:
        """A value that changes when the file is written or replaced, but not when it is renamed."""
        return self.inode, self.size, self.modified

    @property
    def order(self) -> tuple[str, bool, int, list[int]]:
        """A key that sorts logs by name, and the files of a log from old to new, with the current file last."""
        return self.log, self.name == self.log, self.modified, age_order(self.name)

    @property
    def has_other_name(self) -> bool:
        """Whether its name is no rotated name of its log, so that only its inode or a link ties it to that log."""
        return log_of(self.name) != self.log

    @property
    def has_compressed_name(self) -> bool:
        """Whether its name ends in a suffix such as .gz."""
        return uncompressed_name(self.name) != self.name

    def open(self, root: Path, *, is_pooled: bool = False) -> LocalInput:
        """Open the file. A pooled file may be closed between two reads.

        Raises: MovedMeanwhileError if the name does not lead to this file any more.
        """
        try:
            file = LocalInput(root / self.name, is_pooled=is_pooled)
        except FileNotFoundError:
            raise MovedMeanwhileError from None
        if self.with_stat(file.stat()).inode != self.inode:
            file.close()
            raise MovedMeanwhileError
        return file


@dataclass(eq=False)
class Track:
    """The reading of one file's content, which may move from file to file by renaming, copying or compression."""

    entry: Entry
    """The file that had the content at the last poll."""
    text: TextFile | None = None
    """The parser and its progress. None for content that is skipped: rotated before the run began, or a copy."""
    beginning: Fingerprint = NOTHING_READ
    """The fingerprint of its first bytes, which identifies the content while none of it has been read."""
    target: str | None = None
    """The path from the root to which its name led, if that was a symbolic link."""
    is_copy: bool = False
    """Whether it only repeats lines of the log's current file, as during logrotate's copytruncate."""
    is_rotated: bool = False
    """Whether the content is no longer that of the log's current file."""
    is_read: bool = False
    """Whether all bytes of `entry` have been read."""
    has_grown: bool = False
    """Whether it was ever seen growing. If not, it may have been delivered complete."""

    # The following fields belong to one run. Of them, a checkpoint saves only `marks`.
    file: LocalInput | None = None
    """An open file can still be read after it was deleted."""
    split: Split | None = None
    """The queue of its items that were parsed and not sent."""
    marks: list[Any] | None = None
    """The saved state of its split (a count and event times), until the split is made."""
    head: bytes = b""
    """The first bytes of the content."""
    is_listed: bool = True
    """False if it was deleted or moved away, and can only be reached through the open `file`."""
    is_checked: bool = False
    """Whether this run has compared the content with the fingerprint."""
    changed_at: float = 0.0
    """When its entry was last seen to change, by the run's clock."""
    written_at: float = 0.0
    """When it was last written, by the run's clock. For a file that is older than the run, this is before the start."""
    problem: str = ""
    """Why it could not be read to its end, or ""."""
    is_denied: bool = False
    """Whether the problem is a permission, which can change while the file does not."""
    has_warned: bool = False

    @property
    def fingerprint(self) -> Fingerprint:
        """The fingerprint that identifies the content: of the bytes read so far, or `beginning` if there are none."""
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
        parser_has_more = text is not None and (text.ready or text.has_unparsed)  # parsed items, or bytes
        split_has_items = split is not None and split.items
        is_finished = self.is_read and not (self.problem or parser_has_more or split_has_items)
        return {
            "entry": list(self.entry),
            "text": state_at_last_sent(text, split),
            "marks": split.marks() if split else self.marks,
            "beginning": None if text and text.fingerprint.read else list(self.beginning),
            "target": self.target,
            "is_copy": self.is_copy,
            "is_rotated": self.is_rotated or not self.is_listed,
            "is_read": is_finished,  # unsent items are not saved, so their bytes must be read again
            "has_grown": self.has_grown,
        }

    @classmethod
    def restored(cls, state: dict[str, Any], new_text: Callable[[str], TextFile]) -> Track:
        """Return the track of a `snapshot`. `new_text` makes an empty TextFile for a file's name."""
        name, log, inode, *other_fields = state["entry"]
        entry = Entry(name, log, tuple(inode), *other_fields)
        text = None
        if state["text"] is not None:
            text = new_text(name)
            text.restore(state["text"])
        beginning = Fingerprint(*state.get("beginning") or NOTHING_READ)
        simple_fields = {key: value for key, value in state.items() if key not in ("entry", "text", "beginning")}
        return cls(entry, text, beginning, **simple_fields)


def list_entries(root: Path, wanted: Iterable[str], tracks: list[Track]) -> Steps[dict[str, Entry]]:
    """List the `wanted` files, the files of `tracks`, and the rotated files of both.

    Return the entries by name. A file that has several names is listed once.
    """
    entry_by_name: dict[str, Entry] = {}
    for count, name in enumerate(wanted, 1):
        entry_by_name[name] = Entry(name, log_of(name))
        if count % FILES_PER_STEP == 0:
            yield 0
    # A log may go by two names, its aliases: its own, and if it is a symbolic link, that of the target. The rotated
    # files of a link lie next to its target.
    log_by_alias = {entry.log: entry.log for entry in entry_by_name.values()}
    if not tracks:  # later, the tracks know their targets
        for entry in list(entry_by_name.values()):
            if target := target_of(root, entry.name):
                log_by_alias.setdefault(log_of(target), entry.log)
            yield 0
    for track in tracks:
        log_by_alias.setdefault(track.entry.log, track.entry.log)
        if track.target:
            log_by_alias.setdefault(log_of(track.target), track.entry.log)
    # By inode number alone, without the device, because that is what listing a folder gives.
    log_by_inode = {track.entry.inode[1]: track.entry.log for track in tracks}
    for folder in {posixpath.dirname(log) for log in log_by_alias}:
        yield from _add_rotated(root, folder, log_by_alias, log_by_inode, entry_by_name)
    # Add sizes and times. Of several names for one file, the first wins, so a wanted name comes before others.
    by_inode: dict[tuple[int, int], Entry] = {}
    for count, (name, entry) in enumerate(entry_by_name.items(), 1):
        with suppress(FileNotFoundError, NotADirectoryError):
            status = os.stat(f"{root}/{name}")  # noqa: PTH116 - Path is much slower
            if stat.S_ISREG(status.st_mode):
                by_inode.setdefault((status.st_dev, status.st_ino), entry.with_stat(status))
        if count % FILES_PER_STEP == 0:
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
    root: Path, folder: str, log_by_alias: dict[str, str], log_by_inode: dict[int, str], entry_by_name: dict[str, Entry]
) -> Steps[None]:
    """Add to `entry_by_name` the files of a folder that belong to a log, by a rotated name or by a known inode."""
    with suppress(FileNotFoundError, NotADirectoryError, PermissionError), os.scandir(root / folder) as files:
        for count, file in enumerate(files, 1):
            name = f"{folder}/{file.name}" if folder else file.name
            if name not in entry_by_name:
                log = log_by_alias.get(log_of(name)) or log_by_inode.get(file.inode())
                if log:
                    entry_by_name[name] = Entry(name, log, is_wanted=False)
            if count % (4 * FILES_PER_STEP) == 0:  # reading a name is less work than a `stat`
                yield 0
