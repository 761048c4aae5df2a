"""Links between a run and its *successor*: the newer run of the same name that continues from its state.

When a cell is run again with `start(resume=True)`, open charts and tables of the earlier run shall move to the new one.
They subscribe to its Succession. If there is no store, the state itself waits in a HandedOverState in between.
"""

from __future__ import annotations

from collections.abc import Callable
from threading import Lock
from typing import TYPE_CHECKING, Any, NamedTuple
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


class EarlierState(NamedTuple):
    """The state with which a failed run without a store had begun, and what it means to go back there."""

    cut: Cut
    """It has no snapshots if the run had begun anew."""
    repeats: str
    """A clause such as "repeats 120 items of rows"."""
    harm: str
    """A clause that says which items would be lost or doubled; "" if none would."""

    @property
    def refusal(self) -> str:
        """Why a resume does not go back by itself, and the choices."""
        return (
            f"the state from which that run began is kept, but {self.harm}; pass allow_changed=True to go back to it "
            f"all the same, or start without resume= to begin anew"
        )


class Left(NamedTuple):
    """The state that a run leaves for the next run with the same name."""

    cut: Cut | None
    """The last snapshots of all its nodes; None if they are in a store, or could not be taken."""
    succession: Succession
    earlier: EarlierState | None = None
    """Set if it has failed and has no store."""
    discard: Callable[[], str] | None = None
    """If it has kept its state at a failed item: counts that as dropped, and returns words for it."""


class UnsavedResults(NamedTuple):
    """The results of a run's Calls, if it has ended without saving them."""

    store: str
    checkpoint: int | None
    """The newest one in that store."""
    by_node: dict[str, list[Any]]


class HandedOverState:
    """Holds what a run has left in memory, until another has begun with it or without it.

    So a start that fails after the earlier run has ended loses nothing: the next one finds the state here.
    """

    left: Left | None = None
    results: UnsavedResults | None = None
