"""State follows keys that a migration or another key function changes, on any number of shards."""

from __future__ import annotations

from collections import Counter

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.resuming.moving import misplaced_nodes
from streamweave_lab.errors import StateError
from tests.cluster.resuming.moving.stages import Journey, Stage

USERS = [f"{name}{n}" for n in range(8) for name in ("user", "USER", "bot")]
ITEMS = [(USERS[n % len(USERS)], float(n)) for n in range(8 * len(USERS))]
SHARDS = [
    (4, 4),
    (None, None),
    pytest.param(3, None, marks=pytest.mark.long),
    pytest.param(2, 5, marks=pytest.mark.long),
]


def as_written(item):
    return item[0]


def lower(item):
    return item[0].lower()


def clicks():
    return sw.Replay("clicks", ITEMS, time=lambda item: item[1], every=0.01)


def merged(totals):
    found = Counter()
    for key, n in totals.items():
        if not key.startswith("bot"):
            found[key.lower()] += n
    return dict(found)


class Totals(sw.KeyedStep):
    """Sends the total of each key at the end, from a timer that its first item sets."""

    total = sw.PerKey(0)

    def on_item(self, item):
        if not self.total:
            self.at(1e6)
        self.total += 1

    def on_timer(self, time):
        self.emit(self.out, (self.key, self.total))


class TotalsOfPeople(Totals):
    state_version = 2

    def on_item(self, item):
        if not self.key.startswith("bot"):
            super().on_item(item)

    def migrate(self, state, version):
        state["values"]["total"] = merged(state["values"]["total"])
        return state


def graph_with(node):
    return sw.Graph("g", clicks() >> node >> sw.Collect("out"))


@pytest.mark.parametrize(("before", "after"), SHARDS)
@pytest.mark.parametrize("end", ["suspend", pytest.param("crash", marks=pytest.mark.long)])
def test_values_and_timers_follow_keys_that_are_renamed_merged_and_dropped(before, after, end):
    journey = Journey()
    journey.go(graph_with(Totals("totals", key=as_written, expire_after=100)), Stage(before, 0.9, end))
    run = journey.go(graph_with(TotalsOfPeople("totals", key=lower, expire_after=100)), Stage(after))
    assert sorted(run["out"].items) == sorted(merged(Counter(user for user, _ in ITEMS)).items())


def test_a_renamed_key_still_expires():
    before = sw.testing.Drive(Totals("totals", key=as_written, expire_after=10)).batch([("USER1", 0.0)])
    state = before.node.snapshot() | {"timers": []}
    after = sw.testing.Drive(TotalsOfPeople("totals", key=lower, expire_after=10))
    after.node.restore(after.node.brought_up(state, 1))
    assert list(after.sleep(9).node.kept) == ["user1"]
    assert after.sleep(2).node.kept == {}


def test_timers_that_migrate_has_moved_itself_stay_as_it_says():
    class WithoutTimers(TotalsOfPeople):
        def migrate(self, state, version):
            return super().migrate(state, version) | {"timers": [(5.0, "other")]}

    state = sw.testing.Drive(Totals("totals", key=as_written)).batch([("USER1", 0.0)]).node.snapshot()
    assert WithoutTimers("totals", key=lower).brought_up(state, 1)["timers"] == [(5.0, "other")]


def test_items_between_shards_go_where_a_new_key_function_says():
    journey = Journey()
    journey.go(graph_with(Totals("totals", key=as_written)), Stage(4, 0.5, "crash", gone=(0.0, 1)))
    assert journey.saved.blocks
    run = journey.go(graph_with(Totals("totals", key=lower)), Stage(4))
    assert max(Counter(key for key, _ in run["out"].items).values()) == 1
    assert sum(total for _, total in run["out"].items) == len(ITEMS)


def test_merging_the_keys_of_another_kind_of_node_is_refused_on_several_shards():
    class FromReduce(Totals):
        state_version = 9

        def migrate(self, state, version):
            empty = {"timers": [], "timeouts": [], "waiting": [], "clock": (0.0, 0.0), "frontier": 0.0}
            return empty | {"values": {"total": merged(state)}}

    journey = Journey()
    journey.go(graph_with(sw.Reduce("totals", lambda n, _: n + 1, initial=0, key=as_written)), Stage(4, 0.9))
    with pytest.raises(StateError, match="shards=1"):
        journey.go(graph_with(FromReduce("totals", key=lower)), Stage(4))


def test_a_node_whose_own_state_cannot_follow_another_key_function_is_named():
    class Own(Totals):
        def snapshot(self):
            return super().snapshot()

        def key_for(self, port):
            return super().key_for(port)

    journey = Journey()
    journey.go(graph_with(Own("totals", key=as_written)), Stage(2, 0.3))
    assert misplaced_nodes(journey.saved, graph_with(Own("totals", key=as_written))) == []
    assert misplaced_nodes(journey.saved, graph_with(Own("totals", key=lower))) == ["totals"]
