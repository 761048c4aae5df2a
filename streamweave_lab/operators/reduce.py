"""Reduce, which keeps a running value for every key, and TopK, which keeps the best items of every key.

Both keep their state in a dict by key, which `_keep_by_key` of the base class `ExpiringNode` wraps as `_key_table`. To
"touch" a key is to note that it was used. There are two such notes:

- `_key_table.toucher()` gives a function that marks a key for the next checkpoint, which saves only the changed keys.
- `_touching_keys` wraps the key function for `expire_after`, which forgets idle keys. Snapshots then have their ages.

A fold is an aggregate such as `sw.mean("temp")`; a shard is one of several copies of the graph, each with a part of the
keys. `_logic` is the user's function with the configuration bound, or the step of the fold.

Reduce has one loop for each kind of value: numbers, other values, and folds. They run for every item and are measured
by benchmarks, so they repeat code where a call would cost time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Mapping, Sequence
from copy import deepcopy
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, Self, overload

from typing_extensions import TypeVar

from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.checks.user_functions import function_name
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.picking import Names, expression_of, may_be_mistaken_text, picker
from streamweave_lab.graph.fields.settings import Bind
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import I_contra, O_co
from streamweave_lab.graph.values.comparing import warn_if_texts_misordered
from streamweave_lab.graph.values.ordering import UnorderedError, check_order, check_orders
from streamweave_lab.operators.combining.holding import check_at_least_one
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.so_far import so_far
from streamweave_lab.operators.function_base import NOT_VALUES, C, Failed, FunctionNode, check_key, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpiringNode
from streamweave_lab.operators.values.copies import (
    PIECE,
    copy_state,
    returns_copy,
)
from streamweave_lab.operators.values.sent_copies import SentCopies
from streamweave_lab.operators.values.tabular import Tabular
from streamweave_lab.operators.values.value_shapes import SCALARS
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.reads import may_keep_items, reads_of
from streamweave_lab.operators.windows.folds.result_rows import RowLayout, RowMaker
from streamweave_lab.operators.windows.folds.several import combined, refuse_uncalled
from streamweave_lab.operators.windows.folds.with_settings import bound_fold

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config

T = TypeVar("T", bound=Any, default=Any)
K = TypeVar("K", bound=Any, default=Any)

_NOT_GIVEN: Any = object()


class _NoInitialError(GraphError, TypeError):
    """A TypeError too, as for any argument that is missing."""


class Reduce(Step[I_contra, O_co], FunctionNode, ExpiringNode):
    """Keeps a value for every key, and sends each new one: `value = f(value, item)`, beginning with `initial`.

        sw.Reduce("total", lambda total, n: total + n, initial=0)  # 1, 2, 3 → 1, 3, 6
        sw.Reduce("so_far", {"mean": sw.mean("temp"), "n": sw.count()}, key="sensor")

    `key` is a field name, a list of names, or a function whose results can be hashed; without it there is one value for
    all items. Only the value is sent, with the item's event time, so let `f` put the key into it if you need it there.
    An item on which `f` or `key` raises leaves by `error`, and the value stays as it was.

    With a dict of folds in the place of `f` and `initial`, the node sends a flat row for each item: a dict with the
    key's columns and the aggregates so far, as a `Window` does. The column of a single fold is `value`.

    `f` may change the value in place and return it. The node sends a copy, whatever the value's class, which takes
    longer the more it contains. The event `node.value_shared` warns of a part that cannot be copied, such as a file,
    and of values that keep having more than about 5,000 entries. From then on only an outermost list, dict, set, deque
    or array is copied. With `sw.Fold(initial, f, result)` in the place of `f`, only `result(value)` is copied and sent.
    Checkpoints always have a complete copy. With `config=FlightsConfig` the node calls `f(value, item, config)` with
    the current configuration.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock.
    """

    keeps_times = True  # each result leaves at once, with the event time of its item
    one_value = True  # `f` gives one result, so generator functions are refused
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
    ) -> None: ...
    def __init__(
        self,
        name: str,
        f: Any,
        *,
        initial: Any = _NOT_GIVEN,
        key: Callable[[Any], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        config: type[Config] | None = None,
    ) -> None:
        super().__init__(name)
        self._key = picker(self, "key", key)
        self._set_key_expiry(expire_after)
        if isinstance(f, Fold | Mapping) and not callable(f):
            if initial is not _NOT_GIVEN or config is not None:
                raise GraphError(f"{self!r}: initial= and config= are for a function; leave them out with folds")
            parts = _named_folds(f)
            self._fold = combined(self, parts)
            self._row_layout = RowLayout(self, dict(parts), self._key, timed=False)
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
            lineage="running",
        )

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

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        # `_values` is a plain dict, in which look-ups are faster. `_first_values` stays empty. It only checks a new
        # key, and supplies its initial value.
        self._values: dict[Any, Any] = self._keep_by_key({}, self._fold.save if self._fold else None)
        self._first_values = Accumulators(self._fold.initial if self._fold else self._initial)
        self._sent_copies = SentCopies(self, at_any_cost=self._fold is not None)
        self._row_maker = self._row_layout.maker(copy=self._sent_copies.of) if self._row_layout else None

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
        """Continue with these values. They are copied, because the function may change them in place."""
        if self._row_maker and isinstance(state, list):
            state, row_maker_state = state
            self._row_maker.restore(row_maker_state)
        values = copy_state(self._load_key_ages(state))
        if self._fold and (load := self._fold.load):
            values = {key: load(value) for key, value in values.items()}
        self._values.update(values)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Update the value of each item's key, and send the new values."""
        if self._row_maker:
            self._send_rows(self._row_maker, batch)
            return
        key_of = self._touching_keys(self._key or no_key)
        if type(self._initial) in (int, float) and self._key_table.toucher() is None:
            out, failed = self._next_numbers(key_of, batch.items)
        else:
            out, failed = self._next_values(key_of, batch.items)
        if out and type(out[-1]) in NOT_VALUES:  # a function that returns coroutines does so for every item
            check_value(self, "f", out[-1])
        self.send("out", out, self._reject_failed(batch, failed) if failed else batch.times)

    def _next_numbers(self, key_of: Callable[[Any], Any], items: list[Any]) -> tuple[list[Any], Failed]:
        """Do what `_next_values` does, with a shorter loop for counts and sums that need not touch their keys."""
        f, values = self._logic, self._values
        out: list[Any] = []
        failed: Failed = []
        last_scalar_type = type(self._initial)
        remaining = iter(items)
        # The `try` is outside the item loop, for speed. After a failure, the loop continues with the next item.
        while True:
            try:
                for item in remaining:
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
                        else:
                            value = self._sent_copies.of(value)
                    out.append(value)
            except user_failure() as error:
                failed.append((len(out) + len(failed), error))
            else:
                return out, failed

    def _next_values(self, key_of: Callable[[Any], Any], items: list[Any]) -> tuple[list[Any], Failed]:
        """Update the value of each item's key. Return the values to send, and the indexes and errors of failed items.

        A value that could change later is sent as a copy. Scalars, and short tuples of scalars, need none.
        """
        f, values = self._logic, self._values
        out: list[Any] = []
        failed: Failed = []
        # The types of the last values that needed no copy. Comparing with one type is quicker than a look-up in a set.
        last_scalar_type: type = int
        last_tuple_type: Any = tuple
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
                    out.append(value)
                    continue
                # PIECE is the most entries that are copied for one item.
                if type(value) is last_tuple_type and len(value) <= PIECE:
                    for part in value:  # for a few parts, this takes half the time of `issuperset`
                        if type(part) not in SCALARS:
                            value = self._sent_copies.of(value)
                            break
                    out.append(value)
                elif type(value) in SCALARS:
                    last_scalar_type = type(value)
                    out.append(value)
                else:
                    sent = self._sent_copies.of(value)
                    out.append(sent)
                    if sent is value and isinstance(value, tuple) and not hasattr(value, "__dict__"):
                        last_tuple_type = type(value)
            except user_failure() as error:
                failed.append((len(out) + len(failed), error))
        return out, failed

    def _send_rows(self, maker: RowMaker, batch: Batch) -> None:
        """Add each item to the folds of its key, and send a row with their results so far."""
        maker.learn(batch.items)  # it finds the columns and types of the rows from the very first item
        step = self._logic
        make_row = maker.make
        key_of = self._touching_keys(self._key or no_key)
        values = self._values
        out: list[Any] = []
        failed: Failed = []
        touch = self._key_table.toucher()
        for item in batch.items:
            try:
                key = key_of(item)
                if touch is not None:
                    touch(key)
                accumulator = step(values.get(key) or self._first_values[key], item)
                out.append(make_row(key, accumulator))
                values[key] = accumulator
            except user_failure() as error:
                failed.append((len(out) + len(failed), error))
        self.send("out", out, self._reject_failed(batch, failed) if failed else batch.times)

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
        # deepcopy returns the same object if nothing in it can change. Then all keys may share it.
        if shared is None:
            shared = deepcopy(initial) is initial
        self.is_shared = shared

    def fresh(self) -> Self:
        """Return an empty dictionary with the same initial value."""
        return type(self)(self._initial, shared=self.is_shared)

    def __missing__(self, key: object) -> Any:
        check_key(key)
        return self._initial if self.is_shared else deepcopy(self._initial)


def no_key(_item: object) -> None:
    """Return None, the key of every item if the user gives no `key`."""


class Ranking(NamedTuple, Generic[K, T]):
    """The best items of one key so far, the best first."""

    key: K
    items: tuple[T, ...]


class TopK(Step[I_contra, Ranking[K, I_contra]], ExpiringNode, Tabular, Generic[I_contra, K]):
    """Keeps the `k` items with the greatest `by(item)` for each key, and sends each new `Ranking(key, items)`.

        sw.TopK("longest", 3, lambda flight: flight.distance, key=lambda flight: flight.carrier)

    A Ranking has the best item first; of equal items the earlier one. It is sent when an item enters it, with that
    item's event time. Without `key` there is one ranking for all items. Rankings are of the whole stream: for the best
    of each window use a `Window` with `lambda pane: heapq.nlargest(k, pane.items, by)`.

    An item on which `by` or `key` raises leaves by `error`, and so does one whose value cannot be ordered: None, NaN,
    or a value that cannot be compared with the others. If `by` is a name, missing values are skipped instead.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock.

    Raises: GraphError if `k` is less than 1.
    """

    @overload
    def __init__(
        self,
        name: str,
        k: int,
        by: Callable[[I_contra], Any] | Names,
        *,
        key: Callable[[I_contra], K] | Names,
        expire_after: Duration | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self: TopK[I_contra, None],
        name: str,
        k: int,
        by: Callable[[I_contra], Any] | Names,
        *,
        key: None = None,
        expire_after: Duration | None = None,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        k: int,
        by: Callable[[Any], Any] | Names,
        *,
        key: Callable[[Any], Any] | Names | None = None,
        expire_after: Duration | None = None,
    ) -> None:
        super().__init__(name)
        check_at_least_one(self, "k", k)
        by = picker(self, "by", by, needed=True)
        key = picker(self, "key", key)
        self._set_key_expiry(expire_after)
        self._k = k
        self._by = by
        self._key = key or no_key

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self.key_for("in"), Use.KEY), Read(self._by, Use.ORDERED)),
            sends="groups",
            drops="did not rank it among the best",
            lineage="kept items",
            keeps="best",
            contents=lambda: getattr(self, "_best", None),  # missing until a run has called `opened`
        )

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        # For each key two parallel tuples, worst first: the values of `by`, and their items.
        self._best: dict[Any, tuple[tuple[Any, ...], tuple[Any, ...]]] = self._keep_by_key({})

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send a ranking for each item that enters one."""
        out: list[Ranking[Any, Any]] = []
        indexes: list[int] = []
        key_of = self._touching_keys(self._key)
        for index, item in enumerate(batch.items):
            try:
                ranking = self._enter(key_of(item), item)
            except user_failure() as error:
                self.reject(item, error, batch.times[index] if batch.times else None)
                continue
            if ranking is not None:
                out.append(ranking)
                indexes.append(index)
        self.send("out", out, [batch.times[index] for index in indexes] if batch.times else None)

    def _describe_stored(self, stored: Any) -> Held:
        """Describe the ranking of a key, for users who inspect the state."""
        _, items = stored
        return Held(Items("in", reversed(items)), items=len(items))

    def _enter(self, key: Any, item: Any) -> Ranking[Any, Any] | None:
        """Put an item into the ranking of its key.

        Return the new ranking, or None if the item is not among the best.
        """
        value = self._by(item)
        if value is None and expression_of(self._by) is not None:  # a missing value of a named field
            return None
        if type(key) in NOT_VALUES:
            check_value(self, "key", key)
        if type(value) in NOT_VALUES:
            check_value(self, "by", value)
        check_order(value)
        values, items = self._best.get(key, ((), ()))
        # Numbers that were read as text sort wrongly ("10" < "9"), and the user is warned of that.
        if type(value) is str and values and may_be_mistaken_text(self._by):
            for ranked_value in (values[0], values[-1]):
                warn_if_texts_misordered(f"by={function_name(self._by)}", value, ranked_value)
        if len(values) == self._k and not values[0] < value:
            return None
        # Worst first. Of equal items the earlier ones are better, so the new one goes before them.
        index = bisect_left(values, value)
        values = (*values[:index], value, *values[index:])[-self._k :]
        items = (*items[:index], item, *items[index:])[-self._k :]
        self._key_table.set(key, (values, items))
        return Ranking(key, items[::-1])

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"k": self._k, "by": self._by, "key": self._key}  # a greater k would need items that were forgotten

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return None if self._key is no_key else self._key

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a node with the rankings of several shards."""
        merged = super().gathered(parts)
        merged._best = merged._keep_by_key({key: best for part in parts for key, best in part._best.items()})
        return merged

    @returns_copy
    def snapshot(self) -> Any:
        """Return the best items of each key."""
        return self._table_with_ages()

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        state = self._load_key_ages(state)
        self._best = self._keep_by_key(state.copy())
        for key, (values, items) in state.items():
            if not _are_ordered(values):  # earlier versions accepted such values, and no other item could pass them
                usable = [pair for pair in zip(values, items, strict=True) if _are_ordered(pair[:1])]
                usable.sort(key=itemgetter(0))
                self._best[key] = (tuple(value for value, _ in usable), tuple(item for _, item in usable))


def _are_ordered(values: tuple[Any, ...]) -> bool:
    """Return whether these values can be sorted: none is None or NaN, and they can be compared with each other."""
    try:
        check_orders([*values])
    except UnorderedError:
        return False
    return True
