"""The SVG paths of wires and cards."""

from __future__ import annotations

from itertools import pairwise

from streamweave_lab.graph.drawing.layout.blocks import Box, Point
from streamweave_lab.graph.drawing.layout.columns import TURN

_ARROW = 7
_ROUND_CORNER, _PLAIN_CORNER = 13, 5


def curve_of(way: list[Point], is_down: bool) -> tuple[str, str]:
    """Return the line through the points of a wire, and its arrowhead."""

    def at(x: float, y: float) -> str:
        return f"{x:g} {y:g}" if is_down else f"{y:g} {x:g}"

    *points, (tip_x, tip_y) = [(x, y) if is_down else (y, x) for x, y in way]
    strokes, turn = [f"M{at(*points[0])}"], -TURN
    for (from_x, from_y), (x, y) in pairwise([*points, (tip_x, tip_y - _ARROW)]):
        if from_x == x:
            if strokes[-1].startswith("L"):
                strokes.pop()
            strokes.append(f"L{at(x, y)}")
        elif from_y != y:
            strokes.append(f"C{at(from_x, (from_y + y) / 2)} {at(x, (from_y + y) / 2)} {at(x, y)}")
        else:
            turn = -turn  # below one column, and then above the next
            strokes.append(f"q{at(0, turn)} {at(TURN, turn)}L{at(x - TURN, y + turn)}q{at(TURN, 0)} {at(TURN, -turn)}")
    return "".join(strokes), f"M{at(tip_x, tip_y)}L{at(tip_x - 4, tip_y - _ARROW)}L{at(tip_x + 4, tip_y - _ARROW)}z"


def outline(role: str, box: Box, is_down: bool) -> str:
    """Return the rim of a card. A source is round where the flow begins, and a sink where it ends."""

    def corner(radius: int, x: int, y: int) -> str:
        return f"a{radius} {radius} 0 0 1 {x * radius} {y * radius}"

    first, last = (_ROUND_CORNER if role == each else _PLAIN_CORNER for each in ("source", "sink"))
    upper_right, lower_left = (first, last) if is_down else (last, first)
    return (
        f"M{first} 0H{box.width - upper_right}{corner(upper_right, 1, 1)}V{box.height - last}{corner(last, -1, 1)}"
        f"H{lower_left}{corner(lower_left, -1, -1)}V{first}{corner(first, 1, -1)}z"
    )
