"""Deal the saved windows of some shards out among others.

The old shards may have had different frontiers, as when a Delay holds items back on one of them. All new ones get the
earliest, so that no item becomes late. What the others have sent stays marked as sent.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from math import inf
from typing import Any

from streamweave_lab.operators.keyed.dealing import Deal

_Share = tuple[int, dict[Any, Any]]
"""How many items some panes have, and the panes."""


def fixed_windows(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out tumbling or sliding windows. A window that only some shards have sent is in the result twice."""
    parts: defaultdict[tuple[float, float, bool], list[_Share]] = defaultdict(list)
    for _, windows in states:
        for start, end, sent, held, panes in windows:
            parts[start, end, sent].append((held, panes))
    rows: dict[int, list[Any]] = {shard: [] for shard in deal.shards}
    for window in sorted(parts):
        for shard, share in _shares(parts[window], deal).items():
            rows[shard].append((*window, *share))
    frontier = min((state[0] for state in states), default=-inf)
    return {shard: (frontier, own) for shard, own in rows.items()}


def sliding_windows(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out sliding windows. A state has the frontier, the whole windows, and perhaps groups of slices.

    A group has the first window that is still to be merged from its slices, and for each slice its number, how many
    items it has, and its panes. The slices of each old shard stay a group, because that window may differ.
    """
    groups: dict[int, list[Any]] = {shard: [] for shard in deal.shards}
    for first_window, slices in (group for state in states if len(state) > 2 for group in state[2]):
        own: defaultdict[int, list[Any]] = defaultdict(list)
        for number, held, panes in slices:
            for shard, share in _shares([(held, panes)], deal).items():
                own[shard].append((number, *share))
        for shard, dealt in own.items():
            groups[shard].append((first_window, dealt))
    whole = fixed_windows([state[:2] for state in states], deal)
    return {shard: (*state, groups[shard]) if groups[shard] else state for shard, state in whole.items()}


def sessions(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out sessions. The numbers of the items in them stay, because only those of one key are compared."""
    numbers = renumbered((session[0] for mine in state[2].values() for session in mine) for state in states)
    parts = (
        {key: tuple([(new[session[0]], *session[1:]) for session in mine]) for key, mine in state[2].items()}
        for state, new in zip(states, numbers, strict=True)
    )
    number = max([sum(map(len, numbers)), *(state[0] for state in states)])
    passed = min((state[1] for state in states), default=-inf)
    return {shard: (number, passed, own) for shard, own in deal.dicts(parts).items()}


def counted_panes(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out windows by number of items."""
    numbers = renumbered((pane[0] for pane in state[2].values()) for state in states)
    parts = (
        {key: (new[pane[0]], *pane[1:]) for key, pane in state[2].items()}
        for state, new in zip(states, numbers, strict=True)
    )
    frontier = min((state[1] for state in states), default=-inf)
    return {shard: (sum(map(len, numbers)), frontier, own) for shard, own in deal.dicts(parts).items()}


def clock_windows(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Deal out windows by the clock. If a shard gets several, the earlier ones follow the usual state as overdue."""
    parts: defaultdict[tuple[float, float], list[_Share]] = defaultdict(list)
    latest: defaultdict[tuple[float, float], float] = defaultdict(lambda: -inf)
    for state in states:
        for start, end, time, held, panes in ((*state[:2], *state[4:7]), *state[7:]):
            parts[start, end].append((held, panes))
            latest[start, end] = max(latest[start, end], time)
    rows: dict[int, list[Any]] = {shard: [] for shard in deal.shards}
    for window in sorted(parts):
        for shard, share in _shares(parts[window], deal).items():
            rows[shard].append((*window, latest[window], *share))
    sent_until = max((max(state[0], state[2]) for state in states), default=-inf)
    promised = min((state[3] for state in states), default=-inf)
    dealt = {}
    for shard, own in rows.items():
        last: tuple[Any, ...] = own.pop() if own else (-inf, -inf, -inf, 0, {})
        dealt[shard] = (*last[:2], sent_until, promised, *last[2:], *own)
    return dealt


def renumbered(parts: Iterable[Iterable[int]]) -> list[dict[int, int]]:
    """Return for each part a new number for each of its own: from 0, unique among all parts, and in the same order."""
    numbers = [dict.fromkeys(part, 0) for part in parts]
    for new, (old, index) in enumerate(sorted((old, index) for index, part in enumerate(numbers) for old in part)):
        numbers[index][old] = new
    return numbers


def _shares(parts: list[_Share], deal: Deal) -> dict[int, _Share]:
    """Divide a window among the shards that get panes of it. Items go in proportion, as no pane counts its own."""
    held, left = sum(held for held, _ in parts), sum(len(panes) for _, panes in parts)
    shares: dict[int, _Share] = {}
    for shard, panes in deal.dicts(panes for _, panes in parts).items():
        if panes:
            own = held * len(panes) // left
            shares[shard] = own, panes
            held, left = held - own, left - len(panes)
    return shares
