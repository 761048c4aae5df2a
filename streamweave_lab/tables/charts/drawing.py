"""Make the drawing of a chart from its points."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Any

import numpy as np

from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.showing import how_many
from streamweave_lab.tables.cells import text_of
from streamweave_lab.tables.charts.bars import MOST_LABELS, Histogram, LabelBars, side_by_side
from streamweave_lab.tables.charts.plan import Plan
from streamweave_lab.tables.charts.points import Codes, Part, Points, joined
from streamweave_lab.tables.charts.thinning import Thinner, Zoom
from streamweave_lab.tables.charts.values import Floats

_LONGEST_NAME = 40


@dataclass(frozen=True, eq=False)
class Drawing:
    """All that a chart shows at one time. Every text is ready to be shown."""

    plan: Plan | None = None
    marks: Floats = field(default_factory=lambda: np.empty((4, 0)))
    """Four rows: the series, x, y and width of each point or bar."""
    series: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    """What stands under the bars at x = 0, 1, and so on."""
    x_label: str = ""
    y_label: str = ""
    by_label: str = ""
    rows: int = 0
    thinned: bool = False
    note: str = ""
    """What is left out."""
    problem: str = ""


class Drawer:
    """Makes drawings of points that grow."""

    def __init__(self, points: Points, hide: Callable[[str], str], *, bins: int, ranked: bool) -> None:
        self.points, self._hide = points, hide
        plan = points.plan
        self._whole: Histogram | LabelBars | Thinner
        if plan.kind == "hist":
            self._whole = Histogram(points, bins)
        else:
            self._whole = LabelBars(points, ranked=ranked) if plan.scale == "label" else Thinner(points)
        self._zoomed: dict[Zoom, Thinner] = {}
        self._names: tuple[str, ...] = ()

    def forget_zooms_except(self, zooms: Collection[Zoom | None]) -> None:
        """Stop following the ranges that nobody looks at."""
        self._zoomed = {zoom: thinner for zoom, thinner in self._zoomed.items() if zoom in zooms}

    def lasting_labels(self) -> Codes | None:
        """Return the labels if the next points can use them too, which saves building a large dictionary."""
        used = self._whole.used if isinstance(self._whole, LabelBars) else 0
        return self.points.labels if used > max(MOST_LABELS, len(self.points.labels.values) // 2) else None

    def take_in(self, shown: Drawer) -> None:
        """Work on the points so far, also for the zooms of `shown`, so that little is left for `draw`."""
        self._zoomed = {zoom: self._zoomed.get(zoom) or Thinner(self.points, zoom) for zoom in shown._zoomed}
        for each in (self._whole, *self._zoomed.values()):
            each.take_in()

    def draw(self, zoom: Zoom | None) -> Drawing:
        """Return the drawing of all points, with more of them within `zoom`."""
        points, whole, plan = self.points, self._whole, self.points.plan
        part = whole.part()
        thinned = isinstance(whole, Thinner) and whole.thinned
        notes = self._left_out()
        if thinned and zoom is not None:
            part = self._with_detail(part, zoom)
        if thinned and (zoom is None or self._zoomed[zoom].thinned):
            kept = "Points close to others are left out" if plan.kind == "points" else "Only highs and lows are drawn"
            notes.append(f"{kept}.")
        widths = np.full(len(part.x), whole.width if isinstance(whole, Histogram) else 0.0)
        if plan.kind == "bar":
            part, widths = side_by_side(part, 1.0 if plan.scale == "label" else None)
        return Drawing(
            plan,
            np.array([part.series, part.x, part.y, widths], dtype=np.float64),
            self._named_series(),
            tuple(map(self._name, whole.labels)) if isinstance(whole, LabelBars) else (),
            text_of(plan.x_label, self._hide),
            text_of(plan.y_label, self._hide),
            text_of(", ".join(plan.by), self._hide),
            points.rows,
            thinned,
            self._hide(" ".join(notes)),
        )

    def _with_detail(self, part: Part, zoom: Zoom) -> Part:
        if zoom not in self._zoomed:
            self._zoomed[zoom] = Thinner(self.points, zoom)
        outside = part.take((part.x < zoom[0]) | (zoom[1] < part.x))
        return joined(outside, self._zoomed[zoom].part())

    def _left_out(self) -> list[str]:
        points, plan, notes = self.points, self.points.plan, []
        if rows := points.left_out["series"]:
            first = f"the first {len(points.groups.values)} values of {', '.join(plan.by)}"
            notes.append(f"Only {first} are drawn, which leaves out {how_many(rows, 'row')}.")
        if rows := points.left_out["x"]:
            notes.append(f"Left out: {how_many(rows, 'row')} without a {plan.scale} in {plan.x}.")
        if values := points.left_out["y"]:
            notes.append(f"Left out: {how_many(values, 'value')} of {', '.join(plan.y)} that cannot be drawn.")
        if rows := len(points.replaced) // points.per_row:
            notes.append(f"Newer results of their windows have replaced {how_many(rows, 'row')}.")
        if isinstance(self._whole, LabelBars) and self._whole.used > MOST_LABELS:
            notes.append(f"Only the {MOST_LABELS} largest of {self._whole.used:,} are drawn.")
        if isinstance(self._whole, LabelBars) and self._whole.hides_rows:
            notes.append(f"Each bar shows the newest row of its {plan.x}.")
        return notes

    def _named_series(self) -> tuple[str, ...]:
        """Return the names of the series. They change only with a new series, or with a new secret."""
        if len(self._names) != self.points.series or self.points.has_secrets:
            self._names = self._series_names()
        return self._names

    def _series_names(self) -> tuple[str, ...]:
        plan, names = self.points.plan, []
        seen: Counter[str] = Counter()
        for group in self.points.groups.values:
            values = (group,) if len(plan.by) == 1 else group
            for y in plan.y or ("rows",):
                name = ", ".join(map(self._name, (*values, y) if len(plan.y) > 1 or not values else values))
                seen[name] += 1
                names.append(name if seen[name] == 1 else f"{name} ({seen[name]})")
        return tuple(names)

    def _name(self, value: Any) -> str:
        text = "(missing)" if is_missing(value) else text_of(value, self._hide) or "(empty)"
        return text if len(text) <= _LONGEST_NAME else f"{text[: _LONGEST_NAME - 1]}…"
