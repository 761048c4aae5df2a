"""Keep the latest Status of a remote run. It is asked for often while somebody looks at it, and rarely otherwise.

After an outage, all events that the server still holds are fetched.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.events.event_log import Observing
from streamweave_lab.errors import RemoteError, UnreachableError
from streamweave_lab.http.client import decoding
from streamweave_lab.http.client.client import BusyError, HttpClient, RefusedRequest
from streamweave_lab.showing import how_many
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import ENDED

WATCHED_SECONDS = 0.25
"""Seconds between two requests while somebody watches the Status."""
UNWATCHED_SECONDS = 0.8
"""Seconds between two requests otherwise. `streamweave-lab run` waits 1 s at its end, so that the end is seen."""
OFTEN_SECONDS = 0.5
"""A caller that reads the Status at least this often is watching it. A visible console does, a hidden one does not."""
WATCHING_LASTS = 1.0
"""Seconds after the last read for which a caller still counts as watching."""
SILENT_SECONDS = 3.0
"""Seconds without the expected answer after which the Status is stale, even if the connection seems to be open."""
FIRST_RETRY, LONGEST_RETRY = 0.25, 5.0


class Feed(Protocol):
    """Where a Status comes from."""

    url: str

    async def status(self, before: Status) -> Status:
        """Return the present Status. Events that were in `before` are the same objects again. Raises: RemoteError."""

    async def close(self) -> None:
        """Close the connections."""


class HttpFeed:
    """The Status of a run that a process serves over HTTP."""

    def __init__(self, client: HttpClient) -> None:
        self.url, self._client = client.url, client

    async def status(self, before: Status) -> Status:
        """Return the present Status. Raises: RemoteError, RefusedRequest."""
        return decoding.status(await self._client.get("/status"), self.url, before)

    async def close(self) -> None:
        """Close the connections."""
        await self._client.close()


class StatusPoller:
    """Asks for the Status of one run, in a task on the background loop."""

    def __init__(self, feed: Feed, first: Status, loop: asyncio.AbstractEventLoop) -> None:
        self._feed, self._loop = feed, loop
        self._last, self._heard_at = first, SYSTEM_CLOCK.now()
        self._read_at, self._is_read_often = self._heard_at, False
        self._trouble: str | None = None
        self._failures = self._waiting = 0
        self._observers: list[Observing] = []
        self._on_end: list[Callable[[], object]] = []
        self.closed = False
        self.settled = first.state in ENDED
        self._wake = asyncio.Event()
        self._over = asyncio.Event()
        self._requesting = asyncio.Lock()
        self._is_slow = False
        """Whether the poller sleeps for UNWATCHED_SECONDS, so that a new watcher has to wake it."""
        loop.call_soon_threadsafe(self._begin)

    # --- From any thread ---

    def status(self) -> Status:
        """Return the latest Status, marked as stale if the process does not answer."""
        now = SYSTEM_CLOCK.now()
        self._read_at, self._is_read_often = now, now - self._read_at < OFTEN_SECONDS
        if self._is_read_often and self._is_slow and not self.settled and not self.closed:
            self._is_slow = False
            self._loop.call_soon_threadsafe(self._wake.set)
        why = self.lost
        if why is None:
            return self._last
        return self._last.model_copy(
            update={
                "stale_seconds": now - self._heard_at,
                "ready": False,
                "reasons": (f"no news: {why}",),
                "causes": ("no_news",),
            }
        )

    @property
    def last(self) -> Status:
        """Return the latest Status as it was received."""
        return self._last

    @property
    def lost(self) -> str | None:
        """Return why no Status arrives, as a sentence; None while the process answers."""
        silent = SYSTEM_CLOCK.now() - self._heard_at
        if self.settled:
            return None
        if self.closed:
            return "it has been detached"
        if self._trouble is None and silent > self._pace() + SILENT_SECONDS:
            return f"the process at {self._feed.url} does not answer"
        return self._trouble

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """See RemoteRun."""
        observing = Observing(observer)
        self._observers.append(observing)

        def end() -> None:
            with suppress(ValueError):
                self._observers.remove(observing)

        return end

    def on_end(self, callback: Callable[[], object]) -> None:
        """See RemoteRun."""
        self._on_end.append(callback)
        if self.settled:
            self._loop.call_soon_threadsafe(self._report_end)

    def close(self) -> None:
        """Stop asking, and close the connections."""
        if not self.closed:
            self.closed = True
            self._loop.call_soon_threadsafe(self._end)

    def _pace(self) -> float:
        """Return the seconds between two requests."""
        watched = self._is_read_often and SYSTEM_CLOCK.now() - self._read_at < WATCHING_LASTS
        return WATCHED_SECONDS if self._waiting or watched else UNWATCHED_SECONDS

    # --- On the background loop ---

    async def over(self) -> None:
        """Wait until the run has ended or the poller is closed."""
        self._waiting += 1
        self._wake.set()
        try:
            await self._over.wait()
        finally:
            self._waiting -= 1

    async def refresh(self) -> Status:
        """Ask for the Status now. Raises: RemoteError, RefusedRequest."""
        async with self._requesting:
            if not self.settled:
                self._take(await self._feed.status(self._last))
            return self._last

    def ended(self, status: Status) -> None:
        """Take the last Status from a report, because the process may be gone before the next request."""
        if not self.settled:
            self._take(status)

    def _begin(self) -> None:
        self._task = self._loop.create_task(self._poll())

    def _end(self) -> None:
        self._task.cancel()
        self._over.set()
        self._closing = self._loop.create_task(self._feed.close())

    async def _poll(self) -> None:
        try:
            while not self.settled:
                pause = await self._request()
                if not self.settled:
                    self._is_slow = pause >= UNWATCHED_SECONDS and self._trouble is None
                    await self._sleep(pause)
        finally:
            self._over.set()

    async def _request(self) -> float:
        """Ask once. Return the seconds to wait before the next request."""
        try:
            await self.refresh()
        except BusyError as error:
            return error.seconds
        except (RemoteError, RefusedRequest) as error:
            return self._failed(str(error))
        except Exception as error:  # an unexpected error must be shown, not look like silence
            return self._failed(f"{type(error).__name__}: {error}")
        return self._pace()

    def _failed(self, why: str) -> float:
        self._trouble = why
        self._failures += 1
        longest = min(FIRST_RETRY * 2 ** min(self._failures, 10), LONGEST_RETRY)
        pause: float = longest * random.uniform(0.5, 1.0)  # noqa: S311 - spreads the clients that lost the process
        return pause

    async def _sleep(self, seconds: float) -> None:
        self._wake.clear()
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._wake.wait()

    def _take(self, status: Status) -> None:
        before = self._last
        is_restarted = status.graph == before.graph and status.started_at != before.started_at
        if not is_restarted and _shape(status) != _shape(before):
            raise UnreachableError(
                f"another graph runs at {self._feed.url} now, {status.graph!r} of "
                f"{how_many(len(status.nodes), 'node')}: attach to it again"
            )
        self._last, self._heard_at = status, SYSTEM_CLOCK.now()
        self._trouble, self._failures = None, 0
        self._report_events(before, status)
        if status.state in ENDED:
            self.settled = True
            self._wake.set()
            self._report_end()

    def _report_end(self) -> None:
        while self._on_end:
            Observing(self._on_end.pop(0)).call()

    def _report_events(self, before: Status, status: Status) -> None:
        if not self._observers:
            return
        seen = {id(event) for event in before.events}
        for event in reversed([event for event in status.events if id(event) not in seen]):
            for observing in tuple(self._observers):
                observing.call(event)


def _shape(status: Status) -> tuple[object, ...]:
    """Return the parts of a Status that stay the same while a graph runs. Consoles depend on that."""
    return (
        status.graph,
        tuple((node.name, node.role, *node.items_in, None, *node.items_out) for node in status.nodes),
        tuple((edge.source, edge.target) for edge in status.edges),
    )


__all__ = ["Feed", "HttpFeed", "StatusPoller"]
