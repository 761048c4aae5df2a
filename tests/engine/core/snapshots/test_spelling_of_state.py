"""However a node's code is spelt, no run inherits its state, and none forgets it in silence."""

import asyncio
import heapq
import sqlite3
import threading
from collections import defaultdict
from io import StringIO

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.graph.copying import imprints
from streamweave_lab.graph.copying.first_values import first_values
from streamweave_lab.testing.loop import run_virtual


class Helper:
    def __init__(self, other=None):
        self.items, self.other, self.itself = [], other, self


class Slotted:
    __slots__ = ("n",)


def pushed(items):
    heapq.heappush(items, 1)
    return len(items)


def counted(owner, name):
    setattr(owner, name, getattr(owner, name, 0) + 1)
    return getattr(owner, name)


def raised(cells, index):
    cells[index] += 1
    return int(cells[index])


# How the attribute `state` is made, and how it counts an item.
SPELLINGS = {
    "nested": (lambda _: defaultdict(list), lambda node: pushed(node.state["a"])),
    "in a tuple": (lambda _: ([],), lambda node: pushed(node.state[0])),
    "object that knows its node": (Helper, lambda node: pushed(node.state.items)),
    "object with a lock": (lambda _: Helper(threading.Lock()), lambda node: pushed(node.state.items)),
    "object with slots": (lambda _: Slotted(), lambda node: counted(node.state, "n")),
    "setattr": (lambda _: 0, lambda node: counted(node, "state")),
    "end of a long array": (lambda _: np.zeros(200_000), lambda node: raised(node.state, -1)),
    "table": (lambda _: pd.DataFrame({"n": [0]}), lambda node: raised(node.state.iloc, (0, 0))),
    "text buffer": (lambda _: StringIO(), lambda node: node.state.write("x") and node.state.tell()),
}
each_spelling = pytest.mark.parametrize("spelling", SPELLINGS.values(), ids=SPELLINGS)


class FromInit(sw.Step):
    def __init__(self, name, make, count):
        super().__init__(name)
        self.state, self.make, self.count = make(self), make, count

    def on_item(self, item):
        if item == "!":
            raise ValueError(item)
        self.emit(self.out, self.count(self))


class InSlot(FromInit):
    __slots__ = ("state",)


class FromOpened(FromInit):
    def opened(self):
        self.state = self.make(self)


def graph_of(node, items="ab"):
    path = sw.Replay("items", [*items], every=1) >> node >> sw.Collect("out")
    return sw.Graph("g", path, supervise={"node": "restart"})


def lost(run):
    return [each.message for each in run.events if each.event == "node.state_lost"]


def resumed(draw, folder):
    graph_of(draw()).run_to_end(store=sw.FolderStore(folder), at_end="suspend")
    return graph_of(draw(), "abc").run_to_end(store=sw.FolderStore(folder), resume=True)


@each_spelling
@pytest.mark.parametrize("kind", [FromInit, InSlot])
def test_neither_a_trace_nor_a_run_changes_the_next_run(kind, spelling):
    graph = graph_of(kind("node", *spelling))
    for _ in range(2):
        assert list(graph.trace().results["out"]) == graph.run_to_end()["out"].items == [1, 2]


@each_spelling
@pytest.mark.parametrize("kind", [InSlot, FromOpened])
def test_a_resume_that_forgets_warns(kind, spelling, tmp_path):
    with pytest.warns(RuntimeWarning, match="node has forgotten self.state, because"):
        resumed(lambda: kind("node", *spelling), tmp_path)


@each_spelling
@pytest.mark.filterwarnings("ignore:.*refused by node")
def test_a_restart_warns_once_and_only_if_it_forgets(spelling):
    with pytest.warns(RuntimeWarning, match="node has forgotten self.state in a restart"):
        run = graph_of(FromOpened("node", *spelling), "a!b!c").run_to_end()
    assert (run["out"].items, len(lost(run))) == ([1, 1, 1], 1)
    for kind, items in ((FromInit, "a!b"), (FromOpened, "!!ab")):
        run = graph_of(kind("node", *spelling), items).run_to_end()
        assert (run["out"].items, lost(run)) == ([1, 2], [])


@each_spelling
def test_a_value_that_is_only_read_gives_no_warning_and_keeps_no_copy(spelling, tmp_path):
    run = resumed(lambda: FromInit("node", spelling[0], lambda node: repr(node.state)), tmp_path)
    assert lost(run) == []
    assert not any(first.imprint for first in first_values(run["node"]))


def test_a_hand_over_warns_of_an_attribute_that_has_appeared_later():
    def graph():
        return graph_of(FromInit("node", Helper, lambda node: counted(node, "later")), "abcd")

    async def main():
        earlier = graph().start()
        await asyncio.sleep(1.5)
        run = graph().start(resume=True)
        await asyncio.gather(earlier.done(), run.done())

    with pytest.warns(RuntimeWarning, match="node has forgotten self.later, because"):
        run_virtual(main())


def test_a_resume_of_the_same_node_continues_with_its_containers(tmp_path):
    node = FromInit("node", *SPELLINGS["nested"])
    run = resumed(lambda: node, tmp_path)
    assert (run["out"].items, lost(run)) == ([1, 2, 3], [])


def test_a_list_of_the_programs_stays_shared_inside_a_value_that_is_reset():
    results = []
    graph = graph_of(
        FromInit("node", lambda _: Helper(results), lambda n: results is n.state.other and pushed(n.state.items))
    )
    assert graph.run_to_end()["out"].items == graph.run_to_end()["out"].items == [1, 2]


def test_attributes_with_a_part_in_common_keep_it_in_common():
    def make(node):
        node.items = []
        return node.items.append

    graph = graph_of(FromInit("node", make, lambda node: node.state(1) or len(node.items)))
    assert graph.run_to_end()["out"].items == graph.run_to_end()["out"].items == [1, 2]


def test_a_configuration_and_a_late_connection_are_not_state(tmp_path):
    class Limits(sw.Config):
        limit: int = sw.live(1)

    class Configured(sw.Step):
        def configure(self, config: Limits):
            self.limit = config.limit

        def on_item(self, item):
            self.connection = sqlite3.connect(":memory:")
            self.connection.close()

    async def main():
        run = graph_of(Configured("node"), "abcd").start(Limits(), store=sw.FolderStore(tmp_path))
        await run.configure(limit=2)
        await run.done()
        run = graph_of(Configured("node"), "abcd").start(Limits(limit=2), store=sw.FolderStore(tmp_path), resume=True)
        await run.done()
        return lost(run)

    assert run_virtual(main()) == []


def test_a_changed_value_that_is_too_large_to_copy_warns_the_next_run(monkeypatch):
    monkeypatch.setattr(imprints, "MAX_COPIED_BYTES", 1000)
    graph = graph_of(FromInit("node", *SPELLINGS["end of a long array"]))
    graph.trace()
    with pytest.warns(RuntimeWarning, match=r"node begins with .* left in self.state.*opened\(\)"):
        graph.run_to_end()


def test_an_imprint_ends_with_its_work_but_still_sees_growth():
    table = dict.fromkeys(range(200_000))
    imprint = imprints.Imprint(table, max_work=1000, for_copies=True)
    assert (imprint.is_complete, imprint.copy(otherwise=None), imprint.matches(table)) == (False, None, True)
    assert not imprint.matches(table | {"new": None})


def test_a_change_at_the_end_of_a_large_table_of_numbers_is_undone_for_the_next_run():
    class Counts(sw.Step):
        def __init__(self, name):
            super().__init__(name)
            self.counts = dict.fromkeys(range(50_000), 0)

        def on_item(self, key):
            self.counts[key] += 1
            self.emit(self.out, self.counts[key])

    graph = sw.Graph("g", sw.Replay("keys", [49_999] * 2) >> Counts("counts") >> sw.Collect("out"))
    assert [list(graph.run_to_end()["out"].items) for _ in range(3)] == [[1, 2]] * 3
