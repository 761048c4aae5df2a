"""Correct a sampled profile, by moving the time of its samples to the lines that ran just before them.

Python handles a signal or switches threads only at some instructions, such as calls and the ends of loops. So samples
pile up at certain lines, here called *sample points*, whatever line before them was slow:

    found = x in a_long_list   # slow, but never sampled
    print(found)               # a sample point: it gets the samples of both lines

After the sampling, `session.py` lets a `Tracer` follow the node's code for a moment with `sys.settrace`. It notes which
*steps* (executed lines) lead to each frequent sample point, and how long they take. `corrected_times` then divides the
time of each point among its steps. No time moves from one point to another, so the cost of tracing cannot make one loop
or call look slower than another. Tracing single instructions would be more exact, but crashes Python 3.12 in threads.
"""

from __future__ import annotations

import sys
import threading
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Mapping
from statistics import fmean, median
from types import CodeType, FrameType
from typing import Any

from streamweave_lab.engine.core.thread_stacks import stack_of
from streamweave_lab.engine.profiling.stacks import USER, Owners, Spot, SpotTime
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

_Step = tuple[int, int, bool]
"""A place in the code: the id of a code object, a line, and whether this is the entry of the function.

It is a plain tuple with an id, because one is made and hashed for each traced line.
"""
_OUTSIDE: _Step = (0, 0, False)
"""The step, and sample point, that stands for all that runs between two calls of the user's function."""
_FREQUENT_SHARE = 0.02
"""Only sample points with at least this share of the samples are corrected."""
_MAX_TIMINGS_PER_STEP = 200
_MAX_EVENTS = 200_000
"""Tracing ends after so many lines and returns, which take about half a second if the lines are quick."""
_LONG_LOOP_STEPS = 200
"""After so many steps of a call without a new line, the rest of a loop is only counted, and not timed."""
_MAX_OUTSIDE_SECONDS = 5e-6
"""A longer time between two calls is probably that of other nodes."""
_QUICK_LINE_SHARE = 0.06
"""A line that is too quick to measure is assumed to take this share of the overhead of tracing one line."""
_UNEXPLAINED_FACTOR = 5
"""A point with so many times more samples than the trace explains is slow for rare items, which the trace missed."""

_active_tracers: list[Tracer] = []
"""A thread has only one trace function, so all tracers share `_on_call`."""
_traced_threads: set[int] = set()


def trace_this_thread() -> None:
    """Let the tracers see this thread until the last has ended, unless a debugger or a coverage tool traces it."""
    if _active_tracers and sys.gettrace() in (None, _on_call):
        _traced_threads.add(threading.get_ident())
        sys.settrace(_on_call)


def is_traced(thread: int) -> bool:
    """Return whether a tracer slows a thread now, so that samples of it would mislead."""
    return bool(_active_tracers) and thread in _traced_threads


def _on_call(frame: FrameType, _event: str, _: object) -> Any:
    """Return the trace function for a new frame, if a tracer wants it. This is what `sys.settrace` gets."""
    for tracer in _active_tracers:
        if (trace_function := tracer.trace_function_for(frame)) is not None:
            return trace_function
    if not _active_tracers:
        sys.settrace(None)
    return None


class Tracer:
    """Follows a node's code in the threads that call `trace_this_thread`, while `is_at_work()` holds there.

    `samples` has the seconds that the sampling has found for each `Spot`: a line of the user's code or, if its `code`
    is None, the time outside that code. `owners` tells whose code a file is. The attributes without an underscore are
    shared with `_ThreadTrace`.
    """

    def __init__(self, samples: Mapping[Spot, float], owners: Owners, is_at_work: Callable[[], bool]) -> None:
        self._samples = samples
        self._owners = owners
        self._is_at_work = is_at_work
        self._code_by_id: dict[int, CodeType] = {}
        self._seconds_by_point: defaultdict[_Step, float] = defaultdict(float)
        for spot, seconds in samples.items():
            self._seconds_by_point[_point_of(spot)] += seconds
        min_seconds = _FREQUENT_SHARE * sum(samples.values())
        self.steps_before: dict[_Step, Counter[_Step]] = {
            point: Counter() for point, seconds in self._seconds_by_point.items() if seconds >= min_seconds
        }
        """For each frequent sample point: how often each step ran on the way to it, the point itself included."""
        self.timings: defaultdict[_Step, list[float]] = defaultdict(list)
        """For each step: the seconds of its first executions, with the cost of tracing."""
        self._trace_by_thread: defaultdict[int, _ThreadTrace] = defaultdict(lambda: _ThreadTrace(self))
        self.until = 0.0
        """When tracing must end; 0 before `begin` and after `end`."""
        self.events_left = _MAX_EVENTS

    def begin(self, seconds: float) -> None:
        """Trace until `end`, but at most for `seconds` and for `_MAX_EVENTS`."""
        self.until = SYSTEM_CLOCK.now() + seconds
        _active_tracers.append(self)

    def end(self) -> None:
        """Trace no more. Each thread stops at its next call."""
        self.until = 0.0
        _active_tracers[:] = [each for each in _active_tracers if each is not self]
        if not _active_tracers:
            _traced_threads.clear()

    def trace_function_for(self, frame: FrameType) -> Any:
        """Return the trace function for a frame that begins or resumes; None unless it is the node's user code."""
        now, code = SYSTEM_CLOCK.now(), frame.f_code
        if now > self.until:
            self.end()
            return None
        if self._owners[code.co_filename] != USER or not self._is_at_work():
            return None
        self._code_by_id[id(code)] = code
        return self._trace_by_thread[threading.get_ident()].enter(frame, now)

    def has_missed_the_node(self) -> bool:
        """Return whether the samples have lines of the user's, but the trace has not come to a frequent point yet."""
        return self._has_seen_user_code() and not any(self.steps_before.values())

    def corrected_times(self, blur_seconds: float) -> list[SpotTime]:
        """Divide the time of each sample point among the steps that lead to it, in proportion to their traced times.

        A result is not `is_exact` if its time may belong to an earlier line. Samples may come `blur_seconds` late, so
        a line that is quicker than that may have got the samples of earlier points.
        """
        costs = self._untraced_costs()
        # The dicts are copied, because another thread may still add to them.
        traced_seconds_by_point = {
            point: {step: count * costs.get(step, 0.0) for step, count in dict(steps).items()}
            for point, steps in self.steps_before.items()
        }
        all_traced = sum(sum(by_step.values()) for by_step in traced_seconds_by_point.values())
        all_sampled = sum(self._seconds_by_point[point] for point in traced_seconds_by_point)
        times = []
        for spot, seconds in self._samples.items():
            point = _point_of(spot)
            traced_by_step = traced_seconds_by_point.get(point, {})
            traced, sampled = sum(traced_by_step.values()), self._seconds_by_point[point]
            if not traced or _UNEXPLAINED_FACTOR * traced / all_traced < sampled / all_sampled:
                # The trace does not explain these samples, so they stay where they are. Only time outside the user's
                # code is trusted then, and only if it is little, or there is no such code from which it could stem.
                is_minor = sampled <= all_sampled / _UNEXPLAINED_FACTOR
                is_exact = spot.code is None and (is_minor or not self._has_seen_user_code())
                times.append(SpotTime(spot, seconds, is_exact))
                continue
            for step, step_seconds in traced_by_step.items():
                its_part = seconds * step_seconds / traced
                if step == point:
                    is_exact = spot.code is None or costs.get(step, 0.0) >= blur_seconds
                    times.append(SpotTime(spot, its_part, is_exact))
                else:
                    code_id, line, _ = step
                    times.append(SpotTime(Spot(self._code_by_id.get(code_id), line), its_part, is_exact=True))
        return times

    def _has_seen_user_code(self) -> bool:
        return bool(self._code_by_id) or any(spot.code for spot in self._samples)

    def _untraced_costs(self) -> dict[_Step, float]:
        """Return the seconds that each step takes when it is not traced."""
        timings = dict(self.timings)
        means = {step: _trimmed_mean(seconds) for step, seconds in timings.items() if seconds and step != _OUTSIDE}
        overhead = min(means.values(), default=0.0)  # the time of the quickest line is nearly all that of tracing
        costs = {
            step: mean - overhead if mean > 2 * overhead else _QUICK_LINE_SHARE * overhead
            for step, mean in means.items()
        }
        # Between two calls, a return and a call are traced, which costs about as much as four lines. The median leaves
        # out the longer gaps at the ends of batches, which are too frequent now, because traced batches are small.
        outside_timings = self.timings[_OUTSIDE]
        outside_seconds = median(outside_timings) if outside_timings else 0.0
        costs[_OUTSIDE] = max(overhead, outside_seconds - 4 * overhead)
        return costs


class _ThreadTrace:
    """Records the steps of one thread for a Tracer.

    Normally `_on_event` times and counts each step. In a long loop `_on_loop_event` takes over, which only counts
    lines; else the trace would be over before it came to what follows the loop.
    """

    def __init__(self, tracer: Tracer) -> None:
        self._tracer = tracer
        self._steps_since_point: Counter[_Step] = Counter()
        """The steps that have run since the last frequent sample point."""
        self._current_step = _OUTSIDE
        self._step_began_at = SYSTEM_CLOCK.now()
        self._calling_steps: list[_Step] = []
        """The stack of steps to which the traced functions will return."""
        self._seen_in_call: set[_Step] = set()
        """The steps of the present outermost call."""
        self._repeated_steps: deque[_Step] = deque()
        """The steps of this call since the last one that was new."""
        self._loop_lines: set[int] = set()
        """The lines of the long loop that is only counted now; empty outside such a loop."""
        self._lines_run_in_loop = 0

    def enter(self, frame: FrameType, now: float) -> Any:
        """Note a call, and return the trace function for its frame; None for a call from a long loop."""
        if self._loop_lines:
            return None
        if not self._calling_steps:
            self._seen_in_call.clear()
        self._calling_steps.append(self._current_step)
        self._begin_step((id(frame.f_code), frame.f_lineno or 0, True), now)
        return self._on_event

    def _on_event(self, frame: FrameType, event: str, _: object) -> None:
        """Handle a line or a return. This returns None, so Python keeps the `f_trace` that is set on the frame."""
        now, tracer = SYSTEM_CLOCK.now(), self._tracer
        tracer.events_left -= 1
        if now > tracer.until or tracer.events_left < 0:
            tracer.end()
            for each in stack_of(frame):
                if each.f_trace == self._on_event:
                    each.f_trace = None
        elif event == "line":
            code_id = id(frame.f_code)
            self._begin_step((code_id, frame.f_lineno or 0, False), now)
            if len(self._repeated_steps) >= _LONG_LOOP_STEPS:
                self._loop_lines = {line for its_code_id, line, _ in self._repeated_steps if its_code_id == code_id}
                self._lines_run_in_loop = 0
                frame.f_trace = self._on_loop_event
        elif event == "return":
            frame.f_trace = None
            self._begin_step(self._calling_steps.pop() if self._calling_steps else _OUTSIDE, now)

    def _on_loop_event(self, frame: FrameType, event: str, _: object) -> None:
        if event == "line" and frame.f_lineno in self._loop_lines and self._tracer.until:  # 0 once tracing has ended
            self._lines_run_in_loop += 1
            return
        # The loop is over. Count its untimed part as repetitions of the steps that were timed.
        timed_lines = [line for code_id, line, _ in self._repeated_steps if code_id == id(frame.f_code)]
        repetitions = self._lines_run_in_loop // max(1, len(timed_lines))
        for step in self._repeated_steps:
            self._count(step, repetitions)
        self._repeated_steps.clear()
        self._loop_lines = set()
        self._step_began_at = SYSTEM_CLOCK.now()
        frame.f_trace = self._on_event
        self._on_event(frame, event, None)

    def _begin_step(self, step: _Step, now: float) -> None:
        """Time and count the step that ends now, and make `step` the current one."""
        ended_step = self._current_step
        timings = self._tracer.timings[ended_step]
        if len(timings) < _MAX_TIMINGS_PER_STEP:
            seconds = now - self._step_began_at
            timings.append(min(seconds, _MAX_OUTSIDE_SECONDS) if ended_step is _OUTSIDE else seconds)
        if ended_step is not _OUTSIDE:
            self._count(ended_step, 1)
        if step is _OUTSIDE:  # it is counted when it begins, because no other call may follow
            self._count(step, 1)
        if step in self._seen_in_call:
            self._repeated_steps.append(step)
        else:
            self._seen_in_call.add(step)
            self._repeated_steps.clear()
        self._current_step = step
        self._step_began_at = SYSTEM_CLOCK.now()

    def _count(self, step: _Step, executions: int) -> None:
        """Count a step. If it is a frequent sample point, credit it with all steps since the last such point."""
        self._steps_since_point[step] += executions
        steps_before = self._tracer.steps_before.get(step)
        if steps_before is not None:
            steps_before.update(self._steps_since_point)
            self._steps_since_point.clear()


def _point_of(spot: Spot) -> _Step:
    return _OUTSIDE if spot.code is None else (id(spot.code), spot.line, spot.is_function_entry)


def _trimmed_mean(timings: list[float]) -> float:
    """Return the mean without the longest times, in which another thread or process has probably run."""
    left_out = (len(timings) + 17) // 20  # one in twenty, and the first as soon as there are three
    return fmean(sorted(timings)[: len(timings) - left_out])
