"""Plan: a graph while it is drawn, together with the rows that plain Python expects on each of its edges."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any

import streamweave_lab as sw
from tests.random_graphs.model import Row
from tests.random_graphs.scales import Scale


@dataclass(frozen=True)
class Stream:
    """Output ports, and the rows that they send together."""

    ports: list[Any]
    rows: list[Row]

    def __add__(self, other: "Stream") -> "Stream":
        return Stream(self.ports + other.ports, self.rows + other.rows)


@dataclass(frozen=True)
class Output:
    """What a sink must hold in the end, in any order, and how to get what it holds from the last run."""

    expected: list[Row]
    read: Callable[[Any], Iterable[tuple[Any, ...]]]


class Plan:
    """No choice may depend on the rows, so that the same seed with `positions` gives the same graph."""

    def __init__(self, seed: str, scale: Scale, folder: Path, positions: Mapping[str, int] | None = None) -> None:
        self.seed, self.scale, self.folder = seed, scale, folder
        self.positions = positions or {}
        """After how many rows a drain has ended each source."""
        self.dice = Random(seed)
        self.keys = self.one_of(*scale.keys)
        self.span = self.one_of(20, 40, 200)
        """The seconds of event time that the longest sources cover."""
        self._capacities = self.one_of(scale.capacities, (None,))
        self._paths: list[Any] = []
        self.nodes: dict[str, str] = {}
        """What was chosen for each node, for people."""
        self.outputs: dict[str, Output] = {}
        self.supervise: dict[str, sw.Supervision] = {}
        self.refusals: dict[str, int] = {}
        """How many items each supervised node must count as lost."""
        self.partly_late: set[str] = set()
        """The windows for which a row may be partly late."""
        self.tunings: list[tuple[str, dict[str, Any]]] = []
        """Nodes and new arguments for them that change no result."""
        self.can_drain = True
        """Whether the position of each source says which rows it has sent."""
        self.work = 0
        """About how many items all edges carry."""

    def one_of(self, *choices: Any) -> Any:
        return self.dice.choice(choices)

    def chance(self, share: float) -> bool:
        return self.dice.random() < share

    def name(self, kind: str, *choices: object) -> str:
        """Return the name for a new node."""
        name = f"{kind}_{len(self.nodes):02}"
        self.nodes[name] = ", ".join(map(str, choices))
        return name

    def link(self, stream: Stream, target: Any) -> None:
        """Lead a stream to a node or an input port."""
        self.work += len(stream.rows)
        for port in stream.ports:
            path, capacity = port >> target, self.one_of(*self._capacities)
            self._paths.append(path.capacity(capacity) if capacity else path)

    def through(self, stream: Stream, node: Any, rows: list[Row] | None = None) -> Stream:
        """Lead a stream through a node, which must send `rows`, or else the same rows."""
        self.link(stream, node)
        return Stream([node.out], stream.rows if rows is None else rows)

    def mapped(self, stream: Stream, f: Callable[[Any], Any]) -> Stream:
        """Add a Map that gives the items the form of the stream's rows."""
        return self.through(stream, sw.Map(self.name("map"), f))

    def graph(self) -> sw.Graph:
        return sw.Graph("random", *self._paths, supervise=self.supervise)

    def describe(self) -> list[str]:
        edges = [f"{edge}, capacity {edge.capacity or 'as usual'}" for edge in self.graph().edges]
        nodes = [f"{name}: {choices}" for name, choices in self.nodes.items() if choices]
        return [*edges, *nodes, *(f"{name}: {how}" for name, how in self.supervise.items())]
