"""The judge: it gets the Status of a whole run every few seconds, and keeps its incidents.

It reads no clock and adds no event. Its rules are in `filling.py`, `ages.py`, `rules.py` and `yields.py`, and in the
folder `incidents`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from math import inf
from types import MappingProxyType
from typing import Any, NamedTuple

from streamweave_lab.graph.graph import Graph
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.edits import RecentEdits
from streamweave_lab.status.incidents.event_time import EventTimes
from streamweave_lab.status.incidents.flows import Flows
from streamweave_lab.status.incidents.incident import IncidentStatus, Mute
from streamweave_lab.status.incidents.inputs import Inputs
from streamweave_lab.status.incidents.ledger import IncidentLedger, News
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.incidents.present import symptoms_in
from streamweave_lab.status.incidents.pressure import judge_pressure
from streamweave_lab.status.incidents.roots import groups_of
from streamweave_lab.status.incidents.silences import Silences
from streamweave_lab.status.incidents.standing import worst_first
from streamweave_lab.status.incidents.symptom import WEIGHTS, Identity, Symptom, identity_of
from streamweave_lab.status.signals.ages import judge_ages
from streamweave_lab.status.signals.figures import Finding, Limit
from streamweave_lab.status.signals.filling import judge_filling
from streamweave_lab.status.signals.look import RulesMemory, StatusLook, Subject
from streamweave_lab.status.signals.rules import Rules
from streamweave_lab.status.signals.yields import Yields

_LINGER_SECONDS = 10.0
"""A finding ends when no look has found it for this long."""
_LONGEST_LULL = 300.0
_URGENT_SECONDS = 3600.0
"""A limit that is nearer than this comes before old or missing results."""


class Judgement(NamedTuple):
    """What the judge adds to a Status. It never changes, so any thread may read it."""

    figures: Mapping[str, Mapping[str, Any]] = MappingProxyType({})
    seconds_left: Mapping[Subject, float] = MappingProxyType({})
    findings: tuple[Finding, ...] = ()
    incidents: tuple[IncidentStatus, ...] = ()

    def forecast(self, limits: Iterable[Limit]) -> tuple[Limit, ...]:
        """Return these limits with their `seconds_left`."""
        pairs = ((each, self.seconds_left.get((each.name, each.node))) for each in limits)
        return tuple(each if left is None else replace(each, seconds_left=left) for each, left in pairs)

    def added_to(self, status: Status) -> Status:
        """Return a Status with the trends, findings and incidents."""
        nodes = tuple(node.model_copy(update=self.figures.get(node.name)) for node in status.nodes)
        changes = {"nodes": nodes, "limits": self.forecast(status.limits), "findings": self.findings}
        return status.model_copy(update=changes | {"incidents": self.incidents})


class Judge:
    """Follows one run of a graph."""

    def __init__(self, graph: Graph) -> None:
        self.judgement = Judgement()
        self.ledger = IncidentLedger()
        self.news: list[News] = []
        """What has happened to incidents at the last look."""
        self._past = RulesMemory(graph)
        self._yields = Yields()
        self._rules = Rules()
        self._inputs = Inputs()
        self._silences = Silences()
        self._flows = Flows()
        self._event_times = EventTimes()
        self._edits = RecentEdits()
        self._uptime = self._running_seconds = self._stalled_seconds = 0.0
        self._seen_events: set[tuple[float, str]] = set()
        self._found: dict[Identity, tuple[Symptom, float]] = {}
        """Each symptom, and when it was last found, in running seconds."""

    def follow(self, status: Status) -> tuple[list[Finding], list[Finding]]:
        """Renew the judgement, unless the run is paused or ending. Return the findings that begin, and that end."""
        seconds, self._uptime, self.news = status.uptime - self._uptime, status.uptime, []
        if status.state != "running" or seconds <= 0:
            return [], []
        look = self._look_at(status, seconds)
        groups = groups_of(look, self._with_lingering(look))
        self.news = [*self.ledger.follow(groups, self._edits, status)]
        findings = [each.finding() for group in groups for each in group.others]
        findings += (root.as_root(self._edits.before(root)).finding() for root, _ in groups)
        before, now = ({identity_of(each): each for each in some} for some in (self.judgement.findings, findings))
        shown = (_as_of(each, look.at - self._found[identity][1]) for identity, each in now.items())
        self.judgement = Judgement(dict(look.figures), look.seconds_left, tuple(sorted(shown, key=_seconds_to_act)))
        self._publish()
        return [now[key] for key in now if key not in before], [before[key] for key in before if key not in now]

    def mute(self, incident_id: str, mute: Mute | None, wall: float) -> IncidentStatus:
        """Set or remove the mute of an incident. One without an end accepts its levels. Raises: ValueError."""
        incident, levels = self.ledger.mute(incident_id, mute, wall)
        for rule in (self._flows, self._silences, self._event_times):
            rule.accept(levels)
        if mute is None:
            nodes = {node for _, node in incident.symptoms}
            self._flows.revoke(nodes)
            self._silences.revoke(nodes)
        if levels:
            gone = incident.symptoms
            self._found = {key: found for key, found in self._found.items() if key[:2] not in gone}
            left = tuple(each for each in self.judgement.findings if (each.cause, each.node) not in gone)
            self.judgement = self.judgement._replace(findings=left)
        self._publish()
        return incident

    def memory(self, wall: float, incidents: tuple[IncidentStatus, ...]) -> Memory:
        """Return what the next run should know, with these incidents."""
        figures: dict[str, Any] = self._flows.saved() | self._silences.saved()
        return Memory(wall, incidents, hours=self._past.habits.saved(), **figures)

    def inherit(self, memory: Memory, wall: float) -> None:
        """Go on from what an earlier run has left."""
        self.ledger.inherit(memory.closed(memory.at).incidents, memory.at)
        self._past.habits.inherit(memory.hours)
        self._flows.inherit(memory, wall)
        self._silences.inherit(memory)

    def _publish(self) -> None:
        still_open = (each for each in self.ledger.incidents if each.ended is None)
        self.judgement = self.judgement._replace(incidents=worst_first(still_open))

    def _look_at(self, status: Status, seconds: float) -> StatusLook:
        """Apply all rules."""
        seen, self._seen_events = self._seen_events, {(each.at, each.event) for each in status.events}
        events = [each for each in reversed(status.events) if (each.at, each.event) not in seen]
        stalled = sum(each.seconds or 0.0 for each in events if each.event == "loop.stalled" and not status.shards)
        self._running_seconds += seconds
        self._stalled_seconds += stalled
        at = self._running_seconds
        standing = {(each.cause, each.node) for each, _ in self._found.values()}
        look = StatusLook(self._past, status, at, at - self._stalled_seconds, seconds, standing, events)
        look.findings += symptoms_in(status)
        self._edits.follow(look)
        self._inputs.follow(look)
        judge_filling(look)
        self._rules.judge(look)
        self._yields.judge(look)
        judge_ages(look)
        if not status.loop.stalled_seconds:  # the stall has no event yet, so its time cannot be left out
            self._silences.judge(look)
            self._flows.judge(look)
            self._event_times.judge(look)
        judge_pressure(look)
        return look

    def _with_lingering(self, look: StatusLook) -> list[Symptom]:
        """Return the symptoms of a look, each once, and those that were found shortly before."""
        wall = look.status.taken_at
        weightiest_first = sorted(look.findings, key=lambda each: WEIGHTS.index(each.weight))
        for identity, each in {each.identity: each for each in reversed(weightiest_first)}.items():
            first, _ = self._found.get(identity, (each, None))
            self._found[identity] = replace(each, since=min(each.since, first.since), seen_at=wall), look.at
        for identity, (each, at) in [*self._found.items()]:
            if look.at - at >= _patience(each, look):
                del self._found[identity]
        return [each for each, _ in self._found.values()]


def _as_of(finding: Finding, unseen_for: float) -> Finding:
    """Return a finding that says so if the data has become younger. A leak often misses a look, so it does not."""
    is_easing = unseen_for and finding.cause in ("old data", "falling behind")
    return replace(finding, sentence=f"{finding.sentence} (this may be over)") if is_easing else finding


def _patience(finding: Finding, look: StatusLook) -> float:
    """Return how long a finding outlasts its cause. A long leak is not over at the first lull in its input."""
    if finding.cause in ("slow node", "slow exchange"):  # queues fill and empty in waves
        return 3 * max(_LINGER_SECONDS, look.seconds)
    if finding.cause != "growing state":
        return _LINGER_SECONDS
    return min(max(_LINGER_SECONDS, (look.status.taken_at - finding.since) / 2), _LONGEST_LULL)


def _seconds_to_act(finding: Finding) -> float:
    if finding.seconds_left is not None:
        return finding.seconds_left
    return inf if finding.cause == "growing state" else _URGENT_SECONDS
