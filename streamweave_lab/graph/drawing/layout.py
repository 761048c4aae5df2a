"""Decide where each node and edge lies in a drawing. The same graph always gets the same layout.

The method is that of Sugiyama, Tagawa and Toda (1981). Nodes are put into layers from left to right by their longest
path, ordered in each layer so that few edges cross, and moved up or down so that edges run straight. An edge that
passes a layer gets a lane there, so that no edge runs under a node.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

Point = tuple[float, float]

GAP = 24.0
"""The space between two nodes of a layer; between a node and a passing edge it is half of that."""
LANE = 8.0
"""The height of the lane of an edge that passes a layer."""
PORT_STEP = 18.0
"""The distance between two ports on one side of a node."""
MAX_STRETCH = 40.0
"""How much a node may be widened so that the nodes of a layer look alike."""
MAIN_PORTS = ("in", "out")
"""These ports always lie in the middle of a node, so that the nodes of a simple chain are level."""
ORDER_ROUNDS = 12
HEIGHT_ROUNDS = 12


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
    chains = [_chain(link, cells) for link in links]
    layers = _by_layer([*cells.values(), *(hop.target for hops in chains for hop in hops[:-1])])
    _reduce_crossings(layers)
    _place_ports(cells.values())
    _choose_heights(layers)
    _move_to_top(layers)
    _widen(layers)
    _reserve_space_for_texts(links, cells)
    columns = _columns(links, chains, layers, gap)
    placed = {box.name: _placed(box, cells[box.name], columns) for box in boxes}
    routes = tuple(_route(hops, columns) for hops in chains)
    height = max(cell.y + cell.height / 2 for layer in layers for cell in layer)
    return Layout(columns[-1][1], height, placed, routes)


@dataclass(eq=False)
class Cell:
    """A place in a layer: that of a node, or the lane of a link that passes. `y` is the height of its middle."""

    layer: int
    height: float
    width: float = 0.0
    y: float = 0.0
    place: int = 0
    before: list[Hop] = field(default_factory=list)
    after: list[Hop] = field(default_factory=list)
    ports: tuple[dict[str, float], dict[str, float]] = ({}, {})
    """How far below the middle each input, and each output, lies."""
    is_node: bool = False
    clear: tuple[float, float] = (0.0, 0.0)
    """How far links run level on its left and on its right, where texts are written on them."""


@dataclass(eq=False)
class Hop:
    """The part of a link that leads from one layer to the next."""

    source: Cell
    out: str
    target: Cell
    into: str
    weight: float

    @property
    def below_source(self) -> float:
        """How far below the middle of its source it leaves."""
        return self.source.ports[1].get(self.out, 0.0)

    @property
    def below_target(self) -> float:
        """How far below the middle of its target it enters."""
        return self.target.ports[0].get(self.into, 0.0)

    @property
    def leaves(self) -> float:
        """The height at which it leaves its source."""
        return self.source.y + self.below_source

    @property
    def enters(self) -> float:
        """The height at which it enters its target."""
        return self.target.y + self.below_target


# --- Layers, and the order in each ---


def _layer_numbers(names: Sequence[str], links: Sequence[Link]) -> dict[str, int]:
    """Return the layer of each node: the length of its longest path. A source lies right before what it feeds."""
    depth = dict.fromkeys(names, 0)
    for name in names:
        for link in links:
            if link.source == name:
                depth[link.target] = max(depth[link.target], depth[name] + 1)
    fed = {link.target for link in links}
    for name in names:
        ahead = [depth[link.target] for link in links if link.source == name]
        if name not in fed and ahead:
            depth[name] = min(ahead) - 1
    return depth


def _chain(link: Link, cells: dict[str, Cell]) -> list[Hop]:
    """Divide a link into hops from layer to layer, with a lane in each layer that it passes."""
    start, end = cells[link.source], cells[link.target]
    lanes = [Cell(layer, LANE) for layer in range(start.layer + 1, end.layer)]
    stops = [start, *lanes, end]
    hops = []
    for a, b in pairwise(stops):
        # Lanes are kept straighter than what leads into them, so that links bend next to nodes.
        weight = link.weight * (1 if a is start and b is end else 2 if a is start or b is end else 8)
        hops.append(Hop(a, link.out if a is start else "", b, link.into if b is end else "", weight))
        a.after.append(hops[-1])
        b.before.append(hops[-1])
    return hops


def _by_layer(cells: Iterable[Cell]) -> list[list[Cell]]:
    """Return the cells of each layer, in the order given."""
    layers: list[list[Cell]] = []
    for cell in cells:
        while len(layers) <= cell.layer:
            layers.append([])
        cell.place = len(layers[cell.layer])
        layers[cell.layer].append(cell)
    return layers


def _reduce_crossings(layers: list[list[Cell]]) -> None:
    """Order each layer by the places of its neighbours, several times to and fro, and keep the best order."""
    best, fewest = [list(layer) for layer in layers], _crossings(layers)
    for turn in range(ORDER_ROUNDS):
        forward = turn % 2 == 0
        for layer in layers if forward else reversed(layers):
            layer.sort(key=lambda cell: _barycenter(cell, forward))
            _number(layer)
        crossings = _crossings(layers)
        if crossings < fewest:
            best, fewest = [list(layer) for layer in layers], crossings
    for layer, ordered in zip(layers, best, strict=True):
        layer[:] = ordered
        _number(layer)


def _barycenter(cell: Cell, forward: bool) -> float:
    places = [hop.source.place for hop in cell.before] if forward else [hop.target.place for hop in cell.after]
    return sum(places) / len(places) if places else cell.place


def _number(layer: list[Cell]) -> None:
    for place, cell in enumerate(layer):
        cell.place = place


def _crossings(layers: list[list[Cell]]) -> int:
    count = 0
    for layer in layers:
        hops = [(hop.source.place, hop.target.place) for cell in layer for hop in cell.after]
        count += sum((a - c) * (b - d) < 0 for i, (a, b) in enumerate(hops) for c, d in hops[:i])
    return count


# --- Heights ---


def _place_ports(cells: Iterable[Cell]) -> None:
    """Order the ports on each side of a node by where their links lead, and make the node high enough for them."""
    for cell in cells:
        cell.ports = (_spread(_ordered(cell.before, True)), _spread(_ordered(cell.after, False)))
        farthest = max((abs(below) for side in cell.ports for below in side.values()), default=0.0)
        cell.height = max(cell.height, 2 * farthest + 10)


def _ordered(hops: list[Hop], entering: bool) -> list[str]:
    places: dict[str, list[int]] = {}
    for hop in sorted(hops, key=lambda hop: -hop.weight):  # if two ports lead to one node, the main one is above
        port, other = (hop.into, hop.source) if entering else (hop.out, hop.target)
        places.setdefault(port, []).append(other.place)
    return sorted(places, key=lambda port: sum(places[port]) / len(places[port]))


def _spread(ports: list[str]) -> dict[str, float]:
    middle = next((float(i) for i, port in enumerate(ports) if port in MAIN_PORTS), (len(ports) - 1) / 2)
    return {port: (i - middle) * PORT_STEP for i, port in enumerate(ports)}


def _choose_heights(layers: list[list[Cell]]) -> None:
    """Move every cell to where its links would be straight, as far as its neighbours in the layer allow."""
    for layer in layers:
        _fit(layer, [(0.0, 1.0)] * len(layer))
    for _ in range(HEIGHT_ROUNDS):
        for layer in [*layers, *reversed(layers)]:
            _fit(layer, [_pull(cell, cell.before, cell.after) for cell in layer])
    for layer in layers:
        _fit(layer, [_pull(cell, cell.before, [] if cell.before else cell.after) for cell in layer])


def _pull(cell: Cell, before: list[Hop], after: list[Hop]) -> tuple[float, float]:
    """Return the height at which the links of a cell would be straight on average, and their total weight."""
    pulls = [(hop.leaves - hop.below_target, hop.weight) for hop in before]
    pulls += [(hop.enters - hop.below_source, hop.weight) for hop in after]
    total = sum(weight for _, weight in pulls)
    return (sum(y * weight for y, weight in pulls) / total, total) if total else (cell.y, 0.01)


def _fit(layer: list[Cell], pulls: list[tuple[float, float]]) -> None:
    """Give the cells the heights nearest to those wanted, by least squares, that keep their order and distance.

    This is an isotonic regression, solved by pooling adjacent violators.
    """
    offsets = _offsets(layer)
    blocks: list[tuple[float, float, int]] = []
    for (wanted, weight), offset in zip(pulls, offsets, strict=True):
        mean, count = wanted - offset, 1
        while blocks and blocks[-1][0] > mean:
            above, heavy, many = blocks.pop()
            mean, weight, count = (above * heavy + mean * weight) / (heavy + weight), heavy + weight, many + count
        blocks.append((mean, weight, count))
    heights = [mean for mean, _, count in blocks for _ in range(count)]
    for cell, height, offset in zip(layer, heights, offsets, strict=True):
        cell.y = height + offset


def _offsets(layer: list[Cell]) -> list[float]:
    """Return how far each cell lies below the first if all are as close as allowed."""
    offsets, down = [], 0.0
    for i, cell in enumerate(layer):
        if i:
            above = layer[i - 1]
            down += (above.height + cell.height) / 2 + GAP / 2 * max(1, above.is_node + cell.is_node)
        offsets.append(down)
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
        left = max((link.after for link in links if link.target == name), default=0.0)
        cell.clear = (left, max((link.before for link in links if link.source == name), default=0.0))


def _columns(links: Sequence[Link], chains: list[list[Hop]], layers: list[list[Cell]], gap: float) -> list[Point]:
    """Return where each layer begins and ends, with room between them for texts and steep bends."""
    within, steep = [0.0] * len(layers), [0.0] * len(layers)
    for link, hops in zip(links, chains, strict=True):
        last = hops[-1].source.layer
        within[last] = max(within[last], link.within)
        for hop in hops:
            steep[hop.source.layer] = max(steep[hop.source.layer], abs(hop.enters - hop.leaves))
    columns, x = [], 0.0
    for layer, text, bend in zip(layers, within, steep, strict=True):
        x += max(cell.clear[0] for cell in layer)
        width = max(cell.width for cell in layer)
        columns.append((x, x + width))
        x += width + max(cell.clear[1] for cell in layer) + max(gap + min(gap, bend / 5), text)
    return columns


def _placed(box: Box, cell: Cell, columns: list[Point]) -> Box:
    return Box(box.name, cell.width, cell.height, columns[cell.layer][0], cell.y - cell.height / 2)


def _route(hops: list[Hop], columns: list[Point]) -> tuple[Point, ...]:
    points: list[Point] = []
    for hop in hops:
        left, right = columns[hop.source.layer]
        begin = left + hop.source.width  # a lane has no width, so it begins with its layer
        points += [(begin, hop.leaves), (right + hop.source.clear[1], hop.leaves)]
    target = hops[-1].target
    end, y = columns[target.layer][0], hops[-1].enters
    return (*points, (end - target.clear[0], y), (end, y))


__all__ = ["Box", "Layout", "Link", "Point", "layout"]
