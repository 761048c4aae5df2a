"""Check that a destination gets each row once, whatever happens to the processes that write to it."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from threading import Thread
from types import FrameType, FunctionType
from typing import Any, NamedTuple

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.errors import StateError
from streamweave_lab.showing import how_many, show
from streamweave_lab.state.outages import may_pass
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing.drive import Drive
from streamweave_lab.threads import outcome_of

_BATCHES = 3
_VISITS = 2
"""At how many of its first visits a line is interrupted."""
_HANG_SECONDS = 0.05
"""For how long a stale writer hangs if its successor waits for it."""
_ATTEMPTS = 5
_LOOPS_LOSE_HANDLERS = (3, 12) <= sys.version_info < (3, 14)
"""Whether an exception from a tracer may bypass `with` and `finally` where a loop jumps back within one line."""


def check_destination(
    make: Callable[[Path], Destination | DestinationSink], items: Iterable[Any], read: Callable[[Path], Iterable[Any]]
) -> None:
    """Check that a `Destination`, or the one of a `DestinationSink`, stores each row exactly once.

    Each trial has a new, empty folder. `make(folder)` returns a destination that writes there, or to a table that is
    named after `folder.name`; it is called again for each process of the trial. `read(folder)` returns all rows that
    were stored. Give at least three different `items`, and some that `write` refuses, if it can.

    Every trial must store the same rows, and refuse as many, as one without trouble:

    - The process crashes before and after each checkpoint is saved, at each line of `write`, and after it. Another
      one resumes. A crash is an exception here, so `finally` and `with` still run, and `close` is called.
    - Each commit is repeated, at once and after later ones.
    - A stale writer hangs before its `write`, or at any line of it, and wakes up after its successor has written more.

    A second run that is not resumed must then have its rows stored too, or be refused.

    Raises: AssertionError that names the trial and the rows; ValueError if there are too few items.
    """
    items = list(items)
    if len(items) < _BATCHES:
        raise ValueError(f"check_destination needs at least {_BATCHES} items, not {len(items)}")
    with TemporaryDirectory(prefix="streamweave-", ignore_cleanup_errors=True) as folder:
        _Check(make, items, read, Path(folder)).all()


class _CrashError(BaseException):
    """Ends a `write` where it is. The destination's `except Exception` does not catch it."""


class _Line(NamedTuple):
    file: str
    number: int
    visit: int


class _Sink(DestinationSink):
    def __init__(self, made: Destination) -> None:
        super().__init__("sink")
        self._made = made

    def destination(self) -> Destination:
        return self._made


class _Process(Drive):
    """A sink that writes after each commit, as on a worker."""

    def __init__(self, made: Destination | DestinationSink, state: Any) -> None:
        super().__init__((made if isinstance(made, DestinationSink) else _Sink(made)).on_epoch(0, 1))
        if state is not None:
            self.node.restore(state)

    def save(self, items: list[Any] | None) -> Any:
        """Take items, or with None the end of the input, and return the state as a store gives it back."""
        if items is None:
            self.node.finished()
        elif items:
            self.batch(items)
        try:
            return EncodedState.of(self.node.snapshot()).value()
        except StateError as error:
            raise AssertionError(f"its rows and layout must be plain data, to fit into a checkpoint: {error}") from None

    def write(self, state: Any) -> None:
        """Tell the sink of a commit, again if its database is locked."""
        for left in reversed(range(_ATTEMPTS)):
            try:
                self.node.committed(state)
                break
            except Exception as error:
                if not left or not may_pass(error):
                    raise
        self.node.woken(self.node.clock.now())

    @contextmanager
    def watched(self, at_line: Callable[[_Line], None]) -> Iterator[None]:
        """Call `at_line` before each line in the files that define the destination."""
        members = (each for kind in type(self.node._driver._destination).__mro__ for each in vars(kind).values())
        files = {each.__code__.co_filename for each in members if isinstance(each, FunctionType)}
        visits: Counter[tuple[str, int]] = Counter()
        last_lines: dict[int, int] = {}

        def trace(frame: FrameType, event: str, _: object) -> Any:
            if event == "call":
                last_lines.pop(id(frame), None)
            elif event == "line" and not (_LOOPS_LOSE_HANDLERS and last_lines.get(id(frame)) == frame.f_lineno):
                last_lines[id(frame)] = frame.f_lineno
                visits[place := (frame.f_code.co_filename, frame.f_lineno)] += 1
                at_line(_Line(*place, visits[place]))
            return trace if frame.f_code.co_filename in files else None

        before = sys.gettrace()
        sys.settrace(trace)
        try:
            yield
        finally:
            sys.settrace(before)


class _Job:
    """The checkpoints of one trial, and the process that takes them."""

    def __init__(self, make: Callable[[], Destination | DestinationSink], commits: list[list[Any] | None]) -> None:
        self._make, self._commits = make, commits
        self.saved: list[Any] = []
        self.refused = 0
        self.process = _Process(make(), None)

    def save(self) -> Any:
        """Take the next checkpoint, and return its state."""
        self.saved.append(self.process.save(self._commits[len(self.saved)]))
        self.refused += len(self.process.failures)
        self.process.failures.clear()
        return self.saved[-1]

    def go(self, commits: int | None = None, *, repeats: bool = False) -> None:
        """Commit until there are so many checkpoints; by default to the end."""
        while len(self.saved) < (len(self._commits) if commits is None else commits):
            self.save()
            for state in self.saved[-1:] + (self.saved[::-1] if repeats else []):
                self.process.write(state)

    def resume(self, *, tells: bool = True) -> _Process:
        """Begin another process at the last checkpoint, and return the one before."""
        before, self.process = self.process, _Process(self._make(), self.saved[-1] if self.saved else None)
        if tells and self.saved:
            self.process.write(self.saved[-1])
        return before

    def crash(self, *, tells: bool) -> None:
        self.process.node.closed()
        self.resume(tells=tells)


class _Check:
    def __init__(
        self,
        make: Callable[[Path], Destination | DestinationSink],
        items: list[Any],
        read: Callable[[Path], Iterable[Any]],
        folder: Path,
    ) -> None:
        self._make, self._items, self._read, self._folder = make, items, read, folder
        cuts = [len(items) * n // _BATCHES for n in range(_BATCHES + 1)]
        self._commits = [[], *(items[cuts[n] : cuts[n + 1]] for n in range(_BATCHES)), [], None]

    def all(self) -> None:
        self._expected = rows, refused = self._outcome(_Job.go, [self._items, [], None])
        if not 0 < rows.total() <= len(self._items) - refused:
            raise AssertionError(
                f"read() returns {how_many(rows.total(), 'row')} after one write of {len(self._items)} items, of which "
                f"{refused} were refused"
            )
        self._try(f"in {_BATCHES} commits instead of one", _Job.go)
        self._try("when commits are repeated", partial(_Job.go, repeats=True))
        for number in range(len(self._commits)):
            self._try_commit(number)
        lines = [(number, line) for number in (0, 2, len(self._commits) - 1) for line in self._lines_of(number)]
        # Crashes come first, because what two threads find depends on their timing.
        for when, play in (("after a crash at", _crash_at), ("when a stale writer has hung at", _wake_up)):
            for number, line in lines:
                where = f"line {line.number} of {Path(line.file).name} in the write of commit {number + 1}"
                self._try(f"{when} {where}", partial(play, number, line))
        self._try_second_run()

    def _lines_of(self, number: int) -> list[_Line]:
        """Return where to interrupt the write of a commit."""
        lines: list[_Line] = []
        self._outcome(partial(_interrupted, number, lines.append), self._commits)
        return [line for line in lines if line.visit <= _VISITS]

    def _try_second_run(self) -> None:
        """Check that a new writer's rows are not taken for those of an earlier one. It may refuse to start."""
        first, second = self._commits[1], self._commits[_BATCHES]
        alone, _ = self._outcome(_Job.go, [second, [], None])
        folder = Path(mkdtemp(prefix="trial_", dir=self._folder))
        self._outcome(_Job.go, [first, [], None], folder)
        both = outcome_of(partial(self._outcome, _Job.go, [second, [], None], folder))
        if both.exception() is None and (missing := alone - both.result()[0]):
            raise AssertionError(
                f"in a second run that is not resumed: {how_many(missing.total(), 'row')} missing, such as "
                f"{min(missing)}; its rows count from 0 again, so keep a count for each pending.writer"
            )

    def _try_commit(self, number: int) -> None:
        commit = f"commit {number + 1}"
        for tells in (True, False):
            self._try(f"after a crash before {commit} was saved", partial(_crash_unsaved, number, tells))
            self._try(f"after a crash between {commit} and its write", partial(_crash_unwritten, number, tells))
            self._try(f"after a crash right after the write of {commit}", partial(_crash_written, number, tells))
        self._try(f"when a stale writer wakes up with {commit}", partial(_wake_up, number, None))

    def _try(self, when: str, play: Callable[[_Job], None]) -> None:
        try:
            rows, refused = self._outcome(play, self._commits)
        except AssertionError:
            raise
        except Exception as error:
            raise AssertionError(f"{when}, the destination raises {show(error)}") from error
        expected, expected_refused = self._expected
        if rows != expected:
            parts = (("too many", rows - expected), ("missing", expected - rows))
            said = [f"{how_many(some.total(), 'row')} {what}, such as {min(some)}" for what, some in parts if some]
            raise AssertionError(f"{when}: {'; '.join(said)}")
        if refused != expected_refused:
            raise AssertionError(
                f"{when}, {refused} items leave by the port error instead of {expected_refused}; a write that is "
                f"repeated must report the refused rows again"
            )

    def _outcome(
        self, play: Callable[[_Job], None], commits: list[list[Any] | None], folder: Path | None = None
    ) -> tuple[Counter[str], int]:
        folder = folder or Path(mkdtemp(prefix="trial_", dir=self._folder))
        job = _Job(partial(self._make, folder), commits)
        job.process.node._driver.check()
        try:
            play(job)
            job.go()
        finally:
            job.process.node.closed()
        return Counter(map(repr, self._read(folder))), job.refused


def _interrupted(number: int, at_line: Callable[[_Line], None], job: _Job) -> None:
    job.go(number)
    state = job.save()
    with job.process.watched(at_line):
        job.process.node.committed(state)
    job.process.node.woken(job.process.node.clock.now())


def _crash_unsaved(number: int, tells: bool, job: _Job) -> None:
    job.go(number)
    job.process.save(job._commits[number])
    job.crash(tells=tells)


def _crash_unwritten(number: int, tells: bool, job: _Job) -> None:
    job.go(number)
    job.save()
    job.crash(tells=tells or number == len(job._commits) - 1)


def _crash_written(number: int, tells: bool, job: _Job) -> None:
    job.go(number + 1)
    job.crash(tells=tells)


def _crash_at(number: int, line: _Line, job: _Job) -> None:
    def crash(at: _Line) -> None:
        if at == line:
            raise _CrashError

    with suppress(_CrashError):
        _interrupted(number, crash, job)
    job.crash(tells=True)


def _wake_up(number: int, line: _Line | None, job: _Job) -> None:
    """Make a process hang in a write, or with None before it, while its successor writes this commit and more."""
    job.go(number)
    state, stale, taken_over = job.save(), job.process, list[Future[None]]()

    def succeed() -> None:
        job.resume()
        job.go(min(number + 3, len(job._commits) - 1))
        job.process.node.closed()

    def hang(at: _Line | None) -> None:
        if at == line and not taken_over:
            taken_over.append(Future())
            Thread(target=outcome_of, args=(succeed, taken_over[0]), daemon=True).start()
            wait(taken_over, None if at is None else _HANG_SECONDS)  # it may wait for a lock of the stale one

    hang(None)
    with suppress(Exception), stale.watched(hang):  # a stale writer may be refused
        stale.node.committed(state)
    stale.node.closed()
    for future in taken_over:
        future.result()
    job.resume()  # this one repeats the last commit, and so finds a count that has gone back


__all__ = ["check_destination"]
