"""Random nodes raise on random items. One is mended each time, and the run continues with other batches."""

import asyncio
from contextlib import suppress

import pytest

from streamweave_lab.engine import registry
from streamweave_lab.errors import RunFailedError
from tests.engine.resuming.replacing.failing_graphs import MISTAKES, REPEATS_CALLS, Plan
from tests.examples import examples

SPOILS = ("keyed", "in_order", "timers")
"""With a store, a failure in these goes back to the last ordinary checkpoint."""


async def continued_to_the_end(plan, **options):
    """Return the last run, and the code of the event run.kept of each one before it."""
    codes = []
    while True:
        run = plan.graph().start(resume=True, **options)
        with suppress(RunFailedError):
            await asyncio.wait_for(run.done(), 60)
            return run, codes
        assert run.failure.error.args in MISTAKES.left, run.failure
        MISTAKES.left.remove(run.failure.error.args)
        codes += [each.code for each in run.events if each.event == "run.kept"]


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("has_store", [False, True], ids=["in memory", "with a store"])
@pytest.mark.parametrize("seed", range(examples(12)))
def test_all_sinks_and_late_ports_equal_plain_python(seed, has_store, tmp_path, monkeypatch):
    monkeypatch.setattr(registry, "_RUNS", {})
    plan = Plan(seed, tmp_path)
    run, codes = asyncio.run(continued_to_the_end(plan, store=tmp_path / "state.db" if has_store else None))
    results, expected = plan.results(run), plan.expected()
    if "earlier" in codes:
        assert has_store
        assert set(SPOILS) & set(plan.stateful)
        del results["effects"], expected["effects"]  # a function's effects cannot be taken back
    else:
        assert set(codes) <= {"item"}
        may_repeat = {"rows", "sliding", *(name for name, kind in plan.steps.items() if kind in REPEATS_CALLS)}
        assert [call for call, times in MISTAKES.calls.items() if times > 1 and call[0] not in may_repeat] == []
    assert results == expected
    assert [loss for loss in run.status().losses if loss.cause != "partly_late"] == []
