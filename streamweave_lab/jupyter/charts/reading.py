"""Read the items of a node for a chart, while its run goes on in another thread."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice, takewhile
from operator import itemgetter
from threading import Event
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.graph.redaction import show_item
from streamweave_lab.jupyter.charts.drawing import Drawer
from streamweave_lab.jupyter.charts.plan import Asked, Plan, choose
from streamweave_lab.jupyter.charts.points import Points, hashable
from streamweave_lab.jupyter.tables.cells import Values, values_of
from streamweave_lab.jupyter.tables.rows import Entry, entries_of, reader_of
from streamweave_lab.operators.reduce import TopK
from streamweave_lab.operators.sinks import Collect
from streamweave_lab.operators.tabular import Origin

_SAMPLE = 250
"""How many of the first rows, and of the last, decide the plan."""
_STEP = 4096
_PAUSE = 0.0005
"""Seconds between two steps, in which the kernel's loop has Python to itself."""


def plan_for(node: Any, origin: Origin, asked: Asked) -> Plan | None:
    """Return the plan for the first and last rows of a node, or None while it has none. Raises: MisfitError."""
    total, first = entries_of(node, False, _SAMPLE)
    entries = list(islice(first, _SAMPLE))
    entries += reversed(list(islice(entries_of(node, True, _SAMPLE)[1], min(_SAMPLE, max(0, total - _SAMPLE)))))
    if not entries:
        return None
    scores = [entry[0][1] for entry in entries] if isinstance(node, TopK) else []
    return choose(asked, list(map(reader_of(node, origin), entries)), history=isinstance(node, Collect), scores=scores)


class Reader:
    """Reads only the new items of a Collect in this process, and every other node as a whole."""

    def __init__(self, node: Any, origin: Origin, asked: Asked) -> None:
        self._origin, self._asked = origin, asked
        self.only_grows = isinstance(node, Collect) and not origin.copied
        self._resent = isinstance(node, Collect) and origin.resent
        self._plan: Plan | None = None
        self._planned_at = self._list = 0
        self.drawer: Drawer | None = None
        self.total = 0
        """How many rows the node had when it was last read."""

    def read(self, node: Any, seconds: float) -> bool:
        """Read the node, and return whether all was read. A Collect is read for about `seconds` at most.

        Raises: MisfitError.
        """
        until = SYSTEM_CLOCK.now() + seconds
        self.total = entries_of(node, False, 0)[0]
        plan = self._planned(node)
        if plan is None:
            return True
        if not self._continues(node, plan):
            points, hide = Points(plan, self._origin.secrets), self._origin.secrets.hide
            self.drawer = Drawer(points, hide, bins=self._asked.bins, ranked=isinstance(node, TopK))
        assert self.drawer is not None  # noqa: S101 - it was just made if there was none
        points = self.drawer.points
        for step, (items, rows) in enumerate(self._steps(node, points.rows)):
            if step:
                Event().wait(_PAUSE)
            column = _columns(rows)
            points.add(len(rows), column, _identities(items, plan, column) if self._resent else None)
            if self.only_grows and SYSTEM_CLOCK.now() > until:
                return points.rows >= self.total
        return True

    def _continues(self, node: Any, plan: Plan) -> bool:
        """Return whether the points so far still hold. A node that was restarted has another list of items."""
        if not self.only_grows:
            return False
        before, self._list = self._list, id(node.items)
        points = None if self.drawer is None else self.drawer.points
        return points is not None and before == self._list and points.plan == plan and points.rows <= self.total

    def _planned(self, node: Any) -> Plan | None:
        """Return the plan. It is made again as long as it rests on few rows, each time that they have doubled."""
        is_weak = self._planned_at < 2 * _SAMPLE and self.total >= 2 * self._planned_at
        if self._plan is None or is_weak or (self._origin.ended and self._planned_at < min(self.total, 2 * _SAMPLE)):
            self._plan = plan_for(node, self._origin, self._asked) or self._plan
            self._planned_at = self.total
        return self._plan

    def _steps(self, node: Any, done: int) -> Iterator[tuple[list[Any], list[Values]]]:
        """Yield some items after the first `done`, and their values as far as they may be shown."""
        read = reader_of(node, self._origin)
        if not isinstance(node, Collect):
            entries: Iterator[Entry] = iter(entries_of(node, False, None)[1])
            while step := list(islice(entries, _STEP)):
                yield [], list(map(read, step))
            return
        for begin in range(done, self.total, _STEP):
            items = node.items[begin : min(begin + _STEP, self.total)]
            if self._origin.redact is not show_item:
                yield items, [read((None, None, item, None)) for item in items]
            else:
                yield (
                    items,
                    items if set(map(type, items)) == {dict} and _has_names(items[0]) else [*map(values_of, items)],
                )


def _has_names(item: dict[Any, Any]) -> bool:
    return all(type(name) is str for name in item)


def _columns(rows: list[Values]) -> Callable[[str], list[Any]]:
    def column(name: str) -> list[Any]:
        try:
            return list(map(itemgetter(name), rows))
        except KeyError:
            return [row.get(name) for row in rows]

    return column


def _identities(items: list[Any], plan: Plan, column: Callable[[str], list[Any]]) -> list[Any]:
    """Return for each result what a newer result of the same window has too: its key and its start.

    These come from the whole item, because `redact` may make two keys alike; they are never shown. Of a result that a
    later node has given other fields, only its series and its time are known.
    """
    timed = plan.x is not None and plan.scale == "time"
    drawn = list(zip(*map(column, (*plan.by, plan.x)), strict=True)) if plan.x and timed else None
    identities = []
    for place, values in enumerate(map(values_of, items)):
        if "start" in values:
            key = [values[name] for name in takewhile("start".__ne__, values)]
            identities.append(hashable((*key, values["start"], *(values.get(name) for name in plan.by))))
        else:
            identities.append(object() if drawn is None else hashable(drawn[place]))
    return identities
