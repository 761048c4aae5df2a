"""Standard streams of the command: replace those that were closed, and report output that cannot be written."""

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

UNREAD = 128 + getattr(signal, "SIGPIPE", 13)
"""The exit code of a command whose output nobody reads any more, as with other commands."""
OUTPUT = "standard output"
"""The `filename` of errors from writing to standard output."""

_STREAMS = (("stdin", "r"), ("stdout", "w"), ("stderr", "w"))


@contextmanager
def whole_process() -> Iterator[None]:
    """Run the command inside this block, and end the process with an exit code that also covers lost output."""
    handle_early_signals()
    open_missing_streams()
    from streamweave_lab.ops.logs.sinks import make_stderr_safe

    set_encodings()
    make_stderr_safe()
    name_output()
    code: Any = 0
    try:
        yield
    except SystemExit as ended:
        code = ended.code
    except OSError as error:  # raised by click while it writes a help text
        if error.filename != OUTPUT:
            raise
        code = output_lost(error)
    sys.exit(flushed(code))


def open_missing_streams() -> None:
    """Connect standard streams that were closed, as with `2>&-`, to the null device.

    Otherwise the next file that is opened gets their number, and what is meant for the stream is written into it.
    """
    for number, (name, mode) in enumerate(_STREAMS):
        if getattr(sys, name) is not None:
            continue
        nothing = os.open(os.devnull, os.O_RDWR)
        if nothing != number and not _is_open(number):
            os.dup2(nothing, number)
            os.close(nothing)
            nothing = number
        stream = os.fdopen(nothing, mode, encoding="utf-8", errors="backslashreplace")
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def set_encodings() -> None:
    """Let standard output and error take any character. On Windows, pipes and files get UTF-8 instead of cp1252."""
    for stream in (sys.stdout, sys.stderr):
        if not isinstance(stream, io.TextIOWrapper) or stream.encoding.lower() == "utf-8":
            continue
        is_chosen = sys.platform != "win32" or "PYTHONIOENCODING" in os.environ
        errors = "backslashreplace" if stream.errors == "strict" or not is_chosen else stream.errors
        stream.reconfigure(encoding=stream.encoding if is_chosen else "utf-8", errors=errors)


class _Output(io.FileIO):
    """Standard output whose errors have `OUTPUT` as their file name."""

    def write(self, data: Any) -> int:
        try:
            return super().write(data)
        except OSError as error:
            error.filename = OUTPUT
            raise


def name_output() -> None:
    """Name standard output in errors from writing to `sys.stdout`, also by a `print` in the graph's code."""
    stream = sys.stdout
    buffer = getattr(stream, "buffer", None)
    raw = getattr(buffer, "raw", buffer)
    if not isinstance(stream, io.TextIOWrapper) or type(raw) is not io.FileIO:
        return  # a Windows console, or a stream that replaces standard output
    stream.flush()
    named: Any = _Output(raw.fileno(), "w", closefd=False)
    sys.stdout = io.TextIOWrapper(
        named if raw is buffer else io.BufferedWriter(named),
        encoding=stream.encoding,
        errors=stream.errors,
        line_buffering=stream.line_buffering,
        write_through=stream.write_through,
    )


def flushed(code: Any) -> Any:
    """Flush standard output. Returns `code`, or the exit code for lost output if `code` is 0 and that fails.

    Otherwise Python would exit with 120, whatever the result of the command.
    """
    try:
        sys.stdout.flush()
    except OSError as error:
        return code or output_lost(error)
    return code


def output_lost(error: OSError) -> int:
    """Report that standard output cannot be written, unless its reader is gone. Returns the exit code."""
    with suppress(OSError, ValueError):  # Python flushes again when it exits, and that must succeed
        nothing = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nothing, sys.stdout.fileno())
        os.close(nothing)
    if isinstance(error, BrokenPipeError) or (sys.platform == "win32" and error.errno == errno.EINVAL):
        return UNREAD
    with suppress(OSError, ValueError):
        click.echo(f"streamweave-lab: {OUTPUT} cannot be written: {error.strerror}", err=True)
    return TRY_AGAIN


def _is_open(number: int) -> bool:
    try:
        os.fstat(number)
    except OSError:
        return False
    return True


__all__ = ["OUTPUT", "flushed", "open_missing_streams", "output_lost", "whole_process"]
