"""What an execution knows of its checkpoints, its drain or suspend, its pause, and its configuration changes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.reports import Drained
from streamweave_lab.status.document import ConfigStatus, PauseStatus

if TYPE_CHECKING:
    from streamweave_lab.engine.resuming.going_back import Effect, WayBack


@dataclass(frozen=True)
class Resume:
    """What a run resumes from, and how to describe it."""

    id: int
    kept: Mapping[str, NodeSnapshot]
    told: str
    secured: bool = False
    """Whether a crash before the next checkpoint loses nothing: this one is the newest, and has the same nodes."""
    is_final: bool = False
    """Whether the earlier run ended with this checkpoint, so that nothing happened after it."""
    is_older: bool = False
    """Whether a later checkpoint was committed. Only looked up if a node acts at commits."""
    closed: str = ""
    """A sentence saying that the earlier run closed its windows; "" if it did not, or has none."""
    differs: str = ""
    """A sentence saying how the configuration differs from the one at the checkpoint; "" if it does not."""
    gone: tuple[str, ...] = ()
    """The nodes that the graph has no more."""
    changed: str = ""
    """The line that says what has changed, if the cell was told already."""
    way_back: WayBack | None = None
    """Set if the run goes back to a savepoint."""
    effects: tuple[Effect, ...] = ()
    """What happens to the rows that shards have written after this state, if it is no savepoint."""
    damaged: tuple[str, ...] = ()
    """A sentence for each newer checkpoint that is damaged."""


class Stored(Protocol):
    """The results of a run's checkpoints."""

    every: float | None
    committed: int
    failed: int
    last_id: int | None
    last_at: float | None
    problem: str | None
    positions: Mapping[str, int]

    @property
    def lost(self) -> bool:
        """Whether the store belongs to another run now."""


class Ending(Protocol):
    """A drain or a suspend under way."""

    began: float
    timeout: float

    def finish(self) -> None:
        """Make the report. The execution calls this when no node gets another turn."""


class Draining(Ending, Protocol):
    """A drain under way."""

    report: Drained | None

    def phase(self) -> str:
        """Return the phase under way."""

    def hurry(self, timeout: float) -> None:
        """Shorten the time that is left to `timeout` seconds."""


class Pausing(Protocol):
    """A pause."""

    sources: tuple[str, ...]

    def status(self) -> PauseStatus:
        """Return what the pause costs so far."""


@dataclass
class Reloads:
    """The results of a run's configuration changes."""

    version: int = 1
    """The number of the present version."""
    epoch: int = 0
    """The epoch with which it began."""
    applied: int = 0
    rejected: int = 0
    rolled_back: int = 0
    last_successful: bool | None = None
    last_at: float | None = None
    """Wall time of the last successful change."""
    status: tuple[object, ConfigStatus] | None = None
    """The last ConfigStatus, and a key that changes whenever it must be made again."""

    def counts(self) -> dict[str, int]:
        """Return how many changes had which result."""
        return {"applied": self.applied, "rejected": self.rejected, "rolled_back": self.rolled_back}


class Saving(Protocol):
    """Takes the checkpoints of a run."""

    @property
    def is_idle(self) -> bool:
        """Whether no checkpoint is being written or waited for."""

    def waits(self) -> Iterator[str]:
        """Yield a sentence for each database for which the run waits."""

    def prepare(self) -> None:
        """Take the snapshots with which the run begins, and check its sinks."""

    def begin(self) -> None:
        """Save the state before the first item, and then open the sources."""

    def end(self) -> None:
        """Save what the nodes had at their end, and then end the run."""
