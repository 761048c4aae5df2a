"""Write the record of one run, in a thread of its own, so that a shelf that fails or hangs holds up nothing else."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import dataclass, replace
from threading import Condition, Thread
from weakref import WeakSet

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import StateError
from streamweave_lab.recording.entries import PULSE, Entry
from streamweave_lab.recording.segments import Book, halved
from streamweave_lab.showing import byte_size, show_error, show_text
from streamweave_lab.state.file_errors import error_text
from streamweave_lab.state.record_storage import Shelf
from streamweave_lab.status.run_end import RunEnd

FIRST_SECONDS = 1.0
"""The longest that the sources of a run wait for its first write. A healthy shelf needs milliseconds."""
LAST_SECONDS = 2.0
"""The longest that anybody waits for the last write of a run."""
RETRY_SECONDS = 5.0
HANG_SECONDS = 10.0
SETTLED_SECONDS = 600.0
"""A run that has lasted so long is no part of a crash loop."""
SPARE_BYTES, _LEAST_SPARE_BYTES = 20_000_000, 200_000
"""Room on the disk that is left to checkpoints, beyond twice their size. The first write needs only the second."""
_WAITING_BYTES = 2_000_000
_CLOSE_SECONDS = 10.0
"""After so long without a write, the connection is given back."""
_LONGEST_FIRST_BAD = 400

_ENDING: WeakSet[Writer] = WeakSet()


@dataclass(frozen=True)
class Keeping:
    """Where and on what terms a run keeps its record. The functions are called in the writer's thread."""

    shelf: Shelf
    graph: str
    limit: int
    has_lease: Callable[[], bool]
    checkpoint_bytes: Callable[[], int] = int


class Writer:
    """Reads how the run before ended, and then writes what it is given. `tell` is called for news of either."""

    def __init__(self, keeping: Keeping, tell: Callable[[], None]) -> None:
        self._keeping, self._tell = keeping, tell
        self.previous: RunEnd | None = None
        self.number = 0
        """The number of this run; 0 until the shelf has been read."""
        self.first: Future[None] = Future()
        """Done after the first attempt to write, or as soon as the shelf has failed."""
        self.done: Future[None] = Future()
        for future in (self.first, self.done):
            future.set_running_or_notify_cancel()  # so that nobody who waits can cancel it
        self._book: Book | None = None
        self._changed = Condition()
        self._waiting: list[Entry] = []
        self._pulse: RunEnd | None = None
        """What is known of the run, if that has not been written yet."""
        self._problem = ""
        self._busy_since: float | None = SYSTEM_CLOCK.now()
        self._is_failing = self._is_closed = self._has_written = False

    def start(self) -> None:
        """Begin to read. Nothing is written before the first `add`."""
        try:
            Thread(target=self._live, name="streamweave record writer", daemon=True).start()
        except RuntimeError as error:  # the system allows no more threads
            self._problem, self._is_failing = str(error), True
            self.first.set_result(None)
            self.done.set_result(None)

    def add(self, entries: Sequence[Entry], pulse: RunEnd) -> None:
        """Have these written, followed by the pulse. If too much waits, that is thinned."""
        with self._changed:
            self._waiting += entries
            if sum(len(entry.content) for entry in self._waiting) > min(_WAITING_BYTES, self._keeping.limit // 10):
                self._waiting = halved(self._waiting, self._keeping.limit // 40)
            self._pulse = pulse
            self._changed.notify_all()

    def close(self) -> None:
        """End after one more attempt at what waits."""
        _ENDING.add(self)
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def is_slow(self, seconds: float) -> bool:
        """Return whether the shelf has not answered for so long."""
        return (since := self._busy_since) is not None and SYSTEM_CLOCK.now() - since >= seconds

    @property
    def problem(self) -> str:
        """Why the record could not be written, when that last happened; "" if it never did."""
        if self.is_slow(HANG_SECONDS):
            return f"{self._keeping.shelf} has not answered for {HANG_SECONDS:g} s"
        return self._problem

    # --- In the thread ---

    def _live(self) -> None:
        wait_for_last_writes()  # of a run that this one replaces
        self._attempt(self._open)
        is_last = False
        while not is_last:
            if (self._is_failing or self._has_written) and not self.first.done():
                self.first.set_result(None)
            with self._changed:
                self._changed.wait_for(lambda: self._is_closed, RETRY_SECONDS if self._is_failing else 0)
                is_due = self._changed.wait_for(lambda: self._is_closed or self._pulse, _CLOSE_SECONDS)
                is_last = self._is_closed
            if self._pulse is not None:
                self._attempt(self._write)
            if is_last or not is_due:
                with suppress(Exception):  # everything is written, or has been reported
                    self._keeping.shelf.close()
        if not self.first.done():
            self.first.set_result(None)
        self.done.set_result(None)

    def _attempt(self, work: Callable[[], object]) -> None:
        self._busy_since, problem, number = SYSTEM_CLOCK.now(), "", self.number
        try:
            work()
        except StateError as error:
            problem = show_text(error, 1000)
        except OSError as error:
            problem = error_text(self._keeping.shelf, "written", error)
        except Exception as error:  # a shelf may be the user's own
            problem = f"{self._keeping.shelf}: {show_error(error)}"
        is_news = number != self.number or (problem and not self._problem)
        self._problem, self._busy_since = problem or self._problem, None
        self._is_failing = bool(problem) or not self._keeping.has_lease()
        if is_news:
            self._tell()

    def _open(self) -> Book | None:
        """Return the book; None while the run has no lease, because then another may be writing there."""
        keeping = self._keeping
        if not keeping.has_lease():
            return None
        if self._book is None:
            self._book = Book(keeping.shelf, keeping.graph, keeping.limit)
            self.previous, self.number = self._book.previous, self._book.run
        return self._book

    def _write(self) -> None:
        with self._changed:
            entries, pulse, self._waiting, self._pulse = self._waiting, self._pulse, [], None
        assert pulse is not None  # noqa: S101 - it is why this was called
        is_written, is_first = False, not self._has_written
        try:
            book = self._open()
            has_lease = book is not None
            if book is None and pulse.how != "running" and self._book is not None and self._book.is_still_open():
                book = self._book  # without its end, a run that has lost its lease would seem to have been killed
            if book is None:
                return
            self._check_room()
            whole = self._in_series(replace(pulse, number=book.run))
            book.add([*entries, Entry.of(PULSE, whole.heard_at or 0.0, whole)])
            is_written = self._has_written = True
        finally:
            if not is_written:
                with self._changed:
                    self._waiting[:0], self._pulse = entries, self._pulse or pulse
        if is_first:
            book.forget_starts()
        if has_lease and (is_first or not self._is_closed):  # after its end the run has no lease
            book.forget_runs(whole.bad_before)
            book.make_room()

    def _check_room(self) -> None:
        """Raise StateError unless the checkpoints keep enough room. After the end they need none."""
        keeping = self._keeping
        spare = SPARE_BYTES + 2 * keeping.checkpoint_bytes() if self._has_written else _LEAST_SPARE_BYTES
        if not self._is_closed and (free := keeping.shelf.free_bytes()) is not None and free < spare:
            raise StateError(
                f"the disk of {keeping.shelf} has only {byte_size(free)} free, which is left to the checkpoints; "
                f"free space there"
            )

    def _in_series(self, pulse: RunEnd) -> RunEnd:
        """Add to a pulse how many runs before this one ended badly, and how the first of them did."""
        before = self.previous
        if before is None or not before.is_bad or (pulse.heard_at or 0) - (pulse.started_at or 0) > SETTLED_SECONDS:
            return pulse
        first = before.first_bad or show_text(before.without_data().sentence, _LONGEST_FIRST_BAD)
        return replace(pulse, bad_before=before.bad_before + 1, first_bad=first)


def wait_for_last_writes() -> None:
    """Wait briefly until the runs of this process that have ended have written how."""
    with suppress(RuntimeError):  # the set has changed meanwhile
        ending = [writer for writer in _ENDING if writer._pulse or writer._has_written]
        wait([writer.done for writer in ending if not writer.is_slow(LAST_SECONDS)], LAST_SECONDS)
