"""Give the time of samples back to the lines that ran just before them.

Python takes a sample only in certain lines, here called stops. The tracer notes which lines run between two stops with
many samples, and how long they take. It only divides the time of each stop, so its own cost cannot make one loop or
call look slower than another. Tracing single instructions would be more exact, but crashes Python 3.12 in threads.
"""

from __future__ import annotations

import sys
import threading
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Mapping
from statistics import fmean, median
from types import CodeType, FrameType
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.profiling.stacks import USER, Owners, Spot, stack_of

_Step = tuple[int, int, bool]
"""The id of a code object, which is much quicker to hash; a line; and whether the function only begins there."""
_OUTSIDE: _Step = (0, 0, False)
"""The stop between two calls of the user's function."""
_MANY = 0.02
"""The share of the samples from which a stop is looked into."""
_MOST_TIMES, _MOST_EVENTS = 200, 200_000
_LONG_LOOP = 200
"""After so many steps of a call without a new line, the rest of a loop is only counted."""
_LONGEST_OUTSIDE = 5e-6
"""Seconds. A longer time between two calls is probably that of other nodes."""
_QUICK = 0.06
"""A line that is too quick to time counts as this share of the time for tracing it."""
_UNEXPLAINED = 5
"""A stop with so many times more samples than the trace explains is slow for rare items, which the trace has missed."""

_tracers: list[Tracer] = []
"""Those at work. A thread has one trace function, so they share it."""
_traced: set[int] = set()


def trace_this_thread() -> None:
    """Let the tracers see this thread until the last has ended, unless a debugger or a coverage tool traces it."""
    if _tracers and sys.gettrace() in (None, _on_call):
        _traced.add(threading.get_ident())
        sys.settrace(_on_call)


def is_traced(thread: int) -> bool:
    """Return whether a tracer slows a thread now, so that samples of it would mislead."""
    return bool(_tracers) and thread in _traced


def _on_call(frame: FrameType, _event: str, _: object) -> Any:
    for tracer in _tracers:
        if (follow := tracer.entered(frame)) is not None:
            return follow
    if not _tracers:
        sys.settrace(None)
    return None


class Tracer:
    """Follows a node's code in the threads that call `trace_this_thread`, while `is_at_work()` holds there."""

    def __init__(self, samples: Mapping[Spot, float], owners: Owners, is_at_work: Callable[[], bool]) -> None:
        self._samples, self._owners, self._is_at_work = samples, owners, is_at_work
        self._codes: dict[int, CodeType] = {}
        self._seconds: defaultdict[_Step, float] = defaultdict(float)
        for spot, seconds in samples.items():
            self._seconds[_stop_of(spot)] += seconds
        least = _MANY * sum(samples.values())
        self.before: dict[_Step, Counter[_Step]] = {stop: Counter() for stop, s in self._seconds.items() if s >= least}
        """For each stop with many samples: how often each line ran on the way to it."""
        self.times: defaultdict[_Step, list[float]] = defaultdict(list)
        self._ways: dict[int, _Way] = {}
        self.until, self.events_left = 0.0, _MOST_EVENTS

    def begin(self, seconds: float) -> None:
        """Trace until `end`, but at most for `seconds`, and for about half a second of quick lines."""
        self.until = SYSTEM_CLOCK.now() + seconds
        _tracers.append(self)

    def end(self) -> None:
        """Trace no more. Each thread stops at its next call."""
        self.until = 0.0
        _tracers[:] = [each for each in _tracers if each is not self]
        if not _tracers:
            _traced.clear()

    def entered(self, frame: FrameType) -> Any:
        """Return the trace function for a frame that begins or goes on, if it is this node's."""
        if (now := SYSTEM_CLOCK.now()) > self.until:
            self.end()
        elif self._owners[(code := frame.f_code).co_filename] == USER and self._is_at_work():
            self._codes[id(code)] = code
            if (way := self._ways.get(thread := threading.get_ident())) is None:
                way = self._ways[thread] = _Way(self)
            return way.enter(frame, now)
        return None

    def divided(self, blur: float) -> list[tuple[Spot, float, bool]]:
        """Return the spots with their seconds, and whether these are known not to belong to an earlier line.

        A line that is shorter than `blur` may have drawn the samples of earlier stops.
        """
        costs = self._costs()
        weights = {
            stop: {step: times * costs.get(step, 0.0) for step, times in dict(before).items()}
            for stop, before in self.before.items()
        }
        traced = sum(sum(each.values()) for each in weights.values())
        sampled = sum(self._seconds[stop] for stop in weights)
        found = []
        for spot, seconds in self._samples.items():
            whole = sum(weights.get(stop := _stop_of(spot), {}).values())
            if not whole or _UNEXPLAINED * whole / traced < self._seconds[stop] / sampled:
                is_little = self._seconds[stop] <= sampled / _UNEXPLAINED
                found.append((spot, seconds, spot.code is None and (is_little or not self._has_own_code())))
                continue
            for step, weight in weights[stop].items():
                if step == stop:
                    found.append((spot, seconds * weight / whole, spot.code is None or costs.get(step, 0.0) >= blur))
                else:
                    found.append((Spot(self._codes.get(step[0]), step[1]), seconds * weight / whole, True))
        return found

    def _has_own_code(self) -> bool:
        return bool(self._codes) or any(spot.code for spot in self._samples)

    def _costs(self) -> dict[_Step, float]:
        """Return the seconds that each line takes when it is not traced."""
        means = {step: _usual(times) for step, times in dict(self.times).items() if times and step != _OUTSIDE}
        tracing = min(means.values(), default=0.0)
        costs = {step: mean - tracing if mean > 2 * tracing else _QUICK * tracing for step, mean in means.items()}
        # Tracing a return and a call costs more, and the ends of batches must not count: they are small while traced.
        costs[_OUTSIDE] = max(tracing, median(self.times[_OUTSIDE] or [0.0]) - 4 * tracing)
        return costs


class _Way:
    """What one thread has run since its last stop."""

    def __init__(self, tracer: Tracer) -> None:
        self._tracer = tracer
        self._steps: Counter[_Step] = Counter()
        self._step, self._since = _OUTSIDE, SYSTEM_CLOCK.now()
        self._callers: list[_Step] = []
        self._seen: set[_Step] = set()
        self._repeated: deque[_Step] = deque()
        """The steps of this call since the last that was new."""
        self._loop: set[int] = set()
        """The lines of the loop that is only counted now."""
        self._skipped = 0

    def enter(self, frame: FrameType, now: float) -> Any:
        if self._loop:
            return None
        if not self._callers:
            self._seen.clear()
        self._callers.append(self._step)
        self._go_to((id(frame.f_code), frame.f_lineno or 0, True), now)
        return self._on_event

    def _on_event(self, frame: FrameType, event: str, _: object) -> None:
        now, tracer = SYSTEM_CLOCK.now(), self._tracer
        tracer.events_left -= 1
        if now > tracer.until or tracer.events_left < 0:
            tracer.end()
            for each in stack_of(frame):
                if each.f_trace == self._on_event:
                    each.f_trace = None
        elif event == "line":
            self._go_to((code := id(frame.f_code), frame.f_lineno or 0, False), now)
            if len(self._repeated) >= _LONG_LOOP:  # hurry, or the trace would never come to what follows the loop
                self._loop, self._skipped = {step[1] for step in self._repeated if step[0] == code}, 0
                frame.f_trace = self._on_loop
        elif event == "return":
            frame.f_trace = None
            self._go_to(self._callers.pop() if self._callers else _OUTSIDE, now)

    def _on_loop(self, frame: FrameType, event: str, _: object) -> None:
        if event == "line" and frame.f_lineno in self._loop and self._tracer.until:
            self._skipped += 1
            return
        again = self._skipped // max(1, sum(step[0] == id(frame.f_code) for step in self._repeated))
        for step in self._repeated:
            self._count(step, again)
        self._repeated.clear()
        self._loop, self._since, frame.f_trace = set(), SYSTEM_CLOCK.now(), self._on_event
        self._on_event(frame, event, None)

    def _go_to(self, step: _Step, now: float) -> None:
        ended = self._step
        if len(times := self._tracer.times[ended]) < _MOST_TIMES:
            times.append(min(now - self._since, _LONGEST_OUTSIDE) if ended is _OUTSIDE else now - self._since)
        if ended is not _OUTSIDE:
            self._count(ended, 1)
        if step is _OUTSIDE:  # at once, because no other call may follow
            self._count(step, 1)
        if step in self._seen:
            self._repeated.append(step)
        else:
            self._seen.add(step)
            self._repeated.clear()
        self._step, self._since = step, SYSTEM_CLOCK.now()

    def _count(self, step: _Step, times: int) -> None:
        self._steps[step] += times
        if (before := self._tracer.before.get(step)) is not None:
            before.update(self._steps)
            self._steps.clear()


def _stop_of(spot: Spot) -> _Step:
    return _OUTSIDE if spot.code is None else (id(spot.code), spot.line, spot.only_begins)


def _usual(times: list[float]) -> float:
    """Return the mean without the longest times, in which another thread or process has probably run."""
    return fmean(sorted(times)[: len(times) - (len(times) + 17) // 20])
