"""Order the blocks of each row, and the pins of each card, so that few links cross (Sugiyama and others, 1981)."""

from __future__ import annotations

from bisect import bisect_right
from math import inf

from streamweave_lab.graph.drawing.layout.blocks import GAP, LayoutBlock, Pin, clamp, width_of
from streamweave_lab.helpers.grouping import grouped

_SWEEPS = 8


def untangle(rows: list[list[LayoutBlock]]) -> None:
    """Order the rows, put the blocks of each side by side around 0, and give the pins their places."""
    cards = [block for row in rows for block in row if block.kind == "card"]
    for card in cards:
        for pin in [link.into for link in card.ins] + [link.out for link in card.outs]:
            pin.x = card.width // 2
    for row in rows:
        _pack(row)
    for row, order in zip(rows, _best_orders(rows), strict=True):
        # Blocks without links go to the side that the others need less.
        loose = [block for block in order if not block.ins and not block.outs]
        linked = [block for block in order if block not in loose]
        row[:] = loose + linked if sum(sum(_starts(block)) for block in row) > 0 else linked + loose
        _pack(row)
    for card in cards:
        _spread_pins(card.width, [(link.into, link.start, link.is_side) for link in card.ins])
        _spread_pins(card.width, [(link.out, link.end, link.is_side) for link in card.outs])


def _best_orders(rows: list[list[LayoutBlock]]) -> list[list[LayoutBlock]]:
    best, fewest = rows, inf
    for sweep in range(_SWEEPS):
        far, in_order = (_ends, rows[::-1]) if sweep % 2 else (_starts, rows)
        for row in in_order:
            row.sort(key=lambda block: _mean(far(block) or [block.x + block.width // 2]))
            _pack(row)
        for row in rows:
            _swap_neighbours(row)
        count = sum(map(_crossings_below, rows))
        if count < fewest:
            best, fewest = [list(row) for row in rows], count
        if not fewest:
            break
    return best


def _starts(block: LayoutBlock) -> list[int]:
    return [link.start for link in block.ins]


def _ends(block: LayoutBlock) -> list[int]:
    return [link.end for link in block.outs]


def _mean(numbers: list[int]) -> float:
    return sum(numbers) / len(numbers)


def _pack(row: list[LayoutBlock]) -> None:
    x = -(width_of(row) // 2)
    for block in row:
        block.x = x
        x += block.width + GAP


def _crossings(left: LayoutBlock, right: LayoutBlock) -> int:
    """Count the pairs in which the link of the left block leads further right than that of the right block."""
    return sum(one > other for far in (_starts, _ends) for one in far(left) for other in far(right))


def _crossings_below(row: list[LayoutBlock]) -> int:
    count = 0
    on_the_left: list[int] = []
    for ends in map(_ends, row):
        count += sum(len(on_the_left) - bisect_right(on_the_left, end) for end in ends)
        on_the_left = sorted(on_the_left + ends)
    return count


def _swap_neighbours(row: list[LayoutBlock]) -> None:
    for i in range(1, len(row)):
        left, right = row[i - 1 : i + 1]
        if _crossings(right, left) < _crossings(left, right):
            row[i - 1 : i + 1] = right, left
    _pack(row)


def _spread_pins(width: int, links: list[tuple[Pin, int, bool]]) -> None:
    """Put the main pins around the middle. A link is its pin, the x of its other end, and whether it is a side link."""
    if not links:
        return
    leads_to = grouped((pin, far) for pin, far, _ in links)
    pins = sorted(leads_to, key=lambda pin: _mean(leads_to[pin]))
    needed = sum(pin.left + pin.right for pin in pins)
    used, x = min(needed, width), 0
    for pin in pins:
        pin.x = (x + pin.left) * used // needed
        x += pin.left + pin.right
    places = [pin.x for pin, _, is_side in links if not is_side] or [pin.x for pin in pins]
    shift = clamp((width - min(places) - max(places)) // 2, 0, width - used)
    for pin in pins:
        pin.x += shift
