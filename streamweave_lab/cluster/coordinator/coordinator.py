"""Keep the shards of a graph running on their workers, and in the state that the user has asked for.

A *shard* is a copy of the graph that handles a part of the keys, and saves its state in a shared store with each
*commit*. The coordinator runs in the user's process, behind `ClusterRun`. `live` is its whole life:

1. Connect to the workers, take the store's lease, and have every shard open its nodes (starting.py).
2. Repeat one *round*: send the `ShardOrders` (the wanted state) to every worker, note the answers in the `Roster`, and
   repair what differs. Slow work runs next to the rounds as named tasks, called *chores*.
3. Once all shards are prepared, switch the store to this run and let them begin.
4. When all have ended, release the store and make the last Status (`_end`).

If this process dies, the shards continue, and the next coordinator takes them over (standby.py).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import Context
from dataclasses import replace
from functools import partial
from math import inf
from operator import attrgetter
from typing import Any, Literal
from weakref import ref

from streamweave_lab.cluster import worker
from streamweave_lab.cluster.board import NOTE_SECONDS
from streamweave_lab.cluster.coordinator import handover, repairs, standby, starting
from streamweave_lab.cluster.coordinator.config_target import ShardsTarget
from streamweave_lab.cluster.coordinator.final_status import close_account
from streamweave_lab.cluster.coordinator.flow_limits import credits_by_edge, has_backlog, has_grown
from streamweave_lab.cluster.coordinator.handover import Intent, LostBeginningError
from streamweave_lab.cluster.coordinator.heartbeats import Heartbeats, Member, Workers
from streamweave_lab.cluster.coordinator.live_status import live_status
from streamweave_lab.cluster.coordinator.peers import Peers
from streamweave_lab.cluster.coordinator.placement import fixed_shards
from streamweave_lab.cluster.coordinator.roster import MISSING_SECONDS, RESTART_SECONDS, KnownShard, Roster
from streamweave_lab.cluster.coordinator.store_access import StoreAccess
from streamweave_lab.cluster.messages import Job, ShardOrders, WorkerAnswer, pack_job
from streamweave_lab.cluster.resuming import backups
from streamweave_lab.cluster.resuming.before_edit import copy_newest
from streamweave_lab.cluster.resuming.beginning import Beginning
from streamweave_lab.cluster.shard.tables import Wanted
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.checkpoints.edit_keeper import AHEAD_SECONDS, EditKeeper
from streamweave_lab.engine.event_loop import is_set_within
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.recording import RunRecording
from streamweave_lab.engine.events.trends import TrendWatch, warn_of_no_matches
from streamweave_lab.engine.execution_parts import Reloads
from streamweave_lab.engine.lifecycle import Lifecycle, State
from streamweave_lab.engine.questions.going_back import WaysBack
from streamweave_lab.engine.reconfigure.changes import Changes
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell
from streamweave_lab.engine.resuming.replacing.notebook_edits import watch_cells
from streamweave_lab.engine.resuming.replacing.paid_calls import PATIENCE_SECONDS
from streamweave_lab.errors import StateError, StoreHeldError, StreamweaveError, UnreachableError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many, show_error
from streamweave_lab.state.outages import is_locked_or_away
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import how_ended
from streamweave_lab.status.progress import ProgressMeter
from streamweave_lab.status.signals.yields import tallies_in

MARGIN_SECONDS = 5.0
"""How long shards have to report their end after the timeout of a drain, suspend or stop."""
_ROUND_SECONDS = 0.5
_QUICK_ROUND_SECONDS = 0.03
_LAST_ROUND_SECONDS = 0.1
"""Between rounds near the end of the input, so that the end of the run is noticed soon."""
_MANY_ITEMS = 300_000
"""With more on their way, the end is not near."""
_IDLE_ROUND_SECONDS = 1.0
_STORE_SECONDS = 2.0
"""How long to wait for the store where the run can do without it."""
_STATE_BY_ORDER = {"pause": State.PAUSED, "drain": State.DRAINING, "suspend": State.SUSPENDING}


class Coordinator:
    """Runs the shards of one graph. Any thread may read `status`; everything else is used on one event loop.

    Raises: GraphError if the job cannot be sent to other processes.
    """

    def __init__(
        self, job: Job, workers: Workers, beginning: Beginning, *, is_shared: bool = False, may_stand_by: bool = False
    ) -> None:
        self.name = job.plan.graph.name
        self.workers = workers
        self.is_shared = is_shared
        """Whether the workers outlive this process, so that another one can take over."""
        self.may_stand_by = may_stand_by
        self.role: Literal["coordinator", "standby"] = "standby" if may_stand_by else "coordinator"
        self.reaches_scheduler: bool | None = None
        """None before the first attempt."""
        self.beginning = beginning
        """Finds the state to resume from, and makes it fit this run's shards."""
        self.log = beginning.log
        """The graph's tables in the store."""
        self.config = job.config
        self.reloads = Reloads()
        """The version of the configuration, and the results of its changes."""
        self.secrets = Secrets()
        self.secrets.learn(job.config, job.plan.graph)  # so that events can mask them
        self.lifecycle = Lifecycle(self.name)
        self.lifecycle.move(State.STARTING, "start")
        self.events = Events(self.name, SYSTEM_CLOCK, job.plan.graph.redact, self.secrets, self.lifecycle.lock)
        self.roster = Roster(self.events)
        self.orders = ShardOrders(number=1)
        self.run_number = 0
        """Counts the starts of this graph in its store; 0 until the store has been asked."""
        self.error: Exception | None = None
        """Why the run has failed, if no shard is to blame."""
        self.last_round_at = SYSTEM_CLOCK.now()
        self._ordered_at = self.last_round_at
        self._started_at = SYSTEM_CLOCK.wall()
        self.deadline = inf
        """When a drain, suspend or stop must be over; infinity if none was asked for."""
        self.intent = Intent()
        self.store = StoreAccess(self.log, lambda: self.orders.wanted != "run", self._report_event)
        self.peers = Peers(self)
        self.set_job(job)
        self.code_digest = handover.digest_of(job, self.job) if is_shared else ""
        self.config_target = ShardsTarget(self)
        self.changes = Changes(job.plan.graph, self, self.config_target, SYSTEM_CLOCK)
        self.has_adopted = False
        self._are_ends_stored = False
        self._chores: dict[str, asyncio.Task[None]] = {}
        self._orders_changed = asyncio.Event()
        self._round_over = asyncio.Event()
        self.savepoint_lock = asyncio.Lock()
        """Held while the shards are paused for a savepoint."""
        self._has_warned_of_late_drain = False
        self._meter = ProgressMeter()
        self.trends = TrendWatch(job.plan.graph, self.events)
        self.recording: RunRecording | None = None
        self._record_bytes = 0
        self.edit_keeper: EditKeeper | None = None
        """Keeps the state before edits. None unless the store is the user's."""
        self.ways_back: WaysBack | None = None
        self.status = self._status()
        watch_cells()  # in a notebook, notice when a cell edits the code of a node

    def set_job(self, job: Job, origin: str = "") -> None:
        """Adopt a job: the plan of the shards, the configuration and the store. Workers get it packed."""
        self.unpacked_job = job
        self.plan = job.plan
        self.job = pack_job(job, origin)
        self.heartbeats = Heartbeats(self.workers, self.job, self.events, self._note_answer, self.store.confirm_lease)
        self.fixed_shards = fixed_shards(job.plan)
        """The shards that must not be moved to another worker."""
        self._advice = job.plan._advice_on_keys()  # shown in the Status

    # --- For the methods of ClusterRun ---

    def order(self, **changes: Any) -> None:
        """Change the orders, and send them at once."""
        self.orders = replace(self.orders, number=self.orders.number + 1, **changes)
        self._ordered_at = SYSTEM_CLOCK.now()
        self._orders_changed.set()
        self.publish()

    def want(self, wanted: Wanted, seconds: float = inf) -> None:
        """Have all shards run, pause, or end within `seconds`; also those that start later."""
        if self.lifecycle.over:
            return
        self.deadline = min(self.deadline, SYSTEM_CLOCK.now() + seconds)
        self.order(wanted=wanted)
        if wanted in ("drain", "stop"):
            self.intent.ending, self.intent.seconds = wanted, seconds
        if self.orders.is_begun:  # if this write fails, `keep_current` makes up for it
            self.store.thread.submit(handover.write, self.log, handover.of_run(self))

    def publish(self) -> None:
        """Bring `status` up to date. That waits for adopted shards, whose counters would seem to jump from 0."""
        if not self.lifecycle.over and not (self.has_adopted and self.lifecycle.state is State.STARTING):
            self.status = self._status()

    async def until(self, condition: Callable[[], object], seconds: float | None = None) -> None:
        """Wait until a condition holds, the run has ended, or `seconds` have passed."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not self.lifecycle.over and not condition():
                    await self._round_over.wait()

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

    def finish_chores(self) -> None:
        """Forget the chores that are done. The error of one is raised, and so fails the run."""
        for name in [name for name, chore in self._chores.items() if chore.done()]:
            self._chores.pop(name).result()

    def _cancel_chores(self) -> None:
        while self._chores:
            self._chores.popitem()[1].cancel()

    async def rest(self, seconds: float) -> None:
        """Wait for so long, or until the orders have changed."""
        await is_set_within(seconds, self._orders_changed)
        self._orders_changed.clear()

    # --- The life of the run ---

    async def live(self, make_room: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run the graph to its end. `make_room` ends an earlier run, once it is known that this one can start."""
        try:
            while await self._lead(make_room):
                pass
        except Exception as error:  # nobody awaits this task, so the Status reports the error
            if self.orders.wanted == "run" or not is_locked_or_away(error):  # else it was ended while it waited
                self.error = error if isinstance(error, StreamweaveError) else StreamweaveError(show_error(error))
        if self.edit_keeper is not None:
            self.edit_keeper.end()
            await self.edit_keeper.settled()
        await self._end()

    async def _lead(self, make_room: Callable[[], Coroutine[Any, Any, None]]) -> bool:
        """Take the lease, and lead the run for as long as it lasts. Return whether to do that again."""
        try:
            ended = None
            if self.may_stand_by:
                ended = await standby.wait_for_turn(self)
                if self.orders.wanted != "run" or self.store.lease is None:
                    return False
                self._chores.pop("scheduler").cancel()
                self.role, self._started_at = "coordinator", SYSTEM_CLOCK.wall()
                self._meter = ProgressMeter(has_taken_over=self.peers.leader is not None)
                self._begin_another_record()
            await starting.prepare(self, make_room, ended)
            while not self._is_over():
                await self._round()
        except LostBeginningError as error:
            if self.intent.ending:
                raise
            self.events.add("store.went_back", str(error), level="warning")
            await self.unload_job()
        except StoreHeldError as error:
            if self.store.lease is None or not self.is_shared:
                raise
            if not self.may_stand_by or self.intent.by_signal:
                self._let_go()
                raise
            self.events.add("coordinator.deposed", str(error), level="warning")
        else:
            return False
        self._let_go()
        self._return_to_start()
        return True

    def _let_go(self) -> None:
        """Leave the lease, the workers and the shards to another coordinator, without touching the run."""
        self._cancel_chores()
        self.status = self.status.model_copy(update=readiness(reason("lost_store", "this process leads no more")))
        self.store.let_go()
        self.heartbeats.update(())
        self.roster = Roster(self.events)

    def _begin_another_record(self) -> None:
        if self.recording is not None:
            self.recording.end()
            self.keep_record(asyncio.get_running_loop(), self._record_bytes)

    def _return_to_start(self) -> None:
        self._begin_another_record()
        self.has_adopted = self._are_ends_stored = False
        self.lifecycle.state = State.STARTING  # no verb may make this move
        self.role = "standby" if self.may_stand_by else "coordinator"
        self.orders, self.intent, self.run_number, self.deadline = ShardOrders(number=1), Intent(), 0, inf
        self.config_target.stored = self.peers.leader = None
        self.beginning = self.beginning.again()
        self.changes.begin_again(self.unpacked_job.config, self.reloads.version + 1)
        self.set_job(self.unpacked_job)
        self.publish()

    async def begin_record(self) -> None:
        """Record the Status from now on."""
        if self.recording is not None:
            self.publish()
            await self.recording.begin()
            if self.may_stand_by:  # its server has asked this of the record from before the takeover
                self.recording.keep_recent()

    def let_shards_begin(self) -> None:
        """Order the shards to work, or to do what the user has asked of an earlier coordinator."""
        self.orders = replace(self.orders, is_begun=True)
        if self.intent.ending:
            self.want(self.intent.ending, self.intent.seconds)
        else:
            self.want("pause" if self.intent.is_paused else "run")
        self.begin_chore("handover", partial(handover.keep_current, self))
        self.begin_chore("ends", self._watch_ends)

    async def _watch_ends(self) -> None:
        """Wait until the store has the end of every shard. Only then may the run end."""
        while not await repairs.restart_lost_ends(self):
            await self._round_over.wait()
            await self.until(lambda: not self.roster.working(), NOTE_SECONDS)
        self._are_ends_stored = True
        self._orders_changed.set()

    def keep_record(self, loop: asyncio.AbstractEventLoop, limit: int) -> None:
        """Record the combined Status in at most `limit` bytes of the store. Call this before `live`."""
        self._record_bytes = limit
        me = ref(self)  # weak, so that the recording does not keep an ended run alive
        self.recording = RunRecording(self, attrgetter("status"), loop)
        self.recording.keep_in(self.store.unchecked, limit, lambda: (run := me()) is not None and run._has_lease())

    def keep_before_edits(self, loop: asyncio.AbstractEventLoop, limit: int) -> None:
        """Keep the state before each edit in at most `limit` bytes of the store. Call this before `live`."""
        copy_before = (lambda: keeper.copied_ahead()) if limit else None
        keeper: EditKeeper = EditKeeper(self, self.store.unchecked, limit, copy_before, loop)
        self.edit_keeper = keeper

    async def copy_before_edit(self, seconds: float = AHEAD_SECONDS) -> None:
        """Copy the state for an edit that is about to be made. This never fails, and waits at most `seconds`."""
        if self.edit_keeper is not None:
            await self.edit_keeper.copy_ahead(partial(copy_newest, self.log, self.edit_keeper.limit), seconds)

    def _has_lease(self) -> bool:
        lease = self.store.lease
        return lease is not None and not lease.is_lost and not lease.problem

    def _report_event(self, event: str, message: str, level: str) -> None:
        self.events.add(event, message, level=level)
        self.publish()

    async def _round(self) -> None:
        """Send the orders to all workers, react to their answers, and wait until the next round is due."""
        self._orders_changed.clear()
        standby.check_leadership(self)
        # If this process itself has stood still, forget the unanswered heartbeats, so that no worker counts as silent.
        if SYSTEM_CLOCK.now() - self.last_round_at > RESTART_SECONDS:
            for member in self.heartbeats.members.values():
                member.asked_at = None
            self.roster.wait_anew()
        self.finish_chores()
        await self.update_workers()
        if not self.reaches_scheduler:
            self.begin_chore("give way", partial(standby.give_way_without_scheduler, self))
        seconds_left = max(0.0, self.deadline - SYSTEM_CLOCK.now())
        # `credits` limit the items in flight between shards.
        by_edge = credits_by_edge(self.plan, self.status)
        orders = replace(self.orders, credits=by_edge, has_backlog=has_backlog(self.plan, self.status, by_edge))
        await self.heartbeats.beat(orders if seconds_left == inf else replace(orders, seconds=seconds_left))
        if not self.may_be_deposed:
            self.roster.report_changes()
        self._update_lifecycle()
        is_prepared = all(shard.answer.is_prepared for shard in self.roster.shards.values())
        if is_prepared and not self.orders.is_begun and self.orders.wanted == "run":
            self.begin_chore("begin", partial(starting.begin, self))
        repairs.kill_silent_workers(self)
        self.begin_chore("restart", partial(repairs.restart_missing_shards, self))
        self.begin_chore("balance", partial(repairs.balance_shards, self))
        self.publish()
        self._warn_of_late_drain()
        self._wake_waiters()
        if not self._is_over():
            # Rounds are quick after new orders, because somebody waits for their effect. Then they slow down.
            at_work = _LAST_ROUND_SECONDS if _is_near_end(self.status) else _ROUND_SECONDS
            longest = _IDLE_ROUND_SECONDS if self.roster.is_idle() else at_work
            pause = min(longest, _QUICK_ROUND_SECONDS + (self.last_round_at - self._ordered_at) / 6)
            if orders.has_backlog and self.orders.wanted == "run":  # each Status takes time from the workers
                pause = _IDLE_ROUND_SECONDS if _is_far_from_end(self.status) else at_work
            await self.rest(0 if has_grown(orders.credits, credits_by_edge(self.plan, self.status)) else pause)

    def _update_lifecycle(self) -> None:
        """Stop the run if a shard has failed; else call it running once all shards have started."""
        states = {shard.state for shard in self.roster.shards.values()}
        if "failed" in states:
            misfit = next(filter(None, (shard.answer.misfit for shard in self.roster.shards.values())), None)
            if misfit:  # the nodes have refused the state to resume from
                self.error = StateError(misfit)  # as without workers, so that a supervisor does not try again
            if self.orders.wanted != "stop":
                # The others would wait for its items. But a resume can use the answers to their calls under way.
                makes_calls = self.orders.is_begun and any(facts_of(node).makes_calls for node in self.plan.graph)
                self.want("stop", PATIENCE_SECONDS if makes_calls else 0.0)
        elif self.lifecycle.state is State.STARTING and self.orders.is_begun and "starting" not in states:
            self.lifecycle.move(State.RUNNING, "start")
            size = (
                f"{how_many(len(self.roster.shards), 'shard')} on {how_many(len(self.answering_workers()), 'worker')}"
            )
            origin = self.beginning.description  # such as "from their last commits"; empty for a new start
            self.events.add("run.started", f"started with {size}, {origin}" if origin else f"started with {size}")
            if (state := _STATE_BY_ORDER.get(self.orders.wanted)) is not None:
                self.lifecycle.move(state, "start")
                self.events.add(f"run.{state.value}", f"{state.value}, as the earlier coordinator has ordered")
            if self.beginning.is_kept:  # the store is the user's, and not a temporary one
                self.begin_chore("backups", partial(backups.back_up_regularly, self.log, self.run_number, self.events))

    def _warn_of_late_drain(self) -> None:
        """Warn once if a drain will run out of time, and so drop items."""
        if (
            not self._has_warned_of_late_drain
            and (waiting := waiting_in(self.status)) is not None
            and waiting.will_drop
        ):
            self._has_warned_of_late_drain = True
            self.events.add("run.drain_late", waiting.sentence, level="warning", node=waiting.ahead.node)

    def _is_over(self) -> bool:
        """Return whether all shards have ended. After the deadline, missing shards are not waited for."""
        now = SYSTEM_CLOCK.now()
        if now >= self.deadline:
            return not self.roster.answering() or now > self.deadline + MARGIN_SECONDS
        if self.orders.is_begun and self.orders.wanted != "stop":
            return self._are_ends_stored
        return not self.roster.working()

    async def _end(self) -> None:
        """Have the workers free the job, release the store, and publish the last Status."""
        self._cancel_chores()
        if self.has_adopted and self.store.lease is not None:  # the shards may have ended before the record began
            await self.begin_record()
        self._warn_of_no_matches()
        self._warn_of_rules()
        status = self._status()
        wanted = self.orders.wanted
        self.store.thread.submit(self._end_in_store)
        try:
            await self.unload_job()
            self.heartbeats.update(())  # forget all workers
            await self.workers.close()
        finally:  # not sooner: a run that takes the store before the end is recorded would think this one was killed
            leaving = asyncio.wrap_future(self.store.thread.submit(self.store.leave))
        await asyncio.wait([leaving], timeout=_STORE_SECONDS)
        with self.events.changing_state():
            self.status = self.trends.with_incidents(
                close_account(status, self.roster, wanted, self.error, self.events)
            )
            self.lifecycle.move(State(self.status.state), "end")
        self.store.thread.shutdown(wait=False)
        if self.recording is not None:
            self.recording.end()
            await self.recording.written()
        self._wake_waiters()

    def _warn_of_no_matches(self) -> None:
        """Warn of the joins that have matched nothing on any shard, if all shards have finished their items."""
        ends = {how_ended(each) for each in self.roster.statuses().values()}
        if ends <= {"finished", "drained"} and not self.roster.working():
            for warning in warn_of_no_matches(self.plan.graph, self.events, tallies_in(self._status())):
                say_under_the_cell(self.name, warning.message, is_warning=True)

    def _warn_of_rules(self) -> None:
        """Warn of the rules that have held for too few items on all shards together, unless a shard has failed."""
        if any(each.state == "failed" for each in self.roster.statuses().values()):
            return
        for node in self._status().nodes:
            if warning := self.trends.warn_at_the_end(node.name, node.rules):
                say_under_the_cell(self.name, warning.message, is_warning=True)

    async def unload_job(self) -> None:
        """Have the workers stop what is left of the job, and forget it."""
        calls = [self.workers.call(address, worker.forget, self.job.id) for address in self.answering_workers()]
        await asyncio.gather(*calls, return_exceptions=True)

    def _end_in_store(self) -> None:
        """Record the end of the run, remove state that a failed start has staged, and back up new commits."""
        self.peers.withdraw()
        if self.store.lease is not None:
            with suppress(StateError):
                if self.orders.is_begun:
                    last = handover.of_run(self)
                    last.has_ended = True
                    last.has_failed = bool(self.error) or any(
                        each.state == "failed" for each in self.roster.shards.values()
                    )
                    handover.write(self.log, last)
                self.log.end(self.run_number)
                self.beginning.clean_up()
                if self.beginning.is_kept and self.orders.is_begun:
                    backups.keep_if_new(self.log, self.run_number)

    def _wake_waiters(self) -> None:
        """Note that a round is over, and have the callers of `until` test their conditions."""
        self.last_round_at = SYSTEM_CLOCK.now()
        self._round_over.set()
        self._round_over.clear()

    # --- Workers ---

    @property
    def may_be_deposed(self) -> bool:
        """Whether its lease is in doubt and no worker follows it. It then knows nothing about the shards."""
        return bool(self.store.lease_problem) and not self.answering_workers()

    def available_workers(self) -> list[str]:
        """Return the addresses of the workers that can take a shard now."""
        members = (self.heartbeats.members[address] for address in self.answering_workers())
        return [each.address for each in members if each.reaches_store and not each.is_paused]

    def answering_workers(self) -> list[str]:
        """Return the addresses of the workers that can run the graph and answer their heartbeats."""
        members = self.heartbeats.members.values()
        return [each.address for each in members if each.is_admitted and each.silent_seconds < MISSING_SECONDS]

    def _note_answer(self, member: Member, answer: WorkerAnswer) -> None:
        """Take the events and the states of the shards from a worker's answer to a heartbeat."""
        for event in answer.events:
            self.events.adopt(event)
        for number, shard in answer.shards.items():
            self.roster.take(number, member, shard)

    async def update_workers(self) -> None:
        """Ask Dask's scheduler which workers there are, and report those that have gone. Connect if that is needed."""
        if not self.reaches_scheduler:
            self.begin_chore("connect", self._connect_again)
            return
        try:
            gone = self.heartbeats.update(await self.workers.addresses())
        except UnreachableError as error:
            self.events.add("scheduler.lost", f"{error}; connecting again", level="error")
            self.heartbeats.update(())  # forget all workers
            self.reaches_scheduler = False
            return
        for member in gone:
            if member.is_admitted:
                self.roster.lose(member)

    async def _connect_again(self) -> None:
        try:
            await self.workers.connect()
        except StreamweaveError as error:
            if self.reaches_scheduler is None and not isinstance(error, UnreachableError):
                raise  # a standby that lacks its certificates must not seem ready to take over
            self.reaches_scheduler = False
            await asyncio.sleep(1.0)
        else:
            self.events.add("scheduler.connected", f"connected to the Dask scheduler at {self.workers.address}")
            self.reaches_scheduler = True
            self.roster.wait_anew()

    def _status(self) -> Status:
        status = live_status(
            self,
            started_at=self._started_at,
            advice=self._advice,
            has_store=self.beginning.is_kept,
            store_outage=self.store.outage.why,
        )
        status = status.model_copy(update={"progress": self._meter.follow(status)})
        self.trends.offer(status)
        return self.trends.with_incidents(self.trends.judgement_in(status.state).added_to(status))


def _is_near_end(status: Status) -> bool:
    """Return whether the sources have ended, or are expected to before long, and not much is on its way."""
    if sum(edge.queued for edge in status.edges) > _MANY_ITEMS:
        return False
    seconds_left = status.progress.seconds_left if status.progress else None
    if seconds_left is not None:
        return seconds_left < _ROUND_SECONDS
    return all(node.state == "ended" for node in status.nodes if node.role == "source")


def _is_far_from_end(status: Status) -> bool:
    """Return whether the sources are expected to outlast two slow rounds."""
    seconds_left = status.progress.seconds_left if status.progress else None
    return seconds_left is not None and seconds_left > 2 * _IDLE_ROUND_SECONDS
