"""Watch the calls that a node is waiting for: end those that pass its `timeout=`, and report those that hang.

A *runner* is the engine's driver of one node. If it awaits calls, or has threads or processes make them, it owns one
`CallWatch`. The watch reads the runner's counts of calls that have ended (`done`) and that go on (`in_flight`).

A call hangs when it has taken much longer than is usual for its node, and at least HANGS_SECONDS, or when it goes on
long after its timeout. That is only reported, until somebody sets the call aside. To know what is usual, the watch
remembers the recent periods of slow calls.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS
from streamweave_lab.errors import CallTimeoutError, SetAsideError
from streamweave_lab.helpers.clock import TICK
from streamweave_lab.helpers.showing import duration
from streamweave_lab.status.diagnosis.causes import HANGS_SECONDS
from streamweave_lab.status.incidents.hangs import CallsIn

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import ScheduledCall, Turns

_TIMES_USUAL = 3
"""A call hangs if it takes so many times as long as the slow calls that are usual for its node."""
SLOW_SECONDS = HANGS_SECONDS / _TIMES_USUAL
"""Quicker calls say nothing about when a call hangs."""
_FORGET_CALLS = 1000
_FORGET_SECONDS = 3600.0
"""A slow call is forgotten when both so many calls and so many seconds have passed."""
MOST_ABANDONED = 100
"""A runner starts new calls in the place of at most so many that go on after their timeout.

A further one keeps its place, and counts as hanging. A call that is set aside always gives up its place.
"""


class PendingCall(Protocol):
    """A call of the user's code that has begun and not returned."""

    began: float
    is_timed_out: bool
    """Whether it was told to end: by its timeout, or because it was set aside."""

    def suspects(self) -> list[Any]:
        """Return the item that the call is working on, or all that it may be if that is not known."""


class HangText(NamedTuple):
    """A call that hangs, in words."""

    sentence: str
    item: str
    """The text of its item, as far as the graph's `redact` allows."""
    node: str
    has_error_edge: bool
    calls_in: CallsIn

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

    `under_way` yields the calls, the oldest first, and works from any thread. `time_out` ends a call, whose items
    then fail with the given error.
    """

    def __init__(
        self,
        core: Turns,
        runner: Any,
        under_way: Callable[[], Iterable[PendingCall]],
        time_out: Callable[[Any, CallTimeoutError], None],
    ) -> None:
        self._core = core
        self._runner = runner
        self._under_way = under_way
        self._time_out = time_out
        self._name: str = runner.node.name
        self.timeout: float | None = runner.node._call_timeout
        self._timeout_since = -inf
        """When `timeout` was last changed."""
        self.has_ended_calls = False
        """Whether any call was told to end. Such a call may go on for ever."""
        self.hang: HangText | None = None
        """Set while a call hangs."""
        self.timer: ScheduledCall | None = None
        """If this is None when a call begins, call `start_timer`."""
        self.report: Callable[..., object] = lambda *_, **__: None
        """Reports an event. The run sets it."""
        self.write: Callable[[str, Any, int], str] = lambda *_: ""
        """Returns the redacted text of an item, given a port, the item and a maximum length. The run sets it."""
        self._hanging_call: PendingCall | None = None
        self._set_aside: set[PendingCall] = set()
        """The calls that were set aside, while they clean up."""
        self._slow_periods: deque[_SlowPeriod] = deque(maxlen=8)
        self._slow_calls = 0

    def oldest(self, now: float) -> float | None:
        """Return the age of the oldest call in seconds. From any thread."""
        return next((max(0.0, now - call.began) for call in self._under_way()), None)

    def patience(self, now: float) -> float:
        """Return after how many seconds a call counts as hanging. From any thread."""
        if (timeout := self.timeout) is not None:
            # A call that was overdue when the timeout was tuned has had no time to end yet.
            age_when_tuned = (self.oldest(now) or 0.0) - (now - self._timeout_since)
            return max(timeout, age_when_tuned) + HANGS_SECONDS
        calls = self._runner.done
        recent = sorted(
            period.seconds
            for period in list(self._slow_periods)
            if calls - period.calls_before < _FORGET_CALLS or now - period.ended < _FORGET_SECONDS
        )
        # Among mostly quick calls, the longest period may itself have been a hang, and must not hide the next.
        are_most_slow = 2 * self._slow_calls > calls
        usual = recent if are_most_slow else recent[:-1]
        return max(HANGS_SECONDS, _TIMES_USUAL * max(usual, default=0.0))

    def change_timeout(self, timeout: float | None) -> None:
        """Give all calls another timeout, also those under way. It counts from the beginning of each."""
        self.timeout = timeout
        self._timeout_since = self._core.clock.now()
        self._check()

    def hanging_calls(self) -> list[PendingCall]:
        """Return the calls that hang and are not being set aside already, the oldest first."""
        now = self._core.clock.now()
        latest = now + TICK - self.patience(now)
        return [call for call in self._under_way() if call.began <= latest and call not in self._set_aside]

    def set_aside(self, calls: list[PendingCall]) -> None:
        """End these calls. Their items fail, and get no further attempt."""
        self._set_aside.update(calls)
        for call in calls:
            self._end(call, SetAsideError("the call hung, and was set aside; it may still have taken effect"))

    def is_setting_aside(self) -> bool:
        """Return whether a call that was set aside still has its slot. If none has, bring `hang` up to date."""
        self._set_aside.intersection_update(self._under_way())
        if not self._set_aside:
            self._check()
        return bool(self._set_aside)

    def _end(self, call: PendingCall, error: CallTimeoutError) -> None:
        call.is_timed_out = self.has_ended_calls = True
        self._time_out(call, error)

    def start_timer(self) -> None:
        """Set the timer, because a call begins."""
        self._check_at(self._core.clock.now() + (self.timeout or HANGS_SECONDS))

    def slow_call_ended(self, call: PendingCall, items: int = 1) -> None:
        """Learn from a call that took more than SLOW_SECONDS, and is no longer under way."""
        now, began, periods = self._core.clock.now(), call.began, self._slow_periods
        if call.is_timed_out:  # it says nothing about how long calls take
            self._check_at(now)  # not at once, because many may be ending within one check
            return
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
        self._set_aside.clear()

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
        if self.timeout is None:
            return None
        for call in self._under_way():
            if now + TICK < (due := call.began + self.timeout):
                return due
            if not call.is_timed_out:
                self._end(call, self._runner.node._timeout_error())
        return None

    def _find_hang(self, now: float) -> float | None:
        """Bring `hang` up to date. Return when the oldest call will hang, if it does not yet."""
        oldest = next(iter(self._under_way()), None)
        patience = self.patience(now)
        if oldest is not None and now + TICK >= oldest.began + patience:
            self._note_hang(oldest, patience)
            return None
        if self.hang is not None:
            self.hang = self._hanging_call = None
            self.report("node.continued", f"{self._name} no longer has a call that hangs", node=self._name)
        return None if oldest is None else oldest.began + patience

    def _note_hang(self, call: PendingCall, patience: float) -> None:
        """Record that `call` hangs, and report it unless another one was hanging already."""
        if call is self._hanging_call or self._core.halted:
            return
        name = self._name
        items = call.suspects()
        is_first = self.hang is None
        has_error_edge = bool(self._runner.outs.get("error"))
        remedy = self._remedy(call, has_error_edge)
        sentence = f"{name} hangs: a call has not returned for more than {duration(patience)}; {remedy}"
        others = f" or one of the {len(items) - 1:,} after it" if len(items) > 1 else ""
        self._hanging_call = call
        item = self.write(f"{name}.in", items[0], 80) + others
        self.hang = HangText(sentence, item, name, has_error_edge, self._runner.calls_in(call))
        if is_first:
            self.report("node.hanging", sentence, level="warning", node=name, item=items[0])

    def _remedy(self, call: PendingCall, has_error_edge: bool) -> str:
        """Return what ends a hang now, and what prevents the next."""
        if call.is_timed_out:
            prevention = "make its function end when it is cancelled"
        elif self._runner.facts.takes_tables:
            prevention = "give it a smaller batch=, or use sw.Call, which has timeout="
        else:
            prevention = "give it timeout="
        if has_error_edge:
            return f"end the call with run.set_aside({self._name!r}), and {prevention}"
        return f"connect its port error, so that set_aside can end such a call, and {prevention}"
