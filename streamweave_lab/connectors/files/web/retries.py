"""Retries: how long a download waits after a failure, and when it gives up."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from threading import Event

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.files.web.errors import DownloadError, OutageError

RETRY_SECONDS = 30.0
"""For how long a download that gets no further is tried again, unless the option "retry_seconds" says otherwise."""
_FIRST_WAIT, _LONGEST_WAIT = 0.25, 8.0
_LONGEST_RETRY_AFTER = 300.0


class Retries:
    """Waits between the tries of one download. `tell` gets a sentence for each outage; `stop` ends a wait."""

    def __init__(self, seconds: float, stop: Event, tell: Callable[[str], None]) -> None:
        self._seconds, self._stop, self._tell = seconds, stop, tell
        self._began: float | None = None
        self._waited = self._backoff = 0.0
        self._dice = Random()  # noqa: S311 - so that many readers do not return at the same instant

    def succeeded(self) -> None:
        """Note that new bytes have come. The next failure begins a new outage, whose first retry does not wait."""
        self._began, self._waited, self._backoff = None, 0.0, 0.0

    def wait_after(self, outage: OutageError) -> None:
        """Wait until the next try is due. Raises: DownloadError if there is none; InterruptedError."""
        now, is_new = SYSTEM_CLOCK.now(), self._began is None
        self._began = now if self._began is None else self._began
        left = self._seconds - max(now - self._began, self._waited)
        if left <= 0:
            remedy = 'to try for longer, give storage_options={"retry_seconds": 600}'
            raise DownloadError(f"{outage}, and retries for {self._seconds:g} s did not help; {remedy}")
        if outage.retry_after > max(left, _LONGEST_RETRY_AFTER):
            remedy = 'start later, or give more "retry_seconds" in storage_options='
            raise DownloadError(f"{outage} and asks to wait {outage.retry_after:,.0f} s; {remedy}")
        seconds = max(outage.retry_after, min(left, self._backoff * self._dice.uniform(0.75, 1.25)))
        if is_new or outage.retry_after > _LONGEST_WAIT:
            when = f"in {seconds:.0f} s, as it asks" if outage.retry_after >= 1 else f"for up to {self._seconds:g} s"
            self._tell(f"{outage}; trying again {when}")
        if self._stop.wait(seconds):
            raise InterruptedError("the source was closed")
        self._waited += seconds
        self._backoff = min(_LONGEST_WAIT, max(_FIRST_WAIT, 2 * self._backoff))


__all__ = ["RETRY_SECONDS", "Retries"]
