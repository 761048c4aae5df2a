"""Explain and classify the errors of files and databases, for stores and connectors.

`error_text` and its wrappers make messages such as "state.db cannot be written: <reason>; <remedy>". `is_outage`,
`is_disk_full` and `means_damage` tell a caller whether to try again or to give up. An outage is a failure that may
pass, such as a locked database.
"""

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

from streamweave_lab.errors import ConfigError, ProblemCode, StateError
from streamweave_lab.state.system_files import may_be_open

E = TypeVar("E", bound=BaseException)

DAMAGE_REMEDY = "restore it from a copy, or move it away to start from nothing"
"""What to do about a damaged file."""

_PRIMARY_CODE = 0xFF
"""Masks the general part of a SQLite error code. The higher bits only add detail."""
_POSTGRES_DISK_FULL = "53100"
_DISK_FULL = (errno.ENOSPC, errno.EDQUOT)
_DAMAGE = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
"""SQLite's codes for a damaged file. The causes of all others (disk, lock, permission) may be temporary."""

_SQLITE_OUTAGES = (
    sqlite3.SQLITE_BUSY,
    sqlite3.SQLITE_LOCKED,
    sqlite3.SQLITE_FULL,
    sqlite3.SQLITE_IOERR,
    sqlite3.SQLITE_PROTOCOL,
)
_POSTGRES_OUTAGES = ("08", "25006", "25P03", "40", "53", "55P03", "57", "58")
"""SQLSTATE prefixes: connection, read-only in a failover, idle too long, deadlock, resources, lock, shutdown, I/O."""
_POSTGRES_WRONG_URL = re.compile(
    r'authentication failed|no password supplied|(role|database) ".*" does not exist|pg_hba\.conf'
    r"|not permitted to log in|permission denied for database|unrecognized configuration parameter"
    r"|no such (database|user)|unsupported startup parameter|not allowed in statement pooling mode"
)
"""The texts with which PostgreSQL and PgBouncer refuse a wrong URL. A failed connection has no SQLSTATE."""

_PROBLEMS: dict[ProblemCode, tuple[tuple[int, ...], tuple[int, ...], tuple[str, ...]]] = {
    "disk_full": ((*_DISK_FULL, errno.EFBIG), (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR), (_POSTGRES_DISK_FULL,)),
    "not_writable": (
        (errno.EACCES, errno.EPERM, errno.EROFS),
        (sqlite3.SQLITE_READONLY, sqlite3.SQLITE_PERM),
        ("25006", "42501"),  # a read-only transaction, a missing privilege
    ),
    "locked": ((), (sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED), ("55P03",)),
    "damaged": ((), _DAMAGE, ()),
}
"""How the system, SQLite and PostgreSQL number each problem. SQLite reports a quota as an I/O error."""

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
def explain_errors(place: object, action: str, *, what: str = "a file") -> Iterator[None]:
    """Raise an OSError or a sqlite3.Error from this block again, with the message of `error_text`."""
    try:
        yield
    except (OSError, sqlite3.Error) as error:
        raise explained(place, action, error, what=what) from error


def explained(place: object, action: str, error: E, *, what: str = "a file") -> E:
    """Return an error of the same class and code with the message of `error_text`."""
    try:
        rewritten = type(error)(error_text(place, action, error, what=what))
    except Exception:  # a class that takes other arguments
        return error
    if isinstance(error, OSError) and isinstance(rewritten, OSError):
        rewritten.errno = error.errno
    for attribute in ("sqlite_errorcode", "sqlite_errorname"):
        if hasattr(error, attribute):
            setattr(rewritten, attribute, getattr(error, attribute))
    return rewritten


def error_text(place: object, action: str, error: BaseException, *, what: str = "a store") -> str:
    """Return a sentence: `place` cannot be `action` ("read", "written"), the reason, and a remedy if one is known.

    `what` names the kind of place: "a store", "a file".
    """
    reason = _reason(place, error)
    remedy = _remedy(error, action, what)
    return f"{place} cannot be {action}: {reason}" + (f"; {remedy}" if remedy else "")


def store_error(place: object, action: str, error: BaseException) -> StateError:
    """Return a StateError with the message of `error_text`, for an error that a store's own file or database gave."""
    code = "damaged" if means_damage(error) else stated_code(error)
    return StateError(error_text(place, action, error), code=code)


def means_damage(error: BaseException) -> bool:
    """Return whether an error that was raised while reading a SQLite file says that the file is damaged."""
    # Python raises errors without a code when a text cell has bytes that are not text. That is damage too.
    code = getattr(error, "sqlite_errorcode", sqlite3.SQLITE_CORRUPT)
    return isinstance(error, sqlite3.DatabaseError | UnicodeDecodeError) and code & _PRIMARY_CODE in _DAMAGE


def is_outage(error: BaseException | None) -> bool:
    """Return whether an error, or its cause, is one that may pass: a database is away or locked, or a disk is full."""
    psycopg = sys.modules.get("psycopg")  # if it is not imported, the error cannot be one of its own
    for each in causes_of(error):
        if _sqlite_code(each) in _SQLITE_OUTAGES or getattr(each, "errno", None) in _DISK_FULL:
            return True
        if isinstance(each, InUseError):
            return True
        if psycopg is not None and isinstance(each, psycopg.Error):
            sqlstate = each.sqlstate
            if sqlstate in (None, "08P01") and _POSTGRES_WRONG_URL.search(str(each)):  # PgBouncer always says 08P01
                return False
            return sqlstate.startswith(_POSTGRES_OUTAGES) if sqlstate else isinstance(each, psycopg.OperationalError)
    return False


def is_disk_full(error: BaseException | None) -> bool:
    """Return whether an error, or its cause, says that a disk is full or failing."""
    return any(
        _sqlite_code(each) in (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR)
        or getattr(each, "errno", None) in _DISK_FULL
        or getattr(each, "sqlstate", None) == _POSTGRES_DISK_FULL
        for each in causes_of(error)
    )


def stated_code(error: BaseException) -> str | None:
    """Return the `ProblemCode` that an error states itself: it was raised with it, or its number stands for it."""
    # PostgreSQL has no number for these. It calls them internal errors, and quotes the system's text.
    if getattr(error, "sqlstate", None) == "XX000" and re.search(
        "quota exceeded|file too large", str(error), re.IGNORECASE
    ):
        return "disk_full"
    for code, (errnos, sqlite_codes, sqlstates) in _PROBLEMS.items():
        if (
            getattr(error, "errno", None) in errnos
            or _sqlite_code(error) in sqlite_codes
            or getattr(error, "sqlstate", None) in sqlstates
        ):
            return code
    return error.problem_code if isinstance(error, StateError | ConfigError) else None


def causes_of(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an error, its cause, the cause of that, and so on."""
    seen = set()
    while error is not None and id(error) not in seen:
        yield error
        seen.add(id(error))
        error = error.__cause__


def _sqlite_code(error: BaseException) -> int:
    """Return the primary SQLite code of an error; 0 if it is not from SQLite."""
    return getattr(error, "sqlite_errorcode", 0) & _PRIMARY_CODE


def _reason(place: object, error: BaseException) -> str:
    """Return the system's words without the error number."""
    if _sqlite_code(error) == sqlite3.SQLITE_CANTOPEN:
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


def _remedy(error: BaseException, action: str, what: str) -> str:
    """Return what the user can do about an error; "" if nothing is known."""
    if means_damage(error):
        return f"it is damaged: {DAMAGE_REMEDY}"
    code = getattr(error, "sqlite_errorcode", None)
    if code == sqlite3.SQLITE_FULL or (isinstance(error, OSError) and error.errno in _DISK_FULL):
        return f"free space on its disk, or use {what} on a larger one"
    if isinstance(error, OSError) and error.errno == errno.ENOENT and action == "read":
        return ""  # the reason, that it is missing, says enough
    if may_be_open(error):  # on Windows
        return f"if another program has it open, close it there; otherwise {_PERMISSION}"
    if code is not None:
        return _SQLITE_REMEDIES.get(code & _PRIMARY_CODE, "")
    return _REMEDIES.get(error.errno or 0, "") if isinstance(error, OSError) else ""
