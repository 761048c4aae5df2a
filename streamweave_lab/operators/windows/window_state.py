"""WindowState: the base class for the open windows of a Window node. Each kind of window size has a subclass.

A pane is the items of one key in one window. It is kept as the accumulator of a fold (`accumulator = step(accumulator,
item)`); if the user gave a function of a `Pane` instead, the accumulator is the list of items. A pane is due when the
frontier, the event time before which no more items are expected, reaches the end of its window.

The node calls `take` for each batch, `advance` when the frontier moves, and `finish` when the input ends. Subclasses
decide which panes are due, and this class turns them into results and sends them.

A million panes may be due at once, and the event loop must not block. So long work is a generator that yields wherever
it may pause, and `do_in_turns` spreads it over several turns of the node. Among panes, None is just such a pause.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, tzinfo
from functools import cached_property
from itertools import islice, repeat, starmap
from math import inf
from types import CoroutineType
from typing import Any, Generic, NamedTuple, TypeVar, cast

from streamweave_lab.errors import NoEventTimeError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import each_item, item_failure, stopper_of
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.combining.holding import PAUSE, do_in_turns
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.so_far import so_far
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.deep_copies.copies import copy_state
from streamweave_lab.operators.deep_copies.restoring import own_converted
from streamweave_lab.operators.deep_copies.sent_copies import SentCopies
from streamweave_lab.operators.exact_time import last_instant, plus
from streamweave_lab.operators.function_base import check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows.folds.folds import Fold, WindowResult
from streamweave_lab.operators.windows.folds.result_rows import RowLayout, RowMaker
from streamweave_lab.operators.windows.folds.several import HasAggregates
from streamweave_lab.operators.windows.key_memory import KeyMemory
from streamweave_lab.operators.windows.late_rule import report_partly_late
from streamweave_lab.operators.windows.on_columns.few_rows import NeededRows
from streamweave_lab.operators.windows.on_columns.needs import (
    PACKED_KERNELS,
    RUNNING_KERNELS,
    has_kernels,
    narrow_fields,
)
from streamweave_lab.operators.windows.quiet_keys import QuietKeys
from streamweave_lab.operators.windows.sizes import Sliding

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
    """The checked arguments of a Window."""

    size: Any
    """The kind and length of the windows, such as a Tumbling."""
    how: Any
    """A Fold, or the user's function of a Pane."""
    key: Callable[[Any], Any]
    allowed_lateness: float
    """For how many seconds after its end a window accepts items and sends corrections. 0 with final=True."""
    early: bool
    """Whether panes are also sent before they are due, with their results so far."""
    layout: RowLayout | None = None
    """The columns of the results, if `how` has several aggregates."""
    wait: float = 0.0
    """With final=True, the user's allowed lateness: the state sees a frontier that is so many seconds behind."""
    empty_for: float | None = None
    """For how many seconds a key without items still gets empty panes; None if it gets none."""

    @property
    def resends(self) -> bool:
        """Whether a pane may change after it was sent, and be sent again."""
        return self.early or self.allowed_lateness > 0

    @property
    def fits_packing(self) -> bool:
        """Whether accumulators can be packed: the aggregates allow it, and each pane is sent only once."""
        return has_kernels(self.how, PACKED_KERNELS) and not self.resends and self.empty_for is None

    @cached_property
    def fits_columns(self) -> bool:
        """Whether results can be columns: they are flat, in UTC, of simple aggregates, and only of panes with items."""
        is_simple = self.layout is not None and has_kernels(self.how, RUNNING_KERNELS)
        return is_simple and self.empty_for is None and _zone_of(self.size) is UTC


MakeResult = Callable[[Any, float, float, Any], Any]
"""Makes the item to send for a pane, from its key, start, end and accumulator."""

DuePane = tuple[Any, float, float, Any, float | None]
"""A pane to send: key, start, end, accumulator and event time."""


class DuePanes(NamedTuple):
    """Panes of windows in event time that are sent together, with a list for each of their members."""

    keys: Sequence[Any]
    starts: Sequence[float]
    ends: Sequence[float]
    accumulators: Sequence[Any]

    def singly(self) -> Iterator[DuePane]:
        """Return the panes one by one."""
        return zip(*self, map(last_instant, self.ends), strict=True)


Due = DuePane | DuePanes | None
"""The generators of panes yield this. They yield None where the caller may pause."""

PANES_AT_ONCE = 1024
"""The most panes in a DuePanes. The edge may have to make their rows in one turn."""
_FEWEST_PANES = 100
"""Fewer results are quicker as rows."""
_CHUNK = 64
"""How many panes are sent before `holds` is updated, and how many objects are freed at a time."""


class WindowState(ABC):
    """The open panes of one Window in one run. A pane has the accumulator of one key in one window.

    It is created when the run opens the node, and counts the items in open panes as `node.holds`.
    """

    partly_late: int = 0
    """How many items were too late for some of their windows, and are in the others."""
    dealt: Callable[[Sequence[Any], Deal], dict[int, Any]]
    """Divides snapshots by key when a run resumes on another number of shards. Each subclass sets it."""
    key_memory: KeyMemory | None = None
    """Data about keys that have no panes any more, if any is needed. The Window saves it."""
    sends_columns = False
    """Whether many results may leave as one batch of columns. The node sets it once it gets columns itself."""
    _quiet_keys: QuietKeys | None = None
    """With `empty_for`, adds the empty panes of keys that have had no items lately."""

    def __init__(self, node: Node, options: WindowOptions) -> None:
        self.node = node
        self.options = options
        self.copy_result = SentCopies(node, at_any_cost=True).of if options.resends else None
        """Copies a value that may change after it was sent. None if each pane is sent once."""
        self.row_maker: RowMaker | None = None
        """Makes the results as flat rows, if `how` has several aggregates."""
        if options.layout is not None:
            self.row_maker = options.layout.maker(
                copy=self.copy_result,
                zone=_zone_of(options.size),
                is_added=lambda name: name in cast("HasAggregates", node)._added_aggregates,
            )
        self.fold, self.make_result = self.choose_fold(options.how)
        self.may_pack = options.fits_packing
        """Whether batches of columns may give it packed accumulators. Other values than numbers turn this off."""
        # Sliding windows may take the parts of a batch in later turns, or give them back, so their rows are whole.
        fields = None if isinstance(options.size, Sliding) else narrow_fields(options.how, options.key)
        self.needed_rows = NeededRows(fields)
        """Makes the rows of a batch of columns."""
        node.holds = 0
        self.panes_to_send = 0
        """How many of the panes that are being sent in turns are left, as far as they were counted."""
        if options.empty_for is not None:
            self.key_memory = self._quiet_keys = QuietKeys(options.size, options.empty_for, self.fold.initial)
        self._frontier_of_node = -inf
        self.unsent: list[DuePane] = []
        """The pane on which the run has failed and the due ones after it, each with a saved accumulator."""

    @property
    def has_quiet_keys(self) -> bool:
        """Whether some keys may still get empty panes."""
        return self._quiet_keys is not None and len(self._quiet_keys.table) > 0

    def advance(self, frontier: float) -> None:
        """Send all that is due at the frontier of the node."""
        self.send_unsent()
        self._frontier_of_node = frontier
        reached = self.reached(frontier)
        if self._quiet_keys is not None:
            self._quiet_keys.advance(reached)
        self.advanced(reached)
        self._send_empty()

    def finish(self) -> None:
        """Send all that is left, because the input has ended."""
        self.send_unsent()
        if self._quiet_keys is not None:
            self._quiet_keys.advance(self._frontier_of_node, has_ended=True)
        self.finished()
        self._send_empty()

    def send_unsent(self) -> None:
        """After a resume, send the panes that the failed run has left. They must come before any other."""
        if self.unsent and not stopper_of(self.node).has_stopped:
            load = loader(self.fold)
            panes = [(key, start, end, load(value), time) for key, start, end, value, time in self.unsent]
            self.unsent = []
            self.panes_to_send = max(0, self.panes_to_send) + len(panes)
            do_in_turns(self.node, self._emitting(panes))

    def reached(self, frontier: float) -> float:
        """Return the node's frontier less `options.wait`. `advanced` and `frontier_out` are given this one."""
        return plus(frontier, -self.options.wait) if self.options.wait else frontier

    def continue_with(self, options: WindowOptions) -> None:
        """Fold later items with `options.how`, which differs only in the values of its settings."""
        self.options = options
        self.fold = options.how
        if self.row_maker:
            self.row_maker.read_with(self.fold)

    def choose_fold(self, how: Any) -> tuple[Fold[Any, Any], MakeResult]:
        """Return the fold that accumulates items, and the function that makes the results."""
        if not isinstance(how, Fold):
            return KEEP_ITEMS, _pane_result(how, self.options.resends)
        if self.row_maker:
            return how, self.row_maker.make
        return how, fold_result(how, self.copy_result)

    def refused_contents(self, accumulator: Any) -> Any:
        """Return the `items` of a refused Pane. They are a copy, because the window may go on with its accumulator."""
        return copy_state(accumulator) if isinstance(self.options.how, Fold) else list(accumulator)

    # Each size of window defines these.

    @abstractmethod
    def take(self, batch: Batch) -> None:
        """Put each item of a batch into its panes."""

    def advanced(self, frontier: float) -> None:  # noqa: B027 - it is optional
        """Send the panes that are due at `frontier`."""

    @abstractmethod
    def finished(self) -> None:
        """Send the panes that were not sent yet."""

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier to promise downstream."""
        return frontier

    def woken(self, now: float) -> None:  # noqa: B027 - it is optional
        """React to a wakeup, which may be one for early results."""

    @abstractmethod
    def send_early(self) -> None:
        """Send the panes that are not due yet and have changed since the last call."""

    def is_empty(self) -> bool:
        """Return whether no window is open, so that a snapshot contains nothing that depends on `how` and `key`."""
        return False

    @abstractmethod
    def open_panes(self) -> int:
        """Return about how many results `finished` would send. From any thread."""

    @abstractmethod
    def tables(self) -> list[KeyedTable]:
        """Return the dicts of panes in the snapshot, as tables whose changed keys a checkpoint can write alone."""

    def entry_count(self) -> int:
        """Return how many entries its dictionaries by key have. Any thread may ask."""
        return sum(view.least_keys() for view in self.state_views())

    @abstractmethod
    def state_views(self) -> Iterable[StateView]:
        """Return read-only views of the open panes, for display. From any thread."""

    @abstractmethod
    def snapshot(self) -> Any:
        """Return the whole state as plain data and tables, which the caller copies."""

    @abstractmethod
    def restore(self, state: Any) -> None:
        """Continue from a snapshot."""

    def unpacking(self) -> Iterator[None]:
        """Give all packed keys their usual values, and yield for pauses. `tables` and `snapshot` need those."""
        return iter(())

    def keep_closed(self, promised: float) -> None:  # noqa: B027 - it is optional
        """After a resume, keep the windows closed that ended by `promised`, the frontier promised downstream before."""

    # All sizes of windows use these.

    def describe(self, bounds: tuple[float, float], accumulator: Any) -> Held:
        """Return the value of an open pane for display. A function of a Pane may have effects, so it is not called."""
        if isinstance(how := self.options.how, Fold):
            return so_far(how, accumulator, bounds)
        return Held(Items("in", accumulator), bounds, len(accumulator))

    def reject_timeless(self, items: list[Any]) -> None:
        """Reject items that have no event time."""
        self.needed_rows.make_whole()
        for item in each_item(self.node, items, None):
            self.node.reject(item, NoEventTimeError(self.node.name))

    def reject(self, item: Any, error: BaseException, time: float | None) -> None:
        """Send an item by the port `error`."""
        self.needed_rows.make_whole()
        self.node.reject(item, self.error_of(error, time), time)

    def error_of(self, error: BaseException, time: float | None) -> BaseException:
        """Return the error to report for an item. If it has no event time, that is the cause of any other."""
        return NoEventTimeError(self.node.name) if time is None else error

    def note_partly_late(self, items: Any, times: Any) -> None:
        """Count and report items that were too late for some of their windows, and are in the others."""
        self.partly_late += len(items)
        report_partly_late(self.node, items, times)

    def send_late(self, late: list[tuple[Any, float]], partly_late: Sequence[tuple[Any, float]] = ()) -> None:
        """Note the `partly_late` items, and send the late ones by the port `late`. Each comes with its event time."""
        if late or partly_late:
            self.needed_rows.make_whole()
        if partly_late:
            self.note_partly_late([item for item, _ in partly_late], [time for _, time in partly_late])
        if late:
            self.node._outbox_for("late").late([item for item, _ in late], [time for _, time in late])

    def send(self, panes: Iterable[Due]) -> None:
        """Send a few panes at once. A pane on which `how` raises is rejected as a Pane."""
        for _ in self._sending(panes):
            pass
        self.node.flush()

    def send_in_turns(self, panes: Iterable[Due], count: int = 0) -> None:
        """Send any number of panes, over as many turns as it takes. None among them is only a chance to pause.

        `count` is their number, if that is known.
        """
        self.panes_to_send = max(0, self.panes_to_send) + count
        do_in_turns(self.node, self._sending(panes))

    def counting_down(
        self, panes: dict[Any, Any], start: float, end: float, time: float | None, item_count: int, packed: Any = None
    ) -> Iterator[Due]:
        """Yield every pane of a window that has `item_count` items, and subtract these from `node.holds` on the way.

        `packed` is the window's PackedPanes, if it has any.
        """
        node = self.node
        total = len(panes)
        left = item_count
        are_together = packed is not None or (self.sends_columns and total >= _FEWEST_PANES)
        step = PANES_AT_ONCE if are_together else _CHUNK
        keys, values = iter(panes), iter(panes.values())
        for done in range(0, total, step):
            count = min(step, total - done)
            if are_together:
                stored = [*islice(values, count)]
                accumulators = stored if packed is None else packed.accumulators(stored)
                yield DuePanes([*islice(keys, count)], [start] * count, [end] * count, accumulators)
            else:
                yield from zip(islice(keys, count), repeat(start), repeat(end), values, repeat(time))
            before = left
            left = item_count * (total - done - count) // total  # in proportion, as a pane's items are not counted
            node.holds -= before - left

    def _send_empty(self) -> None:
        """Send the empty panes that are due for keys without items."""
        if self._quiet_keys is not None:
            do_in_turns(self.node, self._emitting(self._quiet_keys.due()))

    def _sending(self, panes: Iterable[Any]) -> Iterator[None]:
        """Return the work of sending these panes, with the empty panes of quiet keys between them."""
        return self._emitting(panes if self._quiet_keys is None else self._quiet_keys.with_empty_panes(panes))

    def _keep_unsent(self, key: Any, start: float, end: float, accumulator: Any, time: float | None) -> None:
        """Keep a copy of a due pane, because the window may go on with its accumulator."""
        saved = accumulator if self.fold.save is None else self.fold.save(accumulator)
        self.unsent.append((key, start, end, copy_state(saved), time))

    def _emitting_together(self, panes: DuePanes) -> Iterator[None]:
        """Send the results of these panes as columns if possible, and otherwise one by one."""
        from streamweave_lab.operators.windows.on_columns.results import result_columns  # it imports NumPy

        outbox: Any = self.node._outbox_for("send")
        is_plain = not self.unsent and outbox.watermark_before is None  # else each time must carry a watermark
        results: Any = None
        if is_plain and self.sends_columns and self.row_maker and len(panes.keys) >= _FEWEST_PANES:
            results = result_columns(self.options, self.row_maker, panes)
        if results is None:
            yield from self._emitting(panes.singly())
            return
        self.node.flush()  # earlier results come first
        self.node.send("out", *results)
        self.panes_to_send -= len(panes.keys)
        yield from PAUSE

    def _emitting(self, panes: Iterable[Due]) -> Iterator[None]:
        """Make and send the result of each pane, and yield after each for a possible pause."""
        node, make_result = self.node, self.make_result
        # This does what `node.emit` does, without a call for each result: `node._emitted` has the lists of items and
        # times for each port. The engine may replace that dict during a pause.
        emitted: object = None
        items: list[Any] = []
        times: list[Any] = []
        unsent = self.unsent
        for pane in panes:
            if isinstance(pane, DuePanes):
                yield from self._emitting_together(pane)
            elif unsent and pane is not None:
                self._keep_unsent(*pane)
            elif pane is not None:
                key, start, end, value, time = pane
                self.panes_to_send -= 1
                try:
                    result = make_result(key, start, end, value)
                    # The user gave an async function, for which `check_value` raises a helpful error.
                    if type(result) is CoroutineType or type(value) is CoroutineType:
                        check_value(node, "how", result if type(result) is CoroutineType else value)
                except item_failure() as error:
                    refused = Pane(key, start, end, self.refused_contents(value))
                    if stopper_of(node).stops_for(refused, error, time):
                        self._keep_unsent(*pane)
                    else:
                        node.reject(refused, error, time)
                else:
                    if node._emitted is not emitted:  # the engine has sent the previous results
                        emitted = node._emitted
                        items, times = node._emitted.setdefault("out", ([], []))
                    items.append(result)
                    times.append(time)
            yield


def _zone_of(size: Any) -> tzinfo:
    """Return the time zone of a window size; UTC if it has none."""
    if (name := getattr(size, "zone", None)) in (None, "UTC"):
        return UTC
    # Few programs need zones, and importing them takes milliseconds.
    from streamweave_lab.graph.checks.zones import find_zone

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

    def update(self, panes: Any) -> None:  # type: ignore[override]  # it is only given dicts
        """Add accumulators, such as restored ones. They count as changed."""
        super().update(panes)
        self.changed.update(dict.fromkeys(panes))


def _append(items: list[Any], item: Any) -> list[Any]:
    items.append(item)
    return items


KEEP_ITEMS: Fold[Any, Any] = Fold([], _append, save=list, load=list)
"""The fold for a function of a Pane: its accumulator is the list of items."""


def _pane_result(how: Callable[[Pane[Any, Any]], Any], resends: bool) -> MakeResult:
    """Return a function that calls the user's `how` with a Pane."""
    if not resends:
        new = tuple.__new__  # calling Pane costs a Python call, and many panes have only a few items
        return lambda *fields: how(new(Pane, fields))
    # A copy, because more items may come and the pane be sent again.
    return lambda key, start, end, items: how(Pane(key, start, end, items[:]))


def fold_result(fold: Fold[Any, Any], copy: Callable[[Any], Any] | None) -> MakeResult:
    """Return a function that makes a WindowResult. `copy`, if given, copies a value that may change later."""
    result = fold.result
    if copy and not fold.plain:  # `plain` accumulators never change in place
        value_of = result or (lambda value: value)
        return lambda key, start, end, value: WindowResult(key, start, end, copy(value_of(value)))
    if result is None:
        return WindowResult
    return lambda key, start, end, value: WindowResult(key, start, end, result(value))


def loader(fold: Fold[Any, Any]) -> Callable[[Any], Any]:
    """Return the function that turns a saved accumulator into a live one. Without `load`, `save` serves as a copy."""
    return fold.load or fold.save or (lambda value: value)


def load_accumulators(fold: Fold[Any, Any], saved: dict[Any, Any]) -> dict[Any, Any]:
    """Return accumulators by key, made of saved ones."""
    return own_converted(saved, loader(fold))


def touching(table: KeyedTable, key_of: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return `key_of` for one batch, wrapped so that it marks ("touches") each key in `table` as changed.

    If no checkpoint is tracking the changes of the table, `key_of` is returned as it is.
    """
    if (touch := table.toucher()) is None:
        return key_of

    def touched_key(item: Any) -> Any:
        touch(key := key_of(item))
        return key

    return touched_key


_FREED_AT_ONCE = 10_000
"""`free` leaves so many objects in a container, because freeing them all at once takes less than a millisecond."""


def free(*containers: dict[Any, Any] | list[Any]) -> Iterator[None]:
    """Shrink large containers in small steps, because freeing a million objects at once would block the loop."""
    for container in containers:
        remove: Callable[[], object] = container.popitem if isinstance(container, dict) else container.pop
        while len(container) > _FREED_AT_ONCE:
            deque(starmap(remove, repeat((), _CHUNK)), maxlen=0)  # a loop in C
            yield None
