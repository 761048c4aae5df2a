"""Windows by number of items."""

from __future__ import annotations

from collections.abc import Iterator
from heapq import heapify, heappop, heappush
from itertools import repeat
from math import inf, nan
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows import dealing
from streamweave_lab.operators.windows.window_state import DuePane, WindowOptions, WindowState, free, loader, touching

_OpenPane = tuple[int, int, Any, Any, Any, Any]
"""Number, how many items it has, the event times of its first item and of the earliest and the latest one (None if they
have none), accumulator."""


class CountingState(WindowState):
    """Has one open pane for each key, until the pane has all its items."""

    dealt = staticmethod(dealing.counted_panes)

    def __init__(self, node: Node, options: WindowOptions) -> None:
        super().__init__(node, options)
        self._items: int = options.size.items
        self._begin_with({})
        self._initial = Accumulators(self.fold.initial)
        """Stays empty, and gives each pane an initial value of its own."""
        self._number = 0
        self._frontier = -inf
        self._firsts: list[tuple[float, int, Any]] = []
        """A heap of the event times of first items, as the earliest one holds the frontier. It may have sent panes."""
        self._changed: dict[Any, None] = {}

    def _begin_with(self, panes: dict[Any, _OpenPane]) -> None:
        save = self.fold.save
        self._panes = panes
        self._table = KeyedTable(panes, save=None if save is None else lambda pane: (*pane[:5], save(pane[5])))

    def take(self, batch: Batch) -> None:
        """Put each item into the pane of its key, and send the panes that are complete."""
        # This is one long loop because calls of our own for each item would take half of the time.
        key_of, step, panes = touching(self._table, self.options.key), self.fold.step, self._panes
        never, ever, early, complete = -inf, inf, self.options.early, self._items
        due: list[DuePane] = []
        rejected = sent = 0
        for item, time in zip(batch.items, batch.times or repeat(None), strict=False):
            try:
                key = key_of(item)
                if time is not None and not never < time < ever:
                    raise ValueError(f"{time} is not a valid event time")
                number, n, first, earliest, latest, value = panes.get(key) or self._new(key, time)
                value = step(value, item)
            except user_failure() as error:
                rejected += 1
                self.node.reject(item, error, time)
                continue
            if n == 0:
                self._hold(first, number, key)
            if time is not None:
                if earliest is None:
                    earliest = latest = time
                elif time < earliest:
                    earliest = time
                elif time > latest:
                    latest = time
            n += 1
            if n < complete:
                panes[key] = (number, n, first, earliest, latest, value)
                if early:
                    self._changed[key] = None
                continue
            panes.pop(key, None)
            self._changed.pop(key, None)
            due.append(self._due_pane(key, earliest, latest, value))
            sent += n
            if first is not None and first < self._frontier:
                self._release_frontier(due)
        self.node.holds += len(batch.items) - rejected - sent
        self.send(due)

    def _release_frontier(self, due: list[DuePane]) -> None:
        """Advance the frontier within the batch, now that the pane that may have held it back is complete.

        Otherwise it would depend on the end of the batch which items are late further down.
        """

        def send_before() -> None:
            self.send(due)
            due.clear()

        self.node._outbox_for("release_frontier").release_frontier(self.frontier_out(self._frontier), send_before)

    def _new(self, key: Any, time: float | None) -> _OpenPane:
        """Return a pane without items. It is not stored yet, because its first item may be rejected."""
        return self._number, 0, time, time, time, self._initial[key]

    def finished(self) -> None:
        """Send the panes that are left, with fewer items."""
        panes, firsts = self._panes, self._firsts
        self._firsts, self._changed = [], {}
        self._begin_with({})
        self.send_in_turns(self._closing(panes, firsts), len(panes))

    def open_panes(self) -> int:
        """Return how many panes are not full yet."""
        return len(self._panes)

    def _closing(self, panes: dict[Any, _OpenPane], firsts: list[Any]) -> Iterator[DuePane | None]:
        for key, pane in panes.items():
            yield self._due_pane(key, *pane[3:])
            self.node.holds -= pane[1]
        yield from free(panes, firsts)

    def advanced(self, frontier: float) -> None:
        """Remember the frontier."""
        self._frontier = frontier

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier, or the earliest event time of an open pane's first item if that is before it."""
        while self._firsts and not self._is_open(self._firsts[0]):
            heappop(self._firsts)
        return min(frontier, self._firsts[0][0] if self._firsts else inf)

    def send_early(self) -> None:
        """Send the panes that have changed, as far as they have come."""
        changed, self._changed = self._changed, {}
        self._table.touch(changed)  # a fold's `result` may change an accumulator
        self.send_in_turns(self._due_pane(key, *self._panes[key][3:]) for key in changed)

    def is_empty(self) -> bool:
        """Return whether no pane is open."""
        return not self._panes

    def tables(self) -> list[KeyedTable]:
        """Return the table of the panes."""
        return [self._table]

    def state_views(self) -> list[StateView]:
        """Return the view of the panes."""
        return [StateView(self._panes, self._describe_pane)]

    def _describe_pane(self, pane: _OpenPane) -> Held:
        _, start, end, seen, _ = self._due_pane(None, *pane[3:])
        return self.describe((start, end), seen)._replace(items=pane[1])

    def snapshot(self) -> Any:
        """Return the frontier and the panes."""
        return self._number, self._frontier, self._table

    def restore(self, state: Any) -> None:
        """Continue with these panes."""
        self._number, self._frontier, saved = state
        load = loader(self.fold)
        self._begin_with({key: (*pane[:5], load(pane[5])) for key, pane in saved.items()})
        self.node.holds = sum(pane[1] for pane in self._panes.values())
        self._rebuild_firsts()
        if self.options.early:
            self._changed = dict.fromkeys(self._panes)

    def _due_pane(self, key: Any, earliest: Any, latest: Any, value: Any) -> DuePane:
        if earliest is None:
            return key, nan, nan, value, None
        return key, earliest, latest, value, latest

    def _hold(self, first: float | None, number: int, key: Any) -> None:
        """Hold the frontier at the first item of a new pane, if the pane has to wait for others."""
        self._number += 1
        if first is None or self._items == 1:
            return
        if len(self._firsts) > 2 * len(self._panes) + 64:
            self._rebuild_firsts()
        heappush(self._firsts, (first, number, key))

    def _rebuild_firsts(self) -> None:
        """Leave out the panes that were sent. Behind one that waits long, they would pile up without a limit."""
        self._firsts = [(pane[2], pane[0], key) for key, pane in self._panes.items() if pane[2] is not None]
        heapify(self._firsts)

    def _is_open(self, held: tuple[float, int, Any]) -> bool:
        _, number, key = held
        pane = self._panes.get(key)
        return pane is not None and pane[0] == number
