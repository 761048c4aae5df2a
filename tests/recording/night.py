"""Days of a run, recorded in a second: the real recorder and thinning get made-up Statuses, one a minute."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

import streamweave_lab as sw
from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.recording import recorder
from streamweave_lab.recording.entries import HEARTBEAT, RecordEntry
from streamweave_lab.recording.recorder import Recorder
from streamweave_lab.recording.segments import SegmentLog
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.incidents.incident import Edit, IncidentStatus
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.run_end import RunEnd
from tests.recording.shop import shop

MONDAY = 1_798_416_000.0
"""2026-12-28 00:00 UTC."""
MINUTE, HOUR, DAY = 60, 3600, 86_400
RATE, PEAK = 10, 90
PEAK_AT = MONDAY + 7 * HOUR + 13 * MINUTE
EDIT_AT = MONDAY + 3 * HOUR - 10
INCIDENTS = (
    IncidentStatus(
        "a1", "refused items", "read", "trouble", "read refuses <b>every</b> item", MONDAY + 3 * HOUR,
        MONDAY + 3 * HOUR + 2 * MINUTE, after=Edit("settings", EDIT_AT, "version 2", 2, "anna"),
    ),
    IncidentStatus("b2", "silent source", "rows", "trouble", "rows is silent", MONDAY + 20 * HOUR, MONDAY + 21 * HOUR),
)  # fmt: skip


class DirectWriter:
    """Stands in for a Writer, and writes in the caller's thread."""

    def __init__(self, storage: Any, graph: str, max_bytes: int) -> None:
        self.log, self.max_bytes = SegmentLog(storage, graph, max_bytes), max_bytes

    def add(self, entries: Sequence[RecordEntry], heartbeat: RunEnd) -> None:
        self.log.add(
            [*entries, RecordEntry.of(HEARTBEAT, heartbeat.heard_at or 0.0, replace(heartbeat, number=self.log.run))]
        )
        self.log.make_room()

    def close(self) -> None:
        """Nothing is open."""


@contextmanager
def without_thread() -> Iterator[None]:
    """Let recorders sample only when they are told to."""
    with patch.object(Recorder, "_sample_until_over", lambda _: iter(())):
        yield


def live_through(seconds: int, *, writer: Any = None, in_memory: Any = None) -> None:
    """Record a run that reads `RATE` items a second, but for `INCIDENTS` and one minute at `PEAK`."""
    ended, clock = shop({"price": 1}).run_to_end().status(), VirtualClock()
    clock.used_by_thread = recorder.SYSTEM_CLOCK.used_by_thread  # the thread of an earlier test's run may still wake up
    items = errors = 0
    looking = Recorder(lambda: status)
    looking.writer, looking.in_memory, looking.memory = writer, in_memory, lambda: memory
    with patch.object(recorder, "SYSTEM_CLOCK", clock), without_thread():
        for uptime in range(0, seconds + 1, MINUTE):
            clock.move_to(now := MONDAY + uptime)
            incidents = tuple(replace(each, ended=None) for each in INCIDENTS if each.began < now <= each.ended)
            causes = [each.cause for each in incidents]
            new = 0 if "silent source" in causes else MINUTE * (PEAK if now == PEAK_AT else RATE)
            items, errors = items + new, errors + new * ("refused items" in causes)
            if now - MINUTE < EDIT_AT <= now:
                edit = {"event": "config.applied", "message": "version 2", "subject": "limit: 1 → 40", "by": "anna"}
                looking.add_event(EventStatus(at=EDIT_AT, level="info", **edit))
            if uptime % HOUR == 0:
                memory = Memory(now, tuple(each for each in reversed(INCIDENTS) if each.ended < now))
            rows, read, out = ended.nodes
            nodes = (
                rows.model_copy(update={"items_out": rows.items_out | {"out": items}}),
                read.model_copy(update={"items_in": {"in": items}, "errors": errors}),
                out.model_copy(update={"items_in": {"in": items - errors}}),
            )
            fields = {"nodes": nodes, "incidents": incidents, "started_at": MONDAY, "taken_at": now, "uptime": uptime}
            running = {"state": "running", "ready": True, "reasons": (), "causes": (), "reason_facts": ()}
            status = ended.model_copy(
                update=fields | ({"ended_at": now} if uptime == seconds else running | {"ended_at": None})
            )
            if uptime:
                looking.sample()
            else:
                looking.begin(writes=True)


def record_two_days(folder: Path) -> Path:
    """Make a store whose record is so small that its first day keeps less than one moment in ten."""
    with closing(sw.FolderStore(folder)) as store:
        shop({"price": 1}).run_to_end(store=store, record=False)
        live_through(2 * DAY, writer=DirectWriter(store.record_shelf(), "shop", 600_000))
    return folder
