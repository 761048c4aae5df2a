"""QuietKeys: adds the empty panes of `Window(empty_for=)` to those that tumbling and sliding windows send."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import inf, isfinite
from typing import TYPE_CHECKING, Any

from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.values.exact_time import last_instant, plus
from streamweave_lab.operators.windows.key_memory import KeyMemory
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling

if TYPE_CHECKING:
    from streamweave_lab.operators.windows.window_state import DuePane


class QuietKeys(KeyMemory):
    """Knows the keys that may still get empty panes, only from the panes that are sent. `time` is the frontier.

    Each key has two window ends: the one from which on it gets no more empty panes, and the last that it was sent for.
    A key is forgotten at the first, so a jump in event time costs no more than the panes that it gives.
    """

    saved_as = "quiet"

    def __init__(self, size: Tumbling | Sliding, seconds: float, initial: Any) -> None:
        super().__init__()
        self._size, self._seconds = size, seconds
        self._initial = Accumulators(initial)
        """Stays empty, and gives each pane an initial value of its own."""
        self._done = -inf
        """The end of the last window whose empty panes were sent."""
        self._has_ended = False

    @staticmethod
    def time_of_all(times: Sequence[float]) -> float:
        """Return the earliest frontier, with which the windows continue too."""
        return min(times)

    def restore(self, state: dict[str, Any]) -> None:
        """Continue with these keys."""
        super().restore(state)
        self._done = self._last_end(self.time)

    def advance(self, frontier: float, *, has_ended: bool = False) -> None:
        """Note the frontier, before the panes are sent that it makes due."""
        self.time, self._has_ended = max(self.time, frontier), has_ended

    def among(self, panes: Iterable[DuePane | None]) -> Iterator[DuePane | None]:
        """Yield `panes`, and before each the empty ones of earlier windows."""
        window_end = before = limit = -inf
        for pane in panes:
            if pane is not None and (pane[2] <= self.time or self._has_ended):  # else it is an early result
                key, _, end, *_ = pane
                if end != window_end:
                    window_end, before, limit = end, last_instant(end), plus(end, self._seconds)
                    yield from self._until(min(before, self.time))
                if end > self.time:
                    yield from self._gap_of(key, before)
                self._note(key, end, limit)
            yield pane

    def due(self) -> Iterator[DuePane | None]:
        """Yield the other empty panes of the windows that have ended by the frontier."""
        return self._until(self.time)

    def _note(self, key: Any, end: float, limit: float) -> None:
        """Note a pane with items. If it is a correction, the key gets empty panes only for windows still to come."""
        known_limit, sent = self.table.values.get(key, (-inf, self._done))
        limit, sent = max(limit, known_limit), max(end, sent)
        if sent < limit:
            self.table.set(key, (limit, sent))

    def _until(self, time: float) -> Iterator[DuePane | None]:
        """Yield the empty panes of all windows that end by `time`."""
        keys = self.table.values
        if keys and self._done == -inf:  # one of the shards before a move had no frontier yet
            self._done = min(self._last_end(time), *(sent for _, sent in keys.values()))
        while keys and isfinite(self._done):
            start, end = self._window_after(self._done)
            if not self._done < end <= time:
                return
            for key in list(keys):
                yield self._empty(key, start, end)
            self._done = end
        self._done = max(self._done, self._last_end(time))

    def _gap_of(self, key: Any, time: float) -> Iterator[DuePane | None]:
        """Yield the empty panes of one key whose windows end by `time`."""
        while key in self.table.values:
            _, sent = self.table.values[key]
            start, end = self._window_after(sent)
            if not sent < end <= time:
                return
            yield self._empty(key, start, end)

    def _empty(self, key: Any, start: float, end: float) -> DuePane | None:
        """Return the empty pane of a key and count it as sent; None if the key has had a pane of this window."""
        limit, sent = self.table.values[key]
        if end <= sent:
            return None
        if end < limit:
            self.table.set(key, (limit, end))
        else:
            self.table.remove(key)
        return key, start, end, self._initial[None], last_instant(end)

    def _window_after(self, end: float) -> tuple[float, float]:
        """Return the start and the end of the first window that ends after `end`."""
        size = self._size
        return next(size.each_window(end)) if isinstance(size, Sliding) else size.bounds(end)

    def _last_end(self, time: float) -> float:
        return self._size.ends_around(time)[0] if isfinite(time) else time
