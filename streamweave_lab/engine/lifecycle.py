"""The states of a run and the moves between them, and a description of the barrier that a run is waiting for."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from threading import RLock
from typing import Literal

from streamweave_lab.engine.core.interfaces import BUSY
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.errors import IllegalMoveError
from streamweave_lab.status.health import ReadinessWatch


class State(Enum):
    """The state of a run."""

    CREATED = "created"
    STARTING = "starting"
    RUNNING = "running"
    PAUSED = "paused"
    DRAINING = "draining"
    SUSPENDING = "suspending"
    STOPPED = "stopped"
    FAILED = "failed"


_MOVES = {
    State.CREATED: {State.STARTING},
    State.STARTING: {State.RUNNING, State.STOPPED, State.FAILED},
    State.RUNNING: {State.PAUSED, State.DRAINING, State.SUSPENDING, State.STOPPED, State.FAILED},
    State.PAUSED: {State.RUNNING, State.DRAINING, State.SUSPENDING, State.STOPPED, State.FAILED},
    State.SUSPENDING: {State.STOPPED, State.FAILED},
    State.DRAINING: {State.STOPPED, State.FAILED},
    State.STOPPED: set[State](),
    State.FAILED: set[State](),
}


class Lifecycle:
    """Knows the state of a run, and refuses moves that are not possible."""

    def __init__(self, graph: str) -> None:
        self._graph = graph
        self.state = State.CREATED
        self.over = False
        """Whether the run has ended, in whatever way."""
        self.readiness = ReadinessWatch()
        self.lock = RLock()
        """Held while the state changes together with the events about it, so that other threads see both or neither."""

    def move(self, to: State, verb: str) -> None:
        """Change the state. Raises: IllegalMoveError, which names the user's action `verb`, such as "drain"."""
        if to not in _MOVES[self.state]:
            raise IllegalMoveError(self._graph, verb, self.state.value)
        self.state = to
        self.over = to in (State.STOPPED, State.FAILED)


Purpose = Literal["checkpoint", "configuration", "suspend"]


@dataclass(frozen=True)
class PendingBarrier:
    """A barrier under way: a marker that follows the items through the graph, and that every node must meet."""

    purpose: Purpose
    since: float
    """When the barrier was sent, on the run's clock (seconds)."""
    nodes: tuple[str, ...]
    """The nodes that have work and have not met the barrier; the others only wait for these.

    If there are none, all nodes have met it and the checkpoint is being written.
    """


def busy_nodes(runners: Sequence[NodeRunner]) -> tuple[str, ...]:
    """Return the names of the busy ones among these nodes, or of all if none is busy. A runner wraps one node.

    Use this to name the nodes that hold something up. The others only wait for room, or for items from the busy ones.
    """
    busy = [runner for runner in runners if runner.activity is BUSY]
    return tuple(runner.node.name for runner in busy or runners)
