"""RecordReader: reads the Parquet, Arrow, XLSX or JSON array files of a source, mostly in a background thread.

Each file has a *split*, a queue of the records that were read and not sent. `Splits` merges those, by event time or one
file after the other, and runs a split's `steps` when it needs more records. Steps are generators on the event loop that
yield the seconds to wait. Here they request reads from the thread, and put the results into the split. `_Mode` says how
much a request reads, so that thousands of files can be merged in bounded memory.

A file is known by its name, and has a *version* (such as size and modification time) that shows when it changes. With
`follow`, the folder is listed again every second. On workers, each *shard* (a copy of the graph) reads some of the
files. The base class gives `_node` (the source), `_files`, `_splits`, and the event `_stop`, which ends slow reads.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection
from concurrent.futures import Future, wait
from contextlib import closing
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import partial
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connector_base.splits.split import Split, Steps, UndecodedInput
from streamweave_lab.connectors.files import file_set
from streamweave_lab.connectors.files.compression import CutOffError
from streamweave_lab.connectors.files.input_size import InputSize
from streamweave_lab.connectors.files.read.reader import SAMPLED_FILES, KnownFile, Reader, result_of
from streamweave_lab.connectors.files.read.records.file import (
    OtherFileError,
    Peek,
    Progress,
    ReadRecords,
    ReadResult,
    RecordFile,
    version_of,
)
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.helpers.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import File, FileSet, Listing
    from streamweave_lab.connectors.formats.findings import Findings

T = TypeVar("T")

_READS_AHEAD = 3
"""How many reads are pending for a file that is read alone. Also how many of the next files are begun early."""
_RECORDS_PER_READ = 128
"""How many records a normal read returns at least. A file with fewer is read in one go."""
_PEEKED_RECORDS = 400
"""How many records a *peek* keeps. A peek opens a file to learn its first event time, and closes it until its turn."""
_MAX_KEPT_BYTES = 100 * 2**20
"""How many bytes all such records may take. Beyond that, only the first record of each file is kept."""
_MAX_OPEN_FILES = 512
"""With up to so many local files, each stays open from its first record until its turn."""
_MAX_OPEN_URLS = 16
"""The same for remote files."""
_SMALL_PORTION = 1 / 16
"""A file with a smaller share of the memory is one of many."""
_POLL_SECONDS = 1.0
"""After how many seconds a followed folder is listed again."""
_MAX_LISTING_AGE = 5.0
"""After how many seconds without a listing `count_unread` lists the files itself."""


class _Mode(Enum):
    """How a file is read. That depends on how many files are being merged with it."""

    PEEK = auto()
    """Only its first event time is needed for now. Read one batch; with very many files, close the file again."""
    AMONG_MANY = auto()
    """It takes turns with more than 16 files. Read one small batch at a time, and nothing ahead."""
    AMONG_FEW = auto()
    """It takes turns with a few files. Keep one normal read pending."""
    ALONE = auto()
    """No other file is being read. Keep several normal reads pending."""


def _mode_of(split: Split) -> _Mode:
    """Return the mode for a split. Its `portion` is 1 / the number of files read in turns; 0 if one record will do."""
    if split.portion == 0:
        return _Mode.PEEK
    if split.portion < _SMALL_PORTION:
        return _Mode.AMONG_MANY
    if split.portion < 1:
        return _Mode.AMONG_FEW
    return _Mode.ALONE


@dataclass(eq=False)
class _FileState:
    """A file that was listed once, and how far it was read."""

    split: Split
    progress: Progress
    """The position after the last record that the split got.

    `taken` counts the records. `version` is None until the file has been read to its end, and then its version or "".
    """
    file: File | None = None
    """None if only a checkpoint has named it so far, or it needs no reading."""
    version: str = ""
    """The version that is being read; "" if unknown."""
    cut_off_version: str | None = None
    """The version at which a followed file ended too early."""
    open_file: RecordFile | None = None
    pending_reads: deque[Future[Any]] = field(default_factory=deque)
    """The requested reads, oldest first. Each gives a ReadResult or a Peek."""
    is_peeking: bool = False
    """Whether `pending_reads` has a Peek, after which the file is closed."""

    @property
    def record_count(self) -> float:
        """How many records the file is estimated to have, or else how many were read so far; 0 if unknown."""
        estimate = self.open_file.content.estimated_records if self.open_file is not None else None
        return max(estimate or 0, self.progress.taken)

    def sent_progress(self) -> Progress:
        """Return the progress as of the last record that was sent."""
        if (unsent := self.split.unsent()) is None:
            return self.progress
        (before, first, checksums), count = unsent  # as `_put_records` gave them, and how many of that batch were sent
        return Progress(first + count, checksums[count - 1]) if count else before


class RecordReader(Reader):
    """Reads the files of one source. After a resume, the files of the checkpoint rank before new ones."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, read: ReadRecords) -> None:
        super().__init__(files, splits, findings)
        self._read_records = read
        self._is_pipe = files.is_pipe
        self._is_local = files.is_local
        self._state_by_name: dict[str, _FileState] = {}
        """The name of a source's only file is ""."""
        self._thread = OwnThread("streamweave-read-ahead")
        self._upcoming: deque[_FileState] = deque()
        """The files that will probably be opened next."""
        self._detected: dict[str, str] = {}
        self._kept_bytes = 0
        """How many bytes of pickled records the peeks since the last listing have kept."""
        self._last_rank = 0
        """The rank of the file that was added last. Without event times, files are sent in the order of their ranks."""
        self._listed_at: float | None = None
        self._arrived_count = 0
        """How many files a listing for the backlog has found that are not known yet."""

    @property
    def detected_format(self) -> dict[str, str]:
        """What was detected about the format of the file that was read last."""
        return self._detected

    def count_unread(self) -> Steps[float | None]:
        """Estimate the unread records. A file that was not opened counts as the mean of the others."""
        if self._listed_at is None:
            return None
        if self._node.clock.now() - self._listed_at > _MAX_LISTING_AGE:
            self._listed_at = self._node.clock.now()
            _, versions = yield from result_of(self._in_thread(self._list))
            self._arrived_count = len(versions.keys() - self._state_by_name.keys())
        sizes = {tracked: tracked.record_count for tracked in self._state_by_name.values()}
        known_sizes = [size for size in sizes.values() if size]
        mean = sum(known_sizes) / len(known_sizes) if known_sizes else 1
        unfinished = (tracked for tracked in sizes if tracked.split.steps is not None)
        return self._arrived_count * mean + sum(
            max(0, (sizes[tracked] or mean) - tracked.progress.taken) for tracked in unfinished
        )

    def snapshot(self) -> dict[str, Any]:
        """Return how far each file was read."""
        # Event times are saved for unfinished files, and for the newest one, which other shards need after a resume.
        marks = {}
        for tracked in self._state_by_name.values():
            split = tracked.split
            is_unfinished = split.items or not split.has_ended
            # `split.newest` is the newest event time that this file has sent, and `high` that of all files.
            if split.newest > -inf and (is_unfinished or split.newest == self._splits.high):
                marks[split.name] = split.marks()
        files = [[name, *tracked.sent_progress()] for name, tracked in self._state_by_name.items()]
        return {"files": files} | ({"marks": marks} if marks else {})

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`. If a file was replaced since then, a later step raises StateError."""
        if self._is_pipe:
            return
        for name, *progress in state["files"]:
            self._add(name, Progress(*progress), state.get("marks", {}).get(name))

    def files_in(self, state: dict[str, Any]) -> list[KnownFile]:
        """Return the files of a `snapshot`."""
        files = {name if self._is_multi_file else "": file for name, file in self._find().files.items()}
        saved = {name: Progress(*progress) for name, *progress in state["files"]}
        if not self._is_multi_file:
            saved.setdefault("", Progress())  # it may not have been listed yet
        return [
            KnownFile(repr((name, each)), each.taken, each.version is not None, partial(self._look, name, files, each))
            for name, each in saved.items()
        ]

    def _look(self, name: str, files: dict[str, File], progress: Progress) -> str:
        """Say if a file is gone, or lacks the last record that was read."""
        if (file := files.get(name)) is None:
            return f"{self._files.display_path(name)} is gone"
        version = version_of(file.place)
        if version and (version == progress.version or not progress.taken):
            return ""
        with closing(self._open_file(file, progress)) as opened:
            error = opened.read(min_records=1, max_batch_records=_RECORDS_PER_READ).error
        if isinstance(error, FileNotFoundError):
            return f"{file.place} is gone"
        if isinstance(error, OtherFileError | CutOffError):
            return f"{file.place} was shortened or replaced"
        if isinstance(error, OSError):  # other errors belong to a later record
            raise error
        return ""

    def close(self) -> None:
        """End the thread, which closes the files."""
        if self._stop.is_set():
            return
        if self._is_pipe:
            self._report_unsent_from_pipe()
        self._stop.set()
        closings = [self._close_file(tracked) for tracked in self._state_by_name.values()]
        self._thread.release()
        wait([future for future in closings if future is not None], timeout=0.05)

    def _report_unsent_from_pipe(self) -> None:
        """Report the records that were read from a pipe and not sent. A pipe cannot be read again."""
        for tracked in self._state_by_name.values():
            results = [future.result() for future in tracked.pending_reads if future.done()]
            items = len(tracked.split.items) + sum(len(batch.items) for result in results for batch in result.batches)
            if items:
                self._node._outbox_for("tell").left_in_pipe(items)  # counts them as lost
            if items or not tracked.split.has_ended:
                pipe = self._files.places[0]
                text = f"the run has ended before the pipe {pipe}, so records that were read ahead are lost"
                self._node.tell("source.lines_lost", f"{text}; to lose nothing, end its writer first", "warning")

    def _in_thread(self, call: Callable[[], T]) -> Future[T]:
        """Run a function in the thread. In virtual time run it at once, so that results do not depend on timing."""
        is_direct = isinstance(self._node.clock, VirtualClock) and not self._is_pipe
        return outcome_of(call) if is_direct else self._thread.submit(call)

    # --- Listing ---

    def read(self) -> Steps[None]:
        """Read the files that are there; with `follow`, again and again."""
        while True:
            self._kept_bytes = 0
            # These are the event times of the other shards, which must predate the listing.
            peer_progress = self._splits.read_peer_progress()
            now = self._node.clock.now()
            listing, versions = yield from result_of(self._in_thread(self._list))
            has_arrivals = yield from self._apply_listing(listing, versions)
            self._listed_at = now
            self._arrived_count = 0
            if not self._files.follow:
                yield from super().read()
                return
            self._splits.update_watermarks(peer_progress, now, has_arrivals=has_arrivals)
            yield from self._splits.read_and_merge()
            yield _POLL_SECONDS

    def _list(self) -> tuple[Listing, dict[str, str]]:
        """Return the files of all shards, and the version of each file of this shard. This runs in the thread."""
        listing = self._find()
        if not self._files.follow:
            self._files.check_found(listing)
        if getattr(self._node, "_samples_first_files", False) and len(listing.files) > 1 and not self._findings.known:
            # Every shard samples the same first files, so that all of them detect the same columns and types.
            for file in islice(listing.files.values(), SAMPLED_FILES):
                with closing(self._open_file(file, Progress())) as opened:
                    opened.content.is_sample = True
                    # An error is reported later, when the file is really read.
                    opened.read(min_records=1, max_batch_records=1)
        own_files = (file for file in listing.files.values() if self._files.is_mine(file.name))
        return listing, {file.name: "" if self._is_pipe else version_of(file.place) for file in own_files}

    def _apply_listing(self, listing: Listing, versions: dict[str, str]) -> Steps[bool]:
        """Schedule reading for the files that are new or have changed. Return whether any file is new."""
        files: dict[str, tuple[File, str]] = {}
        for name, version in versions.items():
            key = name if self._is_multi_file else ""
            files[key] = listing.files[name], version
        self._forget_gone(files.keys())
        new_names = files.keys() - self._state_by_name.keys()
        if new_names:
            started_names = {name for name, tracked in self._state_by_name.items() if tracked.progress.taken}
            self._files.report_renamed(started_names, new_names, listing.files)
        self._files.report_listing(listing)
        for count, name in enumerate({**self._state_by_name, **files}, 1):  # the known names first
            if name in files:
                file, version = files[name]
                tracked = self._state_by_name.get(name) or self._add(name, Progress(), None)
                self._wake(tracked, file, version)
            if count % 256 == 0:
                yield 0
        if not self._files.follow:
            unfinished = {
                name: tracked
                for name, tracked in self._state_by_name.items()
                if tracked.file and not tracked.split.has_ended
            }
            self._size = InputSize({name: files[name][0].place for name in unfinished})
            self._sent_before = sum(tracked.progress.taken for tracked in unfinished.values())
        return bool(new_names)

    def _add(self, name: str, progress: Progress, marks: list[Any] | None) -> _FileState:
        """Begin to track a file. `marks` is its split's saved state: the count of sent records, and event times."""
        self._last_rank += 1
        split = self._splits.add(name, self._last_rank, marks or [progress.taken])
        self._state_by_name[name] = tracked = _FileState(split, progress)
        tracked.split.has_ended = progress.version is not None
        return tracked

    def _forget_gone(self, listed_names: Collection[str]) -> None:
        """Report and end the files that are no longer listed. Their progress is kept while there is room for it."""
        # A split that `is_due` still has records, or is to be read.
        gone = [
            name
            for name, tracked in self._state_by_name.items()
            if name not in listed_names and not self._splits.is_due(tracked.split)
        ]
        unread = [name for name in gone if self._state_by_name[name].progress.version is None]
        self._files.report_removed(unread)
        for name in unread:
            self._mark_ended(self._state_by_name[name], "")
        excess = max(0, len(gone) + len(listed_names) - file_set.MAX_FILES)
        for name in gone[:excess]:  # the others may come back
            self._splits.remove(self._state_by_name.pop(name).split)

    def _wake(self, tracked: _FileState, file: File, version: str) -> None:
        """Schedule reading for a file, unless it is being read, or this version has been read already."""
        split = tracked.split
        was_read = version and version in (tracked.progress.version, tracked.cut_off_version)
        if split.steps is None and not was_read:
            tracked.file = file
            tracked.version = version
            split.has_ended = False
            self._node._begin_quiet(split, inf)  # it holds the source's event time back until it is read
            split.steps = self._read(tracked, file)
            self._upcoming.append(tracked)
            self._splits.wake(split)

    # --- Reading ---

    def _read(self, tracked: _FileState, file: File) -> Steps[None]:
        """Put the records of a file into its split, the result of one read in each step."""
        split = tracked.split
        peek: Peek | None = None
        while True:
            if peek is not None and peek.pickled_others:  # the records that the peek has kept after the first
                result = peek.others()
                peek = None
            else:
                self._request_reads(tracked, _mode_of(split))
                answer = yield from result_of(tracked.pending_reads[0])
                tracked.pending_reads.popleft()
                if isinstance(answer, Peek):
                    peek = answer
                    result = peek.first
                    tracked.open_file = None  # the peek has closed it
                    self._kept_bytes += len(peek.pickled_others)
                else:
                    result = answer
            self._put_records(tracked, result)
            if result.has_ended:
                self._close_file(tracked)
                if result.error is not None and split.items and not self._files.follow:
                    yield 0  # the records before the error are sent first
                if self._handle_end(tracked, file, result.error):
                    return
            elif tracked.open_file is not None and _mode_of(split) in (_Mode.AMONG_FEW, _Mode.ALONE):
                self._request_reads(tracked, _mode_of(split))  # the thread reads on while these records are sent
            yield 0

    def _request_reads(self, tracked: _FileState, mode: _Mode) -> None:
        """Keep the thread busy with this file, and with the files that are next in rank."""
        self._request_reads_of(tracked, mode, _READS_AHEAD if mode is _Mode.ALONE else 1)
        if tracked in islice(self._upcoming, _READS_AHEAD + 1):  # the files are being read in the expected order
            while self._upcoming.popleft() is not tracked:
                pass  # drop this file and those before it
            for each in islice(self._upcoming, _READS_AHEAD):
                has_no_event_time = each.split.key == -inf
                if each.split.steps is not None and has_no_event_time:
                    self._request_reads_of(each, mode, 1)

    def _request_reads_of(self, tracked: _FileState, mode: _Mode, reads: int) -> None:
        """Open a file if need be, and request reads until so many are pending."""
        was_open = tracked.open_file is not None
        if not was_open and tracked.file is not None:
            tracked.open_file = self._open_file(tracked.file, tracked.progress)
            max_open = _MAX_OPEN_FILES if self._is_local else _MAX_OPEN_URLS
            if mode is _Mode.PEEK and len(self._state_by_name) > max_open:
                peeked_records = _PEEKED_RECORDS if self._kept_bytes < _MAX_KEPT_BYTES else 1
                tracked.is_peeking = True
                tracked.pending_reads.append(self._in_thread(partial(tracked.open_file.peek, peeked_records)))
        if tracked.is_peeking and tracked.pending_reads:
            return
        tracked.is_peeking = False
        reads_one_batch = self._is_pipe or mode in (_Mode.PEEK, _Mode.AMONG_MANY)
        min_records = 1 if reads_one_batch else _RECORDS_PER_READ
        max_batch_records = tracked.split.room // 2  # the libraries of these formats need more memory than text parsers
        # A small batch of rows is read sooner than it is handed to the thread. Batches of columns are never small.
        has_rows = isinstance(tracked.split.items, list)
        reads_on_loop = mode is _Mode.AMONG_MANY and was_open and self._is_local and has_rows
        while tracked.open_file is not None and len(tracked.pending_reads) < reads:
            tracked.open_file.content.is_among_few = mode in (_Mode.AMONG_FEW, _Mode.ALONE)
            read = partial(tracked.open_file.read, min_records, max_batch_records)
            tracked.pending_reads.append(outcome_of(read) if reads_on_loop else self._in_thread(read))

    def _open_file(self, file: File, progress: Progress) -> RecordFile:
        name = file.name if self._is_multi_file else ""
        return RecordFile(self._read_records, self._content_of(file), name, progress, self._stop)

    def _close_file(self, tracked: _FileState) -> Future[None] | None:
        """Drop the pending reads of a file, and have the thread close it."""
        opened, tracked.open_file = tracked.open_file, None
        tracked.pending_reads.clear()
        return None if opened is None else self._in_thread(opened.close)

    def _put_records(self, tracked: _FileState, result: ReadResult) -> None:
        """Move the records of one read into the file's split."""
        for batch in result.batches:
            if items := batch.items:
                is_list = isinstance(items, list)
                has_refused = is_list and UndecodedInput in map(type, items)
                tracked.split.put(items, (tracked.progress, batch.first, batch.checksums), has_refused=has_refused)
                tracked.progress = Progress(batch.first + len(items), batch.checksums[len(items) - 1])
                self._detected = dict(batch.detected)
                if is_list:
                    items.clear()  # or the waiting generators of hundreds of files would keep them
        self._note_size(tracked, has_ended=result.has_ended)

    def _note_size(self, tracked: _FileState, *, has_ended: bool) -> None:
        """Tell the estimate of the total how many records a file has."""
        records: float | None = None
        if has_ended:
            records = tracked.progress.taken
        elif tracked.open_file is not None:
            records = tracked.open_file.content.estimated_records
        # A workbook may be wrong about its size.
        if self._size is not None and records is not None and records >= tracked.progress.taken:
            self._size.note(tracked.split.name, records)

    def _handle_end(self, tracked: _FileState, file: File, error: Exception | None) -> bool:
        """Deal with the end of a file, or with the error that came instead. Return False to read it anew."""
        node, follow = self._node, self._files.follow
        if error is None:
            self._mark_ended(tracked, tracked.version)
        elif isinstance(error, FileNotFoundError) and self._is_multi_file:
            if tracked.progress.version is None:
                self._files.report_removed([file.name])
            self._mark_ended(tracked, "")
        elif isinstance(error, CutOffError) and follow:
            if tracked.cut_off_version is None:
                node.tell("source.file_incomplete", f"{error}; it will be tried again when it changes", "warning")
            tracked.cut_off_version = tracked.version
            # The file holds the source's event time back only for `idle_after` seconds, or their default.
            node._begin_quiet(tracked.split, node.clock.now())
        elif isinstance(error, OtherFileError) and follow:
            text = f"{file.place} was replaced; the new file is read from its beginning"
            node.tell("source.file_replaced", text, "warning")
            tracked.progress = Progress()
            return False
        elif isinstance(error, OtherFileError):
            raise StateError(
                f"{node.name}: {file.place} was changed or replaced since the checkpoint, when "
                f"{tracked.progress.taken:,} of its records had been read; put the old file back, or start without "
                f"resume="
            )
        else:
            raise error
        return True

    def _mark_ended(self, tracked: _FileState, version: str) -> None:
        """Note that a file has been read to its end, in this version."""
        tracked.progress = tracked.progress._replace(version=version)
        tracked.cut_off_version = None
        tracked.split.has_ended = True
