"""Move the blocks of each row sideways, so that links run straight and the drawing stays within its room."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from streamweave_lab.graph.drawing.layout.blocks import GAP, LayoutBlock, LayoutLink, clamp, width_of

_ROUNDS = 16
_SIDE_WEIGHT, _USUAL_WEIGHT, _PLAIN_WEIGHT, _LANES_WEIGHT = 2, 8, 32, 512

_Chain = list[tuple[LayoutBlock, int]]
"""A chain lists blocks that plain links join. Each has the x offset that keeps those links straight."""


class _Bounds(NamedTuple):
    left: int
    right: int


def align(rows: list[list[LayoutBlock]], room: int) -> None:
    """Give each block its x, and keep the order of each row."""
    width = max(room, *map(width_of, rows))
    bounds = _Bounds(-(width // 2), width - width // 2)
    blocks = [block for row in rows for block in row]
    weights = {link: _weight_of(link) for block in blocks for link in block.outs}
    for row in [*rows, *reversed(rows)] * _ROUNDS:
        _settle(row, weights, bounds)
    chains = [_chain_from(block) for block in blocks if not any(map(_is_plain, block.ins))]
    for chain in chains * 2:  # the second time, a chain can use the room that its neighbours have made
        _straighten(chain, rows, bounds)


def _is_between_lanes(link: LayoutLink) -> bool:
    return link.source.kind == link.target.kind == "lane"


def _importance(link: LayoutLink) -> int:
    return 2 if _is_between_lanes(link) else int(not link.is_side)


def _is_plain(link: LayoutLink) -> bool:
    """Return whether a link is the only one at both its ends, or the most important. Such links run straight."""
    return all(other is link or _importance(other) < _importance(link) for other in link.source.outs + link.target.ins)


def _weight_of(link: LayoutLink) -> int:
    if _is_between_lanes(link):
        return _LANES_WEIGHT
    if _is_plain(link):
        return _PLAIN_WEIGHT
    return _SIDE_WEIGHT if link.is_side else _USUAL_WEIGHT


def _settle(row: list[LayoutBlock], weights: Mapping[LayoutLink, int], bounds: _Bounds) -> None:
    """Give the blocks the nearest places to those that their links want: an isotonic regression, by pooling."""
    pools: list[tuple[int, int, list[tuple[LayoutBlock, int]]]] = []
    offset = 0
    for block in row:
        pull = weight = 0
        for link in block.ins:
            pull, weight = pull + weights[link] * (link.start - link.into.x), weight + weights[link]
        for link in block.outs:
            pull, weight = pull + weights[link] * (link.end - link.out.x), weight + weights[link]
        weight = weight or 1
        pull, members = pull - weight * offset, [(block, offset)]
        while pools and pools[-1][0] * weight > pull * pools[-1][1]:  # the pool before wants to lie further right
            its_pull, its_weight, its_members = pools.pop()
            pull, weight, members = its_pull + pull, its_weight + weight, its_members + members
        pools.append((pull, weight, members))
        offset += block.width + GAP
    for pull, weight, members in pools:
        x = clamp((pull + weight // 2) // weight, bounds.left, bounds.right - offset + GAP)
        for block, its_offset in members:
            block.x = x + its_offset


def _chain_from(block: LayoutBlock) -> _Chain:
    chain, shift = [(block, 0)], 0
    while link := next(filter(_is_plain, block.outs), None):
        block, shift = link.target, shift + link.out.x - link.into.x
        chain.append((block, shift))
    return chain


def _straighten(chain: _Chain, rows: list[list[LayoutBlock]], bounds: _Bounds) -> None:
    """Put a chain in line, in as few stretches as its neighbours allow."""
    stretches: list[tuple[_Bounds, _Chain]] = []
    for block, shift in chain:
        row = rows[block.row]
        i = row.index(block)
        left = (row[i - 1].x + row[i - 1].width + GAP if i else bounds.left) - shift
        right = (bounds.right if block is row[-1] else row[i + 1].x - GAP) - block.width - shift
        members: _Chain = []
        if stretches and left <= stretches[-1][0].right and stretches[-1][0].left <= right:
            free, members = stretches.pop()
            left, right = max(free.left, left), min(free.right, right)
        stretches.append((_Bounds(left, right), [*members, (block, shift)]))
    for free, members in stretches:
        middle, its_shift = members[len(members) // 2]
        x = clamp(middle.x - its_shift, *free)
        for block, shift in members:
            block.x = x + shift
