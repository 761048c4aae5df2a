"""Leases: only one run at a time may write the checkpoints of a graph to a store.

A store's `hold` makes a Lease and calls `take`. The run then writes every checkpoint through `Lease.write`, which first
checks that the lease is still its own, and calls `leave` at its end.

`Lease` has the logic that all stores share, and settles conflicts between runs of one process, as in a notebook. A
subclass excludes other processes: `LocalLease`, here, by locking a file. `LeaseOwner` describes the holder, so that a
refused run can name it.
"""

from __future__ import annotations

import json
import os
import re
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from hashlib import sha256
from io import FileIO
from pathlib import Path
from threading import Lock, RLock
from typing import Any, ClassVar
from uuid import uuid4
from weakref import WeakValueDictionary

from streamweave_lab.errors import StoreHeldError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import store_error
from streamweave_lab.state.store import Checkpoint, Info
from streamweave_lab.state.store_lock import turn
from streamweave_lab.state.system_files import is_file_at, lock, move_own_file

Write = Callable[[Checkpoint], Info]


class Lease(ABC):
    """The right of one run to write the checkpoints of a graph, until it is left or its process ends.

    `where` identifies the lease: it is equal for the same graph in the same store. `what` names the store in messages.
    `write` is the store's method. `alive` returns whether the run that took the lease still runs.
    """

    _held: ClassVar[WeakValueDictionary[str, Lease]] = WeakValueDictionary()
    """The leases of this process, by `where`."""
    _take_locks: ClassVar[WeakValueDictionary[str, Any]] = WeakValueDictionary()
    """A lock for each lease that is being taken, so that a store which does not answer holds up no other."""
    _take_locks_guard: ClassVar[Any] = Lock()

    def __init__(self, where: str, graph: str, what: str, write: Write, alive: Callable[[], bool]) -> None:
        self.where = where
        self.graph = graph
        self.what = what
        self._store_write = write
        self._alive = alive
        self._lock = RLock()
        """Held during a write, so that the lease is not released in the middle of it."""
        self._has_left = False
        """Whether `leave` was called. The release itself may still wait for a write."""
        self.is_lost = False
        """Whether another run has the lease now, or its file is gone. A lost lease does not come back."""
        self.lost_to: LeaseOwner | None = None
        self.me = LeaseOwner.this_process()
        """The owner that this lease has once it is taken."""
        self.term = 0
        """Rises whenever a run takes the lease, by any amount; 0 if the store does not count that."""

    @property
    def problem(self) -> str | None:
        """Why the lease could not be renewed lately, so that another run may soon have it; else None. Never blocks."""
        return None

    def __enter__(self) -> Lease:
        return self

    def __exit__(self, *_: object) -> None:
        self.leave()

    def take(self) -> Lease:
        """Take the lease. Raises: StoreHeldError if another run that still runs has it; InUseError; OSError."""
        with Lease._take_locks_guard:
            take_lock = Lease._take_locks.setdefault(self.where, Lock())
        with turn(take_lock, self.what):  # holds the lock; raises InUseError if this thread may not wait for it
            earlier = Lease._held.get(self.where)
            if earlier is not None and earlier._is_abandoned():
                with turn(earlier._lock, self.what):  # its last checkpoint may still be on its way
                    earlier._close()
            self._take()
            Lease._held[self.where] = self
        return self

    def taken(self) -> StoreHeldError | None:
        """Return the StoreHeldError that `take` would raise now, or None. This changes nothing. Raises: OSError."""
        earlier = Lease._held.get(self.where)
        if earlier is not None and earlier._is_abandoned():
            return None
        return self._refusal()

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint as `Store.write` does.

        Raises: StoreHeldError if the lease was left, or lost to another run; StateError as `Store.write`.
        """
        try:
            with self._lock:
                if self._has_left:
                    raise StoreHeldError(f"{self.what}: the run of {self.graph!r} has released this store already")
                self._check_still_held()
                return self._write(checkpoint)
        except OSError as error:
            raise store_error(self.what, "written", error) from error
        finally:
            if self._has_left:  # `leave` was called during this write, and could not release the lease
                self.leave()

    def leave(self) -> None:
        """Release the lease: now, or after the write that is in progress. Safe to call twice."""
        self._has_left = True
        if self._lock.acquire(blocking=False):
            try:
                self._close()
            finally:
                self._lock.release()

    def held_by(self, other: LeaseOwner | None, free: str) -> StoreHeldError:
        """Return the error for a lease that `other` has; `free` says when it ends."""
        who = "another process" if other is None else str(other)
        if other is not None and other.pid == os.getpid() and other.process == self.me.process:
            who = f"another run in this process, since {other.since_text}"
        error = StoreHeldError(
            f"{self.what}: another run of {self.graph!r} is using this store, and two would mix their checkpoints: "
            f"{who}; end that run first, or give this one another store; {free}",
            code="store_held",
        )
        error.holder = None if other is None else f"{other.host}:{other.pid}"
        return error

    def lost(self, other: LeaseOwner | None) -> StoreHeldError:
        """Mark the lease as lost, to `other` if that is known, and return the error for it."""
        self.lost_to = other
        self.is_lost = True
        why = "its lock file was deleted or replaced" if other is None else f"{other}, has taken over"
        return StoreHeldError(
            f"{self.what}: the run of {self.graph!r} has lost this store and saves nothing any more ({why}); "
            f"stop it, and start it again if it is the one that should continue",
            code="store_lost",
        )

    def _is_abandoned(self) -> bool:
        """Return whether the run has left or ended, so that another run of this process may take over."""
        return self._has_left or not self._alive()

    def _close(self) -> None:
        """Release the lease, and forget it in this process. Call this with `_lock`."""
        self._has_left = True
        with suppress(OSError):
            self._release()
        if Lease._held.get(self.where) is self:
            del Lease._held[self.where]

    def _write(self, checkpoint: Checkpoint) -> Info:
        return self._store_write(checkpoint)

    @abstractmethod
    def _take(self) -> None:
        """Take the lease against other processes. Raises: StoreHeldError, OSError."""

    @abstractmethod
    def _refusal(self) -> StoreHeldError | None:
        """Return the error that `_take` would raise now, or None, without taking anything. Raises: OSError."""

    @abstractmethod
    def _check_still_held(self) -> None:
        """Raise StoreHeldError if the lease is not this run's any more. Raises: also OSError."""

    @abstractmethod
    def _release(self) -> None:
        """Release the lease if this run still has it. Raises: OSError."""


class LocalLease(Lease):
    """A lease on a store on this machine's disks: a lock of the system on the file `path`, which ends with the process.

    The file exists only while the lease is held, or after a crash. `released` is called after its release.
    """

    def __init__(
        self,
        path: Path,
        graph: str,
        what: str,
        write: Write,
        alive: Callable[[], bool],
        released: Callable[[], object] = lambda: None,
    ) -> None:
        self._path = Path(os.path.realpath(path))
        self._on_release = released
        self._handle: int | None = None
        """The descriptor of the locked file; None unless the lease is held."""
        super().__init__(str(self._path), graph, what, write, alive)

    def __del__(self) -> None:
        if self._handle is not None:  # nobody can write with this lease any more
            os.close(self._handle)

    @property
    def is_held(self) -> bool:
        """Whether it was taken and not released."""
        return self._handle is not None

    def _take(self) -> None:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        attempts_left = _LOCK_ATTEMPTS
        while self._handle is None:
            handle = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o666)
            try:
                lock(handle)  # exclusive; it raises instead of waiting
                if is_file_at(self._path, handle):  # else the previous owner has just deleted the file
                    self._handle = handle
            except (BlockingIOError, PermissionError) as error:
                attempts_left -= 1  # try again if the file is locked only by a probe of `taken`
                if attempts_left == 0 or not _is_lock_shared(handle):
                    raise self.held_by(LeaseOwner.from_json(os.read(handle, _MAX_OWNER_BYTES)), WHEN_FREE) from error
            finally:
                if self._handle is None:
                    os.close(handle)
        with suppress(OSError):  # on a full disk the lock still holds, and only the owner's name is missing
            os.ftruncate(self._handle, 0)
            os.write(self._handle, self.me.to_json())

    def _refusal(self) -> StoreHeldError | None:
        try:
            handle = os.open(self._path, os.O_RDONLY)
        except FileNotFoundError:
            return None
        try:
            lock(handle, shared=True)  # a probe; if it succeeds, the file was left by a run that was killed
        except (BlockingIOError, PermissionError):
            return self.held_by(LeaseOwner.from_json(os.read(handle, _MAX_OWNER_BYTES)), WHEN_FREE)
        finally:
            os.close(handle)
        return None

    def _check_still_held(self) -> None:
        if self._handle is None or not is_file_at(self._path, self._handle):
            raise self.lost(None)

    def _release(self) -> None:
        handle = self._handle
        self._handle = None
        if handle is not None:
            try:
                with FileIO(handle) as file:
                    if is_file_at(self._path, handle):
                        # Delete it while it is still locked, unless the system needs it closed first.
                        move_own_file(self._path.unlink, file.close)
            finally:
                self._on_release()


_LOCK_ATTEMPTS = 10_000
"""How often `take` tries again, because `taken` briefly locks the file too."""
_MAX_OWNER_BYTES = 4096
_START_TIME_FIELD = 19
"""The index of `starttime` in /proc/PID/stat, among the fields after the command's name in parentheses."""
WHEN_FREE = "the store is free as soon as that process has ended"


def _is_lock_shared(handle: int) -> bool:
    """Return whether the file has no exclusive lock: it is only being probed by `taken`, or was just released."""
    try:
        lock(handle, shared=True)
    except (BlockingIOError, PermissionError):
        return False
    return True


def _after_fork() -> None:
    """Close the locks in a child process, which would keep them after its parent has died."""
    for lease in list(Lease._held.values()):
        if isinstance(lease, LocalLease) and lease._handle is not None:
            os.close(lease._handle)
            lease._handle = None
    Lease._held.clear()
    Lease._take_locks.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


@dataclass(frozen=True, slots=True)
class LeaseOwner:
    """The process that has a lease; `since` and `seen` (its last sign of life) are seconds since 1970-01-01 UTC."""

    host: str
    pid: int
    process: str
    """`process_identity(pid)`."""
    since: float
    seen: float
    token: str
    """Random, to tell two leases of one process apart."""
    term: int = 0
    """`Lease.term`; 0 also for an earlier release."""

    @classmethod
    def this_process(cls) -> LeaseOwner:
        """Return this process as an owner from now on."""
        now = SYSTEM_CLOCK.wall()
        return cls(socket.gethostname(), os.getpid(), process_identity(os.getpid()), now, now, uuid4().hex)

    @classmethod
    def from_json(cls, content: bytes | None) -> LeaseOwner | None:
        """Return the owner that `to_json` wrote; None if nothing was written, or it cannot be read."""
        try:
            stored = {"term": 0} | json.loads(content or b"")
            return cls(**{name: kind(stored[name]) for name, kind in _FIELD_TYPES.items()})
        except (ValueError, TypeError, KeyError):
            return None

    def to_json(self) -> bytes:
        """Return the owner as JSON."""
        return json.dumps(asdict(self)).encode()

    @property
    def since_text(self) -> str:
        """`since` as a message shows it."""
        try:
            return datetime.fromtimestamp(self.since, UTC).isoformat(timespec="seconds")
        except (ValueError, OverflowError, OSError):  # written while a clock was wrong by millennia
            return "an unknown time"

    def __str__(self) -> str:
        return f"process {self.pid} on {self.host}, since {self.since_text}"


_FIELD_TYPES: Mapping[str, Callable[[Any], Any]] = {
    "host": str,
    "pid": int,
    "process": str,
    "since": float,
    "seen": float,
    "token": str,
    "term": int,
}


def process_identity(pid: int) -> str:
    """Return what distinguishes a process from others with its number: its pid namespace and start time.

    Return "" if the system does not say, or there is no such process.
    """
    try:
        stat = Path(f"/proc/{pid}/stat").read_text("utf-8", "replace")
        return f"{Path('/proc/self/ns/pid').readlink()} {stat.rpartition(')')[2].split()[_START_TIME_FIELD]}"
    except (OSError, IndexError):
        return ""


def is_recent(instant: float, seconds: float) -> bool:
    """Return whether `instant`, a stored time of day, is less than `seconds` from now.

    An instant further in the future is not recent: it was stored while a clock was wrong.
    """
    return abs(SYSTEM_CLOCK.wall() - instant) < seconds


def always() -> bool:
    """Return True: the default of `alive`, for callers that do not say when their run has ended."""
    return True


def file_name_for(graph: str) -> str:
    """Return a file name for a graph. Two graphs have different names, even where upper and lower case are the same."""
    name = re.sub(r"[^a-z0-9_.-]", "_", graph)[:60]
    return name if name == graph else f"{name}~{sha256(graph.encode()).hexdigest()[:8]}"
