"""Serve the incidents of one run: list and mute them, tell them as events, and hand them on to the next run."""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.helpers.actor import actor
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.incident import IncidentStatus, Mute
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.signals.judge import Judge
from streamweave_lab.status.signals.overview import time_text

_MEMORY_SECONDS = 300.0
"""The longest time for which the stored memory of the judge is not renewed."""


class IncidentDesk:
    """Call its methods on the run's loop, unless they say otherwise."""

    def __init__(self, judge: Judge, events: Events) -> None:
        self._judge = judge
        self._events = events
        self.remembered = Memory()
        """A recent copy of the judge's memory, which any thread may read."""
        self._shown: tuple[IncidentStatus, ...] = ()
        """The incidents of the latest Status."""
        self._unjudged: dict[str, IncidentStatus] = {}
        """Those that a Status has added since the last look, as they would be if they had ended with it."""
        self.at_the_end: tuple[IncidentStatus, ...] = ()
        """All that are kept, once the last Status has been made."""
        self._ended_at: float | None = None

    def with_incidents(self, status: Status) -> Status:
        """Add to a judged Status the incidents that no look has seen yet, such as a failure. From any thread."""
        incidents = incidents_of(status, self._judge.ledger.adopted)
        if incidents is not status.incidents:
            added = (each for each in incidents if each not in status.incidents)
            self._unjudged |= {each.id: replace(each, ended=status.taken_at) for each in added}
        if self._ended_at is None:  # another thread may finish an older Status after the last one
            self._shown, self._ended_at = incidents, status.ended_at
            self.at_the_end = () if status.ended_at is None else self.incidents()
        return status if incidents is status.incidents else status.model_copy(update={"incidents": incidents})

    def incidents(self) -> tuple[IncidentStatus, ...]:
        """Return the open and the ended incidents, newest first. From any thread."""
        ledger = self._judge.ledger.incidents
        judged = {each.id for each in ledger if self._ended_at is None}
        all_kept = Memory(incidents=ledger).with_open(each for each in self._shown if each.id not in judged)
        return all_kept.closed(self._ended_at).incidents

    def mute(self, incident_id: str, seconds: float | None, reason: str, normal: bool) -> IncidentStatus:
        """Mute an incident for so many seconds, or declare its level `normal`. Raises: ValueError."""
        now = self._events.wall()
        until = None if normal or seconds is None else now + seconds
        muted = self._judge.mute(
            self._known(incident_id), Mute(now, until, actor().who, self._events.hide(reason)), now
        )
        how = "is declared normal" if until is None else f"is muted for {time_text(seconds)}"
        self._tell("muted", muted, f"{_title(muted)} {how}{f': {reason}' if reason else ''}")
        return muted

    def unmute(self, incident_id: str) -> IncidentStatus:
        """End the mute of an incident. Raises: ValueError."""
        incident = self._judge.mute(self._known(incident_id), None, self._events.wall())
        self._tell("unmuted", incident, f"{_title(incident)} is not muted any more")
        return incident

    def memory(self) -> Memory:
        """Renew and return what the next run should know."""
        self.remembered = self._judge.memory(self._events.wall(), self.incidents())
        return self.remembered

    def inherit(self, memory: Memory) -> None:
        """Go on from what an earlier run has left."""
        self._judge.inherit(memory, self._events.wall())
        self.memory()

    def _known(self, incident_id: str) -> str:
        """Enter an incident that a Status has shown, if no look has seen it yet."""
        self._judge.ledger.enter(each for each in self._shown if each.id == incident_id)
        return incident_id

    def _tell_news(self, status: Status) -> None:
        """Tell what the judge has just found in a Status."""
        unjudged, self._unjudged = self._unjudged, {}
        found = {(each.cause, each.node) for each in self._judge.judgement.findings}
        over = [each for each in [*unjudged.values()] if (each.cause, each.node) not in found]
        if status.state == "running":  # a brief outage or a pause was over before a look could find it
            self._judge.ledger.enter(over)
        else:
            self._unjudged = unjudged | self._unjudged
        for news, incident in self._judge.news:
            if news == "ended":
                lasted = time_text((incident.ended or 0.0) - incident.began)
                self._tell(news, incident, f"{_title(incident)} is over after {lasted}")
            else:
                level = "warning" if news != "returned" and incident.is_alarming else "info"
                self._tell(news, incident, f"{incident.severity}: {incident.sentence}", level)
        if abs(status.taken_at - self.remembered.at) >= min(_MEMORY_SECONDS, max(10.0, status.uptime / 4)):
            self.memory()

    def _tell(self, news: str, incident: IncidentStatus, message: str, level: str = "info") -> None:
        quotes = incident.quotes if incident.quotes and incident.quotes in message else None
        self._events.add(
            f"incident.{news}",
            message,
            level=level,
            node=incident.node,
            code=incident.cause,
            subject=incident.id,
            quotes=quotes,
        )
        self.memory()


def _title(incident: IncidentStatus) -> str:
    return f'the incident "{incident.cause}"{f" at {incident.node}" if incident.node else ""}'
