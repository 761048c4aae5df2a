"""Session windows: the items of a key, grouped until a gap. An item can merge two sessions."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from heapq import heappop, heappush, merge
from itertools import chain, takewhile
from math import inf, isfinite
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.state_views import SeveralView, StateView
from streamweave_lab.operators.function_base import check_key
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.values.exact_time import last_instant, plus
from streamweave_lab.operators.windows import dealing
from streamweave_lab.operators.windows.arrival_order import folds_by_arrival, warn_of_arrival_order
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.late_rule import report_partly_late
from streamweave_lab.operators.windows.sessions.closed_sessions import ClosedSessions
from streamweave_lab.operators.windows.sessions.folds import KEEP_NUMBERED, mergeable
from streamweave_lab.operators.windows.sessions.session_list import OpenSession, SessionList
from streamweave_lab.operators.windows.sizes import Session, Tumbling
from streamweave_lab.operators.windows.window_state import (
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

FEW = 16
"""How many sessions of a key are kept in a tuple, which is small and fast. More are kept in a SessionList."""

_SORTED_AT_ONCE = 1000

_Sessions = tuple[OpenSession, ...] | SessionList
"""The sessions of one key, the earliest first."""

_KeySession = tuple[Any, OpenSession]
"""A key and one of its sessions."""


class SessionState(WindowState):
    """Has the open sessions of every key.

    The frontier counts only up to the last multiple of the gap that it has passed, because only there it is the same
    for every size of batches. So these sizes do not change which sessions are sent, joined or late.
    """

    dealt = staticmethod(dealing.sessions)

    def __init__(self, node: Node, options: WindowOptions) -> None:
        self._numbered = False
        """Whether the fold takes items with their numbers."""
        super().__init__(node, options)
        size: Session = options.size
        self._gap, self._multiples = size.gap, Tumbling(seconds=size.gap)
        self._initial = Accumulators(self.fold.initial)
        """Stays empty, and gives each session an initial value of its own."""
        self._begin_empty()
        self._number = 0
        """The number of the next session, or of the next item if the fold takes these."""
        self._passed = -inf
        """The last multiple of the gap that the frontier has passed."""
        self._closed = -inf
        """Sessions that end by then accept no more items."""
        self.memory = self._earlier = ClosedSessions()
        self._watches_order = bool(folds_by_arrival(options.how))
        self._promised = -inf
        self._changes: list[tuple[float, int, Any]] = []
        """When the sessions of each key change next: a heap. Entries that are not in `_next_change` are outdated."""
        self._next_change: dict[Any, float] = {}
        self._changed: dict[int, Any] = {}
        """The numbers and keys of sessions that have changed since the last early results."""

    def _begin_empty(self) -> None:
        save = self.fold.save
        self._sessions: dict[Any, _Sessions] = {}
        self._table = KeyedTable(self._sessions, save=None if save is None else partial(_converted, save))

    def choose_fold(self, how: Any) -> tuple[Fold[Any, Any], MakeResult]:
        """Return the fold and what makes the results. Without `merge`, the fold must keep numbered items as well."""
        if isinstance(how, Fold) and how.merge is not None:
            return super().choose_fold(how)
        self._numbered = True
        if not isinstance(how, Fold):
            return KEEP_NUMBERED, lambda key, start, end, kept: how(Pane(key, start, end, [item for _, item in kept]))
        fold = mergeable(how)
        if rows := self.rows:
            return fold, lambda key, start, end, seen: rows.make(key, start, end, seen[0])
        return fold, fold_result(fold, self.options.resends)

    def take(self, batch: Batch) -> None:
        """Put each item into its session, starting, extending or merging sessions as needed."""
        if batch.times is None:
            self.reject_timeless(batch.items)
            return
        late: list[tuple[Any, float]] = []
        partly_late: list[tuple[Any, float]] = []
        key_of, closed = touching(self._table, self.options.key), self._closed
        for item, time in zip(batch.items, batch.times, strict=True):
            try:
                key = key_of(item)
                if not self._put(key, item, time):
                    late.append((item, time))
                elif time < closed and self._has_missed_a_session(key, time):
                    partly_late.append((item, time))
            except user_failure() as error:
                self.reject(item, error, time)
        if partly_late:
            self.partly_late += len(partly_late)
            report_partly_late(self.node, [item for item, _ in partly_late], [time for _, time in partly_late])
        self.send_late(late)

    def _has_missed_a_session(self, key: Any, time: float) -> bool:
        """Return whether an item that is now in an open session may belong to a closed one too."""
        first_start = next(iter(self._sessions[key]))[1]
        return self._earlier.may_have_had(key, time, is_earliest=time <= first_start)

    def _put(self, key: Any, item: Any, time: float) -> bool:
        """Put one item into its session. Return False if it is late. If this raises, nothing has changed."""
        end = plus(time, self._gap)
        if end - self._gap != time:  # the last instant of another window counts as its end, here as in `end`
            time = plus(time, 0.0)
        start = time
        if not start < end < inf:
            raise ValueError(f"the event time {time} belongs to no session; it must be finite")
        mine = self._sessions.get(key, ())
        if not mine:
            check_key(key)
        low = high = 0
        if isinstance(mine, SessionList):
            touched = tuple(takewhile(lambda session: session[1] < end, mine.after(time)))
        else:
            low = high = _first_after(mine, time)
            while high < len(mine) and mine[high][1] < end:
                high += 1
            touched = mine[low:high]
        if not touched and (end <= self._closed or end <= self._promised):
            return False
        value = self._value(touched, item)
        number, held = self._number, 0
        if touched:
            number, start, held = touched[0][0], min(start, touched[0][1]), sum([s[4] for s in touched])
            if end < touched[-1][2]:
                end = touched[-1][2]
                self._note_disorder()
        sent = end <= self._passed
        session = (number, start, end, sent, held + (not sent), value)
        self._number += 1
        if isinstance(mine, SessionList):
            mine.replace(touched, session)
        elif len(mine) <= 1 and high - low == len(mine):
            self._sessions[key] = (session,)
        else:
            self._keep(key, (*mine[:low], session, *mine[high:]))
        self._watch(key, session)
        if sent:
            self.send([_due_pane(key, session)])
        else:
            self.node.holds += 1
            if self.options.early:
                self._changed[number] = key
        return True

    def _note_disorder(self) -> None:
        if self._watches_order:
            self._watches_order = False
            warn_of_arrival_order(self.node, self.options.how)

    def _keep(self, key: Any, mine: tuple[OpenSession, ...]) -> None:
        """Store the sessions of a key in the container that suits their number."""
        if len(mine) > FEW:
            self._sessions[key] = SessionList(mine)
            self._table.save = self._table.save or tuple  # a SessionList is not plain data
        else:
            self._sessions[key] = mine

    def _value(self, touched: tuple[OpenSession, ...], item: Any) -> Any:
        """Return the accumulator of these sessions and the item together."""
        fold, given = self.fold, (self._number, item) if self._numbered else item
        if len(touched) == 1:
            return fold.step(touched[0][5], given)
        value = fold.step(self._initial[None], given)
        if not touched:
            return value
        assert fold.merge is not None  # noqa: S101 - `choose_fold` has seen to it
        merged = touched[0][5]
        for session in touched[1:]:
            merged = fold.merge(merged, session[5])
        return fold.merge(merged, value)

    def reached(self, frontier: float) -> float:
        """Count the frontier only up to the last multiple of the gap that it has passed."""
        return super().reached(self._multiples.bounds(frontier)[0] if isfinite(frontier) else frontier)

    def advanced(self, frontier: float) -> None:
        """Send the sessions that end by `frontier`."""
        if frontier > self._passed:
            before, self._passed = self._passed, frontier
            self._closed = plus(frontier, -self.options.allowed_lateness)
            if self._earlier.table or (self._changes and self._changes[0][0] <= frontier):
                # An item of a session that ended a gap ago is late, unless an open session reaches back to it.
                forgetting = self._earlier.forgetting(plus(self._closed, -self._gap))
                self.send_in_turns(chain(self._sending_due(self._all_due(before)), forgetting))

    def _all_due(self, before: float) -> Iterator[_KeySession | None]:
        """Yield the sessions that are due now and were not at `before`, and None after each key."""
        touch = self._table.toucher()
        while self._changes and self._changes[0][0] <= self._passed:
            when, _, key = heappop(self._changes)
            if self._next_change.get(key) == when:
                del self._next_change[key]
                if touch:
                    touch(key)
                mine = self._sessions[key]
                if isinstance(mine, SessionList):
                    yield from self._due_of_many(key, mine, before)
                else:
                    yield from self._due_of_few(key, mine)
            yield None

    def _due_of_few(self, key: Any, mine: tuple[OpenSession, ...]) -> list[_KeySession]:
        """Return the sessions of a key that are due, and forget those that accept no more items."""
        passed, closed = self._passed, self._closed
        due = [(key, session) for session in mine if session[2] <= passed and not session[3]]
        for session in mine:
            if session[2] <= closed:
                self._earlier.note(key, session[2])
        if mine[-1][2] <= closed:
            del self._sessions[key]
            return due
        still = [_as_sent(session) if session[2] <= passed else session for session in mine if session[2] > closed]
        self._sessions[key] = tuple(still)
        for session in still:
            self._watch(key, session)
        return due

    def _due_of_many(self, key: Any, mine: SessionList, before: float) -> Iterator[_KeySession]:
        """Do the same for a key with many sessions, without looking at most of them."""
        passed, closed = self._passed, self._closed
        over = tuple(takewhile(lambda session: session[2] <= closed, mine))
        due = tuple(takewhile(lambda session: session[2] <= passed, mine.after(before)))
        for session in over:
            mine.remove(session)
            self._earlier.note(key, session[2])
        for session in due:
            if session[2] > closed:
                mine.replace((session,), _as_sent(session))
        if len(mine) <= FEW // 2:
            self._keep(key, tuple(mine))
        yield from ((key, session) for session in due if not session[3])
        self._watch_next(key, passed)

    def _watch_next(self, key: Any, passed: float) -> None:
        """Watch the next of a key's many sessions to change, which is the first one or the first that was not sent."""
        mine = self._sessions[key]
        if not mine:
            del self._sessions[key]
            return
        later = mine.after(passed) if isinstance(mine, SessionList) else mine
        unsent = (session for session in later if not session[3])  # a shard that was ahead may have sent some
        for first in (next(iter(mine)), next(unsent, None)):
            if first is not None:
                self._watch(key, first)

    def _watch(self, key: Any, session: OpenSession) -> None:
        when = plus(session[2], self.options.allowed_lateness) if session[3] else session[2]
        if when < self._next_change.get(key, inf):
            self._next_change[key] = when
            heappush(self._changes, (when, session[0], key))

    def finished(self) -> None:
        """Send every session that was not sent yet."""
        sessions, next_change, changes = self._sessions, self._next_change, self._changes
        self._next_change, self._changes = {}, []
        self._begin_empty()
        self.send_in_turns(chain(self._sending_due(_unsent(sessions)), free(next_change, changes)), len(sessions))

    def open_panes(self) -> int:
        """Return how many keys have sessions. Most have one."""
        return len(self._sessions)

    def _sending_due(self, due: Iterable[_KeySession | None]) -> Iterator[DuePane | None]:
        """Yield these sessions as panes to send, the earliest first, and count them as sent."""
        for row in _by_end(due):
            if row is None:
                yield None
                continue
            yield _due_pane(*row)
            self.node.holds -= row[1][4]
            self._changed.pop(row[1][0], None)

    def frontier_out(self, frontier: float) -> float:
        """Return the last passed multiple of the gap, less the allowed lateness. No open session ends before that."""
        return min(frontier, self._closed)

    def send_early(self) -> None:
        """Send the sessions that have changed."""
        changed, self._changed = self._changed, {}
        self._table.touch(changed.values())  # a fold's `result` may change an accumulator
        every = ((key, s) for key in dict.fromkeys(changed.values()) for s in self._sessions.get(key, ()))
        rows = ((key, s) if s[0] in changed and not s[3] else None for key, s in every)
        self.send_in_turns(row and _due_pane(*row) for row in _by_end(rows))

    def is_empty(self) -> bool:
        """Return whether no session is open."""
        return not self._sessions

    def tables(self) -> list[KeyedTable]:
        """Return the table of the sessions by key."""
        return [self._table]

    def state_views(self) -> list[StateView]:
        """Return the view of the sessions."""
        return [SeveralView(self._sessions, self._describe_session)]

    def _describe_session(self, session: OpenSession) -> Held:
        _, start, end, _, unsent, seen = session
        if not isinstance(self.options.how, Fold):
            return Held(Items("in", (item for _, item in seen)), (start, end), len(seen))
        if self._numbered:
            return self.describe((start, end), seen[0])._replace(items=len(seen[1]))
        held = self.describe((start, end), seen)
        return held if self.options.allowed_lateness else held._replace(items=unsent)  # else some may have been sent

    def snapshot(self) -> Any:
        """Return how far the frontier counts, and the sessions."""
        return self._number, self._passed, self._table

    def restore(self, state: Any) -> None:
        """Continue with these sessions."""
        self._number, self._passed, sessions = state
        self._closed = plus(self._passed, -self.options.allowed_lateness)
        load = loader(self.fold)
        for key, saved in sessions.items():
            mine = _converted(load, saved)
            self._keep(key, mine)
            for session in mine:
                self._watch(key, session)
                self.node.holds += session[4]
                if self.options.early:
                    self._changed[session[0]] = key

    def keep_closed(self, promised: float) -> None:
        """Keep the sessions closed that ended by `promised`, even if more lateness is allowed now."""
        self._promised = promised


def _first_after(mine: tuple[OpenSession, ...], time: float) -> int:
    """Return the index of a key's first session that ends after `time`. It is usually one of the last."""
    index = len(mine)
    while index and time < mine[index - 1][2]:
        index -= 1
    return index


def _converted(convert: Callable[[Any], Any], mine: _Sessions) -> tuple[OpenSession, ...]:
    """Return these sessions with converted accumulators."""
    return tuple([(*session[:5], convert(session[5])) for session in mine])


def _as_sent(session: OpenSession) -> OpenSession:
    return (*session[:3], True, 0, session[5])


def _due_pane(key: Any, session: OpenSession) -> DuePane:
    return key, session[1], session[2], session[5], last_instant(session[2])


def _unsent(sessions: dict[Any, _Sessions]) -> Iterator[_KeySession | None]:
    while sessions:  # there may be many, so they are freed one by one
        key, mine = sessions.popitem()
        yield from ((key, session) for session in mine if not session[3])
        yield None


def _by_end(rows: Iterable[_KeySession | None]) -> Iterator[_KeySession | None]:
    """Sort any number of sessions a few at a time. At None the caller may pause."""
    parts: list[list[_KeySession]] = [[]]
    for row in rows:
        if row is not None:
            parts[-1].append(row)
            if len(parts[-1]) == _SORTED_AT_ONCE:
                parts[-1].sort(key=_order)
                parts.append([])
        yield None
    parts[-1].sort(key=_order)
    yield from _emptying(parts[0]) if len(parts) == 1 else merge(*map(_emptying, parts), key=_order)


def _order(row: _KeySession) -> tuple[float, float, int]:
    """Sort by end, then by start, then by number."""
    number, start, end, *_ = row[1]
    return end, start, number


def _emptying(rows: list[_KeySession]) -> Iterator[_KeySession]:
    """Yield the rows, and free each of them at once."""
    rows.reverse()
    while rows:
        yield rows.pop()
