"""The faults that a drill can cause on purpose, in a node or in the event loop.

`drills.begin` makes the Fault of a kind from `FAULTS`, and calls its `begin` and later its `end`, on the run's loop.

A fault works on two objects of the engine. The `core` schedules the nodes: it gives them turns, in each of which a node
takes a batch of items. The `runner` of a node carries out a turn in `step()`, which returns how many items it took. If
the runner has a gate, the core calls the gate instead. The core keeps sets of nodes as bit masks, in which `runner.bit`
stands for a node: those in `core.withheld` get no turns. `core.mark_changed` makes the core look at a node again.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.runners.gate import TurnGate
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.watchers.watcher import Process, Watcher
from streamweave_lab.errors import DrilledError, DrillRefusedError
from streamweave_lab.graph.node import Sink
from streamweave_lab.helpers.clock import VirtualClock

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import ScheduledCall
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.local_run import LocalRun
    from streamweave_lab.graph.batch import Batch


class _FaultGate(TurnGate):
    """A gate that calls `take_turn` instead of the runner's `step`. It installs itself when it is made."""

    def __init__(self, runner: NodeRunner, take_turn: Callable[[], int]) -> None:
        super().__init__(runner)
        self._take_turn = take_turn

    def step(self) -> int:
        return self._take_turn()


class Fault:
    """One fault. It sets fields of a node's runner, such as its `gate`, and restores them at the end.

    `seconds` is the length of a pause or a block, and `items` is how many items fail; each kind uses at most one.

    Raises: DrillRefusedError if the node cannot have this fault.
    """

    end_drill: Callable[[], None]
    """Called by a fault that ends by itself."""

    def __init__(self, run: LocalRun, runner: NodeRunner | None, seconds: float, items: int) -> None:
        self.core = run.core
        self.seconds = seconds
        self.items = items
        self._runner = runner
        self._gate: _FaultGate | None = None

    @property
    def runner(self) -> NodeRunner:
        """The node's runner. Only the fault BlockedLoop may have no node, and then must not read this."""
        assert self._runner is not None  # noqa: S101 - `drills.begin` has checked it
        return self._runner

    def describe(self) -> str:
        """Return what the fault does, for the event `drill.began`."""
        raise NotImplementedError

    def begin(self, end_drill: Callable[[], None]) -> None:
        """Cause the fault."""
        self.end_drill = end_drill
        self.core.observers += 1  # this turns off the fast paths on which items would bypass a node's turn
        if self._runner is not None:
            self.install()

    def install(self) -> None:
        """Attach to the runner what causes the fault."""

    def end(self) -> None:
        """Let the runner work as usual again."""
        self.core.observers -= 1
        if self._gate is not None:
            self._gate.remove()
        if self._runner is not None:
            self.core.mark_changed(self._runner.bit)


class DelayFault(Fault):
    """The node pauses after each batch."""

    _timer: ScheduledCall | None = None
    """Ends the present pause; None outside a pause."""

    def describe(self) -> str:
        """Return what the fault does."""
        return f"it pauses for {self.seconds:g} s after each batch"

    def install(self) -> None:
        """Take over the node's turns."""
        self._gate = _FaultGate(self.runner, self._step)
        # A slow node usually gets its waiting batches merged into one. It would then pause too rarely to be slow.
        self._gate.joins_batches = False

    def end(self) -> None:
        """End the pause, too."""
        if self._timer is not None:
            self._timer.cancel()
        self.core.withheld &= ~self.runner.bit
        super().end()

    def pause_after(self, items: int) -> float:
        """Return how many seconds to pause after a batch of this many items."""
        return self.seconds

    def _step(self) -> int:
        """Let the node take a turn. If it took items, withhold its next turns until a timer ends the pause."""
        taken = self.runner.step()
        if taken:
            self.core.withheld |= self.runner.bit
            self._timer = self.core.host.call_at(self.core.clock.now() + self.pause_after(taken), self._end_pause)
        return taken

    def _end_pause(self) -> None:
        self._timer = None
        self.core.withheld &= ~self.runner.bit
        self.core.mark_changed(self.runner.bit)


class SlowSink(DelayFault):
    """The sink needs time for each item."""

    def __init__(self, run: LocalRun, runner: NodeRunner | None, seconds: float, items: int) -> None:
        super().__init__(run, runner, seconds, items)
        if not isinstance(self.runner.node, Sink):
            raise DrillRefusedError(f"{self.runner.node!r} is not a sink; use the drill 'delay'")

    def describe(self) -> str:
        """Return what the fault does."""
        return f"it takes {self.seconds:g} s for each item"

    def pause_after(self, items: int) -> float:
        """Return how many seconds to pause after a batch of this many items."""
        return items * self.seconds

    def _step(self) -> int:
        taken = super()._step()
        # Count the pause as working time, so that the run treats the sink like one that is really slow.
        self.runner.worked(self.pause_after(taken))
        return taken


class FailingItem(Fault, Watcher):
    """The node rejects the next items."""

    def __init__(self, run: LocalRun, runner: NodeRunner | None, seconds: float, items: int) -> None:
        super().__init__(run, runner, seconds, items)
        if not self.runner.ins:  # it has no input edges
            raise DrillRefusedError(f"{self.runner.node!r} is a source, so it receives no items")

    def describe(self) -> str:
        """Return what the fault does."""
        return f"{self.items} of its items fail"

    def install(self) -> None:
        """See each batch before the node does."""
        self.runner.attach(self)

    def end(self) -> None:
        """Restore the node's logic."""
        self.runner.detach(self)
        super().end()

    def pass_on(self, process: Process, port: str, batch: Batch) -> None:
        """Reject the first items of a batch as if the node had raised an error, and process the rest as usual."""
        failing_count = min(self.items, len(batch))  # `items` counts down the failures that are still to come
        failing, remaining = (batch, None) if failing_count == len(batch) else batch.split(failing_count)
        self.items -= failing_count
        if not self.items:
            self.end_drill()
        error = DrilledError("failing item", self.runner.node.name)
        times: Sequence[float | None] = failing.times or [None] * failing_count
        for item, time in zip(failing.items, times, strict=True):
            self.runner.reject(item, error, time)
        if remaining is not None:
            process(port, remaining)


class Crash(Fault):
    """The node's next turn raises."""

    def describe(self) -> str:
        """Return what the fault does."""
        return "its next turn raises an error"

    def install(self) -> None:
        """Take over the node's turns."""
        self._gate = _FaultGate(self.runner, self._step)

    def _step(self) -> int:
        self.end_drill()
        raise DrilledError("crash", self.runner.node.name)


class SilentSource(Fault):
    """The source sends nothing."""

    def __init__(self, run: LocalRun, runner: NodeRunner | None, seconds: float, items: int) -> None:
        super().__init__(run, runner, seconds, items)
        if not isinstance(self.runner, SourceRunner):
            raise DrillRefusedError(f"{self.runner.node!r} is not a source; use the drill 'delay'")
        self._source = self.runner

    def describe(self) -> str:
        """Return what the fault does."""
        return "it sends nothing"

    def install(self) -> None:
        """Make the source seem to have no items."""
        self._source.mute()
        self.core.mark_changed(self.runner.bit)

    def end(self) -> None:
        """Poll the source again at once."""
        self._source.unmute()
        super().end()


class BlockedLoop(Fault):
    """The event loop is blocked once, in a turn of the node if there is one."""

    def describe(self) -> str:
        """Return what the fault does."""
        return f"the event loop is blocked for {self.seconds:g} s"

    def begin(self, end_drill: Callable[[], None]) -> None:
        """Block the loop in its next turn, or in the node's."""
        super().begin(end_drill)
        if self._runner is None:
            self.core.host.call_at(self.core.clock.now(), self._block)

    def install(self) -> None:
        """Take over the node's turns."""
        self._gate = _FaultGate(self.runner, self._step)

    def _step(self) -> int:
        self._block()
        return self.runner.step()

    def _block(self) -> None:
        clock = self.core.clock
        if isinstance(clock, VirtualClock):
            clock.move_to(clock.now() + self.seconds)
        else:
            threading.Event().wait(self.seconds)  # nobody sets the event, so this sleeps
        self.end_drill()


FAULTS: dict[str, type[Fault]] = {
    "delay": DelayFault,
    "slow sink": SlowSink,
    "failing item": FailingItem,
    "crash": Crash,
    "silent source": SilentSource,
    "blocked loop": BlockedLoop,
}
