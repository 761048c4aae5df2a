"""Describe the splits of a source for the Status."""

from __future__ import annotations

from collections import Counter
from heapq import nsmallest
from itertools import islice
from math import inf
from operator import attrgetter, itemgetter
from typing import TYPE_CHECKING

from streamweave_lab.graph.split_facts import MOST_LISTED, SplitFacts, SplitsSeen, SplitState

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from streamweave_lab.connectors.base.splits.split import Split
    from streamweave_lab.connectors.base.splits.splits import Splits

_TIES: dict[SplitState, int] = {"quiet": 0, "new": 1, "reading": 2, "ahead": 2, "unopened": 3}
"""The states that count for event time. Of two splits that have come equally far, the first will stay there longer."""
_PLACE = attrgetter("newest", "rank")


def seen(splits: Splits, lag: float, lately: Iterable[Split] = (), *, is_over: bool = False) -> SplitsSeen:
    """Return the facts of the splits that matter most. `lately` have just sent items. From any thread.

    There may be thousands, so they are sorted into states as sets, and only the first few of each are looked at.
    """
    every, taken = splits.all.copy(), splits.merge.taken()
    due = splits._is_due.intersection(every)
    due -= {split for split, count in taken.items() if split.has_ended and count >= len(split.items)}
    groups = _by_state(splits, every, due, taken, lately)
    first_due = _first_due(splits, due)
    keys = {split: _key(split, taken.get(split, 0)) for split in first_due}
    for state in ("quiet", "reading"):
        keys |= {split: split.key for split in nsmallest(MOST_LISTED, groups[state] - due, key=_PLACE)}
    settling = min((time for _, time in tuple(splits._settling)), default=inf)
    if every and not is_over and settling < min(keys.values(), default=inf):
        new = next(reversed(every))
        groups = {state: group - {new} for state, group in groups.items()} | {"new": {new}}
        keys[new] = settling
    counting = ((split, state) for state in _TIES for split in groups.get(state, set()).intersection(keys))
    listed = nsmallest(MOST_LISTED, counting, key=lambda each: (keys[each[0]], _TIES[each[1]], each[0].rank))
    holder = listed[0][0].name if listed and splits.timing is not None else None
    listed += islice(_resting(every, groups), MOST_LISTED - len(listed))
    facts = tuple(
        _facts(split, state, taken.get(split, 0), keys.get(split, split.key) - lag) for split, state in listed
    )
    return SplitsSeen(Counter({state: len(group) for state, group in groups.items()}), facts, holder)


def _by_state(
    splits: Splits, every: Iterable[Split], due: set[Split], taken: Mapping[Split, int], lately: Iterable[Split]
) -> dict[SplitState, set[Split]]:
    rest = set(every) - due
    ended = set(filter(attrgetter("has_ended"), rest))
    rest -= ended
    # Between two looks, a busy split has nothing either. One that is idle already must not seem to count.
    flowing = (rest if splits.timing is None else rest & splits.quiet).intersection(lately)
    flowing.update(filter(attrgetter("backlog"), rest))
    rest -= flowing
    quiet = rest & splits.quiet
    ahead = due if splits.is_waiting else set()
    begun = (
        due.intersection(split for split, count in taken.items() if count) | set(filter(attrgetter("sent"), due))
    ) - ahead
    return {
        "reading": begun | flowing, "ahead": ahead, "unopened": due - begun - ahead, "quiet": quiet,
        "idle": rest - quiet, "ended": ended,
    }  # fmt: skip


def _first_due(splits: Splits, due: set[Split]) -> set[Split]:
    """Return the due splits whose turn it is, and those whose turn comes next."""
    queue, split_of = splits._due.copy(), itemgetter(-1)
    return due.difference(map(split_of, queue)) | due.intersection(map(split_of, nsmallest(MOST_LISTED, queue)))


def _resting(every: Iterable[Split], groups: Mapping[SplitState, set[Split]]) -> Iterator[tuple[Split, SplitState]]:
    for state in ("idle", "ended"):
        if group := groups[state]:
            yield from ((split, state) for split in filter(group.__contains__, every))


def _key(split: Split, taken: int) -> float:
    """Return the key that a split will have when the items that were taken from it have been removed."""
    around = split.keys[max(0, taken - 1) : taken + 1]
    return around[-1] if around else split.key


def _facts(split: Split, state: SplitState, taken: int, watermark: float) -> SplitFacts:
    backlog = None if split.backlog is None else split.backlog + max(0, len(split.items) - taken)
    return SplitFacts(split.name, state, split.sent + taken, float(watermark) if watermark > -inf else None, backlog)
