"""SessionState: the session windows of a Window node, which group the items of a key until a gap.

Each item covers the time from its event time to a gap later, and overlapping ones form a session. With a gap of 10,
items at 0 and 15 give the sessions 0-10 and 15-25; an item at 8 then merges them into 0-25. A session is a tuple
(`OpenSession`): `(serial number, start, end, is sent, unsent items, accumulator)`. Constants such as `END` are its
indexes. The accumulator is that of a fold, the aggregate that is updated with each item.

The frontier is the event time before which no more items are expected. A session is due, and is sent, when the frontier
passes its end. It closes `allowed_lateness` later; until then each new item sends it again. A heap has the next such
deadline of each key. An item is late if it overlaps no open session and its own would be closed already. It is
partly late if it joins an open session, but may also belong to one that has closed.

The base class makes and sends the results. Generators yield None where the engine may pause them. To "touch" a key
marks it as changed for the next checkpoint, and `node.holds` counts the items that were not sent yet.

Batches of columns keep the sessions of their keys in `packed`. Such a key has no deadline in the heap, and is unpacked
before it gets an item as a row.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial, reduce
from heapq import heappop, heappush, merge
from itertools import chain, takewhile
from math import inf, isfinite
from operator import itemgetter
from typing import Any

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import item_failure, with_times
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.combining.holding import PAUSE
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.state_views import SeveralView, StateView
from streamweave_lab.operators.deep_copies.restoring import used_up
from streamweave_lab.operators.exact_time import last_instant, plus
from streamweave_lab.operators.function_base import check_key
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows import dealing
from streamweave_lab.operators.windows.arrival_order import warn_of_arrival_order
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.reads import folds_by_arrival
from streamweave_lab.operators.windows.on_columns.packed_keys import PackedSeveralView, readable_keys
from streamweave_lab.operators.windows.sessions.closed_sessions import ClosedSessions
from streamweave_lab.operators.windows.sessions.folds import KEEP_NUMBERED, mergeable
from streamweave_lab.operators.windows.sessions.session_list import (
    ACCUMULATOR,
    END,
    IS_SENT,
    SERIAL,
    START,
    UNSENT_ITEMS,
    OpenSession,
    SessionList,
    start_of,
)
from streamweave_lab.operators.windows.sizes import Session, Tumbling
from streamweave_lab.operators.windows.window_state import (
    PANES_AT_ONCE,
    Due,
    DuePane,
    MakeResult,
    Pane,
    WindowOptions,
    WindowState,
    fold_result,
    free,
    loader,
    touching,
)

MAX_IN_TUPLE = 16
"""How many sessions of a key are kept in a tuple, which is small and fast. More are kept in a SessionList."""

_SORTED_AT_ONCE = 1000
"""How many due sessions are sorted between two pauses."""

_end_of = itemgetter(END)

_Sessions = tuple[OpenSession, ...] | SessionList
"""The sessions of one key, the earliest first."""

_KeySession = tuple[Any, OpenSession]
"""A key and one of its sessions."""


class SessionState(WindowState):
    """Has the open sessions of every key.

    The frontier is rounded down to a multiple of the gap, because only at those multiples it is the same for every size
    of batches. So the sizes of batches do not change which sessions are sent, joined or late.
    """

    dealt = staticmethod(dealing.sessions)  # divides snapshots by key, for a resume on another number of shards

    def __init__(self, node: Node, options: WindowOptions) -> None:
        self._numbers_items = False
        """Whether the fold takes `(arrival number, item)`. The base constructor sets it, through `choose_fold`."""
        super().__init__(node, options)
        size: Session = options.size
        self._gap = size.gap
        self._multiples = Tumbling(seconds=size.gap)
        """Serves only to round: `bounds(time)[0]` is the last exact multiple of the gap up to `time`."""
        self._initial = Accumulators(self.fold.initial)
        """A dict that stays empty: looking up any key gives a fresh initial accumulator."""
        self._begin_empty()
        self.next_arrival = 0
        """The arrival number of the next item. A new session takes that of its first item as its serial number."""
        self._passed = -inf
        """The last multiple of the gap that the frontier has passed."""
        self._closed_until = -inf
        """Sessions that end by then accept no more items."""
        self._closed_sessions = ClosedSessions()
        """Remembers for a while when the last closed session of each key ended, to recognise partly late items."""
        self.key_memory = self._closed_sessions  # so that the Window saves it
        self._watches_order = bool(folds_by_arrival(options.how))
        """Whether to warn of an item out of time order, because `sw.first` or `sw.last` goes by arrival."""
        self._promised = -inf
        """After a resume, the frontier that the earlier run had promised downstream."""
        self._changed: dict[int, Any] = {}
        """By serial number, the keys of the sessions that have changed since the last early results."""

    def _begin_empty(self) -> None:
        save = self.fold.save
        self._sessions: dict[Any, _Sessions] = {}
        self.packed: Any = None
        """The PackedSessions, once a batch of columns has come."""
        self._deadlines: list[tuple[float, int, Any]] = []
        """A heap of `(deadline, serial number, key)`. Entries that differ from `_deadline_by_key` are outdated."""
        self._deadline_by_key: dict[Any, float] = {}
        """For each key, when one of its sessions next becomes due or closes."""
        self._table = KeyedTable(self._sessions, save=None if save is None else partial(_converted, save))

    def choose_fold(self, how: Any) -> tuple[Fold[Any, Any], MakeResult]:
        """Return the fold, and the function that makes a result of a session's key, start, end and accumulator.

        `how` is the user's Fold, or a function of a whole Pane. Unless it is a Fold with `merge`, the items are kept
        with their arrival numbers, so that they can be put in order when two sessions become one.
        """
        if isinstance(how, Fold) and how.merge is not None:
            return super().choose_fold(how)
        self._numbers_items = True
        if not isinstance(how, Fold):
            return KEEP_NUMBERED, lambda key, start, end, kept: how(Pane(key, start, end, [item for _, item in kept]))
        fold = mergeable(how)
        # There is a `row_maker` if `how` has several aggregates. `pair` is the accumulator of `how`, and the items.
        if row_maker := self.row_maker:
            return fold, lambda key, start, end, pair: row_maker.make(key, start, end, pair[0])
        return fold, fold_result(fold, self.copy_result)

    def refused_contents(self, accumulator: Any) -> Any:
        """Return the `items` of a refused Pane, without what `choose_fold` has added for merging."""
        if not isinstance(self.options.how, Fold):
            return [item for _, item in accumulator]
        return super().refused_contents(accumulator[0] if self._numbers_items else accumulator)

    def take(self, batch: Batch) -> None:
        """Put each item into its session, starting, extending or merging sessions as needed."""
        if batch.times is None:
            self.reject_timeless(batch.items)
            return
        first = self.next_arrival
        self.next_arrival += len(batch.items)
        self.take_rows(batch.items, batch.times, range(first, self.next_arrival))

    def take_rows(self, items: list[Any], times: list[float], arrivals: Sequence[int]) -> None:
        """Do what `take` does, for items with these arrival numbers."""
        if self.packed is not None and self.packed.key_count:
            self.packed.unpack(readable_keys(self.options.key, items))
        late: list[tuple[Any, float]] = []
        partly_late: list[tuple[Any, float]] = []
        key_of = touching(self._table, self.options.key)
        closed_until = self._closed_until
        for (item, time), arrival in zip(with_times(self.node, items, times), arrivals, strict=False):
            try:
                key = key_of(item)
                if not self._put(key, item, time, arrival):
                    late.append((item, time))
                elif time < closed_until and self._has_missed_a_session(key, time):
                    partly_late.append((item, time))
            except item_failure() as error:
                self.reject(item, error, time)
        self.send_late(late, partly_late)

    def _has_missed_a_session(self, key: Any, time: float) -> bool:
        """Return whether an item that is now in an open session may belong to a closed one too."""
        first_start = next(iter(self._sessions[key]))[START]
        return self._closed_sessions.may_have_had(key, time, is_earliest=time <= first_start)

    def _put(self, key: Any, item: Any, time: float, arrival: int) -> bool:
        """Put one item into its session. Return False if it is late. If this raises, nothing has changed."""
        end = plus(time, self._gap)
        # `plus` adds times as exact decimals. It reads 59.999…, the time that an upstream window gives its result, as
        # 60. If it has rounded `end`, round the start in the same way.
        if end - self._gap != time:
            time = plus(time, 0.0)
        start = time
        if not start < end < inf:
            raise ValueError(f"the event time {time} belongs to no session; it must be finite")
        of_key = self._sessions.get(key, ())
        # Find the sessions that the item overlaps. In a tuple they are those from index `low` to before `high`.
        low = high = 0
        if not of_key:
            check_key(key)  # raises for a coroutine or a generator
            overlapped: tuple[OpenSession, ...] = ()
        elif isinstance(of_key, tuple):
            low = bisect_right(of_key, time, key=_end_of)
            high = bisect_left(of_key, end, low, key=start_of)
            overlapped = of_key[low:high]
        else:
            overlapped = tuple(takewhile(lambda session: session[START] < end, of_key.after(time)))
        if not overlapped and (end <= self._closed_until or end <= self._promised):
            return False
        fold_input = (arrival, item) if self._numbers_items else item
        if not overlapped:
            serial, unsent_items = arrival, 0
            initial = self.fold.initial if self._initial.is_shared else self._initial[None]
            accumulator = self.fold.step(initial, fold_input)
        else:
            serial, first_start, last_end, _, unsent_items, accumulator = overlapped[0]
            if len(overlapped) == 1:
                accumulator = self.fold.step(accumulator, fold_input)
            else:
                accumulator = self.merged([session[ACCUMULATOR] for session in overlapped], fold_input)
                unsent_items = sum([session[UNSENT_ITEMS] for session in overlapped])
                last_end = overlapped[-1][END]
            if first_start < start:
                start = first_start
            if end < last_end:
                end = last_end
                if self._watches_order:
                    self._watches_order = False
                    warn_of_arrival_order(self.node, self.options.how)
        sent = end <= self._passed  # then the item is a correction, which is sent below
        if not sent:
            unsent_items += 1
        session = (serial, start, end, sent, unsent_items, accumulator)
        if isinstance(of_key, SessionList):
            of_key.replace(overlapped, session)
        elif high - low == len(of_key):  # a shortcut for the usual case: the key has no other
            self._sessions[key] = (session,)
        else:
            changed = [*of_key]
            changed[low:high] = (session,)
            self._store(key, tuple(changed))
        if end < self._deadline_by_key.get(key, inf) or sent:
            self._schedule(key, session)
        if sent:
            self.send([_due_pane(key, session)])
        else:
            self.node.holds += 1
            if self.options.early:
                self._changed[serial] = key
        return True

    def _store(self, key: Any, of_key: tuple[OpenSession, ...]) -> None:
        """Store the sessions of a key in the container that suits their number."""
        if len(of_key) > MAX_IN_TUPLE:
            self._sessions[key] = SessionList(of_key)
            self._table.save = self._table.save or tuple  # a SessionList is not plain data
        else:
            self._sessions[key] = of_key

    def merged(self, accumulators: list[Any], fold_input: Any) -> Any:
        """Return the accumulator of several sessions and of the item that joins them."""
        fold = self.fold
        accumulator = fold.step(fold.initial if self._initial.is_shared else self._initial[None], fold_input)
        assert fold.merge is not None  # noqa: S101 - `choose_fold` has seen to it
        return fold.merge(reduce(fold.merge, accumulators), accumulator)

    @property
    def on_time(self) -> float:
        """The time from which on an item is neither late, nor partly late, nor a correction."""
        return max(self._passed, self._promised)

    def adopt(self, key: Any, of_key: tuple[OpenSession, ...]) -> None:
        """Continue with the sessions of a key that was packed."""
        self._store(key, of_key)
        self._schedule(key, of_key[0])

    def note_packed(self, keys: list[Any], unpacked_before: list[Any]) -> None:
        """Note that these keys have got items, and are packed now."""
        self._table.touch(keys)
        for key in unpacked_before:
            self._deadline_by_key.pop(key, None)

    def _pack_the_rest(self) -> bool:
        """Pack the few keys that are not, so that all sessions can leave as columns. Return whether that was done."""
        keys = self._deadline_by_key
        if self.packed is None or len(keys) > min(4 * PANES_AT_ONCE, self.packed.key_count):
            return False
        if not all(isinstance(self._sessions[key], tuple) for key in keys) or not self.packed.try_to_pack([*keys]):
            return False
        keys.clear()
        self._deadlines.clear()
        return True

    def unpacking(self) -> Iterator[None]:
        """Give all packed keys their usual sessions."""
        return iter(()) if self.packed is None else self.packed.unpacking()

    def reached(self, frontier: float) -> float:
        """Count the frontier only up to the last multiple of the gap that it has passed."""
        return super().reached(self._multiples.bounds(frontier)[0] if isfinite(frontier) else frontier)

    def advanced(self, frontier: float) -> None:
        """Send the sessions that end by `frontier`."""
        if frontier > self._passed:
            passed_before = self._passed
            self._passed = frontier
            self._closed_until = plus(frontier, -self.options.allowed_lateness)
            has_deadline = bool(self._deadlines) and self._deadlines[0][0] <= frontier and not self._pack_the_rest()
            has_packed = self.packed is not None and self.packed.key_count
            if has_deadline or has_packed or self._closed_sessions.table:
                # An item of a session that ended a gap ago is late, unless an open session reaches back to it.
                forgetting = self._closed_sessions.forgetting(plus(self._closed_until, -self._gap))
                due = self._sending_all(self.packed, frontier, self._all_due(passed_before), are_mixed=has_deadline)
                self.send_in_turns(chain(due, forgetting))

    def _sending_all(
        self, packed: Any, until: float, others: Iterable[_KeySession | None], *, are_mixed: bool
    ) -> Iterator[Due]:
        """Yield the packed sessions that end by `until` and the `others` as panes to send, the earliest first.

        Unless they `are_mixed`, there are no others yet, and the packed ones need no Python objects.
        """
        parts = self._closing_packed(packed, until) if packed is not None and packed.key_count else iter(())
        if not are_mixed:
            for keys, matrix in parts:
                panes, item_count = packed.as_panes(keys, matrix)
                yield from (panes,) if keys else PAUSE
                self.node.holds -= item_count
        unpacked = (zip(keys, packed.unpacked(matrix), strict=True) if keys else PAUSE for keys, matrix in parts)
        yield from self._sending_due(chain(chain.from_iterable(unpacked), others))

    def _closing_packed(self, packed: Any, until: float) -> Iterator[tuple[list[Any], Any]]:
        """Remove the packed sessions that end by `until`, and yield their keys and rows in parts."""
        for keys, ends, matrix in packed.removing(until):
            if packed is self.packed:  # else the input has ended
                self._table.touch(keys)
                self._closed_sessions.note_all(keys, ends)
            yield keys, matrix

    def _all_due(self, passed_before: float) -> Iterator[_KeySession | None]:
        """Yield the sessions that are due now and were not at `passed_before`, and None after each key."""
        touch = self._table.toucher()  # None if no checkpoint tracks changes
        while self._deadlines and self._deadlines[0][0] <= self._passed:
            deadline, _, key = heappop(self._deadlines)
            if self._deadline_by_key.get(key) == deadline:
                del self._deadline_by_key[key]
                if touch:
                    touch(key)
                of_key = self._sessions[key]
                if isinstance(of_key, SessionList):
                    yield from self._due_of_many(key, of_key, passed_before)
                else:
                    yield from self._due_of_few(key, of_key)
            yield None

    def _due_of_few(self, key: Any, of_key: tuple[OpenSession, ...]) -> list[_KeySession]:
        """Return the sessions of a key that are due, and forget those that accept no more items."""
        passed, closed_until = self._passed, self._closed_until
        due = []
        still_open = []
        for session in of_key:
            end = session[END]
            if end <= passed and not session[IS_SENT]:
                due.append((key, session))
            if end <= closed_until:
                self._closed_sessions.note(key, end)
            else:
                still_open.append(_as_sent(session) if end <= passed else session)
                self._schedule(key, still_open[-1])
        if still_open:
            self._sessions[key] = tuple(still_open)
        else:
            del self._sessions[key]
        return due

    def _due_of_many(self, key: Any, of_key: SessionList, passed_before: float) -> Iterator[_KeySession]:
        """Do what `_due_of_few` does for a key with many sessions, without looking at most of them."""
        passed, closed_until = self._passed, self._closed_until
        closing = tuple(takewhile(lambda session: session[END] <= closed_until, of_key))
        due = tuple(takewhile(lambda session: session[END] <= passed, of_key.after(passed_before)))
        for session in closing:
            of_key.remove(session)
            self._closed_sessions.note(key, session[END])
        for session in due:
            if session[END] > closed_until:
                of_key.replace((session,), _as_sent(session))
        if len(of_key) <= MAX_IN_TUPLE // 2:  # not at the limit, so that it does not change back and forth
            self._store(key, tuple(of_key))
        yield from ((key, session) for session in due if not session[IS_SENT])
        self._schedule_next(key, passed)

    def _schedule_next(self, key: Any, passed: float) -> None:
        """Note the next deadline of a key's many sessions: that of the first one, or of the first that was not sent."""
        of_key = self._sessions[key]
        if not of_key:
            del self._sessions[key]
            return
        later = of_key.after(passed) if isinstance(of_key, SessionList) else of_key
        # After a resume from several shards (copies of the graph), one that was ahead may have sent some of these.
        unsent = (session for session in later if not session[IS_SENT])
        for first in (next(iter(of_key)), next(unsent, None)):
            if first is not None:
                self._schedule(key, first)

    def _schedule(self, key: Any, session: OpenSession) -> None:
        """Note when a session becomes due, or closes if it was sent, unless its key has an earlier deadline."""
        deadline = plus(session[END], self.options.allowed_lateness) if session[IS_SENT] else session[END]
        if deadline < self._deadline_by_key.get(key, inf):
            self._deadline_by_key[key] = deadline
            heappush(self._deadlines, (deadline, session[SERIAL], key))

    def finished(self) -> None:
        """Send every session that was not sent yet."""
        self._pack_the_rest()
        sessions, deadline_by_key, deadlines = self._sessions, self._deadline_by_key, self._deadlines
        packed = self.packed
        are_mixed = packed is None or packed.key_count < len(sessions)
        self._begin_empty()
        freeing = free(deadline_by_key, deadlines)  # in small steps, so that the event loop is not blocked
        due = self._sending_all(packed, inf, _unsent(sessions), are_mixed=are_mixed)
        self.send_in_turns(chain(due, freeing), count=len(sessions))

    def open_panes(self) -> int:
        """Return how many keys have sessions. Most have one."""
        return len(self._sessions)

    def _sending_due(self, due: Iterable[_KeySession | None]) -> Iterator[DuePane | None]:
        """Yield these sessions as panes to send, the earliest first, and count them as sent."""
        for row in _by_end(due):
            if row is None:
                yield None
                continue
            key, session = row
            yield _due_pane(key, session)
            self.node.holds -= session[UNSENT_ITEMS]
            self._changed.pop(session[SERIAL], None)

    def frontier_out(self, frontier: float) -> float:
        """Return the last passed multiple of the gap, less the allowed lateness. No open session ends before that."""
        return min(frontier, self._closed_until)

    def send_early(self) -> None:
        """Send the sessions that have changed."""
        changed = self._changed
        self._changed = {}
        self._table.touch(changed.values())  # a fold's `result` may change an accumulator
        rows = _by_end(self._unsent_among(changed))
        self.send_in_turns(None if row is None else _due_pane(*row) for row in rows)

    def _unsent_among(self, keys_by_serial: dict[int, Any]) -> Iterator[_KeySession | None]:
        """Yield the sessions with these serial numbers that were not sent yet, and None for others of their keys."""
        for key in dict.fromkeys(keys_by_serial.values()):
            for session in self._sessions.get(key, ()):
                is_wanted = session[SERIAL] in keys_by_serial and not session[IS_SENT]
                yield (key, session) if is_wanted else None

    def is_empty(self) -> bool:
        """Return whether no session is open."""
        return not self._sessions

    def tables(self) -> list[KeyedTable]:
        """Return the table of the sessions by key."""
        return [self._table]

    def state_views(self) -> list[StateView]:
        """Return the view of the sessions."""
        if (packed := self.packed) is not None:
            return [PackedSeveralView(packed, self._describe_session)]
        return [SeveralView(self._sessions, self._describe_session)]

    def _describe_session(self, session: OpenSession) -> Held:
        """Return a session for users who inspect the state: its value, its bounds, and its number of items."""
        _, start, end, _, unsent, accumulator = session
        if not isinstance(self.options.how, Fold):
            return Held(Items("in", (item for _, item in accumulator)), (start, end), len(accumulator))
        if self._numbers_items:
            own_accumulator, kept_items = accumulator
            return self.describe((start, end), own_accumulator)._replace(items=len(kept_items))
        description = self.describe((start, end), accumulator)
        if self.options.allowed_lateness:  # some items may have been sent, so their number is not known
            return description
        return description._replace(items=unsent)

    def snapshot(self) -> Any:
        """Return the next arrival number, the rounded frontier, and the sessions."""
        return self.next_arrival, self._passed, self._table

    def restore(self, state: Any) -> None:
        """Continue with these sessions."""
        self.next_arrival, self._passed, sessions = state
        self._closed_until = plus(self._passed, -self.options.allowed_lateness)
        load = loader(self.fold)
        for key, saved in used_up(sessions):
            of_key = _converted(load, saved)
            self._store(key, of_key)
            for session in of_key:
                self._schedule(key, session)
                self.node.holds += session[UNSENT_ITEMS]
                if self.options.early:
                    self._changed[session[SERIAL]] = key

    def keep_closed(self, promised: float) -> None:
        """Keep the sessions closed that ended by `promised`, even if more lateness is allowed now."""
        self._promised = promised


def _converted(convert: Callable[[Any], Any], of_key: _Sessions) -> tuple[OpenSession, ...]:
    """Return these sessions with converted accumulators."""
    return tuple([(*session[:ACCUMULATOR], convert(session[ACCUMULATOR])) for session in of_key])


def _as_sent(session: OpenSession) -> OpenSession:
    """Return the session marked as sent, with no unsent items."""
    serial, start, end, _, _, accumulator = session
    return serial, start, end, True, 0, accumulator


def _due_pane(key: Any, session: OpenSession) -> DuePane:
    """Return a session as a pane to send: key, start, end, accumulator, and the event time of the result."""
    return key, session[START], session[END], session[ACCUMULATOR], last_instant(session[END])


def _unsent(sessions: dict[Any, _Sessions]) -> Iterator[_KeySession | None]:
    """Empty `sessions`, and yield those that were not sent yet."""
    while sessions:  # there may be many, so they are freed one by one
        key, of_key = sessions.popitem()
        yield from ((key, session) for session in of_key if not session[IS_SENT])
        yield None


def _by_end(rows: Iterable[_KeySession | None]) -> Iterator[_KeySession | None]:
    """Yield the sessions sorted by their ends. They are sorted in runs that are then merged, with None for pauses."""
    parts: list[list[_KeySession]] = [[]]
    for row in rows:
        if row is not None:
            parts[-1].append(row)
            if len(parts[-1]) == _SORTED_AT_ONCE:
                parts[-1].sort(key=_order)
                parts.append([])
        yield None
    parts[-1].sort(key=_order)
    if len(parts) == 1:
        yield from _emptying(parts[0])
    else:
        yield from merge(*map(_emptying, parts), key=_order)


def _order(row: _KeySession) -> tuple[float, float, int]:
    """Sort by end, then by start, then by serial number."""
    serial, start, end, _, _, _ = row[1]
    return end, start, serial


def _emptying(rows: list[_KeySession]) -> Iterator[_KeySession]:
    """Yield the rows, and free each of them at once."""
    rows.reverse()
    while rows:
        yield rows.pop()
