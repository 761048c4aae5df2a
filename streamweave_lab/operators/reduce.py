"""Reduce, which keeps a running value for every key.

Read `on_batch` first. It chooses one of three loops: `_next_values` for a user's function, `_next_numbers` as a shorter
form of that, and `_next_rows` for folds, which are aggregates such as `sw.mean("temp")`. The loops run for every item,
so they repeat code where a call would cost time. Each calls `_logic`: the user's function with the configuration bound,
or the step of the fold. Batches of columns take another way, through `keyed/on_columns/`.

The values are in a dict by key, which the base class `ExpiringNode` wraps as `_key_table`. To "touch" a key is to note
that it was used. There are two such notes:

- `_key_table.toucher()` gives a function that marks a key for the next checkpoint, which saves only the changed keys.
- `_touching_keys` wraps the key function for `expire_after`, which forgets idle keys. Snapshots then have their ages.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import TYPE_CHECKING, Any, Literal, Self, cast, overload

from typing_extensions import TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import TakesChanges
from streamweave_lab.graph.copying.value_shapes import SCALARS, can_change
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.picking import Names, picker
from streamweave_lab.graph.fields.settings import Bind
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import each_item, item_failure, stopper_of
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.graph.port import I_contra, O_co
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.so_far import so_far
from streamweave_lab.operators.deep_copies.copies import PIECE, returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_converted, own_dict, own_state
from streamweave_lab.operators.deep_copies.sent_copies import SentCopies
from streamweave_lab.operators.function_base import NOT_VALUES, C, Failed, FunctionNode, check_key, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpireBy, keyed_state
from streamweave_lab.operators.keyed.on_columns.node import KeyedOnColumns
from streamweave_lab.operators.keyed.running_results import SendsRunningResults
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.reads import (
    goes_by_arrival,
    may_keep_items,
    order_remedy,
    ranks_items,
    reads_of,
)
from streamweave_lab.operators.windows.folds.result_rows import RowLayout, RowMaker
from streamweave_lab.operators.windows.folds.several import HasAggregates, combined, rearranging, refuse_uncalled
from streamweave_lab.operators.windows.folds.with_settings import bound_fold
from streamweave_lab.operators.windows.on_columns.needs import RUNNING_KERNELS, has_kernels, narrow_fields, why_rows

if TYPE_CHECKING:
    from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch

T = TypeVar("T", bound=Any, default=Any)

_NOT_GIVEN: Any = object()


class _NoInitialError(GraphError, TypeError):
    """A TypeError too, as for any argument that is missing."""


class Reduce(Step[I_contra, O_co], FunctionNode, KeyedOnColumns, SendsRunningResults, HasAggregates, TakesChanges):
    """Keeps a value for every key, and sends each new one: `value = f(value, item)`, beginning with `initial`.

        sw.Reduce("total", lambda total, n: total + n, initial=0)  # 1, 2, 3 → 1, 3, 6
        sw.Reduce("so_far", {"mean": sw.mean("temp"), "n": sw.count()}, key="sensor")

    `key` is a field name, a list of names, or a function whose results can be hashed; without it there is one value for
    all items. Only the value is sent, with the item's event time, so let `f` put the key into it if you need it there.
    An item on which `f` or `key` raises leaves by `error`, and the value stays as it was.

    With a dict of folds in the place of `f` and `initial`, the node sends a flat row for each item: a dict with the
    key's columns and the aggregates so far, as a `Window` does. The column of a single fold is `value`. A run can
    resume with an added or removed aggregate. The others keep their state, and an added one has only the items since.

    `f` may change the value in place and return it. The node sends a copy, whatever the value's class, which takes
    longer the more it contains. The event `node.value_shared` warns of a part that cannot be copied, such as a file,
    and of values that keep having more than about 5,000 entries. From then on only an outermost list, dict, set, deque
    or array is copied. With `sw.Fold(initial, f, result)` in the place of `f`, only `result(value)` is copied and sent.
    Checkpoints always have a complete copy. With `config=FlightsConfig` the node calls `f(value, item, config)` with
    the current configuration.

    Each value replaces the one before it of its key, so the start warns of a later node that would add up or rank them
    all. `final=False` says that you want every version there.

    Behind a `Table`, the node is SQL's GROUP BY: it takes back rows that are updated or deleted, deletes empty groups,
    and sends changes. Without `key` it always has one row. It then takes only `count`, `sum`, `mean`, `std`, `min`,
    `max` and `count_distinct`. Sums are exact, however many values have come and gone. The last three keep each
    distinct value.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock. With
    `expire_by="event_time"` they are seconds of event time, so that a backfill forgets as a live run would.
    """

    keeps_times = True  # each result leaves at once, with the event time of its item
    one_value = True  # `f` gives one result, so generator functions are refused
    _aggregates_argument = "f"
    _fold: Fold[Any, Any] | None = None
    """All folds combined into one; None if the node has a function instead."""
    _row_layout: RowLayout | None = None
    """The columns of the rows that are sent for folds; None if the node has a function."""

    @overload
    def __init__(
        self,
        name: str,
        f: Callable[[O_co, I_contra], O_co],
        *,
        initial: O_co,
        key: Callable[[I_contra], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        final: Literal[False] | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self,
        name: str,
        f: Callable[[O_co, I_contra, C], O_co],
        *,
        initial: O_co,
        key: Callable[[I_contra], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        final: Literal[False] | None = None,
        config: type[C],
    ) -> None: ...
    @overload
    def __init__(
        self: Reduce[T, dict[str, Any]],
        name: str,
        f: Mapping[str, Fold[T, Any]] | Fold[T, Any],
        *,
        key: Callable[[T], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        final: Literal[False] | None = None,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        f: Any,
        *,
        initial: Any = _NOT_GIVEN,
        key: Callable[[Any], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        expire_by: ExpireBy = "clock",
        final: Literal[False] | None = None,
        config: type[Config] | None = None,
    ) -> None:
        super().__init__(name)
        self._key = picker(self, "key", key)
        self._set_key_expiry(expire_after, expire_by)
        self._set_final(final)
        if isinstance(f, Fold | Mapping) and not callable(f):
            if initial is not _NOT_GIVEN or config is not None:
                raise GraphError(f"{self!r}: initial= and config= are for a function; leave them out with folds")
            parts = _named_folds(f)
            self._fold = combined(self, parts)
            self._row_layout = RowLayout(self, dict(parts), self._key, timed=False)
            self._takes_keyed = has_kernels(self._fold, RUNNING_KERNELS)
            self._set_logic(self._fold.step)
            return
        if initial is _NOT_GIVEN:
            refuse_uncalled(self, f)  # such as `sw.count` for `sw.count()`
        self._set_function(f, config)
        if initial is _NOT_GIVEN:
            raise _NoInitialError(f"{self!r}: a function needs the value to begin with, such as initial=0")
        self._initial = initial

    def __streamweave_facts__(self) -> Facts:
        reads = self._function_reads() if self.config_type else reads_of(self._fold or self._f)
        return Facts(
            reads=(Read(self._key, Use.KEY), *reads),
            sends="values" if self._fold and not may_keep_items(self._fold) else "unknown",
            columns=self._row_layout.names if self._row_layout else None,
            multiplies=False,
            aggregates=self._fold or self._f,
            converts_aggregates=True,
            sends_versions=True,
            result_key=self._row_layout.keys if self._row_layout else None,
            lineage="running",
            by_arrival=goes_by_arrival(self._fold),
            order_remedy=order_remedy(self._fold),
            ranks=ranks_items(self._fold),
            changes_in_place=self._fold.changes_in_place if self._fold else can_change(self._initial),
            initials=lambda: {"initial=": self._fold or self._initial},
            state=keyed_state(self, gathers=self._key is not None),
            expires_by_event_time=self._expires_by_event_time,
        )

    def _key_columns(self) -> Sequence[str]:
        return self._row_layout.keys if self._row_layout else ()

    def _for_changes(self) -> Node:
        from streamweave_lab.operators.changes.groups import RetractingReduce  # few graphs need it

        if self._fold is None:
            raise GraphError(
                f"{self!r}: a function cannot take back a row that is updated or deleted; on changes, give it "
                f'aggregates such as {{"total": sw.sum("price")}}'
            )
        if self._idle_key_seconds is not None:
            raise GraphError(f"{self!r}: on changes, a group goes with its last row; leave out expire_after=")
        retracting = RetractingReduce(self.name, self._fold, self._key)
        retracting._arguments = self._arguments
        return retracting

    def _bind(self, config: Any) -> Callable[..., Any]:
        """Return the user's function with `config` as its last argument."""
        f = self._f
        return lambda value, item: f(value, item, config)

    def _bind_expressions(self, bind: Bind) -> None:
        assert self._fold is not None  # noqa: S101 - only folds have expressions
        self._fold = bound_fold(self._fold, bind)
        self._set_logic(self._fold.step)
        if maker := getattr(self, "_row_maker", None):  # missing until a run has called `opened`
            maker.read_with(self._fold)

    # --- Items ---

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        # `_values` is a plain dict, in which look-ups are faster. `_first_values` stays empty. It only checks a new
        # key, and supplies its initial value.
        self._values: dict[Any, Any] = self._keep_by_key({}, self._fold.save if self._fold else None)
        self._first_values = Accumulators(self._fold.initial if self._fold else self._initial)
        self._sent_copies = SentCopies(self, at_any_cost=self._fold is not None)
        self._row_maker = self._row_layout.maker(copy=self._sent_copies.of) if self._row_layout else None

    def on_batch(self, port: str, batch: Batch) -> None:
        """Update the value of each item's key, and send the new values."""
        key_of = self._touching_keys(self._key or no_key, batch.times)
        self._sent_copies.note_items(batch.items)
        items = each_item(self, batch.items, batch.times)
        if self._row_maker:
            self._row_maker.learn(batch.items)  # it finds the columns and types of the rows from the very first item
            out, failed = self._next_rows(self._row_maker, key_of, items)
        elif type(self._initial) in (int, float) and self._key_table.toucher() is None:
            out, failed = self._next_numbers(key_of, items)
        else:
            out, failed = self._next_values(key_of, items)
        if out and type(out[-1]) in NOT_VALUES:  # a function that returns coroutines does so for every item
            check_value(self, "f", out[-1])
        self._send_outcome(batch, out, failed)

    def _next_values(self, key_of: Callable[[Any], Any], items: Iterator[Any]) -> tuple[list[Any], Failed]:
        """Update the value of each item's key. Return the values to send, and the indexes and errors of failed items.

        A value that could change later is sent as a copy. Scalars, and short tuples of scalars, need none.
        """
        f, values = self._logic, self._values
        out: list[Any] = []
        failed: Failed = []
        # The types of the last values that needed no copy. Comparing with one type is quicker than a look-up in a set.
        last_scalar_type: type = int
        last_tuple_type: Any = tuple
        copy_of = self._sent_copies.of
        initial = self._initial
        # A new key of these types can start from `initial` itself, without a check of the key or a copy of the value.
        plain_key_types = SCALARS if self._first_values.is_shared else ()
        touch = self._key_table.toucher()  # None if the next checkpoint saves all keys anyway
        for item in items:
            try:
                key = key_of(item)
                if touch is not None:  # first, because a function that fails may have changed the value
                    touch(key)
                try:
                    previous = values[key]
                except KeyError:
                    previous = initial if type(key) in plain_key_types else self._first_values[key]
                values[key] = value = f(previous, item)
                if type(value) is last_scalar_type:
                    pass  # the usual case, which needs no copy
                elif type(value) is last_tuple_type and len(value) <= PIECE:
                    for part in value:  # for a few parts, this takes half the time of `issuperset`
                        if type(part) not in SCALARS:
                            value = copy_of(value)
                            break
                elif type(value) in SCALARS:
                    last_scalar_type = type(value)
                elif value is NotImplemented:
                    self._refuse_not_implemented(key, previous, item)
                else:
                    value = copy_of(value)
                    if isinstance(value, tuple) and not hasattr(value, "__dict__"):  # such as a named tuple
                        last_tuple_type = type(value)
                out.append(value)
            except item_failure() as error:
                if not stopper_of(self).stops_at(item, error):
                    failed.append((len(out) + len(failed), error))
        return out, failed

    def _next_numbers(self, key_of: Callable[[Any], Any], items: Iterator[Any]) -> tuple[list[Any], Failed]:
        """Do what `_next_values` does, with a shorter loop for counts and sums that need not touch their keys."""
        f, values = self._logic, self._values
        out: list[Any] = []
        failed: Failed = []
        last_scalar_type = type(self._initial)
        # The `try` is outside the item loop, for speed. After a failure, the loop continues with the next item.
        while True:
            try:
                for item in items:
                    key = key_of(item)
                    try:
                        previous = values[key]
                    except KeyError:
                        previous = self._initial if type(key) in SCALARS else self._first_values[key]
                    value = f(previous, item)
                    values[key] = value
                    if type(value) is not last_scalar_type:
                        if type(value) in SCALARS:
                            last_scalar_type = type(value)
                        elif value is NotImplemented:
                            self._refuse_not_implemented(key, previous, item)
                        else:
                            value = self._sent_copies.of(value)
                    out.append(value)
            except item_failure() as error:
                if not stopper_of(self).stops_at(item, error):
                    failed.append((len(out) + len(failed), error))
            else:
                return out, failed

    def _refuse_not_implemented(self, key: Any, previous: Any, item: Any) -> None:
        """Give a key its value back, and raise the TypeError that a method such as `int.__add__` leaves to `+`."""
        self._values[key] = previous
        raise TypeError(
            f"the function of {self.name} returned NotImplemented for the types {type(previous).__name__} and "
            f"{type(item).__name__}; in the place of a method such as int.__add__, give operator.add or a lambda"
        )

    def _next_rows(
        self, maker: RowMaker, key_of: Callable[[Any], Any], items: Iterator[Any]
    ) -> tuple[list[Any], Failed]:
        """Add each item to the folds of its key. Return rows with their results so far, and the failed items."""
        step = self._logic
        make_row = maker.make
        values = self._values
        out: list[Any] = []
        failed: Failed = []
        touch = self._key_table.toucher()
        for item in items:
            try:
                key = key_of(item)
                if touch is not None:
                    touch(key)
                accumulator = step(values.get(key) or self._first_values[key], item)
                out.append(make_row(key, accumulator))
                values[key] = accumulator
            except item_failure() as error:
                if self._needed_rows:
                    self._needed_rows.make_whole()
                if not stopper_of(self).stops_at(item, error):
                    failed.append((len(out) + len(failed), error))
        return out, failed

    # --- Columns ---

    def _fields_needed(self) -> frozenset[str] | str:
        if self._fold is None:
            return "it has a function instead of aggregates such as sw.sum"
        return why_rows(self._fold, self._key, has_kernel=self._takes_keyed) or super()._fields_needed()

    def _ports_with_columns(self) -> Collection[str]:
        return ("out",) if self._takes_keyed else ()

    def _narrow_fields(self) -> Collection[str] | None:
        return narrow_fields(self._fold, self._key)

    def _take_keyed(self, batch: KeyedBatch) -> None:
        from streamweave_lab.operators.keyed.on_columns.running import running_rows  # it imports NumPy

        fold: Any = self._fold
        maker: Any = self._row_maker
        maker.learn(batch.columns)
        rows: Any = running_rows(batch, fold, self._key_table, maker, self._key_columns())
        self.send("out", rows, batch.times)

    # --- Checkpoints, shards and views of the state ---

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved values their meaning; none while there are no values."""
        if vars(self).get("_values") == {}:  # it is absent until the node is opened
            return {}
        return {"f": self._fold or self._f, "key": self._key}

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return the value of each key. With folds, return a list of that and what is known of the rows' columns."""
        if not self._row_maker or not self._values:
            return self._table_with_ages()
        return [self._table_with_ages(), self._row_maker.snapshot()]

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute snapshots, with or without the row maker's state, among the shards of `deal`."""
        tables = [state[0] if isinstance(state, list) else state for state in states]
        table_by_shard = super()._dealt(tables, deal)
        row_maker_states = [state[1] for state in states if isinstance(state, list)]
        if not row_maker_states:
            return table_by_shard
        return {shard: [table, row_maker_states[0]] for shard, table in table_by_shard.items()}

    def restore(self, state: Any) -> None:
        """Continue with these values. The function may change them in place."""
        if self._row_maker and isinstance(state, list):
            state, row_maker_state = state
            self._row_maker.restore(row_maker_state)
        values = own_state(self._load_key_ages(state))
        if self._fold and (load := self._fold.load):
            values = own_converted(values, load)
        self._values = self._keep_by_key(own_dict(values), self._key_table.save)

    def _with_aggregates(self, state: Any, old: Sequence[str], made_with: Mapping[str, Any]) -> Any:
        convert = rearranging(old, cast("Any", self._fold).parts)

        def converted(part: Any) -> Any:
            if isinstance(part, list | tuple):  # the table comes first, before the ages or what is known of columns
                return type(part)([converted(part[0]), *part[1:]])
            return {key: convert(saved) for key, saved in part.items()}

        return converted(state)

    def _completeness(self, resume: str, complete_from: float | None) -> str:
        return f"it is complete for new keys; for the others it has only the items since {resume}"

    def _describe_stored(self, stored: Any) -> Held:
        """Describe the value of a key, for users who inspect the state."""
        return so_far(self._fold, stored) if self._fold else Held(stored)


def _named_folds(folds: Fold[Any, Any] | Mapping[str, Fold[Any, Any]]) -> Mapping[str, Fold[Any, Any]]:
    """Return folds by the names of their columns. The column of a single fold is `value`."""
    if not isinstance(folds, Fold):
        return folds
    return folds.parts or {"value": folds}


class Accumulators(dict[Any, Any]):
    """Values by key. A key without a value has the initial value, of which each key gets its own copy."""

    def __init__(self, initial: Any, *, shared: bool | None = None) -> None:
        super().__init__()
        self._initial = initial
        self.is_shared = not can_change(initial) if shared is None else shared
        """Whether all keys have the same object at first."""

    def fresh(self) -> Self:
        """Return an empty dictionary with the same initial value."""
        return type(self)(self._initial, shared=self.is_shared)

    def __missing__(self, key: object) -> Any:
        check_key(key)
        return self._initial if self.is_shared else deepcopy(self._initial)


def no_key(_item: object) -> None:
    """Return None, the key of every item if the user gives no `key`."""
