"""Matching: works out where the content of followed files has gone after a log rotation, and which files are new.

The follower makes a Matching on each poll, from these:

- An `Entry` is a file in the new listing of the disk. `entry.log` names its family: app.log for app.log and
  app.log.1.gz. The *current* file of a log is the one whose name equals `log`; the others are *rotated*.
- A `Track` is content that the follower knows, with its entry from the last poll and a fingerprint (the length and
  digests) of the part that was read. `track.text` is None if the content is not to be read.
- An entry `is_wanted` if it matches the source's `path`. Its `stamp` is its inode, size and modification time. It
  `has_other_name` if only its inode or a link ties it to its log. Its `order` sorts the files of a log from old to new.
- A track `is_copy` if it only repeats lines of the current file, as when logrotate copies a log and then truncates it.
  Its `target` is where its name led, if that was a symbolic link. A `head` is the first bytes of a file.

Methods that return `Steps` are generators that yield to the event loop; `yield from` gives their result.
"""

from __future__ import annotations

import sys
from contextlib import closing, suppress
from pathlib import Path

from streamweave_lab.connector_base.splits.split import Steps
from streamweave_lab.connectors.files.byte_input import NOTHING_READ, Fingerprint, LocalInput
from streamweave_lab.connectors.files.follow.followed_files import (
    FILES_PER_STEP,
    Entry,
    MovedMeanwhileError,
    Track,
    target_of,
)
from streamweave_lab.connectors.files.follow.rotated_names import log_of, name_before_rotation, uncompressed_name
from streamweave_lab.helpers.grouping import grouped

_BEGINNING_BYTES = 16 * 1024
"""How many bytes identify a file that has not been read."""
_WHOLE_FILE = sys.maxsize
_SMALL_FILE_BYTES = 256 * 1024
"""Up to this size, a file that has grown is compared in full. A larger one is taken to have been appended to."""


class Matching:
    """Compares tracks with a listing. It changes no track, so a checkpoint may be made between its steps.

    An inode alone proves nothing: files are truncated, and new files get the inodes of deleted ones. Content alone is
    not enough either: two logs may begin alike. So a track stays with its inode as long as the content fits, and
    otherwise looks for its content among the files of its own log.
    """

    def __init__(self, root: Path, entries: dict[str, Entry], tracks: list[Track], *, is_first: bool) -> None:
        """`is_first` says that this is the source's first listing, so rotated files are older than the run."""
        self.entry_by_track: dict[Track, Entry] = {}
        """Where each track is now. A track that is not here is gone."""
        self.unlisted: set[Track] = set()
        """The tracks that can only be reached by their open files."""
        self.new: list[Track] = []
        """New files that are to be read."""
        self.left_out: list[Track] = []
        """New files that are not to be read."""
        self._root = root
        self._entries = entries
        self._tracks = tracks
        self._is_first_listing = is_first
        self._unclaimed = {entry.inode: entry for entry in entries.values()}
        """The entries that no track has claimed yet, by inode."""
        self._beginnings: dict[Entry, tuple[Fingerprint, bytes]] = {}

    def match(self) -> Steps[None]:
        """Find each track by its inode or else by its content, and then classify the files that are left.

        Raises: MovedMeanwhileError if the files have changed since they were listed.
        """
        # Copies come last, because a truncated file continues in its copy.
        for is_copy in (False, True):
            tracks = [track for track in self._tracks if track.is_copy == is_copy]
            for count, track in enumerate(tracks, 1):
                yield from self._find_by_inode(track)
                if count % FILES_PER_STEP == 0:
                    yield 0
            unclaimed_by_log = grouped((entry.log, entry) for entry in self._unclaimed_entries())
            lost = [track for track in tracks if track not in self.entry_by_track or self._is_deleted(track)]
            # The track that has read most chooses first, because a longer fingerprint is better evidence.
            for track in sorted(lost, key=lambda track: (-track.fingerprint.read, track.text is None)):
                yield from self._find_by_content(track, unclaimed_by_log.get(track.entry.log, []))
        yield from self._classify_unclaimed()

    def _unclaimed_entries(self) -> list[Entry]:
        """Return the files without a track, except those that are being compressed from another listed file."""
        return sorted(
            (entry for entry in self._unclaimed.values() if not self._has_plain_twin(entry)),
            key=lambda entry: entry.order,
        )

    def _has_plain_twin(self, entry: Entry) -> bool:
        """Return whether a compressed file is also listed uncompressed, and the uncompressed one is to be used."""
        twin = self._entries.get(uncompressed_name(entry.name), entry)  # `entry` itself if it has no twin
        return twin is not entry and (twin.is_wanted or not entry.is_wanted)

    def _is_deleted(self, track: Track) -> bool:
        """Return whether the open file of a track has no name any more, not even outside the listing."""
        return track in self.unlisted and track.file is not None and not track.file.stat().st_nlink

    def _find_by_inode(self, track: Track) -> Steps[None]:
        """Match a track to its open file, or to the listed file with its inode, if that still has its content."""
        entry = self._unclaimed.get(track.entry.inode)
        if track.file is not None:
            if not (yield from self._open_file_has_content(track, track.file)):
                return
            if entry is None:
                self.unlisted.add(track)
                entry = track.entry.with_stat(track.file.stat())
            elif (yield from self._was_edited(track, entry)):
                return
        elif entry is None or not (yield from self._inode_has_content(track, entry)):
            return
        self.entry_by_track[track] = entry
        self._unclaimed.pop(entry.inode, None)

    def _open_file_has_content(self, track: Track, file: LocalInput) -> Steps[bool]:
        """Return whether the open file of a track still has the track's content."""
        if file.is_compressed() and track.entry.with_stat(file.stat()) == track.entry:
            return True  # it is unchanged, so it need not be unpacked
        yield from _skip_readable(file, track.fingerprint.read)
        return not track.fingerprint.difference(file.fingerprint)

    def _inode_has_content(self, track: Track, entry: Entry) -> Steps[bool]:
        """Return whether `entry`, which has the inode of a track without an open file, has the track's content."""
        is_archived = track.is_rotated or entry.has_compressed_name
        if entry.stamp == track.entry.stamp and (track.is_checked or is_archived):
            return True  # the file is unchanged, and this run has compared its content or it is an old one
        if track.is_rotated and entry.name == entry.log:
            return False  # rotated content never becomes the current file again
        if track.is_rotated and track.text and entry.modified != track.entry.modified:
            return False  # a new file may have the inode and the same header, so the content decides among all tracks
        if entry.has_compressed_name and entry.name != track.entry.name:
            return False  # compression makes a new file
        if entry.modified != track.entry.modified and entry.log != track.entry.log:
            return False  # a file of another log has got the inode
        is_known = entry.stamp == track.entry.stamp or entry.name in (track.entry.name, track.target)
        if entry.has_other_name and not is_known:
            return False  # it may be a temporary file of rsync, so it is the last choice
        return (yield from self._continues_in(track, entry))

    def _continues_in(self, track: Track, entry: Entry) -> Steps[bool]:
        """Return whether `entry` has the content of a track, and is not just a copy of the current file."""
        if not (yield from self._has_content(track, entry)) or (yield from self._was_edited(track, entry)):
            return False
        return not (yield from self._is_being_copied(track, entry))

    def _was_edited(self, track: Track, entry: Entry) -> Steps[bool]:
        """Return whether the file under a track's name has other bytes than were read, though both their ends fit."""
        before = track.entry
        if track.text is None or track.is_rotated or entry.name != before.name or entry.stamp == before.stamp:
            return False
        if entry.inode == before.inode and entry.size > before.size > _SMALL_FILE_BYTES:
            return False
        with suppress(OSError, ValueError), closing(entry.open(self._root)) as file:  # reading it reports such errors
            return not (yield from track.text.checksum.fits(file))
        return False

    def _is_being_copied(self, track: Track, entry: Entry) -> Steps[bool]:
        """Return whether `entry` is only a copy of the current file, and so not where the track continues."""
        current = self._entries.get(entry.log, entry)
        if track.is_rotated:  # it would read on in the copy, and send lines of the current file twice
            is_at_risk = track.text is not None and entry.size > track.fingerprint.read
        else:  # the current file has no track yet, so it may be where this one continues
            is_at_risk = current.inode in self._unclaimed
        if current is entry or not is_at_risk:
            return False
        is_unchanged = (entry.size, entry.modified) == (track.entry.size, track.entry.modified)
        if is_unchanged or entry.has_compressed_name:
            return False
        return (yield from self._is_prefix_of(entry, current))

    def _is_prefix_of(self, entry: Entry, other: Entry) -> Steps[bool]:
        """Return whether the whole content of `entry` is a prefix of the content of `other`."""
        whole, _ = yield from self._fingerprint_prefix(entry, _WHOLE_FILE)
        prefix, _ = yield from self._fingerprint_prefix(other, whole.read)
        return whole == prefix

    def _find_by_content(self, track: Track, entries: list[Entry]) -> Steps[None]:
        """Match a track to the likeliest of `entries` that begins with the track's content."""

        def search_order(entry: Entry) -> tuple[bool, ...]:
            # False sorts first. Compression keeps the time of a file, and a folder that was copied keeps the names.
            is_old = entry.name != entry.log
            same_time = entry.modified == track.entry.modified
            same_name = entry.name == track.entry.name
            is_unrelated = entry.has_other_name and log_of(entry.name) != log_of(track.target or "")
            return is_unrelated, not (is_old and same_time), not (is_old and same_name)

        for entry in sorted(entries, key=search_order):
            if entry.inode not in self._unclaimed or (track.is_rotated and entry.name == entry.log):
                continue  # another track has it, or it is the current file, which rotated content never becomes
            if (yield from self._continues_in(track, entry)):
                self.entry_by_track[track] = self._unclaimed.pop(entry.inode)
                self.unlisted.discard(track)
                return

    def _has_content(self, track: Track, entry: Entry) -> Steps[bool]:
        """Return whether the file of `entry` begins with the content that is known of a track."""
        known = track.fingerprint
        if not known.read and track in self.unlisted and track.file is not None:  # it was empty at the last poll
            yield from _skip_readable(track.file, _BEGINNING_BYTES)
            known = track.file.fingerprint
        beginning, head = yield from self._beginning(entry)
        if not known.read or not known.fits_head(head):
            return False
        if track.is_copy and entry.name == track.entry.name and entry.size != track.entry.size:
            return False  # it must be compared with its original again
        if track.text is None and (entry.name, entry.inode) != (track.entry.name, track.entry.inode):
            return known == beginning  # an old file with nothing but a header must not hide a new one
        return not (yield from self.difference(known, entry))

    def _classify_unclaimed(self) -> Steps[None]:
        """Make a track for each file that is left, and put it into `new` or `left_out`.

        A file that cannot be judged yet gets no track, and is examined again on the next poll.
        """
        if not self._unclaimed:
            return
        gone_tracks = [track for track in self._tracks if track not in self.entry_by_track and track.text]
        # A name such as data.2.csv only counts as rotated if a file that we read has got such a name.
        logs_numbered_in_name = {
            entry.log
            for track, entry in self.entry_by_track.items()
            if track.text and not entry.is_wanted and name_before_rotation(entry.name) != entry.log
        }
        # The logs whose rotated files are read even if the source's path does not match them.
        followed_logs = {entry.log for entry in self._entries.values() if entry.is_wanted and entry.name == entry.log}
        followed_logs |= {track.entry.log for track in self._tracks if track.is_rotated and track.text}
        followed_logs |= {track.entry.name for track in self._tracks if track.text}
        linked_logs = {log_of(track.target) for track in self._tracks if track.target}
        for entry in self._unclaimed_entries():
            if log_of(entry.name) not in (entry.log, *linked_logs) and not self._is_first_listing:
                continue  # it only has the inode of a deleted file
            beginning, head = yield from self._beginning(entry)
            if not beginning.read and not entry.is_wanted and (self._is_first_listing or not entry.size):
                self._leave_out_unreadable(entry)
                continue
            track = Track(entry, beginning=beginning, head=head, target=target_of(self._root, entry.name))
            stands_alone = entry.is_wanted and self._lacks_current_file(entry)  # such as data.2.csv without a data.csv
            track.is_rotated = entry.name != entry.log and not stands_alone
            if track.is_rotated and not entry.size:
                continue  # it may become a copy
            track.is_copy = track.is_rotated and (yield from self._is_copy(track, gone_tracks))
            if track.is_copy and (yield from self._is_ahead_of_reading(entry)):
                continue  # if the original is truncated now, some lines are only here
            is_of_log = (
                name_before_rotation(entry.name) in (entry.log, *linked_logs) or entry.log in logs_numbered_in_name
            )
            should_read = entry.is_wanted or (
                is_of_log and entry.log in followed_logs and not self._predates_run(entry)
            )
            if should_read and not track.is_copy:
                self.new.append(track)
            else:
                self.left_out.append(track)

    def _is_ahead_of_reading(self, copy: Entry) -> Steps[bool]:
        """Return whether a copy has more than was read of the current file of its log."""
        originals = (track for track in self._tracks if track.entry.name == copy.log and track.is_listed)
        read = max((track.text.fingerprint.read for track in originals if track.text), default=0)
        prefix, _ = yield from self._fingerprint_prefix(copy, read + 1)
        return prefix.read > read

    def _predates_run(self, entry: Entry) -> bool:
        """Return whether a file was rotated before the run began: no known file of the first listing sorts before it.

        This must be inferred, because a checkpoint of version 1 does not list such files.
        """
        return self._is_first_listing and not any(known.order < entry.order for known in self.entry_by_track.values())

    def _lacks_current_file(self, entry: Entry) -> bool:
        """Return whether the current file of this entry's log is missing, or does not match the source's path."""
        return entry.log not in self._entries or not self._entries[entry.log].is_wanted

    def _leave_out_unreadable(self, entry: Entry) -> None:
        """Leave out a file of which no byte could be read. An empty one gets no track, and so is examined again."""
        if entry.size:
            self.left_out.append(Track(entry, is_rotated=True))

    def _is_copy(self, new_track: Track, gone_tracks: list[Track]) -> Steps[bool]:
        """Return whether all of a rotated file is also in the current file of its log, or was read from there."""
        entry = new_track.entry
        if not new_track.head:
            return False
        # A current file may have been copied and then truncated. If lines were added and read in between, its track is
        # gone, because the copy is shorter than what was read. The copy then has nothing new.
        for track in gone_tracks:
            if (
                track.text
                and track.entry.log == entry.log
                and not track.is_rotated
                and track.head.startswith(new_track.head)
            ):
                read = track.text.fingerprint.read
                prefix, _ = yield from self._fingerprint_prefix(entry, read)
                if prefix.read < read:
                    return True
        current = self._entries.get(entry.log)
        if current is None:
            return False
        _, current_head = yield from self._beginning(current)
        if not current_head.startswith(new_track.head):
            return False
        return (yield from self._is_prefix_of(entry, current))

    def _beginning(self, entry: Entry) -> Steps[tuple[Fingerprint, bytes]]:
        """Return the fingerprint and the first bytes of a file's beginning. Each file is read once."""
        if entry not in self._beginnings:
            self._beginnings[entry] = yield from self._fingerprint_prefix(entry, _BEGINNING_BYTES)
        return self._beginnings[entry]

    def difference(self, known: Fingerprint, entry: Entry) -> Steps[str]:
        """Return how the beginning of a file differs from the `known` content, as words for a message; "" if not."""
        prefix, _ = yield from self._fingerprint_prefix(entry, known.read)
        return known.difference(prefix)

    def _fingerprint_prefix(self, entry: Entry, length: int) -> Steps[tuple[Fingerprint, bytes]]:
        """Return the fingerprint and the head of the first `length` bytes of a file, or of as many as can be read."""
        yield 0
        try:
            file = entry.open(self._root)
        except PermissionError:  # reported if the file is to be read
            return NOTHING_READ, b""
        with closing(file):
            yield from _skip_readable(file, length)
            return file.fingerprint, file.head

    def confirm(self, second_listing: dict[str, Entry]) -> Steps[None]:
        """Check against a second listing that no rotation was under way. Raises: MovedMeanwhileError."""
        logs_with_loss = {
            track.entry.log for track in self._tracks if track not in self.entry_by_track or track in self.unlisted
        }
        changed_logs = logs_with_loss | {track.entry.log for track in self.new + self.left_out}
        for name, entry in self._entries.items():
            second_entry = second_listing.get(name)
            if entry.log in changed_logs and (
                second_entry is None or second_entry.inode != entry.inode or second_entry.size < entry.size
            ):  # it was removed, replaced or truncated
                raise MovedMeanwhileError
        # A file that only the second listing has may hold the lost content.
        if any(entry.log in logs_with_loss and name not in self._entries for name, entry in second_listing.items()):
            raise MovedMeanwhileError
        entry_by_new_track = {track: track.entry for track in self.new}
        for track, entry in (self.entry_by_track | entry_by_new_track).items():
            if entry.name in changed_logs and track not in self.unlisted:  # it may have been truncated
                known = track.fingerprint
                if (yield from self.difference(known, entry)):
                    raise MovedMeanwhileError


def _skip_readable(file: LocalInput, offset: int) -> Steps[None]:
    """Go to `offset`, or as far as a compressed file can be unpacked: it may be unfinished."""
    try:
        yield from file.skip_to(offset)
    except (OSError, ValueError):
        if file.compression is None:
            raise
