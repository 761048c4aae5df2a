"""WindowState: the base class for what a Window keeps and does. Each size of window has a subclass in its own file."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass
from datetime import UTC, tzinfo
from math import inf
from types import CoroutineType
from typing import Any, Generic, NamedTuple, TypeVar

from streamweave_lab.errors import NoEventTimeError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.so_far import so_far
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.function_base import check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.values.exact_time import plus
from streamweave_lab.operators.windows.folds.folds import Fold, WindowResult
from streamweave_lab.operators.windows.folds.result_rows import RowLayout
from streamweave_lab.operators.windows.key_memory import KeyMemory
from streamweave_lab.operators.windows.quiet_keys import QuietKeys

K = TypeVar("K", bound=Any)
T = TypeVar("T", bound=Any)


class Pane(NamedTuple, Generic[K, T]):
    """The items of one key in one window, in the order they arrived; `start` and `end` are event times in seconds."""

    key: K
    start: float
    end: float
    items: list[T]


@dataclass(frozen=True)
class WindowOptions:
    """The arguments that a Window was drawn with."""

    size: Any
    how: Any
    key: Callable[[Any], Any]
    allowed_lateness: float
    early: bool
    """Whether early results are wanted."""
    layout: RowLayout | None = None
    """The columns of the results, if `how` has several aggregates."""
    wait: float = 0.0
    """The lateness that a Window with final results allows. Its state is so far behind, and allows none itself."""
    empty_for: float | None = None

    @property
    def resends(self) -> bool:
        """Whether a pane may change after it was sent, and be sent again."""
        return self.early or self.allowed_lateness > 0


MakeResult = Callable[[Any, float, float, Any], Any]
"""Makes the item to send for a pane, from its key, start, end and accumulator."""

DuePane = tuple[Any, float, float, Any, float | None]
"""A pane to send: key, start, end, accumulator and event time."""

_PIECE = 64
"""How many panes are sent before `holds` is updated, and how many objects are freed at a time."""


class WindowState:
    """The open panes of one Window in one run. A pane has the accumulator of one key in one window.

    It is created when the run opens the node, and counts the items in open panes as `node.holds`.
    """

    partly_late: int = 0
    """How many items were too late for some of their windows, and are in the others."""
    dealt: Callable[[Sequence[Any], Deal], dict[int, Any]]
    """Deals snapshots out among other shards."""
    memory: KeyMemory | None = None
    """What it remembers of keys without panes. The Window saves it."""
    _quiet: QuietKeys | None = None

    def __init__(self, node: Node, options: WindowOptions) -> None:
        self.node, self.options = node, options
        self.rows = options.layout and options.layout.maker(copies=options.resends, zone=_zone_of(options.size))
        """What makes the results of several aggregates."""
        self.fold, self.make_result = self.choose_fold(options.how)
        node.holds = 0
        self.due = 0
        """How many of the panes that are being sent in turns are left, as far as they were counted."""
        if options.empty_for is not None:
            self.memory = self._quiet = QuietKeys(options.size, options.empty_for, self.fold.initial)
        self._frontier_of_node = -inf

    @property
    def has_quiet_keys(self) -> bool:
        """Whether some keys may still get empty panes."""
        return self._quiet is not None and len(self._quiet.table) > 0

    def advance(self, frontier: float) -> None:
        """Send all that is due at the frontier of the node."""
        self._frontier_of_node, reached = frontier, self.reached(frontier)
        if self._quiet is not None:
            self._quiet.advance(reached)
        self.advanced(reached)
        self._send_empty()

    def finish(self) -> None:
        """Send all that is left, because the input has ended."""
        if self._quiet is not None:
            self._quiet.advance(self._frontier_of_node, has_ended=True)
        self.finished()
        self._send_empty()

    def reached(self, frontier: float) -> float:
        """Return how far the frontier of the node counts. `advanced` and `frontier_out` are given this."""
        return plus(frontier, -self.options.wait) if self.options.wait else frontier

    def choose_fold(self, how: Any) -> tuple[Fold[Any, Any], MakeResult]:
        """Return the fold that accumulates items, and the function that makes the results."""
        if not isinstance(how, Fold):
            return KEEP_ITEMS, _pane_result(how, self.options.resends)
        return how, self.rows.make if self.rows else fold_result(how, self.options.resends)

    # Each size of window defines these.

    def take(self, batch: Batch) -> None:
        """Put each item of a batch into its panes."""
        raise NotImplementedError

    def advanced(self, frontier: float) -> None:
        """Send the panes that are due at `frontier`."""

    def finished(self) -> None:
        """Send the panes that were not sent yet."""
        raise NotImplementedError

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier to promise downstream."""
        return frontier

    def woken(self, now: float) -> None:
        """React to a wakeup, which may be one for early results."""

    def send_early(self) -> None:
        """Send the panes that are not due yet and have changed since the last call."""
        raise NotImplementedError

    def is_empty(self) -> bool:
        """Return whether no window is open, so that a snapshot contains nothing that depends on `how` and `key`."""
        return False

    def open_panes(self) -> int:
        """Return about how many results `finished` would send. From any thread."""
        raise NotImplementedError

    def tables(self) -> list[KeyedTable]:
        """Return the tables that a snapshot has."""
        raise NotImplementedError

    def state_views(self) -> Iterable[StateView]:
        """Return the open panes, to look at. From any thread."""
        raise NotImplementedError

    def snapshot(self) -> Any:
        """Return the whole state as plain data and tables, which the caller copies."""
        raise NotImplementedError

    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""
        raise NotImplementedError

    def keep_closed(self, promised: float) -> None:
        """After a resume, keep the windows closed that ended by `promised`, the frontier promised downstream before."""

    # All sizes of windows use these.

    def describe(self, bounds: tuple[float, float], seen: Any) -> Held:
        """Return the value of a pane so far. A function of a Pane may do anything, so it is not called."""
        if isinstance(how := self.options.how, Fold):
            return so_far(how, seen, bounds)
        return Held(Items("in", seen), bounds, len(seen))

    def reject_timeless(self, items: list[Any]) -> None:
        """Reject items that have no event time."""
        for item in items:
            self.node.reject(item, NoEventTimeError(self.node.name))

    def reject(self, item: Any, error: BaseException, time: float | None) -> None:
        """Reject an item. If it has no event time, that is the error."""
        self.node.reject(item, NoEventTimeError(self.node.name) if time is None else error, time)

    def send_late(self, late: list[tuple[Any, float]]) -> None:
        """Send late items, if there are any, by the port `late`."""
        if late:
            self.node._outbox_for("late").late([item for item, _ in late], [time for _, time in late])

    def send(self, panes: Iterable[DuePane]) -> None:
        """Send a few panes at once. A pane on which `how` raises is rejected as a Pane."""
        for _ in self._sending(panes):
            pass
        self.node.flush()

    def send_in_turns(self, panes: Iterable[DuePane | None], count: int = 0) -> None:
        """Send any number of panes, over as many turns as it takes. None among them stands for other work done.

        `count` is their number, if that is known.
        """
        self.due = max(0, self.due) + count
        do_in_turns(self.node, self._sending(panes))

    def counting_down(
        self, panes: dict[Any, Any], start: float, end: float, time: float | None, held: int
    ) -> Iterator[DuePane]:
        """Yield every pane of a window that has `held` items, and subtract these from `node.holds` on the way."""
        node, total, left = self.node, len(panes), held
        for number, (key, value) in enumerate(panes.items(), 1):
            yield key, start, end, value, time
            if not number % _PIECE or number == total:  # in proportion, as the items of a pane are not counted
                before, left = left, held * (total - number) // total
                node.holds -= before - left

    def _send_empty(self) -> None:
        if self._quiet is not None:
            do_in_turns(self.node, self._emitting(self._quiet.due()))

    def _sending(self, panes: Iterable[DuePane | None]) -> Iterator[None]:
        return self._emitting(panes if self._quiet is None else self._quiet.among(panes))

    def _emitting(self, panes: Iterable[DuePane | None]) -> Iterator[None]:
        node, make_result = self.node, self.make_result
        emitted: object = None
        items: list[Any] = []
        times: list[Any] = []
        for pane in panes:
            if pane is not None:
                key, start, end, value, time = pane
                self.due -= 1
                try:
                    result = make_result(key, start, end, value)
                    if type(result) is CoroutineType or type(value) is CoroutineType:
                        check_value(node, "how", result if type(result) is CoroutineType else value)
                except user_failure() as error:
                    node.reject(Pane(key, start, end, value), error, time)
                else:
                    if node._emitted is not emitted:  # the engine has sent the previous results
                        emitted = node._emitted
                        items, times = node._emitted.setdefault("out", ([], []))
                    items.append(result)
                    times.append(time)
            yield


def _zone_of(size: Any) -> tzinfo:
    if (name := getattr(size, "zone", None)) in (None, "UTC"):
        return UTC
    from streamweave_lab.graph.checks.zones import (
        find_zone,  # few programs need it, and importing it takes milliseconds
    )

    return find_zone(name)


# --- Accumulators ---


class TrackedAccumulators(Accumulators):
    """Accumulators that remember which keys have changed. This is slower, so it is used only for early results."""

    def __init__(self, initial: Any, *, shared: bool | None = None) -> None:
        super().__init__(initial, shared=shared)
        self.changed: dict[Any, None] = {}
        """Keys, in the order in which they first changed."""

    def __setitem__(self, key: Any, value: Any) -> None:
        super().__setitem__(key, value)
        self.changed[key] = None


def _append(items: list[Any], item: Any) -> list[Any]:
    items.append(item)
    return items


KEEP_ITEMS: Fold[Any, Any] = Fold([], _append, save=list, load=list)
"""The fold for a function of a Pane: its accumulator is the list of items."""


def _pane_result(how: Callable[[Pane[Any, Any]], Any], resends: bool) -> MakeResult:
    if not resends:
        new = tuple.__new__  # calling Pane costs a Python call, and many panes have only a few items
        return lambda *fields: how(new(Pane, fields))
    # A copy, because more items may come and the pane be sent again.
    return lambda key, start, end, items: how(Pane(key, start, end, items[:]))


def fold_result(fold: Fold[Any, Any], resends: bool) -> MakeResult:
    """Return what makes a WindowResult. With `resends` it has a copy of the value, which may change after that."""
    result = fold.result
    if resends and not fold.plain:
        value_of = result or (lambda value: value)
        return lambda key, start, end, value: WindowResult(key, start, end, deepcopy(value_of(value)))
    if result is None:
        return WindowResult
    return lambda key, start, end, value: WindowResult(key, start, end, result(value))


def loader(fold: Fold[Any, Any]) -> Callable[[Any], Any]:
    """Return the function that makes an accumulator of a saved one."""
    return fold.load or fold.save or (lambda value: value)


def load_accumulators(fold: Fold[Any, Any], saved: dict[Any, Any]) -> dict[Any, Any]:
    """Return accumulators by key, made of saved ones."""
    return dict(zip(saved, map(loader(fold), saved.values()), strict=True))


def touching(table: KeyedTable, key_of: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return the key function for one batch. It touches each key in `table`, if there is a need."""
    if (touch := table.toucher()) is None:
        return key_of

    def touched_key(item: Any) -> Any:
        touch(key := key_of(item))
        return key

    return touched_key


_FREED_AT_ONCE = 10_000
"""Objects that are freed within a millisecond."""


def free(*containers: dict[Any, Any] | list[Any]) -> Iterator[None]:
    """Empty containers piece by piece, because freeing a million objects at once would block the loop."""
    for container in containers:
        remove: Callable[[], object] = container.popitem if isinstance(container, dict) else container.pop
        while len(container) > _FREED_AT_ONCE:
            for _ in range(_PIECE):
                remove()
            yield None
