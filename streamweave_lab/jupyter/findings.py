"""The words in which notebooks and terminals show a diagnosis: the bottleneck, a standstill, and work that is ahead."""

from __future__ import annotations

from math import ceil
from typing import TYPE_CHECKING

from streamweave_lab.showing import duration, how_many
from streamweave_lab.status.in_flight import waiting_in

if TYPE_CHECKING:
    from streamweave_lab.status.document import NodeStatus, Status, WorkAhead

USUAL_TIMEOUT = 30.0
"""The seconds that a drain has unless it is given a limit."""

_RESERVE = 1.5
"""A time limit that is offered is so many times the estimate, because speeds vary."""


def findings(status: Status) -> list[str]:
    """Return a sentence each for the bottleneck, a standstill and a barrier that waits, as far as there are any."""
    waiting, standstill = waiting_in(status), status.standstill
    found = (status.bottleneck, standstill and standstill.sentence, waiting and waiting.sentence)
    return [sentence for sentence in found if sentence]


def marks(status: Status) -> dict[str, str]:
    """Return the nodes that `findings` are about, each with the words that mark it, such as "bottleneck"."""
    found: dict[str, str] = {}
    if waiting := waiting_in(status):
        found[waiting.ahead.node] = f"needs {duration(waiting.ahead.seconds)}"
    if status.bottleneck_node is not None:
        found[status.bottleneck_node] = "bottleneck"
    if standstill := status.standstill:
        silent = "silent" if standstill.split is None else "quiet split"
        found[standstill.source] = silent if standstill.cause == "silent source" else standstill.cause
    return found


def slots_text(node: NodeStatus) -> str:
    """Return how many slots a node uses now, such as "4 of 100 slots"; "" if it has none."""
    return "" if node.slots is None else f"{node.slots_used or 0:,} of {how_many(node.slots, 'slot')}"


def enough_seconds(ahead: WorkAhead) -> int:
    """Return a round time limit within which this work should be done."""
    return 10 * ceil(_RESERVE * ahead.seconds / 10)


def drain_warning(status: Status, timeout: float) -> str | None:
    """Return why a drain that begins now would drop items after `timeout` seconds; None if that is not expected."""
    ahead = status.to_drain
    if ahead is None or ahead.seconds <= timeout or status.state not in ("running", "paused"):
        return None
    return (
        f"items will be dropped after {timeout:g} s: {ahead.node} needs about {duration(ahead.seconds)} "
        f"for {how_many(ahead.items, 'item')}"
    )
