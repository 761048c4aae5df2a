"""The log that a database keeps for a source: its limit, and the words for why it grows.

A server keeps its log until a checkpoint of the run has the changes in it. At its limit it discards the log, and the
source has lost its place. Without a limit the log fills the server's disk, which harms all its other users too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from streamweave_lab.helpers.showing import byte_size
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.signals.figures import Limit

LOG = "log"
"""The name of the limit."""
FULL_RATIO = 0.5
"""Catching up takes time, in which the log still grows. So this limit counts as near much earlier than others."""
LARGE_BYTES = 1e9
"""A log without a limit is large from here on."""


def log_limits(signals: Mapping[str, Mapping[str, Any]]) -> Iterator[Limit]:
    """Yield the limit of each source whose server has one. `signals` has the fields of each node."""
    for node, fields in signals.items():
        used, most = fields["retained_log_bytes"], fields["retained_log_limit_bytes"]
        if used is not None and most is not None:
            yield Limit(LOG, used, most, "byte", node, "raise the server's max_slot_wal_keep_size")


def is_large(node: NodeStatus) -> bool:
    """Return whether a server keeps so much for a source that it should not grow further."""
    most = node.retained_log_limit_bytes
    return (node.retained_log_bytes or 0) > (LARGE_BYTES if most is None else FULL_RATIO * most)


def log_sentence(status: Status, source: NodeStatus, forecast: str = "") -> str:
    """Return what the server keeps, what that leads to, why, and the remedy. `forecast` follows the amount."""
    used, most = source.retained_log_bytes or 0, source.retained_log_limit_bytes
    text = f"{source.name} makes its server keep {byte_size(used)} of log"
    why, remedy = _why_and_remedy(status, source)
    if most is None:
        return f"{text}{forecast}; that can fill the server's disk; {why}, so {remedy}"
    return (
        f"{text}, of at most {byte_size(most)}{forecast}; beyond that, the changes are lost to this run; "
        f"{why}, so {remedy}, or raise the server's max_slot_wal_keep_size"
    )


def _why_and_remedy(status: Status, source: NodeStatus) -> tuple[str, str]:
    checkpoint, slowest = status.checkpoint, status.bottleneck_node
    if status.state == "paused":
        return "the run is paused", "resume it"
    if checkpoint is not None and checkpoint.problem:
        return "checkpoints fail, and only they release the log", "repair the store"
    if away := next((node.name for node in status.nodes if node.is_away), None):
        return f"{away} cannot reach its server", "bring that back"
    if slowest is not None and slowest != source.name:
        return f"{slowest} holds the run back", "make that faster"
    if source.is_copying:
        return "it still copies the table", "write less to the database until that is done"
    if checkpoint is not None and checkpoint.every is None:
        return "only checkpoints release the log", "give the run a checkpoint_every="
    return "no node holds the run back", "look for a long transaction or a flood of writes in the database"
