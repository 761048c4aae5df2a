"""Run a plan in stages on changing numbers of shards, some of which crash."""

from random import Random
from typing import Any

from streamweave_lab.engine.reconfigure.fitting import config_for_start
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.random_graphs.plan import Plan
from tests.random_graphs.watching import CountedClock


def run_on_shards(plan: Plan, dice: Random, log: list[str]) -> Any:
    """Return the run of the last stage."""

    def moment() -> float:
        return round(dice.uniform(0, 40 * plan.scale.seconds), 4)

    def crashes() -> dict[float, int]:
        return {moment(): dice.randrange(6) for _ in range(dice.choice([0, 1, 2]))}

    stages = [
        Stage(dice.choice([None, 1, 2, 3]), moment(), dice.choice(["suspend", "settle", "crash"]), crashes())
        for _ in range(dice.choice([0, 1, 2]))
    ]
    stages.append(Stage(dice.choice([2, 3]), crashes=crashes()))
    log += map(str, stages)
    graph = plan.graph()
    return Journey(config_for_start(graph, None), lambda: CountedClock(dice)).go(graph, *stages)
