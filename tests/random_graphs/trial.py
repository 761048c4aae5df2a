"""One case: draw the graph of a seed, run it, and compare its outputs and losses with the plan."""

import asyncio
import warnings
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any

import streamweave_lab as sw
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from tests.random_graphs.on_one_loop import Operator
from tests.random_graphs.on_shards import run_on_shards
from tests.random_graphs.parts.whole import draw
from tests.random_graphs.plan import Plan
from tests.random_graphs.scales import LARGE, TINY, changed
from tests.random_graphs.watching import WITHOUT_CHANCE, CountedClock

SCALES = {"tiny": TINY, "large": LARGE}
WAYS = ("counted", "real", "shards")
"""On one loop with a counted clock or the real one, or on shards. Only the real clock uses threads, and varies."""


@dataclass
class Trial:
    seed: int
    scale: str = "tiny"
    way: str = "counted"
    log: list[str] = field(default_factory=list, repr=False)
    """The graph, and what was done to it."""

    @property
    def command(self) -> str:
        return f"python -m tests.random_graphs --scale {self.scale} --way {self.way} --show {self.seed}"

    def problems(self) -> list[str]:
        """Run the case, and return what is wrong in the end. Raises: any error of the run or of an operation."""
        constants = {**SCALES[self.scale].thresholds, **({} if self.way == "real" else WITHOUT_CHANCE)}
        with TemporaryDirectory() as folder, changed(constants), warnings.catch_warnings():
            warnings.simplefilter("ignore", RuntimeWarning)  # the graphs have late and refused rows on purpose
            warnings.filterwarnings("ignore", ".* each item belongs to 5 windows")  # by a tiny threshold
            plan, dice = self._draw(Path(folder)), Random(self.seed)
            self.log += plan.describe()
            if self.way == "shards":
                run = run_on_shards(plan, dice, self.log)
                return [*_wrong_outputs(plan, plan, run), *_wrong_account(plan, [run])]
            return self._on_one_loop(plan, dice)

    def _draw(self, folder: Path) -> Plan:
        plans = (draw(Plan(f"{self.seed}.{attempt}", SCALES[self.scale], folder)) for attempt in count())
        return next(plan for plan in plans if plan.work <= plan.scale.most_work)

    def _on_one_loop(self, plan: Plan, dice: Random) -> list[str]:
        operator, clock = Operator(plan, dice, self.log), CountedClock(dice)
        with asyncio.Runner(loop_factory=None if self.way == "real" else lambda: VirtualLoop(clock)) as runner:
            runner.run(operator.run_to_end())
        run, expected = operator.runs[-1], plan
        if operator.has_drained:
            positions = {node.name: run[node.name].position for node in run.graph if isinstance(node, sw.Source)}
            expected = draw(Plan(plan.seed, plan.scale, plan.folder, positions))
        problems = [*_wrong_outputs(plan, expected, run), *_wrong_account(expected, operator.runs)]
        if len(operator.runs) == 1:  # a resumed run may refuse the same items again
            problems += _wrong_refusals(expected, run)
        return problems


def _wrong_outputs(plan: Plan, expected: Plan, run: Any) -> Iterator[str]:
    for name, output in plan.outputs.items():
        right, found = Counter(expected.outputs[name].expected), Counter(output.read(run))
        if missing := right - found:
            yield f"{name} lacks {missing.total()} of {right.total()} rows, such as {list(missing)[:2]}"
        if extra := found - right:
            yield f"{name} has {extra.total()} rows too many, such as {list(extra)[:2]}"


def _wrong_account(plan: Plan, runs: list[Any]) -> Iterator[str]:
    planned = {(name, "refused") for name in plan.refusals} | {(name, "partly_late") for name in plan.partly_late}
    for run in runs:
        if run.failure:
            yield f"a run has failed: {run.failure}"
        for loss in run.status().losses:
            comes_again = loss.cause == "end" and run is not runs[-1]
            if (loss.place, loss.cause) not in planned and not comes_again:
                yield f"a run has counted {loss}"
    status = runs[-1].status()
    yield from (f"{node.name} still holds {node.held} items" for node in status.nodes if node.held)
    yield from (f"{edge.queued} items still wait for {edge.target}" for edge in status.edges if edge.queued)


def _wrong_refusals(plan: Plan, run: Any) -> Iterator[str]:
    counted = {loss.place: loss.items for loss in run.status().losses if loss.cause == "refused"}
    if Counter(counted) != Counter(plan.refusals):
        yield f"the refused items are {plan.refusals}, but the run has counted {counted}"
