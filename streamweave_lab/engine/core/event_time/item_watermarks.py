"""Give a node the watermark before each of its items, as if each item came alone.

A window needs exact watermarks only at its ends, but a timer may be set for any instant. A Watermark after each item
would make batches of one. So each event time carries the watermark before its item, as a `BehindTime`. The *way* of
these times leads from a marker to a node that needs them:

- A *marker* is a source, a SetTime, or a node that sends its results in the order of event time, such as a window.
  For the last, event time passes through every instant, so it does not matter which watermarks were skipped before it.
- Most nodes on the way pass the times on without knowing of this. A KeyedStep fires its timers between the items.
- A node that acts on the frontier by rules of its own takes each item alone, after a real Watermark.

No way leads through a place where streams meet or calls overtake each other, because timing decides the order there.
Nodes beside the ways get plain times.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.watchers.watcher import Process, Watcher
from streamweave_lab.graph.batch import Batch, plain_times
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.operators.exact_time import granularity
from streamweave_lab.operators.keyed.keyed_step import KeyedStep


class ItemWatermarks:
    """The ways of a whole graph, by the names of their nodes."""

    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self._needing = {node.name for node in graph if needs_each_watermark(node)}
        self._markers: set[str] = set()
        self.readers: set[str] = set()
        """The nodes on the ways, whose items come with their watermarks."""
        for name in self._needing:
            self._add_way([name])

    def granularity_of(self, node: Node) -> float:
        """Return the seconds between the watermarks at which sources must cut their batches for a node; 0 for never."""
        own = node.window_granularity or 0.0
        if not _acts_at_watermarks(node) or node.name not in self.readers:
            return own
        # A later window has cuts at its ends. They are not enough if this node sends its watermark between them.
        others = (each.window_granularity or own for each in self._graph)
        return 0.0 if all(granularity(own, other) in (own, other) for other in others) else own

    def prepare(self, runners: Iterable[NodeRunner]) -> None:
        """Give each runner its part. Call this after all are wired."""
        for runner in runners:
            self._prepare(runner)

    def _prepare(self, runner: NodeRunner) -> None:
        node = runner.node
        if isinstance(runner, StampingRunner):
            runner.watermarker.marks_all = node.name in self._markers
            return
        sends_to_readers = node.hears_marks and node.keeps_times  # on other shards
        runner.carry_watermarks(
            takes=node.name in self._needing or node.name in self.readers or sends_to_readers,
            sends=_rule_of(node) if node.name in self._markers else None,
        )
        if node.name in self.readers:
            if not passes_watermarks(node):
                runner.attach(_SingleItems(runner))
        elif self._needing and not node.keeps_times and runner not in runner.core.row_judging_windows:
            runner.attach(_PlainTimes())

    def _add_way(self, way: list[str]) -> None:
        """Follow the input of the last node of `way` upstream, and keep the way if it leads to a marker."""
        while len(ports := [edge.source for edge in self._graph.edges if edge.target.node.name == way[-1]]) == 1:
            sender = self._graph[ports[0].node.name]
            is_passed_on = sender.judges_rows and ports[0].name != "out"  # a window's late and refused items
            if isinstance(sender, TimeOrigin) or (_rule_of(sender) and not is_passed_on):
                self._markers.add(sender.name)
                self.readers.update(way)
                return
            if sender.awaits and not (sender.ordered and passes_watermarks(sender)):
                return
            way.append(sender.name)


def needs_each_watermark(node: Node) -> bool:
    """Return whether what a node sends may depend on any watermark between its items."""
    if _acts_at_watermarks(node):
        return True
    if facts_of(node).expires_by_event_time:
        return not facts_of(node).sorts  # a node that sorts uses no key behind its watermark
    has_results = bool(node.outputs.keys() - {"error"})
    return has_results and not node.awaits and not node.window_granularity and bool(users_hook(node, ("advanced",)))


def _acts_at_watermarks(node: Node) -> bool:
    return isinstance(node, KeyedStep) and bool(node.in_order or users_hook(node, ("on_timer",)))


def passes_watermarks(node: Node) -> bool:
    """Return whether a node on a way can take whole batches, and sends times with the right watermarks."""
    if users_hook(node, ("advanced", "frontier_out")):
        return False
    return node.judges_rows or type(node).frontier_out in (Node.frontier_out, KeyedStep.frontier_out)


def _rule_of(node: Node) -> Callable[[float], float] | None:
    """Return the function that gives the watermark before a result of a node; None if the node is no marker."""
    holds_by_event_time = node.window_granularity and type(node).frontier_out is not Node.frontier_out
    return getattr(node, "_watermark_before", None) if holds_by_event_time else None


class _SingleItems(Watcher):
    def __init__(self, runner: NodeRunner) -> None:
        self._runner = runner

    def pass_on(self, process: Process, port: str, batch: Batch) -> None:
        self._runner.process_singly(process, port, batch)


class _PlainTimes(Watcher):
    def pass_on(self, process: Process, port: str, batch: Batch) -> None:
        process(port, Batch(batch.items, plain_times(batch.times)) if type(batch.times) is list else batch)
