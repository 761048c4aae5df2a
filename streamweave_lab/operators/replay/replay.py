"""Replay: the source for any iterable, async iterable or table.

The engine calls `poll(limit)` for the next items, and saves `position`, the number of items sent, in checkpoints. To
resume it calls `seek`, or for a table `restore`. `poll` reads in one of four ways: one item at a time through
`_next_item` if the replay is paced; by slicing a list or range; in blocks of columns if a table's consumers want those
(`_columns_wanted`); or else from an iterator.

For an async iterable, `Replay(…)` makes one of the two subclasses at the end of this file instead.
"""

from __future__ import annotations

from collections.abc import (
    AsyncGenerator,
    AsyncIterable,
    AsyncIterator,
    Callable,
    Collection,
    Iterable,
    Iterator,
    Mapping,
    Sequence,
)
from contextlib import AbstractAsyncContextManager, aclosing, nullcontext
from datetime import datetime
from inspect import isasyncgen
from itertools import islice
from math import inf
from numbers import Real
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import GraphError, StateError, UsedUpError, user_failure
from streamweave_lab.graph.facts import Facts, has_own_code
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, time_function
from streamweave_lab.graph.items.event_time import to_seconds
from streamweave_lab.graph.on_columns import GivesColumns, WantedColumns
from streamweave_lab.graph.port import O_co
from streamweave_lab.graph.source import END, AsyncSource, Poll, Since, Source, Wait, ahead_of, lag_and_idle_after
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.operators.combining.holding import warn_of_no_effect
from streamweave_lab.operators.replay.pace import NextItem
from streamweave_lab.operators.replay.tables import ReplayedTable, table_in
from streamweave_lab.operators.replay.used_iterators import IteratorUse, items_gone, use_of


class Replay(Source[O_co], GivesColumns):
    """A source that sends the items of an iterable or an async iterable, as fast as they are accepted or paced.

        sw.Replay("numbers", range(1000))
        sw.Replay("readings", [(0.5, "cold"), (2.0, "warm")], time=lambda reading: reading[0])
        sw.Replay("words", ["to", "be"], every=0.5)

    `time` is the name of the field with the event time, or a function that returns it; without it items have none. An
    event time is a number of seconds, a datetime or ISO text, and `zone` is the time zone of those that have none. The
    watermark stays `lag` seconds of event time behind the newest item. After `idle_after` seconds without an item, this
    source holds no frontier back. An item more than `ahead` seconds in the future leaves by the port `error`. Seconds
    may also be text such as "2min", or a timedelta.

    A table of pandas, Polars or Arrow gives each row as a dict. The index of pandas is included if it has a name,
    or with `time="index"`.

    `every` sends one item every so many seconds. `speed` sends items by their event times, at so many seconds of event
    time a second; it calls `time` once more for each item. Items keep their order, so an older one follows at once. The
    first item of a run is sent at once, also after a checkpoint. No time passes while the run is paused, and a step
    jumps to the next item. A replay that was held up in another way catches up. A paced replay reads one item ahead.

    Every run starts at the beginning. A resumed run starts at its position: it skips the items before it, so the
    iterable must give the same items again. A StateError ends the run if there are fewer, or if a sample of the rows
    that a table has sent differs. An iterator can be read only once, so it serves one run; a later one raises
    UsedUpError, and another Replay of it warns of the items that are gone. If the iterable raises, the items before
    that are still sent, and then the run fails.

    So the input may grow between two runs, but must not change otherwise. To notice a change in a table, a checkpoint
    has checksums of five of its rows. A change in a list is noticed only by a resume that replaces a run in the same
    process: it warns if a sample of the skipped items differs.

    A plain iterable is read on the run's event loop, so it should not wait for anything. If it must, use an async
    iterable.

    Raises: GraphError if `items` is not iterable; if `lag` or `idle_after` is negative; if `speed` or `every` is not a
    number above 0, or both are given; or if `speed` is given without `time`.
    """

    makes_lists = True  # `poll` returns a new list each time, so the engine need not copy it
    _next_item: NextItem | None = None
    """Holds the item that was read ahead until it is due; None if the replay is not paced."""
    _pace_argument: Mapping[str, float] = MappingProxyType({})
    """`speed` or `every` with its value; empty if the replay is not paced."""
    _use: IteratorUse | None = None
    """Counts the items taken from an iterator, to warn a later Replay of it; None for other iterables."""

    if not TYPE_CHECKING:  # type checkers must take the arguments from `__init__`

        def __new__(cls, *args: Any, **kwargs: Any) -> Any:
            """Make an AsyncSource if the items must be awaited, because the engine looks at the class."""
            items = args[1] if len(args) > 1 else kwargs.get("items")
            kind = cls
            is_like_replay = cls.__init__ is Replay.__init__ and cls.poll is Replay.poll
            if is_like_replay and hasattr(items, "__aiter__") and not issubclass(cls, AsyncSource):
                is_paced = kwargs.get("speed") is not None or kwargs.get("every") is not None
                kind = PacedAsyncReplay if is_paced else _AsyncReplay
                if cls is not Replay:
                    kind = type(cls.__name__, (cls, kind), {"__module__": cls.__module__, "kind": cls.__name__})
            return super().__new__(kind, *args, **kwargs)

    def __init__(
        self,
        name: str,
        items: Iterable[O_co] | AsyncIterable[O_co],
        *,
        time: Callable[[O_co], float | datetime | None] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
        speed: float | None = None,
        every: Duration | None = None,
    ) -> None:
        super().__init__(name)
        table = table_in(self, items, time)  # None unless `items` is a table of pandas, Polars or Arrow
        if table is None and not hasattr(items, "__iter__") and not hasattr(items, "__aiter__"):
            raise GraphError(f"{self!r} needs an iterable or an async iterable, not {show(items)}")
        self.lag, self.idle_after = lag_and_idle_after(self, lag, idle_after)
        self.time = time_function(self, time, zone)
        self.ahead = seconds_if_duration(self, "ahead", ahead)
        self._items: Any = items if table is None else table
        # Not empty once a run has read an iterator. Each run has a shallow copy of this node, so all share the list.
        self._used: list[bool] = []
        if time is None and not has_own_code(self):  # a subclass may set `time` later
            # Each keyword says whether the user has given that option.
            warn_of_no_effect(self, "add time=", lag=self.lag != 0, ahead=ahead is not None)
        self.total = _length(items)
        self._set_pace(speed, seconds_if_duration(self, "every", every))
        if self._paced_by is not None:
            self.pauses = True  # its clock stands still while the run is paused

    def __streamweave_facts__(self) -> Facts:
        return Facts(sends="items", contents=lambda: self._items, field_names=self._field_names, traits=("replays",))

    def _field_names(self) -> Collection[Any]:
        """Return the columns of a table, or the fields of the first item of a list."""
        from streamweave_lab.graph.items.item_fields import fields_or_none  # it imports msgspec

        if isinstance(items := self._items, ReplayedTable):
            return items._names(items._prepared())
        return (fields_or_none(items[0]) if isinstance(items, list | tuple) and items else None) or ()

    def _seconds_between_turns(self) -> float:
        """Return the usual seconds between two items with `every=`, and otherwise 0.

        So long a gap between items is normal for this source, and must not be reported as a stall.
        """
        if self._paced_by is None:
            return 0.0
        speed, event_time_of = self._paced_by
        return 0.0 if event_time_of else 1 / speed

    def _tunable_arguments(self) -> dict[str, float | None]:
        return {**super()._tunable_arguments(), **self._pace_argument}

    def _tune(self, changes: Mapping[str, float | None]) -> None:
        super()._tune({name: value for name, value in changes.items() if name not in self._pace_argument})
        if "speed" in changes or "every" in changes:
            self._set_pace(changes.get("speed"), changes.get("every"))
            if self._next_item is not None and self._paced_by is not None:
                self._next_item.change_speed(self._paced_by[0], self.clock.now())

    def _set_pace(self, speed: Any, every: Any) -> None:
        self._paced_by = self._checked_pace(speed, every)
        """With `speed=`: (speed, time function). With `every=`: (items a second, None). None if it is not paced."""
        given = {"speed": speed, "every": every}
        self._pace_argument = {name: float(value) for name, value in given.items() if value is not None}

    def _checked_pace(self, speed: Any, every: Any) -> tuple[float, Any] | None:
        """Check `speed=` and `every=`, and return the value for `_paced_by`."""
        if speed is not None and every is not None:
            raise GraphError(f"{self!r}: give speed= to pace by event time, or every= to pace by item, not both")
        if every is not None:
            return 1 / self._above_zero("every", every, "seconds for each item"), None
        if speed is None:
            return None
        if self.time is None:
            raise GraphError(f"{self!r}: speed= needs event times; add time=, or use every= (seconds for each item)")
        return self._above_zero("speed", speed, "seconds of event time a second"), self.time

    def _above_zero(self, argument: str, value: Any, unit: str) -> float:
        if isinstance(value, bool) or not isinstance(value, Real) or not 0 < float(value) < inf:
            raise GraphError(
                f"{self!r}: {argument}= needs a finite number above 0 ({unit}), not {show(value)}; "
                "leave it out for full speed"
            )
        return float(value)

    def opened(self) -> None:
        """Start at the beginning. Raises: UsedUpError for an iterator that an earlier run has used."""
        if _is_iterator(self._items):
            if self._used:
                raise UsedUpError(self.name, self._items)
            self._used.append(True)
            self._warn_if_read_before()
            self._use = use_of(self._items)
        self.total = _length(self._items)
        self._start_at(0)

    def _warn_if_read_before(self) -> None:
        if gone := items_gone(self._items):
            message = (
                f"{self.name} lacks the first {how_many(gone, 'item')} of its {type(self._items).__name__}, which an "
                f"earlier run has read; make the {type(self._items).__name__} again, or replay a list"
            )
            self.tell("source.used_before", message, "warning")

    def _start_at(self, position: int) -> None:
        """Prepare to read from `position`. Raises: StateError if there are fewer items."""
        self.position = position
        self._begin_pace()
        self._error: BaseException | None = None
        """An error of the iterator, which is raised after the items before it have been sent."""
        iterable = self._items
        if isinstance(iterable, ReplayedTable):
            wants_rows = self._columns_wanted is None
            iterable = iterable.rows_from(position) if wants_rows else iterable.blocks_from(position)
        self._iterator: Iterator[Any] = iter(iterable)
        self._columns: Sequence[Any] = ()
        """The rows of a table's current block that were not sent."""
        if isinstance(self._items, list | range | ReplayedTable):  # these are read by index
            skipped = position if self.total is None else min(self.total, position)
        else:
            skipped = sum(1 for _ in islice(self._iterator, position))
        self._check_skipped(skipped)

    def _begin_pace(self) -> None:
        self._next_item = None if self._paced_by is None else self._pacer(*self._paced_by)

    def _check_skipped(self, skipped: int) -> None:
        if skipped < self.position:
            raise StateError(
                f"{self.name}: it has only {how_many(skipped, 'item')}, and the checkpoint was taken after "
                f"{self.position}; replay the same items again, or start without resume="
            )

    def poll(self, limit: int) -> Poll[O_co]:
        """Return the next items, at most `limit`."""
        if self._next_item is not None:
            return self._items_due(self._next_item, limit)
        iterable, start = self._items, self.position
        items: Any
        if isinstance(iterable, list):
            items = iterable[start : start + limit]
        elif isinstance(iterable, range):
            items = list(iterable[start : start + limit])
        elif self._columns_wanted is not None:
            block = self._columns or next(self._iterator, ())
            items = block[:limit]
            self._columns = block[limit:]
        else:
            items = self._next_items(limit)
        self.position += len(items)
        return items or END

    def _is_table(self) -> bool:
        return isinstance(self._items, ReplayedTable)

    def _why_rows(self, wanted: WantedColumns) -> str | None:
        """Return why this source cannot send whole columns; None if it can."""
        if not self._is_table():
            return "it replays single items, not a table"
        return None if self._paced_by is None else "speed= and every= send one item at a time"

    def _pacer(self, speed: float, time: Callable[[Any], Any] | None) -> NextItem:
        """Return the NextItem for a paced replay."""
        if time is None:
            return NextItem(speed, None)
        max_seconds_ahead = ahead_of(self)

        def due_at(item: Any) -> float | None:
            seconds = to_seconds(time(item))
            # The engine refuses an item from the future, so the replay must not wait for it.
            return seconds if max_seconds_ahead is None or seconds <= SYSTEM_CLOCK.wall() + max_seconds_ahead else None

        return NextItem(speed, due_at)

    def _items_due(self, next_item: NextItem, limit: int) -> Poll[O_co]:
        """Return the items that are due now; if there are none, how long to wait for the next one, or the end."""
        now = self.clock.now()
        items: list[O_co] = []
        while len(items) < limit and (next_item.has_item or self._read_into(next_item)):
            if seconds := next_item.wait(now):  # until the item is due; 0 if it is
                return items or Wait(seconds)
            items.append(next_item.take())
            self.position += 1
        if not items and self._error is not None:
            raise self._error
        return items or END

    def _read_into(self, next_item: NextItem) -> bool:
        """Read one item, and return whether there was one. An error is kept until the items before it are sent."""
        iterable, start = self._items, self.position
        try:
            is_indexed = isinstance(iterable, list | range)
            one_or_none = iterable[start : start + 1] if is_indexed else self._next_items(1)
            for item in one_or_none:
                next_item.put(item)
        except user_failure() as error:
            self._error = error
        return next_item.has_item

    def _next_items(self, limit: int) -> list[Any]:
        """Return the iterator's next items. If it raises after some of them, the next call raises its error."""
        if self._error is not None:
            raise self._error
        items: list[Any] = []
        try:
            items.extend(islice(self._iterator, limit))
        except user_failure() as error:
            if not items:
                raise
            self._error = error
        self._count_read(len(items))
        return items

    def _count_read(self, items: int) -> None:
        if self._use is not None:
            self._use.items += items

    def seek(self, position: int) -> None:
        """Continue from `position`.

        Raises: NotImplementedError for an iterator, which can be read only once; StateError if there are fewer items
        (for an async iterable `stream` raises it).
        """
        if _is_iterator(self._items):
            kind = type(self._items).__name__
            raise NotImplementedError(
                f"{self.kind} cannot be replayed: it was drawn from a {kind}, which can be read only once"
            )
        self._start_at(position)

    def snapshot(self) -> Any:
        """Return the position in a table and a fingerprint of the rows before it. Other items need only `position`."""
        if not self._is_table() or not self.position:
            return None
        return {"position": self.position, "sent": self._items.fingerprint(self.position)}

    def restore(self, state: Any) -> None:
        """Continue in a table. Raises: StateError if the rows that were sent have changed; columns may come and go."""
        self.seek(state["position"])
        saved = state["sent"]  # a checksum for each column
        current = self._items.fingerprint(state["position"]) if self._is_table() else {}
        common = [name for name in saved if name in current]
        changed = [name for name in common if saved[name] != current[name]]
        has_other_columns = saved and current and not common
        if changed or has_other_columns:
            what = f"the column {show(changed[0], 80)} has other values" if changed else "it has other columns"
            raise StateError(
                f"{self.name}: the table was changed or replaced since the checkpoint, when {self.position:,} of its "
                f"rows had been sent ({what}); replay the old table, with new rows only at its end, or start without "
                f"resume="
            )

    def _goes_back(self) -> bool:
        """Return whether the items can be read again from an earlier position."""
        return not _is_iterator(self._items)

    def _why_not_again(self, since: Since) -> str:
        """Say if there are fewer items now than were sent."""
        if self.total is None or self.total >= since.later_position:
            return ""
        return f"it has only {how_many(self.total, 'item')}, and had sent {since.later_position:,}"

    def _why_no_hand_over(self) -> str:
        """Return why a run that replaces the present one could not continue this source; "" if it could."""
        if self._goes_back():
            return ""
        return f"it replays a {type(self._items).__name__}, which can be read only once; give it a list or a Queue"


class _AsyncReplay(Replay[O_co], AsyncSource[O_co]):
    """A Replay of an async iterable. The engine iterates over `stream`, and does not poll."""

    @property
    def kind(self) -> str:
        return "Replay"

    def _start_at(self, position: int) -> None:
        self.position = position

    def _iterating(self) -> AbstractAsyncContextManager[AsyncIterable[Any]]:
        """Return a context manager for the items. It closes a generator, so that its clean-up is part of the run."""
        if isasyncgen(self._items):
            return aclosing(self._items)
        return nullcontext(self._items)

    async def stream(self) -> AsyncIterator[list[O_co]]:
        """Yield each item as soon as it is there."""
        to_skip = self.position
        async with self._iterating() as items:
            async for item in items:
                if to_skip:
                    to_skip -= 1
                    continue
                self.position += 1
                self._count_read(1)
                yield [item]
        self._check_skipped(self.position - to_skip)


class PacedAsyncReplay(_AsyncReplay[O_co]):
    """A paced Replay of an async iterable. A run awaits each item with `read_ahead`, and then polls until it is due."""

    _next_item: NextItem

    def _start_at(self, position: int) -> None:
        self.position = position
        self._error = None
        self._begin_pace()

    @property
    def has_item(self) -> bool:
        """Whether an item was read and is not sent yet. Only then may `poll` be called."""
        return self._next_item is not None and self._next_item.has_item

    async def read_ahead(self) -> AsyncGenerator[None]:
        """Read one item at each step. `position` counts it only when it is sent, so a checkpoint does not skip it."""
        to_skip = self.position
        async with self._iterating() as items:
            async for item in items:
                if to_skip:
                    to_skip -= 1
                    continue
                self._count_read(1)
                self._next_item.put(item)
                yield
        self._check_skipped(self.position - to_skip)

    def _read_into(self, next_item: NextItem) -> bool:
        """Read nothing, because only `read_ahead` can await the next item."""
        return False


def _is_iterator(items: Any) -> bool:
    return hasattr(items, "__next__") or hasattr(items, "__anext__")


def _length(items: Any) -> int | None:
    """Return the number of items; None if it is unknown, or a range is longer than Python can count."""
    try:
        return len(items) if hasattr(items, "__len__") else None
    except user_failure():
        return None
