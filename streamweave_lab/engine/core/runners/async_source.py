"""AsyncSourceRunner: runs a source whose `stream()` is an async iterator of lists of items.

An asyncio task reads the stream, one list at a time. If the run is idle, the task sends the list through the graph at
once, for low latency. Otherwise it leaves the list with the runner, and waits until the scheduler has given the runner
a turn to send it. The task also waits while the source is "held": it has used up its credit, the number of items that
it may bring in. That is how backpressure reaches the stream.

The base class `SourceRunner` keeps the credit (`held_by`), gives items their event times and sends them (`deliver`).
`core` is the scheduler: `mark_changed(self.bit)` asks it for a turn, and its `clean_ups` cancels tasks and waits for
them.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from typing import Any

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.failures.clean_ups import current_task
from streamweave_lab.engine.core.failures.contained_exits import is_loop_ending, start_task
from streamweave_lab.engine.core.interfaces import IDLE, NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.base import NodeFailed
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Barrier, Batch
from streamweave_lab.graph.source import AsyncSource, Source
from streamweave_lab.helpers.actor import clear_actor
from streamweave_lab.helpers.showing import show

_LONGEST_READ = 0.5
"""Seconds. The most that counts as the time of a read. A stream that takes longer is waiting for input."""


class AsyncSourceRunner(SourceRunner):
    """Runs a source whose items are awaited by a task."""

    source: AsyncSource[Any]

    def __init__(self, core: Turns, index: int, node: Source[Any]) -> None:
        super().__init__(core, index, node)
        self.task: asyncio.Task[None] | None = None
        """The task that reads the stream; None once it was told to end."""
        self.is_flowing = False
        """False while the task waits for the stream. The base class does not hold the source then."""
        self._unsent: list[Any] = []
        """Items that the task has read, and that are not sent yet."""
        self._may_read: asyncio.Future[None] | None = None
        """The task waits for this until its items have been sent."""

    def has_input(self) -> bool:
        """Return whether the task has items to send. A failure drill may silence the source, which hides them."""
        return bool(self._unsent) and not self.is_silenced

    def opened(self) -> None:
        """Start the task."""
        super().opened()
        self._start_task()

    def step(self) -> int:
        """Take a turn: send the items that the task has ready, and return their number.

        The base class takes the turn instead if earlier output still waits for room, or if the source has finished.
        """
        for channel in self.out_channels:
            if channel.waiting:
                return super().step()
        if self.finished:
            return super().step()
        return self._send_unsent()

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier (a checkpoint or the end) after the items that were read. The last barrier ends the task."""
        if not self.finished:
            self._send_unsent()
        super().inject(barrier)
        if barrier.last:
            self.stop_reading()

    def unsent(self) -> Sequence[Batch]:
        """Return the items that the task has ready."""
        return [Batch(self._unsent)] if self._unsent else ()

    def cancel(self) -> None:
        """End the task and cancel all timers."""
        self.stop_reading()
        super().cancel()

    def stop_reading(self) -> None:
        """End the task. Items that it had ready are still sent."""
        task = self.task
        self.task = None
        if task is not None:
            self.core.clean_ups.end(self.node.name, [task])

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """After a failure, open the source again where it was, with a new task."""
        self._send_unsent()
        super().begin_again(kept)
        self._start_task()

    def _start_task(self) -> None:
        self.task = start_task(self.core, self.node.name, self._run_task(), f"source {self.node.name}")

    def _send_unsent(self) -> int:
        items = self._unsent
        self._unsent = []
        self.deliver(items)
        self._ask_for_more()
        return len(items)

    def _hold(self, edge: Channel | None) -> None:
        """Hold the source because the node after `edge` has enough work. With None, release it, so the task reads."""
        super()._hold(edge)
        if not self._unsent and not self.finished:
            self._ask_for_more()

    def _ask_for_more(self) -> None:
        """Let the task read the next list, unless the source waits for credit."""
        if self._may_read is not None and not self._may_read.done() and not self.held_by:
            self._may_read.set_result(None)
            self.is_flowing = False

    def send_some(self, limit: int) -> int:
        """Send at most `limit` of the items that are ready. The task waits until the rest has been sent too."""
        items = self._unsent[:limit]
        remaining = self._unsent[limit:]
        if not remaining:
            return self._send_unsent()
        self._unsent = remaining
        self.deliver(items)
        return len(items)

    def _send_at_once(self) -> bool:
        """Send without waiting for the event loop's next turn if the run is idle. Return whether that was possible."""
        core = self.core
        if core.runnable or core.host.occupied:  # other nodes have work
            return False
        if core.paused or core.halted or core.observers:  # observers, such as profiles, need ordinary turns
            return False
        if self.activity is not IDLE or self.held_by:
            return False
        for channel in self.out_channels:
            if channel.queued + len(self._unsent) > channel.capacity:  # only a turn sends what did not fit
                return False
        items = self._unsent
        self._unsent = []
        self.deliver(items)
        core.run_downstream_now(self)
        core.host.run_now()  # the host runs the scheduler, for any work that is left
        return True

    async def _run_task(self) -> None:
        """Be the task: read the whole stream, then end the source. On an error, restart it or fail the run."""
        # Events name the actor who has asked for them. The task must not inherit the one who asked for a restart.
        clear_actor()
        self.core.clean_ups.begin_task(self.node.name)
        try:
            await self._read_stream(self.source.stream())
            if self._is_task_obsolete():
                return
            self.end_input()
            self.core.mark_changed(self.bit)
        except NodeFailed as failed:
            self.core.fail(failed.failure.node, failed.failure.error, failed.failure.item)
        except asyncio.CancelledError as error:
            if not self._is_task_obsolete():
                self.core.fail_cancelled(self.node.name, error, loop_is_closing=is_loop_ending())
            raise
        except BaseException as error:  # the run fails, and reports the error
            interrupted = isinstance(error, KeyboardInterrupt)
            if not interrupted and self._is_task_obsolete():
                if not isinstance(error, GeneratorExit):  # else the loop has ended, and this coroutine is being closed
                    self.core.clean_ups.failed(self.node.name, error)
                return
            if not interrupted and self.core.restarts.tolerate(self, error):  # its supervision lets the run continue
                self.core.restarts.handle_failures()
                return
            self.core.fail(self.node.name, error)
            if interrupted:  # raise no other error: SystemExit would end the loop, and with it a Jupyter kernel
                raise

    def _is_task_obsolete(self) -> bool:
        """Return whether the task that calls this has been replaced or cancelled."""
        return self.task is not current_task()

    async def _read_stream(self, stream: AsyncIterator[list[Any]]) -> None:
        """Hand each list of the stream to the runner, and close the stream in the end."""
        try:
            async for items in stream:
                if not isinstance(items, list):
                    raise TypeError(f"{self.node.kind}.stream must yield lists of items, not {show(items)}")
                if items:
                    self._unsent = items[:]  # the source may fill its list again
                    self.is_flowing = True
                    # The time of this read. The source is granted its next credit that much earlier.
                    self.waited = min(self.core.clock.now() - self.quiet_since, _LONGEST_READ)
                    if self._send_at_once() and not self.held_by:
                        self.is_flowing = False
                    elif not self._is_task_obsolete():
                        if self._unsent:
                            self.read_at = (self.core.clock.now(),)
                        self._may_read = asyncio.get_running_loop().create_future()
                        self.core.mark_changed(self.bit)
                        await self._may_read
                    if self._is_task_obsolete():  # sending the items may have ended this task
                        return
        finally:
            close = getattr(stream, "aclose", None)
            if close is not None:
                try:
                    await close()
                except user_failure() as error:  # the stream has ended or failed already, so this is only noted
                    if not isinstance(error, asyncio.CancelledError | GeneratorExit):  # else closing was cut off
                        self.core.clean_ups.failed(self.node.name, error)
