"""Redistribute ("deal out") the saved windows of a Window node when a run resumes on another number of shards.

A shard is a copy of the graph that handles a part of the keys. There is a function for each kind of window. It takes
`states`, one snapshot from each old shard, and returns one for each new shard, by its number. `deal.dicts` does the
splitting: it turns dicts by key into one dict for each new shard. "Panes" are such a dict, of accumulators.

The old shards may have had different frontiers (the event time up to which windows are complete), as when a Delay holds
items back on one of them. All new ones get the earliest, so that no item becomes late. Windows that the others have
sent stay marked as sent.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from math import inf
from typing import Any

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.operators.keyed.dealing import Deal

_Share = tuple[int, dict[Any, Any]]
"""How many items some panes have, and the panes."""


def fixed_windows(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out tumbling or sliding windows. A state is `(frontier, [(start, end, sent, item count, panes), …])`.

    A window that only some shards have sent is in the result twice: as sent, and as not sent.
    """
    old_windows = (window for _, windows in states for window in windows)
    parts = grouped(((start, end, sent), (item_count, panes)) for start, end, sent, item_count, panes in old_windows)
    windows_by_shard: dict[int, list[Any]] = {shard: [] for shard in deal.shards}
    for window in sorted(parts):
        for shard, share in _shares(parts[window], deal).items():
            windows_by_shard[shard].append((*window, *share))
    frontier = min((frontier for frontier, _ in states), default=-inf)
    return {shard: (frontier, own) for shard, own in windows_by_shard.items()}


def sliding_windows(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out sliding windows. A state is that of `fixed_windows`, perhaps with a third member: groups of slices.

    A slice has the items of a short interval, and windows are merged from slices. A group is `(first window that is
    still to be merged, [(slice number, item count, panes), …])`. The slices of each old shard stay a group, because
    that first window may differ.
    """
    old_groups = [group for state in states if len(state) > 2 for group in state[2]]
    groups: dict[int, list[Any]] = {shard: [] for shard in deal.shards}
    for first_window, slices in old_groups:
        slices_by_shard: defaultdict[int, list[Any]] = defaultdict(list)
        for number, item_count, panes in slices:
            for shard, share in _shares([(item_count, panes)], deal).items():
                slices_by_shard[shard].append((number, *share))
        for shard, own_slices in slices_by_shard.items():
            groups[shard].append((first_window, own_slices))
    fixed = fixed_windows([state[:2] for state in states], deal)
    return {shard: (*state, groups[shard]) if groups[shard] else state for shard, state in fixed.items()}


def sessions(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out sessions. A state is `(next serial number, frontier, {key: sessions})`.

    A session is a tuple that begins with its serial number. Two old shards may have used the same one, so all are
    renumbered. Items that a session keeps have numbers too; these stay, because only those of one key are compared.
    """
    tables = [by_key for _, _, by_key in states]
    new_serials = renumbered((serial for of_key in by_key.values() for serial, *_ in of_key) for by_key in tables)
    parts = (
        {key: tuple([(new[serial], *fields) for serial, *fields in of_key]) for key, of_key in by_key.items()}
        for by_key, new in zip(tables, new_serials, strict=True)
    )
    session_count = sum(map(len, new_serials))
    next_serial = max([session_count, *(old_next for old_next, _, _ in states)])
    frontier = min((frontier for _, frontier, _ in states), default=-inf)
    return {shard: (next_serial, frontier, own) for shard, own in deal.dicts(parts).items()}


def counted_panes(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out windows by number of items. A state is `(next serial number, frontier, {key: pane})`.

    A pane is a tuple that begins with its serial number, which is replaced as for sessions.
    """
    tables = [by_key for _, _, by_key in states]
    new_serials = renumbered((serial for serial, *_ in by_key.values()) for by_key in tables)
    parts = (
        {key: (new[serial], *fields) for key, (serial, *fields) in by_key.items()}
        for by_key, new in zip(tables, new_serials, strict=True)
    )
    next_serial = sum(map(len, new_serials))
    frontier = min((frontier for _, frontier, _ in states), default=-inf)
    return {shard: (next_serial, frontier, own) for shard, own in deal.dicts(parts).items()}


def clock_windows(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out windows by processing time.

    A state is `(start, end, sent until, promised frontier, latest event time, item count, panes, *overdue)`. It has one
    open window. If a shard gets several, the earlier ones are overdue: `(start, end, latest, item count, panes)`.
    Every new shard gets the latest "sent until" of the old ones, and their earliest promised frontier.
    """
    parts: defaultdict[tuple[float, float], list[_Share]] = defaultdict(list)
    latest: defaultdict[tuple[float, float], float] = defaultdict(lambda: -inf)
    sent_until = -inf
    promises: list[float] = []
    for open_start, open_end, old_sent_until, old_promised, open_latest, open_count, open_panes, *overdue in states:
        sent_until = max(sent_until, open_start, old_sent_until)
        promises.append(old_promised)
        open_window = open_start, open_end, open_latest, open_count, open_panes
        for start, end, time, item_count, panes in (open_window, *overdue):
            parts[start, end].append((item_count, panes))
            latest[start, end] = max(latest[start, end], time)
    windows_by_shard: dict[int, list[Any]] = {shard: [] for shard in deal.shards}
    for window in sorted(parts):
        for shard, share in _shares(parts[window], deal).items():
            windows_by_shard[shard].append((*window, latest[window], *share))
    promised = min(promises, default=-inf)
    new_states = {}
    for shard, windows in windows_by_shard.items():
        no_window: tuple[Any, ...] = (-inf, -inf, -inf, 0, {})
        start, end, time, item_count, panes = windows.pop() if windows else no_window
        new_states[shard] = (start, end, sent_until, promised, time, item_count, panes, *windows)
    return new_states


def renumbered(parts: Iterable[Iterable[int]]) -> list[dict[int, int]]:
    """Return for each part a dict from its old numbers to new ones: from 0, unique among all parts, and in order.

    For example, `[[0, 5], [0]]` gives `[{0: 0, 5: 2}, {0: 1}]`.
    """
    numbers = [dict.fromkeys(part, 0) for part in parts]
    in_order = sorted((old, index) for index, part in enumerate(numbers) for old in part)
    for new, (old, index) in enumerate(in_order):
        numbers[index][old] = new
    return numbers


def _shares(parts: list[_Share], deal: Deal) -> dict[int, _Share]:
    """Divide a window among the shards that get panes of it.

    A pane does not know how many items it has, so the item count is divided in proportion to the number of panes.
    """
    items_left = sum(item_count for item_count, _ in parts)
    panes_left = sum(len(panes) for _, panes in parts)
    shares: dict[int, _Share] = {}
    for shard, panes in deal.dicts(panes for _, panes in parts).items():
        if panes:
            item_count = items_left * len(panes) // panes_left
            shares[shard] = item_count, panes
            items_left -= item_count
            panes_left -= len(panes)
    return shares
