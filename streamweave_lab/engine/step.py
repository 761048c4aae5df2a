"""Single-step a paused run: `run.step()` lets a few items in, and processes them as far as they go.

During a step the `Stepper` gives the nodes their turns, instead of the event loop's scheduler. It puts a shut
`SourceGate` before every source, and opens one gate at a time for one batch. After each batch it waits until no node
has work left. It stops when the `StepTarget` is reached: a number of items, or a frontier (the event time up to which
the run expects no more items).

A paced source, such as a replay at a given speed, goes by the "held clock", which stands still during a pause. A step
moves that clock forward to the source's next item. `Pause` describes the pause itself for the Status.

The *core* is the scheduler of the nodes. It drives each node through a *runner*, and keeps sets of nodes as masks, with
one `bit` for each. `mark_changed` makes it find out anew whether these nodes can take a turn. On workers, the graph
runs as several copies, the *shards*; a source that `gives_marks` brings in the items of other shards.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from math import inf

from streamweave_lab.engine.breakpoints.breakpoint import Breakpoint
from streamweave_lab.engine.core.failures.interrupts import guarded
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, ScheduledCall
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.paced_source import PacedAsyncRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.runners.source_gate import SourceGate
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.event_loop import KERNEL_ITERATIONS_BETWEEN, SLICE_SECONDS
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.node_counts import read_count
from streamweave_lab.engine.readings.unvalidated import document
from streamweave_lab.engine.timers import sleep_until
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.status.document import PauseStatus

_PATIENCE = 0.05
"""Seconds. A step waits for a source that wants to be polled again within this time, and gives up on others."""

_SHORTEST_JUMP = 1e-6
"""Seconds. A shorter jump of the held clock may be lost in rounding."""

_BETWEEN_JUMPS = 0.001
"""Seconds between repeated jumps of the held clock, so that a source without a next item does not hog the loop."""


@dataclass(frozen=True)
class Stepped:
    """What happened in one step. The run is paused again."""

    items: int
    """Items that the sources brought in; or that passed the breakpoint, if they were waiting there."""
    frontier: float | None
    """The run's frontier after the step, in seconds of event time."""
    sources: dict[str, int]
    """The same items by source, for sources that brought in any."""
    flowed: dict[str, int]
    """Items that arrived, by edge ("parse.out -> delays.in"), including those that were already on their way."""
    ended_by: str | None = None
    """Why the step ended early; None if it did everything that was asked."""


class Pause:
    """A pause that begins now. It remembers the backlogs of the sources, to report how they grow meanwhile."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._began = core.clock.now()
        self._backlogs = {runner.node.name: read_count(runner.source, "backlog") for runner in core.sources}
        self.sources = tuple(self._backlogs)

    def status(self) -> PauseStatus:
        """Return how long the pause has lasted, by how much backlogs have grown, and which sources hold items."""
        grown: dict[str, int] = {}
        for runner in self._core.sources:
            before, now = self._backlogs[runner.node.name], read_count(runner.source, "backlog")
            if before is not None and now is not None and now > before:
                grown[runner.node.name] = now - before
        held = tuple(
            runner.node.name
            for runner in self._core.sources
            if isinstance(runner, AsyncSourceRunner) and not runner.ended and runner.has_input()
        )
        return document(PauseStatus, seconds=self._core.clock.now() - self._began, grown=grown, held=held)


@dataclass(frozen=True)
class StepTarget:
    """The goal of a step: so many `items`, or items `until` the frontier reaches a time. With neither, one batch."""

    items: int | None
    until: float | None

    def __post_init__(self) -> None:
        if self.items is not None and self.until is not None:
            raise ValueError("a step is of so many items, or until a frontier, not both")
        if self.items is not None and self.items < 1:
            raise ValueError(f"a step is of 1 item at least, not {self.items}")

    def is_reached(self, brought: int, frontier: float | None) -> bool:
        """Return whether the step is complete."""
        if self.until is not None:
            return frontier is not None and frontier >= self.until
        return brought >= (self.items or 1)

    def limit(self, brought: int) -> int | None:
        """Return how many items the source may bring in its next turn; None for a batch as the source has it."""
        if self.until is not None:
            return 1
        return None if self.items is None else self.items - brought


class Stepper:
    """Takes the steps of one run. During a step it is the core's `Host`: the core notifies it when there is work."""

    def __init__(self) -> None:
        self._one_at_a_time = asyncio.Lock()
        self._has_work = asyncio.Event()
        self._last_source = -1
        """The index of the source that was asked last."""
        self._wakes_at_end = False
        """Whether the run has been asked to call `wake` when it ends."""

    # --- As the core's Host ---

    occupied = 1  # always busy, so that no new work runs at once: only the step gives turns

    def wake(self) -> None:
        """Wake the step that waits: there is work, or the run has ended."""
        self._has_work.set()

    def run_now(self) -> None:
        """Do the same as `wake`."""
        self._has_work.set()

    def call_at(self, when: float, callback: Callable[[], None]) -> ScheduledCall:
        """Call `callback` at `when`, with a timer of the run's usual host."""
        return self._host.call_at(when, callback)

    # --- The step ---

    async def step(self, run: Execution, items: int | None, until: float | None, timeout: float) -> Stepped:
        """Take one step. Called on the run's own event loop."""
        target = StepTarget(items, until)
        async with self._one_at_a_time:
            if run.lifecycle.state is not State.PAUSED:
                raise IllegalMoveError(run.name, "step", run.lifecycle.state.value)
            self._run, self._core, self._host = run, run.core, run.core.host
            self._deadline = run.core.clock.now() + timeout
            if not self._wakes_at_end:
                run.on_end(self.wake)
                self._wakes_at_end = True
            received_before = {channel.name: channel.received for channel in run.core.channels}
            sent_before = {runner.node.name: runner.items_out["out"] for runner in run.core.sources}
            passed = 0
            with self._in_charge() as gates, run.peeks.recording_step():
                point = run.breakpoint
                if point is not None and (asked := point.begin_step((items or 1) if until is None else None)):
                    passed, ended_by = await self._pass_breakpoint(point, asked)
                else:
                    ended_by = await self._flow(gates, target)
            sent_after = {runner.node.name: runner.items_out["out"] for runner in run.core.sources}
            brought = _increases(sent_before, sent_after)
            flowed = _increases(received_before, {channel.name: channel.received for channel in run.core.channels})
            return Stepped(passed or sum(brought.values()), run.core.progress.time, brought, flowed, ended_by)

    @asynccontextmanager
    async def without_new_items(self, run: Execution, *, nor_of_shards: bool = False) -> AsyncIterator[None]:
        """Let the nodes work during this block, even if the run is paused, while its own sources bring in nothing.

        With `nor_of_shards`, the items from other shards have to wait too.
        """
        async with self._one_at_a_time:
            sources = [source for source in run.core.sources if nor_of_shards or not source.source.gives_marks]
            with _turns_behind([SourceGate(source) for source in sources], run):
                yield

    @contextmanager
    def _in_charge(self) -> Iterator[list[SourceGate]]:
        """Be the core's host during this block, with a shut gate before each source."""
        core = self._core
        core.host = self
        gates = [SourceGate(source) for source in core.sources]
        for source in _on_held_clock(gates):
            source.ask_again()  # the source waits for a time that does not come while its clock is held
        with _turns_behind(gates, self._run):
            try:
                yield gates
            finally:
                for source in _on_held_clock(gates):
                    source.ask_again()  # a jump has made its wait too long
                core.host = self._host

    async def _pass_breakpoint(self, point: Breakpoint, asked: int) -> tuple[int, str | None]:
        """Process items that wait at the breakpoint. Return how many have passed, and why the step ended early."""
        passed = point.counter()
        why = await self._until_quiet()
        if why is None and passed() < asked:
            why = f"no more items are taken at {point.at} until the run is resumed"
        return passed(), why

    async def _flow(self, gates: list[SourceGate], target: StepTarget) -> str | None:
        """Bring in items until the target is reached. Return why the step ended early; None if it did not."""
        brought = 0
        why = await self._until_quiet()
        while why is None and not target.is_reached(brought, self._frontier()):
            new, why = await self._bring_in(gates, target, brought)
            brought += new
        return why

    def _frontier(self) -> float | None:
        """Return how far the step has come. A shard goes by its own sources, because its sinks wait for others."""
        if self._run.graph.cluster_run is None:
            return self._core.progress.time
        timed = [time for source in self._core.sources for time in _watermarks_moved_by(source)]
        return min(timed, default=None)

    async def _bring_in(self, gates: list[SourceGate], target: StepTarget, brought: int) -> tuple[int, str | None]:
        """Let the first source that has items bring some in. Return how many, or why there were none."""
        clock = self._core.clock
        give_up_at = clock.now() + _PATIENCE
        has_jumped = False
        while True:
            candidates = self._candidates(gates, target)
            for gate in candidates:
                errors_before = gate.runner.errors
                new, why = await self._let_in(gate, target.limit(brought))
                if new or why:
                    return new, why
                if gate.runner.errors > errors_before and clock.now() < self._deadline:
                    return 0, None  # the item had no event time, and the next one may have
            on_real_clock = [gate.runner for gate in candidates if not gate.runner.source.pauses]
            # No source has items. Wait for one that soon may, or jump to the next paced item, or give up.
            next_poll_at = min((runner.wait_until or inf for runner in on_real_clock), default=inf)
            if next_poll_at <= give_up_at:
                await sleep_until(next_poll_at, clock)
            elif clock.now() < self._deadline and self._jump(candidates):
                await asyncio.sleep(_BETWEEN_JUMPS if has_jumped else 0)
                has_jumped = True
            elif clock.now() < self._deadline and any(_is_reading(gate.runner) for gate in candidates):
                await asyncio.sleep(_PATIENCE)
            elif candidates:
                return 0, "; ".join(_why_no_items(gate.runner) for gate in candidates)
            else:
                return 0, "no source that has event time is left"

    def _jump(self, gates: list[SourceGate]) -> bool:
        """Move the held clock to the next item of a source that goes by it. Return False if no source waits for it.

        The jump is the whole wait that the source asked for, because the held clock has not moved since.
        """
        waiting = {
            source: source.requested_wait for source in _on_held_clock(gates) if source.requested_wait is not None
        }
        if not waiting:
            return False
        self._core.held_clock.skip(max(_SHORTEST_JUMP, min(waiting.values())))
        for source in waiting:
            source.ask_again()
        return True

    def _candidates(self, gates: list[SourceGate], target: StepTarget) -> list[SourceGate]:
        """Return the sources to ask, in order: round-robin, or only those that hold the frontier back."""
        if target.until is None:
            rotated = gates[self._last_source + 1 :] + gates[: self._last_source + 1]
            return [gate for gate in rotated if not gate.runner.source.gives_marks]
        timed = [gate for gate in gates if _watermarks_moved_by(gate.runner)]
        slowest = sorted(timed, key=lambda gate: min(_watermarks_moved_by(gate.runner)))[:1]
        # Several sources may feed one SetTime.
        stampers = {each for gate in slowest for each in gate.runner.stampers}
        feeding = [gate for gate in timed if stampers.intersection(gate.runner.stampers)]
        return sorted(feeding, key=lambda gate: gate.runner.items_out["out"])

    async def _let_in(self, gate: SourceGate, limit: int | None) -> tuple[int, str | None]:
        """Give one source a turn, and process everything that follows.

        Return how many items came in, and what interrupted the processing.
        """
        before = gate.runner.items_out["out"]
        gate.open(limit)
        self._core.mark_changed(gate.runner.bit)
        self._last_source = gate.runner.index
        why = await self._until_quiet()
        gate.shut()
        return gate.runner.items_out["out"] - before, why

    async def _until_quiet(self) -> str | None:
        """Give turns until no node can move and nothing is in flight. Return what interrupted that, if anything."""
        core = self._core
        while (why := self._interrupted()) is None:
            if core.runnable or core.facts:  # a node can take a turn, or the run has to act on what has happened
                now = core.clock.now()
                # Give turns for one slice of time. `guarded` lets a notebook interrupt them; "" blames no node.
                guarded(core, "", self._run.take_turns, now, now + SLICE_SECONDS)
                for _ in range(KERNEL_ITERATIONS_BETWEEN):  # enough for a kernel to answer one request
                    await asyncio.sleep(0)
                continue
            # These are busy, but have no turn to take.
            in_flight = [runner for runner in core.runners if runner.activity is BUSY]
            if any(channel.is_shut for channel in core.channels):  # a sink may wait for a checkpoint that cannot pass
                in_flight = [runner for runner in in_flight if not runner.works_apart]
            if not in_flight:
                point = self._run.breakpoint
                return point.sentence if point is not None and point.hit is not None else None
            if core.clock.now() >= self._deadline:
                names = ", ".join(runner.node.name for runner in in_flight)
                return f"the time is up, and {names} has items in flight"
            self._has_work.clear()
            timer = self.call_at(self._deadline, self.wake)
            try:
                await self._has_work.wait()
            finally:
                timer.cancel()
        return why

    def _interrupted(self) -> str | None:
        """Return why the step cannot go on; None if it can."""
        state = self._run.lifecycle.state
        if state is not State.PAUSED:
            return f"the run is {state.value}"
        return "the run was paused anew" if self._core.paused else None


@contextmanager
def _turns_behind(gates: list[SourceGate], run: Execution) -> Iterator[None]:
    """Let the nodes take turns during this block, even if the run is paused. Then remove the gates."""
    _reassess_sources(run.core)
    run.core.resume_turns()
    try:
        yield
    finally:
        for gate in gates:
            gate.remove()
        if run.lifecycle.state is State.PAUSED:
            run.core.stop_turns()
        if run.breakpoint is not None:
            run.breakpoint.end_step()
        _reassess_sources(run.core)


def _on_held_clock(gates: list[SourceGate]) -> list[SourceRunner]:
    """Return the sources for which no time passes while the run is paused."""
    return [gate.runner for gate in gates if gate.runner.source.pauses and not gate.runner.finished]


def _is_reading(source: SourceRunner) -> bool:
    """Return whether this is a paced replay that awaits its next item."""
    return isinstance(source, PacedAsyncRunner) and not source.finished and source.assess() is not BLOCKED


def _watermarks_moved_by(source: SourceRunner) -> list[float]:
    """Return the watermarks for which the frontier waits, and which this source moves: its own, or a SetTime's."""
    return [each.promised for each in source.stampers if each.moves_event_time and not source.finished]


def _reassess_sources(core: Core) -> None:
    """Have the core find out anew which sources can run. They have the lowest bits of its masks."""
    core.mark_changed((1 << len(core.sources)) - 1)


def _increases(before: dict[str, int], after: dict[str, int]) -> dict[str, int]:
    """Return by how much each counter has grown, without those that have not."""
    return {name: count - before[name] for name, count in after.items() if count != before[name]}


def _why_no_items(source: SourceRunner) -> str:
    name = source.node.name
    if source.finished:
        return f"{name} has ended"
    if source.assess() is BLOCKED:
        full = ", ".join(c.name for c in source.out_channels if c.queued >= c.capacity)
        return f"{name} waits for room on {full}"
    return f"{name} has nothing now"
