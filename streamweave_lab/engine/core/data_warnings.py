"""Warn once of ambiguous values at a node, and decide whether a field that a row lacks is missing or misspelt."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.fields.fields import hint_for
from streamweave_lab.graph.fields.optional import Presence, presence_of
from streamweave_lab.showing import show

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner

_PATIENCE_SECONDS = 5.0
"""How long a node waits for a row with a field before it reports the name."""
_MANY = 1000
"""How many rows must lack a field before that says something about rows that are not seen yet."""
_MANY_ON_A_SHARD = 10
"""How many rows of a shard must have lacked a field at the end, for other shards to be unlikely to have it."""


@dataclass
class _Unseen:
    """A field that some rows have lacked, and perhaps all."""

    since: float
    hint: str
    lacked: int = 0
    readers: set[Callable[[], bool]] = field(default_factory=set)
    """Each says whether it has found the field in some row."""

    @property
    def is_suspect(self) -> bool:
        """Whether a part of the input is evidence enough."""
        return self.lacked >= _MANY or not self.hint.startswith("it has")


class DataWarnings:
    """The `Doubts` of one node."""

    def __init__(self, runner: NodeRunner) -> None:
        self._runner = runner
        self._said: set[str] = set()
        self._presence: dict[str, Presence] = {}
        self._unseen: dict[str, _Unseen] = {}
        self._settled: set[str] = set()
        """The fields that some row has had, or that were reported."""

    def warn(self, event: str, sentence: str) -> None:
        """Report a warning, unless the node has reported this one already."""
        if sentence not in self._said:
            self._said.add(sentence)
            self._runner.tell(event, f"{self._runner.node.name}: {sentence}", "warning")

    def excuses(self, name: str, row: Any, was_found: Callable[[], bool], *, is_nested: bool) -> bool:
        """Return whether a row may lack this field. If all rows do, its name is reported."""
        graph, node = self._runner.core.graph, self._runner.node
        if node.hears_marks:  # it only sends the row to the shard whose node decides
            return True
        if not is_nested and name not in self._presence:
            self._presence[name] = presence_of(graph._whole or graph, node.name, name)
        presence = Presence.UNKNOWN if is_nested else self._presence[name]
        if presence is Presence.UNKNOWN and name not in self._settled:
            self._note_absence(name, row, was_found)
        return presence is not Presence.IN_ALL_OR_NONE

    def input_ended(self) -> None:
        """Report the fields that no row has had. A shard has seen only a part of the rows."""
        has_seen_all = self._runner.node.name not in self._runner.core.graph._divided
        for name, unseen in list(self._unseen.items()):
            if has_seen_all or unseen.is_suspect or unseen.lacked >= _MANY_ON_A_SHARD:
                self._settle(name)

    def _note_absence(self, name: str, row: Any, was_found: Callable[[], bool]) -> None:
        now = self._runner.core.clock.now()
        if name not in self._unseen:
            self._unseen[name] = _Unseen(now, hint_for(name, row))
        unseen = self._unseen[name]
        unseen.readers.add(was_found)
        unseen.lacked += 1
        if was_found() or (now - unseen.since >= _PATIENCE_SECONDS and unseen.is_suspect):
            self._settle(name)

    def _settle(self, name: str) -> None:
        unseen = self._unseen.pop(name)
        self._settled.add(name)
        if not any(was_found() for was_found in unseen.readers):
            sentence = f"the field {show(name, 80)} was found in no item so far, and counts as missing; {unseen.hint}"
            self.warn("data.no_such_field", sentence)
