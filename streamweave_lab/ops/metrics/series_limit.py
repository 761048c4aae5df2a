"""Limit the series in the metrics: beyond a number of ports, nodes are combined, and sums stay right."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from weakref import WeakSet

from streamweave_lab.engine.any_run import AnyRun
from streamweave_lab.errors import ConfigError
from streamweave_lab.status.document import Status
from streamweave_lab.status.lag import OTHERS
from streamweave_lab.status.metrics import FAMILIES, GRAPH, Family, Fold, Labels

VARIABLE = "STREAMWEAVE_METRICS_PORTS"

PORTS = 1000
"""Ports that have series of their own, unless STREAMWEAVE_METRICS_PORTS says otherwise."""

FOLDED = Family(
    "metrics_folded_nodes", "gauge", f"Nodes combined as {OTHERS}, because the graph has too many ports.",
    GRAPH, lambda _: (), "{node}",
)  # fmt: skip

_FOLD: dict[Fold, Callable[[float, float], float]] = {"sum": lambda a, b: a + b, "min": min, "max": max}

Series = dict[Labels, float]


def port_limit(environ: Mapping[str, str] = os.environ) -> int:
    """Return the limit that STREAMWEAVE_METRICS_PORTS sets, or PORTS. Raises: ConfigError if it is not above 0."""
    given = environ.get(VARIABLE, "").strip()
    if not given:
        return PORTS
    if not given.isdecimal() or int(given) < 1:
        raise ConfigError(f"environment {VARIABLE}", (f"{given!r} is not a number of ports; use 1 or more",))
    return int(given)


def measured(status: Status, limit: int = PORTS) -> Iterator[tuple[Family, Series]]:
    """Yield every metric that has a number in this Status, with its series."""
    folded = _folded_nodes(status, limit)
    for family in FAMILIES:
        if series := _series(family, family.read(status), folded):
            yield family, series
    yield FOLDED, {(status.graph,): len(folded)}


_REPORTED: WeakSet[object] = WeakSet()


def report_folded(run: AnyRun, status: Status, limit: int) -> None:
    """Emit one event for a run if some of its nodes are combined in the metrics."""
    folded = _folded_nodes(status, limit)
    if folded and run not in _REPORTED:
        _REPORTED.add(run)
        message = (
            f"metrics for {len(folded)} of {len(status.nodes)} nodes are combined as {OTHERS}, because only {limit} "
            f"ports have series of their own; set {VARIABLE} to change that"
        )
        run._tell("metrics.folded", message, "warning")


def _folded_nodes(status: Status, limit: int) -> frozenset[str]:
    """Return the nodes to combine: all that have no room after the first ones of the graph.

    So they are the same at each scrape and in every metric. A node is never split.
    """
    left, folded = limit, []
    for node in status.nodes:
        ports = len(node.items_in) + len(node.items_out)
        if node.role == "source" and "error" in node.items_out:
            ports -= 1  # for items without an event time, so nearly always silent
        if ports <= left:
            left -= ports
        else:
            folded.append(node.name)
    return frozenset(folded)


def _series(family: Family, rows: Iterable[tuple[Labels, float | None]], folded: frozenset[str]) -> Series:
    series: Series = {}
    for labels, number in rows:
        if number is None:
            continue
        is_folded = bool(folded) and bool(labels[1:2]) and labels[1] in folded
        under = _folded_labels(family, labels) if is_folded else labels
        if under is None:
            continue
        if under in series and family.fold is not None:
            number = _FOLD[family.fold](series[under], number)
        series[under] = number
    return series


def _folded_labels(family: Family, labels: Labels) -> Labels | None:
    """Return the labels for a combined node; None if numbers of this metric cannot be combined."""
    if "node_id" not in family.labels:
        return labels
    if family.fold is None:
        return None
    combined = {"node_id": OTHERS, "port": OTHERS, "partition": OTHERS}
    return tuple(combined.get(name, value) for name, value in zip(family.labels, labels, strict=True))


__all__ = ["FOLDED", "OTHERS", "PORTS", "VARIABLE", "measured", "port_limit", "report_folded"]
