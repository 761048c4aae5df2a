"""The result of diagnosing a service: a `Diagnosis` with its `FoundCause`s, as objects, as text and as JSON.

`streamweave-lab diagnose` prints it, and the runbooks (notebooks with the procedure for a fault) ask it whether their
cause is confirmed. A hint is a finding that is worth knowing, but does not count as trouble.

Each `Cause` has a `fault`, the name of its procedure, and a `runbook`, the notebook which has that procedure.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict, dataclass
from typing import Any

from streamweave_lab.helpers.showing import instant, printable, printable_line
from streamweave_lab.runbooks.diagnose.causes import CHANGES, HARMLESS, RESULT_CAUSES, Cause
from streamweave_lab.status.advice import Advice
from streamweave_lab.status.incidents.incident import IncidentStatus


@dataclass(frozen=True)
class FoundCause:
    """One cause of trouble, with its evidence. Times are wall time in seconds."""

    cause: Cause
    evidence: tuple[str, ...]
    """Sentences with figures and events. The first says what is wrong."""
    node: str | None = None
    workers: tuple[str, ...] = ()
    """As "host:process id"."""
    since: float | None = None
    """When it was first seen; it may be older."""
    until: float | None = None
    """When it was last seen; None if it is still going on."""
    is_minor: bool = False
    """Whether it touches so few items that any other finding comes first."""
    is_hint: bool = False
    """Whether it is only worth knowing: a healthy run may have it too."""
    explains: Cause | None = None
    """If this trouble has ended a process, the cause of that end. A hanging call explains a drain that timed out."""
    code: str | None = None
    """Of a store or server that fails: the `ProblemCode` of its error, such as "locked" or "not_writable"."""
    incident: IncidentStatus | None = None
    """The run's own incident about it, which has its effects and the edit before it."""

    @property
    def runbook(self) -> str:
        """The notebook to open next; empty if there is nothing to do."""
        return self.cause.runbook

    @property
    def is_over(self) -> bool:
        """Whether it has stopped. Results that it has made wrong stay wrong."""
        return self.until is not None

    def __str__(self) -> str:
        where = f" in {self.node}" if self.node else ""
        lines = [f"{self.cause}{where} ({self._when()})", *(f"  {line}" for line in self.evidence)]
        return "\n".join(map(printable_line, lines))

    def _when(self) -> str:
        """Return the time of the finding in words, such as "going on, seen since …"."""
        since = "" if self.since is None else instant(int(self.since))
        if self.until is None:
            return f"going on, seen since {since}" if since else "going on"
        until = instant(int(self.until))
        if self.cause in CHANGES:  # a deliberate change, such as new code, happens at one instant
            return f"at {until}"
        return f"over; at {until}" if since in ("", until) else f"over; seen from {since} to {until}"


@dataclass(frozen=True, repr=False)
class Diagnosis:
    """The cause of a trouble, further findings, and what was looked at. `print` shows all of it."""

    cause: Cause
    """The cause of the first finding. Without findings it is "healthy" or "unknown"."""
    graph: str
    findings: tuple[FoundCause, ...]
    """The root cause first. What is going on comes before what is over."""
    hints: tuple[FoundCause, ...]
    """Recent changes, and troubles that are small, or over without harm. Newest first."""
    looked_at: tuple[str, ...]
    """One line for each place that was read: the address, the store or the log."""
    doubts: tuple[str, ...] = ()
    """One line for each thing that could not be read or explained."""
    advice: tuple[Advice, ...] = ()
    """The changes that the run offers now, as `run.advice()` does. Empty unless its address has answered."""

    @property
    def runbook(self) -> str:
        """The notebook to open next; empty if there is none."""
        return self.cause.runbook

    @property
    def is_trouble(self) -> bool:
        """Whether something is wrong now, or has made results wrong."""
        troubles = (each for each in self.findings if each.cause not in HARMLESS)
        return any(not each.is_over or each.cause in RESULT_CAUSES for each in troubles)

    @property
    def changes(self) -> tuple[FoundCause, ...]:
        """The hints that are open incidents of the run: steps that may be intended, and alter no exit code."""
        return tuple(each for each in self.hints if each.incident and each.runbook and not each.is_over)

    def confirms(self, *causes: str) -> FoundCause | None:
        """Return the first finding with one of these causes that is still going on; None if there is none.

        Raises: ValueError for a text that is not a `Cause`.
        """
        wanted = {Cause(cause) for cause in causes}
        return next((each for each in self.findings if each.cause in wanted and not each.is_over), None)

    def as_json(self) -> dict[str, Any]:
        """Return the whole diagnosis as values that `json.dumps` takes."""
        return {
            "cause": self.cause,
            "fault": self.cause.fault or None,
            "runbook": self.runbook or None,
            "graph": self.graph or None,
            "is_trouble": self.is_trouble,
            "findings": [_as_json(each) for each in self.findings],
            "hints": [_as_json(each) for each in self.hints],
            "looked_at": list(self.looked_at),
            "doubts": list(self.doubts),
            "advice": [asdict(each) for each in self.advice],
        }

    def __repr__(self) -> str:
        return printable("\n".join(self._lines()))

    def _lines(self) -> Iterator[str]:
        name = f"{self.graph}: " if self.graph else ""
        headline = self.findings[0] if self.findings else self.cause
        yield f"{name}{headline}"
        yield from (printable_line(f"Advice: {each.diagnosis}; {each.sentence}") for each in self.advice)
        if self.runbook:
            yield f"Next runbook: {_runbook_label(self.cause)}"
        sections = {
            "Further findings": [*map(_with_runbook, self.findings[1:])],
            "Hints": [*map(_with_runbook, self.hints)],
            "Not known": [*map(printable_line, self.doubts)],
            "Looked at": [*map(printable_line, self.looked_at)],
        }
        for title, texts in sections.items():
            if texts:
                yield f"\n{title}:"
                yield from (f"  {line}" for text in texts for line in text.splitlines())


def _with_runbook(finding: FoundCause) -> str:
    return f"{finding}\n  runbook: {_runbook_label(finding.cause)}" if finding.runbook else str(finding)


def _runbook_label(cause: Cause) -> str:
    """Return the name of a cause's procedure, and that of its notebook if one notebook covers several procedures."""
    return cause.fault if cause.fault == cause.runbook else f"{cause.fault} (in the notebook {cause.runbook})"


def _as_json(finding: FoundCause) -> dict[str, Any]:
    fields = {name: value for name, value in asdict(finding).items() if name not in ("is_minor", "is_hint")}
    return fields | {
        "is_over": finding.is_over,
        "fault": finding.cause.fault or None,
        "runbook": finding.runbook or None,
    }
