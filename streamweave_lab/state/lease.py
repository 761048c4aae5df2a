"""Leases: only one run at a time may write the checkpoints of a graph to a store."""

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

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.state.file_errors import error_text
from streamweave_lab.state.store import Checkpoint, Info
from streamweave_lab.state.store_lock import turn
from streamweave_lab.state.system_files import lock, move_own_file

Write = Callable[[Checkpoint], Info]


class Lease(ABC):
    """The right of one run to write the checkpoints of a graph, until it is left or its process ends.

    `write` is the method of the store. `alive` returns whether the run that took the lease still runs.
    """

    _held: ClassVar[WeakValueDictionary[str, Lease]] = WeakValueDictionary()
    """The leases of this process, by `where`."""
    _taking: ClassVar[WeakValueDictionary[str, Any]] = WeakValueDictionary()
    """A lock for each lease that is being taken, so that a store which does not answer holds up no other."""
    _finding: ClassVar[Any] = Lock()

    def __init__(self, where: str, graph: str, what: str, write: Write, alive: Callable[[], bool]) -> None:
        self.where, self.graph, self.what = where, graph, what
        self._store_write, self._alive = write, alive
        self._lock = RLock()
        self._left = False
        self.is_lost = False
        """Whether another run has the lease now, or its file is gone. A lost lease does not come back."""
        self.lost_to: LeaseOwner | None = None
        self.me = LeaseOwner.this_process()

    def __enter__(self) -> Lease:
        return self

    def __exit__(self, *_: object) -> None:
        self.leave()

    def take(self) -> Lease:
        """Take the lease. Raises: StoreHeldError if another run that still runs has it; InUseError; OSError."""
        with Lease._finding:
            taking = Lease._taking.setdefault(self.where, Lock())
        with turn(taking, self.what):
            earlier = Lease._held.get(self.where)
            if earlier is not None and (earlier._left or not earlier._alive()):
                with turn(earlier._lock, self.what):  # its last checkpoint may still be on its way
                    earlier._close()
            self._take()
            Lease._held[self.where] = self
        return self

    def taken(self) -> StoreHeldError | None:
        """Return the StoreHeldError that `take` would raise now, or None. This changes nothing. Raises: OSError."""
        earlier = Lease._held.get(self.where)
        if earlier is not None and (earlier._left or not earlier._alive()):
            return None
        return self._taken()

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint as `Store.write` does.

        Raises: StoreHeldError if the lease was left, or lost to another run; StateError as `Store.write`.
        """
        try:
            with self._lock:
                if self._left:
                    raise StoreHeldError(f"{self.what}: the run of {self.graph!r} has released this store already")
                self._check()
                return self._write(checkpoint)
        except OSError as error:
            raise StateError(error_text(self.what, "written", error)) from error
        finally:
            if self._left:
                self.leave()

    def leave(self) -> None:
        """Release the lease: now, or after the write that is in progress. Safe to call twice."""
        self._left = True
        if self._lock.acquire(blocking=False):
            try:
                self._close()
            finally:
                self._lock.release()

    def held_by(self, other: LeaseOwner | None, free: str) -> StoreHeldError:
        """Return the error for a lease that `other` has; `free` says when it ends."""
        who = "another process" if other is None else str(other)
        if other is not None and other.pid == os.getpid() and other.process == self.me.process:
            who = f"another run in this process, since {str(other).rpartition('since ')[2]}"
        return StoreHeldError(
            f"{self.what}: another run of {self.graph!r} is using this store, and two would mix their checkpoints: "
            f"{who}; end that run first, or give this one another store; {free}"
        )

    def lost(self, other: LeaseOwner | None) -> StoreHeldError:
        """Mark the lease as lost, to `other` if that is known, and return the error for it."""
        self.lost_to, self.is_lost = other, True
        why = "its lock file was deleted or replaced" if other is None else f"{other}, has taken over"
        return StoreHeldError(
            f"{self.what}: the run of {self.graph!r} has lost this store and saves nothing any more ({why}); "
            f"stop it, and start it again if it is the one that should continue"
        )

    def _close(self) -> None:
        self._left = True
        with suppress(OSError):
            self._release()
        if Lease._held.get(self.where) is self:
            del Lease._held[self.where]

    def _write(self, checkpoint: Checkpoint) -> Info:
        return self._store_write(checkpoint)

    @abstractmethod
    def _take(self) -> None:
        """Raises: StoreHeldError, OSError."""

    @abstractmethod
    def _taken(self) -> StoreHeldError | None:
        """Raises: OSError."""

    @abstractmethod
    def _check(self) -> None:
        """Raises: StoreHeldError if another run has the lease now; OSError."""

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
        released: Callable[[], object] = bool,
    ) -> None:
        self._path, self._released = Path(os.path.realpath(path)), released
        self._handle: int | None = None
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
        tries = _TRIES
        while self._handle is None:
            handle = os.open(self._path, os.O_RDWR | os.O_CREAT, 0o666)
            try:
                lock(handle)
                if self._is_there(handle):  # else the previous owner has just deleted the file
                    self._handle = handle
            except (BlockingIOError, PermissionError) as error:
                tries -= 1
                if not (tries and _is_lock_shared(handle)):
                    raise self.held_by(LeaseOwner.from_json(os.read(handle, 4096)), _FREE) from error
            finally:
                if self._handle is None:
                    os.close(handle)
        with suppress(OSError):  # on a full disk the lock still holds, and only the owner's name is missing
            os.ftruncate(self._handle, 0)
            os.write(self._handle, self.me.to_json())

    def _taken(self) -> StoreHeldError | None:
        try:
            handle = os.open(self._path, os.O_RDONLY)
        except FileNotFoundError:
            return None
        try:
            lock(handle, shared=True)  # for an instant: the file was left by a run that was killed
        except (BlockingIOError, PermissionError):
            return self.held_by(LeaseOwner.from_json(os.read(handle, 4096)), _FREE)
        finally:
            os.close(handle)
        return None

    def _is_there(self, handle: int) -> bool:
        try:
            return os.path.samestat(os.fstat(handle), self._path.stat())
        except FileNotFoundError:
            return False

    def _check(self) -> None:
        if self._handle is None or not self._is_there(self._handle):
            raise self.lost(None)

    def _release(self) -> None:
        handle, self._handle = self._handle, None
        if handle is not None:
            try:
                with FileIO(handle) as file:
                    if self._is_there(handle):
                        move_own_file(self._path.unlink, file.close)
            finally:
                self._released()


_TRIES = 10_000
"""How often `take` tries again, because `taken` briefly locks the file too."""
_FREE = "the store is free as soon as that process has ended"


def _is_lock_shared(handle: int) -> bool:
    """Return whether the lock is shared, as in `LocalLease._taken`, or was just released."""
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
    Lease._taking.clear()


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

    @classmethod
    def this_process(cls) -> LeaseOwner:
        """Return this process as an owner from now on."""
        now = SYSTEM_CLOCK.wall()
        return cls(socket.gethostname(), os.getpid(), process_identity(os.getpid()), now, now, uuid4().hex)

    @classmethod
    def from_json(cls, content: bytes | None) -> LeaseOwner | None:
        """Return the owner that `to_json` wrote; None if nothing was written, or it cannot be read."""
        try:
            known = json.loads(content or b"")
            return cls(**{name: kind(known[name]) for name, kind in _KINDS.items()})
        except (ValueError, TypeError, KeyError):
            return None

    def to_json(self) -> bytes:
        """Return the owner as JSON."""
        return json.dumps(asdict(self)).encode()

    def __str__(self) -> str:
        try:
            since = datetime.fromtimestamp(self.since, UTC).isoformat(timespec="seconds")
        except (ValueError, OverflowError, OSError):  # written while a clock was wrong by millennia
            since = "an unknown time"
        return f"process {self.pid} on {self.host}, since {since}"


_KINDS: Mapping[str, Callable[[Any], Any]] = {
    "host": str, "pid": int, "process": str, "since": float, "seen": float, "token": str,
}  # fmt: skip


def process_identity(pid: int) -> str:
    """Return what distinguishes a process from others with its number: its pid namespace and start time.

    Return "" if the system does not say, or there is no such process.
    """
    try:
        stat = Path(f"/proc/{pid}/stat").read_text("utf-8", "replace")
        return f"{Path('/proc/self/ns/pid').readlink()} {stat.rpartition(')')[2].split()[19]}"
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
