"""Put a whole process into virtual time, also the parts that read the system's clock or wait in threads."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from math import inf
from typing import Any
from unittest.mock import patch

from streamweave_lab.cluster.coordinator import live_status
from streamweave_lab.cluster.exchange import send
from streamweave_lab.connector_base.splits import source as split_source
from streamweave_lab.connectors.messages import source as message_source
from streamweave_lab.engine.events.virtual_recording import VirtualRecording
from streamweave_lab.engine.readings import read_limits
from streamweave_lab.engine.starting import virtual_time
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, SystemClock, VirtualClock
from streamweave_lab.recording.recorder import Recorder
from streamweave_lab.state import outages
from tests.troubles.world import POLL_SECONDS, WORLD

_FAILED = outages.Outage.failed


def _failed_in_real_time(outage: outages.Outage, error: BaseException, now: float, **_: Any) -> float:
    return _FAILED(outage, error, now, is_virtual=False)


@contextmanager
def virtual_process(clock: VirtualClock) -> Iterator[None]:
    """Make `clock` the system's clock. Its time 0 is midnight, and the time 0 of promtool."""
    changes: list[tuple[object, str, object]] = [
        (SYSTEM_CLOCK, "now", clock.now),
        (SYSTEM_CLOCK, "wall", clock.wall),
        (virtual_time, "SYSTEM_CLOCK", SystemClock()),
        # The servers live in virtual time too, so a run can wait for them as long as a real one does.
        (outages.Outage, "failed", _failed_in_real_time),
        (message_source, "_ENDLESS_AFTER", inf),
        # The trial has the recorder sample, instead of its thread.
        (Recorder, "_sample_until_over", lambda _: iter(())),
        (VirtualRecording, "_is_worth_mentioning", lambda *_: True),
        # The memory is that of the world, and the disk has no limit.
        (read_limits, "virtual_processes", lambda state_bytes: (WORLD[-1].process(state_bytes),)),
        (live_status, "this_process", lambda: WORLD[-1].process()),
        (read_limits.DiskGauge, "read", lambda *_: None),
        # Fewer polls and attempts, so that hours are cheap.
        (split_source, "_READ_TIMEOUT", POLL_SECONDS),
        (split_source, "_MAX_LISTENING_GAP", 2 * POLL_SECONDS),
        (outages, "_LONGEST_PAUSE", POLL_SECONDS),
        (send, "_POLL_SECONDS", POLL_SECONDS),
    ]
    with ExitStack() as stack:
        for change in changes:
            stack.enter_context(patch.object(*change))
        stack.enter_context(warnings.catch_warnings(action="ignore", category=RuntimeWarning))  # they are events too
        yield
