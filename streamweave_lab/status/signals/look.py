"""StatusLook: what the rules of `judge.py` get for one Status, and where they note their results."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from functools import cached_property
from math import inf
from typing import Any

from streamweave_lab.graph.facts import Facts, declared_facts
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.walks import edges_after
from streamweave_lab.status.document import EventStatus, NodeStatus, Status
from streamweave_lab.status.incidents.habits import Habits
from streamweave_lab.status.incidents.symptom import Symptom
from streamweave_lab.status.signals.time_series import SteadyGrowth, TimeSeries

Subject = tuple[str, str | None]
"""The name of a figure, limit or cause, and its node."""

_LULL_SECONDS = 5.0
"""A condition still lasts if it was absent for no longer than this, or than one look."""
_TIMES_USUAL = 3


class RulesMemory:
    """What the rules of one run share from look to look."""

    def __init__(self, graph: Graph) -> None:
        self.graph = graph
        self.courses: defaultdict[Subject, TimeSeries] = defaultdict(TimeSeries)
        self.habits = Habits()
        self.spans: dict[Subject, tuple[float, float]] = {}
        """When each condition was first and last seen."""
        self.restarts: dict[str, int] = {}
        self.downstream: dict[str, frozenset[str]] = {}

    @cached_property
    def facts(self) -> dict[str, Facts]:
        """What each node declares."""
        return {node.name: declared_facts(node) for node in self.graph}

    @cached_property
    def for_bad_items(self) -> frozenset[str]:
        """The nodes that get only refused and late items. It is good if these get none."""
        return self._unreached_by([edge for edge in self.graph.edges if edge.source.name not in ("error", "late")])

    @cached_property
    def behind_tables(self) -> frozenset[str]:
        """The nodes whose items all come from steps that send changes. These send nothing while no result changes."""
        steps = {node for node in self.graph if node.inputs and self.facts[node.name].changes}
        return self._unreached_by([edge for edge in self.graph.edges if edge.source.node not in steps])

    def _unreached_by(self, edges: list[Edge]) -> frozenset[str]:
        wanted = {node.name for node in self.graph if not node.inputs}
        for source in list(wanted):
            wanted.update(edge.target.node.name for edge, _ in edges_after(edges, source, None, lambda *_: None))
        return frozenset(self.graph.nodes.keys() - wanted)


@dataclass
class StatusLook:
    """One look at a running run."""

    past: RulesMemory
    status: Status
    at: float
    """For how many seconds the run has been running, without its pauses."""
    steady_at: float
    """Likewise, and without the stalls of its event loop."""
    seconds: float
    """Since the look before."""
    standing: set[Subject]
    """The findings so far. A rule asks less of these, so that they do not come and go."""
    new_events: list[EventStatus]
    """Those since the look before, oldest first."""
    held_back: set[str] = field(default_factory=set)
    """The sources that have lately waited for the nodes after them."""
    with_other_input: set[str] = field(default_factory=set)
    """The nodes whose past no longer applies, because a source before them has ended or catches up."""
    in_history: set[str] = field(default_factory=set)
    """The nodes after a finite input that is read at full speed. That may be sorted, so its shares say little."""
    silent: dict[str, float] = field(default_factory=dict)
    """The sources that have an unusual gap, and the `steady_at` when it began."""
    figures: defaultdict[str, dict[str, Any]] = field(default_factory=lambda: defaultdict(dict))
    """By node, and by the field of `NodeStatus`."""
    seconds_left: dict[Subject, float] = field(default_factory=dict)
    findings: list[Symptom] = field(default_factory=list)
    _trends: dict[Subject, list[SteadyGrowth]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        past = self.past
        self.graph, self.courses, self.habits = past.graph, past.courses, past.habits
        self.facts, self.for_bad_items = past.facts, past.for_bad_items
        self.by_name = {node.name: node for node in self.status.nodes}
        self.nodes: list[NodeStatus] = [node for node in self.status.nodes if node.state not in ("ended", "failed")]
        """The nodes that still work."""

    @property
    def ends_in(self) -> float:
        """The seconds until the run is expected to have finished its input."""
        progress = self.status.progress
        return inf if progress is None or progress.seconds_left is None else progress.seconds_left

    def after(self, node: str) -> frozenset[str]:
        """Return the nodes that the items of this one can reach."""
        if node not in self.past.downstream:
            edges = edges_after(self.graph.edges, node, None, lambda *_: None)
            self.past.downstream[node] = frozenset(edge.target.node.name for edge, _ in edges)
        return self.past.downstream[node]

    def trends(self, figure: str, node: str | None, value: float | None) -> list[SteadyGrowth]:
        """Note the value of a figure, and return its trends, the longest first."""
        if value is not None and (figure, node) not in self._trends:
            self._trends[figure, node] = self.courses[figure, node].follow(self.at, value)
        return self._trends.get((figure, node), [])

    def lasting(self, condition: str, node: str | None, seconds: float) -> float | None:
        """Note that a condition holds now. Return the `steady_at` when it began, once it has lasted so long."""
        now = self.steady_at
        first, last = self.past.spans.get((condition, node), (now, now))
        first = first if now - last <= max(_LULL_SECONDS, 1.5 * self.seconds) else now
        self.past.spans[condition, node] = first, now
        return first if now - first >= seconds else None

    def is_usual_gap(self, name: str, seconds: float) -> bool:
        """Return whether there was a gap of about this length at about this time yesterday or a week ago."""
        return any(seconds <= _TIMES_USUAL * each for each in self.habits.nearest(name, self.status.taken_at, seconds))

    def find(
        self,
        cause: str,
        node: str | None,
        sentence: str,
        limit: str | None = None,
        left: float = inf,
        began: float | None = None,
        **details: Any,
    ) -> None:
        """Add a symptom. Its `limit` is reached in `left` seconds. `began` is a `steady_at`, and by default now."""
        since = self.status.taken_at - (0.0 if began is None else self.steady_at - began)
        is_held_back = node in self.held_back and cause in (
            "silent source",
            "changed volume",
            "same time",
            "quiet split",
        )
        left_or_none = left if left < inf else None
        self.findings.append(
            Symptom(cause, node, sentence, since, limit, left_or_none, is_held_back=is_held_back, **details)
        )
