"""Read the rows of a node into the points of a chart, while the node's run goes on in another thread.

A *pass* brings the points up to date. It goes in steps of some hundred or thousand rows, and `ChartReader.read` can
leave it after any step. A `Collect` in this process only appends to a list, so a pass reads just its new items. Any
other node (`Latest` and `TopK`, which keep items by key, or a copy from workers) is read as a whole in each pass.

A row is an `Entry`: (identity, key, item, rank). The node's `NodeOrigin` says whether its run has ended, and has
`redact`, the user's function that hides private data (`show_item` if there is none). A `ChartPlan` says which columns
are drawn, and how.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice, repeat, takewhile
from operator import itemgetter
from threading import Event
from typing import Any

from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.operators.contents.tabular import NodeOrigin
from streamweave_lab.tables_and_charts.cells import Values, values_of
from streamweave_lab.tables_and_charts.charts.drawing import DrawingMaker
from streamweave_lab.tables_and_charts.charts.plan import ChartPlan, MisfitError, PlotArguments, choose_plan
from streamweave_lab.tables_and_charts.charts.points import Points, hashable
from streamweave_lab.tables_and_charts.rows import Entry, entries_of, reader_of, row_count

Column = Callable[[str], list[Any]]
"""Returns the values that some rows have under a name."""

_SAMPLE = 250
"""How many of the first rows, and of the last, decide the plan."""
_STEP = 4096
"""The rows of one step through a Collect."""
_SHORT_STEP = 500
"""The rows of one step of a node that is read again, or has keys. More would trigger the garbage collector."""
_PAUSE = 0.0005
"""Seconds between two steps, in which the notebook's event loop can have the GIL."""


def plan_for(node: Any, origin: NodeOrigin, arguments: PlotArguments) -> ChartPlan | None:
    """Return the plan for the first and last rows of a node, or None while it has none. Raises: MisfitError."""
    if facts_of(node).keeps == "count":
        raise MisfitError("a Count keeps no items to draw; use a Collect, a Latest or a TopK")
    total = row_count(node)
    entries = list(islice(entries_of(node), _SAMPLE))
    from_the_end = min(_SAMPLE, max(0, total - _SAMPLE))
    entries += reversed(list(islice(entries_of(node, backwards=True), from_the_end)))
    if not entries:
        return None
    scores = []
    if facts_of(node).keeps == "best":  # the identity of its rows is (key, score)
        scores = [score for (_key, score), *_ in entries]
    return choose_plan(
        arguments, list(map(reader_of(node, origin), entries)), history=facts_of(node).keeps == "all", scores=scores
    )


class ChartReader:
    """Reads one node for one chart. The chart gets its drawings from `maker`."""

    remote_cpu_seconds = 0.0
    """The CPU seconds that the last `read` took in another process. Only a RemoteReader has any."""

    def __init__(self, node: Any, origin: NodeOrigin, arguments: PlotArguments) -> None:
        self._origin = origin
        self._arguments = arguments
        self._only_grows = facts_of(node).keeps == "all" and not origin.copied
        """Whether the node is a Collect in this process, so that a pass can continue after the last one's items."""
        self._has_corrections = facts_of(node).keeps == "all" and origin.resent
        """Whether a window before the node may send a newer result, which then replaces the older one's point."""
        self._plan: ChartPlan | None = None
        self._rows_when_planned = 0
        """How many rows the node had when the plan was made."""
        self._items_id = 0
        """The `id` of the Collect's list of items in the last pass."""
        self._unfinished_pass: Iterator[None] | None = None
        """The remaining steps of an unfinished pass."""
        self._is_final_pass = False
        """Whether the run had ended when the pass began."""
        self._has_completed_a_pass = False
        self.maker: DrawingMaker | None = None
        """Has the points to show; None before the first row. During a repeated pass it has those of the pass before."""
        self.total = 0
        """How many rows the node had at the start of the pass."""

    @property
    def is_repeating(self) -> bool:
        """Whether a whole running node is read once more. The chart has a full drawing then, so there is no hurry."""
        return self._has_completed_a_pass and not self._only_grows and not self._origin.ended

    def restart_pass(self) -> None:
        """Drop the unfinished pass, so that the next `read` starts a new one."""
        self._unfinished_pass = None

    def read(self, present_node: Callable[[], Any], seconds: float) -> bool:
        """Read for about `seconds`, but at least one step, and return whether the pass is complete.

        `present_node` returns the node as it is now; it is called when a pass begins. Raises: MisfitError.
        """
        until, ended = SYSTEM_CLOCK.now() + seconds, self._origin.ended
        steps = self._unfinished_pass
        self._unfinished_pass = None  # a pass that fails is not continued
        if steps is None or ended != self._is_final_pass:  # after the end, the final rows need a pass of their own
            steps = self._one_pass(present_node())
            self._is_final_pass = ended
        for _ in steps:
            if SYSTEM_CLOCK.now() >= until:
                self._unfinished_pass = steps
                return False
            Event().wait(_PAUSE)
        return True

    def _one_pass(self, node: Any) -> Iterator[None]:
        """Read the node, and yield between two steps."""
        self.total = row_count(node)
        entries = entries_of(node)
        plan = self._current_plan(node)
        if plan is None:
            return
        maker = self.maker
        if not self._can_append(node, plan) or maker is None:
            # Begin anew. The numbering of the old labels may be reused, to save building it again.
            points = Points(plan, self._origin.secrets, maker.reusable_labels() if maker else None)
            maker = DrawingMaker(
                points, self._origin.secrets.hide, bins=self._arguments.bins, ranked=facts_of(node).keeps == "best"
            )
        if not self.is_repeating:
            self.maker = maker  # the chart shows the points while they are read
        size = _SHORT_STEP if self.is_repeating or facts_of(node).keeps != "all" else _STEP
        for step, (items, column) in enumerate(self._steps(node, entries, done=maker.points.rows, size=size)):
            if step:
                maker.catch_up(shown=self.maker or maker)  # digests the points so far, so that drawing is quick
                yield
            identities = _identities(items, plan, column) if self._has_corrections else None
            maker.points.add(len(items), column, identities)
        self.maker = maker
        self._has_completed_a_pass = True

    def _can_append(self, node: Any, plan: ChartPlan) -> bool:
        """Return whether the points so far still hold. A node that was restarted has another list of items."""
        if not self._only_grows:
            return False
        before = self._items_id
        self._items_id = id(node._all_items())
        points = None if self.maker is None else self.maker.points
        return points is not None and before == self._items_id and points.plan == plan and points.rows <= self.total

    def _current_plan(self, node: Any) -> ChartPlan | None:
        """Return the plan. One that rests on less than a full sample is made again when the rows have doubled."""
        full_sample = 2 * _SAMPLE
        has_doubled = self._rows_when_planned < full_sample and self.total >= 2 * self._rows_when_planned
        has_more_at_end = self._origin.ended and self._rows_when_planned < min(self.total, full_sample)
        if self._plan is None or has_doubled or has_more_at_end:
            self._plan = plan_for(node, self._origin, self._arguments) or self._plan
            self._rows_when_planned = self.total
        return self._plan

    def _steps(self, node: Any, entries: Iterator[Entry], done: int, size: int) -> Iterator[tuple[list[Any], Column]]:
        """Yield `size` items at a time, with their redacted columns. Of a Collect, skip the first `done` items."""
        read = reader_of(node, self._origin)  # redacts an Entry, and splits it into columns
        is_unredacted = self._origin.redact is show_item
        if facts_of(node).keeps == "all":
            for begin in range(done, self.total, size):
                items = node._all_items()[begin : min(begin + size, self.total)]
                rows = _rows(items) if is_unredacted else [read((None, None, each, None)) for each in items]
                yield items, _column_getter(rows)
            return
        while step := list(islice(entries, size)):
            _, keys, items, ranks = (list(map(itemgetter(place), step)) for place in range(4))
            if is_unredacted:
                yield items, _column_getter(_rows(items), key=keys, rank=ranks)
            else:
                yield items, _column_getter(list(map(read, step)))


def _rows(items: list[Any]) -> list[Values]:
    """Split items into columns. Dicts with text keys are taken as they are, which is faster."""
    are_rows = set(map(type, items)) == {dict} and all(type(name) is str for name in items[0])
    return items if are_rows else list(map(values_of, items))


def _column_getter(rows: list[Values], **defaults: list[Any]) -> Column:
    """Return the function that gives a column of these rows. `defaults` has, by column, a value for each row."""

    def column(name: str) -> list[Any]:
        try:
            return list(map(itemgetter(name), rows))
        except KeyError:
            return [
                row.get(name, default) for row, default in zip(rows, defaults.get(name, repeat(None)), strict=False)
            ]

    return column


def _identities(items: list[Any], plan: ChartPlan, column: Column) -> list[Any]:
    """Return an identity for each window result, which a newer result of the same window shares: its key and start.

    These come from the unredacted item, because `redact` may make two keys alike; they are never shown. If a later
    node has dropped the field `start`, the series and the time serve instead. A row without those replaces no other.
    """
    timed = plan.scale == "time"
    series_and_times = list(zip(*map(column, (*plan.by, plan.x)), strict=True)) if plan.x and timed else None
    identities = []
    for place, values in enumerate(map(values_of, items)):
        if "start" in values:
            key = [values[name] for name in takewhile("start".__ne__, values)]  # the columns before `start`
            identities.append(hashable((*key, values["start"], *(values.get(name) for name in plan.by))))
        else:
            identities.append(object() if series_and_times is None else hashable(series_and_times[place]))
    return identities
