"""Where cards, wires and frames lie. A part is laid out by itself, and is then one block among the others."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from streamweave_lab.graph.drawing.layout.align import align
from streamweave_lab.graph.drawing.layout.blocks import GAP, Box, LayoutBlock, LayoutLink, Pin, Point, clamp
from streamweave_lab.graph.drawing.layout.columns import TURN, UNLIMITED, DrawingSize, Stack
from streamweave_lab.graph.drawing.layout.order import untangle
from streamweave_lab.graph.drawing.layout.rows import fill_rows
from streamweave_lab.graph.drawing.layout.sizes import (
    LINE,
    NOTE_SIZE,
    ROOMY,
    TAG_HEIGHT,
    Style,
    lines_of,
    shortened,
    text_width,
    words_of,
)
from streamweave_lab.graph.drawing.sketch import SIDE_PORTS, Card, DrawingSketch, PartOutline, Wire
from streamweave_lab.helpers.grouping import grouped

Direction = Literal["right", "down"]

_MARGIN = 12
_TITLE_HEIGHT = 22
_COUNT_WIDTH = 32
"""The room in which the console writes a count, beside the end of a wire and in a tag."""
_NARROW = 640
"""Below this width, a drawing runs down rather than in several lines."""
_FRAME_PADDING = 10
_BESIDE_FRAME = 2 * _FRAME_PADDING + 3 * GAP
"""The padding of a frame, and room for three wires that pass it."""
_NECK_DOWN, _NECK_RIGHT, _NECK_ROOMY = 13, 32, 46
_MOST_LABELS = 280
"""The labels at one card take no more than this. Beyond it, they leave out the names of ports."""
_MOST_OUTLETS = 6
"""More outputs than these leave a card at one place."""


@dataclass(eq=False)
class _Piece:
    """A block with what is inside it, in its own coordinates, and the pins of the wires that enter or leave it."""

    block: LayoutBlock
    pins: dict[Wire, Pin]
    boxes: dict[Card | PartOutline, Box] = field(default_factory=dict)
    ways: dict[Wire, list[Point]] = field(default_factory=dict)

    def move(self, right: int, down: int) -> None:
        self.boxes = {what: box._replace(x=box.x + right, y=box.y + down) for what, box in self.boxes.items()}
        self.ways = {wire: [(x + right, y + down) for x, y in way] for wire, way in self.ways.items()}


class Placed:
    """A sketch that is laid out within `width` if it can be. For one that runs to the right, x and y change places."""

    def __init__(self, sketch: DrawingSketch, direction: Direction, style: Style, width: int) -> None:
        self.is_down, self.style = direction == "down", style
        self.names: dict[Card, list[str]] = {}
        """The lines of each name."""
        self.labels: dict[Wire, str] = {}
        """The names of each wire's ports, which stand at its end."""
        self._wires = [wire for wire in sketch.wires if not wire.is_tag]
        longest = max((text_width(card.node.name, style.font, bold=True) for card in sketch.cards), default=0)
        self._usual_width = clamp(longest + 2 * style.padding, style.narrowest, style.widest)
        # Cards become smaller before a drawing that runs to the right goes on in a second line.
        may_wrap = style != ROOMY and width >= _NARROW
        length = width * style.font // NOTE_SIZE - 2 * _MARGIN - 2 * TURN if may_wrap else UNLIMITED
        room = DrawingSize(width=width - 2 * _MARGIN) if self.is_down else DrawingSize(height=length)
        whole = self._level(sketch.cards, 0, room) if sketch.cards else _Piece(LayoutBlock("frame"), {})
        whole.move(_MARGIN, _MARGIN)
        turned = self.turned
        self.width, self.height = turned(whole.block.width + 2 * _MARGIN, whole.block.height + 2 * _MARGIN)
        self.boxes = {what: Box(*turned(*box[:2]), *turned(*box[2:])) for what, box in whole.boxes.items()}
        self.ways = {wire: [turned(*point) for point in whole.ways[wire]] for wire in self._wires}

    def turned(self, x: int, y: int) -> Point:
        """Convert between a point of this drawing and that of one which runs down."""
        return (x, y) if self.is_down else (y, x)

    def _level(self, cards: list[Card], depth: int, room: DrawingSize) -> _Piece:
        """Lay out cards that share their first `depth` frames."""
        inner = DrawingSize(width=room.width - _BESIDE_FRAME) if self.is_down else DrawingSize()
        piece_of: dict[Card, _Piece] = {}
        members: dict[Card | PartOutline, list[Card]] = grouped(
            (card.frames[depth] if card.frames[depth:] else card, card) for card in cards
        )
        for what, inside in members.items():
            piece = (
                self._card(what)
                if isinstance(what, Card)
                else self._framed(what, self._level(inside, depth + 1, inner))
            )
            piece_of |= dict.fromkeys(inside, piece)
        pieces = list(dict.fromkeys(piece_of.values()))
        links, gates = self._links(piece_of)
        blocks = [*(piece.block for piece in pieces), *dict.fromkeys(gates.values())]

        rows, hops = fill_rows(blocks, list(links.values()), room.width)
        untangle(rows)
        align(rows, room.width)
        stack = Stack(rows, room)

        pins = {gate: Pin(x=gate.x) for gate in gates.values()}
        whole = _Piece(
            LayoutBlock("frame", stack.width, stack.height), {wire: pins[gate] for wire, gate in gates.items()}
        )
        for piece in pieces:
            piece.move(piece.block.x, piece.block.y)
            whole.boxes |= piece.boxes
            whole.ways |= piece.ways
        for wire, its_hops in zip(links, hops, strict=True):
            first, last = (
                piece_of[card].ways.get(wire, []) if card in piece_of else [] for card in (wire.source, wire.target)
            )
            whole.ways[wire] = [*first, *(point for hop in its_hops for point in stack.way_of(hop)), *last]
        return whole

    def _links(self, piece_of: dict[Card, _Piece]) -> tuple[dict[Wire, LayoutLink], dict[Wire, LayoutBlock]]:
        """Link the pieces. Also return the entry or exit of each wire whose other end is in none of them."""
        by_pin: dict[Pin, tuple[LayoutBlock, Pin]] = {}
        gates: dict[Wire, LayoutBlock] = {}

        def end(wire: Wire, near: Card, far: Card, kind: Literal["entry", "exit"]) -> tuple[LayoutBlock, Pin]:
            if near in piece_of:
                return piece_of[near].block, piece_of[near].pins[wire]
            gates[wire], pin = by_pin.setdefault(piece_of[far].pins[wire], (LayoutBlock(kind), Pin()))
            return gates[wire], pin

        links = {}
        for wire in self._wires:
            if piece_of.get(wire.source) is not piece_of.get(wire.target):
                start = end(wire, wire.source, wire.target, "entry")
                links[wire] = LayoutLink(*start, *end(wire, wire.target, wire.source, "exit"), wire.out in SIDE_PORTS)
        return links, gates

    def _framed(self, frame: PartOutline, piece: _Piece) -> _Piece:
        """Put a frame around a piece. Its title is in the upper left corner, clear of the wires that enter."""
        title = text_width(shortened(frame.name), bold=True) + 28
        entries = [pin.x for wire, pin in piece.pins.items() if wire.target in piece.boxes]
        left, top = self.turned(_FRAME_PADDING, _TITLE_HEIGHT)
        if self.is_down and entries:
            left, top = max(left, title - min(entries)), top - _FRAME_PADDING
        least_width, least_height = self.turned(title, 0)
        width = max(left + piece.block.width + _FRAME_PADDING, least_width)
        height = max(top + piece.block.height + _FRAME_PADDING, least_height)
        piece.move(left, top)
        for pin in set(piece.pins.values()):
            pin.x += left
        block = LayoutBlock("frame", width, height, neck=_FRAME_PADDING)
        return _Piece(block, piece.pins, {frame: Box(0, 0, width, height), **piece.boxes}, piece.ways)

    def _card(self, card: Card) -> _Piece:
        font, padding = self.style.font, self.style.padding
        inlets, across = self._inlets([wire for wire in card.ins if not wire.is_tag])
        leaving = [wire for wire in card.outs if not wire.is_tag]
        outlets = {wire.out: Pin(9, 9) for wire in leaving}
        if len(outlets) > _MOST_OUTLETS:
            outlets = dict.fromkeys(outlets, Pin(9, 9))

        unbroken = [text_width(word, font, bold=True) for word in words_of(card.node.name)]
        unbroken += [text_width(tag.target.node.name) + _COUNT_WIDTH + 6 for tag in card.tags]
        wanted = max(min(ROOMY.widest, max(unbroken) + 2 * padding), text_width(card.caption) + 2 * padding)
        width = max(self._usual_width, wanted, across if self.is_down else 0)
        self.names[card] = lines_of(card.node.name, font, width - 2 * padding)
        height = LINE * (len(self.names[card]) + self.style.notes) + 2 * (padding - 3) + TAG_HEIGHT * len(card.tags)
        size = (width, height) if self.is_down else (max(height, across), width)
        neck = max(map(self._neck, inlets), default=0)
        block = LayoutBlock("card", *size, neck, is_tagged=any(wire.is_tag for wire in card.ins))
        return _Piece(block, inlets | {wire: outlets[wire.out] for wire in leaving}, {card: Box(0, 0, *size)})

    def _neck(self, wire: Wire) -> int:
        least = _NECK_ROOMY if self.style == ROOMY else _NECK_RIGHT
        return _NECK_DOWN if self.is_down else max(least, text_width(self.labels[wire]) + 12)

    def _inlets(self, arriving: list[Wire]) -> tuple[dict[Wire, Pin], int]:
        """Label the wires that reach a card. Return their pins, one for each label, and the room that these need."""
        for left_out in (0, 1, 2):
            pins = {}
            for wire in arriving:
                ports = ["" if wire.out == "out" else wire.out, "" if wire.into == "in" else wire.into][left_out:]
                label = self.labels[wire] = ", ".join(
                    filter(None, [shortened(" → ".join(filter(None, ports))), wire.caption])
                )
                pins[label] = Pin(_COUNT_WIDTH + 4, text_width(label) + 10) if self.is_down else Pin(17, 17)
            if (across := sum(pin.left + pin.right for pin in pins.values())) <= _MOST_LABELS:
                break
        return {wire: pins[self.labels[wire]] for wire in arriving}, across
