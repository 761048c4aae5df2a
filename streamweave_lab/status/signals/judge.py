"""The judge of trends: it gets the Status of a whole run every few seconds, and finds trouble that comes slowly.

It reads no clock and adds no event. Its rules are in `filling.py`, `ages.py`, `rules.py` and `yields.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from math import inf
from types import MappingProxyType
from typing import Any, NamedTuple

from streamweave_lab.graph.graph import Graph
from streamweave_lab.status.document import Status
from streamweave_lab.status.signals.ages import judge_ages
from streamweave_lab.status.signals.course import Course
from streamweave_lab.status.signals.figures import Finding, Limit
from streamweave_lab.status.signals.filling import judge_filling
from streamweave_lab.status.signals.look import Look, Subject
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

    def forecast(self, limits: Iterable[Limit]) -> tuple[Limit, ...]:
        """Return these limits with their `seconds_left`."""
        pairs = ((each, self.seconds_left.get((each.name, each.node))) for each in limits)
        return tuple(each if left is None else replace(each, seconds_left=left) for each, left in pairs)

    def added_to(self, status: Status) -> Status:
        """Return a Status with the trends and findings."""
        nodes = tuple(node.model_copy(update=self.figures.get(node.name)) for node in status.nodes)
        changes = {"nodes": nodes, "limits": self.forecast(status.limits), "findings": self.findings}
        return status.model_copy(update=changes)


class Judge:
    """Follows one run of a graph."""

    def __init__(self, graph: Graph) -> None:
        self.judgement = Judgement()
        self._graph = graph
        self._courses: defaultdict[Subject, Course] = defaultdict(Course)
        self._yields = Yields()
        self._rules = Rules()
        self._uptime = 0.0
        self._running_seconds = 0.0
        self._found: dict[tuple[str | None, ...], tuple[Finding, float]] = {}
        """Each finding, and when it was last found."""

    def follow(self, status: Status) -> tuple[list[Finding], list[Finding]]:
        """Renew the judgement, unless the run is paused or ending. Return the findings that begin, and that end."""
        seconds, self._uptime = status.uptime - self._uptime, status.uptime
        if status.state != "running" or seconds <= 0:
            return [], []
        self._running_seconds += seconds
        standing = {(each.cause, each.node) for each in self.judgement.findings}
        look = Look(self._graph, status, self._running_seconds, self._courses, standing)
        judge_filling(look)
        self._rules.judge(look)
        self._yields.judge(look)
        judge_ages(look)
        began = [each for each in look.findings if _identity(each) not in self._found]
        for each in look.findings:
            first, _ = self._found.get(_identity(each), (each, None))
            self._found[_identity(each)] = (replace(each, since=first.since), look.at)
        over = [key for key, (each, at) in self._found.items() if look.at - at >= _patience(each, status.taken_at)]
        ended = [self._found.pop(key)[0] for key in over]
        findings = sorted((_as_of(each, look.at - at) for each, at in self._found.values()), key=_seconds_to_act)
        self.judgement = Judgement(dict(look.figures), look.seconds_left, tuple(findings))
        return began, ended


def _as_of(finding: Finding, unseen_for: float) -> Finding:
    """Return a finding that says so if the data has become younger. A leak often misses a look, so it does not."""
    is_easing = unseen_for and finding.cause in ("old data", "falling behind")
    return replace(finding, sentence=f"{finding.sentence} (this may be over)") if is_easing else finding


def _identity(finding: Finding) -> tuple[str | None, ...]:
    """Return what tells findings apart. Growing state stays one finding when another limit becomes its nearest."""
    return finding.cause, finding.node, finding.limit if finding.cause == "near limit" else None


def _patience(finding: Finding, wall: float) -> float:
    """Return how long a finding outlasts its cause. A long leak is not over at the first lull in its input."""
    if finding.cause != "growing state":
        return _LINGER_SECONDS
    return min(max(_LINGER_SECONDS, (wall - finding.since) / 2), _LONGEST_LULL)


def _seconds_to_act(finding: Finding) -> float:
    if finding.seconds_left is not None:
        return finding.seconds_left
    return inf if finding.cause == "growing state" else _URGENT_SECONDS
