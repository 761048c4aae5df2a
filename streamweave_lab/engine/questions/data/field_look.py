"""The looks at all fields of a port's items: by a sample, or in full."""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.questions.data.flat_rows import Flattener
from streamweave_lab.engine.questions.data.look import DataLook, Effort, Seen, WatchedPort
from streamweave_lab.engine.questions.data.tally import LookTally
from streamweave_lab.engine.questions.port_listeners import outputs_by_port
from streamweave_lab.engine.questions.slices import run_at_once
from streamweave_lab.graph.items.redaction import show_item

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

_ROWS_AT_ONCE = 1000


class FieldLook(DataLook):
    """Keeps a sample of flat rows."""

    def __init__(self, run: Execution, port: str, effort: Effort) -> None:
        self._flattener = Flattener(port, run.events.texts, has_cells=bool(run.core.field_uses))
        self._tally = LookTally(is_redacted=run.graph.redact is not show_item)
        outputs = outputs_by_port(run.graph).get(port, [])
        super().__init__(run.core, [(output, self._flattener) for output in outputs], effort)

    def tallied(self, seen: Seen) -> Generator[None, None, LookTally]:
        """Return the counts of what was seen."""
        tally, self._tally = self._tally, LookTally(self._tally.is_redacted)
        tally.passed = seen.passed
        tally.seconds = seen.seconds
        tally.paths = self._flattener.paths()
        tally.has_more_fields = self._flattener.has_more_fields
        for rows in seen.rows:
            yield from tally.add(rows)
        return tally


class FullLook(FieldLook):
    """Counts every item as it passes, however much that slows the run."""

    def take(self, port: WatchedPort, items: Any) -> None:
        """Count the rows whenever enough have come. The last ones are counted as the sample."""
        rows = port.sample.rows
        for item in items:
            rows.append((1, port.row_of(item)))
            if len(rows) == _ROWS_AT_ONCE:
                run_at_once(self._tally.add(rows))
                self._tally.bound()
                rows.clear()
