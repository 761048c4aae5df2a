"""Attach listeners to the ports of a running graph, for taps, peeks and looks.

A node sends a batch by calling `put` on each channel in the list of its output port. A listener is added to that list,
and so gets every batch too. An input port has no such list: its items are seen at the output ports that feed it, when
they are sent. Without listeners, none of this costs anything.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.graph.batch import Batch
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.port import Out


class PortListener(ABC):
    """Gets the batches of a port, as if it were one more channel."""

    receiver_bit = 0
    """A real channel has the bit of the node that it wakes in the scheduler's mask. A listener wakes no node."""

    @abstractmethod
    def put(self, batch: Batch) -> None:
        """Look at a batch that is being sent, without changing it."""


def outputs_by_port(graph: Graph) -> dict[str, list[Out[Any]]]:
    """Return for each connected port, by a name such as "parse.out", the output ports at which its items are seen."""
    outputs: dict[str, dict[str, Out[Any]]] = {}
    # A shard too sees items where they are sent, because only some fields of a row may reach another shard.
    for edge in (each for each in (graph._whole or graph).edges if each.source.node.name in graph.nodes):
        source_name = repr(edge.source)
        for port_name in (source_name, repr(edge.target)):
            outputs.setdefault(port_name, {})[source_name] = edge.source
    return {port_name: list(by_name.values()) for port_name, by_name in outputs.items()}


def why_no_port(graph: Graph, port: str) -> str | None:
    """Return the text of an HTTP 404 if no edge has the port; else None."""
    if port in outputs_by_port(graph):
        return None
    return f"no edge has the port {port[:80]!r}; GET /status lists the edges"


def attach_listeners(core: Core, listeners: Iterable[tuple[Out[Any], PortListener]]) -> Callable[[], None]:
    """Give each listener the batches of its output port. Return the function that detaches them all.

    Call both on the run's event loop.
    """
    attachments: list[tuple[list[Any], PortListener]] = [
        (core.by_name[port.node.name].outs[port.name], listener) for port, listener in listeners
    ]
    core.listeners += 1  # fused chains then check whether they would hand items past a listener
    for channels, listener in attachments:
        channels.append(listener)

    def detach() -> None:
        core.listeners -= 1
        for channels, listener in attachments:
            channels.remove(listener)

    return detach
