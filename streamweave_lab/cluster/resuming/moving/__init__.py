"""Convert the saved state of a run for another version of its graph, for other shards, or for one event loop.

A shard is a copy of the graph that handles some of the keys. Everything here works on decoded values in memory.

Read `move.py` first.
"""

from streamweave_lab.cluster.resuming.moving.move import move_state
from streamweave_lab.cluster.resuming.moving.node_state import misplaced_nodes
from streamweave_lab.cluster.resuming.moving.saved import SavedRun, UnreadBlock, layout_of
from streamweave_lab.cluster.resuming.moving.unread import UnsettledError, dropped_items

__all__ = [
    "SavedRun",
    "UnreadBlock",
    "UnsettledError",
    "dropped_items",
    "layout_of",
    "misplaced_nodes",
    "move_state",
]
