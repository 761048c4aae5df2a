"""Move the saved state of a run to another version of its graph, to other shards, or to one loop."""

from streamweave_lab.cluster.moving.move import moved
from streamweave_lab.cluster.moving.node_state import misplaced
from streamweave_lab.cluster.moving.saved import SavedRun, layout_of
from streamweave_lab.cluster.moving.unread import UnsettledError, is_settled, without_a_way

__all__ = ["SavedRun", "UnsettledError", "is_settled", "layout_of", "misplaced", "moved", "without_a_way"]
