// Where cards, wires and the frames of parts lie. A part is laid out by itself, and is then one block among the others.

import { sum } from "../../run/frames.js";
import { align } from "./align.js";
import { Block, type Box, connect, GAP, kept, type Pin, type Point, pin, type Size } from "./blocks.js";
import { stack, TURN, UNLIMITED } from "./columns.js";
import { untangle } from "./order.js";
import { fillRows } from "./rows.js";
import {
  LINE,
  linesOf,
  NOTE_SIZE,
  ROOMY,
  type Style,
  shortened,
  TAG_HEIGHT,
  textWidth,
  usualWidth,
  wordsOf,
} from "./sizes.js";

export type Direction = "right" | "down";

/** Cards with the same object are in the same frame. */
export interface Frame {
  name: string;
}

export interface Sketch {
  /** `frames` has the outermost first. `notes` is the number of lines below the name, if the style does not decide. */
  cards: { name: string; frames: Frame[]; notes?: number }[];
  /** `out` is null if the wire stands for several ports. A tag names its target at the foot of its sender. */
  wires: { from: number; to: number; out: string | null; into: string; isTag: boolean }[];
}

export interface Placed extends Size {
  direction: Direction;
  style: Style;
  boxes: Box[];
  /** By card: the lines of its name. */
  names: string[][];
  frames: Map<Frame, Box>;
  /** By wire: the points through which it runs, and the names of its ports, which stand at its end. A tag has neither. */
  ways: Point[][];
  labels: string[];
}

export const MARGIN = 12;
export const TITLE_HEIGHT = 22;
/** The room for a count, beside the end of a wire and in a tag. */
export const COUNT_WIDTH = 32;
/** Below this width, a drawing runs down rather than in several lines. */
const NARROW = 640;
const FRAME_PADDING = 10;
/** The padding of a frame, and room for three wires that pass it. */
const BESIDE_FRAME = 2 * FRAME_PADDING + 3 * GAP;
const NECK = { down: 13, right: 32, roomy: 46 };
/** The labels at one card take no more than this. Beyond it, only hovering shows the names of ports. */
const MOST_LABELS = 280;
/** More outputs than these leave a card at one place. */
const MOST_OUTLETS = 6;

export function isSidePort(port: string | null): boolean {
  return port === "error" || port === "late";
}

export const titleWidth = ({ name }: Frame) => textWidth(shortened(name), NOTE_SIZE, true) + 28;

/** A block with what is inside it, in its own coordinates. */
interface Piece {
  block: Block;
  /** By wire that enters or leaves it. */
  pins: Map<number, Pin>;
  boxes: Map<number | Frame, Box>;
  ways: Map<number, Point[]>;
}

/** Lay a sketch out. One that runs down stays within `width` if it can; for the other, x and y change places. */
export function place(sketch: Sketch, direction: Direction, style: Style, width: number): Placed {
  const placer = new Placer(sketch, direction, style);
  // Cards become smaller before a drawing that runs to the right goes on in a second line.
  const length =
    style === ROOMY || width < NARROW
      ? UNLIMITED
      : Math.floor((width * style.font) / NOTE_SIZE) - 2 * MARGIN - 2 * TURN;
  const room =
    direction === "down" ? { width: width - 2 * MARGIN, height: UNLIMITED } : { width: UNLIMITED, height: length };
  const whole = placer.level([...sketch.cards.keys()], 0, room);
  move(whole, MARGIN, MARGIN);
  const turned = ({ x, y }: Point): Point => (direction === "down" ? { x, y } : { x: y, y: x });
  const sized = ({ width, height }: Size) =>
    direction === "down" ? { width, height } : { width: height, height: width };
  const boxes: Box[] = [];
  const frames = new Map<Frame, Box>();
  for (const [what, box] of whole.boxes) {
    if (typeof what === "number") boxes[what] = { ...turned(box), ...sized(box) };
    else frames.set(what, { ...turned(box), ...sized(box) });
  }
  const ways = sketch.wires.map((_, wire) => whole.ways.get(wire)?.map(turned) ?? []);
  const size = sized({ width: whole.block.width + 2 * MARGIN, height: whole.block.height + 2 * MARGIN });
  return { direction, style, ...size, boxes, frames, ways, names: placer.names, labels: placer.labels };
}

function move({ boxes, ways }: Piece, right: number, down: number): void {
  for (const point of [...boxes.values(), ...[...ways.values()].flat()]) {
    point.x += right;
    point.y += down;
  }
}

class Placer {
  readonly names: string[][] = [];
  readonly labels: string[];
  private readonly usual: number;
  private readonly isDown: boolean;

  constructor(
    private readonly sketch: Sketch,
    direction: Direction,
    private readonly style: Style,
  ) {
    this.isDown = direction === "down";
    this.labels = sketch.wires.map(() => "");
    this.usual = usualWidth(
      sketch.cards.map(({ name }) => name),
      style,
    );
  }

  /** Lay out cards that share their first `depth` frames. */
  level(cards: number[], depth: number, room: Size): Piece {
    const members = new Map<number | Frame, number[]>();
    for (const card of cards) kept(members, this.sketch.cards[card].frames[depth] ?? card, () => []).push(card);
    const pieceOf: Piece[] = [];
    const pieces = [...members].map(([what, inside]) => {
      const inner = { width: room.width - (this.isDown ? BESIDE_FRAME : 0), height: UNLIMITED };
      const piece =
        typeof what === "number" ? this.card(what) : this.framed(what, this.level(inside, depth + 1, inner));
      for (const card of inside) pieceOf[card] = piece;
      return piece;
    });
    const gates = new Map<Pin, [Block, Pin]>();
    const crossing = new Map<number, Block>();
    const end = (wire: number, near: Piece | undefined, far: Piece, kind: "entry" | "exit"): [Block, Pin] => {
      if (near) return [near.block, near.pins.get(wire) as Pin];
      const gate = kept(gates, far.pins.get(wire) as Pin, (): [Block, Pin] => [new Block(kind), pin()]);
      crossing.set(wire, gate[0]);
      return gate;
    };
    const wires = [...this.sketch.wires.entries()].filter(
      ([, { from, to, isTag }]) => !isTag && pieceOf[from] !== pieceOf[to],
    );
    const links = wires.map(([i, wire]) => {
      const [from, out] = end(i, pieceOf[wire.from], pieceOf[wire.to], "entry");
      const [to, into] = end(i, pieceOf[wire.to], pieceOf[wire.from], "exit");
      return connect({ from, out, to, into, isSide: isSidePort(wire.out) });
    });

    const { rows, hops } = fillRows(
      [...pieces.map(({ block }) => block), ...new Set(crossing.values())],
      links,
      room.width,
    );
    untangle(rows);
    align(rows, room.width);
    const { width, height, wayOf } = stack(rows, room);

    for (const piece of pieces) move(piece, piece.block.x, piece.block.y);
    const ways = new Map(pieces.flatMap((piece) => [...piece.ways]));
    wires.forEach(([wire, { from, to }], i) => {
      const within = (card: number) => pieceOf[card]?.ways.get(wire) ?? [];
      ways.set(wire, [...within(from), ...hops[i].flatMap(wayOf), ...within(to)]);
    });
    const outer = new Map<Block, Pin>();
    const pins = new Map(
      [...crossing].map(([wire, gate]) => [wire, kept(outer, gate, () => ({ ...pin(), x: gate.x }))]),
    );
    return {
      block: new Block("frame", width, height),
      pins,
      ways,
      boxes: new Map(pieces.flatMap(({ boxes }) => [...boxes])),
    };
  }

  /** Put a frame around a piece. Its title is in the upper left corner, clear of the wires that enter. */
  private framed(frame: Frame, piece: Piece): Piece {
    const title = titleWidth(frame);
    const entries = [...piece.pins].filter(([wire]) => piece.boxes.has(this.sketch.wires[wire].to));
    const left = this.isDown ? Math.max(FRAME_PADDING, ...entries.map(([, { x }]) => title - x)) : TITLE_HEIGHT;
    const top = this.isDown ? TITLE_HEIGHT - (entries.length ? FRAME_PADDING : 0) : FRAME_PADDING;
    const width = Math.max(left + piece.block.width + FRAME_PADDING, this.isDown ? title : 0);
    const height = Math.max(top + piece.block.height + FRAME_PADDING, this.isDown ? 0 : title);
    move(piece, left, top);
    for (const each of new Set(piece.pins.values())) each.x += left;
    const boxes = new Map([[frame, { x: 0, y: 0, width, height }], ...piece.boxes]);
    return { ...piece, boxes, block: Object.assign(new Block("frame", width, height), { neck: FRAME_PADDING }) };
  }

  private card(card: number): Piece {
    const { cards, wires } = this.sketch;
    const { font, padding } = this.style;
    const { name, notes = this.style.notes } = cards[card];
    const drawn = [...wires.keys()].filter((wire) => !wires[wire].isTag);
    const arriving = drawn.filter((wire) => wires[wire].to === card);
    const pins = this.inlets(arriving);
    const across = roomOf(pins);
    const outlets = new Map<string | null, Pin>();
    const leaving = drawn.filter((wire) => wires[wire].from === card);
    const areMany = new Set(leaving.map((wire) => wires[wire].out)).size > MOST_OUTLETS;
    for (const wire of leaving)
      pins.set(
        wire,
        kept(outlets, areMany ? null : wires[wire].out, () => pin(9, 9)),
      );

    const tags = wires.filter(({ from, isTag }) => isTag && from === card);
    const unbroken = [
      ...wordsOf(name).map((word) => textWidth(word, font, true)),
      ...tags.map(({ to }) => textWidth(cards[to].name, NOTE_SIZE) + COUNT_WIDTH + 6),
    ];
    const wanted = Math.min(ROOMY.widest, Math.max(...unbroken) + 2 * padding);
    const width = Math.max(this.usual, wanted, this.isDown ? across : 0);
    this.names[card] = linesOf(name, font, width - 2 * padding);
    const height = LINE * (this.names[card].length + notes) + 2 * (padding - 3) + TAG_HEIGHT * tags.length;
    const block = this.isDown ? new Block("card", width, height) : new Block("card", Math.max(height, across), width);
    const necks = arriving.map((wire) =>
      this.isDown
        ? NECK.down
        : Math.max(this.style === ROOMY ? NECK.roomy : NECK.right, textWidth(this.labels[wire], NOTE_SIZE) + 12),
    );
    block.neck = Math.max(0, ...necks);
    block.isTagged = wires.some(({ to, isTag }) => isTag && to === card);
    return {
      block,
      pins,
      ways: new Map(),
      boxes: new Map([[card, { x: 0, y: 0, width: block.width, height: block.height }]]),
    };
  }

  /** Label the wires that reach a card, with as much as there is room for. Those with the same label share a pin. */
  private inlets(arriving: number[]): Map<number, Pin> {
    const pins = new Map<number, Pin>();
    for (const leftOut of [0, 1, 2]) {
      const byLabel = new Map<string, Pin>();
      for (const wire of arriving) {
        const { out, into } = this.sketch.wires[wire];
        const ports = [out === "out" ? null : out, into === "in" ? null : into].slice(leftOut);
        const label = shortened(ports.filter(Boolean).join(" → "));
        const make = () => (this.isDown ? pin(COUNT_WIDTH + 4, textWidth(label, NOTE_SIZE) + 10) : pin(17, 17));
        this.labels[wire] = label;
        pins.set(wire, kept(byLabel, label, make));
      }
      if (roomOf(pins) <= MOST_LABELS) break;
    }
    return pins;
  }
}

function roomOf(pins: Map<number, Pin>): number {
  return sum([...new Set(pins.values())].map(({ left, right }) => left + right));
}
