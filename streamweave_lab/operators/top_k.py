"""TopK, which keeps the best items of every key, and Ranking, which it sends."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice, pairwise
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import TakesChanges
from streamweave_lab.graph.changes.row_change import row_key
from streamweave_lab.graph.checks.user_functions import function_name
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names, expression_of, may_be_mistaken_text, names_of, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import each_item, item_failure, stopper_of, with_times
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
from streamweave_lab.operators.keyed.expiry import ExpireBy, dealt_ages, keyed_state
from streamweave_lab.operators.keyed.on_columns.node import KeyedOnColumns
from streamweave_lab.operators.keyed.running_results import SendsRunningResults
from streamweave_lab.operators.keyed.standings import Entry, Standings
from streamweave_lab.operators.keyed.table import KeyedTable, StateTable
from streamweave_lab.operators.newest.key_times import NO_ITEM, dealt_times
from streamweave_lab.operators.newest.node import KeepsNewest
from streamweave_lab.operators.newest.rule import Newest, is_deletion
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.windows.on_columns.few_rows import times_for

if TYPE_CHECKING:
    from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch

T = TypeVar("T", bound=Any, default=Any)
K = TypeVar("K", bound=Any, default=Any)


class Ranking(NamedTuple, Generic[K, T]):
    """The best items of one key so far, the best first."""

    key: K
    items: tuple[T, ...]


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
    of each window use a `Window` with `lambda pane: heapq.nlargest(k, pane.items, by)`.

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
            return StateFacts(lambda: len(self._newest), "row", keeps_for=inf)
        if self._unique is None:
            return keyed_state(self, gathers=self._key is not no_key)
        return StateFacts(
            lambda: len(self._newest),
            "item",
            None if self._idle_key_seconds else "give it expire_after=",
            self._idle_key_seconds or 0.0,
        )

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
        self._unsent_rankings: list[tuple[Ranking[Any, Any], Any]] = []
        """With `unique`: the changed rankings of this turn, each with its event time."""
        self._last_item_time: float | None = None
        self._begin_with_times({})

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send a ranking for each item that enters one."""
        self._notes_ties = wants_ties()
        if self._incoming_changes:
            self._take_changes(batch)
            return
        if self._unique:
            self._take_players(batch, self._unique)
            return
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

    def _take_players(self, batch: Batch, player_of: Callable[[Any], Any]) -> None:
        """Do what `on_batch` does, with `unique`. Ages and times are kept for each pair of a key and a player."""
        watch = self._older_items if batch.times and self._older_items else None
        is_plain = self._newest_rule.is_plain and self._key_ages is None
        pairs: list[Any] = []
        times: list[Any] = []
        for item, time in with_times(self, batch.items, batch.times):
            try:
                key, player = pair = self._key(item), player_of(item)
                if type(player) in NOT_VALUES:
                    check_value(self, "unique", player)
                ranking = self._enter(key, item, player) if is_plain else self._apply_change(pair, item, time)
            except item_failure() as error:
                self.reject(item, error, time)
                continue
            if ranking is not None:
                self._unsent_rankings.append((ranking, time))
            if watch is not None:
                pairs.append(pair)
                times.append(time)
        if watch is not None:
            watch.note(pairs, times)
        if batch.times:
            self._last_item_time = float(batch.times[-1])
        self._send_rankings()

    def _take_changes(self, batch: Batch) -> None:
        """Move, replace or remove the row of each change. A row that cannot be ranked loses its place."""
        for change, time in with_times(self, batch.items, batch.times):
            old_keys, new_keys, rankings = [], [], []
            with suppress(Exception):  # then it has failed for the same row before, which got no place
                old_keys = [] if change.before is None else [*{self._key(change.before)}]
            try:
                if change.after is not None:
                    rankings.append(self._enter(key := self._key(change.after), change.after, change.key))
                    new_keys.append(key)
            except item_failure() as error:
                self.reject(change, error, time)
                if stopper_of(self).has_stopped:  # the run that continues gets the whole change again
                    break
            rankings[:0] = [self._replace_item(key, change.key, None, None) for key in old_keys if key not in new_keys]
            self._unsent_rankings += [(ranking, time) for ranking in rankings if ranking is not None]
        self._send_rankings()

    def _apply_change(self, pair: tuple[Any, Any], item: Any, time: float | None) -> Ranking[Any, Any] | None:
        """Do what `_enter` does, by `expire_after`, `newest` and `delete`."""
        key, player = pair
        if self._event_expiry:  # other players leave first, as if the watermark before this item had come by itself
            self._event_expiry.make_room(getattr(time, "watermark", -inf))
        self._use_key(pair, time)
        deletes = is_deletion(self, self._delete_if, item)
        entries = self._newest.values
        stored = entries[pair][-1] if pair in entries else NO_ITEM
        if self._key_times and not self._key_times.counts(pair, item, time, stored, deletes=deletes):
            return None
        ranking = self._replace_item(key, player, None, item) if deletes else self._enter(key, item, player)
        if self._key_times:
            self._key_times.note(pair, item, time, deletes=pair not in entries)  # a missing `by` deletes too
        return ranking

    def advanced(self, frontier: float) -> None:
        """Forget what has been idle for too long in event time, and send each ranking that this changes."""
        super().advanced(frontier)
        if self._unique and self._event_expiry:
            do_in_turns(self, self._sending_expired())

    def woken(self, now: float) -> None:
        """Forget what has been idle for too long by the clock, and send the changed ranking of each key."""
        super().woken(now)
        if self._unique and self._key_expiry:
            do_in_turns(self, self._sending_expired())

    def _sending_expired(self) -> Iterator[None]:
        """Send the rankings once the expiry, which may take several turns, is done."""
        if self._key_expiry:  # these players have left at the same moment
            self._unsent_rankings = [*{entry[0].key: entry for entry in self._unsent_rankings}.values()]
        self._send_rankings()
        yield

    def _send_rankings(self) -> None:
        unsent, self._unsent_rankings = self._unsent_rankings, []
        times = [time for _, time in unsent]
        self.send("out", [ranking for ranking, _ in unsent], None if None in times else times)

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

    def _enter(self, key: Any, item: Any, player: Any = None) -> Ranking[Any, Any] | None:
        """Put an item into the ranking of its key.

        Return the new ranking, or None if the best items stay the same.
        """
        value = self._by(item)
        if value is None and expression_of(self._by) is not None:  # a missing value of a named field
            return self._replace_item(key, player, None, item) if self._unique else None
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
            return self._replace_item(key, player, value, item)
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
        if not items:
            self._key_table.remove(key)
            del self._standings[key]
        return Ranking(key, items[::-1])

    def _standings_of(self, key: Any) -> Standings:
        if key not in self._standings:
            self._standings[key] = Standings()
        return self._standings[key]

    def _drop_idle_key(self, key: Any) -> bool:
        """Forget a key; with `unique`, a pair of a key and a player."""
        if not self._unique:
            return super()._drop_idle_key(key)
        if key not in self._newest.values:
            return False
        if self._key_times:
            self._key_times.times.remove(key)
        if (ranking := self._replace_item(key[0], key[1], None, None)) is not None:
            self._unsent_rankings.append((ranking, self._time_of_expiry(key)))
        return True

    def _time_of_expiry(self, pair: Any) -> float | None:
        """Return the event time of the ranking that an idle player leaves. It is not behind the watermark."""
        if self._event_expiry:
            return self._event_expiry.deadline_of(pair)
        frontier: float = getattr(self._outbox, "frontier", -inf)
        return frontier if frontier > -inf else self._last_item_time

    def _timers_of(self, key: Any) -> Iterable[Due]:
        timers_of = super()._timers_of
        if not self._unique:
            return timers_of(key)
        best = islice(self._standings.get(key, ()), self._k)
        return [due for _, _, player, _ in best for due in timers_of((key, player))]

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
        if not self._unique:
            return self._table_with_ages()
        of_players = self._key_times.snapshot() if self._key_times else {}
        if self._key_ages:
            of_players["ages"] = self._key_ages.snapshot()
        return [self._key_table, self._newest, of_players] if of_players else [self._key_table, self._newest]

    def _state_tables(self) -> Sequence[StateTable]:
        return (*super()._state_tables(), self._newest) if self._unique else super()._state_tables()

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        if not any(isinstance(state, list) for state in states):
            return super()._dealt(states, deal)
        all_best, all_newest, of_players = zip(*map(_three_parts, states), strict=True)
        by_pair = Deal(deal.shards, lambda pair: deal.shard_of(pair[0]))
        best = deal.dicts(all_best)
        newest = by_pair.lists(all_newest, itemgetter(0))
        if not any(of_players):
            return {shard: [best[shard], newest[shard]] for shard in deal.shards}
        times = dealt_times(of_players, by_pair)
        if all("ages" in each for each in of_players):
            for shard, ages in dealt_ages([each["ages"] for each in of_players], by_pair).items():
                times[shard]["ages"] = ages
        return {shard: [best[shard], newest[shard], times[shard]] for shard in deal.shards}

    def restore(self, state: Any) -> None:
        """Continue with these items."""
        if self._unique:
            if not isinstance(state, list):  # earlier versions did not note `unique` in `made_with`
                raise StateError(
                    f"{self.name}: its state was made without unique=; leave that out to continue, or give the node "
                    f"another name and pass allow_changed=True to start it without state"
                )
            state, newest, of_players = _three_parts(state)
            self._restore_players(dict(used_up(newest)), of_players)
        else:
            state = self._load_key_ages(state)
        self._best = self._keep_by_key(own_dict(state))
        for key, (values, items) in state.items():
            if not _are_ordered(values):  # earlier versions accepted such values, and no other item could pass them
                usable = [pair for pair in zip(values, items, strict=True) if _are_ordered(pair[:1])]
                usable.sort(key=itemgetter(0))
                self._best[key] = (tuple(value for value, _ in usable), tuple(item for _, item in usable))

    def _restore_players(self, newest: dict[Any, Any], of_players: dict[str, Any]) -> None:
        self._begin_with_times(of_players, ((pair, entry[-1]) for pair, entry in reversed(newest.items())))
        if self._key_ages:
            self._key_ages.restore(of_players.get("ages"), newest)
        self._newest = KeyedTable(newest, form="items")
        self._tie_breaker = min((number for _, number, _, _ in newest.values()), default=0)
        self._standings = {}
        for (key, _), entry in newest.items():
            self._standings_of(key).add(entry)


def _three_parts(state: list[Any]) -> list[Any]:
    """Return the rankings, the entries, and the players' ages and times in a snapshot with `unique`."""
    if len(state) == 3:
        return state
    best, newest = state
    if not isinstance(best, tuple):
        return [best, newest, {}]
    best, (expired, ages) = best  # earlier versions had an age for each key, which its players inherit
    age_of = dict(ages)
    ages = sorted(((pair, age_of[pair[0]]) for pair, _ in newest if pair[0] in age_of), key=itemgetter(1))
    return [best, newest, {"ages": (expired, ages)}]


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
