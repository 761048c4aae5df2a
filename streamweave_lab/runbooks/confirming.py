"""Confirm a cause before a runbook proposes a command for it, or else name the cause and its runbook."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace

from streamweave_lab.errors import RemoteError
from streamweave_lab.runbooks.diagnosis import Cause, Diagnosis, Finding, diagnose
from streamweave_lab.runbooks.diagnosis.causes import OF_PROCESSES
from streamweave_lab.runbooks.incident import Change, Incident, Output, masked
from streamweave_lab.runbooks.trend import check_watch_seconds
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED

_STOPPING = frozenset([*Cause][: [*Cause].index(Cause.STUCK) + 1])
"""These stop the work, so whatever ranks after one of them may only be its effect."""
_OF_ACCESS = frozenset({Cause.TOKEN_REFUSED, Cause.UNREACHABLE})
_OF_ENDS = OF_PROCESSES - {Cause.WORKER_LOST} | {Cause.ENDED, Cause.FINISHED}
_WITHOUT_ANSWER = _OF_ENDS | _OF_ACCESS | {Cause.STORE_AWAY}
"""The remedies of all other causes need a run that answers."""


@dataclass(frozen=True, repr=False)
class Examination:
    """The diagnosis of an incident, with the Status and the log of that moment. A cell shows the diagnosis."""

    incident: Incident
    diagnosis: Diagnosis
    status: Status | None
    """None if no run answers, or it refuses the token."""
    log: Output

    @property
    def is_down(self) -> bool:
        """Whether no run answers or it has ended, and nothing says that one still works."""
        if self.status is not None:
            return self.status.state in ENDED
        return self.diagnosis.cause is Cause.UNKNOWN or self.diagnosis.confirms(*_OF_ENDS) is not None

    @property
    def stopped_by(self) -> Finding | None:
        """The first cause that stops the work now."""
        return self.diagnosis.confirms(*_STOPPING)

    def confirms(self, *causes: Cause, unless: Cause | None = None) -> Finding | None:
        """Return the first of these causes that is going on, if it cannot be the effect of another.

        That other may be any cause that stops the work, or `unless`.
        """
        roots = _STOPPING if unless is None else _STOPPING | {unless}
        # A process that a hang has ended must be started again all the same.
        findings = tuple(each for each in self.diagnosis.findings if each.explains not in causes)
        found = replace(self.diagnosis, findings=findings).confirms(*causes, *roots)
        if found is None or found.cause not in causes:
            return None
        return found if self.status is not None or (found.explains or found.cause) in _WITHOUT_ANSWER else None

    def refer(self, runbook: str) -> Change:
        """Propose no command. Say what was found instead, and where the reader of `runbook` goes on."""
        found = self.diagnosis
        if found.cause is Cause.HEALTHY:
            return self.incident.propose("No trouble was found, so nothing is proposed.")
        if found.runbook != runbook or self.status is None:
            self.incident.has_open_changes = True  # this runbook will not end the trouble, so it need not wait for that
        if found.cause is Cause.UNKNOWN:
            lines = ["The cause is unknown.", *found.doubts, "Check `url`, `store` and `log_command`."]
        else:
            lines = [f"The cause is: {found.findings[0]}", self._next(runbook)]
        return self.incident.propose("\n".join(["No command is proposed.", *lines]))

    def _next(self, runbook: str) -> str:
        found = self.diagnosis
        if not found.runbook:
            return "There is nothing to do."
        if found.runbook != runbook:
            return f"Follow the runbook {found.runbook}."
        if self.status is None and found.cause not in _WITHOUT_ANSWER:
            return "Its remedy needs the run. Fill in `url`, or follow the runbook commands_cannot_reach_the_run."
        return "Follow the table above."

    def __repr__(self) -> str:
        return masked(repr(self.diagnosis))


async def examine(incident: Incident, watch_seconds: float) -> Examination:
    """Look at the address, the store and the log of an incident. A trouble must last `watch_seconds` to count.

    Raises: ValueError if that is not a number above 0 and up to 60.
    """
    check_watch_seconds(watch_seconds)
    log = await incident.look(incident.log_command)
    found = await diagnose(
        incident.url,
        incident.store,
        log="" if log.code else log.text,
        graph=incident.graph_name,
        token_file=incident.token_file,
        ca_file=incident.ca_file,
        patience=watch_seconds,
    )
    if log.code:
        found = replace(found, doubts=(*found.doubts, f"log_command has failed: {log!r}"))
    status = None
    with suppress(RemoteError):  # the diagnosis has its cause
        status = await incident.status()
    return Examination(incident, found, status, log)
