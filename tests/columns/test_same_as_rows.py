"""A graph gives the same on columns as on rows: each bit of its results, and what it refuses, counts and saves."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.columns import plan
from streamweave_lab.testing.loop import run_virtual
from tests.columns.jobs import random_graph
from tests.examples import examples

pytestmark = pytest.mark.filterwarnings("ignore:.*dropped:RuntimeWarning")


def on_rows(call: Callable[[], Any]) -> Any:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(plan, "_missing_library", lambda: "the test wants them")
        return call()


def written(value: Any) -> Any:
    """Return a value as texts, in which 1 is not 1.0, 0.0 is not -0.0, and NaN is NaN."""
    if isinstance(value, dict):
        return [(repr(key), written(each)) for key, each in value.items()]
    if isinstance(value, list | tuple):
        return [written(each) for each in value]
    return sorted(map(repr, value)) if isinstance(value, set) else repr(value)


def outcome(run: Any) -> dict[str, Any]:
    status = run.status()
    counted = {"items_in", "items_out", "errors", "late", "partly_late", "dropped_by", "held"}
    counts = {node.name: node.model_dump(include=counted) for node in status.nodes}
    sinks = {node.name: written(run[node.name].items) for node in status.nodes if node.kind == "Collect"}
    for node in run.graph:
        if node.kind == "Window" and node._options.allowed_lateness:  # also on rows, its batches decide this order
            sinks[f"{node.name}_errors"].sort()
    return {"counts": counts, "edges": [(edge.sent, edge.received) for edge in status.edges], **sinks}


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("seed", range(examples(40)))
def test_a_run_to_the_end_has_the_same_results_refusals_late_items_and_counts(seed: int) -> None:
    run = random_graph(seed).run_to_end(deterministic=bool(seed % 2))
    assert run.status().node("window0").on_columns
    assert outcome(run) == outcome(on_rows(random_graph(seed).run_to_end))


def stepped(seed: int, store: Any) -> dict[str, Any]:
    """Take some items, tap every port meanwhile, and suspend."""

    async def main() -> dict[str, Any]:
        run = random_graph(seed).start(store=store)
        await run.pause()
        tapping = asyncio.ensure_future(run.tap("*.out", n=5, every=3, seconds=1))
        await asyncio.sleep(0)
        await run.step(items=Random(seed).choice((1, 30, 200)))
        tapped = {name: (port.items, port.times) for name, port in (await tapping).ports.items()}
        if not run.settled:
            await run.suspend()
        windows = {node.name: written(run[node.name].snapshot()) for node in run.graph if node.kind == "Window"}
        return {"taps": tapped, "windows": windows, **outcome(run)}

    return run_virtual(main())


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("seed", range(1000, 1000 + examples(12)))
def test_taps_and_checkpoints_are_the_same_and_each_way_resumes_the_other(seed: int, tmp_path: Any) -> None:
    one, other = sw.FolderStore(tmp_path / "columns"), sw.FolderStore(tmp_path / "rows")
    assert stepped(seed, one) == on_rows(lambda: stepped(seed, other))
    resumed = outcome(random_graph(seed).run_to_end(store=other, resume=True))
    assert resumed == outcome(on_rows(lambda: random_graph(seed).run_to_end(store=one, resume=True)))
    whole = outcome(random_graph(seed).run_to_end())
    assert resumed["out0"] == whole["out0"]
