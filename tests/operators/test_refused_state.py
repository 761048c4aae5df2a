"""A Failure has the value of its moment, also if its node goes on changing that value."""

import asyncio
from copy import deepcopy

import pytest

import streamweave_lab as sw
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.testing.loop import run_virtual

SIZES = [sw.Tumbling(seconds=100), sw.Sliding(seconds=100, every=50), sw.Session(gap=100), sw.Counting(100)]


def noting(seen, item):
    seen["all"].append(item)
    return seen


def graph_of(source, node):
    return sw.Graph("g", source >> node >> sw.Count("out"), node.error >> sw.Collect("bad"))


@pytest.mark.parametrize("size", SIZES, ids=repr)
@pytest.mark.parametrize("how", ["function", "fold", "fold that merges"])
def test_a_refused_pane_has_what_the_function_was_given(size, how):
    given = []

    def refuse(value):
        given.append(deepcopy(value))
        raise ValueError

    async def slowly():
        for n in (1, 2, 3):
            yield n
            await asyncio.sleep(2)

    hows = {
        "function": lambda pane: refuse(pane.items),
        "fold": Fold({"all": []}, noting, result=refuse),
        "fold that merges": Fold({"all": []}, noting, result=refuse, merge=lambda a, b: {"all": a["all"] + b["all"]}),
    }

    async def main():
        window = sw.Window("window", hows[how], size, early=1, final=False)
        run = graph_of(sw.Replay("n", slowly(), time=float), window).start()
        await run.done()
        return run["bad"].items

    assert [failure.item.items for failure in run_virtual(main())] == given
    assert given[0] != given[-1]


@pytest.mark.parametrize("wrap", [lambda seen: seen, lambda seen: ("so far", seen)])
def test_a_list_that_a_users_node_keeps_is_refused_as_a_copy(wrap):
    class Plain(sw.Step[int, int]):
        def opened(self):
            self.seen = []

        def on_item(self, item):
            self.seen.append(item)
            self.reject(wrap(self.seen), ValueError())

    class Keyed(sw.KeyedStep[int, int]):
        seen = sw.PerKey([])
        on_item = Plain.on_item

    for node in (Plain("node"), Keyed("node", key=bool)):
        run = graph_of(sw.Replay("n", [1, 2]), node).run_to_end()
        assert [failure.item for failure in run["bad"].items] == [wrap([1]), wrap([1, 2])]
