"""Remember the counters of a run's last seconds, so that a single Status can show how the run is doing now.

The counters of nodes and edges are totals since the start. The scheduler takes a `CounterSample` of them twice a
second, and `Recent.growth` returns the difference between now and about two seconds ago. A runner drives one node, and
a channel is the queue of one edge. The core's `held_clock` stands still during pauses.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE
from streamweave_lab.engine.core.slot_watch import SlotWatch

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.runners.source import SourceRunner
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.status.full_slots import FullSlots

_RECENT_SECONDS = 2.0
_SECONDS_BETWEEN_READINGS = 0.5


class CounterSample(NamedTuple):
    """Counters at one moment, or by how much they have grown. The lists follow the core's `runners` and `channels`."""

    seconds: float
    """The time on a clock that stands still during pauses."""
    worked: list[float]
    """By node: the seconds in which its code was working."""
    occupied: list[float]
    """By node: the seconds in which it was busy or blocked, and so not idle."""
    done: list[int]
    """By node: the items that it has finished."""
    waited: list[float]
    """By edge: the seconds in which it made a sender wait."""


class Recent:
    """The readings of one run. They are taken only after nodes have worked, so an idle run costs nothing."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._readings: tuple[CounterSample, ...] = ()
        """Replaced as a whole, because any thread may ask for a Status."""
        self._watermarks: dict[int, tuple[float, float]] = {}
        """By index of a source: its watermark, and the `seconds` of the first reading that saw that watermark."""
        self._slot_watches: dict[int, SlotWatch] = {}
        """By index of a node that awaits calls."""
        self.due = inf
        """When the scheduler should call `note` next."""

    def begin(self) -> None:
        """Take the first reading. A deterministic run takes no others, because nobody watches it."""
        awaiting = (runner for runner in self._core.runners if runner.node.awaits)
        self._slot_watches = {runner.index: SlotWatch(self._core, runner) for runner in awaiting}
        self.note(self._core.clock.now())
        if self._core.batch_size is not None:  # a fixed size of batches marks a deterministic run
            self.due = inf

    def note(self, now: float) -> None:
        """Take a reading, and forget those that are no longer needed."""
        reading = self._read(now)
        readings = (*self._readings, reading)
        self._readings = readings[_first_needed(readings, reading) :]
        self.due = now + _SECONDS_BETWEEN_READINGS
        self._tell_slot_watches(self._readings[0], reading)
        for source in self._core.sources:
            watermark, _ = self._watermarks.get(source.index, (None, 0.0))
            # Not the watermark that it has sent, which stands after a raise of its lag although event time advances.
            if watermark != source.watermarker.watermark:
                self._watermarks[source.index] = source.watermarker.watermark, reading.seconds

    def _tell_slot_watches(self, first: CounterSample, last: CounterSample) -> None:
        if (seconds := last.seconds - first.seconds) <= 0:
            return
        for index, watch in self._slot_watches.items():
            worked, occupied = last.worked[index] - first.worked[index], last.occupied[index] - first.occupied[index]
            watch.note(worked / seconds, occupied / seconds)

    def note_tuning(self) -> None:
        """Note that nodes may have another number of slots from now on."""
        for watch in self._slot_watches.values():
            watch.note_tuning()

    def full_slots(self, runner: NodeRunner) -> FullSlots | None:
        """Return the figures of a node whose slots have been full for some seconds, or None. From any thread."""
        watch = self._slot_watches.get(runner.index)
        return None if watch is None else watch.figures

    def seconds_without_progress(self, source: SourceRunner) -> float:
        """Return for at least how long the event time of a source has not advanced, without pauses. From any thread."""
        watermark, since = self._watermarks.get(source.index, (None, 0.0))
        return self._core.held_clock.now() - since if watermark == source.watermarker.watermark else 0.0

    def growth(self) -> CounterSample:
        """Return by how much the counters have grown in the last two seconds or a little more. From any thread."""
        readings = self._readings
        last = self._read(self._core.clock.now())
        first = readings[_first_needed(readings, last)] if readings else last
        return CounterSample(
            last.seconds - first.seconds,
            [now - then for now, then in zip(last.worked, first.worked, strict=True)],
            [now - then for now, then in zip(last.occupied, first.occupied, strict=True)],
            # The loop may take a batch while this thread reads `done`, which then seems to have gone back.
            [max(0, now - then) for now, then in zip(last.done, first.done, strict=True)],
            [now - then for now, then in zip(last.waited, first.waited, strict=True)],
        )

    def _read(self, now: float) -> CounterSample:
        core = self._core
        runners = core.runners
        is_running = not core.paused and not core.halted
        return CounterSample(
            core.held_clock.now(),
            [runner.seconds_run(now) for runner in runners],
            [  # `runner.seconds` lacks the time of the present activity, from `runner.since` on
                runner.seconds[BUSY]
                + runner.seconds[BLOCKED]
                + (now - runner.since if is_running and runner.activity is not IDLE else 0.0)
                for runner in runners
            ],
            [runner.done for runner in runners],
            [channel.seconds_blocked(now) for channel in core.channels],
        )


def _first_needed(readings: tuple[CounterSample, ...], last: CounterSample) -> int:
    """Return the index of the newest reading that is old enough, or else of the oldest."""
    old_enough = [each for each in readings if last.seconds - each.seconds >= _RECENT_SECONDS]
    return max(0, len(old_enough) - 1)
