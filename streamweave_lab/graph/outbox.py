"""Outbox: what a node in a run can ask of the engine."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol


class Outbox(Protocol):
    """The engine's side of one node. The methods of `Node` with the same names call these."""

    rows_behind: bool
    """Whether event times may be a `BehindTime`, for nodes with `judges_rows`."""

    def send(self, port: str, items: list[Any], times: list[float] | None) -> None:
        """Send items on an output port."""

    def reject(self, item: Any, error: BaseException, time: float | None) -> None:
        """Send an item to the `error` port or, if that is not connected, leave it to supervision."""

    def late(self, items: list[Any], times: list[float]) -> None:
        """Count late items, and send them to the `late` port if that is connected."""

    def tell(self, event: str, message: str, level: str) -> None:
        """Report an event of the node."""

    def left_in_pipe(self, items: int) -> None:
        """Count items that a source which is being closed has not sent, and cannot read again."""

    def wake_at(self, when: float) -> None:
        """Call the node's `woken` at `when`, in seconds of its clock."""

    def stop_input(self) -> None:
        """End the sources that no other node needs."""

    def release_frontier(self, time: float, send_before: Callable[[], None]) -> None:
        """Promise the new frontier `time` downstream now, in the middle of a batch.

        Call this when the item that held the frontier back is gone. If `time` passes an instant at which a window needs
        an exact frontier, this calls `send_before`, which must send everything that comes before it, and then informs
        the receivers. Which items they find late does then not depend on where the batch ends.
        """


__all__ = ["Outbox"]
