"""Make the copy of a node that runs on one shard, and tell it where it is.

A graph on several workers is divided into shards: copies of the graph that each handle a part of the keys. A node can
adapt itself to its shard in three hooks, for example to write a file of its own. Each hook returns the node to use.

- `among_shards` gets all shards that have the node.
- `on_shard` gets its own shard, and is called only if there are several.
- `on_epoch` gets its shard and the epoch, which tells this copy from earlier ones on the same shard.
"""

from __future__ import annotations

from copy import copy
from typing import Any, NamedTuple, cast

from streamweave_lab.graph.node import Node


class Placement(NamedTuple):
    """Where one copy of a node runs."""

    shard: int
    shards: frozenset[int]
    """All shards that have a copy of the node."""
    epoch: int
    """How often another worker has taken the shard over."""


def placed(node: Node, placement: Placement) -> Node:
    """Return a copy of a node for its shard. The node itself is not changed."""
    shard_node: Any = copy(node)
    shard_node._placement = placement
    # `among_shards` and `on_epoch` are optional hooks, which `Node` itself does not define.
    if hasattr(shard_node, "among_shards"):
        shard_node = shard_node.among_shards(placement.shards)
    if len(placement.shards) > 1:
        shard_node = copy(shard_node.on_shard(placement.shard))
    if hasattr(shard_node, "on_epoch"):
        shard_node = copy(shard_node.on_epoch(placement.shard, placement.epoch))
    shard_node._placement = placement  # a hook may have made a new node
    return cast("Node", shard_node)
