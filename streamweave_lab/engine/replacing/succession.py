"""Links between a run and its *successor*: the newer run of the same name that continues from its state.

When a cell is run again with `start(resume=True)`, open charts and tables of the earlier run shall move to the new one.
They subscribe to its Succession. If there is no store, the state itself waits in a HandedOverState in between.
"""

from __future__ import annotations

from collections.abc import Callable
from threading import Lock
from typing import TYPE_CHECKING, Any
from weakref import ref

from streamweave_lab.errors import user_failure

if TYPE_CHECKING:
    from streamweave_lab.engine.checkpoints.writer import Cut


class Succession:
    """Knows the successor of one run, and notifies those who wait for it. From any thread."""

    def __init__(self) -> None:
        self._lock = Lock()
        self._callbacks: list[Callable[[Any], object]] = []
        # Weak, or the first run of a notebook would keep all later ones alive.
        self._successor: ref[Any] | None = None

    @property
    def successor(self) -> Any:
        """The run that has continued; None if there is none, or nobody uses it any more."""
        return None if self._successor is None else self._successor()

    def on_successor(self, callback: Callable[[Any], object]) -> None:
        """Call `callback` with the successor when it has begun, or now if it already has."""
        with self._lock:
            run = self.successor
            if run is None:
                self._callbacks.append(callback)
                return
        callback(run)

    def continued_by(self, run: Any, blame: Callable[[str, BaseException], None]) -> None:
        """Note that `run` has begun, and call those who wait for it. `blame` reports their errors."""
        with self._lock:
            self._successor = ref(run)
            callbacks, self._callbacks = self._callbacks, []
        for callback in callbacks:
            try:
                callback(run)
            except user_failure() as error:
                blame("a view of the earlier run", error)


class HandedOverState:
    """The state that a run has handed over in memory, until another has begun with it.

    So a start that fails after the earlier run has ended loses nothing: the next one finds the state here.
    """

    def __init__(self) -> None:
        self.cut: Cut | None = None
        """The last snapshots of all nodes of that run; None if no state waits."""
        self._succession = Succession()

    def keep(self, cut: Cut, succession: Succession) -> None:
        """Keep the last snapshots of the run that has this `succession`."""
        self.cut = cut
        self._succession = succession

    def take(self) -> tuple[Cut, Succession]:
        """Return what was kept, and forget it."""
        assert self.cut is not None  # noqa: S101 - a run has begun with it
        taken = self.cut, self._succession
        self.cut = None
        self._succession = Succession()
        return taken
