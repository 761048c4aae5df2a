"""The server's side of a chart in another process: read a node, and answer GET /chart with what has changed.

A chart draws *marks* (points or bars). It polls with a `Request` that names the drawings it wants: that of all rows
(zoom None), and one for each zoomed range of x. The HTTP server keeps one ServedChart for each chart. This remembers
which marks it last sent for each zoom, under a random version, and sends only the difference. If the chart names
another version, an answer was lost, and it gets all marks again.

A `ChartReader` goes over the node's rows in *passes*, and one pass may take several requests. Its `maker` makes the
drawings, and is None before the first row. A `NodeOrigin` ties a node to its run, and knows the secrets to hide.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from math import isfinite
from secrets import token_hex
from typing import Any

from msgspec import to_builtins

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.operators.contents.tabular import NodeOrigin
from streamweave_lab.tables_and_charts.charts.changes import SentMarks
from streamweave_lab.tables_and_charts.charts.drawing import Drawing, Texts
from streamweave_lab.tables_and_charts.charts.plan import MisfitError, PlotArguments, checked_arguments
from streamweave_lab.tables_and_charts.charts.reading import ChartReader, plan_for
from streamweave_lab.tables_and_charts.charts.thinning import Zoom
from streamweave_lab.tables_and_charts.remote.changes import ChartAnswer, DrawingChange, Request, WantedDrawing


def misfit(node: Any, origin: NodeOrigin, arguments: dict[str, Any]) -> str:
    """Return why the arguments of `plot` do not fit the rows, or ""."""
    try:
        plan_for(node, origin, _parse_arguments(arguments))
    except MisfitError as error:
        return origin.secrets.hide(str(error))
    return ""


def _parse_arguments(arguments: dict[str, Any]) -> PlotArguments:
    return checked_arguments(*(arguments.get(field.name, field.default) for field in fields(PlotArguments)))


class ServedChart:
    """Reads one node for one remote chart. Only one thread may use it at a time."""

    def __init__(self, node: Any, origin: NodeOrigin, arguments: dict[str, Any]) -> None:
        self.origin = origin
        self._reader = ChartReader(node, origin, _parse_arguments(arguments))
        self._sent: dict[Zoom | None, tuple[str, SentMarks]] = {}
        """By zoom: the version that was last sent, and its marks."""

    def answer(self, present_node: Callable[[], Any], request: Request) -> Any:
        """Read for about `request.seconds`, and return a ChartAnswer that is ready for JSON.

        `present_node` returns the node as it is now; it is called when a new pass over the rows begins.
        """
        reader = self._reader
        cpu_before = SYSTEM_CLOCK.used_by_thread()
        zooms = {each.zoom for each in request.wanted}
        self._sent = {zoom: sent for zoom, sent in self._sent.items() if zoom in zooms}
        if reader.maker is not None:
            reader.maker.forget_zooms_except(zooms)
        if request.anew:
            reader.restart_pass()
        problem = ""
        try:
            is_complete = reader.read(present_node, request.seconds)
        except MisfitError as error:  # the arguments of `plot` do not fit the rows
            is_complete = True
            problem = self.origin.secrets.hide(str(error))
        # In the middle of a repeated pass the drawing is still that of the pass before, which the chart has.
        has_update = is_complete or not reader.is_repeating or any(self._lacks(each) for each in request.wanted)
        changes = []
        if has_update and not problem and reader.maker is not None:
            changes = [self._change(each, reader.maker.draw(_finite(each.zoom))) for each in request.wanted]
        cpu_seconds = SYSTEM_CLOCK.used_by_thread() - cpu_before
        return to_builtins(ChartAnswer(reader.total, is_complete, reader.is_repeating, cpu_seconds, changes, problem))

    def _lacks(self, wanted: WantedDrawing) -> bool:
        """Return whether the chart lacks what was last sent to it, such as after a lost answer."""
        return wanted.zoom not in self._sent or self._sent[wanted.zoom][0] != wanted.version

    def _change(self, wanted: WantedDrawing, drawing: Drawing) -> DrawingChange:
        """Return how `drawing` differs from the version that the chart has, and remember it as sent."""
        if self._lacks(wanted):
            since, sent_marks = "", SentMarks()  # no earlier version, so all marks count as added
        else:
            since, sent_marks = self._sent[wanted.zoom]
        # `change_to` notes the new marks, and returns two arrays. They are sent as little-endian doubles.
        removed, added = (marks.astype("<f8").tobytes() for marks in sent_marks.change_to(drawing.marks))
        version = token_hex(8)
        self._sent[wanted.zoom] = version, sent_marks
        texts = Texts(**{field.name: getattr(drawing, field.name) for field in fields(Texts)})  # all but the marks
        if (plan := texts.plan) is not None:  # the name of a column may hold a secret
            hide = self.origin.secrets.hide
            plan = replace(plan, x=plan.x and hide(plan.x), y=tuple(map(hide, plan.y)), by=tuple(map(hide, plan.by)))
        return DrawingChange(since, version, replace(texts, plan=plan), removed, added)


def _finite(zoom: Zoom | None) -> Zoom | None:
    """Return the zoom, or None (all rows) if a bound is infinite or NaN."""
    return zoom if zoom is not None and all(map(isfinite, zoom)) else None


__all__ = ["Request", "ServedChart", "misfit"]
