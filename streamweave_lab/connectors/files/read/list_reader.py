"""ListReader: the reader of a text source without `follow`. It lists its files once, and reads each to its end.

Each file has a `TextFile`, which parses its bytes, and a `Split`, which queues its items. `Splits` merges those, by
event time or in the order of their ranks, and runs a split's `steps` when it needs more items. Steps are generators on
the event loop that yield the seconds to wait.

For each file that is begun, a checkpoint has its *place* (the snapshot of its TextFile) and its *marks* (the count of
sent items, followed by event times if there are any). `file.place`, in contrast, is the path or URL of a file.

The base class has the `FileSet` of the source in `_files`. Its `_hand_over` moves the parsed items of a TextFile to the
split, and `_catch_up` parses the lines that were read, a block in each step; `_parse_and_hand_over` does both.
"""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connectors.files.byte_input import THREAD_POLL_SECONDS
from streamweave_lab.connectors.files.input_size import FileSize, InputSize
from streamweave_lab.connectors.files.read.reader import KnownFile, other_file_error, result_of, to_end
from streamweave_lab.connectors.files.read.text_reader import NewText, TextReader, state_at_last_sent
from streamweave_lab.helpers.threads import in_thread

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Split, Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.byte_input import ByteInput
    from streamweave_lab.connectors.files.file_set import File, FileSet, Listing
    from streamweave_lab.connectors.files.read.text_file import TextFile
    from streamweave_lab.connectors.formats.findings import Findings

_SMALL_FILE_BYTES = 4096
"""The items of so many bytes take about as much memory as a parser that waits."""


class _SavedFile(NamedTuple):
    """The progress of one file in a checkpoint."""

    marks: list[Any]
    place: dict[str, Any] | None
    is_done: bool
    whole: str = ""
    """The brief fingerprint of a file that was read to its end; "" if it is not known."""


@dataclass(eq=False)
class _FileState:
    """One file, and how far it was read."""

    file: File
    split: Split
    place: dict[str, Any] | None = None
    """Where to continue while there is no `text`."""
    whole: str = ""
    text: TextFile | None = None
    input: ByteInput | None = None

    def close(self) -> None:
        if self.input is not None:
            self.input.close()
            self.input = None


class ListReader(TextReader):
    """Reads the files that exist at the start. After a resume, new files rank behind the others."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, new_text: NewText) -> None:
        super().__init__(files, splits, findings, new_text)
        self._restored_state: dict[str, Any] | None = {}
        """The restored state, until the files have been listed."""
        self._file_states: list[_FileState] = []
        self._parsing: tuple[str, TextFile, FileSize] | None = None
        """The name, parser and size of the local file that is being read. One tuple, since other threads read it."""

    def estimate_total_items(self) -> float | None:
        """Estimate the items of local files from their sizes."""
        estimates: dict[str, float] = {}
        if parsing := self._parsing:
            name, text, size = parsing
            items_to_come = text.items_to_come(size)
            if items_to_come is not None:
                estimates[name] = text.items_so_far + items_to_come
        return self._estimate_with(estimates)

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot` of any version."""
        self._restored_state = state

    def snapshot(self) -> dict[str, Any]:
        """Return the place in a single file; or the order of the files, and the places in those that are begun."""
        if self._restored_state is not None:
            return self._restored_state
        if not self._is_multi_file:
            return self._place_in(self._file_states[0]) or {}
        # Flat lists, because a checkpoint copies them on the event loop.
        splits = [tracked.split for tracked in self._file_states]
        done = [split.has_ended and not split.items for split in splits]
        begun = [
            tracked
            for tracked, is_done in zip(self._file_states, done, strict=True)
            if tracked.split.sent and not is_done
        ]
        # The last file keeps its place, so that a resumed run reads the lines that were appended to it.
        if done and done[-1]:
            begun.append(self._file_states[-1])
        places = {tracked.split.name: [tracked.split.marks(), self._place_in(tracked)] for tracked in begun}
        names = [split.name for split in splits]
        sent = [split.sent for split in splits]
        wholes = [tracked.whole for tracked in self._file_states]
        return {"names": names, "sent": sent, "done": done, "places": places, "wholes": wholes}

    def files_in(self, state: dict[str, Any]) -> list[KnownFile]:
        """Return the files of a `snapshot`."""
        files = self._find().files
        saved = saved_files(state, list(files), is_multi_file=self._is_multi_file)
        if not saved and not self._is_multi_file:  # it had not begun
            saved = dict.fromkeys(files, _SavedFile([0], None, is_done=False))
        return [
            KnownFile(repr((name, each)), each.marks[0], each.is_done, partial(self._look, name, files.get(name), each))
            for name, each in saved.items()
        ]

    def _look(self, name: str, file: File | None, saved: _SavedFile) -> str:
        """Say if a file is gone, or does not begin with the bytes that were read."""
        if file is None:
            return f"{self._files.display_path(name)} is gone"
        text = self._new_text(file)
        if saved.place is not None:
            text.restore(saved.place)
        known = text.fingerprint
        try:
            with closing(self._open_input(file, text)) as opened:
                to_end(opened.skip_to(known.read or int(saved.whole.partition(":")[0] or 1)))
        except FileNotFoundError:
            return f"{file.place} is gone"
        if known.read:
            return f"{file.place} was shortened or replaced" if known.difference(opened.fingerprint) else ""
        return "" if saved.whole in ("", opened.fingerprint.brief) else f"{file.place} was shortened or replaced"

    def _place_in(self, tracked: _FileState) -> dict[str, Any] | None:
        """Return the place of a file just after its last sent item; None if it has none."""
        return state_at_last_sent(tracked.text, tracked.split) or tracked.place

    def prepare(self) -> Steps[None]:
        """List the files and make their splits.

        Open the only file, or the first that was begun, so that a run fails at its start if that file has been
        replaced.
        """
        listing = yield from self._list()
        files = {name: file for name, file in listing.files.items() if self._files.is_mine(name)}  # on this shard
        yield from self._sample_first_files(listing.files.values, is_single=len(listing.files) < 2)
        saved = saved_files(self._restored_state or {}, list(files), is_multi_file=self._is_multi_file)
        self._files.report_listing(listing)
        gone = [name for name, progress in saved.items() if name not in files and not progress.is_done]
        self._files.report_removed(gone)
        was_begun = {name for name, progress in saved.items() if progress.place or progress.is_done}
        self._files.report_renamed(was_begun, files.keys() - saved.keys(), listing.files)
        self._file_states = []
        self._restored_state = None
        names = [name for name in {**saved, **files} if name in files]  # the saved order first
        for rank, name in enumerate(names):
            marks, place, is_done, whole = saved.get(name, _SavedFile([], None, is_done=False))
            tracked = _FileState(files[name], self._splits.add(name, rank, marks), place, whole)
            self._file_states.append(tracked)
            tracked.split.has_ended = is_done and place is None  # with a place, lines may have been appended
            if not tracked.split.has_ended:
                tracked.split.steps = self._read(tracked)
                # `Splits` calls this once it knows the first event time of the file.
                tracked.split.put_aside = partial(self._release_memory, tracked)
                self._splits.wake(tracked.split)
        unfinished = [tracked for tracked in self._file_states if not tracked.split.has_ended]
        if self._files.is_local:
            self._size = InputSize({tracked.file.name: tracked.file.place for tracked in unfinished})
            self._sent_before = sum(tracked.split.sent for tracked in unfinished)
        begun = [tracked for tracked in unfinished if tracked.place is not None or not self._is_multi_file]
        if begun:
            # Files that are merged by event time share the memory for items.
            begun[0].split.portion = 1 / len(unfinished) if self._splits.timing else 1
            yield from self._open(begun[0])

    def _list(self) -> Steps[Listing]:
        """List the files: local ones at once, and remote ones in a thread."""
        if self._files.is_local:
            self._files.check()
            listing = self._files.find()
            yield 0
        else:
            yield THREAD_POLL_SECONDS  # the network is first asked in a poll, when it is known whether the run resumes
            listing = yield from result_of(in_thread(self._find, "streamweave-read-ahead"))
        self._files.check_found(listing)
        return listing

    def _open(self, tracked: _FileState) -> Steps[None]:
        """Open a file and go to its saved place. Raises: StateError if it is another file now."""
        text = self._new_text(tracked.file)
        if tracked.place is not None:
            text.restore(tracked.place)
        tracked.input = self._open_input(tracked.file, text)
        tracked.text = text
        self._set_parse_limit(text, tracked.split)
        self._current = text  # for the base class: the file that was parsed last
        if difference := (yield from text.continue_in(tracked.input)):
            raise other_file_error(self._node, tracked.file.place, difference)

    def _read(self, tracked: _FileState) -> Steps[None]:
        """Read one file to its end, and release it. These are the steps of its split."""
        try:
            if tracked.text is None:
                yield from self._open(tracked)
            if tracked.text is not None and tracked.input is not None:
                yield from self._read_to_end(tracked, tracked.text, tracked.input)
        except FileNotFoundError:
            if not self._is_multi_file:
                raise
            self._files.report_removed([tracked.file.name])
        tracked.close()
        tracked.split.has_ended = True
        if tracked.text is not None:
            if self._size is not None:
                # After a resume only an estimate covers the whole file.
                self._size.note(
                    tracked.file.name, tracked.text.items_so_far if tracked.place else tracked.text.parsed_items
                )
            tracked.whole = tracked.text.fingerprint.brief if tracked.text.fingerprint.read else ""
            is_last = tracked is self._file_states[-1]
            tracked.place = tracked.text.snapshot() if is_last else None
            tracked.text = None
        self._parsing = None

    def _read_to_end(self, tracked: _FileState, text: TextFile, file: ByteInput) -> Steps[None]:
        """Feed the rest of a file to `text`, and pass the items on to its split."""
        split, place = tracked.split, tracked.file.place
        parsing = (tracked.file.name, text, FileSize(place)) if isinstance(place, Path) else None
        self._parsing = parsing
        if text.ready or text.has_lines_left:  # items or lines from opening the file
            yield from self._parse_and_hand_over(text, split)
        while (chunk := file.read(text.next_size)) != b"":
            if chunk:  # None if the bytes have not come yet
                self._parsing = parsing  # another file may have had a turn meanwhile
                text.feed(chunk, file)
                if text.has_begun:  # the parser has seen its sample, the first bytes
                    del chunk  # free it, because hundreds of these generators may be suspended at the next line
                    yield from self._parse_and_hand_over(text, split)
                    continue
                if len(chunk) < text.next_size:  # probably all of a small file
                    continue
            yield 0 if chunk else THREAD_POLL_SECONDS
        tracked.close()
        # A file that is shorter than the parser's sample has not been parsed yet, and `flush` would parse it at once.
        # Keep to `max_parse_bytes` instead, unless the file is tiny.
        if text.max_parse_bytes is not None and not text.has_begun and text.unparsed_bytes > _SMALL_FILE_BYTES:
            text.begin(complete=True)
            text.parse_whole_lines()
            yield from self._catch_up(text, split)
        text.flush(ended=True)
        self._hand_over(text, split)

    def _release_memory(self, tracked: _FileState) -> None:
        """Close a file whose items are not needed yet, if waiting files keep too much. It is read again later."""
        text, file, split = tracked.text, tracked.input, tracked.split
        has_buffers = file is not None and (file.compression is not None or not isinstance(tracked.file.place, Path))
        # A decompressor or a download has buffers, which count too.
        if not self._may_keep(split, text, is_unpacking=has_buffers):
            split.stop()
            tracked.close()
            tracked.place = state_at_last_sent(text, split)
            tracked.text = None
            split.steps = self._read(tracked)
            split.has_ended = False
            split.forget()  # drops its queued items

    def close(self) -> None:
        """Close all files."""
        self._stop.set()
        for tracked in self._file_states:
            tracked.close()


def saved_files(state: dict[str, Any], names: list[str], *, is_multi_file: bool) -> dict[str, _SavedFile]:
    """Return the saved progress of each file by name, from a state of any version.

    `names` are the files that exist now. The state of a single file has no name, and belongs to the first of them.
    """
    if "places" in state and is_multi_file:
        wholes = state.get("wholes") or [""] * len(state["names"])  # earlier releases saved none
        files = zip(state["names"], state["sent"], state["done"], wholes, strict=True)
        saved = {}
        for name, sent, is_done, whole in files:
            marks, place = state["places"].get(name, ([sent], None))
            saved[name] = _SavedFile(marks, place, is_done, whole)
        return saved
    if "places" in state:  # the source read a folder then, and reads only one of its files now
        _, place = state["places"].get(names[0], (None, None))
        state = place or {}
    place = state if "offset" in state else None
    if "files" not in state or not is_multi_file:  # the state of a single file, or none
        sent = state.get("position", 0) - state.get("skip", 0)
        return {names[0]: _SavedFile([sent], place, is_done=False)} if place and names else {}
    # Versions 1 and 2 read one file after the other, and did not count the items of each.
    saved = {name: _SavedFile([0], None, is_done=number < state["file"]) for number, name in enumerate(state["files"])}
    if place is not None:
        current_name = state["files"][state["file"]]
        sent = max(1, place["line"] + place["taken"])  # an estimate; with 0, the file would not count as begun
        saved[current_name] = _SavedFile([sent], place, is_done=state["complete"])
    return saved
