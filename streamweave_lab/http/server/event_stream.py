"""The events of a run as Server-Sent Events, for GET /events.

An event is an entry in the run's log, such as "run.stopped". The server's one `EventFeed` numbers the events and
keeps the newest. A client that was cut off sends the last number it got as Last-Event-ID, and continues from there.

The run delivers events in its own thread, and the streams run on the server's event loop. They share only the deque of
events; the streams are woken with `call_soon_threadsafe`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from math import inf

from streamweave_lab.engine.event_loop import is_set_within
from streamweave_lab.engine.protocol import BasicRun
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.http.problems import to_json
from streamweave_lab.status.document import EventStatus

# The library sse-starlette is not used, because importing it replaces uvicorn's signal handler for the whole process.

MAX_KEPT_EVENTS = 1000
"""Events that a client can still get later."""
KEEP_ALIVE_SECONDS = 15.0
"""Seconds without an event after which a comment is sent, so that no proxy closes the connection."""


class EventFeed:
    """The newest events of one run. Numbers rise by one and are higher than those of any earlier server."""

    def __init__(self, run: BasicRun) -> None:
        self.newest_number = int(SYSTEM_CLOCK.wall() * 1e6)  # microseconds, so that a later server counts higher
        self._numbered_events: deque[tuple[int, EventStatus]] = deque(maxlen=MAX_KEPT_EVENTS)
        self.wakeups: set[asyncio.Event] = set()
        """One flag for each open stream. It is set when an event has arrived, or the feed is closed."""
        self._loop: asyncio.AbstractEventLoop | None = None
        """The server's loop; None until the first stream is opened."""
        self._closed = False

        # Subscribe first and read the earlier events second, so that none is missed. Events that arrive in between
        # are held back to keep the order, and may be among the earlier ones as well.
        held_back: list[EventStatus] = []
        self._held_back: list[EventStatus] | None = held_back
        """Collects new events while the earlier ones are read; None afterwards."""
        self._stop_observing = run.observe(self._on_event)
        for event in reversed(run.status().events):  # the Status has the newest first
            self._append(event)
        earlier_ids = {id(event) for _, event in self._numbered_events}
        self._held_back = None
        for event in held_back:
            if id(event) not in earlier_ids:
                self._append(event)

    def close(self) -> None:
        """End every stream. May be called from any thread."""
        self._closed = True
        self._stop_observing()
        soon_on(self._loop, self._set_wakeups)

    async def stream(self, after: int, seconds: float = inf) -> AsyncIterator[bytes]:
        """Yield the events after number `after`, then each new one, for `seconds` or until the client leaves."""
        self._loop = asyncio.get_running_loop()
        wakeup = asyncio.Event()
        self.wakeups.add(wakeup)
        after = min(after, self.newest_number)  # a number from the future would hide the next events
        ends_at = self._loop.time() + seconds
        try:
            # A line that begins with a colon is a comment, which clients ignore.
            yield b": the events of a run; Last-Event-ID resumes, and 0 begins with the oldest that is kept\n\n"
            while not self._closed:
                wakeup.clear()
                for number, event in self._events_after(after):
                    if 0 < after < number - 1:  # a gap; a client that sent 0 expects no particular number
                        yield b": earlier events are no longer kept\n\n"
                    after = number
                    yield b"id: %d\nevent: %s\ndata: %s\n\n" % (number, event.event.encode(), to_json(event))
                seconds_left = ends_at - self._loop.time()
                if seconds_left <= 0:
                    # Ask the client to reconnect in 100 ms. The id tells it where to resume, even if it got no event.
                    yield b"id: %d\nretry: 100\n\n" % after
                    return
                if not await is_set_within(min(KEEP_ALIVE_SECONDS, seconds_left), wakeup):
                    yield b": quiet\n\n"
        finally:
            self.wakeups.discard(wakeup)

    def _events_after(self, after: int) -> list[tuple[int, EventStatus]]:
        snapshot = self._numbered_events.copy()  # the run's thread may append meanwhile
        return [(number, event) for number, event in snapshot if number > after]

    def _on_event(self, event: EventStatus) -> None:
        held_back = self._held_back
        if held_back is None:
            self._append(event)
        else:
            held_back.append(event)

    def _append(self, event: EventStatus) -> None:
        self._numbered_events.append((self.newest_number + 1, event))
        self.newest_number += 1
        soon_on(self._loop, self._set_wakeups)

    def _set_wakeups(self) -> None:
        for wakeup in self.wakeups:
            wakeup.set()
