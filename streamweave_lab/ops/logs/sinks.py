"""The destinations of log lines, called sinks: a file, a text stream or a function.

`open_sink` turns what the user has named into an object with `write(line)` and `close()`, which the log's writer
thread calls. The last part protects a service from its own standard error, which may be a full disk or a closed pipe.
"""

from __future__ import annotations

import contextlib
import io
import os
import select
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from streamweave_lab.helpers.showing import printable
from streamweave_lab.ops.logs.journal import for_journal
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.system_files import is_file_at


class Stream(Protocol):
    """A text stream, such as `sys.stderr` or an open file."""

    def write(self, text: str, /) -> object:
        """Write text."""

    def flush(self) -> object:
        """Write what the stream still buffers."""


Sink = str | os.PathLike[str] | Stream | Callable[[str], object]
"""The types that a user may give as the destination of a log."""


def open_sink(sink: Sink) -> FileSink | FunctionSink:
    """Return the sink, ready to be written to. Raises: TypeError for another type; OSError if a file cannot be opened.

    Its `write` takes a line without the line break, and may block or raise. Its `name` is for messages.

    Standard output and error are written through their file descriptors, without Python's buffer. Otherwise a thread
    that writes to a pipe which nobody reads would keep the buffer's lock, and the interpreter would abort at its end.
    """
    if isinstance(sink, str | os.PathLike):
        return FileSink(Path(sink))
    if callable(sink):
        return FunctionSink(_name_for_messages(sink, "__qualname__"), sink)
    if not hasattr(sink, "write"):
        raise TypeError(f"a log goes to a path, a text stream or a function, not to {sink!r}")
    stream = sink.stream if isinstance(sink, SafeStream) else sink
    is_standard = stream is sys.__stdout__ or stream is sys.__stderr__
    if is_standard and isinstance(stream, io.TextIOWrapper) and not _is_windows_console(stream):
        with contextlib.suppress(OSError, ValueError):  # it has no file, as under pythonw
            stream.flush()
            return FileSink(str(stream.name), os.dup(stream.fileno()))

    def write(line: str) -> None:
        stream.write(line + "\n")
        stream.flush()

    return FunctionSink(_name_for_messages(stream, "name"), write)


def _is_windows_console(stream: io.TextIOWrapper) -> bool:
    """Return whether the stream is a console of Windows, which would misread UTF-8 written to its descriptor."""
    return sys.platform == "win32" and not stream.closed and stream.isatty()


def _name_for_messages(sink: object, attribute: str) -> str:
    return str(getattr(sink, attribute, None) or type(sink).__name__)


@dataclass
class FunctionSink:
    """Calls a function with each line."""

    name: str
    write: Callable[[str], object]

    def close(self) -> None:
        """Do nothing."""


_APPEND_FLAGS = os.O_WRONLY | os.O_APPEND | os.O_CREAT | getattr(os, "O_CLOEXEC", 0) | getattr(os, "O_BINARY", 0)


class FileSink:
    """Appends to a file. Each line is one write, so several processes may share the file.

    A file that was moved away, as logrotate does, is created again. A named pipe is opened by the first line, because
    opening one waits for a reader.
    """

    def __init__(self, path: Path | str, file: int | None = None) -> None:
        """Open `path`, or use the open descriptor `file`, which `close` closes."""
        self.name = str(path)
        self._path = Path(path) if file is None else None
        """None if a descriptor was given, which cannot be opened again."""
        self._descriptor = file
        """The descriptor; None while the file is not open."""
        self._has_half_line = False
        """Whether the file ends in a line that was written only in part."""
        if self._path is not None and not self._path.is_fifo():
            self._descriptor = self._open()

    def write(self, line: str) -> None:
        """Write a line. If a full disk has cut off the line before, end that one first."""
        if self._descriptor is None or self._was_moved(self._descriptor):
            self.close()
            self._descriptor = self._open()
            self._has_half_line = False
        if self._has_half_line:
            line = "\n" + line
        unwritten = memoryview((line + "\n").encode())
        while unwritten:
            written = _write_some(self._descriptor, unwritten)
            unwritten = unwritten[written:]
            self._has_half_line = bool(unwritten)

    def close(self) -> None:
        """Close the file."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _was_moved(self, file: int) -> bool:
        """Return whether the path no longer leads to the open file."""
        if self._path is None:
            return False
        return not is_file_at(self._path, file)

    def _open(self) -> int:
        with explain_errors(self.name, "opened", what="a log"):
            return os.open(self.name, _APPEND_FLAGS, 0o666)


def _write_some(file: int, data: memoryview) -> int:
    """Write, and return how many bytes were taken: at least one."""
    while True:
        try:
            return os.write(file, data)
        except BlockingIOError:  # another process has made the terminal or pipe non-blocking
            select.select([], [file], [])


# --- Standard error ---


class SafeStream(io.TextIOBase):
    """Writes to the file of `stream` without a buffer, and drops text that cannot be written."""

    def __init__(self, stream: io.TextIOWrapper) -> None:
        self.stream = stream
        self._descriptor = os.dup(stream.fileno())

    @property
    def encoding(self) -> str:  # type: ignore[override]  # the base class declares a writable attribute
        """Return the encoding of `stream`."""
        return self.stream.encoding

    def writable(self) -> bool:
        """Return True."""
        return True

    def fileno(self) -> int:
        """Return the descriptor, which is not that of `stream`."""
        return self._descriptor

    def isatty(self) -> bool:
        """Return whether the file is a terminal."""
        return os.isatty(self._descriptor)

    def write(self, text: str) -> int:
        """Write the text. If that fails, drop the rest."""
        unwritten = memoryview(text.encode(self.encoding, "backslashreplace"))
        with contextlib.suppress(OSError):
            while unwritten:
                unwritten = unwritten[os.write(self._descriptor, unwritten) :]
        return len(text)


def make_stderr_safe() -> None:
    """Replace `sys.stderr`, so that a full disk or a closed pipe does not end a service.

    Does nothing if `sys.stderr` was replaced already, is not a file, or is a console of Windows.
    """
    stream = sys.stderr
    if stream is not sys.__stderr__ or not isinstance(stream, io.TextIOWrapper) or _is_windows_console(stream):
        return
    with contextlib.suppress(OSError, ValueError):
        stream.flush()
        sys.stderr = SafeStream(stream)


def write_to_stderr(sentence: str) -> None:
    """Write a sentence to the standard error of the process, if that is possible at once. May be called anywhere."""
    with contextlib.suppress(OSError, ValueError, AttributeError):
        file = sys.__stderr__.fileno()  # type: ignore[union-attr]  # None under pythonw
        with contextlib.suppress(OSError, ValueError):  # outside Unix, only sockets can be selected
            _, writable, _ = select.select([], [file], [], 0)
            if not writable:
                return
        os.write(file, for_journal(f"streamweave_lab: {printable(sentence)}\n", "warning").encode())
