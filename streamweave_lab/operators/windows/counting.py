"""CountingState: the windows of `Counting(n)`, which sends a result for every n items of a key.

With `Counting(2)`, the items a1, b1, a2, a3 give a result for (a1, a2) at once, and for (b1) and (a3) when the input
ends. Each key has at most one open pane: a tuple with the accumulator of its items so far.

The frontier is the event time before which no more items are expected. A result has the time of its latest item, and
must not be late for the nodes after this one. So the frontier that is passed on is held back at the first item of the
oldest open pane; a heap finds that one.

With `expire_after`, the node calls `close_pane` for an idle key, also in the middle of `take`.

The base class makes and sends the results. Its `fold` is the aggregate: `initial` is an empty accumulator, `step` adds
an item, and `save` converts one for a checkpoint. With `options.early`, unfinished panes are sent now and then too. To
"touch" a key marks it as changed for the next checkpoint, and `node.holds` counts the items in open panes.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from heapq import heapify, heappop, heappush
from itertools import repeat
from math import inf, nan
from operator import length_hint
from typing import Any

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import each_item, item_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.deep_copies.restoring import own_converted
from streamweave_lab.operators.keyed.expiry import ExpiringNode
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows import dealing
from streamweave_lab.operators.windows.window_state import DuePane, WindowOptions, WindowState, free, loader, touching

_OpenPane = tuple[int, int, Any, Any, Any, Any]
"""A plain tuple, as checkpoints store it: the pane's serial number; how many items it has; the event times of the item
that arrived first, of the earliest and of the latest one (None if items have no times); the accumulator."""
_SERIAL, _COUNT, _FIRST, _EARLIEST, _LATEST, _ACCUMULATOR = range(6)

_SPARE_HEAP_ENTRIES = 64
"""The heap is rebuilt when it has this many entries more than twice the number of open panes."""


class CountingState(WindowState):
    """Has one open pane for each key, until the pane has all its items."""

    node: ExpiringNode
    dealt = staticmethod(dealing.counted_panes)  # divides saved panes anew among the shards of a cluster

    def __init__(self, node: Node, options: WindowOptions) -> None:
        super().__init__(node, options)
        self._items_per_pane: int = options.size.items
        self._set_panes({})
        self._initial = Accumulators(self.fold.initial)
        """A dict that stays empty: looking up a key checks it, and gives a fresh initial accumulator."""
        self._next_serial = 0
        """The serial number of the next pane. It tells a key's open pane from its earlier ones."""
        self._frontier = -inf
        self._due: list[DuePane] = []
        """The panes that `take` has completed and not sent yet."""

    def _set_panes(self, panes: dict[Any, _OpenPane]) -> None:
        save = self.fold.save
        self._panes = panes
        # The same dict, wrapped so that a checkpoint can save only the touched keys.
        self._table = KeyedTable(panes, save=None if save is None else partial(_converted, save))
        self._firsts: list[tuple[float, int, Any]] = []
        """A heap of `(time of the first item, serial number, key)`. Entries of sent panes are removed lazily."""
        self._changed: dict[Any, None] = {}
        """The keys that have got items since the last early results, as an ordered set."""

    def take(self, batch: Batch) -> None:
        """Put each item into the pane of its key, and send the panes that are complete."""
        # This is one long loop because calls of our own for each item would take half of the time.
        key_of = touching(self._table, self.node._touching_keys(self.options.key, batch.times))
        step = self.fold.step
        panes = self._panes
        minus_inf, plus_inf = -inf, inf
        early = self.options.early
        items_per_pane = self._items_per_pane
        due = self._due = []
        rejected = sent = 0
        remaining = each_item(self.node, batch.items, batch.times)
        for item, time in zip(remaining, batch.times or repeat(None), strict=False):
            try:
                key = key_of(item)
                if time is not None and not minus_inf < time < plus_inf:
                    raise ValueError(f"{time} is not a valid event time")
                serial, count, first, earliest, latest, accumulator = panes.get(key) or self._new_pane(key, time)
                accumulator = step(accumulator, item)
            except item_failure() as error:
                left = length_hint(remaining)
                self.needed_rows.make_whole()
                self.node.reject(item, error, time)
                rejected += 1 + left - length_hint(remaining)  # with all later items, if the node has stopped
                continue
            if count == 0:
                self._register_pane(first, serial, key)
            if time is not None:
                if earliest is None:
                    earliest = latest = time
                elif time < earliest:
                    earliest = time
                elif time > latest:
                    latest = time
            count += 1
            if count < items_per_pane:
                panes[key] = (serial, count, first, earliest, latest, accumulator)
                if early:
                    self._changed[key] = None
                continue
            panes.pop(key, None)
            self._changed.pop(key, None)
            due.append(self._due_pane(key, earliest, latest, accumulator))
            sent += count
            if first is not None and first < self._frontier:  # this pane may have held the frontier back
                self._release_frontier(due)
        self.node.holds += len(batch.items) - rejected - sent
        self._due = []
        self.send(due)

    def close_pane(self, key: Any) -> bool:
        """Send the pane of a key with the items that it has. Return whether there was one."""
        if (pane := self._panes.get(key)) is None:
            return False
        self._table.remove(key)
        self._changed.pop(key, None)
        self.node.holds -= pane[_COUNT]
        deque(self._sending([*self._due, self._due_pane(key, *pane[_EARLIEST:])]), maxlen=0)
        self._due.clear()
        return True

    def _release_frontier(self, due: list[DuePane]) -> None:
        """Advance the frontier within the batch, now that the pane that may have held it back is complete.

        Otherwise, which items are late for later nodes would depend on where the batch happens to end.
        """

        def send_before() -> None:
            self.send(due)
            due.clear()

        # The engine calls `send_before` first if it does pass the frontier on, so that the results precede it.
        engine = self.node._outbox_for("release_frontier")  # the text only names the action for an error message
        engine.release_frontier(self.frontier_out(self._frontier), send_before)

    def _new_pane(self, key: Any, time: float | None) -> _OpenPane:
        """Return a pane without items. It is not stored yet, because its first item may be rejected."""
        return self._next_serial, 0, time, time, time, self._initial[key]

    def finished(self) -> None:
        """Send the panes that are left, with fewer items."""
        panes = self._panes
        firsts = self._firsts
        self._set_panes({})
        self.send_in_turns(self._closing(panes, firsts), count=len(panes))

    def open_panes(self) -> int:
        """Return how many panes are not full yet."""
        return len(self._panes)

    def _closing(self, panes: dict[Any, _OpenPane], firsts: list[Any]) -> Iterator[DuePane | None]:
        """Yield all these panes to be sent, and then free their memory in small steps, with None for each pause."""
        for key, pane in panes.items():
            yield self._due_pane(key, *pane[_EARLIEST:])
            self.node.holds -= pane[_COUNT]
        yield from free(panes, firsts)

    def advanced(self, frontier: float) -> None:
        """Remember the frontier."""
        self._frontier = frontier

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier, or the earliest event time of an open pane's first item if that is before it."""
        while self._firsts and not self._is_open(self._firsts[0]):
            heappop(self._firsts)
        if not self._firsts:
            return frontier
        oldest_first, _, _ = self._firsts[0]
        return min(frontier, oldest_first)

    def send_early(self) -> None:
        """Send the panes that have changed, as far as they have come."""
        changed = self._changed
        self._changed = {}
        self._table.touch(changed)  # a fold's `result` may change an accumulator
        self.send_in_turns(self._due_pane(key, *self._panes[key][_EARLIEST:]) for key in changed)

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
        _, start, end, accumulator, _ = self._due_pane(None, *pane[_EARLIEST:])
        return self.describe((start, end), accumulator)._replace(items=pane[_COUNT])

    def snapshot(self) -> Any:
        """Return the next serial number, the frontier and the panes."""
        return self._next_serial, self._frontier, self._table

    def restore(self, state: Any) -> None:
        """Continue with these panes."""
        self._next_serial, self._frontier, saved = state
        load = loader(self.fold)
        self._set_panes(own_converted(saved, partial(_converted, load)))
        self.node.holds = sum(pane[_COUNT] for pane in self._panes.values())
        self._rebuild_firsts()
        if self.options.early:
            self._changed = dict.fromkeys(self._panes)

    def _due_pane(self, key: Any, earliest: Any, latest: Any, accumulator: Any) -> DuePane:
        """Return a pane to send: key, start, end, accumulator, and the event time of the result."""
        if earliest is None:  # items without times give no bounds
            return key, nan, nan, accumulator, None
        return key, earliest, latest, accumulator, latest

    def _register_pane(self, first: float | None, serial: int, key: Any) -> None:
        """Use up a serial number for a new pane, and hold the frontier at its first item unless that fills the pane."""
        self._next_serial += 1
        if first is None or self._items_per_pane == 1:
            return
        if len(self._firsts) > 2 * len(self._panes) + _SPARE_HEAP_ENTRIES:
            self._rebuild_firsts()
        heappush(self._firsts, (first, serial, key))

    def _rebuild_firsts(self) -> None:
        """Rebuild the heap without the sent panes. Behind one that waits long, they would pile up without a limit."""
        self._firsts = [
            (pane[_FIRST], pane[_SERIAL], key) for key, pane in self._panes.items() if pane[_FIRST] is not None
        ]
        heapify(self._firsts)

    def _is_open(self, entry: tuple[float, int, Any]) -> bool:
        """Return whether an entry of the heap belongs to a pane that is still open."""
        _, serial, key = entry
        pane = self._panes.get(key)
        return pane is not None and pane[_SERIAL] == serial


def _converted(convert: Callable[[Any], Any], pane: _OpenPane) -> _OpenPane:
    """Return a pane with its accumulator converted, to save or to load it."""
    serial, count, first, earliest, latest, accumulator = pane
    return serial, count, first, earliest, latest, convert(accumulator)
