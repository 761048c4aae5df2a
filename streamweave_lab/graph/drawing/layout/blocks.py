"""Blocks, pins and links make up a layered drawing, which runs from top to bottom."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

Point = tuple[int, int]

GAP = 10
"""The space between two cards of a row."""


class Box(NamedTuple):
    """A rectangle, by its upper left corner."""

    x: int
    y: int
    width: int
    height: int


@dataclass(eq=False)
class Pin:
    """The place where links meet a block: the room that it needs on either side, and how far it is from the left."""

    left: int = 0
    right: int = 0
    x: int = 0


@dataclass(eq=False)
class LayoutBlock:
    """A place in a row. An entry or exit lets a link cross a frame, and a lane lets it pass a row."""

    kind: Literal["card", "frame", "entry", "exit", "lane"]
    width: int = 0
    height: int = 0
    neck: int = 0
    """How far links run straight before they reach it. Texts stand there."""
    is_tagged: bool = False
    """Whether tags lead to it, so that it belongs at the end."""
    x: int = 0
    y: int = 0
    row: int = -1
    ins: list[LayoutLink] = field(default_factory=list)
    outs: list[LayoutLink] = field(default_factory=list)


@dataclass(eq=False)
class LayoutLink:
    """A line between two blocks, which adds itself to both. A side link carries errors or late items."""

    source: LayoutBlock
    out: Pin
    target: LayoutBlock
    into: Pin
    is_side: bool

    def __post_init__(self) -> None:
        self.source.outs.append(self)
        self.target.ins.append(self)

    @property
    def start(self) -> int:
        """The x at which it leaves its source."""
        return self.source.x + self.out.x

    @property
    def end(self) -> int:
        """The x at which it reaches its target."""
        return self.target.x + self.into.x


def width_of(row: Iterable[LayoutBlock]) -> int:
    """Return the width of blocks that lie side by side."""
    return sum(block.width + GAP for block in row) - GAP


def clamp(value: int, least: int, most: int) -> int:
    """Return the nearest number within the limits."""
    return max(least, min(most, value))
