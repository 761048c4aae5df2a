"""Keep the counters of the last seconds, so that a single look at a run sees how it is doing now."""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, NamedTuple, Protocol

from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE, Turns

if TYPE_CHECKING:
    from streamweave_lab.engine.core.channel import Channel
    from streamweave_lab.engine.core.runners.node import NodeRunner

_RECENT_SECONDS = 2.0
_SECONDS_BETWEEN_READINGS = 0.5


class _Core(Turns, Protocol):
    """The members of the core that a reading uses."""

    runners: list[NodeRunner]
    channels: list[Channel]


class Reading(NamedTuple):
    """Counters at one moment, or by how much they have grown. The lists are in the order of the core's."""

    seconds: float
    """Without pauses."""
    worked: list[float]
    occupied: list[float]
    done: list[int]
    waited: list[float]
    """By edge."""


class Recent:
    """The readings of one run. They are taken after turns, so a run that stands still costs nothing."""

    def __init__(self, core: _Core) -> None:
        self._core = core
        self._readings: tuple[Reading, ...] = ()
        """Replaced as a whole, because any thread may ask for a Status."""
        self._promises: dict[int, tuple[float, float]] = {}
        """By source: the event time that it has promised, and the `seconds` of the first reading that saw it."""
        self.due = inf

    def begin(self) -> None:
        """Take the first reading. A deterministic run takes no others, because nobody watches it."""
        self.note(self._core.clock.now())
        if self._core.batch_size is not None:
            self.due = inf

    def note(self, now: float) -> None:
        """Take a reading, and forget those that are no longer needed."""
        readings = (*self._readings, reading := self._read(now))
        self._readings = readings[_first_needed(readings, reading) :]
        self.due = now + _SECONDS_BETWEEN_READINGS
        for state in self._core.runners:
            if not state.ins and self._promises.get(state.index, (None,))[0] != state.promised:
                self._promises[state.index] = state.promised, reading.seconds

    def seconds_without_progress(self, source: NodeRunner) -> float:
        """Return for at least how long the event time of a source has not advanced, without pauses. From any thread."""
        promised, since = self._promises.get(source.index, (None, 0.0))
        return self._core.held_clock.now() - since if promised == source.promised else 0.0

    def growth(self) -> Reading:
        """Return by how much the counters have grown in the last two seconds or a little more. From any thread."""
        readings, last = self._readings, self._read(self._core.clock.now())
        first = readings[_first_needed(readings, last)] if readings else last
        return Reading(
            last.seconds - first.seconds,
            [now - then for now, then in zip(last.worked, first.worked, strict=True)],
            [now - then for now, then in zip(last.occupied, first.occupied, strict=True)],
            # The loop may take a batch while this thread reads `done`, which then seems to have gone back.
            [max(0, now - then) for now, then in zip(last.done, first.done, strict=True)],
            [now - then for now, then in zip(last.waited, first.waited, strict=True)],
        )

    def _read(self, now: float) -> Reading:
        core = self._core
        states, is_flowing = core.runners, not core.paused and not core.halted
        return Reading(
            core.held_clock.now(),
            [state.seconds_run(now) for state in states],
            [
                state.seconds[BUSY]
                + state.seconds[BLOCKED]
                + (now - state.since if is_flowing and state.activity is not IDLE else 0.0)
                for state in states
            ],
            [state.done for state in states],
            [channel.seconds_blocked(now) for channel in core.channels],
        )


def _first_needed(readings: tuple[Reading, ...], last: Reading) -> int:
    """Return the place of the newest reading that is old enough, or else of the oldest."""
    return max(0, sum(last.seconds - each.seconds >= _RECENT_SECONDS for each in readings) - 1)
