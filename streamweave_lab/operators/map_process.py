"""The program of a worker process: it calls a function for every item that it is sent.

Run as a script, this file is that process. It imports nothing of this package, so that a new worker starts at once.
Frames travel on its stdin and stdout, each after its length. Whatever the function prints goes to stderr.
"""

from __future__ import annotations

import os
import pickle
import signal
import struct
import sys
import threading
import traceback
from collections.abc import Callable, Iterable
from importlib import import_module
from queue import SimpleQueue
from timeit import default_timer
from types import CoroutineType
from typing import Any, BinaryIO

Outcome = tuple[list[Any], list[tuple[int, Any]]]
"""The results of the function, in order; and the items that failed: the index of each, ascending, and the error."""

LENGTH = struct.Struct("!Q")
PATH, PROGRAM, ITEMS, END = b"PFIE"
"""The first byte of a frame to a worker: the import path, the function, items, and the end."""
READY, OUTCOME, UNREADABLE = b"RON"
"""The first byte of a worker's answer. After UNREADABLE comes the error that the worker met when it read the frame."""

_TRACEBACK = 4000
"""Characters of a traceback that are sent, counted from its end."""


def call_each(f: Callable[[Any], Any], items: Iterable[Any]) -> Outcome:
    """Call `f` once for every item. Any exception makes the item fail, even SystemExit; only Ctrl-C is raised."""
    out: list[Any] = []
    failed: list[tuple[int, BaseException]] = []
    for item in items:
        try:
            out.append(f(item))
        except KeyboardInterrupt:
            raise
        except StopIteration as error:  # an iterator would take this error for the end of its items
            instead = RuntimeError("the function raised StopIteration").with_traceback(error.__traceback__)
            failed.append((len(out) + len(failed), instead))
        except BaseException as error:
            failed.append((len(out) + len(failed), error))
    return out, failed


def read(stream: BinaryIO) -> bytes:
    """Return the next frame. Raises: EOFError if the other process is gone."""
    head = stream.read(LENGTH.size)
    if len(head) < LENGTH.size:
        raise EOFError
    body = stream.read(LENGTH.unpack(head)[0])
    if len(body) < LENGTH.unpack(head)[0]:
        raise EOFError
    return body


def write(stream: BinaryIO, kind: int, body: bytes = b"") -> None:
    """Send a frame. Raises: OSError if the other process is gone."""
    stream.write(LENGTH.pack(len(body) + 1) + bytes((kind,)))
    stream.write(body)
    stream.flush()


def own_modules_first(path: list[str]) -> list[str]:
    """Return the search path of a program for a process that it starts: Python's own modules first, the rest as it was.

    A program has usually imported Python's modules before it adds a folder to its path. In a new process, a file of
    that folder with a name like `queue.py` would otherwise take the place of Python's module.
    """
    library = os.path.dirname(os.__file__)  # noqa: PTH120 - pathlib would be one more import for each new worker
    own = [each for each in path if each in (library, os.path.join(library, "lib-dynload"))]  # noqa: PTH118 - as above
    return own + [each for each in path if each not in own]


def _main() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C and "Interrupt kernel" are for the run, which ends us
    source = os.fdopen(os.dup(0), "rb")
    answers = os.fdopen(os.dup(1), "wb")
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    sys.path[:] = own_modules_first(pickle.loads(read(source)[1:]))  # noqa: S301 - from the process that started this one
    frames: SimpleQueue[bytes | None] = SimpleQueue()
    # Reading never waits for the function. Otherwise both processes could hang, each writing into a full pipe.
    threading.Thread(target=_listen, args=(source, frames), daemon=True).start()
    try:
        _serve(frames, answers)
    except BrokenPipeError:
        os._exit(1)  # the process that started us is gone, and `_listen` may not have noticed yet


def _listen(source: BinaryIO, frames: SimpleQueue[bytes | None]) -> None:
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
    function: Callable[[Any], Any] = repr
    while (frame := frames.get()) is not None:
        try:
            content = pickle.loads(memoryview(frame)[1:])  # noqa: S301 - from the process that started this one
        except BaseException as error:
            write(answers, UNREADABLE, _error_as_bytes(error))
        else:
            if frame[0] == PROGRAM:
                function = content
                write(answers, READY)
            else:
                began = default_timer()  # real time, even if the run's own time is virtual
                outcome = call_each(function, content)
                write(answers, OUTCOME, _as_bytes(*outcome, default_timer() - began))


def _as_bytes(out: list[Any], failed: list[tuple[int, BaseException]], seconds: float) -> bytes:
    failed = [(index, _portable(error)) for index, error in failed]
    try:
        return _dump((out, failed, seconds))
    except BaseException:  # a result's own __reduce__ may raise anything
        return _dump((*_without_unpicklable(out, failed), seconds))


def _without_unpicklable(out: list[Any], failed: list[tuple[int, BaseException]]) -> Outcome:
    """Turn each result that cannot be pickled into a failure of its item."""
    errors, results = dict(failed), iter(out)
    kept: list[Any] = []
    for index in range(len(out) + len(failed)):
        if index not in errors:
            result = next(results)
            try:
                _dump(result)
                kept.append(result)
            except BaseException as error:
                errors[index] = _unpicklable(result, error)
    return kept, sorted(errors.items())


def _unpicklable(result: Any, error: BaseException) -> Exception:
    if type(result) is not CoroutineType:
        return TypeError(f"the result cannot be sent back from a worker process: {_text(error)}")
    refusal: Exception = import_module("streamweave_lab.graph.checks.user_functions").not_awaited_error("Map", result)
    return refusal


def _text(error: BaseException) -> str:
    """Return `str(error)`, or only its type if that raises, as for a KeyError whose key has a broken `repr`."""
    try:
        return str(error)
    except BaseException:
        return type(error).__name__


def _portable(error: BaseException) -> BaseException:
    """Return the error with its traceback as a note, because pickling loses the traceback itself."""
    said = "".join(traceback.format_exception(error))[-_TRACEBACK:].rstrip()
    for one in (error, RuntimeError(f"{type(error).__name__}: {_text(error)}")):
        try:
            one.add_note(f"In worker process {os.getpid()}:\n{said}")
            pickle.loads(_dump(one))  # noqa: S301 - our own bytes
        except BaseException:  # noqa: S112 - try the simpler one
            continue
        return one
    return RuntimeError(f"{type(error).__name__}, which cannot be sent back from a worker process")


def _error_as_bytes(error: BaseException) -> bytes:
    return _dump(_portable(error))


def _dump(content: Any) -> bytes:
    """Pickle with cloudpickle, because the classes of a notebook cannot be found by name, and must stay the same."""
    dumped: bytes = import_module("cloudpickle").dumps(content, protocol=5)
    return dumped


if __name__ == "__main__":
    _main()
