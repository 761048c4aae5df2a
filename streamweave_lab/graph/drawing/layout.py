"""Decide where each node and edge lies in a drawing. The same graph always gets the same layout.

The method is that of Sugiyama, Tagawa and Toda (1981). Nodes are put into layers (columns) from left to right by their
longest path, ordered in each layer so that few edges cross, and moved up or down so that edges run straight. An edge
that passes a layer gets a lane there, so that no edge runs under a node.

`layout` takes Boxes and Links, and returns a Layout. In between it works on Cells (a node or a lane in one layer) and
Hops (the part of a link between two neighbouring layers). All sizes are in pixels, and y grows downwards.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import combinations, pairwise
from typing import NamedTuple

from streamweave_lab.grouping import grouped

Point = tuple[float, float]

GAP = 24.0
"""The space between two nodes of a layer; between a node and a passing edge it is half of that."""
LANE = 8.0
"""The height of the lane of an edge that passes a layer."""
PORT_STEP = 18.0
"""The distance between two ports on one side of a node."""
PORT_PADDING = 5.0
"""The least distance from a port to the top or bottom of its node."""
MAX_STRETCH = 40.0
"""How much a node may be widened so that the nodes of a layer look alike."""
MAIN_PORTS = ("in", "out")
"""These ports always lie in the middle of a node, so that the nodes of a simple chain are level."""
WEIGHT_BY_LANE_COUNT = (1, 2, 8)
"""A hop is kept straighter the more of its two ends are lanes, so that links bend next to nodes."""
ORDER_ROUNDS = 12
"""How many sweeps over the layers reduce crossings."""
HEIGHT_ROUNDS = 12
"""How many sweeps there and back straighten the links."""


@dataclass(frozen=True)
class Box:
    """A node with its size and, in a Layout, the position of its upper left corner."""

    name: str
    width: float
    height: float
    x: float = 0.0
    y: float = 0.0


@dataclass(frozen=True)
class Link:
    """An edge from the port `out` of the node `source` to the port `into` of the node `target`.

    An edge with a greater `weight` is kept straighter. `before`, `within` and `after` are the widths of the texts that
    are written on it at its source, in its last bend, and at its target.
    """

    source: str
    out: str
    target: str
    into: str
    weight: float = 1.0
    before: float = 0.0
    within: float = 0.0
    after: float = 0.0


@dataclass(frozen=True)
class Layout:
    """The size of a drawing, its boxes by name, and the route of each link.

    A route runs through pairs of points from left to right: it is level between the two points of a pair, and bends
    from one pair to the next.
    """

    width: float
    height: float
    boxes: dict[str, Box]
    routes: tuple[tuple[Point, ...], ...]


def layout(boxes: Sequence[Box], links: Sequence[Link], gap: float = 52.0) -> Layout:
    """Place `boxes`, which are in topological order, so that every link runs from left to right.

    `gap` is the width between two layers; the widths of the texts on the links are added. Boxes are widened towards the
    widest of their layer.
    """
    if not boxes:
        return Layout(0.0, 0.0, {}, ())
    depth = _layer_numbers([box.name for box in boxes], links)
    cells = {box.name: Cell(depth[box.name], box.height, box.width, is_node=True) for box in boxes}
    chains = [_split_into_hops(link, cells) for link in links]
    lanes = [hop.target for hops in chains for hop in hops[:-1]]
    layers = _by_layer([*cells.values(), *lanes])
    _reduce_crossings(layers)
    _place_ports(cells.values())
    _choose_heights(layers)
    _move_to_top(layers)
    _widen(layers)
    _reserve_space_for_texts(links, cells)
    columns = _columns(links, chains, layers, gap)
    placed = {box.name: _placed_box(box, cells[box.name], columns) for box in boxes}
    routes = tuple(_route(hops, columns) for hops in chains)
    height = max(cell.y + cell.height / 2 for layer in layers for cell in layer)
    _, width = columns[-1]
    return Layout(width, height, placed, routes)


@dataclass(eq=False)
class Cell:
    """A place in a layer: that of a node, or the lane of a link that passes. `y` is the height of its middle."""

    layer: int
    height: float
    width: float = 0.0
    y: float = 0.0
    row: int = 0
    """Its index in its layer, from the top."""
    incoming: list[Hop] = field(default_factory=list)
    outgoing: list[Hop] = field(default_factory=list)
    input_offsets: dict[str, float] = field(default_factory=dict)
    """How far below the middle each input port lies."""
    output_offsets: dict[str, float] = field(default_factory=dict)
    is_node: bool = False
    left_margin: float = 0.0
    """How far links run level on its left, where texts are written on them."""
    right_margin: float = 0.0


@dataclass(eq=False)
class Hop:
    """The part of a link that leads from one layer to the next."""

    source: Cell
    out: str
    target: Cell
    into: str
    weight: float

    @property
    def source_offset(self) -> float:
        """How far below the middle of its source it leaves."""
        return self.source.output_offsets.get(self.out, 0.0)

    @property
    def target_offset(self) -> float:
        """How far below the middle of its target it enters."""
        return self.target.input_offsets.get(self.into, 0.0)

    @property
    def start_y(self) -> float:
        """The height at which it leaves its source."""
        return self.source.y + self.source_offset

    @property
    def end_y(self) -> float:
        """The height at which it enters its target."""
        return self.target.y + self.target_offset


# --- Layers, and the order in each ---


def _layer_numbers(names: Sequence[str], links: Sequence[Link]) -> dict[str, int]:
    """Return the layer of each node: the length of its longest path. A source lies right before what it feeds."""
    depth = dict.fromkeys(names, 0)
    targets_of = grouped((link.source, link.target) for link in links)
    for name in names:
        for target in targets_of.get(name, ()):
            depth[target] = max(depth[target], depth[name] + 1)
    for source in targets_of.keys() - {link.target for link in links}:
        depth[source] = min(depth[target] for target in targets_of[source]) - 1
    return depth


def _split_into_hops(link: Link, cells: dict[str, Cell]) -> list[Hop]:
    """Divide a link into hops from layer to layer, with a lane in each layer that it passes."""
    start, end = cells[link.source], cells[link.target]
    lanes = [Cell(layer, LANE) for layer in range(start.layer + 1, end.layer)]
    stops = [start, *lanes, end]
    hops = []
    for left, right in pairwise(stops):
        out = link.out if left is start else ""  # a lane has no ports
        into = link.into if right is end else ""
        lane_count = sum(1 for cell in (left, right) if not cell.is_node)
        hop = Hop(left, out, right, into, link.weight * WEIGHT_BY_LANE_COUNT[lane_count])
        hops.append(hop)
        left.outgoing.append(hop)
        right.incoming.append(hop)
    return hops


def _by_layer(cells: list[Cell]) -> list[list[Cell]]:
    """Return the cells of each layer, in the order given."""
    last_layer = max(cell.layer for cell in cells)
    layers: list[list[Cell]] = [[] for _ in range(last_layer + 1)]
    for cell in cells:
        cell.row = len(layers[cell.layer])
        layers[cell.layer].append(cell)
    return layers


def _reduce_crossings(layers: list[list[Cell]]) -> None:
    """Order each layer by the places of its neighbours, several times to and fro, and keep the best order."""
    best, fewest = [list(layer) for layer in layers], _crossings(layers)
    for turn in range(ORDER_ROUNDS):
        forward = turn % 2 == 0
        sweep = layers if forward else layers[::-1]
        for layer in sweep:
            layer.sort(key=lambda cell: _barycenter(cell, forward))
            _number_rows(layer)
        crossings = _crossings(layers)
        if crossings < fewest:
            best, fewest = [list(layer) for layer in layers], crossings
    for layer, ordered in zip(layers, best, strict=True):
        layer[:] = ordered
        _number_rows(layer)


def _barycenter(cell: Cell, forward: bool) -> float:
    """Return the mean row of a cell's neighbours in the layer before it (`forward`) or after it."""
    rows = [hop.source.row for hop in cell.incoming] if forward else [hop.target.row for hop in cell.outgoing]
    return sum(rows) / len(rows) if rows else cell.row


def _number_rows(layer: list[Cell]) -> None:
    for row, cell in enumerate(layer):
        cell.row = row


def _crossings(layers: list[list[Cell]]) -> int:
    count = 0
    for layer in layers:
        hops = [(hop.source.row, hop.target.row) for cell in layer for hop in cell.outgoing]
        for (start, end), (other_start, other_end) in combinations(hops, 2):
            if (start - other_start) * (end - other_end) < 0:  # they are in one order here, and in the other there
                count += 1
    return count


# --- Heights ---


class _Pull(NamedTuple):
    """The height at which a cell would like to lie, and how strongly."""

    y: float
    weight: float


class _Block(NamedTuple):
    """Neighbouring cells that touch, and so move together: their mean wish, total weight and number."""

    y: float
    weight: float
    size: int


def _place_ports(cells: Iterable[Cell]) -> None:
    """Order the ports on each side of a node by where their links lead, and make the node high enough for them."""
    for cell in cells:
        cell.input_offsets = _port_offsets(_ports_top_down(cell.incoming, entering=True))
        cell.output_offsets = _port_offsets(_ports_top_down(cell.outgoing, entering=False))
        farthest = max(map(abs, (*cell.input_offsets.values(), *cell.output_offsets.values())), default=0.0)
        cell.height = max(cell.height, 2 * (farthest + PORT_PADDING))


def _ports_top_down(hops: list[Hop], *, entering: bool) -> list[str]:
    """Return the ports at one end of these hops, ordered by the mean row of the cells at the other end."""
    rows: dict[str, list[int]] = {}
    for hop in sorted(hops, key=lambda hop: -hop.weight):  # if two ports lead to one node, the main one is above
        port, other = (hop.into, hop.source) if entering else (hop.out, hop.target)
        rows.setdefault(port, []).append(other.row)
    return sorted(rows, key=lambda port: sum(rows[port]) / len(rows[port]))


def _port_offsets(ports: list[str]) -> dict[str, float]:
    """Return how far below the middle of its node each port lies."""
    main_indexes = [i for i, port in enumerate(ports) if port in MAIN_PORTS]
    middle = main_indexes[0] if main_indexes else (len(ports) - 1) / 2
    return {port: (i - middle) * PORT_STEP for i, port in enumerate(ports)}


def _choose_heights(layers: list[list[Cell]]) -> None:
    """Move every cell to where its links would be straight, as far as its neighbours in the layer allow."""
    for layer in layers:
        _fit_heights(layer, [_Pull(y=0.0, weight=1.0)] * len(layer))
    for _ in range(HEIGHT_ROUNDS):
        for layer in [*layers, *reversed(layers)]:
            _fit_heights(layer, [_pull_on(cell, cell.incoming, cell.outgoing) for cell in layer])
    for layer in layers:  # at last, line each cell up with its senders alone, if it has any
        _fit_heights(layer, [_pull_on(cell, cell.incoming, [] if cell.incoming else cell.outgoing) for cell in layer])


def _pull_on(cell: Cell, incoming: list[Hop], outgoing: list[Hop]) -> _Pull:
    """Return the height at which these hops of a cell would be straight on average, and their total weight."""
    pulls = [_Pull(hop.start_y - hop.target_offset, hop.weight) for hop in incoming]
    pulls += [_Pull(hop.end_y - hop.source_offset, hop.weight) for hop in outgoing]
    total = sum(pull.weight for pull in pulls)
    if not total:
        return _Pull(cell.y, weight=0.01)  # a cell without links stays, unless another needs its place
    return _Pull(sum(pull.y * pull.weight for pull in pulls) / total, total)


def _fit_heights(layer: list[Cell], pulls: list[_Pull]) -> None:
    """Give the cells the heights nearest to those wanted, by least squares, that keep their order and distance.

    This is an isotonic regression, solved by pooling adjacent violators: a cell that wants to lie too far up is merged
    with the block above it, and the two settle at their weighted mean.
    """
    offsets = _packed_offsets(layer)  # with these subtracted, the only rule left is that heights must not decrease
    blocks: list[_Block] = []
    for pull, offset in zip(pulls, offsets, strict=True):
        block = _Block(pull.y - offset, pull.weight, size=1)
        while blocks and blocks[-1].y > block.y:
            above = blocks.pop()
            weight = above.weight + block.weight
            block = _Block((above.y * above.weight + block.y * block.weight) / weight, weight, above.size + block.size)
        blocks.append(block)
    heights = [block.y for block in blocks for _ in range(block.size)]
    for cell, height, offset in zip(layer, heights, offsets, strict=True):
        cell.y = height + offset


def _packed_offsets(layer: list[Cell]) -> list[float]:
    """Return how far each cell lies below the first if all are as close as allowed."""
    offsets = [0.0]
    for above, cell in pairwise(layer):
        gap = GAP if above.is_node and cell.is_node else GAP / 2
        distance = (above.height + cell.height) / 2 + gap
        offsets.append(offsets[-1] + distance)
    return offsets


def _move_to_top(layers: list[list[Cell]]) -> None:
    top = min(cell.y - cell.height / 2 for layer in layers for cell in layer)
    for layer in layers:
        for cell in layer:
            cell.y -= top


# --- Widths, and the final positions ---


def _widen(layers: list[list[Cell]]) -> None:
    for layer in layers:
        widest = max(cell.width for cell in layer)
        for cell in layer:
            cell.width = min(cell.width + MAX_STRETCH, widest) if cell.is_node else 0.0


def _reserve_space_for_texts(links: Sequence[Link], cells: dict[str, Cell]) -> None:
    for name, cell in cells.items():
        cell.left_margin = max((link.after for link in links if link.target == name), default=0.0)
        cell.right_margin = max((link.before for link in links if link.source == name), default=0.0)


def _columns(links: Sequence[Link], chains: list[list[Hop]], layers: list[list[Cell]], gap: float) -> list[Point]:
    """Return where each layer begins and ends, with room between them for texts and steep bends."""
    text_widths, climbs = [0.0] * len(layers), [0.0] * len(layers)
    for link, hops in zip(links, chains, strict=True):
        last = hops[-1].source.layer
        text_widths[last] = max(text_widths[last], link.within)
        for hop in hops:
            climbs[hop.source.layer] = max(climbs[hop.source.layer], abs(hop.end_y - hop.start_y))
    columns, x = [], 0.0
    for layer, text_width, climb in zip(layers, text_widths, climbs, strict=True):
        x += max(cell.left_margin for cell in layer)
        width = max(cell.width for cell in layer)
        columns.append((x, x + width))
        bend_width = gap + min(gap, climb / 5)  # a steep bend gets up to twice the room
        x += width + max(cell.right_margin for cell in layer) + max(bend_width, text_width)
    return columns


def _placed_box(box: Box, cell: Cell, columns: list[Point]) -> Box:
    return Box(box.name, cell.width, cell.height, columns[cell.layer][0], cell.y - cell.height / 2)


def _route(hops: list[Hop], columns: list[Point]) -> tuple[Point, ...]:
    """Return the points of a link: a level stretch in each layer that it touches."""
    points: list[Point] = []
    for hop in hops:
        left, right = columns[hop.source.layer]
        begin = left + hop.source.width  # a lane has no width, so it begins with its layer
        points += [(begin, hop.start_y), (right + hop.source.right_margin, hop.start_y)]
    target = hops[-1].target
    end, y = columns[target.layer][0], hops[-1].end_y
    return (*points, (end - target.left_margin, y), (end, y))
