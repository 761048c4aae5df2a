"""The threads in which an HTTP server reads the tables of nodes, and its cache of chart data.

Reading a large table takes long. So `table_endpoints.py` does it here, in a few threads, and blocks neither the run
nor the server. A client polls its chart for changes, and the server's side of that chart is cached between requests.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any, TypeVar

from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.http.problems import Problem

T = TypeVar("T")

MAX_THREADS = 3
WAIT_SECONDS = 30.0
"""How long a request waits for a thread."""
MAX_CHARTS = 32
CHART_SECONDS = 60.0
"""How long the points of a chart are kept after its last request."""


class TableThreads:
    """The threads and the chart cache of one server. Use it on the server's loop."""

    def __init__(self) -> None:
        self.is_used = False
        """Whether anybody has asked for a table or a chart."""
        self._free_threads = asyncio.Semaphore(MAX_THREADS)
        self._charts: dict[object, tuple[Any, asyncio.TimerHandle]] = {}
        """By key: a chart, and the timer that drops it. The least recently used is first."""

    async def in_thread(self, read: Callable[[], T]) -> T:
        """Call `read` in a thread, and return its result. Raises: Problem 409 if no thread becomes free in time."""
        self.is_used = True
        try:
            await asyncio.wait_for(self._free_threads.acquire(), WAIT_SECONDS)
        except TimeoutError:
            # This becomes the HTTP answer. Clients treat the kind "silent" as a process that does not answer.
            raise Problem(409, "silent", "the process is busy with other tables; ask again later") from None
        answer = asyncio.wrap_future(in_thread(read, "streamweave table"))
        answer.add_done_callback(lambda _: self._free_threads.release())
        # Shielded, because a cancelled request must not free the slot while its thread still reads.
        return await asyncio.shield(answer)

    def take_chart(self, key: object) -> Any:
        """Return a cached chart, or None. It leaves the cache, so that only one thread at a time can use it."""
        if key not in self._charts:
            return None
        chart, timer = self._charts.pop(key)
        timer.cancel()
        return chart

    def keep_chart(self, key: object, chart: Any) -> None:
        """Cache a chart for its next request. If it is dropped before that, the request reads the node anew."""
        self.take_chart(key)  # drops an older entry and its timer
        if len(self._charts) >= MAX_CHARTS:
            self.take_chart(next(iter(self._charts)))
        expiry = asyncio.get_running_loop().call_later(CHART_SECONDS, self.take_chart, key)
        self._charts[key] = (chart, expiry)
