"""The parts of a run's Status that are about outside systems: servers, the items that wait there, and guarantees.

They are plain data. The engine fills them in for each source and sink, and the console and the metrics read them.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class ServerStatus:
    """The server that a source reads from, or a sink writes to."""

    address: str
    """Without a user, a password or a query."""
    is_reachable: bool | None = None
    """None before the first answer or failure, and after the node has ended. A sink knows it as of its last write.
    If the graph runs as several parallel copies (shards), it is False if one of them cannot reach the server."""


@dataclass(frozen=True)
class SplitLag:
    """How far a source is behind in one split, such as a partition of a topic."""

    name: str
    items: int | None
    """How many of its items wait outside the graph; None if that is not known."""
    seconds: float | None
    """For how long the oldest of them has waited; 0 if none waits; None if that is not known."""


@dataclass(frozen=True)
class Delivery:
    """How often an item takes effect in spite of a crash: the weakest guarantee on all paths to a node."""

    guarantee: str
    """One of "effectively once", "at least once", "at most once" and "best effort"."""
    promised: str
    """The node's own guarantee. It assumes that the run saves checkpoints, and that no error policy drops items."""
    nodes: tuple[str, ...] = ()
    """The first node that may lose items, and the first that may repeat them. Empty without a checkpoint store."""
    why: str = ""
    """Why it is not "effectively once"; empty if it is."""

    def __str__(self) -> str:
        return f"{self.guarantee}, because {self.why}" if self.why else self.guarantee
