"""One shard in a worker: take it over, run it as the coordinator's orders say, and start it again after an outage.

A shard is a `LocalRun` of the graph for a part of the keys, and a *commit* is one of its checkpoints. To take a shard
over, a worker raises its *epoch* in the store; from then on, the store refuses commits of older copies ("fencing").
Each epoch gets a new `LocalRun`, which continues from the shard's last commit. A `LocalRun` is *settled* when it has
ended, and its final status is ready. If the store has lost commits, the shard takes itself over.

All shards together form the whole run, which has a `run_number`. Its first start has two phases. Every shard opens its
nodes and waits at a gate. Only when all are prepared does the coordinator switch the store to the new run and set
`orders.is_begun`, and the gates open.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from random import SystemRandom
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar
from uuid import uuid4

from streamweave_lab.cluster.exchange import Outgoing
from streamweave_lab.cluster.exchange.block_reader import ShardBlocks
from streamweave_lab.cluster.messages import ShardAnswer, machine
from streamweave_lab.cluster.plan.hot_shards import summaries_of
from streamweave_lab.cluster.plan.shard_graph import graph_of_shard
from streamweave_lab.cluster.resuming.later_output import ask_after_lost_commits
from streamweave_lab.cluster.resuming.staging import first_state, resume_of_shard
from streamweave_lab.cluster.shard.config import ShardConfig
from streamweave_lab.cluster.shard.lineage import WENT_BACK, Lineage
from streamweave_lab.cluster.shard.paid_calls import PaidCalls
from streamweave_lab.cluster.shard.tables import ClusterRecord, ShardLog, ShardRecord, Wanted
from streamweave_lab.cluster.shard.writer import ShardWriter
from streamweave_lab.engine.event_loop import is_set_within
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.resuming.lost_commits import after_lost_commits
from streamweave_lab.engine.resuming.trials.asking import NOT_ASKED
from streamweave_lab.engine.starting.start import open_shard
from streamweave_lab.errors import StateError, WentBackError, user_failure
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.outages import problem_code
from streamweave_lab.state.savepoints import has_savepoint
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.status.condition import Condition, reason
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.shards.combined import combine

if TYPE_CHECKING:
    from streamweave_lab.cluster.worker import HostedJob

T = TypeVar("T")

_STARTS_WITHOUT_BACKOFF = 3
"""A shard that has not survived this many starts in a row waits before the next one."""
_LONGEST_WAIT_SECONDS = 60.0
"""The longest wait before a start, and at the gate for a silent coordinator."""
_RETRY_SECONDS = 1.0
_SECONDS_TO_STOP = 1.0
_LEFT_OUT_OF_ANSWERS: dict[str, Any] = {"events": (), "config": None, "tunable": {}}
"""Parts of a shard's Status. Events travel separately, and the coordinator knows the rest."""


class _OpenShard(NamedTuple):
    """The run of a shard in one epoch, and its connections to the store and to other shards."""

    run: LocalRun
    writer: ShardWriter
    outgoing: Outgoing
    blocks: ShardBlocks


class HostedShard:
    """Runs one shard until it ends, moves, or is taken over. Only `answer` may be called from another thread."""

    def __init__(self, host: HostedJob, run_number: int, number: int) -> None:
        self._host = host
        self._run_number = run_number
        self.number = number
        self._log = ShardLog(host.store, host.job.plan.graph.name)
        """The graph's rows and commits in the store."""
        self.run: LocalRun | None = None
        self.is_moving = False
        """Whether it should suspend and leave this worker, so that another one can continue it."""
        self.last_status: Status | None = None
        """Set when the shard has ended and will not be started again."""
        self._epoch = 0
        """0 until this worker has read it from the store."""
        self._name = uuid4().hex
        """With an epoch, it names a copy of the shard."""
        self._is_refused = False
        """Whether the store has refused the last copy, because it was taken over or the store went back."""
        self._has_lost_commits = False
        """Whether the sinks may be ahead of the store. That ends when the shard has started and committed."""
        self._answers = NOT_ASKED
        """What the sources have said of the items of those commits."""
        self._life: asyncio.Task[None] | None = None
        self._is_abandoned = False
        self._problem: Condition | None = None
        """Why the shard waits before its next start."""
        self._store_problem: Condition | None = None
        self._resume_error: str | None = None
        """Why the nodes have refused the state to resume from."""
        self._stored_wanted: Wanted = "run"
        """The order that the store had at the last takeover. It counts until the coordinator's orders arrive."""
        self.settings = ShardConfig(host.job.config)
        """Tracks which version of the configuration the shard has, and which it has refused."""
        self._ending: asyncio.Future[Any] | None = None
        """The drain or suspend that is under way."""
        self._gate: asyncio.Event | None = None
        """Not None while the shard waits until all others are prepared."""
        self.changed = asyncio.Event()
        """Set when there are new orders, or the run has ended."""

    def answer(self) -> ShardAnswer:
        """Return the state of the shard for the coordinator. An end is left out while the shard may start again."""
        run = self.run  # read once, because the shard's own thread may replace it
        status = self.last_status
        problem = self._problem
        checkpointer = None if run is None else run.checkpointer
        outage = next(checkpointer.waits(), None) if checkpointer else None  # a store or sink for which the run waits
        if self._gate is not None:
            problem = outage or problem  # a shard that waits at the gate has no status yet
        elif status is None and run is not None and (run.core.sources_open or outage):
            status = run.status()
            # After an end, the shard may start again.
            status = None if status.state in ENDED else status.model_copy(update=_LEFT_OUT_OF_ANSWERS)
        draining = None if run is None else run.execution.draining
        drain_report = None if draining is None else draining.report
        unread = reason("outage", why, code="away") if (why := self._host.reader.problem) else None
        return ShardAnswer(
            epoch=self._epoch,
            status=status,
            problem=problem,
            config_version=self.settings.version,
            acknowledged=self.settings.acknowledged,
            refusal=self.settings.refusal,
            phases=drain_report.phases if drain_report else {},
            last_commit=run.execution.last_checkpoint if run else None,
            is_prepared=bool(checkpointer and checkpointer.is_prepared),
            store_problem=self._store_problem or unread,
            is_idle=self._host.pacer.idle_shards.has(self.number),
            keys=summaries_of(run),
            misfit=self._resume_error,
        )

    async def live(self) -> None:
        """Run the shard from its last commit, again and again if outages end it."""
        self._life = asyncio.create_task(self._live())
        try:
            await self._life
        except asyncio.CancelledError:
            if not self._is_abandoned:
                raise
        finally:
            if self.run is not None:
                self.run.execution.stop()

    def abandon(self) -> None:
        """Have `live` stop the shard and return at once, without saving or reporting an end."""
        self._is_abandoned = True
        if self._life is not None:
            self._life.cancel()

    async def _live(self) -> None:
        try:
            starts_again = not self._is_abandoned and await self._run_first()
            while starts_again and (records := await self._take_over()) is not None:
                starts_again = await self._run_once(*records)
        except _GivenUpError:
            pass
        except user_failure() as error:  # there is no epoch in which to save this end, or the store cannot save it
            if not self._is_abandoned:
                self.last_status = self._failed_start_status(error)

    # --- Starting ---

    async def _take_over(self) -> tuple[ClusterRecord, ShardRecord] | None:
        """Begin a new epoch, and return the store's rows of the whole run and of this shard.

        Return None if the shard has ended, or belongs to another worker or a later run.
        """
        shard_row = await self._call_store(self._log.shard, self.number)
        if shard_row is None or shard_row.run != self._run_number or 0 < self._epoch < shard_row.epoch:
            if self._epoch:
                self._warn(
                    "shard.fenced", f"was taken over, so its old copy on {machine()} has ended without saving anything"
                )
            return None
        if shard_row.last_status is not None:
            return None
        if self._is_refused:
            self._is_refused = False
            self._note_lost_commits()
            shard_row = replace(shard_row, starts=0)  # it has not crashed
        # The store may have lost takeovers. No epoch must be used twice, because sinks name their files by it.
        self._epoch = max(self._epoch, shard_row.epoch, self._host.reader.epochs.get(self.number, 0))
        if shard_row.starts >= _STARTS_WITHOUT_BACKOFF:
            # The shards of a worker die together. Random waits let the innocent ones start without the culprit.
            longest = min(_LONGEST_WAIT_SECONDS, 2 ** (shard_row.starts - _STARTS_WITHOUT_BACKOFF + 1))
            wait = longest * SystemRandom().uniform(0.25, 1)
            crashes = f"its worker died soon after each of its last {shard_row.starts} starts; see the workers' logs"
            await self._report_and_wait(self._problem or reason("starting", crashes, code="crashes"), wait)
        taken_row = await self._call_store(
            self._log.take_over, replace(shard_row, epoch=self._epoch), str(machine()), self._copy(self._epoch + 1)
        )
        record = await self._call_store(self._log.record)
        if taken_row is None or record is None:
            return None
        self._epoch = taken_row.epoch
        self._stored_wanted = record.wanted
        return record, taken_row

    def _note_lost_commits(self) -> None:
        self._has_lost_commits = True
        self._host.report(
            EventStatus(at=SYSTEM_CLOCK.wall(), event="store.went_back", level="warning", message=WENT_BACK)
        )

    def _has_found_lost_commits(self, run: LocalRun) -> bool:
        """Return whether a run has failed for lost commits. If going back did not help a sink, its failure is final."""
        if run.failure is None or not isinstance(run.failure.error, WentBackError):
            return False
        return not (run.failure.node and self._has_lost_commits)

    def _copy(self, epoch: int) -> str:
        return f"{self._name}-{epoch}"

    async def _run_first(self) -> bool:
        """Open the shard before the store is switched to this run, so that a start that fails changes nothing.

        Return whether to start it again.
        """
        first = await self._call_store(first_state, self._log, self._run_number, self.number, self._host.job.resume)
        if first is None:  # the run has begun already, so this is an ordinary takeover
            return True
        shard_row = await self._call_store(self._log.shard, self.number)
        last_commit = first.checkpoint  # if `first.is_staged`, the coordinator has made it from an earlier run's state
        # Predict the epoch that `_take_over` will give below.
        epoch = 1 if shard_row is None else shard_row.epoch + 2  # one for the new run, and one for the takeover
        self._gate = gate = asyncio.Event()
        confirmed_at = None if first.is_staged or shard_row is None else shard_row.committed_at
        opened = self._open(epoch, last_commit, gate, confirmed_at, allowances={})
        failure = opened.run.failure
        checkpointer = opened.run.checkpointer
        if last_commit is not None and failure is not None and checkpointer and isinstance(failure.error, StateError):
            self._resume_error = checkpointer.commits.shown(failure.error)
        await self._wait_until_begun(opened.run)
        if self._has_found_lost_commits(opened.run):
            self._note_lost_commits()
            self._resume_error = None
            return await self._run_first()
        if opened.run.settled:
            self.last_status = opened.run.status()
            return False
        if (records := await self._take_over()) is None:
            return False
        record, taken_row = records
        opened_id = None if last_commit is None else last_commit.id
        is_outdated = not first.is_staged and taken_row.checkpoint != opened_id
        was_overtaken = taken_row.epoch != epoch or is_outdated  # a shard of the earlier run was still working
        has_missed_change = record.config is not None  # the others have begun long before this shard
        if was_overtaken or has_missed_change:  # open anew
            self.run = self._gate = None
            opened.run.execution.stop()
            return await self._run_once(record, taken_row)
        self.settings.choose(record, self._host.orders, self._host.config)
        self._gate = None
        gate.set()
        return await self._supervise(opened)

    async def _wait_until_begun(self, run: LocalRun) -> None:
        """Wait until the coordinator lets the run begin. Stop the run if it orders that, or stays silent."""
        host = self._host
        while not run.settled and not host.orders.is_begun:
            if self._wanted == "stop" or SYSTEM_CLOCK.now() - host.heard_at > _LONGEST_WAIT_SECONDS:
                run.execution.stop()
            self.changed.clear()
            await is_set_within(0.0 if run.settled else _RETRY_SECONDS, self.changed)

    async def _run_once(self, record: ClusterRecord, taken_row: ShardRecord) -> bool:
        """Run the shard in one epoch. Return whether to start it again."""
        try:
            last_commit = await self._call_store(self._log.last_commit, taken_row)
            allowances = await self._call_store(self._log.allowances, self.number)
            self.settings.choose(record, self._host.orders, self._host.config)
            if self._has_lost_commits:
                graph, config = self._host.job.plan.graph, self.settings.config
                self._answers = await self._call_store(ask_after_lost_commits, self._host.store, graph, config)
            opened = self._open(
                taken_row.epoch, last_commit, gate=None, confirmed_at=taken_row.committed_at, allowances=allowances
            )
        except Exception as error:  # the commit may be gone because of another takeover, or a store that went back
            return await self._save_end(self._failed_start_status(error), {self._copy(self._epoch): 0})
        return await self._supervise(opened)

    def _open(
        self,
        epoch: int,
        last_commit: Checkpoint | None,
        gate: asyncio.Event | None,
        confirmed_at: float | None,
        allowances: dict[str, int],
    ) -> _OpenShard:
        """Build the shard's graph and start a run of it. At `confirmed_at`, `last_commit` was known to be current."""
        outgoing = Outgoing(self._run_number)
        blocks = ShardBlocks(self.number)
        outgoing.allowances = allowances
        outgoing.credits = lambda: self._host.orders.credits
        graph = graph_of_shard(self._host.job.plan, self.number, outgoing, blocks, epoch=epoch)
        assert graph is not None  # noqa: S101 - only shards with something to do are started
        graph._has_temporary_store = self._host.job.has_temporary_store
        graph._cluster_start = self._host.job.start_name, self._host.job.resume and self._run_number > 1
        writer = ShardWriter(self._log, graph, self.number, epoch, outgoing, self._copy(epoch))
        blocks.seen = {writer.copy: 0}  # so that even the first listing shows a lost takeover
        writer.seen = lambda: blocks.seen

        def resumed() -> Resume | None:
            job = self._host.job
            resume = resume_of_shard(last_commit, graph, allow_changed=job.allow_changed, confirmed_at=confirmed_at)
            if self._has_lost_commits:
                return after_lost_commits(resume, job.plan.graph, job.plan.places, self.number, self._answers)
            return resume

        self.run = run = open_shard(graph, self.settings.config, writer, resumed, gate=gate, observer=self._host.report)
        writer.watch(run.execution)
        if run.checkpointer is not None:
            # While there is a savepoint, sinks must keep their journals for longer, to be able to go back to it.
            run.checkpointer.commits.keep_journals(self._has_savepoints)
        self._problem = self._ending = None
        run.on_end(self.changed.set)
        return _OpenShard(run, writer, outgoing, blocks)

    def _has_savepoints(self) -> bool:
        """Return whether the graph may have a savepoint. Sinks ask this rarely, in their threads."""
        with suppress(StateError):
            return has_savepoint(self._host.store, self._log.graph)
        return True

    async def _supervise(self, opened: _OpenShard) -> bool:
        """Run an open shard as the orders say. Return whether to start it again."""
        run, writer, _, blocks = opened
        calls = PaidCalls(run.execution, writer)
        self._host.reader.add(blocks, run.core)  # from now on it delivers the items that other shards send
        commits = asyncio.create_task(self._host.pacer.commit_for(*opened))
        try:
            while not run.settled:
                self.changed.clear()
                await calls.finish_calls(run.execution, self._may_finish_calls)
                await self._follow_orders(run)
                if not run.settled:
                    # During a move, look whether the store has gone away.
                    await is_set_within(_RETRY_SECONDS if self.is_moving else None, self.changed)
        finally:
            commits.cancel()
            self._host.reader.remove(blocks)
        await run.execution.over()
        last = run.execution.last_checkpoint
        if not (writer.lost or self._host.job.has_temporary_store or (last and last.committed)):
            await calls.save(self._log)
        return await self._after_end(run, writer, refused=await self.settings.is_to_blame(run, self._host.orders))

    # --- Running ---

    @property
    def _wanted(self) -> Wanted:
        """What the shard should do: the coordinator's order, or the store's until one has come."""
        orders = self._host.orders
        has_orders = orders.number > 0
        # The store's "stop" is final. It may come from the next run, while the orders are those of a dead coordinator.
        return orders.wanted if has_orders and self._stored_wanted != "stop" else self._stored_wanted

    def _may_finish_calls(self) -> bool:
        """Return whether the order is to stop, but not at once. That is so if another shard has failed."""
        return self._host.orders.wanted == "stop" and self._host.orders.seconds > _SECONDS_TO_STOP

    async def _follow_orders(self, run: LocalRun) -> None:
        """Bring the run into the wanted state. Orders are repeated, so this is safe to call again and again."""
        orders = self._host.orders
        wanted = self._wanted
        state = run.lifecycle.state
        if wanted == "stop":
            run.execution.stop()
        elif self.is_moving and run.checkpointer and any("node" not in each.facts for each in run.checkpointer.waits()):
            self.abandon()  # it waits for the store, and so cannot suspend
        elif self._ending is not None:
            if run.execution.draining is not None:
                run.execution.draining.hurry(orders.seconds)  # shortens the time that is left for the drain
        elif wanted in ("drain", "suspend") or self.is_moving:
            self.is_moving = wanted not in ("drain", "suspend")  # the end of the whole run cancels a move
            end = run.drain if wanted == "drain" else run.suspend
            self._ending = asyncio.gather(end(orders.seconds), return_exceptions=True)  # the run may end first
        elif wanted == "pause":
            if state is State.RUNNING:
                await run.pause()
        else:
            if state is State.PAUSED:
                await run.resume()
            self.settings.follow(run, orders, self._host.config)

    async def _after_end(self, run: LocalRun, writer: ShardWriter, *, refused: bool) -> bool:
        """Decide what the end of a run means for the shard. Return whether to start it again.

        `refused` says that the run has failed with a new configuration, and so starts again with the old one.
        """
        last_checkpoint = run.execution.last_checkpoint
        status = run.status()
        error = None if run.failure is None else run.failure.error
        if last_checkpoint is not None and not last_checkpoint.committed:
            # A final commit that failed is an error too, even if no node has failed.
            error = writer.error or error or StateError(last_checkpoint.problem, code=writer.problem_code)
        if self.is_moving:
            return False
        if writer.number and run.core.sources_open:
            self._has_lost_commits = False
        if writer.lost or self._has_found_lost_commits(run):
            self._is_refused = True  # `_take_over` finds out why
            return True
        if is_outage(error) and error is not None:
            outage = reason("outage", run.execution.error_shown(error), code=problem_code(error))
            await self._report_and_wait(outage, _RETRY_SECONDS)
            return True
        if refused:
            return True
        if error is not None and run.failure is None:
            status = _as_failed(status, str(error), error)
        return await self._save_end(status, writer.predecessors)

    async def _save_end(self, status: Status, predecessors: Lineage) -> bool:
        """Save the end of the shard, and then report it. Return whether the store has refused it instead."""
        try:
            is_saved = await self._call_store(self._log.save_end, self.number, self._epoch, status, predecessors)
        except (_GivenUpError, StateError):
            if not self._must_end_now or status.state == "failed":
                raise
            is_saved = True  # the coordinator needs its account, also while the store is away
        self.last_status = status if is_saved else None
        self._is_refused = not is_saved
        return self._is_refused

    def _failed_start_status(self, error: BaseException) -> Status:
        graph = self._host.job.plan.graph
        return _as_failed(combine(graph, {}), f"shard {self.number} could not start: {graph.error_shown(error)}", error)

    @property
    def _must_end_now(self) -> bool:
        """Whether the run is stopped, or the time of its drain or suspend is up."""
        return self._wanted == "stop" or self._host.orders.seconds <= 0

    @property
    def _gives_up(self) -> bool:
        return self.is_moving or self._must_end_now

    async def _call_store(self, work: Callable[..., T], *arguments: Any) -> T:
        """Call `work` in a thread, and again for as long as the store is unreachable, locked or full."""
        while True:
            call = asyncio.create_task(asyncio.to_thread(outcome_of, partial(work, *arguments)))
            while not call.done():
                await asyncio.wait([call], timeout=_RETRY_SECONDS)
                if self._gives_up and not call.done():
                    raise _GivenUpError
            try:
                result = call.result().result()
            except StateError as error:
                if not is_outage(error):
                    raise
                self._store_problem = reason("outage", str(error), code=problem_code(error))
                await self._report_and_wait(self._store_problem, _RETRY_SECONDS)
            else:
                self._store_problem = None
                return result

    async def _report_and_wait(self, problem: Condition, seconds: float) -> None:
        """Report a problem and wait. Raises: _GivenUpError if the graph is stopped, or the shard must move."""
        if problem != self._problem:
            self._warn("shard.waiting", f"waits before it starts again: {problem.text}")
        self._problem = problem
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not self._gives_up:
                    self.changed.clear()
                    await self.changed.wait()
                raise _GivenUpError

    def _warn(self, event: str, message: str) -> None:
        message = f"shard {self.number} {message}"
        self._host.report(EventStatus(at=SYSTEM_CLOCK.wall(), event=event, level="warning", message=message))


class _GivenUpError(BaseException):
    """A shard that was waiting must stop or move. This is no failure, so `except Exception` lets it pass."""


def _as_failed(status: Status, why: str, error: BaseException) -> Status:
    event = EventStatus(
        at=SYSTEM_CLOCK.wall(), event="run.failed", level="error", message=why, error=why, code=problem_code(error)
    )
    return status.model_copy(update={"state": "failed", "events": (event,)})
