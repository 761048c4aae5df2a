"""The types of the parts that an Execution (one run of a graph) holds: its resume, end, pause and reloads.

The classes behind the protocols import the Execution, so it knows them only by these protocols.

A run ends by a *drain*, which finishes all items and closes the windows, or by a *suspend*, which saves the open
windows for a later run. A *barrier* is a mark that carries a checkpoint or a new configuration through the graph.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar, Literal, Protocol

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.reports import Drained
from streamweave_lab.status.document import ConfigStatus, PauseStatus

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.reconfigure.lasting import CarriedConfig
    from streamweave_lab.engine.resuming.going_back import ResumeEffect, WayBack


@dataclass(frozen=True)
class Resume:
    """The saved state from which a run resumes, and the sentences that describe it to the user."""

    id: int
    """The number of the checkpoint."""
    kept: Mapping[str, NodeSnapshot]
    """The saved state of each node that continues, by its name."""
    origin: str
    """The part of the event run.started that says where the state is from."""
    secured: bool = False
    """Whether a crash before the next checkpoint loses nothing: this one is the newest, and has the same nodes."""
    is_final: bool = False
    """Whether the earlier run ended with this checkpoint, so that nothing happened after it."""
    is_older: bool = False
    """Whether a later checkpoint was committed. Always False unless a node acts when one is committed."""
    allow_changed: bool = False
    """Whether the user insists on this resume, even if that loses state or rows."""
    has_lost_commits: bool = False
    """Whether the store has lost later commits of this shard."""
    closed: str = ""
    """A sentence saying that the earlier run closed its windows; "" if it did not, or has none."""
    differs: str = ""
    """A sentence saying how the configuration differs from the one at the checkpoint; "" if it does not."""
    gone: tuple[str, ...] = ()
    """The nodes that have saved state and are no longer in the graph."""
    changed: str = ""
    """The line that says how the graph has changed, if it was printed in the notebook already; "" otherwise."""
    why_back: str = ""
    """Why the run does not continue at the item on which the earlier one has failed, as a clause; "" otherwise."""
    way_back: WayBack | None = None
    """Set if the run goes back to a savepoint, which is a named checkpoint."""
    effects: tuple[ResumeEffect, ...] = ()
    """What becomes of output that workers have written after this state. For a savepoint, `way_back` has that."""
    damaged: tuple[str, ...] = ()
    """A sentence for each newer checkpoint that is damaged."""
    reason: str = ""
    """Why the state was saved, such as "drain" or "end"."""
    taken_at: float = 0.0
    """The wall time of the checkpoint."""
    carried: CarriedConfig | None = None
    """The configuration with the values that the earlier run was given while it ran. None for a shard."""
    later_results: Mapping[str, list[Any]] = field(default_factory=dict)
    """By Call: the results that the earlier run had got after this state, if the run goes back from there."""

    answers: Mapping[str, str] = field(default_factory=dict)
    """By each source that was asked already: why it cannot send its items since this state again; "" if it can."""
    later: Mapping[str, NodeSnapshot] | None = None
    """If a run without a store goes back: the state at the failure, or nothing if that was not kept."""

    def with_settings(self, line: str) -> str:
        """Return a line about this resume, with the settings that it keeps or cannot keep."""
        return line if self.carried is None else self.carried.added_to(line)


@dataclass(frozen=True)
class Kept:
    """The state that a failed run has kept for a resume. The event run.kept has its code and message."""

    code: Literal["item", "earlier", "nothing"]
    """Where a resume continues: at the failed item, from an earlier state, or nowhere."""
    message: str
    snapshots: Mapping[str, NodeSnapshot] | None = None
    """The state at the failed item, if that was kept."""


class Ending(Protocol):
    """A drain or a suspend that has begun."""

    verb: ClassVar[str]
    """Either "drain" or "suspend"."""
    began: float
    """Seconds on the run's monotonic clock."""
    timeout: float
    """Seconds after `began` at which the run is stopped by force."""

    def finish(self) -> None:
        """Make the report of the drain or suspend. The execution calls this when no node will be called again."""


class Draining(Ending, Protocol):
    """A drain that has begun."""

    report: Drained | None
    """None until the run has ended."""

    def phase(self) -> str:
        """Return the phase under way."""

    def hurry(self, timeout: float) -> None:
        """Shorten the time that is left to `timeout` seconds."""


class Pausing(Protocol):
    """A pause."""

    sources: tuple[str, ...]
    """The names of the sources that it holds up."""

    def status(self) -> PauseStatus:
        """Return how long the pause has lasted, and how much input has piled up meanwhile."""


@dataclass
class Reloads:
    """The results of a run's configuration changes."""

    version: int = 1
    """The number of the present version."""
    epoch: int = 0
    """The number of the barrier with which that version took effect."""
    applied: int = 0
    rejected: int = 0
    rolled_back: int = 0
    last_successful: bool | None = None
    """Whether the latest change was applied; None before the first."""
    last_at: float | None = None
    """Wall time of the last successful change."""
    status: tuple[object, ConfigStatus] | None = None
    """A cache: a key that changes with the configuration, and the ConfigStatus that was made for that key."""
    tunable: tuple[Config | None, dict[str, dict[str, float | None]]] | None = None
    """A cache: a configuration, and `Status.tunable` under it."""

    def counts(self) -> dict[str, int]:
        """Return how many changes had which result."""
        return {"applied": self.applied, "rejected": self.rejected, "rolled_back": self.rolled_back}
