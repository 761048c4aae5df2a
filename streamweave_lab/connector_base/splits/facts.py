"""Describe the splits of a source for the Status."""

from __future__ import annotations

from collections import Counter
from heapq import nsmallest
from itertools import islice
from math import inf
from operator import attrgetter, itemgetter
from typing import TYPE_CHECKING

from streamweave_lab.graph.split_facts import MOST_LISTED, Lag, SplitFacts, SplitsSeen, SplitState

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from streamweave_lab.connector_base.splits.split import Split
    from streamweave_lab.connector_base.splits.splits import Splits

_TIES: dict[SplitState, int] = {"quiet": 0, "new": 1, "reading": 2, "ahead": 2, "unopened": 3}
"""The states that count for event time. Of two splits that have come equally far, the first will stay there longer."""
_PLACE = attrgetter("newest", "rank")


def seen(
    splits: Splits, lag: float, lately: Iterable[Split] = (), *, is_over: bool = False, wall: float | None = None
) -> SplitsSeen:
    """Return the facts of the splits that matter most. `lately` have just sent items. From any thread.

    There may be thousands, so they are sorted into states as sets, and only the first few of each are looked at.
    `wall` is the present time, if the splits may know their backlogs.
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
    lags = {} if wall is None else _lags(every.keys() - groups["ended"], taken, wall)
    listed = _with_lagging(listed, lags, groups, first=0 if holder is None else 1)
    facts = tuple(
        _facts(split, state, taken.get(split, 0), keys.get(split, split.key) - lag, lags.get(split))
        for split, state in listed
    )
    counts = Counter({state: len(group) for state, group in groups.items()})
    return SplitsSeen(counts, facts, holder, tuple(lags.values()))


def _lags(splits: Iterable[Split], taken: Mapping[Split, int], wall: float) -> dict[Split, Lag]:
    found = {}
    for split in splits:
        count = taken.get(split, 0)
        items, seconds = _backlog(split, count), split.behind(wall, count)
        if items is not None or seconds is not None:
            found[split] = split.name, items, seconds
    return found


def _with_lagging(
    listed: list[tuple[Split, SplitState]],
    lags: Mapping[Split, Lag],
    groups: Mapping[SplitState, set[Split]],
    *,
    first: int,
) -> list[tuple[Split, SplitState]]:
    """Put the splits that lag most behind the `first` of the list."""
    behind = {split: (-(seconds or 0), -(items or 0), split.rank) for split, (_, items, seconds) in lags.items()}
    most = nsmallest(MOST_LISTED, (split for split, size in behind.items() if any(size[:2])), key=behind.__getitem__)
    lagging = [(split, state) for split in most for state, group in groups.items() if split in group]
    return list(dict([*listed[:first], *lagging, *listed[first:]]).items())[:MOST_LISTED]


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
        "reading": begun | flowing,
        "ahead": ahead,
        "unopened": due - begun - ahead,
        "quiet": quiet,
        "idle": rest - quiet,
        "ended": ended,
    }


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


def _backlog(split: Split, taken: int) -> int | None:
    return None if (behind := split.backlog) is None else behind + max(0, len(split.items) - taken)


def _facts(split: Split, state: SplitState, taken: int, watermark: float, lag: Lag | None) -> SplitFacts:
    _, items, seconds = lag or (split.name, _backlog(split, taken), None)
    time = float(watermark) if watermark > -inf else None
    return SplitFacts(split.name, state, split.sent + taken, time, items, seconds)
