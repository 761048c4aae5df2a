"""Judge and describe consumer lag: how far a source is behind the system that it reads, such as Kafka.

The backlog of a source is the items that wait in that system. Lag is measured in those items, and in the seconds for
which the oldest has waited. A source reports it for each split, that is for each partition or file. The Status, the
console and the commands use these functions, so that they agree on when a source is behind.
"""

from __future__ import annotations

from collections.abc import Iterable

from streamweave_lab.helpers.showing import duration
from streamweave_lab.status.document import NodeStatus
from streamweave_lab.status.outside import SplitLag
from streamweave_lab.status.signals.overview import time_text

MAX_SPLIT_LAGS = 1000
"""How many splits of one source have a lag of their own in a Status and in the metrics."""
OTHERS = "(others)"
"""The name of the one entry that stands for all entries beyond a limit."""

NOTABLE_SECONDS = 5.0
"""A source is behind once its oldest item has waited this long."""
_NOTABLE_ITEMS = 1000
"""A source that does not know the age of its items is behind once this many wait."""


def limited(lags: Iterable[SplitLag]) -> tuple[SplitLag, ...]:
    """Return the lags sorted by name, with those beyond `MAX_SPLIT_LAGS` summed up as `OTHERS`.

    Sorting by name instead of size keeps the same splits in the metrics from one scrape to the next.
    """
    # The input may have been limited before. Its entry `OTHERS` goes last.
    ordered = sorted(lags, key=lambda each: (each.name == OTHERS, each.name))
    if not (overflow := ordered[MAX_SPLIT_LAGS:]):
        return tuple(ordered)
    items = [each.items for each in overflow if each.items is not None]
    return (*ordered[:MAX_SPLIT_LAGS], SplitLag(OTHERS, sum(items) if items else None, longest_wait(overflow)))


def longest_wait(lags: Iterable[SplitLag]) -> float | None:
    """Return for how long the oldest item of these splits has waited; None if that is not known."""
    splits = list(lags)
    longest = max((split.seconds for split in splits if split.seconds is not None), default=None)
    # An empty split reports 0 seconds. That must not become the answer while another has items of unknown age.
    if not longest and any(split.items and split.seconds is None for split in splits):
        return None
    return longest


def is_behind(source: NodeStatus) -> bool:
    """Return whether a running source has enough lag to tell the user about it."""
    if source.state in ("ended", "failed"):
        return False
    if source.backlog_seconds is not None:
        return source.backlog_seconds >= NOTABLE_SECONDS
    # The growth is None until the backlog has been watched for some seconds, so a source is not behind at its start.
    return (source.backlog or 0) >= _NOTABLE_ITEMS and source.backlog_growth is not None


def falls_behind(source: NodeStatus) -> bool:
    """Return whether a source is behind, and has more items waiting than a few seconds ago."""
    return is_behind(source) and (source.backlog_growth or 0.0) > 0


def seconds_to_catch_up(backlog: int | None, growth: float | None) -> float | None:
    """Return when a backlog will be gone at its present pace; None unless it shrinks."""
    return backlog / -growth if backlog and growth and growth < 0 else None


def backlog_text(items: int | None, seconds: float | None) -> str:
    """Return a text such as "1,200 items wait outside, the oldest for 35 s"; "" if neither is known."""
    if items is None:
        return f"an item has waited for {duration(seconds)}" if seconds else ""
    text = f"{items:,} {'item waits' if items == 1 else 'items wait'} outside"
    return f"{text}, the oldest for {duration(seconds)}" if seconds else text


def lag_sentence(source: NodeStatus) -> str:
    """Return how far a source is behind, and whether that gets better or worse."""
    growth = source.backlog_growth or 0.0
    if growth > 0:
        trend = "falls behind"
    elif growth < 0:
        trend = "catches up"
    else:
        trend = "is behind"
    text = f"{source.name} {trend}: {backlog_text(source.backlog, source.backlog_seconds)}"
    if growth:
        speed = f"{abs(growth):,.0f}" if abs(growth) >= 10 else f"{abs(growth):.2g}"
        text += f"; {speed} {'more' if growth > 0 else 'fewer'} each second"
    if source.catches_up_in is not None:
        text += f", so it will have caught up in about {time_text(max(1.0, source.catches_up_in))}"
    return text


def lag_order(lag: SplitLag) -> tuple[float, int]:
    """Return a sort key that puts the largest lag first."""
    return -(lag.seconds or 0.0), -(lag.items or 0)
