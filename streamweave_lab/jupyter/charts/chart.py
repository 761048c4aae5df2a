"""Chart: what a node holds, as a live Bokeh figure in a widget."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field, replace
from importlib.resources import files
from math import inf, isfinite
from os import PathLike
from pathlib import Path
from threading import RLock, current_thread
from types import FrameType
from typing import Any
from weakref import finalize

import bokeh
import traitlets
from IPython.display import display

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.event_loop import in_kernel
from streamweave_lab.errors import NotRunningError, UnreachableError
from streamweave_lab.jupyter import assets
from streamweave_lab.jupyter.charts.discarded import discards_result
from streamweave_lab.jupyter.charts.figure import Figure
from streamweave_lab.jupyter.charts.picture import picture
from streamweave_lab.jupyter.charts.remote_reader import RemoteReader
from streamweave_lab.jupyter.charts.saving import page_of
from streamweave_lab.jupyter.tables.live import LONG_REST, REST_PER_SECOND, SinkWidget, View
from streamweave_lab.jupyter.tables.table import sentence, trouble_html
from streamweave_lab.operators.values.tabular import Origin
from streamweave_lab.tables.charts.changes import Shown
from streamweave_lab.tables.charts.drawing import Drawing
from streamweave_lab.tables.charts.plan import Asked, MisfitError, checked
from streamweave_lab.tables.charts.reading import Reader, plan_for
from streamweave_lab.tables.charts.thinning import Zoom
from streamweave_lab.tables.rows import entries_of

_SHORTEST_REST = 0.25
_READ_SECONDS = 0.4
"""How long new items are read before the views get what there is so far."""
_MOST_READ_AT_ONCE = 50_000
"""The most rows that a cell waits for, to leave a picture in its output."""
_OLD = "The run's process did not answer, so newer rows may be missing."


@dataclass(frozen=True)
class _Query:
    zoom: Zoom | None
    asked: int
    """A view counts this up when it wants everything again."""


@dataclass
class _Sent:
    """What a view has."""

    asked: int
    number: int = 0
    figure: int = -1
    marks: Shown = field(default_factory=Shown)
    facts: dict[str, Any] = field(default_factory=dict)


class Chart(SinkWidget):
    """What a node holds, as a chart that follows the run. `run["name"].plot()` returns it.

    It is a widget, so it can go into an `HBox`.
    """

    _esm = assets.module("chart")
    _css = assets.style("chart")

    _about = traitlets.Dict().tag(sync=True)

    def __init__(self, node: Any, origin: Origin, asked: Asked, options: dict[str, Any]) -> None:
        self._text = f"<chart of {node!r}>"
        self._figure = Figure(options, self._restyled)
        self._asked = asked
        self._busy = RLock()
        """Held while the points or the figure are used: a picture is drawn in another thread."""
        self._begin_to_read(node, origin)
        about = {"name": node.name, "kind": node.kind, "bokeh": bokeh.__version__, "height": self.figure.height}
        super().__init__(node, origin, finished=False, _about=about)

    def _begin_to_read(self, node: Any, origin: Origin) -> None:
        self._reading: Reader | RemoteReader | None = (
            Reader(node, origin, self._asked) if origin.remote is None else RemoteReader(origin.remote, self._asked)
        )
        self._drawing = Drawing()
        """The newest drawing of all rows."""
        self._is_final = self._awaits_views = False
        self._is_old = False
        """Whether the only problem of the drawing is that the process of its run does not answer."""
        self._period = self._waited = 0.0
        """The seconds between the last two drawings of a node that is read as a whole, and those since the last."""
        if (run := origin.run()) is not None:
            finalize(run if origin.copied else node, self._drop_points_of, origin).atexit = False

    def _drop_points_of(self, released: Origin) -> None:
        if self._origin is released:
            self._reading = None

    def _go_on_with(self, node: Any) -> None:
        with self._busy:
            super()._go_on_with(node)
            self._begin_to_read(node, self._origin)

    @property
    def figure(self) -> Any:
        """The Bokeh figure, without its points. Changes show at once, such as `chart.figure.title.text = "Heat"`."""
        return self._figure.plot

    def save(self, path: str | PathLike[str]) -> Path:
        """Write the chart as it is now to one HTML file that needs no network. An old file is replaced.

        The file has only the points that are drawn without a zoom. This blocks until all rows are read.

        Returns: the path. Raises: ValueError if the name does not end in .html, or the rows cannot be drawn; OSError.
        """
        file = Path(path).expanduser()
        if file.suffix.lower() not in (".html", ".htm"):
            raise ValueError(f"a chart is saved as HTML, so the name {file.name!r} must end in .html")
        with self._busy:
            self._read_anew(inf)
            drawing, described = self._drawing, self._figure.described()[1]
        if self._is_old and drawing.plan is not None:
            drawing = replace(drawing, note=f"{_OLD} {drawing.note}")
        elif drawing.problem:
            raise ValueError(f"the chart of {self._name!r} cannot be saved: {drawing.problem}")
        file.write_text(page_of(self._name, described, drawing, trouble_html(self._origin)), encoding="utf-8")
        return file

    def __repr__(self) -> str:
        return self._text

    def picture(self) -> str:
        """Return what the chart shows now as HTML without scripts. Can be called from any thread."""
        with self._busy:
            self._read_anew(1.0)
            return self._picture()

    def _picture(self) -> str:
        drawing, title = self._drawing, getattr(self.figure.title, "text", "")
        if self._reading is not None and drawing.rows < (total := self._reading.total) and not drawing.problem:
            drawing = replace(drawing, note=f"The other {total - drawing.rows:,} were not read yet. {drawing.note}")
        drawn = picture(self._name, str(getattr(title, "text", title)), drawing, self._figure.colours())
        return trouble_html(self._origin) + drawn

    def _html(self) -> str:
        live = "Run the notebook to see its live chart."
        if not self._origin.ended:
            return sentence(self._name, f"was still receiving items when this was shown. {live}")
        if self._origin.remote is not None and not self._is_final:  # a cell does not wait for another process
            return trouble_html(self._origin) + sentence(self._name, f"is in another process. {live}")
        node = None if self._is_final else self._present_node()
        if (rows := self._drawing.rows if node is None else entries_of(node, False, 0)[0]) > _MOST_READ_AT_ONCE:
            return trouble_html(self._origin) + sentence(self._name, f"has {rows:,} rows. {live}")
        with self._busy:
            self._read(inf)
            return self._picture()

    # --- Messages from pages ---

    def _on_message(self, widget: Any, message: dict[str, Any], buffers: Any) -> None:
        if message.get("do") == "library":
            library = files("bokeh").joinpath("server", "static", "js", "bokeh.min.js").read_bytes()
            self.send({"library": bokeh.__version__}, [library])
        else:
            super()._on_message(widget, message, buffers)

    def _query_of(self, asked: Any) -> _Query | None:
        match asked:
            case {"zoom": None, "asked": int(number)}:
                return _Query(None, number)
            case {"zoom": [int() | float() as low, int() | float() as high], "asked": int(number)}:
                return _Query((low, high) if isfinite(low) and isfinite(high) else None, number)
        return None

    def _restyled(self) -> None:
        """Tell the views of an ended run that the figure has changed, because they no longer ask."""
        if self._awaits_views and current_thread() is not self._reader:
            self._awaits_views = False
            self.send({"stale": True})

    # --- Reading and answering ---

    def _answer(self, views: dict[str, View], ended: bool) -> float:
        with self._busy:
            reading = self._reading
            if reading is not None and reading.drawer is not None:
                reading.drawer.forget_zooms_except({view.query.zoom for view in views.values()})
            if reading is not None and reading.is_repeating and not ended:
                is_all, rest = True, self._read_a_step(reading)
            else:
                is_all = self._read(_READ_SECONDS)
                rest = _SHORTEST_REST if is_all else 0.0
            if ended and is_all:
                self._held, self._awaits_views = None, True
            elif ended:
                with self._guard:  # these views need another answer
                    self._views = views | self._views
            state = {
                "ended": ended and is_all,
                "of": None if is_all or reading is None else reading.total,
                "rest": round(self._period) if self._period > LONG_REST else None,
                "trouble": self._origin.trouble.sentences(),
            }
            for name, view in views.items():
                try:
                    self._update(name, view, state)
                except Exception as error:  # such as a figure that cannot be sent; the thread must go on
                    view.sent = None
                    self.send({"view": name, "problem": f"The chart cannot be drawn: {self._shown(error)}"})
        return rest

    def _read_anew(self, seconds: float) -> None:
        if (reading := self._reading) is not None:
            reading.forget_round()
        self._read(seconds)

    def _read_a_step(self, reading: Reader | RemoteReader) -> float:
        """Read a little of a node that is read as a whole, and return the seconds to rest."""
        began, used = SYSTEM_CLOCK.now(), SYSTEM_CLOCK.used_by_thread()
        is_drawn = self._read(0.0)
        rest = REST_PER_SECOND * (SYSTEM_CLOCK.used_by_thread() - used + reading.used_elsewhere)
        self._waited += SYSTEM_CLOCK.now() - began + rest
        if is_drawn:
            self._period, self._waited = self._waited, 0.0
        return max(rest, _SHORTEST_REST) if is_drawn else rest

    def _read(self, seconds: float) -> bool:
        """Bring the drawing and the figure up to date, and return whether that is done."""
        reading, ended, is_all = self._reading, self._origin.ended, True
        if self._is_final or reading is None:
            return True
        self._is_old = False
        try:
            is_all = reading.read(self._present_node, seconds)
            if reading.drawer is not None and (is_all or not reading.is_repeating):
                self._drawing = reading.drawer.draw(None)
                self._figure.follow(self._drawing)
        except MisfitError as error:
            self._drawing = replace(self._drawing, rows=reading.total, problem=self._origin.secrets.hide(str(error)))
        except Exception as error:  # such as the store of a cluster; the next attempt may succeed
            self._drawing = replace(self._drawing, problem=self._unread(error))
            self._is_old = isinstance(error, UnreachableError)
        self._is_final = ended and is_all
        return is_all

    def _update(self, name: str, view: View, state: dict[str, Any]) -> None:
        """Send a view what it lacks, if anything."""
        query, drawing, reading = view.query, self._drawing, self._reading
        drawer = reading.drawer if reading is not None and drawing.thinned and not drawing.problem else None
        if drawer is not None and query.zoom is not None:
            drawing = drawer.draw(query.zoom)
        if view.sent is None or view.sent.asked != query.asked:
            view.sent = _Sent(query.asked)
        sent = view.sent
        facts = state | {
            "rows": drawing.rows,
            "labels": drawing.labels,
            "note": drawing.note,
            "problem": drawing.problem,
            "detail": drawer is not None,
        }
        removed, added = sent.marks.change_to(drawing.marks)
        version, figure = self._figure.described()
        if facts != sent.facts or version != sent.figure or len(removed) or len(added):
            message = {"view": name, "number": sent.number, **facts}
            if version != sent.figure:
                message["figure"] = {"version": version, **figure}
            sent.number, sent.figure, sent.facts = sent.number + 1, version, facts
            self.send(message, [removed.tobytes(), added.tobytes()])


def chart_of(node: Any, *, x: Any, y: Any, by: Any, kind: Any, bins: Any, options: dict[str, Any]) -> Chart:
    """Return the chart of a node. Raises: NotRunningError on a drawing; ValueError for an unfit argument."""
    origin: Origin | None = node._table_origin
    if origin is None:
        raise NotRunningError(node.name, "plot")
    try:
        asked = checked(x, y, by, kind, bins)
        if origin.remote is None:
            plan_for(node, origin, asked)
        elif problem := origin.remote.misfit({"chart": asdict(asked)}):
            raise MisfitError(problem)
        return Chart(node, origin, asked, options)
    except MisfitError as error:
        raise ValueError(f"the chart of {node!r}: {origin.secrets.hide(str(error))}") from None


def show_if_discarded(chart: Chart, caller: FrameType | None) -> None:
    """Show a chart in the notebook if the caller of `plot` throws it away, as in the middle of a cell."""
    if in_kernel() and caller is not None and discards_result(caller):
        display(chart)  # type: ignore[no-untyped-call]  # IPython has not annotated it
