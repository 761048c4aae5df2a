"""The Bokeh figure of a live chart: its axes, legend, hover tool, and renderers for each series.

The figure has no points. The chart widget sends it to the browser as JSON (`to_json`), and sends the points separately;
the browser puts them into the data sources. `follow` adapts the figure to each new `Drawing`, whose `plan` names the
kind of chart and its columns: `x`, `y`, and `by`, whose values split the rows into series.

Users may change the figure as `chart.figure`. A property that they have set is never overwritten.
"""

from __future__ import annotations

from collections.abc import Callable
from difflib import get_close_matches
from itertools import chain, cycle
from math import ceil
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

from streamweave_lab.helpers.showing import show
from streamweave_lab.jupyter.charts.canvas import COLOURS
from streamweave_lab.tables_and_charts.charts.drawing import Drawing
from streamweave_lab.tables_and_charts.charts.plan import ChartPlan, MisfitError
from streamweave_lab.tables_and_charts.charts.values import natural_order

_LEGEND: dict[str, Any] = {
    "click_policy": "hide",
    "location": "top_left",
    "border_line_alpha": 0,
    "background_fill_alpha": 0,
    "padding": 0,
    "margin": 6,
    "spacing": 1,
    "label_height": 18,
    "glyph_height": 18,
    "label_text_font_size": "12px",
    "title_text_font_style": "normal",
    "title_text_font_size": "12px",
    "title_standoff": 2,
}
_LEGEND_ROW = 19
"""The height of a row of the legend, in pixels."""
_BESIDE_LEGEND = 90
"""The pixels of a figure's height that the legend cannot use."""
_HINT = 'chart.figure has no points. Show the chart itself, or write chart.save("chart.html").'
_HVPLOT_NAMES = {"xlabel": "x_axis_label", "ylabel": "y_axis_label", "xlim": "x_range", "ylim": "y_range"}
"""Bokeh's names for options that users may know from the library hvPlot."""


class FigureUpdater:
    """Keeps a Bokeh figure in step with drawings, and leaves alone whatever its user has set."""

    def __init__(self, options: dict[str, Any], on_change: Callable[[], None]) -> None:
        self._palette = _palette(options.get("color", COLOURS))
        self.plot = _new_plot({name: value for name, value in options.items() if name != "color"})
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
        self._plan: ChartPlan | None = None
        self._renderers: dict[str, list[Any]] = {}
        """By the name of a series. The first renderer of each has its colour and its data source."""
        self._own_values: dict[tuple[str, str], Any] = {}
        """The values that this class has set, by the id of the model and the name of the property."""
        self._document = Document()
        self._document.add_root(self.plot)
        self._document.on_change(self._changed)
        self._cached_json: tuple[int, dict[str, Any]] = (-1, {})
        """The last result of `to_json`, which begins with its version; -1 before the first."""

    def follow(self, drawing: Drawing) -> None:
        """Give the figure the axes and the series of a drawing."""
        plan = drawing.plan
        if plan is not None and (plan != self._plan or drawing.series != tuple(self._renderers)):
            with self._document.models.freeze():  # else Bokeh walks through all its models after each change
                self._rebuild(plan, drawing)

    def _rebuild(self, plan: ChartPlan, drawing: Drawing) -> None:
        """Make renderers for new series. A series keeps its renderers and colour unless the kind of chart changes."""
        kept = self._renderers if self._plan is not None and self._plan.kind == plan.kind else {}
        old = [renderer for each in self._renderers.values() for renderer in each]
        taken = {kept[name][0].glyph.line_color for name in drawing.series if name in kept}
        free = chain((colour for colour in self._palette if colour not in taken), cycle(self._palette))
        self._renderers = {
            name: kept.get(name) or self._new_renderers(plan, name, next(free)) for name in drawing.series
        }
        own = [renderer for each in self._renderers.values() for renderer in each]
        added_by_user = [each for each in self.plot.renderers if each not in old and each not in own]
        self.plot.renderers = own + added_by_user
        self._hover.renderers = own[::-1]  # a line lights up only if Bokeh asks it after its dots, which share its data
        self._set_legend(plan)
        if plan != self._plan:
            self._set_axes(plan, drawing)
        self._plan = plan

    def colours(self) -> list[str]:
        """Return the colour of each series, or a default where the user has set something other than a text."""
        line_colours = [each[0].glyph.line_color for each in self._renderers.values()]
        return [own if isinstance(own, str) else COLOURS[place] for place, own in enumerate(line_colours)]

    def to_json(self) -> tuple[int, dict[str, Any]]:
        """Return the version, and the figure for BokehJS with the id of each series' data source."""
        if self._cached_json[0] != (version := self.version):
            self._hint.visible = False
            try:
                item = {"doc": self._document.to_json(deferred=False), "root_id": self.plot.id}
            finally:
                self._hint.visible = True
            sources = [each[0].data_source.id for each in self._renderers.values()]
            plan = self._plan
            self._cached_json = version, {"item": item, "sources": sources, "kind": plan and plan.kind}
        return self._cached_json

    def _changed(self, event: Any) -> None:
        """Count a change of the document. The hint is ignored, because `to_json` itself hides and shows it."""
        if getattr(event, "model", None) is not self._hint:
            self.version += 1
            self._on_change()

    def _new_renderers(self, plan: ChartPlan, name: str, colour: str) -> list[Any]:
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

    def _set_legend(self, plan: ChartPlan) -> None:
        names = sorted(self._renderers, key=natural_order) if plan.by else list(self._renderers)
        if not plan.by and len(names) == 1:  # the axis names it
            names = []
        # A label that is a plain text would be read as the name of a column, if there is such a column.
        self._legend.items = [LegendItem(label={"value": name}, renderers=self._renderers[name]) for name in names]
        rows = max(1, ((self.plot.height or 300) - _BESIDE_LEGEND) // _LEGEND_ROW)
        self._set_unless_user_did(self._legend, ncols=max(1, ceil(len(names) / rows)))

    def _set_axes(self, plan: ChartPlan, drawing: Drawing) -> None:
        plot = self.plot  # `[:1]` below is the first axis or grid, if the user has not removed it
        for axis in plot.xaxis[:1]:
            # Without PlainText, Bokeh would read $$ as mathematics.
            self._set_unless_user_did(axis, axis_label=PlainText(text=drawing.x_label))
            if "Log" not in type(axis).__name__:
                ticker, formatter = _ticks(plan)
                self._set_unless_user_did(axis, ticker=ticker, formatter=formatter)
        for axis in plot.yaxis[:1]:
            self._set_unless_user_did(axis, axis_label=PlainText(text=drawing.y_label))
        self._set_unless_user_did(self._legend, title=drawing.by_label or None)
        for grid in plot.xgrid[:1]:
            self._set_unless_user_did(grid, visible=plan.kind in ("line", "points"))
        self._set_unless_user_did(self._hover, tooltips=_tooltips(plan, drawing))

    def _set_unless_user_did(self, model: Any, **values: Any) -> None:
        """Set those properties that the user has not set."""
        for name, value in values.items():
            if not self._is_set_by_user(model, name):
                setattr(model, name, value)
                self._own_values[model.id, name] = getattr(model, name)

    def _is_set_by_user(self, model: Any, name: str) -> bool:
        current, key = getattr(model, name), (model.id, name)
        if key in self._own_values:
            return not (current is self._own_values[key] or current == self._own_values[key])
        if name not in ("ticker", "formatter"):
            return name in model.properties_with_values(include_defaults=False)
        # Bokeh gives each axis a basic ticker and formatter, and may itself set the ticker's `mantissas`.
        if type(current) not in (BasicTicker, BasicTickFormatter):
            return True
        return bool(current.properties_with_values(include_defaults=False).keys() - {"mantissas"})


def _tooltips(plan: ChartPlan, drawing: Drawing) -> list[tuple[str, str]]:
    """Return the lines of the hover tool. In Bokeh, `@` names a column of the data source, and `$name` the series."""
    has_several_y = len(plan.y) > 1
    lines = []
    if has_several_y:
        lines.append(("series", "$name"))
    elif plan.by:
        lines.append((drawing.by_label, "$name"))
    lines.append((drawing.x_label, "@x{%F %T}" if plan.scale == "time" else "@label"))
    lines.append(("value" if has_several_y and plan.kind != "hist" else drawing.y_label, "@text"))
    return lines


def _palette(given: Any) -> list[str]:
    colours = list(given) if isinstance(given, list | tuple) else [given]
    if not colours or not all(isinstance(each, str) and Color().is_valid(each) for each in colours):
        raise MisfitError(f"color must be a colour such as 'teal' or '#2f8fdd', or a list of them, not {show(given)}")
    return colours


def _new_plot(options: dict[str, Any]) -> Any:
    """Return an empty Bokeh figure with the user's options. Raises: MisfitError if Bokeh refuses one."""
    options = {_HVPLOT_NAMES.get(name, name): value for name, value in options.items()}
    defaults: dict[str, Any] = {
        "height": 320,
        "sizing_mode": "fixed" if "width" in options else "stretch_width",
        "tools": "pan,box_zoom,wheel_zoom,save,reset",
        "toolbar_location": "above",
        "outline_line_color": None,
    }
    try:
        plot: Any = figure(**defaults | options)
    except (AttributeError, ValueError, TypeError) as error:
        raise MisfitError(_explain_bad_option(options, error)) from None
    plot.toolbar.logo = None
    if "active_drag" not in options and (zooms := plot.select(BoxZoomTool)):
        plot.toolbar.active_drag = zooms[0]
    for axis in plot.axis:
        axis.update(axis_label_text_font_style="normal", minor_tick_line_color=None, major_tick_in=0)
    for name, padding in (("x_range", 0.03), ("y_range", 0.1)):
        if name not in options and isinstance(span := getattr(plot, name), DataRange1d):
            span.update(range_padding=padding, only_visible=name == "y_range")
    return plot


def _explain_bad_option(options: dict[str, Any], error: Exception) -> str:
    """Return the message for options that Bokeh has refused, with a guess if a name is misspelt."""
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


def _ticks(plan: ChartPlan) -> tuple[Any, Any]:
    """Return the ticker and the formatter of the x axis."""
    if plan.scale == "label":  # the browser finds the formatter by its name, and gives it each drawing's labels
        formatter = CustomJSTickFormatter(name="labels", args={"labels": []}, code='return labels[tick] ?? ""')
        return FixedTicker(name="places"), formatter
    if plan.scale == "number":
        return BasicTicker(), BasicTickFormatter(power_limit_high=9)
    # A time axis names the day, or the year, once at its first tick.
    day_formats: dict[str, Any] = dict.fromkeys(("seconds", "minsec", "minutes", "hourmin", "hours"), "%F")
    day_formats["boundary_scaling"] = False  # else midnight would be named by its year alone
    day = DatetimeTickFormatter(
        microseconds="%F %H:%M", milliseconds="%F %H:%M", days="%Y", months="", years="", **day_formats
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
