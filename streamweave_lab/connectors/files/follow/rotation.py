"""Matching: finds out which of the listed files has which of the known texts, and which files are new."""

from __future__ import annotations

import sys
from collections import defaultdict
from contextlib import closing
from typing import TYPE_CHECKING

from streamweave_lab.connectors.files.byte_input import NOTHING_READ, Fingerprint
from streamweave_lab.connectors.files.follow.followed_files import (
    NAMES_IN_A_STEP,
    Entry,
    MovedMeanwhileError,
    Track,
    target_of,
)
from streamweave_lab.connectors.files.follow.rotated_names import log_of, name_before_rotation, uncompressed_name

if TYPE_CHECKING:
    from pathlib import Path

    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connectors.files.byte_input import LocalInput

_BEGINNING = 16 * 1024
"""How many bytes identify a file that has not been read."""
_ALL = sys.maxsize


class Matching:
    """Compares tracks with a listing. It changes no track, so a checkpoint may be made between its steps.

    An inode alone proves nothing: files are truncated, and new files get the inodes of deleted ones. Content alone is
    not enough either: two logs may begin alike. So a track stays with its inode as long as the content fits, and
    otherwise looks for its content among the files of its own log.
    """

    def __init__(self, root: Path, entries: dict[str, Entry], tracks: list[Track], *, is_first: bool) -> None:
        self.found: dict[Track, Entry] = {}
        """Where each track is now. A track that is not here is gone."""
        self.unlisted: set[Track] = set()
        """The tracks that can only be reached by their open files."""
        self.new: list[Track] = []
        self.left_out: list[Track] = []
        """New files that are not to be read."""
        self._root, self._entries, self._tracks, self._is_first = root, entries, tracks, is_first
        self._free = {entry.inode: entry for entry in entries.values()}
        self._beginnings: dict[Entry, tuple[Fingerprint, bytes]] = {}

    def match(self) -> Steps[None]:
        """Fill the attributes. Raises: MovedMeanwhileError."""
        # Copies come last, because a truncated file continues in its copy.
        for is_copy in (False, True):
            tracks = [track for track in self._tracks if track.is_copy == is_copy]
            for count, track in enumerate(tracks, 1):
                yield from self._find_by_inode(track)
                if not count % NAMES_IN_A_STEP:
                    yield 0
            free = defaultdict(list)
            for entry in self._free_entries():
                free[entry.log].append(entry)
            lost = [track for track in tracks if track not in self.found or self._is_deleted(track)]
            for track in sorted(lost, key=lambda track: (-track.fingerprint.read, track.text is None)):
                yield from self._find_by_content(track, free[track.entry.log])
        yield from self._sort_unknown()

    def _free_entries(self) -> list[Entry]:
        """Return the files without a track, except those that are being compressed from another listed file."""
        return sorted(
            (entry for entry in self._free.values() if not self._has_plain_twin(entry)), key=lambda entry: entry.order
        )

    def _has_plain_twin(self, entry: Entry) -> bool:
        twin = self._entries.get(uncompressed_name(entry.name), entry)
        return twin is not entry and (twin.is_wanted or not entry.is_wanted)

    def _is_deleted(self, track: Track) -> bool:
        return track in self.unlisted and track.file is not None and not track.file.stat().st_nlink

    def _find_by_inode(self, track: Track) -> Steps[None]:
        entry = self._free.get(track.entry.inode)
        if track.file is not None:
            if not (yield from self._still_holds(track, track.file)):
                return
            if entry is None:
                self.unlisted.add(track)
                entry = track.entry.with_facts(track.file.stat())
        elif entry is None or not (yield from self._is_still(track, entry)):
            return
        self.found[track] = entry
        self._free.pop(entry.inode, None)

    def _still_holds(self, track: Track, file: LocalInput) -> Steps[bool]:
        """Return whether the open file of a track has its text."""
        if file.is_compressed() and track.entry.with_facts(file.stat()) == track.entry:
            return True
        yield from _skip_readable(file, track.fingerprint.read)
        return not track.fingerprint.difference(file.fingerprint)

    def _is_still(self, track: Track, entry: Entry) -> Steps[bool]:
        """Return whether the file with the inode of a closed track has its text."""
        is_archived = track.is_rotated or uncompressed_name(entry.name) != entry.name
        if entry.stamp == track.entry.stamp and (track.is_checked or is_archived):
            return True
        if track.is_rotated and entry.name == entry.log:
            return False
        if track.is_rotated and track.text and entry.modified != track.entry.modified:
            return False  # a new file may have the inode and the same header, so the content decides among all tracks
        if uncompressed_name(entry.name) != entry.name != track.entry.name:
            return False  # compression makes a new file
        if entry.modified != track.entry.modified and entry.log != track.entry.log:
            return False
        is_known = entry.stamp == track.entry.stamp or entry.name in (track.entry.name, track.target)
        if entry.has_other_name and not is_known:
            return False  # it may be a temporary file of rsync, so it is the last choice
        return (yield from self._has_text(track, entry)) and not (yield from self._is_being_copied(track, entry))

    def _is_being_copied(self, track: Track, entry: Entry) -> Steps[bool]:
        """Return whether `entry` is only a copy of the current file, and so not where the track continues."""
        current = self._entries.get(entry.log, entry)
        if track.is_rotated:  # it would read on in the copy, and send lines of the current file twice
            is_at_risk = track.text is not None and entry.size > track.fingerprint.read
        else:
            is_at_risk = current.inode in self._free
        if current is entry or not is_at_risk:
            return False
        if entry.stamp[1:] == track.entry.stamp[1:] or uncompressed_name(entry.name) != entry.name:
            return False
        return (yield from self._is_beginning_of(entry, current))

    def _is_beginning_of(self, entry: Entry, other: Entry) -> Steps[bool]:
        whole, _ = yield from self.look(entry, _ALL)
        return whole == (yield from self.look(other, whole.read))[0]

    def _find_by_content(self, track: Track, entries: list[Entry]) -> Steps[None]:
        # Compression keeps the time of a file, and a folder that was copied keeps the names.
        def likeliest(entry: Entry) -> tuple[bool, ...]:
            is_old = entry.name != entry.log
            same_time, same_name = entry.modified == track.entry.modified, entry.name == track.entry.name
            is_odd = entry.has_other_name and log_of(entry.name) != log_of(track.target or "")
            return is_odd, not (is_old and same_time), not (is_old and same_name)

        for entry in sorted(entries, key=likeliest):
            if entry.inode not in self._free or (track.is_rotated and entry.name == entry.log):
                continue
            if (yield from self._has_text(track, entry)) and not (yield from self._is_being_copied(track, entry)):
                self.found[track] = self._free.pop(entry.inode)
                self.unlisted.discard(track)
                return

    def _has_text(self, track: Track, entry: Entry) -> Steps[bool]:
        known = track.fingerprint
        if not known.read and track in self.unlisted and track.file is not None:  # it was empty at the last look
            yield from _skip_readable(track.file, _BEGINNING)
            known = track.file.fingerprint
        beginning, head = yield from self._beginning(entry)
        if not known.read or not known.fits_head(head):
            return False
        if track.is_copy and entry.name == track.entry.name and entry.size != track.entry.size:
            return False  # it must be compared with its original again
        if track.text is None and (entry.name, entry.inode) != (track.entry.name, track.entry.inode):
            return known == beginning  # an old file with nothing but a header must not hide a new one
        return not known.difference((yield from self.look(entry, known.read))[0])

    def _sort_unknown(self) -> Steps[None]:
        """Decide for each file without a track whether it is to be read."""
        if not self._free:
            return
        gone = [track for track in self._tracks if track not in self.found and track.text]
        # A name such as data.2.csv only counts as rotated if a file that we read has got such a name.
        renaming = {
            entry.log
            for track, entry in self.found.items()
            if track.text and not entry.is_wanted and name_before_rotation(entry.name) != entry.log
        }
        followed = {entry.log for entry in self._entries.values() if entry.is_wanted and entry.name == entry.log}
        followed |= {track.entry.log for track in self._tracks if track.is_rotated and track.text}
        followed |= {track.entry.name for track in self._tracks if track.text}
        linked = {log_of(track.target) for track in self._tracks if track.target}
        for entry in self._free_entries():
            if log_of(entry.name) not in (entry.log, *linked) and not self._is_first:
                continue  # it only has the inode of a deleted file
            beginning, head = yield from self._beginning(entry)
            if not beginning.read and not entry.is_wanted and (self._is_first or not entry.size):
                self._leave_out_unreadable(entry)
                continue
            track = Track(entry, beginning=beginning, head=head, target=target_of(self._root, entry.name))
            track.is_rotated = entry.name != entry.log and not (entry.is_wanted and self._is_alone(entry))
            if track.is_rotated and not entry.size:
                continue  # it may become a copy
            track.is_copy = track.is_rotated and (yield from self._is_copy(track, gone))
            if track.is_copy and (yield from self._is_ahead_of_reading(entry)):
                continue  # if the original is truncated now, some lines are only here
            is_of_log = name_before_rotation(entry.name) in (entry.log, *linked) or entry.log in renaming
            is_due = entry.is_wanted or (is_of_log and entry.log in followed and not self._is_old(entry))
            (self.new if is_due and not track.is_copy else self.left_out).append(track)

    def _is_ahead_of_reading(self, copy: Entry) -> Steps[bool]:
        """Return whether a copy has more than was read of the current file of its log."""
        originals = (track for track in self._tracks if track.entry.name == copy.log and track.is_listed)
        read = max((track.text.fingerprint.read for track in originals if track.text), default=0)
        return (yield from self.look(copy, read + 1))[0].read > read

    def _is_old(self, entry: Entry) -> bool:
        """Return whether a file was rotated before the run began. A checkpoint of version 1 does not list those."""
        return self._is_first and not any(known.order < entry.order for known in self.found.values())

    def _is_alone(self, entry: Entry) -> bool:
        """Return whether the source does not mean the current file of this log."""
        return entry.log not in self._entries or not self._entries[entry.log].is_wanted

    def _leave_out_unreadable(self, entry: Entry) -> None:
        if entry.size:
            self.left_out.append(Track(entry, is_rotated=True))

    def _is_copy(self, new: Track, gone: list[Track]) -> Steps[bool]:
        """Return whether all of a rotated file is also in the current file of its log, or was read from there."""
        entry = new.entry
        if not new.head:
            return False
        for track in gone:  # lines that come between a copy and the truncation make the copy shorter than our part
            if track.text and track.entry.log == entry.log and not track.is_rotated and track.head.startswith(new.head):
                read = track.text.fingerprint.read
                if (yield from self.look(entry, read))[0].read < read:
                    return True
        current = self._entries.get(entry.log)
        if current is None or not (yield from self._beginning(current))[1].startswith(new.head):
            return False
        return (yield from self._is_beginning_of(entry, current))

    def _beginning(self, entry: Entry) -> Steps[tuple[Fingerprint, bytes]]:
        if entry not in self._beginnings:
            self._beginnings[entry] = yield from self.look(entry, _BEGINNING)
        return self._beginnings[entry]

    def look(self, entry: Entry, length: int) -> Steps[tuple[Fingerprint, bytes]]:
        """Return the fingerprint and the head of the first `length` bytes of a file, or of as many as can be read."""
        yield 0
        try:
            file = entry.open(self._root)
        except PermissionError:  # reported if the file is to be read
            return NOTHING_READ, b""
        with closing(file):
            yield from _skip_readable(file, length)
            return file.fingerprint, file.head

    def confirm(self, again: dict[str, Entry]) -> Steps[None]:
        """Check against a second listing that no rotation was under way. Raises: MovedMeanwhileError."""
        lost = {track.entry.log for track in self._tracks if track not in self.found or track in self.unlisted}
        logs = lost | {track.entry.log for track in self.new + self.left_out}
        for name, entry in self._entries.items():
            now = again.get(name)
            if entry.log in logs and (now is None or now.inode != entry.inode or now.size < entry.size):
                raise MovedMeanwhileError
        if any(entry.log in lost and name not in self._entries for name, entry in again.items()):
            raise MovedMeanwhileError
        for track, entry in [*self.found.items(), *((track, track.entry) for track in self.new)]:
            if entry.name in logs and track not in self.unlisted:  # it may have been truncated
                known = track.fingerprint
                if known.difference((yield from self.look(entry, known.read))[0]):
                    raise MovedMeanwhileError


def _skip_readable(file: LocalInput, offset: int) -> Steps[None]:
    """Go to `offset`, or as far as a compressed file can be unpacked: it may be unfinished."""
    try:
        yield from file.skip_to(offset)
    except (OSError, ValueError):
        if file.compression is None:
            raise
