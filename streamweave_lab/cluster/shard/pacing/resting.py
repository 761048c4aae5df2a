"""Confirm in the store, for all resting shards of a worker at once, that their last checkpoints are up to date.

That small write does what their commits did besides saving: it shows that they are alive and have survived their start,
and it finds out whether the store is there and whether a shard was taken over.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.shard.commit import confirm_in
from streamweave_lab.errors import StateError
from streamweave_lab.state.outages import SAY_AFTER

if TYPE_CHECKING:
    from streamweave_lab.cluster.shard.writer import ShardWriter
    from streamweave_lab.state.stores.database import TransactionalStore

CONFIRM_SECONDS = 2.0


@dataclass(eq=False)
class Rest:
    """The time in which a shard has nothing to commit."""

    writer: ShardWriter
    confirmed_at: float = field(default_factory=SYSTEM_CLOCK.now)
    is_refused: bool = False

    @property
    def is_in_doubt(self) -> bool:
        """Whether the store has not confirmed it. A commit then finds the reason, and reports it."""
        return self.is_refused or SYSTEM_CLOCK.now() > self.confirmed_at + CONFIRM_SECONDS + SAY_AFTER


class Resting:
    """The resting shards of one graph in this process."""

    def __init__(self, store: TransactionalStore, graph: str) -> None:
        self._store, self._graph = store, graph
        self._rests: set[Rest] = set()
        self._task: asyncio.Task[None] | None = None

    def begin(self, writer: ShardWriter) -> Rest:
        """Confirm the last checkpoint of a shard regularly from now on."""
        self._rests.add(rest := Rest(writer))
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._confirm_regularly())
        return rest

    def has(self, shard: int) -> bool:
        """Return whether a shard rests. From any thread."""
        return any(rest.writer.shard == shard for rest in self._rests.copy())

    def end(self, rest: Rest) -> None:
        """Confirm it no more."""
        self._rests.discard(rest)

    async def _confirm_regularly(self) -> None:
        while self._rests:
            await asyncio.sleep(CONFIRM_SECONDS)
            if rests := tuple(self._rests):
                await self._confirm(rests)

    async def _confirm(self, rests: tuple[Rest, ...]) -> None:
        at, epochs = SYSTEM_CLOCK.wall(), {rest.writer.shard: rest.writer.epoch for rest in rests}
        try:
            confirmed = await asyncio.to_thread(confirm_in, self._store, self._graph, epochs, at)
        except StateError:
            confirmed = set()
        for rest in self._rests.intersection(rests):
            if rest.writer.shard in confirmed:
                rest.writer.last_at, rest.confirmed_at = at, SYSTEM_CLOCK.now()
            else:
                rest.is_refused = True
