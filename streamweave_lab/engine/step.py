"""Take steps in a paused run."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from math import inf

from streamweave_lab.engine.core.batch_size import LARGEST_BATCH
from streamweave_lab.engine.core.failures.interrupts import guarded
from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY, IDLE, Activity, Timer
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.paced_source import PacedAsyncRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.event_loop import KERNEL_TURNS_BETWEEN, SLICE_SECONDS
from streamweave_lab.engine.events.event_log import reading
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.build_status import document
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.status.document import PauseStatus


class Gate:
    """Controls the turns of one source during a step.

    A source whose gate is shut seems to have no input. What it has already sent continues, and so does its end.
    """

    def __init__(self, source: SourceRunner) -> None:
        self.source = source
        self._own_limit = source.limit
        self._limit = 0
        self.before = vars(source).get("step")
        """What a drill has put before the source's turns. It is put back after the step."""
        self.waits: float | None = None
        """How many seconds the source asked to wait at its last poll; None if it did not."""
        source.assess = self._assess  # type: ignore[method-assign]
        source.step = self._step  # type: ignore[method-assign]
        source._wait = self._wait  # type: ignore[method-assign]

    def open(self, limit: int | None) -> None:
        """Let the source bring in one batch of at most `limit` items."""
        self._limit = limit or (LARGEST_BATCH if isinstance(self.source, AsyncSourceRunner) else self._own_limit)

    def shut(self) -> None:
        """Let the source bring in nothing."""
        self._limit = 0
        self.source.core.mark_changed(self.source.bit)

    def remove(self) -> None:
        """Restore the source's own methods."""
        self.source.limit = self._own_limit
        del self.source.assess, self.source.step, self.source._wait
        if self.before is not None:
            self.source.step = self.before  # type: ignore[method-assign]

    def _assess(self) -> Activity:
        activity = type(self.source).assess(self.source)
        return IDLE if activity is BUSY and not self._limit and not self._on_its_way() else activity

    def _step(self) -> int:
        source = self.source
        if not self._on_its_way():
            source.limit, self._limit = self._limit, 0
            source.credit = max(source.credit, source.limit)  # a step brings in what was asked for
            self.waits = None
            if isinstance(source, AsyncSourceRunner):
                return source.send_some(source.limit)
        return type(source).step(source)

    def _wait(self, seconds: float) -> None:
        self.waits = seconds
        type(self.source)._wait(self.source, seconds)

    def _on_its_way(self) -> bool:
        return self.source.finished or any(channel.waiting for channel in self.source.out_channels)


_PATIENCE = 0.05
"""Seconds. A source that waits for no longer is asked again; a step does not wait for others."""

_SHORTEST_JUMP = 1e-6
"""Seconds. A shorter jump may be lost in rounding."""

_BETWEEN_JUMPS = 0.001
"""Seconds. One jump of a held clock reaches the next item. A source without one must not keep the loop busy."""


@dataclass(frozen=True)
class Stepped:
    """What happened in one step. The run is paused again."""

    items: int
    """Items that the sources brought in."""
    frontier: float | None
    """The run's frontier after the step, in seconds of event time."""
    sources: dict[str, int]
    """The same items by source, for sources that brought in any."""
    flowed: dict[str, int]
    """Items that arrived, by edge ("parse.out -> delays.in"), including those that were already on their way."""
    ended_by: str | None = None
    """Why the step ended early; None if it did everything that was asked."""


class Pause:
    """A pause that begins now, and what it costs."""

    def __init__(self, core: Core) -> None:
        self._core, self._began = core, core.clock.now()
        self._backlogs = {state.node.name: reading(state.source, "backlog") for state in core.sources}
        self.sources = tuple(self._backlogs)

    def status(self) -> PauseStatus:
        """Return how long the pause has lasted, by how much backlogs have grown, and which sources hold items."""
        grown: dict[str, int] = {}
        for state in self._core.sources:
            before, now = self._backlogs[state.node.name], reading(state.source, "backlog")
            if before is not None and now is not None and now > before:
                grown[state.node.name] = now - before
        held = tuple(
            state.node.name
            for state in self._core.sources
            if isinstance(state, AsyncSourceRunner) and not state.ended and state.has_input()
        )
        return document(PauseStatus, seconds=self._core.clock.now() - self._began, grown=grown, held=held)


@dataclass(frozen=True)
class StepTarget:
    """What a step is to bring in: a number of items, items until the frontier reaches a time, or one batch."""

    items: int | None
    until: float | None

    def __post_init__(self) -> None:
        if self.items is not None and self.until is not None:
            raise ValueError("a step is of so many items, or until a frontier, not both")
        if self.items is not None and self.items < 1:
            raise ValueError(f"a step is of 1 item at least, not {self.items}")

    def granted(self, brought: int, frontier: float | None) -> bool:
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
    """Takes the steps of one run. During a step it is the Host of the run's core."""

    def __init__(self) -> None:
        self._one_at_a_time = asyncio.Lock()
        self._work = asyncio.Event()
        self._last = -1
        """The index of the source that was asked last."""
        self._heard = False

    # --- The Host ---

    occupied = 1  # only the stepper gives turns

    def wake(self) -> None:
        """Look again: there is work, or the run has ended."""
        self._work.set()

    def run_now(self) -> None:
        """Look again, as `wake`."""
        self._work.set()

    def call_at(self, when: float, callback: Callable[[], None]) -> Timer:
        """Call `callback` at `when`, by the host that this stands in for."""
        return self._host.call_at(when, callback)

    # --- The step ---

    async def step(self, run: Execution, items: int | None, until: float | None, timeout: float) -> Stepped:
        """Take one step. Called on the run's own event loop."""
        wish = StepTarget(items, until)
        async with self._one_at_a_time:
            if run.lifecycle.state is not State.PAUSED:
                raise IllegalMoveError(run.name, "step", run.lifecycle.state.value)
            self._run, self._core, self._host = run, run.core, run.core.host
            self._deadline = run.core.clock.now() + timeout
            if not self._heard:
                run.on_end(self.wake)
                self._heard = True
            arrived = {channel.name: channel.received for channel in run.core.channels}
            sent = {state.node.name: state.items_out["out"] for state in run.core.sources}
            with self._in_charge() as gates, run.peeks.recording_step():
                why = await self._flow(gates, wish)
            brought = {s.node.name: n for s in run.core.sources if (n := s.items_out["out"] - sent[s.node.name])}
            flowed = {c.name: n for c in run.core.channels if (n := c.received - arrived[c.name])}
            return Stepped(sum(brought.values()), run.core.progress.time, brought, flowed, why)

    @asynccontextmanager
    async def without_new_items(self, run: Execution, *, of_shards: bool = False) -> AsyncIterator[None]:
        """Give a shard turns during this block, even if it is paused, but no items from outside.

        With `of_shards` it is the items from other shards that have to wait.
        """
        async with self._one_at_a_time:
            core = run.core
            gates = [Gate(source) for source in core.sources if source.source.gives_marks == of_shards]
            core.mark_changed((1 << len(core.sources)) - 1)
            core.resume_turns()
            try:
                yield
            finally:
                for gate in gates:
                    gate.remove()
                if run.lifecycle.state is State.PAUSED:
                    core.stop_turns()
                core.mark_changed((1 << len(core.sources)) - 1)

    @contextmanager
    def _in_charge(self) -> Iterator[list[Gate]]:
        core = self._core
        core.host = self
        gates = [Gate(source) for source in core.sources]
        for source in _held(gates):
            source.ask_again()  # the source waits for a time that does not come while its clock is held
        core.mark_changed((1 << len(gates)) - 1)
        core.resume_turns()
        try:
            yield gates
        finally:
            for gate in gates:
                gate.remove()
            for source in _held(gates):
                source.ask_again()  # a jump has made its wait too long
            core.host = self._host
            if self._run.lifecycle.state is State.PAUSED:
                core.stop_turns()
            core.mark_changed((1 << len(gates)) - 1)

    async def _flow(self, gates: list[Gate], wish: StepTarget) -> str | None:
        """Bring in what was asked for. Return why there is not more; None if that is all."""
        brought = 0
        why = await self._until_quiet()
        while why is None and not wish.granted(brought, self._frontier()):
            new, why = await self._bring_in(gates, wish, brought)
            brought += new
        return why

    def _frontier(self) -> float | None:
        """Return how far the step has come. A shard goes by its own sources, because its sinks wait for others."""
        if self._run.graph.cluster_run is None:
            return self._core.progress.time
        timed = [s for s in self._core.sources if s.source.time is not None and not s.finished and not s.idle]
        return min((source.promised for source in timed), default=None)

    async def _bring_in(self, gates: list[Gate], wish: StepTarget, brought: int) -> tuple[int, str | None]:
        """Let the first source that has items bring some in. Return how many, or why there were none."""
        clock = self._core.clock
        give_up = clock.now() + _PATIENCE
        jumped = False
        while True:
            asked = self._candidates(gates, wish)
            for gate in asked:
                refused = gate.source.errors
                new, why = await self._let_in(gate, wish.limit(brought))
                if new or why:
                    return new, why
                if gate.source.errors > refused and clock.now() < self._deadline:
                    return 0, None  # the item had no event time, and the next one may have
            soon = min((gate.source.wait_until or inf for gate in asked if not gate.source.source.pauses), default=inf)
            if soon > give_up:
                if clock.now() < self._deadline and self._jump(asked):
                    await asyncio.sleep(_BETWEEN_JUMPS if jumped else 0)
                    jumped = True
                    continue
                if clock.now() < self._deadline and any(_is_reading(gate.source) for gate in asked):
                    await asyncio.sleep(_PATIENCE)
                    continue
                return 0, "; ".join(_why_not(gate.source) for gate in asked) or "no source that has event time is left"
            await asyncio.sleep(max(0.0, soon - clock.now()))

    def _jump(self, gates: list[Gate]) -> bool:
        """Move the held clock to the next item of a source that goes by it. Return False if no source waits for it.

        The jump is the whole wait that the source asked for, because the held clock has not moved since.
        """
        waiting = {gate.source: gate.waits for gate in gates if gate.source in _held(gates) and gate.waits is not None}
        if not waiting:
            return False
        self._core.held_clock.skip(max(_SHORTEST_JUMP, min(waiting.values())))
        for source in waiting:
            source.ask_again()
        return True

    def _candidates(self, gates: list[Gate], wish: StepTarget) -> list[Gate]:
        """Return the sources to ask, in order: by turns, or only the one that holds the frontier back."""
        if wish.until is None:
            by_turns = gates[self._last + 1 :] + gates[: self._last + 1]
            return [gate for gate in by_turns if not gate.source.source.gives_marks]
        timed = [g for g in gates if g.source.source.time is not None and not g.source.finished and not g.source.idle]
        return sorted(timed, key=lambda gate: gate.source.promised)[:1]

    async def _let_in(self, gate: Gate, limit: int | None) -> tuple[int, str | None]:
        """Give one source a turn, and process everything that follows.

        Return how many items came in, and what interrupted the processing.
        """
        before = gate.source.items_out["out"]
        gate.open(limit)
        self._core.mark_changed(gate.source.bit)
        self._last = gate.source.index
        why = await self._until_quiet()
        gate.shut()
        return gate.source.items_out["out"] - before, why

    async def _until_quiet(self) -> str | None:
        """Give turns until no node can move and nothing is in flight. Return what interrupted that, if anything."""
        core = self._core
        while (why := self._interrupted()) is None:
            if core.runnable or core.facts:
                now = core.clock.now()
                guarded(core, "", self._run.take_turns, now, now + SLICE_SECONDS)
                for _ in range(KERNEL_TURNS_BETWEEN):
                    await asyncio.sleep(0)
                continue
            in_flight = [state for state in core.states if state.activity is BUSY]  # busy, but without a turn to take
            if not in_flight:
                return None
            if core.clock.now() >= self._deadline:
                names = ", ".join(state.node.name for state in in_flight)
                return f"the time is up, and {names} has items in flight"
            self._work.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._deadline - core.clock.now()):
                    await self._work.wait()
        return why

    def _interrupted(self) -> str | None:
        state = self._run.lifecycle.state
        if state is not State.PAUSED:
            return f"the run is {state.value}"
        return "the run was paused anew" if self._core.paused else None


def _held(gates: list[Gate]) -> list[SourceRunner]:
    """Return the sources for which no time passes while the run is paused."""
    return [gate.source for gate in gates if gate.source.source.pauses and not gate.source.finished]


def _is_reading(source: SourceRunner) -> bool:
    """Return whether this is a paced replay that awaits its next item."""
    return isinstance(source, PacedAsyncRunner) and not source.finished and type(source).assess(source) is not BLOCKED


def _why_not(source: SourceRunner) -> str:
    name = source.node.name
    if source.finished:
        return f"{name} has ended"
    if type(source).assess(source) is BLOCKED:
        full = ", ".join(c.name for c in source.out_channels if c.queued >= c.capacity)
        return f"{name} waits for room on {full}"
    return f"{name} has nothing now"
