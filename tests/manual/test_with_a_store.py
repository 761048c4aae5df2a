"""Every graph that the manual builds also runs with a store, one bad item, a suspend in the middle and a resume.

Each block runs until it has built a graph. That graph gets a Collect on each free `error` port, and runs four times:
with and without a bad item, and with and without the suspend. A new example is found by itself. It fails here until
`inputs.py` knows its source and sinks, or `worlds.py` has what it needs.
"""

import asyncio
import re
from collections import Counter
from contextlib import chdir, closing, contextmanager
from itertools import count
from shutil import rmtree
from typing import NamedTuple

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.manual.blocks import BLOCKS, build
from tests.manual.inputs import BAD, plant_bad_item
from tests.manual.worlds import WORLDS, Live, World
from tests.systems.kafka.conftest import kafka
from tests.waiting import until

__all__ = ["kafka"]

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")  # some examples show a loss; losses are compared

IN_THE_FIRST_SUITE = ("explore/recipes.md:9",)
TRIED = [block for block in BLOCKS if block.may_build_a_graph]
"""`test_examples.py` runs the other blocks, and fails if one of them builds a graph."""
_CHOSEN_BY_SERVERS = re.compile(r"127\.0\.0\.1:\d+|topic-\d+|(?<=headers={}, time=)[\d.]+")
"""A port, the name of a new topic, and the time at which a message of MQTT has arrived."""


class Result(NamedTuple):
    outputs: dict[str, list[str]]
    """By sink of the example."""
    behind_errors: set[str]
    """The sinks of the example that get failures."""
    failures: list[str]
    """Those at all `error` ports."""
    refused: Counter[str]
    """The node and the item of each."""
    lost: Counter[tuple[str, str]]
    """By place and cause."""


def described(item):
    """Return an item as a text that is the same in each run of an example."""
    is_failure = isinstance(item, sw.Failure)
    text = repr((item.node, item.item, type(item.error).__name__, str(item.error), item.time) if is_failure else item)
    return _CHOSEN_BY_SERVERS.sub("…", text)


@contextmanager
def example(block, number, request):
    """Yield a graph of a block and its World, in an empty folder."""
    folder = request.getfixturevalue("tmp_path") / "example"
    rmtree(folder, ignore_errors=True)
    folder.mkdir()
    with chdir(folder), WORLDS.get(str(block), World)(request) as world:
        world.prepare()
        yield build(block, number, world.names, world.replacements), world


def keeping_failures(graph):
    """Return the graph with a Collect on each `error` port, and their names."""
    nodes = [node for node in graph if hasattr(node, "error")]
    paths = [node.error >> sw.Collect(f"refused_by_{node.name}") for node in nodes]
    return graph.extended(*paths), [f"refused_by_{node.name}" for node in nodes]


def items_read(run):
    return sum(sum(node.items_out.values()) for node in run.status().nodes if node.role == "source")


async def until_it_has_read(run, wanted, every=0.01):
    await until(lambda: items_read(run) >= wanted, during=run, seconds=200, every=every)


async def replayed(graph, world, store, first):
    """Run a graph whose sources end. Unless `first` is None, suspend it after so many items, and resume it."""
    runs = []
    if first is not None:
        run = graph.start(world.config(), store=store)
        if world.can_be_stepped:
            await run.pause()
            async with asyncio.timeout(10_000):
                while (left := first - items_read(run)) > 0:  # not a wait: it steps the run
                    await run.step(max(1, left - 1), timeout=1000)  # a step does not count what the source refuses
                    await asyncio.sleep(0.001)
        await until_it_has_read(run, first, every=world.seconds_between_looks)
        assert (await run.suspend()).committed
        runs.append(run)
    runs.append(graph.start(world.config(), store=store, resume=True))
    async with asyncio.timeout(10_000):
        await runs[-1].done()
    return runs


async def fed(graph, world, store, parts):
    """Run a graph whose sources do not end, with a suspend and a resume between the parts of its input."""
    source, runs = next(iter(graph)), []
    for part in parts:
        if not world.needs_a_listener:
            world.put(source, part)
        run = graph.start(store=store, resume=True)
        try:
            if world.needs_a_listener:
                await asyncio.to_thread(world.wait_for_listener)
                world.put(source, part)
            await until_it_has_read(run, len(part))
        finally:
            await (run.drain() if part is parts[-1] else run.suspend())
        assert run.status().checkpoint.failed == 0
        runs.append(run)
    return runs


def result_of(block, number, request, *, has_bad_item, first=None):
    """Return the Result of a graph, and how many items each of its runs has read."""
    with example(block, number, request) as (drawn, world), closing(sw.SqliteStore("kept.db")) as store:
        graph, keepers = keeping_failures(drawn)
        if isinstance(world, Live):
            values = [world.rows[0], *[world.bad] * has_bad_item, *world.rows[1:]]
            parts = [values] if first is None else [values[:first], values[first:]]
            runs = asyncio.run(fed(graph, world, store, parts))
        else:
            if has_bad_item:
                plant_bad_item(next(iter(graph)), world.names)
            runs = run_virtual(replayed(graph, world, store, first))
        run = runs[-1]
        ends = [node.name for node in drawn if isinstance(node, sw.Sink | sw.TopK)]
        outputs = {name: [*map(described, world.output_of(run[name]))] for name in ends}
        failures = [failure for name in keepers for failure in run[name].items]
        refused = Counter(described((each.node, each.item)) for each in failures)
        losses = Counter()
        for loss in run.status().losses:
            losses[loss.place, loss.cause] += loss.items
        behind_errors = {edge.target.node.name for edge in drawn.edges if edge.source.name == "error"}
        return Result(outputs, behind_errors, [*map(described, failures)], refused, losses), [*map(items_read, runs)]


def check(block, number, request):
    results = []
    for has_bad_item in (False, True):
        whole, (total,) = result_of(block, number, request, has_bad_item=has_bad_item)
        first = (total + 1) // 2
        resumed, (before, after) = result_of(block, number, request, has_bad_item=has_bad_item, first=first)
        assert resumed == whole
        assert before + after == total
        # A step takes a good item along with a refused one, which may be the last of a very short input.
        assert first <= before <= first + has_bad_item
        results.append(whole)
    clean, spoilt = results
    assert any(clean.outputs.values())
    assert not clean.refused - spoilt.refused
    if new_failures := [*(spoilt.refused - clean.refused).elements()]:
        assert [BAD in each for each in new_failures] == [True]
        for name in clean.outputs.keys() - clean.behind_errors:
            assert spoilt.outputs[name] == clean.outputs[name]
    else:
        assert spoilt.outputs != clean.outputs, "the bad item is neither refused nor in the output"


def graphs_in(block, request):
    """Return how many graphs a block builds. An excerpt, which cannot run to its end, must name exactly one."""
    if block.is_excerpt:
        assert str(block) in WORLDS, "give this excerpt a World, with servers in the place of its addresses"
        assert block.code.count("Graph") == 1
        return 1

    def has_graph(number):
        with example(block, number, request) as (graph, _):
            return graph is not None

    return next(number for number in count() if not has_graph(number))


def case(block):
    return pytest.param(block, id=str(block), marks=[] if str(block) in IN_THE_FIRST_SUITE else [pytest.mark.systems])


@pytest.mark.parametrize("block", [*map(case, TRIED)])
def test_a_graph_of_the_manual_survives_a_bad_item_a_suspend_and_a_resume(block, request):
    graphs = graphs_in(block, request)
    assert graphs or not block.names_a_graph_maker
    for number in range(graphs):
        check(block, number, request)


def test_each_world_belongs_to_a_block_with_a_graph():
    assert {*WORLDS, *IN_THE_FIRST_SUITE} <= {str(block) for block in BLOCKS if block.names_a_graph_maker}
