"""Keep a node's first items as they came, so that a resume after a failure does not get what the failed code has left.

Only a copy from before the call can show whether the user's code has changed its item. Copying every item would slow
each run for the sake of the few that fail. So the copies end after `FIRST_ITEMS`, and a later failure gets a warning.
"""

from __future__ import annotations

from itertools import chain
from typing import Any

from streamweave_lab.graph.copying.imprints import Imprint
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.operators.deep_copies.originals import MAX_WORK, imprint_of_items

FIRST_ITEMS = 1000
_SAMPLED_TUPLES = 8


class FirstItems:
    """The records of one node. Unless it `overlaps` its batches, as a node that awaits does, only the last is kept."""

    def __init__(self, *, overlaps: bool) -> None:
        self._overlaps = overlaps
        self._work_left = MAX_WORK
        self.room = FIRST_ITEMS
        """How many more items are recorded. Below 0 it counts the items since then."""
        self.records: list[tuple[list[Any], Imprint]] = []

    def note(self, items: Any) -> bool:
        """Record a batch that the node is about to get. Return whether later batches are still of interest."""
        if not self._overlaps:
            self.records.clear()
        first = items[: max(0, self.room)] if type(items) is list else []  # columns never change
        if self._work_left > 0 and not _seem_constant(first):
            imprint = imprint_of_items(first, self._work_left)
            self._work_left -= imprint.work
            self.records.append((first, imprint))
        is_needed = self.room > -FIRST_ITEMS  # calls for the last recorded items may go on for a while
        self.room -= len(items)
        return is_needed

    def originals(self) -> dict[int, Any]:
        """Return the recorded items as they were, by the id of each."""
        originals: dict[int, Any] = {}
        for items, imprint in reversed(self.records):  # an item that has come twice gets its first record
            is_unchanged = imprint.is_complete and imprint.matches(items)
            known = items if is_unchanged else ()
            if self._overlaps or not is_unchanged:  # a call in a thread may yet change its item
                known = imprint.copy(otherwise=known)
            originals.update(zip(map(id, items), known, strict=False))
        return originals


def _seem_constant(items: list[Any]) -> bool:
    """Return whether the items are scalars, or tuples of which the first few have only scalars.

    A later tuple that can change after all then has no copy, and gets the warning.
    """
    kinds = set(map(type, items))
    if all(issubclass(kind, tuple) and not kind.__dictoffset__ for kind in kinds):
        kinds = set(map(type, chain.from_iterable(map(tuple.__iter__, items[:_SAMPLED_TUPLES]))))
    return kinds <= SCALARS
