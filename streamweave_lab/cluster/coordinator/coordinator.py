"""Keep the shards of a graph running, and in the state that was asked for.

The coordinator repeats one round: send the orders to every worker, note the answers, and repair what differs. Nothing
important is only here. If this process dies, the shards continue, and the next coordinator resumes from their commits.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import Context, copy_context
from dataclasses import replace
from functools import partial
from math import inf
from operator import attrgetter
from typing import Any
from weakref import ref

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster import worker
from streamweave_lab.cluster.coordinator.final_status import close_account
from streamweave_lab.cluster.coordinator.flow_limits import assured_items
from streamweave_lab.cluster.coordinator.heartbeats import Heartbeats, Member, Workers
from streamweave_lab.cluster.coordinator.placement import fixed_shards, idlest, next_move
from streamweave_lab.cluster.coordinator.roster import MISSING_SECONDS, RESTART_SECONDS, KnownShard, Roster
from streamweave_lab.cluster.messages import Job, Orders, ShardAnswer, WorkerAnswer, pack_job
from streamweave_lab.cluster.plan.hot_keys import hot_shards
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.resuming import backups
from streamweave_lab.cluster.resuming.beginning import Beginning
from streamweave_lab.cluster.shard.tables import Wanted
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.recording import Recording
from streamweave_lab.engine.execution_parts import Reloads
from streamweave_lab.engine.lifecycle import Lifecycle, State
from streamweave_lab.engine.readings.build_status import config_status
from streamweave_lab.engine.replacing.notebook_edits import edited_nodes, watch_cells
from streamweave_lab.errors import RemoteError, StateError, StreamweaveError, UnreachableError
from streamweave_lab.showing import how_many, show_error
from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.lease import Lease
from streamweave_lab.state.outages import SAY_AFTER, Outage, impatiently, is_locked_or_away
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import ReasonCause, Status
from streamweave_lab.status.progress import ProgressMeter
from streamweave_lab.status.shards.combined import combine

KILL_SECONDS = 20.0
"""A silent worker of this machine is killed after this time, because it may hold the lock of a SQLite file."""
MARGIN_SECONDS = 5.0
"""How long shards have to report their end after the timeout of a drain, suspend or stop."""
_ROUND_SECONDS, _QUICK_ROUND_SECONDS, _RESTING_ROUND_SECONDS = 0.5, 0.03, 1.0
_STORE_SECONDS = 2.0
"""How long to wait for the store where the run can do without it."""
_MOVE_SECONDS = 40.0
_VERIFY_SECONDS = 300.0


class Coordinator:
    """Runs the shards of one graph. Any thread may read `status`; everything else is used on one event loop.

    Raises: GraphError if the job cannot be sent to other processes.
    """

    def __init__(self, job: Job, workers: Workers, beginning: Beginning) -> None:
        self.name, self.workers, self._beginning = job.plan.graph.name, workers, beginning
        self.log = beginning.log
        self.config, self.reloads, self.secrets = job.config, Reloads(), Secrets()
        self.secrets.learn(job.config, job.plan.graph)
        self.lifecycle = Lifecycle(self.name)
        self.lifecycle.move(State.STARTING, "start")
        self.events = Events(self.name, SYSTEM_CLOCK, job.plan.graph.redact, self.secrets, self.lifecycle.lock)
        self.roster = Roster(self.events)
        self.orders = Orders(1)
        self.run_number = 0
        self.error: Exception | None = None
        """Why the run has failed, if no shard is to blame."""
        self.round_at = self._ordered_at = SYSTEM_CLOCK.now()
        self._started_at = SYSTEM_CLOCK.wall()
        self._deadline = inf
        self._adopt(job)
        self._lease: Lease | None = None
        self._store_thread = ThreadPoolExecutor(1, "streamweave coordinator")  # one, so that writes stay in order
        self._chores: dict[str, asyncio.Task[None]] = {}
        self._ordered, self._round_over = asyncio.Event(), asyncio.Event()
        self.resting = asyncio.Lock()
        """Held while the shards are paused for a savepoint."""
        self._has_warned = False
        self._outage = Outage("store", "the run", str, self._tell)
        self._meter = ProgressMeter()
        self.recording: Recording | None = None
        self.status = self._status()
        watch_cells()

    def _adopt(self, job: Job) -> None:
        self._unpacked, self.plan, self.job = job, job.plan, pack_job(job)
        self._heartbeats = Heartbeats(self.workers, self.job, self.events, self._take)
        self._fixed, self._advice = fixed_shards(job.plan), job.plan.advice()

    # --- For the verbs ---

    def order(self, **changes: Any) -> None:
        """Change the orders, and send them at once."""
        self.orders = replace(self.orders, number=self.orders.number + 1, **changes)
        self._ordered_at = SYSTEM_CLOCK.now()
        self._ordered.set()
        self.publish()

    def want(self, wanted: Wanted, seconds: float = inf) -> None:
        """Have all shards run, pause, or end within `seconds`; also those that start later."""
        if self.lifecycle.over:
            return
        self._deadline = min(self._deadline, SYSTEM_CLOCK.now() + seconds)
        self.order(wanted=wanted)
        if self.run_number:  # if this write fails, new shards learn it from their first heartbeat
            self._store_thread.submit(self.log.want, self.run_number, wanted)

    def publish(self) -> None:
        """Bring `status` up to date."""
        if not self.lifecycle.over:
            self.status = self._status()

    async def until(self, condition: Callable[[], object], seconds: float | None = None) -> None:
        """Wait until a condition holds, the run has ended, or `seconds` have passed."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not self.lifecycle.over and not condition():
                    await self._round_over.wait()

    async def in_store(self, work: Callable[..., Any], *arguments: Any) -> Any:
        """Call `work` in the thread that uses the store."""
        return await asyncio.wrap_future(self._store_thread.submit(work, *arguments))

    async def ask(self, shard: KnownShard, verb: Callable[..., Any], *arguments: Any, seconds: float) -> Any:
        """Call `verb(run, *arguments)` in the worker of a shard. Return None if the shard does not run there."""
        with suppress(UnreachableError):
            return await self.workers.call(
                shard.worker.address, worker.ask, self.job.id, shard.number, verb, *arguments, seconds=seconds
            )
        return None

    def begin_chore(self, name: str, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Do slow work next to the rounds, unless work of that name is under way."""
        if name not in self._chores:
            self._chores[name] = asyncio.create_task(work(), context=Context())

    # --- The life of the run ---

    async def live(self, make_room: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run the graph to its end. `make_room` ends an earlier run, once it is known that this one can start."""
        try:
            await self._divide_as_stored()
            await self._connect()
            if self.orders.wanted == "run":
                await make_room()
                await self._prepare()
            while not self._is_over():
                await self._round()
        except Exception as error:  # nobody awaits this task, so the Status reports the error
            if self.orders.wanted == "run" or not is_locked_or_away(error):  # else it was ended while it waited
                self.error = error if isinstance(error, StreamweaveError) else StreamweaveError(show_error(error))
        await self._end()

    def keep_record(self, loop: asyncio.AbstractEventLoop, limit: int) -> None:
        """Record the combined Status in at most `limit` bytes of the store. Call this before `live`."""
        me = ref(self)
        self.recording = Recording(self, attrgetter("status"), loop)
        self.recording.keep_in(self.log.store, limit, lambda: (run := me()) is not None and run._has_lease())

    def _has_lease(self) -> bool:
        return self._lease is not None and not self._lease.is_lost

    async def _divide_as_stored(self) -> None:
        """Take the number of shards from the state to resume, in case the store was busy when the plan was made."""
        shards = await self._when_free(self._beginning.shards_for, self.plan.graph)
        if shards != self.plan.shards:
            self._adopt(replace(self._unpacked, plan=plan_spread(self.plan.graph, shards)))

    async def try_out(self, *, is_on_workers_machine: bool, shares_store: bool) -> None:
        """Raise what would refuse this run, so that an earlier run is not ended in vain."""
        if not shares_store and (held := await self._when_free(self.log.store.held, self.name)) is not None:
            raise held
        await self._when_free(self._beginning.try_out, self.plan, self.config, is_on_workers_machine, is_slow=True)

    async def _connect(self) -> None:
        """Check the workers before anything in the store is changed."""
        await self.workers.connect()
        self._heartbeats.update(await self.workers.addresses())
        await self._heartbeats.admit_all(has_store=False)
        if not self._available():
            paused = ", ".join(each.name for each in self._heartbeats.members.values() if each.is_paused)
            but = paused and f" but those that have paused for lack of memory ({paused})"
            raise UnreachableError(
                f"the Dask scheduler at {self.workers.address} has no workers{but}; start some first"
            )

    async def _prepare(self) -> None:
        """Have every shard open its nodes and check its sinks. The state in the store stays as it is."""
        await self._when_free(self._take_store)
        if self.recording is not None:
            self.recording.open()
        await self._heartbeats.admit_all(has_store=True)
        self.run_number = await self._when_free(self.log.next_run)
        if await self._when_free(self._beginning.fits, self.plan) and not await self._workers_find_damage():
            await self._when_free(self._beginning.keep_in_place)
        else:
            await self._when_free(self._beginning.move, self.plan, is_slow=bool(self._beginning.resume))
        for number in sorted(frozenset[int]().union(*self.plan.places.values())):
            self.roster.shards[number] = shard = KnownShard(number)
            await self._start(shard)
        self.order()

    async def _workers_find_damage(self) -> bool:
        """Have the workers verify the last commits. If one does not answer, its shards notice damage themselves."""
        available = self._available()
        calls = (
            self.workers.call(
                address,
                worker.finds_damage,
                self.job.id,
                range(n, self.plan.shards, len(available)),
                seconds=_VERIFY_SECONDS,
            )
            for n, address in enumerate(available)
        )
        return True in await asyncio.gather(*calls, return_exceptions=True)

    async def _begin(self) -> None:
        """Make way in the store and open the gates, now that all shards are prepared."""
        beginning = self._beginning
        # First, because this process may die in the next step.
        if warning := await self._when_free(beginning.leave_behind, self.plan.graph):
            self.events.add("run.began_anew", warning, level="warning")
        for event, said, level, node in beginning.warnings():
            self.events.add(event, said, level=level, node=node)
        await self._when_free(beginning.begin, self.plan, self.run_number, self.reloads.version)
        if differs := await self._when_free(beginning.differs, self.config):
            self.events.add("config.differs", differs, level="warning")
        if self.recording is not None:
            self.publish()
            await self.recording.begin()
        self.order(is_begun=True)

    async def _when_free(self, work: Callable[..., Any], *arguments: Any, is_slow: bool = False) -> Any:
        """Call `work` in the store's thread, and again while the store is locked or away and nobody ends the run."""
        with impatiently():
            context = copy_context()
        while True:
            try:
                found = await self._watched(self._store_thread.submit(context.run, work, *arguments), is_slow)
            except StateError as error:
                if not is_locked_or_away(error) or self.orders.wanted != "run":
                    raise
                await asyncio.sleep(self._outage.failed(error, SYSTEM_CLOCK.now(), is_virtual=False))
            else:
                self._outage.passed(SYSTEM_CLOCK.now())
                return found

    async def _watched(self, answer: Future[Any], is_slow: bool) -> Any:
        """Return an answer of the store, and report it if that takes long. Raises: InUseError if the run must end."""
        began, awaited = SYSTEM_CLOCK.now(), asyncio.wrap_future(answer)
        while not (await asyncio.wait([awaited], timeout=_ROUND_SECONDS))[0]:
            if self.orders.wanted != "run":
                awaited.cancel()
                raise InUseError(f"the store of {self.name!r} has not answered")
            if not is_slow and SYSTEM_CLOCK.now() - began >= SAY_AFTER:
                self._outage.silent("its store", SAY_AFTER, SYSTEM_CLOCK.now())
        return awaited.result()

    def _tell(self, event: str, message: str, level: str) -> None:
        self.events.add(event, message, level=level)
        self.publish()

    async def _round(self) -> None:
        self._ordered.clear()
        if self._lease is not None and self._lease.is_lost:
            other = self._lease.lost_to or "an unknown process"
            raise StateError(f"a newer run of {self.name!r} has taken over its store, so this one has ended: {other}")
        if SYSTEM_CLOCK.now() - self.round_at > RESTART_SECONDS:  # this process stood still: no worker is to blame
            for member in self._heartbeats.members.values():
                member.asked_at = None
        for name in [name for name, chore in self._chores.items() if chore.done()]:
            self._chores.pop(name).result()
        if "connect" not in self._chores:
            await self._find_workers()
        left = max(0.0, self._deadline - SYSTEM_CLOCK.now())
        orders = replace(
            self.orders, assured=assured_items(self.plan, self.status), reaches=self.roster.reaches(self.plan.parts)
        )
        await self._heartbeats.beat(orders if left == inf else replace(orders, seconds=left))
        self.roster.report_changes()
        self._advance()
        is_prepared = all(shard.answer.is_prepared for shard in self.roster.shards.values())
        if is_prepared and not self.orders.is_begun and self.orders.wanted == "run":
            self.begin_chore("begin", self._begin)
        self._kill_silent_workers()
        self.begin_chore("restart", self._restart_missing)
        self.begin_chore("balance", self._balance)
        self.publish()
        self._warn_of_late_drain()
        self._wake_waiters()
        if not self._is_over():
            # Rounds are quick after new orders, because somebody waits for their effect.
            longest = _RESTING_ROUND_SECONDS if self.roster.is_resting() else _ROUND_SECONDS
            pause = min(longest, _QUICK_ROUND_SECONDS + (self.round_at - self._ordered_at) / 10)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._ordered.wait(), pause)

    def _advance(self) -> None:
        states = {shard.state for shard in self.roster.shards.values()}
        if "failed" in states:
            if misfit := next(filter(None, (shard.answer.misfit for shard in self.roster.shards.values())), None):
                self.error = StateError(misfit)  # as on one loop, so that a supervisor does not try again
            if self.orders.wanted != "stop":
                self.want("stop", 0.0)  # the others would wait for its items
        elif self.lifecycle.state is State.STARTING and self.orders.is_begun and "starting" not in states:
            self.lifecycle.move(State.RUNNING, "start")
            size = f"{how_many(len(self.roster.shards), 'shard')} on {how_many(len(self._available()), 'worker')}"
            self.events.add("run.started", ", ".join(filter(None, (f"started with {size}", self._beginning.told))))
            if self._beginning.is_kept:
                self.begin_chore("backups", partial(backups.keep_regularly, self.log, self.run_number, self.events))

    def _warn_of_late_drain(self) -> None:
        if not self._has_warned and (waiting := waiting_in(self.status)) is not None and waiting.will_drop:
            self._has_warned = True
            self.events.add("run.drain_late", waiting.sentence, level="warning", node=waiting.ahead.node)

    def _is_over(self) -> bool:
        awaited = self.roster.answering() if SYSTEM_CLOCK.now() >= self._deadline else self.roster.working()
        return not awaited or SYSTEM_CLOCK.now() > self._deadline + MARGIN_SECONDS

    async def _end(self) -> None:
        for chore in self._chores.values():
            chore.cancel()
        status, wanted = self._status(), self.orders.wanted
        farewells = [self.workers.call(address, worker.forget, self.job.id) for address in self._answering()]
        self._store_thread.submit(self._end_in_store)
        try:
            await asyncio.gather(*farewells, return_exceptions=True)
            self._heartbeats.update(())
            await self.workers.close()
        finally:  # not sooner: a run that takes the store before the end is recorded would think this one was killed
            leaving = asyncio.wrap_future(self._store_thread.submit(self._leave_store))
        await asyncio.wait([leaving], timeout=_STORE_SECONDS)
        with self.events.changing_state():
            self.status = close_account(status, self.roster, wanted, self.error, self.events)
            self.lifecycle.move(State(self.status.state), "end")
        self._store_thread.shutdown(wait=False)
        if self.recording is not None:
            self.recording.end()
            await self.recording.written()
        self._wake_waiters()

    def _take_store(self) -> None:
        self._lease = self.log.store.hold(self.name)  # set in this thread: the run may have ended while it waited

    def _leave_store(self) -> None:
        if self._lease is not None:
            with suppress(StateError):
                self._lease.leave()

    def _end_in_store(self) -> None:
        if self._lease is not None:
            with suppress(StateError):
                self.log.end(self.run_number)
                self._beginning.clean_up()
                if self._beginning.is_kept and self.orders.is_begun:
                    backups.keep_if_new(self.log, self.run_number)

    def _wake_waiters(self) -> None:
        self.round_at = SYSTEM_CLOCK.now()
        self._round_over.set()
        self._round_over.clear()

    # --- Workers ---

    def _available(self) -> list[str]:
        """Return the addresses of the workers that can take a shard now."""
        return [address for address in self._answering() if not self._heartbeats.members[address].is_paused]

    def _answering(self) -> list[str]:
        members = self._heartbeats.members.values()
        return [each.address for each in members if each.is_admitted and each.silent_seconds < MISSING_SECONDS]

    def _take(self, member: Member, answer: WorkerAnswer) -> None:
        for event in answer.events:
            self.events.adopt(event)
        for number, shard in answer.shards.items():
            self.roster.take(number, member, shard)

    async def _find_workers(self) -> None:
        try:
            gone = self._heartbeats.update(await self.workers.addresses())
        except UnreachableError as error:
            self.events.add("scheduler.lost", f"{error}; connecting again", level="error")
            self._heartbeats.update(())
            self.begin_chore("connect", self._connect_again)
            return
        for member in gone:
            if member.is_admitted:
                self.roster.lose(member)

    async def _connect_again(self) -> None:
        while True:
            with suppress(StreamweaveError):
                await self.workers.connect()
                self.events.add("scheduler.connected", f"connected to the Dask scheduler at {self.workers.address}")
                return
            await asyncio.sleep(1.0)

    def _kill_silent_workers(self) -> None:
        for member in self._heartbeats.members.values():
            if member.silent_seconds > KILL_SECONDS and self.workers.kill(member.name):
                member.asked_at = SYSTEM_CLOCK.now() - MISSING_SECONDS
                said = f"worker {member.name} did not answer for {KILL_SECONDS:g} s and was killed"
                self.events.add("worker.ended", said, level="warning")

    # --- Shards ---

    async def _start(self, shard: KnownShard) -> None:
        """Start a shard on the worker with the fewest. If that fails, the shard goes missing and is started again."""
        if available := self._available():
            shard.worker = self._heartbeats.members[idlest(available, self.roster.placed())]
            shard.submitted_at = SYSTEM_CLOCK.now()
            with suppress(UnreachableError):
                await self.workers.submit(self.job, self.run_number, shard.number, shard.worker.address)

    def _lost(self) -> list[KnownShard]:
        """Return the shards to start again. Dask does that sooner if it notices a worker's death."""
        now, connected = SYSTEM_CLOCK.now(), self._heartbeats.members
        return [
            shard
            for shard in self.roster.working()
            if now - max(shard.heard_at or 0.0, shard.submitted_at)
            > (RESTART_SECONDS if shard.worker.address in connected else MISSING_SECONDS)
        ]

    async def _restart_missing(self) -> None:
        if not self._lost():
            return
        try:
            stored = {each.shard: each for each in await self.in_store(self.log.shards)}
        except StateError:
            return  # no shard can start without the store
        if any(each.run > self.run_number for each in stored.values()):
            raise StateError(f"a newer run of {self.name!r} has taken over its shards, so this one has ended")
        for shard in self._lost():
            if self.orders.is_begun and (last := stored[shard.number].last_status) is not None:
                answer = ShardAnswer(stored[shard.number].epoch, Status.model_validate_json(last))
                self.roster.take(shard.number, shard.worker, answer)
            else:
                await self._start(shard)

    async def _balance(self) -> None:
        """Move one shard to a worker with fewer. It is suspended first, so nothing is processed twice."""
        available, placed = self._available(), self.roster.placed()
        move = next_move(available, placed, self._fixed)
        is_calm = self.status.ready and set(placed.values()) <= set(self._answering())
        if move is None or not is_calm or (shard := self.roster.shards[move[0]]).state != "running":
            return
        before, shard.is_moving = shard.worker, True
        with suppress(RemoteError):
            leaving = self.workers.call(before.address, worker.release, self.job.id, move[0], seconds=_MOVE_SECONDS)
            if await leaving and shard.worker is before:  # else it went missing meanwhile, and was started again
                await self._start(shard)
                self.events.add("shard.moved", f"shard {shard.number} moved from {before.name} to {shard.worker.name}")
                await self.until(lambda: not shard.is_moving, RESTART_SECONDS)
        shard.is_moving = False

    def _status(self) -> Status:
        state, now = self.lifecycle.state, SYSTEM_CLOCK.wall()
        health = self.roster.health([each.name for each in self._heartbeats.members.values() if each.is_admitted])
        reasons: list[tuple[str, ReasonCause]] = [(state.value, "state")]
        if state is State.RUNNING:
            reasons = list(self.roster.why_not_ready(health))
        elif state is State.STARTING:
            problems = (*(shard.answer.problem for shard in self.roster.shards.values()), self._outage.why)
            reasons = [(f"starting: {next(filter(None, problems), 'waiting for the workers')}", "starting")]
        plan, workers = self.plan, self.roster.placed()
        sums = combine(
            plan.graph,
            self.roster.statuses(),
            places=plan.places,
            advice=self._advice,
            workers=workers,
            has_store=self._beginning.is_kept,
            edited=edited_nodes(self.lifecycle),
        )
        keys = {number: shard.answer.keys for number, shard in self.roster.shards.items()}
        status = sums.model_copy(
            update={
                "host": "cluster",
                "state": state.value,
                "ready": not reasons,
                "reasons": tuple(reason for reason, _ in reasons),
                "causes": tuple(cause for _, cause in reasons),
                "taken_at": now,
                "started_at": self._started_at,
                "ended_at": None,
                "uptime": now - self._started_at,
                "config": config_status(self.config, self.reloads),
                "events": self.events.newest,
                "shards": tuple(shard.document() for shard in self.roster.shards.values()),
                "cluster": health,
                "hot_shards": hot_shards(plan, self.roster.statuses(), keys),
                "previous_run": self.recording and self.recording.previous,
            }
        )
        return status.model_copy(update={"progress": self._meter.follow(status)})
