"""Values that change in place give exact results after a resume and after a restart, in every node with state."""

import asyncio
import threading
from array import array
from collections import Counter, OrderedDict, defaultdict, deque
from copy import deepcopy
from dataclasses import dataclass
from typing import Any, NamedTuple

import msgspec
import numpy as np
import pandas as pd
import pydantic
import pytest

import streamweave_lab as sw
from streamweave_lab.operators.deep_copies import sent_copies
from streamweave_lab.operators.deep_copies.copies import PIECE, copy_state, copying_state
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.state.codec import codec
from streamweave_lab.testing import Drive
from streamweave_lab.testing.loop import run_virtual


@dataclass
class Box:
    cell: Any


@dataclass(frozen=True, slots=True)
class Frozen:
    cell: Any


class Model(pydantic.BaseModel, frozen=True):
    cell: Any


class Struct(msgspec.Struct, frozen=True):
    cell: Any


class Named(NamedTuple):
    cell: Any


class Ordinary:
    def __init__(self, cell):
        self.cell = cell


VALUES = {
    **{kind.__name__: kind(cell=[0]) for kind in (Box, Frozen, Model, Struct, Named, dict, OrderedDict)},
    "nested": defaultdict(list, cell=deque([([0],)], maxlen=3)),
    "Counter": Counter({0: 0}),
    "NumPy": Box(np.zeros(2)),
    "pandas": Box(pd.Series([0])),
    "array": (array("i", [0]),),
    "bytearray": [bytearray(1)],
}
each_value = pytest.mark.parametrize("value", VALUES.values(), ids=VALUES)


def cell(value):
    """Return the innermost container, whose first entry is a number."""
    if hasattr(value, "cell"):
        return cell(value.cell)
    inner = value["cell" if isinstance(value, dict) and "cell" in value else 0]
    return value if np.isscalar(inner) else cell(inner)


def bump(value, _item=None):
    cell(value)[0] += 1
    return value


def number(value):
    return int(cell(value)[0])


def one_key(_item):
    return 0


class Own(sw.Step):
    """Copies nothing."""

    def __init__(self, name, value):
        super().__init__(name)
        self.first = value

    def opened(self):
        self.value = deepcopy(self.first)

    def on_item(self, item):
        self.emit(self.out, [number(step(self.value, item))])

    def snapshot(self):
        return self.value

    def restore(self, state):
        self.value = state


def step(value, item):
    if item == "bad":
        raise ValueError(item)
    return bump(value)


def keyed(value):
    class Keyed(sw.KeyedStep):
        mine = sw.PerKey(value)

        def on_item(self, item):
            self.emit(self.out, [step(self.mine, item)])

    return Keyed("node", key=one_key)


COUNTERS = {
    "Reduce": lambda value: sw.Reduce("node", step, initial=value),
    "Reduce with new tuples": lambda value: sw.Reduce("node", lambda v, n: (step(v[0], n),), initial=(value,)),
    "KeyedStep": keyed,
    "own": lambda value: Own("node", value),
}
each_counter = pytest.mark.parametrize("counter", COUNTERS.values(), ids=COUNTERS)
SIZES = [sw.Tumbling(seconds=9), sw.Sliding(seconds=18, every=9), sw.Session(gap=5), sw.Counting(9)]


def whole_and_resumed(draw, folder):
    """Return the items of "out" in a run, and in one resumed from a checkpoint that was written long after its cut."""

    def graph():
        slow = sw.Replay("pause", [50]) >> sw.ForEach("slow", asyncio.sleep)
        return sw.Graph("g", slow, *draw())

    async def main():
        run = graph().start(store=sw.FolderStore(folder))
        await asyncio.sleep(3.5)
        saved = await run.checkpoint()
        assert saved.committed, saved.problem
        await run.done()
        whole = run["out"].items
        again = graph().start(store=sw.FolderStore(folder), resume=saved.id)
        await again.done()
        return whole, again["out"].items

    return run_virtual(main())


def numbers(name="numbers"):
    return sw.Replay(name, range(8), time=float, every=1)


@pytest.mark.one_case_in(3)
@each_counter
@each_value
def test_each_item_is_counted_once_after_a_resume(counter, value, tmp_path):
    for items in whole_and_resumed(lambda: [numbers() >> counter(value) >> sw.Collect("out")], tmp_path):
        assert [*map(number, items)] == [*range(1, 9)]


@each_counter
def test_shards_send_each_value_as_it_was(counter):
    graph = sw.Graph("g", sw.Replay("numbers", range(4)) >> counter(Box([0])) >> sw.Collect("out"))
    assert [*map(number, graph.run_to_end(shards=2)["out"].items)] == [1, 2, 3, 4]


@pytest.mark.parametrize("size", [*SIZES, sw.ProcessingTime(1e10)], ids=repr)
@pytest.mark.parametrize("options", [{}, {"plain": True}, {"save": list, "load": list}], ids=["fold", "plain", "save"])
def test_a_fold_counts_each_item_once_after_a_resume(size, options, tmp_path):
    window = sw.Window("node", Fold([Box([0])], bump, number, **options), size)
    for results in whole_and_resumed(lambda: [numbers() >> window >> sw.Collect("out")], tmp_path):
        assert {result.value for result in results} == {8}


HOLDERS = [
    *(sw.Window(type(size).__name__, lambda pane: pane.items, size) for size in SIZES if size is not SIZES[1]),
    sw.Window("max", sw.max(lambda box: box.cell), SIZES[0]),
    sw.WindowJoin("WindowJoin", one_key, one_key, SIZES[0]),
    sw.IntervalJoin("IntervalJoin", one_key, one_key, within=(9, 9)),
    sw.Enrich("Enrich", lambda *both: both, key=one_key, table_key=one_key, every=9),
    sw.CombineLatest("CombineLatest", "a", "b", in_order=True, every=9),
    sw.Merge("Merge", every=9),
    sw.Batches("Batches", 9),
    sw.Delay("Delay", 9),
    sw.TopK("TopK", 9, one_key),
]


def bump_all(item):
    if isinstance(item, Box) or (isinstance(item, list) and isinstance(item[0], int)):
        return number(bump(item))
    return sum(map(bump_all, item)) if isinstance(item, list | tuple) else 0


@pytest.mark.parametrize("node", HOLDERS, ids=lambda node: node.name)
def test_a_held_item_that_a_later_node_changes_is_saved_as_it_was(node, tmp_path):
    def draw():
        for name, port in node.inputs.items():
            yield numbers(f"to_{name}") >> sw.Map(f"box_{name}", lambda _: Box([0])) >> port
        yield node >> sw.Map("change", bump_all) >> sw.Collect("out")

    whole, resumed = whole_and_resumed(draw, tmp_path)
    assert sum(whole) == sum(resumed) > 0


@pytest.mark.parametrize("sink", [sw.Collect("out"), sw.Latest("out", lambda box: box.cell[1])], ids=repr)
def test_a_sink_saves_its_items_as_they_were_at_the_barrier(sink, tmp_path):
    def draw():
        boxes = sw.Map("box", lambda n: Box([0, n]))
        return numbers() >> boxes >> sink, boxes >> sw.Delay("later", 9) >> sw.ForEach("change", bump)

    whole, resumed = whole_and_resumed(draw, tmp_path)
    assert (number(whole[0]), number(resumed[0])) == (1, 0)


@pytest.mark.parametrize("counter", [COUNTERS["KeyedStep"], COUNTERS["own"]], ids=["KeyedStep", "own"])
@pytest.mark.parametrize("resumes", [False, True])
def test_every_restart_of_a_users_node_begins_with_the_state_of_the_checkpoint(counter, resumes, tmp_path):
    items = sw.Replay("items", [1, 2, 3, 4, "bad", 5, "bad", 6], every=10)
    graph = sw.Graph("g", items >> counter(Box([0])) >> sw.Collect("out"), supervise={"node": "restart"})

    async def main():
        run = graph.start(store=sw.FolderStore(tmp_path), checkpoint_every=None)
        await asyncio.sleep(15)
        saved = len(run["out"].items)
        await run.checkpoint()
        if resumes:
            await run.stop()
            run = graph.start(store=sw.FolderStore(tmp_path), checkpoint_every=None, resume=True)
        await run.done()
        assert [*map(number, run["out"].items)] == [1, 2, 3, 4, saved + 1, saved + 1]

    run_virtual(main())


def test_a_later_node_cannot_change_the_value_of_a_reduce():
    drive = Drive(sw.Reduce("node", lambda box, n: Box(box.cell + n), initial=Box(0))).batch([1])
    drive.out["out"][0].cell = 100
    assert drive.batch([1]).out["out"][1] == Box(2)


@pytest.mark.parametrize("counter", [*COUNTERS][:3])
@pytest.mark.filterwarnings("ignore:.*too large to copy")
def test_a_value_that_is_too_large_to_send_as_a_copy_is_reported_once_and_still_saved_exactly(
    counter, tmp_path, monkeypatch
):
    monkeypatch.setattr(sent_copies, "_MAX_CREDIT", PIECE)
    node = COUNTERS[counter](Box([0] * 5 * PIECE))
    assert [event[0] for event in Drive(node).batch([1, 2]).events] == ["node.value_shared"]
    for items in whole_and_resumed(lambda: [numbers() >> node >> sw.Collect("out")], tmp_path):
        assert number(items[-1]) == 8


def test_a_long_list_of_numbers_is_sent_as_a_copy_without_a_warning():
    drive = Drive(COUNTERS["Reduce"]([0] * 5 * PIECE)).batch([1, 2])
    assert ([*map(number, drive.out["out"])], drive.events) == ([1, 2], [])


@pytest.mark.parametrize("kind", [list, tuple, deque, Box, lambda all_: OrderedDict(enumerate(all_))])
def test_a_large_state_is_copied_in_pieces(kind):
    values = [deepcopy(value) for name, value in VALUES.items() if name != "pandas" for _ in range(100)]
    state = {"inside": (kind(values),)}
    assert len([*copying_state(state)]) > 12
    before, made = codec.encode(state), copy_state(state)
    for value in values:
        bump(value)
    assert codec.encode(made) == before != codec.encode(state)


def test_what_cannot_change_or_cannot_be_copied_is_shared():
    state = [Frozen((1, "a")), Named(frozenset("a")), Struct(1), (0,) * 5000, threading.Lock(), object(), number]
    assert [*map(id, copy_state(state))] == [*map(id, state)]


@pytest.mark.parametrize("count", [2, 2000])
@pytest.mark.parametrize("has_cycle", [False, True])
def test_objects_that_refer_to_each_other_do_so_in_the_copy(count, has_cycle):
    objects = [Ordinary([0]) for _ in range(count)]
    objects[0].all = objects if has_cycle else None
    listed, by_object, in_set = copy_state((objects, dict.fromkeys(objects), set(objects)))
    assert listed == [*by_object]
    assert set(listed) == in_set
    assert in_set.isdisjoint(objects)
    assert listed[0].all is (listed if has_cycle else None)


class Level:
    def __init__(self, n):
        self.n = n


ON, OFF = Level(1), Level(0)


def reduced(items, f):
    path = sw.Replay("items", items) >> sw.Reduce("kept", f, initial=None) >> sw.Collect("out")
    return list(sw.Graph("g", path).run_to_end()["out"].items)


@pytest.mark.filterwarnings("error::RuntimeWarning")
def test_items_and_constants_without_eq_still_equal_themselves_in_results():
    low, high = Level(3), Level(8)
    assert reduced([low, high, low], lambda best, new: max(best or new, new, key=lambda x: x.n)) == [low, high, high]
    assert reduced([1, 0], lambda _, n: [ON if n else OFF]) == [[ON], [OFF]]


def test_an_item_that_is_changed_after_it_was_sent_warns_and_is_copied_from_then_on():
    def add(first, new):
        first = first or new
        first.n += 1
        return first

    with pytest.warns(RuntimeWarning, match="kept sends a value whose Level is an item"):
        levels = reduced([Level(0) for _ in range(4)], add)
    assert [each.n for each in levels[1:]] == [2, 3, 4]
