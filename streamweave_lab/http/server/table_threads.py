"""The threads in which a server reads tables, and what it keeps for the charts that clients follow."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, TypeVar

from streamweave_lab.http.problems import Problem
from streamweave_lab.threads import in_thread

T = TypeVar("T")

MOST_THREADS = 3
WAIT_SECONDS = 30.0
"""How long a request waits for a thread."""
MOST_CHARTS = 32
CHART_SECONDS = 60.0
"""How long the points of a chart are kept after it last asked."""


class Reading:
    """Use it on the server's loop. It has no thread, timer or point while nobody asks."""

    def __init__(self) -> None:
        self.is_used = False
        """Whether anybody has asked for a table or a chart."""
        self._free = asyncio.Semaphore(MOST_THREADS)
        self._charts: dict[object, tuple[Any, asyncio.TimerHandle]] = {}
        """The one that asked longest ago first."""

    async def in_thread(self, read: Callable[[], T]) -> T:
        """Return what `read` returns. Neither the run's loop nor the server's waits for it."""
        self.is_used = True
        try:
            await asyncio.wait_for(self._free.acquire(), WAIT_SECONDS)
        except TimeoutError:
            raise Problem(409, "silent", "the process is busy with other tables; ask again later") from None
        answer = asyncio.wrap_future(in_thread(read, "streamweave table"))
        answer.add_done_callback(lambda _: self._free.release())
        return await asyncio.shield(answer)

    def take_chart(self, key: object) -> Any:
        """Return what was kept for a chart, or None. It is kept no longer, so only one thread can use it."""
        if key not in self._charts:
            return None
        chart, timer = self._charts.pop(key)
        timer.cancel()
        return chart

    def keep_chart(self, key: object, chart: Any) -> None:
        """Keep something for the next request of a chart. One that was forgotten reads its node again."""
        self.take_chart(key)
        if len(self._charts) >= MOST_CHARTS:
            self.take_chart(next(iter(self._charts)))
        self._charts[key] = chart, asyncio.get_running_loop().call_later(CHART_SECONDS, self.take_chart, key)
