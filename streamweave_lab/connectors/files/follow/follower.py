"""Follower: the reader of a text source with `follow=True`. It reads files while others write, add and rotate them.

It polls. Each poll lists the files, matches them to the known content (`prepare`), and reads what is new.

- An `Entry` is a file in a listing. Its `log` names its family: app.log for app.log and app.log.1.gz.
- A `Track` is one file's content, wherever rotation moves it. `track.text` is its parser, or None if the content is
  not to be read. `is_read` says that all listed bytes were read, and `fingerprint.read` how many bytes identify it. A
  track that is not `is_listed` was deleted or moved away, and can be reached only through its open `file`.
- A `Split` queues the items of one track. `Splits` merges all of them by event time, and runs a split's `steps` when it
  needs more items from there.
- A `Matching` finds the entry of each track. Files without a track are `new`, or `left_out` if not to be read.

The base class gives `_node` (the source), `_files`, `_splits`, and `_hand_over`, which moves parsed items to a split.
Everything runs on the event loop. Methods that return `Steps` are generators that yield the seconds to wait.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.splits.splits import NEW_SPLIT_GRACE_SECONDS, Splits
from streamweave_lab.connectors.files.follow.followed_files import (
    FILES_PER_STEP,
    Entry,
    MovedMeanwhileError,
    Track,
    list_entries,
)
from streamweave_lab.connectors.files.follow.rotated_names import log_of
from streamweave_lab.connectors.files.follow.rotation import Matching
from streamweave_lab.connectors.files.follow.unread import unread_items
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.files.read.reader import KnownFile, other_file_error, to_end
from streamweave_lab.connectors.files.read.text_reader import NewText, TextReader, state_at_last_sent
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from collections.abc import Iterable

    from streamweave_lab.connector_base.splits.split import Split, Steps
    from streamweave_lab.connectors.files.byte_input import LocalInput
    from streamweave_lab.connectors.files.file_set import FileSet
    from streamweave_lab.connectors.files.read.text_file import TextFile
    from streamweave_lab.connectors.formats.findings import Findings
    from streamweave_lab.graph.node import Node

MAX_OPEN = 64
"""How many files stay open: those that were written last. The shards of a source share them."""

_POLL_SECONDS = 0.2
"""Seconds until the next poll, if this one found nothing new."""
_WAIT_PER_FILE = 0.0005
"""Seconds between polls, for each file. Listing many files takes long, so it is done less often."""
_MAX_LISTING_AGE = 0.5
"""For how many seconds the listing of a poll is good enough for the backlog."""
_FINISHED_AFTER = 5.0
"""After how many seconds without a change a file counts as complete, if it was rotated or never seen growing."""
_GIVEN_UP_AFTER = 60.0
"""After how many seconds without a change a deleted file is closed, and an unfinished line is reported."""


class Follower(TextReader):
    """Follows the local files of a FileSet. Without event times, the older files of a log are read first."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, new_text: NewText) -> None:
        super().__init__(files, splits, findings, new_text)
        self._root = files.root
        self._single_name = None if self._is_multi_file else files.places[0].name
        """The name of the only file; None for a folder, a pattern or a list."""
        shards = files.part[1] if files.part else 1  # `part` is (index, count) if workers share the files
        self._max_open = max(1, MAX_OPEN // shards)
        self._tracks: list[Track] = []
        self._is_first_listing = True
        """Whether rotated files that are found now are older than the run."""
        self._is_resuming = False
        """Whether the tracks come from a checkpoint, and have not been matched to the disk yet."""
        self._has_listed = False
        self._listed_at = -inf
        """When the last listing began, by the run's clock."""
        self._has_arrivals = False
        """Whether this poll has found a file that has just appeared. Others with the same event times may follow."""
        self._postponed_logs: set[str] = set()
        """The logs whose files have moved during this poll."""

    def _wanted_names(self) -> Iterable[str]:
        """Return the names of the source's files that this shard reads."""
        return filter(self._files.is_mine, self._files.names_from_root())

    def _new_text_for(self, name: str) -> TextFile:
        return self._new_text(self._files.followed_file(self._root, name))

    def snapshot(self) -> dict[str, Any]:
        """Return the position in each file, and what identifies the file."""
        return {"tracks": [track.snapshot() for track in self._tracks], "is_first": self._is_first_listing}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`, or from the state that a single file had without `follow`.

        Raises: StateError for the state of several files that were read without `follow`.
        """
        if "tracks" not in state:
            if self._single_name is None:
                raise _other_mode_error(self._node, follow=False)
            only_track = {"entry": Entry(self._single_name, log_of(self._single_name)), "text": state}
            state = {"tracks": [only_track] if "offset" in state else [], "is_first": True}
        self._tracks = [
            Track.restored(track, self._new_text_for) for track in state["tracks"] if self._should_restore(track)
        ]
        self._is_first_listing = state["is_first"]
        self._is_resuming = True

    def _should_restore(self, track: dict[str, Any]) -> bool:
        """Return whether to restore a saved track.

        An unread file that is not data, such as a.tmp, is dropped. One that was partly read is kept, because it may yet
        be renamed to a file of data.
        """
        text = track["text"]
        was_partly_read = text and (text["offset"] or text["taken"])  # bytes and items
        if not text or was_partly_read or track.get("is_rotated"):
            return True
        name = track["entry"][0]
        return self._files.could_include(name)

    def files_in(self, state: dict[str, Any]) -> list[KnownFile]:
        """Return the files of a `snapshot`, wherever rotation has moved them."""
        self.restore(state)
        matching, entries = to_end(self._match())
        logs = {entry.log for entry in entries.values()}
        files = []
        for track in self._tracks:
            if track.text is None:
                continue
            # A file that was empty has nothing by which to find it.
            is_there = track in matching.entry_by_track or (not track.fingerprint.read and track.entry.log in logs)
            problem = "" if is_there else f"{self._root / track.entry.name} was deleted, replaced or rotated away"
            was_delivered_whole = self._is_multi_file and not track.has_grown and track.entry.name not in entries
            is_finished = track.is_read and (track.is_rotated or was_delivered_whole)
            sent = track.marks[0] if track.marks else 0
            files.append(KnownFile(repr((track.entry, sent)), sent, is_finished, partial(str, problem)))
        return files

    def close(self) -> None:
        """Close all files."""
        for track in self._tracks:
            track.close()

    def count_unread(self) -> Steps[float | None]:
        """Estimate the unread lines. A poll can take hours behind a slow node, so this may list the files itself."""
        if not self._has_listed:
            return None
        listed: dict[str, Entry] = {}
        if self._node.clock.now() - self._listed_at > _MAX_LISTING_AGE + _WAIT_PER_FILE * len(self._tracks):
            listed = yield from list_entries(self._root, self._wanted_names(), list(self._tracks))
        return unread_items(self._tracks, listed.values())

    # --- Finding the files ---

    def prepare(self) -> Steps[None]:
        """Bring the tracks up to date with the disk. If files move meanwhile, list them again."""
        if not self._has_listed:
            is_single = not self._is_multi_file
            yield from self._sample_first_files(lambda: self._files.find().files.values(), is_single=is_single)
        # These are the event times of the other shards, which must predate the listing.
        self._peer_progress = self._splits.read_peer_progress()
        self._listed_at = self._node.clock.now()
        matching, entries = yield from self._match(must_find_single=self._is_resuming)
        for track in self._tracks:  # a file that is gone gets no more bytes, so send its last line
            if track not in matching.entry_by_track and track.text and track.text.has_unparsed:
                track.close()
                self._flush(track, track.text, ended=True)
                yield 0
        self._apply_matching(matching, entries)

    def _match(self, *, must_find_single: bool = False) -> Steps[tuple[Matching, dict[str, Entry]]]:
        """List the files, and find those of the tracks among them. This changes no track."""
        while True:
            entries = yield from list_entries(self._root, self._wanted_names(), self._tracks)
            self.limits = (self._files.check_count(sum(entry.is_wanted for entry in entries.values())),)
            matching = Matching(self._root, entries, self._tracks, is_first=self._is_first_listing)
            try:
                yield from matching.match()
                # Files may have moved while they were listed, so a second listing must confirm any change.
                if matching.new or matching.left_out or any(_has_moved(track, matching) for track in self._tracks):
                    second_listing = yield from list_entries(self._root, self._wanted_names(), self._tracks)
                    yield from matching.confirm(second_listing)
                if must_find_single:
                    yield from self._check_resume(matching, entries)
            except MovedMeanwhileError:
                yield 0
            else:
                return matching, entries

    def _check_resume(self, matching: Matching, entries: dict[str, Entry]) -> Steps[None]:
        """Raise StateError if the single file of the checkpoint is nowhere."""
        for track in self._tracks:
            known, name = track.fingerprint, track.entry.name
            if (
                name == self._single_name
                and known.read
                and not track.is_rotated
                and track not in matching.entry_by_track
            ):
                difference = "is gone"
                if name in entries:
                    difference = yield from matching.difference(known, entries[name])
                raise other_file_error(self._node, self._root / name, difference or "was edited after the checkpoint")

    def _apply_matching(self, matching: Matching, entries: dict[str, Entry]) -> None:
        """Update the tracks from a finished matching: move those that were found, drop the lost, and add the new."""
        now = self._node.clock.now()
        must_sort = bool(matching.new) or any(
            matching.entry_by_track.get(track) != track.entry for track in self._tracks
        )
        for track in self._tracks:
            if track in matching.entry_by_track:
                self._move_track(track, matching.entry_by_track[track], is_listed=track not in matching.unlisted)
                if not track.is_listed and track.entry.name in entries and not track.is_rotated:
                    track.is_rotated = True
                    self._report_replacement(track, matching.new)
            else:
                self._report_loss(track, is_replaced=track.entry.name in entries)
                track.close()
                if track.split is not None:
                    self._splits.remove(track.split)
        for track in matching.new:
            track.text = self._new_text_for(track.entry.name)
        self._tracks = (
            [track for track in self._tracks if track in matching.entry_by_track] + matching.new + matching.left_out
        )
        files_by_log = Counter(track.entry.log for track in self._tracks if track.text)
        for track in self._tracks:
            if not track.is_checked:  # it is new in this run
                self._start_track(track, now, shares_log=files_by_log[track.entry.log] > 1)
        if must_sort or self._is_resuming:
            self._tracks.sort(key=lambda track: (track.entry.log, track.is_listed, track.entry.order))
            self._keep_newest_open()
        self._is_first_listing = self._is_resuming = False
        self._has_listed = True

    def _start_track(self, track: Track, now: float, *, shares_log: bool) -> None:
        """Set the times of a track that is new in this run, and give it a split if it is to be read."""
        age = 0.0 if self._has_listed else max(0.0, SYSTEM_CLOCK.wall() - track.entry.modified / 1e9)
        track.is_checked = True
        track.changed_at = now
        track.written_at = now - age
        if track.text is not None:
            track.split = self._splits.add(track.entry.name, marks=track.marks, is_continuation=shares_log)
            # `Splits` calls this once it knows the first event time, because the file's turn may be far off.
            track.split.put_aside = partial(self._release_memory, track)
            if age < NEW_SPLIT_GRACE_SECONDS and self._is_multi_file:
                self._has_arrivals = True

    def _move_track(self, track: Track, entry: Entry, *, is_listed: bool) -> None:
        """Give a track its new entry, and react if its file was written, replaced or renamed."""
        before = track.entry
        track.entry = entry
        track.is_listed = is_listed
        if entry == before or track.text is None:
            return
        track.changed_at = self._node.clock.now()
        if track.split is not None:
            track.split.stop()
            track.split.name = entry.name
        if entry.stamp != before.stamp:  # the inode, the size or the modification time
            track.is_read = False
            track.written_at = track.changed_at
            track.has_grown |= entry.size > before.size > 0
        if entry.inode != before.inode:
            track.close()
        if entry.name != before.name:
            track.text.parser.path = str(self._root / entry.name)
            if not track.is_rotated:
                self._node.tell("source.file_rotated", f"{self._root / before.name} was rotated to {entry.name}")
            track.is_rotated = entry.name != entry.log

    def _keep_newest_open(self) -> None:
        """Keep the most recently written files open, so that they can be read to their ends if they are deleted."""
        listed = [track for track in self._tracks if track.text and track.is_listed]
        listed.sort(key=lambda track: -track.entry.modified)
        for track in listed[self._max_open :]:
            if track.file is not None:
                track.close()
        for track in listed[: self._max_open]:
            if track.file is None and not (track.split and track.split.steps):
                with suppress(MovedMeanwhileError, PermissionError):  # reading it deals with both
                    track.file = track.entry.open(self._root)

    def _report_replacement(self, track: Track, new: list[Track]) -> None:
        """Report that another file has taken the name of this track, whose own file is still open."""
        path = self._root / track.entry.name
        self._node.tell("source.file_rotated", f"{path} is a new file now; the old one is read to its end first")
        if any(other.is_rotated and other.entry.log == track.entry.log for other in new):
            text = f"{path} was rotated more often than old files are kept, so whole files may be lost"
            self._node.tell("source.lines_lost", f"{text}; keep more rotated files", "warning")

    def _report_loss(self, track: Track, *, is_replaced: bool) -> None:
        """Warn if lines may be lost with a track that is gone. `is_replaced` says that its name is still listed."""
        if track.text is None or not track.fingerprint.read:
            return
        path, read = self._root / track.entry.name, track.text.fingerprint.read
        if is_replaced and not track.is_rotated:
            text = f"{path} was truncated or replaced, and no full copy is next to it; if it had more than {read} bytes"
            self._node.tell("source.lines_lost", f"{text}, they are lost. The new file is read in full", "warning")
        elif not track.is_read or track.problem:
            text = f"{path} was removed before it was read to its end; the run continues with the other files"
            self._node.tell("source.file_removed", text, "warning")

    # --- Reading them ---

    def read(self) -> Steps[None]:
        """Poll and read for ever."""
        is_listing_fresh = False  # a run may wait for long between `prepare` and its first read
        while True:
            was_busy = yield from self._wake_tracks()
            self._splits.update_watermarks(self._peer_progress, self._listed_at, has_arrivals=self._has_arrivals)
            self._has_arrivals = False
            self._postponed_logs = set()
            self._kept_bytes = 0  # the memory that `_may_keep` has granted in this poll
            position_before = self._node.position
            yield from self._splits.read_and_merge()
            if self._splits.is_waiting:  # some items are too far ahead to be sent, so only sent items are progress
                was_busy = self._node.position > position_before
            yield 0 if was_busy or not is_listing_fresh else max(_POLL_SECONDS, _WAIT_PER_FILE * len(self._tracks))
            yield from self.prepare()
            is_listing_fresh = True

    def _wake_tracks(self) -> Steps[bool]:
        """Schedule a read for each track that has work to do. Return whether any file has new bytes."""
        has_new_bytes = False
        latest_start_by_log: dict[str, float] = {}
        for track in self._tracks:
            if track.split is not None and track.split.first is not None:
                latest_start_by_log[track.entry.log] = max(
                    track.split.first, latest_start_by_log.get(track.entry.log, -inf)
                )
        for rank, track in enumerate(self._tracks, 1):
            text, split = track.text, track.split
            if text is not None and split is not None:
                has_new_bytes |= not track.is_read
                split.idle_at = track.written_at + self._idle_timeout(
                    track, split, latest_start_by_log.get(track.entry.log, -inf)
                )
                if not self._splits.is_due(split):  # it has no items, and is not about to be read
                    split.rank = rank
                has_work = not track.is_read or text.has_unparsed or track.problem or not track.is_listed
                if split.steps is None and has_work:
                    split.steps = self._read_track(track, text, split)
                    self._splits.wake(split)
            if rank % (8 * FILES_PER_STEP) == 0:
                yield 0
        return has_new_bytes

    def _idle_timeout(self, track: Track, split: Split, latest_start: float) -> float:
        """Return for how many seconds a file that nobody writes holds the watermark back.

        The time is short if the file seems finished. `latest_start` is the latest first event time among the files of
        its log.
        """
        # `_quiet_seconds` is the user's `idle_after`, or else its default.
        may_be_complete = self._node.idle_after is None and not track.has_grown
        is_complete = may_be_complete and self._splits.has_successor(split, latest_start)
        if is_complete or track.is_rotated or not track.is_listed:
            return min(self._node._quiet_seconds, _FINISHED_AFTER)
        return self._node._quiet_seconds

    def _read_track(self, track: Track, text: TextFile, split: Split) -> Steps[None]:
        """Do the work of one track in this poll. If its file has moved, leave it to the next poll."""
        try:
            if track.entry.log in self._postponed_logs:
                raise MovedMeanwhileError  # its lines would overtake those of the file that has moved
            if track.is_read:
                yield from self._handle_unchanged(track, text, split)
            else:
                yield from self._read_new(track, text, split)
        except MovedMeanwhileError:
            self._postponed_logs.add(track.entry.log)
            split.idle_at = inf  # it holds the watermark back until it is found again

    def _release_memory(self, track: Track) -> None:
        """Free the memory of a file whose items are not needed yet, if too much is kept. It is read again later."""
        text, split = track.text, track.split
        if text is None or split is None or split.steps is None or track.file is not None:
            return
        if self._may_keep(split, text, is_unpacking=text.is_compressed):
            return
        if saved_state := state_at_last_sent(text, split):
            split.stop()
            track.text = self._new_text_for(track.entry.name)
            track.is_read = False
            track.text.restore(saved_state)
            split.forget()
            split.steps = self._read_track(track, track.text, split)

    def _read_new(self, track: Track, text: TextFile, split: Split) -> Steps[None]:
        """Read the new bytes of a file. An error that may go away is noted in `track.problem`."""
        file = track.file
        track.problem = ""
        try:
            file = file or track.entry.open(self._root, is_pooled=self._is_multi_file)
            yield from self._read_from(file, track, text, split)
        except FileNotFoundError:
            raise MovedMeanwhileError from None
        except PermissionError as error:
            if track.entry.name == self._single_name and len(self._tracks) == 1:
                raise
            track.problem = str(error)  # logrotate creates a file first, and then sets its owner
            track.is_denied = True
        except OSError as error:
            if file is None or file.compression is None:
                raise
            track.problem = str(error)  # the rest may be still to come
        finally:
            if file is not None and file is not track.file:
                file.close()
        track.is_read = True
        self._hand_over(text, split)

    def _read_from(self, file: LocalInput, track: Track, text: TextFile, split: Split) -> Steps[None]:
        """Read as much as was listed, so that a file that grows fast does not keep the others waiting."""
        self._set_parse_limit(text, split)
        is_unread = not text.fingerprint.read
        difference = yield from text.continue_in(file)
        if difference:  # it is not the file that was read before
            raise MovedMeanwhileError
        if text.ready or text.has_lines_left:
            yield from self._parse_and_hand_over(text, split)
        while file.compression or file.offset < track.entry.size:
            chunk = file.read_unless_rewritten(text.next_size)
            # The file was rewritten, or no longer begins as it did when it was listed.
            if chunk is None or (is_unread and not file.compression and not file.has_head_of(track.beginning)):
                raise MovedMeanwhileError
            if not chunk:
                break
            if text.has_cut_line and chunk.lstrip(b"\0")[:1] not in b"\r\n":
                message = f"the last line of {text.parser.path} was sent without a line end, and now it continues"
                self._node.tell("source.line_unfinished", f"{message}; its rest comes as another line", "warning")
            text.checksum = text.checksum.extended(chunk, file.offset)
            text.feed(text.without_hole(chunk), file)  # a hole is the zeros at the start of a truncated file
            track.head = file.head
            is_unread = False
            del chunk  # free it, because hundreds of these generators may be suspended at the next line
            yield from self._parse_and_hand_over(text, split)
        text.begin(complete=file.compression is not None)  # detects the format, unless that is known
        text.parse_whole_lines()
        yield from self._catch_up(text, split)
        if file.compression:
            text.flush(ended=True)

    def _handle_unchanged(self, track: Track, text: TextFile, split: Split) -> Steps[None]:
        """Handle a file without new bytes: retry it after an error, and send or report an unfinished last line."""
        unchanged_seconds = self._node.clock.now() - track.changed_at
        came_complete = self._single_name is None and not track.has_grown
        if track.is_denied:
            track.is_denied = False
            with suppress(MovedMeanwhileError):
                yield from self._read_new(track, text, split)
        if track.problem:
            if unchanged_seconds >= _FINISHED_AFTER:
                self._warn_once(track, "source.file_unreadable", track.problem)
            return
        # Wait if the file was written just now, or has changed since the listing.
        if unchanged_seconds < text_file.QUIET_AFTER or (track.file and track.file.stat().st_size != track.entry.size):
            return
        # The writer of a deleted file may go on for ever, unless a new file has taken its place.
        is_abandoned = not track.is_listed and (track.is_rotated or self._single_name is None)
        has_ended = unchanged_seconds >= _FINISHED_AFTER and (track.is_rotated or came_complete or is_abandoned)
        self._flush(track, text, ended=has_ended)
        if is_abandoned and (unchanged_seconds >= _GIVEN_UP_AFTER or (came_complete and has_ended)):
            track.close_file()
        elif unchanged_seconds >= _GIVEN_UP_AFTER and text.has_unparsed:
            message = f"the last line of {text.parser.path} has been unfinished for a minute; it is sent when it ends"
            self._warn_once(track, "source.line_unfinished", message)

    def _flush(self, track: Track, text: TextFile, *, ended: bool) -> None:
        """Send the lines that the parser holds back. If the file has `ended`, its last line needs no line end."""
        text.flush(ended=ended)
        if track.split is not None and text.ready:
            self._hand_over(text, track.split)
            self._splits.wake(track.split)

    def _warn_once(self, track: Track, event: str, message: str) -> None:
        if not track.has_warned:
            track.has_warned = True
            self._node.tell(event, message, "warning")


def _has_moved(track: Track, matching: Matching) -> bool:
    """Return whether the content of a track is gone, is in another file now, or has just left the listing."""
    entry = matching.entry_by_track.get(track)
    return entry is None or entry.inode != track.entry.inode or (track.is_listed and track in matching.unlisted)


def state_without_follow(node: Node, state: dict[str, Any], single: str | None) -> dict[str, Any]:
    """Convert the state of a Follower of the one file `single`, so that the source can resume without `follow`.

    Raises: StateError if any other file was still to be read.
    """
    unfinished = [each for each in state["tracks"] if each["text"] and not (each["is_rotated"] and each["is_read"])]
    names = [each["entry"][0] for each in unfinished]
    if names != [single]:
        raise _other_mode_error(node, follow=True)
    return dict(unfinished[0]["text"])


def _other_mode_error(node: Node, *, follow: bool) -> StateError:
    return StateError(f"{node.name}: its checkpoint was made with follow={follow}; keep that, or start without resume=")
