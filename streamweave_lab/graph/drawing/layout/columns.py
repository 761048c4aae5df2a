"""Stack the rows. A tall and narrow drawing goes on in further columns, as a newspaper does."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import pairwise
from math import isqrt
from typing import NamedTuple

from streamweave_lab.graph.drawing.layout.blocks import LayoutBlock, LayoutLink, Point, clamp

TURN = 10
"""The radius with which a link turns to the next column."""
UNLIMITED = 1_000_000
_GUTTER = 44
_TALL = 440
"""A drawing up to this height has one column, and no column is planned to be less than half as high."""
_LEAST_BEND, _MOST_BEND = 8, 48
_TIGHT, _GENTLE = 4, 12
"""A bend is as long as the root of so many times its width. A drawing that runs to the right has gentle ones."""


class DrawingSize(NamedTuple):
    """The size that a drawing should keep to."""

    width: int = UNLIMITED
    height: int = UNLIMITED


@dataclass
class _Band:
    """A row with its heights. Links bend only between the bottom of one band and the top of the next."""

    blocks: list[LayoutBlock]
    top: int
    bottom: int
    has_two_bends: bool
    """Whether links join a trunk above it while others leave one. They do so in turn, or the rows would seem linked."""
    gutter: int = 0
    """At the end of a column: where the link runs up to the next."""


class Stack:
    """Rows whose blocks have their last places, from 0."""

    def __init__(self, rows: list[list[LayoutBlock]], room: DrawingSize) -> None:
        self._bands = _bands_of(rows, _GENTLE if room.width == UNLIMITED else _TIGHT)
        columns = _wrapped(self._bands, room)
        lead = max(first.blocks[0].y - first.top + (TURN if i else 0) for i, (first, *_) in enumerate(columns))
        self.width, self.height = -_GUTTER, 0
        for column in columns:
            left, right = _extent(column)
            down = lead - column[0].blocks[0].y
            for band in column:
                band.top, band.bottom = band.top + down, band.bottom + down
                for block in band.blocks:
                    block.x, block.y = block.x + self.width + _GUTTER - left, block.y + down
            self.width += _GUTTER + right - left
            last = column[-1]
            last.gutter = 0 if column is columns[-1] else self.width + _GUTTER // 2
            self.height = max(self.height, last.bottom + (TURN if last.gutter else 0))

    def way_of(self, hop: LayoutLink) -> list[Point]:
        """Return the points through which a hop runs."""
        above, below = self._bands[hop.source.row], self._bands[hop.target.row]
        leaving = [(hop.start, hop.source.y + hop.source.height), (hop.start, above.bottom)]
        around = [(above.gutter, above.bottom), (above.gutter, below.top)] if above.gutter else []
        if below.has_two_bends:
            around = [(hop.start if hop.source.kind == "lane" else hop.end, (above.bottom + below.top) // 2)]
        return [*leaving, *around, (hop.end, below.top), (hop.end, hop.target.y)]


def _bands_of(rows: list[list[LayoutBlock]], ease: int) -> list[_Band]:
    bands, bottom = [], 0
    for row in rows:
        hops = [hop for block in row for hop in block.ins]
        sideways = max((abs(hop.end - hop.start) for hop in hops), default=0)
        joins = any(hop.target.kind == "lane" and len(hop.target.ins) > 2 for hop in hops)
        has_two_bends = joins and any(hop.source.kind == "lane" and len(hop.source.outs) > 2 for hop in hops)
        top = bottom + clamp(isqrt(ease * sideways), _LEAST_BEND, _MOST_BEND)
        y = top + max(block.neck for block in row)
        for block in row:
            block.y = y
        bottom = y + max(block.height for block in row)
        bands.append(_Band(row, top, bottom, has_two_bends))
    return bands


def _extent(column: list[_Band]) -> tuple[int, int]:
    blocks = [block for band in column for block in band.blocks]
    return min(block.x for block in blocks), max(block.x + block.width for block in blocks)


def _height(*columns: list[_Band]) -> int:
    return max(column[-1].bottom - column[0].top for column in columns)


def _wrapped(bands: list[_Band], room: DrawingSize) -> list[list[_Band]]:
    """Return the fewest columns that keep to a limited height; without one, add columns that save a quarter."""
    if room.width == UNLIMITED:
        tried = (_cut(bands, count) for count in (1, 2, 3))
        return next((columns for columns in tried if _height(*columns) <= room.height), [bands])
    best = [bands]
    for count in range(2, min(2 * _height(bands) // _TALL, room.width // _GUTTER) + 1):
        columns = _cut(bands, count)
        width = sum(right - left + _GUTTER for left, right in map(_extent, columns)) - _GUTTER
        if width <= room.width and 4 * _height(*columns) <= 3 * _height(*best):
            best = columns
    return best


def _cut(bands: list[_Band], count: int) -> list[list[_Band]]:
    """Return up to `count` columns of about the same height. A column can end only where a single link goes on."""
    places = [i for i, band in enumerate(bands) if sum(len(block.ins) for block in band.blocks) == 1]
    places = [i for i in places if 1 < i < len(bands) - 1]  # a single row is not worth the detour
    heights = (n * _height(bands) / count for n in range(1, count))
    starts = {min(places, key=lambda i: abs(bands[i].top - y), default=0) for y in heights}
    return [bands[start:end] for start, end in pairwise(sorted({0, *starts, len(bands)}))]
