"""Say which split of a source holds event time back, and add up the splits that several shards report.

A split is one file or partition of a source. Each has a watermark: the event time before which it will send no more
items. The source's event time waits for the split with the lowest watermark, the holder. A split without items is
"quiet" and is still waited for; after `idle_after=` seconds it is "idle" and no longer is. A split that is "ahead" has
items, but waits for the others. Each shard, a parallel copy of the graph, reads and reports only some of the splits.

In a source's SplitsStatus, `counts` has the number of splits in each state, and `listed` the details of some of them.
`is_away` says that the source cannot reach the system that it reads.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from streamweave_lab.graph.split_facts import MOST_LISTED, SplitState
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.status.counters import sum_counts
from streamweave_lab.status.document import HoldingSplit, SplitsStatus, SplitStatus, Status
from streamweave_lab.status.lag import limited

_ACTIVITY_BY_STATE: dict[SplitState, str] = {
    "reading": "is being read",
    "ahead": "is next to be read",
    "unopened": "has not been opened yet",
}
"""The states of a split that has items, and the words for each."""


def splits_of(status: Status) -> dict[str, SplitsStatus]:
    """Return the splits of each source that has some, by its name."""
    return {node.name: node.splits for node in status.nodes if node.splits is not None}


def holding_split(source: str, splits: SplitsStatus | None) -> HoldingSplit | None:
    """Return the split that holds the event time of a source back, and why; None if there is none."""
    if splits is None or (holder := splits.holder) is None:
        return None
    text = f"the split {show(holder.name)} holds back the event time of {source}: "
    text += f"it {_activity_text(holder, splits)}"
    waiting = splits.counts.get("ahead", 0)
    if holder.state == "ahead":
        waiting -= 1  # it does not wait for itself
    if waiting:
        text += f", and {how_many(waiting, 'other split')} {'waits' if waiting == 1 else 'wait'} for it"
    if holder.state == "quiet" and not splits.is_away:
        text += f"; {quiet_remedy(splits.idle_after)}"
    return HoldingSplit(source=source, split=holder.name, state=holder.state, sentence=text)


def _activity_text(holder: SplitStatus, splits: SplitsStatus) -> str:
    """Return what the holder is doing, in words that follow "it"."""
    if splits.is_away:
        return "cannot be read now"
    if holder.state == "new":  # event time waits a moment, in case more splits for the same time appear
        return "has just appeared, and others of its period may follow"
    if holder.state == "unopened" and holder.watermark is not None:  # only its first event time was read
        return _ACTIVITY_BY_STATE["ahead"]
    return _ACTIVITY_BY_STATE.get(holder.state, f"is {holder.state}")


def quiet_remedy(idle_after: float | None) -> str:
    """Return how event time can go on without a quiet split."""
    if idle_after is None:
        return "with idle_after= a quiet split stops counting"
    return f"it stops counting after at most {idle_after:g} s without an item (idle_after=)"


def has_items(splits: SplitsStatus) -> bool:
    """Return whether some split has items now, whether or not they may be sent."""
    return any(splits.counts.get(state) for state in _ACTIVITY_BY_STATE)


def combined_splits(parts: Iterable[SplitsStatus | None]) -> SplitsStatus | None:
    """Return the splits of a source from those on each shard. Its holder is the one that is furthest behind."""
    reports = [part for part in parts if part is not None]
    if len(reports) < 2:
        return next(iter(reports), None)
    holder = min((part.holder for part in reports if part.holder is not None), key=_holding_order, default=None)
    # The holder comes first, and then the splits with the oldest and the largest backlog.
    listed = sorted(
        (each for part in reports for each in part.listed),
        key=lambda each: (each != holder, -(each.backlog_seconds or 0.0), -(each.backlog or 0), _holding_order(each)),
    )
    return SplitsStatus(
        counts=sum_counts(part.counts for part in reports),
        listed=tuple(listed[:MOST_LISTED]),
        holder=holder,
        idle_after=reports[0].idle_after,
        is_away=any(part.is_away for part in reports if part.holder == holder),
        lags=limited(each for part in reports for each in part.lags),  # sums up those beyond a limit
    )


def _holding_order(split: SplitStatus) -> tuple[bool, bool, float, bool, str]:
    """Return a sort key that puts first the split which holds event time back most.

    Ended and idle splits come last. Of two with the same watermark a quiet one is first, because it will stay longer.
    """
    time = -inf if split.watermark is None else split.watermark
    return split.state == "ended", split.state == "idle", time, split.state != "quiet", split.name
