"""Virtual time, turns in random order, the checks of a run's laws, and the expected results of random graphs."""

import asyncio
from collections import Counter
from random import Random

import pytest

from streamweave_lab import Collect, ForEach, Graph, LocalRun, Map, Replay
from streamweave_lab.engine.core.runners.node import IDLE
from streamweave_lab.testing import Witness, run_interleaved
from streamweave_lab.testing.interleave import Interleaver, mark_runnable
from streamweave_lab.testing.loop import run_virtual
from streamweave_lab.testing.random_nodes import ExpectedFailure, Grain, NumberedConfig, Vertex, VertexEdge, evaluate
from streamweave_lab.testing.strategies import Sketch
from tests.messages import wording


def two_ways() -> Graph:
    source, sink = Replay("n", range(20)), Collect[int]("all")
    return Graph("ways", source >> Map("a", abs) >> sink, source >> Map("b", lambda n: -n) >> sink)


def test_virtual_hours_pass_at_once() -> None:
    async def main() -> float:
        await asyncio.sleep(3600 * 24)
        return asyncio.get_running_loop().time()

    assert run_virtual(main()) == 3600 * 24


def test_the_dice_determine_the_order() -> None:
    orders = {seed: tuple(run_interleaved(two_ways(), Random(seed))["all"].items) for seed in range(10)}
    assert len(set(orders.values())) > 5
    assert {tuple(sorted(order)) for order in orders.values()} == {
        tuple(sorted([*range(20), *(-n for n in range(20))]))
    }
    assert tuple(run_interleaved(two_ways(), Random(3))["all"].items) == orders[3]


def test_a_script_can_wait_for_a_number_of_turns() -> None:
    seen: list[int] = []

    async def script(run: LocalRun, interleaver: Interleaver) -> None:
        await interleaver.turn(5)
        seen.append(interleaver.turns)
        await run.stop()
        await interleaver.turn(10**9)  # returns when no more turns are to come

    run = run_interleaved(two_ways(), Random(1), script=script)
    assert (seen, run.status().state) == ([5], "stopped")


def test_errors_of_a_script_or_a_witness_reach_the_test() -> None:
    async def script(run: LocalRun, interleaver: Interleaver) -> None:
        raise KeyError("script")

    with pytest.raises(KeyError, match="script"):
        run_interleaved(two_ways(), Random(1), script=script)

    def witness(run: LocalRun) -> Witness:
        run.core.channels[0].sent += 1
        return Witness(run)

    with pytest.raises(AssertionError, match=r"n.out -> a.in: \d+ items sent, \d+ accounted for"):
        run_interleaved(two_ways(), Random(1), witness=witness)


def test_a_stuck_run_is_an_error() -> None:
    async def hang(item: int) -> None:
        await asyncio.Event().wait()

    with pytest.raises(AssertionError, match=wording("nothing has happened for 3600 s")):
        run_interleaved(Graph("hangs", Replay("n", [1]) >> ForEach("hang", hang)), Random(1))


def test_a_node_with_the_wrong_activity_is_an_error() -> None:
    async def main() -> None:
        run = two_ways().start()
        state = run.core.by_name["n"]
        mark_runnable(run.core)
        state.activity = IDLE
        with pytest.raises(AssertionError, match=wording("the wrong activity of n")):
            mark_runnable(run.core)
        await run.stop()

    run_virtual(main())


def test_a_sketch_computes_the_results_of_its_graph() -> None:
    lead = VertexEdge("source", "out", "in", 1)
    grains = tuple(Grain(n, value) for n, value in enumerate([3, 10, 4]))
    sketch = Sketch(
        (
            Vertex("source", "source", grains=grains, times=(0.0, 1.0, 0.5)),
            Vertex("fail", "fail", leads=(lead,)),
            Vertex("window", "window", leads=(VertexEdge("fail", "out", "in", 1),), size=1.0),
            Vertex("good", "sink", leads=(VertexEdge("window", "out", "in", 1),)),
            Vertex(
                "late", "sink", leads=(VertexEdge("window", "late", "in", 1), VertexEdge("window", "error", "in", 1))
            ),
            Vertex("bad", "sink", leads=(VertexEdge("fail", "error", "in", 1),)),
        )
    )
    expected = {
        "good": Counter([Grain(None, 3 * 31 + 1)]),  # the pane of 3, whose key is 1
        "late": Counter([grains[2]]),
        "bad": Counter([ExpectedFailure("fail", grains[1])]),
    }
    assert evaluate(sketch.vertices, {}) == sketch.expected() == expected
    run = sketch.graph().run_to_end(NumberedConfig())
    assert sketch.found(run) == expected
    assert sketch.positions(run) == {"source": 3}
    assert sketch.expected({"source": 1})["late"] == Counter()


def test_a_graph_can_be_interleaved_while_a_loop_runs_as_in_a_notebook() -> None:
    async def cell() -> list[int]:
        run = run_interleaved(two_ways(), Random(1), witness=Witness)
        await asyncio.sleep(0)  # the notebook's own loop still works
        return sorted(run["all"].items)

    assert asyncio.run(cell()) == sorted([*range(20), *range(0, -20, -1)])
