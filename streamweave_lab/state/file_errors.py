"""Explain errors of files and SQLite databases: which file, what failed, why, and what to do about it."""

from __future__ import annotations

import errno
import os
import re
import sqlite3
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

from streamweave_lab.errors import StateError
from streamweave_lab.state.system_files import may_be_open

E = TypeVar("E", bound=BaseException)

DAMAGE_REMEDY = "restore it from a copy, or move it away to start from nothing"
"""What to do about a damaged file."""

_DISK_FULL = (errno.ENOSPC, errno.EDQUOT)
_DAMAGE = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
"""SQLite's codes for a damaged file. The causes of all others (disk, lock, permission) may be temporary."""

_OUTAGES = (
    sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED, sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_PROTOCOL,
)  # fmt: skip
_POSTGRES_OUTAGES = ("08", "25006", "25P03", "40", "53", "55P03", "57", "58")
"""SQLSTATEs: connection, read-only in a failover, idle too long, deadlock, resources, lock, shutdown, I/O."""
_POSTGRES_MISTAKES = re.compile(
    r'authentication failed|no password supplied|(role|database) ".*" does not exist|pg_hba\.conf'
    r"|not permitted to log in|permission denied for database|unrecognized configuration parameter"
    r"|no such (database|user)|unsupported startup parameter|not allowed in statement pooling mode"
)
"""How PostgreSQL and PgBouncer refuse a wrong URL. The words must do, because a failed connection has no SQLSTATE."""

_PERMISSION = "give this process's user access to it and its folder, or choose another path"
_LOCKED = "another program has locked it: wait until that program ends, or end it"
_REMEDIES = {
    errno.EACCES: _PERMISSION,
    errno.EPERM: _PERMISSION,
    errno.ENOENT: "create its folder, or choose another path",
    errno.ENOTDIR: "a part of its path is a file: choose another path",
    errno.EISDIR: "it is a folder: name a file in it",
    errno.EROFS: "that disk is read-only: choose another path",
    errno.EFBIG: "files there cannot be that large: raise the limit (ulimit -f), or use another disk",
    errno.EMFILE: "this process has too many open files: raise the limit (ulimit -n)",
    errno.EIO: "the disk or its connection is failing: check the system's log",
    errno.ESTALE: "the network disk was mounted again: restart this process",
    errno.ENAMETOOLONG: "choose a shorter name",
}
_SQLITE_REMEDIES = {
    sqlite3.SQLITE_CANTOPEN: "fix that, or choose another path",
    sqlite3.SQLITE_BUSY: _LOCKED,
    sqlite3.SQLITE_LOCKED: _LOCKED,
    sqlite3.SQLITE_READONLY: _PERMISSION,
    sqlite3.SQLITE_IOERR: _REMEDIES[errno.EIO],
}


class InUseError(StateError):
    """A store is busy with something that will end by itself. It counts as an outage."""


@contextmanager
def explain_errors(place: object, done: str, *, what: str = "a file") -> Iterator[None]:
    """Give errors of the system and of SQLite inside this block the message of `error_text`."""
    try:
        yield
    except (OSError, sqlite3.Error) as error:
        raise explained(place, done, error, what=what) from error


def explained(place: object, done: str, error: E, *, what: str = "a file") -> E:
    """Return an error of the same class and code with the message of `error_text`."""
    try:
        made = type(error)(error_text(place, done, error, what=what))
    except Exception:  # a class that takes other arguments
        return error
    if isinstance(error, OSError) and isinstance(made, OSError):
        made.errno = error.errno
    for attribute in ("sqlite_errorcode", "sqlite_errorname"):
        if hasattr(error, attribute):
            setattr(made, attribute, getattr(error, attribute))
    return made


def error_text(place: object, done: str, error: BaseException, *, what: str = "a store") -> str:
    """Return a sentence: `place` cannot be `done` ("read", "written"), the reason, and a remedy if one is known.

    `what` names the kind of place: "a store", "a file".
    """
    reason, remedy = _reason(place, error), _remedy(error, done, what)
    return f"{place} cannot be {done}: {reason}" + (f"; {remedy}" if remedy else "")


def means_damage(error: BaseException) -> bool:
    """Return whether an error that was raised while reading a SQLite file says that the file is damaged."""
    code = getattr(error, "sqlite_errorcode", sqlite3.SQLITE_CORRUPT)  # Python's own have none: bytes that are no text
    return isinstance(error, sqlite3.DatabaseError | UnicodeDecodeError) and code & 0xFF in _DAMAGE


def is_outage(error: BaseException | None) -> bool:
    """Return whether an error, or its cause, is one that may pass: a database is away or locked, or a disk is full."""
    psycopg = sys.modules.get("psycopg")
    for each in causes_of(error):
        if getattr(each, "sqlite_errorcode", 0) & 0xFF in _OUTAGES or getattr(each, "errno", None) in _DISK_FULL:
            return True
        if isinstance(each, InUseError):
            return True
        if psycopg is not None and isinstance(each, psycopg.Error):
            state = each.sqlstate
            if state in (None, "08P01") and _POSTGRES_MISTAKES.search(str(each)):  # PgBouncer has only this code
                return False
            return state.startswith(_POSTGRES_OUTAGES) if state else isinstance(each, psycopg.OperationalError)
    return False


def is_disk_full(error: BaseException | None) -> bool:
    """Return whether an error, or its cause, says that a disk is full or failing."""
    return any(
        getattr(each, "sqlite_errorcode", 0) & 0xFF in (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR)
        or getattr(each, "errno", None) in _DISK_FULL
        or getattr(each, "sqlstate", None) == "53100"
        for each in causes_of(error)
    )


def causes_of(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an error, its cause, the cause of that, and so on."""
    seen = set()
    while error is not None and id(error) not in seen:
        yield error
        seen.add(id(error))
        error = error.__cause__


def _reason(place: object, error: BaseException) -> str:
    """Return the system's words without the error number."""
    if getattr(error, "sqlite_errorcode", 0) & 0xFF == sqlite3.SQLITE_CANTOPEN:
        return _why_not_opened(Path(str(place))) or str(error)
    if not isinstance(error, OSError) or not error.strerror:
        return str(error)
    return f"{error.strerror}: {error.filename}" if error.filename not in (None, str(place)) else error.strerror


def _why_not_opened(path: Path) -> str:
    """Find the reason, because SQLite says only "unable to open database file"."""
    if path.is_dir():
        return "it is a folder, not a file"
    if not path.parent.is_dir():
        return f"there is no folder {path.parent.absolute()}"
    if path.exists() and not os.access(path, os.R_OK | os.W_OK):
        return "this process's user may not read and write it"
    if not os.access(path.parent, os.W_OK | os.X_OK):
        return f"this process's user may not write in its folder {path.parent.absolute()}, which SQLite needs"
    return ""


def _remedy(error: BaseException, done: str, what: str) -> str:
    if means_damage(error):
        return f"it is damaged: {DAMAGE_REMEDY}"
    code = getattr(error, "sqlite_errorcode", None)
    if code == sqlite3.SQLITE_FULL or (isinstance(error, OSError) and error.errno in _DISK_FULL):
        return f"free space on its disk, or use {what} on a larger one"
    if isinstance(error, OSError) and error.errno == errno.ENOENT and done == "read":
        return ""  # the reason, that it is missing, says enough
    if may_be_open(error):
        return f"if another program has it open, close it there; otherwise {_PERMISSION}"
    if code is not None:
        return _SQLITE_REMEDIES.get(code & 0xFF, "")
    return _REMEDIES.get(error.errno or 0, "") if isinstance(error, OSError) else ""
