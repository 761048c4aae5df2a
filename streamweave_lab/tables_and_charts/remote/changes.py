"""The request and the answer of GET /chart, by which a chart in a notebook follows a run in another process.

The chart polls. For each request the run's process reads some more rows of the node, and answers with the *marks*
(points or bars) to remove and to add. One *pass* over all rows may take many requests. The names of the fields are
those of the JSON, so they must stay the same between releases.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Any

from msgspec import Meta

from streamweave_lab.tables_and_charts.charts.drawing import Texts

MOST_ZOOMS = 16
"""The most zoomed ranges that one request may ask for."""
LONGEST_READ = 0.4
"""The most seconds for which one request reads new rows."""


@dataclass(frozen=True)
class WantedDrawing:
    """A drawing that the chart wants: that of all rows, or one with more points in the range `zoom` of x."""

    zoom: tuple[float, float] | None
    version: str
    """The version of the last DrawingChange that the chart has got for this drawing; "" if it has none."""


@dataclass(frozen=True)
class Request:
    """The query of GET /chart."""

    reader: Annotated[str, Meta(max_length=64)]
    """A random name, by which the server finds what it has sent to this chart before."""
    chart: dict[str, Any]
    """The arguments of `plot`."""
    wanted: Annotated[list[WantedDrawing], Meta(max_length=MOST_ZOOMS + 1)]
    seconds: Annotated[float, Meta(ge=0, le=LONGEST_READ)]
    """How long the server may read before it answers."""
    anew: bool = False
    """Whether the server drops an unfinished pass, and begins a new one."""


@dataclass(frozen=True)
class DrawingChange:
    """How a drawing differs from the version `since`, or from nothing if that is ""."""

    since: str
    version: str
    texts: Texts
    removed: bytes
    """The ids of marks, as little-endian floats of 8 bytes."""
    added: bytes
    """For each mark its id, series, x, y and width, in the same form."""


@dataclass(frozen=True)
class ChartAnswer:
    """The answer of GET /chart."""

    total: int
    """How many rows the node had when the pass began."""
    is_all: bool
    """Whether the pass is complete."""
    is_repeating: bool
    """Whether all rows were read once, and the server now only reads them again to refresh the chart."""
    used: float
    """The CPU seconds that the answer took."""
    changes: list[DrawingChange]
    """One for each wanted drawing, or none while there is nothing new to draw."""
    misfit: str = ""
    """Why the arguments of `plot` do not fit the rows; "" if they do."""
