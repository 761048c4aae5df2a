"""Warn when one split without new items keeps back all results of its source.

A split is one timeline of a source, such as a partition. The source's event time is that of its slowest split. Without
`idle_after=`, a split that gets no items therefore keeps all later windows open, and the user sees no output and no
error. `SplitSource` calls `QuietSplitWatch.warning` after each read, and reports the text as an event.

Of a `Split`, this uses `first` and `newest` (the first and the newest event time that it has sent), the count `sent`,
and `backlog` (the items that wait on the server). `Splits` has all splits of this copy of the source. On workers, its
`peers` stand for the copies on other shards. In both, `low` is the slowest event time and `high` the newest.
"""

from __future__ import annotations

from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING

from streamweave_lab.helpers.showing import instant, show

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Split
    from streamweave_lab.connector_base.splits.splits import Splits

WARN_AFTER_SECONDS = 30.0
"""A warning needs both: the split has had no item for this long, and it is this far behind in event time."""
_USUAL_GAPS = 10
"""A split whose items are rare may be behind by this many times the mean gap between its items."""


class QuietSplitWatch:
    """Watches the slowest split of one source."""

    def __init__(self) -> None:
        self._has_warned = False
        self._suspect: tuple[Split, int] | None = None
        """The split that is far behind, and how many items it has sent. So a new item makes it a new suspect."""
        self._suspect_since = 0.0

    def warning(self, splits: Splits, now: float, lag: float) -> str | None:
        """Return the warning if one split has been far behind, without an item, for long enough. Warn only once.

        `lag` is how many seconds the source's items may be out of order.
        """
        if self._has_warned:
            return None
        split = self._split_far_behind(splits, lag)
        suspect = None if split is None else (split, split.sent)
        if suspect != self._suspect:
            self._suspect = suspect
            self._suspect_since = now
        if split is None or now - self._suspect_since < WARN_AFTER_SECONDS:
            return None
        self._has_warned = True
        had = "has had no item" if split.newest == -inf else f"has had no item since that of {instant(split.newest)}"
        reached = instant(_newest_time(splits))
        return (
            f"the split {show(split.name)} {had}, while others have reached {reached}; it holds back "
            f"event time, so no later window closes; give idle_after= to go on without a split that is quiet"
        )

    def _split_far_behind(self, splits: Splits, lag: float) -> Split | None:
        """Return the slowest of the splits that have nothing to read, if it is unusually far behind the newest item."""
        split = min(splits.quiet, key=attrgetter("newest", "rank"), default=None)  # the rank breaks ties
        if split is None or split.backlog:
            return None
        if split.newest > splits.peers.low:  # another shard has a slower split, and warns about that one
            return None
        mean_gap = 0.0 if split.first is None else (split.newest - split.first) / max(1, split.sent - 1)
        allowed_seconds = max(WARN_AFTER_SECONDS, lag, _USUAL_GAPS * mean_gap)
        return split if _newest_time(splits) - allowed_seconds > split.newest else None


def _newest_time(splits: Splits) -> float:
    """Return the newest event time that the source has sent, on this shard or another."""
    return max(splits.high, splits.peers.high)
