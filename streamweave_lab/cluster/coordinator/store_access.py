"""The coordinator's way to its store: one thread for the calls, and the lease, the exclusive right to run the graph."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from typing import Any

from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.readings.read_limits import DiskGauge
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.lease import Lease
from streamweave_lab.state.outages import SAY_AFTER, Outage, impatiently, is_locked_or_away

_LOOK_SECONDS = 0.5


class StoreAccess:
    """Calls the store for one coordinator. `is_ending` says whether to give up waiting, and `tell` adds an event."""

    def __init__(self, log: ShardLog, is_ending: Callable[[], bool], tell: Callable[[str, str, str], None]) -> None:
        self._log = log
        self._is_ending = is_ending
        self.unchecked = log.store
        """The store as the user gave it. From `take` on, each write through `log` checks the lease."""
        self.lease: Lease | None = None
        self.disk = DiskGauge()
        self.thread = ThreadPoolExecutor(1, "streamweave coordinator")  # one, so that writes stay in order
        self.outage = Outage("store", who="the run", show=str, tell=tell)

    @property
    def lease_problem(self) -> str | None:
        """Why the lease is not being renewed, so that another process may have it. From any thread."""
        return None if (lease := self.lease) is None else lease.problem

    @property
    def term(self) -> int:
        """The term of the lease; 0 without one."""
        return 0 if self.lease is None else self.lease.term

    def take(self) -> None:
        """Take the lease. Call this in the thread: the run may end while it waits. Raises: StateError."""
        self.lease = self.unchecked.hold(self._log.graph)
        self._log.store = self.unchecked._under(self.lease)

    def leave(self) -> None:
        """Release the lease, if this process has it. Call this in the thread."""
        if self.lease is not None:
            with suppress(StateError):
                self.lease.leave()

    def let_go(self) -> None:
        """Release the lease without waiting for the store."""
        lease, self.lease = self.lease, None
        if lease is not None:
            self.thread.submit(lease.leave)

    async def confirm_lease(self) -> None:
        """Raise StateError unless the store says that this process has the lease now."""

        def write_nothing() -> None:
            with self._log.store.transaction(alone=False):
                pass

        if problem := self.lease_problem:
            raise InUseError(problem)
        if self.term:  # a lease without terms is a lock of the system, which cannot pass to another process
            await self.call(write_nothing)

    async def call(self, work: Callable[..., Any], *arguments: Any) -> Any:
        """Call `work` once in the thread."""
        return await asyncio.wrap_future(self.thread.submit(work, *arguments))

    async def insist(self, work: Callable[..., Any], *arguments: Any, is_slow: bool = False) -> Any:
        """Call `work` in the thread, and again while the store is locked or away and nobody ends the run.

        Work that `is_slow` may take long without being reported as an outage.
        """
        with impatiently():  # in this context, the store raises an error instead of waiting long for a lock
            context = copy_context()
        while True:
            try:
                result = await self._answer_of(self.thread.submit(context.run, work, *arguments), is_slow)
            except StateError as error:
                if not is_locked_or_away(error) or self._is_ending():
                    raise
                await asyncio.sleep(self.outage.failed(error, SYSTEM_CLOCK.now(), is_virtual=False))
            else:
                self.outage.passed(SYSTEM_CLOCK.now())
                return result

    async def _answer_of(self, answer: Future[Any], is_slow: bool) -> Any:
        """Return an answer of the store, and report it if that takes long. Raises: InUseError if the run must end."""
        began = SYSTEM_CLOCK.now()
        awaited = asyncio.wrap_future(answer)
        while True:
            done, _ = await asyncio.wait([awaited], timeout=_LOOK_SECONDS)
            if done:
                return awaited.result()
            if self._is_ending():
                awaited.cancel()
                raise InUseError(f"the store of {self._log.graph!r} has not answered")
            if not is_slow and SYSTEM_CLOCK.now() - began >= SAY_AFTER:
                self.outage.silent("its store", SAY_AFTER, SYSTEM_CLOCK.now())
