"""RecordReader: brings the records of Parquet, Arrow, XLSX and JSON files into their splits. A thread reads them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection
from concurrent.futures import Future, wait
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.clock import VirtualClock
from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connector_base.splits.split import Refused, Split, Steps
from streamweave_lab.connectors.files import file_set
from streamweave_lab.connectors.files.compression import CutOffError
from streamweave_lab.connectors.files.input_size import InputSize
from streamweave_lab.connectors.files.read.reader import JUDGED_TOGETHER, Reader, result_of
from streamweave_lab.connectors.files.read.records.file import (
    Glance,
    OtherFileError,
    Piece,
    Progress,
    ReadRecords,
    RecordFile,
    version_of,
)
from streamweave_lab.errors import StateError
from streamweave_lab.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import File, FileSet, Listing
    from streamweave_lab.connectors.formats.findings import Findings

T = TypeVar("T")

_READS_AHEAD = 3
"""How many pieces of a file that is read alone are asked for at once, and how many of the next files."""
_RECORDS = 128
"""How many records a piece has at least. A file with fewer is read in one go."""
_GLANCED, _MOST_KEPT = 400, 100 * 2**20
"""How many records a file whose turn has not come may keep, and how many bytes all of them."""
_MOST_WAITING, _MOST_URLS_WAITING = 512, 16
"""Up to so many files stay open from the first look at them until their turn."""
_SMALL_PORTION = 1 / 16
"""Below this, a piece of an open local file is read on the event loop, which takes less than asking the thread."""
_LOOK_AGAIN = 1.0
"""After how many seconds a followed folder is listed again."""
_LISTING_LASTS = 5.0
"""After how many seconds of reading it is listed for the backlog."""


@dataclass(eq=False)
class _Known:
    """A file that was listed once, and how far it was read."""

    split: Split
    progress: Progress
    """After the last record that the split got."""
    file: File | None = None
    version: str = ""
    cut_off: str | None = None
    """The version at which a followed file ended too early."""
    open: RecordFile | None = None
    coming: deque[Future[Any]] = field(default_factory=deque)
    is_glanced: bool = False
    """Whether `coming` has a Glance, after which the file is closed."""

    @property
    def records(self) -> float:
        """How many records the file says that it has, or else has had so far."""
        said = self.open.content.records if self.open is not None else None
        return max(said or 0, self.progress.taken)

    def sent(self) -> Progress:
        """Return the progress as of the last record that was sent."""
        if (unsent := self.split.unsent()) is None:
            return self.progress
        (before, first, checksums), count = unsent
        return Progress(first + count, checksums[count - 1]) if count else before


class RecordReader(Reader):
    """Reads the files that are known first, and then the new ones."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, read: ReadRecords) -> None:
        super().__init__(files, splits, findings)
        self._read_records, self._is_pipe = read, files.is_pipe
        self._is_local = files.is_local
        self._known: dict[str, _Known] = {}
        self._thread = OwnThread("streamweave-read-ahead")
        self._next: deque[_Known] = deque()
        """The files that will probably be opened next."""
        self._detected: dict[str, str] = {}
        self._size: InputSize | None = None
        self._sent_before = self._kept = self._ranks = 0
        self._listed_at: float | None = None
        self._arrived = 0
        """How many files a listing for the backlog has found that are not known yet."""

    @property
    def detected_format(self) -> dict[str, str]:
        """The findings about the file that was read last."""
        return self._detected

    def items_in_all(self) -> float | None:
        """Estimate the records from what the files say of themselves, and from the sizes of the others."""
        total = None if self._size is None else self._size.records({})
        return None if total is None else total - self._sent_before

    def count_unread(self) -> Steps[float | None]:
        """Estimate the unread records. A file that was not opened counts as the mean of the others."""
        if self._listed_at is None:
            return None
        if self._node.clock.now() - self._listed_at > _LISTING_LASTS:
            self._listed_at = self._node.clock.now()
            _, versions = yield from result_of(self._call(self._list))
            self._arrived = len(versions.keys() - self._known.keys())
        sizes = {known: known.records for known in self._known.values()}
        told = [size for size in sizes.values() if size]
        mean = sum(told) / len(told) if told else 1
        due = (known for known in sizes if known.split.steps is not None)
        return self._arrived * mean + sum(max(0, (sizes[known] or mean) - known.progress.taken) for known in due)

    def snapshot(self) -> dict[str, Any]:
        """Return how far each file was read."""
        timed = (known.split for known in self._known.values() if known.split.newest > -inf)
        high = self._splits.high  # other shards need it after a resume
        marks = {each.name: each.marks() for each in timed if each.items or not each.has_ended or each.newest == high}
        files = [[name, *known.sent()] for name, known in self._known.items()]
        return {"files": files} | ({"marks": marks} if marks else {})

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`. If a file was replaced since then, a later step raises StateError."""
        for name, *progress in () if self._is_pipe else state["files"]:
            self._add(name, Progress(*progress), state.get("marks", {}).get(name))

    def close(self) -> None:
        """End the thread, which closes the files."""
        if self._stop.is_set():
            return
        if self._is_pipe:
            self._tell_of_rest_of_pipe()
        self._stop.set()
        closing_ = [future for known in self._known.values() if (future := self._shut(known))]
        self._thread.release()
        wait(closing_, 0.05)

    def _tell_of_rest_of_pipe(self) -> None:
        for known in self._known.values():
            pieces = [future.result() for future in known.coming if future.done()]
            items = len(known.split.items) + sum(len(batch.items) for piece in pieces for batch in piece.batches)
            if items:
                self._node._outbox_for("tell").left_in_pipe(items)
            if items or not known.split.has_ended:
                pipe = self._files.places[0]
                text = f"the run has ended before the pipe {pipe}, so records that were read ahead are lost"
                self._node.tell("source.lines_lost", f"{text}; to lose nothing, end its writer first", "warning")

    def _call(self, call: Callable[[], T]) -> Future[T]:
        # In virtual time, results must not depend on the speed of a thread.
        is_direct = isinstance(self._node.clock, VirtualClock) and not self._is_pipe
        return outcome_of(call) if is_direct else self._thread.submit(call)

    # --- Listing ---

    def read(self) -> Steps[None]:
        """Read the files that are there; with `follow`, again and again."""
        while True:
            self._kept = 0
            heard, now = self._splits.hear(), self._node.clock.now()
            listing, versions = yield from result_of(self._call(self._list))
            has_arrivals = yield from self._take_listing(listing, versions)
            self._listed_at, self._arrived = now, 0
            if not self._files.follow:
                yield from super().read()
                return
            self._splits.looked(heard, now, has_arrivals=has_arrivals)
            yield from self._splits.merged()
            yield _LOOK_AGAIN

    def _list(self) -> tuple[Listing, dict[str, str]]:
        """Return the files of all parts, and the versions of this part's. In the thread."""
        listing = self._find()
        if not self._files.follow:
            self._files.check_found(listing)
        if getattr(self._node, "_judges_together", False) and len(listing.files) > 1 and not self._findings.known:
            for file in islice(listing.files.values(), JUDGED_TOGETHER):
                with closing(self._opened(file, Progress())) as opened:
                    opened.read(1, 1)  # its own reader reports an error
        mine = (file for file in listing.files.values() if self._files.is_mine(file.name))
        return listing, {file.name: "" if self._is_pipe else version_of(file.place) for file in mine}

    def _take_listing(self, listing: Listing, versions: dict[str, str]) -> Steps[bool]:
        """Wake the files that have something new. Return whether some were not known."""
        files = {(name if self._are_several else ""): (listing.files[name], each) for name, each in versions.items()}
        self._forget_gone(files.keys())
        if has_arrivals := bool(new := files.keys() - self._known.keys()):
            begun = {name for name, known in self._known.items() if known.progress.taken}
            self._files.tell_of_renamed(begun, new, listing.files)
        self._files.tell_of_listing(listing)
        for count, name in enumerate({**self._known, **files}, 1):
            if name in files:
                self._wake(self._known.get(name) or self._add(name, Progress(), None), *files[name])
            if not count % 256:
                yield 0
        if not self._files.follow:
            due = {name: known for name, known in self._known.items() if known.file and not known.split.has_ended}
            self._size = InputSize({name: files[name][0].place for name in due})
            self._sent_before = sum(known.progress.taken for known in due.values())
        return has_arrivals

    def _add(self, name: str, progress: Progress, marks: list[Any] | None) -> _Known:
        self._ranks += 1
        self._known[name] = known = _Known(self._splits.add(name, self._ranks, marks or [progress.taken]), progress)
        known.split.has_ended = progress.version is not None
        return known

    def _forget_gone(self, there: Collection[str]) -> None:
        gone = [
            name for name, known in self._known.items() if name not in there and not self._splits.is_due(known.split)
        ]
        unread = [name for name in gone if self._known[name].progress.version is None]
        self._files.tell_of_removed(unread)
        for name in unread:
            self._end(self._known[name], "")
        for name in gone[: max(0, len(gone) + len(there) - file_set.MOST_FILES)]:  # the others may come back
            self._splits.remove(self._known.pop(name).split)

    def _wake(self, known: _Known, file: File, version: str) -> None:
        split = known.split
        if split.steps is None and not (version and version in (known.progress.version, known.cut_off)):
            known.file, known.version, split.has_ended, split.idle_at = file, version, False, inf
            split.steps = self._read(known, file)
            self._next.append(known)
            self._splits.wake(split)

    # --- Reading ---

    def _read(self, known: _Known, file: File) -> Steps[None]:
        split, glance = known.split, None
        while True:
            if glance is not None and glance.packed:
                piece, glance = glance.rest(), None
            else:
                self._ask(known, split.portion)
                answer = yield from result_of(known.coming[0])
                known.coming.popleft()
                if isinstance(answer, Glance):
                    piece, glance, known.open = answer.first, answer, None
                    self._kept += len(glance.packed)
                else:
                    piece = answer
            self._put(known, piece)
            if piece.has_ended:
                self._shut(known)
                if piece.error is not None and split.items and not self._files.follow:
                    yield 0  # the records before the error are sent first
                if self._after_end(known, file, piece.error):
                    return
            elif known.open is not None and split.portion >= _SMALL_PORTION:
                self._ask(known, split.portion)
            yield 0

    def _ask(self, known: _Known, portion: float) -> None:
        """Keep the thread busy with this file, and with the files that are next in rank."""
        self._ask_for(known, portion, _READS_AHEAD if portion == 1 else 1)
        if known in islice(self._next, _READS_AHEAD + 1):
            while self._next.popleft() is not known:
                pass
            for each in islice(self._next, _READS_AHEAD):
                if each.split.steps is not None and each.split.key == -inf:
                    self._ask_for(each, portion, 1)

    def _ask_for(self, known: _Known, portion: float, pieces: int) -> None:
        is_small = 0 < portion < _SMALL_PORTION and isinstance(known.split.items, list)  # pieces of columns are large
        is_quick = known.open is not None and self._is_local and is_small
        if known.open is None and known.file is not None:
            known.open = self._opened(known.file, known.progress)
            if not portion and len(self._known) > (_MOST_WAITING if self._is_local else _MOST_URLS_WAITING):
                known.is_glanced = True
                known.coming.append(self._call(partial(known.open.glance, _GLANCED if self._kept < _MOST_KEPT else 1)))
        if known.is_glanced and known.coming:
            return
        known.is_glanced, records = False, 1 if self._is_pipe or portion < _SMALL_PORTION else _RECORDS
        room = known.split.room // 2  # their libraries need more memory than parsers of text
        while known.open is not None and len(known.coming) < pieces:
            read = partial(known.open.read, records, room)
            known.coming.append(outcome_of(read) if is_quick else self._call(read))

    def _opened(self, file: File, progress: Progress) -> RecordFile:
        name = file.name if self._are_several else ""
        return RecordFile(self._read_records, self._content_of(file), name, progress, self._stop)

    def _shut(self, known: _Known) -> Future[None] | None:
        opened, known.open = known.open, None
        known.coming.clear()
        return None if opened is None else self._call(opened.close)

    def _put(self, known: _Known, piece: Piece) -> None:
        for batch in piece.batches:
            if items := batch.items:
                is_list = isinstance(items, list)
                has_refused = is_list and Refused in map(type, items)
                known.split.put(items, (known.progress, batch.first, batch.checksums), has_refused=has_refused)
                known.progress = Progress(batch.first + len(items), batch.checksums[len(items) - 1])
                self._detected = dict(batch.detected)
                if is_list:
                    items.clear()  # or the waiting generators of hundreds of files would keep them
        self._note_size(known, has_ended=piece.has_ended)

    def _note_size(self, known: _Known, *, has_ended: bool) -> None:
        records = known.progress.taken if has_ended else known.open.content.records if known.open else None
        # A workbook may be wrong about its size.
        if self._size is not None and records is not None and records >= known.progress.taken:
            self._size.note(known.split.name, records)

    def _after_end(self, known: _Known, file: File, error: Exception | None) -> bool:
        """Deal with the end of a file, or with the error that came instead. Return False to read it anew."""
        node, follow = self._node, self._files.follow
        if error is None:
            self._end(known, known.version)
        elif isinstance(error, FileNotFoundError) and self._are_several:
            self._files.tell_of_removed([file.name] if known.progress.version is None else [])
            self._end(known, "")
        elif isinstance(error, CutOffError) and follow:
            if known.cut_off is None:
                node.tell("source.file_incomplete", f"{error}; it will be tried again when it changes", "warning")
            known.cut_off, known.split.idle_at = known.version, node.clock.now() + self._node._quiet_seconds
        elif isinstance(error, OtherFileError) and follow:
            text = f"{file.place} was replaced; the new file is read from its beginning"
            node.tell("source.file_replaced", text, "warning")
            known.progress = Progress()
            return False
        elif isinstance(error, OtherFileError):
            raise StateError(
                f"{node.name}: {file.place} was changed or replaced since the checkpoint, when "
                f"{known.progress.taken:,} of its records had been read; put the old file back, or start without "
                f"resume="
            )
        else:
            raise error
        return True

    def _end(self, known: _Known, version: str) -> None:
        known.progress, known.cut_off, known.split.has_ended = known.progress._replace(version=version), None, True
