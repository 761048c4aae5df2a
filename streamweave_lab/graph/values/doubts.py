"""Let an expression or an aggregate reach the node that is calling it. They are plain functions, and know no node."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any, Protocol


class Doubts(Protocol):
    """What one node of a run does about values that are ambiguous or absent."""

    def warn(self, event: str, sentence: str) -> None:
        """Report a warning, unless the node has reported this one already."""

    def excuses(self, name: str, row: Any, was_found: Callable[[], bool], *, is_nested: bool) -> bool:
        """Return whether a row may lack this field. `was_found()` says whether some other row has had it."""


class Run(Protocol):
    """A run whose nodes take turns."""

    def _doubts_at_work(self) -> Doubts | None:
        """Return the Doubts of the node whose turn it is."""


class _Working(threading.local):
    run: Run | None = None


WORKING = _Working()
"""The run whose nodes are taking turns in this thread."""


def doubts_at_work() -> Doubts | None:
    """Return the Doubts of the node that is working in this thread; None outside a run."""
    run = WORKING.run
    return None if run is None else run._doubts_at_work()


def doubt(event: str, sentence: str) -> None:
    """Warn once through the node that is working. The sentence must quote no value, because nothing redacts it."""
    if (doubts := doubts_at_work()) is not None:
        doubts.warn(event, sentence)
