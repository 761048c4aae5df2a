"""Let a runbook confirm its cause before it proposes a command, so that nobody applies the wrong repair.

A runbook is a notebook with the procedure for one kind of fault. Each follows this pattern:

    examination = await examine(incident, watch_seconds=10)  # diagnoses the service
    if examination.confirms(Cause.PAUSED):
        change = incident.propose("The run is paused.", "streamweave-lab resume")
    else:
        change = examination.refer("not_ready")  # no command; names the real cause and its runbook
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace

from streamweave_lab.errors import RemoteError
from streamweave_lab.runbooks.diagnose import Cause, Diagnosis, FoundCause, diagnose
from streamweave_lab.runbooks.diagnose.causes import PROCESS_CAUSES, STOPPING_CAUSES
from streamweave_lab.runbooks.incident import Incident, Output, ProposedCommands, masked
from streamweave_lab.runbooks.trend import check_watch_seconds
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED

_ACCESS_CAUSES = frozenset({Cause.TOKEN_REFUSED, Cause.UNREACHABLE})
_PROCESS_END_CAUSES = (PROCESS_CAUSES - {Cause.WORKER_LOST, Cause.TAKEOVER}) | {Cause.ENDED, Cause.FINISHED}
_REPAIRABLE_WITHOUT_RUN = _PROCESS_END_CAUSES | _ACCESS_CAUSES | {Cause.STORE_AWAY}
"""The remedies of all other causes need a run that answers."""


@dataclass(frozen=True, repr=False)
class Examination:
    """The diagnosis of an incident, with the Status and the log of that moment. A cell shows the diagnosis."""

    incident: Incident
    """The notebook's access to the service: its address, its store, and a way to run shell commands."""
    diagnosis: Diagnosis
    status: Status | None
    """None if no run answers, or it refuses the token."""
    log: Output
    """The exit code and the text of the incident's `log_command`."""

    @property
    def is_down(self) -> bool:
        """Whether the service is down: its run has ended, or none answers and nothing shows that one still runs."""
        if self.status is not None:
            return self.status.state in ENDED
        return self.diagnosis.cause is Cause.UNKNOWN or self.diagnosis.confirms(*_PROCESS_END_CAUSES) is not None

    @property
    def stopped_by(self) -> FoundCause | None:
        """The highest-ranking finding that keeps items from moving now; None if there is none."""
        return self.diagnosis.confirms(*STOPPING_CAUSES)

    def confirms(
        self, *causes: Cause, unless: Cause | frozenset[Cause] | None = None, node: str = ""
    ) -> FoundCause | None:
        """Return the first finding that is going on and has one of `causes`; None if there is none.

        The result is also None if that finding may only be an effect: a cause that stops the work, or one in
        `unless`, ranks before it. And it is None if the remedy needs a run that answers, and none does. A mere change
        counts too, after all trouble. With `node`, these causes count only there.
        """
        further_roots = {unless} if isinstance(unless, Cause) else unless
        roots = STOPPING_CAUSES.union(further_roots or ())
        # A finding's `explains` names a cause of a process's end that follows from it: a hanging call makes a drain
        # time out. If that is one of `causes`, skip the finding. It ranks first, but the process must restart anyway.
        everywhere = (*self.diagnosis.findings, *self.diagnosis.changes)
        candidates = (each for each in everywhere if each.cause not in causes or node in ("", each.node))
        findings = tuple(each for each in candidates if each.explains not in causes)
        finding = replace(self.diagnosis, findings=findings).confirms(*causes, *roots)
        if finding is None or finding.cause not in causes:
            return None
        needs_run = (finding.explains or finding.cause) not in _REPAIRABLE_WITHOUT_RUN
        if needs_run and self.status is None:
            return None
        return finding

    def refer(self, runbook: str) -> ProposedCommands:
        """Propose no command. Print the cause that was found instead, and what the reader of `runbook` should do."""
        diagnosis = self.diagnosis
        if diagnosis.cause is Cause.HEALTHY:
            changes = (
                f"If this is not intended, follow the runbook {each.runbook}: {each}" for each in diagnosis.changes
            )
            return self.incident.propose("\n".join(["No trouble was found, so nothing is proposed.", *changes]))
        if diagnosis.runbook != runbook or self.status is None:
            # This runbook will not end the trouble. The flag keeps its last step from waiting long for a recovery.
            self.incident.has_open_changes = True
        if diagnosis.cause is Cause.UNKNOWN:
            lines = ["The cause is unknown.", *diagnosis.doubts, "Check `url`, `store` and `log_command`."]
        else:
            lines = [f"The cause is: {diagnosis.findings[0]}", self._next_step(runbook)]
        return self.incident.propose("\n".join(["No command is proposed.", *lines]))

    def _next_step(self, runbook: str) -> str:
        """Return the sentence that tells the reader of `runbook` where to go on."""
        diagnosis = self.diagnosis
        if not diagnosis.runbook:
            return "There is nothing to do."
        if diagnosis.runbook != runbook:
            return f"Follow the runbook {diagnosis.runbook}."
        if self.status is None and diagnosis.cause not in _REPAIRABLE_WITHOUT_RUN:
            return "Its remedy needs the run. Fill in `url`, or follow the runbook commands_cannot_reach_the_run."
        return "Follow the table above."

    def __repr__(self) -> str:
        return masked(repr(self.diagnosis))  # without the passwords and tokens in URLs


async def examine(incident: Incident, watch_seconds: float) -> Examination:
    """Look at the address, the store and the log of an incident. A trouble must last `watch_seconds` to count.

    Raises: ValueError if that is not a number above 0 and up to 60.
    """
    check_watch_seconds(watch_seconds)
    log = await incident.look(incident.log_command)
    diagnosis = await diagnose(
        incident.url,
        incident.store,
        log="" if log.code else log.text,
        graph=incident.graph_name,
        token_file=incident.token_file,
        ca_file=incident.ca_file,
        patience=watch_seconds,
    )
    if log.code:
        diagnosis = replace(diagnosis, doubts=(*diagnosis.doubts, f"log_command has failed: {log!r}"))
    status = None
    with suppress(RemoteError):  # the diagnosis already says why the run cannot be asked
        status = await incident.status()
    return Examination(incident, diagnosis, status, log)
