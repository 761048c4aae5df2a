"""Chart: the widget that `run["name"].plot()` returns, a Bokeh figure that follows the rows of a node.

A ChartReader reads the rows in *passes* (a RemoteReader if the run is in another process), and its `maker` turns them
into a `Drawing`: the *marks* (points or bars) with their texts. `FigureUpdater` has only axes, legend and style; the
marks go to the browser as binary differences. A *view* is one place in a browser page that shows the chart, with a zoom
of its own.

The base class, SinkWidget, tracks the visible views and calls `_answer` again and again in its thread. From it come
`_origin` (the node's run, and whether that has ended), `_present_node()` and `_views`.

A Collect only grows, so each pass reads its new rows. Other nodes are read as a whole again and again; the reader then
`is_repeating`, and the drawing of the pass before stays until the next pass is complete.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass, field, replace
from math import inf, isfinite
from os import PathLike
from pathlib import Path
from threading import RLock, get_ident
from typing import Any
from weakref import finalize

import bokeh
import traitlets

from streamweave_lab.errors import NotRunningError, UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter import assets
from streamweave_lab.jupyter.charts.figure import FigureUpdater
from streamweave_lab.jupyter.charts.picture import picture
from streamweave_lab.jupyter.charts.remote_reader import RemoteReader
from streamweave_lab.jupyter.charts.saving import page_of
from streamweave_lab.jupyter.tables.live import LONG_PAUSE_SECONDS, PAUSE_PER_READ_SECOND, PageView, SinkWidget
from streamweave_lab.jupyter.tables.table import captioned_html, trouble_html
from streamweave_lab.operators.contents.tabular import NodeOrigin
from streamweave_lab.tables_and_charts.charts.changes import SentMarks
from streamweave_lab.tables_and_charts.charts.drawing import Drawing
from streamweave_lab.tables_and_charts.charts.plan import MisfitError, PlotArguments, checked_arguments
from streamweave_lab.tables_and_charts.charts.reading import ChartReader, plan_for
from streamweave_lab.tables_and_charts.charts.thinning import Zoom
from streamweave_lab.tables_and_charts.rows import row_count

_MIN_PAUSE_SECONDS = 0.25
"""The least time between two updates, once all rows are read."""
_READ_SECONDS = 0.4
"""How long new items are read before the views get what there is so far."""
_MOST_READ_AT_ONCE = 50_000
"""The most rows that a cell waits for, to leave a picture in its output."""
_UNREACHABLE_NOTE = "The run's process did not answer, so newer rows may be missing."


@dataclass(frozen=True)
class _Query:
    """The request of a view: its zoomed range of x, if any."""

    zoom: Zoom | None
    asked: int
    """A view counts this up when it wants everything again."""


@dataclass
class _Sent:
    """Everything that one view was sent."""

    asked: int
    """The `asked` of the query for which it was sent."""
    number: int = 0
    """The number of the next message."""
    figure: int = -1
    """The version of the figure; -1 if the view has none."""
    marks: SentMarks = field(default_factory=SentMarks)
    facts: dict[str, Any] = field(default_factory=dict)
    """The other fields of the last message, such as the number of rows and the note."""


class Chart(SinkWidget):
    """What a node holds, as a chart that follows the run. `run["name"].plot()` returns it.

    It is a widget, so it can go into an `HBox`.
    """

    _esm = assets.module("chart")
    _css = assets.style("chart")

    _about = traitlets.Dict().tag(sync=True)

    def __init__(self, node: Any, origin: NodeOrigin, asked: PlotArguments, options: dict[str, Any]) -> None:
        self._text = f"<chart of {node!r}>"
        self._figure = FigureUpdater(options, self._on_figure_change)
        self._arguments = asked
        self._drawing_lock = RLock()
        """Held while the points or the figure are used: a picture is drawn in another thread."""
        self._begin_to_read(node, origin)
        about = {"name": node.name, "kind": node.kind, "bokeh": bokeh.__version__, "height": self.figure.height}
        super().__init__(node, origin, finished=False, _about=about)

    def _begin_to_read(self, node: Any, origin: NodeOrigin) -> None:
        self._reading: ChartReader | RemoteReader | None = (
            ChartReader(node, origin, self._arguments)
            if origin.remote is None
            else RemoteReader(origin.remote, self._arguments)
        )
        """None once the node's items were released."""
        self._drawing = Drawing()
        """The newest drawing of all rows."""
        self._is_final = False
        """Whether the run has ended and all its rows are in the drawing."""
        self._views_are_idle = False
        """Whether the views were told of the end, and so no longer ask for updates."""
        self._answering_on: int | None = None
        """The id of the thread that is inside `_answer`. In a browser, cells run on that thread between answers."""
        self._is_unreachable = False
        """Whether the only problem of the drawing is that the process of its run does not answer."""
        self._refresh_seconds = 0.0
        """The seconds between the last two drawings of a node that is read again and again as a whole."""
        self._seconds_since_refresh = 0.0
        """The seconds since the last such drawing."""
        if (run := origin.run()) is not None:
            # A widget lives as long as its kernel, so its points must be dropped when the items are freed. The items
            # belong to the node, unless that is only a copy of what the run has.
            owner = run if origin.copied else node
            finalize(owner, self._drop_points_of, origin).atexit = False

    def _drop_points_of(self, released: NodeOrigin) -> None:
        if self._origin is released:  # else the chart has gone on with a resumed run
            self._reading = None

    def _switch_to(self, node: Any) -> None:
        """Follow the node of a run that has resumed from the one shown so far."""
        with self._drawing_lock:
            super()._switch_to(node)
            self._begin_to_read(node, self._origin)

    @property
    def figure(self) -> Any:
        """The Bokeh figure, without its points. Changes show at once, such as `chart.figure.title.text = "Heat"`."""
        return self._figure.plot

    def save(self, path: str | PathLike[str]) -> Path:
        """Write the chart as it is now to one HTML file that needs no network. An old file is replaced.

        The file has about 1.3 MB. It keeps your style, the hover and the legend, but only the points that are drawn
        without a zoom. This blocks until all rows are read.

        Returns: the path. Raises: ValueError if the name does not end in .html, or the rows cannot be drawn; OSError.
        """
        file = assets.page_file(path, "a chart")
        with self._drawing_lock:
            self._read_anew(inf)
            drawing = self._drawing
            _, figure_json = self._figure.to_json()
        if self._is_unreachable and drawing.plan is not None:  # with a plan, rows were drawn before
            drawing = replace(drawing, note=f"{_UNREACHABLE_NOTE} {drawing.note}")
        elif drawing.problem:
            raise ValueError(f"the chart of {self._name!r} cannot be saved: {drawing.problem}")
        file.write_text(page_of(self._name, figure_json, drawing, trouble_html(self._origin)), encoding="utf-8")
        return file

    def picture(self) -> str:
        """Return what the chart shows now as HTML without scripts. Can be called from any thread."""
        with self._drawing_lock:
            self._read_anew(seconds=1.0)
            return self._picture()

    def _picture(self) -> str:
        drawing, title = self._drawing, getattr(self.figure.title, "text", "")
        if self._reading is not None and drawing.rows < (total := self._reading.total) and not drawing.problem:
            drawing = replace(drawing, note=f"The other {total - drawing.rows:,} were not read yet. {drawing.note}")
        drawn = picture(self._name, str(getattr(title, "text", title)), drawing, self._figure.colours())
        return trouble_html(self._origin) + drawn

    def _html(self) -> str:
        """Return the HTML that is saved in the cell's output. It has a picture only if the run has ended."""
        live = "Run the notebook to see its live chart."
        if not self._origin.ended:
            return captioned_html(self._name, f"was still receiving items when this was shown. {live}")
        if self._origin.remote is not None and not self._is_final:  # a cell does not wait for another process
            return trouble_html(self._origin) + captioned_html(self._name, f"is in another process. {live}")
        node = None if self._is_final else self._present_node()
        rows = self._drawing.rows if node is None else row_count(node)
        if rows > _MOST_READ_AT_ONCE:
            return trouble_html(self._origin) + captioned_html(self._name, f"has {rows:,} rows. {live}")
        with self._drawing_lock:
            self._read(inf)
            return self._picture()

    # --- Messages from pages ---

    def _parse_query(self, asked: Any) -> _Query | None:
        match asked:
            case {"zoom": None, "asked": int(number)}:
                return _Query(None, number)
            case {"zoom": [int() | float() as low, int() | float() as high], "asked": int(number)}:
                return _Query((low, high) if isfinite(low) and isfinite(high) else None, number)
        return None

    def _on_figure_change(self) -> None:
        """Tell the views of an ended run that the figure has changed, because they no longer ask."""
        if self._views_are_idle and get_ident() != self._answering_on:  # an answer sends its own changes anyway
            self._views_are_idle = False
            self.send({"stale": True})

    # --- Reading and answering ---

    def _answer(self, views: dict[str, PageView], ended: bool) -> float:
        """Read some more rows, update the views, and return the seconds to pause before the next call."""
        with self._drawing_lock:
            self._answering_on = get_ident()
            reading = self._reading
            if reading is not None and reading.maker is not None:
                reading.maker.forget_zooms_except({view.query.zoom for view in views.values()})
            if reading is not None and reading.is_repeating and not ended:
                is_complete = True  # the views have the whole drawing of the pass before
                pause = self._read_a_step(reading)
            else:
                is_complete = self._read(_READ_SECONDS)
                pause = _MIN_PAUSE_SECONDS if is_complete else 0.0
            if ended and is_complete:
                self._keep_alive = None  # the run may now be freed
                self._views_are_idle = True
            elif ended:
                with self._lock:  # these views need another answer
                    self._views = views | self._views
            state = {
                "ended": ended and is_complete,
                "of": None if is_complete or reading is None else reading.total,  # as in "5,000 of 80,000 rows"
                # The seconds between updates, if they are so many that the user should be told.
                "rest": round(self._refresh_seconds) if self._refresh_seconds > LONG_PAUSE_SECONDS else None,
                "trouble": self._origin.trouble.sentences(),  # about a failure of the run, and lost items
            }
            for name, view in views.items():
                try:
                    self._update(name, view, state)
                except Exception as error:  # such as a figure that cannot be sent; the thread must go on
                    view.sent = None
                    self.send({"view": name, "problem": f"The chart cannot be drawn: {self._safe_error_text(error)}"})
            self._answering_on = None
        return pause

    def _read_anew(self, seconds: float) -> None:
        """Like `_read`, but begin a new pass, so that the drawing has the rows as they are now."""
        if (reading := self._reading) is not None:
            reading.restart_pass()
        self._read(seconds)

    def _read_a_step(self, reading: ChartReader | RemoteReader) -> float:
        """Read one step of a repeated pass, and return a pause in proportion to the CPU time that it took."""
        began, cpu_before = SYSTEM_CLOCK.now(), SYSTEM_CLOCK.used_by_thread()
        is_drawn = self._read(0.0)
        pause = PAUSE_PER_READ_SECOND * (SYSTEM_CLOCK.used_by_thread() - cpu_before + reading.remote_cpu_seconds)
        self._seconds_since_refresh += SYSTEM_CLOCK.now() - began + pause
        if is_drawn:
            self._refresh_seconds = self._seconds_since_refresh
            self._seconds_since_refresh = 0.0
        return max(pause, _MIN_PAUSE_SECONDS) if is_drawn else pause

    def _read(self, seconds: float) -> bool:
        """Read for about `seconds`, and update the drawing and the figure. Return whether the pass is over."""
        reading, ended = self._reading, self._origin.ended
        is_complete = True
        if self._is_final or reading is None:
            return True
        self._is_unreachable = False
        try:
            is_complete = reading.read(self._present_node, seconds)
            if reading.maker is not None and (is_complete or not reading.is_repeating):
                self._drawing = reading.maker.draw(None)
                self._figure.follow(self._drawing)
        except MisfitError as error:  # the arguments of `plot` do not fit the rows
            self._drawing = replace(self._drawing, rows=reading.total, problem=self._origin.secrets.hide(str(error)))
        except Exception as error:  # such as the store of a cluster; the next attempt may succeed
            self._drawing = replace(self._drawing, problem=self._explain_read_error(error))
            self._is_unreachable = isinstance(error, UnreachableError)
        self._is_final = ended and is_complete
        return is_complete

    def _update(self, name: str, view: PageView, state: dict[str, Any]) -> None:
        """Send a view what it lacks, if anything."""
        query, drawing, reading = view.query, self._drawing, self._reading
        # Only a drawing that leaves out points has more detail for a zoom.
        has_detail = drawing.thinned and not drawing.problem
        maker = reading.maker if reading is not None and has_detail else None
        if maker is not None and query.zoom is not None:
            drawing = maker.draw(query.zoom)
        if view.sent is None or view.sent.asked != query.asked:
            view.sent = _Sent(query.asked)
        sent = view.sent
        facts = state | {
            "rows": drawing.rows,
            "labels": drawing.labels,
            "note": drawing.note,
            "problem": drawing.problem,
            "detail": maker is not None,
        }
        removed, added = sent.marks.change_to(drawing.marks)
        version, figure = self._figure.to_json()
        if facts != sent.facts or version != sent.figure or len(removed) or len(added):
            message = {"view": name, "number": sent.number, **facts}
            if version != sent.figure:
                message["figure"] = {"version": version, **figure}
            sent.number += 1
            sent.figure, sent.facts = version, facts
            self.send(message, [removed.tobytes(), added.tobytes()])


def chart_of(node: Any, *, x: Any, y: Any, by: Any, kind: Any, bins: Any, options: dict[str, Any]) -> Chart:
    """Return the chart of a node. Raises: NotRunningError if it is not from a run; ValueError for a bad argument."""
    origin: NodeOrigin | None = node._table_origin  # `run["name"]` sets it
    if origin is None:
        raise NotRunningError(node.name, "plot")
    try:
        asked = checked_arguments(x, y, by, kind, bins)
        if origin.remote is None:
            plan_for(node, origin, asked)  # raises if the arguments do not fit the rows so far
        elif problem := origin.remote.misfit({"chart": asdict(asked)}):
            raise MisfitError(problem)
        return Chart(node, origin, asked, options)
    except MisfitError as error:
        raise ValueError(f"the chart of {node!r}: {origin.secrets.hide(str(error))}") from None
