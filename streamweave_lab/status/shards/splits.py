"""Add up the splits of a source on several shards, and say how one of them holds event time back."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from math import inf

from streamweave_lab.graph.split_facts import MOST_LISTED, SplitState
from streamweave_lab.showing import how_many, show
from streamweave_lab.status.document import HoldingSplit, SplitsStatus, SplitStatus, Status
from streamweave_lab.status.lag import limited

_DOING: dict[SplitState, str] = {
    "reading": "is being read",
    "ahead": "is next to be read",
    "unopened": "has not been opened yet",
}
"""The states of a split that has items."""


def splits_of(status: Status) -> dict[str, SplitsStatus]:
    """Return the splits of each source that has some, by its name."""
    return {node.name: node.splits for node in status.nodes if node.splits is not None}


def holding_split(source: str, splits: SplitsStatus | None) -> HoldingSplit | None:
    """Return the split that holds the event time of a source back, and why; None if there is none."""
    if splits is None or (holder := splits.holder) is None:
        return None
    said = f"the split {show(holder.name)} holds back the event time of {source}: "
    said += f"it {_doing(holder, splits)}"
    if waiting := splits.counts.get("ahead", 0) - (holder.state == "ahead"):
        said += f", and {how_many(waiting, 'other split')} {'waits' if waiting == 1 else 'wait'} for it"
    if holder.state == "quiet" and not splits.is_away:
        said += f"; {_remedy(splits.idle_after)}"
    return HoldingSplit(source=source, split=holder.name, state=holder.state, sentence=said)


def _doing(holder: SplitStatus, splits: SplitsStatus) -> str:
    if splits.is_away:
        return "cannot be read now"
    if holder.state == "new":
        return "has just appeared, and others of its period may follow"
    if holder.state == "unopened" and holder.watermark is not None:  # its first event time was read
        return _DOING["ahead"]
    return _DOING.get(holder.state, f"is {holder.state}")


def _remedy(idle_after: float | None) -> str:
    if idle_after is None:
        return "with idle_after= a quiet split stops counting"
    return f"it stops counting after at most {idle_after:g} s without an item (idle_after=)"


def has_items(splits: SplitsStatus) -> bool:
    """Return whether some split has items now, whether or not they may be sent."""
    return any(splits.counts.get(state) for state in _DOING)


def combined_splits(parts: Iterable[SplitsStatus | None]) -> SplitsStatus | None:
    """Return the splits of a source from those on each shard. Its holder is the lowest of theirs."""
    found = [part for part in parts if part is not None]
    if len(found) < 2:
        return next(iter(found), None)
    counts = Counter[SplitState]()
    for part in found:
        counts.update(part.counts)
    holder = min((part.holder for part in found if part.holder is not None), key=_place, default=None)
    listed = sorted(
        (each for part in found for each in part.listed),
        key=lambda each: (each != holder, -(each.backlog_seconds or 0.0), -(each.backlog or 0), _place(each)),
    )
    return SplitsStatus(
        counts=dict(counts),
        listed=tuple(listed[:MOST_LISTED]),
        holder=holder,
        idle_after=found[0].idle_after,
        is_away=any(part.is_away for part in found if part.holder == holder),
        lags=limited(each for part in found for each in part.lags),
    )


def _place(split: SplitStatus) -> tuple[bool, bool, float, bool, str]:
    """Sort splits by how much they hold back. Of two that have come equally far, a quiet one will stay longer."""
    time = -inf if split.watermark is None else split.watermark
    return split.state == "ended", split.state == "idle", time, split.state != "quiet", split.name
