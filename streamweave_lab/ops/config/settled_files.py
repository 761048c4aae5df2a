"""Wait until changed configuration files are complete.

Editors truncate a file and write it again, and scp writes it piece by piece. Nothing says when a file is finished, so
it must have stayed the same for a while: longer if it looks incomplete, because it is empty, cannot be parsed, lacks
settings that it had, or does not end its last line.
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from hashlib import sha256
from pathlib import Path

from streamweave_lab.clock import Clock
from streamweave_lab.config.sources import names_set_in

QUIET = 1.0
"""Seconds for which a file must not have changed before it is read."""
DOUBTFUL = 5.0
"""The same for a file that looks incomplete."""
WRITING = 10.0
"""The same for a file that another program has open for writing, or seems to: on network disks, every file does."""
STEP = 0.2
"""Seconds between two checks meanwhile."""


@dataclass(frozen=True)
class Content:
    """What one file holds now. The text itself is not kept, because it may be a secret."""

    digest: bytes | None = None
    """None if the file cannot be read."""
    written: tuple[int, ...] = ()
    """Changes with each write, even of the same text."""
    empty: bool = True
    ended: bool = False
    """Whether the last line ends with a line break."""
    names: frozenset[str] | None = None
    """The settings in the file, by dotted name; None for a secret, and for a file that cannot be parsed."""


Contents = tuple[Content, ...]


def read_contents(files: Sequence[Path], known: Contents | None = None) -> Contents:
    """Return what the files hold. The first file is the configuration, the others are secrets.

    Unchanged files are not parsed again if their contents are `known`.
    """
    known = known if known is not None and len(known) == len(files) else (Content(),) * len(files)
    return tuple(
        _content(path, before, is_secret=number > 0)
        for number, (path, before) in enumerate(zip(files, known, strict=True))
    )


def same_texts(one: Contents | None, other: Contents) -> bool:
    """Return whether both hold the same texts, even if these were written again."""
    return one is not None and [each.digest for each in one] == [each.digest for each in other]


def wait_until_complete(
    files: tuple[Path, ...], before: Contents | None, clock: Clock, wait: Callable[[float], bool]
) -> Contents | None:
    """Wait until the files are complete, and return what they hold. Return at once if they have not changed.

    `wait(seconds)` sleeps, and returns True to give up; then the result is None.
    """
    now, since = read_contents(files, before), clock.now()
    while not same_texts(before, now) and clock.now() - since < _patience(files, before, now):
        if wait(STEP):
            return None
        later = read_contents(files, now)
        if later != now:
            now, since = later, clock.now()
    return now


def _patience(files: tuple[Path, ...], before: Contents | None, now: Contents) -> float:
    """Return for how many seconds the files must stay the same."""
    if any(map(_is_being_written, files)):
        return WRITING
    if before is None or len(before) != len(now):
        return DOUBTFUL  # there is nothing to compare them with
    return DOUBTFUL if any(map(_looks_incomplete, before, now, [True] + [False] * len(now))) else QUIET


def _looks_incomplete(before: Content, now: Content, is_configuration: bool) -> bool:
    if now.empty or (before.ended and not now.ended):
        return True
    return is_configuration and (now.names is None or not (before.names or frozenset()) <= now.names)


def _content(path: Path, before: Content, *, is_secret: bool) -> Content:
    try:
        stat, text = path.stat(), path.read_bytes()
    except OSError:
        return Content()
    digest, written = sha256(text).digest(), (stat.st_ino, stat.st_mtime_ns, stat.st_size)
    if digest == before.digest:
        return replace(before, written=written)
    names = None if is_secret else names_set_in(path, text)
    return Content(digest, written, not text.strip(), text.endswith((b"\n", b"\r", b"\n\0")), names)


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


__all__ = ["QUIET", "Content", "Contents", "read_contents", "same_texts", "wait_until_complete"]
