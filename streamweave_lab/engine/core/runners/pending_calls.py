"""Watch the calls that a node is waiting for: end those that pass its `timeout=`, and report those that hang.

A *runner* is the engine's driver of one node. If it awaits calls, or has threads or processes make them, it owns one
`CallWatch`. The watch reads the runner's counts of calls that have ended (`done`) and that go on (`in_flight`).

A call hangs when it has taken much longer than is usual for its node, and at least HANGS_SECONDS, or when it goes on
long after its timeout. That is only reported; the call is left alone. To know what is usual, the watch remembers the
recent periods of slow calls.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, cast

from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS
from streamweave_lab.showing import duration
from streamweave_lab.status.diagnosis.causes import HANGS_SECONDS

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Timer, Turns

_TIMES_USUAL = 3
"""A call hangs if it takes so many times as long as the slow calls that are usual for its node."""
SLOW_SECONDS = HANGS_SECONDS / _TIMES_USUAL
"""Quicker calls say nothing about when a call hangs."""
_FORGET_CALLS = 1000
_FORGET_SECONDS = 3600.0
"""A slow call is forgotten when both so many calls and so many seconds have passed."""
MOST_ABANDONED = 100
"""A runner starts new calls in the place of at most so many that go on after their timeout.

A further one keeps its place, and counts as hanging.
"""
_TICK = 1e-6
"""The event loop may call up to one tick of the clock too early."""


class Call(Protocol):
    """A call of the user's code that has begun and not returned."""

    began: float
    is_timed_out: bool

    def suspects(self) -> list[Any]:
        """Return the item that the call is working on, or all that it may be if that is not known."""


class Hang(NamedTuple):
    """A call that hangs, in words."""

    sentence: str
    item: str
    """The text of its item, as far as the graph's `redact` allows."""
    node: str

    def __str__(self) -> str:
        return f"{self.sentence}; its item is {self.item}"


class _SlowPeriod(NamedTuple):
    """Slow calls that were under way at the same time, as when a server has frozen once."""

    seconds: float
    """How long the longest of them took."""
    ended: float
    """When the first of them ended."""
    calls_before: int
    """How many calls the node had finished by then."""


class CallWatch:
    """Watches all calls of one node with a single timer.

    `under_way` yields the calls, the oldest first, and works from any thread. `time_out` ends a call that is overdue.
    """

    def __init__(
        self, core: Turns, runner: Any, under_way: Callable[[], Iterable[Call]], time_out: Callable[[Any], None]
    ) -> None:
        self._core = core
        self._runner = runner
        self._under_way = under_way
        self._time_out = time_out
        self._name: str = runner.node.name
        self.timeout: float | None = runner.node._call_timeout
        """That of the calls that begin from now on."""
        self._timeout_since = -inf
        """When `timeout` was last changed. The calls until then each have their own, in the attribute `timeout`."""
        self.hang: Hang | None = None
        """Set while a call hangs."""
        self.timer: Timer | None = None
        """If this is None when a call begins, call `start_timer`."""
        self.report: Callable[..., object] = lambda *_, **__: None
        """Reports an event. The run sets it."""
        self.write: Callable[[str, Any, int], str] = lambda *_: ""
        """Returns the redacted text of an item, given a port, the item and a maximum length. The run sets it."""
        self._hanging_call: Call | None = None
        self._slow_periods: deque[_SlowPeriod] = deque(maxlen=8)
        self._slow_calls = 0

    def oldest(self, now: float) -> float | None:
        """Return the age of the oldest call in seconds. From any thread."""
        return next((max(0.0, now - call.began) for call in self._under_way()), None)

    def patience(self, now: float) -> float:
        """Return after how many seconds a call counts as hanging. From any thread."""
        oldest = next(iter(self._under_way()), None) if self._timeout_since > -inf else None
        timeout = self.timeout if oldest is None else self._timeout_of(oldest)
        if timeout is not None:
            return timeout + HANGS_SECONDS
        calls = self._runner.done
        recent = sorted(
            period.seconds
            for period in tuple(self._slow_periods)
            if calls - period.calls_before < _FORGET_CALLS or now - period.ended < _FORGET_SECONDS
        )
        # Among mostly quick calls, the longest period may itself have been a hang, and must not hide the next.
        are_most_slow = 2 * self._slow_calls > calls
        usual = recent if are_most_slow else recent[:-1]
        return max(HANGS_SECONDS, _TIMES_USUAL * max(usual, default=0.0))

    def change_timeout(self, timeout: float | None) -> None:
        """Give the calls that begin from now on another timeout."""
        self.timeout = timeout
        self._timeout_since = self._core.clock.now()
        if self.timer is not None:
            self._check()

    def _timeout_of(self, call: Any) -> float | None:
        return cast("float | None", call.timeout) if call.began <= self._timeout_since else self.timeout

    def start_timer(self) -> None:
        """Set the timer, because a call begins."""
        self._check_at(self._core.clock.now() + (self.timeout or HANGS_SECONDS))

    def slow_call_ended(self, began: float, items: int = 1) -> None:
        """Learn from a call that took more than SLOW_SECONDS, and is no longer under way."""
        now, periods = self._core.clock.now(), self._slow_periods
        self._slow_calls += items
        if not periods or began >= periods[-1].ended:  # the call does not overlap the last period
            periods.append(_SlowPeriod(now - began, now, self._runner.done))
        elif now - began > periods[-1].seconds:
            periods[-1] = periods[-1]._replace(seconds=now - began)
        if self.hang is not None:
            self._check()

    def stop(self) -> None:
        """Stop watching, because the node has ended."""
        if self.timer is not None:
            self.timer.cancel()
        self.timer = self.hang = self._hanging_call = None

    def _check_at(self, when: float, *, is_second_try: bool = False) -> None:
        """Check the calls at `when`, instead of at the time that was set before."""

        def on_timer() -> None:
            now = self._core.clock.now()
            if now - when > STALL_SECONDS and not is_second_try:
                # The loop was blocked, so the answers may be there and not yet read.
                self._check_at(now + STALL_SECONDS, is_second_try=True)
            else:
                self._check()

        if self.timer is not None:
            self.timer.cancel()
        self.timer = self._core.host.call_at(when, on_timer)

    def _check(self) -> None:
        """Time out overdue calls, update `hang`, and set the timer for the next check."""
        if self.timer is not None:
            self.timer.cancel()
        self.timer = None
        now = self._core.clock.now()
        if self._core.halted:
            return
        due = [when for when in (self._end_overdue(now), self._find_hang(now)) if when is not None]
        if self.hang is None and self._runner.in_flight:
            # Keep the timer running, because a call may begin in another thread, which cannot set it. The `min` below
            # turns infinity into the usual interval.
            due.append(inf)
        if due:
            self._check_at(min(*due, now + (self.timeout or HANGS_SECONDS)))

    def _end_overdue(self, now: float) -> float | None:
        """Time out the calls that are overdue. Return when the next one will be."""
        next_due = inf
        for call in self._under_way():
            due = call.began + (self._timeout_of(call) or inf)
            if now + _TICK < due:
                next_due = min(next_due, due)
                if call.began > self._timeout_since:  # all later calls have the same timeout
                    break
            elif not call.is_timed_out:
                call.is_timed_out = True
                self._time_out(call)
        return next_due if next_due < inf else None

    def _find_hang(self, now: float) -> float | None:
        """Bring `hang` up to date. Return when the oldest call will hang, if it does not yet."""
        oldest = next(iter(self._under_way()), None)
        patience = self.patience(now)
        if oldest is not None and now + _TICK >= oldest.began + patience:
            self._note_hang(oldest, patience)
            return None
        if self.hang is not None:
            self.hang = self._hanging_call = None
            self.report("node.continued", f"{self._name} no longer has a call that hangs", node=self._name)
        return None if oldest is None else oldest.began + patience

    def _note_hang(self, call: Call, patience: float) -> None:
        """Record that `call` hangs, and report it unless another one was hanging already."""
        if call is self._hanging_call or self._core.halted:
            return
        name = self._name
        items = call.suspects()
        is_first = self.hang is None
        has_no_timeout = self._timeout_of(call) is None
        remedy = "give it timeout=" if has_no_timeout else "its function must end when it is cancelled"
        if self._runner.facts.takes_tables:
            remedy = "give it a smaller batch=, or use sw.Call, which has timeout="
        sentence = f"{name} hangs: a call has not returned for more than {duration(patience)}; {remedy}"
        others = f" or one of the {len(items) - 1:,} after it" if len(items) > 1 else ""
        self._hanging_call = call
        self.hang = Hang(sentence, self.write(f"{name}.in", items[0], 80) + others, name)
        if is_first:
            self.report("node.hanging", sentence, level="warning", node=name, item=items[0])
