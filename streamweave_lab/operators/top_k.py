"""TopK, which keeps the best items of every key, and Ranking, which it sends."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Sequence
from itertools import islice, pairwise
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, overload

from typing_extensions import TypeVar

from streamweave_lab.durations import Duration
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.checks.user_functions import function_name
from streamweave_lab.graph.facts import Facts, Read, State
from streamweave_lab.graph.fields.picking import Names, expression_of, may_be_mistaken_text, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import each_item, item_failure
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import I_contra
from streamweave_lab.graph.values.comparing import warn_if_texts_misordered
from streamweave_lab.graph.values.node_warnings import note_tie, wants_ties
from streamweave_lab.graph.values.ordering import UnorderedError, check_order, check_orders
from streamweave_lab.operators.combining.holding import check_at_least_one
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import keyed_state
from streamweave_lab.operators.keyed.on_columns.node import KeyedOnColumns
from streamweave_lab.operators.keyed.running_results import SendsRunningResults
from streamweave_lab.operators.keyed.standings import Entry, Standings
from streamweave_lab.operators.keyed.table import KeyedTable, Table
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.values.copies import returns_copy
from streamweave_lab.operators.values.restoring import own_dict, used_up
from streamweave_lab.operators.values.tabular import Tabular
from streamweave_lab.operators.windows.on_columns.few_rows import times_for

if TYPE_CHECKING:
    from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch

T = TypeVar("T", bound=Any, default=Any)
K = TypeVar("K", bound=Any, default=Any)


class Ranking(NamedTuple, Generic[K, T]):
    """The best items of one key so far, the best first."""

    key: K
    items: tuple[T, ...]


class TopK(Step[I_contra, Ranking[K, I_contra]], KeyedOnColumns, SendsRunningResults, Tabular, Generic[I_contra, K]):
    """Keeps the `k` items with the greatest `by(item)` for each key, and sends each new `Ranking(key, items)`.

        sw.TopK("longest", 3, lambda flight: flight.distance, key=lambda flight: flight.carrier)
        sw.TopK("best", 3, "points", unique="player")

    A Ranking has the best item first; of equal items the earlier one. It is sent when an item enters it, with that
    item's event time. Without `key` there is one ranking for all items. Rankings are of the whole stream: for the best
    of each window use a `Window` with `lambda pane: heapq.nlargest(k, pane.items, by)`.

    An item on which `by` or `key` raises leaves by `error`, and so does one whose value cannot be ordered: None, NaN,
    or a value that cannot be compared with the others. If `by` is a name, missing values are skipped instead.

    With `unique`, a name, a list of names or a function, an item replaces the one that arrived before it with the same
    value and key. So a player has one place, can fall back, and leaves the ranking if the named `by` is missing. Each
    change of the best sends a Ranking. The node then keeps the newest item of every player, and not only `k` items.

    Each Ranking replaces the one before it of its key, so the start warns of a later node that would add up or rank
    them all. `final=False` says that you want every version there.

    `expire_after` forgets a key, with all its items, that has had no item for that many seconds of the run's clock.

    Raises: GraphError if `k` is less than 1.
    """

    _unique: Callable[[Any], Any] | None = None
    _notes_ties = False

    @overload
    def __init__(
        self,
        name: str,
        k: int,
        by: Callable[[I_contra], Any] | Names,
        *,
        key: Callable[[I_contra], K] | Names,
        unique: Callable[[I_contra], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        final: Literal[False] | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self: TopK[I_contra, None],
        name: str,
        k: int,
        by: Callable[[I_contra], Any] | Names,
        *,
        key: None = None,
        unique: Callable[[I_contra], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        final: Literal[False] | None = None,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        k: int,
        by: Callable[[Any], Any] | Names,
        *,
        key: Callable[[Any], Any] | Names | None = None,
        unique: Callable[[I_contra], Hashable] | Names | None = None,
        expire_after: Duration | None = None,
        final: Literal[False] | None = None,
    ) -> None:
        super().__init__(name)
        check_at_least_one(self, "k", k)
        self._by = picker(self, "by", by, needed=True)
        key = picker(self, "key", key)
        self._unique = picker(self, "unique", unique)
        self._set_key_expiry(expire_after)
        self._set_final(final)
        self._k = k
        self._key = key or no_key

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self.key_for("in"), Use.KEY), Read(self._by, Use.ORDERED), Read(self._unique, Use.KEY)),
            sends="groups",
            drops="did not rank it among the best",
            sends_versions=True,
            lineage="kept items",
            by_arrival=self._unique is not None,
            ranks=True,
            unique=self._unique,
            keeps="best",
            contents=lambda: getattr(self, "_best", None),  # missing until a run has called `opened`
            state=self._ranked_state(),
        )

    def _ranked_state(self) -> State:
        if self._unique is None:
            return keyed_state(self, gathers=self._key is not no_key)
        remedy = "let key= name a period, such as the day, and give it expire_after="
        return State(lambda: len(self._newest), "item", None if self._idle_key_seconds else remedy)

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        # For each key two parallel tuples, worst first: the values of `by`, and their items.
        self._best: dict[Any, tuple[tuple[Any, ...], tuple[Any, ...]]] = self._keep_by_key({})
        self._newest = KeyedTable({}, form="items")
        """With `unique`: the entry of each (key, player). It is flat, so that a checkpoint writes only changed ones."""
        self._standings: dict[Any, Standings] = {}
        """The same entries by key, in order."""
        self._tie_breaker = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send a ranking for each item that enters one."""
        out: list[Ranking[Any, Any]] = []
        indexes: list[int] = []
        key_of = self._touching_keys(self._key)
        self._notes_ties = wants_ties()
        for index, item in enumerate(each_item(self, batch.items, batch.times)):
            try:
                ranking = self._enter(key_of(item), item)
            except item_failure() as error:
                self.reject(item, error, batch.times[index] if batch.times else None)
                continue
            if ranking is not None:
                out.append(ranking)
                indexes.append(index)
        self.send("out", out, [batch.times[index] for index in indexes] if batch.times else None)

    def _fields_needed(self) -> frozenset[str] | str:
        if self._unique is not None:
            return "with unique= it keeps an item of every player"
        if (by := expression_of(self._by)) is not None and by._is_tuple:
            return "by= is a list instead of one name"
        return super()._fields_needed()

    def _take_keyed(self, batch: KeyedBatch) -> None:
        """Make rows of only those items that enter a ranking."""
        from streamweave_lab.operators.keyed.on_columns.choosing import entering_rows  # it imports NumPy

        by: Any = expression_of(self._by)
        ranked = [self._best.get(key, ((), ()))[0] for key in batch.keys]
        columns, times = batch.at(entering_rows(batch, by, ranked, self._k))
        self.on_batch("in", Batch(columns.tolist(), times_for(self, times)))

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._standings, _describe_standings),) if self._unique else super()._state_views()

    def _describe_stored(self, stored: Any) -> Held:
        """Describe the ranking of a key, for users who inspect the state."""
        _, items = stored
        return Held(Items("in", reversed(items)), items=len(items))

    def _enter(self, key: Any, item: Any) -> Ranking[Any, Any] | None:
        """Put an item into the ranking of its key.

        Return the new ranking, or None if the best items stay the same.
        """
        value = self._by(item)
        if value is None and expression_of(self._by) is not None:  # a missing value of a named field
            return self._replace_item(key, self._unique(item), None, item) if self._unique else None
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
        if self._unique:
            return self._replace_item(key, self._unique(item), value, item)
        if len(values) == self._k and not values[0] < value:
            if self._notes_ties and value == values[0]:
                note_tie(item, items[0])
            return None
        # Worst first. Of equal items the earlier ones are better, so the new one goes before them.
        index = bisect_left(values, value)
        if self._notes_ties and index < len(values) and value == values[index]:
            note_tie(item, items[index])
        values = (*values[:index], value, *values[index:])[-self._k :]
        items = (*items[:index], item, *items[index:])[-self._k :]
        self._key_table.set(key, (values, items))
        return Ranking(key, items[::-1])

    def _replace_item(self, key: Any, player: Any, value: Any, item: Any) -> Ranking[Any, Any] | None:
        """Do what `_enter` does, and remove the player's earlier item. With the value None, only remove that."""
        if type(player) in NOT_VALUES:
            check_value(self, "unique", player)
        old = self._newest.values.get((key, player))
        new = None
        if value is not None:
            self._tie_breaker -= 1
            new = (value, self._tie_breaker, player, item)
            self._standings_of(key).add(new)  # first, because it may raise
            self._newest.set((key, player), new)
        elif not self._newest.remove((key, player)):
            return None
        standings = self._standings[key]
        # Both items are in the standings now, so the ranking changes only if one of them is among the best.
        is_changed = any(entry is old or entry is new for entry in islice(standings, self._k))
        if old is not None:
            standings.remove(old)
        if self._notes_ties and _has_tie(islice(standings, self._k + 1)):  # the next one may be as good as the last
            note_tie()
        if not is_changed:
            return None
        best = [*islice(standings, self._k)][::-1]
        items = tuple([item for _, _, _, item in best])
        self._key_table.set(key, (tuple([value for value, _, _, _ in best]), items))
        return Ranking(key, items[::-1])

    def _standings_of(self, key: Any) -> Standings:
        if key not in self._standings:
            self._standings[key] = Standings()
        return self._standings[key]

    def _drop_idle_key(self, key: Any) -> bool:
        for _, _, player, _ in self._standings.pop(key, ()):
            self._newest.remove((key, player))
        return super()._drop_idle_key(key)

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        # A greater k would need items that were forgotten.
        return {"k": self._k, "by": self._by, "key": self._key, "unique": self._unique}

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
        """Return the best items of each key. With `unique`, return a list of that and the entries of all players."""
        return [self._table_with_ages(), self._newest] if self._unique else self._table_with_ages()

    def _state_tables(self) -> Sequence[Table]:
        return (*super()._state_tables(), self._newest) if self._unique else super()._state_tables()

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        if not any(isinstance(state, list) for state in states):
            return super()._dealt(states, deal)
        best = super()._dealt([best for best, _ in states], deal)
        newest = deal.lists((newest for _, newest in states), lambda pair: pair[0][0])  # of ((key, player), entry)
        return {shard: [best[shard], newest[shard]] for shard in deal.shards}

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        if self._unique:
            if not isinstance(state, list):  # earlier versions did not note `unique` in `made_with`
                raise StateError(
                    f"{self.name}: its state was made without unique=; leave that out to continue, or give the node "
                    f"another name and pass allow_changed=True to start it without state"
                )
            state, newest = state
            self._restore_players(dict(used_up(newest)))
        state = self._load_key_ages(state)
        self._best = self._keep_by_key(own_dict(state))
        for key, (values, items) in state.items():
            if not _are_ordered(values):  # earlier versions accepted such values, and no other item could pass them
                usable = [pair for pair in zip(values, items, strict=True) if _are_ordered(pair[:1])]
                usable.sort(key=itemgetter(0))
                self._best[key] = (tuple(value for value, _ in usable), tuple(item for _, item in usable))

    def _restore_players(self, newest: dict[Any, Any]) -> None:
        self._newest = KeyedTable(newest, form="items")
        self._tie_breaker = min((number for _, number, _, _ in newest.values()), default=0)
        self._standings = {}
        for (key, _), entry in newest.items():
            self._standings_of(key).add(entry)


def _has_tie(entries: Iterable[Entry]) -> bool:
    return any(one[0] == other[0] for one, other in pairwise(entries))


def _describe_standings(standings: Standings) -> Held:
    return Held(Items("in", (item for _, _, _, item in standings)), items=len(standings))


def _are_ordered(values: tuple[Any, ...]) -> bool:
    """Return whether these values can be sorted: none is None or NaN, and they can be compared with each other."""
    try:
        check_orders([*values])
    except UnorderedError:
        return False
    return True
