"""Convert the saved state of a Window that has other named aggregates now: added, removed, or in another order.

The accumulator of a pane is a tuple with a member for each aggregate. `rearranging` converts one such tuple, and the
functions here find all of them in the snapshot of each kind of window. `dealing.py` describes those snapshots. The
given state is never changed, because an earlier run may still have it.

Two kinds of state also depend on whether all aggregates can merge: sliding windows are then kept in slices, and
sessions keep no items.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from copy import copy
from dataclasses import replace
from itertools import chain
from math import inf
from typing import Any

from streamweave_lab.graph.node import Node
from streamweave_lab.operators.deep_copies.copies import at_once, copying_state
from streamweave_lab.operators.windows.folds.folds import count
from streamweave_lab.operators.windows.folds.several import combined, rearranging
from streamweave_lab.operators.windows.sessions.folds import session_rearranging
from streamweave_lab.operators.windows.sizes import Counting, ProcessingTime, Session, Sliding
from streamweave_lab.operators.windows.slices.merging import merges_slices
from streamweave_lab.operators.windows.slices.slice import SliceGrid
from streamweave_lab.operators.windows.slices.state import SlicedState
from streamweave_lab.operators.windows.window_state import WindowOptions

_Convert = Callable[[Any], Any]


def with_other_aggregates(
    node: Node, options: WindowOptions, state: dict[str, Any], old: Sequence[str], *, kept_items: bool
) -> dict[str, Any]:
    """Return a snapshot for the aggregates of `options`, made of one for those that are named in `old`.

    `kept_items` says whether the saved sessions have their items.
    """
    size, parts, saved = options.size, options.how.parts, state["open"]
    convert = convert_unsent = rearranging(old, parts)
    if isinstance(size, Session):
        convert = convert_unsent = session_rearranging(old, options.how, saved[0], kept_items=kept_items)
    elif isinstance(size, Sliding) and len(saved) > 2 and not merges_slices(options.how):
        # The aggregates that stay can still merge. Counts stand in for the others, so that there is at least one.
        stand_ins = {name: part if name in old else count() for name, part in parts.items()}
        sliced = _converted(size, saved, rearranging(old, stand_ins))
        saved = _without_slices(node, replace(options, how=combined(node, stand_ins), layout=None), sliced)
        convert = rearranging([name if name in old else "" for name in parts], parts)
    converted = state | {"open": _converted(size, saved, convert)}
    if "unsent" in state:
        converted["unsent"] = [(*pane[:3], convert_unsent(pane[3]), pane[4]) for pane in state["unsent"]]
    return converted


def _converted(size: Any, saved: Any, convert: _Convert) -> Any:
    """Return the saved open windows of this size, with each accumulator converted."""

    def last_converted(entry: Any) -> tuple[Any, ...]:
        return (*entry[:-1], convert(entry[-1]))

    def with_panes(row: Any, convert_pane: _Convert = convert) -> tuple[Any, ...]:
        """Convert a row that ends with a dict by key."""
        return (*row[:-1], {key: convert_pane(pane) for key, pane in row[-1].items()})

    if isinstance(size, Session):
        return with_panes(saved, lambda sessions: tuple(map(last_converted, sessions)))
    if isinstance(size, Counting):
        return with_panes(saved, last_converted)
    if isinstance(size, ProcessingTime):
        return (*with_panes(saved[:7]), *map(with_panes, saved[7:]))
    whole = saved[0], [*map(with_panes, saved[1])]
    if len(saved) == 2:
        return whole
    groups = [(first, [with_panes(each, last_converted) for each in slices]) for first, slices in saved[2]]
    return (*whole, groups)


def _without_slices(node: Node, options: WindowOptions, saved: Any) -> Any:
    """Return saved sliding windows with their slices merged into whole windows."""
    if not merges_slices(options.how):  # an aggregate that stays was edited too; the restore refuses the slices
        return saved
    state = SlicedState(copy(node), options)
    state.restore(saved)
    state._make_whole(inf)
    return at_once(copying_state(state.snapshot(), state.tables()))


def open_starts(size: Any, state: dict[str, Any]) -> tuple[float, float] | None:
    """Return the earliest start of a saved window, and the time from which later windows share no item with them.

    Return None for windows by number, which have no such times. Without open windows, the times are inf and -inf.
    """
    if isinstance(size, Counting):
        return None
    bounds = [*_bounds(size, state["open"]), *(pane[1:3] for pane in state.get("unsent", ()))]
    earliest = min((start for start, _ in bounds), default=inf)
    last_end = max((end for _, end in bounds), default=-inf)
    if bounds and isinstance(size, Sliding):
        grid = SliceGrid(size)
        return earliest, grid.window_bounds(int(grid.first_after(last_end)))[0]
    return earliest, last_end


def _bounds(size: Any, saved: Any) -> Iterator[tuple[float, float]]:
    """Yield the start and the end of saved windows with items. The earliest and the latest are among them."""
    if isinstance(size, Session):
        yield from (session[1:3] for sessions in saved[2].values() for session in sessions)
    elif isinstance(size, ProcessingTime):
        yield from (row[:2] for row in (saved[:7], *saved[7:]) if row[-1])
    else:
        yield from (row[:2] for row in saved[1] if row[-1])
        for first, slices in chain(*saved[2:]):
            grid = SliceGrid(size)
            yield grid.window_bounds(int(max(first, grid.first_window(min(each[0] for each in slices)))))
            yield grid.window_bounds(grid.last_window(max(each[0] for each in slices)))
