"""Run one planted graph as a user would: watch for an offer, take it a moment later, and take further ones."""

from __future__ import annotations

import asyncio
import warnings
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import Any

from streamweave_lab.testing.loop import run_virtual
from tests.cures import event_time, slow_calls
from tests.cures.world import World, now

CURABLE = (
    slow_calls.overloaded,
    slow_calls.flat_out,
    event_time.late_items,
    event_time.silent_source,
    event_time.quiet_split,
)
INCURABLE = (
    slow_calls.limited_service,
    slow_calls.refusing_service,
    event_time.drifting_clock,
)
"""These look the same until the change has been tried."""
OTHER_TROUBLES = (slow_calls.blocking_calls, slow_calls.calls_time_out, slow_calls.hanging_calls, event_time.wrong_time)
HEALTHY = (
    slow_calls.kept_up,
    slow_calls.bursts,
    slow_calls.throttled,
    slow_calls.starting_up,
    event_time.few_outliers,
    event_time.sparse_source,
    event_time.quiet_night,
)
KINDS: dict[str, Callable[[Random], World]] = {
    each.__name__: each for each in (*CURABLE, *INCURABLE, *OTHER_TROUBLES, *HEALTHY)
}

_FRAME_SECONDS = 0.25
_WAIT_SECONDS = 120.0
_THINK_SECONDS = 5.0
_MOST_CHANGES = 3


@dataclass
class Outcome:
    kind: str
    seed: int
    about: str = ""
    offered_at: float | None = None
    changes_of_offer: int = 0
    """How often the first offer went away or changed its value in the seconds before it was taken."""
    labels: list[str] = field(default_factory=list)
    verdicts: list[str] = field(default_factory=list)
    """What the run said of each change."""
    truths: list[str] = field(default_factory=list)
    """What the sinks showed after each change."""
    is_offered_again: bool = False
    """Whether there was an offer after a change that had not helped, or after its undoing."""

    @property
    def is_mended(self) -> bool:
        return bool(self.truths) and self.truths[-1] in ("cured", "moved")

    @property
    def agrees(self) -> bool:
        """Whether the run said rightly if its first change had helped."""
        said_so = self.verdicts[0] in ("cured", "moved", "better")
        return self.verdicts[0] != "unknown" and said_so == (self.truths[0] != "did not help")


def try_out(kind: str, seed: int, wait_seconds: float = _WAIT_SECONDS) -> Outcome:
    with warnings.catch_warnings(action="ignore", category=RuntimeWarning):  # they are events too
        return run_virtual(_try_out(Outcome(kind, seed), wait_seconds))


async def _try_out(outcome: Outcome, wait_seconds: float) -> Outcome:
    world = KINDS[outcome.kind](Random(f"{outcome.kind} {outcome.seed}"))
    outcome.about = world.about
    run = world.graph.start()
    producers = [asyncio.create_task(produce()) for produce in world.producers]
    try:
        if await _is_offered_within(run, wait_seconds):
            outcome.offered_at = now()
            outcome.labels.append(run.advice()[0].label)
            if KINDS[outcome.kind] in (*CURABLE, *INCURABLE):
                await _follow_offers(run, world, outcome)
        assert run.status().state == "running", run.status()
    finally:
        for task in producers:
            task.cancel()
        await run.stop()
    return outcome


async def _is_offered_within(run: Any, seconds: float) -> bool:
    for _ in range(round(seconds)):  # not a wait: either answer is a result of the trial
        if run.advice():
            return True
        await asyncio.sleep(1)
    return False


async def _follow_offers(run: Any, world: World, outcome: Outcome) -> None:
    shown = advice = run.advice()[0]
    for _ in range(round(_THINK_SECONDS / _FRAME_SECONDS)):
        await asyncio.sleep(_FRAME_SECONDS)
        latest = next(iter(run.advice()), None)
        outcome.changes_of_offer += latest != shown
        shown, advice = latest, latest or advice
    first_changed_at = now()
    outcome.labels.clear()
    while True:  # not a wait: it follows one offer after another
        changed_at = now()
        effect = await run.try_advice(advice, timeout=max(world.watch_seconds, _WAIT_SECONDS))
        await asyncio.sleep(changed_at + world.watch_seconds - now())
        outcome.labels.append(advice.label)
        outcome.verdicts.append(effect.verdict)
        outcome.truths.append(world.judge(first_changed_at, now()))
        if not effect.has_helped and advice.cause == "slots":
            outcome.is_offered_again = bool(run.advice())
            if "taken back" not in effect.sentence:
                await run.rollback()
            outcome.is_offered_again |= await _is_offered_within(run, 30)
            return
        if outcome.is_mended or len(outcome.labels) == _MOST_CHANGES or not await _is_offered_within(run, 30):
            return
        advice = run.advice()[0]
