"""The Bokeh figure of a chart. It has a renderer for each series; the points go straight to the page."""

from __future__ import annotations

from collections.abc import Callable
from difflib import get_close_matches
from itertools import chain, cycle
from typing import Any

from bokeh.core.property.color import Color
from bokeh.document import Document
from bokeh.models import (
    BasicTicker,
    BasicTickFormatter,
    BoxZoomTool,
    ColumnDataSource,
    CustomJSTickFormatter,
    DataRange1d,
    DatetimeTicker,
    DatetimeTickFormatter,
    FixedTicker,
    HoverTool,
    Line,
    PlainText,
    Scatter,
    VBar,
)
from bokeh.models.annotations.labels import Title
from bokeh.models.annotations.legends import Legend, LegendItem
from bokeh.models.renderers.glyph_renderer import GlyphRenderer
from bokeh.plotting import figure

from streamweave_lab.showing import show
from streamweave_lab.tables.charts.drawing import Drawing
from streamweave_lab.tables.charts.plan import MisfitError, Plan
from streamweave_lab.tables.charts.values import natural_order

COLOURS = (
    "#2f8fdd", "#f28e2b", "#3aa655", "#e15759", "#9a77d1", "#17b0c4", "#e377c2", "#c9a400", "#a9745b", "#8a94a0",
    "#5a62e0", "#c75b12", "#8cc152", "#c2357f", "#0f8f7d", "#7fb8e6", "#f4978e", "#7d8c1f", "#bb55dd", "#5fcfa8",
)  # fmt: skip
"""One for each series. All can be seen on white and on black."""

_LEGEND: dict[str, Any] = {
    "click_policy": "hide", "location": "top_left", "border_line_alpha": 0, "background_fill_alpha": 0, "padding": 0,
    "margin": 6, "spacing": 1, "label_height": 18, "glyph_height": 18, "label_text_font_size": "12px",
    "title_text_font_style": "normal", "title_text_font_size": "12px", "title_standoff": 2,
}  # fmt: skip
_LEGEND_ROW = 19
_HINT = 'chart.figure has no points. Show the chart itself, or write chart.save("chart.html").'
_HVPLOT_NAMES = {"xlabel": "x_axis_label", "ylabel": "y_axis_label", "xlim": "x_range", "ylim": "y_range"}


class Figure:
    """Keeps a Bokeh figure in step with drawings, and leaves alone whatever its user has set."""

    def __init__(self, options: dict[str, Any], on_change: Callable[[], None]) -> None:
        self._palette = _palette(options.get("color", COLOURS))
        self.plot = _plot({name: value for name, value in options.items() if name != "color"})
        self.version = 0
        """Grows with each change of the figure, by whomever."""
        self._on_change = on_change
        self._hover = HoverTool(renderers=[], visible=False, line_policy="nearest", formatters={"@x": "datetime"})
        self._legend = Legend(**_LEGEND)
        self.plot.add_tools(self._hover)
        self.plot.add_layout(self._legend, "right")
        self._hint = Title(text=_HINT, text_color="#c75b12")
        """Is seen only where Bokeh itself shows or saves the figure, which then has no points."""
        self.plot.add_layout(self._hint, "below")
        self._plan: Plan | None = None
        self._renderers: dict[str, list[Any]] = {}
        self._chosen: dict[tuple[str, str], Any] = {}
        self._document = Document()
        self._document.add_root(self.plot)
        self._document.on_change(self._changed)
        self._described: tuple[int, dict[str, Any]] = (-1, {})

    def follow(self, drawing: Drawing) -> None:
        """Give the figure the axes and the series of a drawing."""
        plan = drawing.plan
        if plan is not None and (plan != self._plan or drawing.series != tuple(self._renderers)):
            with self._document.models.freeze():  # else Bokeh walks through all its models after each change
                self._rebuild(plan, drawing)

    def _rebuild(self, plan: Plan, drawing: Drawing) -> None:
        kept = self._renderers if self._plan is not None and self._plan.kind == plan.kind else {}
        old = [renderer for each in self._renderers.values() for renderer in each]
        taken = {kept[name][0].glyph.line_color for name in drawing.series if name in kept}
        free = chain((colour for colour in self._palette if colour not in taken), cycle(self._palette))
        self._renderers = {name: kept.get(name) or self._add(plan, name, next(free)) for name in drawing.series}
        own = [renderer for each in self._renderers.values() for renderer in each]
        self.plot.renderers = own + [each for each in self.plot.renderers if each not in old and each not in own]
        self._hover.renderers = own
        self._set_legend(plan)
        if plan != self._plan:
            self._set_axes(plan, drawing)
        self._plan = plan

    def colours(self) -> list[str]:
        """Return the colour of each series."""
        found = [each[0].glyph.line_color for each in self._renderers.values()]
        return [own if isinstance(own, str) else COLOURS[place] for place, own in enumerate(found)]

    def described(self) -> tuple[int, dict[str, Any]]:
        """Return the version, and the figure for BokehJS with the id of each series' data source."""
        if self._described[0] != (version := self.version):
            self._hint.visible = False
            try:
                item = {"doc": self._document.to_json(deferred=False), "root_id": self.plot.id}
            finally:
                self._hint.visible = True
            sources = [each[0].data_source.id for each in self._renderers.values()]
            plan = self._plan
            self._described = version, {"item": item, "sources": sources, "kind": plan and plan.kind}
        return self._described

    def _changed(self, event: Any) -> None:
        if getattr(event, "model", None) is not self._hint:
            self.version += 1
            self._on_change()

    def _add(self, plan: Plan, name: str, colour: str) -> list[Any]:
        source = ColumnDataSource({column: [] for column in ("x", "y", "width", "size", "label", "text")})
        look: dict[str, Any] = {"x": "x", "line_color": colour, "fill_color": colour}
        if plan.kind == "line":  # a point between two gaps has no line, so it gets a dot
            line = Line(x="x", y="y", line_color=colour, line_width=1.75, line_join="round")
            glyphs: list[Any] = [line, Scatter(y="y", size="size", line_width=0, **look)]
        elif plan.kind == "points":
            glyphs = [Scatter(y="y", size=5, fill_alpha=0.55, line_alpha=0.8, **look)]
        else:
            overlap = plan.kind == "hist" and (bool(plan.by) or len(plan.y) > 1)
            glyphs = [VBar(top="y", width="width", fill_alpha=0.4 if overlap else 0.8, **look)]
        return [GlyphRenderer(data_source=source, glyph=glyph, name=name) for glyph in glyphs]

    def _set_legend(self, plan: Plan) -> None:
        names = sorted(self._renderers, key=natural_order) if plan.by else list(self._renderers)
        if not plan.by and len(names) == 1:  # the axis names it
            names = []
        # A label that is a plain text would be read as the name of a column, if there is such a column.
        self._legend.items = [LegendItem(label={"value": name}, renderers=self._renderers[name]) for name in names]
        rows = max(1, ((self.plot.height or 300) - 90) // _LEGEND_ROW)
        self._choose(self._legend, ncols=-(-len(names) // rows) or 1)

    def _set_axes(self, plan: Plan, drawing: Drawing) -> None:
        plot = self.plot
        for axis in plot.xaxis[:1]:
            self._choose(axis, axis_label=PlainText(text=drawing.x_label))  # else Bokeh reads $$ as mathematics
            if "Log" not in type(axis).__name__:
                ticker, formatter = _ticks(plan)
                self._choose(axis, ticker=ticker, formatter=formatter)
        for axis in plot.yaxis[:1]:
            self._choose(axis, axis_label=PlainText(text=drawing.y_label))
        self._choose(self._legend, title=drawing.by_label or None)
        for grid in plot.xgrid[:1]:
            self._choose(grid, visible=plan.kind in ("line", "points"))
        x = "@x{%F %T}" if plan.scale == "time" else "@label"
        series = [(drawing.by_label if len(plan.y) < 2 else "series", "$name")] if plan.by or len(plan.y) > 1 else []
        y = drawing.y_label if len(plan.y) < 2 or plan.kind == "hist" else "value"
        self._choose(self._hover, tooltips=[*series, (drawing.x_label, x), (y, "@text")])

    def _choose(self, model: Any, **values: Any) -> None:
        """Set those properties that the user has not set."""
        for name, value in values.items():
            now, key = getattr(model, name), (model.id, name)
            if key in self._chosen:
                is_ours = now is self._chosen[key] or now == self._chosen[key]
            elif name in ("ticker", "formatter"):
                is_ours = type(now) in (BasicTicker, BasicTickFormatter) and not now.properties_with_values(
                    include_defaults=False
                ).keys() - {"mantissas"}
            else:
                is_ours = name not in model.properties_with_values(include_defaults=False)
            if is_ours:
                setattr(model, name, value)
                self._chosen[key] = getattr(model, name)


def _palette(given: Any) -> list[str]:
    colours = list(given) if isinstance(given, list | tuple) else [given]
    if not colours or not all(isinstance(each, str) and Color().is_valid(each) for each in colours):
        raise MisfitError(f"color must be a colour such as 'teal' or '#2f8fdd', or a list of them, not {show(given)}")
    return colours


def _plot(options: dict[str, Any]) -> Any:
    options = {_HVPLOT_NAMES.get(name, name): value for name, value in options.items()}
    usual: dict[str, Any] = {
        "height": 320,
        "sizing_mode": "fixed" if "width" in options else "stretch_width",
        "tools": "pan,box_zoom,wheel_zoom,save,reset",
        "toolbar_location": "above",
        "outline_line_color": None,
    }
    try:
        plot: Any = figure(**usual | options)
    except (AttributeError, ValueError, TypeError) as error:
        raise MisfitError(_refusal(options, error)) from None
    plot.toolbar.logo = None
    if "active_drag" not in options and (zooms := plot.select(BoxZoomTool)):
        plot.toolbar.active_drag = zooms[0]
    for axis in plot.axis:
        axis.update(axis_label_text_font_style="normal", minor_tick_line_color=None, major_tick_in=0)
    for name, padding in (("x_range", 0.03), ("y_range", 0.1)):
        if name not in options and isinstance(span := getattr(plot, name), DataRange1d):
            span.update(range_padding=padding, only_visible=name == "y_range")
    return plot


def _refusal(options: dict[str, Any], error: Exception) -> str:
    known = [
        *figure.properties(),
        "x_axis_label",
        "y_axis_label",
        "x_axis_type",
        "y_axis_type",
        "tools",
        "kind",
        "bins",
        "color",
    ]
    for name in options:
        if isinstance(error, AttributeError) and repr(name) in str(error):
            near = get_close_matches(name, known)
            hint = f"did you mean {' or '.join(map(repr, near))}?" if near else "style it through chart.figure"
            return f"{name} is not an option of plot or of Bokeh's figure; {hint}"
    return f"Bokeh refuses an option: {error}"


def _ticks(plan: Plan) -> tuple[Any, Any]:
    if plan.scale == "label":  # the page gives them the labels of each drawing
        formatter = CustomJSTickFormatter(name="labels", args={"labels": []}, code='return labels[tick] ?? ""')
        return FixedTicker(name="places"), formatter
    if plan.scale == "number":
        return BasicTicker(), BasicTickFormatter(power_limit_high=9)
    above: dict[str, Any] = dict.fromkeys(("seconds", "minsec", "minutes", "hourmin", "hours"), "%F")
    above["boundary_scaling"] = False  # else midnight would be named by its year alone
    day = DatetimeTickFormatter(
        microseconds="%F %H:%M", milliseconds="%F %H:%M", days="%Y", months="", years="", **above
    )
    return DatetimeTicker(desired_num_ticks=8), DatetimeTickFormatter(
        microseconds="%S.%f",
        milliseconds="%S.%3N",
        seconds="%T",
        minsec="%T",
        minutes="%H:%M",
        hourmin="%H:%M",
        hours="%H:%M",
        days="%b %d",
        months="%b %Y",
        context=day,
        context_which="start",
        boundary_scaling=False,
    )
