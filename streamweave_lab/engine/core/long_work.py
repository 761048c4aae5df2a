"""Work of a node that does not fit into one turn: it is done in pieces, and watermarks and barriers wait for it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Iterator
from functools import partial
from itertools import islice
from typing import Protocol

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.graph.node import Node

PIECES_AT_FIRST = 8
MOST_PIECES = 64
"""Pieces between two checks of the clock. Each may take far longer than those before."""
LARGEST_BATCH = 4096
"""Items that are sent together."""
SECONDS = 0.001
"""How long the pieces of one turn take, unless a single piece takes longer."""

Pieces = Iterator[object]
"""Does one small piece of work for each `next`. The values mean nothing."""


class Worker(Protocol):
    """What the work needs of its node."""

    core: Turns
    node: Node
    ins: list[Channel]
    out_channels: list[Channel]
    marking: bool
    wakeup_due: bool
    defers_sends: bool

    def has_room(self) -> bool: ...


class LongWork:
    """What one node still has to do before it takes anything else, in order: pieces of work, and calls between them.

    Until all of it is done the node gets no items, watermarks, barriers or timers. So a snapshot never meets half-done
    work, and a watermark that the work caused never overtakes its results.
    """

    def __init__(self, state: Worker) -> None:
        self._state = state
        self._steps: deque[Pieces | Callable[[], object]] = deque()
        self._at_once = PIECES_AT_FIRST
        self._working = self._marking = False

    def __bool__(self) -> bool:
        return bool(self._steps)

    def begin(self, work: Pieces) -> None:
        """Do as much of `work` as fits into this turn, and the rest in the next turns."""
        state = self._state
        if self._working or state.node.awaits or not state.ins:  # these nodes get no turns for it
            deque(work, maxlen=0)
            return
        self._at_once = PIECES_AT_FIRST  # these pieces may take longer than those before
        if not self._steps and self._do(work):
            return
        self._steps.append(work)
        self._marking = state.marking
        state.wakeup_due = True
        # The hook that began the work may send more after it. That must not arrive first.
        state.defers_sends = True

    def then(self, call: Callable[..., object], *args: object) -> None:
        """Call `call` when everything that was begun so far is done."""
        self._steps.append(partial(call, *args))

    def go_on(self) -> None:
        """Use one turn of the node for the rest. Call this only if there is some."""
        state = self._state
        state.defers_sends = False
        state.marking = self._marking  # a failure now counts as one in the hook that began the work
        while self._steps:
            step = self._steps[0]
            if not isinstance(step, Iterator):
                self._call(step)
            elif self._do(step):
                self._steps.popleft()
            else:
                break
        state.marking = False

    def drop(self) -> None:
        """Drop the work but not the calls: a watermark or barrier that waited still has to pass."""
        pieces = [step for step in self._steps if isinstance(step, Iterator)]
        self._steps = deque(step for step in self._steps if not isinstance(step, Iterator))
        if not self._working:  # else the work itself ends the run, and must not be closed while it runs
            for work in pieces:
                if isinstance(work, Generator):
                    work.close()

    def _call(self, step: Callable[[], object]) -> None:
        """Make a call. Work that it begins is done before everything that was waiting already."""
        _, *later = self._steps
        self._steps = deque()
        try:
            step()
        finally:
            self._steps.extend(later)

    def _do(self, work: Pieces) -> bool:
        """Do pieces until the turn's time is over or an output is full. Return whether `work` is done."""
        state, core = self._state, self._state.core
        now = core.clock.now()
        until = now + SECONDS
        room = self._room()
        self._working = True
        try:
            while not core.halted:
                n = min(self._at_once, room)
                if len(list(islice(work, n))) < n:
                    return True
                room -= n
                began, now = now, core.clock.now()
                self._adapt(n, now - began)
                if not room:  # if every piece sent an item, an output is full now
                    state.node.flush()
                    room = self._room()
                # A node that is about to be restarted finishes first, so that its results are complete.
                if (now >= until or not state.has_room()) and not self._is_failing():
                    return False
            return False
        finally:
            self._working = False
            state.node.flush()

    def _adapt(self, n: int, seconds: float) -> None:
        """Aim at a quarter of the turn for each group of pieces, so that a slow one is noticed in time."""
        fits = int(SECONDS / 4 * n / seconds) if seconds > 0 else MOST_PIECES
        self._at_once = max(1, min(MOST_PIECES, fits, 2 * self._at_once))

    def _room(self) -> int:
        """Return for how many items every output has room; at least 1, because a failing node needs no room."""
        return max(1, min((c.capacity - c.queued for c in self._state.out_channels), default=LARGEST_BATCH))

    def _is_failing(self) -> bool:
        return any(failing is self._state for failing, *_ in self._state.core.failing)


__all__ = ["LongWork"]
