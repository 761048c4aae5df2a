"""Read for a run's Status how its sources and sinks stand with outside systems.

A node that talks to a server, such as a broker or a database, inherits from `Served`. The Status shows the server's
address, and whether it can be reached. For every source and sink it also shows a `Delivery`: what happens to items
after a crash, such as "at least once", and why. That depends on what the node promises, and on the rest of the run.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.connector_base.server import Served
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.status.delivery import ONCE, deliveries
from streamweave_lab.status.outside import Delivery, ServerStatus

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution


class Outside:
    """Reads the servers and deliveries of one run, from any thread.

    It is a part of the run, and each method is given the run again, so that no cycle keeps an ended run in memory.
    """

    def __init__(self, run: Execution) -> None:
        self._served = [(runner, runner.node) for runner in run.core.runners if isinstance(runner.node, Served)]
        """Each node with a server, and the runner that drives it."""
        self._cache: tuple[list[str], dict[str, Delivery]] | None = None
        """The last `_promise` of each node with a server, and the result for these. Other promises never change."""

    def servers(self, run: Execution) -> dict[str, ServerStatus]:
        """Return the server of each node that has one, by the node's name."""
        servers = {}
        for runner, node in self._served:
            server = node._server_now
            if server is None:  # it is in a configuration that the node has not got yet
                continue
            address = show_text(run.secrets.hide(str(server)))
            is_reachable = None if runner.ended or run.lifecycle.over else node._is_reachable  # None: not known
            servers[runner.node.name] = ServerStatus(address, is_reachable)
        unreachable = {server.address for server in servers.values() if server.is_reachable is False}
        if unreachable:
            # A sink knows only how its last write went, which may be long ago. If another node cannot reach the same
            # server, the sink's "reachable" becomes "not known".
            for name, status in servers.items():
                is_sink = isinstance(run.core.by_name[name].node, Sink)
                if is_sink and status.is_reachable and status.address in unreachable:
                    servers[name] = ServerStatus(status.address, None)
        return servers

    def deliveries(self, run: Execution) -> dict[str, Delivery]:
        """Return the Delivery of each source and sink, by the node's name."""
        served_promises = [_promise(runner.node) for runner, _ in self._served]
        if self._cache is not None:
            cached_promises, cached_deliveries = self._cache
            if cached_promises == served_promises:
                return cached_deliveries
        nodes = [runner.node for runner in run.core.runners]
        promises = {node.name: _promise(node) for node in nodes if isinstance(node, Source | Sink)}
        new_deliveries = deliveries(run.graph, promises, has_store=run.checkpoints is not None)
        self._cache = served_promises, new_deliveries
        return new_deliveries


def _promise(node: Node) -> str:
    """Return the best delivery that a source or sink can give by itself. `ONCE` is "effectively once"."""
    # Sinks and nodes with a server state their promise in the attribute `guarantee`. That is not read of a source
    # without a server, because a user's class may mean something else by that name.
    if isinstance(node, Source) and not isinstance(node, Served):
        replays_after_resume = node._goes_back()
        return ONCE if replays_after_resume else "at most once"
    return show_text(getattr(node, "guarantee", ONCE))
