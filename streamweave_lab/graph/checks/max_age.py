"""Check `Graph(max_age=…)`, which says by node how old its data may be."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.helpers.showing import did_you_mean, show


def as_max_ages(graph: str, nodes: Collection[str], given: Mapping[str, Duration]) -> dict[str, float]:
    """Return the seconds for each node that is named. Raises: GraphError."""
    owner = f"graph {graph!r}"
    if not isinstance(given, Mapping):
        raise GraphError(f'{owner}: max_age= needs the names of nodes, as in {{"{[*nodes][-1]}": "2min"}}')
    for name in given:
        if name not in nodes:
            hint = did_you_mean(str(name), nodes, f"its nodes are {', '.join(nodes)}")
            raise GraphError(f"{owner}: max_age= has {show(name, 80)}, which is not the name of a node; {hint}")
    return {name: float(seconds_above_zero(owner, f"max_age of {name}", each)) for name, each in given.items()}
