"""Window: the node that groups items by time or number, and sends a result for each group.

A pane is the items of one key in one window, and a fold is an aggregate that is updated item by item. The frontier is
the event time before which the node expects no more items.

This class checks its arguments and receives the engine's calls: `opened` once, then `on_batch` for items, `advanced`
when the frontier moves, `woken` for a timer, and `finished` at the end of the input. It passes them on to a
`WindowState`, which keeps the panes and has a subclass for each kind of size. Checkpoints call `snapshot` and
`restore`.

The mixins of the class let the rest of the package warn of a risky graph (`SendsVersions`), pass whole columns
(`TakesColumns`), and treat its state by key (`ExpiringNode`): save only changed keys, show open panes, close those of
idle keys, and move the state to another number of shards, the parallel copies of a graph.
"""

from __future__ import annotations

import math
import warnings
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import Any, Literal, cast, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.batch import Batch, BehindTime
from streamweave_lab.graph.checks.versions.declared import SendsVersions, Versions
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.settings import Bind, TakesSettings, settings_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.port import I_contra, O_co, Out
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.showing import instant, show
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.deep_copies.copies import copy_state, returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_state
from streamweave_lab.operators.exact_time import last_instant
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpireBy, ExpiringNode, dealt_ages
from streamweave_lab.operators.keyed.table import StateTable
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.windows.arrival_order import ArrivalOrder
from streamweave_lab.operators.windows.calendar import Calendar
from streamweave_lab.operators.windows.counting import CountingState
from streamweave_lab.operators.windows.folds.folds import Fold, WindowResult
from streamweave_lab.operators.windows.folds.reads import (
    folds_by_arrival,
    goes_by_arrival,
    may_keep_items,
    order_remedy,
    ranks_items,
    reads_of,
)
from streamweave_lab.operators.windows.folds.result_rows import RowLayout, learned_by_all
from streamweave_lab.operators.windows.folds.several import HasAggregates
from streamweave_lab.operators.windows.folds.with_settings import bound_fold
from streamweave_lab.operators.windows.late_rule import LateRule
from streamweave_lab.operators.windows.on_columns.needs import WINDOW_KERNELS, has_kernels, why_rows
from streamweave_lab.operators.windows.options import (
    checked_early,
    checked_empty_for,
    checked_how,
    checked_lateness,
    granularity_of,
    is_same_size,
)
from streamweave_lab.operators.windows.other_aggregates import open_starts, with_other_aggregates
from streamweave_lab.operators.windows.processing_time import ProcessingTimeState
from streamweave_lab.operators.windows.quiet_keys import QuietKeys
from streamweave_lab.operators.windows.sessions.closed_sessions import ClosedSessions
from streamweave_lab.operators.windows.sessions.session import SessionState
from streamweave_lab.operators.windows.sizes import Counting, ProcessingTime, Session, Size, Sliding, Tumbling
from streamweave_lab.operators.windows.slices.merging import merges_slices
from streamweave_lab.operators.windows.slices.state import SlicedState
from streamweave_lab.operators.windows.sliding import MANY_WINDOWS, SlidingState
from streamweave_lab.operators.windows.split_results import warn_of_split_result
from streamweave_lab.operators.windows.tumbling import TumblingState
from streamweave_lab.operators.windows.window_state import Pane, WindowOptions, WindowState

# The key, the value of a fold, and the item. The bound and default let type checkers accept lambdas without types.
K = TypeVar("K", bound=Any, default=Any)
V = TypeVar("V", bound=Any, default=Any)
J = TypeVar("J", bound=Any, default=Any)

_STATE_CLASSES: dict[type, type[WindowState]] = {
    Tumbling: TumblingState,
    Calendar: TumblingState,
    Sliding: SlidingState,
    Session: SessionState,
    Counting: CountingState,
    ProcessingTime: ProcessingTimeState,
}
_WAITS_FOR: dict[type, Literal["clock"] | None] = {ProcessingTime: "clock", Counting: None}
"""What closes the windows of the sizes that do not go by event time."""

_CLOSE_BY_TIME = "give it expire_after=, or use sw.Session; both close the windows of quiet keys"


class Window(Step[I_contra, O_co], ExpiringNode, TakesColumns, TakesSettings, SendsVersions, HasAggregates):
    """Groups the items of each key into windows, and sends a result for each group.

        sw.Window("stats", {"mean": sw.mean("temp"), "n": sw.count()}, sw.Tumbling(seconds=300), key="sensor")

    `how` makes the result. Folds such as `sw.count()`, `sw.mean("temp")` and `sw.fold(initial, f)` keep no items. A
    dict of folds sends flat rows: dicts with the key's columns, `start` and `end` as datetimes, and the aggregates. A
    single fold sends `WindowResult(key, start, end, value)`, with times in seconds. Or `how` is a function of a
    `Pane(key, start, end, items)`, and what it returns is sent as it is.
    The datetimes in flat rows are in UTC, unless `size` has a zone.

    `key` is a field name, a list of names or a function; the column of a function is `key`. Without it there is one
    pane for each window, with the key None. Items whose key is missing form one group.

    `size` says which items belong together. `Tumbling("1min")`, `Calendar("month")`, `Sliding("1h", every="1min")` and
    `Session("10min")` go by event time; `Counting(100)` and `ProcessingTime(5)` do not need it.

    By event time, a pane is sent when the frontier reaches the end of its window, or when all inputs have ended.
    Earlier windows come first, and then keys in the order in which they arrived. The event time of a result is the last
    instant of its window, so a window further down puts it into the same interval. To close windows by the clock when
    no items come, call `advance_when_silent` of the source.

    An item is late, and leaves by `late`, if the frontier has reached the end of its window plus `allowed_lateness`
    seconds; to be behind the frontier is not enough. If `late` is not drawn to a node, late items are dropped, counted
    in the node's `late` and `dropped`, and reported once by the event `node.late_dropped`. An item of several sliding
    windows is late if it is too late for all of them. If it is too late only for the first ones, it is in the others
    and counts as `partly_late` in the Status; an `allowed_lateness` as long as the disorder of the stream avoids that.

    If an item arrives after its window was sent, but within `allowed_lateness`, its pane is sent again, with the item
    in it. A session that is sent again may have grown at both ends, and replaces all those that it was made of. The
    frontier promised downstream waits meanwhile, so the new results are not late there.

    `early=5` sends the panes that have changed every 5 seconds of processing time, before they are due. Early results
    look like the others, and each pane is sent again when it is due, even if it has not changed since. So the last
    result with the same key and start is the valid one; for sessions, the last one that contains the others. The clock
    decides which early results there are, but does not change the due ones.

    `final=True` sends each pane only once, when `allowed_lateness` is over, so that later nodes can add the results up.
    Otherwise the start warns of each later node that does not replace results by a key; `final=False` turns that off.
    Behind the results of folds, a `Table` takes each old version back. `Session` and `Counting` give it no key.

    `empty_for="1h"` also sends the empty panes of a key that has gone quiet, until an hour after the end of its last
    window with items. Their count and sum are 0, and their mean is None. When the input ends, a key gets none for a
    window that ends after both the newest event time and its own last window. Sessions have no empty panes. When the
    hour is over, the key is forgotten until its next item. A late item within `allowed_lateness` corrects an empty
    window, but adds no empty windows for the past. Empty windows are sent only while event time advances, through the
    items of other keys or through `advance_when_silent`.

    `expire_after` is for `Counting` windows. If a key has had no item for that many seconds of the run's clock, its
    pane is sent with the items that it has. With `expire_by="event_time"` they are seconds of event time.

    A run can resume with an aggregate added to a dict of them, or removed from it. The others keep their state. In a
    pane that was open, the added one has only the items since the resume. Without any, it has its value for no items,
    such as a count of 0 or a mean of None; if the `result` of your own fold fails for no items, it is None.

    An item on which `key` or the fold raises leaves by `error`, and so does one that needs an event time and has none;
    its pane stays as it was, in all aggregates. A pane whose result cannot be made leaves by `error` as a whole.

    Raises: GraphError if `how` is none of the above, or two columns have the same name; if `allowed_lateness` is
    negative or not finite, or the size does not go by event time; if `early` or `empty_for` is not more than 0;
    if both `early` and `final=True` are given; or if another size than `Counting` has `expire_after`.
    """

    cut_short_at_end = True  # tells the engine that the end of the input sends incomplete results
    _aggregates_argument = "how"
    _partly_late_elsewhere = 0
    """The `partly_late` of the other shards, in a node that `gathered` has made."""

    late: Out[I_contra]

    # A Graph tries these signatures in turn with the arguments it is given, so the more specific ones come first.
    @overload
    def __init__(
        self,
        name: str,
        how: Callable[[Pane[K, I_contra]], O_co],
        size: Size,
        *,
        key: Callable[[I_contra], K],
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None: ...
    @overload
    def __init__(
        self,
        name: str,
        how: Callable[[Pane[None, I_contra]], O_co],
        size: Size,
        *,
        key: None = None,
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None: ...
    @overload
    def __init__(
        self: Window[J, WindowResult[K, V]],
        name: str,
        how: Fold[J, V],
        size: Size,
        *,
        key: Callable[[J], K],
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None: ...
    @overload
    def __init__(
        self: Window[J, WindowResult[None, V]],
        name: str,
        how: Fold[J, V],
        size: Size,
        *,
        key: None = None,
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None: ...
    @overload
    def __init__(
        self: Window[J, dict[str, Any]],
        name: str,
        how: Mapping[str, Fold[J, Any]],
        size: Size,
        *,
        key: Callable[[J], Any] | Names | None = None,
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None: ...
    @overload
    def __init__(
        self: Window[J, WindowResult[Any, V]],
        name: str,
        how: Fold[J, V],
        size: Size,
        *,
        key: Names,
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None: ...
    @overload
    def __init__(
        self: Window[J, V],
        name: str,
        how: Callable[[Pane[Any, J]], V],
        size: Size,
        *,
        key: Names,
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None: ...
    def __init__(
        self,
        name: str,
        how: Any,
        size: Size,
        *,
        key: Callable[[Any], Any] | Names | None = None,
        allowed_lateness: Duration = 0.0,
        early: Duration | None = None,
        final: bool | None = None,
        empty_for: Duration | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
    ) -> None:
        super().__init__(name)
        how = checked_how(self, how)
        key = picker(self, "key", key)
        layout = None
        if isinstance(how, Fold) and how.parts:  # a dict of folds, whose results are flat rows
            layout = RowLayout(self, how.parts, key, timed=True)
        if type(size) not in _STATE_CLASSES:
            raise GraphError(f"{self!r} needs a size such as Tumbling(seconds=60), not {show(size, 80)}")
        allowed_lateness = checked_lateness(self, size, allowed_lateness)
        early = checked_early(self, early, final)
        empty_for = checked_empty_for(self, size, empty_for)
        if expire_after is not None and not isinstance(size, Counting):
            raise GraphError(f"{self!r}: {size!r} closes its windows by itself; leave out expire_after=")
        self._set_key_expiry(expire_after, expire_by)
        self._is_sliced = isinstance(size, Sliding) and merges_slices(how)
        """Whether an item goes only into one short slice of time. Sliding windows are then merged from the slices."""
        # With slices, only the number of results grows with the overlap, so much more of it is affordable.
        costly_overlap = 10 * MANY_WINDOWS if self._is_sliced else MANY_WINDOWS
        if isinstance(size, Sliding) and size.overlap >= costly_overlap:
            warnings.warn(
                f"{self!r}: each item belongs to {size.overlap:,} windows, because windows of {size.seconds:g} s begin "
                f"every {size.every:g} s; that is much work for each item, so choose a greater every=",
                stacklevel=2,
            )
        self._size = size
        self._key = key
        self._final = final
        self._early = early
        # With final=True, the lateness is a `wait` before each result. Otherwise a result is corrected for that long.
        self._options = WindowOptions(
            size=size,
            how=how,
            key=key or no_key,
            allowed_lateness=0.0 if final else allowed_lateness,
            early=early is not None,
            layout=layout,
            wait=allowed_lateness if final else 0.0,
            empty_for=empty_for,
        )
        self._has_kernel = isinstance(size, Tumbling | Sliding) and has_kernels(how, WINDOW_KERNELS)
        """Whether NumPy can do its work on a batch of columns."""
        self._has_kernel |= isinstance(size, Session) and self._options.fits_packing
        # The engine reads these two: to place the watermarks of sources, and to advise a lag if items are late.
        self.window_granularity = granularity_of(size, allowed_lateness)
        self._late_rule = LateRule(size, allowed_lateness) if isinstance(size, Tumbling | Sliding | Session) else None
        if isinstance(size, Session) and (settings := settings_of(self)) and how.merge is None:
            raise GraphError(
                f"{self!r}: with these aggregates, sessions go through their items again when they merge, so they "
                f"cannot follow the setting {settings[0].name!r}; calculate a column with it in an Assign before them"
            )

    def __streamweave_facts__(self) -> Facts:
        how = self._options.how
        return Facts(
            reads=(Read(self._key, Use.KEY), *reads_of(how)),
            sends="values" if isinstance(how, Fold) and not may_keep_items(how) else "unknown",
            columns=self._options.layout.names if self._options.layout else None,
            resends=self._options.resends,
            result_key=self._result_key(),
            aggregates=how,
            converts_aggregates=True,
            lineage="windows",
            refuses_own=(Pane,),
            by_arrival=isinstance(self._size, Counting) or goes_by_arrival(how),
            order_remedy="" if isinstance(self._size, Counting) else order_remedy(how),
            ranks=ranks_items(how),
            sorts=type(self._size) not in _WAITS_FOR,
            changes_in_place=isinstance(how, Fold) and how.changes_in_place,
            initials=lambda: {"the aggregate": how} if isinstance(how, Fold) else {},
            waits_for=_WAITS_FOR.get(type(self._size), "frontier"),
            owed=self._results_owed,
            counters={"partly_late": lambda: self.partly_late},
            traits=("makes windows",),
            state=StateFacts(
                lambda: self._state.entry_count(),
                "pane" if isinstance(self._size, Tumbling | Sliding) else "key",
                _CLOSE_BY_TIME
                if isinstance(self._size, Counting) and self._key and not self._idle_key_seconds
                else None,
                self._size.seconds if isinstance(self._size, Tumbling | Sliding) else self._idle_key_seconds or 0.0,
            ),
            expires_by_event_time=self._expires_by_event_time,
        )

    def _bind_expressions(self, bind: Bind) -> None:
        self._options = replace(self._options, how=bound_fold(self._options.how, bind))
        if (state := getattr(self, "_state", None)) is not None:  # missing until a run has called `opened`
            state.continue_with(self._options)

    def opened(self) -> None:
        """Start without windows."""
        super().opened()
        self._saved_size = repr(self._size)
        """The size as text for snapshots. After a resume it keeps the spelling of the checkpoint."""
        self._resumed = False
        """True from `restore` until the next batch."""
        state_class = SlicedState if self._is_sliced else _STATE_CLASSES[type(self._size)]
        self._state = state_class(self, self._options)
        self._early_at: float | None = None
        """When the next early results are due, by the node's clock; None if no timer is set."""
        self._order_check: ArrivalOrder | None = None
        """Warns if `sw.first` or `sw.last` get items out of time order. The object tests false once it has warned."""
        if isinstance(self._size, Tumbling | Sliding) and folds_by_arrival(self._options.how):
            self._order_check = ArrivalOrder(self, self._options)

    def _versions(self) -> Versions:
        options, layout = self._options, self._options.layout
        return Versions(
            ("key",) if layout is None else layout.keys,
            ("value",) if layout is None else {*layout.names} - {"start", "end"},
            of_windows=True,
            window_options=tuple(name for name in ("early", "allowed_lateness") if getattr(options, name)),
            merges=isinstance(self._size, Session),
            is_meant=self._final is not None,
        )

    def _result_key(self) -> tuple[str, ...] | None:
        """Return the fields that identify a result. Sessions merge, and counted windows may share their start."""
        if isinstance(self._size, Session | Counting) or not isinstance(self._options.how, Fold):
            return None
        return (*(self._options.layout.keys if self._options.layout else ("key",)), "start")

    @property
    def judges_rows(self) -> bool:  # type: ignore[override]  # a plain attribute in Node
        """Whether it can tell from each item's time if it is late, and needs no watermark at each window end.

        Tumbling and sliced windows can, unless they have an allowed_lateness.
        """
        allows_lateness = self._options.allowed_lateness or self._options.wait
        return (isinstance(self._size, Tumbling) or self._is_sliced) and not allows_lateness

    @property
    def partly_late(self) -> int:
        """How many items were too late for some of their windows, but not for all, since this run began or resumed."""
        state: WindowState | None = getattr(self, "_state", None)  # missing until a run has called `opened`
        return self._partly_late_elsewhere + (0 if state is None else state.partly_late)

    def _results_owed(self, ends: bool) -> int:
        """Return about how many results are due and not sent yet; if the input `ends`, with those of open windows."""
        state: WindowState | None = getattr(self, "_state", None)
        if state is None:
            return 0
        being_sent = max(0, state.panes_to_send)
        return being_sent + state.open_panes() if ends else being_sent

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a copy of this node, which is the first of `parts`, with the counts of all these shards."""
        whole = super().gathered(parts)
        whole.holds = sum(part.holds for part in parts)
        whole._partly_late_elsewhere = sum(part.partly_late for part in parts) - self.partly_late
        return whole

    def on_batch(self, port: str, batch: Batch) -> None:
        """Put each item into its panes."""
        self._prepare_window_batch(batch.items, batch.times)
        self._state.take(batch)
        if self._order_check and batch.times:
            self._order_check.watch(batch.items, batch.times)

    def _prepare_window_batch(self, items: Sequence[Any], times: Sequence[float] | None) -> None:
        """Do what must precede a batch: finish a resume, learn the columns of results, set the early timer."""
        if self._resumed:
            self._resumed = False
            self._state.send_unsent()
            # The outbox is the engine's side of this node. It knows the frontier that the earlier run promised
            # downstream, and whether that run sent unfinished windows when its input ended.
            promised = getattr(self._outbox, "promised", -math.inf)
            self._state.keep_closed(promised)
            if times and getattr(self._outbox, "was_cut_short", False):
                warn_of_split_result(self, self._size, times[0], promised)
        if self._state.row_maker:  # it makes the flat rows for a dict of folds
            self._state.row_maker.learn(items)
        self._set_early_wakeup()

    def _fields_needed(self) -> frozenset[str] | str:
        """Return the fields that it reads from columns, or a text that says why it needs rows."""
        size, how = self._size, self._options.how
        if not isinstance(how, Fold):
            return "its function is given the items of each pane"
        if isinstance(size, Session) and how.merge is None:
            return "Session windows keep their items for these aggregates"
        if isinstance(size, Sliding) and size.overlap >= MANY_WINDOWS and not self._is_sliced:
            return f"each item is in {size.overlap:,} windows"
        if reason := why_rows(how, self._key, has_kernel=self._has_kernel):
            return reason
        if isinstance(size, Sliding) and not self._has_kernel:
            return "an aggregate has a list instead of one name"
        return super()._fields_needed()

    @property
    def _has_results_as_columns(self) -> bool:
        return self._has_kernel and self._options.fits_columns

    def _take_columns(self, columns: Any, times: Any) -> None:
        """Do with a batch of columns what `on_batch` does with rows. The imports are here as they load NumPy."""
        from streamweave_lab.operators.windows.on_columns.arrival_order import watch_columns
        from streamweave_lab.operators.windows.on_columns.taking import is_quicker_as_rows, take_columns

        self._state.sends_columns = self._has_results_as_columns
        if not self._has_kernel or is_quicker_as_rows(self._state, len(columns)):
            self._state.needed_rows.give(self, columns, times)
            return
        self._prepare_window_batch(columns, times)
        take_columns(self._state, columns, times)
        if self._order_check:
            watch_columns(self._order_check, columns, times)

    def advanced(self, frontier: float) -> None:
        """Send the panes that are due."""
        self._state.advance(frontier)
        if self._order_check:
            self._order_check.advance(frontier)
        if self._event_expiry:  # not by `frontier_out`, which the panes of idle keys hold back
            do_in_turns(self, self._event_expiry.expiring(frontier))

    def _drop_idle_key(self, key: Any) -> bool:
        return cast(CountingState, self._state).close_pane(key)

    def finished(self) -> None:
        """Send every pane that was not sent yet."""
        self._state.finish()

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier to promise downstream. It stays behind while an earlier result may still be sent."""
        # `reached` subtracts the wait of final=True.
        return self._state.frontier_out(self._state.reached(frontier))

    def _watermark_before(self, time: float) -> float:
        """Return the watermark before a result of this event time, if the frontier passed through every instant."""
        if type(time) is BehindTime:  # a late or refused item
            return time.watermark
        if isinstance(self._size, Session):
            time -= self._options.allowed_lateness
        return self._state.frontier_out(min(last_instant(time), self._state.reached(self._state._frontier_of_node)))

    def woken(self, now: float) -> None:
        """Send the panes that are due by the clock, and early results if it is time for them."""
        self._state.send_unsent()
        self._state.woken(now)
        if self._early_at is not None and now >= self._early_at:
            self._early_at = None
            self._state.send_early()
        super().woken(now)

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the open windows their meaning; none while there are no windows.

        They are saved with the state, so that a resumed run notices if they have changed.
        """
        state: WindowState | None = getattr(self, "_state", None)
        if state is not None and state.is_empty() and not state.has_quiet_keys and not state.unsent:
            return {}
        how = self._options.how
        arguments: dict[str, object] = {
            "how": how if isinstance(how, Fold) else "a function of a pane",
            "key": self._key,
        }
        if isinstance(self._size, Session) and isinstance(how, Fold):
            arguments["merge"] = "no" if how.merge is None else "yes"  # without merge, sessions also keep their items
        return arguments

    def prepare_snapshot(self) -> Iterator[None]:
        """Unpack what is held in arrays, piece by piece. A subclass may prepare more."""
        return self._state.unpacking()

    def _state_views(self) -> Iterable[StateView]:
        return self._state.state_views()

    def _state_tables(self) -> Sequence[StateTable]:
        deque(self._state.unpacking(), maxlen=0)
        memory = self._state.key_memory  # about keys without panes: their closed sessions, or what `empty_for` needs
        tables = self._state.tables() if memory is None else [*self._state.tables(), memory.table]
        return [*tables, self._key_ages.ages] if self._key_ages else tables

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return the open windows, and how far event time has advanced."""
        deque(self._state.unpacking(), maxlen=0)
        rows = {"rows": self._state.row_maker.snapshot()} if self._state.row_maker else {}
        memory = self._state.key_memory.snapshot() if self._state.key_memory else {}
        unsent = {"unsent": self._state.unsent} if self._state.unsent else {}
        ages = {"ages": self._key_ages.snapshot()} if self._key_ages else {}
        return {"size": self._saved_size, "open": self._state.snapshot(), **rows, **memory, **unsent, **ages}

    def restore(self, state: Any) -> None:
        """Continue with these windows. Raises: StateError if they had another size."""
        if not is_same_size(state["size"], self._saved_size):
            raise StateError(
                f"{self.name}: its saved windows have the size {state['size']} and cannot continue as {self._size!r}; "
                f"draw the old size again, or give the node another name and pass allow_changed=True to start it empty"
            )
        self._saved_size = state["size"]
        self._state.restore(own_state(state["open"]))
        if self._state.row_maker:
            self._state.row_maker.restore(state.get("rows"))
        if self._state.key_memory:
            self._state.key_memory.restore(state)
        if self._key_ages:
            (panes,) = self._state.tables()
            self._key_ages.restore(state.get("ages"), panes.values)
        self._resumed = True
        if "unsent" in state:
            self._state.unsent = copy_state(state["unsent"])
            self.wake_at(self.clock.now())
        if self.holds:  # `holds` counts the items in open windows
            self._set_early_wakeup()

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Divide the snapshots of the old shards by key, and return a snapshot for each new shard."""
        size = repr(self._size)
        for state in states:
            if not is_same_size(state["size"], size):
                return dict.fromkeys(deal.shards, state)  # `restore` refuses it, and says why
        # Each new shard gets all that the old ones have learned about the columns of results.
        rows = {"rows": learned_by_all(state.get("rows") for state in states)} if self._options.layout else {}
        open_by_shard = _STATE_CLASSES[type(self._size)].dealt([state["open"] for state in states], deal)
        memory_class = ClosedSessions if isinstance(self._size, Session) else QuietKeys
        memory = memory_class.dealt(states, deal)
        for shard, panes in deal.lists([state.get("unsent", ()) for state in states], key_of=itemgetter(0)).items():
            if panes:
                memory[shard] = {**memory[shard], "unsent": panes}
        if all("ages" in state for state in states):
            ages = dealt_ages([state["ages"] for state in states], deal)
            memory = {shard: {**memory[shard], "ages": ages[shard]} for shard in deal.shards}
        return {shard: {"size": size, "open": own, **rows, **memory[shard]} for shard, own in open_by_shard.items()}

    def _can_convert(self, state: Any, old: Collection[str], made_with: Mapping[str, Any]) -> bool:
        if not is_same_size(state["size"], repr(self._size)):
            return False
        # Sessions that have not kept their items can continue only the aggregates that merge.
        staying = (part for name, part in self._options.how.parts.items() if name in old)
        return not isinstance(self._size, Session) or _kept_items(made_with) or all(part.merge for part in staying)

    def _with_aggregates(self, state: Any, old: Sequence[str], made_with: Mapping[str, Any]) -> Any:
        return with_other_aggregates(self, self._options, state, old, kept_items=_kept_items(made_with))

    def _open_starts(self, state: Any) -> tuple[float, float] | None:
        return open_starts(self._size, state)

    def _completeness(self, resume: str, complete_from: float | None) -> str:
        if complete_from == -math.inf:
            return "no window was open, so it is complete in all further ones"
        lack = f"it has only the items since {resume}"
        if complete_from is None:
            return f"it is complete from each key's next window on; in the open ones {lack}"
        kind = "sessions" if isinstance(self._size, Session) else "windows"
        return f"it is complete in {kind} that start at {instant(complete_from)} or later; in earlier ones {lack}"

    def _set_early_wakeup(self) -> None:
        """Set the timer for early results, if they are wanted and it is not set yet."""
        if self._early is not None and self._early_at is None:
            self._early_at = self.clock.now() + self._early
            self.wake_at(self._early_at)


def _kept_items(made_with: Mapping[str, Any]) -> bool:
    """Return whether sessions have kept their items, by the saved descriptions of a Window's arguments."""
    return "no" in made_with.get("merge", ())
