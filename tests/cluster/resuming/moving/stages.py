"""Run a graph in stages, in virtual time: each on one loop or on some shards, from the moved state of the last."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal

import streamweave_lab as sw
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.resuming.moving import SavedRun, UnreadBlock, layout_of, move_state
from streamweave_lab.cluster.resuming.moving.unread import _saved_edges, _unread_items
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter, Cut
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.source_gate import SourceGate
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.starting.start import open_shard
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.state.store import Info
from tests.waiting import until

_COMMIT_SECONDS = 0.02
_PATIENCE = 3000


@dataclass(frozen=True)
class Stage:
    """`shards` is None for one loop. Without `seconds` the run goes to its end."""

    shards: int | None
    seconds: float | None = None
    end: Literal["suspend", "settle", "crash"] = "suspend"
    crashes: Mapping[float, int] = field(default_factory=dict)
    """After how many seconds which shard crashes, and starts again."""
    gone: tuple[float, int] | None = None
    """After how many seconds which shard stops committing for good. Only for a stage that ends with a crash."""


class _OneLoop(CheckpointWriter):
    lost = False

    def __init__(self, kept: Mapping[str, NodeSnapshot]) -> None:
        super().__init__()
        self.kept, self.every = kept, _COMMIT_SECONDS

    def write(self, cut: Cut) -> Info:
        self.kept = dict(cut.snapshots)
        return Info(1, 0.0, 0, cut.reason, cut.epoch)


def is_settled(saved: SavedRun) -> bool:
    """Return whether no item is on its way between two shards. Then a move raises no UnsettledError."""
    return all(next(_unread_items(saved, edge), None) is None for edge in _saved_edges(saved))


class _Shards(VirtualShards):
    def saved(self) -> SavedRun:
        """Return what the shards have committed. That is consistent at any moment."""
        blocks = [
            UnreadBlock(edge, sender, receiver, block)
            for (edge, sender), unread in self.log._blocks.items()
            for receiver, pending in unread.items()
            for block in pending
        ]
        return SavedRun(
            layout_of(self.plan),
            self.plan.shards,
            {shard: each for shard, (_, each) in self.log.newest.items()},
            blocks,
        )

    async def suspend(self, *, settle: bool = True) -> None:
        """Suspend all shards, so that `run` returns. With `settle` they first finish the items between them."""
        await until(
            lambda: State.STARTING not in [run.lifecycle.state for run in self._hosts],
            seconds=_PATIENCE,
            every=self._every,
        )
        if settle:
            await self._settle()
        await asyncio.gather(*(run.suspend(_PATIENCE) for run in self._running()), return_exceptions=True)

    async def _settle(self) -> None:
        """Let in no more items, and have all shards commit until no item is on its way between two shards."""
        for run in self._running():
            for runner in run.core.sources:
                if not runner.source.gives_marks:  # the sources that do are the ends of edges from other shards
                    SourceGate(runner).shut()  # also takes back a turn that is due, in which no items mean the end

        async def has_settled() -> bool:
            if self._is_over():
                return True
            await asyncio.gather(*(run.checkpointer.take("demand") for run in self._running() if run.checkpointer))
            return is_settled(self.saved())

        await until(has_settled, seconds=_PATIENCE, every=self._every)

    def _running(self) -> list[sw.LocalRun]:
        return [run for run in self.runs.values() if run.lifecycle.state is State.RUNNING]


class Journey:
    """The stages of one run. `saved` is its state after the last."""

    def __init__(self, config: Any = None, new_clock: Callable[[], VirtualClock] = VirtualClock) -> None:
        self._new_clock = new_clock
        self.saved, self._config, self._runs = SavedRun(None, 1, {}), config, 0

    def go(self, graph: sw.Graph, *stages: Stage, may_fail: bool = False) -> Any:
        """Run these stages, and return the run of the last."""
        for stage in stages:
            self._runs += 1
            with asyncio.Runner(loop_factory=lambda: VirtualLoop(self._new_clock())) as runner:
                work = self._on_one_loop if stage.shards is None else self._on_shards
                run = runner.run(asyncio.wait_for(work(graph, stage), _PATIENCE))
            for each in () if may_fail else [run] if stage.shards is None else run.shards.values():
                if not each.checkpoints.lost:
                    each.raise_failure()
        return run

    def _moved(self, graph: sw.Graph, plan: Any) -> SavedRun:
        saved = move_state(self.saved, graph, plan)
        stored = {n: {name: _stored(part) for name, part in each.items()} for n, each in saved.snapshots.items()}
        return replace(saved, snapshots=stored)

    async def _on_one_loop(self, graph: sw.Graph, stage: Stage) -> Any:
        writer = _OneLoop(self._moved(graph, None).snapshots.get(0, {}))
        resume = Resume(1, writer.kept, "from the stage before") if writer.kept else None
        run = open_shard(graph, self._config, writer, lambda: resume, gate=None, batch_size=8)
        if stage.seconds is not None:
            await asyncio.sleep(stage.seconds)
            if stage.end == "crash":
                run.execution.stop()
            elif run.lifecycle.state is State.RUNNING:
                await run.suspend(_PATIENCE)
        await run.execution.over()
        self.saved = SavedRun(None, 1, {0: writer.kept})
        return run

    async def _on_shards(self, graph: sw.Graph, stage: Stage) -> Any:
        plan = plan_spread(graph, stage.shards or 1)
        log = _log_continuing(self._moved(graph, plan), self._runs)
        shards, loop = _Shards(plan, self._config, log, _COMMIT_SECONDS), asyncio.get_running_loop()

        def crash(number: int) -> None:
            shard = sorted(shards.runs)[number % len(shards.runs)]
            if shards.runs[shard].lifecycle.state is State.RUNNING:
                shards.runs[shard].execution.stop()
                shards.start(shard)

        async def end(seconds: float) -> None:
            await asyncio.sleep(seconds)
            for timer in timers:
                timer.cancel()
            shards.stop() if stage.end == "crash" else await shards.suspend(settle=stage.end == "settle")

        timers = [loop.call_later(seconds, crash, number) for seconds, number in stage.crashes.items()]
        if stage.gone is not None:
            timers.append(loop.call_later(stage.gone[0], log.take_over, stage.gone[1] % plan.shards))
        ending = None if stage.seconds is None else asyncio.create_task(end(stage.seconds))
        run = await shards.run()
        for each in (*timers, *([ending] if ending else ())):
            each.cancel()
        self.saved = shards.saved()
        return run


def _log_continuing(saved: SavedRun, run: int) -> MemoryLog:
    """Return a log from which the run with this number resumes. `saved` must fit the plan of that run."""
    log = MemoryLog()
    log.run = run
    log.newest = {shard: (1, dict(snapshots)) for shard, snapshots in saved.snapshots.items()}
    for edge, sender, receiver, block in saved.blocks:
        log._blocks.setdefault((edge, sender), {}).setdefault(receiver, []).append(block)
    return log


def _stored(part: NodeSnapshot) -> NodeSnapshot:
    """Return a snapshot as it comes back from a store."""
    state, marks = decode(encode([part.state, part.marks]))
    return replace(part, state=state, marks=marks)
