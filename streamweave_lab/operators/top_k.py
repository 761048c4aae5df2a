"""TopK, which keeps the best items of every key.

A TopK keeps only `k` items of a key. If items replace each other, it leaves them to `keyed/players.py`.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Sequence
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Generic, Literal, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import TakesChanges
from streamweave_lab.graph.changes.row_change import row_key
from streamweave_lab.graph.checks.user_functions import function_name
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names, expression_of, may_be_mistaken_text, names_of, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import each_item, item_failure
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.graph.port import I_contra
from streamweave_lab.graph.values.comparing import warn_if_texts_misordered
from streamweave_lab.graph.values.node_warnings import note_tie, wants_ties
from streamweave_lab.graph.values.ordering import UnorderedError, check_order, check_orders
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.changes.placing import key_of_changes
from streamweave_lab.operators.combining.holding import check_at_least_one, do_in_turns
from streamweave_lab.operators.contents.facts import Due, Held, Items
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.contents.tabular import Tabular
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_dict, used_up
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import ExpireBy, keyed_state
from streamweave_lab.operators.keyed.on_columns.node import KeyedOnColumns
from streamweave_lab.operators.keyed.players import Players, dealt_players, three_parts
from streamweave_lab.operators.keyed.running_results import SendsRunningResults
from streamweave_lab.operators.keyed.standings import Ranking
from streamweave_lab.operators.keyed.table import StateTable
from streamweave_lab.operators.newest.node import KeepsNewest
from streamweave_lab.operators.newest.rule import Newest
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.windows.on_columns.few_rows import times_for

if TYPE_CHECKING:
    from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch

K = TypeVar("K", bound=Any, default=Any)

_NUMBERS = frozenset((int, float))


class TopK(
    Step[I_contra, Ranking[K, I_contra]],
    KeepsNewest,
    KeyedOnColumns,
    SendsRunningResults,
    Tabular,
    TakesChanges,
    Generic[I_contra, K],
):
    """Keeps the `k` items with the greatest `by(item)` for each key, and sends each new `Ranking(key, items)`.

        sw.TopK("longest", 3, lambda flight: flight.distance, key=lambda flight: flight.carrier)
        sw.TopK("best", 3, "points", unique="player")

    A Ranking has the best item first; of equal items the earlier one. It is sent when an item enters it, with that
    item's event time. Without `key` there is one ranking for all items. Rankings are of the whole stream: for the best
    of each window use a `Window` with `sw.top`.

    An item on which `by` or `key` raises leaves by `error`, and so does one whose value cannot be ordered: None, NaN,
    or a value that cannot be compared with the others. If `by` is a name, missing values are skipped instead.

    With `unique`, a name, a list of names or a function, an item replaces the one that arrived before it with the same
    value and key. So a player has one place, can fall back, and leaves the ranking if the named `by` is missing. Each
    change of the best sends a Ranking. The node then keeps the newest item of every player, and not only `k` items.
    `newest`, `delete` and `keep_deletes` then work as in `sw.Latest`, for each player of a key. Behind a `Table`, each
    row is such a player without `unique`, and a deleted row leaves the ranking.

    Each Ranking replaces the one before it of its key, so the start warns of a later node that would add up or rank
    them all. `final=False` says that you want every version there.

    `expire_after` forgets a key, with all its items, that has had no item for that many seconds of the run's clock, or
    of event time with `expire_by="event_time"`. With `unique` it forgets each idle player instead, and sends the
    Ranking if that changes it. The last Ranking of a key is then empty.

    Raises: GraphError if `k` is less than 1, or if `newest` or `delete` is given without `unique`.
    """

    _unique: Callable[[Any], Any] | None = None
    _players: Players | None = None
    """None unless the node is open, and its items replace each other."""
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
        expire_by: ExpireBy = "clock",
        newest: Newest = "arrival",
        delete: Callable[[I_contra], object] | str | None = None,
        keep_deletes: int = 100_000,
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
        expire_by: ExpireBy = "clock",
        newest: Newest = "arrival",
        delete: Callable[[I_contra], object] | str | None = None,
        keep_deletes: int = 100_000,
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
        expire_by: ExpireBy = "clock",
        newest: Newest = "arrival",
        delete: Callable[[I_contra], object] | str | None = None,
        keep_deletes: int = 100_000,
    ) -> None:
        super().__init__(name)
        check_at_least_one(self, "k", k)
        self._by = picker(self, "by", by, needed=True)
        key = picker(self, "key", key)
        self._unique = picker(self, "unique", unique)
        self._set_key_expiry(expire_after, expire_by)
        self._set_newest(newest, delete, keep_deletes)
        if unique is None and not self._newest_rule.is_plain:
            raise GraphError(
                f"{self!r}: newest= and delete= need to know which item is replaced; name that with unique="
            )
        self._set_final(final)
        self._k = k
        self._key = key or no_key

    def __streamweave_facts__(self) -> Facts:
        unique = None if self._incoming_changes else self._unique
        facts = Facts(
            reads=(Read(self._named_key, Use.KEY), Read(self._by, Use.ORDERED), Read(unique, Use.KEY)),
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
            expires_by_event_time=self._expires_by_event_time,
        )
        return self._newest_rule.added_to(facts, self._count_ignored)

    @property
    def _named_key(self) -> Callable[[Any], Any] | None:
        return None if self._key is no_key else self._key

    def _for_changes(self) -> Node:
        self._refuse_rule_for_changes()
        if self._unique is not None and names_of(self._unique) != (self._incoming_changes["in"].key or ()):
            raise GraphError(f"{self!r} gets changes, so each row has one place already; leave out unique=")
        self._unique = row_key
        return self

    def _ranked_state(self) -> StateFacts:
        if self._incoming_changes:
            return StateFacts(self._count_players, "row", keeps_for=inf)
        if self._unique is None:
            return keyed_state(self, gathers=self._key is not no_key)
        remedy = None if self._idle_key_seconds else "give it expire_after="
        return StateFacts(self._count_players, "item", remedy, self._idle_key_seconds or 0.0)

    def _count_players(self) -> int:
        return len(self._players.newest) if self._players else 0

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        # For each key two parallel tuples, worst first: the values of `by`, and their items.
        self._best: dict[Any, tuple[tuple[Any, ...], tuple[Any, ...]]] = self._keep_by_key({})
        self._players = Players(self, {}, {}) if self._unique else None

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send a ranking for each item that enters one."""
        self._notes_ties = wants_ties()
        if self._players is None:
            self._take_best(batch)
        elif self._incoming_changes:
            self._players.take_changes(batch)
        else:
            self._players.take_items(batch)

    def _take_best(self, batch: Batch) -> None:
        out: list[Ranking[Any, Any]] = []
        indexes: list[int] = []
        key_of = self._touching_keys(self._key, batch.times)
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

    def advanced(self, frontier: float) -> None:
        """Forget what has been idle for too long in event time, and send each ranking that this changes."""
        super().advanced(frontier)
        if self._players and self._event_expiry:
            do_in_turns(self, self._players.sending_expired())

    def woken(self, now: float) -> None:
        """Forget what has been idle for too long by the clock, and send the changed ranking of each key."""
        super().woken(now)
        if self._players and self._key_expiry:
            do_in_turns(self, self._players.sending_expired())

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
        return (self._players.view(),) if self._players else super()._state_views()

    def _describe_stored(self, stored: Any) -> Held:
        """Describe the ranking of a key, for users who inspect the state."""
        _, items = stored
        return Held(Items("in", reversed(items)), items=len(items))

    def _value_of(self, key: Any, item: Any) -> Any:
        """Return the value by which an item is ranked; None if a named field is missing. Raise if it has no order."""
        value = self._by(item)
        if value is None and expression_of(self._by) is not None:
            return None
        if type(key) in NOT_VALUES:
            check_value(self, "key", key)
        if type(value) in _NUMBERS and value == value:  # the usual case, which needs no further check
            return value
        if type(value) in NOT_VALUES:
            check_value(self, "by", value)
        check_order(value)
        # Numbers that were read as text sort wrongly ("10" < "9"), and the user is warned of that.
        if type(value) is str and key in self._best and may_be_mistaken_text(self._by):
            values, _ = self._best[key]
            for ranked_value in values[:1] + values[-1:]:
                warn_if_texts_misordered(f"by={function_name(self._by)}", value, ranked_value)
        return value

    def _enter(self, key: Any, item: Any) -> Ranking[Any, Any] | None:
        """Put an item into the ranking of its key. Return the new ranking; None if the best items stay the same."""
        if (value := self._value_of(key, item)) is None:
            return None
        values, items = self._best.get(key, ((), ()))
        is_too_low = len(values) == self._k and not values[0] < value
        # Worst first. Of equal items the earlier ones are better, so the new one goes before them.
        index = 0 if is_too_low else bisect_left(values, value)
        if self._notes_ties and index < len(values) and value == values[index]:
            note_tie(item, items[index])
        if is_too_low:
            return None
        values = (*values[:index], value, *values[index:])[-self._k :]
        items = (*items[:index], item, *items[index:])[-self._k :]
        self._key_table.set(key, (values, items))
        return Ranking(key, items[::-1])

    def _drop_idle_key(self, key: Any) -> bool:
        """Forget a key; with `unique`, a pair of a key and a player."""
        return self._players.drop(key) if self._players else super()._drop_idle_key(key)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        timed = self._players.best_pairs(key) if self._players else [key]
        return [due for timers in map(super()._timers_of, timed) for due in timers]

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        # A greater k would need items that were forgotten.
        return {"k": self._k, "by": self._by, "key": self._key, "unique": self._unique}

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item."""
        feed = self._incoming_changes.get(port)
        return self._named_key if feed is None else key_of_changes(feed, self._named_key)

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a node with the rankings of several shards."""
        merged = super().gathered(parts)
        merged._best = merged._keep_by_key({key: best for part in parts for key, best in part._best.items()})
        return merged

    @returns_copy
    def snapshot(self) -> Any:
        """Return the best items of each key. With `unique`, return a list of that and the entries of all players.

        If players have ages or event times, a dict with those is the third entry.
        """
        return [self._key_table, *self._players.snapshot()] if self._players else self._table_with_ages()

    def _state_tables(self) -> Sequence[StateTable]:
        return (*super()._state_tables(), self._players.newest) if self._players else super()._state_tables()

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        has_players = any(isinstance(state, list) for state in states)
        return dealt_players(states, deal) if has_players else super()._dealt(states, deal)

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        if self._unique:
            if not isinstance(state, list):  # earlier versions did not note `unique` in `made_with`
                raise StateError(
                    f"{self.name}: its state was made without unique=; leave that out to continue, or give the node "
                    f"another name and pass allow_changed=True to start it without state"
                )
            state, newest, of_players = three_parts(state)
            self._players = Players(self, dict(used_up(newest)), of_players)
        else:
            state = self._load_key_ages(state)
        self._best = self._keep_by_key(own_dict(state))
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
