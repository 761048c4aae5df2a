"""Measure how fast the backlog of a source grows."""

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
        self._noted: deque[tuple[float, int]] = deque(maxlen=_SECONDS + 1)
        self.due = -inf
        """From when on to call `note`."""

    def note(self, now: float) -> None:
        """Note the present backlog."""
        self.due = now + 1
        try:
            backlog = self._source.backlog
        except user_failure():  # the Status warns of a property that raises
            return
        if type(backlog) is int:
            self._noted.append((now, backlog))

    def growth(self, backlog: int | None, now: float) -> float | None:
        """Return by how many items a second the backlog has lately grown to its present size. From any thread."""
        noted = tuple(self._noted)
        if backlog is None or not noted:
            return None
        at, before = next((each for each in reversed(noted) if now - each[0] >= _SECONDS), noted[0])
        return (backlog - before) / (now - at) if now - at >= _SECONDS / 2 else None
