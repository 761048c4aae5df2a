"""Read the servers and the guarantees of a run's sources and sinks for its Status."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.connector_base.server import Served
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.showing import show_text
from streamweave_lab.status.delivery import ONCE, deliveries
from streamweave_lab.status.outside import Delivery, ServerStatus

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution


class Outside:
    """The sources and sinks of one run, as far as they concern other systems. From any thread."""

    def __init__(self, run: Execution) -> None:
        self._served = [(each, each.node) for each in run.core.runners if isinstance(each.node, Served)]
        self._deliveries: tuple[list[str], dict[str, Delivery]] | None = None
        """The last that were found, and what the nodes with a server promised then. No other promise changes."""

    def servers(self, run: Execution) -> dict[str, ServerStatus]:
        """Return the server of each node that has one, by its name."""
        found = {
            state.node.name: ServerStatus(
                show_text(run.secrets.hide(str(node._server_now))),
                None if state.ended or run.lifecycle.over else node._is_reachable,
            )
            for state, node in self._served
            if node._server_now is not None  # it may be in a configuration that the node has not got yet
        }
        away = {each.address for each in found.values() if each.is_reachable is False}
        for state, _ in self._served if away else ():
            server = found.get(state.node.name)
            if server and server.is_reachable and server.address in away and isinstance(state.node, Sink):
                found[state.node.name] = ServerStatus(server.address)  # its last write may be long ago
        return found

    def deliveries(self, run: Execution) -> dict[str, Delivery]:
        """Return the Delivery of each source and sink, by its name."""
        now = [_promise(state.node) for state, _ in self._served]
        if (known := self._deliveries) is None or known[0] != now:
            ends = (each.node for each in run.core.runners if isinstance(each.node, Source | Sink))
            promised = {node.name: _promise(node) for node in ends}
            self._deliveries = known = now, deliveries(run.graph, promised, has_store=run.checkpoints is not None)
        return known[1]


def _promise(node: Node) -> str:
    if isinstance(node, Source) and not isinstance(node, Served):  # a user's source may mean something else by the name
        return ONCE if node._goes_back() else "at most once"
    return show_text(getattr(node, "guarantee", ONCE))
