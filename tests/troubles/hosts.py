"""One life of a service's process, on one event loop or on shards."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from operator import attrgetter
from types import SimpleNamespace
from typing import Any

import streamweave_lab as sw
from streamweave_lab.cluster.coordinator.coordinator import Coordinator
from streamweave_lab.cluster.coordinator.final_status import close_account
from streamweave_lab.cluster.coordinator.flow_limits import credits_by_edge
from streamweave_lab.cluster.coordinator.heartbeats import Member
from streamweave_lab.cluster.coordinator.roster import KnownShard
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.messages import Job, ShardAnswer
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.resuming.beginning import Beginning
from streamweave_lab.cluster.shard.tables import ShardLog, Wanted
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.engine.core.snapshots import outer_state
from streamweave_lab.engine.events.recording import RECORD_BYTES, RunRecording
from streamweave_lab.engine.events.virtual_recording import VirtualRecording
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.loop_monitor import LoopMonitor
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.engine.starting.start import StartOptions, begin_on
from streamweave_lab.launch.resume import find_resume
from streamweave_lab.state.store import Info
from tests.troubles.services import Settings
from tests.troubles.systems import Disk, Topic
from tests.troubles.world import World

CHECKPOINT_SECONDS = 60.0
COMMIT_SECONDS = 40.0
SHARDS = 3


class Host:
    """What both kinds have in common. The verbs go to each run."""

    world: World
    recording: RunRecording | None
    runs: Iterable[sw.LocalRun]

    def status(self) -> sw.Status:
        raise NotImplementedError

    @property
    def has_ended(self) -> bool:
        raise NotImplementedError

    async def ask(self, verb: str, *arguments: Any, **options: Any) -> None:
        await asyncio.gather(*(getattr(run, verb)(*arguments, **options) for run in self.runs), return_exceptions=True)

    def record(self) -> None:
        """Do what the recorder's thread does every second."""
        if self.recording is not None and (recorder := self.recording._recorder) is not None:
            recorder.sample(is_urgent=True)

    def kill(self) -> None:
        """End without a last checkpoint, and without a word in the record."""
        self.record()
        if self.recording is not None and (recorder := self.recording._recorder) is not None:
            recorder.is_over = True
            if recorder.writer is not None:
                recorder.writer.close()
                recorder.writer.done.result(60)
        for run in self.runs:
            run.execution.stop()
        outer_state._LEFT.clear()  # a real process takes this memory with it

    def _watch_servers(self) -> None:
        """Do what a source does four times a second in real time, also while nobody polls it."""
        for run in self.runs:
            for state in run.core.sources:
                if isinstance(state.node, Topic) and not state.finished and not run.core.halted:
                    state.node._watch()  # asks
                    state.node._watch()  # takes the answer


class OneLoop(Host):
    """A run on the trial's event loop."""

    def __init__(self, world: World, graph: sw.Graph, store: Disk | None, *, resume: bool) -> None:
        self.world, self._is_blocked = world, False
        loop = asyncio.get_running_loop()
        keeping = (
            CheckpointOptions()
            if store is None
            else CheckpointOptions(store, CHECKPOINT_SECONDS, resume, find_resume=find_resume)
        )
        options = StartOptions(graph, Settings(), None, "virtual", keeping)  # such a run has a record in virtual time
        self.run = run = options.create_run_on(loop)
        self.runs, self.recording = [run], run.execution.recording
        self._monitor = run.execution.monitor = LoopMonitor(loop)
        self._monitor._runs.append(run.execution)
        if run.checkpointer is not None:  # with a gate, a start can wait for a server, as it does in real time
            run.checkpointer.gate = asyncio.Event()
            run.checkpointer.gate.set()
        run.lifecycle.move(State.STARTING, "start")
        begin_on(run, loop, partial(options.find_resume, run))

    @property
    def has_ended(self) -> bool:
        return self.run.settled

    def status(self) -> sw.Status:
        if not self._is_blocked:
            self._monitor.beat_at = self.world.now
            self._watch_servers()
        return self.run.status()

    def block(self, wait: Callable[[], None]) -> None:
        """Do what the heartbeat and the watchdog do while `wait` keeps the event loop."""
        monitor = self._monitor
        monitor.beat_at, monitor._culprit, self._is_blocked = self.world.now, monitor._running_now(), True
        monitor._seconds_by_suspect = {monitor._culprit: 1.0}
        wait()
        # The watchdog has gone on checking. Otherwise the heartbeat would blame a pause of the whole process.
        monitor._last_check = monitor._last_check._replace(at=self.world.now)
        monitor._beat()
        assert monitor._timer is not None
        monitor._timer.cancel()
        monitor.lag, self._is_blocked = 0.0, False


class Log(MemoryLog):
    """The commits of the shards. They fail when the world's disk does."""

    def __init__(self, world: World, store: Disk) -> None:
        super().__init__()
        self._world, self._store = world, store

    def commit(self, *arguments: Any) -> tuple[Info, Any]:
        try:
            self._world.meet(self._world.in_save)
        except Exception:
            with self._store._writing("written"):  # raises it in the words of the store
                raise
        return super().commit(*arguments)


class _Shards(VirtualShards):
    async def _commit_regularly(self, shard: int, run: sw.LocalRun, *_: Any) -> None:
        """Commit regularly, as a worker does."""
        run.checkpoints.every = COMMIT_SECONDS
        while True:
            await asyncio.sleep(COMMIT_SECONDS)
            if run.lifecycle.state in (State.RUNNING, State.DRAINING):
                await run.checkpointer.take("interval")


class OnShards(Host):
    """Virtual shards, each on a worker of its own. The real coordinator gets their answers, and makes the Status."""

    def __init__(self, world: World, graph: sw.Graph, store: Disk, log: Log) -> None:
        self.world, self._log = world, log
        plan = plan_spread(graph, SHARDS)
        beginning = Beginning(ShardLog(store, graph.name), True, SHARDS)
        workers = SimpleNamespace(address="virtual")
        self._coordinator = coordinator = Coordinator(Job(plan, Settings(), store, None), workers, beginning)
        self._shards = _Shards(plan, Settings(), log, adapts=True)
        self._workers = coordinator.heartbeats.members
        for shard in sorted(frozenset[int]().union(*plan.places.values())):
            coordinator.roster.shards[shard] = KnownShard(shard)
            self.add_worker(shard)
        coordinator.lifecycle.move(State.RUNNING, "start")
        coordinator.events.add("run.started", f"started with {SHARDS} shards")
        self.recording = coordinator.recording = self._begin_record(store)

    def _begin_record(self, store: Disk) -> RunRecording:
        self._coordinator.store.take()
        self._coordinator.publish()
        recording = VirtualRecording(self._coordinator, attrgetter("status"))
        recording.keep_in(store, RECORD_BYTES, lambda: True)
        recording.open()
        with suppress(StopIteration):
            recording.begin().send(None)  # in virtual time it waits by blocking
        return recording

    def _close(self, wanted: Wanted) -> None:
        """End the run as the coordinator does, now that its shards have ended or one has failed."""
        coordinator = self._coordinator
        coordinator.status = close_account(self.status(), coordinator.roster, wanted, None, coordinator.events)
        coordinator.lifecycle.move(State(coordinator.status.state), "end")
        self.recording.end()

    def kill(self) -> None:
        if self.has_ended and not self._coordinator.lifecycle.over:
            self._close("run")
        super().kill()
        self._coordinator.store.leave()

    @property
    def runs(self) -> list[sw.LocalRun]:
        return [run for shard, run in self._shards.runs.items() if str(shard) in self._workers]

    @property
    def has_ended(self) -> bool:
        return all(run.settled for run in self.runs) or any(run.failure for run in self.runs)

    def add_worker(self, shard: int) -> None:
        """Start a worker that takes a shard over."""
        self._workers[str(shard)] = Member(str(shard), f"worker:{shard}")
        self._shards.start(shard)
        run = self._shards.runs[shard]
        run.observe(self._report)
        for event in reversed(run.events):
            self._report(event)

    def lose_worker(self, shard: int) -> None:
        self.status()
        self._coordinator.roster.lose(self._workers.pop(str(shard)))
        self._shards.runs[shard].execution.stop()

    def _report(self, event: Any) -> None:
        if event.level != "info" and not event.event.startswith(("run.", "checkpoint.")):
            self._coordinator.events.adopt(event)

    def status(self) -> sw.Status:
        coordinator = self._coordinator
        self._watch_servers()
        for shard, run in self._shards.runs.items():
            if (worker := self._workers.get(str(shard))) is not None:
                status = run.status()
                own = status if run.settled else status.model_copy(update={"events": (), "config": None})
                answer = ShardAnswer(self._log.epochs[shard], own, config_version=status.config.version)
                coordinator.roster.take(shard, worker, answer)
        coordinator.roster.report_changes()
        coordinator.publish()
        self._shards._credits = credits_by_edge(coordinator.plan, coordinator.status)
        return coordinator.status

    async def ask(self, verb: str, *arguments: Any, **options: Any) -> None:
        if verb in ("pause", "resume"):
            self._coordinator.lifecycle.move(State.PAUSED if verb == "pause" else State.RUNNING, verb)
        await super().ask(verb, *arguments, **options)
        if verb in ("suspend", "drain"):
            self._close(verb)
