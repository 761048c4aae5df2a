"""The changes of every keyed node add up to its snapshot, and its state can be dealt out among any number of shards."""

import math
import random
from collections import Counter

import pytest

import streamweave_lab as sw
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing import Drive
from tests.operators.keyed.checks import Checkpoints, deal_among


def key(item):
    if item["n"] % 37 == 0:
        raise ValueError("no key")
    return item["key"]


def appended(numbers, item):
    numbers.append(item["n"])
    if item["n"] % 11 == 0:
        raise ValueError("after the change")
    return numbers


def used(item, row):
    row["uses"] = row.get("uses", 0) + 1
    return item["n"], row["n"], row["uses"]


class Visits(sw.KeyedStep):
    numbers = sw.PerKey([])
    last = sw.PerKey(None)

    def on_item(self, item):
        n = item["n"]
        self.numbers.append(n)
        self.last = n
        if n % 3 == 0:
            self.at(self.time + n % 7)
        if n % 5 == 0:
            self.after(1 + n % 4)
        if n % 13 == 0:
            self.cancel()
        if n % 17 == 0:
            del self.last
        self.emit(self.out, (self.key, self.numbers))

    def on_timer(self, time):
        self.numbers.append(-time)
        self.emit(self.out, (self.key, "timer", time))

    def on_timeout(self, now):
        self.emit(self.out, (self.key, "timeout", self.numbers))
        self.forget()


class VisitsInOrder(Visits):
    in_order = True
    every = 4.0


NODES = [
    sw.Reduce("lists", appended, initial=[], key=key),
    sw.Reduce("expiring", appended, initial=[], key=key, expire_after=6),
    sw.Reduce("folds", {"n": sw.count(), "mean": sw.mean("n")}, key=key, expire_after=9),
    sw.TopK("best", 2, lambda item: item["n"] % 7, key=key, expire_after=9),
    sw.TopK("unique", 2, lambda item: item["n"] % 7, key=key, unique=lambda item: item["n"] % 4, expire_after=9),
    sw.Latest("latest", key=key, expire_after=6),
    sw.Deduplicate("within", key, 6.0),
    sw.Deduplicate("ever", key, math.inf, expire_after=6),
    sw.Enrich("as_of", used, key=key, table_key=key, otherwise=lambda item: item["n"], every=4.0),
    sw.Enrich("arrived", used, key=key, table_key=key, otherwise=lambda item: item["n"], as_of=False, expire_after=9),
    sw.CombineLatest("pairs", "left", "right", key=key, expire_after=9),
    sw.CombineLatest("ordered", "left", "right", key=key, in_order=True, every=4.0),
    sw.Throttle("few", 2, 5.0, key=key),
    sw.Debounce("settled", 3.0, key=key),
    sw.Batches("lists_of", items=3, seconds=6, key=key),
    Visits("visits", key=key, expire_after=6),
    VisitsInOrder("in_order", key=key),
]
OTHERS = [sw.Collect("all"), sw.Latest("one")]
KEYS = [*range(8), *"abcdef", None, (1, "a"), (1, "b"), 2.5]


def each_of(nodes):
    return pytest.mark.parametrize("node", nodes, ids=[node.name for node in nodes])


def steps(node, seed, keys=KEYS, count=45):
    """Yield batches as (port, items, times), frontiers as floats and seconds to sleep as ints."""
    chance, n, frontier = random.Random(seed), 0, 0.0
    for _ in range(count):
        kind = chance.random()
        if kind < 0.6:
            items = [{"key": chance.choice(keys), "n": (n := n + 1)} for _ in range(chance.randint(1, 6))]
            yield chance.choice([*node.inputs]), items, [frontier + chance.randint(0, 5) for _ in items]
        else:
            yield (frontier := frontier + chance.randint(1, 3)) if kind < 0.8 else chance.randint(1, 3)


def take(drives, node, step):
    """Give each drive its part of a step."""
    for shard, drive in enumerate(drives):
        if isinstance(step, tuple):
            port, items, times = step
            mine = [n for n, item in enumerate(items) if deal_among(len(drives)).shard_of(item["key"]) == shard]
            if mine:
                drive.batch([dict(items[n]) for n in mine], [times[n] for n in mine], port)
        else:
            drive.advance(step) if isinstance(step, float) else drive.sleep(step)


@each_of(NODES + OTHERS)
@pytest.mark.parametrize("keys", [KEYS, [*KEYS, math.nan, (math.nan, 1)]], ids=["usual keys", "with NaN"])
def test_the_changes_of_a_node_add_up_to_its_snapshot(node, keys):
    for seed in range(3):
        drive = Drive(node)
        checkpoints, chance = Checkpoints(drive.node), random.Random(seed)
        for step in steps(node, seed, keys):
            take([drive], node, step)
            if chance.random() < 0.6:
                checkpoints.check()
            if chance.random() < 0.05:
                drive = restored(node, drive.node.snapshot(), drive)
                checkpoints = Checkpoints(drive.node)


def restored(node, state, before):
    drive = Drive(node)
    drive.sleep(before.node.clock.now())
    drive.node.restore(EncodedState.of(state).value())
    drive.frontier = before.frontier
    return drive


def results(drives):
    sent = [
        (port, each)
        for drive in drives
        for port in drive.out
        for each in zip(drive.out[port], drive.times[port], strict=True)
    ]
    refused = [failure.item for drive in drives for failure in drive.failures]
    return Counter(map(repr, [*sent, *refused, *(item for drive in drives for item in drive.late_items)]))


@each_of(NODES)
def test_state_that_is_dealt_out_again_and_again_gives_the_results_of_one_node(node):
    for seed in range(4):
        whole, parts, earlier, chance = Drive(node), [Drive(node)], [], random.Random(seed)
        for step in steps(node, seed):
            take([whole], node, step)
            take(parts, node, step)
            if chance.random() < 0.15:
                dealt = node._dealt([part.node.snapshot() for part in parts], deal_among(chance.choice([1, 2, 5])))
                earlier += parts
                parts = [restored(node, state, whole) for state in dealt.values()]
        assert sum(part.node.holds for part in parts) == whole.node.holds
        for name in ("items", "kept", "expired_keys"):
            gathered = parts[0].node.gathered([part.node for part in parts])
            assert getattr(gathered, name, None) == getattr(whole.node, name, None)
        assert results([*earlier, *(part.finish() for part in parts)]) == results([whole.finish()])


def test_what_has_no_key_goes_to_the_first_shard():
    assert sw.Count("n")._dealt([2, 3], deal_among(3)) == {0: 5, 1: 0, 2: 0}
    assert sw.Collect("all")._dealt([[1], [2]], deal_among(2)) == {0: [1, 2], 1: []}


def test_a_collected_list_that_a_cell_has_cleared_is_saved_as_it_is():
    drive = Drive(sw.Collect("all")).batch(["a", "b"])
    checkpoints = Checkpoints(drive.node)
    checkpoints.check()
    drive.node.items.clear()
    drive.batch(["c", "d", "e"])
    assert checkpoints.take() == ["c", "d", "e"]


def test_values_that_are_changed_through_kept_are_saved():
    drive = Drive(Visits("visits", key=key)).batch([{"key": "a", "n": 1}], [0.0])
    checkpoints = Checkpoints(drive.node)
    checkpoints.check()
    drive.node.kept["a"]["numbers"].clear()
    assert checkpoints.take()["values"]["numbers"] == {"a": []}


def test_keys_that_come_and_go_are_not_remembered_for_a_checkpoint_that_never_comes():
    drive = Drive(sw.Latest("latest", key=int, expire_after=1)).batch([-1])
    Checkpoints(drive.node).take()
    for start in range(0, 5000, 1000):
        drive.batch([*range(start, start + 1000)]).sleep(2)
    assert len(drive.node._key_table.touched or ()) < 3000
