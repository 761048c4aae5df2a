"""Wait until changed configuration files are complete, so that a run does not reload half a file.

Editors truncate a file and write it again, and scp writes it in chunks. Nothing says when a file is finished, so it
must have stayed the same for a while. That wait is longer if the file looks incomplete: it is empty, cannot be parsed,
lacks settings that it had, or no longer ends with a line break.

In each list of `files`, the first is the configuration file, and the others hold one secret each.
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256
from pathlib import Path

from streamweave_lab.config.sources import names_set_in
from streamweave_lab.helpers.clock import Clock

SETTLE_SECONDS = 1.0
"""Seconds for which a file must not have changed before it is read."""
INCOMPLETE_SETTLE_SECONDS = 5.0
"""The same for a file that looks incomplete."""
OPEN_FILE_SETTLE_SECONDS = 10.0
"""The same for a file that another program has open for writing, or seems to: on network disks, every file does."""
POLL_SECONDS = 0.2
"""Seconds between two checks meanwhile."""


@dataclass(frozen=True)
class FileSummary:
    """A summary of one file at one moment. The text itself is not kept, because it may be a secret."""

    digest: bytes | None = None
    """None if the file cannot be read."""
    write_stamp: tuple[int, ...] = ()
    """Inode, modification time and size. This changes with each write, even of the same text."""
    empty: bool = True
    ends_with_line_break: bool = False
    names: frozenset[str] | None = None
    """The settings in the file, by dotted name; None for a secret, and for a file that cannot be parsed."""


Contents = tuple[FileSummary, ...]


def read_contents(files: Sequence[Path], known: Contents | None = None) -> Contents:
    """Return a summary of each file.

    Unchanged files are not parsed again if their contents are `known`.
    """
    if known is None or len(known) != len(files):
        known = (FileSummary(),) * len(files)
    return tuple(
        _read_content(path, before, is_secret=number > 0)
        for number, (path, before) in enumerate(zip(files, known, strict=True))
    )


def same_texts(one: Contents | None, other: Contents) -> bool:
    """Return whether both hold the same texts, even if these were written again."""
    return one is not None and [each.digest for each in one] == [each.digest for each in other]


def wait_until_complete(
    files: tuple[Path, ...], before: Contents | None, clock: Clock, wait: Callable[[float], bool]
) -> Contents | None:
    """Wait until the files are complete, and return their summaries. Return at once if they are as `before`.

    `wait(seconds)` sleeps, and returns True to give up; then the result is None.
    """
    contents = read_contents(files, before)
    unchanged_since = clock.now()
    while not same_texts(before, contents):
        if clock.now() - unchanged_since >= _seconds_to_settle(files, before, contents):
            break
        if wait(POLL_SECONDS):
            return None
        later = read_contents(files, contents)
        if later != contents:
            contents = later
            unchanged_since = clock.now()
    return contents


def _seconds_to_settle(files: tuple[Path, ...], before: Contents | None, now: Contents) -> float:
    """Return for how many seconds the files must stay the same."""
    if any(map(_is_being_written, files)):
        return OPEN_FILE_SETTLE_SECONDS
    if before is None or len(before) != len(now):
        return INCOMPLETE_SETTLE_SECONDS  # there is nothing to compare them with
    for index, (old, new) in enumerate(zip(before, now, strict=True)):
        if _looks_incomplete(old, new, is_configuration=index == 0):
            return INCOMPLETE_SETTLE_SECONDS
    return SETTLE_SECONDS


def _looks_incomplete(before: FileSummary, now: FileSummary, *, is_configuration: bool) -> bool:
    if now.empty or (before.ends_with_line_break and not now.ends_with_line_break):
        return True
    if not is_configuration:
        return False
    if now.names is None:  # it cannot be parsed
        return True
    lost_settings = (before.names or frozenset()) - now.names
    return bool(lost_settings)


def _read_content(path: Path, before: FileSummary, *, is_secret: bool) -> FileSummary:
    try:
        stat, text = path.stat(), path.read_bytes()
    except OSError:
        return FileSummary()
    digest = sha256(text).digest()
    write_stamp = (stat.st_ino, stat.st_mtime_ns, stat.st_size)
    if digest == before.digest:
        return replace(before, write_stamp=write_stamp)
    return FileSummary(
        digest,
        write_stamp,
        empty=not text.strip(),
        ends_with_line_break=text.endswith((b"\n", b"\r", b"\n\0")),  # the last is a line break in UTF-16
        names=None if is_secret else names_set_in(path, text),
    )


def _is_being_written(path: Path) -> bool:
    """Return whether a program has the file open for writing; False if the system cannot say.

    Linux grants a read lease on a file only while no program has it open for writing (fcntl(2)).
    """
    try:
        import fcntl
        from signal import SIGURG

        with path.open("rb") as file:
            # A program that opens the file at this moment causes a signal. The default, SIGIO, would end the process.
            fcntl.fcntl(file, fcntl.F_SETSIG, SIGURG)
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_RDLCK)
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_UNLCK)
    except (ImportError, AttributeError):  # not Linux
        return False
    except OSError as error:
        return error.errno == errno.EAGAIN
    return False
