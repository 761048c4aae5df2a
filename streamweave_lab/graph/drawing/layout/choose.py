"""Choose the direction and the size of the cards with which a graph is read best at a width."""

from __future__ import annotations

from streamweave_lab.graph.drawing.layout.place import Direction, Placed
from streamweave_lab.graph.drawing.layout.sizes import COMPACT, NOTE_SIZE, ROOMY, SMALL, WIDE, Style
from streamweave_lab.graph.drawing.sketch import DrawingSketch

_CHOICES: tuple[tuple[Direction, Style, int], ...] = (
    ("right", ROOMY, 100),
    ("right", COMPACT, 105),
    ("down", ROOMY, 110),
    ("down", WIDE, 113),
    ("down", COMPACT, 115),
    ("down", SMALL, 140),
)
"""The best first, each with the percentage at which its height counts."""
_LOW_ENOUGH = 420
"""A drawing of this height fits a laptop's screen, so a lower one gains nothing."""
_MOST_TO_COMPARE = 60
"""With more cards, only the usual choice for large graphs is tried."""


def best_layout(sketch: DrawingSketch, width: int) -> Placed:
    """Return the best layout whose names have at least 11 px at this width, or else the one that comes nearest."""
    if len(sketch.cards) > _MOST_TO_COMPARE:
        return Placed(sketch, "down", COMPACT, width)
    costs = {}
    for direction, style, percent in _CHOICES:
        placed = Placed(sketch, direction, style, width)
        excess = max(0, placed.width * (NOTE_SIZE / style.font) - width)
        costs[placed] = excess, max(_LOW_ENOUGH, placed.height) * percent
        if not excess and placed.height <= _LOW_ENOUGH:
            break
    return min(costs, key=costs.__getitem__)
