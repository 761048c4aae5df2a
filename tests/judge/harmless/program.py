"""A program as text in parts, so that it can be changed, run and shown."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple


class Call(NamedTuple):
    """The call that makes a node."""

    kind: str
    name: str
    arguments: str = ""
    is_subclass: bool = False

    def lines(self, variable: str) -> list[str]:
        arguments = ", ".join(filter(None, (repr(self.name), self.arguments)))
        if self.is_subclass:
            return [f"class My_{variable}({self.kind}): pass", f"{variable} = My_{variable}({arguments})"]
        return [f"{variable} = {self.kind}({arguments})"]

    @property
    def is_csv_without_types(self) -> bool:
        return self.kind.endswith(".CSV") and not re.search("types=|time='", self.arguments)

    def names(self, field: str | None) -> bool:
        return repr(field) in self.arguments.replace('"', "'")

    def sums_into(self, column: str | None) -> bool:
        return f"{column!r}: sw.sum(" in self.arguments.replace('"', "'")

    @property
    def has_function(self) -> bool:
        return bool(re.search(r"lambda|own\.", f"{self.kind} {self.arguments}"))

    @property
    def shows_items(self) -> bool:
        """Whether a user can look at the items that the node gets."""
        return self.has_function or self.kind in ("sw.Collect", "sw.Latest")


def node_of(port: str) -> str:
    return port.partition(".")[0]


@dataclass
class Program:
    """Nodes go by their variables, which stay when their names change."""

    family: str
    save: Callable[[Path], dict[str, Any]]
    """Saves the input in a folder, and returns the variables by which the sources get it."""
    nodes: dict[str, Call] = field(default_factory=dict)
    edges: list[tuple[str, str]] = field(default_factory=list)
    """From a port such as "rows.out" to a node, or to a port such as "join.left"."""
    supervise: dict[str, str] = field(default_factory=dict)
    before: list[str] = field(default_factory=list)
    """Statements before the run that is watched."""
    run: str = "graph.run_to_end()"
    batch: int = 256
    pause: float = 0.0
    """Seconds that every source waits after each item. Sources of files have no argument for that."""
    has_small_columns: bool = False
    """Whether a few rows travel as columns, as many rows would."""
    uses_order: set[str] = field(default_factory=set)
    """Nodes whose items depend on the order in which streams, files or shards merge before them."""

    def add(self, variable: str, kind: str, arguments: str = "") -> str:
        self.nodes[variable] = Call(kind, variable, arguments)
        return variable

    def link(self, *path: str) -> None:
        self.edges += [(port if "." in port else f"{port}.out", target) for port, target in pairwise(path)]

    def has_senders(self, node: str | None) -> bool:
        return any(node_of(target) == node for _, target in self.edges)

    def from_on(self, nodes: Iterable[str]) -> set[str]:
        """Return these nodes and all behind them."""
        found = set(nodes)
        later = {node_of(target) for source, target in self.edges if node_of(source) in found}
        return found if later <= found else self.from_on(found | later)

    @property
    def merged(self) -> set[str]:
        """The nodes at which or before which streams merge."""
        if "shards=" in self.run:
            return set(self.nodes)
        targets = [node_of(target) for _, target in self.edges]
        return self.from_on(node for node in targets if targets.count(node) > 1)

    @property
    def ends_by_itself(self) -> bool:
        return "run_to_end" in self.run

    @property
    def reads_csv(self) -> bool:
        return any(call.kind.endswith(".CSV") for call in self.nodes.values())

    def drawing(self) -> list[str]:
        """Return the lines that make `graph`."""
        lines = [line for variable, call in self.nodes.items() for line in call.lines(variable)]
        lines += ["graph = sw.Graph(", "    'judged',", *(f"    {port} >> {target}," for port, target in self.edges)]
        if policies := {self.nodes[node].name: policy for node, policy in self.supervise.items()}:
            lines.append(f"    supervise={policies},")
        return [*lines, ")"]

    def lines(self) -> list[str]:
        how = f"# batch={self.batch}, pause={self.pause}, has_small_columns={self.has_small_columns}"
        return [*self.drawing(), *self.before, how, f"run = {self.run}"]
