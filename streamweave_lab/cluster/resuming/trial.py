"""Find out whether a run on workers would be refused, before it ends the earlier run of its name.

A start replaces a live run of the same name. A mistake in the new graph must not end that run for nothing. So the
starting process first tries throwaway copies of the new nodes, as they would be on each shard (a copy of the graph that
handles some of the keys).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.moving import SavedRun
from streamweave_lab.cluster.resuming.upgrade import redacted
from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.resuming.replacing.replace_run import may_be_in_use
from streamweave_lab.engine.resuming.trials.restore_trial import (
    check_configurable,
    may_be_opened_twice,
    try_node,
)
from streamweave_lab.engine.resuming.trials.source_trial import try_source
from streamweave_lab.errors import RunFailedError, ServerError, StateError, user_failure
from streamweave_lab.graph.facts import facts_of, has_own_code
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.placement import Placement, placed
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.tracebacks.masked_cause import masked_cause
from streamweave_lab.state.file_errors import is_outage


def try_nodes(plan: SpreadPlan, state: SavedRun | None, config: Config | None, *, is_on_workers_machine: bool) -> None:
    """Open, restore and configure a copy of each node, and check the sinks that begin anew. Nothing outside changes.

    On another machine than that of the workers, a node may lack its files or packages. There, only state that does not
    fit and the refusal of a source's server count as errors.

    Raises: StateError and ConfigError for what does not fit; RunFailedError for a node that cannot begin.
    """
    graph = plan.graph
    check_configurable(graph, config)
    counted_errors = BaseException if is_on_workers_machine else StateError
    for original in graph:
        name = original.name
        snapshots: Mapping[int, NodeSnapshot] = {} if state is None else state.snapshots_of(name)
        shards = plan.places[name]  # those on which the node runs
        for shard in sorted(shards):
            part = plan.parts[name][shard] if name in plan.parts else original  # a source may have a part per shard
            node = placed(part, Placement(shard, shards, epoch=0))  # the node as this shard would have it
            if isinstance(node, DestinationSink) and not snapshots:
                with _raising_only(graph, node, FileExistsError, StateError):
                    node._check_before_replacing()  # whether its `mode` refuses the output that is there
            elif shard in snapshots or shard == min(shards):  # without state, one shard stands for all
                with _raising_only(graph, node, counted_errors):
                    try_node(node, snapshots.get(shard), config)
                if shard == min(shards) and _has_untried_server(node):
                    with _raising_only(graph, node, counted_errors, ServerError):
                        try_source(node, snapshots.values(), config, runs_here=is_on_workers_machine)


def _has_untried_server(node: Node) -> bool:
    """Return whether a node is a source that may connect to a server, and that `try_node` leaves closed."""
    is_users_source = isinstance(node, Source) and has_own_code(node)
    return facts_of(node).is_live or (is_users_source and not may_be_opened_twice(node))


@contextmanager
def _raising_only(graph: Graph, node: Node, *kinds: type[BaseException]) -> Iterator[None]:
    """Raise errors of these kinds as a start would, and ignore all others.

    Also ignore an error that may pass: an outage, or a resource that the earlier run may still be using.
    """
    try:
        yield
    except user_failure() as error:
        if not isinstance(error, kinds) or may_be_in_use(error) or is_outage(error):
            return
        if isinstance(error, StateError) and not isinstance(node, DestinationSink):
            # The message may quote an item, so the graph's `redact` is applied to it.
            raise redacted(error, graph) from error.__cause__
        cause = masked_cause(error, hide_undeclared)
        raise RunFailedError(graph.name, node.name, None, error, error_shown=graph.error_shown(error)) from cause
