"""Read the items of a node for a chart, while its run goes on in another thread."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice, repeat, takewhile
from operator import itemgetter
from threading import Event
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.operators.reduce import TopK
from streamweave_lab.operators.sinks import Collect, Count
from streamweave_lab.operators.values.tabular import Origin
from streamweave_lab.tables.cells import Values, values_of
from streamweave_lab.tables.charts.drawing import Drawer
from streamweave_lab.tables.charts.plan import Asked, MisfitError, Plan, choose
from streamweave_lab.tables.charts.points import Points, hashable
from streamweave_lab.tables.rows import Entry, entries_of, reader_of

Column = Callable[[str], list[Any]]
"""Returns the values that some rows have under a name."""

_SAMPLE = 250
"""How many of the first rows, and of the last, decide the plan."""
_STEP = 4096
_SHORT_STEP = 500
"""The rows of one step of a node that is read again, or has keys: more entries would wake the garbage collector."""
_PAUSE = 0.0005
"""Seconds between two steps, in which the kernel's loop has Python to itself."""


def plan_for(node: Any, origin: Origin, asked: Asked) -> Plan | None:
    """Return the plan for the first and last rows of a node, or None while it has none. Raises: MisfitError."""
    if isinstance(node, Count):
        raise MisfitError("a Count keeps no items to draw; use a Collect, a Latest or a TopK")
    total, first = entries_of(node, False, _SAMPLE)
    entries = list(islice(first, _SAMPLE))
    entries += reversed(list(islice(entries_of(node, True, _SAMPLE)[1], min(_SAMPLE, max(0, total - _SAMPLE)))))
    if not entries:
        return None
    scores = [entry[0][1] for entry in entries] if isinstance(node, TopK) else []
    return choose(asked, list(map(reader_of(node, origin), entries)), history=isinstance(node, Collect), scores=scores)


class Reader:
    """Reads a node in rounds: only the new items of a Collect in this process, and every other node as a whole.

    A round can be left after any step. While a running node is read again, `drawer` keeps the round before.
    """

    used_elsewhere = 0.0
    """The CPU seconds that the last `read` took in another process."""

    def __init__(self, node: Any, origin: Origin, asked: Asked) -> None:
        self._origin, self._asked = origin, asked
        self._only_grows = isinstance(node, Collect) and not origin.copied
        self._resent = isinstance(node, Collect) and origin.resent
        self._plan: Plan | None = None
        self._planned_at = self._list = 0
        self._round: Iterator[None] | None = None
        self._is_last_round = self._has_all = False
        self.drawer: Drawer | None = None
        self.total = 0
        """How many rows the node had at the start of the round."""

    @property
    def is_repeating(self) -> bool:
        """Whether a running node is read again, for which nobody waits."""
        return self._has_all and not self._only_grows and not self._origin.ended

    def forget_round(self) -> None:
        """Drop the unfinished round, so that the next `read` starts a new one."""
        self._round = None

    def read(self, present_node: Callable[[], Any], seconds: float) -> bool:
        """Read for about `seconds`, or one step, and return whether the round is complete. Raises: MisfitError."""
        until, ended = SYSTEM_CLOCK.now() + seconds, self._origin.ended
        steps, self._round = self._round, None  # a round that fails is not continued
        if steps is None or ended != self._is_last_round:
            steps, self._is_last_round = self._one_round(present_node()), ended
        for _ in steps:
            if SYSTEM_CLOCK.now() >= until:
                self._round = steps
                return False
            Event().wait(_PAUSE)
        return True

    def _one_round(self, node: Any) -> Iterator[None]:
        """Read the node, and yield between two steps."""
        self.total, entries = entries_of(node, False, None)
        plan = self._planned(node)
        if plan is None:
            return
        drawer = self.drawer
        if not self._continues(node, plan) or drawer is None:
            points = Points(plan, self._origin.secrets, drawer.lasting_labels() if drawer else None)
            drawer = Drawer(points, self._origin.secrets.hide, bins=self._asked.bins, ranked=isinstance(node, TopK))
        if not self.is_repeating:
            self.drawer = drawer
        size = _SHORT_STEP if self.is_repeating or not isinstance(node, Collect) else _STEP
        for step, (items, column) in enumerate(self._steps(node, iter(entries), drawer.points.rows, size)):
            if step:
                drawer.take_in(self.drawer or drawer)
                yield
            drawer.points.add(len(items), column, _identities(items, plan, column) if self._resent else None)
        self.drawer, self._has_all = drawer, True

    def _continues(self, node: Any, plan: Plan) -> bool:
        """Return whether the points so far still hold. A node that was restarted has another list of items."""
        if not self._only_grows:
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

    def _steps(self, node: Any, entries: Iterator[Entry], done: int, size: int) -> Iterator[tuple[list[Any], Column]]:
        """Yield `size` items at a time, after the first `done`, and their columns as far as they may be shown."""
        read, is_open = reader_of(node, self._origin), self._origin.redact is show_item
        if isinstance(node, Collect):
            for begin in range(done, self.total, size):
                items = node.items[begin : min(begin + size, self.total)]
                yield items, _columns(_rows(items) if is_open else [read((None, None, each, None)) for each in items])
            return
        while step := list(islice(entries, size)):
            _, keys, items, ranks = (list(map(itemgetter(place), step)) for place in range(4))
            yield items, _columns(_rows(items), key=keys, rank=ranks) if is_open else _columns(list(map(read, step)))


def _rows(items: list[Any]) -> list[Values]:
    are_rows = set(map(type, items)) == {dict} and all(type(name) is str for name in items[0])
    return items if are_rows else list(map(values_of, items))


def _columns(rows: list[Values], **defaults: list[Any]) -> Column:
    def column(name: str) -> list[Any]:
        try:
            return list(map(itemgetter(name), rows))
        except KeyError:
            return [
                row.get(name, default) for row, default in zip(rows, defaults.get(name, repeat(None)), strict=False)
            ]

    return column


def _identities(items: list[Any], plan: Plan, column: Column) -> list[Any]:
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
