"""Keep examples of the items that nodes refused. They are kept as text, so no item, batch or frame stays alive."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf
from pathlib import PurePath
from typing import Any, NamedTuple

from streamweave_lab.clock import Clock
from streamweave_lab.engine.core.failures.error_kinds import ErrorKind
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.code.generated import GENERATED
from streamweave_lab.status.document import RefusalStatus, RefusedItem
from streamweave_lab.status.shards.refusals import EXAMPLES, merged

_CALLERS = (
    GENERATED,
    *(str(PurePath(__file__).parents[2] / package) for package in ("engine", "operators", "graph/fields")),
)
"""A built-in function such as `int` has no line, so its errors seem to come from whichever loop here has called it."""


class _Kept(NamedTuple):
    traceback: str | None = None
    examples: tuple[RefusedItem, ...] = ()
    at: float = -inf


class RefusalExamples:
    """For each node and kind of error: the first traceback, and a few recent items."""

    def __init__(self, texts: ItemTexts, clock: Clock) -> None:
        self._texts, self._clock = texts, clock
        self._kept: dict[tuple[str, ErrorKind], _Kept] = {}

    def add(self, kind: ErrorKind, failures: Sequence[Failure[Any]]) -> None:
        """Keep the first failures of a node and kind, and after that one a second, because writing them is slow."""
        node, now, texts = failures[0].node, self._clock.now(), self._texts
        kept = self._kept.get((node, kind)) or _Kept(texts.traceback(failures[0].error))
        wanted = EXAMPLES - len(kept.examples) or int(now - kept.at >= 1.0)
        if wanted:
            new = [
                RefusedItem(at=self._clock.wall(), item=texts.item(f"{node}.in", f.item), error=texts.error(f.error))
                for f in reversed(failures[:wanted])
            ]
            self._kept[node, kind] = _Kept(kept.traceback, (*new, *kept.examples)[:EXAMPLES], now)

    def add_fatal(self, kind: ErrorKind, failure: Failure[Any]) -> None:
        """Keep the failure that ended the run, unless supervision has reported its kind before giving up."""
        if (failure.node, kind) not in self._kept:
            self.add(kind, (failure,))

    def status(self, node: str, counts: Mapping[ErrorKind, int]) -> tuple[RefusalStatus, ...]:
        """Return the counts of a node with their examples, the most frequent kind first. From any thread."""
        found = []
        for kind, count in dict(counts).items():
            name, file, line = kind
            traceback, examples, _ = self._kept.get((node, kind), _Kept())
            place = f"{PurePath(file).name}:{line}" if file and not file.startswith(_CALLERS) else ""
            found.append(RefusalStatus(kind=name, place=place, count=count, traceback=traceback, examples=examples))
        return merged(found)
