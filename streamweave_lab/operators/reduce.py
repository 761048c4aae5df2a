"""Reduce, which keeps a running value for every key, and TopK, which keeps the best items."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Mapping, Sequence
from copy import copy, deepcopy
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, Self, overload

from typing_extensions import TypeVar

from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.checks.user_functions import function_name
from streamweave_lab.graph.fields.picking import Names, expression_of, may_be_mistaken_text, picker
from streamweave_lab.graph.items.copying import CONTAINER_TYPES
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import I_contra, O_co
from streamweave_lab.graph.values.comparing import doubt_order_of_texts
from streamweave_lab.graph.values.ordering import UnorderedError, check_order, check_orders
from streamweave_lab.operators.combining.holding import check_at_least_one
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.so_far import so_far
from streamweave_lab.operators.function_base import NOT_VALUES, C, Failed, FunctionNode, check_key, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpiringNode
from streamweave_lab.operators.values.copies import (
    PIECE,
    TooLargeError,
    copy_state,
    copy_to_send,
    mutable_parts,
    returns_copy,
    warn_of_shared_value,
)
from streamweave_lab.operators.values.tabular import Tabular
from streamweave_lab.operators.values.value_shapes import SCALARS
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.result_rows import RowLayout, RowMaker
from streamweave_lab.operators.windows.folds.several import combined, refuse_uncalled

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

    `f` may change the value in place and return it. The node sends a copy of whatever can change in it, which takes
    longer the more it contains. Objects of ordinary classes are sent as they are. Above about 1,000 entries only an
    outermost list, dict, set, deque or array is copied; the event `node.value_shared` warns if that is not enough.
    Checkpoints always have a complete copy. With `config=FlightsConfig` the node calls `f(value, item, config)` with
    the current configuration.

    `expire_after` forgets a key that has had no item for that many seconds of the run's clock.
    """

    keeps_times = True
    one_value = True
    _fold: Fold[Any, Any] | None = None
    _row_layout: RowLayout | None = None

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
            parts = (f.parts or {"value": f}) if isinstance(f, Fold) else f
            self._fold = combined(self, parts)
            self._row_layout = RowLayout(self, dict(parts), self._key, timed=False)
            self._set_logic(self._fold.step)
            return
        if initial is _NOT_GIVEN:
            refuse_uncalled(self, f)
        self._set_function(f, config)
        if initial is _NOT_GIVEN:
            raise _NoInitialError(f"{self!r}: a function needs the value to begin with, such as initial=0")
        self._initial = initial

    def _bind(self, config: Any) -> Callable[..., Any]:
        f = self._f
        return lambda value, item: f(value, item, config)

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        # Python looks up keys faster in a dict than in a subclass of it.
        self._values: dict[Any, Any] = self._keep_by_key({}, self._fold.save if self._fold else None)
        self._first_values = Accumulators(self._fold.initial if self._fold else self._initial)
        self._row_maker = self._row_layout and self._row_layout.maker(copies=True)
        self._has_warned_of_sharing = False

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved values their meaning; none while there are no values."""
        if vars(self).get("_values") == {}:
            return {}
        return {"f": self._fold or self._f, "key": self._key}

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        return self._key

    @returns_copy
    def snapshot(self) -> Any:
        """Return the value of each key."""
        if not self._row_maker or not self._values:
            return self._table_with_ages()
        return [self._table_with_ages(), self._row_maker.snapshot()]

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        dealt = super()._dealt([state[0] if isinstance(state, list) else state for state in states], deal)
        learned = [state[1] for state in states if isinstance(state, list)]
        return {shard: [state, learned[0]] for shard, state in dealt.items()} if learned else dealt

    def restore(self, state: Any) -> None:
        """Continue with these values. They are copied, because the function may change them in place."""
        if self._row_maker and isinstance(state, list):
            state, learned = state
            self._row_maker.restore(learned)
        values = copy_state(self._load_key_ages(state))
        if self._fold and (load := self._fold.load):
            values = {key: load(value) for key, value in values.items()}
        self._values.update(values)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Update the value of each item's key, and send the new values."""
        if self._row_maker:
            self._send_rows(self._row_maker, batch)
            return
        key = self._touching_keys(self._key or no_key)
        if type(self._initial) in (int, float) and self._key_table.toucher() is None:
            out, failed = self._next_numbers(key, batch.items)
        else:
            out, failed = self._next_values(key, batch.items)
        if out and type(out[-1]) in NOT_VALUES:  # a function that returns coroutines does so for every item
            check_value(self, "f", out[-1])
        self.send("out", out, self._reject_failed(batch, failed) if failed else batch.times)

    def _next_numbers(self, key: Callable[[Any], Any], items: list[Any]) -> tuple[list[Any], Failed]:
        """Do what `_next_values` does, for counts and sums. The word count needs this loop to be short."""
        f, values = self._logic, self._values
        out: list[Any] = []
        failed: Failed = []
        scalar = type(self._initial)
        rest = iter(items)
        while True:
            try:
                for item in rest:
                    k = key(item)
                    try:
                        before = values[k]
                    except KeyError:
                        before = self._initial if type(k) in SCALARS else self._first_values[k]
                    value = f(before, item)
                    values[k] = value
                    if type(value) is not scalar:
                        if type(value) in SCALARS:
                            scalar = type(value)
                        else:
                            value = self._copy_to_send(value, before)
                    out.append(value)
            except user_failure() as error:
                failed.append((len(out) + len(failed), error))
            else:
                return out, failed

    def _next_values(self, key: Callable[[Any], Any], items: list[Any]) -> tuple[list[Any], Failed]:
        """Update the value of each item's key. Return the values to send, and the places of the items that failed."""
        f, values = self._logic, self._values
        out: list[Any] = []
        failed: Failed = []
        scalar: type = int  # the type of the last value that needed no copy: quicker to check than a set of types
        flat: Any = tuple  # the same for tuples and named tuples, which need no copy if they hold only scalars
        initial = self._initial
        plain_keys = SCALARS if self._first_values.is_shared else ()  # new ones need neither a check nor a copy
        touch = self._key_table.toucher()
        for item in items:
            try:
                k = key(item)
                if touch is not None:  # first, because a function that fails may have changed the value
                    touch(k)
                try:
                    before = values[k]
                except KeyError:
                    before = initial if type(k) in plain_keys else self._first_values[k]
                values[k] = value = f(before, item)
                if type(value) is scalar:
                    out.append(value)
                    continue
                if type(value) is flat and len(value) <= PIECE:
                    for part in value:  # for a few parts, this takes half the time of `issuperset`
                        if type(part) not in SCALARS:
                            value = self._copy_to_send(value, before)
                            break
                    out.append(value)
                elif type(value) in SCALARS:
                    scalar = type(value)
                    out.append(value)
                else:
                    out.append(sent := self._copy_to_send(value, before))
                    if sent is value and isinstance(value, tuple) and not hasattr(value, "__dict__"):
                        flat = type(value)
            except user_failure() as error:
                failed.append((len(out) + len(failed), error))
        return out, failed

    def _send_rows(self, maker: RowMaker, batch: Batch) -> None:
        maker.learn(batch.items)
        step, make, key, values = self._logic, maker.make, self._touching_keys(self._key or no_key), self._values
        out: list[Any] = []
        failed: Failed = []
        touch = self._key_table.toucher()
        for item in batch.items:
            try:
                k = key(item)
                if touch is not None:
                    touch(k)
                seen = step(values.get(k) or self._first_values[k], item)
                out.append(make(k, seen))
                values[k] = seen
            except user_failure() as error:
                failed.append((len(out) + len(failed), error))
        self.send("out", out, self._reject_failed(batch, failed) if failed else batch.times)

    def _describe_stored(self, stored: Any) -> Held:
        return so_far(self._fold, stored) if self._fold else Held(stored)

    def _copy_to_send(self, value: Any, before: Any) -> Any:
        try:
            return copy_to_send(value)
        except TooLargeError:
            sent = copy(value) if value is before and type(value) in CONTAINER_TYPES else value
        if not self._has_warned_of_sharing and (sent is before or mutable_parts(sent) & mutable_parts(before)):
            self._has_warned_of_sharing = True
            warn_of_shared_value(self)
        return sent


class Accumulators(dict[Any, Any]):
    """Values by key. A key without a value has the initial value, of which each key gets its own copy."""

    def __init__(self, initial: Any, *, shared: bool | None = None) -> None:
        super().__init__()
        self._initial = initial
        # deepcopy returns the same object if nothing in it can change. Then all keys may share it.
        self.is_shared = deepcopy(initial) is initial if shared is None else shared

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
        self._k, self._by, self._key = k, by, key or no_key

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        # For each key the values of `by`, worst first, and the items.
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
        return Held(Items("in", reversed(stored[1])), None, len(stored[1]))

    def _enter(self, key: Any, item: Any) -> Ranking[Any, Any] | None:
        value = self._by(item)
        if value is None and expression_of(self._by) is not None:
            return None
        if type(key) in NOT_VALUES:
            check_value(self, "key", key)
        if type(value) in NOT_VALUES:
            check_value(self, "by", value)
        check_order(value)
        values, items = self._best.get(key, ((), ()))
        if type(value) is str and values and may_be_mistaken_text(self._by):
            for known in (values[0], values[-1]):
                doubt_order_of_texts(f"by={function_name(self._by)}", value, known)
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
        whole = super().gathered(parts)
        whole._best = whole._keep_by_key({key: best for part in parts for key, best in part._best.items()})
        return whole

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
                sound = [pair for pair in zip(values, items, strict=True) if _are_ordered(pair[:1])]
                sound.sort(key=itemgetter(0))
                self._best[key] = (tuple(value for value, _ in sound), tuple(item for _, item in sound))


def _are_ordered(values: tuple[Any, ...]) -> bool:
    try:
        check_orders([*values])
    except UnorderedError:
        return False
    return True
