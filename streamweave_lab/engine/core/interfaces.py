"""The types that the core of a run shares with its node runners and with its host.

The core is the scheduler that gives nodes their turns, one batch at a time. Its `Host` owns the event
loop, calls the core, and gets back a `Fact` for each thing that it must act on. Each node has a runner, which sees the
core only through the protocol `Turns`; that avoids an import cycle.

A barrier is a marker that travels from the sources through all nodes, to take a checkpoint, change the configuration or
end the run. Its number is its epoch.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from typing import TYPE_CHECKING, Any, Protocol

from streamweave_lab.engine.core.event_time.watermarks import InputFrontier
from streamweave_lab.engine.core.failures.clean_ups import CleanUps
from streamweave_lab.engine.core.failures.error_kinds import OTHER_ERRORS, ErrorKind
from streamweave_lab.engine.core.failures.failed_stacks import FailedFrames
from streamweave_lab.graph.batch import Barrier, Failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.clock import Clock, HeldClock
from streamweave_lab.operators.exact_time import Grid

if TYPE_CHECKING:
    from streamweave_lab.engine.core.admission import SourceAdmission
    from streamweave_lab.engine.core.failures.restarts import Restarts


NO_ITEM: Any = object()
"""The item of a failure that is not about one item. None will not do, because None is an item like any other."""


class Activity(IntEnum):
    """What a node is doing. `NodeRunner.assess` derives it from the node's channels."""

    IDLE = 0
    BUSY = 1
    BLOCKED = 2


IDLE, BUSY, BLOCKED = Activity
# Reading a name of the module is faster than reading an attribute of an Enum, and the core does it for every batch.


class ScheduledCall(Protocol):
    """A call that is scheduled for later."""

    def cancel(self) -> None:
        """Cancel the call."""


class Host(Protocol):
    """The owner of the event loop, who calls the core's `take_turns`."""

    occupied: int
    """Nonzero while the host is busy. Only while it is 0 can `run_now` run new work immediately."""

    def wake(self) -> None:
        """Give the core a turn soon, because there is work or there are facts to return."""

    def run_now(self) -> None:
        """Give the core a turn now, or soon if the host is occupied."""

    def call_at(self, when: float, callback: Callable[[], None]) -> ScheduledCall:
        """Call `callback` when the core's clock shows `when`. It is never early, except by the rounding of floats."""


@dataclass(frozen=True, slots=True)
class NodeSnapshot:
    """Everything that one node needs to continue later."""

    version: int
    """The node's `state_version`."""
    state: Any
    """What the node's `snapshot` has returned."""
    marks: dict[str, Any]
    """What the engine knew about the node, such as its watermarks. It is plain data, with event times in seconds."""
    position: int | None = None
    """How many items a source had brought in."""
    pickled: bool = False
    """Whether the state may be stored with pickle."""

    def as_whole(self) -> dict[str, Any]:
        """Return the value that a checkpoint has for the node."""
        return {"state": self.state, "marks": self.marks, "position": self.position}


# --- Facts: what happened in a turn ---


@dataclass(frozen=True, slots=True)
class Reported:
    """An event for the log and the console."""

    event: str
    message: str
    level: str = "info"
    node: str | None = None
    quotes: str | None = None
    """The part of the message that quotes an error."""
    details: dict[str, Any] = field(default_factory=dict)
    """Further fields of the event, for programs."""


@dataclass(slots=True)
class ItemsRefused:
    """Items of one node left by its error port, or were dropped because supervision says so."""

    failure: Failure[Any]
    """The first of them."""
    dropped: bool
    """Whether they were dropped, instead of leaving by the error port."""
    count: int = 1
    kind: ErrorKind = OTHER_ERRORS
    """The kind of error that they all have."""
    following: tuple[Failure[Any], ...] = ()
    """The next few after the first."""


@dataclass(frozen=True, slots=True)
class BarrierMet:
    """Every node has met the barrier of `epoch`."""

    epoch: int
    snapshots: Mapping[str, NodeSnapshot] = field(default_factory=dict)
    """The snapshots that the nodes took at the barrier; empty if it asked for none."""


@dataclass(frozen=True, slots=True)
class AllEnded:
    """The last node has finished its work."""


@dataclass(frozen=True, slots=True)
class RunFailed:
    """A node failed and the run cannot continue. No node gets another turn."""

    node: str
    error: BaseException
    item: Any = NO_ITEM
    why: str = ""
    """Why supervision could not restart the node."""
    interrupts: bool = False
    """Whether the error is Ctrl-C, to be raised again when the run has ended."""


@dataclass(frozen=True, slots=True)
class LoopClosing:
    """The event loop is closing, and has cancelled the work of a node."""


Fact = Reported | ItemsRefused | BarrierMet | AllEnded | RunFailed | LoopClosing


class Turns(Protocol):
    """The members of the core that runners use. Where they refer to a node by a number, that is its index."""

    graph: Graph
    clock: Clock
    held_clock: HeldClock  # stands still while the run is paused
    host: Host
    batch_size: int | None  # None if batches adapt their size
    granularity: float | None  # windows that need watermarks end at multiples of so many seconds
    row_granularity: float | None  # the same for the `row_judging_windows`
    spares_cuts: bool  # whether only late items need the watermarks of `granularity`
    sources_open: bool  # whether the sources have begun
    paused_at: float | None
    newest_snapshots: dict[str, NodeSnapshot]  # by node: where it restarts after a failure
    grid: Grid | None  # the multiples of `granularity`
    progress: InputFrontier[int]  # the event time that all sinks have reached
    failed_frames: FailedFrames  # clears the variables of the frames that called a failed function
    clean_ups: CleanUps  # the tasks that were told to end and have not ended
    runners: list[Any]
    row_judging_windows: list[Any]  # these need no watermark to tell whether a row is late
    failing: list[Any]  # the nodes that have failed in this turn
    current: Any  # the runner whose turn it is
    turn_began: float
    observers: int  # how many profiles, drills and breakpoints are under way
    epoch: int  # of the newest barrier that the sources have sent
    paused: bool
    may_hand_over: bool  # whether its state can pass to a newer run in memory, because it has no store
    halted: bool  # whether the run has failed or was stopped
    has_kept: bool  # whether the run has failed, and its items wait for a resume
    is_whole: bool  # whether no failure has left a node in the middle of its work
    zone_warnings: set[str]  # the expressions that were reported for taking times for UTC
    final_snapshots: dict[str, NodeSnapshot]  # by node: its snapshot when it ended
    needs_final_snapshots: bool  # whether nodes take a snapshot when they end
    end_holders: int  # while it is not 0, a source without more items does not end
    awaited: Barrier  # the newest barrier that does not end the run
    suspension: Barrier | None  # the last barrier of a suspend, once it is sent
    missing: set[int]  # the nodes that have not met `awaited`

    # Sets of nodes, with one bit for each.
    changed: int  # their activity must be assessed again
    runnable: int  # they may take a turn
    restarting: int  # they get no turn until they are restarted
    deferrable: int  # sinks that get no turn for a mere watermark while other nodes have work
    deferred: int  # those of them for which a watermark waits

    @property
    def restarts(self) -> Restarts:
        """Supervision, which restarts failed nodes."""

    @property
    def admission(self) -> SourceAdmission:
        """Admission, which gives the sources their credit."""

    def mark_changed(self, bits: int, *, at_once: bool = False) -> None:
        """Find out anew whether these nodes, one bit for each, can take a turn."""

    def run_downstream_now(self, source: Any) -> None:
        """Run the source's new output through idle nodes."""

    def end_of_input(self) -> Barrier:
        """Return the last barrier of a source."""

    def end_unneeded_sources(self) -> None:
        """End sources whose items no node needs."""

    def report(
        self, event: str, message: str, *, level: str = "info", node: str | None = None, quotes: str | None = None
    ) -> None:
        """Report an event."""

    def refused(self, failure: Failure[Any], kind: ErrorKind, *, dropped: bool = False) -> None:
        """Count a rejected item."""

    def fail(
        self, node: str, error: BaseException, item: Any = NO_ITEM, why: str = "", *, is_whole: bool = False
    ) -> None:
        """Fail the run. With `is_whole`, no node is left in the middle of its work."""

    def fail_cancelled(self, node: str, error: BaseException, *, loop_is_closing: bool) -> None:
        """Fail the run because a node's work was cancelled."""

    def barrier_passed(self, node: int, epoch: int) -> None:
        """Note that a node has met a barrier."""

    def node_ended(self, node: int) -> None:
        """Note that a node has ended."""

    def take_snapshot(self, runner: Any) -> None:
        """Take the snapshot of a node at a barrier."""

    def take_snapshot_before_closing(self, runner: Any) -> None:
        """Take the snapshot of a node that ends before the others, if a newer run may ask for its state."""

    def take_final_snapshot(self, runner: Any) -> None:
        """Take the snapshot of a node that ends."""
