"""The one way in which a built-in node sends a value that it also keeps, and may change later: as a copy.

A copy of a growing value for each item takes quadratic time. So a node has a credit, in entries of containers, which
its copies use up and its items refill. When that runs out, the node warns.

An object without `__eq__` equals no copy of itself. So one that the program knows, as an item or under a global name,
is sent as it is. The node warns if it sees such an object change, and copies all from then on.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from logging import Logger
from re import Match, Pattern
from sys import modules
from threading import Lock, RLock
from types import EllipsisType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary, WeakValueDictionary

from streamweave_lab.graph.copying.containers import copy_containers
from streamweave_lab.graph.copying.imprints import Imprint, is_handle
from streamweave_lab.graph.copying.value_shapes import SCALARS, shape_of
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.deep_copies.copies import PIECE, Copier, OverBudgetError, copy_state

_MAX_CREDIT = 1_000_000
"""A node begins with this credit. It also bounds the time for which one copy blocks the event loop."""
_CREDIT_PER_COPY = 5000
"""Values up to this size are copied however often they are sent."""
_CREDIT_PER_ITEM = 100
"""This pays for a node that collects many items, and sends them once."""
_MAX_CHECKS = 2000
"""So many of the objects that are sent as they are get compared with their earlier state."""
_WORK_PER_CHECK = 100_000
_WITHOUT_DATA = (type(Lock()), type(RLock()), Logger, ModuleType, Pattern, Match, EllipsisType, BaseException)
"""Later nodes see no changes in these, so sharing them needs no warning."""


def _equals_only_itself(kind: Any) -> bool:
    is_by_identity = kind.__eq__ is object.__eq__ and kind.__hash__ is object.__hash__
    return is_by_identity and bool(kind.__weakrefoffset__)


class SentCopies:
    """Makes the copies that one node sends. With `at_any_cost` they stay complete after the warning."""

    def __init__(self, node: Node, *, at_any_cost: bool = False) -> None:
        self._node = node
        self._at_any_cost = at_any_cost
        self._credit = self._max_credit = _MAX_CREDIT
        self._items_credited = 0
        self._has_warned = False
        self._known: WeakValueDictionary[int, Any] = WeakValueDictionary()
        """By id: the objects without `__eq__` that the program knows."""
        self._searched: set[type] = set()
        self._first_seen: WeakKeyDictionary[Any, Imprint] = WeakKeyDictionary()
        self._checks_left = _MAX_CHECKS

    def note_items(self, items: Sequence[Any]) -> None:
        """Remember the items of a batch if only they themselves equal them."""
        if items and _equals_only_itself(type(items[0])):
            self._known.update((id(item), item) for item in items if _equals_only_itself(type(item)))

    def _is_sent_as_it_is(self, value: Any) -> bool:
        kind = type(value)
        if kind not in self._searched:
            self._searched.add(kind)
            scopes = (modules.get(kind.__module__, kind), modules["__main__"], kind, type(self._node))
            self.note_items([each for scope in scopes for each in list(vars(scope).values()) if type(each) is kind])
        if self._has_warned or id(value) not in self._known:
            return False
        if self._checks_left:
            self._checks_left -= 1
            first = self._first_seen.setdefault(value, Imprint(value, max_work=_WORK_PER_CHECK))
            if not first.matches(value):
                self._warn(f"whose {kind.__name__} is an item or a global, so its first results show later changes")
        return not self._has_warned

    def of(self, value: Any, kept: Iterable[Any] = (), unchanged: Any = None) -> Any:
        """Return `value` as it is now. The object `unchanged` is not copied.

        Without credit, only the outermost container of `value` is copied, or of the `kept` values in it.
        """
        kind: Any = type(value)
        if kind in SCALARS or value is unchanged:
            return value
        if (shape := shape_of(kind)) and (shape.is_data or not is_handle(kind)):  # a flat value needs no Copier
            if not shape.is_data and self._is_sent_as_it_is(value):
                return value
            parts = shape.parts(value)
            if len(parts) <= PIECE and SCALARS.issuperset(map(type, parts)):
                return shape.shallow(value) if shape.shallow else value
        copier = Copier("sent", self._refilled_credit(), self._is_sent_as_it_is)
        copier.copies[id(unchanged)] = unchanged
        try:
            copied = copier.with_cycles(value)
        except OverBudgetError:
            return self._without_credit(value, kept)
        self._credit = copier.budget
        for part in copier.uncopied:
            if not callable(part) and not isinstance(part, _WITHOUT_DATA):
                self._warn(f"whose {type(part).__name__} cannot be copied, so later nodes see later changes in that")
        return copied

    def _refilled_credit(self) -> int:
        items: int = getattr(self._node._outbox, "accepted", 0)  # only a real run counts them
        refill = _CREDIT_PER_COPY + _CREDIT_PER_ITEM * (items - self._items_credited)
        self._items_credited = items
        return min(self._credit + refill, self._max_credit)

    def _without_credit(self, value: Any, kept: Iterable[Any]) -> Any:
        self._max_credit = PIECE  # from now on, give up early
        if self._at_any_cost:
            self._warn("that is so large that copying it for each result slows the run")
            return copy_state(value)
        self._warn(
            "that is too large to copy for each item: at most its outermost container is copied, which slows the run "
            "as that grows, and later nodes see later changes in the rest"
        )
        return copy_containers(value, kept or [value])

    def _warn(self, problem: str) -> None:
        if not self._has_warned:
            self._has_warned = True
            message = (
                f"{self._node.name} sends a value {problem}; send only what later nodes need, with "
                f"sw.Fold(initial, step, result) or from a KeyedStep"
            )
            self._node.tell("node.value_shared", message, "warning")
