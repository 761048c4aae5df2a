"""A source in a run whose items are both awaited and paced."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Any

from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.operators.replay.replay import PacedAsyncReplay


class PacedAsyncRunner(AsyncSourceRunner):
    """Runs a paced replay of an async iterable.

    The task only reads ahead. Items come in by polls, so pauses, steps and barriers work as for any paced source.
    """

    source: PacedAsyncReplay[Any]

    def has_input(self) -> bool:
        """Return whether an item was read that may be due."""
        return not self.is_silenced and self.source.has_item and SourceRunner.has_input(self)

    def step(self) -> int:
        """Send the item if it is due, and then let the task read the next."""
        return self.send_some(1) if self.source.has_item else super().step()

    def send_some(self, limit: int) -> int:
        """Send the item if it is due. There is never more than one."""
        sent = SourceRunner.step(self)
        if not self.source.has_item:
            self._ask_for_more()
        return sent

    async def _bring_all(self, stream: AsyncIterator[list[Any]]) -> None:
        async with aclosing(self.source.read_ahead()) as reads:
            async for _ in reads:
                while self.source.has_item and not self._is_over():  # barriers wake the task too
                    self._asked = asyncio.get_running_loop().create_future()
                    self.core.mark_changed(self.bit)
                    await self._asked
                if self._is_over():
                    return
