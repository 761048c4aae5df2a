"""Turn the points of a chart into a Drawing: the marks (points or bars) to draw, with all texts around them.

`Points` has every row that was read, and its `plan` says what kind of chart it is. A *reducer* cuts these down to what
can be drawn: a `Histogram`, `LabelBars` for text on the x axis, or else a `Thinner`, which leaves out points that would
not be seen. A zoomed range of x gets a Thinner of its own, so that it shows more detail.

The plan names the columns `x`, `y` and `by`; its `scale` is what x holds, such as "label" for text. Each combination of
values of `by` is a *group*, and each group has one *series* for each column of `y`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Any

import numpy as np

from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.showing import cut_to, how_many
from streamweave_lab.tables_and_charts.cells import text_of
from streamweave_lab.tables_and_charts.charts.bars import MOST_LABELS, Histogram, LabelBars, side_by_side
from streamweave_lab.tables_and_charts.charts.plan import ChartPlan
from streamweave_lab.tables_and_charts.charts.points import Codes, PointArrays, Points, joined
from streamweave_lab.tables_and_charts.charts.thinning import Thinner, Zoom
from streamweave_lab.tables_and_charts.charts.values import Floats

_LONGEST_NAME = 40


@dataclass(frozen=True, eq=False)
class Texts:
    """All of a drawing except its marks: what is drawn, the names of series and axes, and the note under it."""

    plan: ChartPlan | None = None
    series: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    """What stands under the bars at x = 0, 1, and so on."""
    x_label: str = ""
    y_label: str = ""
    by_label: str = ""
    rows: int = 0
    """How many rows were read for it."""
    thinned: bool = False
    """Whether points were left out, so that a zoom would show more."""
    note: str = ""
    """Sentences that say what is left out."""


@dataclass(frozen=True, eq=False)
class Drawing(Texts):
    """All that a chart shows at one time. Every text is ready to be shown."""

    marks: Floats = field(default_factory=lambda: np.empty((4, 0)))
    """Four rows: the series, x, y and width of each point or bar."""
    problem: str = ""
    """Why the chart could not be drawn or updated."""

    def marks_of(self, series: int) -> Floats:
        """Return three rows: the x, y and width of each mark of one series, from left to right."""
        own = self.marks[1:, self.marks[0] == series]
        return own[:, np.argsort(own[0], kind="stable")]


class DrawingMaker:
    """Makes drawings of `points`, which may grow between two calls.

    `hide` masks secrets in a text. `bins` is the most bins of a histogram; `ranked` keeps labels in their own order.
    """

    def __init__(self, points: Points, hide: Callable[[str], str], *, bins: int, ranked: bool) -> None:
        self.points = points
        self._hide = hide
        plan = points.plan
        self._reducer: Histogram | LabelBars | Thinner
        if plan.kind == "hist":
            self._reducer = Histogram(points, bins)
        elif plan.scale == "label":
            self._reducer = LabelBars(points, ranked=ranked)
        else:
            self._reducer = Thinner(points)
        self._zoomed: dict[Zoom, Thinner] = {}
        self._names: tuple[str, ...] = ()
        """The cached names of the series."""

    def forget_zooms_except(self, zooms: Collection[Zoom | None]) -> None:
        """Stop following the ranges that nobody looks at."""
        self._zoomed = {zoom: thinner for zoom, thinner in self._zoomed.items() if zoom in zooms}

    def reusable_labels(self) -> Codes | None:
        """Return the numbering of labels if it is large and mostly still in use; otherwise None.

        When the node is read again, the new Points can share it, which saves building a large dictionary.
        """
        used = self._reducer.labels_in_use if isinstance(self._reducer, LabelBars) else 0
        return self.points.labels if used > max(MOST_LABELS, len(self.points.labels.values) // 2) else None

    def catch_up(self, shown: DrawingMaker) -> None:
        """Reduce the points so far, so that little is left for `draw`.

        `shown` is the maker whose drawings are on the screen, and which this one may replace. Its zooms are prepared.
        """
        self._zoomed = {zoom: self._zoomed.get(zoom) or Thinner(self.points, zoom) for zoom in shown._zoomed}
        for each in (self._reducer, *self._zoomed.values()):
            each.catch_up()

    def draw(self, zoom: Zoom | None) -> Drawing:
        """Return the drawing of all points, with more of them within `zoom`."""
        points, reducer, plan = self.points, self._reducer, self.points.plan
        part = reducer.to_draw()
        thinned = isinstance(reducer, Thinner) and reducer.thinned
        notes = self._notes_on_omissions()
        if thinned and zoom is not None:
            part = self._with_detail(part, zoom)
        if thinned and (zoom is None or self._zoomed[zoom].thinned):
            note = "Points close to others are left out" if plan.kind == "points" else "Only highs and lows are drawn"
            notes.append(f"{note}.")
        widths = np.full(len(part.x), reducer.width if isinstance(reducer, Histogram) else 0.0)
        if plan.kind == "bar":  # labels are 1 apart; for other bars, the nearest two decide the room
            part, widths = side_by_side(part, room=1.0 if plan.scale == "label" else None)
        return Drawing(
            plan=plan,
            marks=np.array([part.series, part.x, part.y, widths], dtype=np.float64),
            series=self._cached_series_names(),
            labels=tuple(map(self._display_name, reducer.labels)) if isinstance(reducer, LabelBars) else (),
            x_label=text_of(plan.x_label, self._hide),
            y_label=text_of(plan.y_label, self._hide),
            by_label=text_of(", ".join(plan.by), self._hide),
            rows=points.rows,
            thinned=thinned,
            note=self._hide(" ".join(notes)),
        )

    def _with_detail(self, part: PointArrays, zoom: Zoom) -> PointArrays:
        """Return `part` with its points within `zoom` replaced by those of the zoom's own Thinner."""
        if zoom not in self._zoomed:
            self._zoomed[zoom] = Thinner(self.points, zoom)
        outside = part.take((part.x < zoom[0]) | (zoom[1] < part.x))
        return joined(outside, self._zoomed[zoom].to_draw())

    def _notes_on_omissions(self) -> list[str]:
        """Return a sentence for each reason for which rows or values are not drawn."""
        points, plan = self.points, self.points.plan
        notes = []
        if rows := points.left_out["series"]:
            first = f"the first {len(points.groups.values)} values of {', '.join(plan.by)}"
            notes.append(f"Only {first} are drawn, which leaves out {how_many(rows, 'row')}.")
        if rows := points.left_out["x"]:
            notes.append(f"Left out: {how_many(rows, 'row')} without a {plan.scale} in {plan.x}.")
        if values := points.left_out["y"]:
            notes.append(f"Left out: {how_many(values, 'value')} of {', '.join(plan.y)} that cannot be drawn.")
        if rows := len(points.replaced) // points.per_row:  # `replaced` lists points, and a row may have several
            notes.append(f"Newer results of their windows have replaced {how_many(rows, 'row')}.")
        if isinstance(self._reducer, LabelBars) and self._reducer.labels_in_use > MOST_LABELS:
            notes.append(f"Only the {MOST_LABELS} largest of {self._reducer.labels_in_use:,} are drawn.")
        if isinstance(self._reducer, LabelBars) and self._reducer.hides_rows:
            notes.append(f"Each bar shows the newest row of its {plan.x}.")
        return notes

    def _cached_series_names(self) -> tuple[str, ...]:
        """Return the names of the series. They change only with a new series, or with a new secret."""
        if len(self._names) != self.points.series_count or self.points.has_secrets:
            self._names = self._series_names()
        return self._names

    def _series_names(self) -> tuple[str, ...]:
        """Name each series by its values of `by`, and by its `y` column if needed. Equal names get a number."""
        plan = self.points.plan
        names = []
        seen: Counter[str] = Counter()
        for group in self.points.groups.values:
            values = (group,) if len(plan.by) == 1 else group
            for y in plan.y or ("rows",):  # without `y`, the chart counts rows
                needs_y = len(plan.y) > 1 or not values
                name = ", ".join(map(self._display_name, (*values, y) if needs_y else values))
                seen[name] += 1
                names.append(name if seen[name] == 1 else f"{name} ({seen[name]})")
        return tuple(names)

    def _display_name(self, value: Any) -> str:
        text = "(missing)" if is_missing(value) else text_of(value, self._hide) or "(empty)"
        return cut_to(text, _LONGEST_NAME)
