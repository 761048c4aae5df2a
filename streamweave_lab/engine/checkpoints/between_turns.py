"""Take the regular checkpoints of `run_to_end()` by the real clock, without changing what the run does.

Its results must be the same each time, but the real clock falls due at another item each time. A barrier would show
where: it ends batches early, holds inputs back, and lets virtual time pass. So this sends none. Between two turns it
takes each node's snapshot together with the items that wait for it, as a failed run does, and saves them at once.

That needs a moment at which no node is in the middle of its work. A node with state that awaits its items may never
have one, and waiting items may be of a class that cannot be saved. Only then a barrier is sent after all.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from streamweave_lab.engine.checkpoints.commit_calls import NodeError
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.core.failures.stopped_state import unread_by
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.capture import capture
from streamweave_lab.engine.core.snapshots.unread import UNREAD
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.codec.codec import encode

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core

PATIENCE_SECONDS = 5.0
"""How long a checkpoint that is due waits for a good moment."""


class CutsBetweenTurns:
    """Calls `save` about `every` so many real seconds, unless `is_busy()` says that another checkpoint is under way.

    `use_barrier` asks for an ordinary checkpoint. It is None for a run without an event loop, which cannot take one.
    """

    def __init__(
        self,
        core: Core,
        every: float,
        save: Callable[[Cut], None],
        is_busy: Callable[[], bool],
        use_barrier: Callable[[], None] | None,
    ) -> None:
        self._core = core
        self._every = every
        self._save = save
        self._is_busy = is_busy
        self._use_barrier = use_barrier
        self._due = SYSTEM_CLOCK.now() + every

    def after_turn(self) -> None:
        """Take a checkpoint if one is due, and this is a good moment. The failure of a node fails the run."""
        core = self._core
        overdue = SYSTEM_CLOCK.now() - self._due
        if overdue < 0 or core.halted or core.facts or self._is_busy():
            return
        # Let the nodes finish what they can first, so that few items wait.
        if core.runnable >> len(core.sources) and overdue < min(PATIENCE_SECONDS, self._every):
            return
        if not all([runner.prepare_capture() for runner in core.runners]):  # noqa: C419 - each must prepare
            return
        unread = {} if any(map(_may_be_changing_state, core.runners)) else _unread_by_node(core)
        is_good_moment = bool(unread) and _can_be_saved(unread)
        if not is_good_moment and overdue < PATIENCE_SECONDS:
            return
        if not is_good_moment and self._use_barrier is not None:
            self._use_barrier()
        else:  # if the waiting items cannot be saved, the checkpoint fails and says so
            self._take(unread)
        self._due = SYSTEM_CLOCK.now() + self._every

    def _take(self, unread: dict[str, dict[str, list[object]]]) -> None:
        core = self._core
        try:
            snapshots = {name: _snapshot_of(runner, unread[name]) for name, runner in core.by_name.items()}
            self._save(Cut(core.graph.name, core.epoch, "interval", snapshots))
        except NodeError as failed:
            core.fail(failed.node, failed.error)


def _may_be_changing_state(runner: NodeRunner) -> bool:
    return isinstance(runner, AsyncRunner) and runner.has_half_done_state


def _unread_by_node(core: Core) -> dict[str, dict[str, list[object]]]:
    return {name: unread_by(runner) for name, runner in core.by_name.items()}


def _can_be_saved(unread: object) -> bool:
    try:
        encode(unread)
    except StateError:
        return False
    return True


def _snapshot_of(runner: NodeRunner, unread: dict[str, list[object]]) -> NodeSnapshot:
    """Return the snapshot of a node with what it has yet to process. Raises: NodeError."""
    if (final := runner.core.final_snapshots.get(runner.node.name)) is not None:
        return final
    try:
        with runner.undisturbed():
            snapshot = capture(runner)
    except user_failure() as error:
        raise NodeError(runner.node.name, error) from error
    if unread:
        snapshot.marks.update(runner.marks_of_waiting() | {UNREAD: unread})
    return snapshot
