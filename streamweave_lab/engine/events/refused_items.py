"""Keep examples of the items that nodes have *refused*, that is, for which a node's code has raised an error.

The Status shows them with each node. Errors are grouped by *kind*: the name of their class, and the user's line that
led to them. Examples are kept as text, so that no item, batch or frame stays alive.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf
from pathlib import PurePath
from typing import Any, NamedTuple

from streamweave_lab.engine.core.failures.error_kinds import ErrorKind
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.code.generated import GENERATED
from streamweave_lab.helpers.clock import Clock
from streamweave_lab.helpers.installation import PACKAGE_FOLDER
from streamweave_lab.status.document import RefusalStatus, RefusedItem
from streamweave_lab.status.shards.refusals import EXAMPLES, merged

_OUR_CALLING_CODE = (
    GENERATED,
    *(str(PACKAGE_FOLDER / folder) for folder in ("engine", "operators", "graph/fields")),
)
"""Prefixes of the files that call users' functions. They are not shown as the place of an error.

A built-in function such as `int` has no line, so its errors seem to come from whichever of these files has called it.
"""


class _Samples(NamedTuple):
    """The samples of one kind of error in one node."""

    traceback: str | None = None
    examples: tuple[RefusedItem, ...] = ()
    """The newest first."""
    added_at: float = -inf
    """When the newest was added, in seconds of the monotonic clock."""


class RefusalExamples:
    """For each node and kind of error: the first traceback, and a few recent items."""

    def __init__(self, texts: ItemTexts, clock: Clock) -> None:
        self._texts = texts
        """Turns items, errors and tracebacks into the text that may be shown."""
        self._clock = clock
        self._samples: dict[tuple[str, ErrorKind], _Samples] = {}
        """By the name of the node and the kind of error."""

    def add(self, kind: ErrorKind, failures: Sequence[Failure[Any]]) -> None:
        """Keep the first failures of a node and kind, and after that one a second, because making texts is slow."""
        node, now = failures[0].node, self._clock.now()
        samples = self._samples.get((node, kind)) or _Samples(self._texts.traceback(failures[0].error))
        if len(samples.examples) < EXAMPLES:
            wanted = EXAMPLES - len(samples.examples)
        elif now - samples.added_at >= 1.0:
            wanted = 1
        else:
            return
        new = [self._as_example(failure) for failure in reversed(failures[:wanted])]
        self._samples[node, kind] = _Samples(samples.traceback, (*new, *samples.examples)[:EXAMPLES], now)

    def add_fatal(self, kind: ErrorKind, failure: Failure[Any]) -> None:
        """Keep the failure that ended the run, unless the node has refused an item with this kind of error before."""
        if (failure.node, kind) not in self._samples:
            self.add(kind, (failure,))

    def status(self, node: str, counts: Mapping[ErrorKind, int]) -> tuple[RefusalStatus, ...]:
        """Return the counts of a node with their examples, the most frequent kind first. From any thread."""
        statuses = []
        for kind, count in dict(counts).items():  # a copy, because the run's thread may add kinds
            name, file, line = kind
            samples = self._samples.get((node, kind), _Samples())
            is_users_file = file and not file.startswith(_OUR_CALLING_CODE)
            place = f"{PurePath(file).name}:{line}" if is_users_file else ""
            statuses.append(
                RefusalStatus(
                    kind=name, place=place, count=count, traceback=samples.traceback, examples=samples.examples
                )
            )
        return merged(statuses)  # joins those with the same class and place, and sorts them

    def _as_example(self, failure: Failure[Any]) -> RefusedItem:
        return RefusedItem(
            at=self._clock.wall(),
            item=self._texts.item(f"{failure.node}.in", failure.item),
            error=self._texts.error(failure.error),
        )
