"""Stop a node at the item that fails its run, so that a resume can continue with that item.

A loop over a batch takes its items from `each_item` or `with_times`. If it rejects one, and that fails the run, the
node's `Stopper` takes this item and all later ones out of the loop. The loop ends as if they had never come, and sends
its results as usual. So the node's state is whole, and the engine saves it together with the items that were taken out.

A rejection outside such a loop interrupts the node instead, and the run keeps nothing.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from itertools import repeat
from operator import length_hint
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node

T = TypeVar("T")


class Stopper:
    """Where one node of a run has stopped. `fail` gets the item, its error and its event time, and fails the run.

    Without `fail` the run can keep nothing, and the node never stops.
    """

    interrupt: KeyboardInterrupt | None = None
    """The interrupt that the engine is raising in code that blocks a kernel. No other one is the fault of an item."""

    def __init__(self, fail: Callable[[Any, BaseException, float | None], None] | None = None) -> None:
        self._fail = fail
        self.stops_at_errors = False
        """Whether any rejection fails the run: the port `error` is not connected, and the node is not supervised."""
        self.loop: tuple[Sequence[Any], Sequence[Any] | None, Iterator[Any]] | None = None
        """The items of the node's latest loop, their event times, and the iterator that drives it."""
        self.has_stopped = False
        self.is_inside = False
        """Whether the node has stopped at something that stays in its state, such as a timer or a due window."""
        self.given_back: list[Batch] = []
        """The items that the node has been given and has not processed, in their order."""

    def watch(self, items: Sequence[Any], times: Sequence[Any] | None, remaining: Iterator[Any]) -> None:
        """Note that a loop over these items begins. `remaining` drives it, and gives one value for each item."""
        if self._fail is not None:
            self.loop = items, times, remaining

    def is_fatal(self, error: BaseException) -> bool:
        """Return whether the node has to stop if it meets this error for an item."""
        if issubclass(type(error), KeyboardInterrupt):
            return error is Stopper.interrupt and self._fail is not None
        return self.stops_at_errors

    def stops_at(self, item: Any, error: BaseException) -> bool:
        """Stop if `error` is fatal and `item` is the present one of the loop. Return whether the node has stopped."""
        if self.loop is None or not self.is_fatal(error):
            return False
        items, times, remaining = self.loop
        index = len(items) - length_hint(remaining) - 1
        if index < 0 or items[index] is not item:
            return False
        self.end_loop(with_present=True)
        return self.stops_for(item, error, times[index] if times else None, is_inside=False)

    def stops_for(
        self, subject: Any, error: BaseException, time: float | None = None, *, is_inside: bool = True
    ) -> bool:
        """Stop if `error` is fatal, and return whether it is. The caller must then keep `subject` in its state."""
        if self._fail is None or not self.is_fatal(error):
            return False
        self.has_stopped = True
        self.is_inside |= is_inside
        self._fail(subject, error, time)
        return True

    def end_loop(self, *, with_present: bool) -> None:
        """Take the remaining items out of the loop. Those that an earlier loop over this batch has left come later."""
        if self.loop is not None:
            items, times, remaining = self.loop
            self.loop = None
            first = len(items) - length_hint(remaining) - with_present
            deque(remaining, maxlen=0)
            left_times: list[Any] = list(times[first:]) if times else [None]
            self.given_back.insert(0, Batch(list(items[first:]), None if None in left_times else left_times))


_NEVER_STOPS = Stopper()


def stopper_of(node: Node) -> Stopper:
    """Return the Stopper of a node, also outside a run."""
    return getattr(node._outbox, "stopper", _NEVER_STOPS)


def each_item(node: Node, items: Sequence[T], times: Sequence[Any] | None) -> Iterator[T]:
    """Return an iterator over `items` that ends early if the node stops at one of them."""
    remaining = iter(items)
    getattr(node._outbox, "stopper", _NEVER_STOPS).watch(items, times, remaining)  # `stopper_of`, without a call
    return remaining


def with_times(node: Node, items: Sequence[T], times: Sequence[Any] | None) -> Iterator[tuple[T, Any]]:
    """Do what `each_item` does, and pair each item with its event time, or with None."""
    return zip(each_item(node, items, times), times or repeat(None), strict=False)


def reject_each(node: Node, batch: Batch, failed: Sequence[tuple[int, BaseException]]) -> None:
    """Reject the items of a batch that have these indexes and errors. The node has processed all others."""
    items = [batch.items[index] for index, _ in failed]
    times = [batch.times[index] for index, _ in failed] if batch.times else None
    for (item, time), (_, error) in zip(with_times(node, items, times), failed, strict=False):
        type(node).reject(node, item, error, time)  # a user's node may have a port named reject


def item_failure() -> tuple[type[BaseException], ...]:
    """Return what `user_failure` does, or the class of the engine's interrupt. For a loop that can stop at its item."""
    return (KeyboardInterrupt,) if sys.exception() is Stopper.interrupt else user_failure()
