"""HoldingWatch: notices a split without items that keeps all results of its source back."""

from __future__ import annotations

from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING

from streamweave_lab.showing import instant, show

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Split
    from streamweave_lab.connector_base.splits.splits import Splits

PATIENCE = 30.0
"""Seconds for which a split must have nothing, and seconds of event time that it must be behind."""
_USUAL_GAPS = 10
"""A split whose items are rare may be behind by so many of its usual gaps."""


class HoldingWatch:
    """For a source whose splits never become idle. `lag` is the source's."""

    def __init__(self, lag: float) -> None:
        self._lag, self._has_warned = lag, False
        self._holder: tuple[Split, int] | None = None
        """The split that is far behind, and how many items it has sent."""
        self._since = 0.0

    def warning(self, splits: Splits, now: float) -> str | None:
        """Return a sentence, once, when one split has been the reason for long enough."""
        split = None if self._has_warned else self._far_behind(splits)
        holder = None if split is None else (split, split.sent)
        if holder != self._holder:
            self._holder, self._since = holder, now
        if split is None or now - self._since < PATIENCE:
            return None
        self._has_warned = True
        had = "has had no item" if split.newest == -inf else f"has had no item since that of {instant(split.newest)}"
        return (
            f"the split {show(split.name)} {had}, while others have reached {instant(_newest(splits))}; it holds back "
            f"event time, so no later window closes; give idle_after= to go on without a split that is quiet"
        )

    def _far_behind(self, splits: Splits) -> Split | None:
        split = min(splits.quiet, key=attrgetter("newest", "rank"), default=None)
        if split is None or split.backlog or split.newest > splits.others.low:  # another shard may have the slowest
            return None
        gap = 0.0 if split.first is None else (split.newest - split.first) / max(1, split.sent - 1)
        allowed = max(PATIENCE, self._lag, _USUAL_GAPS * gap)
        return split if _newest(splits) - allowed > split.newest else None


def _newest(splits: Splits) -> float:
    return max(splits.high, splits.others.high)
