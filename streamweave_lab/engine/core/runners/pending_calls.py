"""Watch the calls that a node waits for: end those that pass its `timeout=`, and report those that hang."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from streamweave_lab.engine.core.failures.interrupts import STALL_SECONDS
from streamweave_lab.showing import duration
from streamweave_lab.status.diagnosis.causes import HANGS_SECONDS
from streamweave_lab.status.health import ITS_ITEM

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Timer, Turns

_TIMES_USUAL = 3
"""A call hangs if it takes so many times as long as the slow calls that are usual for its node."""
SLOW_SECONDS = HANGS_SECONDS / _TIMES_USUAL
"""Quicker calls say nothing about when a call hangs."""
_FORGET_CALLS, _FORGET_SECONDS = 1000, 3600.0
"""A slow call is forgotten when so many calls and so much time have passed."""
MOST_ABANDONED = 100
"""So many calls of a node may go on after their timeout. Then each further one keeps its slot, and hangs."""
_TICK = 1e-6
"""The event loop may call up to one tick of the clock too early."""


class Call(Protocol):
    """A call of the user's code that has begun and not returned."""

    began: float
    is_timed_out: bool

    def suspects(self) -> list[Any]:
        """Return the item of the call, or the items of which it has one."""


class Hang(NamedTuple):
    """A call that hangs, in words."""

    sentence: str
    item: str
    """As far as the graph's `redact` allows."""

    def __str__(self) -> str:
        return f"{self.sentence}{ITS_ITEM}{self.item}"


class _Spell(NamedTuple):
    """Slow calls that were under way at the same time, as when a server has frozen once."""

    seconds: float
    ended: float
    calls_before: int


class CallWatch:
    """Has one timer for all calls of a node. `under_way` yields them, the oldest first, and works from any thread."""

    def __init__(
        self, core: Turns, runner: Any, under_way: Callable[[], Iterable[Call]], time_out: Callable[[Any], None]
    ) -> None:
        self._core, self._runner, self._under_way, self._time_out = core, runner, under_way, time_out
        self._name: str = runner.node.name
        self.timeout: float | None = runner.node._call_timeout
        self.hang: Hang | None = None
        self.timer: Timer | None = None
        """If this is None when a call begins, call `look_later`."""
        self.report: Callable[..., object] = lambda *_, **__: None
        self.write: Callable[[str, Any, int], str] = lambda *_: ""
        """Writes an item of a port in so many characters."""
        self._hung: Call | None = None
        self._spells: deque[_Spell] = deque(maxlen=8)
        self._slow_calls = 0

    def oldest(self, now: float) -> float | None:
        """Return the age of the oldest call in seconds. From any thread."""
        return next((max(0.0, now - call.began) for call in self._under_way()), None)

    def patience(self, now: float) -> float:
        """Return after how many seconds a call hangs. From any thread."""
        if self.timeout is not None:
            return self.timeout + HANGS_SECONDS
        calls = self._runner.done
        recent = sorted(
            spell.seconds
            for spell in tuple(self._spells)
            if calls - spell.calls_before < _FORGET_CALLS or now - spell.ended < _FORGET_SECONDS
        )
        # One spell among quick calls may have been a hang, and must not hide the next.
        usual = recent if 2 * self._slow_calls > calls else recent[:-1]
        return max(HANGS_SECONDS, _TIMES_USUAL * max(usual, default=0.0))

    def look_later(self) -> None:
        """Note that a call begins."""
        self._look_at(self._core.clock.now() + (self.timeout or HANGS_SECONDS))

    def slow_call_ended(self, began: float, items: int = 1) -> None:
        """Learn from a call that took more than SLOW_SECONDS, and is no longer under way."""
        now, spells = self._core.clock.now(), self._spells
        self._slow_calls += items
        if not spells or began >= spells[-1].ended:
            spells.append(_Spell(now - began, now, self._runner.done))
        elif now - began > spells[-1].seconds:
            spells[-1] = spells[-1]._replace(seconds=now - began)
        if self.hang is not None:
            self._look()

    def stop(self) -> None:
        """Stop watching, because the node has ended."""
        if self.timer is not None:
            self.timer.cancel()
        self.timer = self.hang = self._hung = None

    def _look_at(self, when: float, *, is_second_try: bool = False) -> None:
        def ring() -> None:
            now = self._core.clock.now()
            if now - when > STALL_SECONDS and not is_second_try:
                # The loop was blocked, so the answers may be there and not yet read.
                self._look_at(now + STALL_SECONDS, is_second_try=True)
            else:
                self._look()

        if self.timer is not None:
            self.timer.cancel()
        self.timer = self._core.host.call_at(when, ring)

    def _look(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.timer, now = None, self._core.clock.now()
        if self._core.halted:
            return
        due = [when for when in (self._end_overdue(now), self._find_hang(now)) if when is not None]
        if self.hang is None and self._runner.in_flight:
            due.append(inf)  # a call may begin in another thread, which cannot set the timer
        if due:
            self._look_at(min(*due, now + (self.timeout or HANGS_SECONDS)))

    def _end_overdue(self, now: float) -> float | None:
        """Time out the calls that are overdue. Return when the next one will be."""
        if self.timeout is None:
            return None
        for call in self._under_way():
            if now + _TICK < call.began + self.timeout:
                return call.began + self.timeout
            if not call.is_timed_out:
                call.is_timed_out = True
                self._time_out(call)
        return None

    def _find_hang(self, now: float) -> float | None:
        """Bring `hang` up to date. Return when the oldest call will hang, if it does not yet."""
        oldest, patience = next(iter(self._under_way()), None), self.patience(now)
        if oldest is not None and now + _TICK >= oldest.began + patience:
            self._note_hang(oldest, patience)
            return None
        if self.hang is not None:
            self.hang = self._hung = None
            self.report("node.continued", f"{self._name} no longer has a call that hangs", node=self._name)
        return None if oldest is None else oldest.began + patience

    def _note_hang(self, call: Call, patience: float) -> None:
        if call is self._hung or self._core.halted:
            return
        name, items, is_news = self._name, call.suspects(), self.hang is None
        remedy = "give it timeout=" if self.timeout is None else "its function must end when it is cancelled"
        sentence = f"{name} hangs: a call has not returned for more than {duration(patience)}; {remedy}"
        others = f" or one of the {len(items) - 1:,} after it" if items[1:] else ""
        self._hung, self.hang = call, Hang(sentence, self.write(f"{name}.in", items[0], 80) + others)
        if is_news:
            self.report("node.hanging", sentence, level="warning", node=name, item=items[0])
