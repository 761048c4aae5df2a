"""The nodes of random test graphs: how each kind is made, and what it must send, computed without the engine.

A random graph is described as plain data: a `Vertex` is a node, a `VertexEdge` is an edge into it, and a `Grain` is an
item. Each kind of vertex is implemented twice. `draw_node` makes a real node for the engine, and `evaluate` computes
the same with plain lists. A property test compares the two. The arithmetic on the values is arbitrary: it only makes a
lost, doubled or misrouted item change the result, and must be the same in `_NODE_FACTORIES` and `_EXPECTED_OUTPUT`.

The nodes also note which configurations each item meets, so that a test can check that it meets only one. The
engine calls a node's `configure` at the start, and at each change of the configuration.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from itertools import accumulate
from math import inf
from typing import Any, NamedTuple

from streamweave_lab.config.model import Config, live
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import In, Out
from streamweave_lab.graph.source import AsyncSource, Poll, Wait
from streamweave_lab.operators import Collect, Filter, FlatMap, Map, MapAsync, Pane, Replay, Route, Window
from streamweave_lab.operators.windows.sizes import Tumbling


class Grain(NamedTuple):
    """An item of a random graph."""

    origin: int | None
    """The number of the source's item that it was made from; None if it was made from several."""
    value: int


class NumberedConfig(Config):
    """The configuration of a random graph: only a number, so that each item can note which ones it has met."""

    number: int = live(0)


Notes = dict[int, set[int]]
"""The numbers of the configurations that each item has met, by its origin."""


@dataclass(frozen=True)
class VertexEdge:
    """An edge to a vertex: from the output port `port` of `node` to the vertex's input port `into`."""

    node: str
    port: str
    into: str
    capacity: int


@dataclass(frozen=True)
class Vertex:
    """One node of a random graph, as plain data. Its name and kind, and what differs from others of that kind."""

    name: str
    kind: str
    number: int = 0
    """Varies what the node does."""
    leads: tuple[VertexEdge, ...] = ()
    size: float = 1.0
    """Of a window, in seconds."""
    ordered: bool = True
    """Of an async step: whether it keeps the order of its items."""
    grains: tuple[Grain, ...] = ()
    """The items of a source; the following fields are for sources too."""
    times: tuple[float, ...] | None = None
    """The event times of the grains, in seconds."""
    lag: float = 0.0
    """By how many seconds the watermark stays behind the newest event time."""
    waits: frozenset[int] = frozenset()
    """The positions at which the source has nothing for 10 ms."""
    idle_after: float | None = None
    """After how many seconds without items the source counts as idle; None for never."""
    streamed: bool = False
    """Whether the source is an AsyncSource."""


# --- Making the nodes ---


def draw_node(vertex: Vertex, notes: Notes) -> Node:
    """Make the node of a vertex. It writes to `notes` which configurations its items meet."""
    return _NODE_FACTORIES[vertex.kind](vertex, notes)


def note(notes: Notes, grain: Grain, number: int) -> None:
    """Note that this grain has met the configuration with that number."""
    if grain.origin is not None:
        notes.setdefault(grain.origin, set()).add(number)


class ReplayedGrains(Replay[Grain]):
    """Replays the grains of a vertex, and waits where the vertex says so."""

    def __init__(self, vertex: Vertex, notes: Notes) -> None:
        super().__init__(
            vertex.name, list(vertex.grains), time=_time_of(vertex), lag=vertex.lag, idle_after=vertex.idle_after
        )
        self._waits = vertex.waits
        self._notes = notes

    def opened(self) -> None:
        """Start with all waits still to come."""
        super().opened()
        self._pending_waits = set(self._waits)

    def configure(self, config: Config) -> None:
        """Note this configuration for all following grains."""
        assert isinstance(config, NumberedConfig)  # noqa: S101 - start the graph with one
        self._number = config.number

    def poll(self, limit: int) -> Poll[Grain]:
        """Return the grains up to the next wait, or that wait."""
        if self.position in self._pending_waits:
            self._pending_waits.discard(self.position)
            return Wait(0.01)
        distances_to_waits = [at - self.position for at in self._pending_waits if at > self.position]
        answer = super().poll(min(limit, *distances_to_waits) if distances_to_waits else limit)
        if isinstance(answer, list):
            for grain in answer:
                note(self._notes, grain, self._number)
        return answer


class StreamedGrains(AsyncSource[Grain]):
    """Like ReplayedGrains, but as an asynchronous source."""

    def __init__(self, vertex: Vertex) -> None:
        super().__init__(vertex.name)
        self.time = _time_of(vertex)
        self.lag = vertex.lag
        self.idle_after = vertex.idle_after
        self._vertex = vertex

    def configure(self, config: Config) -> None:
        """Accept any NumberedConfig."""
        assert isinstance(config, NumberedConfig)  # noqa: S101 - start the graph with one

    def seek(self, position: int) -> None:
        """Continue from that position."""
        self.position = position

    async def stream(self) -> AsyncIterator[list[Grain]]:
        """Yield up to three grains at a time."""
        grains = self._vertex.grains
        while self.position < len(grains):
            if self.position in self._vertex.waits:
                await asyncio.sleep(0.01)
            size = 1 + self.position % 3
            batch = list(grains[self.position : self.position + size])
            self.position += len(batch)
            yield batch


def _time_of(vertex: Vertex) -> Callable[[Grain], float] | None:
    """Return the function that gives the event time of a source's grain; None if it has no times."""
    return dict(zip(vertex.grains, vertex.times, strict=True)).__getitem__ if vertex.times else None


class Tag(Node):
    """Has two input ports, and marks from which one each grain came."""

    left: In[Grain]
    right: In[Grain]
    out: Out[Grain]

    def __init__(self, vertex: Vertex, notes: Notes) -> None:
        super().__init__(vertex.name)
        self._notes = notes

    def configure(self, config: Config) -> None:
        """Note this configuration for all following grains."""
        assert isinstance(config, NumberedConfig)  # noqa: S101 - start the graph with one
        self._number = config.number

    def on_left(self, grain: Grain) -> None:
        """Send an even value."""
        note(self._notes, grain, self._number)
        self.emit(self.out, _with_value(grain, grain.value * 2))

    def on_right(self, grain: Grain) -> None:
        """Send an odd value."""
        note(self._notes, grain, self._number)
        self.emit(self.out, _with_value(grain, grain.value * 2 + 1))


def digest(pane: Pane[int, Grain]) -> Grain:
    """Return a checksum of a pane, the grains of one key in one window. It does not depend on their order."""
    return Grain(None, sum(grain.value for grain in pane.items) * 31 + int(pane.start * 4) * 7 + pane.key)


def parity(grain: Grain) -> int:
    """Return the key of windows and routes."""
    return grain.value % 2


def _with_value(grain: Grain, value: int) -> Grain:
    return Grain(grain.origin, value)


def _noting(notes: Notes, function: Callable[[Grain], Any]) -> Callable[[Grain, NumberedConfig], Any]:
    """Wrap `function` so that it notes the configuration under which it gets each grain."""

    def noting(grain: Grain, config: NumberedConfig) -> Any:
        note(notes, grain, config.number)
        return function(grain)

    return noting


def _failing(vertex: Vertex) -> Callable[[Grain], Grain]:
    """Return a function that raises for about one grain in five."""

    def fail(grain: Grain) -> Grain:
        if grain.value % 5 == vertex.number % 5:
            raise ValueError(grain.value)
        return grain

    return fail


def _awaited(vertex: Vertex, notes: Notes) -> Callable[[Grain, NumberedConfig], Any]:
    """Return an async function that sleeps for up to 3 ms, so that calls finish out of order."""

    async def work(grain: Grain, config: NumberedConfig) -> Grain:
        note(notes, grain, config.number)
        await asyncio.sleep(grain.value % 4 * 0.001)
        note(notes, grain, config.number)
        return _with_value(grain, grain.value + vertex.number)

    return work


def _unwrap(failure: Failure[Grain]) -> Grain:
    return failure.item


_NODE_FACTORIES: dict[str, Callable[[Vertex, Notes], Node]] = {
    "source": lambda vertex, notes: StreamedGrains(vertex) if vertex.streamed else ReplayedGrains(vertex, notes),
    "map": lambda vertex, notes: Map(
        vertex.name,
        _noting(notes, lambda grain: _with_value(grain, grain.value * 3 + vertex.number)),
        config=NumberedConfig,
    ),
    "fail": lambda vertex, notes: Map(vertex.name, _noting(notes, _failing(vertex)), config=NumberedConfig),
    "unwrap": lambda vertex, _: Map(vertex.name, _unwrap),
    "filter": lambda vertex, notes: Filter(
        vertex.name, _noting(notes, lambda grain: grain.value % 3 != vertex.number % 3), config=NumberedConfig
    ),
    "flat": lambda vertex, notes: FlatMap(
        vertex.name,
        _noting(notes, lambda grain: [_with_value(grain, grain.value * 10 + j) for j in range(grain.value % 3)]),
        config=NumberedConfig,
    ),
    "route": lambda vertex, _: Route(vertex.name, odd=parity),
    "tag": Tag,
    "async": lambda vertex, notes: MapAsync(
        vertex.name,
        _awaited(vertex, notes),
        concurrency=1 + vertex.number % 4,
        ordered=vertex.ordered,
        config=NumberedConfig,
    ),
    "window": lambda vertex, _: Window(vertex.name, digest, Tumbling(seconds=vertex.size), key=parity),
    "sink": lambda vertex, _: Collect(vertex.name),
}


# --- Computing what they must send ---


class ExpectedFailure(NamedTuple):
    """The part of a Failure that can be predicted: the node that raised an error, and the item."""

    node: str
    item: Any


class TimedItem(NamedTuple):
    """An item, its event time, and the last watermark before it (`ahead`).

    The item is late if that watermark, the event time that its stream has reached, is past the end of its window.
    The watermark is known only on a direct path from a source. On all other paths it is -inf: no item may be late.
    """

    item: Any
    time: float | None
    ahead: float = -inf

    def with_value(self, value: int) -> TimedItem:
        """Return the same entry with another value."""
        return self._replace(item=_with_value(self.item, value))


ByPort = dict[str, list[TimedItem]]


def evaluate(vertices: Sequence[Vertex], positions: dict[str, int]) -> dict[str, Counter[Any]]:
    """Return the items that each sink must have, in any order.

    `vertices` are in topological order. A source that is named in `positions` sends only that many of its items.
    """
    streams: dict[tuple[str, str], list[TimedItem]] = {}
    items_by_sink: dict[str, Counter[Any]] = {}
    for vertex in vertices:
        inputs: ByPort = defaultdict(list)
        for lead in vertex.leads:
            inputs[lead.into] += streams[lead.node, lead.port]
        if len(vertex.leads) > 1:  # where streams merge, the watermark before an item is not known
            inputs = {into: [entry._replace(ahead=-inf) for entry in entries] for into, entries in inputs.items()}
        if vertex.kind == "sink":
            items_by_sink[vertex.name] = Counter(entry.item for entry in inputs.get("in", []))
        elif vertex.kind == "source":
            streams[vertex.name, "out"] = _source_entries(vertex)[: positions.get(vertex.name)]
        else:
            streams.update(
                {(vertex.name, port): sent for port, sent in _EXPECTED_OUTPUT[vertex.kind](vertex, inputs).items()}
            )
    return items_by_sink


def comparable(item: Any) -> Any:
    """Return an item of a sink as `evaluate` has it."""
    return ExpectedFailure(item.node, item.item) if isinstance(item, Failure) else item


def _source_entries(vertex: Vertex) -> list[TimedItem]:
    if vertex.times is None:
        return [TimedItem(grain, None) for grain in vertex.grains]
    newest = accumulate(vertex.times, max, initial=-inf)  # the newest time before each grain, and one spare
    ahead = (before - vertex.lag for before in newest)
    return [TimedItem(*entry) for entry in zip(vertex.grains, vertex.times, ahead, strict=False)]


def _expected_of_fail(vertex: Vertex, inputs: ByPort) -> ByPort:
    fails = [entry.item.value % 5 == vertex.number % 5 for entry in inputs["in"]]
    both = list(zip(inputs["in"], fails, strict=True))
    failures = [entry._replace(item=ExpectedFailure(vertex.name, entry.item)) for entry, failed in both if failed]
    return {"out": [entry for entry, failed in both if not failed], "error": failures}


def _expected_of_tag(_: Vertex, inputs: ByPort) -> ByPort:
    left = [entry.with_value(entry.item.value * 2) for entry in inputs.get("left", [])]
    return {"out": left + [entry.with_value(entry.item.value * 2 + 1) for entry in inputs.get("right", [])]}


def _expected_of_async(vertex: Vertex, inputs: ByPort) -> ByPort:
    sent = [entry.with_value(entry.item.value + vertex.number) for entry in inputs["in"]]
    return {"out": sent if vertex.ordered else [entry._replace(ahead=-inf) for entry in sent], "error": []}


def _expected_of_window(vertex: Vertex, inputs: ByPort) -> ByPort:
    untimed = [entry for entry in inputs["in"] if entry.time is None]
    late = []
    panes = defaultdict(list)  # the items of each key in each window
    for entry in inputs["in"]:
        if entry.time is not None:
            start, end = Tumbling(seconds=vertex.size).bounds(entry.time)
            if end <= entry.ahead:
                late.append(entry)
            else:
                panes[parity(entry.item), start, end].append(entry.item)
    # The event time of a result is just before the end of its window.
    sent = [TimedItem(digest(Pane(key, start, end, items)), end - 1e-9) for (key, start, end), items in panes.items()]
    return {
        "out": sent,
        "late": late,
        "error": [TimedItem(ExpectedFailure(vertex.name, entry.item), None) for entry in untimed],
    }


_EXPECTED_OUTPUT: dict[str, Callable[[Vertex, ByPort], ByPort]] = {
    "map": lambda vertex, inputs: {
        "out": [entry.with_value(entry.item.value * 3 + vertex.number) for entry in inputs["in"]],
        "error": [],
    },
    "fail": _expected_of_fail,
    "unwrap": lambda _, inputs: {"out": [entry._replace(item=entry.item.item) for entry in inputs["in"]], "error": []},
    "filter": lambda vertex, inputs: {
        "out": [entry for entry in inputs["in"] if entry.item.value % 3 != vertex.number % 3],
        "error": [],
    },
    "flat": lambda _, inputs: {
        "out": [
            entry.with_value(entry.item.value * 10 + j) for entry in inputs["in"] for j in range(entry.item.value % 3)
        ],
        "error": [],
    },
    "route": lambda _, inputs: {
        "odd": [entry for entry in inputs["in"] if parity(entry.item)],
        "rest": [entry for entry in inputs["in"] if not parity(entry.item)],
        "error": [],
    },
    "tag": _expected_of_tag,
    "async": _expected_of_async,
    "window": _expected_of_window,
}
"""The items that a node of each kind sends on each output port, given those that came on each input port."""
