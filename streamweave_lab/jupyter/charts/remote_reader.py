"""RemoteReader: gets the drawings of a live chart from a run in another process, by polling GET /chart.

For a local run, the chart widget reads the node's rows itself. For a remote one, the run's process reads them, a little
for each request, and sends only the *marks* (points or bars) that have changed. One *pass* over all rows may take many
requests. This file applies the changes to local copies: one of the drawing of all rows (zoom None), and one for each
range of x into which a user has zoomed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from math import inf
from secrets import token_hex
from typing import Any

import numpy as np
from msgspec import convert

from streamweave_lab.errors import RemoteError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.operators.contents.tabular import Remote
from streamweave_lab.tables_and_charts.charts.drawing import Drawing
from streamweave_lab.tables_and_charts.charts.plan import MisfitError, PlotArguments
from streamweave_lab.tables_and_charts.charts.thinning import Zoom
from streamweave_lab.tables_and_charts.charts.values import Floats
from streamweave_lab.tables_and_charts.remote.changes import (
    LONGEST_READ,
    MOST_ZOOMS,
    ChartAnswer,
    DrawingChange,
    Request,
    WantedDrawing,
)

_SHORTEST_READ = 0.02
"""The least seconds for which a request lets the server read. With less, a large node would take too many requests."""
_WIRE_FLOAT = "<f8"
_NUMBERS_PER_MARK = 5
"""An added mark arrives as its id, series, x, y and width."""
_NO_DETAIL = "The run's process has sent no detail for this zoom."


@dataclass(frozen=True)
class _Copy:
    """The local copy of one drawing. Its `marks` have four rows (series, x, y, width), and a column for each mark."""

    version: str = ""
    """The server's name for this state of the drawing; "" until something has arrived."""
    ids: Floats = field(default_factory=lambda: np.empty(0))
    """The id of each mark, by which the server removes it."""
    drawing: Drawing = field(default_factory=Drawing)

    def with_change(self, change: DrawingChange) -> _Copy:
        """Return the copy after `change`.

        `change.since` is the version from which it differs. Without one, the change has the whole drawing.
        """
        before = self if change.since else _Copy()
        ids, marks = before.ids, before.drawing.marks
        if change.removed or change.added:
            removed_ids = np.frombuffer(change.removed, _WIRE_FLOAT)
            added = np.frombuffer(change.added, _WIRE_FLOAT).reshape(-1, _NUMBERS_PER_MARK)
            added_ids, added_marks = added[:, 0], added[:, 1:].T
            stays = ~np.isin(ids, removed_ids)
            ids = np.append(ids[stays], added_ids)
            marks = np.ascontiguousarray(np.hstack([marks[:, stays], added_marks]))
        return _Copy(change.version, ids, Drawing(marks=marks, **vars(change.texts)))  # `texts` has all other fields


class RemoteReader:
    """Has the interface of the local `Reader`: the chart calls `read` to update, then `maker.draw` for each zoom."""

    def __init__(self, remote: Remote, arguments: PlotArguments) -> None:
        self._remote = remote
        """Stands for the node in the other process, and sends requests about it."""
        self._arguments = asdict(arguments)
        self._chart_id = token_hex(16)
        """By this the server finds what it has sent to this chart."""
        self._copies: dict[Zoom | None, _Copy] = {None: _Copy()}
        self._wants_new_pass = False
        self.is_repeating = False
        """Whether the server has read all rows once, and now only reads them again to refresh the chart."""
        self.total = 0
        """How many rows the node has."""
        self.remote_cpu_seconds = 0.0
        """The CPU seconds that the last `read` took on the server."""

    @property
    def maker(self) -> RemoteReader:
        """The object that has `draw`. A local Reader has a separate one; here it is the reader itself."""
        return self

    def restart_pass(self) -> None:
        """Make the next request begin a new pass, so that it sees the rows as they are then."""
        self._wants_new_pass = True

    def forget_zooms_except(self, zooms: Collection[Zoom | None]) -> None:
        """Stop asking for the zoomed ranges that nobody looks at any more."""
        self._copies = {zoom: copy for zoom, copy in self._copies.items() if zoom is None or zoom in zooms}

    def read(self, _present_node: Callable[[], Any] | None, seconds: float) -> bool:
        """Poll until the pass is complete or `seconds` are over, but at least once. Return whether it is complete.

        Only a local Reader needs the node. Raises: RemoteError; MisfitError if `plot`'s arguments do not fit the rows.
        """
        deadline = SYSTEM_CLOCK.now() + seconds
        self.remote_cpu_seconds = 0.0
        is_complete = self._poll(seconds)
        while not is_complete and SYSTEM_CLOCK.now() < deadline:
            is_complete = self._poll(seconds)
        return is_complete

    def draw(self, zoom: Zoom | None) -> Drawing:
        """Return the drawing for a zoom, which is fetched first if the zoom is new.

        If it does not arrive, return the drawing of all rows, with a note that says so.
        """
        if zoom not in self._copies and len(self._copies) <= MOST_ZOOMS:  # one of the copies is not a zoom
            self._copies[zoom] = _Copy()
            with suppress(RemoteError, MisfitError):
                # After its first pass the server has all points, so one request is enough. Before that, wait for it.
                self.read(None, seconds=0.0 if self.is_repeating else inf)
        has_arrived = zoom in self._copies and self._copies[zoom].version != ""
        if zoom is None or has_arrived:
            drawing = self._copies[zoom].drawing
            return replace(drawing, note=self._remote.noted(drawing.note))  # adds that the run has restarted or ended
        unzoomed = self.draw(None)
        return replace(unzoomed, note=f"{unzoomed.note} {_NO_DETAIL}")

    def _poll(self, seconds: float) -> bool:
        """Send one request and apply its changes. Return whether the pass is complete."""
        wanted = [WantedDrawing(zoom, copy.version) for zoom, copy in self._copies.items()]
        request = Request(
            reader=self._chart_id,
            chart=self._arguments,
            wanted=wanted,
            seconds=min(max(seconds, _SHORTEST_READ), LONGEST_READ),
            anew=self._wants_new_pass,
        )
        # Unless it is `patient`, a request from an event loop's thread has a short time limit.
        answer = convert(self._remote.ask("/chart", asdict(request), patient=seconds == inf), ChartAnswer)
        self._wants_new_pass = False
        self.total = answer.total
        self.is_repeating = answer.is_repeating
        self.remote_cpu_seconds += answer.used
        if answer.misfit:  # why the arguments of `plot` do not fit the rows
            raise MisfitError(answer.misfit)
        if answer.is_all and not answer.changes:  # the node is empty, such as after a restart without a store
            self._copies = {None: _Copy()}
        for each, change in zip(wanted, answer.changes, strict=False):  # there is a change for each, or for none
            self._copies[each.zoom] = self._copies[each.zoom].with_change(change)
        return answer.is_all
