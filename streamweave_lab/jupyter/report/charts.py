"""Draw the charts of a run's HTML report with Bokeh: lines of rates over time, and bars of totals.

The totals come from the run's Status. The lines come from *frames*, the snapshots of all counters that a console keeps
about once a second; those of earlier runs of the same graph are drawn before them.
"""

from __future__ import annotations

import json
from importlib.resources import files
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from bokeh.embed import json_item
from bokeh.models import ColumnDataSource, DatetimeTickFormatter, HoverTool, NumeralTickFormatter, PlainText
from bokeh.models.annotations.labels import Label
from bokeh.plotting import figure

from streamweave_lab.helpers.showing import cut_to, duration
from streamweave_lab.jupyter.assets import bokeh_library
from streamweave_lab.jupyter.charts.canvas import COLOURS, GREY
from streamweave_lab.jupyter.incidents import title_of
from streamweave_lab.jupyter.report.markup import Html, note, tag
from streamweave_lab.jupyter.report.series import Series, joined, series_of, smoothed, window_for
from streamweave_lab.status.document import EventStatus, Status, item_count
from streamweave_lab.status.findings import action_of, change_of

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from streamweave_lab.jupyter.earlier_runs import KeptRun
    from streamweave_lab.status.incidents.incident import IncidentStatus

_LINE_COLOURS = COLOURS[:8]
_MOST_LINES = 6
_CHARACTERS_ACROSS = 110
"""About so many characters of a mark's text fit across a chart in a narrow window."""
_FEWEST_CHARACTERS = 8
_MOST_BARS = 15
_PEAKS = "Peak of each queue, % of capacity"
_NO_RATES = "There are no rates over time: they are recorded only once a console has shown the run for some seconds."


def charts(
    status: Status,
    frames: Sequence[bytes],
    earlier: Sequence[KeptRun] = (),
    incidents: Sequence[IncidentStatus] = (),
    edits: Sequence[EventStatus] = (),
) -> tuple[list[Html], list[str]]:
    """Return the HTML with an empty element for each chart, and the scripts that draw into these, BokehJS first."""
    # `last` is the final Status of an earlier run, and `history` has its frames.
    runs = [*(series_of(run.last, tuple(run.history)) for run in earlier), series_of(status, frames)]
    series, window = joined(runs), window_for(runs)
    changes = {each.started_at: "restart" for each in (*(run.last for run in earlier), status) if each.started_at}
    changes |= {edit.at: change_of(edit) or action_of(edit) or "" for edit in edits}
    over_time = (
        list(_over_time(series, dict(sorted(changes.items())), incidents, window)) if len(series.times) > 1 else []
    )
    placeholders, bokeh_items = [], []
    for i, (title, chart) in enumerate([*over_time, *_totals(status)]):
        wide = "wide" if i < len(over_time) else ""
        legend = _legend(chart) if wide else ""
        placeholders.append(tag("figure", tag("figcaption", title), tag("div", id=f"chart-{i}"), legend, class_=wide))
        bokeh_items.append({**json_item(chart), "target_id": f"chart-{i}"})
    library = bokeh_library().decode()
    data = json.dumps(bokeh_items).replace("<", "\\u003c")  # "</script>" in a name must not end the script
    smoothing = f"Lines are smoothed over {duration(window)}; the faint ones are as measured. " if window else ""
    hint = f"{smoothing}A band is an incident, and an upright line an edit or a restart. Click a name to hide its line."
    parts = [
        note(hint if over_time else _NO_RATES),
        tag("noscript", "The charts need JavaScript. Their totals are also in the account below."),
        tag("div", *placeholders, class_="charts"),
    ]
    script = files(__package__).joinpath("charts.js").read_text(encoding="utf-8")
    return parts, [library, f"{script}for (const item of {data}) draw(item);"]


def _legend(chart: Any) -> Html:
    """Return a button for each line. Bokeh's own legend cannot light up a line."""
    colours = {each.name: each.glyph.line_color for each in chart.renderers if each.name}
    keys = (tag("button", name, style=f"--colour:{colour}", aria_pressed="true") for name, colour in colours.items())
    return tag("div", *keys, class_="keys")


def _colours(names: Sequence[str], known: dict[str, str]) -> dict[str, str]:
    """Return different colours for these lines. Each keeps the one that it has in `known`, unless that is taken."""
    free = sorted(_LINE_COLOURS, key=[*known.values()].count)
    colours = {}
    for name in sorted(names, key=lambda name: name not in known):
        colours[name] = known[name] if known.get(name) in free else free[0]
        free.remove(colours[name])
        known.setdefault(name, colours[name])
    return colours


def _over_time(
    series: Series, changes: Mapping[float, str], incidents: Sequence[IncidentStatus], window: int
) -> Iterator[tuple[str, Any]]:
    """Yield the title and the figure of each line chart. Lines that are always 0 are left out, except for rates."""
    values_by_title = {
        "Items per second": series.rates,
        "Refused items per second": series.refused,
        "Queued items": series.queued,
        **series.levels,
    }
    known: dict[str, str] = {}
    for title, lines in values_by_title.items():
        sums = {
            name: sum(value for value in line if value > 0) for name, line in lines.items()
        }  # leaves out NaN, a gap
        totals = {name: total for name, total in sums.items() if total or lines is series.rates}
        if totals:
            names, title_suffix = _largest(totals, _MOST_LINES)
            chart = _lines(series.times, {name: lines[name] for name in names}, _colours(names, known), window)
            _mark(chart, {at: change for at, change in changes.items() if at >= series.times[0]}, series.times)
            _shade(chart, incidents, series.times)
            yield title + title_suffix, chart


def _totals(status: Status) -> Iterator[tuple[str, Any]]:
    """Yield the title and the figure of each bar chart. The first is always there, the others if they show anything."""
    values_by_title: dict[str, Mapping[str, float]] = {
        "Items of each node": {node.name: item_count(node) for node in status.nodes},
        _PEAKS: {f"{edge.source} → {edge.target}": 100 * edge.peak / max(edge.capacity, 1) for edge in status.edges},
        "Seconds of work": {node.name: node.run_seconds for node in status.nodes},
        "Seconds blocked by later nodes": {node.name: node.blocked_seconds for node in status.nodes},
    }
    for i, (title, values) in enumerate(values_by_title.items()):
        threshold = 1 if title == _PEAKS else 0  # queues that stayed within 1 % are not worth a chart
        if i == 0 or max(values.values(), default=0) > threshold:
            names, title_suffix = _largest(values, _MOST_BARS)
            chart = _bars({name: values[name] for name in names})
            if title == _PEAKS:
                chart.x_range.end = 100  # else a queue that was almost empty looks full
            yield title + title_suffix, chart


def _largest(values: Mapping[str, float], max_names: int) -> tuple[list[str], str]:
    """Return the names with the largest values, in their given order, and a title suffix if some are left out."""
    chosen = set(sorted(values, key=lambda name: -values[name])[:max_names])
    title_suffix = f": the {max_names} highest of {len(values):,}" if len(values) > max_names else ""
    return [name for name in values if name in chosen], title_suffix


def _lines(times: list[float], lines: Mapping[str, list[float]], colours: Mapping[str, str], window: int) -> Any:
    """Return a line chart that is smoothed over `window` seconds. Bokeh takes times in milliseconds."""
    chart = _figure(height=200, x_axis_type="datetime", min_border_left=56)
    means = []
    for name, values in lines.items():
        columns = {"x": [1000 * at for at in times], "y": values, "mean": smoothed(times, values, window)}
        look = {"source": ColumnDataSource(columns), "name": name, "color": colours[name], "line_join": "round"}
        if window:
            chart.line("x", "y", alpha=0.2, muted_alpha=0.04, **look)
        means.append(chart.line("x", "mean", line_width=2, hover_line_width=3.5, muted_alpha=0.2, **look))
    tips = [("name", "$name"), ("time", "@x{%T}"), ("measured", "@y{0,0.[00]}")]
    chart.add_tools(HoverTool(tooltips=tips, formatters={"@x": "datetime"}, renderers=means))
    time_formats: dict[str, Any] = dict.fromkeys(("seconds", "minsec", "minutes", "hourmin"), "%T")
    chart.xaxis.formatter = DatetimeTickFormatter(
        milliseconds="%T.%1N", hours="%m-%d %H:%M", days="%m-%d", **time_formats
    )
    chart.yaxis.formatter = NumeralTickFormatter(format="0,0.[00]")
    chart.y_range.start = 0
    chart.xgrid.visible = False
    return chart


def _mark(chart: Any, changes: Mapping[float, str], times: list[float]) -> None:
    """Draw an upright line for each change. Its text is shown on hover, and beside it as far as there is room."""
    source = ColumnDataSource({"x": [1000 * at for at in changes], "change": [*changes.values()]})
    spans = chart.vspan(x="x", source=source, line_color=GREY)
    tips = [("change", "@change"), ("time", "@x{%T}")]
    chart.add_tools(HoverTool(tooltips=tips, formatters={"@x": "datetime"}, renderers=[spans]))
    for at, until in pairwise([*changes, times[-1]]):
        room = int(_CHARACTERS_ACROSS * (until - at) / (times[-1] - times[0]))
        if room >= _FEWEST_CHARACTERS:
            text = cut_to(changes[at], room)
            style: dict[str, Any] = {"text_font_size": "11px", "text_color": GREY}
            # PlainText, because Bokeh would take a user's "$$" for the start of a formula.
            label = Label(x=1000 * at, y=4, x_offset=4, y_units="screen", text=PlainText(text=text), **style)
            chart.add_layout(label)


def _shade(chart: Any, incidents: Sequence[IncidentStatus], times: list[float]) -> None:
    """Draw a band for each incident, which is named on hover. As in the console, only open trouble is orange."""
    shown = [each for each in incidents if each.began <= times[-1] and (each.ended or times[-1]) >= times[0]]
    bands = {
        "began": [1000 * max(each.began, times[0]) for each in shown],
        "ended": [1000 * min(each.ended or times[-1], times[-1]) for each in shown],
        "colour": ["darkorange" if each.ended is None and each.is_alarming else GREY for each in shown],
        "incident": [*map(title_of, shown)],
    }
    strips = chart.vstrip("began", "ended", source=ColumnDataSource(bands), color="colour", alpha=0.2, level="underlay")
    chart.add_tools(HoverTool(tooltips=[("incident", "@incident")], renderers=[strips]))


def _bars(values: Mapping[str, float]) -> Any:
    """Return a chart of horizontal bars. Long names lose their middle, unless two would then be alike."""
    short = [name if len(name) <= 36 else f"{name[:17]}…{name[-17:]}" for name in values]
    labels = short if len(set(short)) == len(short) else [*values]
    chart = _figure(height=40 + 24 * len(values), y_range=labels[::-1])
    source = ColumnDataSource({"label": labels, "name": [*values], "value": [*values.values()]})
    chart.hbar(y="label", right="value", height=0.5, source=source, color=COLOURS[0], border_radius=2)
    chart.add_tools(HoverTool(tooltips=[("name", "@name"), ("value", "@value{0,0.[0000]}")]))
    chart.xaxis.formatter = NumeralTickFormatter(format="0,0.[00000]a")
    chart.xaxis.ticker.desired_num_ticks = 4
    chart.x_range.start = 0
    chart.ygrid.visible = False
    return chart


def _figure(**options: Any) -> Any:
    chart = figure(sizing_mode="stretch_width", tools="", toolbar_location=None, outline_line_color=None, **options)
    # Without a ground of its own, and with grey texts, a chart suits a light and a dark page.
    chart.update(min_border_right=24, background_fill_color=None, border_fill_color=None)
    for grid in chart.grid:
        grid.update(grid_line_color=GREY, grid_line_alpha=0.2)
    for axis in chart.axis:
        axis.update(axis_line_color=None, major_tick_line_color=None, minor_tick_line_color=None)
        axis.update(major_label_text_color=GREY, major_label_text_font="system-ui")
    return chart
