"""The recorded history of `run_to_end(store=…)`, whose run has virtual time: a clock that jumps instead of waiting.

The history lies in the store next to that of ordinary runs, and tells when the process ran and how it ended. So all
times in it are replaced by real ones.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any

from streamweave_lab.engine.events.recording import RunRecording
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.recording.writer import LAST_SECONDS
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.run_end import RunEnd


class VirtualRecording(RunRecording):
    """Records real times, and waits by blocking: a wait on the run's loop would let its virtual time jump."""

    def __init__(self, run: Any, status: Callable[[Any], Status]) -> None:
        super().__init__(run, status)
        self._started_at = SYSTEM_CLOCK.wall()

    def end(self) -> None:
        """Record how the run ended, and wait briefly until that is written."""
        super().end()
        # `_writer` writes the history to the store. `_skips_last_wait` is set if the store hangs, or once the last
        # write was waited for.
        if self._writer is not None and not self._skips_last_wait:
            wait([self._writer.done], timeout=LAST_SECONDS)
            self._skips_last_wait = True

    def _record_event(self, event: EventStatus) -> None:
        super()._record_event(event.model_copy(update={"at": SYSTEM_CLOCK.wall()}))

    def _is_worth_mentioning(self, before: RunEnd) -> bool:
        """Return whether the end of the previous run gets an event: only if that run failed or was killed."""
        # The event has real times, so it would make the Status of a deterministic run differ each time.
        return before.is_bad

    async def _wait_for(self, future: Future[None], seconds: float) -> None:
        wait([future], timeout=seconds)

    def _read_status(self) -> Status | None:
        status = super()._read_status()
        if status is None:
            return None
        now, began = SYSTEM_CLOCK.wall(), self._started_at
        ended_at = None if status.ended_at is None else now
        return status.model_copy(
            update={"taken_at": now, "started_at": began, "ended_at": ended_at, "uptime": now - began}
        )
