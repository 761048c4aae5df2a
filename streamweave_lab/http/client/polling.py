"""Keep a local copy of the Status of a run in another process, by polling its server.

A Status is the frozen document that describes a run, with its latest events. `RemoteRun` has one `StatusPoller`, whose
task runs on the client's background event loop. Any thread can read the copy at once. The poller asks often while
somebody watches the Status, less often otherwise, and with growing pauses while the process does not answer.

The poller also compares each Status with the one before, to call observers with the new events and to notice the end.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import SystemRandom

from streamweave_lab.engine.event_loop import is_set_within
from streamweave_lab.engine.events.event_log import Observing
from streamweave_lab.errors import RemoteError, UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.http.client.client import BusyError, RefusedRequest, StandbyError
from streamweave_lab.http.client.leader import RunClient
from streamweave_lab.status.condition import readiness, reason
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import ENDED

WATCHED_SECONDS = 0.25
"""Seconds between two requests while somebody watches the Status."""
UNWATCHED_SECONDS = 0.8
"""Seconds between two requests otherwise. `streamweave-lab run` serves an ended run for 1 s, so this must be less."""
OFTEN_SECONDS = 0.5
"""A caller that reads the Status at least this often is watching it. A visible console does, a hidden one does not."""
WATCHING_LASTS_SECONDS = 1.0
"""Seconds after the last read for which a caller still counts as watching."""
SILENT_SECONDS = 3.0
"""Seconds without the expected answer after which the Status is stale, even if the connection seems to be open."""
FIRST_RETRY = 0.25
"""The base of the pause after a failed request, in seconds. It is doubled for each failure in a row."""
LONGEST_RETRY = 5.0


class StatusPoller:
    """Asks for the Status of one run, in a task on the background loop."""

    def __init__(self, client: RunClient, first: Status, loop: asyncio.AbstractEventLoop) -> None:
        self._client = client
        self._loop = loop
        self.closed = False
        self.settled = first.state in ENDED
        """Whether the run has ended, so that the last Status is final."""

        self.last = first
        """The latest Status as it was received."""
        self._received_at = SYSTEM_CLOCK.now()
        self._last_error: str | None = None
        """Why the latest request failed; None if it succeeded."""
        self._failures_in_a_row = 0
        self._request_lock = asyncio.Lock()

        self._read_at = self._received_at
        """When `status()` was last called."""
        self._is_read_often = False
        self._end_waiters = 0
        """How many callers are in `wait_until_finished`. They count as watching."""
        self._is_in_long_sleep = False
        """Whether the poller sleeps for UNWATCHED_SECONDS, so that a new watcher has to wake it."""
        self._wake = asyncio.Event()
        """Set to cut short the sleep between two requests."""

        self._observers: list[Observing] = []  # Observing wraps a user's callback, and catches its errors
        self._end_callbacks: list[Callable[[], object]] = []
        self._finished = asyncio.Event()
        """Set when polling is over, because the run has ended or the poller is closed."""
        loop.call_soon_threadsafe(self._start_task)

    # --- From any thread ---

    def status(self) -> Status:
        """Return the latest Status, marked as stale if the process does not answer."""
        now = SYSTEM_CLOCK.now()
        self._is_read_often = now - self._read_at < OFTEN_SECONDS
        self._read_at = now
        if self._is_read_often and self._is_in_long_sleep and not self.settled and not self.closed:
            self._is_in_long_sleep = False
            self._loop.call_soon_threadsafe(self._wake.set)
        why = self.why_stale
        if why is None:
            return self.last
        return self.last.model_copy(
            update={
                "stale_seconds": now - self._received_at,
                "readiness_changed_at": self.last.taken_at if self.last.ready else self.last.readiness_changed_at,
                **readiness(reason("no_news", f"no news: {why}")),
            }
        )

    @property
    def why_stale(self) -> str | None:
        """Return why no Status arrives, as a sentence; None while the process answers."""
        silent_seconds = SYSTEM_CLOCK.now() - self._received_at
        if self.settled:
            return None
        if self.closed:
            return "it has been detached"
        if self._last_error is None and silent_seconds > self._poll_interval() + SILENT_SECONDS:
            return f"the process at {self._client.url} does not answer"
        return self._last_error

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` on the background loop with each new event. Return a function that ends this."""
        return Observing(observer).subscribe(self._observers)

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` on the background loop when the run has ended, or soon if it has ended already."""
        self._end_callbacks.append(callback)
        if self.settled:
            self._loop.call_soon_threadsafe(self._report_end)

    def close(self) -> None:
        """Stop asking, and close the connections."""
        if not self.closed:
            self.closed = True
            self._loop.call_soon_threadsafe(self._stop_task)

    def _poll_interval(self) -> float:
        """Return the seconds between two requests."""
        watched = self._is_read_often and SYSTEM_CLOCK.now() - self._read_at < WATCHING_LASTS_SECONDS
        return WATCHED_SECONDS if self._end_waiters or watched else UNWATCHED_SECONDS

    # --- On the background loop ---

    async def wait_until_finished(self) -> None:
        """Wait until the run has ended or the poller is closed."""
        self._end_waiters += 1
        self._wake.set()
        try:
            await self._finished.wait()
        finally:
            self._end_waiters -= 1

    async def refresh(self) -> Status:
        """Ask for the Status now. Raises: RemoteError, RefusedRequest."""
        async with self._request_lock:
            if not self.settled:
                self.accept(await self._client.status(self.last))
            return self.last

    def _start_task(self) -> None:
        self._task = self._loop.create_task(self._poll())

    def _stop_task(self) -> None:
        self._task.cancel()
        self._finished.set()
        self._closing = self._loop.create_task(self._client.close())  # kept, so that it is not garbage collected

    async def _poll(self) -> None:
        try:
            while not self.settled:
                pause = await self._poll_once()
                if not self.settled:
                    self._is_in_long_sleep = pause >= UNWATCHED_SECONDS and self._last_error is None
                    self._wake.clear()
                    await is_set_within(pause, self._wake)
        finally:
            self._finished.set()

    async def _poll_once(self) -> float:
        """Ask once. Return the seconds to wait before the next request."""
        try:
            await self.refresh()
        except BusyError as error:
            return error.seconds  # the server has too many requests, and says how long to wait
        except StandbyError as error:
            self._last_error = str(error)
            return 0.0  # the search has taken its time, and a pause could miss a leader that ends at once
        except (RemoteError, RefusedRequest) as error:
            return self._record_failure(str(error))
        except Exception as error:  # an unexpected error must be shown, not look like silence
            return self._record_failure(f"{type(error).__name__}: {error}")
        return self._poll_interval()

    def _record_failure(self, why: str) -> float:
        """Remember why a request has failed. Return the seconds to wait before the next one."""
        self._last_error = why
        self._failures_in_a_row += 1
        doublings = min(self._failures_in_a_row, 10)  # bounded, so that a long outage cannot overflow the float
        longest_pause = min(FIRST_RETRY * 2**doublings, LONGEST_RETRY)
        pause: float = longest_pause * SystemRandom().uniform(0.5, 1.0)  # spreads the clients that lost the process
        return pause

    def accept(self, status: Status) -> None:
        """Make `status` the latest, and notify observers. Raises: UnreachableError if it is that of another graph."""
        before = self.last
        is_restarted = status.graph == before.graph and status.started_at != before.started_at
        # A restart of the same graph may bring other nodes. Any other change of shape means another graph.
        if not is_restarted and _graph_shape(status) != _graph_shape(before):
            raise UnreachableError(
                f"another graph runs at {self._client.url} now, {status.graph!r} of "
                f"{how_many(len(status.nodes), 'node')}: attach to it again"
            )
        self.last = status
        self._received_at = SYSTEM_CLOCK.now()
        self._last_error = None
        self._failures_in_a_row = 0
        self._report_events(before, status)
        if status.state in ENDED:
            self.settled = True
            self._wake.set()
            self._report_end()

    def _report_end(self) -> None:
        while self._end_callbacks:
            Observing(self._end_callbacks.pop(0)).call()

    def _report_events(self, before: Status, status: Status) -> None:
        # `decoding` returns known events as the same objects, and the newest first.
        known_ids = {id(event) for event in before.events}
        new_events = [event for event in status.events if id(event) not in known_ids]
        for event in reversed(new_events):
            for observing in list(self._observers):
                observing.call(event)


def _graph_shape(status: Status) -> tuple[object, ...]:
    """Return the names of the graph, its nodes, their ports, and its edges. Consoles rely on these not changing."""
    return (
        status.graph,
        tuple((node.name, node.role, tuple(node.items_in), tuple(node.items_out)) for node in status.nodes),
        tuple((edge.source, edge.target) for edge in status.edges),
    )
