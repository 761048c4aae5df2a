"""WorkerProcess: one child process of a `Map` with `on="processes"`. Start it, talk to it, and find out why it died.

A worker thread owns the process, and talks to it through its stdin and stdout. Each message is one byte for its kind,
followed by pickled data. The parent sends `sys.path`, then the function, and then lists of items. The child, which runs
`map_process.py`, answers each list with its results, in order.
"""

from __future__ import annotations

import os
import pickle
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.helpers.showing import show_error, show_text
from streamweave_lab.operators import map_process as worker
from streamweave_lab.operators.function_base import refusing_coroutines
from streamweave_lab.operators.map import as_bytes

_END_SECONDS = 2.0
"""How long a process may take to end before it is killed."""
_PIPE_BYTES = 2**20
"""Pipes are large, because each system call releases the GIL, and a busy event loop may keep it for a while."""
_MOST_STARTS = 3
"""Give up if this many processes in a row die while they load the function."""


class WorkerGoneError(Exception):
    """The process has ended. `how` continues a sentence that begins with "it". `pid` is 0 if there is no process."""

    def __init__(self, pid: int, how: str) -> None:
        self.pid = pid
        self.how = how
        super().__init__(f"worker process {pid} {how}")


class NotPickledError(Exception):
    """One side could not pickle or unpickle something."""

    def __init__(self, error: Exception) -> None:
        self.error = error
        super().__init__(show_error(error))


class UnfitError(RuntimeError):
    """No worker process can load the function."""


class WorkerFunction:
    """The user's function, and its pickled form if it is sent to a process."""

    def __init__(self, function: Callable[[Any], Any], for_process: bool) -> None:
        self.function = function
        self.checked_function = refusing_coroutines("Map", function)
        """The function, wrapped to raise an error if it returns a coroutine."""
        self.body = as_bytes(function) if for_process else b""
        """The pickled function; empty if it runs in threads."""


class WorkerProcess:
    """Starts a process when one is needed. Only `kill` may be called from several threads.

    The process has a session of its own, so neither Ctrl-C in a terminal nor "Interrupt kernel" reaches it. It ends by
    itself when this process has ended. It is not a fork and runs nothing of `__main__`.
    """

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._loaded: WorkerFunction | None = None
        """The function that the present process has loaded."""
        self._lock = threading.Lock()
        self._killed = False
        """Set by `kill`. No process is started after that."""

    def send(self, program: WorkerFunction, items: list[Any]) -> None:
        """Send items, and before them the function if the process does not have it.

        Raises: WorkerGoneError; UnreadableError if an item cannot be pickled, and then nothing was sent.
        """
        try:
            body = as_bytes(items)
        except user_failure() as error:
            raise NotPickledError(_pickling_error(error)) from error
        if self._loaded is not program:
            self._load(program)
        self._write(worker.ITEMS, body)

    def outcome(self) -> tuple[list[Any], list[tuple[int, BaseException]], float, list[float]]:
        """Wait for the answer to the oldest list of items: results, errors by index, and seconds in all and for each.

        Raises: WorkerGoneError, NotPickledError.
        """
        frame = self._read()
        try:
            content = pickle.loads(memoryview(frame)[1:])  # noqa: S301 - from the process that was started here
        except user_failure() as error:
            raise NotPickledError(_pickling_error(error)) from error
        if frame[0] == worker.UNREADABLE:
            raise NotPickledError(content)
        out, failed, seconds, durations = content
        return out, failed, seconds, durations

    def replace_if_dead(self, report: Callable[[WorkerGoneError], None]) -> None:
        """Start another process if this one died while it had nothing to do, and `report` that."""
        program = self._loaded
        if program is not None and self._process is not None and self._process.poll() is not None:
            gone = self.reap()
            if gone is not None and not self._killed:
                report(gone)
                with suppress(WorkerGoneError):
                    self._load(program)

    def kill(self) -> None:
        """End the process and everything it has started. From any thread."""
        with self._lock:
            self._killed = True
            self._kill()

    def discard(self) -> None:
        """End this process. The next `send` starts another."""
        with self._lock:
            self._kill()
        self.reap()

    def end(self, at_once: bool) -> None:
        """End the process, and let it finish first unless `at_once`."""
        if self._process is None:
            return
        if not at_once:
            self._write(worker.END)
            with suppress(subprocess.TimeoutExpired):
                self._process.wait(_END_SECONDS)
        self._kill()
        self.reap()

    def reap(self) -> WorkerGoneError | None:
        """Clean up after a process that has ended or is about to. Return why it ended."""
        process = self._process
        self._process = None
        self._loaded = None
        if process is None:
            return None
        try:
            process.wait(_END_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        for stream in (process.stdin, process.stdout):
            assert stream is not None  # noqa: S101 - both are pipes
            with suppress(OSError):
                stream.close()
        return WorkerGoneError(process.pid, _describe_exit(process.returncode))

    def _load(self, program: WorkerFunction) -> None:
        """Have a process load the function, and start one if there is none. Raises: UnfitError."""
        for _ in range(_MOST_STARTS):
            if self._process is None:
                self._start()
            try:
                self._write(worker.PROGRAM, program.body)
                answer = self._read()
            except WorkerGoneError as error:
                if self._killed:
                    raise
                gone = error
                continue
            if answer[0] == worker.UNREADABLE:
                error_there = pickle.loads(memoryview(answer)[1:])  # noqa: S301 - as above
                raise UnfitError(
                    f"a worker process cannot load the function: {show_error(error_there)}"
                ) from error_there
            self._loaded = program
            return
        raise UnfitError(
            f"{_MOST_STARTS} worker processes in a row died while loading the function; the last {gone.how}"
        )

    def _start(self) -> None:
        with self._lock:
            if self._killed:
                raise WorkerGoneError(0, "was not started, because the run has ended")
            self._process = subprocess.Popen(  # noqa: S603 - this interpreter, and a file of this package
                [sys.executable, "-P", worker.__file__],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                bufsize=_PIPE_BYTES,
                pipesize=_PIPE_BYTES,
                start_new_session=True,
            )
        self._write(worker.PATH, pickle.dumps(sys.path))

    def _write(self, kind: int, body: bytes = b"") -> None:
        process = self._process
        if process is None or process.stdin is None:
            raise WorkerGoneError(0, "had ended before")
        try:
            worker.write(process.stdin, kind, body)  # type: ignore[arg-type]  # the pipe is a buffered stream
        except OSError:
            raise self._gone_error() from None

    def _read(self) -> bytes:
        process = self._process
        if process is None or process.stdout is None:
            raise WorkerGoneError(0, "had ended before")
        try:
            return worker.read(process.stdout)  # type: ignore[arg-type]  # the pipe is a buffered stream
        except (EOFError, OSError):
            raise self._gone_error() from None

    def _gone_error(self) -> WorkerGoneError:
        """Clean up after a broken pipe, and return the error that says how the process ended."""
        return self.reap() or WorkerGoneError(0, "had ended before")

    def _kill(self) -> None:
        process = self._process
        if process is not None and process.returncode is None:
            with suppress(OSError):
                if hasattr(os, "killpg"):
                    os.killpg(process.pid, signal.SIGKILL)
                else:
                    process.kill()


def _describe_exit(code: int | None) -> str:
    """Return how a process ended, in words. A negative exit code is the number of a signal."""
    if code is None or code >= 0:
        return f"ended with exit code {code}"
    try:
        return f"was ended by {signal.Signals(-code).name}"
    except ValueError:
        return f"was ended by signal {-code}"


def _pickling_error(error: BaseException) -> Exception:
    return TypeError(f"cannot be sent to or from a worker process: {show_text(error)}")
