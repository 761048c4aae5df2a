"""Describe the splits of a source for the Status."""

from __future__ import annotations

from collections import Counter
from heapq import nsmallest
from math import inf
from typing import TYPE_CHECKING

from streamweave_lab.graph.split_facts import MOST_LISTED, SplitFacts, SplitsSeen, SplitState

if TYPE_CHECKING:
    from streamweave_lab.connectors.base.splits.split import Split
    from streamweave_lab.connectors.base.splits.splits import Splits

_ORDER: dict[SplitState, int] = {"reading": 0, "quiet": 0, "ahead": 0, "unopened": 1, "idle": 2, "ended": 3}


def seen(splits: Splits, lag: float) -> SplitsSeen:
    """Return the facts of the splits that matter most. From any thread."""
    taken = splits.merge.taken()
    found = [(split, _state(splits, split, is_merged=split in taken)) for split in splits.all.copy()]
    listed = nsmallest(MOST_LISTED, found, key=lambda each: (_ORDER[each[1]], each[0].key, each[0].rank))
    holds = splits.timing is not None and listed and listed[0][1] not in ("idle", "ended")
    facts = tuple(_facts(split, state, taken.get(split, 0), lag) for split, state in listed)
    return SplitsSeen(Counter(state for _, state in found), facts, facts[0].name if holds else None)


def _state(splits: Splits, split: Split, *, is_merged: bool) -> SplitState:
    if splits.is_due(split):
        return "ahead" if splits.is_waiting else "reading" if split.sent or is_merged else "unopened"
    if split.has_ended:
        return "ended"
    return "reading" if split.backlog else "quiet" if split in splits.quiet else "idle"


def _facts(split: Split, state: SplitState, taken: int, lag: float) -> SplitFacts:
    watermark = float(split.key - lag)
    backlog = None if split.backlog is None else split.backlog + max(0, len(split.items) - taken)
    return SplitFacts(split.name, state, split.sent + taken, watermark if watermark > -inf else None, backlog)
