"""Run a sink whose driver writes in a thread or waits for a database. Barriers wait for it, the event loop does not."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.driver.after_commit import AfterCommit
from streamweave_lab.engine.core.interfaces import BUSY, IDLE, Activity
from streamweave_lab.engine.core.runners.async_node import SelectiveRunner
from streamweave_lab.engine.core.runners.pending_calls import CallWatch

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.driver.common import Driver
    from streamweave_lab.engine.core.channel import Channel
    from streamweave_lab.graph.batch import Barrier


@dataclass
class _Write:
    """A call of the destination's `write`."""

    began: float
    is_timed_out: bool = False

    def suspects(self) -> list[Any]:
        return []


class DestinationRunner(SelectiveRunner):
    """Runs a `DestinationSink`."""

    node: DestinationSink
    works_apart = True

    driver: Driver | None = None
    """Set when the sink is open."""
    _held: Barrier | None = None
    """The barrier that waits until the rows before it are written."""
    _calls: CallWatch | None = None
    """Only with a timeout: the driver itself reports a destination that does not answer."""
    in_flight = 1
    """A write may begin at any time, in another thread."""

    def attach(self) -> Driver:
        """Note that the sink is open, and return its driver."""
        self.driver = driver = self.node._driver
        self.slot_count = int(driver.is_apart)
        if self.node._call_timeout is not None and driver.is_apart and self._calls is None:
            self._calls = CallWatch(self.core, self, self._writes, self._time_out)
            self._calls.look_later()
        return driver

    def _writes(self) -> Iterator[_Write]:
        if self.driver is not None and (began := self.driver.writing_since) < inf:
            yield _Write(began)

    def _time_out(self, write: _Write) -> None:
        self.core.fail(self.node.name, self.node._timeout_error())

    def cancel(self) -> None:
        """Cancel the timers. Writes are watched until the run ends, because the last follows the sink's end."""
        super().cancel()
        if self._calls is not None and self.core.halted:
            self._calls.stop()

    def assess(self) -> Activity:
        """Return BUSY also while rows are being written."""
        activity = super().assess()
        is_writing = self._held is not None or (self.driver is not None and self.driver.is_busy)
        return BUSY if activity is IDLE and is_writing and not self.finished else activity

    def can_run(self) -> bool:
        """Return whether a turn would do something now."""
        return super().assess() is BUSY

    def has_input(self) -> bool:
        """Return whether there is an entry to accept, or a barrier that no edge will bring."""
        if self._held is not None and self._owes_barrier():
            self.wakeup_due = True
        return super().has_input()

    @property
    def unfinished(self) -> int:
        """Items whose rows are not written yet."""
        return max(self.taken, 0 if self.driver is None or self.finished else self.driver.unwritten)

    @property
    def slots_used(self) -> int:
        """1 while the sink's thread writes, or waits to try again."""
        return int(self.driver is not None and self.driver.is_busy)

    @property
    def room_needed(self) -> int | None:
        """The rows of two writes, unless they are written in the node's turns."""
        return None if self.driver is None else self.driver.room_needed

    def seconds_run(self, now: float) -> float:
        """Return the seconds of work on the event loop and in the sink's thread."""
        return super().seconds_run(now) + (0.0 if self.driver is None else self.driver.seconds_apart())

    def before_closing_for_restart(self) -> None:
        """Have the sink keep its driver, also if an attempt has failed after `opened`."""
        self.node._is_restarting = self.node._stays_open = True

    def close(self) -> None:
        """Close the sink, or the driver that it has kept for a restart that never succeeded."""
        is_left_open = self.reopening is not None
        super().close()
        if is_left_open and self.driver is not None:
            self.driver.close()

    def _hand_on(self, barrier: Barrier) -> None:
        must_wait = (barrier.snapshot or barrier.last) and self.driver and not self.driver.lets_pass(ends=barrier.last)
        self._held = barrier if must_wait else None
        if not must_wait:
            super()._hand_on(barrier)

    def _wake_logic(self) -> None:
        super()._wake_logic()
        if self._held is not None and not self.long_work:
            self._hand_on(self._held)
        if self._held is not None and not self.long_work and self._owes_barrier():
            self.marking, barrier = True, self.core.awaited
            self._met = barrier.epoch
            if barrier.config is not None:
                self.config = barrier.config
                self.node.configure(barrier.config)
            super()._hand_on(barrier)
            self.marking = False

    def _owes_barrier(self) -> bool:
        """Return whether the sink must meet a barrier by itself: its inputs have ended, and its rows need a commit."""
        core, held = self.core, self._held
        is_after_commit = isinstance(self.driver, AfterCommit) and not self.driver.holds_items
        waits_for_commit = held is not None and held.last and is_after_commit
        return waits_for_commit and self.index in core.missing and self._met != core.awaited.epoch

    def _would_take(self, channel: Channel) -> bool:
        return self._held is None and super()._would_take(channel)

    def _must_take(self) -> bool:
        """Return whether a barrier has to pass. Unlike in a Zip, no input waits for one that has ended."""
        return self._met < self.core.epoch
