"""Measure how fast the backlog of a source grows: the items that wait outside, such as on a server, to be read.

The source's runner calls `note` about once a second, and the Status asks for the `growth`.
"""

from __future__ import annotations

from collections import deque
from math import inf
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.source import Source

_SECONDS = 10
"""Over how many seconds the growth is measured. Half of them are enough for a first figure."""


class BacklogTrend:
    """The backlog of a source at recent moments, which are at least a second apart."""

    def __init__(self, source: Source[Any]) -> None:
        self._source = source
        self._samples: deque[tuple[float, int]] = deque(maxlen=_SECONDS + 1)
        """Pairs of a time and the backlog at that time, the oldest first."""
        self.due = -inf
        """The time from which `note` should be called again."""

    def note(self, now: float) -> None:
        """Note the present backlog."""
        self.due = now + 1
        try:
            backlog = self._source.backlog
        except user_failure():  # the Status warns of a property that raises
            return
        if type(backlog) is int:
            self._samples.append((now, backlog))

    def growth(self, backlog: int | None, now: float) -> float | None:
        """Return by how many items a second the backlog has lately grown to its present size. From any thread."""
        samples = list(self._samples)
        if backlog is None or not samples:
            return None
        old_enough = [(at, size) for at, size in samples if now - at >= _SECONDS]
        at, before = old_enough[-1] if old_enough else samples[0]
        return (backlog - before) / (now - at) if now - at >= _SECONDS / 2 else None
