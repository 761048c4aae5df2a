"""Players: the work of a TopK in which an item replaces an earlier one, with `unique=` or behind a Table.

A *player* is a value of `unique`, or the key of a row. Any player may be among the best once others have fallen back,
so the newest item of each is kept. The best of them go into the node's table, where a TopK without players has its
items too. Ages and times are kept for each *pair* of a key and a player.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice, pairwise
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.values.node_warnings import note_tie
from streamweave_lab.operators.contents.facts import Held, Items
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.expiry import dealt_ages
from streamweave_lab.operators.keyed.standings import Entry, Ranking, Standings
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.newest.key_times import NO_ITEM, dealt_times
from streamweave_lab.operators.newest.rule import is_deletion

if TYPE_CHECKING:
    from streamweave_lab.operators.top_k import TopK

_Pair = tuple[Any, Any]


class Players:
    """The players of one open node. It begins with these `entries`, and the ages and times `of_players`."""

    def __init__(self, node: TopK[Any, Any], entries: dict[_Pair, Entry], of_players: dict[str, Any]) -> None:
        self._node = node
        node._begin_with_times(of_players, ((pair, entry[-1]) for pair, entry in reversed(entries.items())))
        if node._key_ages:
            node._key_ages.restore(of_players.get("ages"), entries)
        self.newest = KeyedTable(entries, form="items")
        """The entry of each pair. It is flat, so that a checkpoint writes only changed ones."""
        self._standings: dict[Any, Standings] = {}
        """The same entries by key, in order."""
        for (key, _), entry in entries.items():
            self._standings_of(key).add(entry)
        self._tie_breaker = min((number for _, number, _, _ in entries.values()), default=0)
        self._unsent: list[tuple[Ranking[Any, Any], Any]] = []
        """The changed rankings of this turn, each with its event time."""
        self._last_item_time: float | None = None

    def take_items(self, batch: Batch) -> None:
        """Replace the item of each one's player, and send the rankings that change."""
        node = self._node
        player_of: Any = node._unique
        watch = node._older_items if batch.times and node._older_items else None
        is_plain = node._newest_rule.is_plain and node._key_ages is None
        pairs: list[Any] = []
        times: list[Any] = []
        for item, time in with_times(node, batch.items, batch.times):
            try:
                key, player = pair = node._key(item), player_of(item)
                if type(player) in NOT_VALUES:
                    check_value(node, "unique", player)
                if is_plain:
                    ranking = self._replace(key, player, node._value_of(key, item), item)
                else:
                    ranking = self._replace_by_rule(pair, item, time)
            except item_failure() as error:
                node.reject(item, error, time)
                continue
            if ranking is not None:
                self._unsent.append((ranking, time))
            if watch is not None:
                pairs.append(pair)
                times.append(time)
        if watch is not None:
            watch.note(pairs, times)
        if batch.times:
            self._last_item_time = float(batch.times[-1])
        self._send()

    def take_changes(self, batch: Batch) -> None:
        """Move, replace or remove the row of each change. A row that cannot be ranked loses its place."""
        node = self._node
        for change, time in with_times(node, batch.items, batch.times):
            old_keys, new_keys, rankings = [], [], []
            with suppress(Exception):  # then it has failed for the same row before, which got no place
                old_keys = [] if change.before is None else [*{node._key(change.before)}]
            try:
                if (row := change.after) is not None:
                    key = node._key(row)
                    rankings.append(self._replace(key, change.key, node._value_of(key, row), row))
                    new_keys.append(key)
            except item_failure() as error:
                node.reject(change, error, time)
                if stopper_of(node).has_stopped:  # the run that continues gets the whole change again
                    break
            rankings[:0] = [self._replace(key, change.key) for key in old_keys if key not in new_keys]
            self._unsent += [(ranking, time) for ranking in rankings if ranking is not None]
        self._send()

    def _replace_by_rule(self, pair: _Pair, item: Any, time: float | None) -> Ranking[Any, Any] | None:
        """Do what `_replace` does, by `expire_after`, `newest` and `delete`."""
        node = self._node
        key, player = pair
        if node._event_expiry:  # other players leave first, as if the watermark before this item had come by itself
            node._event_expiry.make_room(getattr(time, "watermark", -inf))
        node._use_key(pair, time)
        deletes = is_deletion(node, node._delete_if, item)
        entries = self.newest.values
        stored = entries[pair][-1] if pair in entries else NO_ITEM
        if node._key_times and not node._key_times.counts(pair, item, time, stored, deletes=deletes):
            return None
        ranking = self._replace(key, player, None if deletes else node._value_of(key, item), item)
        if node._key_times:
            node._key_times.note(pair, item, time, deletes=pair not in entries)  # a missing `by` deletes too
        return ranking

    def _replace(self, key: Any, player: Any, value: Any = None, item: Any = None) -> Ranking[Any, Any] | None:
        """Remove a player's item, and add this one if it has a value. Return the new ranking; None if it stays."""
        node = self._node
        old = self.newest.values.get((key, player))
        new = None
        if value is not None:
            self._tie_breaker -= 1
            new = (value, self._tie_breaker, player, item)
            self._standings_of(key).add(new)  # first, because it may raise
            self.newest.set((key, player), new)
        elif not self.newest.remove((key, player)):
            return None
        standings = self._standings[key]
        # Both items are in the standings now, so the ranking changes only if one of them is among the best.
        is_changed = any(entry is old or entry is new for entry in islice(standings, node._k))
        if old is not None:
            standings.remove(old)
        if node._notes_ties and _has_tie(islice(standings, node._k + 1)):  # the next may be as good as the last
            note_tie()
        if not is_changed:
            return None
        best = [*islice(standings, node._k)][::-1]
        items = tuple([item for _, _, _, item in best])
        node._key_table.set(key, (tuple([value for value, _, _, _ in best]), items))
        if not best:
            node._key_table.remove(key)
            del self._standings[key]
        return Ranking(key, items[::-1])

    def _standings_of(self, key: Any) -> Standings:
        if key not in self._standings:
            self._standings[key] = Standings()
        return self._standings[key]

    def _send(self) -> None:
        unsent, self._unsent = self._unsent, []
        times = [time for _, time in unsent]
        self._node.send("out", [ranking for ranking, _ in unsent], None if None in times else times)

    # --- Idle players ---

    def drop(self, pair: _Pair) -> bool:
        """Forget an idle player, and return whether it had an item."""
        if pair not in self.newest.values:
            return False
        if key_times := self._node._key_times:
            key_times.times.remove(pair)
        if (ranking := self._replace(*pair)) is not None:
            self._unsent.append((ranking, self._time_of_expiry(pair)))
        return True

    def _time_of_expiry(self, pair: _Pair) -> float | None:
        """Return the event time of the ranking that an idle player leaves. It is not behind the watermark."""
        if expiry := self._node._event_expiry:
            return expiry.deadline_of(pair)
        frontier: float = getattr(self._node._outbox, "frontier", -inf)
        return frontier if frontier > -inf else self._last_item_time

    def sending_expired(self) -> Iterator[None]:
        """Send the rankings once the expiry, which may take several turns, is done."""
        if self._node._key_expiry:  # these players have left at the same moment
            self._unsent = [*{entry[0].key: entry for entry in self._unsent}.values()]
        self._send()
        yield

    # --- The state ---

    def best_pairs(self, key: Any) -> list[_Pair]:
        """Return the pairs in the ranking of a key."""
        return [(key, player) for _, _, player, _ in islice(self._standings.get(key, ()), self._node._k)]

    def view(self) -> StateView:
        """Return the items of all players by key, for users who inspect the state."""
        return StateView(self._standings, _describe_standings)

    def snapshot(self) -> list[Any]:
        """Return the entries; and a dict with the ages and event times of players, if they have any."""
        node = self._node
        of_players = node._key_times.snapshot() if node._key_times else {}
        if node._key_ages:
            of_players["ages"] = node._key_ages.snapshot()
        return [self.newest, of_players] if of_players else [self.newest]


def dealt_players(states: Sequence[Any], deal: Deal) -> dict[int, Any]:
    """Redistribute the snapshots of a TopK with players among shards, by key."""
    all_best, all_newest, of_players = zip(*map(three_parts, states), strict=True)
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


def three_parts(state: list[Any]) -> list[Any]:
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
