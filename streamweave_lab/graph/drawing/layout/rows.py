"""Put blocks into rows of a limited width. What does not fit waits for a later row, and its link gets a lane."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import cache
from itertools import pairwise, takewhile

from streamweave_lab.graph.drawing.layout.blocks import GAP, LayoutBlock, LayoutLink, Pin, width_of

Trunk = LayoutBlock | Pin
"""Links with the same trunk share their lanes."""

_MOST_TRUNKS = 40
"""More lanes than these would leave no room for cards, so the row then takes any width."""
_MOST_THAT_MEET = 3
"""More links than these join a trunk one after the other, and need not arrive together."""


def fill_rows(
    blocks: list[LayoutBlock], links: list[LayoutLink], room: int
) -> tuple[list[list[LayoutBlock]], list[list[LayoutLink]]]:
    """Return the rows, and each link as hops from row to row. The blocks then have these hops in place of the links."""
    trunks = {link: _trunk_of(link) for link in links}
    rows = _schedule(blocks, trunks, room)
    for block in blocks:
        block.ins, block.outs = [], []
    hops: dict[tuple[Pin, Pin], LayoutLink] = {}

    @cache
    def lane(row: int, _: Trunk) -> tuple[LayoutBlock, Pin]:
        rows[row].append(LayoutBlock("lane", row=row))
        return rows[row][-1], Pin()

    def hops_of(link: LayoutLink) -> Iterable[LayoutLink]:
        lanes = [lane(row, trunks[link]) for row in range(link.source.row + 1, link.target.row)]
        for (source, out), (target, into) in pairwise([(link.source, link.out), *lanes, (link.target, link.into)]):
            if (out, into) not in hops:
                hops[out, into] = LayoutLink(source, out, target, into, link.is_side)
            yield hops[out, into]

    return rows, [list(hops_of(link)) for link in links]


def _trunk_of(link: LayoutLink) -> Trunk:
    """Return a trunk that only splits or only merges, so that it suggests no edge that the graph lacks."""
    if sum(other.into is link.into for other in link.target.ins) > len(link.source.outs):
        return link.into
    return link.out if link.is_side or link.source.kind == "frame" else link.source


def _schedule(blocks: list[LayoutBlock], trunks: Mapping[LayoutLink, Trunk], room: int) -> list[list[LayoutBlock]]:
    order = _depth_first(blocks, lambda _: 0)
    below = _longest_ways(reversed(order), lambda block: (link.target for link in block.outs))
    first_row = _first_rows(order, below)
    rows: list[list[LayoutBlock]] = []
    open_links: list[LayoutLink] = []

    def add(row: list[LayoutBlock]) -> None:
        for block in row:
            block.row = len(rows)
            open_links.extend(block.outs)
        open_links[:] = [link for link in open_links if link.target.row < 0]
        if row:
            rows.append(sorted(row, key=blocks.index))

    def fits(row: list[LayoutBlock]) -> bool:
        passing = {trunks[link] for link in open_links if link.target not in row}
        return width_of(row) + GAP * len(passing) <= room

    add([block for block in blocks if block.kind == "entry"])
    # Short branches come first, and each is finished before the next begins. That keeps links short.
    waiting = [block for block in _depth_first(blocks, below.__getitem__) if block.kind in ("card", "frame")]
    turn = len(rows)
    while waiting := [block for block in waiting if block.row < 0]:
        fed = {link.target for link in open_links}
        due = [block for block in waiting if block in fed or (not block.ins and first_row[block] <= turn)]
        ready = [block for block in due if all(link.source.row >= 0 for link in block.ins)]
        longer = takewhile(lambda row: width_of(row) <= room, (ready[:n] for n in range(2, len(ready) + 1)))
        is_tangled = len({trunks[link] for link in open_links}) > _MOST_TRUNKS
        add(ready if is_tangled else max(filter(fits, longer), key=len, default=ready[:1]))
        turn += 1
    add([block for block in blocks if block.kind == "exit"])
    return rows


def _depth_first(blocks: list[LayoutBlock], rank: Callable[[LayoutBlock], int]) -> list[LayoutBlock]:
    """Return a topological order that follows each branch as far as it can, the one with the least `rank` first."""
    done: dict[LayoutBlock, None] = {}
    stack = sorted((block for block in blocks if not block.ins), key=lambda block: block.is_tagged)[::-1]
    while stack:
        block = stack.pop()
        done[block] = None
        targets = sorted(dict.fromkeys(link.target for link in block.outs), key=rank)
        stack += [target for target in reversed(targets) if all(link.source in done for link in target.ins)]
    return list(done)


def _longest_ways(
    order: Iterable[LayoutBlock], before: Callable[[LayoutBlock], Iterable[LayoutBlock]]
) -> dict[LayoutBlock, int]:
    lengths: dict[LayoutBlock, int] = {}
    for block in order:
        lengths[block] = max((lengths[other] + 1 for other in before(block)), default=0)
    return lengths


def _first_rows(order: list[LayoutBlock], below: Mapping[LayoutBlock, int]) -> dict[LayoutBlock, int]:
    """Return the first row that each block may take.

    A source moves down towards the node where it joins another. A shared branch for errors moves to the bottom.
    """
    above = _longest_ways(order, lambda block: (link.source for link in block.ins))
    last = max(above.values())
    only_source: dict[LayoutBlock, LayoutBlock | None] = {}
    for block in order:
        sources = {only_source[link.source] for link in block.ins} or {block}
        only_source[block] = sources.pop() if len(sources) == 1 else None
    latest: dict[LayoutBlock, int] = {}
    for block in reversed(order):
        if len(block.ins) > _MOST_THAT_MEET:
            continue
        if only_source[block] is None:
            latest[block] = above[block]
        elif meetings := [latest[link.target] for link in block.outs if link.target in latest]:
            latest[block] = min(meetings) - 1
    return {block: latest.get(block, last - below[block] if block.is_tagged else 0) for block in order}
