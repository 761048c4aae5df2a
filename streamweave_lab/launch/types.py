"""The classes of higher packages that `Graph` and runs name in their annotations.

Only type checkers and documentation tools import this file, because it needs optional packages.
"""

from streamweave_lab.cluster.cluster_run import ClusterRun
from streamweave_lab.cluster.find_scheduler import Cluster
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.virtual import ShardedRun
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.tracing.trace import Trace
from streamweave_lab.http.server.access import Limits
from streamweave_lab.http.server.server import Server
from streamweave_lab.ops.config.watch import Watch
from streamweave_lab.ops.metrics.otel import Export
from streamweave_lab.state.store import Checkpoint, Store

__all__ = [
    "Checkpoint",
    "Cluster",
    "ClusterRun",
    "Export",
    "Limits",
    "LocalRun",
    "Server",
    "ShardedRun",
    "SpreadPlan",
    "Store",
    "Trace",
    "Watch",
]
