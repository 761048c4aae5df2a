"""Follow the drawings that the process of an attached run makes for a chart."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from math import inf
from secrets import token_hex
from typing import Any

import numpy as np
from msgspec import convert

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import RemoteError
from streamweave_lab.operators.values.tabular import Remote
from streamweave_lab.tables.charts.drawing import Drawing
from streamweave_lab.tables.charts.plan import Asked, MisfitError
from streamweave_lab.tables.charts.thinning import Zoom
from streamweave_lab.tables.charts.values import Floats
from streamweave_lab.tables.remote.changes import LONGEST_READ, MOST_ZOOMS, Answer, Change, Request, Wanted

_SHORTEST_READ = 0.02
"""Seconds. With shorter turns, a large node would take too many requests."""
_NO_DETAIL = "The run's process has sent no detail for this zoom."


@dataclass(frozen=True)
class _Copy:
    """A drawing as it has arrived so far."""

    version: str = ""
    ids: Floats = field(default_factory=lambda: np.empty(0))
    drawing: Drawing = field(default_factory=Drawing)

    def after(self, change: Change) -> _Copy:
        before = self if change.since else _Copy()
        ids, marks = before.ids, before.drawing.marks
        if change.removed or change.added:
            kept = ~np.isin(ids, np.frombuffer(change.removed, "<f8"))
            added = np.frombuffer(change.added, "<f8").reshape(-1, 5).T
            ids, marks = np.append(ids[kept], added[0]), np.ascontiguousarray(np.hstack([marks[:, kept], added[1:]]))
        return _Copy(change.version, ids, Drawing(marks=marks, **vars(change.texts)))


class RemoteReader:
    """Does for a chart what a Reader and its Drawer do, by asking those in the run's process."""

    def __init__(self, remote: Remote, asked: Asked) -> None:
        self._remote, self._arguments, self._name = remote, asdict(asked), token_hex(16)
        self._copies: dict[Zoom | None, _Copy] = {None: _Copy()}
        self._anew = self.is_repeating = False
        self.total, self.used_elsewhere = 0, 0.0

    @property
    def drawer(self) -> RemoteReader:
        """What makes the drawings."""
        return self

    def forget_round(self) -> None:
        """See Reader."""
        self._anew = True

    def forget_zooms_except(self, zooms: Collection[Zoom | None]) -> None:
        """See Drawer."""
        self._copies = {zoom: copy for zoom, copy in self._copies.items() if zoom is None or zoom in zooms}

    def read(self, _: Callable[[], Any] | None, seconds: float) -> bool:
        """See Reader. Raises: RemoteError too."""
        until, self.used_elsewhere = SYSTEM_CLOCK.now() + seconds, 0.0
        while not (is_all := self._ask(seconds)) and SYSTEM_CLOCK.now() < until:
            pass
        return is_all

    def draw(self, zoom: Zoom | None) -> Drawing:
        """See Drawer. A zoom for which no detail arrives gets the drawing of all rows."""
        if zoom not in self._copies and len(self._copies) <= MOST_ZOOMS:
            self._copies[zoom] = _Copy()
            with suppress(RemoteError, MisfitError):
                self.read(None, 0.0 if self.is_repeating else inf)
        if zoom is None or (zoom in self._copies and self._copies[zoom].version):
            drawing = self._copies[zoom].drawing
            return replace(drawing, note=self._remote.noted(drawing.note))
        whole = self.draw(None)
        return replace(whole, note=f"{whole.note} {_NO_DETAIL}")

    def _ask(self, seconds: float) -> bool:
        wanted = [Wanted(zoom, copy.version) for zoom, copy in self._copies.items()]
        turn = min(max(seconds, _SHORTEST_READ), LONGEST_READ)
        request = asdict(Request(self._name, self._arguments, wanted, turn, self._anew))
        answer = convert(self._remote.ask("/chart", request, patient=seconds == inf), Answer)
        self._anew, self.total, self.is_repeating = False, answer.total, answer.is_repeating
        self.used_elsewhere += answer.used
        if answer.misfit:
            raise MisfitError(answer.misfit)
        if answer.is_all and not answer.changes:  # such as after a restart without a store
            self._copies = {None: _Copy()}
        for each, change in zip(wanted, answer.changes, strict=False):
            self._copies[each.zoom] = self._copies[each.zoom].after(change)
        return answer.is_all
