"""Tuning at random turns, with crashes and resumes, loses, doubles and reorders nothing."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import closing, suppress
from itertools import accumulate
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.config.tuning import tuning_of
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.testing import Witness, run_interleaved
from streamweave_lab.testing.interleave import Interleaver
from streamweave_lab.testing.random_nodes import NumberedConfig, Vertex
from streamweave_lab.testing.strategies import Sketch, sketches
from tests.examples import examples

quickly = settings(max_examples=examples(2), deadline=None, suppress_health_check=list(HealthCheck))
seeds = st.integers(0, 2**32 - 1)

Choices = dict[tuple[str, str], list[Any]]
"""The values from which to choose, by node and argument."""
VERBS = ["tune"] * 6 + ["rollback", "rollback", "checkpoint", "checkpoint", "configure", "pause"]


async def do_something(run: sw.LocalRun, dice: Random, choices: Choices) -> None:
    verb = dice.choice(VERBS)
    if verb == "tune" and choices:
        by_node: dict[str, dict[str, Any]] = {}
        for node, argument in dice.choices(list(choices), k=dice.randint(1, 3)):
            by_node.setdefault(node, {})[argument] = dice.choice(choices[node, argument])
        report = await run.tune(by_node)
        assert report.applied or run.status().state != "running", report
    elif verb == "configure":
        await run.configure(number=dice.randrange(100))
    elif verb == "pause":
        await run.pause()
        await run.resume()
    elif verb == "rollback":
        await run.rollback()
    elif verb == "checkpoint":
        await run.checkpoint()


def live_through_crashes(
    make_graph: Callable[[], sw.Graph],
    choices: Choices,
    seed: int,
    folder: Path,
    witness: Callable[[sw.LocalRun], Callable[[], None]] = Witness,
) -> sw.LocalRun:
    """Return the last of up to three runs. The others are stopped at a random turn, without a last checkpoint."""
    dice = Random(seed)
    crashes = dice.randint(0, 2)

    async def script(run: sw.LocalRun, interleaver: Interleaver) -> None:
        async def meddle() -> None:
            for _ in range(dice.randint(2, 10)):
                await interleaver.turn(interleaver.turns + dice.randint(0, 25))
                with suppress(IllegalMoveError):  # the run has just ended
                    await do_something(run, dice, choices)

        meddling = asyncio.ensure_future(meddle())
        if life < crashes:
            await interleaver.turn(dice.randint(0, 150))  # maybe in the middle of a change
            await run.stop()
        await meddling

    with closing(sw.SqliteStore(folder / "state.db")) as store:
        for life in range(crashes + 1):
            turns = Random(seed + life)
            run = run_interleaved(
                make_graph(),
                turns,
                config=NumberedConfig(),
                script=script,
                witness=witness,
                store=store,
                resume=life > 0,
            )
            assert run.failure is None
    return run


def is_never_late(source: Vertex) -> bool:
    times = source.times or ()
    return all(time >= newest - source.lag for time, newest in zip(times, accumulate(times, max), strict=True))


@quickly
@given(sketches(), seeds)
def test_a_random_graph_that_is_tuned_and_crashes_gives_the_outputs_of_plain_lists(
    tmp_path_factory: pytest.TempPathFactory, sketch: Sketch, seed: int
) -> None:
    choices: Choices = {}
    has_windows = any(vertex.kind == "window" for vertex in sketch.vertices)
    for vertex in sketch.vertices:
        if vertex.kind == "async":
            choices |= {(vertex.name, "concurrency"): [1, 2, 5, 64], (vertex.name, "timeout"): [None, 50]}
        elif vertex.times and (is_never_late(vertex) or not has_windows):  # else the lag decides what is late
            choices[vertex.name, "lag"] = [vertex.lag, vertex.lag + 0.5, vertex.lag + 30]
    run = live_through_crashes(sketch.graph, choices, seed, tmp_path_factory.mktemp("tuned"))
    assert sketch.found(run) == sketch.expected()


class Calls:
    """Makes the functions of nodes that await, and notes each call that breaks a promise."""

    run: sw.LocalRun

    def __init__(self) -> None:
        self.broken: list[str] = []

    def watch(self, run: sw.LocalRun) -> Witness:
        self.run = run
        return Witness(run)

    def node(self, name: str, concurrency: int, **options: Any) -> Any:
        under_way = set()

        async def call(item: int) -> int:
            under_way.add(item)
            allowed = tuning_of(self.run.config).get(name, {}).get("concurrency") or concurrency
            if len(under_way) > allowed:
                self.broken.append(f"{name} began call {len(under_way)} of {allowed}")
            try:
                await asyncio.sleep(0.05 + item * 7 % 5 * 0.4)
            except asyncio.CancelledError:
                if not self.run.core.halted:
                    self.broken.append(f"{name} cancelled the call for {item}")
                raise
            under_way.remove(item)
            return item

        return sw.MapAsync(name, call, concurrency=concurrency, **options)


ITEMS = list(range(40))


@quickly
@given(seeds, st.integers(1, 8), st.booleans())
def test_tuned_calls_keep_their_order_and_their_limit_and_none_is_cancelled(
    tmp_path_factory: pytest.TempPathFactory, seed: int, concurrency: int, is_paced: bool
) -> None:
    calls = Calls()

    def graph() -> sw.Graph:
        rows = sw.Replay("rows", ITEMS, time=lambda n: n - n % 4 * 3.0, lag=4, every=0.1 if is_paced else None)
        second = calls.node("second", 3)
        panes = sw.Window("panes", lambda pane: list(pane.items), sw.Tumbling(seconds=5))
        return sw.Graph(
            "line",
            rows >> calls.node("first", concurrency) >> second >> sw.Collect("in_order"),
            second >> calls.node("third", 2, ordered=False) >> panes >> sw.Collect("on_time"),
            panes.late >> sw.Collect("late"),
        )

    choices: Choices = {(name, "concurrency"): [1, 2, 5, 64] for name in ("first", "second", "third")}
    choices |= {("first", "timeout"): [None, 2, 50], ("rows", "lag"): [0, 2, 9, 100]}
    if is_paced:
        choices["rows", "every"] = [0.001, 0.3, 2]
    run = live_through_crashes(graph, choices, seed, tmp_path_factory.mktemp("tuned"), calls.watch)
    assert (run["in_order"].items, calls.broken) == (ITEMS, [])
    assert sorted([*(item for pane in run["on_time"].items for item in pane), *run["late"].items]) == ITEMS
