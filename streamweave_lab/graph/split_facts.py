"""The facts that a source reports about its splits, for the Status of the run.

A *split* is one timeline of a source, such as a file of a folder or a partition of a topic. Each has its own
*watermark*: the event time before which it promises no more items. The source's event time is that of the slowest
split, which is called the *holder*.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, NamedTuple

MOST_LISTED = 20
"""How many splits of one source are described one by one."""

SplitState = Literal["reading", "ahead", "unopened", "new", "quiet", "idle", "ended"]
"""The state of a split.

- "reading": its items are being sent, or the last was sent a moment ago.
- "ahead": it has items, which wait until the other splits have come as far in event time.
- "unopened": the source has not begun to read it.
- "new": it has just appeared, and event time waits a moment for others of its period.
- "quiet": it has had nothing for a while, and event time still cannot pass it.
- "idle": it has had nothing for so long that it holds nothing back.
- "ended": all its items were sent.
"""


class SplitFacts(NamedTuple):
    """One split."""

    name: str
    state: SplitState
    items: int
    """How many of its items were sent."""
    watermark: float | None
    """It promises no item before this event time. None without event times, or while it can promise nothing."""
    backlog: int | None
    """How many of its items wait outside the graph, if that is known."""
    backlog_seconds: float | None = None
    """For how long the oldest of them has waited, if that is known."""


Lag = tuple[str, int | None, float | None]
"""The name, `backlog` and `backlog_seconds` of a split."""


class SplitsSeen(NamedTuple):
    """A summary of all splits of a source, in one run or on one of its shards."""

    counts: Mapping[SplitState, int]
    listed: tuple[SplitFacts, ...]
    """At most `MOST_LISTED`: first the holder, then those that lag or matter most."""
    holder: str | None
    """The split that holds the source's event time back; None if there is none."""
    lags: tuple[Lag, ...] = ()
    """The backlog of each unfinished split that knows something about its backlog."""
