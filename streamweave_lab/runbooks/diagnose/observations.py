"""Observations: the facts about a service from which it is diagnosed, as plain values.

`diagnose` collects them from up to three places, and the rules of the diagnosis read nothing else:

- the service's HTTP address, which gives the present Status (the document that describes a run) and recent ones;
- its checkpoint store, where runs keep a record: Status samples over time ("moments"), and how each run ended;
- the text of its log.

A service has one run for each start of its process. The properties merge the three places into one history.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

from streamweave_lab.helpers.showing import instant
from streamweave_lab.recording.past import PastRun
from streamweave_lab.runbooks.endings import process_ends
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import run_end_of
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.run_end import RunEnd

PATIENCE = 10.0
"""The default of `Observations.patience`, in seconds."""


@dataclass(frozen=True)
class Observations:
    """The facts from the address, the store and the log of a service. Any of the three may be missing."""

    now: float
    """Wall time in seconds."""
    status: Status | None = None
    """The present Status; None if the address was not asked, or did not give one."""
    past: tuple[PastRun, ...] = ()
    """The recorded runs with their moments, oldest first."""
    recorded_ends: tuple[RunEnd, ...] = ()
    """How the runs in the store's record ended, oldest first. If empty, the ends of `past` are used."""
    log: str = ""
    obstacle: str = ""
    """Why the address gave no Status, such as "token" or "silence" (no answer); "" if it did, or was not asked."""
    address_problem: str = ""
    """The error message that goes with `obstacle`."""
    store_problem: str = ""
    """Why the server of the store cannot be reached."""
    damage: str = ""
    """Why no run can resume from the store."""
    is_held: bool = False
    """Whether a process has the lease on the store, which is the lock that a run holds while it uses it."""
    free_bytes: int | None = None
    """The free space on the disk of the store; None if it is not known."""
    patience: float = PATIENCE
    """Seconds that a symptom must last to count as trouble. Healthy runs too have a bottleneck now and then."""
    looked_at: tuple[str, ...] = ()
    """One line for each place that was read. The diagnosis prints them under "Looked at"."""
    doubts: tuple[str, ...] = ()
    """One line for each thing that could not be read. The diagnosis prints them under "Not known"."""
    is_port_closed: bool = False
    """Whether the host of the address says that no process listens there."""
    store_problem_code: str | None = None
    """The `ProblemCode` of `store_problem`."""
    incidents: tuple[IncidentStatus, ...] = ()
    """Those that the address or the store has kept. The Status has the open ones."""

    @cached_property
    def runs(self) -> tuple[PastRun, ...]:
        """All runs, oldest first. If the address gave a Status, that is the `last` sample of the newest run."""
        status = self.status
        if status is None:
            return self.past
        runs = list(self.past)
        moments: tuple[Status, ...] = ()
        if runs and runs[-1].last.started_at == status.started_at:
            recorded = runs.pop()  # the present run, as it was recorded a little earlier
            moments = tuple(each for each in (*recorded.moments, recorded.last) if each.taken_at < status.taken_at)
        end = run_end_of(status, RunEnd("running", heard_at=status.taken_at))
        return (*runs, PastRun(end, status, moments))

    @cached_property
    def ends(self) -> tuple[RunEnd, ...]:
        """How each process ended, oldest first. The last may be "running"."""
        recorded = self.recorded_ends or tuple(run.end for run in self.past)
        if (status := self.status) is None:
            # If nothing answers at the address, the last process in the log is taken to be gone.
            return tuple(process_ends(self.log, recorded, has_ended=self.obstacle == "silence"))
        earlier = list(recorded) or process_ends(self.log)  # without a record, read the ends from the log
        # Keep the processes that ended before the present run began. `heard_at` is their last sign of life.
        started_at = status.started_at or self.now
        earlier = [end for end in earlier if end.how != "running" and (end.heard_at or 0.0) < started_at]
        if not earlier and status.previous_run is not None:
            earlier = [status.previous_run]
        return (*earlier, self.runs[-1].end)

    @property
    def is_alive(self) -> bool:
        """Whether a process is known to be running. A log alone cannot show that: a kill leaves no line in it."""
        return bool(self.ends) and self.ends[-1].how == "running" and (self.status is not None or bool(self.past))

    @cached_property
    def live_run(self) -> PastRun | None:
        """The run that is running now; None if there is none, or no Status of it is known."""
        if not self.runs or self.runs[-1].end.how != "running":
            return None
        # The log may know of an end that the record lacks, and `ends` includes the log.
        return self.runs[-1] if self.ends[-1].how == "running" else None


def event_as_evidence(event: EventStatus) -> str:
    """Return an event as a line of evidence."""
    return f"{instant(int(event.at))} {event.event}: {event.message}"
