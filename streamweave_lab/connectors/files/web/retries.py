"""Retries: how long a download waits after a temporary failure, and when it gives up.

An outage lasts from a failure until the download receives new bytes. Its first retry comes at once; then the waits
double from a quarter of a second to 8 seconds. If the server asks for a longer wait (Retry-After), that is obeyed. The
download fails when one outage has lasted longer than the option "retry_seconds".
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from threading import Event

from streamweave_lab.connectors.files.web.errors import DownloadError, OutageError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

RETRY_SECONDS = 30.0
"""For how long a download that gets no further is tried again, unless the option "retry_seconds" says otherwise."""
_FIRST_BACKOFF_SECONDS = 0.25
_MAX_BACKOFF_SECONDS = 8.0
_MAX_RETRY_AFTER_SECONDS = 300.0
"""A server may ask for a wait up to this long, even if less of "retry_seconds" is left."""


class Retries:
    """Waits between the tries of one download, for up to `seconds` in each outage.

    `warn` is called with a sentence when an outage begins, and before an unusually long wait. `stop` ends a wait.
    """

    def __init__(self, seconds: float, stop: Event, warn: Callable[[str], None]) -> None:
        self._retry_seconds = seconds
        self._stop = stop
        self._warn = warn
        self._outage_began_at: float | None = None
        """None while there is no outage."""
        self._waited_seconds = 0.0
        """The sum of the waits in this outage."""
        self._backoff_seconds = 0.0
        """The next wait, before jitter."""
        self._random = Random()  # noqa: S311 - jitter, so that many readers do not return at the same instant

    def succeeded(self) -> None:
        """Note that new bytes have come. The next failure begins a new outage, whose first retry does not wait."""
        self._outage_began_at = None
        self._waited_seconds = 0.0
        self._backoff_seconds = 0.0

    def wait_after(self, outage: OutageError) -> None:
        """Wait until the next try is due. Raises: DownloadError if it is time to give up; InterruptedError."""
        now = SYSTEM_CLOCK.now()
        is_new_outage = self._outage_began_at is None
        if self._outage_began_at is None:
            self._outage_began_at = now
        outage_seconds = max(now - self._outage_began_at, self._waited_seconds)
        seconds_left = self._retry_seconds - outage_seconds
        self._raise_if_hopeless(outage, seconds_left)

        backoff = min(seconds_left, self._backoff_seconds * self._random.uniform(0.75, 1.25))
        seconds = max(outage.retry_after, backoff)
        if is_new_outage or outage.retry_after > _MAX_BACKOFF_SECONDS:
            server_has_asked = outage.retry_after >= 1
            when = f"in {seconds:.0f} s, as it asks" if server_has_asked else f"for up to {self._retry_seconds:g} s"
            self._warn(f"{outage}; trying again {when}")
        if self._stop.wait(seconds):
            raise InterruptedError("the source was closed")
        self._waited_seconds += seconds
        self._backoff_seconds = min(_MAX_BACKOFF_SECONDS, max(_FIRST_BACKOFF_SECONDS, 2 * self._backoff_seconds))

    def _raise_if_hopeless(self, outage: OutageError, seconds_left: float) -> None:
        """Raise DownloadError if the time for retries is used up, or the server asks for too long a wait."""
        if seconds_left <= 0:
            remedy = 'to try for longer, give storage_options={"retry_seconds": 600}'
            raise DownloadError(f"{outage}, and retries for {self._retry_seconds:g} s did not help; {remedy}")
        if outage.retry_after > max(seconds_left, _MAX_RETRY_AFTER_SECONDS):
            remedy = 'start later, or give more "retry_seconds" in storage_options='
            raise DownloadError(f"{outage} and asks to wait {outage.retry_after:,.0f} s; {remedy}")
