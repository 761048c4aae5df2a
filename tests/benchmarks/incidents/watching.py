"""Run a graph in its world, in virtual or real time, and note the incidents that it shows."""

from __future__ import annotations

import asyncio
import sys
import time
import warnings
from collections.abc import Callable, Coroutine, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, TypeVar
from unittest.mock import patch

import streamweave_lab as sw
from streamweave_lab.connector_base.splits import source as split_source
from streamweave_lab.engine.checkpoints import commit_calls
from streamweave_lab.engine.core.watchers import state_size
from streamweave_lab.engine.readings import read_limits
from streamweave_lab.engine.starting import virtual_time
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, SystemClock
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.testing.loop import run_virtual
from tests.benchmarks.incidents.graphs import GRAPHS
from tests.benchmarks.incidents.kit import Kit
from tests.benchmarks.incidents.world import SLOW_STORE, World

T = TypeVar("T")

HOUR, DAY = 3600.0, 86400.0
MONDAY = 4 * DAY
"""The first Monday of the virtual clock."""
SLOW_WRITE_SECONDS = 15.0
_MEMORY = Path("/dev/shm")  # thousands of checkpoints are not worth a disk's time


def say(*lines: object) -> None:
    sys.stdout.writelines(f"{line}\n" for line in lines)
    sys.stdout.flush()


@dataclass
class Seen:
    """One incident, at each look at which it was open. Times are seconds since the world began."""

    looks: list[tuple[float, IncidentStatus]] = field(default_factory=list)

    @property
    def first(self) -> float:
        return self.looks[0][0]

    @property
    def was_trouble(self) -> bool:
        return any(each.severity == "trouble" for _, each in self.looks)

    def __str__(self) -> str:
        forms = dict.fromkeys(f"{each.cause} at {each.node} ({each.severity})" for _, each in self.looks)
        return ", then ".join(forms)


@dataclass
class Watch:
    """What the looks at one world have shown."""

    world: World
    is_verbose: bool = False
    incidents: dict[str, Seen] = field(default_factory=dict)
    _said: set[object] = field(default_factory=set)

    def look(self, run: Any, status: sw.Status | None = None) -> sw.Status:
        status, at = status or run.status(), SYSTEM_CLOCK.wall() - self.world.began
        if run.failure is not None:
            raise run.failure
        for each in status.incidents:
            self.incidents.setdefault(each.id, Seen()).looks.append((at, each))
        if self.is_verbose:
            self._say_what_is_new(status, at)
        return status

    def _say_what_is_new(self, status: sw.Status, at: float) -> None:
        said: dict[object, str] = {("finding", each.cause, each.node): each.sentence for each in status.findings}
        for each in status.incidents:
            effects = [f"{effect.cause} at {effect.node}" for effect in each.effects]
            said["INCIDENT", each.id, each.severity, each.cause, each.node, *effects] = each.sentence
        for key in sorted(said.keys() ^ self._said, key=str):
            say(f"{at:8.0f} s {'+' if key in said else '-'} {key} {said.get(key, '')}")
        self._said = set(said)


def draw(graph: str, world: World, name: str | None = None) -> tuple[sw.Graph, Kit]:
    kit = Kit(world)
    return kit.graph(name or graph, *GRAPHS[graph](kit)), kit


@contextmanager
def store_in(world: World) -> Iterator[sw.Store]:
    """Yield a new store. In real time, it is slow when the world says so."""

    class Disk(sw.SqliteStore):
        @contextmanager
        def _writing(self, done: str, **options: Any) -> Iterator[Any]:
            if asyncio._get_running_loop() is None and world.planted(SLOW_STORE, None):
                time.sleep(SLOW_WRITE_SECONDS)  # the planted trouble, in real time
            with super()._writing(done, **options) as db:
                yield db

    with (
        TemporaryDirectory(dir=_MEMORY if _MEMORY.is_dir() else None) as folder,
        closing(Disk(Path(folder) / "state.db")) as store,
    ):
        yield store


def slow_down_virtual_store(run: Any, world: World) -> None:
    """Let the run wait for a slow store as it does in real time, with a task in the place of the thread."""
    commits = run.checkpointer.commits
    commits.is_virtual = False
    in_thread = commits._in_thread

    async def answer(name: str, call: Callable[[], Any]) -> Any:
        if name == commit_calls.STORE and world.planted(SLOW_STORE, None):
            commits._note_answer()
            await asyncio.sleep(SLOW_WRITE_SECONDS)
        return outcome_of(call)

    async def in_task(name: str, call: Callable[[], Any]) -> Any:
        with patch.object(commit_calls, "_begin_in_thread", lambda *both: asyncio.ensure_future(answer(*both))):
            return await in_thread(name, call)

    commits._in_thread = in_task


def in_virtual_time(main: Callable[[], Coroutine[Any, Any, T]], *, begins: float, tick: float) -> T:
    """Run `main` on a virtual loop whose clock is the system's, and on which sources are read every `tick` seconds."""

    async def patched() -> T:
        clock = asyncio.get_running_loop().clock
        clock.move_to(begins)
        changes: list[tuple[object, str, object]] = [
            (SYSTEM_CLOCK, "now", clock.now),
            (SYSTEM_CLOCK, "wall", clock.wall),
            (virtual_time, "SYSTEM_CLOCK", SystemClock()),
            (read_limits.DiskGauge, "read", lambda *_: None),  # this machine's disk is no part of the world
            (split_source, "_READ_TIMEOUT", tick),
            (split_source, "_MAX_LISTENING_GAP", 2 * tick),
            # Weighing the states would take a third of the time. In between, their bytes follow from their entries.
            (state_size, "_FRESH_SECONDS", 30 * tick),
            (state_size, "_LEAP", 3.0),
        ]
        with ExitStack() as stack:
            for change in changes:
                stack.enter_context(patch.object(*change))
            stack.enter_context(warnings.catch_warnings(action="ignore"))  # they are events too
            return await main()

    return run_virtual(patched())
