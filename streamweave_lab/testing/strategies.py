"""Hypothesis strategies that make random graphs, each with the items that its sinks must have in the end.

    @given(sketches())
    def test_results(sketch):
        run = sketch.graph().run_to_end(Version())
        assert sketch.found(run) == sketch.expected()

A `Sketch` is plain data: a `Vertex` for each node, a `VertexEdge` for each edge into it, and `Grain`s as the items of
sources. `Version` is its configuration, a single number. All four are in `random_nodes`, which also computes the
expected items.

An item is late if it comes after its window has closed. Where streams merge, that depends on timing. So windows get
only inputs for which lateness can be predicted, and `_Stream` keeps track of which those are.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, replace
from itertools import accumulate
from typing import Any

from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.extras import needing
from streamweave_lab.testing.random_nodes import Grain, Notes, Vertex, VertexEdge, comparable, draw_node, evaluate

with needing("sw.testing.strategies", "hypothesis"):
    from hypothesis import strategies as st

_OUTPUT_PORTS = {
    "route": ("odd", "rest", "error"),
    "window": ("out", "late", "error"),
    "tag": ("out",),
    "source": ("out",),
}
"""The output ports by kind of node. All other kinds have "out" and "error"."""
_WINDOW_SIZES = [0.5, 0.75, 1.0, 2.0]
"""In seconds."""


@dataclass(frozen=True)
class Sketch:
    """A random graph as plain data: its vertices, sources first."""

    vertices: tuple[Vertex, ...]

    def graph(self, notes: Notes | None = None) -> Graph:
        """Make the graph. Start it with a `Version`; the run records in `notes` which versions each item met."""
        nodes = {vertex.name: draw_node(vertex, {} if notes is None else notes) for vertex in self.vertices}
        edges = []
        for vertex in self.vertices:
            for lead in vertex.leads:
                path = nodes[lead.node].outputs[lead.port] >> nodes[vertex.name].inputs[lead.into]
                edges.append(path.capacity(lead.capacity))
        return Graph("sketch", *edges)

    def expected(self, positions: dict[str, int] | None = None) -> dict[str, Counter[Any]]:
        """Return the items that each sink must have in the end, in any order.

        `positions` limits how many items a source sends, by its name.
        """
        return evaluate(self.vertices, positions or {})

    def found(self, run: LocalRun) -> dict[str, Counter[Any]]:
        """Return the items that each sink of a run has, to compare with `expected`."""
        return {
            vertex.name: Counter(map(comparable, run[vertex.name].items))
            for vertex in self.vertices
            if vertex.kind == "sink"
        }

    def positions(self, run: LocalRun) -> dict[str, int]:
        """Return how many items each source of a run has sent."""
        return {vertex.name: run[vertex.name].position for vertex in self.vertices if vertex.kind == "source"}


@dataclass(frozen=True)
class _Stream:
    """An output port, and what is known about its items."""

    node: str
    port: str
    punctual: bool = True
    """No item is ever late here."""
    straight: bool = False
    """It has one source, and a single path from there on which items keep their order."""
    failed: bool = False
    """Its items are Failures."""


@st.composite
def sketches(
    draw: st.DrawFn, *, steps: int = 6, awaited: bool = True, wired: bool = True, idle: bool = False
) -> Sketch:
    """Make random graphs of one to three sources and up to `steps` steps, with windows and items that fail.

    `awaited` adds asynchronous sources and steps. Without `wired`, error ports get no sink, so an item that fails also
    fails the run. With `idle`, sources are idle now and then, so the expected results do not say which items are late.
    Edges hold 1 to 64 items.
    """
    vertices = []
    streams = []
    for number in range(draw(st.integers(1, 3))):
        source, stream = draw(_sources(number))
        streamed = awaited and draw(st.sampled_from([False, False, True]))  # one source in three is async
        source = replace(source, streamed=streamed, idle_after=0.004 if idle else None)
        vertices.append(source)
        streams.append(stream)
    kinds = ["map", "fail", "filter", "flat", "route", "tag", "window", "window", "unwrap"]  # windows twice as often
    if awaited:
        kinds.append("async")
    for number in range(draw(st.integers(1, steps))):
        vertex, outputs = draw(_step_after(f"step{number}", streams, kinds))
        vertices.append(vertex)
        streams += outputs
    connected = {(lead.node, lead.port) for vertex in vertices for lead in vertex.leads}
    open_ports = [stream for stream in streams if (stream.node, stream.port) not in connected]
    open_ports = [stream for stream in open_ports if wired or not stream.failed]
    # Deal the unconnected ports out to up to three sinks. A sink that gets none is left out.
    sink_count = draw(st.integers(1, max(1, min(3, len(open_ports)))))
    vertices += [
        Vertex(f"sink{n}", "sink", leads=draw(_leads(open_ports[n::sink_count], "in"))) for n in range(sink_count)
    ]
    return Sketch(tuple(vertex for vertex in vertices if vertex.leads or vertex.kind == "source"))


@st.composite
def _sources(draw: st.DrawFn, number: int) -> tuple[Vertex, _Stream]:
    """Make a source whose items are slightly out of order, and describe its output."""
    item_count = draw(st.sampled_from([40, 20, 5, 1, 0]))
    random = draw(st.randoms(use_true_random=False))
    jitters = [random.randint(0, 8) for _ in range(item_count)]
    # A Grain has a number that is unique among all sources, and an arbitrary value.
    grains = tuple(Grain(number * 1000 + index, index * 7 + jitter) for index, jitter in enumerate(jitters))
    # At these positions the source briefly has nothing to send.
    waits = draw(st.frozensets(st.integers(0, max(0, item_count - 1)), max_size=3))
    name = f"source{number}"
    if draw(st.sampled_from([3, 2, 1, 0])) == 0:  # one source in four has no event times
        return Vertex(name, "source", grains=grains, waits=waits), _Stream(name, "out", straight=True)
    times = tuple(0.25 * (index - jitter) for index, jitter in enumerate(jitters))
    # How far an item is behind the newest one before it, at most. With this much lag, no item is late.
    disorder = max((newest - time for newest, time in zip(accumulate(times, max), times, strict=True)), default=0.0)
    punctual = draw(st.booleans())
    lag = disorder + draw(st.sampled_from([0.0, 0.3])) if punctual else draw(st.sampled_from([0.0, 0.25, 0.6]))
    source = Vertex(name, "source", grains=grains, times=times, lag=lag, waits=waits)
    return source, _Stream(name, "out", punctual=lag >= disorder, straight=True)


@st.composite
def _step_after(draw: st.DrawFn, name: str, streams: list[_Stream], kinds: list[str]) -> tuple[Vertex, list[_Stream]]:
    """Make a step that reads up to three of `streams`, and describe its outputs."""
    kind = draw(st.sampled_from(kinds))
    failed = [stream for stream in streams if stream.failed]
    if kind == "unwrap" and not failed:  # "unwrap" takes the items out of Failures, and there are none yet
        kind = "fail"
    candidates = failed if kind == "unwrap" else [stream for stream in streams if not stream.failed]
    chosen = draw(st.lists(st.sampled_from(candidates), min_size=1, max_size=3, unique=True))
    if kind == "window" and not all(stream.punctual for stream in chosen):
        # Which items are late is known only on a straight path, and `streams[0]`, a source, always is one.
        chosen = [next((stream for stream in chosen if stream.straight), streams[0])]
    leads = draw(_leads(chosen, "left" if kind == "tag" else "in"))
    if kind == "tag":  # the only kind with two input ports
        leads += draw(_leads(chosen[-1:], "right"))
    # `number` varies what the node does. `size` is only for a window, and `ordered` for an async step.
    number, size, ordered = draw(st.tuples(st.integers(0, 9), st.sampled_from(_WINDOW_SIZES), st.booleans()))
    vertex = Vertex(name, kind, number, leads, size, ordered)
    return vertex, [_sent_by(vertex, port, chosen) for port in _OUTPUT_PORTS.get(kind, ("out", "error"))]


def _sent_by(vertex: Vertex, port: str, chosen: list[_Stream]) -> _Stream:
    """Describe one output port of a step whose inputs are `chosen`."""
    straight = len(vertex.leads) == 1 and chosen[0].straight and (vertex.kind != "async" or vertex.ordered)
    punctual = all(stream.punctual for stream in chosen)
    if vertex.kind == "window":
        # What a window sends is never late further on; its late items are late everywhere.
        straight = False
        punctual = port != "late"
    return _Stream(vertex.name, port, punctual, straight, failed=port == "error")


@st.composite
def _leads(draw: st.DrawFn, streams: list[_Stream], into: str) -> tuple[VertexEdge, ...]:
    """Make an edge of a random capacity from each stream to the input port `into`."""
    capacities = st.sampled_from([1, 2, 3, 7, 64])
    return tuple(VertexEdge(stream.node, stream.port, into, draw(capacities)) for stream in streams)


__all__ = ["Sketch", "sketches"]
