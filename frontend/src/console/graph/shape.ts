// A drawing has a card for each node or folded group, and the wires between the cards.

import { portOf } from "../run/port_names.js";
import { endsOf, type Group, type Outline } from "./groups.js";
import { kept, sortedBy } from "./layout/blocks.js";
import { isSidePort, type Sketch } from "./layout/place.js";

export type Card = Sketch["cards"][number] & { nodes: number[]; group: Group | null };
/** One edge, or the edges between a folded group and another card. */
export type Wire = Sketch["wires"][number] & { edges: number[] };

export interface Shape {
  cards: Card[];
  wires: Wire[];
  /** The card of each node. */
  cardOf: number[];
}

/** A graph of up to so many nodes has no tags. As in drawing/sketch.py. */
const FEW_NODES = 8;
/** The lines of a folded card: what is inside, its size or its trouble, and its rates. */
const GROUP_NOTES = 3;

export function shapeOf(outline: Outline, groups: Group[], folded: Group[]): Shape {
  const cards: Card[] = [];
  const cardOf: number[] = [];
  const outerFirst = sortedBy(new Set([...groups, ...folded]), ({ nodes }) => -nodes.length);
  outline.nodes.forEach(({ name }, node) => {
    if (node in cardOf) return;
    const around = outerFirst.filter(({ nodes }) => nodes.includes(node));
    const group = around.find((each) => folded.includes(each)) ?? null;
    const frames = around.slice(0, group ? around.indexOf(group) : undefined).filter(({ kind }) => kind === "part");
    const nodes = group?.nodes ?? [node];
    for (const member of nodes) cardOf[member] = cards.length;
    cards.push({ name: group?.name ?? name, nodes, group, frames, notes: group ? GROUP_NOTES : undefined });
  });
  const wires = new Map<string | number, Wire>();
  const sideSenders = cards.map(() => new Set<number>());
  endsOf(outline).forEach(([sender, receiver], edge) => {
    const from = cardOf[sender];
    const to = cardOf[receiver];
    if (from === to) return;
    const out = portOf(outline.edges[edge].source);
    const into = portOf(outline.edges[edge].target);
    const key = cards[from].group || cards[to].group ? `${from} ${to} ${isSidePort(out) && out} ${into}` : edge;
    const wire = kept(wires, key, (): Wire => ({ from, to, out, into, edges: [], isTag: false }));
    if (wire.out !== out) wire.out = null;
    wire.edges.push(edge);
    if (isSidePort(out)) sideSenders[to].add(from);
  });
  for (const wire of wires.values())
    wire.isTag = outline.nodes.length > FEW_NODES && isSidePort(wire.out) && sideSenders[wire.to].size > 1;
  return { cards, wires: [...wires.values()], cardOf };
}
