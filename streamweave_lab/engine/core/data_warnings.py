"""DataWarnings: what one node of a run does about doubtful data that its expressions meet.

Each node has one such object. Expressions such as `sw.col("temp")` call that of the running node, for four things:

- `warn` reports an ambiguous value, once for each message.
- `warn_of_tie` reports that shards may have changed which of two equally good items wins.
- `warn_of_zone` reports that times without a zone count as UTC, although a source has another `zone=`.
- `excuses` decides about a row that lacks a field. The field may be optional, or its name may be misspelt. If the graph
  does not show which, the row passes with a missing value, and the absence is counted. When enough rows have lacked the
  field and none has had it, or when the input ends, a warning names the field.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.graph.fields.fields import hint_for, names_in, similar_names
from streamweave_lab.graph.fields.optional import FieldPresence, presence_of
from streamweave_lab.graph.fields.source_zones import zone_given_to
from streamweave_lab.graph.items.date_formats import is_utc
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.helpers.showing import show
from streamweave_lab.status.losses import SHARD_ORDER

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner

_PATIENCE_SECONDS = 5.0
"""How long a node waits for a row with a field before it reports the name."""
_MANY_ROWS = 1000
"""So many rows without a field suggest that later rows will not have it either."""
_MANY_ROWS_ON_A_SHARD = 10
"""A shard (a copy of the graph with a part of the rows) warns at its end if so many rows have lacked a field."""


@dataclass
class _Absence:
    """A field that some rows have lacked, and that perhaps no row has."""

    since: float
    """When the first row lacked it."""
    hint: str
    """The end of the warning: similar names, or else the fields that the row has."""
    has_similar_name: bool
    row_count: int = 0
    """How many rows have lacked it."""
    readers: set[Callable[[], bool]] = field(default_factory=set)
    """For each expression that reads the field: a function that says whether it has found it in some row."""

    @property
    def is_likely_misspelt(self) -> bool:
        """Whether the name is probably wrong, even though more rows may come."""
        return self.row_count >= _MANY_ROWS or self.has_similar_name


class DataWarnings(Watcher):
    """The warnings of one node. It implements the protocol `Doubts`, by which expressions know it."""

    def __init__(self, runner: NodeRunner) -> None:
        self._runner = runner
        self._reported: set[str] = set()
        self._presence: dict[str, FieldPresence] = {}
        """By field: what the graph says about whether rows have it."""
        self._absences: dict[str, _Absence] = {}
        self._settled: set[str] = set()
        """The fields that some row has had, or that were reported."""

    def warn(self, event: str, sentence: str) -> None:
        """Report a warning, unless the node has reported this one already."""
        if sentence not in self._reported and not self._runner.node.hears_marks:  # its receiver will warn
            self._reported.add(sentence)
            self._runner.tell(event, f"{self._runner.node.name}: {sentence}", "warning")

    def warn_of_tie(self) -> None:
        """Report the node's warning in `Graph._tie_warnings` once, if it has one."""
        graph, name = self._runner.core.graph, self._runner.node.name
        if name in graph._tie_warnings:
            self._runner.tell(SHARD_ORDER, graph._tie_warnings.pop(name), "warning")

    def warn_of_zone(self, text: str) -> None:
        """Report that an expression takes times for UTC, if a source before the node was given another zone."""
        told = self._runner.core.zone_warnings  # a later node may calculate it again, when it makes rows of columns
        if self._zones_before and not self._runner.node.hears_marks and text not in told:
            told.add(text)
            source, zone = self._zones_before[0]
            self.warn(
                "data.unknown_zone",
                f"{text} takes times without a zone for UTC, although {source} has the zone {zone}; put "
                f'.dt.replace_time_zone("{zone}") before the conversion, or .dt.replace_time_zone("UTC") if they are '
                f"in UTC",
            )

    @cached_property
    def _zones_before(self) -> list[tuple[str, str]]:
        graph = self._runner.core.graph
        zones = {node.name: zone_given_to(node) for node in nodes_before(graph._whole or graph, self._runner.node.name)}
        return [(name, str(zone).removeprefix("UTC")) for name, zone in zones.items() if zone and not is_utc(zone)]

    def excuses(self, name: str, row: Any, was_found: Callable[[], bool], *, is_nested: bool) -> bool:
        """Return whether `row` may lack the field `name`, which then counts as a missing value. If not, it is an error.

        `was_found()` says whether the calling expression has found the field in some other row. `is_nested` says that
        the field is inside another field, where the graph knows nothing about it.
        """
        graph, node = self._runner.core.graph, self._runner.node
        if node.hears_marks:  # only set on a node that forwards rows to another shard, where the real node decides
            return True
        if not is_nested and name not in self._presence:
            # On a shard, `_whole` is the undivided graph; elsewhere it is None.
            self._presence[name] = presence_of(graph._whole or graph, node.name, name)
        presence = FieldPresence.UNKNOWN if is_nested else self._presence[name]
        if presence is FieldPresence.UNKNOWN and name not in self._settled:
            self._note_absence(name, row, was_found)
        return presence is not FieldPresence.IN_ALL_OR_NONE  # if all rows have the same fields, the name is wrong

    def input_ended(self) -> None:
        """Warn of the fields that no row has had.

        A node that is divided among the shards of a cluster has seen only a part of the rows, and needs more evidence.
        """
        has_seen_all = self._runner.node.name not in self._runner.core.graph._divided
        for name, absence in list(self._absences.items()):
            if has_seen_all or absence.is_likely_misspelt or absence.row_count >= _MANY_ROWS_ON_A_SHARD:
                self._settle(name)

    def _note_absence(self, name: str, row: Any, was_found: Callable[[], bool]) -> None:
        """Count a row without the field, and stop counting once it is clear whether the field exists."""
        now = self._runner.core.clock.now()
        if name not in self._absences:
            known = names_in(row)
            has_similar_name = name.partition(".")[0] in known or bool(similar_names(name, known))
            self._absences[name] = _Absence(now, hint_for(name, row), has_similar_name)
        absence = self._absences[name]
        absence.readers.add(was_found)
        absence.row_count += 1
        has_waited = now - absence.since >= _PATIENCE_SECONDS
        if was_found() or (has_waited and absence.is_likely_misspelt):
            self._settle(name)

    def _settle(self, name: str) -> None:
        """Stop watching a field, and warn if no expression has ever found it."""
        absence = self._absences.pop(name)
        self._settled.add(name)
        if not any(was_found() for was_found in absence.readers):
            sentence = f"the field {show(name, 80)} was found in no item so far, and counts as missing; {absence.hint}"
            self.warn("data.no_such_field", sentence)
