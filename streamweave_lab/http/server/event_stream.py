"""The events of a run as Server-Sent Events. They are numbered, so a client that was cut off can resume."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from math import inf

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.protocol import Run
from streamweave_lab.http.problems import to_json
from streamweave_lab.status.document import EventStatus

# Not sse-starlette: importing it replaces uvicorn's signal handler for the whole process, which may run other servers.

KEPT = 1000
"""Events that a client can still get later."""
QUIET = 15.0
"""Seconds without an event after which a comment is sent, so that no proxy closes the connection."""


class Feed:
    """The newest events of one run. Numbers rise by one and are higher than those of any earlier server."""

    def __init__(self, run: Run) -> None:
        self._next = int(SYSTEM_CLOCK.wall() * 1e6)
        self._kept: deque[tuple[int, EventStatus]] = deque(maxlen=KEPT)
        self._readers: set[asyncio.Event] = set()
        """One event for each open stream; set when there is news."""
        self._loop: asyncio.AbstractEventLoop | None = None
        self._closed = False
        arrived: list[EventStatus] = []
        self._take: Callable[[EventStatus], None] = arrived.append
        self._stop_observing = run.observe(lambda event: self._take(event))
        for event in reversed(run.status().events):
            self._keep(event)
        known = {id(event) for _, event in self._kept}
        self._take = self._keep
        for event in arrived:  # while the earlier events were read
            if id(event) not in known:
                self._keep(event)

    @property
    def readers(self) -> int:
        """Return how many streams are open."""
        return len(self._readers)

    @property
    def newest(self) -> int:
        """Return the number of the newest event."""
        return self._next - 1

    def close(self) -> None:
        """End every stream. May be called from any thread."""
        self._closed = True
        self._stop_observing()
        self._wake()

    async def stream(self, after: int, seconds: float = inf) -> AsyncIterator[bytes]:
        """Yield the events after number `after`, then each new one, for `seconds` or until the client leaves."""
        self._loop = asyncio.get_running_loop()
        news = asyncio.Event()
        self._readers.add(news)
        after, until = min(after, self.newest), self._loop.time() + seconds
        try:
            yield b": the events of a run; Last-Event-ID resumes, and 0 begins with the oldest that is kept\n\n"
            while not self._closed:
                news.clear()
                for number, event in self._since(after):
                    if 0 < after < number - 1:
                        yield b": earlier events are no longer kept\n\n"
                    after = number
                    yield _block(number, event)
                if (left := until - self._loop.time()) <= 0:
                    yield b"id: %d\nretry: 100\n\n" % after  # also a client that got no event resumes from here
                    return
                if not await _set_within(min(QUIET, left), news):
                    yield b": quiet\n\n"
        finally:
            self._readers.discard(news)

    def _since(self, after: int) -> list[tuple[int, EventStatus]]:
        return [kept for kept in self._kept.copy() if kept[0] > after]

    def _keep(self, event: EventStatus) -> None:
        self._kept.append((self._next, event))
        self._next += 1
        self._wake()

    def _wake(self) -> None:
        if self._loop is not None:
            with suppress(RuntimeError):  # the server's loop has ended
                self._loop.call_soon_threadsafe(self._wake_readers)

    def _wake_readers(self) -> None:
        for news in self._readers:
            news.set()


async def _set_within(seconds: float, news: asyncio.Event) -> bool:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            return await news.wait()
    return False


def _block(number: int, event: EventStatus) -> bytes:
    return b"id: %d\nevent: %s\ndata: %s\n\n" % (number, event.event.encode(), to_json(event))


__all__ = ["Feed"]
