"""Folds for session windows whose own aggregate cannot merge two accumulators.

A fold aggregates item by item: `accumulator = step(accumulator, item)`. An item may bridge the gap between two
sessions, which then become one. If the fold has no `merge`, as `sw.first` has not, the items must be folded again in
the order in which they arrived. So the folds here take pairs `(arrival number, item)` from `SessionState`, and keep
them: merging `[(0, a), (3, c)]` with `[(1, b)]` folds a, b, c.

A session that was open when its aggregates were edited may lack its earlier items, and an added aggregate must not get
them. Its items then begin with `(_EDITED, {name of an added aggregate: its first arrival number})`.

A fold's `save` copies an accumulator for a checkpoint, and its `load` makes a working one from that copy.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import reduce
from operator import itemgetter, or_
from types import CoroutineType
from typing import Any

from streamweave_lab.graph.checks.user_functions import not_awaited_error
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.several import rearranging
from streamweave_lab.operators.windows.window_state import KEEP_ITEMS, loader

_Numbered = list[tuple[int, Any]]
"""Items with their arrival numbers, in that order."""

_WithItems = tuple[Any, _Numbered]
"""The accumulator of the user's fold, and the items that went into it."""

_EDITED = -1


def _in_order(one: _Numbered, other: _Numbered) -> _Numbered:
    return sorted(one + other, key=itemgetter(0))


KEEP_NUMBERED: Fold[Any, Any] = replace(KEEP_ITEMS, merge=_in_order)
"""The fold that only keeps the items, for a user's function that is given all items of a session (a Pane)."""


def mergeable(fold: Fold[Any, Any]) -> Fold[Any, Any]:
    """Return a fold like `fold` that also keeps the items. To merge two sessions, it folds the items of both again."""

    def step(session: _WithItems, pair: tuple[int, Any]) -> _WithItems:
        accumulator, kept = session
        _, item = pair
        accumulator = fold.step(accumulator, item)  # first, so that an item on which it raises is not kept
        kept.append(pair)
        return accumulator, kept

    def merge(one: _WithItems, other: _WithItems) -> _WithItems:
        kept = _in_order(one[1], other[1])
        if kept[0][0] == _EDITED:
            return _merged_after_edit(fold, one[0], other[0], kept), kept
        accumulator = deepcopy(fold.initial)
        for _, item in kept:
            accumulator = fold.step(accumulator, item)
        return accumulator, kept

    def save(session: _WithItems) -> _WithItems:
        accumulator, kept = session
        saved = accumulator if fold.save is None else fold.save(accumulator)
        return saved, list(kept)

    def load(saved_session: _WithItems) -> _WithItems:
        saved, kept = saved_session
        return loader(fold)(saved), list(kept)

    def result(session: _WithItems) -> Any:
        accumulator, _ = session
        if type(accumulator) is CoroutineType:  # the user's step is an async function
            raise not_awaited_error("how=", accumulator)
        return accumulator if fold.result is None else fold.result(accumulator)

    return Fold(initial=(fold.initial, []), step=step, result=result, merge=merge, save=save, load=load)


def _merged_after_edit(fold: Fold[Any, Any], one: Any, other: Any, kept: _Numbered) -> tuple[Any, ...]:
    """Return the accumulator of two sessions. Only the aggregates that cannot merge go through their items again."""
    added = {name: first for number, names in kept if number == _EDITED for name, first in names.items()}
    merged = []
    for (name, part), own, others in zip((fold.parts or {}).items(), one, other, strict=True):
        if part.merge is None:
            items = (item for number, item in kept if number >= added.get(name, 0))
            merged.append(reduce(part.step, items, deepcopy(part.initial)))
        else:  # on a copy, because a later aggregate may fail
            merged.append(part.merge(deepcopy(own), others))
    return tuple(merged)


def session_rearranging(
    old: Sequence[str], fold: Fold[Any, Any], next_arrival: int, *, kept_items: bool
) -> Callable[[Any], Any]:
    """Do what `rearranging` does for the accumulators of sessions, which may have `kept_items`, or need them now."""
    parts = fold.parts or {}
    rearranged = rearranging(old, parts)

    def convert(session: Any) -> Any:
        saved, kept = session if kept_items else (session, [])
        if fold.merge is not None:
            return rearranged(saved)
        notes = [names for number, names in kept if number == _EDITED]
        added = reduce(or_, [*notes, {name: next_arrival for name in parts if name not in old}])
        return rearranged(saved), [(_EDITED, added), *kept[len(notes) :]]

    return convert
