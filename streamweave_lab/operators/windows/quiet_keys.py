"""QuietKeys: adds empty results for keys that have stopped sending items, as `Window(empty_for=)` asks.

With windows of 60 s and `empty_for=120`, a key whose last items were in the window that ends at 60 also gets empty
panes for those that end at 120 and 180. Then it is forgotten. A pane is one key's part of one window; it is passed
around as `(key, start, end, accumulator, event time)`, and None among panes only lets the engine pause.

The Window calls `advance` with each new frontier, the event time up to which windows are complete. It then passes the
panes that it sends through `with_empty_panes`, which is how this class learns of keys, and at last sends `due()`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import inf, isfinite
from typing import TYPE_CHECKING, Any

from streamweave_lab.operators.exact_time import last_instant, plus
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows.key_memory import KeyMemory
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling

if TYPE_CHECKING:
    from streamweave_lab.operators.windows.window_state import DuePane


class QuietKeys(KeyMemory):
    """The keys that may still get empty panes. The base class saves `time` and `table` in checkpoints.

    `time` is the frontier. `table` has `(limit, sent_until)` for each key: `sent_until` is the end of the last window
    that was sent for it, and the first window that ends at or after `limit` is its last. So a jump in event time costs
    no more than the panes that it gives.
    """

    saved_as = "quiet"  # its name in the snapshot of the Window

    def __init__(self, size: Tumbling | Sliding, empty_for: float, initial: Any) -> None:
        super().__init__()
        self._size = size
        self._empty_for = empty_for
        self._initial = Accumulators(initial)
        """A dict that stays empty: looking up any key gives a fresh initial accumulator."""
        self._done_until = -inf
        """The end of the last window whose empty panes were sent."""
        self._has_ended = False
        """Whether the input has ended, so that windows beyond the frontier are sent too."""

    @staticmethod
    def combined_time(times: Sequence[float]) -> float:
        """Return the earliest frontier of the old shards, when keys move between shards (copies of the graph)."""
        return min(times)

    def restore(self, state: dict[str, Any]) -> None:
        """Continue with these keys."""
        super().restore(state)
        self._done_until = self._last_end(self.time)

    def advance(self, frontier: float, *, has_ended: bool = False) -> None:
        """Note the frontier, before the panes are sent that it makes due."""
        self.time = max(self.time, frontier)
        self._has_ended = has_ended

    def with_empty_panes(self, panes: Iterable[DuePane | None]) -> Iterator[DuePane | None]:
        """Yield `panes`, and before each the empty ones of earlier windows, so that results stay in time order."""
        window_end = just_before_end = limit = -inf
        for pane in panes:
            if pane is None:
                yield None
                continue
            key, _, end, _, _ = pane
            if end <= self.time or self._has_ended:  # else it is a preview of an open window, which does not count
                if end != window_end:  # the first pane of another window
                    window_end = end
                    just_before_end = last_instant(end)
                    limit = plus(end, self._empty_for)
                    yield from self._empty_panes_until(min(just_before_end, self.time))
                if end > self.time:  # the input has ended; only the gaps between a key's own panes are filled
                    yield from self._empty_panes_of(key, just_before_end)
                self._note_sent(key, end, limit)
            yield pane

    def due(self) -> Iterator[DuePane | None]:
        """Yield the other empty panes of the windows that have ended by the frontier."""
        return self._empty_panes_until(self.time)

    def _note_sent(self, key: Any, end: float, limit: float) -> None:
        """Note a pane with items. After a pane for late items, a key gets empty ones only for windows still to come."""
        known_limit, sent_until = self.table.values.get(key, (-inf, self._done_until))
        limit = max(limit, known_limit)
        sent_until = max(end, sent_until)
        if sent_until < limit:
            self.table.set(key, (limit, sent_until))

    def _empty_panes_until(self, time: float) -> Iterator[DuePane | None]:
        """Yield the empty panes of all windows that end by `time`."""
        keys = self.table.values
        if keys and self._done_until == -inf:  # resumed from several shards, of which one had no frontier yet
            self._done_until = min(self._last_end(time), *(sent_until for _, sent_until in keys.values()))
        while keys and isfinite(self._done_until):
            start, end = self._window_after(self._done_until)
            if not self._done_until < end <= time:
                return
            for key in list(keys):
                yield self._take_empty_pane(key, start, end)
            self._done_until = end
        self._done_until = max(self._done_until, self._last_end(time))

    def _empty_panes_of(self, key: Any, time: float) -> Iterator[DuePane | None]:
        """Yield the empty panes of one key whose windows end by `time`."""
        while key in self.table.values:
            _, sent_until = self.table.values[key]
            start, end = self._window_after(sent_until)
            if not sent_until < end <= time:
                return
            yield self._take_empty_pane(key, start, end)

    def _take_empty_pane(self, key: Any, start: float, end: float) -> DuePane | None:
        """Return the empty pane of a key and count it as sent; None if the key has had a pane of this window."""
        limit, sent_until = self.table.values[key]
        if end <= sent_until:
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
        """Return the latest end of a window that is not after `time`."""
        return self._size.ends_around(time)[0] if isfinite(time) else time
