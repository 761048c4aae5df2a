"""Windows and joins whose state was dealt out among other shards continue as one uninterrupted node does."""

from collections import defaultdict
from decimal import Decimal
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.state.codec import codec
from streamweave_lab.testing import Drive
from tests.examples import examples

TEN = sw.Tumbling(seconds=10)
SEVERAL = {"n": sw.count(), "total": sw.sum("n"), "first": sw.first("n"), "kinds": sw.count_distinct("n")}


def numbers(pane):
    return pane.key, pane.start, pane.end, [row["n"] for row in pane.items]


NODES = [
    sw.Window("tumbling", sw.count(), TEN, key="key"),
    sw.Window("tumbling_again", numbers, TEN, key="key", allowed_lateness=7),
    sw.Window("sliding", SEVERAL, sw.Sliding(seconds=10, every=5), key="key"),
    sw.Window("sliding_again", numbers, sw.Sliding(seconds=10, every=5), key="key", allowed_lateness=7),
    sw.Window("sessions", numbers, sw.Session(gap=3), key="key"),
    sw.Window("sessions_again", SEVERAL, sw.Session(gap=3), key="key", allowed_lateness=7),
    sw.Window("many_sessions", sw.count(), sw.Session(gap=0.01), key="key", allowed_lateness=90),
    sw.Window("counting", sw.sum("n"), sw.Counting(4), key="key"),
    sw.Window("clock", numbers, sw.ProcessingTime(5), key="key"),
    sw.Window("empty", numbers, sw.Tumbling(seconds=2), key="key", empty_for=5),
    sw.Window("sliding_empty", numbers, sw.Sliding(seconds=3, every=2), key="key", empty_for=5),
    sw.Window("final", numbers, TEN, key="key", allowed_lateness=7, final=True),
    sw.Window("final_sessions", numbers, sw.Session(gap=3), key="key", allowed_lateness=7, final=True),
    sw.IntervalJoin("near", "key", "key", within=(1, 2)),
    sw.WindowJoin("same", "key", "key", TEN),
]


def among(shards):
    return Deal(tuple(range(shards)), lambda key: (key or 0) % shards)


def moved(node, drives, shards):
    """Return drives that continue for `drives` on another number of shards."""
    states = node._dealt([codec.decode(codec.encode(drive.node.snapshot())) for drive in drives], among(shards))
    new = [Drive(node) for _ in range(shards)]
    for shard, drive in enumerate(new):
        drive.node.clock.move_to(max(old.node.clock.now() for old in drives))
        drive.promised, drive.behind = min(old.promised for old in drives), set().union(*(d.behind for d in drives))
        drive.frontier = min(old.frontier for old in drives)
        drive.node.restore(codec.decode(codec.encode(states[shard])))
        assert drive.node.holds >= 0
    assert sum(drive.node.holds for drive in new) == sum(drive.node.holds for drive in drives)
    return new


def key_of(result):
    return result["key"] if isinstance(result, dict) else key_of(result[0]) if isinstance(result, tuple) else result


def sent_by_key(drives):
    found = defaultdict(list)
    for drive in drives:
        for port, results in {**drive.out, "late": drive.late_items}.items():
            for result in results:
                found[port, key_of(result)].append(result)
    return found


def give(drives, rows, times, port):
    for shard, drive in enumerate(drives):
        own = [n for n, row in enumerate(rows) if row["key"] % len(drives) == shard]
        drive.batch([rows[n] for n in own], [times[n] for n in own], port)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("node", NODES, ids=lambda node: node.name)
def test_each_key_has_the_results_of_one_node_also_if_some_shards_were_behind(node):
    for seed in range(examples(5)):
        random, whole, drives, ended = Random(seed), Drive(node), [Drive(node), Drive(node)], []
        for step in range(25):
            rows = [{"key": random.randrange(6), "n": 100 * step + n} for n in range(random.randrange(20))]
            times = [3 * step + random.uniform(-9, 9) for _ in rows]
            port = random.choice([*node.inputs])
            whole.batch(rows, times, port).advance(3.0 * step).sleep(2)
            give(drives, rows, times, port)
            moves = random.random() < 0.3
            for drive in random.sample(drives, random.randint(1, len(drives))) if moves else drives:
                drive.advance(3.0 * step).sleep(2)
            while moves:
                ended, drives = ended + drives, moved(node, drives, random.choice([1, 2, 3, 8]))
                moves = random.random() < 0.3
            for drive in drives:
                drive.behind = whole.behind
                drive.advance(3.0 * step)
        assert [drive.finish().node.holds for drive in drives] == [0] * len(drives)
        assert sent_by_key(ended + drives) == sent_by_key([whole.finish()]), seed


@pytest.mark.parametrize("node", [node for node in NODES if node.name != "clock"], ids=lambda node: node.name)
def test_items_that_were_held_back_on_one_shard_are_not_late_after_a_move(node):
    port, times = next(iter(node.inputs)), [n / 2 for n in range(60)]
    early, held = ([{"key": key, "n": n} for n in range(60)] for key in (0, 1))
    ahead, behind = Drive(node).batch(early, times, port).advance(12), Drive(node).batch(held[:2], times[:2], port)
    (drive,) = moved(node, [ahead, behind.advance(1)], 1)
    whole = Drive(node).batch(early, times, port).batch(held, times, port)
    drive.batch(held[2:], times[2:], port)
    for frontier in (12, 16, 21, 27, 200):
        assert sent_by_key([ahead, behind, drive.advance(frontier)]) == sent_by_key([whole.advance(frontier)])


def test_a_key_with_many_sessions_continues_while_the_frontier_catches_up():
    node, times = NODES[6], [n / 2 for n in range(60)]
    ahead, whole = (Drive(node).batch([{"key": 0}] * 60, times) for _ in range(2))
    (drive,) = moved(node, [ahead.advance(12), Drive(node).advance(1)], 1)
    drive.batch([{"key": 0}], [2.2]).advance(3).advance(20).advance(25).advance(200)
    whole.batch([{"key": 0}], [2.2]).advance(200)
    assert sorted(ahead.out["out"] + drive.out["out"]) == whole.out["out"]


def test_an_earlier_window_by_the_clock_is_sent_although_nothing_arrives():
    ahead, behind = (Drive(NODES[8]).batch([{"key": key, "n": 1}]) for key in (0, 1))
    (drive,) = moved(NODES[8], [ahead.sleep(6).batch([{"key": 0, "n": 2}]), behind], 1)
    assert [result[1:] for result in drive.sleep(0).out["out"]] == [result[1:] for result in ahead.out["out"]] != []


@pytest.mark.parametrize("size", [TEN, sw.Session(gap=3), sw.Counting(4), sw.ProcessingTime(5)], ids=repr)
def test_a_window_without_key_moves_as_a_whole(size):
    node = sw.Window("w", sw.count(), size)
    (drive,) = moved(node, [Drive(node).batch([1, 2], [1.0, 2.0])], 1)
    assert [result.value for result in drive.batch([3], [3.0]).finish().out["out"]] == [3]


def test_every_shard_gets_the_columns_that_one_has_learned():
    node = sw.Window("w", {"total": sw.sum("n"), "top": sw.max_by("n")}, TEN, key="key")
    taught, guessing = (Drive(node).batch([{"key": key, "n": n}], [1.0]) for key, n in enumerate([Decimal(1), None]))
    drive = moved(node, [taught, guessing, Drive(node)], 3)[2]
    (row,) = drive.batch([{"key": 2, "n": None}], [1.0]).finish().out["out"]
    assert (type(row["total"]), row["top_n"]) == (Decimal, None)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (NODES[0], sw.Window("tumbling", sw.count(), sw.Tumbling(seconds=20), key="key")),
        (NODES[0], sw.Window("tumbling", sw.count(), sw.Session(gap=3), key="key")),
        (NODES[-1], sw.WindowJoin("same", "key", "key", sw.Tumbling(seconds=10, offset=1))),
    ],
)
def test_windows_of_another_size_are_still_refused(old, new):
    with pytest.raises(StateError, match="cannot continue as"):
        moved(new, [Drive(old).batch([{"key": 1}], [1.0], next(iter(old.inputs)))], 2)
