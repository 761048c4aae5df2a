"""The one way in which a built-in node sends a value that it also keeps, and may change later: as a copy.

A copy of a growing value for each item takes quadratic time. So a node has a credit, in entries of containers, which
its copies use up and its items refill. When that runs out, the node warns.
"""

from __future__ import annotations

from collections.abc import Iterable
from re import Match, Pattern
from threading import Lock, RLock
from types import EllipsisType, ModuleType
from typing import Any

from streamweave_lab.graph.items.copying import copy_containers
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.values.copies import PIECE, Copier, TooLargeError, copy_state
from streamweave_lab.operators.values.imprints import is_handle
from streamweave_lab.operators.values.value_shapes import SCALARS, shape_of

_MAX_CREDIT = 1_000_000
"""A node begins with this credit. It also bounds the time for which one copy blocks the event loop."""
_CREDIT_PER_COPY = 5000
"""Values up to this size are copied however often they are sent."""
_CREDIT_PER_ITEM = 100
"""This pays for a node that collects many items, and sends them once."""
_WITHOUT_DATA = (type(Lock()), type(RLock()), ModuleType, Pattern, Match, EllipsisType, BaseException)
"""Later nodes see no changes in these, so sharing them needs no warning."""


class SentCopies:
    """Makes the copies that one node sends. With `at_any_cost` they stay complete after the warning."""

    def __init__(self, node: Node, *, at_any_cost: bool = False) -> None:
        self._node = node
        self._at_any_cost = at_any_cost
        self._credit = self._max_credit = _MAX_CREDIT
        self._items_credited = 0
        self._has_warned = False

    def of(self, value: Any, kept: Iterable[Any] = (), unchanged: Any = None) -> Any:
        """Return `value` as it is now. The object `unchanged` is not copied.

        Without credit, only the outermost container of `value` is copied, or of the `kept` values in it.
        """
        kind: Any = type(value)
        if kind in SCALARS or value is unchanged:
            return value
        if (shape := shape_of(kind)) and (shape.is_data or not is_handle(kind)):  # a flat value needs no Copier
            parts = shape.parts(value)
            if len(parts) <= PIECE and SCALARS.issuperset(map(type, parts)):
                return shape.shallow(value) if shape.shallow else value
        copier = Copier("sent", self._refilled_credit())
        copier.copies[id(unchanged)] = unchanged
        try:
            copied = copier.with_cycles(value)
        except TooLargeError:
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
