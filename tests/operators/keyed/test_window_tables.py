"""The changes that windows and joins note add up to their whole snapshots. A change that is not noted would be lost."""

from random import Random

import numpy as np
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.columns.times import Times
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows import sliding
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.testing import Drive
from tests.examples import examples
from tests.operators.keyed.checks import Checkpoints, deal_among

NAN = float("nan")
TEN, SLIDING = sw.Tumbling(seconds=10), sw.Sliding(seconds=10, every=5)
SIZES = [TEN, SLIDING, sw.Session(gap=3), sw.Counting(3), sw.ProcessingTime(5)]


def changes_and_may_fail(seen, row):
    seen.append(row["n"])
    return seen if row["n"] + 1 else None


def changes_for_its_result(seen):
    seen.append("sent")
    return len(seen)


def key_of(row):
    return row["key"]


HOWS = {
    "grouped": sw.sum(lambda row: row["n"]),
    "items": lambda pane: len(pane.items),
    "in_place": Fold([], changes_and_may_fail, changes_for_its_result),
    "merged": Fold([], changes_and_may_fail, changes_for_its_result, merge=list.__iadd__),
    "several": {"n": sw.count(), "kinds": sw.count_distinct("n"), "half": sw.quantiles("n", 0.5)},
}


def in_columns(drive, rows, times):
    table = pa.Table.from_pylist(rows)
    block = Block(len(rows), lambda name: table[name].combine_chunks(), lambda at: [rows[n] for n in at])
    try:
        drive.node._take_columns(Columns(block), Times(np.array(times)))
    except NeedsRows:
        drive.batch(rows, times)
    drive.node.flush()


def check_random_steps(node, seed, keys, *, columns=False):
    """Check the checkpoints between batches with late and failing items, frontiers, wakeups and resumes."""
    random, drive, now = Random(seed), Drive(node), 0.0
    checkpoints = Checkpoints(drive.node)
    for _ in range(40):
        step = random.random()
        if step < 0.55:
            some = random.sample(keys, random.randint(1, 3))
            rows = [{"key": random.choice(some), "n": random.choice([1, 2, 3, None])} for _ in range(40)]
            rows = rows[: random.choice([1, 3, 40])]
            times = [now + random.uniform(-12, 15) for _ in rows]
            if columns:
                in_columns(drive, rows, times)
            else:
                drive.batch(rows, times, random.choice([*node.inputs]))
        elif step < 0.75:
            drive.advance(now := now + random.uniform(0, 7))
        elif step < 0.95:
            drive.sleep(random.uniform(0, 3))
        else:
            before, drive = drive.node, Drive(node)
            drive.node.clock.move_to(before.clock.now())
            drive.node.restore(checkpoints.take())
            assert drive.node.holds == before.holds
            checkpoints = Checkpoints(drive.node)
        if random.random() < 0.7:
            checkpoints.check()
    drive.finish()
    checkpoints.check()


def check_with_usual_keys(node):
    for seed in range(examples(1)):
        check_random_steps(node, f"{seed} {node.name}", [*"abc", 1, None, (1, "a")])


@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("resends", [False, True])
@pytest.mark.parametrize("how", HOWS)
@pytest.mark.parametrize("size", SIZES, ids=repr)
def test_the_changes_of_a_window_add_up_to_its_snapshot(size, how, resends):
    options = {"early": 2, "allowed_lateness": 8 if size in SIZES[:3] else 0} if resends else {}
    check_with_usual_keys(sw.Window(how, HOWS[how], size, key=key_of, **options))


@pytest.mark.parametrize("size", SIZES, ids=repr)
def test_keys_that_are_nan_or_cannot_be_hashed_lose_no_change(size):
    for seed in range(examples(1)):
        check_random_steps(sw.Window("w", HOWS["grouped"], size, key=key_of), seed, ["a", "b", NAN, (NAN, 1), []])


@pytest.mark.parametrize("key", ["key", ["key", "n"], None], ids=str)
@pytest.mark.parametrize("size", [TEN, SLIDING], ids=repr)
def test_columns_note_their_changes(size, key):
    how = {"rows": sw.count(), "kinds": sw.count_distinct("n"), "total": sw.sum("n")}
    for seed in range(examples(2)):
        node = sw.Window("w", how, size, key=key, allowed_lateness=8 * (seed % 2))
        check_random_steps(node, seed, [0.5, 1.5, 2.5, NAN, None], columns=True)


def test_sliding_windows_that_take_items_in_turns_note_their_changes(monkeypatch):
    monkeypatch.setattr(sliding, "MANY_WINDOWS", 1)
    check_with_usual_keys(sw.Window("w", HOWS["in_place"], SLIDING, key=key_of, allowed_lateness=8))


@pytest.mark.parametrize("how", ["grouped", "items"])
def test_keys_with_many_sessions_note_their_changes(how):
    check_with_usual_keys(sw.Window("w", HOWS[how], sw.Session(gap=0.05), key=key_of, allowed_lateness=3))


JOINS = [sw.IntervalJoin("near", key_of, key_of, within=(1, 2)), sw.WindowJoin("same", key_of, key_of, TEN)]


@pytest.mark.parametrize("node", JOINS, ids=repr)
def test_the_changes_of_a_join_add_up_to_its_snapshot(node):
    for seed in range(examples(2)):
        check_random_steps(node, seed, ["a", NAN, (1, "a"), []])


@pytest.mark.parametrize("how", [lambda pane: len(pane.items), sw.fold(0, lambda n, _: n + 1), sw.count()])
def test_panes_that_a_shard_had_sent_before_a_move_continue_and_are_noted(how):
    node = sw.Window("w", how, TEN, key=str, allowed_lateness=5)
    behind, ahead = Drive(node).batch(["a"], [1.0]).advance(9), Drive(node).batch([*"bbc"], [1.0] * 3).advance(10)
    drive = Drive(node)
    drive.node.restore(node._dealt([behind.node.snapshot(), ahead.node.snapshot()], deal_among(1))[0])
    checkpoints = Checkpoints(drive.node)
    checkpoints.check()
    for keys, frontier in [("bd", 9.5), ("", 10), ("c", 11)]:
        drive.batch([*keys], [1.0] * len(keys)).advance(frontier)
        checkpoints.check()
    assert [getattr(result, "value", result) for result in drive.finish().out["out"]] == [1, 3, 1, 2]
    assert drive.node.holds == 0


@pytest.mark.parametrize("node", [*JOINS, *(sw.Window("w", sw.count(), size, key=key_of) for size in SIZES)], ids=repr)
def test_a_checkpoint_writes_little_after_one_item(node):
    drive, port = Drive(node), next(iter(node.inputs))
    checkpoints = Checkpoints(drive.batch([{"key": n} for n in range(1000)], [1.0] * 1000, port).node)
    checkpoints.take()
    base = len(checkpoints.stored)
    drive.batch([{"key": 500}], [1.0], port)
    checkpoints.check()
    assert 0 < len(checkpoints.stored) - base < base / 50
