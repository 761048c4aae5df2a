"""The program of a worker process of `Map(workers=…)`: it calls a function for every item that it is sent.

Run as a script, this file is that process. It imports nothing of this package at its start, so that it starts at once.
The engine imports the file too, for `call_each` and the protocol.

Frames travel on the worker's stdin and stdout. Each is a length, one byte for its kind, and a pickle. The worker gets
PATH first, then PROGRAM, which it answers with READY, then any number of ITEMS, each answered with an OUTCOME, and at
last END. A later PROGRAM replaces the function. Whatever the function prints goes to stderr.
"""

from __future__ import annotations

import os
import pickle
import signal
import struct
import sys
import threading
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from importlib import import_module
from queue import SimpleQueue
from timeit import default_timer
from types import CoroutineType
from typing import Any, BinaryIO

Outcome = tuple[list[Any], list[tuple[int, Any]]]
"""The results of the function, in order; and the items that failed: the index of each, ascending, and the error."""

_MOST_TIMED = 128
"""The calls of a larger batch are so quick that timing each would slow them down."""

LENGTH = struct.Struct("!Q")
PATH, PROGRAM, ITEMS, END = b"PFIE"
"""The first byte of a frame to a worker: the import path, the function, items, and the end."""
READY, OUTCOME, UNREADABLE = b"RON"
"""The first byte of a worker's answer. After UNREADABLE comes the error that the worker met when it read the frame."""

_MAX_TRACEBACK_CHARACTERS = 4000
"""Characters of a traceback that are sent, counted from its end."""


def timed(items: Iterable[Any], count: int, durations: list[float]) -> Iterable[Any]:
    """Return `count` items for `call_each`. Unless they are many, the seconds of each call are added to `durations`."""

    def timing() -> Iterator[Any]:
        for item in items:
            began = default_timer()
            yield item
            durations.append(default_timer() - began)

    return timing() if count <= _MOST_TIMED else items


def call_each(
    f: Callable[[Any], Any],
    items: Iterable[Any],
    stops_at: Callable[[Any, BaseException], bool] | None = None,
    so_far: Outcome | None = None,
) -> Outcome:
    """Call `f` once for every item. Any exception makes the item fail, even SystemExit; only Ctrl-C is raised.

    `stops_at` is asked first. If it returns True for an item and its error, the calls end before that item.
    `so_far` is the outcome of earlier items, which grows with each call.
    """
    out, failed = so_far or ([], [])
    for item in items:
        try:
            out.append(f(item))
        except BaseException as error:
            if stops_at is not None and stops_at(item, error):
                break
            if issubclass(type(error), KeyboardInterrupt):
                raise
            if issubclass(type(error), StopIteration):  # an iterator would take this error for the end of its items
                error = RuntimeError("the function raised StopIteration").with_traceback(error.__traceback__)
            failed.append((len(out) + len(failed), error))
    return out, failed


def read(stream: BinaryIO) -> bytes:
    """Return the next frame: the byte for its kind, and its body. Raises: EOFError if the other process is gone."""
    head = stream.read(LENGTH.size)
    if len(head) < LENGTH.size:
        raise EOFError
    (length,) = LENGTH.unpack(head)
    body = stream.read(length)
    if len(body) < length:
        raise EOFError
    return body


def write(stream: BinaryIO, kind: int, body: bytes = b"") -> None:
    """Send a frame. Raises: OSError if the other process is gone."""
    stream.write(LENGTH.pack(len(body) + 1) + bytes((kind,)))
    stream.write(body)
    stream.flush()


def own_modules_first(path: list[str]) -> list[str]:
    """Return the import path for a new process: Python's standard library first, and the rest in its order.

    A program has usually imported the standard modules before it adds a folder to its path. In a new process, a file of
    that folder with a name like `queue.py` would otherwise take the place of the standard module.
    """
    library = os.path.dirname(os.__file__)  # noqa: PTH120 - pathlib would be one more import for each new worker
    extensions = os.path.join(library, "lib-dynload")  # noqa: PTH118 - as above
    standard = [folder for folder in path if folder in (library, extensions)]
    return standard + [folder for folder in path if folder not in standard]


def _main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C and "Interrupt kernel" are for the run, which ends us
    # The pipes move to private descriptors, so that the function cannot disturb them: its stdin is empty, and its
    # stdout is stderr.
    source = os.fdopen(os.dup(0), "rb")
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    path_frame = read(source)
    sys.path[:] = own_modules_first(pickle.loads(path_frame[1:]))  # noqa: S301 - from the process that started this one
    frames: SimpleQueue[bytes | None] = SimpleQueue()
    # Reading never waits for the function. Otherwise both processes could hang, each writing into a full pipe.
    threading.Thread(target=_listen, args=(source, frames), daemon=True).start()
    try:
        _serve(frames, answers)
    except BrokenPipeError:
        os._exit(1)  # the process that started us is gone, and `_listen` may not have noticed yet


def _listen(source: BinaryIO, frames: SimpleQueue[bytes | None]) -> None:
    """Put each frame that arrives into `frames`, and None at the end. This runs in its own thread."""
    while True:
        try:
            frame = read(source)
        except (EOFError, OSError):
            os._exit(1)  # the process that started us is gone, and the function may never return
        if frame[0] == END:
            frames.put(None)
            return
        frames.put(frame)


def _serve(frames: SimpleQueue[bytes | None], answers: BinaryIO) -> None:
    """Answer each frame, until the end."""
    function: Callable[[Any], Any] = repr  # a placeholder until PROGRAM arrives
    while (frame := frames.get()) is not None:
        try:
            content = pickle.loads(memoryview(frame)[1:])  # noqa: S301 - from the process that started this one
        except BaseException as error:
            write(answers, UNREADABLE, _dump(_portable(error)))
        else:
            if frame[0] == PROGRAM:
                function = content
                write(answers, READY)
            else:
                began = default_timer()  # real time, even if the run's own time is virtual
                durations: list[float] = []
                outcome = call_each(function, timed(content, len(content), durations))
                write(answers, OUTCOME, _outcome_as_bytes(*outcome, default_timer() - began, durations))


def _outcome_as_bytes(out: list[Any], failed: list[tuple[int, BaseException]], *seconds: object) -> bytes:
    """Pickle the body of an OUTCOME: the results, the failures, and the seconds of all calls and of each."""
    failed = [(index, _portable(error)) for index, error in failed]
    try:
        return _dump((out, failed, *seconds))
    except BaseException:  # a result's own __reduce__ may raise anything
        return _dump((*_without_unpicklable(out, failed), *seconds))


def _without_unpicklable(out: list[Any], failed: list[tuple[int, BaseException]]) -> Outcome:
    """Turn each result that cannot be pickled into a failure of its item."""
    errors = dict(failed)
    results = iter(out)
    picklable: list[Any] = []
    for index in range(len(out) + len(failed)):
        if index not in errors:
            result = next(results)
            try:
                _dump(result)
                picklable.append(result)
            except BaseException as error:
                errors[index] = _unpicklable_error(result, error)
    return picklable, sorted(errors.items())


def _unpicklable_error(result: Any, error: BaseException) -> Exception:
    if type(result) is not CoroutineType:
        return TypeError(f"the result cannot be sent back from a worker process: {_error_text(error)}")
    refusal: Exception = import_module("streamweave_lab.graph.checks.user_functions").not_awaited_error("Map", result)
    return refusal


def _error_text(error: BaseException) -> str:
    """Return `str(error)`, or only its type if that raises, as for a KeyError whose key has a broken `repr`."""
    try:
        return str(error)
    except BaseException:
        return type(error).__name__


def _portable(error: BaseException) -> Any:
    """Return what is unpickled as this error: itself if its text survives that, else the error as a store keeps it.

    Its traceback becomes a note, because pickling loses the traceback itself.
    """
    traceback_text = "".join(traceback.format_exception(error))[-_MAX_TRACEBACK_CHARACTERS:].rstrip()
    with suppress(BaseException):
        error.add_note(f"In worker process {os.getpid()}:\n{traceback_text}")
    for candidate in (error, _AsStored(error)):
        with suppress(BaseException):  # try the simpler one
            if _error_text(pickle.loads(_dump(candidate))) == _error_text(error):  # noqa: S301 - our own bytes
                return candidate
    return RuntimeError(f"{type(error).__name__}, which cannot be sent back from a worker process")


class _AsStored:
    """Is unpickled as an error without the attributes that cannot be stored."""

    def __init__(self, error: BaseException) -> None:
        self._error = error

    def __reduce__(self) -> Any:
        return import_module("streamweave_lab.state.codec.codec").reduced_error(self._error)


def _dump(content: Any) -> bytes:
    """Pickle with cloudpickle, which can also send back instances of a notebook's classes as the same classes."""
    dumped: bytes = import_module("cloudpickle").dumps(content, protocol=5)
    return dumped


if __name__ == "__main__":
    _main()
