"""Sight: all that was seen of a service, as plain values."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.endings import process_ends
from streamweave_lab.showing import instant
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import ended_text, failure_of, how_ended
from streamweave_lab.status.run_end import RunEnd

PATIENCE = 10.0


@dataclass(frozen=True)
class Sight:
    """What the address, the store and the log have told. Any of them may be missing."""

    now: float
    """Wall time in seconds."""
    status: Status | None = None
    """What the address has answered."""
    past: tuple[PastRun, ...] = ()
    """The recorded runs with their moments, oldest first."""
    recorded_ends: tuple[RunEnd, ...] = ()
    """As `Record.ends`. By default, those of `past`."""
    log: str = ""
    obstacle: str = ""
    """Why the address gave no Status, as an `Obstacle`; empty if it did, or was not asked."""
    address_problem: str = ""
    store_problem: str = ""
    """Why the server of the store cannot be reached."""
    damage: str = ""
    """Why no run can resume from the store."""
    is_held: bool = False
    """Whether a process has the lease on the store."""
    free_bytes: int | None = None
    """The room on the disk of the store."""
    patience: float = PATIENCE
    """Seconds for which something must last that a healthy run has now and then, such as a bottleneck."""
    looked_at: tuple[str, ...] = ()
    doubts: tuple[str, ...] = ()

    @cached_property
    def runs(self) -> tuple[PastRun, ...]:
        """The recorded runs, and the Status from the address as the last moment of its run."""
        status, runs = self.status, list(self.past)
        if status is None:
            return self.past
        moments: tuple[Status, ...] = ()
        if runs and runs[-1].last.started_at == status.started_at:
            same = runs.pop()
            moments = tuple(each for each in (*same.moments, same.last) if each.taken_at < status.taken_at)
        return (*runs, PastRun(_end_of(status), status, moments))

    @cached_property
    def ends(self) -> tuple[RunEnd, ...]:
        """How each process ended, oldest first. The last may be "running"."""
        recorded = self.recorded_ends or tuple(run.end for run in self.past)
        if (status := self.status) is None:
            return tuple(process_ends(self.log, recorded, has_ended=self.obstacle == "silence"))
        earlier = list(recorded) or process_ends(self.log)
        began = status.started_at or self.now
        earlier = [end for end in earlier if end.how != "running" and (end.heard_at or 0.0) < began]
        if not earlier and status.previous_run is not None:
            earlier = [status.previous_run]
        return (*earlier, _end_of(status))

    @property
    def is_alive(self) -> bool:
        """Whether a process is known to be there. The last process of a log alone may have been killed."""
        return bool(self.ends) and self.ends[-1].how == "running" and (self.status is not None or bool(self.past))

    @cached_property
    def live(self) -> PastRun | None:
        """The run that works now, if its figures are known."""
        if not self.runs or self.runs[-1].end.how != "running":
            return None
        return self.runs[-1] if self.ends[-1].how == "running" else None


def _end_of(status: Status) -> RunEnd:
    how = how_ended(status)
    failure = failure_of(status) if how == "failed" else None
    return RunEnd(
        how or "running",
        graph=status.graph,
        started_at=status.started_at,
        heard_at=status.ended_at or status.taken_at,
        state=status.state,
        summary=ended_text(status) if how else "",
        node=failure.node if failure else None,
        item=failure.item if failure else None,
    )


def quoted(event: EventStatus) -> str:
    """Return an event as a line of evidence."""
    return f"{instant(int(event.at))} {event.event}: {event.message}"
