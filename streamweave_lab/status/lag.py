"""How far sources are behind the systems that they read: limit the list of splits, and say whether the lag grows."""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter

from streamweave_lab.showing import duration
from streamweave_lab.status.document import NodeStatus
from streamweave_lab.status.outside import SplitLag

MOST_LAGS = 1000
"""How many splits of one source have a lag of their own in a Status and in the metrics."""
OTHERS = "(others)"
"""The name of what is combined because there is too much of it."""

NOTABLE_SECONDS, _NOTABLE_ITEMS = 5.0, 1000
"""A smaller lag is ordinary work. Items count only if the source does not know the seconds."""


def limited(lags: Iterable[SplitLag]) -> tuple[SplitLag, ...]:
    """Return the lags by name. Those beyond the first `MOST_LAGS` become one, so the same ones stay at each scrape."""
    ordered = sorted(lags, key=lambda each: (each.name == OTHERS, each.name))
    if not (rest := ordered[MOST_LAGS:]):
        return tuple(ordered)
    items = [each.items for each in rest if each.items is not None]
    return (*ordered[:MOST_LAGS], SplitLag(OTHERS, sum(items) if items else None, longest_wait(rest)))


def longest_wait(lags: Iterable[SplitLag]) -> float | None:
    """Return for how long the oldest item of these splits has waited; None if that is not known."""
    every = list(lags)
    most = max((seconds for seconds in map(attrgetter("seconds"), every) if seconds is not None), default=None)
    # The 0 of an empty split says nothing about one that has items of unknown age.
    return None if not most and any(each.items and each.seconds is None for each in every) else most


def is_behind(source: NodeStatus) -> bool:
    """Return whether a running source has a lag that is worth a word."""
    if source.state in ("ended", "failed"):
        return False
    if source.backlog_seconds is not None:
        return source.backlog_seconds >= NOTABLE_SECONDS
    return (source.backlog or 0) >= _NOTABLE_ITEMS and source.backlog_growth is not None


def falls_behind(source: NodeStatus) -> bool:
    """Return whether a source is behind, and has more items waiting than a few seconds ago."""
    return is_behind(source) and (source.backlog_growth or 0.0) > 0


def backlog_text(items: int | None, seconds: float | None) -> str:
    """Return such as "1,200 items wait outside, the oldest for 35 s"; "" if neither is known."""
    waits = "" if items is None else f"{items:,} {'item waits' if items == 1 else 'items wait'} outside"
    if not seconds:
        return waits
    return f"{waits}, the oldest for {duration(seconds)}" if waits else f"an item has waited for {duration(seconds)}"


def lag_sentence(source: NodeStatus) -> str:
    """Return how far a source is behind, and whether that gets better or worse."""
    growth = source.backlog_growth or 0.0
    how = "falls behind" if growth > 0 else "catches up" if growth < 0 else "is behind"
    said = f"{source.name} {how}: {backlog_text(source.backlog, source.backlog_seconds)}"
    if growth:
        speed = f"{abs(growth):,.0f}" if abs(growth) >= 10 else f"{abs(growth):.2g}"
        said += f"; {speed} {'more' if growth > 0 else 'fewer'} each second"
    return said


def lag_order(lag: SplitLag) -> tuple[float, int]:
    """Sort the largest lag first."""
    return -(lag.seconds or 0.0), -(lag.items or 0)
