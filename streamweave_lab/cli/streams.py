"""Make the standard streams of the command safe, so that a closed or full one gives a proper exit code.

`whole_process` wraps the whole command. Before it, closed streams are replaced and encodings are set. Standard output
is also wrapped so that its errors can be told from those of other files: they have `OUTPUT` as their `filename`.
The code that catches such an error calls `output_lost` to get the exit code.
"""

from __future__ import annotations

import errno
import io
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import click

from streamweave_lab.cli.service.early_signals import TRY_AGAIN, handle_early_signals

BROKEN_PIPE_CODE = 128 + getattr(signal, "SIGPIPE", 13)
"""The exit code when the reader of our pipe is gone, as after `| head`. Shells report it for a death by SIGPIPE."""
OUTPUT = "standard output"
"""The `filename` of errors from writing to standard output."""

_STREAMS = (("stdin", "r"), ("stdout", "w"), ("stderr", "w"))
"""The name and mode of each standard stream, in the order of their file descriptors."""


@contextmanager
def whole_process() -> Iterator[None]:
    """Run the command inside this block, and end the process with an exit code that also covers lost output."""
    handle_early_signals()  # for signals that come while the command still starts
    open_missing_streams()
    from streamweave_lab.ops.logs.sinks import make_stderr_safe

    set_encodings()
    make_stderr_safe()  # from here on, a full disk or a closed pipe on stderr does not end the process
    tag_output_errors()
    code: Any = 0
    try:
        yield
    except SystemExit as ended:
        code = ended.code
    except OSError as error:  # raised by click while it writes a help text
        if error.filename != OUTPUT:
            raise
        code = output_lost(error)
    sys.exit(flush_output(code))


def open_missing_streams() -> None:
    """Connect standard streams that were closed, as with `2>&-`, to the null device.

    Otherwise the next file that is opened gets their number, and what is meant for the stream is written into it.
    """
    for descriptor, (name, mode) in enumerate(_STREAMS):
        if getattr(sys, name) is not None:
            continue
        null_device = os.open(os.devnull, os.O_RDWR)
        if null_device != descriptor and not _is_open(descriptor):
            os.dup2(null_device, descriptor)
            os.close(null_device)
            null_device = descriptor
        stream = os.fdopen(null_device, mode, encoding="utf-8", errors="backslashreplace")
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def set_encodings() -> None:
    """Let standard output and error take any character. On Windows, pipes and files get UTF-8 instead of cp1252."""
    for stream in (sys.stdout, sys.stderr):
        if not isinstance(stream, io.TextIOWrapper) or stream.encoding.lower() == "utf-8":
            continue
        if sys.platform == "win32" and "PYTHONIOENCODING" not in os.environ:  # the user has not chosen this encoding
            stream.reconfigure(encoding="utf-8", errors="backslashreplace")
        else:
            errors = "backslashreplace" if stream.errors == "strict" else stream.errors
            stream.reconfigure(encoding=stream.encoding, errors=errors)


class _TaggedOutput(io.FileIO):
    """Standard output whose errors have `OUTPUT` as their file name."""

    def write(self, data: Any) -> int:
        try:
            return super().write(data)
        except OSError as error:
            error.filename = OUTPUT
            raise


def tag_output_errors() -> None:
    """Wrap `sys.stdout` so that its errors have `OUTPUT` as file name, also those of a `print` in user code."""
    stream = sys.stdout
    buffer = getattr(stream, "buffer", None)
    raw = getattr(buffer, "raw", buffer)  # with `python -u`, the buffer is the raw file itself
    if not isinstance(stream, io.TextIOWrapper) or type(raw) is not io.FileIO:
        return  # a Windows console, or a stream that replaces standard output
    stream.flush()
    tagged: Any = _TaggedOutput(raw.fileno(), "w", closefd=False)
    sys.stdout = io.TextIOWrapper(
        tagged if raw is buffer else io.BufferedWriter(tagged),
        encoding=stream.encoding,
        errors=stream.errors,
        line_buffering=stream.line_buffering,
        write_through=stream.write_through,
    )


def flush_output(code: Any) -> Any:
    """Flush standard output. Returns `code`; if that is 0 and the flush fails, the exit code for lost output.

    If the flush failed only when Python exits, the exit code would be 120, whatever the result of the command.
    """
    try:
        sys.stdout.flush()
    except OSError as error:
        return code or output_lost(error)
    return code


def output_lost(error: OSError) -> int:
    """Report that standard output cannot be written, unless its reader is gone. Returns the exit code."""
    # Python flushes again when it exits, and that must succeed. So send the rest to the null device.
    with suppress(OSError, ValueError):
        null_device = os.open(os.devnull, os.O_WRONLY)
        os.dup2(null_device, sys.stdout.fileno())
        os.close(null_device)
    # Windows reports a pipe without a reader as EINVAL.
    if isinstance(error, BrokenPipeError) or (sys.platform == "win32" and error.errno == errno.EINVAL):
        return BROKEN_PIPE_CODE
    with suppress(OSError, ValueError):
        click.echo(f"streamweave-lab: {OUTPUT} cannot be written: {error.strerror}", err=True)
    return TRY_AGAIN  # 75, for a command that may succeed later


def _is_open(descriptor: int) -> bool:
    try:
        os.fstat(descriptor)
    except OSError:
        return False
    return True
