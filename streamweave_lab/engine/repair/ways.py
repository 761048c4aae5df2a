"""Find the edge on which a dead letter can return to the node that has refused it, and foresee whether it is late.

A letter is put at the end of an input edge of that node, behind all watermarks that the sender has promised. It is late
if, at that watermark, the next node that goes by event time has closed the window of the letter's time.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.repair.reports import RECOUNT
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.graph.walks import STOP, edges_after, time_origins
from streamweave_lab.operators.windows.late_rule import LateRule, late_rule_of

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.execution import Execution

_SIDE_PORTS = ("error", "late")


def whole_graph(run: Execution) -> Graph:
    """Return the user's graph, of which a shard runs only a part."""
    return run.graph._whole or run.graph


class Late(NamedTuple):
    """Why a letter is too late."""

    clause: str
    can_go: bool = True
    """Whether the graph would treat it as a late item. If not, it would spoil a result, and so it always stays."""


class _Judge:
    """Decides whether a letter behind `watermark` is late in one node. `runner` is None if another shard has it."""

    def __init__(self, name: str, rule: LateRule, watermark: float, runner: NodeRunner | None) -> None:
        self._name = name
        # The other inputs of a node may have moved it on while this one was idle.
        self._limits = [(rule, watermark if runner is None else max(watermark, runner.frontier))]
        if runner is not None and rule.allowed_lateness:  # more lateness than before a resume opens no window again
            self._limits.append((replace(rule, allowed_lateness=0.0), runner.promised))

    def why_late(self, time: float, sent_up_to: float) -> Late | None:
        if any(time < frontier and rule.closes(time)[0] <= frontier for rule, frontier in self._limits):
            return Late(f"they would be late in {self._name}")
        if time <= sent_up_to:
            sent = f"{self._name} sent their windows when the earlier run ended"
            return Late(f"{sent}, and a second result would have only them; {RECOUNT}", can_go=False)
        return None


class LetterWay:
    """The way of letters from the DeadLetters `sink` to one node. Without `port`, to the node's only input."""

    def __init__(self, run: Execution, sink: str, node: str, port: str | None = None) -> None:
        self._run = run
        self._node = node
        graph = whole_graph(run)
        self._problem = _problem_in(graph, sink, node, port)
        self.port = port or next(iter(graph[node].inputs if node in graph.nodes else ()), "")
        self._judges, self._new_times = _judges_after(graph, node) if node in graph.nodes else ({}, {})

    def channel(self) -> Channel | str:
        """Return an edge that still takes items, or a clause that says why there is none."""
        core = self._run.core
        if self._problem:
            return self._problem
        if (runner := core.by_name.get(self._node)) is None:
            return f"{self._node} runs on another shard; suspend the run, and resume it without workers"
        if runner.discard:
            return f"supervision has stopped {self._node}; start the run again with resume=True"
        for channel in runner.ins:
            if channel.port == self.port and not core.runners[channel.sender].finished:
                return channel
        return f"the input of {self._node} has ended; {AFTER_THE_END}"

    def why_late(self) -> Callable[[Failure[Any]], Late | None]:
        """Return a function that says why a letter would be late now; None if it is on time. Use it at once."""
        watermark, sent_up_to = self._watermark(), self._sent_at_last_end()
        by_name = self._run.core.by_name
        judges = [_Judge(name, rule, watermark, by_name.get(name)) for name, rule in self._judges.items()]
        unknown = [
            Late(f"they may be late in {judge}, and only {setter} will give them their event times")
            for setter, judge in self._new_times.items()
            if setter not in by_name or by_name[setter].promised > -inf
        ]

        def why(failure: Failure[Any]) -> Late | None:
            time = failure.time
            if time is not None and -inf < time < inf:  # else the node will refuse it
                found = [each.why_late(time, sent_up_to) for each in judges]
                if late := min(filter(None, found), key=lambda each: each.can_go, default=None):
                    return late
            return unknown[0] if unknown else None

        return why

    def _watermark(self) -> float:
        """Return the newest watermark that a letter would follow."""
        core = self._run.core
        if (runner := core.by_name.get(self._node)) is None:
            return -inf
        senders = [core.runners[channel.sender] for channel in runner.ins]
        if runner.rows_behind:  # items on their way may carry a watermark that their sender has not promised yet
            senders += [core.by_name[origin.name] for origin in time_origins(core.graph, self._node)]
        return max((sender.promised for sender in senders), default=-inf)

    def _sent_at_last_end(self) -> float:
        """Return the event time up to which an earlier run has sent all windows, because it was drained or ended."""
        resume = self._run.resume_from
        if resume is None or not resume.closed:
            return -inf
        marks = (each.marks.get(name, -inf) for each in resume.kept.values() for name in ("promised", "newest"))
        return max(map(float, marks), default=-inf)


AFTER_THE_END = (
    "start the graph again with its store and resume=True, without workers, and repeat this call in the same cell"
)


def _problem_in(graph: Graph, sink: str, name: str, port: str | None) -> str:
    """Return why the graph itself leaves no way; "" if it has one."""
    if name not in graph.nodes:
        return f"the graph has no node {name} any more"
    inputs = [*graph[name].inputs]
    if not inputs:
        return f"{name} is a source, which takes no items; correct them, and read them with another source"
    if (port or inputs[0]) in changes_into(graph[name]):
        return f"they are changes, which {name} must get only once and in order; correct the rows in their table"
    if port is None and len(inputs) > 1:
        return f'{name} has several inputs; name the right one, as in node="{name}.{inputs[0]}"'

    def by_error_port(edge: Edge, _: None) -> Any:
        return STOP if edge.source.node.name == name and edge.source.name != "error" else None

    if all(edge.target.node.name != sink for edge, _ in edges_after(graph.edges, name, None, by_error_port)):
        return f"they could not come back, because {name}.error does not lead to {sink} any more"
    return ""


def _judges_after(graph: Graph, name: str) -> tuple[dict[str, LateRule], dict[str, str]]:
    """Return the first nodes, from this one on, in which an item can be late.

    The first dict has the rules of those that get the item's own time. The second has the others, by their SetTime.
    """

    def setter_after(edge: Edge, setter: str) -> Any:
        if edge.source.name in _SIDE_PORTS or late_rule_of(edge.source.node):
            return STOP
        return edge.target.node.name if isinstance(edge.target.node, TimeOrigin) else setter

    first = name if isinstance(graph[name], TimeOrigin) else ""
    later = [(edge.target.node, setter) for edge, setter in edges_after(graph.edges, name, first, setter_after)]
    judges = [(node.name, rule, by) for node, by in [(graph[name], first), *later] if (rule := late_rule_of(node))]
    return {node: rule for node, rule, by in judges if not by}, {by: node for node, _, by in judges if by}
