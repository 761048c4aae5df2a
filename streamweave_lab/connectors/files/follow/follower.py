"""Follower: reads files while others write, add and rotate them."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.splits import SETTLE, Splits
from streamweave_lab.connectors.files.follow.followed_files import (
    NAMES_IN_A_STEP,
    Entry,
    MovedMeanwhileError,
    Track,
    list_entries,
)
from streamweave_lab.connectors.files.follow.rotated_names import log_of
from streamweave_lab.connectors.files.follow.rotation import Matching
from streamweave_lab.connectors.files.follow.unread import unread_items
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.files.read.reader import other_file_error
from streamweave_lab.connectors.files.read.text_reader import NewText, TextReader, place_of
from streamweave_lab.errors import StateError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from streamweave_lab.connector_base.splits.split import Split, Steps
    from streamweave_lab.connectors.files.byte_input import LocalInput
    from streamweave_lab.connectors.files.file_set import FileSet
    from streamweave_lab.connectors.files.read.text_file import TextFile
    from streamweave_lab.connectors.formats.findings import Findings
    from streamweave_lab.graph.node import Node

MOST_OPEN = 64
"""How many files stay open: those that were written last. The shards of a source share them."""

_LOOK_AGAIN = 0.2
"""After how many seconds to look again if nothing was new."""
_WAIT_PER_FILE = 0.0005
"""Seconds. A look at many files takes long, so it is made less often."""
_LISTING_LASTS = 0.5
"""For how many seconds the listing of a round is good enough for the backlog."""
_FINISHED_AFTER = 5.0
"""After how many seconds without a change the last line of a rotated or delivered file needs no line end."""
_GIVEN_UP_AFTER = 60.0
"""After how many seconds without a change a deleted file is closed, and an unfinished line is reported."""


class Follower(TextReader):
    """Works in rounds: it lists the files, finds out what has moved, and reads what is new.

    Each text is a split. Without event times, the old files of a log are read first.
    """

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, new_text: NewText) -> None:
        super().__init__(files, splits, findings, new_text)
        self._root = files.root
        self._single = None if self._are_several else files.places[0].name
        self._most_open = max(1, MOST_OPEN // (files.part or (0, 1))[1])
        self._tracks: list[Track] = []
        self._is_first = True
        """Whether rotated files that are found now are older than the run."""
        self._is_resuming = self._has_listed = self._has_arrivals = False
        self._postponed: set[str] = set()
        """The logs whose files have moved during this round."""

    def _wanted(self) -> Iterable[str]:
        return filter(self._files.is_mine, self._files.names_from_root())

    def _text_of(self, name: str) -> TextFile:
        return self._new_text(self._files.followed(self._root, name))

    def snapshot(self) -> dict[str, Any]:
        """Return the place in each file, and what identifies it."""
        return {"tracks": [track.snapshot() for track in self._tracks], "is_first": self._is_first}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`, or from the place in a single file. Raises: StateError for a list of files."""
        if "tracks" not in state:
            if self._single is None:
                raise _other_mode_error(self._node, follow=False)
            only = {"entry": Entry(self._single, log_of(self._single)), "text": state}
            state = {"tracks": [only] if "offset" in state else [], "is_first": True}
        self._tracks = [Track.restored(track, self._text_of) for track in state["tracks"] if self._is_kept(track)]
        self._is_first, self._is_resuming = state["is_first"], True

    def _is_kept(self, track: dict[str, Any]) -> bool:
        """Return whether to go on with a saved file. One that is not data but was begun may yet get a name that is."""
        text = track["text"]
        is_untouched = text and not (text["offset"] or text["taken"] or track.get("is_rotated"))
        return not is_untouched or self._files.may_mean(track["entry"][0])

    def close(self) -> None:
        """Close all files."""
        for track in self._tracks:
            track.close()

    def count_unread(self) -> Steps[float | None]:
        """Estimate the unread lines. A round can take hours behind a slow step, so this may list the files itself."""
        if not self._has_listed:
            return None
        listed: dict[str, Entry] = {}
        if self._node.clock.now() - self._listed_at > _LISTING_LASTS + _WAIT_PER_FILE * len(self._tracks):
            listed = yield from list_entries(self._root, self._wanted(), list(self._tracks))
        return unread_items(self._tracks, listed.values())

    # --- Finding the files ---

    def prepare(self) -> Steps[None]:
        """Bring the tracks up to date with the disk."""
        if self._are_several and not self._has_listed:
            yield from self._judge_together(lambda: self._files.find().files.values())
        self._heard, self._listed_at = self._splits.hear(), self._node.clock.now()
        while True:
            entries = yield from list_entries(self._root, self._wanted(), self._tracks)
            self._files.check_count(sum(entry.is_wanted for entry in entries.values()))
            matching = Matching(self._root, entries, self._tracks, is_first=self._is_first)
            try:
                yield from matching.match()
                if matching.new or matching.left_out or any(_has_moved(track, matching) for track in self._tracks):
                    yield from matching.confirm((yield from list_entries(self._root, self._wanted(), self._tracks)))
                if self._is_resuming:
                    yield from self._check_resume(matching, entries)
            except MovedMeanwhileError:
                yield 0
            else:
                break
        for track in self._tracks:
            if track not in matching.found and track.text and track.text.has_rest:
                track.close()
                self._flush(track, track.text, ended=True)
                yield 0
        self._apply(matching, entries)

    def _check_resume(self, matching: Matching, entries: dict[str, Entry]) -> Steps[None]:
        """Raise StateError if the single file of the checkpoint is nowhere."""
        for track in self._tracks:
            known, name = track.fingerprint, track.entry.name
            if name == self._single and known.read and not track.is_rotated and track not in matching.found:
                difference = "is gone"
                if name in entries:
                    difference = known.difference((yield from matching.look(entries[name], known.read))[0])
                raise other_file_error(self._node, self._root / name, difference)

    def _apply(self, matching: Matching, entries: dict[str, Entry]) -> None:
        now = self._node.clock.now()
        must_sort = bool(matching.new) or any(matching.found.get(track) != track.entry for track in self._tracks)
        for track in self._tracks:
            if track in matching.found:
                self._move(track, matching.found[track], is_listed=track not in matching.unlisted)
                if not track.is_listed and track.entry.name in entries and not track.is_rotated:
                    track.is_rotated = True
                    self._tell_of_replacement(track, matching.new)
            else:
                self._tell_of_loss(track, is_replaced=track.entry.name in entries)
                track.close()
                if track.split is not None:
                    self._splits.remove(track.split)
        for track in matching.new:
            track.text = self._text_of(track.entry.name)
        self._tracks = [track for track in self._tracks if track in matching.found] + matching.new + matching.left_out
        files = Counter(track.entry.log for track in self._tracks if track.text)
        for track in self._tracks:
            if not track.is_checked:
                age = 0.0 if self._has_listed else max(0.0, SYSTEM_CLOCK.wall() - track.entry.modified / 1e9)
                track.is_checked, track.changed_at, track.written_at = True, now, now - age
                if track.text is not None:
                    track.split = self._splits.add(
                        track.entry.name, marks=track.marks, is_sequel=files[track.entry.log] > 1
                    )
                    track.split.put_aside = partial(self._put_aside, track)
                    self._has_arrivals |= age < SETTLE and self._are_several
        if must_sort or self._is_resuming:
            self._tracks.sort(key=lambda track: (track.entry.log, track.is_listed, track.entry.order))
            self._hold_newest()
        self._is_first = self._is_resuming = False
        self._has_listed = True

    def _move(self, track: Track, entry: Entry, *, is_listed: bool) -> None:
        before, track.entry, track.is_listed = track.entry, entry, is_listed
        if entry == before or track.text is None:
            return
        track.changed_at = self._node.clock.now()
        if track.split is not None:
            track.split.stop()
            track.split.name = entry.name
        if entry.stamp != before.stamp:
            track.is_read, track.written_at = False, track.changed_at
            track.has_grown |= entry.size > before.size > 0
        if entry.inode != before.inode:
            track.close()
        if entry.name != before.name:
            track.text.parser.path = str(self._root / entry.name)
            if not track.is_rotated:
                self._node.tell("source.file_rotated", f"{self._root / before.name} was rotated to {entry.name}")
            track.is_rotated = entry.name != entry.log

    def _hold_newest(self) -> None:
        listed = [track for track in self._tracks if track.text and track.is_listed]
        listed.sort(key=lambda track: -track.entry.modified)
        for track in listed[self._most_open :]:
            if track.file is not None:
                track.close()
        for track in listed[: self._most_open]:
            if track.file is None and not (track.split and track.split.steps):
                with suppress(MovedMeanwhileError, PermissionError):  # reading it deals with both
                    track.file = track.entry.open(self._root)

    def _tell_of_replacement(self, track: Track, new: list[Track]) -> None:
        path = self._root / track.entry.name
        self._node.tell("source.file_rotated", f"{path} is a new file now; the old one is read to its end first")
        if any(other.is_rotated and other.entry.log == track.entry.log for other in new):
            text = f"{path} was rotated more often than old files are kept, so whole files may be lost"
            self._node.tell("source.lines_lost", f"{text}; keep more rotated files", "warning")

    def _tell_of_loss(self, track: Track, *, is_replaced: bool) -> None:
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
        """Read for ever."""
        is_fresh = False  # a run may wait for long between `prepare` and its first read
        while True:
            was_busy = yield from self._wake_tracks()
            self._splits.looked(self._heard, self._listed_at, has_arrivals=self._has_arrivals)
            self._has_arrivals, self._postponed, self._kept = False, set(), 0
            sent = self._node.position
            yield from self._splits.merged()
            was_busy = self._node.position > sent if self._splits.is_waiting else was_busy
            yield 0 if was_busy or not is_fresh else max(_LOOK_AGAIN, _WAIT_PER_FILE * len(self._tracks))
            yield from self.prepare()
            is_fresh = True

    def _wake_tracks(self) -> Steps[bool]:
        """Give steps to the splits that need some. Return whether a file has new bytes."""
        has_news, begins = False, dict[str, float]()
        for track in self._tracks:
            if track.split is not None and track.split.first is not None:
                begins[track.entry.log] = max(track.split.first, begins.get(track.entry.log, -inf))
        for rank, track in enumerate(self._tracks, 1):
            if (text := track.text) is not None and (split := track.split) is not None:
                has_news |= not track.is_read
                split.idle_at = track.written_at + self._patience(track, split, begins.get(track.entry.log, -inf))
                if not self._splits.is_due(split):
                    split.rank = rank
                if split.steps is None and (not track.is_read or text.has_rest or track.problem or not track.is_listed):
                    split.steps = self._take_turn(track, text, split)
                    self._splits.wake(split)
            if not rank % (8 * NAMES_IN_A_STEP):
                yield 0
        return has_news

    def _patience(self, track: Track, split: Split, sequel_begins: float) -> float:
        """Return for how many seconds a file that nobody writes holds event time back."""
        may_be_delivered = self._node.idle_after is None and not track.has_grown
        is_delivered = may_be_delivered and self._splits.is_succeeded(split, sequel_begins)
        if is_delivered or track.is_rotated or not track.is_listed:
            return min(self._node._quiet_seconds, _FINISHED_AFTER)
        return self._node._quiet_seconds

    def _take_turn(self, track: Track, text: TextFile, split: Split) -> Steps[None]:
        try:
            if track.entry.log in self._postponed and self._splits.timing is None:
                return
            if track.is_read:
                yield from self._attend(track, text, split)
            else:
                yield from self._read_new(track, text, split)
        except MovedMeanwhileError:
            self._postponed.add(track.entry.log)
            split.idle_at = inf

    def _put_aside(self, track: Track) -> None:
        text, split = track.text, track.split
        if text is None or split is None or split.steps is None or track.file is not None:
            return
        if not self._may_keep(split, text, is_unpacking=text.is_compressed) and (place := place_of(text, split)):
            split.stop()
            track.text, track.is_read = self._text_of(track.entry.name), False
            track.text.restore(place)
            split.forget()
            split.steps = self._take_turn(track, track.text, split)

    def _read_new(self, track: Track, text: TextFile, split: Split) -> Steps[None]:
        file, track.problem = track.file, ""
        try:
            file = file or track.entry.open(self._root, is_pooled=self._are_several)
            yield from self._read_from(file, track, text, split)
        except FileNotFoundError:
            raise MovedMeanwhileError from None
        except PermissionError as error:
            if track.entry.name == self._single and len(self._tracks) == 1:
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
        self._size_piece(text, split)
        is_unread = not text.fingerprint.read
        if (yield from text.continue_in(file)):
            raise MovedMeanwhileError
        if text.ready or text.is_behind:
            yield from self._parse_rest(text, split)
        while file.compression or file.offset < track.entry.size:
            piece = file.read_unless_rewritten(text.next_size)
            if piece is None or (is_unread and not file.compression and not file.has_head_of(track.beginning)):
                raise MovedMeanwhileError
            if not piece:
                break
            if text.has_cut_line and piece.lstrip(b"\0")[:1] not in b"\r\n":
                said = f"the last line of {text.parser.path} was sent without a line end, and now it continues"
                self._node.tell("source.line_unfinished", f"{said}; its rest comes as another line", "warning")
            text.feed(text.without_hole(piece), file)
            track.head, is_unread = file.head, False
            del piece  # hundreds of files may wait here
            yield from self._parse_rest(text, split)
        text.begin(complete=file.compression is not None)
        text.parse_whole_lines()
        yield from self._catch_up(text, split)
        if file.compression:
            text.flush(ended=True)

    def _attend(self, track: Track, text: TextFile, split: Split) -> Steps[None]:
        """Deal with a file that has nothing new, but is not finished."""
        quiet = self._node.clock.now() - track.changed_at
        is_delivered = self._single is None and not track.has_grown
        if track.is_denied:
            track.is_denied = False
            with suppress(MovedMeanwhileError):
                yield from self._read_new(track, text, split)
        if track.problem:
            if quiet >= _FINISHED_AFTER:
                self._warn_once(track, "source.file_unreadable", track.problem)
            return
        if quiet < text_file.QUIET_AFTER or (track.file and track.file.stat().st_size != track.entry.size):
            return
        # The writer of a deleted file may go on for ever, unless a new file has taken its place.
        is_over = not track.is_listed and (track.is_rotated or self._single is None)
        has_ended = quiet >= _FINISHED_AFTER and (track.is_rotated or is_delivered or is_over)
        self._flush(track, text, ended=has_ended)
        if is_over and (quiet >= _GIVEN_UP_AFTER or (is_delivered and has_ended)):
            track.close_file()
        elif quiet >= _GIVEN_UP_AFTER and text.has_rest:
            said = f"the last line of {text.parser.path} has been unfinished for a minute; it is sent when it ends"
            self._warn_once(track, "source.line_unfinished", said)

    def _flush(self, track: Track, text: TextFile, *, ended: bool) -> None:
        text.flush(ended=ended)
        if track.split is not None and text.ready:
            self._hand_over(text, track.split)
            self._splits.wake(track.split)

    def _warn_once(self, track: Track, event: str, message: str) -> None:
        if not track.has_warned:
            track.has_warned = True
            self._node.tell(event, message, "warning")


def _has_moved(track: Track, matching: Matching) -> bool:
    entry = matching.found.get(track)
    return entry is None or entry.inode != track.entry.inode or (track.is_listed and track in matching.unlisted)


def place_without_follow(node: Node, state: dict[str, Any], single: str | None) -> dict[str, Any]:
    """Return the state of a Follower of one file as that of a ListReader. Raises: StateError if it does not fit."""
    due = [each for each in state["tracks"] if each["text"] and not (each["is_rotated"] and each["is_read"])]
    if [each["entry"][0] for each in due] != [single]:
        raise _other_mode_error(node, follow=True)
    return dict(due[0]["text"])


def _other_mode_error(node: Node, *, follow: bool) -> StateError:
    return StateError(f"{node.name}: its checkpoint was made with follow={follow}; keep that, or start without resume=")
