"""Outbox: the interface through which a running node calls the engine.

Nodes know nothing else of the engine. When a run starts, it gives each node an Outbox as `node._outbox`. The *frontier*
of a node is the event time up to which it expects no more items; an item behind it may be *late*. A *watermark*
is the message that tells the next node how far that frontier has come.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol


class Outbox(Protocol):
    """The engine's side of one node. The methods of `Node` with the same names call these."""

    rows_behind: bool
    """Whether some incoming event times may be a `BehindTime`, which carries the watermark before its item.

    Some windows tell late items by it, and a KeyedStep which timers come first. While this is false, they ignore it.
    """

    def send(self, port: str, items: list[Any], times: list[float] | None) -> None:
        """Send items on an output port."""

    def reject(self, item: Any, error: BaseException, time: float | None) -> None:
        """Send an item to the `error` port or, if that is not connected, apply the node's policy for failures."""

    def late(self, items: list[Any], times: list[float]) -> None:
        """Count late items, and send them to the `late` port if that is connected."""

    def tell(self, event: str, message: str, level: str) -> None:
        """Report an event of the node."""

    def left_in_pipe(self, items: int) -> None:
        """Count items as lost that a closing source has read but not sent, and cannot read again, as from a pipe."""

    def wake_at(self, when: float) -> None:
        """Call the node's `woken` at `when`, in seconds of its clock."""

    def stop_input(self) -> None:
        """Note that this node needs no more items, and end the sources that no other node needs."""

    def release_frontier(self, time: float, send_before: Callable[[], None]) -> None:
        """Move the node's outgoing frontier to `time` now, in the middle of a batch.

        A node that holds items back also holds its frontier back. It calls this when the oldest such item is gone. If
        `time` passes the end of a window downstream, the engine calls `send_before`, in which the node must send all
        output that it has collected so far, and then sends the watermark. So which items are late downstream does not
        depend on where the batch ends.
        """
