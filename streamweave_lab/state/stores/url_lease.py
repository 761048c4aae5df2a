"""Leases on stores behind a URL, where nothing can be locked: a small file that its owner renews.

A lease lets one run at a time write the checkpoints of a graph. Here the file names the owner (host, process and a
random token) and has the time of its last renewal, its sign of life. The base class `Lease` calls `_take`, `_refusal`
(a dry run of taking), `_check_still_held` before each write, `_write` and `_release`. Its `me` is this run as an owner.

A second run is refused while the first shows signs of life. A run checks before and after each write that the lease is
still its own, and writes nothing once another has it. Two runs can both take the lease only if they start in the same
instant, or if the clocks of their machines differ by more than a minute; then the next checkpoint of one of them is
refused. A sign of life from the future does not count: a machine whose clock was wrong wrote it, and it would block the
store until that time.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from threading import Event, Lock, Thread
from weakref import ref

from streamweave_lab.errors import StoreHeldError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.lease import Lease, LeaseOwner, Write, is_recent, process_identity
from streamweave_lab.state.store import Checkpoint, Info
from streamweave_lab.state.stores.folder_files import RemoteFiles

LEASE_SECONDS = 60.0
"""Seconds after the last sign of life until a lease is free."""
RENEW_SECONDS = 15.0
"""Seconds between two signs of life."""


class RemoteLease(Lease):
    """A lease in the file `name`. A thread renews it while the run is alive or still writes.

    `what` names the store in messages, and `write` saves a checkpoint. `withdraw` deletes a checkpoint that was
    written while the lease went to another run. `alive` returns whether the run still runs.
    """

    def __init__(
        self,
        files: RemoteFiles,
        name: str,
        graph: str,
        what: str,
        write: Write,
        withdraw: Callable[[int], None],
        alive: Callable[[], bool],
    ) -> None:
        super().__init__(f"{what} {name}", graph, what, write, alive)
        self._files = files
        self._name = name
        self._withdraw = withdraw
        self._is_released = Event()
        self._file_lock = Lock()
        """Keeps a renewal from writing the file again after its release."""

    def __del__(self) -> None:
        self._is_released.set()  # ends the renewing thread

    def leave(self) -> None:
        """Release the lease, in a thread: the network may take time that an event loop does not have."""
        self._has_left = True  # at once, although the base class sets it too
        Thread(target=super().leave, name=f"releasing the store of {self.graph}").start()

    def _take(self) -> None:
        if (refusal := self._refusal()) is not None:
            raise refusal from BlockingIOError(self.where)  # the same cause as for a locked local file
        self._files.write(self._name, self.me.to_json())
        self._check_still_held()  # another run may have written in the same instant
        Thread(
            target=_renew_regularly,
            args=(ref(self), self._is_released),
            name=f"store lease of {self.graph}",
            daemon=True,
        ).start()

    def _refusal(self) -> StoreHeldError | None:
        owner = self._read_owner()
        if owner is None or not self._is_alive(owner):
            return None
        free = f"if that process has died, the store is free {LEASE_SECONDS:g} s after its last sign of life"
        return self.held_by(owner, free)

    def _read_owner(self) -> LeaseOwner | None:
        return LeaseOwner.from_json(self._files.read(self._name))

    def _is_alive(self, other: LeaseOwner) -> bool:
        """Return whether the owner in the file still has the lease. On this machine, that can be known at once."""
        # An owner's `process` is its pid namespace and start time, and `seen` is its last sign of life.
        namespace = _namespace(self.me)  # "" if the system does not tell
        if namespace and other.host == self.me.host and _namespace(other) == namespace:
            if other.pid == os.getpid() and other.process == self.me.process:
                here = Lease._held.get(self.where)  # the lease that this process has on the same file
                return here is not None and here.me.token == other.token
            if process_identity(other.pid) != other.process:  # it has ended, or its pid was used again
                return False
            if other.seen > SYSTEM_CLOCK.wall():  # the process runs, and this machine's clock was set back
                return True
        return is_recent(other.seen, LEASE_SECONDS)

    def _check_still_held(self) -> None:
        owner = self._read_owner()
        if owner is None or owner.token != self.me.token:
            raise self.lost(owner)

    def _write(self, checkpoint: Checkpoint) -> Info:
        info = self._store_write(checkpoint)
        try:
            self._check_still_held()
        except Exception:  # the lease was lost meanwhile, or nobody knows
            self._withdraw(info.id)
            raise
        return info

    def _release(self) -> None:
        with self._file_lock:
            if self._is_released.is_set():
                return
            self._is_released.set()
            owner = self._read_owner()
            if owner is not None and owner.token == self.me.token:
                self._files.delete(self._name)

    def _renew_once(self) -> bool:
        """Show a sign of life, also during a long write. Return False if the lease is not this run's any more."""
        if not self._alive():
            super().leave()  # our own `leave` would start a thread, but this is a background thread already
        with self._file_lock:
            if self._is_released.is_set():
                return False
            owner = self._read_owner()
            if owner is None or owner.token != self.me.token:
                self.is_lost = True
                return False
            self._files.write(self._name, replace(self.me, seen=SYSTEM_CLOCK.wall()).to_json())
            return True


def _namespace(owner: LeaseOwner) -> str:
    """Return the pid namespace of a process: only within one can processes be compared by number."""
    return owner.process.partition(" ")[0]


def _renew_regularly(lease: ref[RemoteLease], is_released: Event) -> None:
    """Renew a lease until it is over, without keeping the object alive."""
    while not is_released.wait(RENEW_SECONDS):
        held = lease()
        if held is None:
            return
        with suppress(OSError):  # the network may come back
            if not held._renew_once():
                return
        del held  # no strong reference while waiting
