"""Copy the state of a run at a barrier, and then what its sources bring in. The run goes on meanwhile.

The barrier asks for no checkpoint, which would make sinks commit, and would move the point from which a failed node
restarts. Instead a watcher copies the state of each node that the barrier passes. Sources get a watcher that writes
onto one *tape*, in the order of arrival: their items before anybody can change them, and what else moves event time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from math import inf
from typing import Any, Literal, NamedTuple

from streamweave_lab.engine.behind_hangs import start_in_background
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.capture import UNSAVED, with_marks
from streamweave_lab.engine.core.snapshots.own_state import as_attributes
from streamweave_lab.engine.core.watchers.state_size import state_bytes_of
from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.lifecycle import State, busy_nodes
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.helpers.showing import byte_size, duration, some_of
from streamweave_lab.operators.contents.memory import memory_of
from streamweave_lab.operators.deep_copies.copies import Copier, OverBudgetError, copying_snapshot

MOST_STATE_BYTES = 256_000_000
"""Of all nodes together. Each version has a copy."""
MOST_ITEM_BYTES = 64_000_000
"""Of the items on the tape, and of the rows of each version."""
_MOST_ENTRIES = 2_000_000
"""A batch with more values is not copied, because that would hold up the loop for too long."""
_POLL_SECONDS = 0.02
_PLACE_IN_STREAM = ("kind", "frontier", "promised", "newest", "idle", "inputs", "finished")


class Event(NamedTuple):
    """One entry of the tape."""

    source: str
    at: float
    """Seconds since the barrier."""
    kind: Literal["items", "refused", "time", "idle", "awake", "end"]
    items: Sequence[Any] = ()
    time: float = inf
    """For "time": the event time that came without an item. For "items": how far they may move it."""


def copy_of_items(items: Sequence[Any]) -> list[Any]:
    """Return a deep copy that shares only handles, such as connections. Raises: OverBudgetError."""
    copied: list[Any] = Copier("sent", _MOST_ENTRIES).with_cycles(items)
    return copied


def place_in(snapshot: NodeSnapshot) -> NodeSnapshot:
    """Return what a node's stand-in needs of its snapshot: how far event time has come."""
    marks = {key: value for key, value in snapshot.marks.items() if key in _PLACE_IN_STREAM}
    return replace(snapshot, state=None, marks=marks, position=None if snapshot.position is None else 0)


class RunCopy:
    """The state of a run and its next items. Use it on the run's loop until `take` has returned."""

    def __init__(self, run: Execution, most_items: int, with_state: Collection[str]) -> None:
        self._run = run
        self._most_items = most_items
        self._with_state = with_state
        self.snapshots: dict[str, NodeSnapshot] = {}
        self.tape: list[Event] = []
        self.items = 0
        self.began_at = 0.0
        """The wall time of the barrier."""
        self.has_state = False
        self.ended_early = ""
        """Why there is no state, or the tape has fewer items than were wanted."""
        self.notes: list[str] = []
        self._began = 0.0
        self._bytes = 0
        self._has_failed = False
        self._is_over = False
        self._watchers: list[tuple[NodeRunner, Watcher]] = []
        self._seen: dict[SourceRunner, tuple[bool, bool]] = {}
        """By source: whether it is idle, and whether it has ended, according to the tape."""

    async def take(self, seconds: float) -> None:
        """Copy for at most so long. `has_state` and `ended_early` then say how that went."""
        clock = self._run.core.clock
        deadline = clock.now() + seconds
        if why := self._why_stuck() or await self._why_too_large():
            self.ended_early = why
            return
        barrier = start_in_background(self._pass_barrier())  # it cannot be called back, so it may outlive the preview
        try:
            while not (why := self._why_stuck()) and clock.now() < deadline:
                if self._has_failed or (barrier.done() and not self._wants_items):
                    break
                await asyncio.sleep(_POLL_SECONDS)
            if self._wants_items:
                self._note_sources()
        finally:
            self._is_over = True
            for runner, watcher in self._watchers:
                runner.detach(watcher)
        self._explain(why, seconds)

    def _explain(self, why_stuck: str, seconds: float) -> None:
        if self._has_failed:
            self.has_state = False
        elif not self.has_state:
            core = self._run.core
            slow = some_of(busy_nodes([core.runners[index] for index in sorted(core.missing)])) or "a checkpoint"
            too_slow = f"its barrier was still waiting for {slow} after {duration(seconds)}; a longer timeout= may help"
            self.ended_early = why_stuck or too_slow
        elif not self.ended_early and self.items < self._most_items:
            quiet = f"{'only these' if self.items else 'no items'} came in {duration(seconds)}"
            self.ended_early = "all sources have ended" if self._have_sources_ended else why_stuck or quiet

    def _why_stuck(self) -> str:
        """Return why neither a barrier nor items can be expected."""
        run = self._run
        if (state := run.lifecycle.state) is State.PAUSED:
            return "the run is paused; resume it, then ask again"
        if run.core.halted or (state is not State.RUNNING and not self._watchers):
            return "the run has failed" if state in (State.RUNNING, State.FAILED) else f"the run is {state.value}"
        return hangs[0].sentence if (hangs := run.hangs()) else ""

    async def _why_too_large(self) -> str:
        sizes = {}
        for name in self._with_state:
            with suppress(RuntimeError):  # a thread of the user's has changed it at that moment
                sizes[name] = state_bytes_of(self._run.core.by_name[name])
            if sizes.get(name, 0) > MOST_STATE_BYTES / 1000:  # measuring that has taken milliseconds
                await asyncio.sleep(0)
        if (total := sum(sizes.values())) <= MOST_STATE_BYTES:
            return ""
        return (
            f"the state takes about {byte_size(total)}, most of it in {max(sizes, key=sizes.__getitem__)}, and the "
            f"memory limit of a preview is {byte_size(MOST_STATE_BYTES)}; try the change with trace()"
        )

    # --- The state ---

    async def _pass_barrier(self) -> None:
        run, core = self._run, self._run.core
        async with run.changing:
            if self._is_over or self._why_stuck():
                return
            met = run.send_barrier()  # the sources have sent it when this returns, and no other node has had a turn
            self._began, self.began_at = core.clock.now(), core.clock.wall()
            for runner in core.runners:
                if isinstance(runner, SourceRunner):
                    self._keep(runner, None)
                    self._seen[runner] = False, False
                    watcher: Watcher = _SourceCopier(self, runner)
                else:
                    watcher = _StateCopier(partial(self._copying, runner))
                self._watchers.append((runner, runner.attach(watcher)))
            self._note_sources()
            if await met is not None and not self._is_over:
                # A node that has not met the barrier has ended before it. It gets no items, so it needs no state.
                for name in core.by_name.keys() - self.snapshots.keys():
                    self._keep(core.by_name[name], None)
                self.has_state = True

    def _copying(self, runner: NodeRunner) -> Iterator[None]:
        """Copy the state of a node, in pieces. An error ends the preview, and not the run."""
        node, state = runner.node, None
        try:
            if node.name in self._with_state:
                if (prepare := getattr(type(node), "prepare_snapshot", None)) is not None:
                    yield from prepare(node)
                state = yield from copying_snapshot(node)
            self._keep(runner, state)
        except GeneratorExit:
            raise
        except user_failure() as error:
            self._has_failed = True
            self.ended_early = f"the snapshot() of {node.name} failed with {self._run.error_shown(error)}"

    def _keep(self, runner: NodeRunner, state: Any) -> None:
        name, snapshot = runner.node.name, with_marks(runner, state)
        if name not in self._with_state:
            snapshot = place_in(snapshot)
        elif unsaved := snapshot.marks.get(UNSAVED):
            self.notes.append(f"{name} begins without its {as_attributes(unsaved)}, because no snapshot() saves that.")
        self.snapshots[name] = snapshot

    # --- The tape ---

    @property
    def _have_sources_ended(self) -> bool:
        return all(source.finished for source in self._run.core.sources)

    @property
    def _has_room(self) -> bool:
        return self.items < self._most_items and not self.ended_early

    @property
    def _wants_items(self) -> bool:
        return self._has_room and not self._have_sources_ended

    def write(self, source: SourceRunner, kind: Any, items: Any = (), time: float = inf) -> None:
        """Add an event to the tape, with a copy of as many of its items as there is room for."""
        if not self._has_room:
            return
        self._note_sources()
        try:
            wanted = items[: self._most_items - self.items]
            copies = copy_of_items(wanted.tolist() if isinstance(wanted, InColumns) else wanted)
            self._bytes += memory_of([copies])
        except OverBudgetError:
            self._bytes = MOST_ITEM_BYTES + 1
        except user_failure() as error:
            self.ended_early = f"an item of {source.node.name} cannot be copied ({self._run.error_shown(error)})"
            return
        if self._bytes > MOST_ITEM_BYTES:
            self.ended_early = f"the items have reached the memory limit of {byte_size(MOST_ITEM_BYTES)}"
            return
        self.items += len(copies)
        self._append(source, kind, copies, time)

    def _note_sources(self) -> None:
        """Note which sources have become idle or have ended. Only the order of that among the items matters."""
        for source, (was_idle, had_ended) in self._seen.items():
            if source.idle != was_idle:
                self._append(source, "idle" if source.idle else "awake")
            if source.is_complete and not had_ended:
                self._append(source, "end")
            self._seen[source] = source.idle, source.is_complete

    def _append(self, source: SourceRunner, kind: Any, items: Sequence[Any] = (), time: float = inf) -> None:
        self.tape.append(Event(source.node.name, self._run.core.clock.now() - self._began, kind, items, time))


class _StateCopier(Watcher):
    def __init__(self, copying: Callable[[], Iterator[None]]) -> None:
        self._copying: Callable[[], Iterator[None]] | None = copying

    def at_barrier(self) -> Iterator[None] | None:
        copying, self._copying = self._copying, None  # later barriers are not the preview's
        return None if copying is None else copying()


class _SourceCopier(Watcher):
    def __init__(self, copy: RunCopy, source: SourceRunner) -> None:
        self._write = partial(copy.write, source)
        self._source = source

    def read(self, items: Sequence[Any]) -> None:
        self._write("items", items, self._source.time_cap)

    def unreadable(self, failure: Failure[Any]) -> None:
        self._write("refused", [failure])

    def time_passed(self, newest: float) -> None:
        self._write("time", time=newest)
