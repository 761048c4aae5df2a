"""A breakpoint changes no result of a random graph, and stops exactly once before each item that it should."""

import asyncio
from random import Random

import pytest

from streamweave_lab.engine.questions.port_listeners import PortListener
from tests.random_graphs.on_one_loop import Operator
from tests.random_graphs.trial import Trial

MOST_HITS = 25
DAILY = (*range(6), 157)
"""In the last, a step meets a sink that waits for a checkpoint."""


def is_chosen(item):
    return isinstance(item, dict) and item.get("v", 1) % 3 == 0


class Chosen(PortListener):
    """Notes how many items a port has sent before each chosen one."""

    def __init__(self):
        self.sent, self.places = 0, []

    def put(self, batch):
        self.places += [self.sent + index for index, item in enumerate(batch.items[:]) if is_chosen(item)]
        self.sent += len(batch)


class Debugger(Operator):
    async def _follow(self, script):
        dice = self._dice
        self.runs.append(run := self._graph.start(**self._options))
        self._watcher.watch(run)
        edges = {each.name: each for each in run.core.channels}
        edge = dice.choice([*edges.values()])
        at = dice.choice([edge.source, edge.source, edge.target, edge.name])
        chosen = {}
        for each in edges.values():
            if at in (each.source, each.target, each.name) and each.source not in chosen:
                chosen[each.source] = listener = Chosen()
                run.core.runners[each.sender].outs[each.source.rpartition(".")[2]].append(listener)
        await run.pause(when=is_chosen, at=at)
        for _ in range(MOST_HITS):
            if (hit := await run.breakpoint_hit()) is None:
                assert not any(each.places for each in chosen.values())
                return
            waiting = [edges[name] for name in hit.edges]
            assert is_chosen(hit.item)
            assert max(each.received for each in waiting) == chosen[waiting[0].source].places.pop(0)
            await self._go_on(dice)
        await self._leave(dice)
        await self._run.done()

    async def _go_on(self, dice: Random):
        run = self._run
        await asyncio.sleep(dice.choice([0, self._plan.scale.seconds]))
        for _ in range(dice.choice([0, 0, 1, 3])):
            stepped = await run.step(dice.choice([None, 1, 5]))
            assert "the time is up" not in (stepped.ended_by or ""), stepped
            if run.settled or run.execution.breakpoint.hit:
                return
        await run.resume()

    async def _leave(self, dice: Random):
        if await self._run.breakpoint_hit():
            ways = [self._remove, self.hand_over] + [self.drain] * self._plan.can_drain
            await dice.choice(ways + [self.suspend, self.crash] * bool(self._options))()

    async def _remove(self):
        await self._run.remove_breakpoint()
        await self._run.resume()


@pytest.mark.parametrize(
    ("way", "seed"),
    [
        *(pytest.param("counted", seed, marks=() if seed in DAILY else pytest.mark.long) for seed in range(200)),
        *(pytest.param("real", seed, marks=pytest.mark.long) for seed in range(200, 240)),
    ],
)
def test_a_random_graph_that_is_debugged_gives_the_results_of_plain_python(monkeypatch, way, seed):
    monkeypatch.setattr("tests.random_graphs.trial.Operator", Debugger)
    assert Trial(seed, way=way).problems() == []
