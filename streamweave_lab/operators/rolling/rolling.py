"""Rolling, which adds aggregates of its key's recent rows to each row, and `previous`, which only Rolling takes.

A row goes through three stages:

1. `on_batch` reads its key and its values. So a bad row fails as it arrives, and settings hold from their barrier on.
2. It waits until the frontier has passed it. Rows that arrive in order wait in the queue `_in_line`, and the others in
   the heap `_overtaken`, which is slower. The last row in line is later than all rows in the heap.
3. `_roll_some` adds it to the `RollingRows` of its key. It stays in `_added` until its *peers*, the rows of the same
   event time, were added too. Then it leaves.

In each stage it is an `Entry`. A row without event time has the time minus infinity, so it never waits.
Batches of columns go through the same stages in `reading.py`, `SortingNode` and `on_columns.py`.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import tzinfo
from heapq import heappop, heappush
from itertools import chain, count, repeat
from math import floor, inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any, SupportsIndex

from streamweave_lab.errors import GraphError, HoldFullError
from streamweave_lab.graph.batch import Batch, plain_times
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.no_values import AGGREGATE_MAKERS
from streamweave_lab.graph.fields.picking import Names, expression_of, live_picker, picker
from streamweave_lab.graph.fields.settings import Bind, TakesSettings
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.on_columns import AllNeedRows
from streamweave_lab.graph.port import Out
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.combining.holding import WAITING, do_in_turns, waiting_limit
from streamweave_lab.operators.combining.sorting import SortingNode
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.so_far import so_far
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_state, used_up
from streamweave_lab.operators.function_base import check_key
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpireBy, ExpiringNode, keyed_state
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.reshaping.base import Row, row_of
from streamweave_lab.operators.rolling.extent import Closed, Extent
from streamweave_lab.operators.rolling.min_rows import checked_min_rows, counters_of, row_maker
from streamweave_lab.operators.rolling.recent_rows import FrameFunctions, RollingRows, Values, column_of
from streamweave_lab.operators.windows.folds.folds import Fold, is_users_fold
from streamweave_lab.operators.windows.folds.reads import goes_by_arrival, ranks_items, reads_of
from streamweave_lab.operators.windows.folds.result_rows import RowLayout, learned_by_all
from streamweave_lab.operators.windows.folds.several import checked_aggregates
from streamweave_lab.operators.windows.folds.with_settings import bound_fold

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays, WaitingColumns

Entry = tuple[float, int, Any, Row, Values]
"""The event time, arrival number, key, fields and values of a row."""

_BEFORE_ALL_TIMES = -sys.float_info.max
_HOLD = 1_000_000
_ROWS_AT_ONCE = 256
"""How many rows are handled between two pauses."""
_FEW_KEYS = 1000
"""So many frames are kept without a look at their age."""
_ON_COLUMNS = ("count", "count_distinct", "first", "last", "max", "mean", "min", "previous", "quantiles", "std", "sum")


def previous(f: Callable[[Any], Any] | Names, n: int = 1) -> Fold[Any, Any]:
    """In a `Rolling`: the value of a field, or `f(item)`, of the row `n` rows earlier with the same key.

    It is `lag` in SQL and `shift` in pandas. It does not depend on `over`. The result is None if there is no such row,
    or if the value is missing in that row.

    Raises: GraphError unless `n` is a whole number and at least 1.
    """
    if not isinstance(n, SupportsIndex) or n < 1:
        raise GraphError(f"sw.previous(): n counts rows back, so give a whole number of at least 1, not {show(n, 80)}")
    value_of = live_picker("sw.previous()", "f", f)
    return Fold(
        (None,) * (n + 1),  # the latest values, of which the last is the row's own
        lambda latest, item: (*latest[1:], value_of(item)),
        itemgetter(0),
        plain=True,
        name="previous",
        of=value_of,
        with_of=lambda of: previous(of, n),
    )


AGGREGATE_MAKERS.add(previous)


class Rolling(Step[Any, dict[str, Any]], ExpiringNode, SortingNode, TakesSettings):
    """Sends every item as a new dict, with more columns: aggregates of the recent rows of its key, itself included.

        sw.Rolling("recent", {"mean": sw.mean("temp"), "before": sw.previous("temp")}, over=20, key="sensor")

    `over=20` is the row and the 19 before it, or as many as there are. `over="10min"`, or a timedelta, is all rows from
    exactly 10 minutes earlier up to the row's event time, also those of the same time that arrive after it. These are
    ROWS and RANGE in SQL. If all columns are `sw.previous`, leave `over` out. A column replaces a field of its name.

    - `closed` says which ends of a duration count, as in Polars. "right" leaves out the rows that are exactly `over`
      earlier, so "7d" has 7 daily rows. "left" leaves out the row itself and all others of its time. "none" leaves out
      both ends, and "both" neither. The default is like "both", but warns once if a row is exactly `over` earlier.
    - `min_rows`: an aggregate is None unless so many rows of the window have a value for it. This is `min_samples` in
      Polars. Without it, the sum and the count of no values are 0. It does not affect `sw.previous`.
    - `zone`, such as "Europe/Berlin", makes `over` local days of 23 to 25 hours, even if it is written as "24h". A
      window then begins at the row's time of day, but never before the window of its key's previous row.
      Without it, days have 24 hours, and a clock change in the items' zone gives a warning.

    A resume may change the number in `min_rows`, and whether the earlier end counts. Other changes to these three are
    refused.

    Rows leave in the order of event time; of equal ones, the first to arrive leaves first. They wait until the frontier
    has passed the next multiple of `every` seconds. A row earlier than the last of these is late and leaves by `late`.
    Rows without event time leave at once, in the order of arrival; they need a number for `over`.

    An item leaves by `error`, and is in no window, if `key` or an aggregate refuses it, or if `hold` rows wait. If only
    its result cannot be calculated, the unfinished row leaves by `error` but still counts for later rows.

    A large window needs more memory, but takes about as long for each row as a small one. `sw.quantiles` is always
    exact, and gets slower above some 10,000 rows. A fold of your own goes through the whole window for each row, unless
    it has `merge=` and begins with a number or a tuple of numbers that changes nothing in a merge.

    `expire_after` forgets a key that has had no row for that many seconds of the run's clock, unless one still waits.
    With `expire_by="event_time"` they are seconds of event time, so that a backfill forgets as a live run would.
    With a duration for `over` and no `sw.previous`, keys whose rows are too old to count are forgotten anyway.

    Raises: GraphError if `aggregates` is not a dict of folds, or another argument is out of range.
    """

    late: Out[Any]

    def __init__(
        self,
        name: str,
        aggregates: Mapping[str, Fold[Any, Any]],
        over: int | Duration | None = None,
        *,
        key: Callable[[Any], Hashable] | Names | None = None,
        closed: Closed | None = None,
        min_rows: int = 0,
        zone: str | tzinfo | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        every: Duration = 1.0,
        hold: int = _HOLD,
    ) -> None:
        super().__init__(name)
        if not isinstance(aggregates, Mapping):
            raise GraphError(f'{self!r} needs a name for each new column, as in {{"mean": sw.mean("temp")}}')
        folds = checked_aggregates(self, aggregates)
        needs_no_frame = all(fold.name == "previous" for fold in folds.values())
        self._extent = Extent(self, 1 if over is None and needs_no_frame else over, closed, zone)
        self._is_by_time, self._reach = self._extent.is_by_time, self._extent.reach
        self._min_rows = checked_min_rows(self, min_rows, self._extent)
        self._set_folds(folds)
        self._layout = RowLayout(self, self._fold.parts or {}, None, timed=False)
        self._steps_back = [len(f.initial) - 1 if f.name == "previous" else 0 for f in self._frame_folds.values()]
        """For each fold of a frame: the `n` of `sw.previous`, or 0."""
        self._key = picker(self, "key", key)
        self._set_key_expiry(expire_after, expire_by)
        self._advance_every(every, hold)
        self.judges_rows = hold >= _HOLD  # then whole batches wait for one watermark, which a small hold cannot take
        self._reads_by_name = not Rolling.__streamweave_facts__(self).functions
        self._rows_at_once = 1 if any(map(is_users_fold, aggregates.values())) else _ROWS_AT_ONCE

    def __streamweave_facts__(self) -> Facts:
        chooses_rows = any(self._steps_back) or ranks_items(self._fold) or goes_by_arrival(self._fold) is not False
        return Facts(
            reads=(Read(self._key, Use.KEY), *reads_of(self._fold)),
            sends="rows",
            adds=self._layout.names,
            multiplies=False,
            aggregates=self._fold,
            lineage="recent rows",
            by_arrival=not self._is_by_time,
            order_remedy="let the rows of a key have different times",
            sorts=True,
            sorts_columns=True,
            equal_times_matter=("in",) if chooses_rows else (),
            waits_for="frontier",
            postpones=True,
            sends_held=True,
            state=keyed_state(self, gathers=self._key is not None and not self._is_by_time),
            has_unzoned_days=self._extent.has_unzoned_days,
            limits=lambda: [waiting_limit(self)],
            expires_by_event_time=self._expires_by_event_time,
        )

    def _set_folds(self, folds: dict[str, Fold[Any, Any]]) -> None:
        self._folds = folds
        self._frame_folds = folds | counters_of(folds) if self._min_rows else folds
        self._functions = FrameFunctions(self._frame_folds, self._extent)
        parts = {name: self._functions.folds[name] for name in folds}
        self._fold: Fold[Any, Any] = Fold(None, self._functions.add, parts=parts)
        """All folds as one, only to describe them."""

    def _bind_expressions(self, bind: Bind) -> None:
        self._set_folds({name: bound_fold(fold, bind) for name, fold in self._folds.items()})
        if maker := getattr(self, "_row_maker", None):  # missing until a run has called `opened`
            maker.read_with(self._fold)

    # --- Rows ---

    def opened(self) -> None:
        """Start without rows."""
        super().opened()
        self._frames: dict[Any, RollingRows] = self._keep_by_key({}, RollingRows.saved)
        self._in_line: deque[Entry] = deque()
        self._overtaken: list[Entry] = []
        self._added: deque[tuple[Entry, Values]] = deque()
        """Each row with what its frame had seen when it was added."""
        self._arrived = 0
        """The last arrival number."""
        self._newest_by_key: dict[Any, float] = {}
        """With `expire_after`: the newest event time of each key."""
        self._most_frames = _FEW_KEYS
        """With more frames than this, the old ones are looked for."""
        if self._functions.watches_edge:  # each run needs its own `has_met_edge`
            self._set_folds(self._folds)
        self._local_start = self._extent.local_starts()
        self._row_maker = row_maker(self._layout, self._folds, self._min_rows)
        self._row_maker.read_with(self._fold)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Read the items, and let them wait for the frontier if they have event times."""
        self._row_maker.learn(batch.items)
        if batch.times is None and not self._is_by_time and not self._event_expiry:
            self._hold_back(batch.items, None)
            self._advance_to(_BEFORE_ALL_TIMES)
        else:
            self._hold_back(*self._rows_on_time(batch))

    def advanced(self, frontier: float) -> None:
        """Send the rows that the frontier has passed, and forget the keys that were idle until then."""
        self._catch_up(frontier)
        self._expire_keys(frontier)

    def woken(self, now: float) -> None:
        """Send the rows that a failed run has left, and forget idle keys."""
        self._advance_to(self._reached)
        super().woken(now)

    def finished(self) -> None:
        """Send the rows that still wait."""
        self._advance_to(inf)

    def _hold_back(self, items: list[Any], times: list[float] | None) -> None:
        """Read the items, and put them among the rows that wait."""
        room = inf if times is None else self._hold - self.holds
        entries = self._read_at_once(items, times, room) or self._read_each(items, times, room)
        self._arrived += len(entries)
        self.holds += len(entries)
        self._note_keys_in_use(entries)
        self._line_up(entries, are_sorted=times is None or times == sorted(times))

    def _line_up(self, entries: list[Entry], *, are_sorted: bool) -> None:
        in_line = self._in_line
        last = in_line[-1] if in_line else ()
        if are_sorted and entries and entries[0] > last:
            in_line.extend(entries)
            return
        for entry in entries:
            if entry < last:
                heappush(self._overtaken, entry)
            else:
                last = entry
                in_line.append(entry)

    def _read_at_once(self, items: list[Any], times: list[float] | None, room: float) -> list[Entry]:
        """Do quickly what `_read_each` does, if no function of the user's gets an item and none is refused; else []."""
        if self._reads_by_name and len(items) <= room and set(map(type, items)) == {dict}:
            with suppress(Exception):
                keys = column_of(self._key or no_key, items)
                set(keys)  # raises if one cannot be a key
                plain = plain_times(times) if times and self._outbox_for("on_batch").rows_behind else times
                columns = count(self._arrived + 1), keys, map(dict.copy, items), self._functions.read_all(items)
                return list(zip(plain or repeat(-inf), *columns, strict=False))
        return []

    def _read_each(self, items: list[Any], times: list[float] | None, room: float) -> list[Entry]:
        """Return the entries of at most `room` items, and reject the others."""
        key_of, read = self._key or no_key, self._functions.read
        entries: list[Entry] = []
        for item, time in with_times(self, items, times):
            try:
                if len(entries) >= room:
                    raise HoldFullError(self.name, self._hold, WAITING)
                if (key := key_of(item)) not in self._frames:
                    check_key(key)
                plain = -inf if time is None else getattr(time, "plain", time)
                entries.append((plain, self._arrived + len(entries) + 1, key, row_of(item), read(item)))
            except item_failure() as error:
                self._reject(item, error, time)
        return entries

    def _advance_to(self, reached: float) -> None:
        do_in_turns(self, self._rolling(max(reached, _BEFORE_ALL_TIMES)))

    def _rolling(self, until: float) -> Iterator[None]:
        """Send the rows before the event time `until`. Yield often, so that other nodes get a turn."""
        if self._waiting_columns and not stopper_of(self).is_inside:
            yield from self._releasing_columns(until)
        has_more = True
        while has_more and not stopper_of(self).is_inside:
            done: list[Entry] = []
            has_more = self._roll_some(until, done)
            if done:
                self._send_rows(done)
            yield from repeat(None, 1 + self._rows_at_once // 32)  # the engine looks at the clock only every few yields
        if self._functions.has_met_edge:
            self._functions.has_met_edge = False
            warn_once("data.on_edge", self._extent.edge_warning())
        if not has_more and self._is_by_time and len(self._frames) > self._most_frames and not any(self._steps_back):
            yield from self._forgetting_old_frames()

    def _roll_some(self, until: float, done: list[Entry]) -> bool:
        """Do a short piece of the work, and put the completed rows into `done`. Return whether more may be due.

        This runs for each row, so it is one loop with few calls.
        """
        frames, in_line, overtaken, added = self._frames, self._in_line, self._overtaken, self._added
        add, fill, is_by_time, reach = self._functions.add, self._row_maker.make, self._is_by_time, self._reach
        touch, most, local_start = self._key_table.toucher(), self._rows_at_once, self._local_start
        expiry = self._event_expiry
        for _ in repeat(None, most):
            if added and not (is_by_time and self._next_time() == added[0][0][0]):  # no further peer follows
                entry, seen = added.popleft()
                _, _, key, row, _ = entry
                seen = self._with_peers(seen, frames[key])
            elif not in_line:
                return False
            else:
                entry = heappop(overtaken) if overtaken and overtaken[0] < in_line[0] else in_line.popleft()
                time, _, key, row, values = entry
                if time >= until:
                    in_line.appendleft(entry)
                    return False
                if expiry is not None:
                    expiry.use(key, time)
                try:
                    frame = frames[key]
                except KeyError:
                    frame = frames[key] = RollingRows(self._functions.nothing_seen(), [], [])
                if touch is not None:
                    touch(key)
                try:
                    place = floor(time * 1e6 + 0.5) if is_by_time else frame.place + 1
                    start = place - reach if local_start is None else local_start(place)
                    if not (seen := add(frame, start, place, values, most)):
                        self._functions.turn_over(frame, most)
                        seen = add(frame, start, place, values, most)
                except item_failure() as error:
                    if not self._stops_for(entry, error):
                        continue
                    seen = ()
                if not seen:  # the row is tried again after a pause, or after a resume
                    in_line.appendleft(entry)
                    break
                if is_by_time and (added or self._next_time() == time):
                    added.append((entry, seen))
                    continue
            try:
                fill(row, seen)
                done.append(entry)
            except item_failure() as error:
                if self._stops_for(entry, error):
                    added.appendleft((entry, seen))
                    break
        return True

    def _next_time(self) -> float:
        """Return the event time of the earliest row that waits; infinity if there is none."""
        if self._overtaken:
            return min(self._overtaken[0][0], self._in_line[0][0])
        return self._in_line[0][0] if self._in_line else inf

    def _with_peers(self, seen: Values, frame: RollingRows) -> Values:
        """Return what a frame has seen by now, but with the previous values of the row that had `seen`."""
        if seen is frame.seen:
            return seen
        return tuple([own if n else now for n, own, now in zip(self._steps_back, seen, frame.seen, strict=True)])

    def _send_rows(self, done: list[Entry]) -> None:
        self.holds -= len(done)
        times = [entry[0] for entry in done] if done[0][0] > -inf else None
        self.send("out", [entry[3] for entry in done], times)

    def _stops_for(self, entry: Entry, error: BaseException) -> bool:
        """Reject a row that has waited. If that would fail the run, return True instead: the row must stay."""
        time, _, _, row, _ = entry
        event_time = time if time > -inf else None
        if stopper_of(self).stops_for(row, error, event_time):
            return True
        self.holds -= 1
        self._reject(row, error, event_time)
        return False

    def _forgetting_old_frames(self) -> Iterator[None]:
        """Forget the frames that no later row can reach. This is done whenever their number has doubled."""
        start = self._reached * 1e6 - self._extent.longest_reach - 1
        for key in list(self._frames):
            if self._frames[key].place < start:
                self._key_table.remove(key)
            yield
        self._most_frames = 2 * len(self._frames) + _FEW_KEYS

    def _note_keys_in_use(self, entries: Iterable[tuple[Any, ...]]) -> None:
        if self._key_expiry:
            now = self._key_expiry.begin_touching()
            for time, key in map(itemgetter(0, 2), entries):
                self._key_expiry.touch(key, now)
                self._newest_by_key[key] = max(time, self._newest_by_key.get(key, time))

    def _drop_idle_key(self, key: Any) -> bool:
        """Expire a key, unless a row may still wait for its frame. Return whether a frame was deleted."""
        has_waiting_row = self._newest_by_key.get(key, -inf) >= max(self._reached, _BEFORE_ALL_TIMES)
        if self._key_expiry and (has_waiting_row or stopper_of(self).is_inside):
            self._key_expiry.touch(key)
            return False
        self._newest_by_key.pop(key, None)
        return super()._drop_idle_key(key)

    # --- Columns ---

    def _fields_needed(self) -> frozenset[str] | str:
        for fold in self._folds.values():
            if fold.name not in _ON_COLUMNS:
                return f"sw.{fold.name or 'Fold'} takes only rows in a Rolling"
            if (expression := expression_of(fold.of)) is not None and expression._is_tuple:
                return f"sw.{fold.name} has a list instead of one name"
        return super()._fields_needed()

    def _take_columns(self, columns: Any, times: Any) -> None:
        if times is None and self._is_by_time:
            raise AllNeedRows("its items have no event time")
        self._row_maker.learn(columns)
        super()._take_columns(columns, times)
        if times is None:
            self._advance_to(_BEFORE_ALL_TIMES)

    def _hold_columns(self, waiting: WaitingColumns, columns: Any, times: Any) -> None:
        from streamweave_lab.operators.rolling.reading import read_columns  # it imports NumPy

        keys, *values = read_columns(self._key, self._frame_folds.values(), columns)
        waiting.add(columns, times, self._arrived + 1, (keys, *values))
        self._arrived += len(columns)
        if self._key_expiry:
            self._note_keys_in_use(zip(times.seconds.tolist() if times else repeat(-inf), count(), keys, strict=False))

    def _hold_as_rows(self, run: RowsWithArrays) -> None:
        self._line_up(self._entries_of(run), are_sorted=True)

    def _entries_of(self, run: RowsWithArrays) -> list[Entry]:
        from streamweave_lab.operators.rolling.on_columns import entries_of  # it imports NumPy

        return entries_of(self, run)

    def _has_row_before(self, time: float) -> bool:
        return bool(self._added) or self._next_time() < time

    def _sending_run(self, run: RowsWithArrays) -> Iterator[None]:
        from streamweave_lab.operators.rolling.on_columns import RollingRun  # it imports NumPy

        return RollingRun(self, run).sending()

    # --- Checkpoints, shards and views of the state ---

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved rows their meaning; none while there are no rows."""
        if vars(self).get("_frames") == {} and not self.holds:  # it is absent until the node is opened
            return {}
        # The options are a part of `over`, because a resume compares only the arguments that earlier versions saved.
        over = self._extent.described() + (" with min_rows=" if self._min_rows else "")
        steps_back = [n for n in self._steps_back if n]
        return {
            "aggregates": self._fold,
            "over": over,
            "key": self._key,
            "sw.previous's n": steps_back or None,
            "folds that merge": [name for name in self._functions.merging if name in self._folds],
        }

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return the recent rows of each key, and the rows that wait."""
        return {
            "frames": self._table_with_ages(),
            "waiting": [*self._in_line, *self._overtaken, *chain(*map(self._entries_of, self._waiting_runs()))],
            "added": list(self._added),
            "arrived": self._arrived,
            "reached": self._reached,
            "columns": self._row_maker.snapshot(),
        }

    def restore(self, state: Any) -> None:
        """Continue from a snapshot. Its frames and rows change in place."""
        state = own_state(state)
        self._frames.update((key, RollingRows(*saved)) for key, saved in used_up(self._load_key_ages(state["frames"])))
        self._in_line.extend(sorted(state["waiting"]))
        self._note_keys_in_use(self._in_line)
        self._added.extend(state["added"])
        self._arrived, self._reached = state["arrived"], state["reached"]
        self._row_maker.restore(state["columns"])
        self.holds = len(self._in_line) + len(self._added)
        if self._added or (self._in_line and self._in_line[0][0] == -inf):  # no watermark may come for these
            self.wake_at(self.clock.now())

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Return a snapshot for each new shard of `deal`, made from the old shards' `states`."""
        frames = super()._dealt([state["frames"] for state in states], deal)
        waiting = deal.heaps((state["waiting"] for state in states), key_of=itemgetter(2))
        added = deal.lists((state["added"] for state in states), key_of=lambda each: each[0][2])
        return {
            shard: {
                "frames": frames[shard],
                "waiting": waiting[shard],
                "added": added[shard],
                "arrived": len(waiting[shard]),
                "reached": min(state["reached"] for state in states),  # so that the move makes no row late
                "columns": learned_by_all(state["columns"] for state in states),
            }
            for shard in deal.shards
        }

    def _describe_stored(self, stored: RollingRows) -> Held:
        """Describe a frame by the aggregates of its newest row, for users who inspect the state."""
        return so_far(self._fold, stored.seen[: len(self._folds)])._replace(items=self._functions.size(stored))

    def _waits_without_key(self) -> int:
        return self.holds
