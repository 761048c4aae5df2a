"""Confirm in the store, for all idle shards of a worker at once, that their last checkpoints are up to date.

A shard (a copy of the graph) is idle while it has nothing to commit. Its `Pacer`, which times its commits, reports when
that begins and ends. A commit does more than save state: it shows that the shard is alive and has survived its start,
and it finds out whether the store is reachable and whether another worker has taken the shard over. For idle shards,
one small write does the same.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field

from streamweave_lab.cluster.shard.commit import confirm_in
from streamweave_lab.cluster.shard.writer import ShardWriter
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.outages import SAY_AFTER
from streamweave_lab.state.stores.database import TransactionalStore

CONFIRM_SECONDS = 2.0


@dataclass(eq=False)
class IdlePeriod:
    """One stretch of time in which a shard has nothing to commit."""

    writer: ShardWriter
    """Writes the commits of the shard whose number is `writer.shard`."""
    confirmed_at: float = field(default_factory=SYSTEM_CLOCK.now)
    is_refused: bool = False
    """Whether a confirmation has failed."""

    @property
    def is_unconfirmed(self) -> bool:
        """Whether a confirmation has failed or is overdue. The Pacer then commits, to find and report the reason."""
        overdue_at = self.confirmed_at + CONFIRM_SECONDS + SAY_AFTER  # a store may take `SAY_AFTER` seconds to answer
        return self.is_refused or SYSTEM_CLOCK.now() > overdue_at


class IdleShards:
    """The idle shards of one graph in this process."""

    def __init__(self, store: TransactionalStore, graph: str) -> None:
        self._store = store
        self._graph = graph
        self._periods: set[IdlePeriod] = set()
        self._task: asyncio.Task[None] | None = None

    def begin(self, writer: ShardWriter) -> IdlePeriod:
        """Confirm the last checkpoint of a shard regularly from now on."""
        period = IdlePeriod(writer)
        self._periods.add(period)
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._confirm_regularly())
        return period

    def has(self, shard: int) -> bool:
        """Return whether a shard is idle. Any thread may call this."""
        return any(period.writer.shard == shard for period in self._periods.copy())

    def end(self, period: IdlePeriod) -> None:
        """Stop confirming a shard, because it is no longer idle."""
        self._periods.discard(period)

    async def _confirm_regularly(self) -> None:
        while self._periods:
            await asyncio.sleep(CONFIRM_SECONDS)
            if periods := tuple(self._periods):
                await self._confirm(periods)

    async def _confirm(self, periods: tuple[IdlePeriod, ...]) -> None:
        at = SYSTEM_CLOCK.wall()
        # A takeover raises the epoch of a shard, and the store confirms only the present one.
        epochs = {period.writer.shard: period.writer.epoch for period in periods}
        last = {period.writer.copy: period.writer.number for period in periods}
        try:
            confirmed = await asyncio.to_thread(confirm_in, self._store, self._graph, epochs, last, at)
        except StateError:
            confirmed = set()
        for period in self._periods.intersection(periods):  # some may have ended during the write
            if period.writer.shard in confirmed:
                period.writer.last_at = at  # the Status shows it as the time of the last checkpoint
                period.confirmed_at = SYSTEM_CLOCK.now()
            else:
                period.is_refused = True
