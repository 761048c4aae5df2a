"""Describe the splits of a source for the Status, the document that consoles and metrics read.

A split is one timeline of a source, such as a file or a partition. There may be thousands, so the description counts
them by state, and lists only the few that matter most, in this order:

1. the *holder*: the slowest split, which holds back the event time of the source;
2. the splits with the largest backlogs;
3. the next slowest splits;
4. idle and ended splits.

A split's *key* is the event time at which it stands, and a split is *due* if it has items or is being read. Items that
the source has just sent stay in their split's buffer for a while; `just_sent` counts them, to correct for that.

These are the states:

- "reading": it sends items; "unopened": it is due, and has sent none yet;
- "ahead": it has items, but they are too far ahead in event time to be sent;
- "quiet": it is empty, and still holds event time back; "idle": it is empty, and no longer does;
- "new": it has just appeared; "ended": it has sent all its items.

All this may run in another thread while the source works. So it copies each collection before it iterates over it.
"""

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

    _Listing = list[tuple[Split, SplitState]]
    _ByState = dict[SplitState, set[Split]]

_HOLDING_STATES: dict[SplitState, int] = {"quiet": 0, "new": 1, "reading": 2, "ahead": 2, "unopened": 3}
"""The states that hold event time back. At equal keys, a split with a lower number comes first: it stays longer."""


def describe_splits(
    splits: Splits,
    lag: float,
    recent_senders: Iterable[Split] = (),
    *,
    is_over: bool = False,
    wall: float | None = None,
    stands_at: float = -inf,
) -> SplitsSeen:
    """Return the description of a source's splits.

    The watermark of each split is `lag` seconds behind its key. `recent_senders` have sent items in the last seconds.
    `is_over` says that the source has ended. `wall` is the present wall time; None leaves out the ages of backlogs.
    `stands_at` is a watermark that a smaller lag has promised for all splits.
    """
    all_splits = splits.all.copy()
    just_sent = splits.merge.taken_by_split()  # how many items of each split
    due = splits._due.intersection(all_splits)
    # An ended split whose last items were just sent is no longer due.
    due -= {split for split, count in just_sent.items() if split.has_ended and count >= len(split.items)}
    by_state = _group_by_state(splits, all_splits, due, just_sent, recent_senders)
    keys = _keys_of_slowest(splits, due, by_state, just_sent)

    # For a moment after a split has appeared, the source stays at an earlier time. Show that split as the reason.
    grace_time = min((grace.event_time for grace in list(splits._graces)), default=inf)
    if all_splits and not is_over and grace_time < min(keys.values(), default=inf):
        newest_split = next(reversed(all_splits))
        by_state = {state: group - {newest_split} for state, group in by_state.items()}
        by_state["new"] = {newest_split}
        keys[newest_split] = grace_time

    listing = _slowest_first(by_state, keys)
    holder = None
    if listing and splits.timing is not None:  # without event times, no split holds anything back
        holder = listing[0][0].name
    listing += islice(_idle_and_ended(all_splits, by_state), MOST_LISTED - len(listing))
    backlogs = {} if wall is None else _known_backlogs(all_splits.keys() - by_state["ended"], just_sent, wall)
    # The largest backlogs come right after the holder.
    listing = _insert_at(0 if holder is None else 1, _largest_backlogs(backlogs, by_state), listing)

    watermarks = {split: max(keys.get(split, split.key) - lag, stands_at) for split, _ in listing}
    facts = tuple(
        _facts_of(split, state, just_sent.get(split, 0), watermarks[split], backlogs.get(split))
        for split, state in listing
    )
    counts = Counter({state: len(group) for state, group in by_state.items()})
    return SplitsSeen(counts, facts, holder, tuple(backlogs.values()))


def _group_by_state(
    splits: Splits,
    all_splits: Iterable[Split],
    due: set[Split],
    just_sent: Mapping[Split, int],
    recent_senders: Iterable[Split],
) -> _ByState:
    """Sort the splits into states. Set operations and `filter` keep this fast for thousands of splits."""
    not_due = set(all_splits) - due
    ended = set(filter(attrgetter("has_ended"), not_due))
    empty = not_due - ended

    # A busy split is empty between two reads, and should still be shown as reading, unless it has become idle.
    not_idle = empty if splits.timing is None else empty & splits.quiet  # `quiet`: empty, but not idle yet
    between_reads = not_idle.intersection(recent_senders)
    between_reads.update(filter(attrgetter("backlog"), empty))  # items wait for these on the server
    silent = empty - between_reads
    quiet = silent & splits.quiet

    ahead = due if splits.is_waiting else set()  # all due splits are too far ahead of a quiet one
    begun = due.intersection(split for split, count in just_sent.items() if count)
    begun.update(filter(attrgetter("sent"), due))
    return {
        "reading": (begun - ahead) | between_reads,
        "ahead": ahead,
        "unopened": due - begun - ahead,
        "quiet": quiet,
        "idle": silent - quiet,
        "ended": ended,
    }


def _keys_of_slowest(
    splits: Splits, due: set[Split], by_state: _ByState, just_sent: Mapping[Split, int]
) -> dict[Split, float]:
    """Return the keys of the candidates for the listing: the slowest few of each state that holds event time back."""
    # The heap has (key, ..., split) for each due split, except those that are being merged right now.
    heap = splits._due_heap.copy()
    split_of_entry = itemgetter(-1)
    being_merged = due.difference(map(split_of_entry, heap))
    next_in_turn = due.intersection(map(split_of_entry, nsmallest(MOST_LISTED, heap)))
    keys = {split: _key_after(split, just_sent.get(split, 0)) for split in being_merged | next_in_turn}
    for state in ("quiet", "reading"):
        # An empty split stands at `newest`, the key of the last item that it has sent. `rank` breaks ties.
        slowest = nsmallest(MOST_LISTED, by_state[state] - due, key=attrgetter("newest", "rank"))
        keys |= {split: split.key for split in slowest}
    return keys


def _key_after(split: Split, sent_count: int) -> float:
    """Return the key that a split will have once the first `sent_count` items have left its buffer."""
    last_sent_and_next = split.keys[max(0, sent_count - 1) : sent_count + 1]
    return last_sent_and_next[-1] if last_sent_and_next else split.key


def _slowest_first(by_state: _ByState, keys: Mapping[Split, float]) -> _Listing:
    """Return the first few of the splits in `keys`, each with its state."""

    def sort_key(entry: tuple[Split, SplitState]) -> tuple[float, int, int]:
        split, state = entry
        return keys[split], _HOLDING_STATES[state], split.rank

    entries = ((split, state) for state in _HOLDING_STATES for split in by_state.get(state, set()).intersection(keys))
    return nsmallest(MOST_LISTED, entries, key=sort_key)


def _idle_and_ended(all_splits: Iterable[Split], by_state: _ByState) -> Iterator[tuple[Split, SplitState]]:
    for state in ("idle", "ended"):
        if group := by_state[state]:
            yield from ((split, state) for split in filter(group.__contains__, all_splits))


def _known_backlogs(splits: Iterable[Split], just_sent: Mapping[Split, int], wall: float) -> dict[Split, Lag]:
    """Return (name, items, seconds) for each split that knows how many items wait, or for how long."""
    backlogs = {}
    for split in splits:
        sent_count = just_sent.get(split, 0)
        items, seconds = _waiting_items(split, sent_count), split.seconds_behind(wall, sent_count)
        if items is not None or seconds is not None:
            backlogs[split] = split.name, items, seconds
    return backlogs


def _waiting_items(split: Split, sent_count: int) -> int | None:
    """Return how many items wait on the server and in the buffer; None if that is not known."""
    on_server = split.backlog
    return None if on_server is None else on_server + max(0, len(split.items) - sent_count)


def _largest_backlogs(backlogs: Mapping[Split, Lag], by_state: _ByState) -> _Listing:
    """Return the splits that are furthest behind, first by seconds and then by items."""
    sort_keys = {
        split: (-(seconds or 0), -(items or 0), split.rank)
        for split, (_, items, seconds) in backlogs.items()
        if items or seconds
    }
    largest = nsmallest(MOST_LISTED, sort_keys, key=sort_keys.__getitem__)
    return [(split, state) for split in largest for state, group in by_state.items() if split in group]


def _insert_at(index: int, entries: _Listing, listing: _Listing) -> _Listing:
    """Return the listing with `entries` at `index`, without duplicates, and cut to the maximum length."""
    state_by_split = dict([*listing[:index], *entries, *listing[index:]])
    return list(state_by_split.items())[:MOST_LISTED]


def _facts_of(split: Split, state: SplitState, sent_count: int, watermark: float, backlog: Lag | None) -> SplitFacts:
    """Describe one listed split. A watermark of minus infinity means that it has none yet."""
    if backlog is None:
        items, seconds = _waiting_items(split, sent_count), None
    else:
        _, items, seconds = backlog
    known_watermark = float(watermark) if watermark > -inf else None
    return SplitFacts(split.name, state, split.sent + sent_count, known_watermark, items, seconds)
