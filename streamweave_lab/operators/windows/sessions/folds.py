"""Folds for sessions that can always be merged, because they keep items with their numbers."""

from __future__ import annotations

from copy import deepcopy
from operator import itemgetter
from types import CoroutineType
from typing import Any

from streamweave_lab.graph.checks.user_functions import not_awaited_error
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.window_state import loader

_Numbered = list[tuple[int, Any]]


def _append(kept: _Numbered, pair: tuple[int, Any]) -> _Numbered:
    kept.append(pair)
    return kept


def _in_order(one: _Numbered, other: _Numbered) -> _Numbered:
    return sorted(one + other, key=itemgetter(0))


KEEP_NUMBERED: Fold[Any, Any] = Fold([], _append, merge=_in_order, save=list, load=list)
"""The fold for a function of a Pane."""


def mergeable(fold: Fold[Any, Any]) -> Fold[Any, Any]:
    """Return a fold that also keeps the items. To merge two values, it goes through the items of both again."""

    def step(seen: tuple[Any, _Numbered], pair: tuple[int, Any]) -> tuple[Any, _Numbered]:
        value, kept = fold.step(seen[0], pair[1]), seen[1]
        kept.append(pair)
        return value, kept

    def merge(one: tuple[Any, Any], other: tuple[Any, Any]) -> tuple[Any, Any]:
        kept, value = _in_order(one[1], other[1]), deepcopy(fold.initial)
        for _, item in kept:
            value = fold.step(value, item)
        return value, kept

    def save(seen: tuple[Any, Any]) -> tuple[Any, Any]:
        return seen[0] if fold.save is None else fold.save(seen[0]), list(seen[1])

    def load(saved: tuple[Any, Any]) -> tuple[Any, Any]:
        return loader(fold)(saved[0]), list(saved[1])

    def result(seen: tuple[Any, Any]) -> Any:
        if type(seen[0]) is CoroutineType:
            raise not_awaited_error("how=", seen[0])
        return seen[0] if fold.result is None else fold.result(seen[0])

    return Fold((fold.initial, []), step, result, merge, save, load)
