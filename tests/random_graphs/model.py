"""Rows, and their windows in plain Python. Nothing here uses the package.

In a graph a row is a dict with the fields of a Row. Times are whole seconds. The result of a window has its end less
`INSTANT`, which stands for the window's last instant.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from math import ceil, inf
from typing import Any, NamedTuple

INSTANT = 0.5

Item = Mapping[str, Any]
Panes = dict[tuple[float, int], list[int]]
"""The values in each pane, by the end of its window and its key."""


class Row(NamedTuple):
    """Event time, key and value."""

    t: float
    k: int
    v: int


def item(t: float, k: int, v: int) -> Item:
    return {"t": t, "k": k, "v": v}


def row_of(item: Item) -> Row:
    return Row(item["t"], item["k"], item["v"])


def is_one_in(rare: int, row: Row) -> bool:
    return (row.k * 131 + row.v) % rare == 5


def by_key(rows: Iterable[Row]) -> dict[int, list[Row]]:
    """Return the rows of each key, in the order of their times."""
    groups = defaultdict(list)
    for row in sorted(rows):
        groups[row.k].append(row)
    return groups


def window_ends(time: float, size: int, every: int) -> range:
    first = (int(time // every) + 1) * every
    return range(first, first + size, every)


def sliding_panes(rows: Iterable[Row], size: int, every: int) -> Panes:
    return panes_and_late_rows(rows, size, every, patience=inf)[0]


def panes_and_late_rows(rows: Iterable[Row], size: int, every: int, patience: float) -> tuple[Panes, list[Row]]:
    """A window takes no more rows once a row has come that is `patience` seconds after its end."""
    panes, late, newest = defaultdict(list), [], -inf
    for row in rows:
        open_ends = [end for end in window_ends(row.t, size, every) if end + patience > newest]
        for end in open_ends:
            panes[end, row.k].append(row.v)
        if not open_ends:
            late.append(row)
        newest = max(newest, row.t)
    return panes, late


def session_panes(rows: Iterable[Row], gap: int) -> Panes:
    panes = {}
    for key, rows_of_key in by_key(rows).items():
        end = -inf
        for row in rows_of_key:
            earlier = panes.pop((end, key)) if ceil(row.t) < end else []
            end = ceil(row.t) + gap
            panes[end, key] = [*earlier, row.v]
    return panes
