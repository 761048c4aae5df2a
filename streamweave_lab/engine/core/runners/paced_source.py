"""PacedAsyncRunner: runs a `Replay` of an async iterable that sends its items at a set pace (`every=` or `speed=`).

A runner is the engine's wrapper of a node: while its `has_input` is true, the scheduler calls its `step`.

An asyncio task reads one item ahead, and then waits. The source is polled for that item like a synchronous source, and
gives it when it is due. So pauses, single steps and checkpoints work as for any paced source.

The base class runs `_read_stream` as that task. The task waits on the future `_may_read`, which `_ask_for_more`
resolves. It is *obsolete* once it has been replaced or cancelled.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Any

from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.operators.replay.replay import PacedAsyncReplay


class PacedAsyncRunner(AsyncSourceRunner):
    """Reads like an AsyncSourceRunner, and sends like a SourceRunner."""

    source: PacedAsyncReplay[Any]

    def has_input(self) -> bool:
        """Return whether an item was read that may be due."""
        # `is_silenced`: a drill (a simulated fault) makes the source seem to have no items.
        return not self.is_silenced and self.source.has_item and SourceRunner.has_input(self)

    def step(self) -> int:
        """Send the item if there is one. Else the base class passes on earlier output, or ends the source."""
        return self.send_some(1) if self.source.has_item else super().step()

    def send_some(self, limit: int) -> int:
        """Send the item if it is due, and then let the task read the next. With one item, `limit` does not matter."""
        sent = SourceRunner.step(self)  # skips the async base class, to poll the source
        if not self.source.has_item:
            self._ask_for_more()
        return sent

    async def _read_stream(self, stream: AsyncIterator[list[Any]]) -> None:
        """Read ahead, and wait after each item until it was sent. The source's usual `stream` is not used."""
        async with aclosing(self.source.read_ahead()) as reads:
            async for _ in reads:
                while self.source.has_item and not self._is_task_obsolete():  # a checkpoint wakes the task too
                    self._may_read = asyncio.get_running_loop().create_future()
                    self.core.mark_changed(self.bit)  # asks the scheduler for a turn
                    await self._may_read
                if self._is_task_obsolete():
                    return
