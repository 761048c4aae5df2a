"""Decide when each shard on a worker commits, that is, saves a checkpoint and publishes its items for other shards.

A shard is a copy of the graph that handles some of the keys. Items reach other shards only with a commit, as *blocks*
in the store. So frequent commits lower the latency, but cost processor time. One task for each shard (`_CommitLoop`)
chooses between these cases:

- A *regular* commit comes after each interval. The interval grows if commits are costly, and shrinks while the
  shard drains or its sources wait for other shards.
- An *early* commit comes as soon as items wait for other shards, if commits are cheap and the worker has time to spare.
  It also tells the senders of many items that these have been read, so that they can send more.
- While the store or the sources have a *backlog* of items, commits are rare and large, because throughput counts then.
- An *idle* shard, in which nothing has changed, makes no commit. `IdleShards` confirms its last one in the store.
"""

from __future__ import annotations

import asyncio
from collections import deque
from math import inf
from statistics import median
from typing import TYPE_CHECKING

from streamweave_lab.cluster.shard.commit import publish_progress
from streamweave_lab.cluster.shard.pacing.changes import ChangeDetector
from streamweave_lab.cluster.shard.pacing.contention import Contention
from streamweave_lab.cluster.shard.pacing.idle import CONFIRM_SECONDS, IdlePeriod, IdleShards
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.engine.event_loop import is_set_within, scheduler_of
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.cluster.exchange import Outgoing
    from streamweave_lab.cluster.exchange.block_reader import BlockReader, ShardBlocks
    from streamweave_lab.cluster.shard.writer import ShardWriter
    from streamweave_lab.engine.local_run import LocalRun
    from streamweave_lab.state.stores.database import TransactionalStore
    from streamweave_lab.status.document import EventStatus

COMMIT_SECONDS = 0.5
"""The default time between two commits of a shard that works."""
_COMMIT_SHARE = 0.1
"""The share of a worker's time that regular commits may cost before they become less frequent."""
_MAX_INTERVAL_SECONDS = 5.0
_URGENT_SPEEDUP = 5
"""How many times as often a shard commits while it drains, or while its sources wait for other shards to read."""
_EARLY_SHARE = 0.2
"""The share of a worker's processor time that early commits may take."""
_CHEAP_SECONDS = 0.025
"""A shard whose commits take more processor time makes no early ones."""
_EARLY_SECONDS = 0.04
"""The least time between a commit and an early one. After a slow commit it is twice the duration of that commit."""
_MANY_ITEMS = 2000
_MANY_SECONDS = 0.2
"""The same for a shard that has taken in `_MANY_ITEMS` since its commit. Large blocks then matter more than latency."""
_BUSY_SECONDS = 1.5
"""The time between commits behind a backlog, while the worker has other work."""
_LARGE_LOAD = 20_000
"""A shard that cannot go on, and has so many new items, does not wait for that."""
_SLICE_SECONDS = 0.01
"""How long a shard works at a stretch. Each change of shards pushes items and state out of the processor's cache."""
_TOLERATED_SLOWDOWN = 4.0
"""Commits become rarer on a machine that is busier than this."""


class Pacer:
    """Takes the checkpoints of the shards of one graph in this process, which share one budget for early commits.

    `fixed_interval` is the user's `checkpoint_every`. If it is given, there are no early commits.
    """

    def __init__(
        self, store: TransactionalStore, graph: str, reader: BlockReader, fixed_interval: float | None
    ) -> None:
        self.store = store
        self.reader = reader
        self.idle_shards = IdleShards(store, graph)
        self.base_interval = fixed_interval or COMMIT_SECONDS
        self.commits_early = fixed_interval is None
        self.next_early_at = 0.0
        """No shard commits early before this time. Each early commit moves it on, to keep to `_EARLY_SHARE`."""
        self.runs: set[LocalRun] = set()
        self.contention = Contention()
        self._adapt_at = 0.0
        self._free_at = -inf

    def adapt_to_machine(self) -> None:
        """Give the nodes longer turns while other processes keep this one waiting. It looks once a second."""
        if (now := SYSTEM_CLOCK.now()) >= self._adapt_at:
            self._adapt_at = now + 1.0
            self.contention.update()
            scheduler = scheduler_of(asyncio.get_running_loop())
            scheduler.slice_seconds = scheduler.least_share_seconds = _SLICE_SECONDS * self.contention.slowdown
            for run in self.runs:
                run.core.admission.slowdown = self.contention.slowdown

    @property
    def is_busy(self) -> bool:
        """Whether a node waits for its turn on the event loop."""
        return any(run.core.runnable and not run.core.paused for run in self.runs)

    def has_stayed_busy(self) -> bool:
        """Return whether the worker was busy at each recent call. One look may see only another shard's commit."""
        if not self.is_busy:
            self._free_at = SYSTEM_CLOCK.now()
        return SYSTEM_CLOCK.now() > self._free_at + 3 * _EARLY_SECONDS

    async def commit_for(self, run: LocalRun, writer: ShardWriter, outgoing: Outgoing, blocks: ShardBlocks) -> None:
        """Take the checkpoints of a shard until the task is cancelled."""
        self.runs.add(run)
        try:
            await _CommitLoop(self, run, writer, outgoing, blocks).run_forever()
        except Exception as error:  # nobody awaits this task, and the shard would look well without ever committing
            run.execution.failed(node="", item=NO_ITEM, error=error)
        finally:
            self.runs.remove(run)


class _CommitLoop:
    """The commits of one shard, from its start on this worker until it ends here."""

    def __init__(
        self, pacer: Pacer, run: LocalRun, writer: ShardWriter, outgoing: Outgoing, blocks: ShardBlocks
    ) -> None:
        self._pacer = pacer
        self._run = run
        self._writer = writer
        """Writes the commits. Of the last one, `seconds` is the processor time, and `waited` the time in the store."""
        self._outgoing = outgoing
        """The shard's items for other shards. It `is_full` while the sources wait for those shards to read."""
        self._blocks = blocks
        """The items from other shards."""
        self._changes = ChangeDetector(run)
        self._wakeup = asyncio.Event()
        """Set to end a sleep, because a commit may be due sooner."""
        self._send_runners = [runner for runner in run.core.runners if runner.node.hears_marks]
        """The engine's runners of the nodes that send items to other shards."""
        self._processor_seconds = deque([0.0] * 5, maxlen=5)
        """The processor time of the last commits. The zeros keep one slow first commit from deciding the median."""
        self._store_seconds = deque([0.0], maxlen=3)
        """How long the last commits waited for the store."""
        self._last_commit_seconds = 0.0
        self._committed_at = SYSTEM_CLOCK.now()
        self._interval_began_at = self._committed_at
        """The time of the last commit, or of the last check that found nothing to commit."""
        self._publishing: asyncio.Task[None] | None = None
        """The last write of the splits' progress between two commits."""
        self._taken_at_commit = self._sent_at_commit = 0
        """The numbers of items taken and sent when the last commit began."""
        self._idle_period: IdlePeriod | None = None
        """None unless the shard is idle."""
        self._interval = pacer.base_interval
        """The present number of seconds between two regular commits."""
        writer.every = self._interval  # the Status shows it
        outgoing.commit_seconds = self._interval  # the Sends choose by it how many items may be on their way

    async def run_forever(self) -> None:
        """Commit whenever that is due. Raises: StateError if a block cannot be decoded, or was lost."""
        self._outgoing.wake_pacer = self._blocks.on_arrival = self._wakeup.set
        self._run.observe(self._wake_on_run_event)
        try:
            while self._blocks.error is None:
                self._wakeup.clear()
                self._pacer.adapt_to_machine()
                seconds = await self._commit_if_due()
                self._pass_on_readings()  # not sooner, because a Send that is woken makes the worker seem busy
                self._publish_progress_if_due()
                longest = _EARLY_SECONDS if self._outgoing.is_full else COMMIT_SECONDS
                await is_set_within(min(seconds, longest), self._wakeup)
        finally:
            self._end_idle()
        raise self._blocks.error

    def _wake_on_run_event(self, event: EventStatus) -> None:
        if event.event.startswith("run."):  # it has started or resumed, or a drain has begun
            self._wakeup.set()

    async def _commit_if_due(self) -> float:
        """Commit if that is due. Return the seconds until the next check."""
        state = self._run.lifecycle.state
        now = SYSTEM_CLOCK.now()
        if state not in (State.RUNNING, State.DRAINING):
            self._end_idle()
            return self._interval
        is_urgent = state is State.DRAINING
        if not is_urgent and now < self._committed_at + self._pause_for_backlog():
            return 2 * _EARLY_SECONDS
        if self._outgoing.is_full:  # without items, a commit only tells the senders what this shard has read
            is_urgent |= self._outgoing.has_items or not (self._pacer.is_busy or self._has_taken_many())
        interval = self._interval / _URGENT_SPEEDUP if is_urgent else self._interval
        # The first items after an idle period need not wait, if the last commit is an interval ago.
        has_left_idle = self._idle_period is not None and self._outgoing.has_items
        regular_at = (self._committed_at if has_left_idle else self._interval_began_at) + interval
        early_at = self._earliest_early_commit()
        if now >= early_at and not self._pacer.is_busy:
            await self._commit()
            self._pacer.next_early_at = max(self._pacer.next_early_at, now) + self._writer.seconds / _EARLY_SHARE
            return 0.0
        if now < regular_at:
            # If an early commit is due already, the worker was too busy for it. Try again shortly.
            until_early = early_at - now if early_at > now else _EARLY_SECONDS
            return min(regular_at - now, until_early)
        if state is State.DRAINING or self._needs_commit(now):
            await self._commit()
            return 0.0
        return self._skip_commit(now, interval)

    def _pause_for_backlog(self) -> float:
        """Return the least time between commits. Behind a backlog, frequent ones would bring no item sooner."""
        pacer = self._pacer
        is_waiting = self._outgoing.is_full or not pacer.is_busy or all(each.finished for each in self._send_runners)
        has_load = is_waiting and self._count_sent() >= self._sent_at_commit + _LARGE_LOAD
        has_load |= not pacer.is_busy and self._count_taken() >= self._taken_at_commit + _LARGE_LOAD
        if has_load or not (pacer.commits_early and pacer.reader.has_backlog):
            return 0.0
        return _BUSY_SECONDS if pacer.has_stayed_busy() else COMMIT_SECONDS

    def _publish_progress_if_due(self) -> None:
        """Publish the progress of the splits if no commit has lately, because other shards may be waiting for it."""
        is_recent = SYSTEM_CLOCK.now() < self._committed_at + COMMIT_SECONDS
        if is_recent or (self._publishing is not None and not self._publishing.done()):
            return
        if self._writer.progress() != self._blocks.progress.get(self._writer.shard, {}):
            self._publishing = asyncio.create_task(self._publish_progress())

    async def _publish_progress(self) -> None:
        writer = self._writer
        await asyncio.to_thread(publish_progress, self._pacer.store, writer.copy, writer.number, writer.progress())
        await asyncio.sleep(COMMIT_SECONDS / 2)  # until the listing has it

    def _skip_commit(self, now: float, interval: float) -> float:
        """Note that there is nothing to commit. Return the seconds until the next check."""
        # Backdate a long interval, so that the next change waits for `COMMIT_SECONDS` at most.
        self._interval_began_at = now - max(0.0, interval - COMMIT_SECONDS)
        self._begin_idle()
        if interval >= COMMIT_SECONDS:  # all idle shards check at the same moments, because each wakeup costs
            self._interval_began_at -= now % COMMIT_SECONDS
        return self._interval_began_at + interval - now

    def _earliest_early_commit(self) -> float:
        """Return from when the shard may commit early; infinity if no other shard would gain by that."""
        pacer = self._pacer
        has_many = self._has_taken_many()
        is_awaited = self._outgoing.has_items or (has_many and self._blocks.arrived > 0)
        if not (pacer.commits_early and is_awaited) or median(self._processor_seconds) > _CHEAP_SECONDS:
            return inf
        pause = max(_MANY_SECONDS if has_many else _EARLY_SECONDS, 2 * self._last_commit_seconds)
        return max(self._committed_at + pause, pacer.next_early_at)

    def _has_taken_many(self) -> bool:
        return self._count_taken() >= self._taken_at_commit + _MANY_ITEMS

    def _count_taken(self) -> int:
        """Return how many items have come from other shards, or were given to the Sends."""
        return self._blocks.arrived + self._count_sent()

    def _count_sent(self) -> int:
        return sum(runner.items_in["in"] for runner in self._send_runners)

    def _needs_commit(self, now: float) -> bool:
        if self._outgoing.has_items:
            return True
        # If `IdleShards` could not confirm the last commit, a real commit finds and reports the reason.
        if self._idle_period is not None and self._idle_period.is_unconfirmed:
            return True
        return self._changes.needs_commit(now - self._committed_at)

    def _pass_on_readings(self) -> None:
        """Tell the Sends without a commit how far their receivers have read, or that those need no more."""
        outgoing = self._outgoing
        listing = self._pacer.reader.listing  # the unread blocks in the store
        # A listing from before the last commit lacks its blocks, which would seem to have been read.
        if self._send_runners and listing.commits.get(self._writer.copy) == self._writer.number:
            readings = listing.readings(self._writer.shard, outgoing.later_edges)
            if readings != outgoing.readings:
                outgoing.readings = readings
                self._wake_sends()

    def _wake_sends(self) -> None:
        for runner in self._send_runners:
            runner.wake_now()

    async def _commit(self) -> None:
        """Take a checkpoint, and adapt the interval to its cost."""
        assert self._run.checkpointer is not None  # noqa: S101 - it was started with a writer
        began = SYSTEM_CLOCK.now()
        pacer = self._pacer
        self._end_idle()
        self._changes.reset()
        self._taken_at_commit = self._count_taken()
        self._sent_at_commit = self._count_sent()
        await self._run.checkpointer.take("interval")
        self._committed_at = self._interval_began_at = SYSTEM_CLOCK.now()
        self._last_commit_seconds = self._committed_at - began
        self._processor_seconds.append(self._writer.seconds)
        cost = median(self._processor_seconds) * max(1.0, pacer.contention.slowdown / _TOLERATED_SLOWDOWN)
        affordable_interval = cost * len(pacer.runs) / _COMMIT_SHARE
        self._interval = max(pacer.base_interval, round(min(affordable_interval, _MAX_INTERVAL_SECONDS), 1))
        self._writer.every = self._interval
        # With a slow store more items must be on their way, or the receivers would run out of work between commits.
        self._store_seconds.append(self._writer.waited)
        self._outgoing.commit_seconds = max(self._interval, min(median(self._store_seconds), _MAX_INTERVAL_SECONDS))

    def _begin_idle(self) -> None:
        if self._idle_period is None:
            self._idle_period = self._pacer.idle_shards.begin(self._writer)
            self._writer.every = max(self._interval, CONFIRM_SECONDS)
            # A Send looks at the readings of a commit at the next checkpoint. None will come now, so wake it.
            self._wake_sends()

    def _end_idle(self) -> None:
        if self._idle_period is not None:
            self._pacer.idle_shards.end(self._idle_period)
            self._idle_period = None
