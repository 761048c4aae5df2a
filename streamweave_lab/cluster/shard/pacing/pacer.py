"""Decide when a shard on a worker commits."""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from math import inf
from statistics import median
from typing import TYPE_CHECKING

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.exchange import Send
from streamweave_lab.cluster.shard.pacing.news import News
from streamweave_lab.cluster.shard.pacing.resting import CONFIRM_SECONDS, Rest, Resting
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.engine.lifecycle import State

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
_LONGEST_INTERVAL = 5.0
_HURRY = 5
"""How many times as often a shard commits while other shards wait for that."""
_EARLY_SHARE = 0.2
"""The share of a worker's processor time that early commits may take."""
_CHEAP_SECONDS = 0.025
"""A shard whose commits take more processor time makes no early ones."""
_EARLY_SECONDS = 0.04
"""The least time between a commit and an early one. After a slow commit it is twice as long as that took."""
_BEHIND_SECONDS = 2.0
"""For so long after its sources had to wait, a shard makes no early commits: smaller blocks would slow the others."""


class Pacer:
    """Takes the checkpoints of the shards of one graph in this process.

    `every` is the time between two commits of a shard. With None, items for other shards also leave earlier.
    """

    def __init__(self, store: TransactionalStore, graph: str, reader: BlockReader, every: float | None) -> None:
        self.reader, self.resting = reader, Resting(store, graph)
        self.every, self.commits_early = every or COMMIT_SECONDS, every is None
        self.early_from = 0.0
        """When the early commits so far are paid for."""
        self.runs: set[LocalRun] = set()

    @property
    def is_busy(self) -> bool:
        """Whether a node waits for its turn on the event loop."""
        return any(run.core.runnable and not run.core.paused for run in self.runs)

    async def commit_for(self, run: LocalRun, writer: ShardWriter, outgoing: Outgoing, blocks: ShardBlocks) -> None:
        """Take the checkpoints of a shard until the task is cancelled."""
        self.runs.add(run)
        try:
            await _Pace(self, run, writer, outgoing, blocks).follow()
        except Exception as error:  # nobody awaits this task, and the shard would look well without ever committing
            run.execution.failed("", NO_ITEM, error)
        finally:
            self.runs.remove(run)


class _Pace:
    """The commits of one shard in one epoch."""

    def __init__(
        self, pacer: Pacer, run: LocalRun, writer: ShardWriter, outgoing: Outgoing, blocks: ShardBlocks
    ) -> None:
        self._pacer, self._run, self._writer, self._outgoing, self._blocks = pacer, run, writer, outgoing, blocks
        self._news, self._stirred = News(run), asyncio.Event()
        self._sends = [state for state in run.core.runners if isinstance(state.node, Send)]
        self._costs, self._waits = deque([0.0] * 5, maxlen=5), deque([0.0], maxlen=3)
        self._committed_at = self._looked_at = SYSTEM_CLOCK.now()
        self._full_at, self._took = -inf, 0.0
        self._rest: Rest | None = None
        writer.every = outgoing.commit_seconds = self._every = pacer.every

    async def follow(self) -> None:
        """Commit whenever that is due. Raises: StateError if a block cannot be decoded."""
        self._outgoing.stir = self._stirred.set
        self._run.observe(self._hear)
        try:
            while self._blocks.error is None:
                self._stirred.clear()
                await self._sleep(await self._look())
        finally:
            self._end_rest()
        raise self._blocks.error

    def _hear(self, event: EventStatus) -> None:
        if event.event.startswith("run."):  # it has started or resumed, or a drain has begun
            self._stirred.set()

    async def _sleep(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(min(seconds, COMMIT_SECONDS)):
                await self._stirred.wait()

    async def _look(self) -> float:
        """Commit if that is due. Return the seconds until the next look."""
        state, now = self._run.lifecycle.state, SYSTEM_CLOCK.now()
        if state not in (State.RUNNING, State.DRAINING):
            self._end_rest()
            return self._every
        if self._outgoing.is_full:
            self._full_at = now
        every = self._every / _HURRY if self._outgoing.is_full or state is State.DRAINING else self._every
        early, is_rest_over = self._early_at(), self._rest is not None and self._outgoing.has_items
        due = (self._committed_at if is_rest_over else self._looked_at) + every
        if now >= early and not self._pacer.is_busy:
            await self._commit()
            self._pacer.early_from = max(self._pacer.early_from, now) + self._writer.seconds / _EARLY_SHARE
        elif now < due:
            return min(due - now, early - now if early > now else _EARLY_SECONDS)
        elif state is State.DRAINING or self._has_reason(now):
            await self._commit()
        else:
            self._looked_at = now - max(0.0, every - COMMIT_SECONDS)  # the next change need not wait a whole interval
            self._begin_rest()
            if every >= COMMIT_SECONDS:  # resting shards look at the same moments, because each wakeup costs
                self._looked_at -= now % COMMIT_SECONDS
            return self._looked_at + every - now
        return 0.0

    def _early_at(self) -> float:
        """Return from when the items that wait for other shards may leave; infinity if only with a regular commit."""
        pacer = self._pacer
        if not (pacer.commits_early and self._outgoing.has_items) or median(self._costs) > _CHEAP_SECONDS:
            return inf
        own = self._committed_at + max(_EARLY_SECONDS, 2 * self._took)
        return max(own, pacer.early_from, self._full_at + _BEHIND_SECONDS)

    def _has_reason(self, now: float) -> bool:
        if self._outgoing.has_items or (self._rest is not None and self._rest.is_in_doubt):
            return True
        return self._news.exist(now - self._committed_at) or self._have_receivers_moved()

    def _have_receivers_moved(self) -> bool:
        """Return whether a commit would tell the senders something new: there is room, or nobody needs more."""
        listing, outgoing = self._pacer.reader.listed_since(self._committed_at), self._outgoing
        if listing is None or not self._sends:
            return False
        return listing.readings(self._writer.shard, outgoing.later_edges) != outgoing.readings

    async def _commit(self) -> None:
        assert self._run.checkpointer is not None  # noqa: S101 - it was started with a writer
        began, pacer = SYSTEM_CLOCK.now(), self._pacer
        self._end_rest()
        self._news.forget()
        await self._run.checkpointer.take("interval")
        self._committed_at = self._looked_at = SYSTEM_CLOCK.now()
        self._took = self._committed_at - began
        self._costs.append(self._writer.seconds)
        affordable = median(self._costs) * len(pacer.runs) / _COMMIT_SHARE
        self._every = max(pacer.every, round(min(affordable, _LONGEST_INTERVAL), 1))
        self._writer.every = self._every
        # With a slow store more items must be on their way, or the receivers would run out of work between commits.
        self._waits.append(self._writer.waited)
        self._outgoing.commit_seconds = max(self._every, min(median(self._waits), _LONGEST_INTERVAL))

    def _begin_rest(self) -> None:
        if self._rest is None:
            self._rest = self._pacer.resting.begin(self._writer)
            self._writer.every = max(self._every, CONFIRM_SECONDS)
            for state in self._sends:  # no barrier will make them look at what the last commit has found
                state.wake_now()

    def _end_rest(self) -> None:
        if self._rest is not None:
            self._pacer.resting.end(self._rest)
            self._rest = None
