"""DestinationRunner: runs a sink that writes to the outside, such as to a file or a database.

Such a sink has a driver, which does the writing, often in a thread of its own. The event loop never waits for it. But a
barrier, the marker for a checkpoint or for the end of the input, may pass only when the driver agrees, usually once the
rows before it are written. Until then the runner keeps the barrier and takes no input. The driver wakes the runner when
it has made progress.

Some drivers write only after a checkpoint was committed. If the input of such a sink has ended, no edge brings it the
barrier of the next checkpoint, so the runner acts on that barrier by itself.

The underscored methods mostly override hooks of the base runners. `core` is the scheduler: its `awaited` is the barrier
under way, `missing` has the nodes that have not passed it, and barriers are numbered by their `epoch`.
`_met_epoch` is the last one that this node has passed on. The barrier for the end of the input has `last` set.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property, partial
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.destination_sink import OUTPUT
from streamweave_lab.connector_base.driver.after_commit import AfterCommit
from streamweave_lab.engine.core.interfaces import BUSY, IDLE, Activity, Turns
from streamweave_lab.engine.core.runners.pending_calls import CallWatch
from streamweave_lab.engine.core.runners.selective import SelectiveRunner
from streamweave_lab.graph.items.moments import Moments, StayLedger
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.status.losses import Loss

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.driver.common import Driver
    from streamweave_lab.engine.core.batch_size import TurnCost
    from streamweave_lab.engine.core.channel import Channel
    from streamweave_lab.graph.batch import Barrier

_LEAST_OF_COLUMNS = 128
"""In a smaller batch, each row may cost a write to its partition. Rows then seem slow, and the batches never grow."""


@dataclass
class _Write:
    """A call of the destination's `write`, in the form that `CallWatch` needs."""

    began: float
    is_timed_out: bool = False

    def suspects(self) -> list[Any]:
        """Return the items to blame if the call hangs. None are known."""
        return []


class DestinationRunner(SelectiveRunner):
    """Runs a `DestinationSink`."""

    node: DestinationSink
    works_apart = True  # it can be busy, in its thread, without needing a turn
    finishes_in_each_run = True  # to close its files

    driver: Driver | None = None
    """Set when the sink is open."""
    _waiting_barrier: Barrier | None = None
    """The barrier that waits until the rows before it are written."""
    _calls: CallWatch | None = None
    """Enforces the sink's `timeout=`. Without one, the driver itself reports a destination that does not answer."""
    in_flight = 1
    """Always 1, so that `CallWatch` keeps its timer running: another thread may begin a write at any time."""

    def __init__(self, core: Turns, index: int, node: DestinationSink) -> None:
        super().__init__(core, index, node)
        self._unwritten = StayLedger()
        # A file sink does not mind if it gets a watermark only after some later rows.
        self._ignores_watermarks |= users_hook(node, ("advanced",)) is None

    def size_batches(self, cost: TurnCost) -> None:
        """Have `cost` size the batches of a sink on columns, but not below the size at which columns pay."""
        super().size_batches(cost)
        self.lowest_limit = _LEAST_OF_COLUMNS

    def turn_ended(self, taken: int, seconds: float, now: float) -> None:
        """Account for a turn, and for the writes since the last one."""
        super().turn_ended(taken, seconds, now)
        self._time_writes(now)

    def time_turn(self, taken: int, seconds: float, now: float) -> None:
        """Remember the items until they are written. A call is a write, unless that happens on the event loop."""
        self._unwritten.add((taken, self.read_at, now - seconds))
        if not self.slot_count:
            self.timing.called(taken, seconds, now)

    def oldest_in_work(self) -> Moments:
        """Return when the first items were read that are not written yet."""
        # The ledger learns of a write only in the next turn, so the driver is asked.
        return self._unwritten.oldest() if self.driver is not None and self.driver.unwritten else ()

    def _time_writes(self, now: float) -> None:
        if (driver := self.driver) is None:
            return
        while driver.ended_writes:
            end, seconds, ended_at = driver.ended_writes.popleft()
            self.timing.called(1, seconds, ended_at)
            for items, read_at, came in self._unwritten.take_all_but(driver.items_from(end)):
                self.timing.left(items, read_at, came, max(came, ended_at))
        for stay in self._unwritten.take_all_but(driver.unwritten):
            self.timing.left(*stay, now)

    def take_driver(self) -> Driver:
        """Note that the sink is open, and return its driver."""
        self.driver = driver = self.node._driver
        self.slot_count = 1 if driver.writes_in_thread else 0  # how many things it works on between its turns
        if self.node._call_timeout is not None and driver.writes_in_thread and self._calls is None:
            self._calls = CallWatch(self.core, self, self._writes, self._time_out)
            self._calls.start_timer()
        return driver

    def own_marks(self) -> dict[str, Any]:
        """Return where the sink writes, by which a later graph can tell what an edit means for these rows."""
        return super().own_marks() | {OUTPUT: self._output}

    @cached_property
    def _output(self) -> dict[str, Any]:
        return self.node._place_of_rows()

    def count_lost_output(self) -> None:
        """Count the rows of earlier runs that the output lacks, if the resume has accepted that. From any thread."""
        if (gone := self.node._driver.accept_loss()) is not None:
            self.earlier_losses += (Loss(self.node.name, "output", gone.rows or 0, is_earlier=True),)

    def _writes(self) -> Iterator[_Write]:
        """Yield the write that is under way, if there is one. Otherwise `writing_since` is inf."""
        if self.driver is not None and (began := self.driver.writing_since) < inf:
            yield _Write(began)

    def _time_out(self, write: _Write, error: BaseException) -> None:
        self.core.fail(self.node.name, error)

    def cancel(self) -> None:
        """Cancel the timers. Writes are watched until the run ends, because the last follows the sink's end."""
        super().cancel()
        self._time_writes(self.core.clock.now())
        if self._calls is not None and self.core.halted:
            self._calls.stop()

    def assess(self) -> Activity:
        """Return BUSY also while rows are being written."""
        activity = super().assess()
        is_writing = self._waiting_barrier is not None or (self.driver is not None and self.driver.is_busy)
        if activity is IDLE and is_writing and not self.finished:
            return BUSY
        return activity

    def can_run(self) -> bool:
        """Return whether a turn would do something now."""
        return super().assess() is BUSY

    def has_input(self) -> bool:
        """Return whether there is an entry to accept, or a barrier that no edge will bring."""
        if self._waiting_barrier is not None and self._must_join_checkpoint():
            self.wakeup_due = True  # gives the sink a turn, in which `_handle_wakeup` is called
        return super().has_input()

    @property
    def unfinished(self) -> int:
        """Items whose rows are not written yet."""
        if self.driver is None or self.finished:
            return self.taken
        return max(self.taken, self.driver.unwritten)

    @property
    def slots_used(self) -> int:
        """1 while the sink's thread writes, or waits to try again."""
        return int(self.driver is not None and self.driver.is_busy)

    @property
    def room_needed(self) -> int | None:
        """How many rows must be on their way to keep the driver busy; None if it writes in the node's turns."""
        return None if self.driver is None else self.driver.room_needed

    def seconds_run(self, now: float) -> float:
        """Return the seconds of work on the event loop and in the sink's thread."""
        return super().seconds_run(now) + (0.0 if self.driver is None else self.driver.seconds_in_thread())

    def prepare_capture(self) -> bool:
        """Return False while the sink has rows that are neither written nor part of its snapshot."""
        driver = self.driver
        if driver is None or self.finished:
            return True
        has_loose_rows = driver.holds_items if isinstance(driver, AfterCommit) else driver.is_busy
        return super().prepare_capture() and not has_loose_rows

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Keep a driver that writes after commits from expecting one for this snapshot."""
        before = vars(self.driver).copy() if isinstance(self.driver, AfterCommit) else {}
        yield
        vars(self.driver).update(before)

    def before_closing_for_restart(self) -> None:
        """Have the sink keep its driver, also if an attempt has failed after `opened`."""
        self.node._is_restarting = self.node._stays_open = True

    def close(self) -> None:
        """Close the sink, or the driver that it has kept for a restart that never succeeded."""
        is_left_open = self.reopening is not None  # a restart has closed the node, and not opened it again
        super().close()
        if is_left_open and self.driver is not None:
            self.driver.close()
        if (driver := self.driver) is not None and driver.has_much_work and driver.closing is not None:
            self.core.clean_ups.wait_for(self.node.name, driver.closing, partial(self._report_last_events, driver))

    def _report_last_events(self, driver: Driver) -> None:
        report = self.core.clean_ups.report
        driver.report_events(lambda event, text, level: report(event, text, level=level, node=self.node.name))

    def _forward_barrier(self, barrier: Barrier) -> None:
        """Pass a barrier on, or keep it until the driver has written enough."""
        if barrier.last and barrier.suspend and self.driver and barrier is not self._waiting_barrier:
            self.driver.suspend()
        needs_written_rows = barrier.snapshot or barrier.last
        if needs_written_rows and self.driver and not self.driver.lets_barrier_pass(ends=barrier.last):
            self._waiting_barrier = barrier
        else:
            self._waiting_barrier = None
            super()._forward_barrier(barrier)

    def _handle_wakeup(self) -> None:
        """Try again to pass the waiting barrier on, and take part in a checkpoint that the sink's rows wait for."""
        super()._handle_wakeup()
        # `long_work` is true while the node has work that takes several turns.
        if self._waiting_barrier is not None and not self.long_work:
            self._forward_barrier(self._waiting_barrier)
        if self._waiting_barrier is not None and not self.long_work and self._must_join_checkpoint():
            self.marking = True  # as for any barrier, a failure from here on ends the run
            barrier = self.core.awaited
            self._met_epoch = barrier.epoch
            if barrier.config is not None:
                self.take_config(barrier.config)
            super()._forward_barrier(barrier)
            self.marking = False

    def _must_join_checkpoint(self) -> bool:
        """Return whether the sink must join a checkpoint by itself: its input has ended, and rows need a commit."""
        waiting = self._waiting_barrier
        # `holds_items`: some items cannot become rows yet, so a snapshot would lack them.
        is_after_commit = isinstance(self.driver, AfterCommit) and not self.driver.holds_items
        waits_for_commit = waiting is not None and waiting.last and is_after_commit
        return waits_for_commit and self._missed_barrier() is not None

    def _would_take(self, channel: Channel) -> bool:
        """Return whether the next entry of this input can be taken now. None can while a barrier waits."""
        return self._waiting_barrier is None and super()._would_take(channel)

    def _must_take(self) -> bool:
        """Return whether the sink must accept items although it is full, because a barrier is on its way."""
        return self._met_epoch < self.core.epoch
