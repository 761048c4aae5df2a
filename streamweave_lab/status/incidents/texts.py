"""Put incidents into words: a few lines for an open one, and the table that `run.incidents()` returns."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from streamweave_lab.helpers.showing import PrintsAsTable, duration, how_many, instant, printable_line, some_of
from streamweave_lab.status.incidents.incident import IncidentStatus, Mute


@dataclass(frozen=True, repr=False)
class Incidents(PrintsAsTable, Sequence[IncidentStatus]):
    """Incidents, open and ended, the newest first. It is a sequence, and prints as a table."""

    incidents: tuple[IncidentStatus, ...] = ()

    def __getitem__(self, index: Any) -> Any:
        return Incidents(self.incidents[index]) if isinstance(index, slice) else self.incidents[index]

    def __len__(self) -> int:
        return len(self.incidents)

    def since(self, at: float) -> Incidents:
        """Return those that were open at this wall time, or have begun later."""
        return Incidents(tuple(each for each in self if each.ended is None or each.ended >= at))

    def _table(self) -> tuple[str, Sequence[str], list[Sequence[str]]]:
        still_open = sum(each.ended is None for each in self)
        summary = f"{how_many(len(self), 'incident')}, {still_open:,} open" if self else "no incidents"
        rows: list[Sequence[str]] = [[*map(printable_line, _row(each))] for each in self]
        return summary, ("id", "began", "lasted", "severity", "root", "what"), rows


def _row(incident: IncidentStatus) -> tuple[str, ...]:
    lasted = "open" if incident.ended is None else duration(max(0.0, incident.ended - incident.began))
    what = incident.sentence + _effects_clause(incident) + (f"; {mute_text(incident.muted)}" if incident.muted else "")
    return incident.id, instant(incident.began), lasted, incident.severity, incident.node or "-", what


def mute_text(mute: Mute) -> str:
    """Return who has muted an incident, until when, and why."""
    how = "declared normal" if mute.until is None else f"muted until {instant(mute.until)}"
    return f"{how} by {mute.by}: {mute.reason}" if mute.reason else f"{how} by {mute.by}"


# --- An open incident ---


def label_of(incident: IncidentStatus) -> str:
    """Return "trouble", "change" or "muted"."""
    return "muted" if incident.muted else incident.severity


def headline_of(incident: IncidentStatus) -> str:
    """Return the cause and the root, as in "refused items at parse". It quotes no item, and has no changing figure."""
    return f"{incident.cause} at {incident.node}" if incident.node else incident.cause


def steady_line_of(incident: IncidentStatus) -> str:
    """Return an incident in one line that changes only when something happens to it."""
    edit = f", after {incident.after}" if incident.after else ""
    return f"{label_of(incident)}: {headline_of(incident)}{edit}{_effects_clause(incident)}"


def _effects_clause(incident: IncidentStatus) -> str:
    places = [*dict.fromkeys(each.node for each in incident.effects if each.node not in (None, incident.node))]
    return f"; effects at {some_of(places)}" if places else ""


def lines_of(incident: IncidentStatus) -> list[tuple[str, str]]:
    """Return labels and texts: the root with its edit, then each effect, and last the id, the mute and the runbook."""
    facts = (
        f"{incident.id}, since {instant(incident.began)}",
        mute_text(incident.muted) if incident.muted else "",
        incident.runbook and f"what to do: streamweave-lab runbook {incident.runbook}",
    )
    effects = [("  effect", each.sentence) for each in incident.effects]
    return [(label_of(incident), incident.sentence), *effects, ("  id", "; ".join(filter(None, facts)))]


def is_told_by(incidents: Iterable[IncidentStatus], cause: str, node: str | None, sentence: str) -> bool:
    """Return whether the lines of these incidents have a symptom already, so that a view need not repeat it."""
    # A few conditions have another cause than their incident, but it passes their words on.
    return any((cause, node) in each.symptoms or sentence in each.sentence for each in incidents)
