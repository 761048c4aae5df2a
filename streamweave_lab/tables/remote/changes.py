"""What a chart asks the process of its run, and the changes that it gets back."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Any

from msgspec import Meta

from streamweave_lab.tables.charts.plan import Plan

MOST_ZOOMS = 16
LONGEST_READ = 0.4
"""Seconds for which one request reads new rows."""


@dataclass(frozen=True)
class Wanted:
    """One drawing: that of all rows, or with more points within `zoom`."""

    zoom: tuple[float, float] | None
    version: str
    """That of the last Change that has arrived, or ""."""


@dataclass(frozen=True)
class Request:
    """The query of GET /chart."""

    reader: Annotated[str, Meta(max_length=64)]
    """A name that no other chart has."""
    chart: dict[str, Any]
    """The arguments of `plot`."""
    wanted: Annotated[list[Wanted], Meta(max_length=MOST_ZOOMS + 1)]
    seconds: Annotated[float, Meta(ge=0, le=LONGEST_READ)]
    anew: bool = False
    """Whether an unfinished round of reading is dropped."""


@dataclass(frozen=True)
class Texts:
    """A Drawing without its marks."""

    plan: Plan | None
    series: tuple[str, ...]
    labels: tuple[str, ...]
    x_label: str
    y_label: str
    by_label: str
    rows: int
    thinned: bool
    note: str


@dataclass(frozen=True)
class Change:
    """How a drawing differs from the version `since`, or from nothing if that is ""."""

    since: str
    version: str
    texts: Texts
    removed: bytes
    """The ids of marks, as little-endian floats of 8 bytes."""
    added: bytes
    """For each mark its id, series, x, y and width, in the same form."""


@dataclass(frozen=True)
class Answer:
    """The answer of GET /chart."""

    total: int
    is_all: bool
    is_repeating: bool
    used: float
    """The CPU seconds that the answer took."""
    changes: list[Change]
    """One for each wanted drawing, or none while there is nothing to draw."""
    misfit: str = ""
