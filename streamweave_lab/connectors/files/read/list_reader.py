"""ListReader: reads text files or URLs to their ends."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connectors.files.byte_input import THREAD_WAIT
from streamweave_lab.connectors.files.input_size import FileSize, InputSize
from streamweave_lab.connectors.files.read.reader import other_file_error, result_of
from streamweave_lab.connectors.files.read.text_reader import NewText, TextReader, place_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Split, Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.byte_input import ByteInput
    from streamweave_lab.connectors.files.file_set import File, FileSet, Listing
    from streamweave_lab.connectors.files.read.text_file import TextFile
    from streamweave_lab.connectors.formats.findings import Findings

_SMALL_FILE = 4096
"""The items of so many bytes take about as much memory as a parser that waits."""

_Saved = tuple[list[Any], dict[str, Any] | None, bool]
"""Of one file: the marks of its split, its place, and whether it was read to its end."""


@dataclass(eq=False)
class _Text:
    """One file, and how far it was read."""

    file: File
    split: Split
    place: dict[str, Any] | None = None
    """Where to continue while there is no `text`."""
    text: TextFile | None = None
    input: ByteInput | None = None

    def close(self) -> None:
        if self.input is not None:
            self.input.close()
            self.input = None


class ListReader(TextReader):
    """Reads the files that are there at the start. After a resume, new files rank behind the others."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, new_text: NewText) -> None:
        super().__init__(files, splits, findings, new_text)
        self._saved: dict[str, Any] | None = {}
        """The restored state, until the files have been listed."""
        self._texts: list[_Text] = []
        self._size: InputSize | None = None
        self._sent_before = 0
        self._parsing: tuple[str, TextFile, FileSize] | None = None
        """The local file that was read last, and has not ended."""

    def items_in_all(self) -> float | None:
        """Estimate the items of local files from their sizes."""
        estimates: dict[str, float] = {}
        if (parsing := self._parsing) and (rest := parsing[1].items_to_come(parsing[2])) is not None:
            estimates[parsing[0]] = parsing[1].items_so_far + rest
        total = None if self._size is None else self._size.records(estimates)
        return None if total is None else total - self._sent_before

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot` of any version."""
        self._saved = state

    def snapshot(self) -> dict[str, Any]:
        """Return the place in a single file; or the order of the files, and the places in those that are begun."""
        if self._saved is not None:
            return self._saved
        if not self._are_several:
            return self._place_in(self._texts[0]) or {}
        # Flat lists, because a checkpoint copies them on the event loop.
        splits = [each.split for each in self._texts]
        done = [split.has_ended and not split.items for split in splits]
        begun = [each for each, is_done in zip(self._texts, done, strict=True) if each.split.sent and not is_done]
        # The last file keeps its place, so that a resumed run reads the lines that were appended to it.
        begun += self._texts[-1:] if any(done[-1:]) else ()
        places = {each.split.name: [each.split.marks(), self._place_in(each)] for each in begun}
        names, sent = [split.name for split in splits], [split.sent for split in splits]
        return {"names": names, "sent": sent, "done": done, "places": places}

    def _place_in(self, each: _Text) -> dict[str, Any] | None:
        return place_of(each.text, each.split) or each.place

    def prepare(self) -> Steps[None]:
        """List the files. Open a single one or the first that was begun, so that the start shows if it is wrong."""
        listing = yield from self._list()
        files = {name: file for name, file in listing.files.items() if self._files.is_mine(name)}
        if len(listing.files) > 1:
            yield from self._judge_together(listing.files.values)
        saved = saved_files(self._saved or {}, list(files), are_several=self._are_several)
        self._files.tell_of_listing(listing)
        gone = [name for name, (_, _, is_done) in saved.items() if name not in files and not is_done]
        self._files.tell_of_removed(gone)
        was_begun = {name for name, (_, place, is_done) in saved.items() if place or is_done}
        self._files.tell_of_renamed(was_begun, files.keys() - saved.keys(), listing.files)
        self._texts, self._saved = [], None
        for rank, name in enumerate(name for name in {**saved, **files} if name in files):
            marks, place, is_done = saved.get(name, ([], None, False))
            self._texts.append(each := _Text(files[name], self._splits.add(name, rank, marks), place))
            each.split.has_ended = is_done and place is None
            if not each.split.has_ended:
                each.split.steps, each.split.put_aside = self._read(each), partial(self._put_aside, each)
                self._splits.wake(each.split)
        due = [each for each in self._texts if not each.split.has_ended]
        if self._files.is_local:
            self._size = InputSize({each.file.name: each.file.place for each in due})
            self._sent_before = sum(each.split.sent for each in due)
        begun = [each for each in due if each.place is not None or not self._are_several]
        for each in begun[:1]:
            each.split.portion = 1 / len(due) if self._splits.timing else 1
            yield from self._open(each)

    def _list(self) -> Steps[Listing]:
        if self._files.is_local:
            self._files.check()
            listing = self._files.find()
            self._files.check_found(listing)
            yield 0
            return listing
        yield THREAD_WAIT  # the network is first asked in a poll, when it is known whether the run resumes
        thread = OwnThread("streamweave-read-ahead")
        thread.release()
        listing = yield from result_of(thread.submit(self._find))
        self._files.check_found(listing)
        return listing

    def _open(self, each: _Text) -> Steps[None]:
        text = self._new_text(each.file)
        if each.place is not None:
            text.restore(each.place)
        each.input, each.text = self._open_input(each.file, text), text
        self._size_piece(text, each.split)
        self._current = text
        if difference := (yield from text.continue_in(each.input)):
            raise other_file_error(self._node, each.file.place, difference)

    def _read(self, each: _Text) -> Steps[None]:
        try:
            if each.text is None:
                yield from self._open(each)
            if each.text is not None and each.input is not None:
                yield from self._read_to_end(each, each.text, each.input)
        except FileNotFoundError:
            if not self._are_several:
                raise
            self._files.tell_of_removed([each.file.name])
        each.close()
        each.split.has_ended = True
        if each.text is not None:
            if self._size is not None:
                self._size.note(each.file.name, each.text.items_so_far if each.place else each.text.parsed_items)
            each.place, each.text = each.text.snapshot() if each is self._texts[-1] else None, None
        self._parsing = None

    def _read_to_end(self, each: _Text, text: TextFile, file: ByteInput) -> Steps[None]:
        split, place = each.split, each.file.place
        parsing = (each.file.name, text, FileSize(place)) if isinstance(place, Path) else None
        self._parsing = parsing
        if text.ready or text.is_behind:
            yield from self._parse_rest(text, split)
        while (piece := file.read(text.next_size)) != b"":
            if piece:
                self._parsing = parsing
                text.feed(piece, file)
                if text.has_begun:
                    del piece  # hundreds of files may wait here
                    yield from self._parse_rest(text, split)
                    continue
                if len(piece) < text.next_size:  # probably all of a small file
                    continue
            yield 0 if piece else THREAD_WAIT
        each.close()
        if text.most is not None and not text.has_begun and text.unparsed_bytes > _SMALL_FILE:
            text.begin(complete=True)
            text.parse_whole_lines()
            yield from self._catch_up(text, split)
        text.flush(ended=True)
        self._hand_over(text, split)

    def _put_aside(self, each: _Text) -> None:
        text, file, split = each.text, each.input, each.split
        is_unpacking = file is not None and (file.compression is not None or not isinstance(each.file.place, Path))
        if not self._may_keep(split, text, is_unpacking=is_unpacking):
            split.stop()
            each.close()
            each.place, each.text, split.steps = place_of(text, split), None, self._read(each)
            split.has_ended = False
            split.forget()

    def close(self) -> None:
        """Close all files."""
        self._stop.set()
        for each in self._texts:
            each.close()


def saved_files(state: dict[str, Any], names: list[str], *, are_several: bool) -> dict[str, _Saved]:
    """Return what a state of any version says of each file."""
    if "places" in state and are_several:
        files = zip(state["names"], state["sent"], state["done"], strict=True)
        return {name: (*state["places"].get(name, ([sent], None)), is_done) for name, sent, is_done in files}
    if "places" in state:  # the path has become that of one of the files
        state = state["places"].get(names[0], (None, None))[1] or {}
    place = state if "offset" in state else None
    if "files" not in state or not are_several:
        sent = state.get("position", 0) - state.get("skip", 0)
        return {names[0]: ([sent], place, False)} if place and names else {}
    # Versions 1 and 2 read one file after the other, and did not count the items of each.
    saved = {name: ([0], None, number < state["file"]) for number, name in enumerate(state["files"])}
    begun: dict[str, _Saved] = {}
    if place is not None:
        begun[state["files"][state["file"]]] = [max(1, place["line"] + place["taken"])], place, state["complete"]
    return {**saved, **begun}
