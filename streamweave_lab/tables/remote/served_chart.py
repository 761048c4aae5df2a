"""Read and draw a node in the run's process, for a chart in another one."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, replace
from math import isfinite
from secrets import token_hex
from typing import Any

from msgspec import to_builtins

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.operators.values.tabular import Origin
from streamweave_lab.tables.charts.changes import Shown
from streamweave_lab.tables.charts.drawing import Drawing
from streamweave_lab.tables.charts.plan import Asked, MisfitError, checked
from streamweave_lab.tables.charts.reading import Reader, plan_for
from streamweave_lab.tables.charts.thinning import Zoom
from streamweave_lab.tables.remote.changes import Answer, Change, Request, Texts, Wanted


def misfit(node: Any, origin: Origin, arguments: dict[str, Any]) -> str:
    """Return why the arguments of `plot` do not fit the rows, or ""."""
    try:
        plan_for(node, origin, _asked(arguments))
    except MisfitError as error:
        return origin.secrets.hide(str(error))
    return ""


def _asked(arguments: dict[str, Any]) -> Asked:
    return checked(*(arguments.get(field.name, field.default) for field in fields(Asked)))


class ServedChart:
    """The points of one chart, and the marks that it has got. Only one thread may use it at a time."""

    def __init__(self, node: Any, origin: Origin, arguments: dict[str, Any]) -> None:
        self.origin = origin
        self._reader = Reader(node, origin, _asked(arguments))
        self._sent: dict[Zoom | None, tuple[str, Shown]] = {}

    def answer(self, present_node: Callable[[], Any], request: Request) -> Any:
        """Read for a moment, and return an Answer that is ready for JSON."""
        reader, began = self._reader, SYSTEM_CLOCK.used_by_thread()
        zooms = {each.zoom for each in request.wanted}
        self._sent = {zoom: sent for zoom, sent in self._sent.items() if zoom in zooms}
        if reader.drawer is not None:
            reader.drawer.forget_zooms_except(zooms)
        if request.anew:
            reader.forget_round()
        try:
            is_all, problem = reader.read(present_node, request.seconds), ""
        except MisfitError as error:
            is_all, problem = True, self.origin.secrets.hide(str(error))
        is_news = is_all or not reader.is_repeating or any(self._lacks(each) for each in request.wanted)
        drawer = reader.drawer if is_news and not problem else None
        changes = [self._change(each, drawer.draw(_finite(each.zoom))) for each in request.wanted] if drawer else []
        used = SYSTEM_CLOCK.used_by_thread() - began
        return to_builtins(Answer(reader.total, is_all, reader.is_repeating, used, changes, problem))

    def _lacks(self, wanted: Wanted) -> bool:
        """Return whether the chart lacks what was last sent to it, such as after a lost answer."""
        return wanted.zoom not in self._sent or self._sent[wanted.zoom][0] != wanted.version

    def _change(self, wanted: Wanted, drawing: Drawing) -> Change:
        since, shown = ("", Shown()) if self._lacks(wanted) else self._sent[wanted.zoom]
        removed, added = (marks.astype("<f8").tobytes() for marks in shown.change_to(drawing.marks))
        version = token_hex(8)
        self._sent[wanted.zoom] = version, shown
        texts = Texts(**{field.name: getattr(drawing, field.name) for field in fields(Texts)})
        if (plan := texts.plan) is not None:  # the name of a column may hold a secret
            hide = self.origin.secrets.hide
            plan = replace(plan, x=plan.x and hide(plan.x), y=tuple(map(hide, plan.y)), by=tuple(map(hide, plan.by)))
        return Change(since, version, replace(texts, plan=plan), removed, added)


def _finite(zoom: Zoom | None) -> Zoom | None:
    return zoom if zoom is not None and all(map(isfinite, zoom)) else None


__all__ = ["Request", "ServedChart", "misfit"]
