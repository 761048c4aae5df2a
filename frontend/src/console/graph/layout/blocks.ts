// The pieces of a layered drawing. The work is done from top to bottom, in whole pixels.
// Each file of this folder has a twin in graph/drawing/layout/, which draws without a browser. A test compares them.

import { sum } from "../../run/frames.js";

export type Point = { x: number; y: number };
export type Size = { width: number; height: number };
export type Box = Point & Size;

/** The space between two cards of a row. */
export const GAP = 10;

/** The place where links meet a block. */
export interface Pin {
  /** From the left of its block. */
  x: number;
  /** The room that it needs on either side. */
  left: number;
  right: number;
}

/** A gate lets a link into or out of a frame, and a lane lets it pass a row. Both have no size. */
type Kind = "card" | "frame" | "entry" | "exit" | "lane";

export class Block {
  x = 0;
  y = 0;
  row = -1;
  /** How far links run straight before they reach it. Texts stand there. */
  neck = 0;
  /** Whether tags lead to it, so that it belongs at the end. */
  isTagged = false;
  ins: Link[] = [];
  outs: Link[] = [];

  constructor(
    readonly kind: Kind,
    readonly width = 0,
    readonly height = 0,
  ) {}
}

export interface Link {
  from: Block;
  out: Pin;
  to: Block;
  into: Pin;
  /** Whether it carries errors or late items. */
  isSide: boolean;
}

export const pin = (left = 0, right = 0): Pin => ({ x: 0, left, right });
export const startOf = ({ from, out }: Link) => from.x + out.x;
export const endOf = ({ to, into }: Link) => to.x + into.x;
export const half = (length: number) => Math.floor(length / 2);
export const clamp = (value: number, least: number, most: number) => Math.max(least, Math.min(most, value));
export const widthOf = (row: Block[]) => sum(row.map(({ width }) => width + GAP)) - GAP;

export function connect(link: Link): Link {
  link.from.outs.push(link);
  link.to.ins.push(link);
  return link;
}

/** Return the value of a key, which `make` gives the first time. */
export function kept<Key, Value>(known: Map<Key, Value>, key: Key, make: () => Value): Value {
  if (!known.has(key)) known.set(key, make());
  return known.get(key) as Value;
}

export function sortedBy<T>(things: Iterable<T>, key: (thing: T) => number): T[] {
  const keyed = [...things].map((thing) => ({ thing, key: key(thing) }));
  return keyed.sort((a, b) => a.key - b.key).map(({ thing }) => thing);
}
