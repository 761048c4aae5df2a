"""A graph's sketch has a card for each node, a frame for each part, and a wire or a tag for each edge.

The console does the same in `graph/shape.ts` and `graph/groups.ts`, where it can also fold.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from streamweave_lab.graph.drawing.shape import GraphShape, NodeShape, split_port
from streamweave_lab.helpers.grouping import grouped

SIDE_PORTS = ("error", "late")
_FEW_NODES = 8
"""A graph of up to so many nodes has no tags."""


@dataclass(eq=False)
class PartOutline:
    """The line around a part."""

    name: str


@dataclass(eq=False)
class Card:
    """A node with the frames around it, the outermost first, and its wires and tags."""

    node: NodeShape
    caption: str = ""
    frames: list[PartOutline] = field(default_factory=list)
    ins: list[Wire] = field(default_factory=list)
    outs: list[Wire] = field(default_factory=list)

    @property
    def tags(self) -> list[Wire]:
        """The edges that are named at its foot."""
        return [wire for wire in self.outs if wire.is_tag]


@dataclass(eq=False)
class Wire:
    """An edge from the port `out` to the port `into`. A tag names its target at the foot of its source."""

    source: Card
    out: str
    target: Card
    into: str
    caption: str = ""
    is_tag: bool = False


class DrawingSketch:
    """The cards and wires of a graph. `captions` has texts for nodes by name, and for edges by their two ports."""

    def __init__(self, shape: GraphShape, captions: dict[str | tuple[str, str], str]) -> None:
        cards = {node.name: Card(node, captions.get(node.name, "")) for node in shape.nodes}
        self.cards = list(cards.values())
        self.wires: list[Wire] = []
        for edge in shape.edges:
            (source, out), (target, into) = split_port(edge.source), split_port(edge.target)
            wire = Wire(cards[source], out, cards[target], into, captions.get((edge.source, edge.target), ""))
            for wires in (self.wires, wire.source.outs, wire.target.ins):
                wires.append(wire)
        for card in self.cards:
            aside = [wire for wire in card.ins if wire.out in SIDE_PORTS and not wire.caption]
            is_shared = len({wire.source for wire in aside}) > 1
            for wire in aside:
                wire.is_tag = is_shared and len(cards) > _FEW_NODES
        _frame_parts(self.cards, depth=0)


def _frame_parts(cards: list[Card], depth: int) -> None:
    """Give the cards their frames. A part that items leave and enter again gets several, so that wires run one way."""
    owner = {card: card.node.part[depth] if depth < len(card.node.part) else card for card in cards}
    after: dict[str | Card, set[str | Card]] = {each: set() for each in owner.values()}
    stages: dict[Card, int] = {}
    for card in cards:
        senders = [wire.source for wire in card.ins if wire.source in stages]
        for sender in senders:
            after[owner[sender]] |= {owner[card]} - {owner[sender]}
        stages[card] = max((stages[sender] + (owner[sender] != owner[card]) for sender in senders), default=0)
    for name, members in grouped((name, card) for card, name in owner.items() if isinstance(name, str)).items():
        reached = new = after[name]
        while new := {further for each in new for further in after[each]} - reached:
            reached = reached | new
        for piece in grouped((stages[card] if name in reached else 0, card) for card in members).values():
            frame = PartOutline(name)
            for card in piece:
                card.frames.append(frame)
            _frame_parts(piece, depth + 1)
