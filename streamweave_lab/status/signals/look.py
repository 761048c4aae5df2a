"""Look: what the rules of `judge.py` get for one Status, and where they note their results."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from math import inf
from typing import Any

from streamweave_lab.graph.graph import Graph
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.signals.course import Course, Trend
from streamweave_lab.status.signals.figures import Finding

Subject = tuple[str, str | None]
"""The name of a figure, limit or cause, and its node."""


@dataclass
class Look:
    """One look at a running run."""

    graph: Graph
    status: Status
    at: float
    """For how many seconds the run has been running, without its pauses."""
    courses: defaultdict[Subject, Course]
    standing: set[Subject]
    """The findings so far. A rule asks less of these, so that they do not come and go."""
    figures: defaultdict[str, dict[str, Any]] = field(default_factory=lambda: defaultdict(dict))
    """By node, and by the field of `NodeStatus`."""
    seconds_left: dict[Subject, float] = field(default_factory=dict)
    findings: list[Finding] = field(default_factory=list)
    _trends: dict[Subject, list[Trend]] = field(default_factory=dict)

    @property
    def nodes(self) -> list[NodeStatus]:
        """The nodes that still work."""
        return [node for node in self.status.nodes if node.state not in ("ended", "failed")]

    @property
    def ends_in(self) -> float:
        """The seconds until the run is expected to have finished its input."""
        progress = self.status.progress
        return inf if progress is None or progress.seconds_left is None else progress.seconds_left

    def trends(self, figure: str, node: str | None, value: float | None) -> list[Trend]:
        """Note the value of a figure, and return its trends, the longest first."""
        if value is not None and (figure, node) not in self._trends:
            self._trends[figure, node] = self.courses[figure, node].follow(self.at, value)
        return self._trends.get((figure, node), [])

    def find(self, cause: str, node: str | None, sentence: str, limit: str | None = None, left: float = inf) -> None:
        """Add a finding. Its `limit` is reached in `left` seconds."""
        self.findings.append(Finding(cause, node, sentence, self.status.taken_at, limit, left if left < inf else None))
