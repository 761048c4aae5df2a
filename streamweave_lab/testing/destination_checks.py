"""Check that a destination stores each row once, whatever happens to the processes that write to it.

A destination is the user's class that writes rows to an outside system. Its sink collects rows and saves them in a
checkpoint. Once the checkpoint is committed, the sink calls the destination's `write`. After a crash, a new process
restores the checkpoint and may repeat that write. A stale writer is a process that was thought dead, but goes on.

All this is simulated in one process. `_Process` is one life of the sink, `_DestinationTrial` is a sequence of commits
by such processes, and `_DestinationCheck` runs one trial for each scenario and compares the stored rows. The scenarios
are the functions at the end. To interrupt a `write` at any line, they use `sys.settrace`.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from functools import partial
from inspect import unwrap
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp
from types import FrameType, FunctionType
from typing import Any, NamedTuple

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.helpers.threads import in_thread, outcome_of
from streamweave_lab.state.outages import may_pass
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing.drive import Drive

_BATCHES = 3
"""Into how many commits the items are divided."""
_MAX_VISITS = 2
"""A line that runs many times, as in a loop, is interrupted only this often."""
_HANG_SECONDS = 0.05
"""For how long a stale writer hangs if its successor waits for it."""
_ATTEMPTS = 5
"""How often a write is tried if its error is temporary."""
_LOOPS_LOSE_HANDLERS = (3, 12) <= sys.version_info < (3, 14)
"""In these versions of Python, an exception from a tracer may bypass `with` and `finally` where a loop jumps back
within one line. So no write is interrupted there."""

_Commit = list[Any] | None
"""The items that come before one checkpoint; None for the last checkpoint, at the end of the input."""


def check_destination(
    make: Callable[[Path], Destination | DestinationSink], items: Iterable[Any], read: Callable[[Path], Iterable[Any]]
) -> None:
    """Check that a `Destination`, or the one of a `DestinationSink`, stores each row exactly once.

    Each trial has a new, empty folder. `make(folder)` returns a destination that writes there, or to a table that is
    named after `folder.name`; it is called again for each process of the trial. `read(folder)` returns all rows that
    were stored. Give at least three different `items`, and some that `write` refuses, if it can.

    Every trial must store the same rows, and refuse as many, as one without trouble:

    - The process crashes before and after each checkpoint is saved, at each line of `write`, and after it. Another
      one resumes. A crash is an exception here, so `finally` and `with` still run, `close` is called, and a missing
      `fsync` is not found.
    - Each commit is repeated, at once and after later ones.
    - A stale writer hangs before its `write`, or at any line of it, and wakes up after its successor has written more.

    A second run that is not resumed must then have its rows stored too, or be refused.

    Raises: AssertionError that names the trial and the rows; ValueError if there are too few items.
    """
    items = list(items)
    if len(items) < _BATCHES:
        raise ValueError(f"check_destination needs at least {_BATCHES} items, not {len(items)}")
    with TemporaryDirectory(prefix="streamweave-", ignore_cleanup_errors=True) as folder:
        _DestinationCheck(make, items, read, Path(folder)).run_all()


class _CrashError(BaseException):
    """Ends a `write` where it is. The destination's `except Exception` does not catch it."""


class _CodeLine(NamedTuple):
    """A line of the destination's code. `visit` is 1 when it runs for the first time, 2 for the second, and so on."""

    file: str
    number: int
    visit: int
    goes_back: bool
    """Whether a later line ran before it, as at the end of a `with` block. A crash there would skip its `__exit__`."""


class _DestinationHolder(DestinationSink):
    """The sink for a bare Destination."""

    def __init__(self, destination: Destination) -> None:
        super().__init__("sink")
        self._wrapped = destination

    def destination(self) -> Destination:
        return self._wrapped


def as_sink(made: Destination | DestinationSink) -> DestinationSink:
    """Return a sink, also for a bare Destination."""
    return made if isinstance(made, DestinationSink) else _DestinationHolder(made)


class _Process(Drive):
    """One life of a sink. It writes after each commit, as on a worker.

    `Drive` runs a node without an engine: `node` is the opened sink, `batch` gives it items, and `failures` collects
    those that it refuses. The sink's methods `finished`, `committed`, `woken` and `closed` are the engine's notices to
    it: the input has ended, a checkpoint is safe, a timer is due, the run is over.
    """

    def __init__(self, destination: Destination | DestinationSink, state: Any) -> None:
        super().__init__(
            as_sink(destination).on_epoch(shard=0, epoch=1)
        )  # the copy of the sink that a worker would run
        if state is not None:
            self.node.restore(state)

    def save(self, items: _Commit) -> Any:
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
        """Notify the sink that `state` is committed, so that it writes. Retry after a temporary error."""
        for attempts_left in reversed(range(_ATTEMPTS)):
            try:
                self.node.committed(state)
                break
            except Exception as error:
                if not attempts_left or not may_pass(error):
                    raise
        self.node.woken(self.node.clock.now())  # now it reports the rows that the write has refused

    @contextmanager
    def tracing(self, at_line: Callable[[_CodeLine], None]) -> Iterator[None]:
        """Call `at_line` before each line in the files that define the destination."""
        classes = type(self.node._driver._destination).__mro__  # the sink's driver holds the destination in use
        # Without `unwrap`, a decorator such as `contextmanager` would make its library a file of the destination.
        methods = (unwrap(each) for cls in classes for each in vars(cls).values() if isinstance(each, FunctionType))
        files = {method.__code__.co_filename for method in methods if isinstance(method, FunctionType)}
        visits: Counter[tuple[str, int]] = Counter()
        last_line_by_frame: dict[int, int] = {}

        def trace(frame: FrameType, event: str, _: object) -> Any:
            if event == "call":
                last_line_by_frame[id(frame)] = frame.f_lineno  # where a function begins, or a generator goes on
            elif event == "line":
                last_line = last_line_by_frame[id(frame)]
                if not (_LOOPS_LOSE_HANDLERS and frame.f_lineno == last_line):
                    last_line_by_frame[id(frame)] = frame.f_lineno
                    place = (frame.f_code.co_filename, frame.f_lineno)
                    visits[place] += 1
                    at_line(_CodeLine(*place, visits[place], goes_back=frame.f_lineno < last_line))
            return trace if frame.f_code.co_filename in files else None

        before = sys.gettrace()
        sys.settrace(trace)
        try:
            yield
        finally:
            sys.settrace(before)


class _DestinationTrial:
    """The checkpoints of one trial, and the process that takes them."""

    def __init__(self, make: Callable[[], Destination | DestinationSink], commits: list[_Commit]) -> None:
        self._make = make
        self.commits = commits
        self.saved: list[Any] = []
        """The state of the sink in each checkpoint so far."""
        self.refused = 0
        """How many items the sink has refused."""
        self.process = _Process(make(), None)

    def save(self) -> Any:
        """Take the next checkpoint, and return its state."""
        self.saved.append(self.process.save(self.commits[len(self.saved)]))
        self.refused += len(self.process.failures)
        self.process.failures.clear()
        return self.saved[-1]

    def commit_until(self, commits: int | None = None, *, repeats: bool = False) -> None:
        """Save and write until there are so many checkpoints; by default to the end.

        With `repeats`, all commits so far are written again after each one, the newest first.
        """
        target = len(self.commits) if commits is None else commits
        while len(self.saved) < target:
            self.process.write(self.save())
            if repeats:
                for state in reversed(self.saved):
                    self.process.write(state)

    def resume(self, *, rewrites: bool = True) -> _Process:
        """Begin another process at the last checkpoint, and return the one before.

        With `rewrites`, the new process repeats that checkpoint's write at once, and otherwise only with its next
        commit.
        """
        before = self.process
        self.process = _Process(self._make(), self.saved[-1] if self.saved else None)
        if rewrites and self.saved:
            self.process.write(self.saved[-1])
        return before

    def crash(self, *, rewrites: bool) -> None:
        """End the process, and resume in another."""
        self.process.node.closed()
        self.resume(rewrites=rewrites)


class _DestinationCheck:
    """Runs all trials, each in a new folder."""

    def __init__(
        self,
        make: Callable[[Path], Destination | DestinationSink],
        items: list[Any],
        read: Callable[[Path], Iterable[Any]],
        folder: Path,
    ) -> None:
        self._make = make
        self._items = items
        self._read = read
        self._folder = folder
        cuts = [len(items) * n // _BATCHES for n in range(_BATCHES + 1)]
        batches = [items[cuts[n] : cuts[n + 1]] for n in range(_BATCHES)]
        self._commits: list[_Commit] = [[], *batches, [], None]  # a run also has checkpoints without new items
        self._expected: tuple[Counter[str], int] = (Counter(), 0)
        """The stored rows and the number of refused items in a trial without faults."""

    def run_all(self) -> None:
        """Run the trial without faults, with all items in one commit, and then compare each scenario with it."""
        rows, refused = self._expected = self._outcome(_DestinationTrial.commit_until, [self._items, [], None])
        if not 0 < rows.total() <= len(self._items) - refused:
            raise AssertionError(
                f"read() returns {how_many(rows.total(), 'row')} after one write of {len(self._items)} items, of which "
                f"{refused} were refused"
            )
        self._try(f"in {_BATCHES} commits instead of one", _DestinationTrial.commit_until)
        self._try("when commits are repeated", partial(_DestinationTrial.commit_until, repeats=True))
        for number in range(len(self._commits)):
            self._try_commit(number)
        sampled_commits = (0, 2, len(self._commits) - 1)  # the first, one in the middle with items, and the last
        lines = [(number, line) for number in sampled_commits for line in self._lines_of(number)]
        # Crashes come first, because what two threads find depends on their timing.
        for when, scenario, places in (
            ("after a crash at", _crash_at, [(number, line) for number, line in lines if not line.goes_back]),
            ("when a stale writer has hung at", _hang_as_stale_writer, lines),
        ):
            for number, line in places:
                where = f"line {line.number} of {Path(line.file).name} in the write of commit {number + 1}"
                self._try(f"{when} {where}", partial(scenario, number, line))
        self._try_second_run()

    def _lines_of(self, number: int) -> list[_CodeLine]:
        """Return where to interrupt the write of a commit."""
        lines: list[_CodeLine] = []
        self._outcome(partial(_write_traced, number, lines.append), self._commits)
        return [line for line in lines if line.visit <= _MAX_VISITS]

    def _try_second_run(self) -> None:
        """Check that a new writer's rows are not taken for those of an earlier one. It may refuse to start."""
        first, second = self._commits[1], self._commits[_BATCHES]  # the first and the last batch of items
        alone, _ = self._outcome(_DestinationTrial.commit_until, [second, [], None])
        folder = Path(mkdtemp(prefix="trial_", dir=self._folder))
        self._outcome(_DestinationTrial.commit_until, [first, [], None], folder)
        both = outcome_of(partial(self._outcome, _DestinationTrial.commit_until, [second, [], None], folder))
        if both.exception() is not None:  # `outcome_of` returns a Future with the result or the error
            return  # the second run was refused, which is allowed
        stored, _ = both.result()
        if missing := alone - stored:
            raise AssertionError(
                f"in a second run that is not resumed: {how_many(missing.total(), 'row')} missing, such as "
                f"{min(missing)}; its rows count from 0 again, so keep a count for each pending.writer"
            )

    def _try_commit(self, number: int) -> None:
        """Try the crashes around commit `number` (from 0), and a stale writer that hangs before its write."""
        commit = f"commit {number + 1}"
        for rewrites in (True, False):
            self._try(f"after a crash before {commit} was saved", partial(_crash_unsaved, number, rewrites))
            self._try(f"after a crash between {commit} and its write", partial(_crash_unwritten, number, rewrites))
            self._try(f"after a crash right after the write of {commit}", partial(_crash_written, number, rewrites))
        self._try(f"when a stale writer wakes up with {commit}", partial(_hang_as_stale_writer, number, None))

    def _try(self, when: str, scenario: Callable[[_DestinationTrial], None]) -> None:
        """Run a trial with one scenario, and compare its outcome with the expected one. `when` names it in errors."""
        try:
            rows, refused = self._outcome(scenario, self._commits)
        except AssertionError:
            raise
        except Exception as error:
            raise AssertionError(f"{when}, the destination raises {show(error)}") from error
        expected, expected_refused = self._expected
        if rows != expected:
            parts = (("too many", rows - expected), ("missing", expected - rows))
            texts = [
                f"{how_many(difference.total(), 'row')} {what}, such as {min(difference)}"
                for what, difference in parts
                if difference
            ]
            raise AssertionError(f"{when}: {'; '.join(texts)}")
        if refused != expected_refused:
            raise AssertionError(
                f"{when}, {refused} items leave by the port error instead of {expected_refused}; a write that is "
                f"repeated must report the refused rows again"
            )

    def _outcome(
        self, scenario: Callable[[_DestinationTrial], None], commits: list[_Commit], folder: Path | None = None
    ) -> tuple[Counter[str], int]:
        """Play a scenario, finish the remaining commits, and return the stored rows and how many items were refused."""
        folder = folder or Path(mkdtemp(prefix="trial_", dir=self._folder))
        trial = _DestinationTrial(partial(self._make, folder), commits)
        trial.process.node._driver.check()  # as at the start of a run, the destination may refuse to begin
        try:
            scenario(trial)
            trial.commit_until()
        finally:
            trial.process.node.closed()
        return Counter(map(repr, self._read(folder))), trial.refused


def _write_traced(number: int, at_line: Callable[[_CodeLine], None], trial: _DestinationTrial) -> None:
    """Go on to commit `number` (from 0), and call `at_line` before each line of its write."""
    trial.commit_until(number)
    state = trial.save()
    with trial.process.tracing(at_line):
        trial.process.node.committed(state)
    trial.process.node.woken(trial.process.node.clock.now())


def _crash_unsaved(number: int, rewrites: bool, trial: _DestinationTrial) -> None:
    """Crash after the sink has taken the items of a commit, but before the checkpoint is saved."""
    trial.commit_until(number)
    trial.process.save(trial.commits[number])
    trial.crash(rewrites=rewrites)


def _crash_unwritten(number: int, rewrites: bool, trial: _DestinationTrial) -> None:
    """Crash after a checkpoint is saved, but before its write."""
    trial.commit_until(number)
    trial.save()
    is_last = number == len(trial.commits) - 1  # then no later commit would write its rows
    trial.crash(rewrites=rewrites or is_last)


def _crash_written(number: int, rewrites: bool, trial: _DestinationTrial) -> None:
    """Crash right after the write of a commit."""
    trial.commit_until(number + 1)
    trial.crash(rewrites=rewrites)


def _crash_at(number: int, line: _CodeLine, trial: _DestinationTrial) -> None:
    """Crash at one line of the write of a commit."""

    def crash(at: _CodeLine) -> None:
        if at == line:
            raise _CrashError

    with suppress(_CrashError):
        _write_traced(number, crash, trial)
    trial.crash(rewrites=True)


def _hang_as_stale_writer(number: int, line: _CodeLine | None, trial: _DestinationTrial) -> None:
    """Make a process hang at a line of a write (None: before it), while its successor writes this commit and more."""
    trial.commit_until(number)
    state = trial.save()
    stale = trial.process
    successor: list[Future[None]] = []  # gets the outcome of the successor's thread, once that is started

    def run_successor() -> None:
        trial.resume()
        trial.commit_until(min(number + 3, len(trial.commits) - 1))  # two more commits, but not the last
        trial.process.node.closed()

    def hang(at: _CodeLine | None) -> None:
        if at == line and not successor:
            successor.append(in_thread(run_successor, "successor of a stale writer"))
            # Within a write, do not wait for ever: the successor may need a lock that the stale writer holds.
            wait(successor, timeout=None if at is None else _HANG_SECONDS)

    hang(None)  # hangs here, before the write, only if `line` is None
    with suppress(Exception), stale.tracing(hang):  # a stale writer may be refused
        stale.node.committed(state)
    stale.node.closed()
    for future in successor:
        future.result()
    trial.resume()  # repeats the last write, which doubles rows if the stale writer has lowered the count
