"""Notice state that a user's node keeps in plain attributes, and that no `snapshot()` saves.

A resume or a restart would lose it in silence. So the attributes are compared with their values from when the node was
opened. A checkpoint lists those that differ, and whatever then forgets them warns.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import is_dataclass
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.engine.core.snapshots.outer_state import GLANCE
from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.graph.copying.first_values import FirstValue, first_values
from streamweave_lab.graph.copying.imprints import Imprint, is_handle, whole_imprint
from streamweave_lab.graph.copying.ownership import parts_of, users_attributes
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.typehints import signature_of

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Turns
    from streamweave_lab.engine.core.runners.base import RunnerBase


def watch_own_state(core: Turns) -> None:
    """Give each node its OwnState."""
    for runner in core.runners:
        runner.attach(OwnState(runner.node, core.graph[runner.node.name]))


def own_state_of(runner: RunnerBase) -> OwnState:
    """Return the watcher of a node's attributes."""
    return cast("OwnState", runner.watcher(OwnState))


class _Seen:
    """The value of an attribute at one moment."""

    def __init__(self, value: Any, shared: set[int]) -> None:
        self._beginning = Imprint(value, shared, max_work=GLANCE)
        self._whole = None if self._beginning.is_complete else whole_imprint({"": value}, shared, for_copies=False)

    def matches(self, value: Any, *, is_thorough: bool) -> bool:
        if is_thorough and self._whole is not None:
            return self._whole.matches({"": value})
        return self._beginning.matches(value)


class OwnState(Watcher):
    """Watches the attributes of the `node` of a run, which is a copy of `drawn`."""

    def __init__(self, node: Node, drawn: Node) -> None:
        self._node = node
        self._drawn = drawn
        self.begun: list[FirstValue] = []
        """The records that `closed` has yet to release. A built-in node has none."""
        self._at_opening: dict[str, _Seen] | None = None
        """None until the node is open, and if its user has taken care of its state."""
        self._shared: set[int] = set()
        """The ids of the objects that the program holds too. They outlive the node, so they are not its state."""

    def begin(self) -> None:
        """Record the node's first values, before it is opened."""
        if not self.begun:
            self.begun = first_values(self._node)
            for first in self.begun:
                first.begin()

    def closed(self) -> None:
        """Release the records that no later run needs, after the node was closed."""
        while self.begun:
            self.begun.pop().end(self._node)

    def watch(self) -> None:
        """Take the present values as those that any run would have, because the node is ready for its first item."""
        hooks = ("snapshot", "seek") if isinstance(self._node, Source) else ("snapshot",)
        if users_hook(self._node, hooks) is None:
            owned = {name for first in self.begun for name in first.in_use}
            given = [value for name, value in users_attributes(self._drawn).items() if name not in owned]
            self._shared = {id(value) for value in given if parts_of([value]) and type(value) is not tuple}
            self._shared.update(*(first.shared for first in self.begun))
            self._at_opening = self._look(self._values())

    def unsaved(self, *, is_thorough: bool) -> list[str]:
        """Return the attributes that have changed. Of a large one, a quick look sees the length and the beginning."""
        return [] if self._at_opening is None else self._changed_since(self._at_opening, is_thorough=is_thorough)

    def attributes(self) -> dict[str, Any]:
        """Return what `run.state_of` shows: the attributes that the run has set, and collections from `__init__`."""
        # A collection that is named like a parameter is taken for a setting, which may have secrets.
        settings = {
            name
            for kind in type(self._node).__mro__
            if issubclass(kind, Node)
            for name in signature_of(kind).parameters
        }
        drawn = users_attributes(self._drawn)
        return {
            name: value
            for name, value in users_attributes(self._node).items()
            if name not in drawn
            or drawn[name] is not value
            or (isinstance(value, dict | list | set | deque) and name.lstrip("_") not in settings)
        }

    @contextmanager
    def configuring(self) -> Iterator[None]:
        """Do not take for state what the node sets in this block. A later run sets that again."""
        gathered = self.unsaved(is_thorough=False)
        yield
        self._accept({*self.unsaved(is_thorough=False)}.difference(gathered))

    def before_restart(self) -> dict[str, _Seen]:
        """Return what the node has gathered, for `lost_in_restart`."""
        return self._look(self.unsaved(is_thorough=True))

    def lost_in_restart(self, gathered: dict[str, _Seen]) -> list[str]:
        """Return the attributes that opening the node again has reset."""
        reset = self._changed_since(gathered, is_thorough=True)
        self._accept(reset)
        return [name for name in reset if name in gathered]

    def _accept(self, names: Iterable[str]) -> None:
        if self._at_opening is not None:
            self._at_opening |= self._look(names)

    def _look(self, names: Iterable[str]) -> dict[str, _Seen]:
        values = self._values()
        return {name: _Seen(values[name], self._shared) for name in names}

    def _changed_since(self, seen: dict[str, _Seen], *, is_thorough: bool) -> list[str]:
        return [
            name
            for name, value in self._values().items()
            if name not in seen or not seen[name].matches(value, is_thorough=is_thorough)
        ]

    def _values(self) -> dict[str, Any]:
        """Return the user's attributes, without files and connections, which a node may open at its first item."""
        return {name: value for name, value in users_attributes(self._node).items() if _is_data(value)}


def _is_data(value: Any) -> bool:
    # Items of this package's classes, such as a Pane, are recorded as handles too.
    return isinstance(value, tuple) or is_dataclass(value) or not is_handle(value.__class__)


def left_by_earlier_runs(node: Node) -> list[str]:
    """Return the attributes in which the `node` of a run has found what an earlier run has gathered."""
    return [name for first in first_values(node) for name in first.names_in(node) if name in first.left_by_a_run]


def as_attributes(names: Iterable[str]) -> str:
    """Return a text such as "self.seen, self.total"."""
    return ", ".join(f"self.{name}" for name in names)
